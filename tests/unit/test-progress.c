/* SPDX-License-Identifier: Apache-2.0 */
#include "net/stream/progress.h"
#include "unit.h"

#define MIN_RATE   100
#define TIMEOUT_MS 15000
#define FOR_EVER   3600000

/* After a burst, bytes come at `rate` until `stop_ms`. Returns when the keep alive runs out. */
static int64_t
find_end_ms(int64_t burst, int64_t rate, int64_t stop_ms, uint32_t min_rate)
{
	VmqProgress progress = {0};
	int64_t     now_ms = 0;

	while (now_ms < MIN(progress.alive_ms + TIMEOUT_MS, FOR_EVER)) {
		now_ms = MIN(progress.alive_ms + TIMEOUT_MS, FOR_EVER);

		int64_t        moved_ms = MIN(now_ms, stop_ms);
		ProgressSample sample = {
			.in = {(uint64_t) (burst + rate * moved_ms / 1000), moved_ms}};

		progress_update(&progress, &sample, min_rate);
	}
	return now_ms;
}

START_TEST(a_packet_at_the_lowest_rate_is_a_sign_of_life_until_it_stops)
{
	ck_assert_int_eq(find_end_ms(0, MIN_RATE, FOR_EVER, MIN_RATE), FOR_EVER);
	ck_assert_int_eq(find_end_ms(0, 1, FOR_EVER, 0), FOR_EVER);
	ck_assert_int_eq(find_end_ms(0, 4000, 100000, MIN_RATE), 100000 + TIMEOUT_MS);
}
END_TEST

START_TEST(a_trickle_runs_out_even_after_a_burst)
{
	ck_assert_int_le(find_end_ms(0, MIN_RATE / 2, FOR_EVER, MIN_RATE), 30000);
	ck_assert_int_le(find_end_ms(1000000, MIN_RATE / 2, FOR_EVER, MIN_RATE), 45000);
}
END_TEST

START_TEST(output_counts_only_while_it_waits_for_the_line)
{
	static const struct {
		bool    has_backlog;
		int64_t alive_ms;
	} steps[] = {{false, 0}, {true, 2000}, {false, 3000}, {false, 3000}};
	VmqProgress    progress = {0};
	ProgressSample sample = {0};

	for (unsigned i = 0; i < G_N_ELEMENTS(steps); i++) {
		sample.out.n_bytes += 5000;
		sample.out.moved_ms += 1000;
		sample.has_backlog = steps[i].has_backlog;
		progress_update(&progress, &sample, MIN_RATE);
		ck_assert_int_eq(progress.alive_ms, steps[i].alive_ms);
	}
}
END_TEST

UNIT_MAIN("progress", a_packet_at_the_lowest_rate_is_a_sign_of_life_until_it_stops,
          a_trickle_runs_out_even_after_a_burst, output_counts_only_while_it_waits_for_the_line)
