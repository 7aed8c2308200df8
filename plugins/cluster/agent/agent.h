/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agent.h - makes this node's decisions about membership, replication and failover
 *
 * The *agent* is the state machine that makes these decisions. store/map.h defines the cluster
 * map, a journal and the terms around them. This folder and failover also use these:
 *
 *   saved map  the version of the map that this node has on its disk
 *   hello      the heartbeat between agents. A node is *heard* while its hellos arrive.
 *   swap       a proposal to replace the map, by compare-and-swap
 *   segment    a file with a part of a long queue, which is replicated separately
 *   host       the code that does the agent's I/O: failover/member.c, or tests/sim
 *
 * A wrong guess about who is dead costs time, never data. Timeouts (roster.h) decide only when a
 * node proposes a change (plan.h); the map decides whether it may act. These rules ensure that:
 *
 * - A node acts only on the saved map. So it rejects a journal's former writer, even after a
 *   restart, before it reads that journal.
 * - It writes a journal only while the map names its process, so a restart needs a new epoch. It
 *   may skip that only if no other node can take over (may_write() in agent_journals.c).
 * - It opens a copy that was on disk at its start only if no listed copy is longer, since the
 *   data folder may have been restored from a backup (agent_compare.c).
 * - It acknowledges only what all listed copies have (replication/writer.h and replica.h).
 *
 * The host must keep these promises:
 *
 * - `process` is new at each start. `disk` is new whenever the saved state or the node's own
 *   journal is missing or damaged; the rest of that folder is then set aside. A missing or damaged
 *   replica counts as a copy that cannot be read (agent_note_unreadable()). So if a listed disk has
 *   no copy, nothing of that journal was ever acknowledged.
 * - Whatever depends on a unit (acknowledgements to clients and nodes, deliveries with QoS 2,
 *   wills) waits until the unit is committed here *and* AgentOps.release has passed its position.
 * - A message reaches only the process for which it is meant. It may be lost, late or repeated.
 * - No function of AgentOps calls the agent, except for agent_get_*().
 *
 * The agent gets time, randomness and all I/O from the host. Threads: one.
 */
#pragma once

#include "agent/speed.h"
#include "replication/replica.h"
#include "store/store.h"

#define AGENT_TICK_MS      100 /* The host must call agent_tick() at least this often. */
#define AGENT_MAX_REPLICAS 3

typedef struct Agent Agent;

typedef enum {
	AGENT_JOINING,  /* The node has no active journal yet, or lost it in a failover. */
	AGENT_SERVING,  /* The node writes an active journal. */
	AGENT_STOPPING, /* The node waits up to ack_timeout to see if other nodes stop, too. */
	AGENT_LEAVING,  /* The node hands its vote, its replicas and its sessions to others. */
	AGENT_STOPPED,  /* The process may end. The node stays a member unless it has left. */
} AgentPhase;

/* A *hold* is the reason why acknowledgements wait, or clients are refused. */
typedef enum {
	HOLD_NONE,
	HOLD_FOUNDING,    /* The node knows no cluster, and may not create one yet. */
	HOLD_NAME_IN_USE, /* Another process with this node's name or folder may be alive. */
	HOLD_DISK,        /* Saving the agent's state has taken ack_timeout or longer. */
	HOLD_REPLICA,     /* A listed replica has yet to answer, catch up or be unlisted. */
	HOLD_MAP,         /* The map has to change, and the store does not answer. */

	/*
	 * HOLD_MAP has lasted for takeover_after, so another node may have taken over. The host
	 * must close the connections of persistent sessions, without publishing their wills.
	 */
	HOLD_FENCED,

	HOLD_CUT,      /* The node takes no clients: it cannot reach a member that others do. */
	HOLD_ISOLATED, /* The node reaches the store, but not the serving members (isolation.h). */
	HOLD_DISK_HUNG,
	HOLD_DISK_FULL, /* The node has given up its journal, and waits for room. */
	HOLD_STOPPING,
} AgentHold;

typedef enum { AGENT_LOG_INFO, AGENT_LOG_WARN, AGENT_LOG_ERROR } AgentLevel;

#define AGENT_ERROR agent_error_quark()
GQuark agent_error_quark(void);

typedef enum { AGENT_ERROR_NAME, AGENT_ERROR_OTHER_NODE, AGENT_ERROR_OTHER_STORE } AgentError;

