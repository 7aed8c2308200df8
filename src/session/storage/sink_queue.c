/* SPDX-License-Identifier: Apache-2.0 */
/* sink_queue.c - a plugin's queue of numbered messages, whose middle is in segments */
#include "session/storage/sink_queue.h"

#include "base/container.h"
#include "core/sink.h"
#include "core/storage/durable.h"
#include "queue/cache.h"
#include "queue/queue.h"
#include "queue/totals.h"
#include "run/worker.h"
#include "segment/store.h"
#include "session/storage/stored.h"

#include <internal/losses.h>
#include <internal/sink_queue.h>
#include <vibemq/log.h>

/*
 * A delivery has a *label* in place of Subscription Identifiers, so the journal and the segments keep that: the
 * number of the message, and then the name of its shared group, if it has one. Each word has three bytes.
 */
#define WORD_BYTES   3
#define NUMBER_BYTES 9

struct VmqSinkQueue {
	Queue     queue;
	VmqAddr   sink;
	char     *name;
	uint64_t  unit;
	QueueSize excluded; /* from the totals of all queues */
	VmqTimer *timer;    /* NULL: it is not claimed yet */
};

static GSList *unclaimed;

/* ---- labels ---- */

static void
write_label(uint32_t *words, size_t i, uint8_t byte)
{
	words[i / WORD_BYTES] |= (uint32_t) byte << 8 * (i % WORD_BYTES);
}

/* 0 behind the end of the label. */
static uint8_t
read_label(const Delivery *delivery, size_t i)
{
	if (i / WORD_BYTES >= delivery->n_ids)
		return 0;
	return (uint8_t) (delivery_ids(delivery)[i / WORD_BYTES] >> 8 * (i % WORD_BYTES));
}

static uint64_t
read_number(const Delivery *delivery)
{
	uint64_t number = 0;

	for (size_t i = 0; i < sizeof(number); i++)
		number |= (uint64_t) read_label(delivery, i) << 8 * i;
	return number;
}

/* ---- the sink, and the owner of the queue ---- */

static VmqMsg *
on_get_message(void *data, unsigned i, G_GNUC_UNUSED uint64_t *number)
{
	const Delivery *delivery = queue_peek_in_memory(&((const VmqSinkQueue *) data)->queue, i);

	return delivery != NULL ? delivery->msg : NULL;
}

static void
on_write(void *data)
{
	queue_write_all(&((VmqSinkQueue *) data)->queue);
}

static const VmqSinkOps sink_ops = {.get_message = on_get_message};

static QueueOwner
describe(const Queue *queue)
{
	VmqSinkQueue *self = container_of(queue, VmqSinkQueue, queue);

	return (QueueOwner){self->sink,         self->name,       .unit = &self->unit,
	                    .is_durable = true, .may_seal = true, .never_moves = true};
}

static Queue *
find(VmqAddr addr)
{
	VmqSinkQueue *self = sink_get_data(addr, &sink_ops);

	return self != NULL ? &self->queue : NULL;
}

/* The limits for all queues are about those of sessions. Its memory still counts. */
static void
exclude_from_totals(VmqSinkQueue *self)
{
	QueueSize size = queue_size(&self->queue);

	totals_add_sealed((int64_t) (self->excluded.n - size.n),
	                  (int64_t) (self->excluded.bytes - size.bytes));
	self->excluded = size;
}

static void
on_change(Queue *queue)
{
	VmqSinkQueue *self = container_of(queue, VmqSinkQueue, queue);

	exclude_from_totals(self);
	if (self->timer != NULL)
		vmq_timer_set(self->timer, 0);
}

static void
on_lost(Queue *queue, const QueueLoss *loss)
{
	if (loss->reason.counter != core.counters.dropped_expired)
		vmq_losses_note(VMQ_LOSS_OF_SERVICE,
		                &(VmqConsumer){"queue", describe(queue).name, NULL}, loss->n,
		                loss->reason.name);
}

static const QueueOps queue_ops = {
	.describe = describe, .find = find, .on_change = on_change, .on_lost = on_lost};

/* ---- messages ---- */

void
vmq_sink_queue_add(VmqSinkQueue *self, VmqMsg *msg, const VmqGrant *grant, uint64_t number)
{
	VmqBytes group = record_string(msg_group(msg));
	uint16_t n_words = (uint16_t) ((NUMBER_BYTES + group.size + WORD_BYTES - 1) / WORD_BYTES);
	g_autofree uint32_t *words = g_new0(uint32_t, n_words);
	VmqGrant             labelled = {.n_ids = n_words, .ids = words};

	for (size_t i = 0; i < sizeof(number); i++)
		write_label(words, i, (uint8_t) (number >> 8 * i));
	for (size_t i = 0; i < group.size; i++)
		write_label(words, NUMBER_BYTES + i, group.data[i]);
	if (sink_is_written(msg, grant))
		durable_copy(msg); /* so that its content is not written once more */
	queue_add(&self->queue, delivery_new(msg, &labelled, msg->qos, msg->retain), QUEUE_BACK);
	exclude_from_totals(self);
}

