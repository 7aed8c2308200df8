/* SPDX-License-Identifier: Apache-2.0 */
/* options.h - tells the command "config" the values of options that depend on others; not installed */
#pragma once

#include <vibemq/plugin.h>

/* Returns the static text of the value that `key` has in effect, or NULL if it depends on no other option. */
typedef const char *(*VmqDeriveFunc)(const VmqConf *section, const char *key);

/* Call it in init(). */
VMQ_EXPORT void vmq_options_derive(VmqHost *host, VmqDeriveFunc derive);
