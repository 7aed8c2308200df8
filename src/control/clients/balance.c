/* SPDX-License-Identifier: Apache-2.0 */
/* balance.c - decides how many clients "rebalance" disconnects, and when it ends */
#include "control/clients/balance.h"

#include <glib.h>

/* Behind a fair load balancer, one of as many clients as there are nodes arrives at the empty one. */
#define FIRST_CREDIT_PER_NODE   15
#define ARRIVAL_CREDIT_PER_NODE 4

/* Besides the first credit, no more is saved than the rate uses in this time. */
#define SAVED_S 5

/* The nodes together may lack this part of one share. */
#define TOLERANCE_PERCENT 5

static int64_t
count_lacking(const Balance *balance, const int64_t *clients, unsigned n_nodes)
{
	int64_t n = 0;

	for (unsigned i = 0; i < n_nodes; i++)
		n += MAX(0, balance->share - clients[i]);
	return n;
}

void
balance_begin(Balance *balance, const int64_t *clients, unsigned n_nodes, int64_t now_ms)
{
	int64_t n_all = 0;

	g_assert(n_nodes > 0);
	for (unsigned i = 0; i < n_nodes; i++)
		n_all += clients[i];
	balance->share = n_all / n_nodes;
	balance->n_lacking = count_lacking(balance, clients, n_nodes);
	balance->helped_ms = now_ms;
	balance->credit = (int64_t) FIRST_CREDIT_PER_NODE * n_nodes;
}

BalanceStep
balance_step(Balance *balance, const int64_t *clients, unsigned n_nodes, int64_t now_ms)
{
	BalanceStep step = {BALANCE_GOES_ON};
	int64_t     n_arrived = balance->n_lacking - count_lacking(balance, clients, n_nodes);
	int64_t most = (int64_t) FIRST_CREDIT_PER_NODE * n_nodes + SAVED_S * balance->per_second;

	if (n_arrived > 0) {
		balance->n_lacking -= n_arrived;
		balance->helped_ms = now_ms;
		balance->credit =
			MIN(most, balance->credit + n_arrived * ARRIVAL_CREDIT_PER_NODE * n_nodes);
	}
	if (balance->n_lacking <= balance->share * TOLERANCE_PERCENT / 100)
		return (BalanceStep){BALANCE_EVEN};
	if (now_ms - balance->helped_ms >= balance->patience_ms)
		return (BalanceStep){BALANCE_STUCK};
	for (unsigned i = 1; i < n_nodes; i++)
		if (clients[i] > clients[step.node])
			step.node = i;
	balance->n_due = balance->n_due % 1000 + balance->per_second * BALANCE_STEP_MS;
	step.n = MIN(balance->credit, balance->n_due / 1000);
	step.n = CLAMP(clients[step.node] - balance->share, 0, step.n);
	return step;
}

void
balance_spend(Balance *balance, int64_t n)
{
	balance->credit -= MIN(n, balance->credit);
}
