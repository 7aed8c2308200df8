/* SPDX-License-Identifier: Apache-2.0 */
/* inbox.h - publishes the messages of a peer, and acknowledges them when the journal is safe */
#pragma once

#include "relay/outgoing/outbox.h"

typedef struct Inbox Inbox;

Inbox *inbox_new(Peer *peer);
void   inbox_free(Inbox *inbox);

const PeerPosition *inbox_get_position(const Inbox *inbox);
void                inbox_restore(Inbox *inbox, PeerPosition position);

void inbox_read_link(Inbox *inbox, Link *link); /* the oldest accepted one; NULL: none is left */
void inbox_receive(Inbox *inbox, Link *link, const Frame *frame); /* a Publish */

/* The peer has once sent all its retained messages. */
void inbox_note_pushed(Inbox *inbox);
bool inbox_was_pushed(const Inbox *inbox);

void inbox_send_ack(Inbox *inbox);   /* if the process that sent the messages still runs */
void inbox_repeat_ack(Inbox *inbox); /* the last one may have been lost with a link */
void inbox_on_safe(Inbox *inbox);    /* sends one that has waited for the journal */

/* Whether all messages are acknowledged, or those for which that is *owed*: of moves and groups. */
bool inbox_is_settled(const Inbox *inbox, bool only_owed);

/* Calls func(data) when this node will not get the message with this number again. */
void inbox_when_received(Inbox *inbox, uint64_t number, VmqInvokeFunc func, void *data);

/* Sets all that a Publish says, but for the origin and the group. */
void inbox_read_draft(const Frame *frame, const Trailer *trailer, VmqDraft *draft);

/* Of all messages that the present peers have sent. */
uint64_t inboxes_count_bytes(const Cluster *cluster);
