/* SPDX-License-Identifier: Apache-2.0 */
/* recent.c - the last connections of clients, and which clients connect again and again */
#include "net/listener/recent.h"

#include "base/clock.h"
#include "base/quote.h"
#include "core/common/client_workers.h"
#include "core/common/core.h"
#include "core/common/registry.h"
#include "core/memory/memory.h"
#include "net/listener/bans.h"
#include "net/listener/mount.h"
#include "net/transport/subnet.h"
#include "run/worker.h"

#include <internal/operators.h>
#include <vibemq/hash.h>
#include <vibemq/log.h>

/* Clients choose their names. Only so much is kept of each text. */
#define TEXT_BYTES 120
#define KEY_BYTES  (TEXT_BYTES + sizeof("...12345678"))

/* An IPv6 host normally has all addresses of a network of this size. */
#define HOST_BITS 64

#define MOUNTS_MOST 100 /* of recent_collect() */

typedef struct {
	const char *key, *mount; /* both of make_key(); mount NULL: none */
} Name;

/* What is remembered of a client, or of an address. */
typedef struct {
	GList      link;
	Name       name;
	RecentEnd *ends[RECENT_ENDS]; /* the newest first; NULL: there are no more */
	int64_t    window_ms;         /* when the present window began */
	unsigned   n_now, n_before;   /* disconnects in it, and in the one just before it */
	char       key[];
} Past;

typedef struct {
	GTree *by_name; /* NULL: it was never needed */
	GQueue order;   /* the newest first */
} Pasts;

/* Anybody can be refused. These have a table of their own, so that they displace no others. */
static Pasts connected[WORKER_MAX], refused[WORKER_MAX], addresses;

/* Hosts that were refused without a name. Port scans are among them, and must displace no login. */
static Pasts hosts[WORKER_MAX];

/* ---- tables ---- */

static const char *
make_key(const char *name, char key[KEY_BYTES])
{
	if (strlen(name) <= TEXT_BYTES)
		return name;
	g_snprintf(key, KEY_BYTES, "%.*s...%08x", TEXT_BYTES, name, vmq_str_hash(name));
	return key;
}

static int
compare_names(gconstpointer a, gconstpointer b)
{
	const Name *x = a, *y = b;
	int         order = strcmp(x->key, y->key);

	return order != 0 ? order : g_strcmp0(x->mount, y->mount);
}

static void
end_free(RecentEnd *end)
{
	if (end != NULL && end->will != NULL)
		g_atomic_rc_box_release(end->will);
	g_free(end);
}

static void
forget_oldest(Pasts *pasts)
{
	Past *past = g_queue_pop_tail_link(&pasts->order)->data;

	g_tree_remove(pasts->by_name, &past->name);
	g_free((char *) past->name.mount);
	for (unsigned i = 0; i < RECENT_ENDS; i++)
		end_free(past->ends[i]);
	g_free(past);
}

static Past *
past_new(Pasts *pasts, const Name *name)
{
	Past *past = g_malloc0(sizeof(Past) + strlen(name->key) + 1);

	past->link.data = past;
	g_stpcpy(past->key, name->key);
	past->name = (Name){past->key, g_strdup(name->mount)};
	if (pasts->by_name == NULL)
		pasts->by_name = g_tree_new(compare_names);
	g_tree_insert(pasts->by_name, &past->name, past);
	return past;
}

/* Takes `end`. The table keeps `most` names, and at least this one. */
static Past *
add(Pasts *pasts, const char *text, const char *mount, RecentEnd *end, unsigned most)
{
	char  keys[2][KEY_BYTES];
	Name  name = {make_key(text, keys[0]), mount != NULL ? make_key(mount, keys[1]) : NULL};
	Past *past = pasts->by_name != NULL ? g_tree_lookup(pasts->by_name, &name) : NULL;

	if (past != NULL)
		g_queue_unlink(&pasts->order, &past->link);
	else
		past = past_new(pasts, &name);
	for (unsigned i = 0; i < 2 && pasts->order.length >= MAX(most, 1); i++)
		forget_oldest(pasts); /* two, as a reload may have lowered the limit */
	g_queue_push_head_link(&pasts->order, &past->link);
	end_free(past->ends[RECENT_ENDS - 1]);
	for (unsigned i = RECENT_ENDS - 1; i > 0; i--)
		past->ends[i] = past->ends[i - 1];
	past->ends[0] = end;
	end->mount = past->name.mount;
	return past;
}

static size_t
measure(const char *text)
{
	return text != NULL ? strnlen(text, TEXT_BYTES) + 1 : 0;
}

static const char *
append(char **at, const char *text)
{
	char *copy = *at;

	if (text == NULL)
		return NULL;
	*at += measure(text);
	g_strlcpy(copy, text, measure(text));
	return copy;
}

