/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rejoin.h - lets a message stream outlast the restarts of other nodes
 *
 * Once a second, it names each live node that sends no answer: one that has joined, or whose answer
 * has ended. The owner then asks that node again.
 *
 * Owner:   the VmqAsk.        Threads: control.
 */
#pragma once

#include "control/common/commands.h"

typedef struct Rejoin     Rejoin;
typedef struct RejoinNode RejoinNode; /* It belongs to the Rejoin. */

/* Asks the node, and calls rejoin_note_asked(). It must not free the Rejoin. */
typedef void (*RejoinFunc)(void *data, const char *node, VmqBytes request, unsigned flags);

/* Copies the request. `others` is not copied. */
Rejoin *rejoin_new(const OtherNodes *others, VmqBytes request, unsigned flags, RejoinFunc ask_node,
                   void *data);
void    rejoin_free(Rejoin *rejoin); /* accepts NULL */

/* Notes that the answer of this node is under way. Returns NULL if `rejoin` is NULL. */
RejoinNode *rejoin_note_asked(Rejoin *rejoin, const char *name);

/*
 * Takes a part of a node's answer, and returns the lines to pass on. If a node that was asked again
 * ends its answer at once, there are none, or the same error would come each second. With a NULL
 * `node`, it returns all lines.
 */
VmqBytes rejoin_take(RejoinNode *node, VmqBytes lines, bool is_last);
