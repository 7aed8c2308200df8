/* SPDX-License-Identifier: Apache-2.0 */
/* sim_priv.h - what the files of the simulator share */
#pragma once

#include "sim.h"

#define KEPT_SYNCS 4

#define WORDS 32 /* of 64 units each */

typedef struct {
	uint64_t words[WORDS];
} Units;

typedef struct {
	bool  exists;
	bool  is_old; /* it is from a backup */
	Units units;

	ReplicaExtent extent;
	ReplicaExtent watermark, acknowledged; /* as in VmqWatermarks */
	bool          is_continued; /* by another writer, whose units count from its snapshot on */
} Content;

/* Units that wait for their acknowledgement. */
typedef struct {
	uint64_t end, mask;
	unsigned word;
	bool     is_stale; /* written after a later writer had opened the journal */
} Waiting;

/* What a node has of a journal. */
typedef struct {
	uint64_t journal;
	Content  written, synced;
	Content  fresh;               /* the new copy */
	Content  earlier[KEPT_SYNCS]; /* what the syncs before have left, the oldest first */
	bool     is_damaged;
	bool     has_seen_begin;
	uint64_t synced_serial; /* a sync that was begun before this one changes nothing */

	/* while the node writes it */
	uint64_t  opening; /* 0: it is not open */
	bool      is_draining, is_committing;
	Units     inherited;
	MapCopies listed_at_opening;
	uint64_t  end, released, committed, watermark_end;
	GArray   *waiting;
	int       snapshot_word; /* -1: there is no snapshot under way */
	int64_t   move_ms;       /* when it next gives units away */
} Copy;

/* The truth about a journal. */
typedef struct {
	uint64_t  id, writer;
	MapCopies listed;
	Units     acknowledged;
	uint64_t  last_opening, opened_epoch; /* of the latest writer */
	uint64_t  cluster;                    /* whose map has had it last */
	bool      was_shared;                 /* as in that map */
	bool      is_active, is_drained;
	unsigned  n_passes;    /* to another disk, since a writer has last released something */
	unsigned  gone_back;   /* nodes that may have no copy for that reason */
	uint64_t  void_before; /* what earlier openings still acknowledge is lost */
} Journal;

typedef struct {
	Store    store; /* its client of the external store */
	Sim     *sim;
	unsigned index;
	char     name[16];
	bool     exists, has_disk, is_leaving_for_good;
	Agent   *agent;
	uint64_t process, last_process; /* 0: it is down */
	uint64_t disk, last_disk;       /* 0: it has none yet */
	uint64_t life;                  /* changes with each start and end */
	uint64_t found_journal;
	uint64_t own_journal; /* the active one that it has opened last */
	bool     is_silent;   /* while it is down */

	GBytes    *state, *saving;
	GPtrArray *older_states;
	uint64_t   saved_version;
	GPtrArray *copies;
	uint64_t   n_acknowledged;
	uint64_t   taken_bytes; /* of its disk */

	GBytes    *backup_state; /* NULL: it has no backup */
	GPtrArray *backup_copies;
	uint64_t   backup_version;
	uint64_t forgotten_version; /* it may have voted for maps up to this one, and not know it */
	int64_t  missed_ms[SIM_NODES]; /* when this process last had trouble to hear that node */

	uint64_t links[SIM_NODES]; /* the process that it is connected to */
	int64_t  arrival_ms[SIM_NODES];
	GArray  *postponed; /* events, while it is frozen */

	/* until when */
	int64_t       cut_ms[SIM_NODES], reject_ms[SIM_NODES];
	int64_t       down_ms, frozen_ms, delay_ms, clog_ms, slow_disk_ms, store_fault_ms, kill_ms;
	int64_t       hang_ms, hang_unnoticed_ms, full_ms;
	SimStoreFault store_fault;
} Node;

typedef struct Event Event;
typedef void (*EventFunc)(Sim *sim, const Event *event);

struct Event {
	int64_t   at_ms;
	uint64_t  serial;
	EventFunc func;
	Node     *node; /* NULL: it happens at the store */
	uint64_t  life; /* it is dropped if the node has another one by then */
	uint64_t  a, b, c;
	GBytes   *bytes;
	Map      *map;
};

struct Sim {
	SimConfig   config;
	uint64_t    random;
	int64_t     now_ms;
	uint64_t    serial;
	GArray     *events; /* a heap */
	Node        nodes[SIM_NODES];
	unsigned    n_names;
	int64_t     no_dns_ms;
	Map        *stored; /* in the external store */
	unsigned    n_units;
	GPtrArray  *journals;
	GPtrArray  *maps; /* all that were chosen, of all clusters */
	const Map  *latest;
	GHashTable *parents; /* of GBytes: for each encoded map, the one before it */
	bool        has_forked;
	Units       ever_acknowledged, destroyed;
	bool        may_overrule, is_tracing, hides_outages;
	GString    *log;
	SimCounts   counts;
	SimVerdict  verdict;
	char       *explanation;
};

/* sim.c */
uint64_t sim_random(Sim *sim);
unsigned sim_below(Sim *sim, unsigned n);
void     sim_schedule(Sim *sim, int64_t after_ms, Event event);
void     sim_trace(const Sim *sim, const char *format, ...) G_GNUC_PRINTF(2, 3);
bool     sim_is_reachable(const Sim *sim, const Node *from, const Node *to);
unsigned sim_get_running(const Sim *sim);

/* sim_nodes.c */
void sim_tick_node(Sim *sim, Node *node);
void sim_clear_node(Node *node);

/* sim_store.c */
extern const StoreOps sim_store_ops;

/* sim_journals.c */
void    sim_fill_journal_ops(AgentOps *ops);
void    sim_tick_journals(Node *node);
void    sim_crash_journals(Node *node, bool loses_unsynced);
void    sim_add_old_journal(Node *node);
void    sim_free_copy(void *copy);
void    sim_copy_copies(GPtrArray *to, const GPtrArray *from); /* what is synced */
Copy   *sim_find_copy(const Node *node, uint64_t journal);
int64_t sim_get_disk_ms(Node *node);
bool    sim_is_full(const Node *node);

/* sim_check.c */
void     sim_fail(Sim *sim, SimVerdict verdict, const char *format, ...) G_GNUC_PRINTF(3, 4);
Journal *sim_get_journal(Sim *sim, uint64_t id);
Node    *sim_find_disk(Sim *sim, uint64_t disk); /* NULL: it is destroyed */
void     sim_check_journal(Sim *sim, Journal *journal);
void     sim_check_opening(Sim *sim, const Node *node, Copy *copy, const MapJournal *entry);
void     sim_check_salvage(Sim *sim, const Node *node, const Copy *copy);
void     sim_judge_stale(Sim *sim, const Node *node, const Journal *journal);
void     sim_check_descent(Sim *sim, const Node *node, const Map *map);
void     sim_note_map(Sim *sim, const Map *map);
bool     sim_has_all(const Units *all, const Units *some);
bool     sim_are_destroyed(Sim *sim, const MapCopies *disks);
bool     sim_has_lost_majority(Sim *sim, const Map *map);
bool     sim_try_settling(Sim *sim, int64_t ms);

/* broken.c */
void broken_set(SimBreak rule);
