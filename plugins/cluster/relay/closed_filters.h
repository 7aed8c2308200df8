/* SPDX-License-Identifier: Apache-2.0 */
/*
 * closed_filters.h - a node that is short of memory lets its peers refuse what it has no room for
 *
 * It tells them the filters of its closed queues (<internal/closed.h>), and they refuse the messages that match
 * before they acknowledge them. So nothing waits on a link for memory.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "relay/common/shared.h"

/* Call it before the first peer exists, and free the result after the last one. */
ClosedFilters *closed_filters_new(Cluster *cluster);
void           closed_filters_free(ClosedFilters *closed); /* accepts NULL */
