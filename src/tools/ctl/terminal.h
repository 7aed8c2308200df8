/* SPDX-License-Identifier: Apache-2.0 */
/* terminal.h - measures, shortens and quotes text for the terminal at the standard output */
#pragma once

#include <glib.h>
#include <stdbool.h>

/* 0: there is no terminal, or it reports no width. */
int terminal_get_width(void);

/* The columns that the text takes. */
int terminal_measure(const char *text);

/* Replaces the middle or the end of a text that is wider than `width` with an ellipsis. The caller frees the result. */
char *terminal_shorten(const char *text, int width, bool keeps_end);

/* Prints the text and a newline. It is broken to `width` columns, and further lines are indented. */
void terminal_print_wrapped(const char *text, int indent, int width);

/*
 * Prints whole lines about an answer. They go to the standard error, so that a pipe gets only the rows.
 * With `is_after_rows`, an empty line comes first.
 */
void terminal_print_note(const char *text, bool is_after_rows);

/* Appends the text as one word of a shell, which has no control characters. */
void terminal_append_quoted(GString *out, const char *text);
