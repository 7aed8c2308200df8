/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pings.h - when a slowed client gets PINGRESP
 *
 * The PINGREQ of a slowed client waits behind its messages, and a client that gets no answer gives the
 * connection up with all that is in it. So the broker reads ahead, and answers each PINGREQ that it finds.
 *
 * If the client has sent more than that, a PINGREQ may be out of sight, perhaps still in the client's own
 * socket. Then limits.unasked_pingresp decides whether it gets PINGRESP anyway.
 *
 * Owner: a PauseWatch.        Threads: its worker.
 */
#pragma once

#include "mqtt/packet.h"
#include "net/stream/stream.h"

typedef struct {
	int64_t  look_ms;    /* when the unread packets are searched next */
	int64_t  unasked_ms; /* from then on the client may get PINGRESP unasked */
	unsigned n_answered; /* unread PINGREQs that have got their answer; the owner counts down */
} Pings;

/* Counts the packets of a type without flags that were read, but are not processed yet. */
unsigned pings_count_packets(const VmqStream *stream, MqttType type);

/* The client is slowed from now on. */
void pings_begin(Pings *pings, uint16_t keep_alive_s);

/* Several times a second; it was last seen slowed at `slowed_ms`. Returns how many PINGRESPs to send. */
unsigned pings_look(Pings *pings, VmqStream *stream, uint16_t keep_alive_s, int64_t slowed_ms);
