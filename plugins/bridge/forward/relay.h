/* SPDX-License-Identifier: Apache-2.0 */
/*
 * relay.h - what a bridge sends to each of two brokers when the other one has sent something
 *
 * A bridge is a client of both. It forwards a message with the packet identifier that it came with,
 * and acknowledges it when the other broker has acknowledged it. The other packets of QoS 1 and 2 are
 * forwarded in the same way. So all that must not be lost is in the sessions of the two brokers, and a
 * bridge that is interrupted at any time goes on with what they send again.
 *
 * If one broker has lost the session, it uses identifiers that the other may still know as those of
 * earlier QoS 2 messages. It would take the new messages for repetitions. So such an identifier is
 * released (PUBREL) before its first use, and the message is held until that is acknowledged. Later
 * messages with QoS 2 are held behind it [MQTT-4.6.0-6].
 *
 * A PUBREC that answers no message needs a PUBREL, too [MQTT-4.3.3-4]. But if the sender is about to repeat
 * that message, an early PUBREL would double it. So the bridge first pings the sender, whose repetitions
 * come before the answer, and releases only an identifier that the sender does not use.
 *
 * Pure: bytes, but no sockets and no time.
 * Threads: control.
 */
#pragma once

#include "forward/echoes.h"
#include "common/message.h"
#include "common/topics.h"

#include "base/buf.h"
#include "mqtt/packet.h"

#include <vibemq/metrics.h>

/* In these two, 0 is no limit. */
typedef struct {
	uint32_t payload_size, expiry_s;
	bool     is_spaced; /* one per topic and second */
} RetainedLimits;

typedef struct {
	uint32_t text; /* bytes of the Content Type, and of the Response Topic */
	uint32_t correlation;
	uint32_t user; /* of all names and values together */
	uint32_t expiry_s;
} PropertyLimits;

/* What CONNACK and the options have told, with the defaults of MQTT where they have not. */
typedef struct {
	uint8_t  protocol, max_qos;
	bool     has_session; /* the broker had kept it */
	bool     may_retain;
	bool     echoes;         /* it sends the bridge its own messages */
	bool     has_ids;        /* its messages tell which subscriptions they come for */
	bool     lists_retained; /* every subscription gets all retained messages that match */
	uint16_t receive_maximum, keep_alive_s;
	uint32_t max_packet_size;
	uint32_t max_payload_size, max_topic_size, max_topic_levels; /* 0: no limit */
	uint32_t max_rate; /* messages per second; 0: no limit */
	uint32_t max_subscriptions; /* 0: no limit */
	uint32_t max_byte_rate;     /* per second; 0: no limit */
	uint32_t max_request_rate;  /* the same for SUBSCRIBE and UNSUBSCRIBE together */

	uint32_t       max_inflight_bytes; /* a larger message goes alone; 0: no limit */
	RetainedLimits retained;
	PropertyLimits properties;
} BrokerTerms;

/* How a message is changed for a broker that refuses it as it is. */
typedef enum { FORM_NO_QOS_2 = 1, FORM_NO_RETAIN = 2, FORM_DROPPED = 4 } FormFlags;

typedef struct {
	Buf         out; /* to be sent to this broker; the caller does, and clears it */
	BrokerTerms terms;
	bool was_lost; /* there was a CONNACK without a session since the last relay_begin() */
	bool        is_new;     /* its session began while this Relay existed */
	bool        has_strays; /* some of `ids` may wait for that PUBREL */
	VmqCounter  n_messages; /* that it has accepted, or was sent with QoS 0 */
	uint64_t    n_sent;     /* the same for this bridge alone */
	uint64_t    n_pings, n_pongs; /* of this connection */
	unsigned    n_open;           /* its messages that have no PUBACK or PUBCOMP yet */
	bool        is_open[UINT16_MAX + 1]; /* the same, by their packet identifiers */
	GQueue      held;             /* PUBLISH packets, see above */
	uint8_t     ids[UINT16_MAX + 1]; /* flags of each packet identifier that it gets */
} RelaySide;

