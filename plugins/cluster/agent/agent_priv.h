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
#include "agent/plan.h"
#include "agent/standing.h"
#include "store/builtin.h"

/* This is the agent's state for handling a full disk (agent_room.c). */
typedef struct {
	AgentSpace space;
	int64_t    full_ms; /* The node has served with a full disk since this time. */

	/* `asks`: the node wants a takeover now. `has_asked`: it has asked for this journal. */
	bool asks, has_asked;

	/* These three are saved with the map. */
	uint64_t gave_up_ms;    /* when it last gave up a journal (ms since 1970), or 0 */
	uint64_t journal;       /* the journal given up; 0 once the node may take a new one */
	uint64_t awaited_bytes; /* the free bytes that it needs for a new journal */
} Room;

struct Agent {
	const AgentOps *ops;
	void           *data;
	Viewpoint       self;
	Roster          roster; /* This tracks the other nodes, and has the current time. */
	WriterConfig    writer_config;
	ReplicaHost     replica_host;
	GPtrArray      *holdings;
	GHashTable     *by_journal; /* This indexes `holdings` by the journal's ID. */
	GByteArray     *out;        /* This is the buffer for the message that is being sent. */
	int64_t         started_ms, greeted_ms;
	uint64_t        started_wall_ms;
	bool            may_be_renamed, disk_lags;

	/* The agent has run for ack_timeout, long enough to hear all live nodes. */
	bool is_settled;

	/*
	 * This is the newest known map. It is saved to disk together with the next two fields, the
	 * node's name and disk ID, and its vote in the built-in store.
	 */
	Map *latest;

	/* This node last proposed to list a new replica in this version of the map. */
	uint64_t adding_in;

	/* This is the node's own journal until it enters this cluster's map; else its ID is 0. */
	MapJournal carried;

	FormerCluster former;              /* `carried` must not re-enter this cluster. */
	uint64_t      damaged_disk;        /* This is AgentSetup.damaged_disk. */
	uint64_t      stopped_journal;     /* This is AgentSetup.stopped_journal. */
	int64_t       tells_loss_until_ms; /* Hellos have HELLO_FOUND_LOSS until this time. */

	/* agent_adopt() is adding this journal to the map, unless its ID is 0. It is not saved. */
	MapJournal adopted;

	bool has_adopted;

	/*
	 * These count the changes of the saved fields: all so far, up to the running save, and up
	 * to the last finished one. Votes and swaps wait in `outbox` until the changes before them
	 * are saved.
	 */
	uint64_t n_changes, n_saving, n_saved;
	int64_t  saving_ms;
	int64_t  save_takes_ms; /* This is a moving average of the duration of a save. */
	Map     *saving;
	Map     *map; /* This is the newest map that is on disk. The agent acts only on it. */

	/*
	 * This is the last version that was seen to have the same members and writers as `map`. It
	 * may be older than `map`; agent_get_peers_version() returns the higher one.
	 */
	uint64_t alike_version;

	GQueue outbox;

	Store   *store;
	Builtin *builtin;
	char    *store_problem;    /* This says why the store cannot be used, or is NULL. */
	int64_t  read_ms, swap_ms; /* The next read and the next swap are due at these times. */
	bool     is_store_behind, is_store_empty;
	unsigned n_swaps;   /* This many swaps were tried since the last new map. */
	int64_t  asking_ms; /* The first of those swaps was tried at this time. */
	uint64_t fresh_id;

	/* An operator removes these disks; those in `forced` with `--force`. */
	GArray *removed, *forced;

	/* This is the last foreign cluster that was logged, to avoid repeating that. */
	uint64_t foreign;

	GArray  *seeds; /* This is an array of AgentSeed, which owns the address strings. */
	int64_t  join_timeout_ms;
	Founding founding, logged_founding;
	bool     are_seeds_resolved, must_found;

	Standing    standing;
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

	/* agent_stop() has allowed this much time; 0 before that call. */
	int64_t stop_within_ms;

	/* Until this time, a stopping node only waits to learn which others stop, too. */
	int64_t leave_ms;

	int64_t flowing_ms; /* `hold` was last HOLD_NONE at this time. */

	/* Acknowledgements wait for the replica on this disk; 0 if for none. */
	uint64_t obstacle;
};

/* ---- agent_report.c: the log, and damage for the verdict ---- */

void agent_log(const Agent *agent, AgentLevel level, const char *format, ...) G_GNUC_PRINTF(3, 4);
void agent_report_damage(const Agent *agent, const char *format, ...) G_GNUC_PRINTF(2, 3);

/* ---- agent_queries.c: the saved map, and how far the copies of a journal reach ---- */

