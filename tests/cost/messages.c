/* SPDX-License-Identifier: Apache-2.0 */
/* messages.c - the cost of PUBLISH, acknowledgements and retained messages */
#include "cost/cost.h"

#include "core/common/core.h"
#include "core/storage/retained.h"
#include "core/sys.h"
#include "mqtt/packet.h"
#include "session/dead_letters.h"
#include "session/session.h"

static const Login login = {.client_id = "client"}, other_login = {.client_id = "other"};

/* ---- clients ---- */

static void
subscribe(Client *client, GPtrArray *filters, unsigned options, uint32_t id)
{
	Buf packets = {0};

	packet_subscribe(&packets, filters, options, id);
	client_send(client, &packets);
	g_ptr_array_unref(filters);
}

/* Frees the topics. */
static void
publish(Client *client, GPtrArray *topics, unsigned options)
{
	Buf packets = {0};

	for (guint i = 0; i < topics->len; i++)
		packet_publish(&packets, topics->pdata[i], options,
		               (options & 3) ? (uint16_t) (i + 1) : 0, 0);
	client_send(client, &packets);
	g_ptr_array_unref(topics);
}

/* n times the same topic. */
static GPtrArray *
same(const char *topic, unsigned n)
{
	GPtrArray *topics = g_ptr_array_new();

	for (unsigned i = 0; i < n; i++)
		g_ptr_array_add(topics, (char *) topic);
	return topics;
}

/*
 * 2^k different filters of k levels, each "a" or "+", and `last`. The search for a topic "a/a/…"
 * visits all.
 */
static GPtrArray *
forks(unsigned n, const char *last)
{
	GPtrArray *filters = g_ptr_array_new_with_free_func(g_free);

	for (unsigned i = 0; i < n; i++) {
		GString *filter = g_string_new(NULL);

		for (unsigned bit = 1; bit < n; bit <<= 1)
			g_string_append(filter, i & bit ? "+/" : "a/");
		g_string_append(filter, last);
		g_ptr_array_add(filters, g_string_free(filter, FALSE));
	}
	return filters;
}

static char *
topic_through_forks(unsigned n)
{
	GString *topic = g_string_new(NULL);

	for (unsigned bit = 1; bit < n; bit <<= 1)
		g_string_append(topic, "a/");
	return g_string_free(topic, FALSE);
}

/* ---- PUBLISH ---- */

static void
publish_own(unsigned n)
{
	Client client;

	client_login(&client, &login);
	subscribe(&client, cost_names("a/", n, ""), 0, 0);
	subscribe(&client, same("own", 1), 0, 0);
	subscribe(&client, same("foreign", 1), NO_LOCAL, 0);
	cost_start();
	publish(&client, same("own", n), 0);
	cost_stop();
	client_close(&client);
}

static void
publish_wildcards(unsigned n)
{
	Client client;

	client_login(&client, &login);
	subscribe(&client, cost_names("+/", n, "/+"), 0, 0);
	cost_start();
	publish(&client, cost_names("a/", n, "/b"), 0);
	cost_stop();
	client_close(&client);
}

static void
publish_forks(unsigned n)
{
	Client           client;
	g_autofree char *before = topic_through_forks(n);

	client_login(&client, &login);
	subscribe(&client, forks(n, "x"), 0, 0);
	cost_start();
	publish(&client, cost_names(before, n / 8, ""), 0);
	cost_stop();
	client_close(&client);
}

/* All clients have written before the broker reads from the first one. */
static void
publish_together(unsigned n)
{
	Client             client;
	unsigned           n_others = n / 8;
	g_autofree char   *before = topic_through_forks(n);
	g_autofree Client *others = g_new(Client, n_others);
	g_autoptr(GPtrArray) ids = cost_names("other", n_others, "");

	client_login(&client, &login);
	subscribe(&client, forks(n, "x"), 0, 0);
	for (unsigned i = 0; i < n_others; i++)
		client_login(&others[i], &(Login){.client_id = ids->pdata[i]});
	cost_start();
	for (unsigned i = 0; i < n_others; i++) {
		g_autofree char *topic = g_strdup_printf("%s%u", before, i);
		Buf              packets = {0};

		packet_publish(&packets, topic, 0, 0, 0);
		client_write(&others[i], &packets);
		buf_free(&packets);
	}
	publish(&client, same("b", 1), 0);
	for (unsigned i = 0; i < n_others; i++)
		client_send(&others[i], &(Buf){0});
	cost_stop();
	for (unsigned i = 0; i < n_others; i++)
		client_close(&others[i]);
	client_close(&client);
}