typedef struct {
	/*
	 * Sends a message to another node. Returns false if there is no link, or if `is_bulk` is
	 * set and the link is congested; the host calls agent_continue() when it has room again.
	 * Messages that are not bulk are small or rare, and should not wait behind bulk ones.
	 */
	bool (*send)(void *data, uint64_t process, VmqBytes message, bool is_bulk);

	/*
	 * Atomically replaces the agent's stored state, and calls agent_saved() when that is
	 * synced. A host without a disk must call it, too. Only one save runs at a time. The host
	 * takes its own reference to `state`.
	 */
	void (*save)(void *data, GBytes *state);

	uint64_t (*random)(void *data);

	/* Returns the ID for a new journal. If this callback is NULL, random() is used. */
	uint64_t (*draw_journal)(void *data);

	/*
	 * Makes this node the writer of a journal. The host loads the local copy if `has_copy`, or
	 * else starts empty. It deletes any partly received copy. It passes all new units to
	 * agent_append(), counting positions from 0. It appends a first unit without waiting for
	 * traffic, and must not answer anyone from the loaded data until release() covers that
	 * unit. If the journal is draining, drain() is called next.
	 */
	void (*open)(void *data, const MapJournal *entry, bool has_copy);

	/*
	 * Tells the host to empty a journal: take no new sessions, publish the wills that are due,
	 * move everything to other nodes, and then call agent_drained().
	 */
	void (*drain)(void *data, uint64_t journal);

	/*
	 * Tells the host to stop writing a journal that has retired, or that another node has taken
	 * over. What was written remains as this node's copy.
	 */
	void (*close)(void *data, uint64_t journal);

	/* Asks the host to pass a snapshot to agent_append(). A new replica starts from it. */
	void (*snapshot)(void *data, uint64_t journal);

	/*
	 * Reports that all listed replicas have the journal up to `position`, so the host may
	 * acknowledge that much. The position never decreases while the journal is open.
	 */
	void (*release)(void *data, uint64_t journal, uint64_t position);

	/*
	 * Deletes this node's copy of a journal. With `sets_aside`, the host keeps it elsewhere for
	 * the operator instead, as it may contain messages that were declared lost.
	 */
	void (*discard)(void *data, uint64_t journal, bool sets_aside);

	ReplicaDiskOps copies;

	/*
	 * Returns how far the local copy reaches, for a journal that this node does not write. A
	 * new copy that is still being received does not count. This callback may be NULL.
	 */
	ReplicaExtent (*get_extent)(void *data, uint64_t journal);

	/* Returns how far the local copy is known to be acknowledged. This callback may be NULL. */
	ReplicaExtent (*get_acknowledged)(void *data, uint64_t journal);

	/* Reports a loss of data, for `vibemqctl health`. This callback may be NULL. */
	void (*on_damage)(void *data, const char *text);

	/* Reports a copy that is set aside or lost, as vmq_damage_note_journal(). It may be NULL. */
	void (*note_journal)(uint64_t journal, bool is_harmless);

	/* Reports a newer map, before it is saved and takes effect. This callback may be NULL. */
	void (*on_learned)(void *data, const Map *map);

	/* Reports a change of the saved map, AgentPhase or AgentHold. It may be NULL. */
	void (*on_changed)(void *data);

	void (*log)(void *data, AgentLevel level, const char *text);

	/*
	 * Reports a step in the failover of `node`, for the history of events. Every node reports
	 * the same `text` for the same step. This callback may be NULL.
	 */
	void (*on_failover)(void *data, AgentLevel level, const char *node, const char *text);

	/*
	 * Returns whether `member` must stay in the map because its segments are still needed. The
	 * member is either dead, or is this node while it leaves. This callback may be NULL.
	 */
	bool (*needs_member)(void *data, const MapMember *member);

	/* Starts a *probe*, a timed test write (speed.h). Only agent_tend_disk() calls it. */
	void (*probe_disk)(void *data);
} AgentOps;

/* The cluster that the journal on disk belonged to, before the agent's saved state was lost. */
typedef struct {
	bool     exists; /* This is false if the journal has never been in a cluster map. */
	uint64_t id;     /* This is the cluster's ID, or 0 if that is not known. */

	/*
	 * When the journal was written (ms since 1970). If `id` is 0, any cluster founded by then
	 * counts as the journal's former cluster.
	 */
	uint64_t written_ms;
} FormerCluster;

