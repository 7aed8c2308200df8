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

/* The values of vmq_set_other_nodes(). `ops` is NULL while no plugin connects nodes. */
typedef struct {
	const VmqOtherNodes *ops;
	void                *state;
} OtherNodes;

typedef enum {
	PRIMARY_FOUND,    /* another node has given a ticket */
	PRIMARY_ANSWERED, /* the lines are its whole answer to primary_pass_on() */
	PRIMARY_NONE,     /* this node has to run the command, and no other one has */
	PRIMARY_LOST,     /* the same, but the primary may have made the change */
} PrimaryEvent;

typedef struct Primary Primary;

/* It may free the Primary. */
typedef void (*PrimaryFunc)(void *data, PrimaryEvent event, VmqBytes lines);

/* Looks for the primary. NULL: no other node can be it. `others` is not copied. */
Primary *primary_find(const OtherNodes *others, PrimaryFunc on_event, void *data);
void     primary_free(Primary *primary); /* accepts NULL; cancels the request */

/* Call it after PRIMARY_FOUND. False: the request is too long for another node. */
bool primary_pass_on(Primary *primary, const VmqRequest *request);

/* At the primary: false if the request's ticket has expired, or the disk is full. The answer then has an error. */
bool primary_check_ticket(const VmqRequest *request, VmqAnswer *answer);

/* The internal command that gives tickets. */
extern const VmqCommand primary_commands[];
