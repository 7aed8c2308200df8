/* SPDX-License-Identifier: Apache-2.0 */
/* bans.c - clients, users and networks that may not connect */
#include "net/listener/bans.h"

#include "base/clock.h"
#include "core/common/core.h"
#include "net/transport/subnet.h"
#include "run/worker.h"
#include "session/inspect.h"

#include <internal/operators.h>

/* The most sessions that a worker looks at in one turn. */
#define LOOK_AT_ONCE 500

#define MOUNTED "client-at/"

const char *const bans_kind_names[BAN_N_KINDS] = {"client", "user", "address"};

static const char *const prefixes[BAN_N_KINDS] = {BANS_PREFIX "client/", BANS_PREFIX "user/",
                                                  BANS_PREFIX "address/"};

/* What there has ever been a ban for. Nothing else is looked up when a client connects. */
static atomic_bool has_kind[BAN_N_KINDS];
static atomic_bool has_bits[2][SUBNET_MAX_BITS + 1]; /* for IPv4 and IPv6 */

static atomic_uint n_of_kind[BAN_N_KINDS]; /* objects of the type Ban that parse() has made */

/* ---- finding ---- */

bool
bans_have_addresses(void)
{
	return n_of_kind[BAN_ADDRESS] > 0;
}

const Ban *
bans_get(const VmqEntry *entry)
{
	const Ban *ban = entry != NULL ? entry->object : NULL;

	return ban != NULL && (ban->until_ms == 0 || ban->until_ms > clock_wall_ms()) ? ban : NULL;
}

char *
bans_key_at(const char *client_id, const char *mount)
{
	g_autofree char *name = g_uri_escape_string(client_id, NULL, TRUE);

	return g_strconcat(BANS_PREFIX MOUNTED, name, "/", mount, NULL);
}

const VmqEntry *
bans_find(BanKind kind, const char *name, const char *mount)
{
	if (!has_kind[kind])
		return NULL;
	if (mount == NULL || *mount == '\0')
		return vmq_registry_find(prefixes[kind], name);

	g_autofree char *key = bans_key_at(name, mount);

	return vmq_registry_find(key, "");
}

static const Ban *
find_in_force(BanKind kind, const char *name, const char *mount, bool with_automatic)
{
	const Ban *ban = bans_get(bans_find(kind, name, mount));

	return ban != NULL && (with_automatic || !ban->is_automatic) ? ban : NULL;
}

static bool
is_client_banned(const char *client_id, const char *mount, bool with_automatic)
{
	const Ban *ban = find_in_force(BAN_CLIENT, client_id, NULL, with_automatic);

	return (ban != NULL && ban->mount == NULL) ||
	       find_in_force(BAN_CLIENT, client_id, mount, with_automatic) != NULL;
}

bool
vmq_user_is_banned(const char *user)
{
	return bans_get(bans_find(BAN_USER, user, NULL)) != NULL;
}

static bool
is_address_banned(const char *address, bool with_automatic)
{
	Subnet host;

	if (!has_kind[BAN_ADDRESS] || !subnet_of_client(address, &host))
		return false;
	for (unsigned n_bits = 0; n_bits <= host.n_bits; n_bits++) {
		if (!has_bits[host.is_ipv6][n_bits])
			continue;

		Subnet network = subnet_widen(&host, n_bits);
		char   name[SUBNET_TEXT_BYTES];

		subnet_format(&network, name);
		if (find_in_force(BAN_ADDRESS, name, NULL, with_automatic) != NULL)
			return true;
	}
	return false;
}

bool
vmq_address_is_banned(const char *address)
{
	return is_address_banned(address, true);
}

static const char *
check(const VmqClient *client, const char *mount, bool with_automatic)
{
	const char *why = NULL;

	if (is_client_banned(client->id, mount, with_automatic))
		why = "its client identifier is banned";
	else if (client->username != NULL && vmq_user_is_banned(client->username))
		why = "its user is banned";
	else if (is_address_banned(client->address, with_automatic))
		why = "its address is banned";
	return why != NULL && !client_is_inside(client) ? why : NULL;
}

const char *
bans_check(const VmqClient *client, const char *mount)
{
	return check(client, mount, true);
}

const char *
bans_check_manual(const VmqClient *client, const char *mount)
{
	return check(client, mount, false);
}

/* ---- clients that are connected ---- */

static void
close_if_banned(Session *session)
{
	SessionInfo info = session_inspect(session);
	const char *why = info.client != NULL ? bans_check(info.client, info.owner.mount) : NULL;

	if (why == NULL)
		return;
	vmq_counter_add(core.counters.banned, 1);
	session_expel(session, why);
}

static void
close_client(void *client_id)
{
	uint64_t position = 0;

	for (Session *session; (session = sessions_next_of(client_id, &position)) != NULL;)
		close_if_banned(session);
	g_free(client_id);
}

/* A ban that comes during a walk causes another one after it, so that each walk ends. */
typedef enum { WALK_NONE, WALK_RUNNING, WALK_AGAIN } WalkState;

static _Thread_local struct {
	WalkState state;
	uint64_t  position; /* of sessions_next() */
} walk;

