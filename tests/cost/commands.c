/* SPDX-License-Identifier: Apache-2.0 */
/* commands.c - the commands of operators, among many sessions, filters, topics, users and nodes */
#include "cost/cost.h"

#include "auth/emqx_users.h"
#include "auth/manage.h"
#include "auth/password/accounts.h"
#include "control/control.h"
#include "core/common/core.h"
#include "core/common/hooks.h"
#include "core/common/registry.h"
#include "core/watch/traffic.h"
#include "journal/backup.h"
#include "net/listener/bans.h"
#include "session/session.h"

#include <json-glib/json-glib.h>
#include <vibemq/loop.h>

#define FLAGS (VMQ_ASK_MAY_CHANGE | VMQ_ASK_INTERNAL)

/* ---- asking ---- */

typedef struct {
	GString *text;
	bool     is_over;
} Reply;

static void
on_lines(VmqAsk *asked, VmqBytes lines, bool is_last, void *data)
{
	Reply *reply = data;

	g_string_append_len(reply->text, (const char *) lines.data, (gssize) lines.size);
	reply->is_over = is_last;
	if (!is_last)
		vmq_ask_next(asked);
}

/* The request has ' for ". */
static VmqAsk *
begin_ask(const char *request, Reply *reply)
{
	g_autofree char *json = g_strdelimit(g_strdup(request), "'", '"');

	*reply = (Reply){g_string_new(NULL), false};
	return vmq_ask_new(NULL, vmq_bytes(json), FLAGS, on_lines, reply);
}

static char *
ask(const char *request)
{
	Reply   reply;
	VmqAsk *asked = begin_ask(request, &reply);

	while (!reply.is_over)
		cost_turn();
	vmq_ask_free(asked);
	return g_string_free(reply.text, FALSE);
}

static unsigned
count_lines(const char *text)
{
	unsigned n = 0;

	if (strstr(text, VMQ_ANSWER_ERROR) != NULL)
		g_error("%s", strstr(text, VMQ_ANSWER_ERROR));
	for (; *text != '\0'; text++)
		n += *text == '\n';
	return n;
}

static void
stop(void)
{
	control_stop();
	traffic_stop();
}

/* The answer has at least `n_lines`. */
static void
measure(const char *request, unsigned n_lines)
{
	registry_open();
	cost_start();

	g_autofree char *text = ask(request);

	cost_stop();
	g_assert_cmpuint(count_lines(text), >=, n_lines);
	stop();
}

/* ---- sessions ---- */

static void
start_with_sessions(unsigned n)
{
	control_start();
	cost_leave_sessions(n);
}

static void
list_clients(unsigned n)
{
	start_with_sessions(n);
	measure("{'command':'clients'}", n);
}

static void
find_clients(unsigned n)
{
	start_with_sessions(n);
	measure("{'command':'find','text':'device','by':'queued','reverse':true}", 50);
}

static void
list_queues(unsigned n)
{
	start_with_sessions(n);
	measure("{'command':'queues-here'}", 50);
}

static void
end_abandoned(unsigned n)
{
	start_with_sessions(n);
	measure("{'command':'kick','client':'dev*','away':'1ms','end_session':true}", n);
}

static void
show_top(unsigned n)
{
	start_with_sessions(n);
	measure("{'command':'top'}", 20);
}

static void
list_subscriptions(unsigned n)
{
	start_with_sessions(n);
	measure("{'command':'subscriptions'}", n);
}

static void
show_each_client(unsigned n)
{
	g_autoptr(GPtrArray) requests = cost_names("{'command':'client','client':'device", n, "'}");

	start_with_sessions(n);
	cost_start();
	for (unsigned i = 0; i < n; i += 16) {
		g_autofree char *text = ask(requests->pdata[i]);

		g_assert_cmpuint(count_lines(text), >=, 2);
	}
	cost_stop();
	stop();
}

static void
kick_clients(unsigned n)
{
	g_autofree Client *clients = g_new(Client, n);
	g_autoptr(GPtrArray) ids = cost_names("device", n, "");

	control_start();
	for (unsigned i = 0; i < n; i++)
		client_login(&clients[i], &(Login){.client_id = ids->pdata[i], .persists = true});
	measure("{'command':'kick','address':'192.0.2.0/24','end_session':true}", n);
	for (unsigned i = 0; i < n; i++)
		client_close(&clients[i]);
}

/* ---- backups ---- */

