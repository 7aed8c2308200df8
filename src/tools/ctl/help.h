/* SPDX-License-Identifier: Apache-2.0 */
/*
 * help.h - explains commands to people: their groups, usage, arguments and examples
 *
 * A `name` is the broker's, such as "user-add". `known` maps the names of all commands to their
 * descriptions, and `arguments` has lines of the type "argument" from the answer to "commands".
 */
#pragma once

#include <json-glib/json-glib.h>
#include <stdbool.h>
#include <stdio.h>

/* Returns the name as it is typed, such as "user add". The caller frees it. */
char *help_get_words(const char *name);

/* Adds an argument that the broker does not know, and returns it. A switch has the `value` NULL. */
JsonObject *help_add_argument(JsonArray *arguments, const char *argument, const char *value,
                              const char *description);

void help_print_row(const char *name, const char *description);
void help_print_groups(JsonObject *known);
void help_print_usage(FILE *out, const char *name, JsonArray *arguments);
void help_print_command(const char *name, const char *description, JsonArray *arguments);

/* Without a broker: lists our commands that begin with this name, or all for NULL, and their examples. */
void help_print_offline(const char *name);

/* Returns our plugin that would add the command, if the broker lacks it; otherwise NULL. */
const char *help_find_missing_plugin(JsonObject *known, const char *name);

/* Returns the command, or the first word of some, that was probably meant; or NULL. The caller frees it. */
char *help_find_nearest(JsonObject *known, const char *typed);
