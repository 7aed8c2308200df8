/* SPDX-License-Identifier: Apache-2.0 */
/*
 * readiness.h - decides when a node that was just started is ready
 *
 * The node first waits until another node answers its gossip. Then it waits, for each node that can
 * be reached, for a link each way, for that node's interest, and for all of its retained messages.
 * With a map its peers are the journals, and it also waits until acknowledgements flow. After
 * join_timeout it waits only for that, and for retained messages that are already arriving.
 *
 * Clients are served all the time, and once the node is ready it remains so: a node that has lost
 * all others can still serve its own clients.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "relay/common/shared.h"

Readiness *readiness_new(Cluster *cluster, unsigned join_timeout_ms);
void       readiness_free(Readiness *readiness); /* accepts NULL */

/* This node begins to take part in the cluster. join_timeout begins. Accepts NULL. */
void readiness_start(Readiness *readiness);

/* A peer has changed. Sets `is_ready` of the cluster if nothing is missing. Accepts NULL. */
void readiness_update(Readiness *readiness);
