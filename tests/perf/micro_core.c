/* SPDX-License-Identifier: Apache-2.0 */
/* micro_core.c - messages, subscriptions and sessions in a broker with one worker */
#include "micro.h"

#include "core/storage/retained.h"
#include "core_fixture.h"
#include "micro_client.h"
#include "mqtt/topic.h"
#include "route/router.h"

/*
 * 10,000 filters of four shapes, with x and y below WIDTH. One filter of each matches "m/x/y/x+y":
 *
 *     m/x/y/(x+y)      m/x/+/y      m/+/x/y      m/x/y/#
 */
#define WIDTH 50
#define SHAPES 4
#define N_TOPICS (WIDTH * WIDTH)

#define N_RETAINED 10000 /* below ROWS topic levels */
#define ROWS 100

#define FAN_OUT 10
#define N_NAMES 100

/* Returns whether the message had a subscriber. */
static bool
publish(Client *client, uint8_t qos, uint16_t packet_id)
{
	VmqDraft draft = micro_draft(qos);

	draft.publisher = session_addr(client->session);
	return session_recv_publish(client->session, &draft, packet_id) == VMQ_REASON_SUCCESS;
}

/* ---- names, which are created before the operations ---- */

static GPtrArray *
names_new(const char *before, const char *after, unsigned n)
{
	GPtrArray *names = g_ptr_array_new_with_free_func(g_free);

	for (unsigned i = 0; i < n; i++)
		g_ptr_array_add(names, g_strdup_printf("%s%u%s", before, i, after));
	return names;
}

static const char *
name_at(const GPtrArray *names, unsigned i)
{
	return names->pdata[i % names->len];
}

/* ---- filters ---- */

static void
add_filter(unsigned shape, unsigned x, unsigned y)
{
	/* Each filter has a different sink. */
	VmqAddr          addr = {.generation = 1, .slot = shape * N_TOPICS + x * WIDTH + y};
	VmqGrant         grant = {.qos = 1};
	g_autofree char *filter = shape == 0   ? g_strdup_printf("m/%u/%u/%u", x, y, x + y)
	                          : shape == 1 ? g_strdup_printf("m/%u/+/%u", x, y)
	                          : shape == 2 ? g_strdup_printf("m/+/%u/%u", x, y)
	                                       : g_strdup_printf("m/%u/%u/#", x, y);

	router_add(core.router, filter, addr, &grant);
}

static void
add_filters(void)
{
	for (unsigned shape = 0; shape < SHAPES; shape++)
		for (unsigned i = 0; i < N_TOPICS; i++)
			add_filter(shape, i / WIDTH, i % WIDTH);
}

/* The topics that have a matching filter of each shape. */
static GPtrArray *
topics_new(void)
{
	GPtrArray *topics = g_ptr_array_new_with_free_func(g_free);

	for (unsigned x = 0; x < WIDTH; x++)
		for (unsigned y = 0; x + y < WIDTH; y++)
			g_ptr_array_add(topics, g_strdup_printf("m/%u/%u/%u", x, y, x + y));
	return topics;
}

static uint64_t
match(unsigned n)
{
	g_autoptr(GPtrArray) topics = topics_new();
	Matches  matches = {0};
	uint64_t results = 0;

	fixture_start(1);
	add_filters();
	for (unsigned i = 0; i < n; i++) {
		VmqBytes topic = vmq_bytes(name_at(topics, i));

		if (!mqtt_topic_is_valid(topic))
			continue;
		router_match(core.router, topic, 0, &matches);
		results += matches.n;
		matches_clear(&matches);
	}
	matches_free(&matches);
	fixture_stop();
	return results;
}

/* The cache stores a topic only after several lookups, and grows at the same time. */
#define ROUNDS_TO_LEARN 50

static uint64_t
match_known(unsigned n)
{
	g_autoptr(GPtrArray) topics = topics_new();
	uint64_t results = 0;

	fixture_start(1);
	add_filters();
	for (unsigned i = 0; i < ROUNDS_TO_LEARN * topics->len; i++)
		route_cache_match(core.router, vmq_bytes(name_at(topics, i)), 0);
	for (unsigned i = 0; i < n; i++)
		results += route_cache_match(core.router, vmq_bytes(name_at(topics, i)), 0)->n;
	fixture_stop();
	return results;
}

static uint64_t
subscribe_and_leave(unsigned n)
{
	g_autoptr(GPtrArray) filters = names_new("m/+/", "/a/#", N_NAMES);
	Client   client;
	uint64_t results = 0;

	fixture_start(1);
	add_filters();
	connect_client(&client, "client");
	for (unsigned i = 0; i < n; i++) {
		const char *filter = name_at(filters, i);

		results += subscribe(&client, filter, 1) &&
		           session_unsubscribe(client.session, filter) == VMQ_REASON_SUCCESS;
	}
	disconnect_client(&client);
	fixture_stop();
	return results;
}

/* ---- deliveries ---- */

static uint64_t
fan_out(const char *filter, unsigned n_subscribers, unsigned n)
{
	g_autoptr(GPtrArray) names = names_new("subscriber", "", n_subscribers);
	Client   publisher, subscribers[FAN_OUT];
	uint64_t results = 0;

	fixture_start(1);
	connect_client(&publisher, "publisher");
	for (unsigned i = 0; i < n_subscribers; i++) {
		connect_client(&subscribers[i], name_at(names, i));
		subscribe(&subscribers[i], filter, 0);
	}
	for (unsigned i = 0; i < n; i++)
		publish(&publisher, 0, 0);
	for (unsigned i = 0; i < n_subscribers; i++)
		results += subscribers[i].n_bytes;
	for (unsigned i = 0; i < n_subscribers; i++)
		disconnect_client(&subscribers[i]);
	disconnect_client(&publisher);
	fixture_stop();
	return results;
}

