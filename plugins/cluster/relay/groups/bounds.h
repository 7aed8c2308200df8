/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bounds.h - carries the bounds of keyed groups between this node and a peer (include/internal/bounds.h)
 *
 * A bound waits until the spool has sent the jobs before it. It is in no journal, and each new link begins with all
 * bounds.
 */
#pragma once

#include "relay/common/profile.h"

#include <internal/bounds.h>

/* Sends the peer its bound if that is news. `former` is the state before this one, or NULL. */
void bounds_tell(Peer *peer, const VmqGroupBounds *state, const VmqGroupBounds *former);

void bounds_flush(Peer *peer);   /* The spool may have sent more. */
void bounds_restart(Peer *peer); /* The peer was sent all groups, and forgets their bounds. */

void bounds_take(const Peer *peer, const Frame *frame);
void bounds_forget(const Peer *peer); /* all that the peer has told */

/* Returns NULL if the peer gets its usual credit for the group. */
VmqNodeBound *bounds_find_credit(const Peer *peer, const char *group);
