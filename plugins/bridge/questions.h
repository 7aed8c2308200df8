/* SPDX-License-Identifier: Apache-2.0 */
/*
 * questions.h - asks the other broker for the retained messages that it has not listed
 *
 * Brokers leave out what does not fit into their queue, so a list does not show what was cleared. The
 * bridge subscribes to the missing topics themselves, some in each *round*, and unsubscribes again. A
 * round that brings no message has overflowed no queue, however small: its topics are absent. What
 * remains open in another round is asked again. A refusal, silence or a closed connection prove nothing.
 *
 * With MQTT 5 these subscriptions have QoS 0, so a broker queues nothing for them while the line is broken.
 * They are noted first, and the next connection removes them. A broker may send a live message once more
 * for them. So messages of these topics with QoS 0 are held until its queue is empty, and left out if an
 * equal one has passed.
 *
 * Threads: control.
 */
#pragma once

#include "mirror.h"
#include "probe.h"
#include "subscriptions.h"

typedef struct Questions Questions;

/* All of these must live as long. `gate` has the messages of the other broker. */
Questions *questions_new(Relay *relay, Gate *gate, const Subscriptions *remote, Notes *notes,
                         Mirror *mirror);
void       questions_free(Questions *questions);

void questions_begin(Questions *questions, bool has_session, int64_t now_ms);

/* The connection has ended, by the broker if `is_closed`. Returns whether a question may be the reason. */
bool questions_end(Questions *questions, bool is_closed);

/* Asks for all topics of the other broker that have this key. */
void questions_add(Questions *questions, const char *key);

/* Each message of the other broker. False: it is an answer that this broker needs not, or it is held. */
bool questions_pass(Questions *questions, const Message *message, int64_t now_ms);

void questions_answer(Questions *questions, const MqttPacket *packet); /* SUBACK or UNSUBACK */

/* Does what can be done now. `is_line_free`: the other broker has answered all messages. */
void questions_step(Questions *questions, bool is_line_free, int64_t now_ms);

bool questions_are_over(const Questions *questions);
bool questions_hold_messages(const Questions *questions); /* so questions_step() has work */

/* Nothing else should be sent, so that it is clear what ends a connection. */
bool questions_need_line(const Questions *questions);

/* Whether the other broker has shown on this connection that it has no message with this key. */
bool questions_is_absent(const Questions *questions, const char *key);
