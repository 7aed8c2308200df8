/* SPDX-License-Identifier: Apache-2.0 */
/*
 * twins.h - forwards one of the copies that the other broker sends of a message for overlapping filters
 *
 * Two messages are *twins* if one directly follows the other, and they have the same topic but different labels
 * (overlaps.h). A real repetition brings the same labels again. A different payload rules twins out, and an equal one
 * proves nothing.
 *
 * A copy is skipped only after its twin has arrived, because the labels alone do not promise one: for a session that it
 * has restored, mosquitto 2.0 queues a single copy with a single identifier. A copy whose twin may have a higher QoS
 * is held until the next message, or for one round trip.
 *
 * Pure: it writes into the relay.
 * Threads: control.
 */
#pragma once

#include "setup/subscriptions.h"

/* Further copies of a message are forwarded. */
#define MAX_TWINS 8

typedef void (*TwinPassFunc)(void *data, const Message *message);

/* The owner sets the first four members, and leaves the others 0. */
typedef struct {
	Relay               *relay;
	const Subscriptions *remote;
	TwinPassFunc         pass;
	void                *data;

	/* Of the last message and its earlier twins: */
	Digest   topic, payload;
	uint32_t labels[MAX_TWINS];
	unsigned n_labels;
	uint8_t  qos;  /* the highest */
	Message *held; /* or NULL */
	uint64_t ping; /* behind `held`; 0: none was sent */
} Twins;

/* Passes, holds or skips a message of the other broker. One that `may_be_listed` has no twin. */
void twins_put(Twins *twins, const Message *message, bool may_be_listed);

/* Call it after packets have come. */
void twins_pump(Twins *twins);

/* The connection has ended. */
void twins_end(Twins *twins);
