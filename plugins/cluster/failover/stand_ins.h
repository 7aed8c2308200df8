/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stand_ins.h - starts and supervises the stand-ins of this node
 *
 * A *stand-in* is a child process that loads a dead node's journal and hands its sessions to the
 * live nodes. store/map.h, agent.h and replication/keeper.h define the other terms.
 *
 * A stand-in (stand_in.h) starts from this node's replica. What it writes becomes a new replica
 * here, and the agent sends it to the other replicas. The stand-in may acknowledge a write once all
 * replicas have it. If it exits or freezes before its journal is empty, a new stand-in is started.
 *
 * Owner: the Member (member.h). Threads: the control (main) thread.
 */
#pragma once

#include "agent/agent.h"
#include "relay/common/shared.h"
#include "replication/keeper.h"
#include "segments/replicator.h"

typedef struct StandIns StandIns;

StandIns *stand_ins_new(Cluster *cluster, Keeper *keeper, Agent *agent, Replicator *repl,
                        int64_t ack_timeout_ms);

/* Kills the stand-ins. The keeper and the replicator must not call back later. Accepts NULL. */
void stand_ins_free(StandIns *all);

/*
 * These implement the AgentOps of the same names for journals that this node has taken over.
 * stand_ins_open() schedules a stand-in; the other three ignore a journal that has none.
 */
void stand_ins_open(StandIns *all, const MapJournal *entry);
void stand_ins_close(StandIns *all, uint64_t journal);
void stand_ins_snapshot(StandIns *all, uint64_t journal);
void stand_ins_release(StandIns *all, uint64_t journal, uint64_t position);

/*
 * Call note_units() when a local replica receives data, and note_discard() when it is deleted. A
 * stand-in that later starts from the replica needs the time of the last data, to compute expiry.
 */
void stand_ins_note_units(StandIns *all, uint64_t journal);
void stand_ins_note_discard(StandIns *all, uint64_t journal);

/*
 * Starts the stand-ins that are due, and tells each running one up to which position the replicas
 * have stored its journal. Call it after each event that the agent has handled.
 */
void stand_ins_tend(StandIns *all);

/* Replaces stand-ins that have frozen. Call it with each agent_tick(). */
void stand_ins_tick(StandIns *all);

/* Sends cluster->directory, the list of journals, to all stand-ins. Call it after each change. */
void stand_ins_tell_directory(StandIns *all);

void stand_ins_reload(const StandIns *all);

/* Kills all stand-ins, and waits for their exit. They are not restarted. */
void stand_ins_kill(StandIns *all);

/*
 * Forwards an incoming link to the stand-in for `journal`, and takes the link over. Call it from
 * the link's on_hello callback. Returns false if no such stand-in is ready.
 */
bool stand_ins_accept(StandIns *all, uint64_t journal, Link *link, VmqBytes hello);

/* Returns why this node cannot read its replica of a journal that it has taken over, or NULL. */
const char *stand_ins_get_read_error(const StandIns *all, uint64_t journal);
