/* SPDX-License-Identifier: Apache-2.0 */
/*
 * balance.h - decides how many clients the command "rebalance" disconnects, and when it ends
 *
 * The goal is that each node has its *share*, the average number of clients. No node is taken below
 * its share. The broker cannot choose where a disconnected client connects next, so disconnecting
 * may not help. Each disconnection therefore costs one unit of *credit*, and new credit is earned
 * only when a client arrives at a node that is below its share.
 *
 * These functions only calculate: they do no I/O and read no clock.
 */
#pragma once

#include <stdint.h>

#define BALANCE_STEP_MS 200

typedef enum { BALANCE_GOES_ON, BALANCE_EVEN, BALANCE_STUCK } BalanceState;

typedef struct {
	/*
	 * The caller sets these two members and zeroes the others. `per_second` limits the rate of
	 * disconnections. After `patience_ms` without progress, the state is BALANCE_STUCK.
	 */
	int64_t per_second, patience_ms;

	int64_t share; /* The average number of clients per node when balance_begin() was called. */

	/* How many clients the nodes below their share lack in total; the lowest value so far. */
	int64_t n_lacking;

	int64_t helped_ms; /* The time at which `n_lacking` last fell. */
	int64_t credit;

	/* The disconnections that `per_second` allows in this step, in thousandths. */
	int64_t n_due;
} Balance;

typedef struct {
	BalanceState state;
	unsigned     node; /* The index of the node with the most clients. */
	int64_t      n;    /* How many clients that node should disconnect now. */
} BalanceStep;

/*
 * balance_begin() calculates the share, and balance_step() returns what to do next. `clients` holds
 * the current number of clients of each node. The caller waits at least BALANCE_STEP_MS between two
 * steps.
 */
void balance_begin(Balance *balance, const int64_t *clients, unsigned n_nodes, int64_t now_ms);
BalanceStep balance_step(Balance *balance, const int64_t *clients, unsigned n_nodes,
                         int64_t now_ms);

/* Subtracts the `n` clients that were actually disconnected from the credit. */
void balance_spend(Balance *balance, int64_t n);
