/* SPDX-License-Identifier: Apache-2.0 */
/* file.h - checks files that the configuration names, before they are read */
#pragma once

#include <vibemq/conf.h>

/*
 * Whether the file at `key` can be read; true if there is no such key. `if_missing` says what to do if the
 * file does not exist. `error` names the line of the configuration.
 */
bool file_check(const VmqConf *conf, const char *key, const char *if_missing, GError **error);

/* A short digest of the text of a file, whatever its encoding and its ends of lines are. */
uint32_t file_digest(const char *path);

/* For a file with secrets. */
void file_warn_if_public(const char *path);
