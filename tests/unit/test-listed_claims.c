/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-listed_claims.c - claims when the peers are journals of the cluster map
 *
 * The peer `live` has links. The peer `away` is listed, and has never had any.
 */
#include "ownership/claims.h"
#include "unit.h"

#define TIMEOUT_MS  30000
#define PATIENCE_MS 400
#define MAX_VISITS  1200

typedef enum { WAITS, GRANTED, BUSY, REPLACED } Outcome;
typedef enum { NEEDS_SESSION, HAS_SESSION, CLEAN } Kind;

typedef struct {
	ClaimsPeer *peer;
	uint64_t    series, number; /* of the last claim that it was sent */
	VmqStamp    stamp;
	uint8_t     flags;
	unsigned    n_told; /* of a Clean Start that it had not answered, */
	VmqStamp    told;   /* the last time with this stamp */
} Other;

static Claims  *claims;
static Other    live, away;
static Claim   *visits[MAX_VISITS]; /* NULL: it has ended */
static Outcome  outcomes[MAX_VISITS];
static unsigned n_visits;
static int64_t  now_ms;
static VmqStamp outdated; /* of the last on_outdated() */
static unsigned n_look_ups;
static bool     was_repeated; /* the last of these */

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
	outcomes[claim_get_ticket(claim).serial] = why == CLAIMS_REFUSED_BUSY ? BUSY : REPLACED;
}

static void
on_late(const char *node, bool all, void *data)
{
	(void) data;
	ck_assert_msg(!all, "%s was given up", node);
}

static bool
on_unanswered(void *peer, const VmqSessionOwner *owner, VmqStamp stamp, void *data)
{
	(void) owner;
	(void) data;
	((Other *) peer)->n_told++;
	((Other *) peer)->told = stamp;
	return true;
}

static void
on_outdated(const VmqSessionOwner *owner, VmqStamp stamp, void *data)
{
	(void) data;
	ck_assert_str_eq(owner->client_id, "c");
	outdated = stamp;
}

