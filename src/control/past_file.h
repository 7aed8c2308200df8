/* SPDX-License-Identifier: Apache-2.0 */
/*
 * past_file.h - reads the file "history", decides when it is written, and does that on a thread
 *
 * Owner:   history.c.        Threads: control.
 */
#pragma once

#include "control/past.h"

/* Returns what can be read of it, which may be nothing. Blocks. */
Past *past_file_open(const char *folder, int64_t now_ms);

/* `news` is that of timeline_take_news(). If the result is true, past_file_write() must follow. */
bool past_file_is_due(unsigned news, int64_t now_ms);
void past_file_write(Past *past); /* takes it; without an open file it is only freed */

void past_file_close(void); /* waits for the writes */
