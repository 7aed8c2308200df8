/* SPDX-License-Identifier: Apache-2.0 */
/*
 * probe.h - finds out whether a broker has sent its queue
 *
 * It sends as long as it has room. So its queue is empty if up to a PINGRESP it has sent nothing, or
 * less than it has shown to have room for. QoS 0 takes no room, and may never pause; so a caller that
 * waits for retained messages voids the results while they come.
 *
 * Pure: it writes into the relay, and the caller passes the time.
 * Threads: control.
 */
#pragma once

#include "forward/gate.h"

#define POLL_MS 25

/* After this time, the queue of the other broker counts as long. On a full line it is never empty. */
#define QUEUE_MS 10000

/* MQTT does not say when all retained messages are listed. They are when no new one comes for so long. */
#define QUIET_MS 2000

/* All 0 on a new connection. */
typedef struct {
	uint64_t ping; /* 0: none is on its way */
	unsigned
		n_open; /* messages that were not acknowledged at the PINGREQ, or came before its answer */
	unsigned most; /* of these: the broker had room for all, as no answer passed the PINGREQ */
	unsigned n_results, n_empty;
	int64_t  next_ms;
	bool     has_grown; /* one of `n_open` has come after the PINGREQ */
	bool     has_qos_2; /* such a message has come with MQTT 3 */
} Probe;

void probe_restart(Probe *probe);

/* Each message of `side`, also one that is not forwarded: it has taken room there all the same. */
void probe_count(Probe *probe, const Relay *relay, SideName side, const Message *message);

void probe_void(Probe *probe); /* sets the results to 0 */
bool probe_is_on_its_way(const Probe *probe, const Relay *relay, SideName side);

/* At least one PINGREQ has gone there and back since the results were last set to 0. */
bool probe_has_results(const Probe *probe);

/* Call it until it is true. `gate` has the messages that come from `side`. */
bool probe_is_empty(Probe *probe, Relay *relay, SideName side, const Gate *gate, int64_t now_ms);
