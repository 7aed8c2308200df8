/* SPDX-License-Identifier: Apache-2.0 */
/*
 * duplicates.h - forwards one of the copies that the other broker sends of a message for overlapping filters
 *
 * Two messages are *duplicates* if one directly follows the other, and they have the same topic but different labels
 * (overlaps.h). A real repetition brings the same labels again. A different payload rules duplicates out, and an equal one
 * proves nothing.
 *
 * A copy is skipped only after its duplicate has arrived, because the labels alone do not promise one: for a session that it
 * has restored, mosquitto 2.0 queues a single copy with a single identifier. A copy whose duplicate may have a higher QoS
 * is held until the next message, or for one round trip.
 *
 * Pure: it writes into the relay.
 * Threads: control.
 */
#pragma once

#include "setup/subscriptions.h"

/* Further copies of a message are forwarded. */
#define MAX_DUPLICATES 8

typedef void (*DuplicatesPassFunc)(void *data, const Message *message);

/* The owner sets the first four members, and leaves the others 0. */
typedef struct {
	Relay               *relay;
	const Subscriptions *remote;
	DuplicatesPassFunc   pass;
	void                *data;

	/* Of the last message and its earlier duplicates: */
	Digest   topic, payload;
	uint32_t labels[MAX_DUPLICATES];
	unsigned n_labels;
	uint8_t  qos;  /* the highest */
	Message *held; /* or NULL */
	uint64_t ping; /* behind `held`; 0: none was sent */
} Duplicates;

/* Passes, holds or skips a message of the other broker. One that `may_be_listed` has no duplicate. */
void duplicates_put(Duplicates *duplicates, const Message *message, bool may_be_listed);

/* Passes on a held message after its round trip. Call it after packets have come. */
void duplicates_pump(Duplicates *duplicates);

/* Forgets the last message, also a held one. Call it when the connection has ended. */
void duplicates_end(Duplicates *duplicates);
