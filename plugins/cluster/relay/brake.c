/* SPDX-License-Identifier: Apache-2.0 */
/* brake.c - slows down those who publish most to a journal that is unreachable or drains */
#include "relay/brake.h"

/* So much may come at once, and again in every period. */
#define MEMORY_DIVISOR 32
#define LEAST_BYTES    (UINT64_C(4) << 20)
#define PERIOD_MS      4000

#define MESSAGE_BYTES 300 /* in memory, beside topic and payload */

struct Brake {
	const Peer  *peer;
	VmqThrottle *throttle;
	bool         is_linked;
	uint64_t     added, passed; /* bytes; the clock advances the second */
	int64_t      passed_ms;
};

static bool
is_on(const Brake *brake)
{
	return (!brake->is_linked || brake->peer->entry.is_draining) && peer_is_listed(brake->peer) &&
	       vmq_memory_get_limit() != 0;
}

static VmqBacklog
measure(void *data)
{
	Brake   *brake = data;
	uint64_t burst = MAX(vmq_memory_get_limit() / MEMORY_DIVISOR, LEAST_BYTES);
	uint64_t earned = burst / PERIOD_MS * (uint64_t) (vmq_now_ms() - brake->passed_ms);

	brake->passed = is_on(brake) ? MIN(brake->passed + earned, brake->added) : brake->added;
	brake->passed_ms = vmq_now_ms();
	return (VmqBacklog){
		.sent = brake->passed, .unsent = brake->added - brake->passed, .threshold = burst};
}

void
brake_count(Brake *brake, const VmqMsg *msg)
{
	if (G_LIKELY(!is_on(brake)) || vmq_msg_get_qos(msg) == 0)
		return;

	size_t size = MESSAGE_BYTES + vmq_msg_get_topic(msg).size + vmq_msg_get_payload(msg).size;

	brake->added += size;
	if (vmq_throttle_added(brake->throttle, vmq_msg_get_publisher(msg), size))
		vmq_info_limited(10000, "cluster",
		                 "publishers are throttled until the sessions of %s are reachable "
		                 "again: their messages wait in memory (limits.memory_limit)",
		                 brake->peer->name);
}

void
brake_set_linked(Brake *brake, bool is_linked)
{
	brake->is_linked = is_linked;
}

Brake *
brake_new(const Peer *peer)
{
	Brake *brake = g_new0(Brake, 1);

	brake->peer = peer;
	brake->throttle = vmq_throttle_new(measure, brake, 0);
	brake->passed_ms = vmq_now_ms();
	return brake;
}

void
brake_free(Brake *brake)
{
	vmq_throttle_free(brake->throttle);
	g_free(brake);
}
