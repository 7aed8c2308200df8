/* SPDX-License-Identifier: Apache-2.0 */
/* subscriber.c - clients that subscribe, acknowledge, and verify what they receive */
#include "mqtt/encode.h"
#include "tools/bench/load.h"

#define FILTERS_PER_PACKET 500u

void
subscriber_init(Subscriber *subscriber, Run *run, unsigned index)
{
	const Plan   *plan = run->plan;
	const Topics *topics = &run->topics;

	client_init(&subscriber->client, plan->n_publishers + index,
	            &plan->subscribe_at.list[index % plan->subscribe_at.n]);
	subscriber->client.subscriber = subscriber;
	subscriber->index = index;
	subscriber->topic = index % topics->n_topics;
	if (topics->kind == TOPICS_RETAINED)
		subscriber->has_retained = g_new0(uint8_t, topics->n_topics / 8 + 1);
	else
		tracker_init(&subscriber->tracker,
		             publishers_count_sources(run, subscriber->topic));
}

void
subscriber_clear(Subscriber *subscriber)
{
	client_close(&subscriber->client);
	tracker_clear(&subscriber->tracker);
	g_free(subscriber->has_retained);
}

uint16_t
subscriber_subscribe(Subscriber *subscriber)
{
	Loop       *loop = subscriber->client.loop;
	const Run  *run = loop->run;
	const Plan *plan = run->plan;
	unsigned    n_own = topics_count_filters(&run->topics, subscriber->index);
	unsigned    n = n_own + (run->probe_topic != NULL ? 1 : 0);
	uint16_t    n_packets = 0;
	Buf         filters = {0};
	char        filter[TOPICS_FILTER_ROOM];

	for (unsigned i = 0, until; i < n; i = until) {
		until = MIN(n, i + FILTERS_PER_PACKET);
		for (unsigned j = i; j < until; j++) {
			if (j < n_own)
				topics_write_filter(&run->topics, subscriber->index, j, filter);
			else
				g_strlcpy(filter, run->probe_topic, sizeof filter);
			mqtt_subscribe_append(
				&filters, plan->protocol,
				&(MqttSubscription){.filter = vmq_bytes(filter), .qos = plan->qos});
		}
		mqtt_encode_subscribe(&loop->out, plan->protocol,
		                      &(MqttSubscribe){.packet_id = ++n_packets,
		                                       .n_filters = until - i,
		                                       .filters = buf_bytes(&filters)});
		buf_clear(&filters);
	}
	buf_free(&filters);
	return n_packets;
}

static inline void
acknowledge(Loop *loop, uint8_t first, uint16_t packet_id)
{
	uint8_t *at = buf_reserve(&loop->out, 4);

	at[0] = first;
	at[1] = 2;
	at[2] = (uint8_t) (packet_id >> 8);
	at[3] = (uint8_t) packet_id;
	buf_added(&loop->out, 4);
}

/* Counts an ordinary message, and tells its publisher that it has been delivered. */
static inline void
count_message(Subscriber *subscriber, Publisher *publisher, const PayloadHead *head, int64_t now_ns)
{
	Loop      *loop = subscriber->client.loop;
	Tracker   *tracker = &subscriber->tracker;
	const bool is_sparse = loop->run->is_sparse;
	uint32_t   seq = (uint32_t) head->seq, next = tracker->next[publisher->source];
	Arrival    arrival = is_sparse ? tracker_note_sparse(tracker, publisher->source, seq)
	                               : tracker_note(tracker, publisher->source, seq);

	if (arrival == ARRIVAL_DUPLICATE) {
		loop->counters.duplicates++;
		return;
	}
	loop->counters.received++;
	if (loop->is_measuring)
		histogram_add(&loop->latency, (uint64_t) MAX(now_ns - head->time_ns, 0));
	if (arrival == ARRIVAL_LATE)
		loop->counters.late++;
	if (!publisher->waits_for_delivery)
		return;
	/* The publisher does not wait for skipped messages. Should they arrive, they are late. */
	if (arrival == ARRIVAL_AHEAD)
		for (; next != seq; next++)
			publisher_on_delivered(publisher, loop, next);
	if (arrival != ARRIVAL_LATE || is_sparse)
		publisher_on_delivered(publisher, loop, seq);
}

/* Retained messages may arrive in any order, each once. */
static void
count_retained(Subscriber *subscriber, unsigned topic)
{
	Counters *counters = &subscriber->client.loop->counters;
	uint8_t   bit = (uint8_t) (1u << topic % 8);

	if (subscriber->has_retained[topic / 8] & bit)
		counters->duplicates++;
	else
		counters->received++;
	subscriber->has_retained[topic / 8] |= bit;
}

/*
 * Returns the publisher of a message; NULL if nobody published it like this, or if it is not for
 * this subscriber.
 */
static inline Publisher *
identify(Subscriber *subscriber, const ScanPublish *publish, PayloadHead *head, unsigned *topic)
{
	Run          *run = subscriber->client.loop->run;
	const Topics *topics = &run->topics;

	if (!payload_read(publish->payload, publish->payload_size, &run->pattern, head) ||
	    head->publisher >= run->n_publishers)
		return NULL;
	if (head->is_probe)
		return &run->publishers[head->publisher];
	*topic = run->is_sparse ? topics_choose(topics, head->publisher, head->seq)
	                        : run->publishers[head->publisher].topic;
	if (publish->topic_size != topics->name_size ||
	    memcmp(publish->topic, topics_name(topics, *topic), topics->name_size) != 0)
		return NULL;
	if (run->is_sparse ? !topics_is_receiver(topics, *topic, subscriber->index)
	                   : *topic != subscriber->topic)
		return NULL;
	return &run->publishers[head->publisher];
}

void
subscriber_on_publish(Subscriber *subscriber, const Frame *frame, int64_t now_ns)
{
	Loop       *loop = subscriber->client.loop;
	ScanPublish publish;
	PayloadHead head;
	unsigned    topic = 0;

	if (!scan_publish(frame, loop->run->plan->protocol == MQTT_V5, &publish)) {
		run_fail(loop->run, "client %u: the broker sent a malformed PUBLISH",
		         subscriber->client.number);
		return;
	}
	if (publish.qos == 1)
		acknowledge(loop, MQTT_PUBACK << 4, publish.packet_id);
	else if (publish.qos == 2)
		acknowledge(loop, MQTT_PUBREC << 4, publish.packet_id);

	Publisher *publisher = identify(subscriber, &publish, &head, &topic);

	if (publisher == NULL)
		loop->counters.damaged++;
	else if (head.is_probe)
		publisher_on_probe_received(publisher, loop->run, (uint32_t) head.seq);
	else if (subscriber->has_retained != NULL)
		count_retained(subscriber, topic);
	else
		count_message(subscriber, publisher, &head, now_ns);
}

void
subscriber_on_pubrel(Subscriber *subscriber, const Frame *frame)
{
	Loop    *loop = subscriber->client.loop;
	uint16_t packet_id;
	uint8_t  reason;

	if (scan_ack(frame, &packet_id, &reason))
		acknowledge(loop, MQTT_PUBCOMP << 4, packet_id);
	else
		run_fail(loop->run, "client %u: the broker sent a malformed PUBREL",
		         subscriber->client.number);
}
