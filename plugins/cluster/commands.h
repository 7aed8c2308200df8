/* SPDX-License-Identifier: Apache-2.0 */
/*
 * commands.h - commands of operators (<vibemq/control.h>): other nodes run them, too
 *
 * A command goes only over links that are encrypted, because everybody could give one otherwise.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "relay/peer.h"

/* Also adds the command "peers". */
Commands *commands_new(Cluster *cluster);
void      commands_free(Commands *commands); /* accepts NULL */

/* Whether the peer waits for the answer to a command that may change something here. Accepts NULL. */
bool commands_serve_change(const Commands *commands, const Peer *peer);
