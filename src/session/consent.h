/* SPDX-License-Identifier: Apache-2.0 */
/*
 * consent.h - what the rights service has said about the subscriptions that a session had already
 *
 * A subscription is granted when it is made. A *round* asks about all of them again, in the order of their
 * filters: those that it has not reached are *doubted*, and those that the service denies are *withdrawn*
 * until a later round, recheck or SUBSCRIBE grants them. rights.h says what follows from that.
 *
 * Owner:   the session, while its client is connected. With all fields 0, everything is granted.
 */
#pragma once

#include <vibemq/types.h>

typedef struct {
	bool        is_in_round;
	bool        doubts_will;
	char       *reached;   /* the last filter of the round that is settled; NULL: none */
	GHashTable *withdrawn; /* of filters; NULL: none ever was */
} Consent;

void consent_free(Consent *consent); /* accepts NULL, like the questions below */

void consent_begin_round(Consent *consent);

/* Returns whether that is a change. */
bool consent_set_withdrawn(Consent *consent, const char *filter, bool is_withdrawn);

bool consent_is_doubted(const Consent *consent, const char *filter);
bool consent_is_withdrawn(const Consent *consent, const char *filter);

bool consent_is_narrow(const Consent *consent); /* whether any is withdrawn */

/* Whether is_granted() accepts one of the `filters` that match the topic. Only shared ones are searched one by one. */
typedef bool (*ConsentFunc)(void *data, const char *filter);
bool consent_covers(GTree *filters, VmqBytes topic, ConsentFunc is_granted, void *data);
