/* SPDX-License-Identifier: Apache-2.0 */
/* service.c - what the rights service is asked about a session, and what its answers change */
#include "session/rights/rights_priv.h"

#include "session/inspect.h"

static void
end_revalidation(Session *session)
{
	session->rare->consent->is_revalidating = false;
	rights_update_hold(session);
	session_pump(session);
}

char *
rights_next_revalidation(Session *session, VmqAccess *access)
{
	const Consent   *consent = session->rare->consent;
	SubscribeRequest subscription;
	char            *topic = NULL;

	rights_update(session);
	while (consent->is_revalidating &&
	       !session_next_filter(session, consent->reached, &subscription))
		end_revalidation(session); /* a reload may begin the next one in there */
	if (consent->is_revalidating) {
		*access = rights_access_of(&subscription);
		topic = g_strdup(subscription.filter);
	} else if (consent->revalidates_will && session->will != NULL) {
		const VmqDraft *will = will_draft(session->will);

		*access = (VmqAccess){
			.kind = VMQ_ACCESS_PUBLISH, .qos = will->qos, .retain = will->retain};
		topic = g_strndup((const char *) will->topic.data, will->topic.size);
	}
	access->topic = topic;
	return topic;
}

void
rights_settle_revalidation(Session *session, VmqRuling ruling)
{
	Consent         *consent = session->rare->consent;
	SubscribeRequest subscription;

	if (!consent->is_revalidating) {
		consent->revalidates_will = false;
		if (ruling != VMQ_RULING_ALLOW)
			rights_drop_will(session);
	} else if (session_next_filter(session, consent->reached, &subscription)) {
		g_free(consent->reached);
		consent->reached = g_strdup(subscription.filter);
		if (rights_settle(session, subscription.filter, ruling) == CONSENT_WITHDRAWN)
			rights_count_muted(session, subscription.filter);
	}
}

const Consent *
rights_get_consent(const Session *session)
{
	return session->rare->consent;
}

void
rights_list_filters(const Session *session, bool with_granted, GQueue *filters)
{
	if (session->filters == NULL)
		return;
	for (GTreeNode *node = g_tree_node_first(session->filters); node != NULL;
	     node = g_tree_node_next(node))
		if (with_granted ||
		    consent_get(session->rare->consent, g_tree_node_key(node)) != CONSENT_GRANTED)
			g_queue_push_tail(filters, g_strdup(g_tree_node_key(node)));
}

bool
rights_describe_filter(const Session *session, const char *filter, VmqAccess *access)
{
	if (!session_has_filter(session, filter))
		return false;
	*access = (VmqAccess){
		.kind = VMQ_ACCESS_SUBSCRIBE, .client = session->client, .topic = filter};
	access->qos = session_read_filter(g_tree_lookup_node(session->filters, filter)).qos;
	return true;
}

bool
rights_settle_recheck(Session *session, const char *filter, VmqRuling ruling)
{
	bool was_withdrawn = consent_get(session->rare->consent, filter) == CONSENT_WITHDRAWN;

	if (session->rights.state == RIGHTS_REVOKED || !session_has_filter(session, filter) ||
	    rights_settle(session, filter, ruling) != CONSENT_WITHDRAWN || was_withdrawn)
		return false;
	rights_count_muted(session, filter);
	return true;
}
