/* SPDX-License-Identifier: Apache-2.0 */
/*
 * scrub.h - reads open write-ahead logs in the background, to find damage while it can be repaired
 *
 * A scrubber has its own thread and file descriptors, so no commit waits for it. The writer of each
 * log tells it which parts of which files are needed, and these parts never change.
 *
 * Threads: the control thread for a Scrubber, and the log's writer for a ScrubLog.
 */
#pragma once

#include "wal.h"

typedef struct Scrubber Scrubber;
typedef struct ScrubLog ScrubLog;

/* Is called on the control thread, in each pass that finds this segment of the log `id` damaged. */
typedef void (*ScrubFunc)(uint64_t id, uint64_t segment, const char *path, void *data);

Scrubber *scrubber_new(ScrubFunc func, void *data);
void      scrubber_start(Scrubber *scrubber);
void      scrubber_free(Scrubber *scrubber); /* Accepts NULL. End its logs first. */

ScrubLog *scrub_log_begin(Scrubber *scrubber, const char *folder, uint64_t id);
void      scrub_log_end(ScrubLog *log); /* Accepts NULL. Call it before the files are removed. */

/* Call it after commits, and after wal_round_end() before anything is written. Accepts a NULL log. */
void scrub_log_update(ScrubLog *log, const Wal *wal);
