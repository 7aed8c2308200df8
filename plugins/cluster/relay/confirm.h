/* SPDX-License-Identifier: Apache-2.0 */
/*
 * confirm.h - lets SUBACK wait until the peers route messages by the new subscriptions
 *
 * Each filter or group that is new on this node gets the next number. A peer *confirms* all of them up
 * to a number by echoing it (link_ask_echo()) over the link that has carried them. So one question in
 * a turn serves all clients, and a filter that is confirmed waits for nobody.
 *
 * A peer that lets a SUBACK wait for CONFIRM_TIMEOUT_MS is *silent*: no other one waits for it until
 * it has answered, or has a new link. Nor does any for a peer that cannot echo.
 *
 * Owner:   the cluster; it outlives the peers.        Threads: control.
 */
#pragma once

#include "relay/peer.h"

/* A little less than the 400 ms that the manual promises. */
#define CONFIRM_TIMEOUT_MS 380

Confirm *confirm_new(Cluster *cluster);
void     confirm_free(Confirm *confirm); /* accepts NULL */

/* The peers have just been sent a filter, or a "$share/group/filter", that is new on this node. */
void confirm_note(Confirm *confirm, const char *filter);

/* `first` is the lowest number for which confirm_ask_groups() has returned false since the last call. */
typedef void (*ConfirmFunc)(Peer *peer, uint64_t first);

/*
 * Whether the peer has confirmed the groups up to `number`, or cannot echo. A number of 0 is first replaced by the
 * latest one. After false, `func` is called when the peer has confirmed `first`, however late that is.
 */
bool confirm_ask_groups(Confirm *confirm, const Peer *peer, uint64_t *number, ConfirmFunc func);

/* The hook on_subscribed, after the peers have been sent these filters. */
VmqVerdict confirm_await(Confirm *confirm, const char *const *filters, VmqTicket ticket);