typedef struct {
	const char *name;
	const char *zone; /* This is the failure zone. If it is NULL, `name` is used. */
	bool        has_disk;

	/* True with `sync: 1s`: a crash may then lose acknowledged units of our own journal. */
	bool disk_lags;

	bool takes_over;

	/* If this is set, agent_new() accepts a `state` that was saved under another node name. */
	bool may_be_renamed;

	unsigned n_replicas;
	int64_t  ack_timeout_ms; /* This must be at least 4 * AGENT_TICK_MS. */
	int64_t  takeover_after_ms, join_timeout_ms;

	/* A replica that lags by more bytes than this gets a new snapshot. 0 means no limit. */
	uint64_t max_backlog;

	/* The external store (NULL: the built-in one). It must not call back after agent_free(). */
	Store *store;

	uint64_t process;
	uint64_t wall_ms; /* This is the current time, in milliseconds since 1970. */
	GBytes  *state;   /* This is what AgentOps.save stored last, or NULL for a new disk. */

	/* The IDs of the journals that are on this disk, as the original or a complete replica. */
	const uint64_t *copies;

	unsigned n_copies;

	/*
	 * Both are used only if `state` is NULL. `disk` is the ID for the new disk. `found_journal`
	 * is the ID of a journal that is in the data folder already, or 0.
	 */
	uint64_t disk, found_journal;

	/* The former cluster of `found_journal`, which is set aside if it has retired there. */
	FormerCluster former;

	uint64_t damaged_disk; /* The previous disk ID if damage has forced a new one, or 0. */

	uint64_t stopped_journal; /* The journal of the last run if that stopped cleanly, or 0. */
} AgentSetup;

/*
 * Creates the agent, without calling anything in `ops` yet. Fails with MAP_ERROR if the state is
 * damaged or from a newer version. Fails with AGENT_ERROR if the state belongs to another node or
 * store, or if the name or the zone is invalid.
 */
Agent *agent_new(const AgentSetup *setup, const AgentOps *ops, void *data, int64_t now_ms,
                 GError **error);

/* Accepts NULL. It may be called at any time: to the other nodes it looks like a crash. */
void agent_free(Agent *agent);

void agent_tick(Agent *agent, int64_t now_ms);

/* ---- links ---- */

/*
 * Report that the link to a process is up, is down, or (agent_continue) is no longer congested. Set
 * `has_ended` if its port refuses connections or a different process answers there; the agent then
 * declares it dead sooner.
 */
void agent_link_up(Agent *agent, uint64_t process, int64_t now_ms);
void agent_link_down(Agent *agent, uint64_t process, bool has_ended, int64_t now_ms);
void agent_continue(Agent *agent, uint64_t process);

/* Handles a message from another agent. Returns false, and changes nothing, if it is malformed. */
bool agent_receive(Agent *agent, uint64_t process, VmqBytes message, int64_t now_ms);

typedef struct {
	const char *address;       /* The seed's address and port, as shown to operators. */
	uint64_t    process;       /* The process that answers at the address, or 0 if none does. */
	bool        is_mapless;    /* The node at the address runs without an agent and a map. */
	bool        is_twin;       /* The seed is another node, but advertises our own address. */
	bool        is_unresolved; /* `address` is a name that does not resolve. */
} AgentSeed;

/*
 * Sets the *seeds*, the configured addresses of other nodes through which this one finds its
 * cluster. Until the first call, the agent assumes that their host names have not been resolved.
 */
void agent_set_seeds(Agent *agent, bool are_resolved, const AgentSeed *seeds, unsigned n);

/* Returns the last known process of the member with this disk, or 0 if there is no such member. */
uint64_t agent_find_process(const Agent *agent, uint64_t disk);

/*
 * Returns the process of `member`, which must be in the saved map, or 0 if its hellos do not
 * arrive. This node always counts as heard. Sets `*is_stopping` if the member is shutting down.
 */
uint64_t agent_find_heard(const Agent *agent, const MapMember *member, bool *is_stopping);

/*
 * Tells the agent whether the cluster has segments. The agent records that in the map, so that
 * a node knows it before it has heard from the others (map_has_segments()).
 */
void agent_set_has_segments(Agent *agent, bool has_segments);

void agent_set_takes_over(Agent *agent, bool takes_over);

/* ---- the disk and the journals; calls for a journal that is closed by now are ignored ---- */

void agent_set_disk_hung(Agent *agent, bool is_hung);
void agent_saved(Agent *agent, int64_t now_ms);
void agent_synced(Agent *agent, uint64_t journal, int64_t now_ms);

/* Reports that a local replica could not be synced. It then needs a new snapshot. */
void agent_sync_failed(Agent *agent, uint64_t journal);

/*
 * Asks a journal's writer to send a new snapshot, which replaces the damaged local replica. The
 * host repeats the call while the damage lasts.
 */
