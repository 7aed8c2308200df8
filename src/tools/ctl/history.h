/* SPDX-License-Identifier: Apache-2.0 */
/* history.h - the timeline for people, which they get with "vibemqctl history" */
#pragma once

#include "tools/ctl/table.h"

#define HISTORY_HELP "the same as timeline; with --samples, the load of the last five minutes"

/* Adds a line of the type "event". */
void history_add_row(Table *table, JsonObject *event);
