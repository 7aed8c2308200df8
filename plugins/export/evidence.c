/* SPDX-License-Identifier: Apache-2.0 */
/* evidence.c - the successes and refusals that all threads of an export have seen */
#include "target_state.h"

#include <pthread.h>
#include <stdatomic.h>

/* The number of a batch, and the place of an item in the queue. */
typedef struct {
	uint64_t batch, place;
} Point;

/* Definite refusals that no success has followed. */
typedef struct {
	unsigned n;
	Point    first;
	unsigned client; /* a hash, of the first one */
	bool     has_other_clients;
} Refusals;

typedef struct {
	Point    taken; /* its latest success */
	Refusals refusals;
	uint64_t proved_at; /* the first taken after max_refusals; what waited then is believed */
} Thread;

struct TargetState {
	unsigned         max_refusals, n_threads;
	_Atomic uint64_t n_begun;

	pthread_mutex_t  lock; /* for the rest; the atomics may be read without it */
	_Atomic uint64_t taken_at;
	_Atomic int64_t  resume_ms;
	unsigned         taken_client; /* a hash, of the last success */
	bool             began_halted; /* and has had no success since */
	Thread           threads[];
};

TargetState *
target_state_new(unsigned n_threads, unsigned max_refusals, bool is_halted)
{
	TargetState *state =
		g_atomic_rc_box_alloc0(sizeof(TargetState) + n_threads * sizeof(Thread));

	pthread_mutex_init(&state->lock, NULL);
	state->max_refusals = max_refusals;
	state->n_threads = n_threads;
	state->began_halted = is_halted;
	return state;
}

static void
target_state_clear(void *state)
{
	pthread_mutex_destroy(&((TargetState *) state)->lock);
}

void
target_state_unref(TargetState *state)
{
	g_atomic_rc_box_release_full(state, target_state_clear);
}

uint64_t
target_state_begin_batch(TargetState *state)
{
	return ++state->n_begun;
}

uint64_t
target_state_get_begun(const TargetState *state)
{
	return state->n_begun;
}

uint64_t
target_state_get_taken(const TargetState *state)
{
	return state->taken_at;
}

/* In one thread, the plan itself decides which messages may pass a failing one. */
static bool
follows(Point success, Point failure, bool is_same_thread)
{
	return success.batch > failure.batch && (is_same_thread || success.place > failure.place);
}

static bool
is_halted(const TargetState *state)
{
	uint64_t n = 0;

	for (unsigned i = 0; i < state->n_threads; i++)
		n += state->threads[i].refusals.n;
	return state->began_halted || n > state->max_refusals;
}

void
target_state_add_success(TargetState *state, unsigned thread, uint64_t batch, const Item *item)
{
	const Point success = {batch, item->place};

	pthread_mutex_lock(&state->lock);

	bool was_halted = is_halted(state);

	for (unsigned i = 0; i < state->n_threads; i++) {
		Thread *one = &state->threads[i];
		bool    ends_refusals = one->refusals.n > 0 &&
		                     (i == thread || follows(success, one->refusals.first, false));

		if (!ends_refusals && !state->began_halted)
			continue;
		if (was_halted)
			one->proved_at = batch;
		one->refusals = (Refusals){0};
	}
	if (batch > state->threads[thread].taken.batch)
		state->threads[thread].taken = success;
	if (batch > state->taken_at)
		state->taken_at = batch;
	state->taken_client = item_hash_client(item);
	state->began_halted = false;
	pthread_mutex_unlock(&state->lock);
}

bool
target_state_blames(TargetState *state, unsigned thread, uint64_t failed_at, const Item *item)
{
	bool blames = false;

	if (failed_at >= state->taken_at)
		return false;
	pthread_mutex_lock(&state->lock);
	for (unsigned i = 0; i < state->n_threads; i++)
		blames |= follows(state->threads[i].taken, (Point){failed_at, item->place},
		                  i == thread);
	pthread_mutex_unlock(&state->lock);
	return blames;
}

/* Whether all refusals are of this client, and the last success was another's. */
static bool
are_refusals_of(const TargetState *state, unsigned client)
{
	for (unsigned i = 0; i < state->n_threads; i++) {
		const Refusals *refusals = &state->threads[i].refusals;

		if (refusals->n > 0 && (refusals->has_other_clients || refusals->client != client))
			return false;
	}
	return state->taken_at > 0 && client != state->taken_client;
}

/* Returns whether it is believed. One device that sends a long run of bad messages stops no other. */
static bool
count_refusal(TargetState *state, Refusals *refusals, const Item *item)
{
	unsigned client = item_hash_client(item);

	if (refusals->n == 0)
		*refusals = (Refusals){.first = {state->n_begun, item->place}, .client = client};
	refusals->n++;
	refusals->has_other_clients |= client != refusals->client;
	return state->max_refusals == 0 || !is_halted(state) || are_refusals_of(state, client);
}

bool
target_state_add_refusal(TargetState *state, unsigned thread, uint64_t added_at, const Item *item)
{
	Thread *own = &state->threads[thread];

	pthread_mutex_lock(&state->lock);

	bool is_believed = added_at < own->proved_at || count_refusal(state, &own->refusals, item);

	pthread_mutex_unlock(&state->lock);
	return is_believed;
}

bool
target_state_has_refusals(TargetState *state, unsigned thread)
{
	pthread_mutex_lock(&state->lock);

	bool has_some = state->threads[thread].refusals.n > 0;

	pthread_mutex_unlock(&state->lock);
	return has_some;
}

void
target_state_add_pause(TargetState *state, int64_t resume_ms)
{
	pthread_mutex_lock(&state->lock);
	if (resume_ms > state->resume_ms)
		state->resume_ms = resume_ms;
	pthread_mutex_unlock(&state->lock);
}

int64_t
target_state_get_resume_ms(const TargetState *state)
{
	return state->resume_ms;
}
