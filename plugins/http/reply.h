/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reply.h - runs a command for /api/v1, and makes a status and one JSON object of its lines
 *
 * The status of a change is chosen when all nodes have answered. A long list that changes nothing is
 * sent with 200 while it is made, so that it takes little memory.
 *
 * Owner:   the Exchange.        Threads: control.
 */
#pragma once

#include "merge.h"
#include "server.h"

#include <vibemq/control.h>

typedef struct {
	const VmqCommand *command;
	const GString    *members; /* for vmq_ask_new_with() */
	const char       *name;    /* of the token */
	/* VmqAskFlags; VMQ_ASK_MAY_CHANGE only if it does change something */
	unsigned          flags;
	Merge            *merge; /* is taken over; NULL: the command has no pages */
} Order;

void reply_begin(Exchange *exchange, const Order *order);
