/* SPDX-License-Identifier: Apache-2.0 */
/*
 * adoption.h - takes over the journals of dead nodes when a cluster gets its first map
 *
 * Stand-ins (stand_ins.h) that ran while the cluster had no map (store/map.h) may have left
 * journals in folders beside this node's own. Once all nodes have a map, this node *adopts* each of
 * them. It stores the journal as a replica, adds it to the map so that its sessions are handed out,
 * and removes the folder.
 *
 * The dead node may return with an older version of the same journal, and clients would then get
 * messages from both versions. So a starting node whose journal was written without a map first
 * *recalls* it: it asks the others for a newer version, and starts from that. If the recall fails,
 * the newer version is adopted as above, and the sessions of both are merged.
 *
 * Owner: the Member (member.h). Threads: the control (main) thread.
 */
#pragma once

#include "agent/agent.h"
#include "failover/introductions.h"
#include "failover/own_journal.h"
#include "relay/common/shared.h"
#include "replication/keeper.h"

typedef struct Adoption Adoption;

/* Reads the journals that stand-ins have left on this node's disk, and blocks meanwhile. */
Adoption *adoption_new(Cluster *cluster, Keeper *keeper, Agent *agent, Contacts *contacts);

/* Accepts NULL. Free the Keeper first, as a pending write of a replica would call back. */
void adoption_free(Adoption *adoption);

/* Starts the recall. `version`, a VmqStamp, says how recent this node's journal on disk is. */
void adoption_recall(Adoption *adoption, const Introductions *introductions, uint64_t version);

/*
 * Returns false while the broker's start must wait for the recall; do not call own_journal_tend()
 * then. The recall is given up after join_timeout without progress.
 */
bool adoption_lets_start(Adoption *adoption, OwnJournal *own);

/* Handles a WIRE_RECALL message, and ignores all others. Returns false if it is malformed. */
bool adoption_receive(Adoption *adoption, uint64_t process, VmqBytes message);

/* Advances recalls and adoptions. Call it regularly; set `may_adopt` if all nodes have a map. */
void adoption_tend(Adoption *adoption, bool may_adopt);
