/* SPDX-License-Identifier: Apache-2.0 */
/* confirmation.c - waits until the other nodes know the new subscription of a sink */
#include "core/confirmation.h"

#include "core/common/hooks.h"
#include "core/sink.h"
#include "run/worker.h"

struct Confirmation {
	VmqAddr       addr; /* in the ticket */
	unsigned      n_pending;
	VmqInvokeFunc on_complete;
	void         *data;
};

static const VmqSinkOps confirmation_kind = {.deliver = sink_refuse_message};

Confirmation *
confirmation_new(const char *filter, VmqInvokeFunc on_complete, void *data)
{
	const char   *filters[] = {filter, NULL};
	Confirmation *confirmation = g_new(Confirmation, 1);
	VmqAddr addr = slots_add(worker_slots(worker_here()), confirmation, &confirmation_kind);

	*confirmation = (Confirmation){addr, hooks_subscribed(filters, (VmqTicket){addr, 1}),
	                               on_complete, data};
	return confirmation;
}

bool
confirmation_is_complete(const Confirmation *confirmation)
{
	return confirmation->n_pending == 0;
}

void
confirmation_free(Confirmation *confirmation)
{
	if (confirmation != NULL)
		slots_remove(worker_slots(worker_here()), confirmation->addr);
	g_free(confirmation);
}

void
confirmation_answer(VmqTicket ticket)
{
	const Slot *slot = slots_find(worker_slots(worker_here()), ticket.conn);

	if (slot == NULL || slot->kind != &confirmation_kind)
		return;

	Confirmation *confirmation = slot->owner;

	if (confirmation->n_pending > 0 && --confirmation->n_pending == 0)
		confirmation->on_complete(confirmation->data);
}
