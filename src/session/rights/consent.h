/* SPDX-License-Identifier: Apache-2.0 */
/*
 * consent.h - what the rights service has said about the subscriptions that a session had already
 *
 * A subscription is granted when it is made. A *revalidation* asks about all of them again, in the order of their
 * filters, and those that it has not reached are *doubted*. A recheck asks about a single one.
 *
 * One refusal may be a bad moment of the service, so it only stops the delivery. Messages are denied when
 * a later refusal confirms it. rights.h says what follows from each state.
 *
 *	any -> GRANTED			a yes
 *	GRANTED -> CHALLENGED		a bare 404 outside a revalidation; a plugin adds the filter before it is granted
 *	these two -> SUSPENDED		a no; a bare 404 in a revalidation, or CONSENT_NOT_FOUND_MS after the first one
 *	all but GRANTED -> WITHDRAWN	a no CONSENT_CONFIRM_MS after the first one; or bare 404s for
 *					CONSENT_NOT_FOUND_MS, all of them while the service works
 *	WITHDRAWN -> SUSPENDED		a yes for another subscription, while the client could read none
 *	all but GRANTED -> CHALLENGED	the client disconnects
 *
 * Owner:   the session. With all fields 0, everything is granted. The caller passes the time.
 */
#pragma once

#include "journal/record.h"

#include <internal/rights_service.h>

#define CONSENT_CONFIRM_MS   RULING_CONFIRM_MS
#define CONSENT_NOT_FOUND_MS 30000

typedef enum {
	CONSENT_GRANTED,
	CONSENT_CHALLENGED, /* It was refused since its last yes, but that has no effect yet. */
	CONSENT_SUSPENDED,  /* The messages of the session wait. */
	CONSENT_WITHDRAWN,  /* Its messages are denied. */
	N_CONSENT_STATES
} ConsentState;

typedef struct {
	bool        is_revalidating;
	bool        revalidates_will;
	char       *reached;  /* the last filter of the revalidation that is settled; NULL: none */
	GHashTable *refusals; /* by filter, of all that are not granted; NULL: none ever was */
	unsigned    n[N_CONSENT_STATES]; /* of these */
} Consent;

void consent_free(Consent *consent); /* accepts NULL, like the questions below */

void consent_begin_revalidation(Consent *consent);

/* Takes an answer of the service, which is no failure. Returns the new state. */
ConsentState consent_note(Consent *consent, const char *filter, VmqRuling ruling, int64_t now_ms);

/* The service has never granted this filter. It counts as refused long ago, so the next refusal confirms that. */
void consent_note_unasked(Consent *consent, const char *filter, int64_t now_ms);

void consent_withdraw(Consent *consent, const char *filter); /* without a confirmation */
void consent_forget(Consent *consent, const char *filter);   /* accepts NULL */

/* No refusal keeps a later state than `most`. The next no confirms it again. */
void consent_lower_to(Consent *consent, ConsentState most);

/*
 * The client has left. Returns whether a refusal is remembered. The next connection can then confirm it at
 * once, so a device that connects only briefly still gets the messages of its other subscriptions.
 */
bool consent_detach(Consent *consent);

/*
 * A move carries a refusal in its RECORD_SUBSCRIBE, so that the next node can confirm it. The record has
 * the ages of the first no and of the first bare 404, which need no common clock. 0: there was none.
 */
void consent_write(const Consent *consent, const char *filter, Record *record, int64_t now_ms);
void consent_load(Consent *consent, const char *filter, const Record *record, int64_t now_ms);

bool         consent_is_doubted(const Consent *consent, const char *filter);
ConsentState consent_get(const Consent *consent, const char *filter);
bool         consent_has(const Consent *consent, ConsentState state); /* not for CONSENT_GRANTED */

/* Whether is_granted() accepts one of the `filters` that match the topic. Only shared ones are searched one by one. */
typedef bool (*ConsentFunc)(void *data, const char *filter);
bool consent_covers(GTree *filters, VmqBytes topic, ConsentFunc is_granted, void *data);
