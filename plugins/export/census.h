/* SPDX-License-Identifier: Apache-2.0 */
/*
 * census.h - warns of nodes that lack an export of this one
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/control.h>

typedef struct Census Census;

/* Asks all nodes once, and logs when they have answered. `engines` must outlive it. */
Census *census_new(const GPtrArray *engines);
void    census_free(Census *census);
