/* SPDX-License-Identifier: Apache-2.0 */
/*
 * questions.h - asks the other broker for the retained messages that it has not listed
 *
 * Brokers leave out what does not fit into their queue, so a list does not show what was cleared. The
 * bridge subscribes to the missing topics themselves, some in each *round*, and unsubscribes again. A
 * round that brings no message has overflowed no queue, however small: its topics are absent. What
 * remains open in another round is asked again. A refusal, silence or a closed connection prove nothing.
 *
 * The bridge asks in the same way for messages that may have crossed (crossings.h).
 *
 * These subscriptions are noted first, and the next connection removes them. A broker may send a live
 * message once more for them. If it has Subscription Identifiers, such a copy is left out, and shows a
 * subscription whose note is lost. Then they have QoS 0, so nothing is queued for them.
 *
 * Threads: control.
 */
#pragma once

#include "forward/probe.h"
#include "retained/crossings.h"
#include "setup/subscriptions.h"

typedef struct Questions Questions;

/* All of these must live as long. `gate` has the messages of the other broker. */
Questions *questions_new(Relay *relay, const Gate *gate, Subscriptions *remote, Notes *notes,
                         Mirror *mirror, Crossings *crossings);
void       questions_free(Questions *questions);

void questions_begin(Questions *questions, bool has_session, int64_t now_ms);

/* The connection has ended, by the broker if `is_closed`. Returns whether a question may be the reason. */
bool questions_end(Questions *questions, bool is_closed);

/* The bridge is about to end the connection, and may never make another one. */
void questions_withdraw(Questions *questions);

/* Asks for all topics of the other broker that have this key. */
void questions_add(Questions *questions, const char *key);

void questions_count(Questions *questions, const Message *message); /* see probe_count() */

/* Each message of the other broker that is wanted. False: it is an answer that this broker needs not, or a copy. */
bool questions_pass(Questions *questions, const Message *message);

void questions_answer(Questions *questions, const MqttPacket *packet); /* SUBACK or UNSUBACK */

/* Does what can be done now. `is_line_free`: the other broker has answered all messages. */
void questions_step(Questions *questions, bool is_line_free, int64_t now_ms);

bool questions_are_over(const Questions *questions);

/* Whether they were given up as time ran out. questions_reset() forgets that, and all that is proven. */
bool questions_have_timed_out(const Questions *questions);
void questions_reset(Questions *questions);

/* Nothing else should be sent, so that it is clear what ends a connection. */
bool questions_need_line(const Questions *questions);

/* Whether the other broker has shown on this connection that it has no message with this key. */
bool questions_is_absent(const Questions *questions, const char *key);
