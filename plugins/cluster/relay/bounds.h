/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bounds.h - carries the bounds of keyed groups between this node and a peer (include/internal/bounds.h)
 *
 * A bound is in no spool or journal, and each new link begins with all of them. A bound that has risen waits until the
 * spool has sent the jobs before it. Meanwhile later bounds replace each other.
 */
#pragma once

#include "link/frame.h"
#include "relay/profile.h"

#include <internal/bounds.h>

typedef struct Bounds Bounds;

Bounds *bounds_new(Peer *peer);
void    bounds_free(Bounds *bounds);

/* ---- sending ---- */

void bounds_update(Bounds *bounds, const VmqGroupBounds *state);
void bounds_restart(Bounds *bounds); /* The peer was sent all groups, and forgets their bounds. */
void peer_flush_bounds(Peer *peer);  /* The spool may have sent more. */

/* The peer has been sent a job, which counts against its credit there until the next bound. */
void bounds_note_sent(Bounds *bounds, const char *group);

/* ---- receiving ---- */

void bounds_take(Bounds *bounds, const Frame *frame);
void bounds_note_received(Bounds *bounds, const char *group); /* a job */
void bounds_forget(Bounds *bounds);                           /* all that the peer has told */

/* Returns false if the peer gets its usual credit for the group. */
bool bounds_get_credit(const Bounds *bounds, const char *group, VmqHeardBound *credit);
