/* SPDX-License-Identifier: Apache-2.0 */
/* filters.c - the cost of SUBSCRIBE and UNSUBSCRIBE */
#include "cost/cost.h"

#include "core/common/core.h"
#include "journal/image.h"

#include <vibemq/sink.h>

/* ---- clients and their filters ---- */

static const Login login = {.client_id = "client"}, other_login = {.client_id = "other"};

static void
subscribe(Client *client, GPtrArray *filters)
{
	Buf packets = {0};

	packet_subscribe(&packets, filters, 0, 0);
	client_send(client, &packets);
}

static void
unsubscribe(Client *client, GPtrArray *filters)
{
	Buf packets = {0};

	packet_unsubscribe(&packets, filters);
	client_send(client, &packets);
}

static void
retain(Client *client, GPtrArray *topics)
{
	Buf packets = {0};

	for (guint i = 0; i < topics->len; i++)
		packet_publish(&packets, topics->pdata[i], RETAIN, 0, 0);
	client_send(client, &packets);
}

/* Measures a SUBSCRIBE to `filters`, by a client that already has the filters `before`. */
static void
measure_subscribe(GPtrArray *before, GPtrArray *filters)
{
	Client client;

	client_login(&client, &login);
	subscribe(&client, before);
	cost_start();
	subscribe(&client, filters);
	cost_stop();
	client_close(&client);
	g_ptr_array_unref(before);
	g_ptr_array_unref(filters);
}

static void
subscribe_many(unsigned n)
{
	measure_subscribe(cost_names("old/", n, "/a"), cost_names("new/", n, "/a"));
}

static void
subscribe_again(unsigned n)
{
	measure_subscribe(cost_names("new/", n, "/a"), cost_names("new/", n, "/a"));
}

static void
subscribe_groups(unsigned n)
{
	measure_subscribe(cost_names("$share/old", n, "/a"), cost_names("$share/new", n, "/a"));
}

static void
subscribe_equal_hashes(unsigned n)
{
	measure_subscribe(cost_equal_hashes("old", n), cost_equal_hashes("new", n));
}

static void
subscribe_deep(unsigned n)
{
	GPtrArray *filters = g_ptr_array_new_with_free_func(g_free);
	GString   *text = g_string_new("a");

	for (unsigned i = 1; i < n; i++)
		g_string_append(text, i % 2 ? "/+" : "/a");
	g_ptr_array_add(filters, g_string_free(text, FALSE));
	measure_subscribe(cost_names("old/", 1, ""), filters);
}

static void
measure_unsubscribe(GPtrArray *filters)
{
	Client client;

	client_login(&client, &login);
	subscribe(&client, filters);
	cost_start();
	unsubscribe(&client, filters);
	cost_stop();
	client_close(&client);
	g_ptr_array_unref(filters);
}

static void
unsubscribe_many(unsigned n)
{
	measure_unsubscribe(cost_names("old/", n, "/a"));
}

static void
unsubscribe_groups(unsigned n)
{
	measure_unsubscribe(cost_names("$share/old", n, "/a"));
}

/* n clients subscribe to one filter, one after the other, or unsubscribe from it. */
static void
share_a_filter(unsigned n, const char *filter, bool is_leaving)
{
	g_autoptr(GPtrArray) ids = cost_names("client", n, "");
	g_autoptr(GPtrArray) filters = g_ptr_array_new();
	g_autofree Client *clients = g_new(Client, n);

	g_ptr_array_add(filters, (char *) filter);
	for (unsigned i = 0; i < n; i++)
		client_login(&clients[i], &(Login){.client_id = ids->pdata[i]});
	if (!is_leaving)
		cost_start();
	for (unsigned i = 0; i < n; i++)
		subscribe(&clients[i], filters);
	if (is_leaving)
		cost_start();
	for (unsigned i = 0; is_leaving && i < n; i++)
		unsubscribe(&clients[i], filters);
	cost_stop();
	for (unsigned i = 0; i < n; i++)
		client_close(&clients[i]);
}

static void
subscribe_clients(unsigned n)
{
	share_a_filter(n, "a", false);
}

static void
unsubscribe_clients(unsigned n)
{
	share_a_filter(n, "a", true);
}

static void
join_group(unsigned n)
{
	share_a_filter(n, "$share/group/a", false);
}

static void
leave_group(unsigned n)
{
	share_a_filter(n, "$share/group/a", true);
}

/* ---- retained messages ---- */

/* Measures a SUBSCRIBE with retained messages on `topics`, until the matching ones have arrived. */
static void
measure_scan(GPtrArray *topics, GPtrArray *filters, unsigned n_matches)
{
	Client client, other;
	Buf    last = {0};

	client_login(&client, &login);
	client_login(&other, &other_login);
	retain(&other, topics);
	/* Live messages are sent after the retained ones, so this one arrives last. */
	g_ptr_array_add(filters, g_strdup("last"));
	cost_start();
	subscribe(&client, filters);
	packet_publish(&last, "last", 0, 0, 0);
	client_send(&client, &last);
	client_wait_for(&client, n_matches + 1);
	cost_stop();
	client_close(&client);
	client_close(&other);
	g_ptr_array_unref(topics);
	g_ptr_array_unref(filters);
}

static void
scan_nothing(unsigned n)
{
	measure_scan(cost_names("a/", n, ""), cost_names("b/", n, ""), 0);
}

