/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peer_presence.h - nodes tell each other which connections have published (<vibemq/presence.h>)
 *
 * The news waits for the next frame to the peer, so it costs no write. A new link begins with all of it.
 *
 * Threads: control.
 */
#pragma once

#include "relay/common/shared.h"

void peer_presence_observe(Cluster *cluster);
