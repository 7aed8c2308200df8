/* SPDX-License-Identifier: Apache-2.0 */
/*
 * balance.h - decides how many clients "rebalance" disconnects, and when it ends
 *
 * A client chooses its next node itself, so only trying shows whether a disconnection helps. Each one
 * uses up *credit*, which only an arrival at a node below its share earns. No node is taken below its
 * share. Pure.
 */
#pragma once

#include <stdint.h>

#define BALANCE_STEP_MS 200

typedef enum { BALANCE_GOES_ON, BALANCE_EVEN, BALANCE_STUCK } BalanceState;

typedef struct {
	int64_t per_second, patience_ms; /* set these; the rest is 0 at first */

	int64_t share;     /* of each node, as of the first look */
	int64_t n_lacking; /* at all nodes together; the lowest number so far */
	int64_t helped_ms; /* when that last fell */
	int64_t credit;
	int64_t n_due; /* by the rate, in thousandths */
} Balance;

typedef struct {
	BalanceState state;
	unsigned     node; /* the fullest one */
	int64_t      n;    /* of its clients are to be disconnected now */
} BalanceStep;

/* `clients` has a number for each node. Steps are at least BALANCE_STEP_MS apart. */
void balance_begin(Balance *balance, const int64_t *clients, unsigned n_nodes, int64_t now_ms);
BalanceStep balance_step(Balance *balance, const int64_t *clients, unsigned n_nodes,
                         int64_t now_ms);

/* So many were really disconnected. */
void balance_spend(Balance *balance, int64_t n);
