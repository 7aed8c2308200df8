/* SPDX-License-Identifier: Apache-2.0 */
/*
 * survey.h - runs a command on the nodes of the cluster, and parses the JSON lines of their answers
 *
 * The answers arrive later. The caller polls survey_get_lines(), or sets callbacks. A node that
 * cannot answer contributes a line of the type "error". A command that starts a survey in its run()
 * returns VMQ_ANSWER_LATER, and is called again as soon as the survey has ended.
 *
 * Plugins link their own copy (libsurvey.la).
 *
 * Threads: control.
 */
#pragma once

#include <internal/json_line.h>
#include <vibemq/control.h>

typedef struct Survey Survey;

/*
 * Starts the command. `flags` are VmqAskFlags. The further parameters are strings: the name and the
 * value of each argument of the command, and then NULL.
 */
Survey *survey_new(unsigned flags, const char *command, ...) G_GNUC_NULL_TERMINATED;
void    survey_free(Survey *survey); /* Cancels the command if it still runs. Accepts NULL. */

/* As survey_new(), but takes `who` and a request in JSON, as vmq_ask_new_by() does. */
Survey *survey_new_by(const char *who, unsigned flags, const char *request);

/* Returns the lines as an array of JsonObject, or NULL until every node has answered or failed. */
GPtrArray *survey_get_lines(const Survey *survey);

/*
 * Makes the survey pass each line to on_line() as it arrives, instead of keeping it. on_end() is
 * called after the last line, unless it is NULL. Of the two, only on_end() may free the survey.
 */
void survey_set_callbacks(Survey *survey, void (*on_line)(JsonObject *line, void *data),
                          void (*on_end)(void *data), void *data);
