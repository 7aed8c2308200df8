/* SPDX-License-Identifier: Apache-2.0 */
/*
 * primary.h - passes a change of a user or role on to the one node that makes all of them
 *
 * The *primary* is the node with the lowest name among those that are alive, serve, and have room on their disk. A command with
 * VMQ_COMMAND_AT_PRIMARY takes these steps at any other node:
 *
 *	1. The asked node gets a *ticket* from the primary. The primary's earlier changes have come
 *	   over the same link, so the asked node now has them.
 *	2. It checks the request, with its own settings and the caller's rights. A command that only
 *	   reads or checks ends here.
 *	3. It passes the request on, with the ticket. The change comes back before the answer.
 *
 * If there is no ticket, or no answer, the asked node runs the command itself. A ticket is a time of the
 * primary's own clock, after which the primary no longer begins the change. The asked node waits for that
 * time to pass, so a primary that was frozen cannot undo later changes, whatever the clocks say.
 *
 * Owner:   the VmqAsk.        Threads: control.
 */
#pragma once

#include "control/common/commands.h"

typedef enum {
	PRIMARY_FOUND,    /* another node has given a ticket */
	PRIMARY_ANSWERED, /* the lines are its whole answer to primary_pass_on() */
	PRIMARY_NONE,     /* this node has to run the command, and no other one has */
	PRIMARY_LOST,     /* the same, but the primary may have made the change */
} PrimaryEvent;

typedef struct Primary Primary;

/* Unless it has an answer, the command runs again at this node. It may free the Primary. */
typedef void (*PrimaryFunc)(void *data, PrimaryEvent event, VmqBytes lines);

/*
 * Returns NULL if the command does not have VMQ_COMMAND_AT_PRIMARY. The arguments are not copied, and
 * the Primary sets the stage of the request.
 */
Primary *primary_new(VmqRequest *request, const OtherNodes *others, PrimaryFunc on_event,
                     void *data);
void     primary_free(Primary *primary); /* accepts NULL */

/* Ends its request to another node and its events, so that only primary_run() is left. Accepts NULL. */
void primary_cancel(Primary *primary);

/* Looks for the primary. False: no event follows, as this node runs the command. `flags` are VmqAskFlags. */
bool primary_find(Primary *primary, unsigned flags);

/* Calls the command's run(), at any node. Before the change, it checks that this node may make it. */
VmqAnswerState primary_run(Primary *primary, VmqAnswer *answer, uint64_t *position);

/* Passes on a request that has passed VMQ_STAGE_CHECKS. The event may come before it returns. */
void primary_pass_on(Primary *primary);

/* The internal command that gives tickets. */
extern const VmqCommand primary_commands[];
