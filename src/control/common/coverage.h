/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coverage.h - a command with VMQ_COMMAND_NEEDS_ALL_NODES fails unless every node with sessions has run it
 *
 * Commands go only to the nodes that seem alive. But the sessions of a dead node come back with a
 * restart or a failover, and those of a node that stops move to nodes that may have answered already.
 * So the asked node lists all nodes with sessions when the command begins, and again when it ends.
 * Each one that was not asked, or was handing its sessions over, adds an error to the answer.
 *
 * A session that moves for its client can be missed in the same way, so its old node adds an error, too.
 *
 * The exception is a request that means a single session (VmqRequest.means_one), and has found it.
 *
 * Owner:   the VmqAsk.        Threads: control.
 */
#pragma once

#include "control/common/commands.h"

typedef struct Coverage Coverage;

/* Returns NULL if the request needs no check: it lacks the flag, names a node, or this is no cluster. */
Coverage *coverage_new(const VmqRequest *request);
void      coverage_free(Coverage *coverage); /* accepts NULL */

/* Call it for each other node, in the same turn as coverage_new(). Accepts NULL. */
void coverage_note_asked(Coverage *coverage, const char *node);

/*
 * Takes a part of one node's answer, and returns the lines to pass on instead. They are valid until
 * the next call. `is_end`: all nodes have answered, so the errors follow.
 */
VmqBytes coverage_take(Coverage *coverage, VmqBytes lines, bool is_end);

/* Whether a node is known to be missing already. Accepts NULL. */
bool coverage_lacks_nodes(const Coverage *coverage);

/*
 * For run(), in place of VMQ_ANSWER_DONE, when it has looked for the sessions of a client identifier or a user name.
 * If such a session has left this node since the command began, that counts like a missing node. Any worker.
 */
VmqAnswerState coverage_end_search(const VmqRequest *request, VmqAnswer *answer, const char *name);

/* See VmqClusterView.count_unrelayed(). It is 0 without a cluster. */
uint64_t coverage_count_unrelayed(GHashTable *goals);
