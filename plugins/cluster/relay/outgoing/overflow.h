/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overflow.h - decides when the spool for a member of the map goes on in a queue on disk
 *
 * What that queue cannot take stays in the spool's memory, within the limits of that. `timer` is set when the
 * spool may have more to send. Threads: control.
 */
#pragma once

#include "relay/common/profile.h"
#include "relay/outgoing/spool.h"

/* Adds the message to the spool, as spool_add() does. False: it has to stay in memory. */
bool overflow_take(const Peer *peer, Spool *spool, VmqMsg *msg, const VmqGrant *grant,
                   VmqTimer *timer);
bool overflow_has_room(const Peer *peer, const Spool *spool);
void overflow_restore(const Peer *peer, Spool *spool, VmqTimer *timer); /* in on_started */
