/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agent.h - a node's part in failover by agreement; the one interface to the engines below it
 *
 * A wrong guess about who is dead costs time, never data. Timeouts (roster.h) decide only when a node
 * tries something (plan.h). Whether it may is decided by the cluster map (store/map.h). For that:
 *
 *  - A node acts only on a map that is on its disk. So it is fenced before it reads a journal.
 *  - It writes a journal only while the map names its *process*, so a restart needs a new epoch. One
 *    case needs no store: the saved map lists only this disk, and no proposal to add a copy is open.
 *  - It opens a copy that it has found at its start only if no listed one reaches further: the folder
 *    may be an old one (agent_compare.c).
 *  - It acknowledges only what all listed copies have (replication/writer.h and replica.h).
 *
 * A node is *fit* while its disk answers and it reaches the members that serve. An unfit one is not
 * ready, changes no member or journal in the map, and is dead for the others.
 *
 * The *host* is whoever gives the agent links, a disk and journals: the plugin, or the simulator in
 * tests/sim, which is also an example. The host must keep these promises:
 *
 *  - `process` is new at each start. `disk` is new whenever the saved state or any copy is missing or
 *    damaged; the rest of that folder is then set aside. A listed disk without a copy says that
 *    nothing of that journal was ever acknowledged.
 *  - Whatever depends on a unit (acknowledgements to clients and nodes, deliveries with QoS 2, wills)
 *    waits until the unit is safe on this node *and* its position is released.
 *  - A message reaches only the process for which it is meant. It may be lost, late or repeated.
 *  - No function of AgentOps calls the agent, except for those that only ask (agent_get_*()).
 *
 * Pure: time, randomness and bytes come from outside.        Threads: one.
 */
#pragma once

#include "failover/speed.h"
#include "replication/replica.h"
#include "store/store.h"

#define AGENT_TICK_MS      100 /* the longest time between two calls of agent_tick() */
#define AGENT_MAX_REPLICAS 3

typedef struct Agent Agent;

typedef enum {
	AGENT_JOINING, /* it has no active journal: at the start, and after a failover of its own */
	AGENT_SERVING, /* it writes one */
	AGENT_STOPPING, /* for ack_timeout it listens who else stops */
	AGENT_LEAVING,  /* it hands over its vote, its replicas and its sessions */
	AGENT_STOPPED,  /* the process may end. If nobody could take over, it is still a member. */
} AgentPhase;

/* Why acknowledgements wait, or clients are refused. */
typedef enum {
	HOLD_NONE,
	HOLD_FOUNDING,    /* it knows no cluster, and may not found one yet */
	HOLD_NAME_IN_USE, /* another process of its name, or with its folder, still answers */
	HOLD_DISK,        /* its state is not saved yet */
	HOLD_REPLICA,     /* a listed copy is being compared, renewed or replaced */
	HOLD_MAP,         /* the map has to change, and the store does not answer */
	HOLD_FENCED, /* that has lasted for takeover_after: close persistent clients, without wills */
	HOLD_CUT,    /* it has no journal, because it does not reach a member that others do */
	HOLD_ISOLATED, /* it reaches the store, but not the members that serve (standing.h) */
	HOLD_DISK_HUNG,
	HOLD_STOPPING,
} AgentHold;

typedef enum { AGENT_LOG_INFO, AGENT_LOG_WARN, AGENT_LOG_ERROR } AgentLevel;

#define AGENT_ERROR agent_error_quark()
GQuark agent_error_quark(void);

typedef enum { AGENT_ERROR_NAME, AGENT_ERROR_OTHER_NODE, AGENT_ERROR_OTHER_STORE } AgentError;

