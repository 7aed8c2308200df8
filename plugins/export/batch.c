/* SPDX-License-Identifier: Apache-2.0 */
/*
 * batch.c - gives a batch to a driver, and finds its bad messages
 *
 * The portion halves with each refusal and doubles with each success. If the answer to a single message
 * leaves open who is to blame, other messages decide. The suspect is set aside until the target takes a
 * later one, and is then repeated many times. If all of that fails, it has a strike. So a target that
 * refuses everything causes no strikes, and one that takes a suspect after all cancels them.
 */
#include "batch.h"

#define PATIENCE    5 /* attempts before a suspect is set aside */
#define REPETITIONS 16
#define MAX_STRIKES 2

typedef struct {
	Attempt *attempt;
	void   **state;
	Item   **open; /* the first `n_aside` of them are set aside */
	unsigned n_open, n_aside, max_aside;
} Batch;

static void
keep_open(Batch *batch)
{
	unsigned n = 0;

	for (unsigned i = 0; i < batch->n_open; i++)
		if (batch->open[i]->fate == FATE_OPEN)
			batch->open[n++] = batch->open[i];
	batch->n_open = n;
}

static SendResult
send_items(Batch *batch, Item **items, unsigned n)
{
	Attempt *attempt = batch->attempt;

	attempt_extend(attempt);
	if (attempt_is_over(attempt))
		return SEND_FAILED;

	SendResult result = attempt->settings->driver->send(batch->state, attempt, items, n);

	for (unsigned i = 0; i < n && result == SEND_TAKEN; i++)
		if (items[i]->fate == FATE_OPEN)
			items[i]->fate = FATE_TAKEN;
	if (result == SEND_REFUSED && n == 1)
		attempt_refuse(attempt, items[0]);
	return result;
}

/* Repetitions also come before the first message may overtake, so that chance changes no order. */
static SendResult
try_suspect(Batch *batch, Item *item)
{
	Suspicion *suspicion = &item->suspicion;

	if (++suspicion->n_failures >= PATIENCE && batch->max_aside == 0)
		batch->max_aside = 2 * suspicion->n_failures;
	if (batch->max_aside == 0)
		return SEND_FAILED;
	if (suspicion->is_overtaken || (batch->n_aside == 0 && !suspicion->was_repeated)) {
		for (unsigned i = 0; i < REPETITIONS; i++) {
			SendResult result = send_items(batch, &item, 1);

			if (result != SEND_DOUBTED)
				return result;
		}
		suspicion->was_repeated = true;
	}
	if (suspicion->is_overtaken && ++suspicion->n_strikes == MAX_STRIKES)
		attempt_refuse(batch->attempt, item);
	else
		batch->n_aside++;
	suspicion->is_overtaken = false;
	return batch->n_aside > batch->max_aside ? SEND_FAILED : SEND_DOUBTED;
}

/* The target has taken this one, so those that were set aside are next. */
static void
note_success(Batch *batch, const Item *item)
{
	for (unsigned i = 0; i < batch->n_aside; i++)
		batch->open[i]->suspicion.is_overtaken = true;
	for (unsigned i = 0; item->suspicion.n_failures > 0 && i < batch->n_open; i++) {
		batch->open[i]->suspicion.is_overtaken = false;
		batch->open[i]->suspicion.n_strikes = 0;
	}
	batch->n_aside = 0;
}

static bool
send_all(Batch *batch)
{
	unsigned portion = batch->n_open;

	while (batch->n_aside < batch->n_open) {
		Item     **next = batch->open + batch->n_aside;
		bool       is_alone = batch->n_aside > 0 || next[0]->suspicion.n_failures > 0;
		unsigned   n = is_alone ? 1 : MIN(portion, batch->n_open);
		SendResult result = send_items(batch, next, n);

		if (result == SEND_DOUBTED && n == 1)
			result = try_suspect(batch, next[0]);
		if (result == SEND_FAILED)
			return false;
		if (result == SEND_TAKEN && next[0]->fate == FATE_TAKEN)
			note_success(batch, next[0]);
		if (result != SEND_AGAIN)
			portion = result == SEND_TAKEN ? 2 * n : MAX(n / 2, 1);
		keep_open(batch);
	}
	return batch->n_open == 0;
}

bool
batch_run(Attempt *attempt, void **state, const GPtrArray *items)
{
	g_autofree Item **open = g_memdup2(items->pdata, items->len * sizeof(gpointer));
	Batch             batch = {attempt, state, open, items->len};

	keep_open(&batch);
	if (batch.n_open > 0 ? send_all(&batch) : send_items(&batch, open, 0) == SEND_TAKEN)
		return true;
	attempt_censor(attempt, (Item **) items->pdata, items->len);
	return false;
}
