/* SPDX-License-Identifier: Apache-2.0 */
/* review.c - the task that checks the sessions of a worker against new rules, in steps */
#include "session/rights/rights_priv.h"

#include "core/common/hooks.h"
#include "run/worker.h"
#include "session/inspect.h"

#include <vibemq/broker.h>
#include <vibemq/log.h>
#include <vibemq/registry.h>

/*
 * A will is checked when it is published, but not by a process that stands in for this node. So the
 * journal and moves omit it for as long as it is denied.
 */
static void
review_will(Session *session)
{
	if (session->will == NULL || !hooks_has_claim())
		return;

	const VmqDraft  *will = will_draft(session->will);
	g_autofree char *topic = g_strndup((const char *) will->topic.data, will->topic.size);
	VmqAccess        access = {.kind = VMQ_ACCESS_PUBLISH,
	                           .topic = topic,
	                           .qos = will->qos,
	                           .retain = will->retain};
	bool             is_denied = !rights_ask(session, &access);

	if (is_denied == will_is_denied(session->will))
		return;
	will_set_denied(session->will, is_denied);
	session_rewrite_will(session);
}

static void
end_review(Session *session, RightsState result)
{
	reviews.current = VMQ_ADDR_NONE;
	rights_set_state(session, result);
	review_will(session);
	if (result != RIGHTS_WHOLE || session->rights.was_narrow)
		session_update_groups(session);
	if (result != RIGHTS_WHOLE)
		withhold_shared(session);
}

static void
review_next_filter(Session *session)
{
	SubscribeRequest subscription;

	if (!session_next_filter(session, reviews.filter, &subscription)) {
		bool is_narrow = session->rights.has_left_denied ||
		                 consent_has(session->rare->consent, CONSENT_WITHDRAWN);

		end_review(session, is_narrow ? RIGHTS_PARTIAL : RIGHTS_WHOLE);
		return;
	}

	VmqAccess access = rights_access_of(&subscription);

	g_free(reviews.filter);
	reviews.filter = g_strdup(subscription.filter);
	if (rights_ask(session, &access))
		return;
	if (!access.is_partial)
		rights_count_muted(session, subscription.filter);
	if (!access.is_tolerated)
		vmq_info_limited(
			1000, "session",
			"client=%s may no longer subscribe to filter=%s, and gets only the "
			"messages that it may read",
			session->owner.client_id, subscription.filter);
	end_review(session, RIGHTS_PARTIAL);
}

static void
begin_review(Session *session)
{
	if (session == NULL || session->left != NULL)
		return;
	if (session->rights.state == RIGHTS_REVOKED) {
		end_review(session, RIGHTS_REVOKED);
	} else if (session->rights.state == RIGHTS_UNREVIEWED) {
		reviews.current = session->addr;
		g_clear_pointer(&reviews.filter, g_free);
		rights_set_state(session, RIGHTS_IN_REVIEW);
	}
}

/* False: nothing is left to do. */
static bool
review_a_little(void)
{
	Session *session = reviews.is_walking ? sessions_next(&reviews.position) : NULL;

	if (session != NULL) { /* first, as it disconnects users that are gone */
		rights_update(session);
		return true;
	}
	reviews.is_walking = false;
	session = session_find_at(reviews.current);
	if (session != NULL && session->left == NULL &&
	    rights_update(session) == RIGHTS_IN_REVIEW) {
		review_next_filter(session);
	} else if (reviews.waiting != NULL && reviews.n_taken < reviews.waiting->len) {
		begin_review(session_find_at(rights_take_waiting()));
	} else {
		return false;
	}
	return true;
}

static void
on_review(G_GNUC_UNUSED TurnTask *task)
{
	while (worker_steps_left(worker_here()) > 0) {
		if (!review_a_little()) {
			rights_stop_worker();
			return;
		}
		worker_take_steps(worker_here(), ACCESS_STEPS);
	}
	rights_schedule();
}

static void
begin_walk(G_GNUC_UNUSED void *unused)
{
	reviews.is_walking = true;
	reviews.position = 0;
	rights_schedule();
}

/* Before the first rights_renew() there is nothing to do: that reviews all sessions. */
static void
review_all(bool is_reload)
{
	if (!access_begin_epoch(is_reload))
		return;
	for (unsigned i = 0; i < vmq_workers(); i++)
		vmq_invoke(i, begin_walk, NULL, NULL);
}

void
vmq_review_sessions(void)
{
	review_all(false);
}

void
rights_renew(GArray *all)
{
	GArray *old = access_swap_listeners(all);

	if (old != NULL)
		vmq_retire(old, (GDestroyNotify) g_array_unref);
	else
		rights_set_review_task(on_review);
	review_all(true);
}

void
rights_stop(void)
{
	GArray *old = access_swap_listeners(NULL);

	if (old != NULL)
		g_array_unref(old);
}
