/* SPDX-License-Identifier: Apache-2.0 */
/* seeds.c - the configured nodes through which this one finds the cluster */
#include "gossip/seeds.h"

#include <vibemq/log.h>
#include <vibemq/loop.h>

#include <netdb.h>
#include <string.h>

/* Counted, because a lookup may still run when the owner frees this. */
struct Seeds {
	char    **names;
	SeedsFunc on_resolved;
	void     *data;
	VmqTimer *timer; /* NULL: freed by its owner */
	unsigned  refresh_ms;
	int64_t   resolved_ms; /* when the timer was set to refresh_ms; 0: it is not */
	GArray   *known;  /* of NodeAddress: the result of the last lookup that found every name */
	char     *failed; /* the name that did not resolve last time, or NULL */
	char    **unknown; /* see seeds_get_unknown() */
};

/* Belongs to one thread at a time. */
typedef struct {
	Seeds      *seeds; /* not touched by the other thread */
	char      **names;
	GArray     *addresses; /* of NodeAddress */
	char       *failed;    /* the first name that did not resolve, or NULL */
	const char *why;
	GPtrArray  *unknown; /* all of those, as in `names` */
} Lookup;

/* ---- resolving names; any thread ---- */

static bool
split(const char *name, char **host, char **port)
{
	const char *colon = strrchr(name, ':');

	if (colon == NULL || colon == name || colon[1] == '\0')
		return false;
	*host = *name == '[' ? g_strndup(name + 1, (gsize) MAX(colon - name - 2, 0))
	                     : g_strndup(name, (gsize) (colon - name));
	*port = g_strdup(colon + 1);
	return true;
}

/* Appends all addresses of a name. Returns NULL, or why there are none. */
static const char *
resolve(const char *name, GArray *addresses)
{
	g_autofree char *host = NULL, *port = NULL;
	struct addrinfo  hints = {.ai_socktype = SOCK_DGRAM}, *found = NULL;

	if (!split(name, &host, &port))
		return "not host:port";
	if (strchr(host, ',') != NULL)
		return SEEDS_COMMA;

	int status = getaddrinfo(host, port, &hints, &found);

	if (status != 0)
		return gai_strerror(status);
	for (const struct addrinfo *info = found; info != NULL; info = info->ai_next) {
		if (info->ai_family != AF_INET && info->ai_family != AF_INET6)
			continue;

		NodeAddress address = node_address_from_socket(info->ai_addr);

		g_array_append_val(addresses, address);
	}
	freeaddrinfo(found);
	return NULL;
}

static void
look_up(void *data)
{
	Lookup *lookup = data;

	for (char **name = lookup->names; *name != NULL; name++) {
		const char *why = resolve(*name, lookup->addresses);

		if (why != NULL)
			g_ptr_array_add(lookup->unknown, *name);
		if (why != NULL && lookup->failed == NULL) {
			lookup->failed = g_strdup(*name);
			lookup->why = why;
		}
	}
}

bool
seeds_resolve_now(const char *name, GArray *addresses)
{
	guint n = addresses->len;

	return resolve(name, addresses) == NULL && addresses->len > n;
}

/* ---- lookups ---- */

static void
take_result(Seeds *seeds, Lookup *lookup)
{
	bool is_new_failure = g_strcmp0(seeds->failed, lookup->failed) != 0;

	if (lookup->failed != NULL && is_new_failure)
		vmq_warn("cluster",
		         "seed %s does not resolve: %s; it is looked up again every second",
		         lookup->failed, lookup->why);
	else if (lookup->failed == NULL && is_new_failure)
		vmq_info("cluster", "all seeds resolve");
	g_free(seeds->failed);
	seeds->failed = g_steal_pointer(&lookup->failed);

	if (seeds->failed == NULL) {
		g_array_unref(seeds->known);
		seeds->known = g_array_ref(lookup->addresses);
	} else if (seeds->known->len > 0) {
		g_array_append_vals(lookup->addresses, seeds->known->data, seeds->known->len);
	}
	g_ptr_array_set_size(lookup->unknown, seeds->known->len > 0 ? 0 : (gint) lookup->unknown->len);
	g_ptr_array_add(lookup->unknown, NULL);
	g_strfreev(seeds->unknown);
	seeds->unknown = g_strdupv((char **) lookup->unknown->pdata);
	seeds->on_resolved((const NodeAddress *) (void *) lookup->addresses->data,
	                   lookup->addresses->len, seeds->data);
	seeds->resolved_ms = seeds->failed != NULL ? 0 : vmq_now_ms();
	vmq_timer_set(seeds->timer, seeds->failed != NULL ? SEEDS_RETRY_MS : seeds->refresh_ms);
}

static void
on_looked_up(void *data)
{
	Lookup *lookup = data;

	if (lookup->seeds->timer != NULL)
		take_result(lookup->seeds, lookup);
	g_atomic_rc_box_release(lookup->seeds);
	g_array_unref(lookup->addresses);
	g_ptr_array_unref(lookup->unknown);
	g_strfreev(lookup->names);
	g_free(lookup->failed);
	g_free(lookup);
}

static void
start_lookup(void *data)
{
	Seeds  *seeds = data;
	Lookup *lookup = g_new0(Lookup, 1);

	seeds->resolved_ms = 0;
	lookup->seeds = g_atomic_rc_box_acquire(seeds);
	lookup->names = g_strdupv(seeds->names);
	lookup->addresses = g_array_new(FALSE, FALSE, sizeof(NodeAddress));
	lookup->unknown = g_ptr_array_new();
	vmq_offload(look_up, on_looked_up, lookup);
}

void
seeds_hurry(Seeds *seeds)
{
	if (seeds->resolved_ms != 0 && vmq_now_ms() - seeds->resolved_ms >= SEEDS_RETRY_MS)
		vmq_timer_set(seeds->timer, 0);
}

char *const *
seeds_get_unknown(const Seeds *seeds)
{
	return seeds->unknown;
}

const char *
seeds_find_bad(char *const *names)
{
	for (; *names != NULL; names++) {
		g_autofree char *host = NULL, *port = NULL;

		if (!split(*names, &host, &port) || *host == '\0' ||
		    (**names != '[' && strchr(host, ':') != NULL) ||
		    !g_ascii_string_to_unsigned(port, 10, 1, UINT16_MAX, NULL, NULL))
			return *names;
	}
	return NULL;
}

Seeds *
seeds_new(char *const *names, unsigned refresh_ms, SeedsFunc on_resolved, void *data)
{
	Seeds *seeds = g_atomic_rc_box_new0(Seeds);

	seeds->names = g_strdupv((char **) names);
	seeds->refresh_ms = refresh_ms;
	seeds->known = g_array_new(FALSE, FALSE, sizeof(NodeAddress));
	seeds->on_resolved = on_resolved;
	seeds->data = data;
	seeds->timer = vmq_timer_new(start_lookup, seeds);
	if (*seeds->names != NULL)
		start_lookup(seeds);
	return seeds;
}

void
seeds_free(Seeds *seeds)
{
	if (seeds == NULL)
		return;
	g_clear_pointer(&seeds->timer, vmq_timer_free);
	g_clear_pointer(&seeds->names, g_strfreev);
	g_clear_pointer(&seeds->unknown, g_strfreev);
	g_clear_pointer(&seeds->failed, g_free);
	g_clear_pointer(&seeds->known, g_array_unref);
	g_atomic_rc_box_release(seeds);
}
