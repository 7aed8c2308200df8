/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-refused_claims.c - a user was refused a client identifier, and another one comes at once
 *
 * The peer `quick` refuses the first user. The peer `slow` has not answered yet, and may have a
 * session of that user.
 */
#include "ownership/claims.h"
#include "unit.h"

#define TIMEOUT_MS 2000

typedef enum { WAITS, GRANTED, REFUSED } Outcome;

typedef struct {
	ClaimsPeer *peer;
	uint64_t    series, number; /* of the last claim that it was sent */
} Other;

static Claims *claims;
static Other   quick, slow;
static Outcome outcomes[4];
static size_t  n_visits;

static void
on_granted(const Claim *claim, bool had_older, void *data)
{
	(void) had_older;
	(void) data;
	outcomes[claim_get_ticket(claim).serial] = GRANTED;
}

static void
on_refused(const Claim *claim, const char *node, ClaimsRefusal why, void *data)
{
	(void) node;
	(void) data;
	ck_assert_int_eq(why, CLAIMS_REFUSED_OTHER_USER);
	outcomes[claim_get_ticket(claim).serial] = REFUSED;
}

static void
on_late(const char *node, bool all, void *data)
{
	(void) all;
	(void) data;
	ck_assert_str_eq(node, "slow");
}

static Frame
decode(const GByteArray *bytes)
{
	VmqBytes    body = {bytes->data + FRAME_HEAD_BYTES, bytes->len - FRAME_HEAD_BYTES};
	const char *why;
	Frame       frame;

	ck_assert(frame_decode(body, &frame, &why));
	return frame;
}

static void
take_frames(void *data, const GByteArray *frames)
{
	Other *other = data;
	Frame  frame = decode(frames);

	other->series = frame.series;
	for (FrameClaim claim; frame_next_claim(&frame.claims, &claim);)
		other->number = claim.number;
}

static bool
has_messages(G_GNUC_UNUSED void *peer, uint64_t *end)
{
	*end = 1;
	return true;
}

static bool
always(void *data)
{
	(void) data;
	return true;
}

/* `result` is a FrameClaimResult for the last claim; -1: the peer has nothing of the client. */
static void
answer(const Other *other, int result)
{
	g_autoptr(GByteArray) bytes = g_byte_array_new();
	FrameClaimAnswer one = {.client_id = vmq_bytes("c"), .mount = vmq_bytes("")};

	claims_send(claims, 0);
	one.number = other->number;
	one.result = (uint8_t) result;
	frame_put_claim_answers(bytes, other->series, other->number, &one, result >= 0 ? 1 : 0);

	Frame frame = decode(bytes);

	claims_receive(other->peer, true, true, &frame);
}

static Claim *
visit(const char *user)
{
	outcomes[n_visits] = WAITS;
	return claim_new(claims, "c", NULL, user, false, false, (VmqTicket){.serial = n_visits++});
}

static Outcome
outcome_of(const Claim *claim)
{
	return outcomes[claim_get_ticket(claim).serial];
}

static void
refuse_eve(void)
{
	Claim *eve = visit("eve");

	ck_assert(claim_begin(eve, 0, 1));
	answer(&quick, FRAME_CLAIM_OTHER_USER);
	ck_assert_int_eq(outcome_of(eve), REFUSED);
	claim_end(eve);
}

/* Returns the claim of alice. */
static Claim *
refuse_eve_and_park_alice(void)
{
	static const ClaimsEvents events = {
		.on_granted = on_granted, .on_refused = on_refused, .on_late = on_late};
	static const ClaimsPeerOps ops = {take_frames, always, has_messages};
	ClaimsConfig               config = {
			      .node_id = "here", .timeout_ms = TIMEOUT_MS, .patience_ms = TIMEOUT_MS};
	Claim *alice;

	n_visits = 0;
	claims = claims_new(&config, &events, NULL);
	quick.peer = claims_peer_new(claims, "quick", &ops, &quick);
	slow.peer = claims_peer_new(claims, "slow", &ops, &slow);
	claims_peer_connect(quick.peer, true);
	claims_peer_connect(slow.peer, true);
	refuse_eve();
	alice = visit("alice");
	ck_assert(!claim_begin(alice, 0, 1));
	ck_assert_int_eq(outcome_of(alice), WAITS);
	ck_assert_ptr_null(claims_take_resumed(claims));
	return alice;
}

static void
resume(Claim *claim)
{
	ck_assert_ptr_eq(claims_take_resumed(claims), claim);
	ck_assert(claim_begin(claim, 0, 1));
}

START_TEST(the_next_user_is_let_in_if_the_first_has_no_session)
{
	Claim *alice = refuse_eve_and_park_alice();

	answer(&slow, -1);
	resume(alice);
	answer(&quick, -1);
	answer(&slow, -1);
	ck_assert_int_eq(outcome_of(alice), GRANTED);
	claim_end(alice);
	claims_free(claims);
}
END_TEST

START_TEST(the_next_user_is_refused_if_a_session_of_the_first_comes)
{
	Claim *alice = refuse_eve_and_park_alice();

	answer(&slow, FRAME_CLAIM_CLOSING);
	ck_assert_ptr_null(claims_take_resumed(claims));
	claims_looked_up(slow.peer, &(ClaimsLookup){.number = slow.number, .client_id = "c"},
	                 CLAIMS_SESSION_ARRIVED);
	resume(alice);
	ck_assert_int_eq(outcome_of(alice), REFUSED);
	claim_end(alice);
	claims_free(claims);
}
END_TEST

START_TEST(the_next_user_waits_for_a_silent_peer_until_the_timeout)
{
	Claim *alice = refuse_eve_and_park_alice();

	claims_check(claims, TIMEOUT_MS);
	resume(alice);
	answer(&quick, -1);
	ck_assert_int_eq(outcome_of(alice), GRANTED);
	claim_end(alice);
	claims_free(claims);
}
END_TEST

START_TEST(a_client_that_has_given_up_is_not_claimed)
{
	claim_end(refuse_eve_and_park_alice());
	answer(&slow, -1);
	ck_assert_ptr_null(claims_take_resumed(claims));
	ck_assert(!claims_has_client(claims, "c", NULL));
	claims_free(claims);
}
END_TEST

UNIT_MAIN("refused_claims", the_next_user_is_let_in_if_the_first_has_no_session,
          the_next_user_is_refused_if_a_session_of_the_first_comes,
          the_next_user_waits_for_a_silent_peer_until_the_timeout,
          a_client_that_has_given_up_is_not_claimed)
