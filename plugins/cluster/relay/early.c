/* SPDX-License-Identifier: Apache-2.0 */
/* early.c - messages that are published before this node knows its peers */
#include "relay/early.h"

#include "relay/peer.h"
#include "relay/spool.h"

#define CHECK_INTERVAL_MS 50

/*
 * A check begins when every worker has ended two turns. Workers send messages for the control
 * thread at the end of a turn, so all that was published when the check was requested has then
 * arrived.
 */
typedef struct {
	Early *early; /* NULL: it has been freed */
	bool   is_second_turn;
} Check;

struct Early {
	Cluster  *cluster;
	VmqAddr   sink;
	Spool    *spool;
	VmqTimer *timer;
	Check    *check; /* NULL: none is under way */
	unsigned  join_timeout_ms;
	int64_t   end_ms;
};

static void
on_deliver(void *data, VmqMsg *msg, const VmqGrant *grant)
{
	Early         *early = data;
	GHashTableIter iter;
	gpointer       peer;

	spool_add(early->spool, msg, grant);
	g_hash_table_iter_init(&iter, early->cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		peer_take_early(peer, msg);
}

/* A peer is met: it gets the messages that were published so far. */
static void
on_sink_opened(Peer *peer, void *data)
{
	const Early *early = data;
	uint64_t     number;
	VmqMsg      *msg;

	for (unsigned i = 0; (msg = spool_get_message(early->spool, i, &number)) != NULL; i++)
		peer_take_early(peer, msg);
}

static VmqMsg *
on_get_message(void *data, unsigned i, uint64_t *number)
{
	return spool_get_message(((const Early *) data)->spool, i, number);
}

static const VmqSinkOps sink_ops = {.deliver = on_deliver, .get_message = on_get_message};

/*
 * Peers get the messages for subscribers outside of shared groups. A group was served when the
 * message was published, unless this node did not know yet that it has members.
 */
static void
give_to_groups(Early *early)
{
	VmqMsg  *msg;
	uint64_t number;

	for (unsigned i = 0; (msg = spool_get_message(early->spool, i, &number)) != NULL; i++)
		vmq_group_deliver_new(early->cluster->host, msg);
}

/* Ends when all peers get their messages by their filters. */
static void
check_peers(Early *early)
{
	Cluster *cluster = early->cluster;
	bool is_done = gossip_knows_all(cluster->gossip) && g_hash_table_size(cluster->peers) > 0;
	int64_t  end_ms = early->end_ms;
	GHashTableIter iter;
	gpointer       peer;

	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer)) {
		if (peer_leave_early(peer, false))
			continue;
		is_done = false;
		if (peer_returns(peer)) /* messages wait for its sessions as long as clients do */
			end_ms = early->end_ms + cluster->claim_timeout_ms;
	}
	if (!is_done && vmq_now_ms() < end_ms) {
		vmq_timer_set(early->timer, CHECK_INTERVAL_MS);
		return;
	}
	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		peer_leave_early(peer, true);
	give_to_groups(early);
	spool_clear(early->spool);
	vmq_sink_close(early->sink);
	early->sink = VMQ_ADDR_NONE;
	cluster->is_early = false;
}

static void
on_turn_ended(void *data)
{
	Check *check = data;
	Early *early = check->early;

	if (early != NULL && !check->is_second_turn && !early->cluster->stopping) {
		check->is_second_turn = true;
		vmq_retire(check, on_turn_ended);
		return;
	}
	g_free(check);
	if (early != NULL) {
		early->check = NULL;
		check_peers(early);
	}
}

static void
on_timer(void *data)
{
	Early *early = data;

	early->check = g_new0(Check, 1);
	early->check->early = early;
	vmq_retire(early->check, on_turn_ended);
}

Early *
early_new(Cluster *cluster, unsigned join_timeout_ms)
{
	Early *early = g_new0(Early, 1);

	early->cluster = cluster;
	early->spool = spool_new(cluster->max_spool_messages, cluster->max_spool_bytes);
	early->join_timeout_ms = join_timeout_ms;
	early->timer = vmq_timer_new(on_timer, early);
	cluster->is_early = true;
	observers_add(cluster->observers, PEER_EVENT_SINK_OPENED, on_sink_opened, early);
	return early;
}

void
early_restore(Early *early, const VmqKeptSink *kept)
{
	if (early == NULL)
		return;
	for (unsigned i = 0; i < kept->n_messages; i++)
		spool_restore(early->spool, kept->messages[i], 0);
}

void
early_start(Early *early)
{
	VmqGrant grant = {.qos = 2, .flags = VMQ_GRANT_RELAY | VMQ_GRANT_RETAIN_AS_PUBLISHED};

	if (early == NULL)
		return;
	early->end_ms = vmq_now_ms() + early->join_timeout_ms;
	early->sink = vmq_sink_open(&sink_ops, early);
	vmq_sink_keep(early->sink, EARLY_NAME);
	spool_keep(early->spool, early->sink, 0);
	vmq_subscribe(early->sink, "#", &grant);
	vmq_timer_set(early->timer, CHECK_INTERVAL_MS);
}

void
early_free(Early *early)
{
	if (early == NULL)
		return;
	if (early->check != NULL)
		early->check->early = NULL;
	if (!vmq_addr_is_none(early->sink))
		vmq_sink_close(early->sink);
	vmq_timer_free(early->timer);
	spool_free(early->spool);
	g_free(early);
}
