/* SPDX-License-Identifier: Apache-2.0 */
/* test-balance.c - "rebalance" with clients that return in different ways */
#include "control/clients/balance.h"

#include "unit.h"

#include <glib.h>

#define RATE        50
#define DELAY_STEPS 10 /* until a client is back */

typedef enum { TO_ANY_NODE, TO_THE_SAME_NODE, NEVER } Return;

static int64_t n_disconnected;

static BalanceState
play(int64_t *clients, unsigned n_nodes, Return how, guint32 seed)
{
	g_autoptr(GRand) rand = g_rand_new_with_seed(seed);
	Balance     balance = {.per_second = RATE, .patience_ms = 30000};
	BalanceStep away[DELAY_STEPS] = {{0}};

	n_disconnected = 0;
	balance_begin(&balance, clients, n_nodes, 0);
	for (int64_t i = 0;; i++) {
		BalanceStep *step = &away[i % DELAY_STEPS];

		for (; how != NEVER && step->n > 0; step->n--)
			clients[how == TO_ANY_NODE ? g_rand_int(rand) % n_nodes : step->node]++;
		*step = balance_step(&balance, clients, n_nodes, i * BALANCE_STEP_MS);
		if (step->state != BALANCE_GOES_ON)
			return step->state;
		clients[step->node] -= step->n;
		n_disconnected += step->n;
		balance_spend(&balance, step->n);
		ck_assert_int_le(step->n, RATE * BALANCE_STEP_MS / 1000);
		ck_assert(step->n == 0 || clients[step->node] >= balance.share);
	}
}

START_TEST(an_empty_node_gets_its_share)
{
	for (guint32 seed = 0; seed < 50; seed++) {
		int64_t three[] = {1897, 1103, 0}, six[] = {600, 600, 600, 600, 600, 0};

		ck_assert_int_eq(play(three, 3, TO_ANY_NODE, seed), BALANCE_EVEN);
		ck_assert_int_ge(three[2], 950);
		ck_assert_int_eq(play(six, 6, TO_ANY_NODE, seed), BALANCE_EVEN);
		ck_assert_int_ge(six[5], 475);
	}
}
END_TEST

START_TEST(few_clients_are_disconnected_in_vain)
{
	for (Return how = TO_THE_SAME_NODE; how <= NEVER; how++) {
		ck_assert_int_eq(play((int64_t[]){1897, 1103, 0}, 3, how, 0), BALANCE_STUCK);
		ck_assert_int_eq(n_disconnected, 45);
	}
}
END_TEST

START_TEST(nodes_that_are_nearly_even_are_left_alone)
{
	ck_assert_int_eq(play((int64_t[]){1030, 1000, 970}, 3, NEVER, 0), BALANCE_EVEN);
	ck_assert_int_eq(n_disconnected, 0);
}
END_TEST

UNIT_MAIN("balance", an_empty_node_gets_its_share, few_clients_are_disconnected_in_vain,
          nodes_that_are_nearly_even_are_left_alone)
