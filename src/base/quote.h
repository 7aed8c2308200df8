/* SPDX-License-Identifier: Apache-2.0 */
/*
 * quote.h - writes text that a client chose so that it stays text: in the log, in a shell, in JSON
 *
 * Threads: any.
 */
#pragma once

#include <glib.h>

/* From now on, JSON Web Tokens count as secrets, because they may log a client in. */
void quote_expect_tokens(void);

/*
 * Returns a copy of the text in which "(hidden)" replaces the signature of each token; the caller frees
 * it. NULL: there is nothing to hide, or `text` is NULL. Call it before the text is shortened.
 * quote_value() and quote_command() hide signatures by themselves.
 */
char *quote_hide_tokens(const char *text);

/* Appends the value of a field of the log, escaped and shortened: vibemqd(8), "Names in the log". */
void quote_value(GString *line, const char *value, size_t size);

/*
 * "vibemqctl COMMAND" for exactly this client, for the end of a log line. A shell reads the names as they
 * are, yet they imitate no field. Names that would not fit into the line are replaced by words that a
 * shell refuses. A `mount` of NULL is none. The caller frees the result.
 */
char *quote_command(const char *command, const char *client_id, const char *mount);

/* Takes what json-glib has written, and escapes the control characters that it has left. */
char *quote_mend_json(char *json);
