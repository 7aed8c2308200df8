/* SPDX-License-Identifier: Apache-2.0 */
/*
 * portions.h - a peer's backlog of messages comes no faster than subscribers read it
 *
 * After an outage, the messages of many seconds would arrive at once, and overflow the queue of a
 * subscriber that keeps up with their publishers. So the outbox pauses, and the receiver asks for one
 * portion after the other, while all queues have room (PROTOCOL.md, 7.5).
 *
 * The messages wait in the sender's spool, not in the link, so claims, copies and commands pass them.
 * Newer messages wait behind them: that is why the receiver slows a backlog down for catch_up_timeout
 * at most. A sender that stops, or would have to drop messages, does not pause.
 */
#pragma once

#include "relay/common/profile.h"

typedef struct Portions Portions;

Portions *portions_new(Peer *peer);
void      portions_free(Portions *portions);

void portions_take_pause(Portions *portions, bool is_first); /* over the oldest accepted link */
void portions_reset(Portions *portions);                     /* that link has ended */
