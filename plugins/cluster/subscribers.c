/* SPDX-License-Identifier: Apache-2.0 */
/* subscribers.c - the hooks that tell the peers what the clients of this node subscribe to */
#include "subscribers.h"

#include "migration/moves.h"
#include "relay/confirm.h"
#include "relay/groups/credit.h"
#include "relay/groups/groups.h"
#include "relay/groups/missed.h"
#include "relay/interest/interest.h"

void
subscribers_on_filter_changed(void *state, const char *filter)
{
	Cluster *cluster = state;

	if (cluster->interest == NULL || cluster->stopping ||
	    !interest_update(cluster->interest, filter))
		return;
	/* Whoever waits for a change sends a frame behind it: Arrived for a move, a Ping for SUBACK. */
	FOR_EACH_PEER (peer, cluster)
		accepted_send_interest_change(peer->accepted, filter, moves_exist(cluster->moves));
	confirm_note(cluster->confirm, filter);
}

void
subscribers_on_group_changed(void *state, const char *group)
{
	const Cluster *cluster = state;

	missed_note_local(cluster->missed, group);
	if (cluster->groups == NULL)
		return;
	groups_update(cluster->groups, group);
	FOR_EACH_PEER (peer, cluster)
		credits_note_change(peer->credits, group);
}

void
subscribers_tell_group(const Cluster *cluster, const GByteArray *frame, const char *joined)
{
	peers_send_group_change(cluster, frame);
	if (joined != NULL)
		confirm_note(cluster->confirm, joined);
}

VmqVerdict
subscribers_on_subscribed(void *state, const char *const *filters, VmqTicket ticket)
{
	const Cluster *cluster = state;

	if (cluster->confirm == NULL)
		return VMQ_NEXT;
	/* A client of another worker may have been the first, and that news may still be on its way. */
	for (const char *const *filter = filters; *filter != NULL; filter++)
		if (!g_str_has_prefix(*filter, "$share/"))
			subscribers_on_filter_changed(state, *filter);
	return confirm_await(cluster->confirm, filters, ticket);
}
