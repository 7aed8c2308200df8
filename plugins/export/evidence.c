/* SPDX-License-Identifier: Apache-2.0 */
/* evidence.c - the successes and refusals that all threads of an export have seen */
#include "evidence.h"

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

struct Evidence {
	unsigned         max_refusals, n_threads;
	_Atomic uint64_t n_begun;

	pthread_mutex_t  lock; /* for the rest; the atomics may be read without it */
	_Atomic uint64_t taken_at;
	_Atomic int64_t  resume_ms;
	unsigned         taken_client; /* a hash, of the last success */
	bool             began_halted; /* and has had no success since */
	Thread           threads[];
};

Evidence *
evidence_new(unsigned n_threads, unsigned max_refusals, bool is_halted)
{
	Evidence *evidence = g_atomic_rc_box_alloc0(sizeof(Evidence) + n_threads * sizeof(Thread));

	pthread_mutex_init(&evidence->lock, NULL);
	evidence->max_refusals = max_refusals;
	evidence->n_threads = n_threads;
	evidence->began_halted = is_halted;
	return evidence;
}

static void
evidence_clear(void *evidence)
{
	pthread_mutex_destroy(&((Evidence *) evidence)->lock);
}

void
evidence_unref(Evidence *evidence)
{
	g_atomic_rc_box_release_full(evidence, evidence_clear);
}

uint64_t
evidence_begin_batch(Evidence *evidence)
{
	return ++evidence->n_begun;
}

uint64_t
evidence_get_begun(const Evidence *evidence)
{
	return evidence->n_begun;
}

uint64_t
evidence_get_taken(const Evidence *evidence)
{
	return evidence->taken_at;
}

/* In one thread, the plan itself decides which messages may pass a failing one. */
static bool
follows(Point success, Point failure, bool is_same_thread)
{
	return success.batch > failure.batch && (is_same_thread || success.place > failure.place);
}

static bool
is_halted(const Evidence *evidence)
{
	uint64_t n = 0;

	for (unsigned i = 0; i < evidence->n_threads; i++)
		n += evidence->threads[i].refusals.n;
	return evidence->began_halted || n > evidence->max_refusals;
}

void
evidence_add_success(Evidence *evidence, unsigned thread, uint64_t batch, const Item *item)
{
	const Point success = {batch, item->place};

	pthread_mutex_lock(&evidence->lock);

	bool was_halted = is_halted(evidence);

	for (unsigned i = 0; i < evidence->n_threads; i++) {
		Thread *one = &evidence->threads[i];
		bool    ends_refusals = one->refusals.n > 0 &&
		                     (i == thread || follows(success, one->refusals.first, false));

		if (!ends_refusals && !evidence->began_halted)
			continue;
		if (was_halted)
			one->proved_at = batch;
		one->refusals = (Refusals){0};
	}
	if (batch > evidence->threads[thread].taken.batch)
		evidence->threads[thread].taken = success;
	if (batch > evidence->taken_at)
		evidence->taken_at = batch;
	evidence->taken_client = item_hash_client(item);
	evidence->began_halted = false;
	pthread_mutex_unlock(&evidence->lock);
}

bool
evidence_blames(Evidence *evidence, unsigned thread, uint64_t failed_at, const Item *item)
{
	bool blames = false;

	if (failed_at >= evidence->taken_at)
		return false;
	pthread_mutex_lock(&evidence->lock);
	for (unsigned i = 0; i < evidence->n_threads; i++)
		blames |= follows(evidence->threads[i].taken, (Point){failed_at, item->place},
		                  i == thread);
	pthread_mutex_unlock(&evidence->lock);
	return blames;
}

/* Whether all refusals are of this client, and the last success was another's. */
static bool
are_refusals_of(const Evidence *evidence, unsigned client)
{
	for (unsigned i = 0; i < evidence->n_threads; i++) {
		const Refusals *refusals = &evidence->threads[i].refusals;

		if (refusals->n > 0 && (refusals->has_other_clients || refusals->client != client))
			return false;
	}
	return evidence->taken_at > 0 && client != evidence->taken_client;
}

/* Returns whether it is believed. One device that sends a long run of bad messages stops no other. */
static bool
count_refusal(Evidence *evidence, Refusals *refusals, const Item *item)
{
	unsigned client = item_hash_client(item);

	if (refusals->n == 0)
		*refusals = (Refusals){.first = {evidence->n_begun, item->place}, .client = client};
	refusals->n++;
	refusals->has_other_clients |= client != refusals->client;
	return evidence->max_refusals == 0 || !is_halted(evidence) ||
	       are_refusals_of(evidence, client);
}

bool
evidence_add_refusal(Evidence *evidence, unsigned thread, uint64_t added_at, const Item *item)
{
	Thread *own = &evidence->threads[thread];

	pthread_mutex_lock(&evidence->lock);

	bool is_believed =
		added_at < own->proved_at || count_refusal(evidence, &own->refusals, item);

	pthread_mutex_unlock(&evidence->lock);
	return is_believed;
}

bool
evidence_has_refusals(Evidence *evidence, unsigned thread)
{
	pthread_mutex_lock(&evidence->lock);

	bool has_some = evidence->threads[thread].refusals.n > 0;

	pthread_mutex_unlock(&evidence->lock);
	return has_some;
}

void
evidence_add_pause(Evidence *evidence, int64_t resume_ms)
{
	pthread_mutex_lock(&evidence->lock);
	if (resume_ms > evidence->resume_ms)
		evidence->resume_ms = resume_ms;
	pthread_mutex_unlock(&evidence->lock);
}

int64_t
evidence_get_resume_ms(const Evidence *evidence)
{
	return evidence->resume_ms;
}
