/* SPDX-License-Identifier: Apache-2.0 */
/*
 * copies.h - this node has copies of the journals of other nodes
 *
 * A copy has live data only, so its size is that of the sessions and messages of the other node. An
 * older copy is kept until the next one of the same node is complete.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "shared.h"

Copies *copies_new(Cluster *cluster);
void    copies_free(Copies *copies); /* accepts NULL */

/* A part of the journal of this peer. It is acknowledged in the next turn. */
void copies_receive(Copies *copies, const char *peer, const FrameCopy *part);

/* The same for the last part, if the peer has sent one. */
void copies_answer_again(Copies *copies, const char *peer);

/* A complete copy that was kept on the disk of this node. Takes it over, and keeps the later one. */
void copies_add(Copies *copies, const char *node, VmqJournalCopy *whole);

/*
 * A process that stood in for the node has given everything away. What the node has on its disk is from before
 * that, so it must get a copy that is empty.
 */
void copies_empty(Copies *copies, const char *node);

/* The last complete copy of a node's journal: its version as `end`, and whether there is one. */
FrameCopy copies_get_state(const Copies *copies, const char *node);

/*
 * Packs that copy, and calls func() later. The copy stays, until there is another one. Does nothing if
 * there is none, or if it is being packed already.
 */
typedef void (*CopiesPackedFunc)(const char *node, GBytes *units, void *data);

void copies_pack(Copies *copies, const char *node, CopiesPackedFunc func, void *data);

/* The peer does not belong to the cluster any more. */
void copies_forget(Copies *copies, const char *peer);
