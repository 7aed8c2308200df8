/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agent_priv.h - the state and the functions that the agent's source files share
 *
 * agent.h and store/map.h define the terms.
 *
 * Each file calls only those before it, in the order of the sections below: report, queries, log,
 * hello, damage, compare, journals, room, status, state, store. agent.c is last.
 */
#pragma once

#include "agent/agent.h"
#include "agent/isolation.h"
#include "agent/plan.h"
#include "store/builtin.h"

/* This is the state for giving up the journal when the disk stays full (agent_room.c). */
typedef struct {
	AgentSpace space;
	int64_t    full_ms; /* The node has served with a full disk since this time. */

	/* `asks`: we are asking others to take over. `has_asked` stays set until one has. */
	bool asks, has_asked;

	/* The next three fields are saved to disk, together with the map. */
	uint64_t gave_up_ms;    /* when it last gave up a journal (ms since 1970), or 0 */
	uint64_t journal;       /* the journal given up; 0 once the node may take a new one */
	uint64_t awaited_bytes; /* the free bytes that it needs for a new journal */
} Room;

struct Agent {
	const AgentOps *ops;
	void           *data;
	Viewpoint       self;
	Roster          roster;
	WriterConfig    writer_config;
	ReplicaHost     replica_host;
	GPtrArray      *holdings;
	GHashTable     *by_journal; /* This maps a journal's ID to its Holding in `holdings`. */
	GByteArray     *out;
	int64_t         started_ms, greeted_ms;
	uint64_t        started_wall_ms;
	bool            may_be_renamed, disk_lags;

	/* The agent has run for ack_timeout, long enough to hear all live nodes. */
	bool is_settled;

	/*
	 * This is the newest known map. It is saved to disk together with `adding_in`, `carried`,
	 * the node's name and disk ID, and the node's vote in the built-in store.
	 */
	Map *latest;

	/* The version of the last map that this node proposed in order to list a new replica. */
	uint64_t adding_in;

	/* The journal that the node brings into the cluster. ID 0: none, or already in the map. */
	MapJournal carried;

	FormerCluster former;              /* `carried` must not re-enter this cluster. */
	uint64_t      damaged_disk;        /* the disk's ID before it was damaged, or 0 */
	uint64_t      stopped_journal;     /* the last run's journal if it stopped cleanly, or 0 */
	int64_t       tells_loss_until_ms; /* Hellos have HELLO_FOUND_LOSS until this time. */

	/* The journal that agent_adopt() is adding to the map; ID 0 if none. It is not saved. */
	MapJournal adopted;

	bool has_adopted;

	/*
	 * `n_changes` counts changes to the fields that are saved to disk. `n_saving` is its value
	 * when the last save began, and `n_saved` the value that the last finished save covers.
	 * Votes and swaps wait in `outbox` until all earlier changes are on disk.
	 */
	uint64_t n_changes, n_saving, n_saved;
	int64_t  saving_ms;
	int64_t  save_takes_ms; /* This is a moving average of the duration of a save. */
	Map     *saving;
	Map     *map; /* This is the newest map that is on disk. The agent acts only on it. */

	/* The version of `latest` when it last had the same members and writers as `map`, or 0. */
	uint64_t alike_version;

	GQueue outbox;

	Store   *store;
	Builtin *builtin;
	char    *store_problem;    /* This says why the store cannot be used, or is NULL. */
	int64_t  read_ms, swap_ms; /* The next read and the next swap are due at these times. */
	bool     is_store_behind, is_store_empty;
	unsigned n_swaps;   /* This many swaps were tried since the last new map. */
	int64_t  asking_ms; /* The first swap since the last new map was tried at this time. */
	uint64_t fresh_id;

	/* `removed` has the disks that an operator removes; `forced` has those with `--force`. */
	GArray *removed, *forced;

	uint64_t foreign; /* The ID of the other cluster that we last logged, to log it once. */

	GArray  *seeds; /* This is an array of AgentSeed, which owns the address strings. */
	int64_t  join_timeout_ms;
	Founding founding, logged_founding;
	bool     are_seeds_resolved, must_found;

	Isolation   isolation;
	Speed       speed;
	Room        room;
	bool        is_disk_hung;
	bool        has_segments;
	GHashTable *failovers; /* These are the failovers in progress, by journal, for the log. */

	/* This node asks the others to take its journal over; see HELLO_GIVES_WAY. */
	bool gives_way;

	/* This node has proposed itself as a member, and does not serve yet. */
	bool has_applied;

	/* The whole cluster is about to stop, so nothing fails over. */
	bool is_stop_prepared;

	AgentPhase phase;
	AgentHold  hold, logged_hold;

	int64_t stop_within_ms; /* the time that agent_stop() allows, or 0 before that call */

	/* Until this time, a stopping node only waits to learn which others stop, too. */
	int64_t leave_ms;

	int64_t flowing_ms; /* the last time at which `hold` was HOLD_NONE */

	uint64_t obstacle; /* the disk whose replica keeps clients waiting, or 0 */
};