VmqMsg *
vmq_sink_queue_take(VmqSinkQueue *self, uint64_t *number)
{
	if (queue_peek(&self->queue, 0) == NULL) {
		queue_fetch(&self->queue);
		return NULL;
	}

	Delivery         delivery = queue_remove(&self->queue, 0);
	g_autofree char *group = g_malloc0((size_t) delivery.n_ids * WORD_BYTES + 1);

	for (size_t i = 0; read_label(&delivery, NUMBER_BYTES + i) != 0; i++)
		group[i] = (char) read_label(&delivery, NUMBER_BYTES + i);
	*number = read_number(&delivery);
	durable_copy(delivery.msg); /* likewise, if the caller keeps it */

	VmqMsg *msg = *group != '\0' && msg_group(delivery.msg) == NULL
	                      ? sink_copy_for_group(delivery.msg, group)
	                      : vmq_msg_ref(delivery.msg);

	delivery_clear(&delivery);
	on_change(&self->queue);
	return msg;
}

uint64_t
vmq_sink_queue_get_length(const VmqSinkQueue *self)
{
	return self != NULL ? queue_size(&self->queue).n : 0;
}

uint64_t
vmq_sink_queue_get_bytes(const VmqSinkQueue *self)
{
	return self != NULL ? queue_size(&self->queue).bytes : 0;
}

bool
vmq_sink_queues_can_seal(void)
{
	return journal_is_open() && segments_get_mode() == VMQ_SEGMENTS_SEAL && !cache_has_failed();
}

/* ---- life ---- */

VmqSinkQueue *
vmq_sink_queue_new(const char *name, VmqTimer *timer)
{
	VmqSinkQueue *self = g_new(VmqSinkQueue, 1);

	*self = (VmqSinkQueue){.queue.ops = &queue_ops, .name = g_strdup(name), .timer = timer};
	self->sink = vmq_sink_open(&sink_ops, self);
	sink_keep_queue(self->sink, name, on_write);
	return self;
}

void
vmq_sink_queue_free(VmqSinkQueue *self)
{
	if (self == NULL)
		return;
	self->timer = NULL;
	if (journal_is_open())
		queue_end(&self->queue, "its node has gone");
	queue_free(&self->queue);
	exclude_from_totals(self);
	vmq_sink_close(self->sink);
	g_free(self->name);
	g_free(self);
}

static int
by_number(gconstpointer a, gconstpointer b)
{
	return (read_number(a) > read_number(b)) - (read_number(a) < read_number(b));
}

static VmqSinkQueue *
restore(const ImageSession *stored)
{
	VmqSinkQueue *self = vmq_sink_queue_new(stored->client_id, NULL);
	g_autoptr(GArray) deliveries = g_array_new(FALSE, FALSE, sizeof(Delivery));

	for (const GList *link = stored->waiting.head; link != NULL; link = link->next) {
		Delivery delivery = stored_make_delivery(link->data);

		delivery.is_written = true;
		g_array_append_val(deliveries, delivery);
	}
	g_array_sort(deliveries, by_number);
	for (guint i = 0; i < deliveries->len; i++)
		queue_add(&self->queue, g_array_index(deliveries, Delivery, i), QUEUE_RESTORED);
	queue_add_segments(&self->queue, stored, SEGMENTS_RESTORED);
	exclude_from_totals(self);
	return self;
}

void
sink_queues_restore(const Image *image)
{
	GHashTableIter iter;
	gpointer       stored;

	g_hash_table_iter_init(&iter, image->sessions);
	while (g_hash_table_iter_next(&iter, &stored, NULL))
		if (sink_is_queue(stored))
			unclaimed = g_slist_prepend(unclaimed, restore(stored));
}

VmqSinkQueue *
vmq_sink_queue_claim(const char *name, VmqTimer *timer)
{
	for (const GSList *link = unclaimed; link != NULL; link = link->next) {
		VmqSinkQueue *self = link->data;

		if (!g_str_equal(self->name, name))
			continue;
		unclaimed = g_slist_remove(unclaimed, self);
		self->timer = timer;
		queue_seal_if_due(&self->queue);
		on_change(&self->queue);
		return self;
	}
	return NULL;
}

void
sink_queues_end_restore(void)
{
	for (; unclaimed != NULL; unclaimed = g_slist_delete_link(unclaimed, unclaimed)) {
		VmqSinkQueue *self = unclaimed->data;

		if (journal_is_open())
			vmq_error("session",
			          "%s: its %u messages are lost, as no plugin knows that node",
			          self->name, (unsigned) vmq_sink_queue_get_length(self));
		vmq_sink_queue_free(self);
	}
}