typedef struct {
	/*
	 * Returns false if there is no link, or if `is_bulk` and the link has enough to send: then call
	 * agent_continue() later. Other messages are small or rare, and should not wait behind bulk.
	 */
	bool (*send)(void *data, uint64_t process, VmqBytes message, bool is_bulk);

	/*
	 * Replaces the node's state in one step, and calls agent_saved() when it is synced; also without
	 * a disk. There is one save at a time. The host takes a reference.
	 */
	void (*save)(void *data, GBytes *state);

	uint64_t (*random)(void *data);
	uint64_t (*draw_journal)(void *data); /* the identity of a new one; NULL: random() */

	/*
	 * This node writes the journal from now on: from its copy, or empty. A new copy that is not
	 * complete is deleted. Positions begin at 0, and all units go to agent_append(). The host
	 * writes a first one at once, for which all answers about the older content wait. If the entry
	 * is draining, drain() follows.
	 */
	void (*open)(void *data, const MapJournal *entry, bool has_copy);

	/* It takes no new sessions. Publish due wills, give all away, and call agent_drained(). */
	void (*drain)(void *data, uint64_t journal);

	/* Another node writes it, or it has retired. What was written remains as this node's copy. */
	void (*close)(void *data, uint64_t journal);

	/* Write all that is still needed again, in units that agent_append() has not had yet. */
	void (*snapshot)(void *data, uint64_t journal);

	/* All replicas have the journal up to here. It never goes back while the journal is open. */
	void (*release)(void *data, uint64_t journal, uint64_t position);

	/* Deletes the copy; or moves it away for the operator, as it may have what was declared lost. */
	void (*discard)(void *data, uint64_t journal, bool sets_aside);

	ReplicaDiskOps copies;

	/* That of this node's copy, not of a new one. The journal is not open. May be NULL. */
	ReplicaExtent (*get_extent)(void *data, uint64_t journal);

	/* A later map is known, which agent_get_map() returns when it is saved. May be NULL. */
	void (*on_learned)(void *data, const Map *map);

	/* The saved map, the phase or the hold has changed. May be NULL. */
	void (*on_changed)(void *data);

	void (*log)(void *data, AgentLevel level, const char *text);

	/* A step of the failover of `node`, in the same words on all nodes. May be NULL. */
	void (*on_failover)(void *data, AgentLevel level, const char *node, const char *text);

	/* Whether a dead member, or this one when it leaves, must stay for its segments. May be NULL. */
	bool (*needs_member)(void *data, const MapMember *member);

	/* Begins a probe of the disk (speed.h). Only agent_tend_disk() calls it. */
	void (*probe_disk)(void *data);
} AgentOps;

typedef struct {
	const char *name;
	const char *zone; /* NULL: the name */
	bool        has_disk;
	bool        disk_lags; /* after a crash it may lack acknowledged units of the node's own journal */
	bool        takes_over;
	bool        may_be_renamed; /* the state may be that of another name */
	unsigned    n_replicas;
	int64_t     ack_timeout_ms; /* at least 4 * AGENT_TICK_MS */
	int64_t     takeover_after_ms, join_timeout_ms;
	uint64_t    max_backlog; /* bytes for each journal; 0: no limit */
	Store      *store; /* NULL: the built-in one. It must not answer after agent_free(). */

	uint64_t process;
	uint64_t wall_ms; /* since 1970 */
	GBytes  *state;   /* what was saved last; NULL: this is a new disk */
	const uint64_t
		*copies; /* the journals of which the disk has a whole copy, or the original */
	unsigned n_copies;

	/* Only for a new disk: its identity, and one for a journal that it has from before (or 0). */
	uint64_t disk, old_journal;
} AgentSetup;

/*
 * Fails if the state is damaged or of a later version (MAP_ERROR), or does not fit the setup,
 * or if the name or the zone cannot be in a map (AGENT_ERROR). Calls nothing in `ops` yet.
 */
Agent *agent_new(const AgentSetup *setup, const AgentOps *ops, void *data, int64_t now_ms,
                 GError **error);
void   agent_free(Agent *agent); /* accepts NULL; like a crash, this is safe at any time */

void agent_tick(Agent *agent, int64_t now_ms);

/* ---- links ---- */

