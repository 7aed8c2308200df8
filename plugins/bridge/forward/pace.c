/* SPDX-License-Identifier: Apache-2.0 */
/* pace.c - holds packets back for a service that limits bytes and subscription requests per second */
#include "forward/pace.h"

#include <vibemq/log.h>

bool
pace_applies(const BrokerTerms *terms)
{
	return terms->max_request_rate != 0;
}

static void
add(PaceLoad *sum, PaceLoad load)
{
	sum->n_bytes += load.n_bytes;
	sum->n_messages += load.n_messages;
	sum->n_requests += load.n_requests;
}

/* Forgets what has left the window, and returns the rest. */
static PaceLoad
advance(Pace *pace, int64_t now_ms)
{
	int64_t  slot = now_ms / (PACE_WINDOW_MS / PACE_SLOTS);
	PaceLoad sum = {0};

	pace->newest = MAX(pace->newest, slot - PACE_SLOTS);
	while (pace->newest < slot)
		pace->slots[++pace->newest % PACE_SLOTS] = (PaceLoad){0};
	for (unsigned i = 0; i < PACE_SLOTS; i++)
		add(&sum, pace->slots[i]);
	return sum;
}

/* The bridge has encoded the packet itself, so it is valid. */
static PaceLoad
weigh(const uint8_t *packet)
{
	MqttType type = packet[0] >> 4;
	size_t   n_digits = 0, length = 0;

	do {
		length |= (size_t) (packet[1 + n_digits] & 0x7F) << 7 * n_digits;
	} while (packet[++n_digits] & 0x80);
	return (PaceLoad){.n_bytes = 1 + n_digits + length,
	                  .n_messages = type == MQTT_PUBLISH,
	                  .n_requests = type == MQTT_SUBSCRIBE || type == MQTT_UNSUBSCRIBE};
}

static bool
fits(size_t used, size_t more, uint32_t limit)
{
	return limit == 0 || used == 0 || used + more <= limit;
}

bool
pace_has_room(Pace *pace, const BrokerTerms *terms, size_t n_bytes, int64_t now_ms)
{
	return terms->max_byte_rate == 0 ||
	       fits(advance(pace, now_ms).n_bytes, n_bytes, terms->max_byte_rate);
}

void
pace_add(Pace *pace, size_t n_bytes)
{
	pace->slots[pace->newest % PACE_SLOTS].n_bytes += n_bytes;
}

/* The gate keeps the rates of messages and bytes, but those that have waited here would leave at once. */
VmqBytes
pace_admit(Pace *pace, const BrokerTerms *terms, VmqBytes packets, int64_t now_ms)
{
	g_assert(packets.data != NULL || packets.size == 0);
	if (!pace_applies(terms) || packets.size == 0 || packets.data[0] >> 4 == MQTT_CONNECT)
		return packets;

	PaceLoad used = advance(pace, now_ms);
	size_t   size = 0;

	while (size < packets.size) {
		PaceLoad load = weigh(packets.data + size);

		if (!fits(used.n_bytes, load.n_bytes, terms->max_byte_rate) ||
		    !fits(used.n_messages, load.n_messages, terms->max_rate) ||
		    !fits(used.n_requests, load.n_requests, terms->max_request_rate))
			break;
		add(&used, load);
		add(&pace->slots[pace->newest % PACE_SLOTS], load);
		size += load.n_bytes;
	}
	g_assert(size <= packets.size);
	return (VmqBytes){packets.data, size};
}

VmqBytes
pace_admit_to(Pace *pace, const Relay *relay, SideName side, int64_t now_ms)
{
	const RelaySide *to = &relay->sides[side];
	VmqBytes         due = pace_admit(pace, &to->terms, buf_bytes(&to->out), now_ms);
	bool             was_holding = pace->is_holding;

	pace->is_holding = due.size < buf_size(&to->out);
	if (pace->is_holding && !was_holding) {
		vmq_counter_add(relay->n_delayed, 1);
		vmq_info_limited(
			600000, "bridge",
			"%s: packets wait, as the other broker limits bytes and requests per "
			"second (service)",
			relay->name);
	}
	return due;
}

static void
copy_type(Buf *to, VmqBytes packets, MqttType type)
{
	g_assert(packets.data != NULL || packets.size == 0);
	for (size_t at = 0, size; at < packets.size; at += size) {
		size = weigh(packets.data + at).n_bytes;
		if (packets.data[at] >> 4 == type)
			buf_append(to, packets.data + at, size);
	}
}

/* Services have no QoS 2. */
void
pace_keep_endings(Buf *packets)
{
	Buf endings = {0};

	copy_type(&endings, buf_bytes(packets), MQTT_PUBACK);
	copy_type(&endings, buf_bytes(packets), MQTT_UNSUBSCRIBE);
	buf_free(packets);
	*packets = endings;
}
