/* SPDX-License-Identifier: Apache-2.0 */
/*
 * proof.h - whether the session at the other broker is the one that the bridge had before
 *
 * Only then does a missing retained message mean that it was cleared. Session Present does not tell:
 * an earlier CONNECT whose answer is unknown may have begun a new session. So each CONNECT is noted
 * before it is sent, and after one without an answer the session is in doubt. Then it is the old one if
 * it has a subscription, as the bridge makes none before a loss is noted. That shows in two ways:
 *
 *	A message comes before the bridge has subscribed.
 *	MQTT 5: UNSUBACK says that the *mark* existed, a subscription to a topic that nobody uses.
 *
 * Threads: control.
 */
#pragma once

#include "retained/notes.h"
#include "setup/subscriptions.h"

typedef struct Proof Proof;

/* All of these must live as long. `remote` are the subscriptions there. */
Proof *proof_new(const RemoteSettings *settings, Relay *relay, const Subscriptions *remote,
                 Notes *notes);
void   proof_free(Proof *proof);

/* On an open line, CONNECT waits at least so long. */
unsigned proof_get_delay_ms(const RemoteSettings *settings);

/* The line is open. False: CONNECT has to wait, so ask again. True: the caller sends it now. */
bool proof_may_connect(Proof *proof, int64_t now_ms);

/* CONNACK has come. `is_new`: it has begun a session. */
void proof_answered(Proof *proof, bool is_new);

/* The connection is used. */
void proof_begin(Proof *proof, bool has_session);

/* The connection has ended, by the broker if `is_closed`. Returns whether the mark may be the reason. */
bool proof_end(Proof *proof, bool is_closed);

bool proof_is_in_doubt(const Proof *proof);
bool proof_is_waiting(const Proof *proof, int64_t now_ms); /* for an answer about the mark */

/* The session is the old one, or its loss is noted. */
void proof_settle(Proof *proof);

/* A retained message has come, so the session needs a mark. Not before a loss is safely noted. */
void proof_mark(Proof *proof, int64_t now_ms);

void proof_answer(Proof *proof, const MqttPacket *packet, int64_t now_ms); /* SUBACK or UNSUBACK */
