/* SPDX-License-Identifier: Apache-2.0 */
/* tentative_list.h - the messages that wait for the decision on a filter; see tentative.h */
#pragma once

#include "session/session_priv.h"

typedef struct {
	Delivery    delivery;
	const char *plugin; /* whose hook has sent or published it */
} HeldMessage;

struct Tentative {
	const char *plugin;   /* of the last call */
	GArray     *messages; /* of HeldMessage */
	uint64_t    n_bytes;  /* that the journal will need for them */
	GHashTable *changes;  /* filter -> FilterChange of tentative.c */
};

void tentative_hold(Session *session, Delivery delivery); /* with HOLD_TENTATIVE; takes it over */

/* The same for a message that a hook has published, and that the router has matched to the session. */
void tentative_hold_published(Session *session, VmqMsg *msg, const VmqGrant *grant,
                              bool is_written);

uint64_t tentative_count_messages(const Session *session); /* in the list */
