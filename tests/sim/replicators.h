/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replicators.h - a simulated cluster of replicators (segments/replicator.h)
 *
 * Messages are lost, late and repeated. The map is chosen in one place, and nodes learn it late. A journal is
 * a set of names. After each step the simulator checks the promises, and notes the first that is broken.
 */
#pragma once

#include "segments/replicator.h"

#define N_NODES    5
#define N_SEGMENTS 48
#define STEP_MS    50

/* Rules that a test can take away. */
typedef enum {
	BREAK_NOTHING,
	BREAK_SECOND_ROUND, /* a writer does not tell what it has used since its first answer */
	BREAK_SYNC,         /* a writer answers before it knows the names of its workers */
	BREAK_VERSIONS,     /* every message seems to be from a node with the same map */
	BREAK_PASSING_ON,   /* a node leaves the map whatever it has */
	N_BREAKS,
} Break;

typedef enum { COPY_NONE, COPY_GOOD, COPY_DAMAGED } Copy;

typedef struct {
	Replicator *repl; /* NULL: it is down */
	uint64_t    disk, process;
	uint64_t    journal; /* 0: it has none yet */
	Map        *map;
	Copy        shelf[N_SEGMENTS];
	bool        uses[N_SEGMENTS]; /* as its replicator was told */
	bool        is_stopping, is_full, is_nearly_full, is_awake;
	int64_t     store_ms; /* how long its disk takes for a file */
	bool        says_slow;
	const char *zone;             /* from its next start on; NULL: its name */
	unsigned    cut;              /* a bit for each node that it does not reach */
	int64_t     learns_ms;        /* no new map before */
	GBytes     *watched[N_NODES]; /* see BREAK_SECOND_ROUND */
} Node;

typedef struct {
	uint64_t         journal; /* that names it; 0: none */
	bool             is_put, is_private;
	VmqSegmentResult result; /* of the last put or read */
	char             why[256];
} Segment;

typedef struct {
	Node     nodes[N_NODES];
	Segment  segments[N_SEGMENTS];
	unsigned n_segments;
	Map     *map;
	GRand   *rand;
	int64_t  now_ms;
	Break    broken;
	bool     is_rough;   /* the network */
	int64_t  delay_ms;   /* of each message */
	size_t   file_bytes; /* of each segment */
	unsigned n_open;     /* puts and reads */
	unsigned n_messages, n_stores, n_removals, n_reads, n_moves, n_late;
	size_t   largest_message, most_on_link; /* bytes */

	const char *fault; /* NULL: all promises were kept */
} World;

extern World world;

void     world_begin(unsigned seed, unsigned n_nodes);
void     world_end(void);
void     world_run(int64_t for_ms);
unsigned world_draw(unsigned below);
unsigned world_count_copies(unsigned segment); /* good ones, on members */

/* Each of these does nothing if it is not possible now. */
void node_start(Node *node);
void node_crash(Node *node);
void node_remove(const Node *node); /* by force */
void node_seal(Node *node);
void node_scrub(const Node *node);
void segment_move(unsigned segment, const Node *to);
void segment_read(unsigned segment);
void segment_drop(unsigned segment);
