/* SPDX-License-Identifier: Apache-2.0 */
/*
 * gate.h - when the messages of one direction are sent
 *
 * Messages pass in their order. The first one waits while the broker that gets them has no room, while
 * its rate is used up, around a trial (refusals.h), and while it could overtake a retained message of its
 * topic that has QoS 2. The gate knows which messages are on their way:
 * those with QoS 1 and 2 until they are acknowledged, and retained ones with QoS 0 until a later PINGREQ
 * is answered. It keeps nothing when the connections end, since the brokers send these again.
 *
 * If the broker takes one retained message per topic and second, a fast topic would hold up all others
 * until the queue overflows. So a message that is replaced here, or repeats the last one, goes without its
 * flag (but see SPACING_STALE_MS). Any other was published after the last one was sent, so these waits do
 * not add up.
 *
 * Pure: it writes into the relay, and the caller passes the time.
 * Threads: control.
 */
#pragma once

#include "forward/refusals.h"

typedef struct Gate Gate;

/*
 * The broker has taken a message that has a `key`. `is_retained`: with the retain flag. For this broker,
 * whose store tells the rest, it is also called if the message was dropped or refused.
 */
typedef void (*GateTakenFunc)(void *data, SideName from, const char *key, Digest payload,
                              bool is_retained);

/* Whether this broker still retains the payload. Only asked if the other one needs spacing.h. */
typedef bool (*GateCurrentFunc)(void *data, const Message *message);

Gate *gate_new(Relay *relay, SideName from, GateTakenFunc on_taken, GateCurrentFunc is_current,
               void *data);
void  gate_free(Gate *gate); /* accepts NULL */

/* Sends the message or keeps a copy. The gate chooses the packet identifier of an own message. */
void gate_put(Gate *gate, const Message *message, int64_t now_ms);

/* PUBACK, PUBREC or PUBCOMP of the broker that gets messages, or PUBREL. Returns as relay_receive(). */
const char *gate_answer(Gate *gate, const MqttPacket *packet, int64_t now_ms);

/* The broker that gets messages has sent one with this key, which it may have retained. */
void gate_note_change(Gate *gate, VmqBytes key);

/*
 * A dead letter from that time is resent. The first one of a run makes the gate try again what it gives up
 * without a trial; all others of the run are older than that moment.
 */
void gate_reconsider(Gate *gate, int64_t letter_ms, int64_t now_ms);

/* While it is paused nothing is sent. */
void gate_pause(Gate *gate, bool is_paused);

/* Sends what may be sent now. Call it after packets have come, and while messages wait. */
void gate_pump(Gate *gate, int64_t now_ms);

/* About once a second. Returns NULL, or why the connections must be closed. */
const char *gate_check(Gate *gate, int64_t now_ms);

/* The connections have ended. Returns whether a message may be the reason. */
bool gate_end(Gate *gate, Blame blame, int64_t now_ms);

size_t gate_get_waiting_bytes(const Gate *gate);
bool   gate_is_answered(const Gate *gate); /* the broker has answered all that was sent */
bool   gate_awaits_pubrel(const Gate *gate);

/*
 * The full disk of this broker has refused a message. That one and all later ones with QoS 1 or 2 stay
 * unanswered, so that the next connection brings them again in their order. Those with QoS 0 pass.
 * With clean sessions nothing can wait: all pass, and the refused ones are dropped.
 */
bool gate_awaits_room(const Gate *gate);
