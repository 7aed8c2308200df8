/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sync.h - makes the retained messages of both brokers agree, once on each connection
 *
 * Queues do not suffice for that: they leave out QoS 0, they overflow, and a broker may lose its
 * retained messages. What is queued is older than what is retained, so it has to come first:
 *
 *	1. The other broker sends what it has queued, and may prove that it has kept the session (proof.h).
 *	   If that takes long, the bridge subscribes meanwhile, as its filters may be new, and does steps 3
 *	   and 4 early for the topics that only go out.
 *	2. The bridge subscribes again, and so that broker lists its retained messages. Those that differ
 *	   are forwarded, unless this broker has changed them since (mirror.h). A list that may have
 *	   overflowed is followed by a second one (relist.h).
 *	3. The store of this broker is scanned. The other broker is asked for what it has not listed
 *	   (questions.h), and this broker sends what it has queued.
 *	4. Retained messages that the other broker may lack are sent, and those that one broker has
 *	   cleared are cleared at the other one.
 *	5. What an interrupted comparison has sent is sent again if it may have been cleared there since. That
 *	   comes last, so that step 4 gets further on each connection.
 *
 * If questions have timed out, or this broker has dropped messages, steps 3 to 5 are repeated later.
 * Afterwards, only messages that cross on the line can make the brokers differ (crossings.h).
 *
 * Threads: control.
 */
#pragma once

#include "common/settings.h"
#include "forward/gate.h"
#include "setup/subscriptions.h"

#include <vibemq/broker.h>

/* How often to look whether notes are safe. */
#define NOTES_POLL_MS 5

typedef struct Sync Sync;

/* `gates` has one for each side that messages come from. `remote` are the subscriptions there. */
Sync *sync_new(VmqHost *host, const RemoteSettings *settings, Relay *relay,
               Gate *const gates[N_SIDES], Subscriptions *remote);
void  sync_free(Sync *sync); /* accepts NULL */

/* As proof_may_connect() and proof_answered(). */
bool sync_may_connect(Sync *sync, int64_t now_ms);
void sync_answered(Sync *sync, bool is_new);

/* Returns whether the session is known to be the old one. */
bool sync_begin(Sync *sync, bool has_session, int64_t now_ms);

void sync_withdraw(Sync *sync); /* as questions_withdraw() */

/* The connection has ended, by the broker if `is_closed`. Returns whether this may be the reason. */
bool sync_end(Sync *sync, bool is_closed);
void sync_forget(Sync *sync); /* another node runs the bridge, so what is known here gets old */

/* Takes what `old` knows of retained messages. Both have the same brokers and topics, and are ended. */
void sync_inherit(Sync *sync, Sync *old);

/* Every message of a broker, also an echo, or one of a topic that the bridge does not have. */
void sync_count(Sync *sync, SideName from, const Message *message);

/* Then each that is wanted. It sets the stamp. False: it is not to be forwarded. */
bool sync_pass(Sync *sync, SideName from, Message *message, int64_t now_ms);

void sync_answer(Sync *sync, const MqttPacket *packet,
                 int64_t now_ms); /* SUBACK or UNSUBACK there */

/* As GateTakenFunc. */
void sync_taken(Sync *sync, SideName from, const char *key, Digest payload, bool is_retained);

/* From step 3 on. False: a comparison is under way. */
bool sync_repeat(Sync *sync, int64_t now_ms);

/* Does what can be done now. Returns the time after which it wants to be called again, or -1. */
int sync_step(Sync *sync, int64_t now_ms);

bool sync_needs_line(const Sync *sync);     /* no message may go to the other broker now */
bool sync_has_subscribed(const Sync *sync); /* step 1 is over */
bool sync_is_listing(const Sync *sync);     /* a retained message may be part of a list */
bool sync_is_done(const Sync *sync);
