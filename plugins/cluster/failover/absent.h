/* SPDX-License-Identifier: Apache-2.0 */
/*
 * absent.h - new clients need not wait for a journal that cannot fail over
 *
 * With two nodes, or without `takeover`, the journal of a dead node waits for its return. If this node
 * has followed it to the end, its replica says which clients have a session there. Others are let in.
 * If the node is only cut off, a new client can get a session on both sides; these are merged.
 *
 * Owner:   the member.        Threads: control.
 * Memory:  the identifiers of those clients, and the whole journal while they are looked for.
 */
#pragma once

#include "failover/agent.h"
#include "relay/shared.h"
#include "replication/keeper.h"

typedef struct Absent Absent;

Absent *absent_new(Cluster *cluster, Keeper *keeper, Agent *agent);
void    absent_free(Absent *absent); /* accepts NULL; after the keeper */

/* Now and then, when the directory is up to date. */
void absent_tend(Absent *absent);
