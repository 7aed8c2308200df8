/* SPDX-License-Identifier: Apache-2.0 */
/*
 * passes.h - collects the marks that one worker of the old node passes on, and sends them in batches
 *
 * They are sent in the next turn, so behind the messages that were before them. The peer that has set
 * them keeps them until then (taking.h).
 *
 * Threads: one worker; references may be taken and dropped by any.
 */
#pragma once

#include "link/move_message.h"

#include <vibemq/sink.h>

typedef struct Passes Passes;

Passes *passes_new(void);
Passes *passes_ref(Passes *passes);
void    passes_unref(void *passes); /* accepts NULL */

/* `passed` is the MOVE_PASSED of one move. `peer` is the sink of its new node. */
void passes_add(Passes *passes, VmqAddr peer, const MoveMessage *passed);
