/* SPDX-License-Identifier: Apache-2.0 */
/* probe.c - finds out whether a broker has sent its queue */
#include "forward/probe.h"

#define EMPTY_PROBES 2

/* In step with a sensor that publishes regularly, each probe would have the same result. */
#define PAUSE_MS        50
#define PAUSE_VARIES_MS 150

void
probe_restart(Probe *probe)
{
	*probe = (Probe){.most = probe->most, .has_qos_2 = probe->has_qos_2};
}

void
probe_count(Probe *probe, const Relay *relay, SideName side, const Message *message)
{
	/* With MQTT 3 the broker chooses the window, and vibemqd narrows it at the first QoS 2. */
	if (message->qos == 2 && !probe->has_qos_2 && relay->sides[side].terms.protocol < MQTT_V5)
		*probe = (Probe){.has_qos_2 = true};
	/* After PINGRESP it may have had room again, although both are read at once. */
	if (!relay_has_passed(relay, side, probe->ping) && message->qos > 0) {
		probe->n_open++;
		probe->has_grown = true;
	}
}

void
probe_void(Probe *probe)
{
	probe->n_results = probe->n_empty = 0;
}

bool
probe_is_on_its_way(const Probe *probe, const Relay *relay, SideName side)
{
	return probe->ping != 0 && !relay_has_passed(relay, side, probe->ping);
}

/* The first one may have been on its way already. */
bool
probe_has_results(const Probe *probe)
{
	return probe->n_results >= 2;
}

bool
probe_is_empty(Probe *probe, Relay *relay, SideName side, const Gate *gate, int64_t now_ms)
{
	if (probe->ping != 0 && relay_has_passed(relay, side, probe->ping)) {
		bool is_empty = probe->n_open == 0 ||
		                (probe->n_open < probe->most && gate_get_waiting_bytes(gate) == 0);

		probe->n_results++;
		probe->n_empty += is_empty;
		if (probe->has_grown || !probe->has_qos_2) /* or they are of the wider window */
			probe->most = MAX(probe->most, probe->n_open);
		probe->next_ms = now_ms + PAUSE_MS + (int64_t) (probe->ping * 61 % PAUSE_VARIES_MS);
		probe->ping = 0;
	}
	if (probe->n_empty >= EMPTY_PROBES)
		return true;
	if (probe->ping == 0 && now_ms >= probe->next_ms) {
		probe->ping = relay_ping(relay, side);
		probe->n_open = relay->sides[side].n_open;
		probe->has_grown = false;
	}
	return false;
}