void agent_repair_replica(Agent *agent, uint64_t journal);

#define AGENT_WAIT_MS  200
#define AGENT_NO_PROBE (-1)

/*
 * Supplies the data for detecting a slow disk. Call it before each agent_tick(). Set `is_awaited`
 * if a write has been pending for AGENT_WAIT_MS. If a test write (AgentOps.probe_disk) has just
 * ended, `probe_ms` is its duration; otherwise pass AGENT_NO_PROBE.
 */
void agent_tend_disk(Agent *agent, bool is_awaited, int64_t probe_ms, int64_t now_ms);

/* A node gives up its journal when its disk has been full for 20 s, but at most once an hour. */
#define AGENT_FULL_FOR_MS      20000
#define AGENT_GIVE_UP_EVERY_MS 3600000

typedef struct {
	bool is_full;     /* The node's own journal has no room for new messages. */
	bool may_give_up; /* The option hide_outages is on, so the journal may be given up. */

	/* This is the disk's free space. The host may pass 0 while agent_needs_space() is false. */
	uint64_t free;

	/* The journal is given up only if every other member has more free bytes than this. */
	uint64_t needed_by_peers;

	/* If the node gives up its journal now, it needs this many free bytes to serve again. */
	uint64_t needed_to_return;
} AgentSpace;

/* Reports the disk's free space, for agent_room.c. Call it before each agent_tick(). */
void agent_tend_space(Agent *agent, const AgentSpace *space, int64_t now_ms);

/* Returns whether the host must measure AgentSpace.free, as some node is short of room. */
bool agent_needs_space(const Agent *agent);

/* Returns whether a member of the saved map has given up its journal, and waits for room. */
bool agent_awaits_room(const Agent *agent, uint64_t disk);

/*
 * Sends the next units of a journal to its replicas; `end` is the position after them. Each call
 * becomes one message, so the host must split what is too large for its links. It may split within
 * a unit, so whoever reads a copy must ignore an incomplete last unit.
 */
void agent_append(Agent *agent, uint64_t journal, VmqBytes units, uint64_t end, int64_t now_ms);

/*
 * Reports that the host cannot read its copy of a journal that it should drain. The agent then
 * hands the journal to another listed disk as soon as one answers. If there is no other
 * (agent_count_listed() is 1), the host uses what it can read. Its next agent_append() tells the
 * agent that the journal is loaded after all.
 */
void agent_note_unreadable(Agent *agent, uint64_t journal);

/* Returns the cluster's ID, or 0 if there is no map yet or `journal` has yet to enter the map. */
uint64_t agent_get_cluster_of(const Agent *agent, uint64_t journal);

/* Sends a new snapshot to all replicas. The host calls it after reloading the journal from disk. */
void agent_renew(Agent *agent, uint64_t journal);

/* Returns writer_get_lag() for a journal, so that the host can pace a snapshot. */
uint64_t agent_get_lag(const Agent *agent, uint64_t journal);

/* Counts the replicas of a journal written here that have a complete copy and respond. */
unsigned agent_count_replicas(const Agent *agent, uint64_t journal);

/* Counts the listed copies of a journal in the latest map. Returns 0 if ours is not among them. */
unsigned agent_count_listed(const Agent *agent, uint64_t journal);

/*
 * Stops updating the local replica of a journal, so that the host can read it. Afterwards the
 * replica needs a new snapshot from its writer. Returns false, and does nothing, if the replica is
 * incomplete or was not being updated.
 */
bool agent_end_stream(Agent *agent, uint64_t journal);

/*
 * Adopts a journal that the host has a copy of, but that is not in the map, in order to drain it.
 * The agent keeps proposing to add it to the map, until this node or another has done so. Only one
 * adoption may run at a time. Returns false if the agent knows the journal already.
 */
bool agent_adopt(Agent *agent, uint64_t journal, const char *origin);
bool agent_is_adopting(const Agent *agent);

/* Returns whether this node has become the writer of the journal last passed to agent_adopt(). */
bool agent_has_adopted(const Agent *agent);

/* Logs how many sessions the host has found in a journal that it is about to drain. */
void agent_note_sessions(const Agent *agent, uint64_t journal, uint64_t n_sessions);

/*
 * Reports that a draining journal can retire: all its content is committed in other journals, and
 * it will never get more.
 */
void agent_drained(Agent *agent, uint64_t journal);

/* ---- operators ---- */

/*
 * Returns whether this node has asked to become a member, but does not serve yet. Meanwhile
 * agent_stop() is postponed and the host should not exit, as the others may soon need its vote.
 */
