/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stand_ins.h - the processes that drain the journals which this node has taken over
 *
 * Each one (stand_in.h) starts from this node's replica. What it writes becomes a new replica here, and
 * goes to the agent for the others. It is released when all of these have it. If the process ends
 * before its journal is empty, or stands still, another one begins from the replica.
 *
 * Owner:   the member.        Threads: control.
 */
#pragma once

#include "failover/agent.h"
#include "relay/shared.h"
#include "replication/keeper.h"
#include "segments/replicator.h"

typedef struct StandIns StandIns;

StandIns *stand_ins_new(Cluster *cluster, Keeper *keeper, Agent *agent, Replicator *repl,
                        int64_t ack_timeout_ms);

/* Kills the processes. The keeper and the replicator must not call back afterwards. Accepts NULL. */
void stand_ins_free(StandIns *all);

/* For AgentOps. Journals that have no stand-in are ignored. */
void stand_ins_open(StandIns *all, const MapJournal *entry);
void stand_ins_close(StandIns *all, uint64_t journal);
void stand_ins_snapshot(StandIns *all, uint64_t journal);
void stand_ins_release(StandIns *all, uint64_t journal, uint64_t position);

/* A replica here has got units from its writer, or is gone. A stand-in is told their age. */
void stand_ins_note_units(StandIns *all, uint64_t journal);
void stand_ins_note_discard(StandIns *all, uint64_t journal);

/* After each event of the agent: starts processes, and tells them how far the replicas are. */
void stand_ins_tend(StandIns *all);
void stand_ins_tick(StandIns *all); /* with agent_tick() */

void stand_ins_tell_directory(StandIns *all); /* cluster->directory has changed */
void stand_ins_reload(const StandIns *all);   /* they read the configuration again */
void stand_ins_kill(StandIns *all);           /* for good, and waits for their end */

/* In on_hello: takes over a link that is meant for this journal. False: no process has it now. */
bool stand_ins_accept(StandIns *all, uint64_t journal, Link *link, VmqBytes hello);