static void
on_look_up(void *peer, const ClaimsLookup *lookup, void *data)
{
	(void) peer;
	(void) data;
	n_look_ups++;
	was_repeated = lookup->is_repeated;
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
	for (FrameClaim claim; frame_next_claim(&frame.claims, &claim);) {
		other->number = claim.number;
		other->stamp = claim.stamp;
		other->flags = claim.flags;
	}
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

/* To the claims that it has got. `one` is about the last of them; NULL: it has nothing of any client. */
static void
reply(const Other *other, FrameClaimAnswer *one)
{
	g_autoptr(GByteArray) bytes = g_byte_array_new();

	if (one != NULL)
		one->number = other->number;
	frame_put_claim_answers(bytes, other->series, other->number, one, one != NULL);

	Frame frame = decode(bytes);

	claims_receive(other->peer, true, true, &frame);
}

static void
answer_with(const Other *other, FrameClaimAnswer *one)
{
	while (claims_send(claims, now_ms))
		;
	reply(other, one);
}

static void
answer(const Other *other)
{
	answer_with(other, NULL);
}

static unsigned
make_visit(const char *client, Kind kind)
{
	outcomes[n_visits] = WAITS;
	visits[n_visits] = claim_new(claims, client, NULL, NULL, kind == CLEAN, kind == HAS_SESSION,
	                             (VmqTicket){.serial = n_visits});
	return n_visits++;
}

/* The live peer answers at once. */
static unsigned
visit(const char *client, Kind kind)
{
	unsigned i = make_visit(client, kind);

	ck_assert(claim_begin(visits[i], now_ms, now_ms * 1000));
	answer(&live);
	return i;
}

static void
hang_up(unsigned i)
{
	claim_end(g_steal_pointer(&visits[i]));
}

static void
pass(int64_t ms)
{
	now_ms += ms;
	claims_check(claims, now_ms);
}

static void
setup(void)
{
	static const ClaimsEvents  events = {.on_granted = on_granted,
	                                     .on_refused = on_refused,
	                                     .on_late = on_late,
	                                     .on_unanswered = on_unanswered,
	                                     .on_outdated = on_outdated,
	                                     .on_look_up = on_look_up};
	static const ClaimsPeerOps ops = {take_frames, always, has_messages};
	ClaimsConfig               config = {"here", 0, TIMEOUT_MS, PATIENCE_MS, true};

	n_visits = n_look_ups = 0;
	now_ms = 1000;
	outdated = 0;
	claims = claims_new(&config, &events, NULL);
	live = (Other){.peer = claims_peer_new(claims, "live", &ops, &live)};
	away = (Other){.peer = claims_peer_new(claims, "away", &ops, &away)};
	claims_peer_list(live.peer);
	claims_peer_list(away.peer);
	claims_peer_connect(live.peer, true);
}

static void
teardown(void)
{
	for (unsigned i = 0; i < n_visits; i++)
		if (visits[i] != NULL)
			hang_up(i);
	claims_free(claims);
}

/* A claim that was doubted is sent again. */
static void
answer_twice(void)
{
	for (unsigned i = 0; i < 2; i++) {
		answer(&live);
		answer(&away);
	}
}

START_TEST(a_client_whose_session_may_be_at_an_absent_journal_is_refused_each_time)
{
	setup();
	for (unsigned i = 0; i < 3; i++) {
		visit("c", NEEDS_SESSION);
		claims_peer_disconnect(away.peer, false);
		pass(TIMEOUT_MS - 1);
		ck_assert_int_eq(outcomes[i], WAITS);
		pass(1);
		ck_assert_int_eq(outcomes[i], BUSY);
		hang_up(i);
		ck_assert(!claims_has_client(claims, "c", NULL));
	}
	visit("c", NEEDS_SESSION);
	pass(PATIENCE_MS);
	claims_peer_connect(away.peer, true);
	ck_assert_int_eq(outcomes[3], WAITS);
	answer_twice();
	ck_assert_int_eq(outcomes[3], GRANTED);
	teardown();
}
END_TEST

START_TEST(only_the_first_client_that_needs_no_session_waits_and_none_is_remembered)
{
	setup();
	visit("waits", NEEDS_SESSION);
	visit("a", HAS_SESSION);
	pass(PATIENCE_MS - 1);
	ck_assert_int_eq(outcomes[1], WAITS);
	pass(1);
	ck_assert_int_eq(outcomes[1], GRANTED);
	ck_assert_int_eq(outcomes[visit("b", CLEAN)], GRANTED);
	ck_assert_int_eq(outcomes[visit("c", HAS_SESSION)], GRANTED);
	ck_assert_int_eq(outcomes[0], WAITS);
	for (unsigned i = 0; i < n_visits; i++)
		hang_up(i);
	ck_assert(!claims_has_client(claims, "waits", NULL));
	ck_assert(!claims_has_client(claims, "b", NULL));
	teardown();
}
END_TEST

START_TEST(a_clean_start_does_not_wait_behind_a_claim_that_needs_the_session)
{
	setup();
	visit("c", NEEDS_SESSION);
	pass(PATIENCE_MS);
	visit("c", CLEAN);
	ck_assert_int_eq(outcomes[0], REPLACED);
	ck_assert_int_eq(outcomes[1], GRANTED);
	teardown();
}
END_TEST

START_TEST(only_a_journal_that_has_missed_a_clean_start_is_told_of_it)
{
	setup();
	visit("a", HAS_SESSION);
	visit("c", CLEAN);
	pass(PATIENCE_MS);
	ck_assert_uint_eq(live.n_told, 0);
	ck_assert_uint_eq(away.n_told, 1);
	ck_assert_uint_eq(away.told, claim_get_stamp(visits[1]));
	ck_assert_uint_gt(away.told, live.stamp);
	teardown();
}
END_TEST

START_TEST(so_is_one_that_can_still_lose_the_end_of_the_session)
{
	setup();
	claims_peer_free(away.peer);
	ck_assert(claim_begin(visits[make_visit("c", CLEAN)], now_ms, 1));
	answer_with(&live, &(FrameClaimAnswer){.result = FRAME_CLAIM_CLOSING});
	ck_assert_int_eq(outcomes[0], WAITS);
	answer_with(&live, &(FrameClaimAnswer){.result = FRAME_CLAIM_UNSAFE});
	ck_assert_int_eq(outcomes[0], GRANTED);
	ck_assert_uint_eq(live.n_told, 1);
	ck_assert_uint_eq(live.told, claim_get_stamp(visits[0]));
	teardown();
}
END_TEST

START_TEST(a_claim_that_overtakes_a_clean_start_ends_the_old_session_itself)
{
	setup();
	visit("c", CLEAN);
	pass(PATIENCE_MS);
	hang_up(0);
	visit("other", HAS_SESSION);
	ck_assert_uint_eq(outdated, 0);
	visit("c", NEEDS_SESSION);
	claims_peer_connect(away.peer, true);
	answer_twice();
	ck_assert_int_eq(outcomes[2], GRANTED);
	ck_assert_uint_eq(outdated, away.told);
	hang_up(2);

	/* The Clean Start was at another node. */
	claims_peer_forget_cleans(away.peer);
	ck_assert(claim_begin(visits[make_visit("c", NEEDS_SESSION)], now_ms, 1));
	answer_with(&live, &(FrameClaimAnswer){.result = FRAME_CLAIM_CLEANED, .stamp = 77});
	answer(&away);
	ck_assert_uint_eq(outdated, 77);
	teardown();
}
END_TEST

START_TEST(a_clean_start_is_claimed_again_above_a_session_from_a_clock_that_is_ahead)
{
	VmqStamp ahead = UINT64_C(1) << 60;

	setup();
	claims_peer_free(away.peer);
	ck_assert(claim_begin(visits[make_visit("c", CLEAN)], now_ms, 1));
	answer_with(&live, &(FrameClaimAnswer){.result = FRAME_CLAIM_ASK_AGAIN, .stamp = ahead});
	ck_assert_int_eq(outcomes[0], WAITS);
	answer(&live);
	ck_assert_uint_gt(live.stamp, ahead);
	ck_assert_int_eq(outcomes[0], GRANTED);
	teardown();
}
END_TEST

START_TEST(the_others_are_asked_again_when_a_journal_retires)
{
	setup();
	visit("stalled", NEEDS_SESSION);
	pass(PATIENCE_MS);
	claims_peer_free(away.peer);
	ck_assert_int_eq(outcomes[0], WAITS);
	answer(&live);
	ck_assert_int_eq(outcomes[0], GRANTED);
	teardown();
}
END_TEST

static void
receive_claim(const Other *other, const char *client, uint8_t flags)
{
	g_autoptr(GByteArray) bytes = g_byte_array_new();
	FrameClaim claim = {.number = 1, .stamp = away.stamp + 1, .flags = flags};

	claim.client_id = vmq_bytes(client);
	claim.mount = vmq_bytes("");
	frame_put_claims(bytes, 1, &claim, 1);

	Frame frame = decode(bytes);

	claims_receive(other->peer, true, true, &frame);
}

/* The claim of the client "c" waits for its older connection at `away`. */
static void
await_closing(void)
{
	claims_peer_connect(away.peer, true);
	ck_assert(claim_begin(visits[make_visit("c", CLEAN)], now_ms, 1));
	answer_with(&away, &(FrameClaimAnswer){.result = FRAME_CLAIM_CLOSING});
	answer(&live);
}

/* Both ends are played by this node, which has seen no claim of the peer, like a new process. */
START_TEST(a_new_process_learns_that_the_old_one_owed_an_answer)
{
	setup();
	await_closing();
	receive_claim(&live, "d", away.flags);
	ck_assert(n_look_ups == 1 && !was_repeated);
	claims_peer_connect(away.peer, true);
	claims_send(claims, now_ms);
	receive_claim(&away, "d", away.flags);
	ck_assert(n_look_ups == 2 && was_repeated);
	teardown();
}
END_TEST

START_TEST(a_journal_that_retires_ends_the_wait_of_others_but_is_not_answered_itself)
{
	for (unsigned is_other = 0; is_other < 2; is_other++) {
		setup();
		await_closing();
		receive_claim(is_other ? &live : &away, "c", 0);
		ck_assert_int_eq(outcomes[0], REPLACED);
		hang_up(0);
		ck_assert_uint_eq(n_look_ups, 0);
		claims_peer_free(away.peer);
		ck_assert_uint_eq(n_look_ups, is_other);
		teardown();
	}
}
END_TEST

START_TEST(a_replica_answers_for_the_clients_that_it_does_not_know)
{
	g_autoptr(GHashTable) ids = g_hash_table_new(g_str_hash, g_str_equal);

	setup();
	g_hash_table_add(ids, (char *) "known\n");
	visit("known", NEEDS_SESSION);
	visit("new", NEEDS_SESSION);
	claims_peer_set_absent(away.peer, ids);
	ck_assert_int_eq(outcomes[0], WAITS);
	ck_assert_int_eq(outcomes[1], GRANTED);
	ck_assert_int_eq(outcomes[visit("clean", CLEAN)], GRANTED);
	ck_assert_uint_eq(away.n_told, 0);

	/* A journal that is back may have got further sessions, also if it has nothing to say yet. */
	claims_peer_connect(away.peer, true);
	ck_assert_int_eq(outcomes[visit("first", NEEDS_SESSION)], WAITS);
	answer_twice();
	ck_assert_int_eq(outcomes[visit("later", NEEDS_SESSION)], WAITS);
	teardown();
}
END_TEST

START_TEST(a_session_that_has_come_from_a_live_node_needs_no_further_answer)
{
	setup();
	ck_assert(claim_begin(visits[make_visit("c", NEEDS_SESSION)], now_ms, 1));
	answer_with(&live, &(FrameClaimAnswer){.result = FRAME_CLAIM_CLOSING});
	pass(PATIENCE_MS);
	ck_assert_int_eq(outcomes[0], WAITS);
	claims_looked_up(live.peer, &(ClaimsLookup){.number = live.number, .client_id = "c"},
	                 CLAIMS_SESSION_ARRIVED);
	ck_assert_int_eq(outcomes[0], GRANTED);
	teardown();
}
END_TEST

START_TEST(a_client_whose_session_is_leaving_does_not_count_on_it)
{
	setup();
	claim_doubt_session(visits[make_visit("doubted", HAS_SESSION)]);
	ck_assert(claim_begin(visits[0], now_ms, 1));
	visit("left", HAS_SESSION);
	claims_session_leaves(away.peer, "left", NULL);
	pass(PATIENCE_MS);
	pass(TIMEOUT_MS);
	ck_assert_int_eq(outcomes[0], BUSY);
	ck_assert_int_eq(outcomes[1], BUSY);
	teardown();
}
END_TEST

/* Meanwhile it can give the session to a peer that has answered already. */
START_TEST(a_journal_that_is_told_of_very_many_clients_first_is_waited_for)
{
	unsigned last;

	setup();
	for (unsigned i = 0; i < MAX_VISITS - 1; i++) {
		g_autofree char *client = g_strdup_printf("c%u", i);

		visit(client, HAS_SESSION);
	}
	pass(PATIENCE_MS);
	claims_peer_connect(away.peer, true);
	last = make_visit("last", NEEDS_SESSION);
	ck_assert(claim_begin(visits[last], now_ms, 1));
	claims_precede_marks(away.peer);
	answer(&live);
	ck_assert_int_eq(outcomes[last], WAITS);
	answer(&away);
	ck_assert_int_eq(outcomes[last], WAITS);
	answer(&live);
	answer(&away);
	ck_assert_int_eq(outcomes[last], GRANTED);
	teardown();
}
END_TEST

UNIT_MAIN("listed_claims", a_client_whose_session_may_be_at_an_absent_journal_is_refused_each_time,
          only_the_first_client_that_needs_no_session_waits_and_none_is_remembered,
          a_clean_start_does_not_wait_behind_a_claim_that_needs_the_session,
          only_a_journal_that_has_missed_a_clean_start_is_told_of_it,
          so_is_one_that_can_still_lose_the_end_of_the_session,
          a_claim_that_overtakes_a_clean_start_ends_the_old_session_itself,
          a_clean_start_is_claimed_again_above_a_session_from_a_clock_that_is_ahead,
          the_others_are_asked_again_when_a_journal_retires,
          a_new_process_learns_that_the_old_one_owed_an_answer,
          a_journal_that_retires_ends_the_wait_of_others_but_is_not_answered_itself,
          a_replica_answers_for_the_clients_that_it_does_not_know,
          a_session_that_has_come_from_a_live_node_needs_no_further_answer,
          a_client_whose_session_is_leaving_does_not_count_on_it,
          a_journal_that_is_told_of_very_many_clients_first_is_waited_for)
