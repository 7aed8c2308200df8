/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-faults.c - random faults in simulated clusters of 2 to 9 nodes
 *
 * VMQ_SEED is the first seed, VMQ_FAULTS the number of faults; a million take some minutes, for which
 * CK_FORK=no removes the time limit. To see the run that has failed:
 *
 *	VMQ_SEED=n VMQ_FAULTS=1 VMQ_TRACE=1 tests/sim/test-faults
 */
#include "sim.h"
#include "unit.h"

#include <stdio.h>

#define FAULTS         6000
#define FAULTS_IN_RUN  40
#define RUNS_TO_NOTICE 3000

static SimConfig
draw_config(uint64_t seed)
{
	static const unsigned sizes[] = {2, 3, 3, 3, 3, 4, 4, 5, 5, 6, 7, 9};
	static const unsigned replicas[] = {1, 1, 1, 1, 1, 2, 2, 3, 0};
	g_autoptr(GRand) rand = g_rand_new_with_seed((guint32) seed);
	SimConfig config = {.seed = seed};
	int       disks = g_rand_int_range(rand, 0, 8);

	config.n_nodes = sizes[g_rand_int_range(rand, 0, G_N_ELEMENTS(sizes))];
	config.n_replicas = replicas[g_rand_int_range(rand, 0, G_N_ELEMENTS(replicas))];
	config.diskless = disks == 0 ? ALL_NODES : disks <= 2 ? g_rand_int(rand) : 0;
	config.n_zones = (unsigned) g_rand_int_range(rand, 0, 4);
	config.is_external = g_rand_boolean(rand);
	config.never_takes_over = g_rand_int_range(rand, 0, 16) == 0;
	config.max_backlog = g_rand_int_range(rand, 0, 4) == 0 ? 1024 : 0;
	config.goes_back = g_rand_int_range(rand, 0, 4) == 0;
	config.disks_lag = g_rand_int_range(rand, 0, 4) == 0;
	config.stop_ms = g_rand_int_range(rand, 0, 4) == 0 ? g_rand_int_range(rand, 100, 3000) : 0;
	config.has_bad_disk = !config.goes_back && g_rand_int_range(rand, 0, 3) == 0;
	return config;
}

START_TEST(random_faults_lose_nothing_and_leave_nothing)
{
	const char *wanted = g_getenv("VMQ_FAULTS");
	uint64_t    n_faults =
                wanted != NULL ? g_ascii_strtoull(wanted, NULL, 10) : unit_rounds(FAULTS);
	SimCounts sum = {0};
	unsigned  n_runs = 0, verdicts[SIM_TWO_CLUSTERS + 1] = {0};

	for (unsigned seed = unit_seed(); sum.n_faults < n_faults; seed++, n_runs++) {
		SimConfig config = draw_config(seed);
		g_autoptr(Sim) sim = sim_new(&config);
		const SimCounts *counts = sim_get_counts(sim);

		sim_play(sim, FAULTS_IN_RUN);
		if (sim_get_verdict(sim) != SIM_FINE && sim_get_verdict(sim) < SIM_FORGOTTEN)
			ck_abort_msg("VMQ_SEED=%u: %s", seed, sim_explain(sim));
		verdicts[sim_get_verdict(sim)]++;
		sum.n_faults += counts->n_faults;
		sum.n_acknowledged += counts->n_acknowledged;
		sum.n_failovers += counts->n_failovers;
		sum.n_maps += counts->n_maps;
		sum.n_gone_back += counts->n_gone_back;
		sum.n_flipped += counts->n_flipped;
		sum.n_cut += counts->n_cut;
		sum.n_unasked += counts->n_unasked;
		sum.n_forced += counts->n_forced > 0;
	}
	printf("# %" G_GUINT64_FORMAT " faults in %u runs: %" G_GUINT64_FORMAT
	       " maps, %" G_GUINT64_FORMAT " failovers, %" G_GUINT64_FORMAT " acknowledgements\n",
	       sum.n_faults, n_runs, sum.n_maps, sum.n_failovers, sum.n_acknowledged);
	printf("# beyond the promise: %" G_GUINT64_FORMAT " runs needed --force, %u forgot a map, "
	       "%u founded a second cluster\n",
	       sum.n_forced, verdicts[SIM_FORGOTTEN], verdicts[SIM_TWO_CLUSTERS]);
	printf("# %" G_GUINT64_FORMAT " disks went back; %" G_GUINT64_FORMAT
	       " old copies were opened while the whole ones were away\n",
	       sum.n_gone_back, sum.n_unasked);
	printf("# %" G_GUINT64_FORMAT " bits flipped, and %" G_GUINT64_FORMAT " files were cut\n",
	       sum.n_flipped, sum.n_cut);
	fflush(stdout);

	/* Runs that end early must not be what makes this test pass. */
	ck_assert_uint_le(n_runs - verdicts[SIM_FINE], 3 + n_runs / 20);
}
END_TEST

