/* SPDX-License-Identifier: Apache-2.0 */
/*
 * accepted.h - the links that a peer has dialled
 *
 * Only the oldest one is read. Over all of them the peer is told what this node wants.
 */
#pragma once

#include "relay/common/profile.h"

typedef struct Accepted Accepted;

/* on_oldest: another link is the oldest now, or none. on_removed comes last when one has ended. */
Accepted *accepted_new(Peer *peer, PeerFunc on_oldest, PeerFunc on_removed);
void      accepted_free(Accepted *accepted);

void accepted_add(Accepted *accepted, Link *link); /* owns it */
void accepted_remove(Accepted *accepted, Link *link);
void accepted_close(Accepted *accepted, Link *link, const char *why); /* the same, and logs it */
void accepted_close_refused(Accepted *accepted); /* those that protection.h would refuse now */

unsigned accepted_count(const Accepted *accepted);
Link    *accepted_get(const Accepted *accepted, unsigned i);
Link    *peer_get_accepted(const Peer *peer); /* the oldest; NULL: none */

/* A process that stands in for the peer has a link to this node. */
bool peer_is_stand_in(const Peer *peer);

/* Sends checksums of the retained messages here, so that the peer sends those that differ. */
void accepted_send_sums(Accepted *accepted);
void accepted_send_sums_over(Accepted *accepted, Link *link);

/*
 * Tells the peer whether clients here have subscribed to `filter`, after interest_update(). `is_lazy`: see
 * link_send_lazily().
 */
void accepted_send_interest_change(Accepted *accepted, const char *filter, bool is_lazy);
