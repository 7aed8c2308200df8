/* SPDX-License-Identifier: Apache-2.0 */
/* history.h - the timeline for people, which they get with "vibemqctl timeline" */
#pragma once

#include "tools/ctl/table.h"

/* Adds a line of the type "event". */
void history_add_row(Table *table, JsonObject *event);
