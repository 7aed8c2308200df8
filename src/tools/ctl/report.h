/* SPDX-License-Identifier: Apache-2.0 */
/* report.h - tells the operator how far a backup or a restore has come, and what it holds */
#pragma once

#include "tools/ctl/archive.h"

/*
 * Draws a bar on the standard error if that is a terminal, ten times in a second at most. `bytes`
 * have been written or read so far.
 */
void report_progress(const char *what, uint64_t done, uint64_t total, uint64_t bytes);
void report_end_progress(void); /* removes the bar */

/*
 * `verb` says what was done, such as "Saved". With `is_json`, the line has the `type`, and the number
 * of users, roles and bans that a merge has not restored, unless that is 0.
 */
void report_summary(FILE *out, const char *verb, const char *type, const ArchiveSummary *summary,
                    uint64_t n_kept, bool is_json);
