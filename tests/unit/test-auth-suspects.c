/* SPDX-License-Identifier: Apache-2.0 */
#include "suspects.h"
#include "unit.h"

#define PAUSE_MS 1500 /* between two attempts of a client */

/* The question fails up to `most` times. Returns the number of the attempt that convicts it, or 0. */
static unsigned
count_attempts(Suspects *suspects, guint key, bool do_controls_pass, unsigned most, int64_t *now_ms)
{
	for (unsigned i = 1; i <= most; i++) {
		SuspectState state = suspects_note_failure(suspects, key, *now_ms += PAUSE_MS);

		if (state == SUSPECT_CONVICTED)
			return i;
		if (state == SUSPECT_NEEDS_CONTROL)
			suspects_note_control(suspects, do_controls_pass);
	}
	return 0;
}

START_TEST(a_question_that_fails_between_controls_that_pass_is_convicted_until_it_is_answered)
{
	Suspects suspects = {0};
	int64_t  now_ms = 0;

	ck_assert_uint_eq(count_attempts(&suspects, 1, true, 100, &now_ms), 6);
	ck_assert_uint_eq(count_attempts(&suspects, 1, true, 100, &now_ms), 1);
	ck_assert_int_eq(suspects_note_failure(&suspects, 2, now_ms), SUSPECT_UNPROVEN);
	suspects_note_answer(&suspects, 1);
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

START_TEST(many_suspects_share_one_control_a_second)
{
	Suspects suspects = {0};
	unsigned n_controls = 0, n_convicted = 0;

	for (int64_t now_ms = 0; now_ms < 10000; now_ms++) {
		SuspectState state =
			suspects_note_failure(&suspects, (guint) now_ms % 1000, now_ms);

		n_convicted += state == SUSPECT_CONVICTED && now_ms >= 9000;
		n_controls += state == SUSPECT_NEEDS_CONTROL;
		if (state == SUSPECT_NEEDS_CONTROL)
			suspects_note_control(&suspects, true);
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
			state = suspects_note_failure(&suspects, key, now_ms += PAUSE_MS);
			if (state == SUSPECT_NEEDS_CONTROL)
				suspects_note_control(&suspects,
				                      g_rand_int_range(random, 0, 3) != 0);
		}
		n_convicted += state == SUSPECT_CONVICTED;
		suspects_note_answer(&suspects, key);
	}
	ck_assert_uint_le(n_convicted, 10);
	suspects_clear(&suspects);
}
END_TEST

UNIT_MAIN("auth-suspects",
          a_question_that_fails_between_controls_that_pass_is_convicted_until_it_is_answered,
          an_outage_convicts_nothing_and_leaves_no_strikes,
          many_suspects_share_one_control_a_second,
          a_service_that_fails_for_a_third_of_all_requests_hardly_ever_convicts)
