/* SPDX-License-Identifier: Apache-2.0 */
/* publisher.c - clients that publish as much as their window or their rate allows */
#include "base/clock.h"
#include "mqtt/encode.h"
#include "tools/bench/load.h"

#define PROBE_INTERVAL_NS (250 * INT64_C(1000000)) /* at first; it doubles with each probe */

/* ---- creation ---- */

/* Encodes a PUBLISH packet up to the payload. publish() copies it and changes the details. */
static void
make_head(Publisher *publisher, const Run *run, size_t payload_size)
{
	const Plan     *plan = run->plan;
	const Topics   *topics = &run->topics;
	MqttPublishHead head = {
		.protocol = plan->protocol,
		.qos = plan->qos,
		.packet_id = plan->qos > 0 ? 1 : 0,
		.retain = topics->kind == TOPICS_RETAINED,
		.expiry_s = VMQ_NO_EXPIRY,
		.topic = {(const uint8_t *) topics_name(topics, publisher->topic),
	                  topics->name_size},
		.payload = {run->pattern.bytes, payload_size},
	};
	Buf    buf = {0};
	size_t after_topic = plan->protocol == MQTT_V5 ? 1 : 0; /* the length of no properties */

	mqtt_encode_publish_head(&buf, &head);
	g_free(publisher->head);
	publisher->head_size = buf_size(&buf);
	publisher->head = g_memdup2(buf_bytes(&buf).data, publisher->head_size);
	publisher->packet_size = publisher->head_size + payload_size;
	if (plan->qos > 0) {
		after_topic += 2;
		publisher->packet_id_at = publisher->head_size - after_topic;
	}
	publisher->topic_at = publisher->head_size - after_topic - topics->name_size;
	buf_free(&buf);
}

unsigned
publishers_count_sources(const Run *run, unsigned topic)
{
	unsigned n_topics = run->plan->n_topics;

	if (run->is_sparse)
		return run->plan->n_publishers;
	return (run->plan->n_publishers - topic + n_topics - 1) / n_topics;
}

void
publisher_init(Publisher *publisher, Run *run, unsigned id)
{
	const Plan *plan = run->plan;

	*publisher = (Publisher){
		.id = id,
		.topic = id % plan->n_topics,
		.source = run->is_sparse ? id : id / plan->n_topics,
		.n_messages = plan->n_messages > 0 ? plan->n_messages : PAYLOAD_SEQ_MASK,
		.waits_for_delivery = plan->window > 0 && plan->pace != PACE_ACKNOWLEDGED,
		.probe_interval_ns = PROBE_INTERVAL_NS,
	};
	client_init(&publisher->client, id, &plan->publish_to.list[id % plan->publish_to.n]);
	publisher->client.publisher = publisher;
	if (run->topics.kind == TOPICS_RETAINED) /* its share of the topics */
		publisher->n_messages =
			(plan->n_topics + plan->n_publishers - 1 - id) / plan->n_publishers;
	publisher->n_receivers = run->topics.list[publisher->topic].n_receivers;
	publisher->n_probe_receivers =
		run->probe_topic != NULL ? plan->n_subscribers : publisher->n_receivers;
	if (plan->window > 0) {
		uint32_t n_slots = 16;

		/* Some slots stay occupied while later messages are already complete. */
		while (n_slots < 2 * plan->window)
			n_slots *= 2;
		publisher->window = plan->window;
		publisher->slot_mask = n_slots - 1;
		publisher->slots = g_new0(WindowSlot, n_slots);
	}
	make_head(publisher, run, plan->payload_size);
}

void
publisher_clear(Publisher *publisher)
{
	client_close(&publisher->client);
	g_free(publisher->head);
	g_free(publisher->slots);
}

void
publisher_start_clearing(Publisher *publisher)
{
	publisher->n_messages *= 2;
	make_head(publisher, publisher->client.loop->run, 0);
}

/* ---- publishing ---- */

int64_t
publishers_due_ns(const Loop *loop, uint64_t n)
{
	const Run *run = loop->run;

	return run->publishing_since_ns +
	       (int64_t) ((double) n * 1e9 / (run->plan->rate * loop->n_publishers));
}

