/* SPDX-License-Identifier: Apache-2.0 */
/*
 * credit.h - how many messages of each shared group a peer may be sent, and may send
 *
 * A node that has received messages for a group reports how many, and the room that its members have
 * left. Until it has reported an idle member, it also reports when the room grows. The sender deducts
 * what is not reported yet, and keeps the rest in the group's queue.
 *
 * A node whose members are all behind with a burst says so. Others then pass on to it the jobs of other
 * nodes only if their own members take nothing for seconds.
 *
 * Too much credit does no harm: the surplus waits in the receiver's queue, from where any member can get
 * it. So whenever links or members change, the sender simply guesses that there is some.
 */
#pragma once

#include "link/frame.h"
#include "relay/common/profile.h"

typedef struct Credits Credits;

Credits *credits_new(Peer *peer);
void     credits_free(Credits *credits);

/* ---- sending ---- */

/* The peer has so many members that can be reached now. */
void credits_reset(Credits *credits, const char *group, uint32_t n_connected);

void credits_note_sent(Credits *credits, const VmqMsg *msg); /* the spool's last one */
void credits_take_room(Credits *credits, const FrameRoom *room);

/* What has left the spool needs no report, as it may have expired. */
void credits_settle(Credits *credits);

/* Once per gossip interval. While the members here take nothing, any room there is as good as an idle member. */
void credits_look(Credits *credits);

/* ---- receiving ---- */

void credits_note_received(Credits *credits, const VmqDraft *draft);
void credits_note_change(Credits *credits, const char *group); /* of its members or room here */
