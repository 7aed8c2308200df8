/* SPDX-License-Identifier: Apache-2.0 */
/* flow.c - flow control towards one peer */
#include "relay/outgoing/flow.h"

#include "link/move_message.h"
#include "relay/links/dialler.h"
#include "relay/outgoing/overflow.h"

#include <internal/sink.h>

/* The thresholds of all peers together are a part of limits.memory_limit; each is a part of its spool at most. */
#define MEMORY_DIVISOR 16
#define SPOOL_DIVISOR  4
#define LEAST_BYTES    (UINT64_C(2) << 20)  /* whatever the memory limit is */
#define TINY_BYTES     (UINT64_C(64) << 10) /* whatever the spool is */

/* The windows of all peers towards a stand-in are together at most this part of limits.memory_limit. */
#define STAND_IN_DIVISOR     64
#define STAND_IN_LEAST_BYTES (UINT64_C(512) << 10)

/* The fixed rate is a threshold in the first time, but no more than a spool in the second. */
#define THRESHOLD_MS   4000
#define SPOOL_MS       32000
#define LEAST_MESSAGES 50000 /* in the second time, whatever the spool is */

/* A peer that is absent for longer is not about to fail over. */
#define FAILOVER_MS 15000

#define MESSAGE_BYTES 300 /* in memory, beside topic and payload */

/* An acknowledgement is asked for after at most so many bytes. */
#define ASK_BYTES (UINT64_C(1) << 20)

/* Above any real backlog; sums with it do not overflow. */
#define MAX_BACKLOG (UINT64_C(1) << 40)

#define LOG_INTERVAL_MS 10000

struct Flow {
	const Peer    *peer;
	const Cluster *cluster;
	const Spool   *spool;
	VmqThrottle   *throttle;
	VmqBacklog     measured; /* what the throttle was told last */
	uint64_t       weight;   /* the least bytes that a message counts as */
	uint64_t       backlog;
	uint64_t       unasked; /* bytes that were sent since flow_asks_for_ack() last said so */
	bool           is_linked;
	bool           can_ask;   /* else a small budget would always wait for the peer's timer */
	bool           is_behind; /* since an outage, the load has not been below the threshold */
	int64_t  heard_ms;  /* when the peer last acknowledged, or had nothing to acknowledge */
	uint64_t excess;    /* bytes beyond the fixed rate, */
	int64_t  excess_ms; /* at this time */
};

/* Half of max_spool_messages weigh a threshold. */
static void
choose_threshold(Flow *flow)
{
	const Cluster *cluster = flow->cluster;
	uint64_t       threshold = MAX(cluster->max_spool_bytes / SPOOL_DIVISOR, TINY_BYTES);
	uint64_t       memory = vmq_memory_get_limit() / MEMORY_DIVISOR;
	unsigned       n_peers = g_hash_table_size(cluster->peers);

	if (memory != 0)
		threshold = MIN(threshold, MAX(memory / MAX(n_peers, 1), LEAST_BYTES));
	flow->measured.threshold = threshold;
	flow->weight = threshold / MAX(cluster->max_spool_messages / 2, 1) + 1;
}

static bool
is_silent(const Flow *flow)
{
	return vmq_now_ms() - flow->heard_ms >= flow->cluster->stuck_timeout_ms;
}

/* A disk here does not help against a stand-in, which has none, nor behind a mark, where messages are held. */
static bool
has_fixed_rate(const Flow *flow)
{
	if (!flow->peer->entry.is_draining && vmq_now_ms() - flow->heard_ms >= FAILOVER_MS &&
	    !spool_has_marks(flow->spool) && overflow_has_room(flow->peer, flow->spool))
		return false;
	return (!flow->is_linked || flow->peer->entry.is_draining || is_silent(flow)) &&
	       peer_is_listed(flow->peer);
}

static uint64_t
get_fixed_bytes_per_ms(const Flow *flow)
{
	uint64_t per_ms = MIN(flow->measured.threshold / THRESHOLD_MS,
	                      flow->cluster->max_spool_bytes / SPOOL_MS);

	return MAX(per_ms, LEAST_BYTES / THRESHOLD_MS);
}

/* The least bytes that a message counts as at that rate, so that max_spool_messages last as long. */
static uint64_t
get_fixed_weight(const Flow *flow)
{
	return get_fixed_bytes_per_ms(flow) * SPOOL_MS /
	       MAX(flow->cluster->max_spool_messages, LEAST_MESSAGES);
}

static uint64_t
get_load(const Flow *flow)
{
	SpoolSize size = spool_get_size(flow->spool);

	return MAX(size.bytes + flow->backlog, size.n * flow->weight);
}

