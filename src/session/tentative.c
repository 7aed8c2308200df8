/* SPDX-License-Identifier: Apache-2.0 */
/* tentative.c - what plugins do for a client in on_subscribe, until its filter is granted or refused */
#include "session/tentative.h"

#include "core/common/core.h"
#include "journal/journal.h"
#include "route/router.h"
#include "session/for_plugins.h"
#include "session/limits/drops.h"
#include "session/outcomes/report.h"
#include "session/session_priv.h"
#include "session/tentative_list.h"

#include <vibemq/broker.h>
#include <vibemq/hash.h>

typedef struct {
	const char      *plugin; /* the last one that has asked to add or remove the filter */
	SubscribeRequest before; /* its filter is NULL if the session did not have it */
} FilterChange;

void
tentative_begin_call(Session *session, const char *plugin)
{
	SessionRare *rare = session_change_rare(session);

	if (rare->tentative == NULL) {
		rare->tentative = g_new0(struct Tentative, 1);
		rare->tentative->messages = g_array_new(FALSE, FALSE, sizeof(HeldMessage));
		rare->tentative->changes =
			g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
		session->hold |= HOLD_TENTATIVE;
	}
	rare->tentative->plugin = plugin;
}

void
tentative_note_filter(Session *session, const char *filter, bool is_change)
{
	const struct Tentative *calls = session->rare->tentative;
	FilterChange *change = calls != NULL ? g_hash_table_lookup(calls->changes, filter) : NULL;

	if (calls != NULL && change == NULL && is_change) {
		char *key = g_strdup(filter);

		change = g_new0(FilterChange, 1);
		if (session_has_filter(session, filter)) {
			change->before =
				session_read_filter(g_tree_lookup_node(session->filters, filter));
			change->before.filter = key;
		}
		g_hash_table_insert(calls->changes, key, change);
	}
	if (change != NULL)
		change->plugin = calls->plugin;
}

VmqReason
session_send_direct(Session *session, const VmqDraft *draft)
{
	g_autoptr(VmqMsg) msg = msg_freeze(draft, vmq_now_ms());
	uint64_t n_held = session->rare->tentative != NULL ? session->rare->tentative->n_bytes : 0;

	if (session_is_revoked(session))
		return VMQ_REASON_NOT_AUTHORIZED;
	if (session->is_durable && msg->qos > 0 &&
	    !journal_has_room(n_held + msg_bytes(msg), false))
		return VMQ_REASON_QUOTA_EXCEEDED;
	msg->marks |= MSG_DIRECT | MSG_NEEDS_NO_RIGHT;

	Delivery delivery = delivery_new(msg, &(VmqGrant){0}, msg->qos, false);

	if (session->rare->tentative != NULL)
		tentative_hold(session, delivery);
	else
		session_receive(session, delivery);
	return VMQ_REASON_SUCCESS;
}

/* No limit applies, because the session had the filter a moment ago. */
static void
restore_filter(Session *session, const char *filter, const SubscribeRequest *before)
{
	session_drop_filter(session, filter);
	if (before->filter == NULL)
		return;
	session_add_filter(session, before);
	session_write_subscribe(session, before);
	rights_doubt(session);
}

/* A message that a hook has published stays if the client still has a subscription for it. */
static bool
outlasts_refusal(const Session *session, const HeldMessage *held, const char *refuser)
{
	const VmqMsg *msg = held->delivery.msg;
	Matches       own = {0};

	if (msg->marks & MSG_NEEDS_NO_RIGHT)
		return held->plugin == refuser;
	router_match_own(core.router, msg_topic(msg), session->addr, &own);

	bool has_match = own.n > 0 || session_has_no_local_match(session, msg_topic(msg));

	matches_free(&own);
	return has_match || msg->marks & MSG_DIRECT;
}

static void
drop_message(Session *session, Delivery delivery)
{
	const char *why = "a plugin sent it for a refused subscription";

	vmq_counter_add(core.counters.dropped_denied, 1);
	drops_note(session, 1, delivery.msg, why, false);
	outcome_report_drop(session, &delivery, why);
	delivery_write_drop(&session->queue, &delivery);
	delivery_clear(&delivery);
}

static void
finish(Session *session, bool is_refused, const char *refuser)
{
	if (session->rare->tentative == NULL)
		return;

	g_autofree struct Tentative *calls =
		g_steal_pointer(&session_change_rare(session)->tentative);
	GHashTableIter iter;
	void          *filter, *change;

	session->hold &= (uint8_t) ~HOLD_TENTATIVE;
	g_hash_table_iter_init(&iter, calls->changes);
	while (g_hash_table_iter_next(&iter, &filter, &change)) {
		if (is_refused && ((FilterChange *) change)->plugin != refuser)
			restore_filter(session, filter, &((FilterChange *) change)->before);
		session_update_group(session, filter);
	}
	for (guint i = 0; i < calls->messages->len; i++) {
		const HeldMessage *held = &g_array_index(calls->messages, HeldMessage, i);

		if (is_refused && !outlasts_refusal(session, held, refuser)) {
			drop_message(session, held->delivery);
			continue;
		}
		session_await_suback(session, true); /* many clients expect SUBACK first */
		session_receive(session, held->delivery);
	}
	g_hash_table_unref(calls->changes);
	g_array_unref(calls->messages);
}

void
tentative_confirm(Session *session)
{
	finish(session, false, NULL);
}

void
tentative_undo(Session *session, const char *refuser)
{
	finish(session, true, refuser);
}