/* One block of memory with its texts. */
static RecentEnd *
end_new(const VmqClient *client, int64_t lasted_ms, const char *why)
{
	g_autofree char *shown = lasted_ms < 0 ? quote_hide_tokens(client->username) : NULL;
	const char      *username = shown != NULL ? shown : client->username;
	RecentEnd *end = g_malloc(sizeof(RecentEnd) + measure(client->address) + measure(why) +
	                          measure(username));
	char      *at = (char *) (end + 1);

	*end = (RecentEnd){.at_ms = vmq_now_ms(), .lasted_ms = lasted_ms};
	end->address = append(&at, client->address);
	end->why = append(&at, why);
	end->username = append(&at, username);
	return end;
}

/* ---- flapping ---- */

static void
move_window(Past *past)
{
	int64_t window_ms = core_limits()->flapping_window_ms;
	int64_t passed_ms = vmq_now_ms() - past->window_ms;

	if (past->window_ms != 0 && passed_ms < window_ms)
		return;
	past->n_before = passed_ms < 2 * window_ms ? past->n_now : 0;
	past->window_ms = past->n_before > 0 ? past->window_ms + window_ms : vmq_now_ms();
	past->n_now = 0;
}

static bool
is_flapping(const Past *past)
{
	uint32_t least = core_limits()->flapping_count;

	return least != 0 && MAX(past->n_now, past->n_before) >= least;
}

static void
free_ban(void *data)
{
	Ban *ban = data;

	g_free(ban->name);
	g_free(ban->mount);
	g_free(ban);
}

/* On control. Clients cause these bans, so half of the registry is kept for operators. */
static void
add_ban(void *data)
{
	Ban     *ban = data;
	uint32_t most = core_limits()->max_registry_entries;
	g_autoptr(GError) error = NULL;

	if (most != 0 && registry_count() >= most / 2) {
		vmq_counter_add(core.counters.entries_refused, 1);
		vmq_warn_limited(10000, "conn",
		                 "a flapping client is not banned: half of "
		                 "limits.max_registry_entries is reached");
	} else if (bans_get(bans_find(ban->kind, ban->name, ban->mount)) == NULL &&
	           !bans_add(ban, &error)) {
		vmq_warn_limited(10000, "conn", "a flapping client is not banned: %s",
		                 error->message);
	}
	free_ban(ban);
}

static void
ban_later(BanKind kind, const char *name, const char *mount)
{
	Ban ban = {.kind = kind,
	           .name = g_strdup(name),
	           .mount = g_strdup(kind == BAN_CLIENT && mount == NULL ? "" : mount),
	           .reason = (char *) "it has connected again and again",
	           .until_ms = clock_wall_ms() + core_limits()->flapping_ban_time_ms,
	           .is_automatic = true};

	vmq_invoke(0, add_ban, g_memdup2(&ban, sizeof(ban)), free_ban);
}

/* connect.c has a better warning for two devices with one client identifier. */
static bool
has_rival(const Past *past)
{
	for (unsigned i = 0; i < RECENT_ENDS; i++)
		if (past->ends[i] == NULL || !past->ends[i]->was_taken_over)
			return false;
	return true;
}

static void
warn(const Past *past, BanKind kind, const char *name, const char *mount)
{
	const Limits    *limits = core_limits();
	const RecentEnd *last = past->ends[0];
	bool             bans = limits->flapping_ban_time_ms != 0;
	g_autofree char *unban = kind == BAN_CLIENT
	                                 ? quote_command("unban", name, mount)
	                                 : g_strconcat("vibemqctl unban --address ", name, NULL);
	g_autofree char *what = g_strdup_printf(
		"has connected %u times within %u s, last from %s (%s): %s%s", past->n_now,
		limits->flapping_window_ms / 1000, last->address, last->why,
		bans ? "it is banned for limits.flapping_ban_time. To end that: "
		     : "check the device and its network, or set limits.flapping_ban_time",
		bans ? unban : "");

	if (mount != NULL)
		vmq_warn("conn", "mount_point=%s client=%s %s", mount, name, what);
	else if (kind == BAN_CLIENT)
		vmq_warn("conn", "client=%s %s", name, what);
	else
		vmq_warn("conn", "address %s %s", name, what);
}

static void
count(Past *past, BanKind kind, const char *name, const char *mount)
{
	const Limits *limits = core_limits();
	bool          bans = limits->flapping_ban_time_ms != 0, was_flapping;

	move_window(past);
	was_flapping = is_flapping(past);
	past->n_now++;
	if (!is_flapping(past) || past->n_now < limits->flapping_count)
		return;
	if (!was_flapping) {
		vmq_counter_add(core.counters.flapping, 1);
		if (bans || !has_rival(past))
			warn(past, kind, name, mount);
	}
	/* A client that was unbanned may connect as often again. */
	if (bans && past->n_now % limits->flapping_count == 0)
		ban_later(kind, name, mount);
}

