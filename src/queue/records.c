/* SPDX-License-Identifier: Apache-2.0 */
/* records.c - a delivery in the journal */
#include "queue/records.h"

#include "base/clock.h"
#include "core/storage/durable.h"
#include "queue/state.h"

static void
write_receiver(const QueueOwner *owner, const Delivery *delivery, uint64_t after)
{
	VmqGrant grant = delivery_grant(delivery);

	if (owner->is_arriving && !delivery->is_undecided)
		grant.flags |= MATCH_DECIDED;
	if (delivery->is_ahead)
		grant.flags |= MATCH_AHEAD;
	durable_receive_after(owner->addr, delivery->msg, &grant, delivery->qos, delivery->retain,
	                      after);
	*owner->unit = journal_unit();
}

void
delivery_write(const Queue *queue, Delivery *delivery)
{
	if (delivery->is_written || delivery->qos == 0)
		return;

	QueueOwner owner = queue->ops->describe(queue);

	if (owner.is_durable)
		write_receiver(&owner, delivery, delivery->is_placed ? clock_stamp_new() : 0);
	delivery->is_written = owner.is_durable;
}

void
delivery_write_drop(const Queue *queue, Delivery *delivery)
{
	if (!delivery->is_written)
		return;

	QueueOwner owner = queue->ops->describe(queue);

	durable_drop(owner.addr, delivery->msg, delivery_grant(delivery).group);
	*owner.unit = journal_unit();
	delivery->is_written = false;
}

void
delivery_write_again(const Queue *queue, const Delivery *delivery)
{
	delivery_write_again_after(queue, delivery, 0);
}

void
delivery_write_again_after(const Queue *queue, const Delivery *delivery, uint64_t latest)
{
	QueueOwner owner = queue->ops->describe(queue);

	durable_copy(delivery->msg);
	write_receiver(&owner, delivery, delivery->is_placed && !journal_is_copying() ? latest : 0);
}

Delivery
delivery_read(VmqMsg *msg, const Record *receiver, uint32_t group)
{
	g_autofree uint32_t *ids = g_malloc(receiver->ids.size);
	size_t               n_ids = receiver->ids.size / sizeof(uint32_t);
	VmqGrant             grant = {.n_ids = (uint16_t) (group != 0 ? MIN(n_ids, 1) : n_ids),
	                              .ids = ids,
	                              .group = group};

	for (unsigned i = 0; i < grant.n_ids; i++) {
		memcpy(&ids[i], receiver->ids.data + i * sizeof(uint32_t), sizeof(uint32_t));
		ids[i] = GUINT32_FROM_LE(ids[i]);
	}
	return delivery_new(msg, &grant, (uint8_t) receiver->qos, receiver->flags & RECORD_RETAIN);
}
