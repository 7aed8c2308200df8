/* SPDX-License-Identifier: Apache-2.0 */
/* report.c - tells plugins what has become of a session and of its messages */
#include "session/outcomes/report.h"

#include "core/common/hooks.h"
#include "core/plugins/ended.h"
#include "route/router.h"
#include "session/outcomes/remains.h"

/* ---- messages ---- */

void
outcome_report_message(const Session *session, VmqOutcome outcome, uint32_t group)
{
	if (session->kind == SESSION_REMAINS) {
		remains_report(session, outcome.msg, outcome.n_unread);
		return;
	}
	if (!session_rules(session)->has_outcomes ||
	    (outcome.msg != NULL && !outcomes_want(outcome.msg)))
		return;

	g_autofree char *filter = group != 0 ? router_name_group(core.router, group) : NULL;

	outcome.group = filter;
	outcome_set_receiver(&outcome, &session->owner);
	outcomes_add(&outcome);
}

void
outcome_report_delivery(const Session *session, const Delivery *delivery, VmqOutcome outcome)
{
	outcome.msg = delivery->msg;
	if (outcome.msg != NULL)
		outcome_report_message(session, outcome, delivery->is_shared ? delivery->group : 0);
}

void
outcome_report_loss(const Session *session, const QueueLoss *loss)
{
	VmqOutcome outcome = {loss->reason.outcome, (VmqMsg *) loss->msg,
	                      loss->msg == NULL ? loss->n : 0, .why = loss->reason.name};

	if (loss->unread != NULL && session_rules(session)->has_outcomes)
		remains_inherit(&session->owner, loss);
	else
		outcome_report_message(session, outcome, loss->group);
}

/* ---- sessions ---- */

const char *
session_cause_get_text(VmqSessionCause cause)
{
	static const char *const texts[] = {
		[VMQ_SESSION_DISCONNECTED] = "its session ended with its connection",
		[VMQ_SESSION_EXPIRED] = "its session had expired",
		[VMQ_SESSION_CLEAN_START] = "its client connected with Clean Start",
		[VMQ_SESSION_OTHER_USER] = "its client came back with another user name",
		[VMQ_SESSION_OPERATOR] = "an operator ended its session",
		[VMQ_SESSION_STOPPED] = "its session ended with the broker",
		[VMQ_SESSION_MOVED] = "its session has changed its node",
		[VMQ_SESSION_RESTART] = "the broker has restarted",
		[VMQ_SESSION_BACKUP] = "its session comes from a backup",
	};

	g_assert(cause < G_N_ELEMENTS(texts));
	return texts[cause];
}

static void
report_session(const Session *session, VmqSessionCause cause, void (*add)(const VmqSessionEnd *))
{
	if (session->kind != SESSION_CLIENT)
		return;

	g_autoptr(GPtrArray) filters = g_ptr_array_new();

	for (GTreeNode *node = session->filters != NULL ? g_tree_node_first(session->filters)
	                                                : NULL;
	     node != NULL; node = g_tree_node_next(node))
		g_ptr_array_add(filters, g_tree_node_key(node));
	g_ptr_array_add(filters, NULL);
	add(&(VmqSessionEnd){session->id, session->owner.username, session->owner.mount, cause,
	                     session_cause_get_text(cause), cause == VMQ_SESSION_MOVED,
	                     (const char *const *) filters->pdata});
}

void
outcome_report_end(const Session *session, VmqSessionCause cause)
{
	if (hooks_has_session())
		report_session(session, cause, outcomes_add_end);
	if (outcomes_are_on() && core.node_id != NULL && session->is_durable &&
	    cause != VMQ_SESSION_MOVED)
		report_session(session, cause, ended_add);
}

void
outcome_report_load(const Session *session, VmqSessionCause cause)
{
	if (hooks_has_session())
		report_session(session, cause, outcomes_add_load);
}

void
outcome_report_window(const Session *session, VmqSessionCause cause)
{
	if (!outcomes_are_on() || !session_rules(session)->has_outcomes)
		return;

	VmqOutcome outcome = {VMQ_OUTCOME_SESSION_ENDED, .why = session_cause_get_text(cause)};
	uint32_t   i = 0;

	for (const InFlight *flight; (flight = window_next(&session->window, &i)) != NULL;) {
		outcome.was_sent = !flight->is_unsent;
		if (!flight->delivery.is_shared)
			outcome_report_delivery(session, &flight->delivery, outcome);
	}
	outcome_set_receiver(&outcome, &session->owner);
	outcomes_note_gone(session->addr, &outcome);
}
