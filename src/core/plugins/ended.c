/* SPDX-License-Identifier: Apache-2.0 */
/* ended.c - the filters of persistent sessions that have just ended */
#include "core/plugins/ended.h"

#include "core/message/message.h"
#include "core/plugins/outcome.h"
#include "route/router.h"
#include "run/lock.h"

#include <vibemq/loop.h>

#define KEEP_MS      (5 * 60 * 1000)
#define MAX_BYTES    ((size_t) 16 << 20)
#define FILTER_BYTES 200 /* beside its text, roughly */

typedef struct {
	VmqAddr     addr; /* in `router` */
	int64_t     until_ms;
	size_t      bytes;
	char       *client_id, *username;
	const char *mount, *why;
	GPtrArray  *filters;
} Ended;

static struct {
	Lock        lock;
	Router     *router;  /* NULL: no session has ended yet */
	GHashTable *by_slot; /* Ended.addr.slot -> Ended */
	GQueue      in_order;
	uint32_t    last_slot;
	size_t      bytes;
} all = {.lock = LOCK_INIT};

static void
free_ended(void *data)
{
	Ended *ended = data;

	g_ptr_array_unref(ended->filters);
	g_free(ended->client_id);
	g_free(ended->username);
	g_free(ended);
}

static void
forget_old(void)
{
	for (Ended *oldest; (oldest = g_queue_peek_head(&all.in_order)) != NULL &&
	                    (all.bytes > MAX_BYTES || oldest->until_ms < vmq_now_ms());) {
		for (guint i = 0; i < oldest->filters->len; i++)
			router_remove(all.router, oldest->filters->pdata[i], oldest->addr);
		g_hash_table_remove(all.by_slot, GUINT_TO_POINTER(oldest->addr.slot));
		all.bytes -= oldest->bytes;
		free_ended(g_queue_pop_head(&all.in_order));
	}
}

/* The messages of shared subscriptions return to their group. */
void
ended_add(const VmqSessionEnd *end)
{
	Ended *ended = g_new(Ended, 1);

	*ended = (Ended){.until_ms = vmq_now_ms() + KEEP_MS,
	                 .bytes = sizeof(Ended) + strlen(end->client_id) +
	                          (end->username != NULL ? strlen(end->username) : 0),
	                 .client_id = g_strdup(end->client_id),
	                 .username = g_strdup(end->username),
	                 .mount = end->mount,
	                 .why = end->why,
	                 .filters = g_ptr_array_new_with_free_func(g_free)};
	lock_take(&all.lock);
	if (all.router == NULL) {
		all.router = router_new(vmq_workers());
		all.by_slot = g_hash_table_new(NULL, NULL);
	}
	ended->addr = (VmqAddr){.slot = ++all.last_slot, .generation = 1};
	for (const char *const *filter = end->filters; *filter != NULL; filter++) {
		if (g_str_has_prefix(*filter, "$share/"))
			continue;
		router_add(all.router, *filter, ended->addr, &(VmqGrant){0});
		g_ptr_array_add(ended->filters, g_strdup(*filter));
		ended->bytes += FILTER_BYTES + 2 * strlen(*filter);
	}
	g_hash_table_insert(all.by_slot, GUINT_TO_POINTER(ended->addr.slot), ended);
	g_queue_push_tail(&all.in_order, ended);
	all.bytes += ended->bytes;
	forget_old();
	lock_release(&all.lock);
}

void
ended_report(VmqMsg *msg)
{
	Matches matches = {0};

	if (!outcomes_want(msg))
		return;
	lock_take(&all.lock);
	forget_old();
	if (all.router != NULL)
		router_match(all.router, msg_topic(msg), 0, &matches);
	for (unsigned i = 0; i < matches.n; i++) {
		const Ended *ended = g_hash_table_lookup(
			all.by_slot, GUINT_TO_POINTER(matches.items[i].addr.slot));

		outcomes_add(&(VmqOutcome){VMQ_OUTCOME_SESSION_ENDED, msg, 0, ended->client_id,
		                           ended->username, ended->mount, .why = ended->why});
	}
	lock_release(&all.lock);
	matches_free(&matches);
}

void
ended_reset(void)
{
	g_queue_clear_full(&all.in_order, free_ended);
	g_clear_pointer(&all.by_slot, g_hash_table_unref);
	g_clear_pointer(&all.router, router_free);
	all.bytes = 0;
}
