/* SPDX-License-Identifier: Apache-2.0 */
#include "service/failure_probe.h"
#include "service/outage.h"
#include "unit.h"

#define CLIENT   7
#define PAUSE_MS 1500 /* between two attempts of a client */

/* The question fails up to `most` times. Returns the number of the attempt that blames its topic, or 0. */
static unsigned
count_attempts(FailureProbe *probe, guint key, bool do_controls_pass, unsigned most,
               int64_t *now_ms)
{
	for (unsigned i = 1; i <= most; i++) {
		ProbeResult state =
			failure_probe_note_failure(probe, key, CLIENT, *now_ms += PAUSE_MS);

		if (state == PROBE_BAD_TOPIC)
			return i;
		if (state == PROBE_NEEDS_CONTROL)
			failure_probe_note_control(probe, do_controls_pass, CLIENT);
	}
	return 0;
}

START_TEST(a_question_that_fails_between_controls_that_pass_is_blamed_until_it_is_answered)
{
	FailureProbe probe = {0};
	int64_t      now_ms = 0;

	ck_assert_uint_eq(count_attempts(&probe, 1, true, 100, &now_ms), 6);
	ck_assert_uint_eq(count_attempts(&probe, 1, true, 100, &now_ms), 1);
	ck_assert_int_eq(failure_probe_note_failure(&probe, 2, CLIENT, now_ms), PROBE_UNPROVEN);
	failure_probe_note_answer(&probe, 1, false);
	ck_assert_uint_eq(count_attempts(&probe, 1, true, 100, &now_ms), 6);
	failure_probe_clear(&probe);
}
END_TEST

START_TEST(an_outage_blames_nothing_and_leaves_no_strikes)
{
	FailureProbe probe = {0};
	int64_t      now_ms = 0;

	ck_assert_uint_eq(count_attempts(&probe, 1, true, 4, &now_ms), 0);
	ck_assert_uint_eq(count_attempts(&probe, 1, false, 1000, &now_ms), 0);
	ck_assert_uint_ge(count_attempts(&probe, 1, true, 100, &now_ms), 5);
	failure_probe_clear(&probe);
}
END_TEST

START_TEST(a_question_that_was_once_allowed_is_blamed_only_after_minutes)
{
	FailureProbe probe = {0};
	int64_t      now_ms = 0;

	failure_probe_note_answer(&probe, 1, true);
	ck_assert_uint_eq(count_attempts(&probe, 1, true, 1000, &now_ms), 300000 / PAUSE_MS + 1);
	failure_probe_clear(&probe);
}
END_TEST

START_TEST(so_is_one_whose_controls_pass_only_for_another_user)
{
	FailureProbe probe = {0};
	int64_t      now_ms = 0;

	for (; now_ms < 300000; now_ms += PAUSE_MS) {
		ck_assert(failure_probe_note_failure(&probe, 1, CLIENT, now_ms) != PROBE_BAD_TOPIC);
		failure_probe_note_control(&probe, true, 0);
	}
	ck_assert(failure_probe_note_failure(&probe, 1, CLIENT, now_ms) == PROBE_BAD_TOPIC);
	failure_probe_clear(&probe);
}
END_TEST

START_TEST(so_are_questions_of_several_clients_that_fail_together)
{
	FailureProbe probe = {0};
	int64_t      now_ms = 0;

	for (guint client = 1; now_ms < 1000000; client = 3 - client) {
		ProbeResult state =
			failure_probe_note_failure(&probe, client, client, now_ms += 750);

		if (state == PROBE_BAD_TOPIC)
			break;
		if (state == PROBE_NEEDS_CONTROL)
			failure_probe_note_control(&probe, true, client);
	}
	ck_assert_int_ge(now_ms, 300000);
	ck_assert_int_le(now_ms, 305000);
	failure_probe_clear(&probe);
}
END_TEST

START_TEST(many_failing_questions_share_one_control_a_second)
{
	FailureProbe probe = {0};
	unsigned     n_controls = 0, n_blamed = 0;

	for (int64_t now_ms = 0; now_ms < 10000; now_ms++) {
		ProbeResult state =
			failure_probe_note_failure(&probe, (guint) now_ms % 1000, CLIENT, now_ms);

		n_blamed += state == PROBE_BAD_TOPIC && now_ms >= 9000;
		n_controls += state == PROBE_NEEDS_CONTROL;
		if (state == PROBE_NEEDS_CONTROL)
			failure_probe_note_control(&probe, true, CLIENT);
	}
	ck_assert_uint_le(n_controls, 10);
	ck_assert_uint_eq(n_blamed, 1000);
	failure_probe_clear(&probe);
}
END_TEST

START_TEST(a_service_that_fails_for_a_third_of_all_requests_hardly_ever_blames_a_topic)
{
	g_autoptr(GRand) random = g_rand_new_with_seed(1);
	FailureProbe probe = {0};
	int64_t      now_ms = 0;
	unsigned     n_blamed = 0;

	for (guint key = 0; key < 10000; key++) {
		ProbeResult state = PROBE_UNPROVEN;

		while (state != PROBE_BAD_TOPIC && g_rand_int_range(random, 0, 3) == 0) {
			state = failure_probe_note_failure(&probe, key, CLIENT, now_ms += PAUSE_MS);
			if (state == PROBE_NEEDS_CONTROL)
				failure_probe_note_control(
					&probe, g_rand_int_range(random, 0, 3) != 0, CLIENT);
		}
		n_blamed += state == PROBE_BAD_TOPIC;
		failure_probe_note_answer(&probe, key, false);
	}
	ck_assert_uint_le(n_blamed, 10);
	failure_probe_clear(&probe);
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

UNIT_MAIN("auth-failure_probe", other_answers_do_not_end_an_outage_between_two_of_its_failures,
          a_question_that_fails_between_controls_that_pass_is_blamed_until_it_is_answered,
          an_outage_blames_nothing_and_leaves_no_strikes,
          a_question_that_was_once_allowed_is_blamed_only_after_minutes,
          so_is_one_whose_controls_pass_only_for_another_user,
          so_are_questions_of_several_clients_that_fail_together,
          many_failing_questions_share_one_control_a_second,
          a_service_that_fails_for_a_third_of_all_requests_hardly_ever_blames_a_topic)
