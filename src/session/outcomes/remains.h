/* SPDX-License-Identifier: Apache-2.0 */
/*
 * remains.h - reports the messages of segments that a queue has dropped without reading them
 *
 * Such a segment goes to the *remains* of its session, in the same unit of the journal. That is an errand, which
 * reads it, and reports each message. Its name is "$remains/RANDOM/KIND/WHY/MOUNT/CLIENT": the number of the
 * VmqOutcomeKind, two texts that are escaped as in a URL, and the name of the session.
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

void remains_start(void); /* after errands_start() */

/* Fills in the receiver. For the queue of a shared subscription that is the group. */
void outcome_set_receiver(VmqOutcome *outcome, const SessionOwner *owner);

/* Takes over `loss->unread`. */
void remains_inherit(const SessionOwner *owner, const QueueLoss *loss);

/* Takes over the segments of a session that has come from another node, and ends here. */
void remains_inherit_stored(const SessionOwner *owner, const ImageSession *stored, const char *why);

/* A message has left the queue of remains, in whatever way. If `msg` is NULL, `n_unread` have. */
void remains_report(const Session *remains, VmqMsg *msg, uint64_t n_unread);
