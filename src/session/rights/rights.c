/* SPDX-License-Identifier: Apache-2.0 */
/* rights.c - the state of a session's rights, and whether its client may read a message */
#include "session/rights/rights.h"

#include "session/inspect.h"
#include "session/rights/rights_priv.h"

#include "core/common/core.h"
#include "core/common/hooks.h"
#include "run/worker.h"

#include <internal/service_name.h>
#include <vibemq/broker.h>
#include <vibemq/log.h>

_Thread_local Reviews reviews;

static void (*on_review)(TurnTask *task);

/* ---- questions to the plugins ---- */

/* The client, or what is known of it while it is away. */
static const VmqClient *
get_client(const Session *session, VmqClient *absent)
{
	if (session->client != NULL)
		return session->client;
	*absent = access_describe_absent(session->id, session->owner.username, session->listener);
	return absent;
}

bool
rights_ask(const Session *session, VmqAccess *access)
{
	VmqClient        absent;
	const VmqClient *client = get_client(session, &absent);

	/* A will must get the same answer here as when it is published. */
	if (client == &absent && access->kind == VMQ_ACCESS_PUBLISH)
		absent.mount = session->owner.mount;
	return access_ask(client, session->client == NULL, access);
}

VmqAccess
rights_access_of(const SubscribeRequest *subscription)
{
	size_t group_size;

	return (VmqAccess){.kind = VMQ_ACCESS_SUBSCRIBE,
	                   .topic = vmq_filter_strip_share(subscription->filter, &group_size),
	                   .qos = subscription->qos};
}

/* Group queues, plugins, and what is left of a session that has moved. */
static bool
has_no_user(const Session *session)
{
	return session->left != NULL || !session_rules(session)->has_user;
}

static bool
is_user_gone(const Session *session)
{
	VmqClient absent;

	return access_is_user_gone(get_client(session, &absent), session->client == NULL);
}

/* ---- clients that may read nothing ---- */

static void
pump_later(Session *session)
{
	worker_at_turn_end(worker_here(), TURN_WORK, &session_change_rare(session)->continue_scans);
}

/* The rights or the subscriptions have changed, so messages that wait for a right get another try. */
static void
forget_denied(Session *session)
{
	session->rights.reads_anyway = false;
	if (session->rare->last_denied == NULL)
		return;
	g_clear_pointer(&session_change_rare(session)->last_denied, g_free);
	pump_later(session);
}

/*
 * Searches for a readable subscription, behind those that are known to be denied. The readable one is
 * asked about each time, because a plugin applies new rules shortly before their epoch begins.
 */
bool
rights_reads_nothing(Session *session, bool in_steps)
{
	SubscribeRequest next;

	while (session_next_filter(session, session->rare->last_denied, &next)) {
		VmqAccess access = rights_access_of(&next);

		if (session->rights.reads_anyway ||
		    (consent_get(session->rare->consent, next.filter) != CONSENT_WITHDRAWN &&
		     (rights_ask(session, &access) || access.is_partial)))
			return false;
		g_free(session->rare->last_denied);
		session_change_rare(session)->last_denied = g_strdup(next.filter);
		worker_take_steps(worker_here(), ACCESS_STEPS);
		if (in_steps && worker_steps_left(worker_here()) == 0) {
			pump_later(session);
			break;
		}
	}
	return session_count_filters(session) > 0;
}

static bool
has_messages(const Session *session)
{
	return !queue_is_empty(&session->queue) || session->window.n_in_flight > 0;
}

bool
rights_holds_messages(Session *session)
{
	if (access_get_epoch() == 0 || has_no_user(session) || !has_messages(session))
		return false;
	rights_update(session);
	return rights_reads_nothing(session, false);
}

/* ---- states ---- */

void
rights_set_state(Session *session, RightsState next)
{
	Rights *rights = &session->rights;

	g_assert(next != RIGHTS_IN_REVIEW || rights->state == RIGHTS_UNREVIEWED);
	g_assert(next != RIGHTS_PARTIAL || rights->state == RIGHTS_IN_REVIEW);
	rights->state = (uint8_t) next;
	session->trusted_in = next == RIGHTS_WHOLE ? rights->epoch : 0;
}

void
rights_schedule(void)
{
	reviews.task.run = on_review;
	worker_at_turn_end(worker_here(), TURN_WORK, &reviews.task);
}

static void
await_review(Session *session, RightsState next)
{
	forget_denied(session);
	if (session->rights.state != RIGHTS_UNREVIEWED) { /* else it is in the list */
		if (reviews.waiting == NULL)
			reviews.waiting = g_array_new(FALSE, FALSE, sizeof(VmqAddr));
		g_array_append_val(reviews.waiting, session->addr);
		rights_schedule();
	}
	rights_set_state(session, next);
}

