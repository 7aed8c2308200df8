/* SPDX-License-Identifier: Apache-2.0 */
/* claims_late.c - one connection of each client in the whole cluster: peers that do not answer */
#include "ownership/claims_priv.h"

#include <vibemq/hash.h>

#define RECOUNT_MS 1000

/* ---- listed peers ---- */

/* It has not answered, and nothing else says that it has no session of the client. */
static bool
may_have_session(const ClaimsPeer *peer, const Claim *claim)
{
	if (!peer->is_listed || peer->answered >= claim->number)
		return false;
	if (peer->absent == NULL)
		return true;

	g_autofree char *name = g_strconcat(claim->key.client_id, "\n", claim->key.mount, NULL);

	return g_hash_table_contains(peer->absent, name);
}

const ClaimsPeer *
claim_find_missing(const Claim *claim)
{
	if (claim->is_replaced || claim->has_ended || !claim_needs_session(claim))
		return NULL;
	for (guint i = 0; i < claim->claims->peers->len; i++)
		if (may_have_session(claim->claims->peers->pdata[i], claim))
			return claim->claims->peers->pdata[i];
	return NULL;
}

/* Whether the session may have passed between two peers while they answered. */
static bool
is_doubted(const Claim *claim)
{
	return claim->wait->asks_again || claim->wait->is_doubted;
}

void
claims_review_silent(Claims *claims)
{
	Claim *claim;

	while ((claim = g_queue_peek_tail(&claims->queues[WAIT_SILENT])) != NULL)
		claim_wait_anew(claim);
}

/* ---- Clean Starts that a listed peer has missed ---- */

static char *
name_clean(VmqBytes client_id, VmqBytes mount, VmqBytes username)
{
	GString *name = g_string_new_len((const char *) client_id.data, (gssize) client_id.size);

	g_string_append_len(g_string_append_c(name, '\n'), (const char *) mount.data,
	                    (gssize) mount.size);
	g_string_append_len(g_string_append_c(name, '\n'), (const char *) username.data,
	                    (gssize) username.size);
	return g_string_free(name, FALSE);
}

void
claims_peer_note_clean(ClaimsPeer *peer, const VmqSessionOwner *owner, VmqStamp stamp)
{
	if (peer->cleans == NULL)
		peer->cleans = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
	claims_note_stamp(peer->claims, stamp);
	g_hash_table_insert(peer->cleans,
	                    name_clean(vmq_bytes(owner->client_id),
	                               vmq_bytes(owner->mount != NULL ? owner->mount : ""),
	                               vmq_bytes(owner->username != NULL ? owner->username : "")),
	                    g_memdup2(&stamp, sizeof(stamp)));
}

bool
claims_peer_must_recount(ClaimsPeer *peer, int64_t now_ms)
{
	if (peer->cleans == NULL || now_ms < peer->recount_ms)
		return false;
	peer->recount_ms = now_ms + RECOUNT_MS;
	return true;
}

void
claims_peer_forget_cleans(ClaimsPeer *peer)
{
	g_clear_pointer(&peer->cleans, g_hash_table_unref);
}

VmqStamp
claims_find_clean(const Claims *claims, VmqBytes client_id, VmqBytes mount, VmqBytes username)
{
	g_autofree char *name = NULL;
	VmqStamp         last = 0;

	for (guint i = 0; i < claims->peers->len; i++) {
		const ClaimsPeer *peer = claims->peers->pdata[i];
		const VmqStamp   *stamp;

		if (peer->cleans == NULL)
			continue;
		if (name == NULL)
			name = name_clean(client_id, mount, username);
		if ((stamp = g_hash_table_lookup(peer->cleans, name)) != NULL)
			last = MAX(last, *stamp);
	}
	return last;
}

static bool
has_missed(const ClaimsPeer *peer, const Claim *claim)
{
	return peer->is_listed && peer->data != NULL &&
	       (may_have_session(peer, claim) || claim_has_closer(claim, peer) ||
	        claim->wait->receiver == peer || is_doubted(claim) || claim->wait->is_unsafe);
}

void
claim_end_old_sessions(const Claim *claim)
{
	const Claims   *claims = claim->claims;
	VmqSessionOwner owner = {.client_id = claim->key.client_id,
	                         .mount = *claim->key.mount != '\0' ? claim->key.mount : NULL,
	                         .username = claim->username};

	if (!claim->clean_start && claim->wait->cleaned != 0)
		claims->events->on_outdated(&owner, claim->wait->cleaned, claims->data);
	for (guint i = 0; i < claims->peers->len && claim->clean_start; i++) {
		ClaimsPeer *peer = claims->peers->pdata[i];

		if (has_missed(peer, claim) &&
		    claims->events->on_unanswered(peer->data, &owner, claim->granted, claims->data))
			claims_peer_note_clean(peer, &owner, claim->granted);
	}
}

/* ---- answers that may be outdated ---- */

static bool
lacks_last_answer(const Claim *claim, const ClaimsPeer *peer)
{
	/* ASK_AGAIN may be lost with the link, and the answer to the repeated claim is only CLOSED. */
	if (peer != NULL && claim_has_closer(claim, peer))
		return true;
	/* A listed peer that has no more of a client may have given it to one that was not asked again. */
	return (claim->claims->config.has_map || claim->wait->stage == WAIT_ANSWERS) &&
	       (peer == NULL || claim->number > peer->answered);
}

