/* SPDX-License-Identifier: Apache-2.0 */
/* acl_file.h - reads the file of the option `acl`: roles in YAML, or an acl_file of mosquitto */
#pragma once

#include "rights/acl.h"

#include <vibemq/text.h>

/*
 * The content tells which form the file has. NULL with `error`, which begins with file:line. Logs warnings
 * about rules that hardly mean what they say. Threads: any.
 */
Acl *acl_parse(const VmqText *text, const char *path, GError **error);
