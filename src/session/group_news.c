/* SPDX-License-Identifier: Apache-2.0 */
/* group_news.c - tells the queue of a shared group, on its own worker, what members and other nodes do */
#include "session/session_priv.h"

#include "core/deliver.h"
#include "core/hooks.h"
#include "group/former_members.h"
#include "group/ordering.h"
#include "run/worker.h"

#include <internal/membership.h>

typedef enum { NEWS_ROOM, NEWS_JOINED, NEWS_LEFT } NewsKind;

typedef struct {
	NewsKind         kind;
	char            *filter;
	MembershipEntry *member; /* NULL with NEWS_ROOM */
	/* these two with NEWS_LEFT; `last` counts only if no member remains */
	LastMember       last;
	VmqAddr          hold;
} News;

/* Whether a member here may have the same user. Only entries with REACH_PART stand for a single client. */
static bool
may_have_colleague(const Session *session, const MembershipEntry *left)
{
	g_autoptr(GPtrArray) members =
		dispatch_list_members(core.router, session_get_group(session), false);

	for (guint i = 0; i < members->len; i++) {
		const MembershipEntry *entry = members->pdata[i];

		if (vmq_addr_is_none(entry->source) && entry->reach == left->reach &&
		    (entry->reach != REACH_PART || g_strcmp0(entry->username, left->username) == 0))
			return true;
	}
	return false;
}

/* A durable group ends when its last member unsubscribes, unless a former member may read more. */
static void
update_lasting(Session *session, const News *news)
{
	GBytes **former = &session_change_rare(session)->former_members;
	g_autoptr(GBytes) before = *former != NULL ? g_bytes_ref(*former) : g_bytes_new(NULL, 0);
	bool lasts = limits_is_group_durable(core_limits(), news->filter);

	if (lasts && news->kind == NEWS_LEFT) {
		if (!may_have_colleague(session, news->member))
			former_members_remove(former, news->member, news->filter);
		lasts = router_has_members(core.router, news->filter) ||
		        (*former != NULL && news->member->reach != REACH_ALL);
	} else if (lasts) {
		former_members_add(former, news->member);
	}
	if (!lasts)
		g_clear_pointer(former, g_bytes_unref);
	group_queue_set_lasting(session, lasts);
	if (*former != NULL ? !g_bytes_equal(*former, before) : g_bytes_get_size(before) > 0) {
		group_queue_describe_former(session);
		session_write_state(session);
	}
}

static void
take_news(Session *session, const News *news)
{
	if (news->kind != NEWS_ROOM)
		update_lasting(session, news);
	group_queue_update(session);
	if (news->kind == NEWS_ROOM) /* before the next group is woken */
		group_queue_give(session);
	if (news->kind == NEWS_LEFT &&
	    !dispatch_take_census(core.router, session_get_group(session)).has_members)
		group_queue_give_backlog(session, news->last);
}

static void
news_free(void *news)
{
	g_free(((News *) news)->filter);
	membership_entry_free(((News *) news)->member);
	g_free(news);
}

static void
on_news(void *data)
{
	News *news = data;
	bool  makes = news->kind != NEWS_ROOM &&
	             limits_is_group_durable(core_limits(), news->filter) &&
	             (news->kind == NEWS_JOINED || router_has_members(core.router, news->filter));
	Session *session = group_queue_find(news->filter, makes);

	if (session != NULL)
		take_news(session, news);
	if (!vmq_addr_is_none(news->hold)) {
		router_set_suspended(core.router, news->filter, news->hold, false);
		hooks_group_changed(news->filter);
	}
	news_free(news);
}

static void
tell_queue(const char *filter, const MembershipEntry *member, News news)
{
	news.filter = g_strdup(filter);
	news.member = member != NULL ? membership_entry_copy(member) : NULL;
	vmq_invoke(session_worker_for(filter), on_news, g_memdup2(&news, sizeof(news)), news_free);
}

void
group_joined(const char *filter, const MembershipEntry *member)
{
	tell_queue(filter, member, (News){.kind = NEWS_JOINED});
}

/* A hold is a suspended member with an invented address. The top bit of its slot keeps it apart from real sinks. */
VmqAddr
group_hold(const char *filter)
{
	static _Thread_local uint32_t n_holds;
	VmqAddr hold = {(uint8_t) vmq_worker_here(), 1, n_holds++ | UINT32_C(1) << 31};

	if (!dispatch_take_census(core.router, router_find_group(core.router, filter)).has_jobs)
		return VMQ_ADDR_NONE;
	router_set_suspended(core.router, filter, hold, true);
	return hold;
}

void
group_left(const char *filter, const MembershipEntry *member, LastMember last, VmqAddr hold)
{
	tell_queue(filter, member, (News){.kind = NEWS_LEFT, .last = last, .hold = hold});
}

typedef struct {
	VmqHeardBound heard;
	char          names[]; /* of the group and of the node, each with its NUL */
} BoundNews;

static void
on_bound(void *data)
{
	g_autofree BoundNews *news = data;
	uint32_t              group = router_find_group(core.router, news->names);
	Session              *session = group_queue_find(
			     news->names, news->heard.bound != VMQ_JOBS_NONE && dispatch_is_open(core.router) &&
						  dispatch_take_census(core.router, group).has_members);
	Ordering *ordering = session != NULL && session->rare->scheduler != NULL
	                             ? scheduler_get_ordering(session->rare->scheduler)
	                             : NULL;

	if (ordering == NULL)
		return;
	merge_hear(ordering_get_merge(ordering), strchr(news->names, '\0') + 1, news->heard,
	           vmq_now_ms());
	group_queue_update(session);
}

bool
vmq_group_hear_bound(const char *group, const char *name, VmqHeardBound heard)
{
	uint32_t number = router_find_group(core.router, group);

	if (number == 0 || !vmq_group_is_keyed(group) || !dispatch_is_open(core.router))
		return false;

	BoundNews *news = g_malloc(sizeof(BoundNews) + strlen(group) + strlen(name) + 2);

	news->heard = heard;
	g_stpcpy(g_stpcpy(news->names, group) + 1, name);
	dispatch_set_bounded(core.router, number, true); /* until the queue knows better */
	deliver_invoke(session_worker_for(group), on_bound, news, g_free);
	return true;
}

static void
wake(const char *filter)
{
	tell_queue(filter, NULL, (News){.kind = NEWS_ROOM});
}

static void
prune(const char *filter)
{
	router_prune_group(core.router, filter);
}

void
sessions_start_groups(void)
{
	static const DispatchOps ops = {session_worker_for, wake, hooks_group_changed, prune};

	deliver_to_group_queue = group_queue_receive;
	dispatch_start(core.router, &ops);
}
