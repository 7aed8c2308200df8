/* SPDX-License-Identifier: Apache-2.0 */
/* group_news.c - tells the queue of a shared group, on its own worker, what members and other nodes do */
#include "session/session_priv.h"

#include "core/common/hooks.h"
#include "core/deliver.h"
#include "group/former_members.h"
#include "run/worker.h"

#include <internal/membership.h>

typedef enum { NEWS_ROOM, NEWS_JOINED, NEWS_LEFT, NEWS_BOUND } NewsKind;

typedef struct {
	NewsKind         kind;
	char            *filter;
	MembershipEntry *member; /* only with NEWS_JOINED and NEWS_LEFT */
	/* these two with NEWS_LEFT; `last` counts only if no member remains */
	LastMember       last;
	VmqAddr          hold;
	/* these two with NEWS_BOUND */
	char            *node;
	VmqNodeBound     heard;
} News;

/* A durable group outlasts its members, also if they unsubscribe. Only the operator ends it. */
static void
update_lasting(Session *session, const News *news)
{
	GBytes **former = &session_change_rare(session)->former_members;
	g_autoptr(GBytes) before = *former != NULL ? g_bytes_ref(*former) : g_bytes_new(NULL, 0);
	bool lasts = limits_is_group_durable(core_limits(), news->filter);

	if (lasts)
		former_members_add(former, news->member);
	else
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
	if (news->kind == NEWS_BOUND)
		scheduler_hear_bound(session->rare->scheduler, news->node, news->heard);
	if (news->kind == NEWS_JOINED || news->kind == NEWS_LEFT)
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
	g_free(((News *) news)->node);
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

	if (news->kind ==
	    NEWS_BOUND) /* the queue remembers it, also for a member that comes later */
		makes = news->heard.bound != VMQ_JOBS_NONE && dispatch_is_open(core.router) &&
		        router_find_group(core.router, news->filter) != 0;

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

void
vmq_group_hear_bound(const char *group, const char *node, VmqNodeBound heard)
{
	if (!vmq_group_is_merged(group) || !dispatch_is_open(core.router))
		return;

	News news = {NEWS_BOUND, g_strdup(group), .node = g_strdup(node), .heard = heard};

	/* The next pass of the queue opens the direct way again, if that is right. */
	dispatch_set_bounded(core.router, router_find_group(core.router, group), true);
	deliver_invoke(session_worker_for(group), on_news, g_memdup2(&news, sizeof(news)),
	               news_free);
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
