/* SPDX-License-Identifier: Apache-2.0 */
/* lists.h - merges the pages of all workers into one table, and says if a list was cut */
#pragma once

#include "tools/ctl/connection.h"
#include "tools/ctl/table.h"

/* Whether the command answers with a page from each worker. */
bool lists_is_paged(const char *command);

/* Leaves out the less important columns of the widest tables. */
void lists_fit(Table *table, JsonObject *request);

/* Lets "find" choose its page in the order of --sort, if it can. `sort` may be NULL. */
void lists_pass_sort(JsonObject *request, const char *sort);

/* Adds the first rows of all pages, and appends to `notes` how to see more. Changes the lines.
 * `sort` is the column of --sort, or NULL. */
void lists_add_pages(Table *table, JsonObject *request, GPtrArray *lines, const char *sort,
                     GString *notes);

/* Appends a note if the answer, of which `n` lines were printed, is cut. `n_queues` is the total of "queues". */
void lists_note_cut(Connection *connection, JsonObject *request, unsigned n, int64_t n_queues,
                    GString *notes);
