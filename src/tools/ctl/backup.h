/* SPDX-License-Identifier: Apache-2.0 */
/*
 * backup.h - the commands backup and restore, which this program runs itself, as it has the file
 *
 * They use the internal commands of src/control/backup.h and restore.h.
 */
#pragma once

#include <stdbool.h>

/* The options of vibemqctl. */
typedef struct {
	const char *socket;
	const char *node; /* NULL: all */
	bool        is_json;
} BackupOptions;

#define BACKUP_HELP  "writes retained messages, sessions, users and bans into a file"
#define RESTORE_HELP "loads retained messages, sessions, users and bans from a backup"

/* `words` are those behind the command. Both print their errors, and return the exit status. */
int backup_run(const BackupOptions *options, char **words);
int restore_run(const BackupOptions *options, char **words);