/* ---- agent_report.c: the log, and damage for the verdict ---- */

void agent_log(const Agent *agent, AgentLevel level, const char *format, ...) G_GNUC_PRINTF(3, 4);
void agent_report_damage(const Agent *agent, const char *format, ...) G_GNUC_PRINTF(2, 3);

/* ---- agent_queries.c: the saved map, and how far the copies of a journal reach ---- */

const MapJournal *agent_find_entry(const Agent *agent, uint64_t journal);

bool agent_has_orphan(const Agent *agent);
void agent_put_extents(const Agent *agent, GByteArray *out);

/* Return how far a copy reaches: our own, or another node's according to its last hello. */
ReplicaExtent agent_get_extent(const Agent *agent, const Holding *holding);
ReplicaExtent agent_find_extent(const Contact *contact, uint64_t journal);

/* Returns the free bytes that another node has reported in its last hello, or 0. */
uint64_t agent_find_free_bytes(const Contact *contact);

/* ---- agent_log.c: logging changes of the map ---- */

const char *agent_name_disk(const Map *map, uint64_t disk);
void        agent_log_changes(const Agent *agent, const Map *old, const Map *map);

/* ---- agent_hello.c: messages to other nodes ---- */

void agent_send_to_all(Agent *agent, VmqBytes message);

/* Send `agent->out`, or a hello (agent_greet), to `process`; 0 means all nodes. */
void agent_send_out(Agent *agent, uint64_t process);
void agent_greet(Agent *agent, uint64_t process);

/* ---- agent_damage.c: disks that have lost data ---- */

/* Call with each new map. Clears `carried` if that journal was in the map's cluster before. */
void agent_check_former(Agent *agent, const Map *map);

/* Call if our copy is unreadable. Chooses the next writer, if any, in `holding->comparison`. */
void agent_find_whole_copy(const Agent *agent, const MapJournal *entry, Holding *holding);

/* Returns whether our copy has a *surplus*: units that a new writer lacked when it took over. */
bool agent_has_surplus(const Agent *agent, const Holding *holding);

/* Logs that a copy with a surplus is set aside. Reports damage if the surplus was acknowledged. */
void agent_report_surplus(Agent *agent, const Holding *holding);

/* Reports damage, once, if the hello of `contact` says that acknowledged data was lost. */
void agent_hear_of_loss(const Agent *agent, Contact *contact);

/* ---- agent_compare.c: detecting an outdated copy of a journal ---- */

/*
 * Compares our copy of a journal with the other listed copies, and returns true if it may be
 * opened. It returns false while a node has yet to answer, or if another copy is longer. If we
 * stop waiting for a node, it returns false until the map records that node's disk as skipped.
 */
bool agent_compare(Agent *agent, const MapJournal *entry, Holding *holding);

void agent_answer_writers(Agent *agent, const Map *old);

const Holding *agent_find_compared(const Agent *agent);

/* ---- agent_journals.c: writers and replicas ---- */

void agent_init_journals(Agent *agent, const AgentSetup *setup);
void agent_follow_map(Agent *agent);
void agent_tend_journals(Agent *agent);
bool agent_take_part(Agent *agent, uint64_t process, Reader *in);
bool agent_take_receipt(Agent *agent, uint64_t process, Reader *in);

/* ---- agent_room.c: giving up the journal for a full disk ---- */

/* Call when `latest` changes. If our journal was taken over as we asked, starts to await room. */
void agent_note_giving_up(Agent *agent);

/* ---- agent_status.c: the node's phase, why clients wait, and slow disks ---- */

void agent_update_status(Agent *agent);
bool agent_hears_most_voters(const Agent *agent, uint64_t saved_version);

/* Returns whether we hear a majority of the voters, but only if those with slow disks count. */
bool agent_needs_slow_voter(const Agent *agent);

/* ---- agent_state.c: saving the state, and the votes and swaps that wait for it ---- */

/* Reads the saved state. Sets `vote` to the part of `state` that belongs to the built-in store. */
bool agent_restore(Agent *agent, GBytes *state, VmqBytes *vote, GError **error);

void agent_post(Agent *agent, uint64_t process, VmqBytes vote);
void agent_post_swap(Agent *agent, const Map *next);
void agent_flush(Agent *agent);

/* For the built-in store: ends the swaps whose map the voters do not have yet, also in the outbox. */
void agent_withdraw_swaps(Agent *agent);

/* Updates `alike_version` for agent_get_peers_version(). Call when `latest` or `map` changes. */
void agent_compare_maps(Agent *agent);

/* Cancels requests to remove members that have left the map, or have turned out to be alive. */
void agent_forget_removals(Agent *agent);
void agent_clear_outbox(Agent *agent);

/* ---- agent_store.c: learning and proposing maps ---- */

void agent_open_store(Agent *agent, Store *store);
void agent_ask_store(Agent *agent);
bool agent_take_hello(Agent *agent, uint64_t process, Reader *in);
bool agent_take_map(Agent *agent, Reader *in);