void
rights_drop_will(Session *session)
{
	if (session->will == NULL)
		return;
	vmq_counter_add(core.counters.publishes_refused, 1);
	will_free(session_swap_will(session, NULL));
	session->has_lost_will = true;
	session_write_will(session);
}

void
rights_count_denial(const Session *session, DeniedAction action, VmqBytes topic)
{
	const SessionOwner *owner = &session->owner;
	size_t              skip = owner->mount != NULL ? strlen(owner->mount) : 0;
	VmqClient           client = {
			  .id = owner->client_id, .username = owner->username, .mount = owner->mount};

	if (skip > 0 && skip <= topic.size && memcmp(topic.data, owner->mount, skip) == 0)
		topic = (VmqBytes){topic.data + skip, topic.size - skip};
	denial_stats_add(action, &client, topic);
}

void
rights_count_muted(const Session *session, const char *filter)
{
	size_t group_size;

	if (session->client != NULL)
		rights_count_denial(session, DENIED_SUBSCRIBE,
		                    vmq_bytes(vmq_filter_strip_share(filter, &group_size)));
}

static void
revoke_user(Session *session)
{
	if (session->rights.state != RIGHTS_REVOKED)
		vmq_info_limited(1000, "session", "client=%s user=%s cannot log in any more%s",
		                 session->owner.client_id,
		                 session->owner.username != NULL ? session->owner.username : "-",
		                 session->outlet != NULL ? " as it did, and is disconnected"
		                                         : ": its session gets no messages");
	await_review(session, RIGHTS_REVOKED);
	session->rights.keeps_will = session->client != NULL && session->client->keeps_will;
	if (!session->rights.keeps_will)
		rights_drop_will(session);
	if (session->outlet != NULL)
		session->outlet->close(session->conn, VMQ_REASON_NOT_AUTHORIZED,
		                       "its user cannot log in any more, or has a new password");
}

/* ---- revalidations of the rights service ---- */

Consent *
rights_need_consent(Session *session)
{
	if (session->rare->consent == NULL)
		session_change_rare(session)->consent = g_new0(Consent, 1);
	return session->rare->consent;
}

/* Also after a reload has removed the service, as only a revalidation grants what that has withdrawn. */
void
rights_doubt_consent(Session *session)
{
	if (session->outlet == NULL || has_no_user(session) ||
	    session_count_filters(session) == 0 ||
	    (hooks_get_service() == NULL && session->rare->consent == NULL))
		return;
	consent_begin_revalidation(rights_need_consent(session));
	session->hold |= HOLD_CONSENT;
	member_update(session);
	session->outlet->review(session->conn);
}

void
rights_await_first_answer(Session *session, const char *filter)
{
	consent_note_unasked(rights_need_consent(session), filter, vmq_now_ms());
	rights_doubt_consent(session);
}

static void
revalidate_after_reload(Session *session)
{
	if (session->outlet != NULL && session->will != NULL && hooks_get_service() != NULL) {
		rights_need_consent(session)->revalidates_will = true;
		session->outlet->review(session->conn);
	}
	rights_doubt_consent(session);
}

void
rights_update_hold(Session *session)
{
	const Consent *consent = session->rare->consent;
	bool           holds = consent->is_revalidating || consent_has(consent, CONSENT_SUSPENDED);

	if (holds == rights_awaits_service(session))
		return;
	session->hold ^= HOLD_CONSENT;
	queue_recheck_all(&session->queue);
	if (holds)
		member_update(session);
	else
		pump_later(session);
}

/* Whether messages of withdrawn subscriptions are still there, because no other subscription delivers. */
static bool
keeps_withdrawn(Session *session)
{
	const Consent *consent = session->rare->consent;

	if (!consent_has(consent, CONSENT_WITHDRAWN) || !has_messages(session))
		return false;
	return consent->n[CONSENT_WITHDRAWN] + consent->n[CONSENT_SUSPENDED] ==
	               session_count_filters(session) ||
	       rights_reads_nothing(session, false);
}

