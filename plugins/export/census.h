/* SPDX-License-Identifier: Apache-2.0 */
/*
 * census.h - warns if another node lacks an export that is configured on this node
 *
 * Messages that are published at such a node would not be exported.
 *
 * Threads: the control thread.
 */
#pragma once

#include <vibemq/control.h>

typedef struct Census Census;

/*
 * Asks all nodes for their exports, and logs the warnings when they have answered. `engines` holds
 * this node's exports, and must outlive the Census.
 */
Census *census_new(const GPtrArray *engines);
void    census_free(Census *census);
