/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cost.h - operations that clients, operators and nodes can trigger, for measuring how their cost grows
 *
 * An operation has a size n: both its packets and the data that the broker already has grow with n.
 * The operation prepares the broker, calls cost_start(), sends the packets to be measured, and
 * calls cost_stop(). table.py runs all operations under callgrind, with n and with 4 n, and
 * compares the numbers of instructions.
 *
 * Threads: there is one, which is worker 0.
 */
#pragma once

#include "cost/client.h"

/* Which instructions are compared. */
typedef enum {
	COST_ALL,  /* all between cost_start() and cost_stop() */
	COST_TURN, /* those of the longest turn: the work may grow faster, in more turns */
} CostScope;

typedef struct {
	const char *name; /* NULL ends a table */
	unsigned    n;
	void (*run)(unsigned n);
	const char *description;
	CostScope   scope;
} Cost;

extern const Cost cost_commands[], cost_filters[], cost_gossip[], cost_journal[], cost_map[],
	cost_messages[], cost_nodes[], cost_peers[], cost_sessions[];

void cost_start(void);
void cost_stop(void);

/* Runs one turn of the worker. Call it to wait for the broker. */
void cost_turn(void);

/* A new broker, which has nothing. */
void cost_restart(void);

/* Sessions "device0", … whose clients are away, each with a filter and a queued message. */
void cost_leave_sessions(unsigned n);
void cost_retain(unsigned n);    /* "state/0", … */
void cost_add_users(unsigned n); /* to the registry */

/* "before0after", "before1after", … */
GPtrArray *cost_names(const char *before, unsigned n, const char *after);

/*
 * Texts of equal length for which g_str_hash() returns the same number: it multiplies by 33, and
 * 'A' * 33 + 'b' is 'B' * 33 + 'A'.
 */
GPtrArray *cost_equal_hashes(const char *before, unsigned n);