typedef struct {
	const char      *name; /* for the log */
	const GPtrArray *topics;
	RelaySide        sides[N_SIDES];
	VmqCounter       n_dropped;
	uint64_t         n_own_drops; /* the same for this bridge alone */
	VmqCounter       n_undeferred; /* see MAX_DEFERRED_MIB; the owner sets it */
	VmqCounter       n_adapted, n_delayed; /* for the limits of a service; likewise */
	char            *problem; /* the last drop or refusal, or NULL; the caller may take it */
	Echoes          *echoes;  /* NULL: the other broker sends none */
	GByteArray      *topic;   /* only used during a call */
	Buf              properties;   /* likewise */
	const char      *client_id;    /* at the other broker, for tags; the owner sets it */
	bool             is_disk_full; /* at this broker; the owner sets it */
	bool             has_closed_queues; /* likewise, see vmq_closed_exist() */
	bool             is_clean;     /* no broker sends a message again; likewise */

	/* The owner may set these. Without them, there are no dead letters. See letters.h. */
	bool (*keep_letter)(void *letters, const Message *message, const char *why);
	void       *letters;
	const char *letter_topic;
	bool        owes_answer; /* A letter was not kept, so its message has to come again. */
} Relay;

/* `name` and `topics` must live as long. `sent` has a counter for each side. */
Relay *relay_new(const char *name, const GPtrArray *topics, const VmqCounter sent[N_SIDES],
                 VmqCounter dropped);
void   relay_free(Relay *relay);

/* Another node has run the bridge, so what is known here of sessions and identifiers is old. */
void relay_forget(Relay *relay);

/* A broker has sent its CONNACK. */
void relay_set_terms(Relay *relay, SideName side, const BrokerTerms *terms);

/* The session at the other broker may be a new one, whatever it says. After relay_begin(). */
void relay_doubt(Relay *relay);

/* Both are connected now. */
void relay_begin(Relay *relay);

/*
 * A packet from one of the brokers: PUBLISH, one of its acknowledgements, or PINGRESP. Returns NULL, or
 * why the connections must be closed: then the brokers keep the message for a later attempt.
 */
const char *relay_receive(Relay *relay, SideName from, const MqttPacket *packet);

/* Whether a message with this identifier has not been sent yet, as the identifier is being released. */
bool relay_is_releasing(const Relay *relay, SideName to, uint16_t packet_id);

/* In place of relay_receive(), for a PUBREC that answers no message of this connection. */
void relay_receive_stray(Relay *relay, SideName from, uint16_t packet_id);

/* Each PUBLISH of a broker, whatever becomes of it: see `n_open`. */
void relay_open(Relay *relay, SideName from, const Message *message);

/* Whether the message has a name at the other broker, which is then in `topic`, and is no echo. */
bool relay_wants(Relay *relay, SideName from, const Message *message);

/* relay_forward() shortens a longer expiry to this; 0: it shortens none. */
uint32_t relay_get_max_expiry_s(const BrokerTerms *terms, bool is_retained);

/* Whether relay_forward() would drop this message of this broker. */
bool relay_is_too_large(Relay *relay, const Message *message);

/*
 * Sends a message that relay_wants(), or one of the bridge, in a form of FormFlags. False: it is beyond
 * the terms of the broker, and was given up.
 */
bool relay_forward(Relay *relay, SideName from, const Message *message, unsigned form);

/* These answer a message without sending it. relay_drop() answers with a failure, counts and logs it. */
void relay_skip(Relay *relay, SideName from, const Message *message);
void relay_drop(Relay *relay, SideName from, const Message *message, const char *why);

/* Makes a dead letter of a message that this broker has queued with QoS 1 or 2, and drops any other. */
void relay_give_up(Relay *relay, SideName from, const Message *message, const char *why);

/* Whether that would make a dead letter. */
bool relay_would_keep(const Relay *relay, SideName from, const Message *message);

/* For a message that relay_wants() not: skips it if nobody expects it, and else gives it up. */
void relay_decline(Relay *relay, SideName from, const Message *message);

/* Counts and logs that a message was changed for a limit of the other broker. */
void relay_count_adapted(Relay *relay, const Message *message, const char *how);

/* A broker has accepted a message with QoS 1 or 2. relay_receive() does not count that. */
void relay_count_sent(RelaySide *to);

/* A broker has answered a message with this failure. relay_receive() does not count that. */
void relay_count_refusal(Relay *relay, SideName by, VmqReason reason, const char *topic);

/*
 * Sends PINGREQ, and returns its number. When relay_has_passed() that, the broker has read everything
 * that was sent before.
 */
uint64_t relay_ping(Relay *relay, SideName to);
bool     relay_has_passed(const Relay *relay, SideName side, uint64_t ping);

/* "this broker" or "the other broker" */
const char *relay_side_name(SideName side);