/* On control. */
static void
count_address(void *data)
{
	RecentEnd *end = data;
	char       name[SUBNET_TEXT_BYTES];
	Subnet     host;

	if (!subnet_of_client(end->address, &host)) {
		g_free(end);
		return;
	}
	host = subnet_widen(&host, MIN(host.n_bits, HOST_BITS));
	subnet_format(&host, name);
	count(add(&addresses, name, NULL, end, core_limits()->max_recent_clients), BAN_ADDRESS,
	      name, NULL);
}

/* ---- connections that end ---- */

static bool
is_remembered(const VmqClient *client)
{
	return core_limits()->max_recent_clients != 0 && !core.is_stopping && !memory_is_short() &&
	       !client_is_inside(client);
}

void
recent_note_end(const VmqClient *client, const char *mount, VmqReason reason, const char *why,
                uint32_t n_refused, bool is_outage, Session *session)
{
	if (!is_remembered(client))
		return;

	const Limits *limits = core_limits();
	RecentEnd    *end = end_new(client, vmq_now_ms() - client->connected_ms, why);
	Past         *past = add(&connected[vmq_worker_here()], client->id, mount, end,
	                         limits->max_recent_clients / client_workers_count());

	end->n_refused = n_refused;
	end->will = session_watch_will(session);
	end->was_taken_over = reason == VMQ_REASON_SESSION_TAKEN_OVER;
	/* If a network fails, all clients behind one address go at once, and none is at fault. */
	if (end->lasted_ms > limits->flapping_window_ms ||
	    reason == VMQ_REASON_ADMINISTRATIVE_ACTION || is_outage)
		return;
	if (limits->flapping_by_address)
		vmq_invoke(0, count_address, end_new(client, end->lasted_ms, why), g_free);
	else
		count(past, BAN_CLIENT, client->id, mount);
}

void
recent_note_refusal(const VmqClient *client, const char *mount, const char *why)
{
	/* A listener may make the identifier and the mount point from the user name. */
	g_autofree char *own = mount_for_claim(mount, client->username);
	g_autofree char *shown_mount = quote_hide_tokens(own);
	g_autofree char *shown_id = quote_hide_tokens(client->id);

	if (is_remembered(client))
		add(&refused[vmq_worker_here()], shown_id != NULL ? shown_id : client->id,
		    shown_mount != NULL ? shown_mount : own, end_new(client, -1, why),
		    core_limits()->max_recent_clients / 4 / client_workers_count());
}

static void
add_host(void *data)
{
	RecentEnd  *end = data;
	const char *id = g_steal_pointer(&end->username);

	add(&hosts[vmq_worker_here()], id, NULL, end,
	    core_limits()->max_recent_clients / 4 / client_workers_count());
}

/* Each host belongs to one worker, so that it is listed once. */
static void
note_host(const char *kind, const char *address, const char *why)
{
	const char      *port = strrchr(address, ':');
	g_autofree char *id = g_strdup_printf(
		"(%s) %.*s", kind, port != NULL ? (int) (port - address) : TEXT_BYTES, address);
	/* The identifier travels to add_host() as the user name. */
	const VmqClient client = {.id = id, .username = id, .address = address};

	if (is_remembered(&client))
		vmq_invoke(client_workers_first() + vmq_str_hash(id) % client_workers_count(),
		           add_host, end_new(&client, -1, why), g_free);
}

void
recent_note_uncertified(const char *address)
{
	note_host("no certificate", address,
	          "it sent no certificate: it has none from an authority in client_ca, or is a "
	          "health check");
}

void
recent_note_host(const char *address, const char *why)
{
	note_host("handshake", address, why);
}

void
recent_note_failed_handshake(const char *address, const char *why)
{
	vmq_counter_add(core.counters.handshakes_failed, 1);
	recent_note_host(address, why);
}

/* Only the last refusal of an identifier is listed, so each user gets one of its own. */
void
vmq_operators_note_refusal(const char *user, const char *address, const char *why)
{
	g_autofree char *id = g_strconcat("(console) ", user, NULL);

	recent_note_refusal(&(VmqClient){.id = id, .username = user, .address = address}, NULL,
	                    why);
}

/* ---- questions ---- */

static int
by_age(gconstpointer a, gconstpointer b)
{
	const RecentEnd *x = *(const RecentEnd *const *) a, *y = *(const RecentEnd *const *) b;

	return (x->at_ms < y->at_ms) - (x->at_ms > y->at_ms);
}

