/* SPDX-License-Identifier: Apache-2.0 */
/*
 * push.h - sends a peer the retained messages that it lacks, whenever its outbox has nothing to send
 *
 * The peer tells the checksums of 256 parts. A message that is under way makes its part differ, too. So
 * this node asks for the checksums of the slices of these parts, and sends only the slices that differ in
 * each answer.
 */
#pragma once

#include "relay/common/profile.h"

typedef struct Push Push;

Push *push_new(Peer *peer);
void  push_free(Push *push);

/* A SLICES frame has come: the peer's question over a link that it has dialled, or its answer. */
void push_answer_slices(const Cluster *cluster, Link *link, VmqBytes parts);
void push_take_slices(Push *push, VmqBytes sums);

/*
 * `sums` is a RETAINED_SUMS frame of the peer: only what differs is sent. NULL
 * sends all. Ignored while a push is under way, as the peer sends its checksums again later.
 */
void push_start(Push *push, const Frame *sums);
void push_continue(Push *push); /* the link may have room */
void push_reset(Push *push);    /* it has ended */
bool push_is_running(const Push *push);

/* The last time whose retained messages and tombstones the peer is known to have, or VMQ_NEVER_CONFIRMED. */
int64_t push_get_confirmed_ms(const Push *push);

/* Whether the peer has all retained messages of this draining journal, once its spool is empty. */
bool push_is_final(const Push *push);
