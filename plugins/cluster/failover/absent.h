/* SPDX-License-Identifier: Apache-2.0 */
/*
 * absent.h - admits new clients while the sessions of a dead node cannot fail over
 *
 * With two nodes, or without the option `takeover`, a dead node's journal (store/map.h) waits for
 * that node's return. If this node has a complete replica of the journal, it looks up which clients
 * have a session there. Only those must wait, and all others may connect. If the other node is
 * merely unreachable, a new client can get a session on both sides; these are merged later.
 *
 * Owner: the Member (member.h). Threads: the control (main) thread.
 * Memory: the identifiers of those clients, and the whole journal while it is searched.
 */
#pragma once

#include "agent/agent.h"
#include "relay/common/shared.h"
#include "replication/keeper.h"

typedef struct Absent Absent;

Absent *absent_new(Cluster *cluster, Keeper *keeper, Agent *agent);

/* Accepts NULL. Free the Keeper first, as a pending read of a replica would call back. */
void absent_free(Absent *absent);

/*
 * Looks for a dead node's journal that cannot fail over, and starts to read which clients have a
 * session in it. Call it periodically, after roll_publish() has updated the list of journals.
 */
void absent_tend(Absent *absent);