ConsentState
rights_settle(Session *session, const char *filter, VmqRuling ruling)
{
	ConsentState was = consent_get(session->rare->consent, filter);

	if (was == CONSENT_GRANTED && ruling == VMQ_RULING_ALLOW)
		return was;

	/* The service may grant the other subscriptions again, too, so their messages wait for its answer. */
	if (was >= CONSENT_SUSPENDED && ruling == VMQ_RULING_ALLOW && keeps_withdrawn(session)) {
		consent_lower_to(session->rare->consent, CONSENT_SUSPENDED);
		rights_doubt(session);
	}

	ConsentState next =
		consent_note(rights_need_consent(session), filter, ruling, vmq_now_ms());

	if (next == CONSENT_SUSPENDED && was != next)
		vmq_warn_limited(10000, "session",
		                 "messages for client=%s are queued until %s grants its "
		                 "subscription to filter=%s again, or confirms that it is denied",
		                 session->owner.client_id, vmq_rights_service_get_name(), filter);
	if ((was == CONSENT_WITHDRAWN) != (next == CONSENT_WITHDRAWN) &&
	    session->rights.state != RIGHTS_REVOKED) {
		queue_recheck_all(&session->queue);
		await_review(session, RIGHTS_UNREVIEWED);
	}
	rights_update_hold(session);
	return next;
}

void
rights_subscribe(Session *session, const char *filter)
{
	forget_denied(session);
	rights_settle(session, filter, VMQ_RULING_ALLOW);
}

/* Messages for the filter may wait, or be on their way. Until it is removed, its group must not give more. */
static void
leave_consent(Session *session, const char *filter)
{
	Consent *consent = session->rare->consent;

	if (!consent_is_doubted(consent, filter) &&
	    consent_get(consent, filter) < CONSENT_SUSPENDED)
		return;
	session->rights.has_left_denied = true;
	consent_withdraw(consent, filter);
	rights_doubt(session);
	rights_update_hold(session);
}

bool
rights_awaits_service(const Session *session)
{
	return (session->hold & HOLD_CONSENT) != 0;
}

/* ---- epochs and connections ---- */

static void
enter(Session *session, uint16_t epoch)
{
	if (access_are_rulings_void(session->client, session->rights.epoch))
		revalidate_after_reload(session);
	session->rights.has_left_denied &= session->rights.epoch == epoch;
	session->rights.epoch = epoch;
	if (has_no_user(session)) {
		rights_set_state(session, RIGHTS_WHOLE);
		return;
	}
	queue_recheck_all(&session->queue);
	session->rights.is_provisional |= session->client == NULL;
	if (is_user_gone(session))
		revoke_user(session);
	else
		await_review(session, RIGHTS_UNREVIEWED);
}

RightsState
rights_update(Session *session)
{
	uint16_t epoch = access_get_epoch();

	if (session->rights.epoch != epoch)
		enter(session, epoch);
	return session->rights.state;
}

void
rights_review_user(Session *session)
{
	if (rights_update(session) != RIGHTS_REVOKED && is_user_gone(session))
		revoke_user(session);
}

void
rights_begin(Session *session)
{
	session->rights.epoch = access_get_epoch();
	rights_set_state(session, RIGHTS_WHOLE);
}

void
rights_attach(Session *session, const char *was_at)
{
	Rights  *rights = &session->rights;
	uint16_t epoch = access_get_epoch();
	bool     has_data = session->client->data != NULL; /* a token has rights of its own */
	bool     is_empty = session_count_filters(session) == 0 && queue_is_empty(&session->queue);
	bool     may_differ = rights->is_provisional || has_data || was_at != session->listener;

	if (epoch == 0)
		return;
	forget_denied(session);
	if (rights->epoch != epoch || rights->state == RIGHTS_REVOKED || (may_differ && !is_empty))
		enter(session, epoch);
	else if (!has_no_user(session) && is_user_gone(session)) /* during its password's check */
		revoke_user(session);
	rights->is_provisional = has_data;

	if (hooks_get_service() != NULL) /* also without a filter, and so without a revalidation */
		queue_recheck_all(&session->queue);
	rights_doubt_consent(session);
}

/* The connection was refused by its own source, but the user may log in with another one. */
void
rights_detach(Session *session)
{
	session->hold &= (uint8_t) ~HOLD_CONSENT;
	forget_denied(session);
	/* It collects for all filters again, and the review returns the denied jobs that are in flight. */
	if (consent_has(session->rare->consent, CONSENT_WITHDRAWN) ||
	    (session->is_member && session->rights.state == RIGHTS_PARTIAL))
		rights_doubt(session);
	if (session->rare->consent != NULL && !consent_detach(session->rare->consent))
		g_clear_pointer(&session_change_rare(session)->consent, consent_free);
	if (session->rights.state == RIGHTS_REVOKED)
		enter(session, access_get_epoch());
}

