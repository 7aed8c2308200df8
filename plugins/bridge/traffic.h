/* SPDX-License-Identifier: Apache-2.0 */
/*
 * traffic.h - all that a bridge sends and receives after both brokers have accepted it
 *
 * It has no sockets. What is to be sent is in the buffers of its relay.
 *
 * Threads: control.
 */
#pragma once

#include "common/settings.h"
#include "forward/pace.h"
#include "letters.h"
#include "retained/notes.h"
#include "retained/overflow.h"
#include "retained/sync.h"
#include "setup/duplicates.h"

typedef struct {
	VmqHost              *host;
	const RemoteSettings *settings;
	Relay                *relay;
	Gate                 *gates[N_SIDES]; /* by the side that messages come from */
	Subscriptions        *subscriptions[N_SIDES];
	Sync                 *sync;
	Notes                *notes;
	Letters              *letters;
	Overflow              overflow;
	Duplicates            duplicates;
	GHashTable           *overtaken; /* keys that went out while older messages waited there */
	int64_t               retry_ms;  /* for messages that wait there behind a closed queue */
	/* the session there has the filters of these settings */
	bool                  has_subscribed;
} Traffic;

/* `settings` and `relay` must live as long. */
Traffic *traffic_new(VmqHost *host, const RemoteSettings *settings, Relay *relay);
void     traffic_free(Traffic *traffic); /* accepts NULL */

/* Directly behind CONNECT, so that this broker queues messages even if the other one is never reached. */
void traffic_subscribe_here(Traffic *traffic, int64_t now_ms);

/* Ends the subscriptions that the session here has from earlier settings. */
void traffic_unsubscribe_here(const Traffic *traffic);

/* Whether all SUBACKs of this broker are among these packets, where queued messages may come first. */
bool traffic_finds_subacks(const Traffic *traffic, VmqBytes unread);

/* The time between two tests of the connections. */
int64_t traffic_get_ping_ms(const Traffic *traffic);

/* The relay has the terms of both brokers. */
void traffic_begin(Traffic *traffic, int64_t now_ms);

/* Publishes "1" at the state topic, if there is one. `retain` is that of the will, which replaces it. */
void traffic_announce(Traffic *traffic, bool retain, int64_t now_ms);

/* Any packet but CONNACK and DISCONNECT. Returns NULL, or why the connections must be closed. */
const char *traffic_receive(Traffic *traffic, SideName from, const MqttPacket *packet,
                            int64_t now_ms);

/* The same for a PUBLISH that has been read already. */
void traffic_take(Traffic *traffic, SideName from, Message message, int64_t now_ms);

/* Sends what may be sent now. Returns the time after which it wants to be called again, or -1. */
int traffic_pump(Traffic *traffic, int64_t now_ms);

/* About once a second. Returns as traffic_receive(). */
const char *traffic_check(Traffic *traffic, int64_t now_ms);

/* The connection to `side` has ended, and so does the other one. Returns whether there is a suspect. */
bool traffic_end(Traffic *traffic, SideName side, Blame blame, int64_t now_ms);
