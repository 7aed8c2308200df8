/* SPDX-License-Identifier: Apache-2.0 */
/* section.h - for a section of the configuration whose presence turns a feature on; not installed */
#pragma once

#include <vibemq/conf.h>

/* As vmq_conf_get(), but returns NULL for a section that was left out. "key: {}" counts as written. */
VMQ_EXPORT const VmqConf *vmq_conf_get_written(const VmqConf *conf, const char *key);