/* Returns the entry of a journal in the saved map, or NULL. */
const MapJournal *agent_find_entry(const Agent *agent, uint64_t journal);

bool agent_has_orphan(const Agent *agent);
void agent_put_extents(const Agent *agent, GByteArray *out);

/* These return how far this node's copy reaches, and what another node has said of its copy. */
ReplicaExtent agent_get_extent(const Agent *agent, const Holding *holding);
ReplicaExtent agent_find_extent(const Contact *contact, uint64_t journal);

/* Returns the free bytes that another node has reported in its last hello, or 0. */
uint64_t agent_find_free_bytes(const Contact *contact);

/* ---- agent_log.c: logging changes of the map ---- */

const char *agent_name_disk(const Map *map, uint64_t disk);
void        agent_log_changes(const Agent *agent, const Map *old, const Map *map);

/* ---- agent_hello.c: messages to other nodes ---- */

void agent_send_to_all(Agent *agent, VmqBytes message);

/* These send the buffer `out`, or a hello, to one process, or to all if `process` is 0. */
void agent_send_out(Agent *agent, uint64_t process);
void agent_greet(Agent *agent, uint64_t process);

/* ---- agent_damage.c: disks that have lost data ---- */

/* Keeps the node's old journal out of `map`, a newly received one, if it was in that cluster. */
void agent_check_former(Agent *agent, const Map *map);

/* Chooses who takes over from an unreadable copy, and notes that in `holding->comparison`. */
void agent_find_whole_copy(const Agent *agent, const MapJournal *entry, Holding *holding);

/* Returns whether a writer has skipped this copy, and has opened a shorter one. */
bool agent_has_surplus(const Agent *agent, const Holding *holding);

/* Logs that a longer, skipped copy is set aside. If that loses acknowledged data, reports it. */
void agent_report_surplus(Agent *agent, const Holding *holding);

/* Reports damage once when the hellos of another node begin to have HELLO_FOUND_LOSS. */
void agent_hear_of_loss(const Agent *agent, Contact *contact);

/* ---- agent_compare.c: detecting an outdated copy of a journal ---- */

/*
 * Compares the local copy of a journal with the other in-sync copies. Returns true if it may be
 * opened, and false while an answer is missing, another copy has more, or the map has yet to
 * record a skipped copy.
 */
bool agent_compare(Agent *agent, const MapJournal *entry, Holding *holding);

void agent_answer_writers(Agent *agent, const Map *old);

/* Returns a journal for which agent_compare() has not finished, or NULL. */
const Holding *agent_find_compared(const Agent *agent);

/* ---- agent_journals.c: writers and replicas ---- */

void agent_init_journals(Agent *agent, const AgentSetup *setup);
void agent_follow_map(Agent *agent);
void agent_tend_journals(Agent *agent);
bool agent_take_part(Agent *agent, uint64_t process, Reader *in);
bool agent_take_receipt(Agent *agent, uint64_t process, Reader *in);

/* ---- agent_room.c: giving up the journal for a full disk ---- */

/* Call this when `latest` is new. If it has moved the journal as asked, the node awaits room. */
void agent_note_giving_up(Agent *agent);

/* ---- agent_status.c: the node's phase, why clients wait, and slow disks ---- */

void agent_update_status(Agent *agent);
bool agent_hears_most_voters(const Agent *agent, uint64_t saved_version);

/* Returns whether the voters that are heard are a majority only with one whose disk is slow. */
bool agent_needs_slow_voter(const Agent *agent);

/* ---- agent_state.c: saving the state, and the votes and swaps that wait for it ---- */

/* Reads the saved state. Sets `vote` to the part of `state` that belongs to the built-in store. */
bool agent_restore(Agent *agent, GBytes *state, VmqBytes *vote, GError **error);

void agent_post(Agent *agent, uint64_t process, VmqBytes vote);
void agent_post_swap(Agent *agent, const Map *next);
void agent_flush(Agent *agent);

/* Updates `alike_version`. Call it after `latest` or `map` has changed. */
void agent_compare_maps(Agent *agent);

/*
 * Forgets the requested removals of members that have left the map or answer again. The operator
 * meant a dead node, so the request must not hit one that has returned.
 */
void agent_forget_removals(Agent *agent);
void agent_clear_outbox(Agent *agent);

/* ---- agent_store.c: learning and proposing maps ---- */

void agent_open_store(Agent *agent, Store *store);
void agent_ask_store(Agent *agent);
bool agent_take_hello(Agent *agent, uint64_t process, Reader *in);
bool agent_take_map(Agent *agent, Reader *in);
