/* SPDX-License-Identifier: Apache-2.0 */
/*
 * quota.c - an example plugin: limits the subscriptions of each listed user, over all its sessions
 * at this node
 *
 * All hooks of a session run on one worker, so each worker has its own table of sessions, and only
 * the totals are shared. A filter that a limit or a later plugin refuses after on_subscribe counts
 * until its session ends.
 */
#include <vibemq/hash.h>
#include <vibemq/plugin.h>

#include <stdatomic.h>

typedef struct {
	int         max;
	GHashTable *totals;   /* an atomic_int by user name; the table itself never changes */
	atomic_int  unlisted; /* the total of all other users, which has no limit */
	GPtrArray  *workers;  /* for each, a table of its sessions by "MOUNT#ID" */
} Quota;

typedef struct {
	atomic_int *total;   /* which counts the filters */
	GHashTable *filters; /* a set */
} Session;

static void
free_session(void *data)
{
	Session *session = data;

	*session->total -= (int) g_hash_table_size(session->filters);
	g_hash_table_unref(session->filters);
	g_free(session);
}

/* No mount point has a "#". */
static char *
make_key(const char *mount, const char *client_id)
{
	return g_strconcat(mount != NULL ? mount : "", "#", client_id, NULL);
}

static Session *
get_session(Quota *quota, const char *mount, const char *client_id, const char *user)
{
	GHashTable      *sessions = quota->workers->pdata[vmq_worker_here()];
	g_autofree char *key = make_key(mount, client_id);
	Session         *session = g_hash_table_lookup(sessions, key);
	atomic_int      *listed = user != NULL ? g_hash_table_lookup(quota->totals, user) : NULL;

	if (session == NULL) {
		session = g_new(Session, 1);
		*session =
			(Session){&quota->unlisted,
		                  g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL)};
		g_hash_table_insert(sessions, g_steal_pointer(&key), session);
	}

	/* Where no plugin checks user names, a session can change its user. */
	atomic_int *total = listed != NULL ? listed : &quota->unlisted;

	if (total != session->total) {
		*session->total -= (int) g_hash_table_size(session->filters);
		*total += (int) g_hash_table_size(session->filters);
		session->total = total;
	}
	return session;
}

static Session *
get_session_of(Quota *quota, const VmqClient *client)
{
	return get_session(quota, vmq_client_get_mount(client), vmq_client_get_id(client),
	                   vmq_client_get_username(client));
}

/* As on_session_load gets it. */
static char *
spell_filter(const VmqSubscribe *subscribe)
{
	if (subscribe->group == NULL)
		return g_strdup(subscribe->filter);
	return g_strconcat("$share/", subscribe->group, "/", subscribe->filter, NULL);
}

static VmqVerdict
on_subscribe(void *state, VmqSubscribe *subscribe)
{
	Quota           *quota = state;
	Session         *session = get_session_of(quota, subscribe->client);
	g_autofree char *filter = spell_filter(subscribe);

	if (g_hash_table_contains(session->filters, filter))
		return VMQ_NEXT;
	if (++*session->total > quota->max && session->total != &quota->unlisted) {
		--*session->total;
		return vmq_subscribe_refuse(subscribe, VMQ_REASON_QUOTA_EXCEEDED,
		                            "the user has too many subscriptions");
	}
	g_hash_table_add(session->filters, g_steal_pointer(&filter));
	return VMQ_NEXT;
}

static void
on_unsubscribe(void *state, const VmqSubscribe *subscribe)
{
	Session         *session = get_session_of(state, subscribe->client);
	g_autofree char *filter = spell_filter(subscribe);

	if (g_hash_table_remove(session->filters, filter))
		--*session->total;
}

/* The session has ended, or has moved to another node, which counts it from now on. */
static void
on_session_end(void *state, const VmqSessionEnd *end)
{
	const Quota     *quota = state;
	g_autofree char *key = make_key(end->mount, end->client_id);

	g_hash_table_remove(quota->workers->pdata[vmq_worker_here()], key);
}

/* It may be called again for one session. The user keeps these filters even beyond its quota. */
static void
on_session_load(void *state, const VmqSessionLoad *load)
{
	on_session_end(state, load);

	Session *session = get_session(state, load->mount, load->client_id, load->username);

	for (const char *const *filter = load->filters; *filter != NULL; filter++)
		g_hash_table_add(session->filters, g_strdup(*filter));
	*session->total += (int) g_hash_table_size(session->filters);
}

static void *
quota_init(VmqHost *host, const VmqConf *conf, GError **error)
{
	const VmqConf *users = vmq_conf_get(conf, "users");
	Quota         *quota = g_new0(Quota, 1);

	(void) host;
	(void) error;
	quota->max = (int) vmq_conf_get_int(conf, "max_subscriptions");
	quota->totals = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
	for (unsigned i = 0; i < vmq_conf_length(users); i++)
		g_hash_table_insert(quota->totals, g_strdup(vmq_conf_scalar(vmq_conf_at(users, i))),
		                    g_new0(atomic_int, 1));
	quota->workers = g_ptr_array_new_with_free_func((GDestroyNotify) g_hash_table_unref);
	for (unsigned i = 0; i < vmq_workers(); i++)
		g_ptr_array_add(quota->workers, g_hash_table_new_full(vmq_str_hash, g_str_equal,
		                                                      g_free, free_session));
	return quota;
}

static void
quota_exit(void *state)
{
	Quota *quota = state;

	g_ptr_array_unref(quota->workers);
	g_hash_table_unref(quota->totals);
	g_free(quota);
}

static const VmqOption options[] = {
	{.key = "users",
         .type = VMQ_OPTION_LIST,
         .required = true,
         .help = "the user names that have a quota"},
	{.key = "max_subscriptions",
         .type = VMQ_OPTION_INT,
         .fallback = "100",
         .min = 1,
         .max = 1000000,
         .help = "the most subscriptions of each of them at this node"},
	VMQ_OPTIONS_END,
};

static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_subscribe = on_subscribe,
                               .on_unsubscribe = on_unsubscribe, .on_session_end = on_session_end,
                               .on_session_load = on_session_load};

VMQ_PLUGIN_DEFINE(quota, "Limits the subscriptions of each user", options, &hooks, quota_init,
                  quota_exit);
