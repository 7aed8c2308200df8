/* SPDX-License-Identifier: Apache-2.0 */
/* sessions.c - the cost of connecting, reconnecting and disconnecting */
#include "cost/cost.h"

#include "core/common/core.h"
#include "core/common/registry.h"
#include "journal/stall.h"
#include "net/listener/bans.h"
#include "route/router.h"
#include "session/session_priv.h"

static const Login login = {.client_id = "client", .persists = true};
static const Login login_again = {.client_id = "client", .persists = true, .resumes = true};
static const Login login_once = {.client_id = "client"};
static const Login other_login = {.client_id = "other"};

static void
subscribe(Client *client, GPtrArray *filters, unsigned options)
{
	Buf packets = {0};

	packet_subscribe(&packets, filters, options, 0);
	client_send(client, &packets);
	g_ptr_array_unref(filters);
}

static void
wait_for_filters(unsigned n)
{
	while (router_count(core.router) != n)
		cost_turn();
}

/* ---- CONNECT ---- */

static void
connect_properties(unsigned n)
{
	Client client;

	cost_start();
	client_login(&client, &(Login){.client_id = "client", .n_properties = n});
	cost_stop();
	client_close(&client);
}

static void
connect_equal_hashes(unsigned n)
{
	Client client;
	g_autoptr(GPtrArray) ids = cost_equal_hashes("client", n);

	cost_start();
	for (unsigned i = 0; i < n; i++) {
		client_login(&client, &(Login){.client_id = ids->pdata[i], .persists = true});
		client_close(&client);
	}
	cost_stop();
}

/* The plugin auth finds the user of each client in the same way. */
static void
connect_among_users(unsigned n)
{
	Client client;
	g_autoptr(GPtrArray) users = cost_equal_hashes("user/", n);

	bans_start();
	registry_open();
	for (unsigned i = 0; i < n; i++)
		if (!vmq_registry_add(users->pdata[i], "", 0, NULL) ||
		    !bans_add(&(Ban){.kind = BAN_CLIENT, .name = users->pdata[i]}, NULL))
			g_assert_not_reached();
	client_login(&client, &login_once);
	client_close(&client);
	cost_start();
	for (unsigned i = 0; i < n; i += 16) {
		g_assert(vmq_registry_find("", users->pdata[i]) != NULL);
		client_login(&client, &login_once);
		client_close(&client);
	}
	cost_stop();
}

/* ---- reconnecting ---- */

/* Measures how a client with these filters reconnects. */
static void
measure_return(GPtrArray *filters)
{
	Client client;

	client_login(&client, &login);
	subscribe(&client, filters, 0);
	client_close(&client);
	cost_start();
	client_login(&client, &login_again);
	cost_stop();
	client_close(&client);
}

static void
return_to_filters(unsigned n)
{
	measure_return(cost_names("a/", n, ""));
}

static void
return_to_groups(unsigned n)
{
	measure_return(cost_names("$share/group", n, "/a"));
}

static void
take_over(unsigned n)
{
	Client client, newer;

	client_login(&client, &login);
	subscribe(&client, cost_names("$share/group", n, "/a"), 0);
	cost_start();
	client_login(&newer, &login_again);
	cost_stop();
	client_close(&client);
	client_close(&newer);
}

/* Measures how a client reconnects that has n messages, in flight or queued. */
static void
measure_return_to_messages(unsigned n, bool are_in_flight)
{
	Client client, other;
	Buf    packets = {0};

	client_login(&client, &login);
	client_login(&other, &other_login);
	subscribe(&client, cost_names("a", 1, ""), 1);
	if (!are_in_flight)
		client_close(&client);
	for (unsigned i = 0; i < n; i++)
		packet_publish(&packets, "a0", 1, (uint16_t) (i + 1), 0);
	client_send(&other, &packets);
	if (are_in_flight) {
		client_wait_for(&client, n);
		client_close(&client);
	}
	cost_start();
	client_login(&client, &login_again);
	client_wait_for(&client, n);
	cost_stop();
	client_close(&client);
	client_close(&other);
}

static void
return_to_window(unsigned n)
{
	measure_return_to_messages(n, true);
}

static void
return_to_queue(unsigned n)
{
	measure_return_to_messages(n, false);
}

/* Here is no journal that would do so. */
static void
make_durable(Session *session)
{
	session->is_durable = true;
}

static void
return_to_stall(unsigned n)
{
	Client client, other;
	Buf    packets = {0};

	client_login(&client, &login);
	client_login(&other, &other_login);
	subscribe(&client, cost_names("a", 1, ""), 2);
	client_close(&client);
	for (unsigned i = 0; i < 2 * n; i++)
		packet_publish(&packets, "a0", i < n ? 2 : 1, (uint16_t) (i + 1), 0);
	client_send(&other, &packets);
	client_close(&other);
	sessions_foreach(make_durable);
	stall_here_ = STALL_NO_SPACE;
	cost_start();
	client_login(&client, &login_again);
	client_wait_for(&client, n);
	cost_stop();
	g_assert_cmpuint(client.n_publishes, ==, n);
	stall_here_ = STALL_NONE;
	client_close(&client);
}

/* ---- the end of a session ---- */

static void
measure_end(GPtrArray *filters)
{
	Client client;

	client_login(&client, &login_once);
	subscribe(&client, filters, 0);
	cost_start();
	client_close(&client);
	wait_for_filters(0);
	cost_stop();
}

static void
end_filters(unsigned n)
{
	measure_end(cost_names("a/", n, ""));
}

static void
end_groups(unsigned n)
{
	measure_end(cost_names("$share/group", n, "/a"));
}

const Cost cost_sessions[] = {
	{"connect-properties", 1000, connect_properties,
         "CONNECT with n user properties and a will with n"},
	{"connect-equal", 512, connect_equal_hashes,
         "n clients with ids that have the same g_str_hash()"},
	{"connect-users", 1024, connect_among_users,
         "n / 16 logins among n users and n bans with the same g_str_hash()"},
	{"return-filters", 1000, return_to_filters, "a client with n filters reconnects"},
	{"return-groups", 1000, return_to_groups,
         "a client with n shared groups on one filter reconnects"},
	{"return-window", 1000, return_to_window, "a client with n messages in flight reconnects"},
	{"return-queue", 1000, return_to_queue, "a client with n queued messages reconnects"},
	{"return-stall", 1000, return_to_stall,
         "n messages pass n with QoS 2 that wait for a stalled journal"},
	{"take-over", 1000, take_over, "a client with n shared groups on one filter is taken over"},
	{"end-filters", 1000, end_filters, "a session with n filters ends"},
	{"end-groups", 1000, end_groups, "a session with n shared groups on one filter ends"},
	{NULL},
};
