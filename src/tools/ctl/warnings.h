/* SPDX-License-Identifier: Apache-2.0 */
/*
 * warnings.h - what is printed on standard error, below an answer
 *
 * These are its lines "warning", and that the nodes in "status" have different password or ACL files.
 */
#pragma once

#include <json-glib/json-glib.h>
#include <stdbool.h>

typedef struct Warnings Warnings;

Warnings *warnings_new(void);
void      warnings_free(Warnings *warnings);

/* Takes out of a line what is not for a table. Returns whether that is the whole line. */
bool warnings_take(Warnings *warnings, JsonObject *line);

void warnings_print(const Warnings *warnings);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Warnings, warnings_free)
