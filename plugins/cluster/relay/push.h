/* SPDX-License-Identifier: Apache-2.0 */
/* push.h - sends a peer the retained messages that it lacks, whenever its outbox has nothing to send */
#pragma once

#include "relay/profile.h"

typedef struct Push Push;

Push *push_new(Peer *peer);
void  push_free(Push *push);

/*
 * `sums` is a RETAINED_SUMS frame of the peer: only those parts are sent whose checksums differ. NULL
 * sends all. Ignored while a push is under way, as the peer sends its checksums again later.
 */
void push_start(Push *push, const Frame *sums);
void push_continue(Push *push); /* the link may have room */
void push_reset(Push *push);    /* it has ended */
bool push_is_running(const Push *push);

/* Whether the peer has all retained messages of this draining journal, once its spool is empty. */
bool push_is_final(const Push *push);
