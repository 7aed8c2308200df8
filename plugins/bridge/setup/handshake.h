/* SPDX-License-Identifier: Apache-2.0 */
/*
 * handshake.h - CONNECT, CONNACK and DISCONNECT of a bridge
 *
 * Pure: the caller passes the time.
 * Threads: control.
 */
#pragma once

#include "common/settings.h"
#include "forward/refusals.h"

/* The client identifier of a bridge at this broker is this and its name. */
#define LOCAL_ID_PREFIX "bridge."

/*
 * With MQTT 3.1.1, loop protection needs the protocol level of bridges. Some brokers refuse it by
 * closing the connection, as a bad network does. So the plain level is only used if it has worked twice
 * while that of bridges has failed before and between.
 */
typedef enum {
	LEVEL_BRIDGE,
	LEVEL_PROBE, /* the plain level, only to see whether that is accepted */
	LEVEL_PLAIN,
} LevelKind;

typedef struct {
	LevelKind kind;
	unsigned  n_closes; /* with LEVEL_BRIDGE, since the last CONNACK */
	unsigned  n_proofs; /* probes that were accepted, in a row */
	bool      is_known; /* LEVEL_BRIDGE has worked */
	int64_t   plain_ms; /* when LEVEL_PLAIN was chosen */
} Level;

/* Before each attempt. */
void handshake_choose_level(Level *level, const RemoteSettings *settings, int64_t now_ms);

/* The connection was closed between CONNECT and CONNACK. */
void handshake_closed(Level *level, const RemoteSettings *settings);

/* CONNACK has come. True: the connection is not to be used, and another attempt follows soon. */
bool handshake_answered(Level *level, const RemoteSettings *settings, VmqReason reason,
                        int64_t now_ms);

/* How the will for the state topic is sent. Without a state topic both are 0. */
typedef struct {
	uint8_t qos;
	bool    retain;
} WillForm;

/* The most that the options allow. */
WillForm handshake_will(const RemoteSettings *settings);

/* Takes from the will what a CONNACK has refused. False: the reason is not about this will. */
bool handshake_adapt_will(WillForm *will, VmqReason reason);

/* What the log adds if no CONNACK has come. A bad network looks the same, so the will stays as it is. */
const char *handshake_advise_will(WillForm will);

/* `is_clean` ends the session. */
void handshake_connect_here(Buf *out, const char *name, bool is_clean);

/* `here` are the terms of this broker. */
void handshake_connect_there(Buf *out, const RemoteSettings *settings, const Level *level,
                             WillForm will, const BrokerTerms *here);

BrokerTerms handshake_terms_here(const MqttConnack *connack);
BrokerTerms handshake_terms_there(const MqttConnack *connack, const RemoteSettings *settings,
                                  const Level *level);

/* What the log adds if the answer to CONNECT seems to have this type, and cannot be decoded. */
const char *handshake_advise(MqttType type, uint8_t protocol);

/* What the reason in a DISCONNECT says about the packets before it. */
Blame handshake_blame(VmqReason reason);