/* Writes a PUBLISH packet to loop->out, and occupies a slot of the window. */
static inline void
publish(Publisher *publisher, int64_t now_ns)
{
	Loop       *loop = publisher->client.loop;
	const Run  *run = loop->run;
	const Plan *plan = run->plan;
	uint8_t    *at = buf_reserve(&loop->out, publisher->packet_size);
	PayloadHead head = {publisher->seq, publisher->id, false, now_ns};
	uint32_t    n_receivers = publisher->n_receivers;
	uint32_t    slot_number = publisher->seq & publisher->slot_mask;

	/* With a rate, latency counts from when the message was due. */
	if (plan->rate > 0)
		head.time_ns = publishers_due_ns(loop, publisher->seq * loop->n_publishers +
		                                               publisher->index);
	memcpy(at, publisher->head, publisher->head_size);
	if (run->is_sparse) {
		unsigned topic = topics_choose(&run->topics, publisher->id, publisher->seq);

		memcpy(at + publisher->topic_at, topics_name(&run->topics, topic),
		       run->topics.name_size);
		n_receivers = run->topics.list[topic].n_receivers;
	}
	if (publisher->packet_id_at > 0) {
		at[publisher->packet_id_at] = (uint8_t) ((slot_number + 1) >> 8);
		at[publisher->packet_id_at + 1] = (uint8_t) (slot_number + 1);
	}
	if (publisher->packet_size > publisher->head_size)
		payload_write(at + publisher->head_size, &run->pattern, &head);
	buf_added(&loop->out, publisher->packet_size);

	uint32_t n_pending =
		(publisher->waits_for_delivery ? n_receivers : 0) + (plan->qos > 0 ? 1 : 0);

	if (publisher->slots != NULL && n_pending > 0) {
		WindowSlot *slot = &publisher->slots[slot_number];

		slot->sent_ms = (uint32_t) (now_ns / 1000000);
		slot->due_us = (uint32_t) (head.time_ns / 1000);
		slot->expected_ack = plan->qos == 0   ? ACK_NONE
		                     : plan->qos == 1 ? ACK_PUBACK
		                                      : ACK_PUBREC;
		__atomic_store_n(&slot->seq, (uint32_t) publisher->seq, __ATOMIC_RELAXED);
		__atomic_store_n(&slot->n_pending, n_pending, __ATOMIC_RELEASE);
		publisher->in_flight++;
	}
	publisher->seq++;
	loop->counters.published++;
	loop->counters.expected += n_receivers;
}

static bool
has_free_slot(const Publisher *publisher)
{
	const WindowSlot *slot = &publisher->slots[publisher->seq & publisher->slot_mask];

	return publisher->in_flight < publisher->window &&
	       __atomic_load_n(&slot->n_pending, __ATOMIC_ACQUIRE) == 0;
}

/* Publishes as much as window and rate allow. */
static void
publish_all(Publisher *publisher)
{
	Loop    *loop = publisher->client.loop;
	uint64_t until = publisher->n_messages;
	int64_t  now_ns;

	if (!loop->run->is_publishing || publisher->client.is_blocked ||
	    publisher->client.state != CLIENT_READY)
		return;
	if (loop->run->plan->rate > 0)
		until = MIN(until, (loop->n_due + loop->n_publishers - 1 - publisher->index) /
		                           loop->n_publishers);
	now_ns = clock_monotonic_ns();
	while (publisher->seq < until && (publisher->slots == NULL || has_free_slot(publisher))) {
		publish(publisher, now_ns);
		if (buf_size(&loop->out) >= LOOP_BURST) {
			publisher_queue(publisher);
			break;
		}
	}
	if (buf_size(&loop->out) > 0)
		client_send(&publisher->client);
}

void
publisher_queue(Publisher *publisher)
{
	Loop *loop = publisher->client.loop;

	if (publisher->is_queued)
		return;
	publisher->is_queued = true;
	publisher->next_in_queue = NULL;
	if (loop->queue_last != NULL)
		loop->queue_last->next_in_queue = publisher;
	else
		loop->queue_first = publisher;
	loop->queue_last = publisher;
}

