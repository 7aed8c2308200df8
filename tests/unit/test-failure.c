/* SPDX-License-Identifier: Apache-2.0 */
/* test-failure.c - phi for known intervals (PROTOCOL.md, 4.1) */
#include "gossip/failure.h"
#include "unit.h"

#include <math.h>

static const FailureConfig config = {
	.threshold = 8, .window = 1000, .max_interval_ms = 10000, .prior_ms = 1000};

static void
add_heartbeats(FailureDetector *detector, const FailureConfig *with, unsigned n, int64_t interval_ms)
{
	if (detector->last_ms == 0)
		detector_heartbeat(detector, with, 1000000);
	for (unsigned i = 0; i < n; i++)
		detector_heartbeat(detector, with, detector->last_ms + interval_ms);
}

static double
phi_after(const FailureDetector *detector, const FailureConfig *with, int64_t silence_ms)
{
	double phi;

	ck_assert(detector_phi(detector, with, detector->last_ms + silence_ms, &phi));
	return phi;
}

START_TEST(a_node_with_one_heartbeat_is_not_alive)
{
	FailureDetector detector = {0};
	double phi;

	ck_assert(!detector_phi(&detector, &config, 1, &phi));
	detector_heartbeat(&detector, &config, 1000);
	ck_assert(!detector_phi(&detector, &config, 1001, &phi));
	ck_assert(!detector_is_alive(&detector, &config, 1001));
	detector_clear(&detector);
}
END_TEST

START_TEST(phi_is_the_silence_divided_by_the_smoothed_mean)
{
	FailureDetector detector = {0};

	add_heartbeats(&detector, &config, 1, 1000);
	ck_assert_double_eq_tol(phi_after(&detector, &config, 8000), 8.0, 1e-9);
	detector_clear(&detector);

	/* Twenty of half a second and five of one: a mean of 0.6 s. */
	add_heartbeats(&detector, &config, 20, 500);
	ck_assert_double_eq_tol(phi_after(&detector, &config, 4800), 8.0, 1e-9);
	detector_clear(&detector);

	FailureConfig slow = config;

	slow.prior_ms = 5000;
	add_heartbeats(&detector, &slow, 2, 2000);
	ck_assert_double_eq_tol(phi_after(&detector, &slow, 10000), 10.0 / (29.0 / 7.0), 1e-9);
	detector_clear(&detector);
}
END_TEST

START_TEST(a_node_is_alive_when_phi_is_the_threshold)
{
	FailureDetector detector = {0};

	add_heartbeats(&detector, &config, 1, 1000);
	ck_assert(detector_is_alive(&detector, &config, detector.last_ms + 8000));
	ck_assert(!detector_is_alive(&detector, &config, detector.last_ms + 8001));
	detector_clear(&detector);
}
END_TEST

START_TEST(longer_intervals_than_the_maximum_are_ignored)
{
	FailureDetector detector = {0};

	add_heartbeats(&detector, &config, 1, 1000);
	add_heartbeats(&detector, &config, 1, 11000);
	add_heartbeats(&detector, &config, 1, 1000);
	ck_assert_double_eq_tol(phi_after(&detector, &config, 3500), 3.5, 1e-9);
	detector_clear(&detector);
}
END_TEST

START_TEST(only_intervals_in_the_window_count)
{
	FailureDetector detector = {0};

	add_heartbeats(&detector, &config, 500, 5000);
	add_heartbeats(&detector, &config, 1000, 500);
	ck_assert_double_eq_tol(phi_after(&detector, &config, 4000), 4.0 / (505.0 / 1005.0), 1e-6);
	detector_clear(&detector);
}
END_TEST

START_TEST(after_its_death_a_node_is_alive_after_one_interval)
{
	FailureDetector detector = {0};

	add_heartbeats(&detector, &config, 10, 1000);

	int64_t last_ms = detector.last_ms;

	detector_reset(&detector);
	ck_assert(!detector_is_alive(&detector, &config, last_ms + 1));
	detector_heartbeat(&detector, &config, last_ms + 20000); /* longer than the maximum */
	ck_assert(!detector_is_alive(&detector, &config, last_ms + 20001));
	detector_heartbeat(&detector, &config, last_ms + 21000);
	ck_assert(detector_is_alive(&detector, &config, last_ms + 21001));
	detector_clear(&detector);
}
END_TEST

UNIT_MAIN("failure", a_node_with_one_heartbeat_is_not_alive,
          phi_is_the_silence_divided_by_the_smoothed_mean,
          a_node_is_alive_when_phi_is_the_threshold, longer_intervals_than_the_maximum_are_ignored,
          only_intervals_in_the_window_count, after_its_death_a_node_is_alive_after_one_interval)
