/* SPDX-License-Identifier: Apache-2.0 */
/* capture.c - a bounded buffer with copies of published messages, for one viewer */
#include "core/watch/capture.h"

#include "base/clock.h"
#include "core/common/core.h"
#include "core/memory/memory.h"
#include "mqtt/utf8.h"
#include "run/lock.h"
#include "run/worker.h"

#include <internal/bucket.h>

/* A message costs its size in bytes, but at least MIN_COST. The bucket regains a byte per µs. */
#define MIN_COST 1000
#define CAPACITY 2000000

/* A full capture waits for this much room, so that its viewer gets messages in batches. */
#define BATCH_COST 100000

struct Capture {
	Lock         lock;
	GQueue       messages;
	int64_t      queued_cost;
	TokenBucket  bucket;
	_Atomic bool is_full; /* It is changed under the lock, and read without. */

	uint64_t n_reported; /* The sum of `left_out` at the last capture_take_left_out(). */

	/* Each worker counts in a cache line of its own, which no other thread writes. */
	struct {
		char             padding[64];
		_Atomic uint64_t n;
	} left_out[];
};

Capture *
capture_new(void)
{
	Capture *capture =
		g_malloc0(sizeof(Capture) + vmq_workers() * sizeof(capture->left_out[0]));

	capture->lock = (Lock) LOCK_INIT;
	return capture;
}

void
capture_free(Capture *capture)
{
	g_queue_clear_full(&capture->messages, g_free);
	g_free(capture);
}

static VmqBytes
cut_name(VmqBytes name, bool *is_cut)
{
	*is_cut |= name.size > CAPTURE_NAME_BYTES;
	return mqtt_utf8_cut(name, CAPTURE_NAME_BYTES);
}

static CapturedMessage *
copy_message(const VmqMsg *msg, const VmqClient *publisher)
{
	CapturedMessage head = {
		.at_ms = clock_wall_ms(),
		.payload = {msg_payload(msg).data, MIN(msg->payload_size, CAPTURE_PAYLOAD_BYTES)},
		.payload_size = msg->payload_size,
		.expiry_s = msg_expiry_s(msg, vmq_now_ms()),
		.qos = msg->qos,
		.retain = msg->retain,
		.is_will = msg->is_will,
		.is_header_cut = msg->properties_size > CAPTURE_PROPERTY_BYTES};

	if (!head.is_header_cut)
		head.properties = msg_properties(msg);
	head.topic = cut_name(msg_topic(msg), &head.is_header_cut);
	if (publisher != NULL)
		head.client = cut_name(vmq_bytes(publisher->id), &head.is_header_cut);
	if (publisher != NULL && publisher->username != NULL)
		head.user = cut_name(vmq_bytes(publisher->username), &head.is_header_cut);

	size_t size = sizeof(head) + head.client.size + head.user.size + head.topic.size +
	              head.properties.size + head.payload.size;
	CapturedMessage *copy = g_malloc(size);
	uint8_t         *at = copy->data;
	VmqBytes        *parts[] = {&copy->client, &copy->user, &copy->topic, &copy->properties,
	                            &copy->payload};

	*copy = head;
	copy->cost = (uint32_t) MAX(size, MIN_COST);
	for (unsigned i = 0; i < G_N_ELEMENTS(parts); i++) {
		if (parts[i]->size > 0)
			memcpy(at, parts[i]->data, parts[i]->size);
		parts[i]->data = at;
		at += parts[i]->size;
	}
	return copy;
}

static bool
has_room(const Capture *capture, int64_t cost)
{
	return capture->queued_cost + cost <= CAPACITY &&
	       bucket_has(&capture->bucket, vmq_now_ms() * 1000, cost, CAPACITY);
}

void
capture_add(Capture *capture, const VmqMsg *msg, const VmqClient *publisher)
{
	if (capture->is_full || memory_is_short()) {
		_Atomic uint64_t *n = &capture->left_out[vmq_worker_here()].n;

		atomic_store_explicit(n, *n + 1, memory_order_relaxed);
		vmq_counter_add(core.counters.viewers_left_out, 1);
		return;
	}

	CapturedMessage *copy = copy_message(msg, publisher);

	lock_take(&capture->lock);
	g_queue_push_tail(&capture->messages, copy);
	capture->queued_cost += copy->cost;
	bucket_charge(&capture->bucket, vmq_now_ms() * 1000, copy->cost);
	capture->is_full = !has_room(capture, MIN_COST);
	lock_release(&capture->lock);
}

CapturedMessage *
capture_take(Capture *capture)
{
	lock_take(&capture->lock);

	CapturedMessage *message = g_queue_pop_head(&capture->messages);

	if (message != NULL)
		capture->queued_cost -= message->cost;
	if (has_room(capture, BATCH_COST))
		capture->is_full = false;
	lock_release(&capture->lock);
	return message;
}

uint64_t
capture_take_left_out(Capture *capture)
{
	uint64_t n = 0;

	for (unsigned i = 0; i < vmq_workers(); i++)
		n += capture->left_out[i].n;
	n -= capture->n_reported;
	capture->n_reported += n;
	return n;
}
