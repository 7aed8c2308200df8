/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/challenge.h"
#include "unit.h"

static const Challenge syn = {.to = {.ip_version = 4, .ip = {192, 0, 2, 1}, .port = 1},
                              .awaits_synack = true};

START_TEST(only_a_heartbeat_that_was_sent_answers_a_challenge)
{
	Challenges ours = {.secret = {1}}, others = {.secret = {2}};
	uint64_t   sent = challenges_add(&ours, 7, &syn);

	ck_assert_ptr_nonnull(challenges_find(&ours, sent));
	ck_assert_ptr_null(challenges_find(&ours, sent - 1));
	ck_assert_ptr_null(challenges_find(&ours, sent + 1));
	ck_assert_ptr_null(challenges_find(&ours, 0));
	ck_assert_ptr_null(challenges_find(&ours, challenges_add(&others, 7, &syn)));
}
END_TEST

START_TEST(an_answer_needs_the_right_kind_address_and_time)
{
	Challenges  ours = {0};
	NodeAddress other = syn.to;

	other.port++;
	challenges_add(&ours, 7, &syn);
	ck_assert_ptr_nonnull(challenges_find_syn(&ours, &syn.to, ROUND_TRIP_MS));
	ck_assert_ptr_null(challenges_find_syn(&ours, &syn.to, ROUND_TRIP_MS + 1));
	ck_assert_ptr_null(challenges_find_syn(&ours, &other, 0));
	ck_assert_ptr_null(challenges_find_synack(&ours, &syn.to, 0));
}
END_TEST

UNIT_MAIN("challenge", only_a_heartbeat_that_was_sent_answers_a_challenge,
          an_answer_needs_the_right_kind_address_and_time)