bool agent_has_applied(const Agent *agent);

/*
 * Begins an orderly stop, which ends in AGENT_STOPPED unless the store is unreachable. `within_ms`
 * is the time that the host allows for it.
 */
void agent_stop(Agent *agent, int64_t within_ms, int64_t now_ms);

/*
 * Prepares this node for a stop of the whole cluster, or cancels that. A prepared node proposes no
 * change of members or journals, and hands nothing over when it stops. So votes and copies stay
 * where they are. Returns false if asked to prepare in a phase other than AGENT_SERVING.
 */
bool agent_prepare_stop(Agent *agent, bool is_prepared);
bool agent_is_stop_prepared(const Agent *agent);

#define AGENT_STOP_IS_PREPARED                                                                  \
	"the stop of the whole cluster is prepared, so nothing fails over: stop all nodes, or " \
	"run `vibemqctl cluster freeze --cancel`"

/* Returns whether the store works and, if built in, most voters are heard. Needs a saved map. */
bool agent_has_quorum(const Agent *agent);

/*
 * Returns whether this node is leaving, but is still needed: the nodes that stay have no listed
 * copy of a journal of which it has one, or lack a majority of the voters without its vote.
 */
bool agent_is_indispensable(const Agent *agent);

/* Founds a cluster without waiting for seeds. Fails if this node or a heard one has a map. */
bool agent_found(Agent *agent);

typedef enum {
	AGENT_REMOVING, /* Accepted. The agent keeps proposing the removal until it is done. */
	AGENT_NO_SUCH_MEMBER,
	AGENT_MEMBER_ANSWERS,
	AGENT_HAS_LAST_COPY, /* Needs `force`, as acknowledged messages may be lost. */
	AGENT_NO_MAJORITY, /* Needs `force`: if the silent voters still run, the cluster splits. */
} AgentRemoval;

/*
 * Removes a member that is gone for good. If most voters are dead, the removals take effect only
 * once the operator has requested one for every dead member, all on the same node.
 */
AgentRemoval agent_remove(Agent *agent, const char *name, bool force);

AgentRemoval agent_check_removal(const Agent *agent, const char *name, bool force);

typedef enum {
	/* The restore has begun. It has succeeded when agent_get_store_problem() returns NULL. */
	AGENT_RESTORING,

	AGENT_STORE_IS_BUILTIN,
	AGENT_STORE_IS_SOUND,
	AGENT_LATER_MAP_IS_KNOWN,
	AGENT_MEMBER_IS_SILENT, /* This needs `force`, as a silent member may know a newer map. */
} AgentRestore;

/* Writes our map, which must exist, to an external store that has lost it or has an older one. */
AgentRestore agent_restore_store(Agent *agent, bool force);

typedef enum { AGENT_MEMBER_UP, AGENT_MEMBER_SILENT, AGENT_MEMBER_DEAD } AgentGuess;

/* Judges a member of the saved map by its hellos. */
AgentGuess agent_guess(const Agent *agent, const MapMember *member);

/* Returns whether a disk is slow. `disk` is this node's, or that of a member of the saved map. */
SpeedVerdict agent_get_speed(const Agent *agent, uint64_t disk);

/*
 * Returns whether this node's journal should have a listed replica: replicas are configured, there
 * are other members, and failover is possible. The agent must have a map.
 */
bool agent_should_list_replica(const Agent *agent);

/* Returns whether a journal is down to one live copy, on another node, and needs a new replica. */
bool agent_awaits_repair(const Agent *agent);

/* Returns why the store cannot be used, or NULL if no problem is known. */
const char *agent_get_store_problem(const Agent *agent);

/*
 * Returns the newest known map version with the same members and writers as the saved map, which
 * must exist. A node stops reading a link while the sender's map version is higher than this one.
 */
uint64_t agent_get_peers_version(const Agent *agent);

/* Returns the saved map, or NULL if there is none yet. */
const Map *agent_get_map(const Agent *agent);

AgentPhase agent_get_phase(const Agent *agent);
uint64_t   agent_get_disk(const Agent *agent);
AgentHold  agent_get_hold(const Agent *agent);

/* Returns the ID of the active journal that this node writes, or 0. */
uint64_t agent_get_journal(const Agent *agent);

/* Returns a one-word name of the hold, for a metric. */
const char *agent_get_hold_name(AgentHold hold);

/* Returns a sentence that explains the current hold to an operator. The caller frees it. */
char *agent_get_hold_text(const Agent *agent);
