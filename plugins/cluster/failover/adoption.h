/* SPDX-License-Identifier: Apache-2.0 */
/*
 * adoption.h - journals that stand-ins have written before there was a map
 *
 * They are in folders beside this node's own journal. When all nodes have a map, each one becomes a
 * replica here, enters the map as a journal that drains, and is then removed.
 *
 * But the node of that name may start with an older state of the same journal, and clients would get messages
 * from both. So a node whose journal was written without a map first *recalls* a later one from the others,
 * and starts with that. If this fails, the journal is adopted after all, and the sessions are merged.
 *
 * Owner:   the member.        Threads: control.
 */
#pragma once

#include "failover/agent.h"
#include "failover/introductions.h"
#include "failover/own_journal.h"
#include "relay/shared.h"
#include "replication/keeper.h"

typedef struct Adoption Adoption;

/* Reads the folders, and blocks meanwhile. */
Adoption *adoption_new(Cluster *cluster, Keeper *keeper, Agent *agent, Contacts *contacts);
void      adoption_free(Adoption *adoption); /* after the keeper; accepts NULL */

/* This node's journal, which has this version, was written without a map. */
void adoption_recall(Adoption *adoption, const Introductions *introductions, uint64_t version);

/* Before own_journal_tend(). False while the answers to the recall are awaited: join_timeout at most. */
bool adoption_lets_start(Adoption *adoption, OwnJournal *own);

/* Ignores all messages but WIRE_RECALL. False: it is malformed. */
bool adoption_receive(Adoption *adoption, uint64_t process, VmqBytes message);

/* Now and then. `may_adopt`: no node is without a map. */
void adoption_tend(Adoption *adoption, bool may_adopt);
