/* SPDX-License-Identifier: Apache-2.0 */
/* log_record.h - keeps the warnings of a thread, so that they can be logged again */
#pragma once

#include <glib.h>

/*
 * On this thread, vmq_log() also adds two strings for each warning to `warnings`: its area and its text.
 * It does so at every log level. The array frees them with g_free(). NULL ends that.
 */
void log_record_warnings(GPtrArray *warnings);

void log_repeat_warnings(const GPtrArray *warnings);
