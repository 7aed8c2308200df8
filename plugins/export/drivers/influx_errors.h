/* SPDX-License-Identifier: Apache-2.0 */
/*
 * influx_errors.h - reads an error response of InfluxDB 3 to find the lines that it has rejected
 *
 * The caller passes `faults` with one NULL element for each line of the request. Both functions
 * store an error message there for each rejected line. They return the number of these lines, or 0
 * if they do not understand the response.
 */
#pragma once

#include <glib.h>

/*
 * Reads a response of the endpoint /api/v3/write_lp, which lists the numbers of the rejected lines.
 * InfluxDB has stored the valid lines in this case.
 */
unsigned influx_errors_read_list(const GString *answer, GPtrArray *faults);

/*
 * Reads a response of the other write endpoints, which store nothing and only name a field that has
 * the wrong type. All of the `lines` with that field count as rejected, because the export always
 * writes the same type under one field name.
 */
unsigned influx_errors_find_field(const GString *answer, const char *lines, GPtrArray *faults);
