/* SPDX-License-Identifier: Apache-2.0 */
/* rows.h - messages in the text format of PostgreSQL's COPY */
#pragma once

#include "common/driver.h"

typedef enum {
	SOURCE_ID,
	SOURCE_TIME,
	SOURCE_TOPIC,
	SOURCE_CLIENT_ID,
	SOURCE_USERNAME,
	SOURCE_QOS,
	SOURCE_RETAIN,
	SOURCE_PAYLOAD,

	/* The raw payload, for messages that the SOURCE_PAYLOAD column cannot store in full. */
	SOURCE_RAW,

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
	Form        form; /* How values are written, which follows from the column's SQL type. */
	const Pick *pick;
	const char *type; /* The SQL type. `type` and `name` are interned strings. */

	/*
	 * True if the column is in the table's unique key and may be NULL. The key does not detect
	 * a duplicate row that has NULL there.
	 */
	bool is_nullable_key;
} Column;

typedef struct {
	const Settings *settings;
	const GArray   *columns; /* The elements are Column, sorted by their `source`. */
	Item          **items;
	unsigned        n;

	/* rejected[item * columns->len + column] is true if the server cannot parse that value. */
	bool *rejected;

	/* For each item, rows_append() stores the column whose value would be lost, or NULL. */
	const Column **losses;
} Rows;

/*
 * Appends the rows of `n` items, from the index `first` on. A row is left out if it would lose
 * data: a value does not fit its column, and no other column stores the whole payload. rows->losses
 * tells which rows these are.
 */
void rows_append(GString *out, const Rows *rows, unsigned first, unsigned n);

void rows_append_hex(GString *out, VmqBytes bytes);

Form rows_find_form(const char *type);

typedef enum { CELL_FITS, CELL_BAD, CELL_UNCERTAIN /* Only the server can tell. */ } CellFit;

/* Sets *value to a new string with what a column of the pick's type would get, or to NULL. */
CellFit rows_predict(const Item *item, const Pick *pick, char **value);
