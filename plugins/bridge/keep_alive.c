/* SPDX-License-Identifier: Apache-2.0 */
/* keep_alive.c - pings both brokers, and notices when the other one gives no sign of life */
#include "keep_alive.h"

#include <vibemq/loop.h>

void
keep_alive_begin(KeepAlive *keep_alive)
{
	*keep_alive = (KeepAlive){.ping_ms = vmq_now_ms()};
	keep_alive_note_packet(keep_alive);
}

void
keep_alive_note_packet(KeepAlive *keep_alive)
{
	keep_alive->progress.alive_ms = vmq_now_ms();
}

const char *
keep_alive_check(KeepAlive *keep_alive, const VmqStream *stream, Traffic *traffic)
{
	vmq_stream_update_progress(stream, &keep_alive->progress, true);
	if (vmq_now_ms() - keep_alive->ping_ms < traffic_get_ping_ms(traffic))
		return NULL;
	if (keep_alive->progress.alive_ms < keep_alive->ping_ms)
		return keep_alive->progress.moved_ms > keep_alive->ping_ms
		               ? "a packet is slower than limits.min_transfer_rate"
		               : "it does not answer";
	keep_alive->ping_ms = vmq_now_ms();
	for (SideName side = 0; side < N_SIDES; side++)
		relay_ping(traffic->relay, side);
	return NULL;
}