static bool
is_consequence(SimBreak rule, SimVerdict verdict)
{
	if (rule == BREAK_CARRY_ANY)
		return verdict == SIM_RETURNED;
	if (rule == BREAK_KEEP_DAMAGED)
		return verdict == SIM_STUCK;
	return verdict == SIM_LOSS || verdict == SIM_TWO_WRITERS;
}

/* The same faults, and always the same seeds. The same run without the broken rule is fine. */
static void
notice(SimBreak rule)
{
	for (unsigned seed = 0; seed < RUNS_TO_NOTICE; seed++) {
		SimConfig config = {
			.seed = seed, .n_nodes = 3, .n_replicas = 1, .is_external = true};

		config.broken = rule;
		config.goes_back = rule == BREAK_NO_EXTENT;
		config.has_bad_disk = rule == BREAK_CARRY_ANY || rule == BREAK_KEEP_DAMAGED;

		Sim       *sim = sim_new(&config);
		SimVerdict verdict;

		sim_play(sim, FAULTS_IN_RUN);
		verdict = sim_get_verdict(sim);
		if (is_consequence(rule, verdict))
			printf("# run %u: %s\n", seed, sim_explain(sim));
		fflush(stdout);
		sim_free(sim);
		if (!is_consequence(rule, verdict))
			continue;
		config.broken = BREAK_NOTHING;
		sim = sim_new(&config);
		sim_play(sim, FAULTS_IN_RUN);
		ck_assert_msg(sim_get_verdict(sim) == SIM_FINE, "%s", sim_explain(sim));
		sim_free(sim);
		return;
	}
	ck_abort_msg("the broken rule was not noticed");
}

START_TEST(a_writer_that_goes_on_alone_is_noticed)
{
	notice(BREAK_ALONE);
}
END_TEST

START_TEST(a_writer_that_waits_only_for_listed_copies_is_noticed)
{
	notice(BREAK_LATE_WAIT);
}
END_TEST

START_TEST(a_successor_that_accepts_the_old_epoch_is_noticed)
{
	notice(BREAK_NO_SEAL);
}
END_TEST

START_TEST(an_epoch_that_is_not_on_the_disk_is_noticed)
{
	notice(BREAK_FORGET_SEAL);
}
END_TEST

START_TEST(a_restart_in_the_same_epoch_is_noticed)
{
	notice(BREAK_SAME_EPOCH);
}
END_TEST

START_TEST(an_empty_disk_that_counts_by_its_name_is_noticed)
{
	notice(BREAK_BY_NAME);
}
END_TEST

START_TEST(a_takeover_by_an_unlisted_copy_is_noticed)
{
	notice(BREAK_ANY_COPY);
}
END_TEST

START_TEST(a_writer_that_trusts_an_old_folder_is_noticed)
{
	notice(BREAK_NO_EXTENT);
}
END_TEST

START_TEST(a_retired_journal_that_returns_is_noticed)
{
	notice(BREAK_CARRY_ANY);
}
END_TEST

START_TEST(a_damaged_copy_that_does_not_give_way_is_noticed)
{
	notice(BREAK_KEEP_DAMAGED);
}
END_TEST

UNIT_MAIN("faults", random_faults_lose_nothing_and_leave_nothing,
          a_writer_that_goes_on_alone_is_noticed,
          a_writer_that_waits_only_for_listed_copies_is_noticed,
          a_successor_that_accepts_the_old_epoch_is_noticed,
          an_epoch_that_is_not_on_the_disk_is_noticed, a_restart_in_the_same_epoch_is_noticed,
          an_empty_disk_that_counts_by_its_name_is_noticed,
          a_takeover_by_an_unlisted_copy_is_noticed, a_writer_that_trusts_an_old_folder_is_noticed,
          a_retired_journal_that_returns_is_noticed,
          a_damaged_copy_that_does_not_give_way_is_noticed)
