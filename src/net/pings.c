/* SPDX-License-Identifier: Apache-2.0 */
/* pings.c - when a slowed client gets PINGRESP */
#include "net/pings.h"

#include "core/common/core.h"
#include "core/memory/memory.h"
#include "mqtt/reader.h"

#include <vibemq/loop.h>

/* How far the broker reads ahead. The last read may double that. */
#define AHEAD_BYTES (64 * 1024)

/* Some clients wait only three seconds for PINGRESP, whatever their keep alive is. */
#define LOOK_MS 1000

unsigned
pings_count_packets(const VmqStream *stream, MqttType type)
{
	Reader   in = reader_of(stream_get_kept(stream));
	unsigned n = 0;
	uint8_t  first_byte;
	uint32_t size;
	VmqBytes rest;

	while (reader_u8(&in, &first_byte) && reader_varint(&in, &size) &&
	       reader_take(&in, size, &rest))
		n += first_byte == type << 4 && (size == 0 || type != MQTT_PINGREQ);
	return n;
}

static void
plan_look(Pings *pings, uint16_t keep_alive_s)
{
	pings->look_ms = vmq_now_ms() + MIN(keep_alive_s * 500, LOOK_MS);
}

void
pings_begin(Pings *pings, uint16_t keep_alive_s)
{
	pings->unasked_ms = vmq_now_ms() + keep_alive_s * INT64_C(500);
	plan_look(pings, keep_alive_s);
}

unsigned
pings_look(Pings *pings, VmqStream *stream, uint16_t keep_alive_s, int64_t slowed_ms)
{
	if (keep_alive_s == 0 || slowed_ms < pings->look_ms)
		return 0;
	plan_look(pings, keep_alive_s);

	bool     has_all = stream_read_ahead(stream, memory_is_pressed() ? 0 : AHEAD_BYTES);
	unsigned n_new = pings_count_packets(stream, MQTT_PINGREQ);

	n_new -= MIN(n_new, pings->n_answered);
	pings->n_answered += n_new;
	if (n_new > 0)
		return n_new;
	return !has_all && vmq_now_ms() >= pings->unasked_ms && core_limits()->unasked_pingresp;
}