static VmqBacklog
measure(void *data)
{
	Flow       *flow = data;
	VmqBacklog *last = &flow->measured;
	uint64_t    load = is_silent(flow) ? 0 : get_load(flow);
	uint64_t    allowed =
		get_fixed_bytes_per_ms(flow) * (uint64_t) (vmq_now_ms() - flow->excess_ms);
	bool is_fixed = has_fixed_rate(flow);

	/* The load with which the peer falls silent is a part of the first burst. */
	flow->excess = MAX(flow->excess - MIN(flow->excess, allowed), is_fixed ? 0 : load);
	flow->excess_ms = vmq_now_ms();

	uint64_t unsent = MAX(load, is_fixed ? flow->excess : 0);

	/* What has piled up in an outage says nothing about how fast the peer is. */
	flow->is_behind =
		is_fixed || !flow->is_linked || (flow->is_behind && load >= last->threshold);
	vmq_throttle_set_bound(flow->throttle, flow->is_behind || !flow->can_ask ? VMQ_BOUND_BYTES
	                                                                         : VMQ_BOUND_TIME);

	/* If nothing counts, all get their shares at once: else they would go on a few at a time. */
	last->sent += unsent == 0 ? last->threshold : last->unsent - MIN(last->unsent, unsent);
	last->unsent = unsent;
	return *last;
}

static void
log_throttling(const Flow *flow)
{
	if (has_fixed_rate(flow))
		vmq_info_limited(LOG_INTERVAL_MS, "cluster",
		                 "publishers are throttled until the sessions of %s are reachable "
		                 "again: their messages wait in memory (limits.memory_limit, "
		                 "max_spool_bytes)",
		                 flow->peer->name);
	else if (flow->backlog > 0)
		vmq_info_limited(
			LOG_INTERVAL_MS, "cluster",
			"publishers are throttled, because peer %s cannot write its queues "
			"to disk as fast as they grow",
			flow->peer->name);
}

static size_t
size_of(const VmqMsg *msg)
{
	return vmq_msg_get_topic(msg).size + vmq_msg_get_properties(msg).size +
	       vmq_msg_get_payload(msg).size + MESSAGE_BYTES;
}

void
flow_count(Flow *flow, const VmqMsg *msg)
{
	size_t size = size_of(msg);

	if (vmq_msg_get_qos(msg) > 0 && spool_get_awaited(flow->spool) == 1 && flow->backlog == 0)
		flow->heard_ms = vmq_now_ms();
	if (move_message_is(vmq_msg_get_topic(msg)))
		return;
	if (has_fixed_rate(flow) && vmq_msg_get_qos(msg) > 0) {
		choose_threshold(flow);
		measure(flow);
		size = MAX(size, get_fixed_weight(flow));
		flow->excess += size;
	} else if (is_silent(flow)) {
		return;
	}
	if (vmq_throttle_added(flow->throttle, vmq_msg_get_publisher(msg),
	                       MAX(size, flow->weight)) ||
	    vmq_throttle_closes_gate(flow->throttle))
		log_throttling(flow);
}

void
flow_take_ack(Flow *flow, uint64_t backlog)
{
	flow->backlog = MIN(backlog, MAX_BACKLOG);
	flow->heard_ms = vmq_now_ms();
	choose_threshold(flow);
	vmq_throttle_update(flow->throttle);
}

/* A stand-in cannot seal, and has what it takes for a session four times while that leaves. Here it waits once. */
static uint64_t
get_window(const Flow *flow)
{
	const Link *link = flow->peer->entry.is_draining ? peer_get_dialled(flow->peer) : NULL;
	uint64_t    window = 2 * MAX(flow->measured.threshold, LEAST_BYTES);

	if (link == NULL || !link_can(link, CLUSTER_CAP_STAND_IN))
		return window;

	uint64_t memory = vmq_memory_get_limit() / STAND_IN_DIVISOR;
	uint64_t share = memory / MAX(g_hash_table_size(flow->cluster->peers), 1);

	return memory != 0 ? MIN(window, MAX(share, STAND_IN_LEAST_BYTES)) : window;
}

bool
flow_has_room(const Flow *flow)
{
	return spool_get_in_flight(flow->spool) + flow->backlog < get_window(flow);
}

bool
flow_asks_for_ack(Flow *flow, const VmqMsg *msg)
{
	uint64_t budget = vmq_throttle_get_budget(flow->throttle);
	uint64_t most = MIN(flow->measured.threshold, get_window(flow));

	flow->unasked += MAX(size_of(msg), flow->weight);
	if (flow->unasked < MIN((budget != 0 ? MIN(most, budget) : most) / 2, ASK_BYTES))
		return false;
	flow->unasked = 0;
	return true;
}

void
flow_set_link(Flow *flow, const Link *link)
{
	flow->is_linked = link != NULL;
	flow->can_ask = link != NULL && link_is_vibemqd(link);
	if (link != NULL) /* it may be another process; the same one soon repeats its backlog */
		flow_take_ack(flow, 0);
}

Flow *
flow_new(const Peer *peer, const Spool *spool)
{
	Flow *flow = g_new(Flow, 1);

	*flow = (Flow){peer, peer->cluster, spool, .excess_ms = vmq_now_ms()};
	flow->throttle = vmq_throttle_new(measure, flow, 0);
	vmq_throttle_set_name(flow->throttle, "peer");
	choose_threshold(flow);
	return flow;
}

void
flow_free(Flow *flow)
{
	vmq_throttle_free(flow->throttle);
	g_free(flow);
}