/* Returns the entries. */
static GByteArray *
read_backup(const char *what)
{
	g_autofree char *request = g_strdup_printf("{'command':'backup-read','what':'%s'}", what);
	GByteArray      *entries = g_byte_array_new();
	Reply            reply;
	VmqAsk          *watch = begin_ask("{'command':'backup-watch'}", &reply);

	while (reply.text->len == 0)
		cost_turn();

	g_autofree char *text = ask(request);

	for (char *line = text, *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
		g_autofree char *json = g_strndup(line, (gsize) (end - line));
		g_autoptr(JsonNode) node = json_from_string(json, NULL);
		gsize              size;
		g_autofree guchar *data = g_base64_decode(
			json_object_get_string_member(json_node_get_object(node), "data"), &size);

		g_byte_array_append(entries, data, (guint) size);
	}
	vmq_ask_free(watch);
	cost_turn();
	cost_turn();
	g_string_free(reply.text, TRUE);
	return entries;
}

static void
measure_backup(const char *what, unsigned n)
{
	cost_start();

	g_autoptr(GByteArray) entries = read_backup(what);

	cost_stop();

	VmqBytes rest = {entries->data, entries->len};

	for (BackupEntry entry; rest.size > 0 && backup_cut(&rest, &entry);)
		n--;
	g_assert_cmpuint(n, ==, 0);
	stop();
}

static void
back_up_sessions(unsigned n)
{
	start_with_sessions(n);
	measure_backup("sessions-2", n);
}

static void
restore_sessions(unsigned n)
{
	start_with_sessions(n);

	g_autoptr(GByteArray) entries = read_backup("sessions-2");
	g_autofree char *data = g_base64_encode(entries->data, entries->len);
	g_autofree char *request = g_strdup_printf("{'command':'restore-write','data':'%s'}", data);

	sessions_end_all();
	measure(request, 0);
	g_assert_cmpuint(sessions_count(), ==, n);
}

/* ---- the filters of one client ---- */

static void
measure_with_filters(unsigned n, const char *request, unsigned n_lines)
{
	g_autoptr(GPtrArray) filters = cost_names("a/", n, "/#");
	Buf    packets = {0};
	Client client;

	control_start();
	client_login(&client, &(Login){.client_id = "c"});
	packet_subscribe(&packets, filters, 0, 0);
	client_send(&client, &packets);
	measure(request, n_lines);
	client_close(&client);
}

static void
show_client(unsigned n)
{
	measure_with_filters(n, "{'command':'client','client':'c'}", n);
}

static void
ask_why(unsigned n)
{
	measure_with_filters(n, "{'command':'why','topic':'b/1','to':'c'}", 2);
}

/* ---- topics ---- */

static void
start_with_topics(unsigned n)
{
	control_start();
	g_free(ask("{'command':'traffic'}"));
	cost_retain(n);
}

static void
list_retained(unsigned n)
{
	start_with_topics(n);
	measure("{'command':'retained'}", n);
}

static void
clear_retained(unsigned n)
{
	start_with_topics(n);
	measure("{'command':'retained','filter':'#','clear':true}", n);
}

static void
list_topics(unsigned n)
{
	start_with_topics(n);
	measure("{'command':'topics','branch':'state'}", 50);
}

static void
list_traffic(unsigned n)
{
	start_with_topics(n);
	measure("{'command':'traffic','branch':'state'}", 50);
}

static void
back_up_retained(unsigned n)
{
	start_with_topics(n);
	measure_backup("retained", n);
}

/* ---- users and bans ---- */

/* Replaces policy.c: there are no password files. */
bool
policy_has_user(G_GNUC_UNUSED const Policy *policy, G_GNUC_UNUSED unsigned n_sources,
                G_GNUC_UNUSED const char *username)
{
	return false;
}

bool
policy_may_know(G_GNUC_UNUSED const Policy *policy, G_GNUC_UNUSED const char *username,
                G_GNUC_UNUSED CheckedBy kind)
{
	return false;
}

static void
start_with_users(unsigned n)
{
	static GPtrArray           no_policies;
	static Settings            settings = {.all = &no_policies};
	static _Atomic(Settings *) present = &settings;

	control_start();
	accounts_start();
	manage_start(NULL, &present);
	emqx_users_start(NULL, &present);
	cost_add_users(n);
}

static void
list_users(unsigned n)
{
	start_with_users(n);
	measure("{'command':'user-list'}", n);
	accounts_stop();
}

static void
remove_role(unsigned n)
{
	start_with_users(n);
	g_free(ask("{'command':'role-set','role':'unused'}"));
	measure("{'command':'role-remove','role':'unused'}", 1);
	accounts_stop();
}

static void
ask_about_rules(const char *command, unsigned guest, const char *more)
{
	g_autofree char *request = g_strdup_printf(
		"{'command':'%s','user':'guest%u','role':'rules:guest%u','default_roles':''%s}",
		command, guest, guest, more);
	g_autofree char *text = ask(request);

	g_assert_cmpuint(count_lines(text), >, 0);
}