static void
walk_on(G_GNUC_UNUSED void *unused)
{
	Session *session = NULL;

	g_assert(walk.state != WALK_NONE);
	for (unsigned i = 0; i < LOOK_AT_ONCE && (session = sessions_next(&walk.position)) != NULL;
	     i++)
		close_if_banned(session);
	if (session == NULL) {
		walk.state = walk.state == WALK_AGAIN ? WALK_RUNNING : WALK_NONE;
		walk.position = 0;
	}
	if (walk.state != WALK_NONE && !core.is_stopping)
		vmq_invoke(vmq_worker_here(), walk_on, NULL, NULL);
}

static void
begin_walk(G_GNUC_UNUSED void *unused)
{
	walk.state = walk.state == WALK_NONE ? WALK_RUNNING : WALK_AGAIN;
	if (walk.state == WALK_RUNNING)
		walk_on(NULL);
}

/* ---- entries ---- */

static void
ban_free(void *data)
{
	Ban *ban = data;

	n_of_kind[ban->kind]--;
	g_free(ban->name);
	g_free(ban->mount);
	g_free(ban->reason);
	g_free(ban);
}

static bool
is_valid_name(BanKind kind, const char *name)
{
	char   text[SUBNET_TEXT_BYTES];
	Subnet subnet;

	if (kind != BAN_ADDRESS)
		return *name != '\0';
	if (!subnet_parse(name, &subnet, NULL))
		return false;
	subnet_format(&subnet, text);
	return g_str_equal(text, name);
}

static bool
read_key(const char *key, Ban *ban)
{
	const char *end =
		g_str_has_prefix(key, MOUNTED) ? strchr(key + strlen(MOUNTED), '/') : NULL;

	if (end != NULL) {
		ban->kind = BAN_CLIENT;
		ban->name = g_uri_unescape_segment(key + strlen(MOUNTED), end, NULL);
		ban->mount = g_strdup(end + 1);
	}
	for (BanKind kind = 0; ban->name == NULL && kind < BAN_N_KINDS; kind++) {
		const char *prefix = prefixes[kind] + strlen(BANS_PREFIX);

		ban->kind = kind;
		if (g_str_has_prefix(key, prefix))
			ban->name = g_strdup(key + strlen(prefix));
	}
	return ban->name != NULL && is_valid_name(ban->kind, ban->name);
}

static void *
parse(const char *key, const char *value, GError **error)
{
	g_autofree char *until = vmq_registry_get_field(value, "until_ms");
	g_autofree char *automatic = vmq_registry_get_field(value, "automatic");
	g_autofree char *unmounted = vmq_registry_get_field(value, "unmounted");
	gint64           until_ms = 0;
	Ban             *ban = g_new0(Ban, 1);
	bool             has_key = read_key(key, ban);

	n_of_kind[ban->kind]++;
	if (has_key &&
	    (until == NULL || g_ascii_string_to_signed(until, 10, 0, INT64_MAX, &until_ms, NULL))) {
		if (unmounted != NULL && ban->mount == NULL)
			ban->mount = g_strdup("");
		ban->reason = vmq_registry_get_field(value, "reason");
		ban->until_ms = until_ms;
		ban->is_automatic = automatic != NULL;
		return ban;
	}
	ban_free(ban);
	g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
	                    "a ban needs a client, a user or an address that is not empty");
	return NULL;
}

static void
on_changed(G_GNUC_UNUSED void *unused, const VmqEntry *entry, G_GNUC_UNUSED bool is_first)
{
	const Ban *ban = entry->object;
	Subnet     subnet;

	if (ban == NULL)
		return;
	has_kind[ban->kind] = true;
	if (ban->kind == BAN_ADDRESS && subnet_parse(ban->name, &subnet, NULL))
		has_bits[subnet.is_ipv6][subnet.n_bits] = true;
	if (ban->kind == BAN_CLIENT)
		vmq_invoke(session_worker_for(ban->name), close_client, g_strdup(ban->name),
		           g_free);
	for (unsigned i = 0; ban->kind != BAN_CLIENT && i < vmq_workers(); i++)
		vmq_invoke(i, begin_walk, NULL, NULL);
}

bool
bans_add(const Ban *ban, GError **error)
{
	g_autofree char *key = ban->mount != NULL && *ban->mount != '\0'
	                               ? bans_key_at(ban->name, ban->mount)
	                               : g_strconcat(prefixes[ban->kind], ban->name, NULL);
	g_autoptr(GString) value = g_string_new(NULL);

	g_assert(ban->reason == NULL || strchr(ban->reason, '\n') == NULL);
	g_string_append_printf(value, "until_ms=%" G_GINT64_FORMAT "\n", ban->until_ms);
	if (ban->reason != NULL)
		g_string_append_printf(value, "reason=%s\n", ban->reason);
	if (g_strcmp0(ban->mount, "") == 0)
		g_string_append(value, "unmounted=true\n");
	if (ban->is_automatic)
		g_string_append(value, "automatic=true\n");
	return vmq_registry_add(key, value->str, ban->until_ms, error);
}

void
bans_start(void)
{
	static const VmqRegistryKind kind = {BANS_PREFIX, parse, ban_free, on_changed};

	vmq_registry_add_kind(&kind, NULL);
}
