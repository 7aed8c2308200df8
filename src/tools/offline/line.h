/* SPDX-License-Identifier: Apache-2.0 */
/*
 * line.h - a record of the journal as a line of JSON, and back
 *
 *	{"type":"message","message":1,"qos":1,"flags":["retain"],"topic":"a/b","payload":"text"}
 *
 * The names are those of journal/record.h. What is 0 or missing is left out. Bytes that are not text
 * are encoded in base64, and the name says so: "payload_base64". Numbers above 2^53 are strings,
 * because many programs that read JSON would round them. A *sealed* record is one in a segment: its type
 * is "sealed_message" or "sealed_receiver".
 */
#pragma once

#include "journal/record.h"

/* Returns the line without a newline, to be freed with g_free(). */
char *line_write(const Record *record, bool is_sealed);

/* What the record points to is added to `memory`, whose elements are freed with g_free(). */
bool line_read(const char *line, Record *record, bool *is_sealed, GPtrArray *memory, GError **error);