void
claims_doubt_answers(Claims *claims, const ClaimsPeer *peer)
{
	for (unsigned i = 0; i < WAIT_N_STAGES; i++)
		for (const GList *link = claims->queues[i].tail; link != NULL; link = link->prev) {
			Claim *claim = link->data;

			claim->wait->is_doubted |= lacks_last_answer(claim, peer);
		}
}

/* ---- the time is over ---- */

static void
stop_waiting_for_peers(Claim *overdue)
{
	Claims *claims = overdue->claims;

	/* Claims that were sent again now would be overdue before the others can answer. */
	overdue->wait->is_doubted = false;
	for (const GList *link = claims->queues[WAIT_ANSWERS].head;
	     link != NULL && !claims->config.has_map; link = link->next)
		((Claim *) link->data)->wait->is_doubted = false;
	for (guint i = 0; i < claims->peers->len; i++) {
		ClaimsPeer *peer = claims->peers->pdata[i];

		if (!claims_peer_is_awaited(peer) || peer->answered >= overdue->number)
			continue;
		if (peer->is_listed) {
			peer->is_slow = true;
			continue;
		}
		peer->is_late = true;
		peer->late_until = claims->n_claims;
		claims->events->on_late(peer->name, true, claims->data);
	}
}

/* A peer that still has something of the client; NULL: at most an older claim of this node has. */
static const ClaimsPeer *
find_closer(const Claim *claim)
{
	for (guint i = 0; i < claim->claims->peers->len; i++)
		if (claim_has_closer(claim, claim->claims->peers->pdata[i]))
			return claim->claims->peers->pdata[i];
	return claim->wait->receiver;
}

static void
stop_waiting_for_closers(Claim *claim)
{
	const Claims     *claims = claim->claims;
	const ClaimsPeer *closer = find_closer(claim);

	if (closer == NULL)
		claims->events->on_late(claims->config.node_id, true, claims->data);
	else if (!closer->can_move || !claim_refuse_for_now(claim, closer->name))
		claims->events->on_late(closer->name, true, claims->data);
	claim->wait->asks_again = claim->wait->is_doubted = false;
	claim_settle(claim);
}

/* With a map: refuses a client whose session a listed peer may have. Returns whether it did. */
static bool
refuse_overdue(Claim *claim)
{
	const Claims     *claims = claim->claims;
	const ClaimsPeer *peer = claim_find_missing(claim);

	if (peer == NULL)
		peer = find_closer(claim);
	if (!claims->config.has_map ||
	    !(is_doubted(claim) || (peer != NULL ? peer->is_listed : claim->wait->closers != NULL)))
		return false;
	return claim_refuse_for_now(claim, peer != NULL ? peer->name : claims->config.node_id);
}

static void
end_wait(Claim *claim)
{
	Claims *claims = claim->claims;

	if (refuse_overdue(claim))
		claim_settle(claim);
	else if (claim->wait->stage == WAIT_ANSWERS)
		stop_waiting_for_peers(claim);
	else
		stop_waiting_for_closers(claim);
	claims_settle(claims);
}

static void
note_slow_peers(Claims *claims, uint64_t number)
{
	for (guint i = 0; i < claims->peers->len; i++) {
		ClaimsPeer *peer = claims->peers->pdata[i];

		if (!claims_peer_is_awaited(peer) || peer->is_slow || peer->answered >= number)
			continue;
		peer->is_slow = true;
		claims->events->on_late(peer->name, false, claims->data);
	}
}

/* It may take long to go on with the sessions of a dead node, but many clients have none there. */
static void
check_early(Claims *claims, int64_t now_ms)
{
	Claim *claim;

	while ((claim = g_queue_peek_head(&claims->early)) != NULL &&
	       claim->wait->early_ms <= now_ms) {
		note_slow_peers(claims, claim->number);
		claim_let_in_early(claim);
	}
	claims_settle(claims);
}

void
claims_postpone(Claims *claims, int64_t ms)
{
	claims->postponed_ms += ms;
}

/* Of the first claims of the queues, the one whose time is over first; NULL: none waits. */
static Claim *
find_first_due(Claims *claims)
{
	Claim *first = NULL;

	for (unsigned i = 0; i < WAIT_N_STAGES; i++) {
		Claim *claim = g_queue_peek_head(&claims->queues[i]);

		if (claim != NULL && (first == NULL || claim->wait->due_ms < first->wait->due_ms))
			first = claim;
	}
	return first;
}

int64_t
claims_get_due_ms(Claims *claims)
{
	const Claim *early = g_queue_peek_head(&claims->early), *first = find_first_due(claims);

	return MIN(early != NULL ? early->wait->early_ms : INT64_MAX,
	           first != NULL ? first->wait->due_ms + claims->postponed_ms : INT64_MAX);
}

int64_t
claims_check(Claims *claims, int64_t now_ms)
{
	Claim *claim;

	check_early(claims, now_ms);
	while ((claim = find_first_due(claims)) != NULL &&
	       claim->wait->due_ms + claims->postponed_ms <= now_ms)
		end_wait(claim);
	return claims_get_due_ms(claims);
}
