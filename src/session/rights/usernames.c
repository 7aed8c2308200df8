/* SPDX-License-Identifier: Apache-2.0 */
/* usernames.c - whether a user name proves anything, and whether another one may replace its session */
#include "session/rights/rights.h"
#include "session/session_priv.h"

#include "core/common/hooks.h"

/* Whether nothing speaks against it if no plugin checks the name. */
static bool
is_open_to_all(const ListenerCounts *counts, const char *username)
{
	return username != NULL || counts->n_anonymous == counts->n;
}

bool
rights_is_unchecked(const VmqClient *client)
{
	ListenerCounts counts = access_count_listeners(client->listener);

	return !client->is_certified && is_open_to_all(&counts, client->username) &&
	       hooks_review(client, false) == VMQ_NEXT;
}

/* A session that moves has no connection either, but its client is back. */
static bool
is_deserted(const Session *session)
{
	return session->client == NULL && session->move == NULL && session->left == NULL &&
	       session->n_pins == 0;
}

bool
rights_may_replace(const Session *session, const char *successor)
{
	const char    *username = session->owner.username;
	ListenerCounts counts = access_count_listeners(session->listener);
	bool identifies = counts.own != NULL ? counts.own->identifies : counts.n_identifying > 0;

	/* A process without listeners, such as a stand-in, has no plugin that knows users. */
	if (counts.n == 0 || (session->client != NULL ? session->client->is_certified
	                                              : identifies && username != NULL))
		return false;
	if ((session->rights.state == RIGHTS_REVOKED &&
	     session->rights.epoch == access_get_epoch()) ||
	    (username == NULL && counts.n_anonymous == 0 && session->client == NULL))
		return true;

	bool is_contested = successor != NULL && is_deserted(session);

	if (is_contested && username == NULL)
		return true;

	VmqClient        absent = access_describe_absent(session->id, username, session->listener);
	const VmqClient *client = session->client != NULL ? session->client : &absent;
	VmqVerdict       verdict = is_contested ? hooks_review_contested(client)
	                                        : hooks_review(client, session->client == NULL);

	return verdict == VMQ_DENY || (verdict == VMQ_NEXT && is_open_to_all(&counts, username));
}
