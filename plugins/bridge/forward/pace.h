/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pace.h - holds packets back for a service that limits bytes and subscription requests per second
 *
 * No packet overtakes another, so the rest of the bridge only sees a slow line.
 *
 * Pure: the caller passes the time.
 * Threads: control.
 */
#pragma once

#include "forward/relay.h"

/* What a service allows in a second is sent in this time, as the network can bunch packets. */
#define PACE_WINDOW_MS 1200
#define PACE_SLOTS     24

typedef struct {
	size_t n_bytes, n_messages, n_requests;
} PaceLoad;

/* Begins as zeros. It outlasts connections, as the limits are those of the session. */
typedef struct {
	PaceLoad slots[PACE_SLOTS];
	int64_t  newest; /* the time of the last call, in slots */
	bool     is_holding;
} Pace;

/*
 * For the gate, which has a Pace of its own: a message that waits there holds up no PINGREQ, and keeps
 * its distance from the last one of its topic. pace_add() counts one that pace_has_room() for.
 */
bool pace_has_room(Pace *pace, const BrokerTerms *terms, size_t n_bytes, int64_t now_ms);
void pace_add(Pace *pace, size_t n_bytes);

/* Whether packets are held back after the gate, too. */
bool pace_applies(const BrokerTerms *terms);

/* Returns the beginning of `packets`, which are whole, that is to be sent now. */
VmqBytes pace_admit(Pace *pace, const BrokerTerms *terms, VmqBytes packets, int64_t now_ms);

/* The same for what the relay has for a side. Counts and logs the beginning of each wait. */
VmqBytes pace_admit_to(Pace *pace, const Relay *relay, SideName side, int64_t now_ms);

/*
 * The connection is about to be closed. Leaves of the held packets those that end something in the session,
 * to be sent at once. UNSUBSCRIBE comes last, as the service may close the connection for its rate.
 */
void pace_keep_endings(Buf *packets);