static void
publish_identifiers(unsigned n)
{
	Client           client;
	g_autofree char *before = topic_through_forks(n);

	client_login(&client, &login);
	subscribe(&client, forks(n, "+"), 0, 7);
	cost_start();
	publish(&client, cost_names(before, 1, ""), 0);
	cost_stop();
	client_close(&client);
}

static void
publish_levels(unsigned n)
{
	Client     client;
	GString   *topic = g_string_new("a");
	GPtrArray *topics = g_ptr_array_new_with_free_func(g_free);

	for (unsigned i = 1; i < n; i++)
		g_string_append(topic, "/a");
	g_ptr_array_add(topics, g_string_free(topic, FALSE));
	client_login(&client, &login);
	subscribe(&client, cost_names("a/a/a/", 1, "/#"), 0, 0);
	cost_start();
	publish(&client, topics, 0);
	cost_stop();
	client_close(&client);
}

static void
publish_aliases(unsigned n)
{
	Client client;
	Buf    packets = {0};
	g_autoptr(GPtrArray) topics = cost_names("a/", n, "");

	client_login(&client, &login);
	for (unsigned i = 0; i < n; i++)
		packet_publish(&packets, topics->pdata[i], 0, 0, (uint16_t) (i + 1));
	for (unsigned i = 0; i < n; i++)
		packet_publish(&packets, "", 0, 0, (uint16_t) (i + 1));
	cost_start();
	client_send(&client, &packets);
	cost_stop();
	client_close(&client);
}

static void
receive_aliases(unsigned n)
{
	Client client;

	client_login(&client, &(Login){.client_id = "client", .alias_maximum = UINT16_MAX});
	subscribe(&client, same("#", 1), 0, 0);
	cost_start();
	publish(&client, cost_equal_hashes("topic", n), 0);
	cost_stop();
	client_close(&client);
}

/* n members of a shared group are disconnected, and one is connected. */
static void
publish_disconnected(unsigned n)
{
	Client client, member;
	g_autoptr(GPtrArray) ids = cost_names("member", n, "");

	for (unsigned i = 0; i < n; i++) {
		client_login(&member, &(Login){.client_id = ids->pdata[i], .persists = true});
		subscribe(&member, same("$share/group/a", 1), 0, 0);
		client_close(&member);
	}
	client_login(&client, &login);
	subscribe(&client, same("$share/group/a", 1), 0, 0);
	cost_start();
	publish(&client, same("a", n), 0);
	cost_stop();
	g_assert(client.n_publishes == n);
	client_close(&client);
}

/* ---- acknowledgements ---- */

/* Acknowledges the last n messages that were received, beginning with the last one. */
static void
acknowledge(Client *client, unsigned n, unsigned type)
{
	Buf packets = {0};

	for (guint i = 0; i < n; i++)
		packet_ack(&packets, type,
		           g_array_index(client->packet_ids, uint16_t,
		                         client->packet_ids->len - 1 - i));
	client_send(client, &packets);
}

static void
acknowledge_qos1(unsigned n)
{
	Client client;

	client_login(&client, &login);
	subscribe(&client, same("a", 1), 1, 0);
	publish(&client, same("a", n), 1);
	cost_start();
	acknowledge(&client, n, MQTT_PUBACK);
	cost_stop();
	client_close(&client);
}

static void
acknowledge_qos2(unsigned n)
{
	Client client, other;

	client_login(&client, &login);
	client_login(&other, &other_login);
	subscribe(&client, same("a", 1), 2, 0);
	publish(&other, same("a", n), 2);
	client_wait_for(&client, n);
	cost_start();
	acknowledge(&client, n, MQTT_PUBREC);
	acknowledge(&client, n, MQTT_PUBCOMP);
	cost_stop();
	client_close(&client);
	client_close(&other);
}

