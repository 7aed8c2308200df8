/* SPDX-License-Identifier: Apache-2.0 */
#include "service/outage.h"
#include "service/suspects.h"
#include "unit.h"

#define CLIENT   7
#define PAUSE_MS 1500 /* between two attempts of a client */

/* The question fails up to `most` times. Returns the number of the attempt that convicts it, or 0. */
static unsigned
count_attempts(Suspects *suspects, guint key, bool do_controls_pass, unsigned most, int64_t *now_ms)
{
	for (unsigned i = 1; i <= most; i++) {
		SuspectState state =
			suspects_note_failure(suspects, key, CLIENT, *now_ms += PAUSE_MS);

		if (state == SUSPECT_CONVICTED)
			return i;
		if (state == SUSPECT_NEEDS_CONTROL)
			suspects_note_control(suspects, do_controls_pass, CLIENT);
	}
	return 0;
}

START_TEST(a_question_that_fails_between_controls_that_pass_is_convicted_until_it_is_answered)
{
	Suspects suspects = {0};
	int64_t  now_ms = 0;

	ck_assert_uint_eq(count_attempts(&suspects, 1, true, 100, &now_ms), 6);
	ck_assert_uint_eq(count_attempts(&suspects, 1, true, 100, &now_ms), 1);
	ck_assert_int_eq(suspects_note_failure(&suspects, 2, CLIENT, now_ms), SUSPECT_UNPROVEN);
	suspects_note_answer(&suspects, 1, false);
	ck_assert_uint_eq(count_attempts(&suspects, 1, true, 100, &now_ms), 6);
	suspects_clear(&suspects);
}
END_TEST

START_TEST(an_outage_convicts_nothing_and_leaves_no_strikes)
{
	Suspects suspects = {0};
	int64_t  now_ms = 0;

	ck_assert_uint_eq(count_attempts(&suspects, 1, true, 4, &now_ms), 0);
	ck_assert_uint_eq(count_attempts(&suspects, 1, false, 1000, &now_ms), 0);
	ck_assert_uint_ge(count_attempts(&suspects, 1, true, 100, &now_ms), 5);
	suspects_clear(&suspects);
}
END_TEST

START_TEST(a_question_that_was_once_allowed_is_convicted_only_after_minutes)
{
	Suspects suspects = {0};
	int64_t  now_ms = 0;

	suspects_note_answer(&suspects, 1, true);
	ck_assert_uint_eq(count_attempts(&suspects, 1, true, 1000, &now_ms), 300000 / PAUSE_MS + 1);
	suspects_clear(&suspects);
}
END_TEST

START_TEST(so_is_one_whose_controls_pass_only_for_another_user)
{
	Suspects suspects = {0};
	int64_t  now_ms = 0;

	for (; now_ms < 300000; now_ms += PAUSE_MS) {
		ck_assert(suspects_note_failure(&suspects, 1, CLIENT, now_ms) != SUSPECT_CONVICTED);
		suspects_note_control(&suspects, true, 0);
	}
	ck_assert(suspects_note_failure(&suspects, 1, CLIENT, now_ms) == SUSPECT_CONVICTED);
	suspects_clear(&suspects);
}
END_TEST

START_TEST(so_are_questions_of_several_clients_that_fail_together)
{
	Suspects suspects = {0};
	int64_t  now_ms = 0;

	for (guint client = 1; now_ms < 1000000; client = 3 - client) {
		SuspectState state =
			suspects_note_failure(&suspects, client, client, now_ms += 750);

		if (state == SUSPECT_CONVICTED)
			break;
		if (state == SUSPECT_NEEDS_CONTROL)
			suspects_note_control(&suspects, true, client);
	}
	ck_assert_int_ge(now_ms, 300000);
	ck_assert_int_le(now_ms, 305000);
	suspects_clear(&suspects);
}
END_TEST

START_TEST(many_suspects_share_one_control_a_second)
{
	Suspects suspects = {0};
	unsigned n_controls = 0, n_convicted = 0;

	for (int64_t now_ms = 0; now_ms < 10000; now_ms++) {
		SuspectState state =
			suspects_note_failure(&suspects, (guint) now_ms % 1000, CLIENT, now_ms);

		n_convicted += state == SUSPECT_CONVICTED && now_ms >= 9000;
		n_controls += state == SUSPECT_NEEDS_CONTROL;
		if (state == SUSPECT_NEEDS_CONTROL)
			suspects_note_control(&suspects, true, CLIENT);
	}
	ck_assert_uint_le(n_controls, 10);
	ck_assert_uint_eq(n_convicted, 1000);
	suspects_clear(&suspects);
}
END_TEST

START_TEST(a_service_that_fails_for_a_third_of_all_requests_hardly_ever_convicts)
{
	g_autoptr(GRand) random = g_rand_new_with_seed(1);
	Suspects suspects = {0};
	int64_t  now_ms = 0;
	unsigned n_convicted = 0;

	for (guint key = 0; key < 10000; key++) {
		SuspectState state = SUSPECT_UNPROVEN;

		while (state != SUSPECT_CONVICTED && g_rand_int_range(random, 0, 3) == 0) {
			state = suspects_note_failure(&suspects, key, CLIENT, now_ms += PAUSE_MS);
			if (state == SUSPECT_NEEDS_CONTROL)
				suspects_note_control(&suspects,
				                      g_rand_int_range(random, 0, 3) != 0, CLIENT);
		}
		n_convicted += state == SUSPECT_CONVICTED;
		suspects_note_answer(&suspects, key, false);
	}
	ck_assert_uint_le(n_convicted, 10);
	suspects_clear(&suspects);
}
END_TEST

/* One kind of question fails for a while, and another is answered. Returns how long the outage outlasts that. */
static int64_t
measure_quiet_time(int64_t gap_ms)
{
	Outage  outage = {0};
	int64_t now_ms = 0, quiet_ms = 0;

	for (unsigned i = 0; i < 5; i++) {
		outage_note(&outage, CLIENT, true, now_ms += gap_ms);
		outage_note_other_answer(&outage);
	}
	while (outage_is_lasting(&outage, now_ms + quiet_ms + 1000))
		quiet_ms += 1000;
	return quiet_ms;
}

START_TEST(other_answers_do_not_end_an_outage_between_two_of_its_failures)
{
	ck_assert_int_eq(measure_quiet_time(1000), 10000);
	ck_assert_int_eq(measure_quiet_time(25000), 50000);
	ck_assert_int_eq(measure_quiet_time(80000), 90000);
}
END_TEST

UNIT_MAIN("auth-suspects", other_answers_do_not_end_an_outage_between_two_of_its_failures,
          a_question_that_fails_between_controls_that_pass_is_convicted_until_it_is_answered,
          an_outage_convicts_nothing_and_leaves_no_strikes,
          a_question_that_was_once_allowed_is_convicted_only_after_minutes,
          so_is_one_whose_controls_pass_only_for_another_user,
          so_are_questions_of_several_clients_that_fail_together,
          many_suspects_share_one_control_a_second,
          a_service_that_fails_for_a_third_of_all_requests_hardly_ever_convicts)
