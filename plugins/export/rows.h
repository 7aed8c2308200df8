/* SPDX-License-Identifier: Apache-2.0 */
/* rows.h - messages in the text format of PostgreSQL's COPY */
#pragma once

#include "item.h"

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
} Column;

/* `columns` are in the order of their sources. An item is refused if its payload would be lost. */
void rows_append(GString *out, const GArray *columns, Item **items, unsigned n);
