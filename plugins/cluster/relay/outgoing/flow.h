/* SPDX-License-Identifier: Apache-2.0 */
/*
 * flow.h - flow control towards one peer: the window, and the throttle for those who publish most to it
 *
 * The peer's *load* is its spool without QoS 0, plus its *backlog*: the bytes that it has acknowledged while it was short of
 * memory, and has not made up for by sealing (PROTOCOL.md, 7.5). Publishers are throttled when the load
 * reaches a threshold. The window is twice as large, so moves and marks seldom wait in the spool; only that
 * of a stand-in is small. While the peer answers, busy publishers wait earlier if their load would delay
 * others (VMQ_BOUND_TIME).
 *
 *	the peer                                        publishers go on
 *	acknowledges, or says that it is busy           as fast as the load falls, however slow that is
 *	is in the map, and silent, unlinked or drains   at a fixed rate
 *	is not in the map, and silent                   freely: it may never return
 *
 * In the second case messages cannot go to disk until the sessions have arrived elsewhere. They pile up in the
 * spool, in the stand-in, and behind the marks at the new node, and no acknowledgement tells of that.
 *
 * Owner:   the outbox.        Threads: control.
 */
#pragma once

#include "relay/common/profile.h"
#include "relay/outgoing/spool.h"

typedef struct Flow Flow;

Flow *flow_new(const Peer *peer, const Spool *spool);
void  flow_free(Flow *flow);

void flow_set_link(Flow *flow, const Link *link); /* NULL: none */

/* Both after the spool has changed. */
void flow_count(Flow *flow, const VmqMsg *msg);
void flow_take_ack(Flow *flow, uint64_t backlog);

bool flow_has_room(const Flow *flow); /* in the window */

/* For each numbered message that is sent. The answer comes long before publishers or the window would wait for it. */
bool flow_asks_for_ack(Flow *flow, const VmqMsg *msg);
