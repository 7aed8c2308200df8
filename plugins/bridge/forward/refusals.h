/* SPDX-License-Identifier: Apache-2.0 */
/*
 * refusals.h - tells a message that a broker refuses by closing from a line that breaks
 *
 * Messages that were on their way when a connection ended are suspects. When a suspect comes again it
 * gets a trial: the broker has just answered a PINGREQ, and nothing else is on its way. A line does
 * not break at that very moment again and again. So after several failed trials the message is tried
 * without QoS 2 and without the retain flag, and dropped if no form is accepted.
 *
 * Each such verdict is a lesson. Similar messages get one trial only, and after more verdicts none for a
 * while: otherwise each of them would cost several connections, and the backlog would only grow.
 *
 * Pure: the caller passes the time.
 * Threads: control.
 */
#pragma once

#include "forward/relay.h"

/* What matters of a message. */
typedef struct {
	Digest   topic, payload;
	size_t   size;  /* of the payload */
	unsigned forms; /* FORM_NO_QOS_2 and FORM_NO_RETAIN, if they would change it */
} Traits;

typedef struct {
	unsigned form; /* FormFlags */
	bool     is_trial;
} Plan;

/* What the end of a connection says about the messages that were on their way. */
typedef enum {
	BLAME_NONE,   /* the bridge ended it, or the broker gave another reason */
	BLAME_CLOSED, /* the broker or the network closed it without a word */
	BLAME_QUOTA,  /* the broker said "Quota exceeded", which may pass, or mean "too large" */
	BLAME_NAMED,  /* the broker said that a packet is wrong */
} Blame;

typedef struct Refusals Refusals;

Refusals *refusals_new(void);
void      refusals_free(Refusals *refusals); /* accepts NULL */

Plan refusals_plan(const Refusals *refusals, const Traits *traits, int64_t now_ms);

/* The broker has taken the message. Returns the form if this is a verdict, else 0. */
unsigned refusals_accepted(Refusals *refusals, const Traits *traits, Plan plan, int64_t now_ms);

/* The message will not come again: it was dropped, or the broker has refused it with an answer. */
void refusals_forget(Refusals *refusals, const Traits *traits);

/*
 * The broker has refused the message with an answer, and has then closed the connection. mosquitto 2.0.11 does
 * that with max_queued_messages 0.
 */
void refusals_refused_and_closed(Refusals *refusals, const Traits *traits, int64_t now_ms);

/* The operator says that the cause is gone, so no message is given up without a new trial. */
void refusals_reconsider(Refusals *refusals);

/* The connection has ended before the broker answered. Returns whether that may be the reason. */
bool refusals_ended(Refusals *refusals, const Traits *traits, Plan plan, Blame blame,
                    int64_t now_ms);

/*
 * The broker has answered "Quota exceeded". The message is never dropped for that. It comes again alone,
 * so that those behind it are not repeated with it. Returns whether the next trial should be soon.
 */
bool refusals_deferred(Refusals *refusals, const Traits *traits, Plan plan, int64_t now_ms);

/* The same if a vibemq cannot ask its HTTP service now, which no other form of the message would change. */
bool refusals_postponed(Refusals *refusals, const Traits *traits, int64_t now_ms);

/*
 * The broker answers PINGREQ, but not this message. `is_overtaken`: it has taken a later one.
 * `may_lack_qos_2`: it had no way to say that it has no QoS 2.
 */
void refusals_ignored(Refusals *refusals, const Traits *traits, bool is_overtaken,
                      bool may_lack_qos_2, int64_t now_ms);

/* Forgets old suspects and lessons, as the broker may have changed. */
void refusals_age(Refusals *refusals, int64_t now_ms);
