/* SPDX-License-Identifier: Apache-2.0 */
/*
 * confirmation.h - waits until the other nodes know the new subscription of a sink
 *
 * It owns the ticket of the hook on_subscribed, as net/conn_subacks.c does for a client.
 *
 * Owner:   the caller.        Threads: control, except confirmation_answer().
 */
#pragma once

#include <vibemq/hooks.h>
#include <vibemq/loop.h>

typedef struct Confirmation Confirmation;

/* Asks the plugins. If one answers later, on_complete(data) is called after the last answer. */
Confirmation *confirmation_new(const char *filter, VmqInvokeFunc on_complete, void *data);
bool          confirmation_is_complete(const Confirmation *confirmation);
void          confirmation_free(Confirmation *confirmation); /* accepts NULL */

/* Takes the answer of a plugin, on the ticket's worker. It ignores the tickets of other owners. */
void confirmation_answer(VmqTicket ticket);
