/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outbox.h - the messages for a peer: its sink, its spool, and what the journal notes of it
 *
 * To the router a peer is a sink like any other: each message is sent to it once, however many of
 * its clients have subscribed to it. A backlog leaves in portions (portions.h), and all
 * acknowledged messages within a window (flow.h).
 *
 * Messages wait in the spool, and the link holds one batch of them, so other frames wait for no more than
 * that. Only a full spool spills onto the link. Messages for a connected VibeMQ node wait on the link.
 */
#pragma once

#include "relay/common/profile.h"
#include "relay/outgoing/spool.h"

/* The journal has the peer under this name, followed by its key. */
#define PEER_SINK_PREFIX "cluster/node/"

/* Messages, also repeated retained ones, are written until this much waits in the link. */
#define OUTBOX_BATCH_BYTES ((size_t) 256 << 10)

typedef struct Outbox Outbox;

/* The last message that has come from the peer, and the process that has sent it. */
typedef struct {
	uint64_t process, number;
} PeerPosition;

typedef enum {
	KEEPING_NOTHING, /* it has no sink: it is gone, or has not been met */
	KEEPING_MESSAGES,
	KEEPING_IN_DOUBT, /* it has refused connections since its last link */
} Keeping;

/* The broker has chosen the peer for a message to the group of this grant. */
typedef void (*OutboxGroupFunc)(Peer *peer, const VmqMsg *msg, const VmqGrant *grant);

/* It borrows `received` for its notes. `on_sent` follows each attempt to send from the spool. */
Outbox *outbox_new(Peer *peer, const PeerPosition *received, OutboxGroupFunc to_group,
                   PeerFunc on_sent);
void    outbox_free(Outbox *outbox);

/* Opens or closes the sink if necessary. A new one gets every retained message. */
void    outbox_set_keeping(Outbox *outbox, Keeping next);
Keeping outbox_get_keeping(const Outbox *outbox);
bool    outbox_is_kept(const Outbox *outbox); /* the journal of this node has the sink */

bool    peer_has_sink(const Peer *peer);
VmqAddr peer_get_sink(const Peer *peer);
Spool  *peer_get_spool(const Peer *peer);

/* The note has the peer's kind, the processes that this node has talked to, and `received`. */
void         outbox_write_note(const Outbox *outbox, bool is_optional);
PeerPosition outbox_read_note(Outbox *outbox, VmqBytes bytes);

/* The sink wants all messages only because its filters may be old. That ends before the spool is full. */
void outbox_set_guessing(Outbox *outbox, bool is_guessing);

/* For the messages on disk: in on_started; and when the peer has gone, which counts them as lost. */
void outbox_restore_overflow(Outbox *outbox);
void outbox_drop_overflow(Outbox *outbox);

/* A peer whose journal is full gets no sessions, and discards messages. */
void outbox_set_full(Outbox *outbox, bool is_full);
bool peer_is_full(const Peer *peer);

/*
 * While this node does not know the peer's interest, early.c passes all messages to it. That ends
 * when the peer `is_ready` at two calls in a row. The second function returns whether it has ended.
 */
void outbox_take_early(Outbox *outbox, VmqMsg *msg);
bool outbox_leave_early(Outbox *outbox, bool is_ready);
void outbox_end_early(Outbox *outbox);

void outbox_set_link(Outbox *outbox, Link *link); /* the dialled one is up; NULL: it has ended */

/* Once for each link: the peer has the messages up to `number`, and the others are sent again. */
void outbox_resume(Outbox *outbox, uint64_t number);
bool outbox_can_send(const Outbox *outbox); /* from then on */

uint64_t outbox_get_process(const Outbox *outbox); /* that gets the messages; 0: a VibeMQ node */

/* Sends now, or when the link allows it. `grant` is that of spool_add(). */
void outbox_send(Outbox *outbox, VmqMsg *msg, const VmqGrant *grant);
void outbox_send_spool(Outbox *outbox); /* until the link has enough */
void outbox_on_drained(Outbox *outbox);
bool outbox_repeat(Outbox *outbox, const VmqMsg *retained); /* now; false: it is too large */

/* For how long messages have waited while the peer has acknowledged none. 0: none waits. */
int64_t outbox_get_stall_ms(const Outbox *outbox);

/* Whether messages for sessions that have left come faster than their new node takes them. */
bool outboxes_lag_passing(const Cluster *cluster);

void outbox_take_ack(Outbox *outbox, const Link *accepted, const Frame *ack);
bool outbox_take_portion(Outbox *outbox, FramePortion portion); /* false: none was asked for */

/* The Publish for a message, without a number. Both point into it. */
void outbox_describe(const Cluster *cluster, const VmqMsg *msg, FramePublish *publish,
                     Trailer *trailer);