/* `has_ended`: its port refuses connections, or has another process. That only shortens a wait. */
void agent_link_up(Agent *agent, uint64_t process, int64_t now_ms);
void agent_link_down(Agent *agent, uint64_t process, bool has_ended, int64_t now_ms);
void agent_continue(Agent *agent, uint64_t process);

/* False: the message is malformed, and has changed nothing. */
bool agent_receive(Agent *agent, uint64_t process, VmqBytes message, int64_t now_ms);

typedef struct {
	const char *address;
	uint64_t    process; /* that answers there; 0: none */
	bool        is_old;  /* a node without an agent answers there, which knows no cluster */
	bool is_twin; /* another node answers there, and advertises the address of this one */
} AgentSeed;

/* The addresses of the seeds, without this node's. Until the first call they are not resolved. */
void agent_set_seeds(Agent *agent, bool are_resolved, const AgentSeed *seeds, unsigned n);

/* The process that has the disk of a member, as far as this node knows; 0: it is no member. */
uint64_t agent_find_process(const Agent *agent, uint64_t disk);

/* The same for a member of the saved map, but 0 unless it is this node or is heard. */
uint64_t agent_find_heard(const Agent *agent, const MapMember *member, bool *is_stopping);

void agent_set_has_segments(Agent *agent, bool has_segments); /* see MapMember */

/* Changes AgentSetup.takes_over. */
void agent_set_takes_over(Agent *agent, bool takes_over);

/* ---- the disk and the journals; calls for a journal that is closed by now are ignored ---- */

void agent_set_disk_hung(Agent *agent, bool is_hung);
void agent_saved(Agent *agent, int64_t now_ms);
void agent_synced(Agent *agent, uint64_t journal, int64_t now_ms);
void agent_sync_failed(Agent *agent, uint64_t journal); /* the rest of the stream is ignored */

#define AGENT_WAIT_MS  200
#define AGENT_NO_PROBE (-1)

/* Before a tick: whether work has waited AGENT_WAIT_MS for the disk; the time of a probe that has ended. */
void agent_tend_disk(Agent *agent, bool is_awaited, int64_t probe_ms, int64_t now_ms);

/*
 * The next units, and the position behind them. They become one message, so the host divides what is
 * too large for its links; a copy then has to ignore a last unit that is not whole.
 */
void agent_append(Agent *agent, uint64_t journal, VmqBytes units, uint64_t end, int64_t now_ms);

/* The host begins again from this node's copy of the journal, so all others are renewed. */
void agent_renew(Agent *agent, uint64_t journal);

/* How many bytes the replicas lack for which a snapshot should wait. */
uint64_t agent_get_lag(const Agent *agent, uint64_t journal);

/* The replicas that have a journal of this node, and answer. */
unsigned agent_count_replicas(const Agent *agent, uint64_t journal);

/* How many copies the latest map lists of a journal; 0: this node's is not among them. */
unsigned agent_count_listed(const Agent *agent, uint64_t journal);

/* The host reads its replica, which needs a new stream afterwards. False: that had no whole one. */
bool agent_end_stream(Agent *agent, uint64_t journal);

/*
 * The host has a copy of a journal that is in no map. It is proposed as one that this node drains,
 * until a map has it, perhaps from another node. One at a time. False: the map has it already.
 */
bool agent_adopt(Agent *agent, uint64_t journal, const char *origin);
bool agent_is_adopting(const Agent *agent);
bool agent_has_adopted(const Agent *agent); /* the last one was opened here */

/* The host has read a journal that it drains. For the log. */
void agent_note_sessions(const Agent *agent, uint64_t journal, uint64_t n_sessions);

/* All that the journal had is safe in others, and it will never get anything again. */
void agent_drained(Agent *agent, uint64_t journal);

/* ---- operators ---- */

/*
 * Whether it has proposed itself as a new member, and does not serve as one yet. The others may come to need
 * its vote, so a stop begins only afterwards, and the host should not end meanwhile.
 */