static void
remove_rules(unsigned n)
{
	start_with_users(n);
	hooks_ready();
	for (unsigned i = 0; i < n / 10; i++)
		ask_about_rules("emqx-role-set", i, ",'publish':'a','subscribe':'','deny':''");
	cost_start();
	for (unsigned i = 0; i < n / 10; i++)
		ask_about_rules("emqx-role-remove", i, "");
	cost_stop();
	stop();
	accounts_stop();
}

static void
back_up_users(unsigned n)
{
	start_with_users(n);
	measure_backup("settings", n);
	accounts_stop();
}

static void
ban_users(unsigned n)
{
	g_autoptr(GPtrArray) users = cost_names("user", n, "");

	start_with_sessions(n);
	registry_open();
	cost_start();
	for (unsigned i = 0; i < n; i++)
		if (!bans_add(&(Ban){.kind = BAN_USER, .name = users->pdata[i]}, NULL))
			g_assert_not_reached();

	g_autofree char *text = ask("{'command':'bans'}");

	for (unsigned i = 0; i < n / 100; i++) /* the sessions are looked at in parts */
		cost_turn();
	cost_stop();
	g_assert_cmpuint(count_lines(text), ==, n);
	stop();
}

/* ---- other nodes ---- */

#define PARTS_OF_A_NODE 8

typedef struct {
	VmqLinesFunc on_lines;
	void        *data;
	unsigned     n_parts;
} Other;

static void
name_others(void *names, void (*each)(const char *node, void *data), void *data)
{
	for (guint i = 0; i < ((GPtrArray *) names)->len; i++)
		each(((GPtrArray *) names)->pdata[i], data);
}

static void
answer_part(void *data)
{
	Other *other = data;

	other->on_lines(NULL, vmq_bytes("{\"type\":\"client\"}\n"),
	                ++other->n_parts == PARTS_OF_A_NODE, other->data);
}

static void
want_part(void *other)
{
	vmq_invoke(0, answer_part, other, NULL);
}

static void *
ask_other(G_GNUC_UNUSED void *names, G_GNUC_UNUSED const char *node, G_GNUC_UNUSED VmqBytes request,
          G_GNUC_UNUSED unsigned flags, VmqLinesFunc func, void *data)
{
	Other *other = g_new(Other, 1);

	*other = (Other){func, data, 0};
	want_part(other);
	return other;
}

static void
ask_nodes(unsigned n)
{
	static const VmqOtherNodes others = {name_others, ask_other, want_part, g_free};
	g_autoptr(GPtrArray) names = cost_names("node", n, "");

	control_start();
	vmq_set_other_nodes(NULL, &others, names);
	measure("{'command':'clients'}", n * PARTS_OF_A_NODE);
	vmq_set_other_nodes(NULL, NULL, NULL);
}

/* A part of an answer looks at up to 2,000 items, so most sizes are above that. */
const Cost cost_commands[] = {
	{"command-clients", 2500, list_clients, "clients, with n sessions"},
	{"command-client", 1024, show_each_client, "client, for n / 16 of n sessions"},
	{"command-find", 2500, find_clients, "find, with n sessions"},
	{"command-kick-away", 2500, end_abandoned, "kick, with n abandoned sessions"},
	{"command-queues", 2500, list_queues, "queues, with n sessions"},
	{"command-top", 2500, show_top, "top, with n sessions"},
	{"command-subscriptions", 2500, list_subscriptions, "subscriptions, with n sessions"},
	{"command-kick", 500, kick_clients, "kick, for n connections"},
	{"command-filters", 2500, show_client, "client, for one with n filters"},
	{"command-why", 1000, ask_why, "why, for a client with n filters"},
	{"command-retained", 2500, list_retained, "retained, with n messages"},
	{"command-clear", 2500, clear_retained, "retained --clear, with n messages"},
	{"command-topics", 2500, list_topics, "topics, for a branch with n children"},
	{"command-traffic", 2500, list_traffic, "traffic, for a branch with n children"},
	{"command-users", 2500, list_users, "user list, with n users"},
	{"command-role", 2500, remove_role, "role remove, with n users"},
	{"command-rules", 500, remove_rules, "emqx-role-remove for n / 10 names, with n users"},
	{"command-bans", 2500, ban_users, "n users are banned among n sessions, and listed"},
	{"command-nodes", 100, ask_nodes, "n other nodes answer in parts"},
	{"backup-sessions", 2500, back_up_sessions, "a backup of n sessions"},
	{"backup-retained", 2500, back_up_retained, "a backup of n retained messages"},
	{"backup-users", 2500, back_up_users, "a backup of n users"},
	{"restore-sessions", 1000, restore_sessions, "n sessions are loaded from a backup"},
	{NULL},
};