/* The client is behind, as long topics fill its socket. Six topics of different rates then have both QoS 0 and 1. */
static void
read_mixed_burst(unsigned n)
{
	enum { N_LONG = 500 };
	Client           client, other;
	Buf              packets = {0};
	Limits           limits = *core_limits();
	g_autofree char *long_topic = g_strnfill(1000, 'a');
	g_autoptr(GRand) rand = g_rand_new_with_seed(1);

	limits.max_unsent_bytes = 64 << 10;
	limits.is_unsent_default = true;
	limits.max_burst_bytes = 1 << 30;
	limits.max_burst_time_ms = 3600 * 1000;
	core_set_limits(&limits);
	client_login(&client, &login);
	client_login(&other, &other_login);
	subscribe(&client, same("+", 1), 1, 0);
	publish(&other, same(long_topic, N_LONG), 0);
	for (unsigned i = 0; i < n; i++) {
		char     topic[] = {(char) ('0' + g_bit_storage(g_rand_int(rand) % 64)), '\0'};
		unsigned qos = g_rand_boolean(rand);

		packet_publish(&packets, topic, qos, (uint16_t) (qos * (i + 1)), 0);
	}
	client_send(&other, &packets);
	g_assert(vmq_counter_read(core.counters.burst_bytes) > 0);
	cost_start();
	client_wait_for(&client, N_LONG + n);
	cost_stop();
	client_close(&client);
	client_close(&other);
}

/* Groups get queues, and each member takes one message at a time. */
static void
start_pools(void)
{
	Limits limits = *core_limits();

	limits.max_inflight = 1;
	core_set_limits(&limits);
	sessions_start_groups();
	dead_letters_start(session_add, session_end);
}

static void
work_off(Client *worker, unsigned n)
{
	cost_start();
	for (unsigned i = 1; i <= n; i++) {
		client_wait_for(worker, i);
		acknowledge(worker, 1, MQTT_PUBACK);
	}
	cost_stop();
	client_close(worker);
}

static void
acknowledge_in_groups(unsigned n)
{
	Client worker;

	start_pools();
	client_login(&worker, &login);
	subscribe(&worker, cost_names("$share/group/a", n, ""), 1, 0);
	publish(&worker, cost_names("a", n, ""), 1);
	work_off(&worker, n);
}

static void
acknowledge_beside_busy(unsigned n)
{
	g_autoptr(GPtrArray) ids = cost_names("member", n, "");
	g_autofree Client *members = g_new(Client, n);

	start_pools();
	for (unsigned i = 0; i < n; i++) {
		client_login(&members[i], &(Login){.client_id = ids->pdata[i]});
		subscribe(&members[i], same("$share/group/a", 1), 1, 0);
	}
	publish(&members[0], same("a", 2 * n), 1);
	work_off(&members[0], n);
	for (unsigned i = 1; i < n; i++)
		client_close(&members[i]);
}

/* The first message is never acknowledged, and the n messages after it are already. */
static void
acknowledge_behind_gap(unsigned n)
{
	Client client, other;

	client_login(&client, &login);
	client_login(&other, &other_login);
	subscribe(&client, same("a", 1), 1, 0);
	publish(&other, same("a", n + 1), 1);
	client_wait_for(&client, n + 1);
	acknowledge(&client, n, MQTT_PUBACK);
	publish(&other, same("a", n), 1);
	client_wait_for(&client, 2 * n + 1);
	cost_start();
	acknowledge(&client, n, MQTT_PUBACK);
	cost_stop();
	client_close(&client);
	client_close(&other);
}

/* The first n messages are never acknowledged, and packet identifiers wrap around to theirs. */
static void
publish_wrapped(unsigned n)
{
	enum { AT_ONCE = 1000 };
	Client client, other;

	client_login(&client, &login);
	client_login(&other, &other_login);
	subscribe(&client, same("a", 1), 1, 0);
	publish(&other, same("a", n), 1);
	client_wait_for(&client, n);
	for (unsigned last = n; last < UINT16_MAX; last += AT_ONCE) {
		publish(&other, same("a", AT_ONCE), 1);
		client_wait_for(&client, last + AT_ONCE);
		acknowledge(&client, AT_ONCE, MQTT_PUBACK);
	}
	cost_start();
	publish(&other, same("a", n), 1);
	client_wait_for(&client, client.n_publishes + 1);
	acknowledge(&client, n, MQTT_PUBACK);
	cost_stop();
	client_close(&client);
	client_close(&other);
}

