/* SPDX-License-Identifier: Apache-2.0 */
/*
 * table.h - prints the lines of an answer for people
 *
 * Lines of one type that follow each other are a table, with a column for each key. A *record* is a line
 * that is printed with one member per row. The end of a key names the unit of its number, as in "away_s".
 */
#pragma once

#include <json-glib/json-glib.h>
#include <stdbool.h>

typedef struct Table Table;

/*
 * `sort`: the key or the heading of the column by which rows are sorted, the highest value first; NULL: they are
 * not. Only the first `most` of the sorted rows are printed.
 */
Table *table_new(const char *sort, unsigned most);

/*
 * Makes the table fit the terminal, and 120 columns. `optional` has the keys of the columns that may be left out for that, in this
 * order and with spaces between them. The columns `kept` and `sort` stay. Texts are shortened, and records are wrapped.
 */
void table_fit(Table *table, const char *optional, const char *kept);

/* Lines of this type keep their order, unless `sort` is given. */
#define TABLE_SORTED "sorted"

/* Takes a reference to the line. */
void table_add(Table *table, JsonObject *line, bool is_record);

/* Prints a line at once, for answers that have no end. */
void table_print_live(JsonObject *line);

/* Prints what is left. Returns how many lines were printed in all. `error` is set if no table had the column `sort`. */
unsigned table_end(Table *table, GError **error);

/* Prints a line of "trace --values" at once. */
void table_print_message(JsonObject *line);