static uint64_t
deliver_to_one(unsigned n)
{
	return fan_out(MICRO_TOPIC, 1, n);
}

static uint64_t
deliver_to_ten(unsigned n)
{
	return fan_out(MICRO_TOPIC, FAN_OUT, n);
}

static uint64_t
deliver_to_one_of_ten(unsigned n)
{
	return fan_out("$share/group/" MICRO_TOPIC, FAN_OUT, n);
}

static bool
qos_1_once(Client *publisher, Client *subscriber, uint16_t packet_id)
{
	(void) packet_id;
	return publish(publisher, 1, 1) &&
	       session_recv_puback(subscriber->session, subscriber->packet_id,
	                           VMQ_REASON_SUCCESS) == VMQ_REASON_SUCCESS;
}

static bool
qos_2_once(Client *publisher, Client *subscriber, uint16_t packet_id)
{
	Session *receiver = subscriber->session;

	return publish(publisher, 2, packet_id) &&
	       session_recv_pubrec(receiver, subscriber->packet_id, 0) == VMQ_REASON_SUCCESS &&
	       session_recv_pubcomp(receiver, subscriber->packet_id) == VMQ_REASON_SUCCESS &&
	       session_recv_pubrel(publisher->session, packet_id) == VMQ_REASON_SUCCESS;
}

static uint64_t
round_trip(bool (*once)(Client *publisher, Client *subscriber, uint16_t packet_id), unsigned n)
{
	Client   publisher, subscriber;
	uint64_t results = 0;

	fixture_start(1);
	connect_client(&publisher, "publisher");
	connect_client(&subscriber, "subscriber");
	subscribe(&subscriber, MICRO_TOPIC, 2);
	for (unsigned i = 0; i < n; i++)
		results += once(&publisher, &subscriber, (uint16_t) (i % UINT16_MAX + 1));
	if (subscriber.n_published != n)
		results = 0;
	disconnect_client(&subscriber);
	disconnect_client(&publisher);
	fixture_stop();
	return results;
}

static uint64_t
qos_1(unsigned n)
{
	return round_trip(qos_1_once, n);
}

static uint64_t
qos_2(unsigned n)
{
	return round_trip(qos_2_once, n);
}

/* ---- retained ---- */

static void
retain_all(void)
{
	for (unsigned i = 0; i < N_RETAINED; i++) {
		g_autofree char *topic = g_strdup_printf("r/%u/%u", i / ROWS, i % ROWS);

		fixture_retain(topic, "on", 0);
	}
}

static uint64_t
scan_retained(unsigned n)
{
	Client   client;
	uint64_t results;

	fixture_start(1);
	retain_all();
	connect_client(&client, "client");
	for (unsigned i = 0; i < n; i++) {
		subscribe(&client, "r/#", 0);
		while (client.n_published < (uint64_t) (i + 1) * N_RETAINED)
			turn_once(); /* each turn sends some of them */
		session_unsubscribe(client.session, "r/#");
	}
	results = client.n_published;
	disconnect_client(&client);
	fixture_stop();
	return results;
}

static uint64_t
retain_again(unsigned n)
{
	g_autoptr(GPtrArray) topics = names_new("r/7/", "", ROWS);
	uint64_t results = 0;

	fixture_start(1);
	retain_all();
	for (unsigned i = 0; i < n; i++) {
		VmqDraft draft = micro_draft(0);

		draft.topic = vmq_bytes(name_at(topics, i));
		draft.retain = true;
		results += publish_submit(&draft) == VMQ_REASON_NO_MATCHING_SUBSCRIBERS;
	}
	if (retained_count(core.retained) != N_RETAINED)
		results = 0;
	fixture_stop();
	return results;
}

/* ---- sessions ---- */

static uint64_t
connect_and_disconnect(unsigned n)
{
	g_autoptr(GPtrArray) ids = names_new("client", "", N_NAMES);
	Client   client;
	uint64_t results = 0;

	fixture_start(1);
	for (unsigned i = 0; i < n; i++) {
		connect_client(&client, name_at(ids, i));
		results += disconnect_client(&client) && sessions_count() == 0;
	}
	fixture_stop();
	return results;
}

const Micro micro_core[] = {
	{"match", match, SHAPES, 10000,
         "the subscribers of a topic are found among 10,000 filters"},
	{"match-known", match_known, SHAPES, 10000,
         "the subscribers of a topic are found in the cache"},
	{"subscribe", subscribe_and_leave, 1, 1000,
         "a filter is added to 10,000 others, and removed"},
	{"deliver-to-1", deliver_to_one, MICRO_PAYLOAD_BYTES, 10000,
         "a QoS 0 message for one subscriber"},
	{"deliver-to-10", deliver_to_ten, FAN_OUT *MICRO_PAYLOAD_BYTES, 1000,
         "a QoS 0 message for ten subscribers"},
	{"deliver-shared", deliver_to_one_of_ten, MICRO_PAYLOAD_BYTES, 10000,
         "a QoS 0 message for a shared group of ten"},
	{"qos-1", qos_1, 1, 10000, "a QoS 1 message with all acknowledgements"},
	{"qos-2", qos_2, 1, 10000, "a QoS 2 message with all acknowledgements"},
	{"retain", retain_again, 1, 1000, "one of 10,000 retained messages is replaced"},
	{"retained-scan", scan_retained, N_RETAINED, 2,
         "10,000 retained messages are sent to a new subscriber"},
	{"connect", connect_and_disconnect, 1, 1000, "a client connects and disconnects"},
	{NULL},
};
