/* SPDX-License-Identifier: Apache-2.0 */
/*
 * survey.h - a command asks the nodes for something small, and gets all their lines at once
 *
 * Threads: control.
 */
#pragma once

#include <json-glib/json-glib.h>
#include <vibemq/control.h>

typedef struct Survey Survey;

/* Pairs of an argument and its value follow, and NULL. `flags` are VmqAskFlags. */
Survey *survey_new(unsigned flags, const char *command, ...) G_GNUC_NULL_TERMINATED;
void    survey_free(Survey *survey); /* accepts NULL */

/* The lines, as JsonObject; NULL: not all nodes have answered or failed yet. */
GPtrArray *survey_get_lines(const Survey *survey);

/* For larger answers: read() gets each line as it comes, and the survey keeps none. */
typedef void (*SurveyReader)(JsonObject *line, void *data);
void survey_set_reader(Survey *survey, SurveyReader read, void *data);

/* A member that is missing is empty, or 0. */
const char *survey_get_text(JsonObject *line, const char *key);
int64_t     survey_get_number(JsonObject *line, const char *key);
