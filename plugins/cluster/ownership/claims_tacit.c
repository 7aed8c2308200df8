/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claims_tacit.c - one connection of each client in the whole cluster: claims that are not sent
 *
 * A claim is *tacit*, and counts as answered, if no peer could have anything to say:
 *
 * 1. The session is *sole*: all peers have answered about its last connection, and nothing has happened since
 *    that can make a second session. Else this claim may have to find that one.
 * 2. Every peer has *promised* to let nobody in without the answer of this node until now. Else the client may
 *    have had a Clean Start there, of which this node has not heard yet.
 *
 * Promises come with answers, and last for a part of the patience. So they cost no frame, and a node that is cut
 * off or has stood still has none. When they have run out, the next claim is sent, and brings new ones.
 */
#include "ownership/claims_priv.h"

void
claims_doubt_sessions(Claims *claims)
{
	claims->sole_after = claims->last_stamp;
	claims->doubted_until = claims->n_claims;
}

static bool
has_no_say(const ClaimsPeer *peer, int64_t now_ms)
{
	if (peer->is_listed)
		return now_ms < peer->promised_ms;
	return !peer->is_connected && !peer->is_returning; /* it gets all claims when it comes */
}

bool
claim_may_be_tacit(const Claim *claim, const Claim *older, int64_t now_ms)
{
	const Claims *claims = claim->claims;

	if (!claims->config.has_map || claim->clean_start || !claim->has_session ||
	    claim->may_leave || claim->is_replaced || claim->granted <= claims->sole_after)
		return false;
	if (older != NULL && (older->wait != NULL || older->is_replaced))
		return false;
	for (guint i = 0; i < claims->peers->len; i++)
		if (!has_no_say(claims->peers->pdata[i], now_ms))
			return false;
	return true;
}

void
claim_note_gaps(const Claim *claim)
{
	Claims     *claims = claim->claims;
	const Wait *wait = claim->wait;
	bool        has_gap = claim->number <= claims->doubted_until || wait->asks_again ||
	               wait->is_doubted || wait->is_unsafe || wait->closers != NULL;

	for (guint i = 0; i < claims->peers->len; i++) {
		ClaimsPeer *peer = claims->peers->pdata[i];

		if (claim_is_answered(claim, peer) && !claim_has_closer(claim, peer) &&
		    wait->receiver != peer)
			continue;
		peer->n_passed++;
		has_gap |= peer->is_listed || peer->is_connected || peer->is_returning;
	}
	if (has_gap)
		claims->sole_after = claim->granted;
}

bool
claims_make_promise(const ClaimsPeer *peer, int64_t now_ms, FrameClaimAnswer *promise)
{
	/* When the time of any claim is over, later clients may stop waiting, too. */
	int64_t end_ms =
		MIN(now_ms + peer->claims->config.patience_ms, claims_get_due_ms(peer->claims));

	*promise = (FrameClaimAnswer){.number = (uint64_t) (end_ms - now_ms),
	                              .result = FRAME_CLAIM_PROMISE,
	                              .stamp = peer->n_passed,
	                              .client_id = vmq_bytes(""),
	                              .mount = vmq_bytes("")};
	return peer->is_listed && !claims_peer_is_silent(peer) && end_ms > now_ms;
}

void
claims_take_promise(ClaimsPeer *peer, const FrameClaimAnswer *promise, uint64_t answered)
{
	Claims      *claims = peer->claims;
	const Claim *claim = g_hash_table_lookup(claims->unsettled, &answered);

	if (promise->stamp != peer->their_n_passed)
		claims_doubt_sessions(claims);
	peer->their_n_passed = promise->stamp;
	if (claim == NULL || !peer->is_listed || !peer->is_connected || !peer->is_authentic)
		return;
	/* It was made after that claim. Half of it is for clocks, which are read once in a turn. */
	peer->promised_ms = claim->wait->begin_ms +
	                    (int64_t) MIN(promise->number, claims->config.patience_ms) / 2;
	peer->tacit_after = MIN(peer->tacit_after, claims->n_claims);
}

void
claims_forget_promise(ClaimsPeer *peer)
{
	peer->promised_ms = 0;
	claims_doubt_sessions(peer->claims);
}
