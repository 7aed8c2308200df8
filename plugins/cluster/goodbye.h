/* SPDX-License-Identifier: Apache-2.0 */
/*
 * goodbye.h - this node stops
 *
 * It first gives its sessions to the others (handover.h). Clients were told that their messages have been
 * accepted, so the broker does not end before the peers have them, for drain_timeout at most. If nothing is
 * left then that anybody could miss, gossip says so: nobody goes on for this node, or waits for it.
 *
 * Threads: control.
 */
#pragma once

#include "relay/common/shared.h"

/* The hooks on_clients_closed and on_stopping. */
void goodbye_hand_over(Cluster *cluster);
void goodbye_begin(Cluster *cluster);
