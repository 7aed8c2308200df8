/* SPDX-License-Identifier: Apache-2.0 */
/*
 * repack.h - makes segments from the lines that unpack.h prints
 *
 * Those lines may have been changed, so each segment gets a new name. One without messages below its line
 * keeps its name and its file. Functions that return a text say what is wrong, or else NULL.
 */
#pragma once

#include "journal/record.h"

typedef struct Repacking Repacking;

Repacking *repack_new(void);
void       repack_free(Repacking *repacking);

/* The line of a segment, and each of the sealed lines below it. */
const char *repack_begin(Repacking *repacking, const Record *segment);
const char *repack_add(Repacking *repacking, const Record *sealed);

/* Sets the record for the journal, which is valid until the next call. */
bool        repack_is_open(const Repacking *repacking);
const char *repack_end(Repacking *repacking, Record *segment);

/* The new files are in memory until this writes them below the current folder. */
bool repack_write(const Repacking *repacking, GError **error);
