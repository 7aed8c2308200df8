/* SPDX-License-Identifier: Apache-2.0 */
/*
 * past_file.h - reads the file "history", decides when to save it, and writes it in the background
 *
 * Owner:   history.c.        Threads: the control thread.
 */
#pragma once

#include "control/health/past.h"

/*
 * Reads the history file in `folder` with blocking I/O, and starts the thread that writes it. The
 * result is empty if the file is missing or unreadable.
 */
Past *past_file_open(const char *folder, int64_t now_ms);

/*
 * Returns whether the file should be saved now; if so, the caller must call past_file_write(). The
 * file is saved every 15 minutes, and sooner after a new event as far as a rate limit allows.
 * `news` has a bit for each kind of event that has occurred since the last call.
 */
bool past_file_is_due(unsigned news, int64_t now_ms);

/* Writes `past` in the background, and frees it. If no file is open, it only frees it. */
void past_file_write(Past *past);

void past_file_close(void); /* Waits for pending writes, and ends the thread. */
