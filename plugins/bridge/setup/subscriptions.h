/* SPDX-License-Identifier: Apache-2.0 */
/*
 * subscriptions.h - the subscriptions of a bridge at one broker
 *
 * Each filter has a SUBSCRIBE of its own: services limit their number in a packet, and a refusal then
 * concerns one filter only. A broker refuses with SUBACK, by closing the connection, or with silence.
 * In the last two cases the filter is tried with QoS 1. What is refused is asked for again, ever less
 * often. A SUBACK counts however late it is.
 *
 * A covered filter (overlaps.h) is asked for only while the other broker refuses its cover, or lowers its QoS.
 *
 * Pure: it writes into the relay, and the caller passes the time.
 * Threads: control.
 */
#pragma once

#include "forward/relay.h"

/* The filters in one packet for a service. */
#define SERVICE_FILTERS 8u

typedef struct Subscriptions Subscriptions;

/* Subscription Identifiers at the other broker, if it has them. It keeps them in the session. */
typedef enum { FOR_FILTER = 1, FOR_QUESTION = 2 } Purpose;

/* The purposes for which the other broker has sent a message, as bits; 0: it does not tell. */
unsigned subscriptions_read_purposes(const Message *message);

Subscriptions *subscriptions_new(Relay *relay, SideName side);
void           subscriptions_free(Subscriptions *subscriptions); /* accepts NULL */

/* All filters are to be asked for, but those that would cost the connection before their time. */
void subscriptions_renew(Subscriptions *subscriptions, int64_t now_ms);

/* The same, but until the next subscriptions_renew() a broker with MQTT 5 lists no retained messages. */
void subscriptions_renew_without_list(Subscriptions *subscriptions, int64_t now_ms);

/* The time of all refused filters has come. */
void subscriptions_retry_now(Subscriptions *subscriptions);

/*
 * Sends what is due. A filter that has failed is only sent if `is_line_free`, and alone, so that the
 * end of the connection can be blamed on it.
 */
void subscriptions_pump(Subscriptions *subscriptions, bool is_line_free, int64_t now_ms);

/*
 * Has the retained messages of all granted filters listed with QoS 0. One SUBSCRIBE lowers the QoS and
 * restores it [MQTT-3.8.4-4], so no break of the line leaves it lowered. False: nothing was sent.
 */
bool subscriptions_list_all(Subscriptions *subscriptions, int64_t now_ms);

/* Each filter that matches a topic has it in its list. */
typedef struct {
	unsigned n_first, n_second; /* the second lists are those of subscriptions_list_all() */
	unsigned n_unanswered;      /* of the second ones */
} Lists;

Lists subscriptions_count_lists(const Subscriptions *subscriptions, VmqBytes topic);

void subscriptions_answer(Subscriptions *subscriptions, const MqttSuback *suback, int64_t now_ms);

/* The connection has ended, by the broker if `is_closed`. Returns whether a filter may be the reason. */
bool subscriptions_end(Subscriptions *subscriptions, bool is_closed, int64_t now_ms);

bool     subscriptions_are_none(const Subscriptions *subscriptions);
bool     subscriptions_are_busy(const Subscriptions *subscriptions); /* due, or not answered */
unsigned subscriptions_count_refused(const Subscriptions *subscriptions);
unsigned subscriptions_count(const Subscriptions *subscriptions);
char   **subscriptions_list(const Subscriptions *subscriptions); /* the filters, for g_strfreev() */

/* The QoS with which this filter was asked for; -1: it is none of them. */
int subscriptions_find_qos(const Subscriptions *subscriptions, const char *text);

/* The highest QoS of the filters that match this topic. */
uint8_t subscriptions_match_qos(const Subscriptions *subscriptions, const char *topic);

/*
 * Packets for further subscriptions at the other broker, whose answers the caller handles. It chooses a
 * small `number` for each, which subscriptions_read_extra() finds in the packet identifier of the answer.
 */
void     subscriptions_add_extra(const Subscriptions *subscriptions, unsigned number,
                                 const char *filter, uint8_t qos, Purpose purpose);
void     subscriptions_remove_extra(const Subscriptions *subscriptions, unsigned number,
                                    const char *const *filters, unsigned n_filters);
unsigned subscriptions_read_extra(const Subscriptions *subscriptions, uint16_t packet_id);

/*
 * Before a question: subscribes to the filters again, with identifiers if the other broker has them. Until
 * then only those that overlap have one, as a broker may fail on them. This uses the numbers from `number` on.
 */
void subscriptions_identify(Subscriptions *subscriptions, unsigned number);

/* See overlaps_read_label(). */
uint32_t subscriptions_read_label(const Subscriptions *subscriptions, const Message *message,
                                  bool *may_be_outdone);

/* It grows with each SUBACK that grants a filter. */
unsigned subscriptions_count_grants(const Subscriptions *subscriptions);

/* Adds the filters that are covered now. The array must not free them. */
void subscriptions_list_covered(const Subscriptions *subscriptions, GPtrArray *filters);

/* Whether a subscription to `other` would bring messages of a filter that is refused. */
bool subscriptions_may_need(const Subscriptions *subscriptions, const char *other);

/* Sends UNSUBSCRIBE for these strings. Nobody reads the answers. */
void subscriptions_remove(const Subscriptions *subscriptions, const GPtrArray *filters);
