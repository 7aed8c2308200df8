/* SPDX-License-Identifier: Apache-2.0 */
/* acl_file.h - reads the file of the option `acl`: roles in YAML, or an acl_file of mosquitto */
#pragma once

#include "rights/acl.h"

/*
 * The content tells which form the file has. NULL with `error`, which begins with file:line.
 *
 * A large file takes seconds. So until acl_forget_files(), a file with the same path and content gives the
 * same Acl, and no more warnings: to each listener, and to the reload after its check. Control thread.
 */
Acl *acl_load(const char *path, GError **error);
void acl_forget_files(void);