void
publishers_turn(Loop *loop, int64_t now_ns)
{
	const Run *run = loop->run;
	Publisher *publisher = NULL, *next;

	if (__atomic_load_n(&loop->inbox, __ATOMIC_RELAXED) != NULL)
		publisher = __atomic_exchange_n(&loop->inbox, NULL, __ATOMIC_ACQUIRE);
	for (; publisher != NULL; publisher = next) {
		next = publisher->next_in_inbox;
		__atomic_store_n(&publisher->is_in_inbox, false, __ATOMIC_SEQ_CST);
		publisher->in_flight -=
			__atomic_exchange_n(&publisher->n_done_elsewhere, 0, __ATOMIC_ACQUIRE);
		publisher_queue(publisher);
	}

	if (run->plan->rate > 0 && run->is_publishing && loop->n_publishers > 0) {
		while (publishers_due_ns(loop, loop->n_due) <= now_ns)
			publisher_queue(loop->publishers[loop->n_due++ % loop->n_publishers]);
	}

	/* Publishers that are queued from here on have to wait for the next turn. */
	publisher = loop->queue_first;
	loop->queue_first = loop->queue_last = NULL;
	for (; publisher != NULL; publisher = next) {
		next = publisher->next_in_queue;
		publisher->is_queued = false;
		publish_all(publisher);
	}
}

/* ---- completion ---- */

/* Tells the publisher's loop that n_done_elsewhere has grown. */
static void
put_into_inbox(Publisher *publisher, Loop *here)
{
	Loop      *there = publisher->client.loop;
	Publisher *first = __atomic_load_n(&there->inbox, __ATOMIC_RELAXED);

	here->to_wake[there->index] = true;
	if (__atomic_exchange_n(&publisher->is_in_inbox, true, __ATOMIC_ACQ_REL))
		return;
	do
		publisher->next_in_inbox = first;
	while (!__atomic_compare_exchange_n(&there->inbox, &first, publisher, true,
	                                    __ATOMIC_RELEASE, __ATOMIC_RELAXED));
}

/* The message in this slot was delivered to one more receiver, or acknowledged. */
static inline void
count_down(Publisher *publisher, Loop *here, WindowSlot *slot)
{
	if (here->run->n_loops == 1) { /* no atomic operation is needed */
		if (slot->n_pending == 0 || --slot->n_pending > 0)
			return;
	} else if (__atomic_load_n(&slot->n_pending, __ATOMIC_ACQUIRE) == 0 ||
	           __atomic_sub_fetch(&slot->n_pending, 1, __ATOMIC_ACQ_REL) > 0) {
		return;
	}
	if (publisher->client.loop != here) {
		__atomic_fetch_add(&publisher->n_done_elsewhere, 1, __ATOMIC_RELEASE);
		put_into_inbox(publisher, here);
		return;
	}
	publisher->in_flight--;
	publisher_queue(publisher);
}

void
publisher_on_delivered(Publisher *publisher, Loop *here, uint32_t seq)
{
	WindowSlot *slot = &publisher->slots[seq & publisher->slot_mask];

	if (__atomic_load_n(&slot->seq, __ATOMIC_RELAXED) == seq)
		count_down(publisher, here, slot);
}