bool agent_has_applied(const Agent *agent);

/* Leads to AGENT_STOPPED, unless the store is away. The host means to end within `within_ms`. */
void agent_stop(Agent *agent, int64_t within_ms, int64_t now_ms);

/*
 * While the stop of the whole cluster is prepared, this process proposes no change of members or
 * journals, and stops without a handover. So votes and copies stay where they are. False: it joins
 * or stops, and has to finish that.
 */
bool agent_prepare_stop(Agent *agent, bool is_prepared);
bool agent_is_stop_prepared(const Agent *agent);

#define AGENT_STOP_IS_PREPARED                                                                  \
	"the stop of the whole cluster is prepared, so nothing fails over: stop all nodes, or " \
	"run `vibemqctl cluster freeze --cancel`"

/* Whether it hears most voters, or can use the external store. It must have a map. */
bool agent_has_quorum(const Agent *agent);

/* Whether it hands over to nodes that stay, which would lack a journal or a majority if it ended now. */
bool agent_is_indispensable(const Agent *agent);

/* Founds a cluster without waiting for the seeds. False: it, or a node that it hears, knows one. */
bool agent_found(Agent *agent);

typedef enum {
	AGENT_REMOVING, /* it is proposed until the member has left the map */
	AGENT_NO_SUCH_MEMBER,
	AGENT_MEMBER_ANSWERS,
	AGENT_HAS_LAST_COPY, /* needs `force`: acknowledged messages may be lost */
	AGENT_NO_MAJORITY,   /* needs `force`: the cluster splits if the others still run */
} AgentRemoval;

/* The member is gone for good. Without a majority, name all that are gone at the same node. */
AgentRemoval agent_remove(Agent *agent, const char *name, bool force);

/* What agent_remove() would return. Changes nothing. */
AgentRemoval agent_check_removal(const Agent *agent, const char *name, bool force);

typedef enum {
	AGENT_RESTORING, /* it has worked when agent_get_store_problem() is NULL */
	AGENT_STORE_IS_BUILTIN,
	AGENT_STORE_IS_SOUND,
	AGENT_LATER_MAP_IS_KNOWN,
	AGENT_MEMBER_IS_SILENT, /* needs `force`: it may know a later map */
} AgentRestore;

/* Puts this node's map, which must exist, back into a store that has lost it or has an older one. */
AgentRestore agent_restore_store(Agent *agent, bool force);

typedef enum { AGENT_MEMBER_UP, AGENT_MEMBER_SILENT, AGENT_MEMBER_DEAD } AgentGuess;

AgentGuess agent_guess(const Agent *agent, const MapMember *member); /* one of the saved map */

SpeedVerdict agent_get_speed(const Agent *agent, uint64_t disk); /* its own, or of the saved map */

/* Whether the options and the saved map, which must exist, let this node's journal fail over. */
bool agent_should_list_replica(const Agent *agent);

/* Whether a journal depends on the disk of one other member, and is due to get another replica. */
bool agent_awaits_repair(const Agent *agent);

/* Why the store cannot be used; NULL: nothing is known against it. */
const char *agent_get_store_problem(const Agent *agent);

/*
 * The latest known version that has the same members and writers as the saved map, which must exist.
 * Links wait for this version, so they do not wait for a slow disk when only replicas or votes have moved.
 */
uint64_t agent_get_peers_version(const Agent *agent);

const Map *agent_get_map(const Agent *agent); /* the saved one; NULL: none yet */
AgentPhase agent_get_phase(const Agent *agent);
uint64_t   agent_get_disk(const Agent *agent);
AgentHold  agent_get_hold(const Agent *agent);
uint64_t   agent_get_journal(const Agent *agent); /* the active one that it writes; 0: none */

/* One word for a metric; and a sentence with the next step, which the caller frees. */
const char *agent_get_hold_name(AgentHold hold);
char       *agent_get_hold_text(const Agent *agent);
