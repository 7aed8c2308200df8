/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_text.h - searches the text of a query by patterns, without parsing it
 *
 * Patterns are applied to the query's *mask*, which has the same length. In the mask, comments are
 * spaces, strings consist of "_", and quoted names are plain words. Threads: any.
 */
#pragma once

#include <glib.h>
#include <stdbool.h>

typedef struct {
	const char *sql;
	char       *mask;
	bool        has_line_comment; /* One that begins with "--". */
} SqlText;

/* `sql` must outlive the result. */
SqlText sql_text_read(const char *sql);
void    sql_text_clear(SqlText *text);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(SqlText, sql_text_clear)

/* These two ignore case. The result of a search is at its first match, if there is one. */
GMatchInfo *sql_text_search(const SqlText *text, const char *pattern);
bool        sql_mask_has(const char *mask, const char *format, ...) G_GNUC_PRINTF(2, 3);

/* Returns a copy of the part of the query that this group has matched in the mask. */
char *sql_text_fetch(const SqlText *text, const GMatchInfo *match, int group);

/* Returns a copy of the mask, in which each string whose content matches the pattern is 'a__'. */
char *sql_text_mark(const SqlText *text, const char *pattern);

/* Returns whether the query expects Python's True, False or None as a text. */
bool sql_text_has_python_word(const SqlText *text);
