/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health.h - what the cluster adds to the verdict of this node
 *
 * Only faults count. A cluster that was set up without failover, as one of two nodes, can be healthy.
 *
 * Threads: control.
 */
#pragma once

#include "relay/common/shared.h"

void health_add_check(Cluster *cluster);

/* The sorted names of the nodes that are missing and have not left in order; valid in this turn. */
GPtrArray *health_find_down(const Cluster *cluster);

/* The name of a peer whose missing link the verdict reports, or NULL; valid in this turn. */
const char *health_find_unlinked(const Cluster *cluster);
