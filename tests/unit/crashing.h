/* SPDX-License-Identifier: Apache-2.0 */
/*
 * crashing.h - nodes of a cluster map in one thread, which crash while sessions move
 *
 * There are journals, and no clients or claims. A worker is interrupted between any two of
 * its calls, and a crash loses any end of what is not safe. Every node wants every message.
 *
 * crashing.c has the nodes and their links, crashing_host.c workers and sinks, crashing_sessions.c sessions,
 * and crashing_journal.c what survives.
 */
#pragma once

#include "migration/moves.h"
#include "ownership/takeover.h"

#include <internal/workers.h>
#include <vibemq/move.h>

#define N_NODES     4 /* the last one joins later */
#define MAX_WORKERS 3

struct VmqMsg {
	int      refs;
	VmqBytes topic, payload;
	char    *origin;
	VmqAddr  publisher;
	uint64_t name; /* ascends; 0: it is in no journal */
};

/* ---- the journal ---- */

/* A message for a session or a sink. */
typedef struct {
	VmqMsg *msg;
	bool    is_decided; /* the session has taken it; a spool has given it a place */
} Item;

/* A session or a kept sink. */
typedef struct {
	char    *name; /* of a sink, or of the move with which a session has left */
	bool     is_sink;
	unsigned topics;
	GBytes  *note;
	GArray  *items; /* of Item */
} Stored;

typedef enum {
	WRITE_STATE,
	WRITE_TOPICS,
	WRITE_END,
	WRITE_NOTE,
	WRITE_ADD,
	WRITE_DECIDED,
	WRITE_DROP
} WriteType;

typedef struct {
	GPtrArray *stored;            /* of Stored, by the slot of its address; NULL: none */
	GQueue     unsafe;            /* of units */
	GArray    *open[MAX_WORKERS]; /* the unit of the present turn */
	uint64_t   n_units[MAX_WORKERS], n_safe[MAX_WORKERS];
	GPtrArray *watches;
} Journal;

void journal_init(Journal *journal);
void journal_clear(Journal *journal);

/* `text` is a name, or the digit of a set of topics; `msg` that of an item, or has the note as its payload. */
void journal_put(WriteType type, VmqAddr addr, const char *text, VmqMsg *msg);
void journal_end_turn(void);
void journal_commit(void); /* one more unit is safe */

/* So many further units have survived. Items are then in the order of a restart. */
void journal_crash(unsigned n_kept);

/* ---- a node ---- */

typedef struct {
	VmqAddr           addr;
	const VmqSinkOps *ops;
	void             *data;
	bool              is_kept;
	const VmqMsg     *accepted;

	/* Of a session. */
	GArray           *queue;  /* of Item; NULL: it is none */
	unsigned          topics; /* a set */
	char             *left;
	const VmqMoveOps *move;
	void             *move_data;
	void (*write_note)(void *data); /* at the end of its worker's turn; NULL: none is due */
	bool     is_merged, has_note;
	unsigned n_pins;
} Sink;

typedef struct Broker Broker;

/* What a process knows of another node. */
typedef struct {
	Broker    *other;
	VmqAddr    sink;
	GPtrArray *spool;    /* of VmqMsg: all that were ever sent; the number is the place */
	GArray    *marks;    /* of uint64_t, for each of them */
	GQueue     arrivals; /* of VmqMsg, to the other node; lost with the link */
	GQueue     awaited;
	bool       is_linked; /* the other node has dialled this one */
	bool       is_taking;
	uint64_t   read, received, taking;
} Neighbour;

struct Broker {
	unsigned             i, n_workers;
	bool                 is_up, is_started;
	bool                 knows[N_NODES];
	Cluster              cluster;
	Journal              journal;
	Neighbour            peers[N_NODES];
	GPtrArray           *sinks; /* of Sink, by slot; NULL: closed. No slot is used twice. */
	GPtrArray           *timers;
	GQueue               mail[MAX_WORKERS];
	GQueue               batches[MAX_WORKERS][MAX_WORKERS]; /* by sender and receiver */
	bool                 is_in_turn[MAX_WORKERS];
	int                  n_known; /* vmq_known_clients_count() */
	const TakeoverMover *mover;
};

extern Broker   brokers[N_NODES];
extern Broker  *here;       /* the node that is running, */
extern unsigned worker_now; /* and its worker */
extern int64_t  now_ms;

void  host_run_on(Broker *node, unsigned worker); /* begins a turn, or continues it */
void  host_open_mail(void);
void  host_end_turn(void);
bool  host_run_timer(void);        /* one that is due on this node */
void  host_drop_all(void);         /* calls, timers and sinks */
Sink *host_get_sink(VmqAddr addr); /* NULL: it is closed */
Sink *host_add_sink(unsigned slot);
void  host_name(VmqMsg *msg);

/* Writes that these sinks get the message, then sends it to them. */
void host_route(VmqMsg *msg, const GArray *addrs);

/* All sessions are those of one client. */
#define CLIENT "c"

Sink *sessions_add(unsigned topics);
Sink *sessions_find(void); /* that has not left; NULL: none */
void  sessions_restore(unsigned slot, const Stored *stored);
void  sessions_stop(void);

/* With VMQ_TRACE in the environment, prints what the present worker does. */
void host_trace(const char *what, const VmqMsg *msg);

/* Aborts if a third node has sent the mark of a single worker. */
void host_check_mark(const Neighbour *peer, VmqBytes payload);

void on_warning(const char *text); /* for crashing_log.c */

/* ---- for the test ---- */

/* How often something happens, of a thousand steps. */
typedef struct {
	unsigned publish, move, crash, join;
	unsigned retire;          /* the last node is in the map, but absent until it retires */
	bool     changes_workers; /* at a restart */
	unsigned n_sessions;      /* at the first nodes, each with a topic of its own */
} Chances;

/* Plays a run, heals, and returns the first fault; NULL: none. */
char *crashing_play(guint32 seed, const Chances *chances);

/* The node of the session is told of a Clean Start, and crashes when it has answered. */
char *crashing_play_clean_start(guint32 seed, bool has_failing_disk);