void
publisher_on_ack(Publisher *publisher, const Frame *frame, int64_t now_ns)
{
	Loop       *loop = publisher->client.loop;
	MqttType    type = (MqttType) scan_type(frame);
	ExpectedAck ack = type == MQTT_PUBACK   ? ACK_PUBACK
	                  : type == MQTT_PUBREC ? ACK_PUBREC
	                                        : ACK_PUBCOMP;
	WindowSlot *slot = NULL;
	uint16_t    packet_id = 0;
	uint8_t     reason = 0;

	if (scan_ack(frame, &packet_id, &reason) && publisher->slots != NULL && packet_id > 0 &&
	    packet_id - 1u <= publisher->slot_mask)
		slot = &publisher->slots[packet_id - 1];
	if (slot == NULL || slot->expected_ack != ack) {
		run_fail(loop->run, "client %u: the broker sent an unexpected %s for packet %u",
		         publisher->id, mqtt_type_name(type), packet_id);
		return;
	}
	if (ack == ACK_PUBREC && reason < VMQ_REASON_UNSPECIFIED) {
		slot->expected_ack = ACK_PUBCOMP;
		buf_append_u8(&loop->out, MQTT_PUBREL << 4 | 2);
		buf_append_u8(&loop->out, 2);
		buf_append_be16(&loop->out, packet_id);
		return;
	}
	slot->expected_ack = ACK_NONE;
	loop->counters.acknowledged++;
	if (loop->run->times_acks && loop->is_measuring)
		histogram_add(&loop->latency,
		              UINT64_C(1000) * ((uint32_t) (now_ns / 1000) - slot->due_us));
	if (reason >= VMQ_REASON_UNSPECIFIED)
		loop->counters.refused++;
	count_down(publisher, loop, slot);
}

void
publisher_give_up(Publisher *publisher, int64_t patience_ns)
{
	uint32_t now_ms = (uint32_t) (clock_monotonic_ns() / 1000000);

	if (publisher->in_flight == 0 || publisher->slots == NULL)
		return;
	for (uint32_t i = 0; i <= publisher->slot_mask; i++) {
		WindowSlot *slot = &publisher->slots[i];

		/* An unacknowledged message keeps its slot, as its packet identifier is in use. */
		if (slot->expected_ack != ACK_NONE ||
		    __atomic_load_n(&slot->n_pending, __ATOMIC_ACQUIRE) == 0 ||
		    now_ms - slot->sent_ms < patience_ns / 1000000)
			continue;
		if (__atomic_exchange_n(&slot->n_pending, 0, __ATOMIC_ACQ_REL) == 0)
			continue;
		publisher->in_flight--;
		publisher->client.loop->counters.given_up++;
		publisher_queue(publisher);
	}
}

/* ---- probes ---- */

void
publisher_probe(Publisher *publisher)
{
	Loop       *loop = publisher->client.loop;
	const Run  *run = loop->run;
	const Plan *plan = run->plan;
	int64_t     now_ns = clock_monotonic_ns();
	PayloadHead head = {0, publisher->id, true, now_ns};
	VmqBytes    topic = {(const uint8_t *) topics_name(&run->topics, publisher->topic),
	                     run->topics.name_size};

	if (publisher->n_probe_receivers == 0 || now_ns < publisher->next_probe_ns ||
	    publisher->client.is_blocked ||
	    __atomic_load_n(&publisher->n_probe_received, __ATOMIC_ACQUIRE) >=
	            publisher->n_probe_receivers)
		return;
	publisher->next_probe_ns = now_ns + publisher->probe_interval_ns;
	publisher->probe_interval_ns *= 2;
	head.seq = __atomic_add_fetch(&publisher->probe, 1, __ATOMIC_RELEASE);
	__atomic_store_n(&publisher->n_probe_received, 0, __ATOMIC_RELEASE);

	g_autofree uint8_t *payload = g_malloc(plan->payload_size);

	payload_write(payload, &run->pattern, &head);
	mqtt_encode_publish(
		&loop->out,
		&(MqttPublishHead){
			.protocol = plan->protocol,
			.expiry_s = VMQ_NO_EXPIRY,
			.topic = run->probe_topic != NULL ? vmq_bytes(run->probe_topic) : topic,
			.payload = {payload, plan->payload_size},
		});
	client_send(&publisher->client);
}

void
publisher_on_probe_received(Publisher *publisher, Run *run, uint32_t probe)
{
	if (__atomic_load_n(&publisher->probe, __ATOMIC_ACQUIRE) == probe &&
	    __atomic_add_fetch(&publisher->n_probe_received, 1, __ATOMIC_ACQ_REL) ==
	            publisher->n_probe_receivers)
		__atomic_fetch_add(&run->n_probed, 1, __ATOMIC_RELEASE);
}
