/* SPDX-License-Identifier: Apache-2.0 */
/*
 * warnings.h - what is printed on standard error, below an answer
 *
 * These are its lines "warning", the remarks of "may", that the nodes in "status" have different password or
 * ACL files, and that exports have dead letters from earlier runs.
 */
#pragma once

#include <json-glib/json-glib.h>
#include <stdbool.h>

typedef struct Warnings Warnings;

Warnings *warnings_new(void);
void      warnings_free(Warnings *warnings);

/* Prints one at once, as a trace may never end. The same text in the answer is then left out. */
void warnings_print_now(Warnings *warnings, const char *text);

/* Adds one that warnings_print() prints. */
void warnings_add(Warnings *warnings, const char *format, ...) G_GNUC_PRINTF(2, 3);

/* Takes out of a line what is not for a table. Returns whether that is the whole line. */
bool warnings_take(Warnings *warnings, JsonObject *line);

/* Whether the nodes differ in this member of "status", such as "acl_files"; and takes that back. */
bool warnings_has_files(const Warnings *warnings, const char *member);
void warnings_drop_files(Warnings *warnings, const char *member);

/* Adds a warning if, by the lines of "status", only some nodes run the auth plugin. */
void warnings_add_missing_auth(Warnings *warnings);

void warnings_print(const Warnings *warnings);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Warnings, warnings_free)