/* Messages that were routed for the filter may still come, from other workers and nodes. */
void
rights_leave(Session *session, const char *filter)
{
	rights_update(session);
	forget_denied(session);
	leave_consent(session, filter);
	if (session->rights.state == RIGHTS_WHOLE)
		return;

	VmqAccess access = rights_access_of(&(SubscribeRequest){.filter = filter});

	access.qos = session_read_filter(g_tree_lookup_node(session->filters, filter)).qos;
	session->rights.has_left_denied |= !rights_ask(session, &access);
}

void
rights_doubt(Session *session)
{
	if (access_get_epoch() == 0 || has_no_user(session))
		return;
	session->rights.is_provisional |= session->client == NULL;
	await_review(session,
	             rights_update(session) == RIGHTS_REVOKED ? RIGHTS_REVOKED : RIGHTS_UNREVIEWED);
}

/* ---- messages ---- */

static bool
rules_let_read(Session *session, VmqBytes topic, bool is_question)
{
	if (access_get_epoch() == 0 || has_no_user(session))
		return true;
	if (rights_update(session) == RIGHTS_REVOKED)
		return false;
	session->rights.is_provisional |= session->client == NULL;

	VmqClient absent;

	return access_may_read(get_client(session, &absent), session->client == NULL, topic,
	                       !is_question);
}

static bool
is_granted(void *session, const char *filter)
{
	return rights_find_reach(session, filter) != REACH_NONE;
}

/* A service decides on filters, so nothing says whether the client may read a message without one. */
static bool
is_covered(Session *session, VmqBytes topic)
{
	const VmqClient *client = session->client;

	if (client == NULL || (hooks_get_service() == NULL && !client->is_narrowed))
		return true;
	return has_no_user(session) || client_is_inside(client) ||
	       consent_covers(session->filters, topic, is_granted, session);
}

bool
rights_is_withdrawn(Session *session, VmqBytes topic)
{
	return rules_let_read(session, topic, true) && !is_covered(session, topic);
}

bool
rights_may_read(Session *session, VmqBytes topic, bool is_question)
{
	return rules_let_read(session, topic, is_question) && is_covered(session, topic);
}

bool
rights_may_answer(Session *session, VmqBytes topic)
{
	return rules_let_read(session, topic, false);
}

bool
rights_may_take(Session *session, VmqBytes topic)
{
	/* The connection ends with this turn, but its user may still be able to log in again. */
	if (session->client != NULL && session_is_revoked(session)) {
		VmqClient absent = access_describe_absent(session->id, session->owner.username,
		                                          session->listener);

		return !access_is_user_gone(&absent, true) &&
		       access_may_read(&absent, true, topic, true);
	}
	if (rights_awaits_service(session))
		return rules_let_read(session, topic, false);
	if (!rights_may_read(session, topic, false))
		return false;
	/* A plugin may allow some topics of a denied filter without setting `is_partial`. */
	if (session->rare->last_denied != NULL &&
	    !session_next_filter(session, session->rare->last_denied, &(SubscribeRequest){0})) {
		forget_denied(session);
		session->rights.reads_anyway = true;
	}
	return true;
}

uint16_t
rights_get_applied(const Session *session)
{
	return session->rights.epoch;
}

Reach
rights_find_reach(Session *session, const char *filter)
{
	RightsState      state = rights_update(session);
	SubscribeRequest subscription =
		session_read_filter(g_tree_lookup_node(session->filters, filter));
	VmqAccess access = rights_access_of(&subscription);

	if (state == RIGHTS_WHOLE || has_no_user(session))
		return REACH_ALL;
	if (consent_get(session->rare->consent, filter) == CONSENT_WITHDRAWN)
		return REACH_NONE;
	if (state != RIGHTS_REVOKED && rights_ask(session, &access))
		return REACH_ALL;
	return access.is_partial ? REACH_PART : REACH_NONE;
}

/* ---- sessions that wait for their review ---- */

void
rights_set_review_task(void (*run)(TurnTask *task))
{
	on_review = run;
}

VmqAddr
rights_take_waiting(void)
{
	VmqAddr addr = g_array_index(reviews.waiting, VmqAddr, reviews.n_taken++);

	if (reviews.n_taken > reviews.waiting->len / 2) {
		g_array_remove_range(reviews.waiting, 0, reviews.n_taken);
		reviews.n_taken = 0;
	}
	return addr;
}

void
rights_stop_worker(void)
{
	worker_cancel(worker_here(), &reviews.task);
	g_clear_pointer(&reviews.waiting, g_array_unref);
	g_clear_pointer(&reviews.filter, g_free);
	reviews.n_taken = 0;
	reviews.is_walking = false;
}