/* The first scan finds a message, and the others wait until it is sent. */
static void
scan_behind_another(unsigned n)
{
	GPtrArray *filters = cost_names("a/", 1, "");

	g_ptr_array_extend_and_steal(filters, cost_names("b/", n, ""));
	measure_scan(cost_names("a/", 1, ""), filters, 1);
}

static void
scan_each(unsigned n)
{
	measure_scan(cost_names("a/", n, ""), cost_names("a/", n, ""), n);
}

static void
scan_all(unsigned n)
{
	GPtrArray *filters = g_ptr_array_new_with_free_func(g_free);

	g_ptr_array_add(filters, g_strdup("#"));
	measure_scan(cost_names("a/", n, ""), filters, n);
}

static void
scan_wildcards(unsigned n)
{
	measure_scan(cost_names("a/", n, "/b"), cost_names("+/+/", n / 10, ""), 0);
}

/* Wildcards at the first level do not match topics that begin with $. */
static void
scan_dollar_topics(unsigned n)
{
	measure_scan(cost_names("$", n, ""), cost_names("+/", n / 10, ""), 0);
}

/* ---- the journal ---- */

static void
apply(Image *image, Record record)
{
	Buf unit = {0};

	record.session = 1;
	buf_append_u8(&unit, RECORD_VERSION);
	record_encode(&unit, &record);
	g_assert(image_apply(image, buf_bytes(&unit)));
	buf_free(&unit);
}

/* What a restarted node, or one with a copy of the journal, reads for each SUBSCRIBE. */
static void
read_subscriptions(unsigned n)
{
	Image *image = image_new();
	g_autoptr(GPtrArray) filters = cost_names("a/", n, "");

	apply(image, (Record){.type = RECORD_SESSION, .client_id = vmq_bytes("client")});
	cost_start();
	for (unsigned i = 0; i < n; i++) {
		apply(image, (Record){.type = RECORD_SCANNED});
		apply(image,
		      (Record){.type = RECORD_SUBSCRIBE, .filter = vmq_bytes(filters->pdata[i])});
	}
	cost_stop();
	image_free(image);
}

/* ---- filters of another node ---- */

static void
tell_list(VmqAddr peer, const GPtrArray *filters)
{
	vmq_bulk_begin_list(peer);
	for (guint i = 0; i < filters->len; i++)
		g_assert_true(vmq_bulk_subscribe(peer, filters->pdata[i]));
	vmq_bulk_end_list(peer);
}

static void
link_again(unsigned n)
{
	static const VmqSinkOps ops = {0};
	g_autoptr(GPtrArray) old = cost_names("old/", n, "/commands/#");
	g_autoptr(GPtrArray) new = cost_names("new/", n, "/commands/#");
	VmqAddr peer = vmq_sink_open(&ops, NULL);

	cost_start();
	tell_list(peer, old);
	tell_list(peer, new);
	g_assert_cmpuint(vmq_bulk_count(peer), ==, n);
	for (guint i = 0; i < new->len; i++)
		vmq_bulk_unsubscribe(peer, new->pdata[i]);
	cost_stop();
	vmq_sink_close(peer);
}

const Cost cost_filters[] = {
	{"peer-filters", 1000, link_again,
         "another node tells n filters, replaces them over a new link, and removes them"},
	{"subscribe", 1000, subscribe_many, "n filters for a client that has n others"},
	{"subscribe-turn", 4000, subscribe_many, "the same", COST_TURN},
	{"subscribe-again", 1000, subscribe_again,
         "n filters to which the client has already subscribed"},
	{"subscribe-groups", 1000, subscribe_groups,
         "n shared groups on a filter that has n others"},
	{"subscribe-equal", 1024, subscribe_equal_hashes,
         "n filters that have the same g_str_hash()"},
	{"subscribe-deep", 1000, subscribe_deep, "a filter of n levels"},
	{"subscribe-clients", 500, subscribe_clients,
         "n clients, one after the other, to one filter"},
	{"subscribe-members", 500, join_group,
         "n clients, one after the other, to one shared group"},
	{"unsubscribe", 1000, unsubscribe_many, "n filters, all that the client has"},
	{"unsubscribe-groups", 1000, unsubscribe_groups, "n shared groups on one filter"},
	{"unsubscribe-clients", 500, unsubscribe_clients,
         "n clients, one after the other, from one filter"},
	{"unsubscribe-members", 500, leave_group,
         "n clients, one after the other, from one shared group"},
	{"subscribe-journal", 1000, read_subscriptions,
         "n filters of one client, each in a packet of its own, are read from the journal"},
	{"scan-nothing", 1000, scan_nothing, "n filters, n retained messages, none of which match"},
	{"scan-behind", 1000, scan_behind_another,
         "n filters, whose retained scans wait for that of another filter"},
	{"scan-each", 1000, scan_each,
         "n filters, each of which matches one of n retained messages"},
	{"scan-all", 1000, scan_all, "# on n retained messages"},
	{"scan-wildcards", 1000, scan_wildcards,
         "n/10 filters with wildcards, each of which visits n retained messages", COST_TURN},
	{"scan-dollar-topics", 500, scan_dollar_topics,
         "n/10 filters with wildcards, and n retained messages whose topics begin with $",
         COST_TURN},
	{NULL},
};