static void
collect(const Pasts *pasts, const char *client_id, GPtrArray *ends)
{
	char       key[KEY_BYTES];
	Name       first = {make_key(client_id, key), NULL};
	GTreeNode *node =
		pasts->by_name != NULL ? g_tree_lower_bound(pasts->by_name, &first) : NULL;

	for (unsigned i = 0; node != NULL && i < MOUNTS_MOST; i++, node = g_tree_node_next(node)) {
		const Past *past = g_tree_node_value(node);

		if (!g_str_equal(past->key, first.key))
			return;
		for (unsigned k = 0; k < RECENT_ENDS && past->ends[k] != NULL; k++)
			g_ptr_array_add(ends, past->ends[k]);
	}
}

void
recent_collect(const char *client_id, GPtrArray *ends)
{
	collect(&refused[vmq_worker_here()], client_id, ends);
	collect(&hosts[vmq_worker_here()], client_id, ends);
	collect(&connected[vmq_worker_here()], client_id, ends);
	g_ptr_array_sort(ends, by_age);
}

void
recent_foreach_refused(bool (*each)(const char *client_id, const RecentEnd *end, void *data),
                       void *data)
{
	const Pasts *const tables[] = {&refused[vmq_worker_here()], &hosts[vmq_worker_here()]};

	for (unsigned i = 0; i < G_N_ELEMENTS(tables); i++) {
		for (GList *link = tables[i]->order.head; link != NULL; link = link->next) {
			const Past *past = link->data;

			if (!each(past->key, past->ends[0], data))
				return;
		}
	}
}

void
recent_cursor_clear(RecentCursor *cursor)
{
	g_clear_pointer(&cursor->client_id, g_free);
	g_clear_pointer(&cursor->mount, g_free);
}

static const Past *
find(const Pasts *pasts, const Name *name)
{
	return pasts->by_name != NULL ? g_tree_lookup(pasts->by_name, name) : NULL;
}

const RecentEnd *
recent_next(RecentCursor *cursor)
{
	const Pasts *const tables[] = {&connected[vmq_worker_here()], &refused[vmq_worker_here()],
	                               &hosts[vmq_worker_here()]};

	while (cursor->table < G_N_ELEMENTS(tables)) {
		GTree     *tree = tables[cursor->table]->by_name;
		Name       last = {cursor->client_id, cursor->mount};
		GTreeNode *node = tree == NULL       ? NULL
		                  : last.key == NULL ? g_tree_node_first(tree)
		                                     : g_tree_upper_bound(tree, &last);

		recent_cursor_clear(cursor);
		if (node == NULL) {
			cursor->table++;
			continue;
		}

		const Past *past = g_tree_node_value(node);
		const Past *twin =
			cursor->table < 2 ? find(tables[!cursor->table], &past->name) : NULL;

		cursor->client_id = g_strdup(past->key);
		cursor->mount = g_strdup(past->name.mount);
		/* A client that is in both tables counts in the first. */
		if (twin == NULL)
			return past->ends[0];
		if (cursor->table == 0)
			return (twin->ends[0]->at_ms >= past->ends[0]->at_ms ? twin : past)
			        ->ends[0];
	}
	return NULL;
}

static void
visit(Pasts *pasts, void (*each)(const Flapping *flapping, void *data), void *data)
{
	int64_t oldest_ms = vmq_now_ms() - 2 * (int64_t) core_limits()->flapping_window_ms;

	for (const GList *link = pasts->order.head; link != NULL; link = link->next) {
		Past            *past = link->data;
		const RecentEnd *last = past->ends[0];

		if (last->at_ms < oldest_ms)
			return;
		if (is_flapping(past))
			move_window(past);
		if (is_flapping(past))
			each(&(Flapping){.client_id = pasts != &addresses ? past->key : NULL,
			                 .address = pasts != &addresses ? last->address : past->key,
			                 .n_connects = MAX(past->n_now, past->n_before),
			                 .last = last},
			     data);
	}
}

void
recent_foreach_flapping(void (*each)(const Flapping *flapping, void *data), void *data)
{
	visit(&connected[vmq_worker_here()], each, data);
	if (vmq_worker_here() == 0)
		visit(&addresses, each, data);
}

static void
clear(Pasts *pasts)
{
	while (pasts->order.length > 0)
		forget_oldest(pasts);
	g_clear_pointer(&pasts->by_name, g_tree_unref);
}

void
recent_stop(void)
{
	for (unsigned i = 0; i < WORKER_MAX; i++) {
		clear(&connected[i]);
		clear(&refused[i]);
		clear(&hosts[i]);
	}
	clear(&addresses);
}