static void
release(unsigned n)
{
	Client client;
	Buf    packets = {0};

	client_login(&client, &login);
	publish(&client, same("a", n), 2);
	for (unsigned i = 0; i < n; i++)
		packet_ack(&packets, MQTT_PUBREL, (uint16_t) (n - i));
	cost_start();
	client_send(&client, &packets);
	cost_stop();
	client_close(&client);
}

/* ---- retained messages ---- */

static void
clear(Client *client, GPtrArray *topics)
{
	Buf packets = {0};

	for (guint i = 0; i < topics->len; i++)
		packet_clear(&packets, topics->pdata[i]);
	client_send(client, &packets);
	g_ptr_array_unref(topics);
}

static void
retain(unsigned n)
{
	Client client;

	client_login(&client, &login);
	cost_start();
	publish(&client, cost_names("a/", n, ""), RETAIN);
	cost_stop();
	client_close(&client);
}

static void
retain_clear(unsigned n)
{
	Client client;

	client_login(&client, &login);
	publish(&client, cost_names("a/", n, ""), RETAIN);
	cost_start();
	clear(&client, cost_names("a/", n, ""));
	cost_stop();
	client_close(&client);
}

static void
sweep(unsigned n)
{
	Client client;

	core.node_id = "node"; /* a node of a cluster keeps tombstones of cleared topics */
	client_login(&client, &login);
	clear(&client, cost_names("a/", n, ""));
	cost_start();
	retained_sweep(core.retained, 0);
	for (unsigned i = 0; i < n / 100; i++)
		cost_turn();
	cost_stop();

	g_autoptr(GPtrArray) left = retained_collect(core.retained, NULL, RETAINED_ALL);

	g_assert(left->len == 0);
	client_close(&client);
}

/* ---- $SYS ---- */

static void
say_sys(unsigned n)
{
	Client client;

	client_login(&client, &login);
	publish(&client, cost_names("a/", n, ""), RETAIN);
	subscribe(&client, cost_names("b/", n, ""), 0, 0);
	cost_start();
	sys_publish_every(3600 * 1000);
	cost_stop();
	sys_stop();
	client_close(&client);
}

const Cost cost_messages[] = {
	{"publish-own", 1000, publish_own,
         "n messages to itself, by a client with n filters and one No Local"},
	{"publish-wildcards", 1000, publish_wildcards,
         "n topics, each of which one of n wildcard filters matches"},
	{"publish-forks", 1024, publish_forks,
         "n/8 topics that go through n wildcard filters and match none", COST_TURN},
	{"publish-together", 1024, publish_together,
         "n/8 clients publish at once, each through n wildcard filters", COST_TURN},
	{"publish-identifiers", 1024, publish_identifiers,
         "a message that n filters of one client match"},
	{"publish-levels", 1000, publish_levels, "a topic of n levels"},
	{"publish-aliases", 1000, publish_aliases, "n topics by their aliases"},
	{"receive-aliases", 1024, receive_aliases,
         "n topics that have the same g_str_hash(), sent by alias"},
	{"publish-disconnected", 500, publish_disconnected,
         "n messages to a shared group with n disconnected members"},
	{"puback", 1000, acknowledge_qos1, "PUBACK for n messages in flight, the last one first"},
	{"puback-groups", 100, acknowledge_in_groups,
         "a member of n shared groups takes one waiting message of each"},
	{"puback-members", 100, acknowledge_beside_busy,
         "a member takes n waiting messages, while the n others of its group are busy"},
	{"puback-gap", 1000, acknowledge_behind_gap,
         "PUBACK for n messages, where n before them are acknowledged, but not the first"},
	{"burst-mixed", 4000, read_mixed_burst,
         "a subscriber that is behind reads n messages, in topics that mix QoS 0 and 1"},
	{"pubrec-pubcomp", 1000, acknowledge_qos2,
         "PUBREC and PUBCOMP for n in flight, the last one first"},
	{"pubrel", 1000, release, "PUBREL for n messages, the last one first"},
	{"publish-wrapped", 500, publish_wrapped,
         "n messages when packet identifiers wrap around to n that are in flight"},
	{"retain", 1000, retain, "n retained messages"},
	{"retain-clear", 1000, retain_clear, "n retained messages are cleared"},
	{"retain-sweep", 1000, sweep, "the tombstones of n cleared topics are removed"},
	{"sys", 1000, say_sys, "$SYS, with n retained messages and n filters"},
	{NULL},
};
