/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mirror.h - what a bridge knows of the retained messages at the other broker
 *
 * For each topic it remembers the payload on which both brokers last agreed. After an outage that tells
 * which of them has changed or cleared the message. If both have, the other broker wins. What is
 * needed after a restart, or at another node, it keeps in notes (notes.h).
 *
 * A message from there may wait in the bridge, or be dropped, so the one here can be older than the agreed one.
 * That is not sent back, unless a client has changed it here or the other broker has lost the session.
 *
 * A list shows the other broker as it was when it got the SUBSCRIBE, and may arrive after changes from here
 * have been taken, even on the next connection. So until the lists are over, the mirror also remembers the
 * *former* payloads of the topics that are changed here.
 *
 * A `key` is a topic as this broker names it. The Digest 0 stands for no message.
 *
 * Threads: control.
 * Memory:  an entry for each retained message that has passed, while the process runs.
 */
#pragma once

#include "forward/relay.h"
#include "retained/notes.h"

typedef struct Mirror Mirror;

Mirror *mirror_new(Notes *notes);    /* which must live as long */
void    mirror_free(Mirror *mirror); /* accepts NULL */

/*
 * A new connection. `is_resumed`: what the other broker has taken on the last one is still there, so
 * that a comparison which was interrupted need not start again. `terms` are those of the other broker.
 */
void mirror_begin(Mirror *mirror, bool is_resumed, const BrokerTerms *terms);
void mirror_lose_session(Mirror *mirror); /* before a message has come on this connection */
void mirror_end(Mirror *mirror);

/* A broker has sent what it had queued. A list that has come among those messages has shown nothing. */
void mirror_end_queue_there(Mirror *mirror);
void mirror_end_queue_here(Mirror *mirror);

/* A retained message with a key is forwarded to the other broker, or from it. */
void mirror_sent(Mirror *mirror, const Message *message);
void mirror_received(Mirror *mirror, const Message *message);

/* The broker that got it has taken it. */
void mirror_taken_there(Mirror *mirror, const char *key, Digest payload, bool is_retained);
void mirror_taken_here(Mirror *mirror, const char *key);

/* Whether the session at the other broker is older than the mirror. */
bool mirror_has_earlier_session(const Mirror *mirror);

/* This stored message has come from there, perhaps before the mirror began, and is listed until it is cleared. */
void mirror_adopt(Mirror *mirror, const char *key, const VmqMsg *msg);

/* A list is asked for. `is_released`: no PUBREL is missing for what the other broker has taken. */
void mirror_begin_list(Mirror *mirror, bool is_released);
void mirror_end_lists(Mirror *mirror); /* they were read to their end */

/* While a list is put off: forgets the former payloads that it cannot show any more. */
void mirror_trim(Mirror *mirror, bool is_released);

/*
 * A message of a topic that goes both ways comes before the list is asked for. True: it can be left from the
 * list of an earlier connection, and this broker has changed it since. Each list has left at most one
 * for each of the `n_filters` that match.
 */
bool mirror_is_left_over(Mirror *mirror, const Message *message, unsigned n_filters);

typedef enum {
	LISTED_NEW,      /* it is to be forwarded */
	LISTED_SAME,     /* this broker has it */
	LISTED_OUTDATED, /* this broker has changed it since */
} Listed;

/*
 * The other broker sends a message while it answers the subscriptions with its retained messages.
 * `goes_out`: the topic is forwarded both ways. `n_lists` have it. *is_first: it has not listed this topic
 * before.
 */
Listed mirror_listed(Mirror *mirror, const Message *message, bool goes_out, unsigned n_lists,
                     bool *is_first);

/* Whether the topic was in use here before the last list was asked for. Unlike new ones, these run out. */
bool mirror_knows(const Mirror *mirror, const char *key);

/* It is about to list this topic once more. */
void mirror_unlist(Mirror *mirror, const char *key);

typedef enum {
	THERE_PRESENT, /* or there is nothing to send */
	THERE_EARLIER, /* it was taken before an outage, and may have been replaced or cleared since */
	THERE_MISSING, /* perhaps */
} Presence;

/* Whether the other broker has `here`, the stored message or NULL. */
Presence mirror_compare(const Mirror *mirror, const char *key, const VmqMsg *here);

/* All that may be missing is sent. The traces (notes.h) go, each as soon as its topic is confirmed. */
void mirror_end_comparison(Mirror *mirror);

typedef enum {
	CROSSING_NONE,
	CROSSING_UNDECIDED, /* a message from there is still on its way into the store */
	CROSSING_POSSIBLE,  /* `here` came from there, and is not the one that was sent last */
} Crossing;

/* For a topic that was sent on this connection. See crossings.h. */
Crossing mirror_check_crossing(const Mirror *mirror, const char *key, const VmqMsg *here);

/* Whether a message came from there in this session, and was not listed on this connection. */
bool mirror_is_unlisted(const Mirror *mirror, const char *key);

/* The same, and it is still the one that is here. */
bool mirror_is_cleared_there(const Mirror *mirror, const char *key, const VmqMsg *here);

/* Whether the bridge may have sent a message before the mirror began, which the other broker need not list. */
bool mirror_may_hide_own(const Mirror *mirror, const char *key);

/* This broker has a retained message with this key, as a scan has found. */
void mirror_found_here(Mirror *mirror, const char *key);

/* Adds copies of the keys that may be missing or cleared there, though no scan found them. */
void mirror_list_doubts(const Mirror *mirror, GPtrArray *keys);
