/* SPDX-License-Identifier: Apache-2.0 */
/* text.h - what only the daemon needs of <vibemq/text.h> */
#pragma once

#include <vibemq/text.h>

/*
 * On this thread, vmq_text_load() takes a file from this table if it is there, and otherwise adds
 * it. The table maps paths to GBytes, and frees both. NULL ends that.
 */
void text_use_files(GHashTable *files);

/*
 * On this thread, vmq_text_load() adds the path of a file to this array if the file is mounted
 * alone and has been replaced outside, so that only its old version can be read. NULL ends that.
 */
void text_list_replaced(GPtrArray *paths);

/* If the folder is mounted and has been deleted outside: that, and the remedy, to be freed. Else NULL. */
char *text_explain_deleted(const char *folder);
