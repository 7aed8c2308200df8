/* SPDX-License-Identifier: Apache-2.0 */
/* closed.c - refuses messages for queues that must not grow */
#include "core/memory/closed.h"

#include "core/common/client.h"
#include "core/common/core.h"
#include "core/memory/reserve.h"
#include "journal/record.h"
#include "run/lock.h"

#include <internal/closed.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

_Atomic bool closed_has_any;

static struct {
	Lock        lock;
	GHashTable *sinks; /* record_addr() -> Closure; NULL: none is closed */
} closed = {.lock = LOCK_INIT};

static guint
hash_sink(gconstpointer key)
{
	uint64_t addr = *(const uint64_t *) key;

	return (guint) (addr >> 24 ^ addr);
}

void
closed_set(VmqAddr sink, Closure closure)
{
	uint64_t key = record_addr(sink);

	lock_take(&closed.lock);
	if (closed.sinks == NULL)
		closed.sinks = g_hash_table_new_full(hash_sink, g_int64_equal, g_free, NULL);
	if (closure != CLOSURE_NONE)
		g_hash_table_insert(closed.sinks, g_memdup2(&key, sizeof(key)),
		                    GINT_TO_POINTER(closure));
	else
		g_hash_table_remove(closed.sinks, &key);
	closed_has_any = g_hash_table_size(closed.sinks) > 0;
	if (!closed_has_any)
		g_clear_pointer(&closed.sinks, g_hash_table_unref);
	lock_release(&closed.lock);
}

void
vmq_sink_set_closed(VmqAddr sink, bool is_closed)
{
	closed_set(sink, is_closed ? CLOSURE_STRICT : CLOSURE_NONE);
}

bool
vmq_closed_exist(void)
{
	return closed_has_any;
}

/* ---- refusing ---- */

static bool
is_refused(const VmqDraft *draft, const Matches *matches)
{
	unsigned n_weak = 0;
	bool     is_strict = false;

	lock_take(&closed.lock);
	for (unsigned i = 0; closed.sinks != NULL && !is_strict && i < matches->n; i++) {
		uint64_t key = record_addr(matches->items[i].addr);
		Closure  closure = GPOINTER_TO_INT(g_hash_table_lookup(closed.sinks, &key));

		n_weak += closure == CLOSURE_WEAK;
		is_strict = closure == CLOSURE_STRICT && matches->items[i].qos > 0;
	}
	lock_release(&closed.lock);
	return is_strict ||
	       (n_weak > 0 && n_weak == matches->n && matches->n_groups == 0 &&
	        draft->client != NULL && !draft->retain && reserve_level >= RESERVE_FULL);
}

bool
closed_refuses(const VmqDraft *draft, RouteFlags flags)
{
	Matches matches = {0};

	router_match(core.router, draft->topic, flags, &matches);

	bool refuses = is_refused(draft, &matches);

	matches_free(&matches);
	if (!refuses)
		return false;
	vmq_counter_add(core.counters.reserve_refused, 1);
	vmq_warn_limited(10000, "publish",
	                 "a message of client=%s was refused: it is for an absent client whose "
	                 "node is near limits.memory_limit. See `vibemqctl health`",
	                 draft->client != NULL ? draft->client->id : "-");
	return true;
}

/* ---- other nodes ---- */

static _Atomic VmqClosedFunc watcher;
static void                 *watcher_data;

void
vmq_closed_watch(VmqClosedFunc func, void *data)
{
	watcher_data = data;
	watcher = func;
}

bool
closed_is_watched(void)
{
	return watcher != NULL;
}

static void
free_filters(void *filters)
{
	g_strfreev(filters);
}

static void
tell_watcher(GStrv filters, int step)
{
	for (char **filter = filters; watcher != NULL && *filter != NULL; filter++)
		watcher(*filter, step, watcher_data);
	g_strfreev(filters);
}

static void
on_closed(void *filters)
{
	tell_watcher(filters, 1);
}

static void
on_opened(void *filters)
{
	tell_watcher(filters, -1);
}

void
closed_tell(GStrv filters, int step)
{
	vmq_invoke(0, step > 0 ? on_closed : on_opened, filters, free_filters);
}
