/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peer_pace.c - another node: a backlog of messages comes no faster than subscribers read it
 *
 * After an outage, the messages of many seconds would arrive at once, and overflow the queue of a
 * subscriber that keeps up with their publishers. So the sender pauses, and the receiver asks for one
 * portion after the other, while all queues have room (PROTOCOL.md, 7.5).
 *
 * The messages wait in the sender's spool, not in the link, so claims, copies and commands pass them.
 * Newer messages wait behind them: that is why the receiver slows a backlog down for catch_up_timeout
 * at most. A sender that stops, or would have to drop messages, does not pause.
 */
#include "relay/peer_priv.h"
#include "relay/taking.h"

#include <vibemq/client.h>

/* The largest portions of all peers together. */
#define MAX_MESSAGES 16384
#define MAX_BYTES    (UINT64_C(8) << 20)

/* So much is written to a link that stands still: it arrives even if this node ends meanwhile. */
#define SMALL_MESSAGES 256
#define SMALL_BYTES    ((size_t) 256 << 10)

/* A subscriber that reads nothing is waited for so long, or for stuck_timeout if that is longer. */
#define STUCK_MS 2000

/* The interval between checks for room in the queues. */
#define CHECK_MS 2

#define LOG_INTERVAL_MS 10000

/* ---- the sender ---- */

static void
set_pace(Peer *peer, Pace next)
{
	static const unsigned may_follow[] = {
		[PACE_FREE] = 1u << PACE_FREE | 1u << PACE_PAUSED,
		[PACE_PAUSED] = 1u << PACE_FREE | 1u << PACE_PORTION,
		[PACE_PORTION] = 1u << PACE_FREE | 1u << PACE_PAUSED,
	};

	g_assert(may_follow[peer->pace] & 1u << next);
	peer->pace = next;
	peer->progress_ms = vmq_now_ms();
}

static void
ask_for_portion(Peer *peer)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();

	frame_put_paused(frame, peer->pace == PACE_FREE);
	link_send(peer->dialled, frame);
	set_pace(peer, PACE_PAUSED);
}

/*
 * A small backlog goes at once. While it paused, its publishers could connect to another node, and
 * their next messages would arrive first.
 */
void
peer_pace_resume(Peer *peer)
{
	size_t unsent = spool_get_unsent(peer->spool);
	bool   is_large = unsent >= SMALL_BYTES ||
	                (unsent > 0 && spool_get_length(peer->spool) >= SMALL_MESSAGES);

	peer->progress_ms = vmq_now_ms();
	if (is_large && link_can(peer->dialled, "portions"))
		ask_for_portion(peer);
}

/* A link may outlive an outage. What is written to it meanwhile would arrive at once, too. */
void
peer_pace_check(Peer *peer)
{
	unsigned n_waiting = spool_get_length(peer->spool);

	if (n_waiting == 0)
		peer->progress_ms = vmq_now_ms();
	if (peer->pace != PACE_FREE ||
	    vmq_now_ms() - peer->progress_ms < peer->cluster->stuck_timeout_ms)
		return;
	if ((n_waiting >= SMALL_MESSAGES || link_get_unsent(peer->dialled) >= SMALL_BYTES) &&
	    link_can(peer->dialled, "portions"))
		ask_for_portion(peer);
}

bool
peer_pace_allows(const Peer *peer)
{
	return peer->pace != PACE_PAUSED || vmq_stop_is_requested();
}

void
peer_pace_count(Peer *peer, size_t bytes)
{
	if (peer->pace != PACE_PORTION)
		return;
	peer->portion.messages--;
	peer->portion.bytes -= MIN(peer->portion.bytes, bytes);
	if (spool_get_unsent(peer->spool) == 0)
		set_pace(peer, PACE_FREE);
	else if (peer->portion.messages == 0 || peer->portion.bytes == 0)
		ask_for_portion(peer);
}

void
peer_pace_end(Peer *peer)
{
	set_pace(peer, PACE_FREE);
}

void
peer_take_portion(Peer *peer, FramePortion portion)
{
	bool is_limited = portion.messages > 0 && spool_get_unsent(peer->spool) > 0;

	if (peer->pace != PACE_PAUSED)
		return;
	peer->portion = portion;
	set_pace(peer, is_limited ? PACE_PORTION : PACE_FREE);
	peer_send_spool(peer);
	peer_continue_push(peer);
}

/* ---- the receiver ---- */

static unsigned
count_senders(const Cluster *cluster)
{
	unsigned       n = 0;
	GHashTableIter iter;
	gpointer       peer;

	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		n += ((const Peer *) peer)->accepted->len > 0;
	return MAX(n, 1);
}

/* All peers may catch up at once. Half of the room is left for messages that are new. */
static FramePortion
share_of(const Cluster *cluster, VmqRoom room)
{
	unsigned n = count_senders(cluster);
	uint64_t messages = MIN(room.messages / 2, MAX_MESSAGES) / n;
	uint64_t bytes = MIN(room.bytes / 2, MAX_BYTES) / n;

	return (FramePortion){MAX(messages, 1), MAX(bytes, 1)};
}

static void
send_portion(Peer *peer, FramePortion portion)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();

	peer->wants_portion = false;
	frame_put_portion(frame, portion);
	link_send(peer->accepted->pdata[0], frame);
}

static void
check_room(void *data)
{
	Peer          *peer = data;
	const Cluster *cluster = peer->cluster;
	VmqRoom        room = vmq_clients_get_room(MAX(cluster->stuck_timeout_ms, STUCK_MS));

	if (!peer->wants_portion)
		return;
	if (cluster->catch_up_timeout_ms == 0) {
		send_portion(peer, (FramePortion){0});
	} else if (room.messages > 0) {
		send_portion(peer, share_of(cluster, room));
	} else if (vmq_now_ms() - peer->catch_up_ms < cluster->catch_up_timeout_ms) {
		vmq_timer_set(peer->portion_timer, CHECK_MS);
	} else {
		vmq_counter_add(cluster->counters.catch_up_timeouts, 1);
		vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
		                 "peer %s: its messages have waited for subscribers here for %u ms "
		                 "(catch_up_timeout). The rest comes at once, and may overflow the "
		                 "queues of slow ones; raise limits.max_queued_messages or "
		                 "max_queued_bytes",
		                 peer->name, cluster->catch_up_timeout_ms);
		send_portion(peer, (FramePortion){0});
	}
}

void
peer_take_pause(Peer *peer, bool is_first)
{
	if (peer->wants_portion)
		return;
	if (is_first)
		peer->catch_up_ms = vmq_now_ms();
	peer->wants_portion = true;
	taking_begin(peer->cluster, peer->key, check_room); /* the last portion is in the queues then */
}

/* ---- life ---- */

void
peer_pace_init(Peer *peer)
{
	peer->portion_timer = vmq_timer_new(check_room, peer);
}

void
peer_pace_clear(Peer *peer)
{
	vmq_timer_free(peer->portion_timer);
}
