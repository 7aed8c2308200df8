/* SPDX-License-Identifier: Apache-2.0 */
/* evidence.c - the successes and refusals that all threads of an export have seen */
#include "evidence.h"

#include <pthread.h>
#include <stdatomic.h>

/* The definite refusals since the last success. Clients are hashes. */
typedef struct {
	unsigned n, taken_client, first_client;
	bool     are_of_one; /* all are of one client, and that success was another's */
} Refusals;

struct Evidence {
	unsigned         max_refusals;
	_Atomic uint64_t n_begun;

	pthread_mutex_t  lock; /* for the rest; the atomics may be read without it */
	_Atomic uint64_t taken_at;
	_Atomic int64_t  resume_ms;
	Refusals         refusals;
	uint64_t proved_at; /* the first taken after max_refusals; what waited then is believed */
};

Evidence *
evidence_new(unsigned max_refusals, bool is_halted)
{
	Evidence *evidence = g_atomic_rc_box_new0(Evidence);

	pthread_mutex_init(&evidence->lock, NULL);
	evidence->max_refusals = max_refusals;
	evidence->refusals.n = is_halted ? max_refusals + 1 : 0;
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

void
evidence_add_success(Evidence *evidence, uint64_t batch, const Item *item)
{
	Refusals none = {.taken_client = item_hash_client(item), .are_of_one = true};

	pthread_mutex_lock(&evidence->lock);
	if (batch > evidence->taken_at)
		evidence->taken_at = batch;
	if (evidence->refusals.n > evidence->max_refusals)
		evidence->proved_at = batch;
	evidence->refusals = none;
	pthread_mutex_unlock(&evidence->lock);
}

/* Returns whether it is believed. One device that sends a long run of bad messages stops no other. */
static bool
count_refusal(Refusals *refusals, unsigned client, unsigned most)
{
	if (refusals->n++ == 0)
		refusals->first_client = client;
	refusals->are_of_one &=
		client == refusals->first_client && client != refusals->taken_client;
	return most == 0 || refusals->n <= most || refusals->are_of_one;
}

bool
evidence_add_refusal(Evidence *evidence, uint64_t added_at, const Item *item)
{
	pthread_mutex_lock(&evidence->lock);

	bool is_believed =
		added_at < evidence->proved_at ||
		count_refusal(&evidence->refusals, item_hash_client(item), evidence->max_refusals);

	pthread_mutex_unlock(&evidence->lock);
	return is_believed;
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
