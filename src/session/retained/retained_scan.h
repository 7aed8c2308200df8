/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retained_scan.h - finds the retained messages for the new subscriptions of a client
 *
 * Each new subscription gets a scan of the store of retained messages. The scans of a client run
 * one after the other and in parts: the session takes the next message when the client has room for
 * it, and a worker limits the steps of a turn. So a scan that waits for others holds no messages,
 * and one for "#" on a full store holds few.
 *
 * A scan finds the messages that were stored when the client subscribed. It leaves out messages
 * that have been replaced since then, as the client gets the newer ones directly. It also leaves
 * out messages whose publisher may no longer publish them.
 *
 * Owner:   one session.        Threads: the session's worker only.
 */
#pragma once

#include "core/message/message.h"

#include <vibemq/sink.h>

typedef struct RetainedScans RetainedScans;

/* `client_id` is borrowed. With No Local, messages that this client published are left out. */
RetainedScans *retained_scans_new(const char *client_id);
void           retained_scans_free(RetainedScans *scans); /* accepts NULL */

/* Adds a scan of the messages stored now, after the others. It replaces one for the same filter. */
void retained_scans_add(RetainedScans *scans, const char *filter, const VmqGrant *grant);
void retained_scans_remove(RetainedScans *scans, const char *filter); /* if there is one */

/* Lets `n` queued messages pass the scan for this filter, if there is one. */
void retained_scans_delay(RetainedScans *scans, const char *filter, uint64_t n);

/* Whether the next scan waits for such messages. */
bool retained_scans_are_delayed(const RetainedScans *scans);

/* No scan waits any more for the `n` messages that were at `place` of the queue and behind it. */
void retained_scans_note_gone(RetainedScans *scans, uint64_t place, uint64_t n);

void retained_scans_end_delay(RetainedScans *scans); /* of the next scan, which is delayed */

bool retained_scans_has(const RetainedScans *scans, const char *filter);

/*
 * How far a scan has come, for the journal. After a restart the scan has to begin anew, because the
 * store has another order in each process. It leaves out what the client has got before.
 */
typedef struct {
	uint64_t newest; /* the name of a message: later ones are delivered directly */
	bool is_moved; /* the scan began at another node, where names were others: `newest` is a stamp */

	/*
	 * For each process that has sent something the last topic: first `hash_key`, which says in
	 * which order that process found them, then the size of the topic with 16 bits, and the
	 * topic. Numbers are little endian.
	 */
	VmqBytes places;
} ScanProgress;

/* The scan for `filter` must exist. `places` is borrowed until the scan continues. */
ScanProgress retained_scans_progress(const RetainedScans *scans, const char *filter);

/* For a scan that was added just now. */
void retained_scans_set_progress(RetainedScans *scans, const char *filter,
                                 const ScanProgress *progress);

typedef enum {
	SCAN_FOUND,     /* retained_scans_peek() has a message to look at */
	SCAN_POSTPONED, /* the worker has no steps left in this turn */
	SCAN_DELAYED,   /* see retained_scans_delay() */
	SCAN_COMPLETE,  /* no scan is left */
} ScanResult;

/* Continues until a message is found. Scans that are complete are removed. */
ScanResult retained_scans_continue(RetainedScans *scans);

/*
 * The next message for the client, which is borrowed until the next call. NULL: there is none in
 * this turn; see the result of retained_scans_continue().
 */
VmqMsg *retained_scans_peek(RetainedScans *scans);

/* Moves past the message that was just peeked. Returns it, and the subscription that it is for. */
VmqMsg *retained_scans_take(RetainedScans *scans, const char **filter, VmqGrant *grant);

/*
 * Releases all messages, because the client has disconnected. The scan finds those that were not
 * sent again, if they are still stored.
 */
void retained_scans_pause(RetainedScans *scans);

/*
 * The client has connected again. Messages with QoS 0 that were published in between were not
 * queued for it, so the scans now also find those that were retained. They leave out what was published
 * while the client was connected.
 */
void retained_scans_resume(RetainedScans *scans);
