/* SPDX-License-Identifier: Apache-2.0 */
/*
 * restart.h - with a journal, this node remains the same for its peers when it is started again
 *
 * The journal has the number of its process, and the messages that were published before it knew
 * its peers (early.h), and the peers that it has given up (tombstones.h).
 * Each peer brings back what concerns it, see peer_restore().
 *
 * Threads: control.
 */
#pragma once

#include "relay/common/shared.h"

void restart_init(Cluster *cluster);
void restart_restore(Cluster *cluster, const VmqKeptSink *kept); /* not for the sink of a peer */
void restart_remember(Cluster *cluster); /* everything has been restored */
void restart_write_note(const Cluster *cluster); /* after a change of cluster->tombstones */
void restart_clear(Cluster *cluster);
