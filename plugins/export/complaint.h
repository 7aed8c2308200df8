/* SPDX-License-Identifier: Apache-2.0 */
/*
 * complaint.h - finds the lines of which InfluxDB 3 complains
 *
 * `faults` has a NULL for each line that was sent. The functions put a reason there for each bad line, and
 * return how many they have found; 0: the answer is not understood.
 */
#pragma once

#include <glib.h>

/* /api/v3/write_lp lists their numbers, and has stored the other lines. */
unsigned complaint_read_list(const GString *answer, GPtrArray *faults);

/* Its other routes store nothing, and name a field of the wrong type. Our names decide our types. */
unsigned complaint_find_field(const GString *answer, const char *lines, GPtrArray *faults);
