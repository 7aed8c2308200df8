/* SPDX-License-Identifier: Apache-2.0 */
/* rows.h - messages in the text format of PostgreSQL's COPY */
#pragma once

#include "driver.h"

typedef enum {
	SOURCE_ID,
	SOURCE_TIME,
	SOURCE_TOPIC,
	SOURCE_CLIENT_ID,
	SOURCE_USERNAME,
	SOURCE_QOS,
	SOURCE_RETAIN,
	SOURCE_PAYLOAD,
	SOURCE_RAW, /* the payload, unless the column before it has taken that */
	SOURCE_PICK,
} Source;

typedef enum {
	FORM_TEXT,
	FORM_JSON,
	FORM_BYTES,
	FORM_NUMBER,
	FORM_INTEGER,
	FORM_BOOLEAN,
	FORM_TIME,
	FORM_OTHER,
} Form;

typedef struct {
	const char *name;
	Source      source;
	Form        form; /* of its type in the table */
	const Pick *pick;
	const char *type; /* in SQL; it and the name are interned */
	bool is_nullable_key; /* with NULL in it, the table's key does not recognise a repetition */
} Column;

typedef struct {
	const Settings *settings;
	const GArray   *columns; /* in the order of their sources */
	Item          **items;
	unsigned        n;
	bool           *rejected; /* for each item and column: the server cannot read that value */
	const Column  **losses;   /* set for each item: the column in which it would lose a value */
} Rows;

/* Appends some of the rows, except those with a loss: an unfit value that no other column keeps. */
void rows_append(GString *out, const Rows *rows, unsigned first, unsigned n);

void rows_append_hex(GString *out, VmqBytes bytes);
