/* SPDX-License-Identifier: Apache-2.0 */
/* taking.c - a peer must not forget what it has sent for a session before the journal has it */
#include "relay/incoming/taking.h"

#include <string.h>

#include <internal/workers.h>

/* One for all workers. */
typedef struct {
	gint     refs;
	Cluster *cluster;
	void (*on_taken)(void *data);
	unsigned n_left; /* workers; control only */
	bool     has_peer;
	char     peer[];
} Taking;

static void
taking_unref(void *data)
{
	Taking *taking = data;

	if (g_atomic_int_dec_and_test(&taking->refs))
		g_free(taking);
}

static void
report(void *data)
{
	Taking *taking = data;
	void   *subject = taking->cluster;

	if (taking->has_peer)
		subject = g_hash_table_lookup(taking->cluster->peers, taking->peer);
	if (--taking->n_left == 0 && subject != NULL)
		taking->on_taken(subject);
	taking_unref(taking);
}

/* The worker handed over what it has written at the end of its last turn. */
static void
tell_control(void *taking)
{
	vmq_invoke(0, report, taking, taking_unref);
}

static void
on_passed(void *taking)
{
	vmq_invoke(vmq_worker_here(), tell_control, taking, taking_unref);
}

/* Marks are passed on one turn after they have come. */
static void
on_worker_told(void *taking)
{
	vmq_invoke(vmq_worker_here(), on_passed, taking, taking_unref);
}

/* What was sent to sinks has left control at the end of the last turn. */
static void
on_sent(void *data)
{
	Taking *taking = data;

	for (unsigned i = 0; i < vmq_workers(); i++) {
		if (vmq_worker_is_idle(i)) /* never control, whose report follows their mail */
			continue;
		g_atomic_int_inc(&taking->refs);
		taking->n_left++;
		vmq_invoke(i, on_worker_told, taking, taking_unref);
	}
	taking_unref(taking);
}

void
taking_begin(Cluster *cluster, const char *peer, void (*on_taken)(void *data))
{
	size_t  size = peer != NULL ? strlen(peer) + 1 : 0;
	Taking *taking = g_malloc(sizeof(Taking) + size);

	*taking = (Taking){
		.refs = 1, .cluster = cluster, .on_taken = on_taken, .has_peer = peer != NULL};
	if (peer != NULL)
		memcpy(taking->peer, peer, size);
	vmq_invoke(0, on_sent, taking, taking_unref);
}
