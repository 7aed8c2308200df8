/* SPDX-License-Identifier: Apache-2.0 */
/* portions.c - asks a peer for as much of its backlog as the queues of subscribers take */
#include "relay/incoming/portions.h"

#include "relay/incoming/taking.h"
#include "relay/links/accepted.h"

#include <vibemq/client.h>

/* The largest portions of all peers together. */
#define MAX_MESSAGES 16384
#define MAX_BYTES    (UINT64_C(8) << 20)

/* A subscriber that reads nothing is waited for so long, or for stuck_timeout if that is longer. */
#define STUCK_MS 2000

/* The interval between checks for room in the queues. */
#define CHECK_MS 2

#define LOG_INTERVAL_MS 10000

struct Portions {
	Peer     *peer;
	Cluster  *cluster;
	bool      is_wanted;   /* the peer has paused */
	int64_t   catch_up_ms; /* when it first did so for this backlog */
	VmqTimer *timer;
};

static unsigned
count_senders(const Cluster *cluster)
{
	unsigned n = 0;

	FOR_EACH_PEER (peer, cluster)
		n += peer_get_accepted(peer) != NULL;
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
send_portion(Portions *portions, FramePortion portion)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();

	portions->is_wanted = false;
	frame_put_portion(frame, portion);
	link_send(peer_get_accepted(portions->peer), frame);
}

static void
check_room(void *peer)
{
	Portions      *portions = ((Peer *) peer)->portions;
	const Cluster *cluster = portions->cluster;
	VmqRoom        room = vmq_clients_get_room(MAX(cluster->stuck_timeout_ms, STUCK_MS));

	if (!portions->is_wanted)
		return;
	if (cluster->catch_up_timeout_ms == 0) {
		send_portion(portions, (FramePortion){0});
	} else if (room.messages > 0) {
		send_portion(portions, share_of(cluster, room));
	} else if (vmq_now_ms() - portions->catch_up_ms < cluster->catch_up_timeout_ms) {
		vmq_timer_set(portions->timer, CHECK_MS);
	} else {
		vmq_counter_add(cluster->counters.catch_up_timeouts, 1);
		vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
		                 "peer %s: its messages have waited for subscribers here for %u ms "
		                 "(catch_up_timeout). The rest comes at once, and may overflow the "
		                 "queues of slow ones; raise limits.max_queued_messages or "
		                 "max_queued_bytes",
		                 portions->peer->name, cluster->catch_up_timeout_ms);
		send_portion(portions, (FramePortion){0});
	}
}

void
portions_take_pause(Portions *portions, bool is_first)
{
	if (portions->is_wanted)
		return;
	if (is_first)
		portions->catch_up_ms = vmq_now_ms();
	portions->is_wanted = true;
	/* The last portion is in the queues then. */
	taking_begin(portions->cluster, portions->peer->key, check_room);
}

void
portions_reset(Portions *portions)
{
	portions->is_wanted = false;
}

Portions *
portions_new(Peer *peer)
{
	Portions *portions = g_new(Portions, 1);

	*portions = (Portions){peer, peer->cluster, .timer = vmq_timer_new(check_room, peer)};
	return portions;
}

void
portions_free(Portions *portions)
{
	vmq_timer_free(portions->timer);
	g_free(portions);
}
