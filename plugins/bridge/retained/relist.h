/* SPDX-License-Identifier: Apache-2.0 */
/*
 * relist.h - whether the other broker has to list its retained messages again, with QoS 0
 *
 * Brokers put a list with QoS 1 into the client's queue, and leave out what does not fit. Questions
 * (questions.h) only find topics that are known here. QoS 0 takes no room in that queue, so a list that
 * may have overflowed is followed by a second one: see subscriptions_list_all().
 *
 * MQTT 3 cannot restore the QoS without a third list, which keeps the queue full, and so drops live
 * messages, until the second one is read. So there it is only done if a topic can be missing: the session
 * is new, or the queue of an outage was long enough to have overflowed, too.
 *
 * The second list passes what is queued there. So what it brings is *deferred* until it is over, and left
 * out if another retained message of its topic has come or gone by then.
 *
 * Pure.
 * Threads: control.
 * Memory:  an entry for each topic, during the second list, and up to MAX_DEFERRED_MIB.
 */
#pragma once

#include "setup/subscriptions.h"

/* Beyond this, messages are forwarded at once, and may come twice. */
#define MAX_DEFERRED_MIB 16

typedef enum {
	RELIST_NONE,      /* no second list is asked for */
	RELIST_DEFERRING, /* it is coming */
	RELIST_FORWARDED, /* it is over, and this broker is taking what was deferred */
} RelistState;

/* All 0 at first. */
typedef struct {
	RelistState state;
	unsigned n_queued;   /* messages with QoS 1 or 2 before a first list, since one was whole */
	unsigned n_beside;   /* the same during the first list of this connection */
	unsigned n_listed;   /* those of them that are retained */
	bool     has_lost;   /* a session was lost since a list was whole */
	GHashTable *entries; /* key -> Entry, unless RELIST_NONE */
	GHashTable *deferred; /* key -> Message, while RELIST_DEFERRING */
	size_t      deferred_bytes;
} Relist;

void relist_lose_session(Relist *relist);

/* A message of the other broker, before the first list or during it. */
void relist_count(Relist *relist, const Message *message, bool is_listing);

bool relist_is_needed(const Relist *relist, const BrokerTerms *terms);
void relist_begin(Relist *relist);

typedef enum {
	RELISTED_LIVE,  /* it is none of the list */
	RELISTED_FIRST, /* it is what the other broker has for this topic */
	RELISTED_COPY,  /* the third list, or that of another filter, repeats it */
} Relisted;

/* A retained message comes after relist_begin(). `lists` are those of its topic. */
Relisted relist_take(Relist *relist, const Message *message, const BrokerTerms *terms, Lists lists);

/* All but the first are to be forwarded now. */
typedef enum { DEFERRAL_KEPT, DEFERRAL_NEEDLESS, DEFERRAL_NO_ROOM } Deferral;

/* For a listed message that this broker needs. */
Deferral relist_defer(Relist *relist, const Message *message);

void relist_replace(Relist *relist, const char *key); /* a message is forwarded, either way */

/* Ends RELIST_DEFERRING. The caller then owns the messages, which are as in Relist. */
GHashTable *relist_take_deferred(Relist *relist);

/* The lists are over, or else the connection. */
void relist_end(Relist *relist, bool is_whole);
