/* SPDX-License-Identifier: Apache-2.0 */
/* text.h - what only the daemon needs of <vibemq/text.h> */
#pragma once

#include <vibemq/text.h>

/*
 * On this thread, vmq_text_load() takes a file from this table if it is there, and otherwise adds
 * it. The table maps paths to GBytes, and frees both. NULL ends that.
 */
void text_use_files(GHashTable *files);
