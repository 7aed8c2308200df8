/* SPDX-License-Identifier: Apache-2.0 */
/* test-merge.c - how long members wait for the bounds of other nodes: examples, and clusters of engines */
#include "group/merge.h"
#include "unit.h"

static unsigned n_overdue;

static void
on_overdue(G_GNUC_UNUSED const Merge *merge, G_GNUC_UNUSED const MergeSource *source)
{
	n_overdue++;
}

static void
hear(Merge *merge, unsigned node, VmqStamp bound, int64_t now_ms)
{
	merge_hear(merge, "node", (VmqNodeBound){{.generation = 1, .slot = node}, bound}, now_ms);
}

/* Makes a pass that gives out no job, and returns its limit. */
static VmqStamp
pass(Merge *merge, MergeWait wait, int64_t now_ms)
{
	merge_begin_pass(merge, now_ms);
	merge_end_pass(merge, wait, true);
	return merge->limit;
}

START_TEST(the_limit_is_the_lowest_bound_of_any_number_of_nodes)
{
	Merge merge = {on_overdue};

	for (unsigned i = 0; i < 100; i++)
		hear(&merge, i, 1000 + i, 0);
	for (unsigned i = 0; i < 100; i++) {
		ck_assert_uint_eq(pass(&merge, MERGE_AWAITS_BOUND, 0), 1000 + i);
		hear(&merge, i, VMQ_JOBS_NONE, 0);
	}
	ck_assert_uint_eq(pass(&merge, MERGE_AWAITS_BOUND, 0), VMQ_JOBS_NONE);
	merge_clear(&merge);
}
END_TEST

START_TEST(only_the_waits_of_an_idle_member_count_and_they_add_up)
{
	Merge merge = {on_overdue};

	hear(&merge, 1, 10, 0);
	hear(&merge, 2, 20, 0);
	pass(&merge, MERGE_AWAITS_BOUND, 0);
	pass(&merge, MERGE_AWAITS_NOTHING, 1000);
	hear(&merge, 1, VMQ_JOBS_UNASSIGNED, 2000);
	merge_begin_pass(&merge, 100000);

	int64_t due_ms = merge_end_pass(&merge, MERGE_AWAITS_BOUND, true);

	ck_assert_int_eq(due_ms, 100000 + MERGE_PATIENCE_MS - 1000);
	ck_assert_uint_eq(pass(&merge, MERGE_AWAITS_BOUND, due_ms - 1), VMQ_JOBS_UNASSIGNED);
	ck_assert_uint_eq(pass(&merge, MERGE_AWAITS_BOUND, due_ms), 20);

	/* The next silent node does not cost the whole time again. */
	ck_assert_uint_eq(pass(&merge, MERGE_AWAITS_BOUND, due_ms + MERGE_STEP_MS - 1), 20);
	ck_assert_uint_eq(pass(&merge, MERGE_AWAITS_BOUND, due_ms + MERGE_STEP_MS), VMQ_JOBS_NONE);
	merge_clear(&merge);
}
END_TEST

START_TEST(a_silent_node_is_overdue_within_three_seconds_and_until_it_has_caught_up)
{
	Merge merge = {on_overdue};

	n_overdue = 0;
	hear(&merge, 1, 10, 0);
	pass(&merge, MERGE_AWAITS_BOUND, 0);
	ck_assert_uint_eq(pass(&merge, MERGE_AWAITS_BOUND, 2750), VMQ_JOBS_NONE);
	merge_note_given(&merge, 50, true);
	merge_note_given(&merge, 90, false);
	hear(&merge, 1, 49, 4000);
	ck_assert_uint_eq(pass(&merge, MERGE_AWAITS_BOUND, 4000), VMQ_JOBS_NONE);
	hear(&merge, 1, 51, 9000);
	ck_assert_uint_eq(pass(&merge, MERGE_AWAITS_BOUND, 9000), 51);
	ck_assert_uint_eq(n_overdue, 1);
	merge_clear(&merge);
}
END_TEST

static bool
becomes_overdue(int64_t step_ms, bool gets_jobs, bool has_held)
{
	Merge merge = {on_overdue};

	n_overdue = 0;
	for (unsigned i = 0; i < 100; i++) {
		hear(&merge, 1, 10 + i, i * step_ms);
		merge_begin_pass(&merge, i * step_ms);
		merge_note_given(&merge, 9 + i, gets_jobs);
		merge_end_pass(&merge, MERGE_AWAITS_BOUND, has_held);
	}
	merge_clear(&merge);
	return n_overdue > 0;
}

START_TEST(a_distant_node_is_waited_for_but_not_one_that_crawls)
{
	ck_assert(!becomes_overdue(200, true, true));
	ck_assert(becomes_overdue(500, true, true));
}
END_TEST

START_TEST(a_node_that_serves_only_others_is_overdue_if_jobs_wait_for_it)
{
	ck_assert(becomes_overdue(50, false, true));
	ck_assert(!becomes_overdue(50, false, false));
}
END_TEST

START_TEST(the_own_queue_is_overdue_until_it_gives_out_a_job)
{
	Merge merge = {on_overdue};

	pass(&merge, MERGE_AWAITS_QUEUE, 0);
	pass(&merge, MERGE_AWAITS_QUEUE, MERGE_PATIENCE_MS - 1);
	ck_assert_int_eq(merge.own.state, SOURCE_AWAITED);
	pass(&merge, MERGE_AWAITS_NOTHING, MERGE_PATIENCE_MS);
	ck_assert_int_eq(merge.own.state, SOURCE_OVERDUE);
	merge_note_given(&merge, 10, false);
	ck_assert_int_eq(merge.own.state, SOURCE_AWAITED);
}
END_TEST

/* ---- slow members ---- */

typedef struct {
	Merge   merge;
	int64_t now_ms;
	bool is_blocked; /* the bounds of the nodes 1 and 2, which take turns in having the lowest */
} Flood;

/* Bounds come every 100 ms, and each releases a job, so the first rule never applies. Returns the waivers so far. */
static unsigned
go_on(Flood *flood, MergeDelay delay, int64_t ms)
{
	for (int64_t end_ms = flood->now_ms + ms; flood->now_ms < end_ms; flood->now_ms += 100) {
		VmqNodeBound heard = {
			{.generation = 1, .slot = 1 + (uint32_t) (flood->now_ms / 100 % 2)},
			1000 + (VmqStamp) flood->now_ms,
			.is_blocked = flood->is_blocked};

		merge_hear(&flood->merge, "node", heard, flood->now_ms);
		merge_begin_pass(&flood->merge, flood->now_ms);
		merge_note_given(&flood->merge, 10, true);
		merge_note_delay(&flood->merge, delay, delay == MERGE_DELAY_BY_FLOOD);
		merge_end_pass(&flood->merge, MERGE_AWAITS_BOUND, true);
	}
	return n_overdue;
}

START_TEST(blocked_nodes_are_waited_for_three_seconds_in_all_and_again_when_they_have_caught_up)
{
	Flood flood = {{on_overdue}, .is_blocked = true};

	n_overdue = 0;
	ck_assert_uint_eq(go_on(&flood, MERGE_DELAY_BY_BOUND, 2000), 0);
	ck_assert_uint_eq(go_on(&flood, MERGE_NO_DELAY, 200), 0);
	ck_assert_uint_eq(go_on(&flood, MERGE_DELAY_BY_BOUND, 1000), 0);
	ck_assert_uint_eq(go_on(&flood, MERGE_DELAY_BY_BOUND, 400), 2);

	/* Their bounds are beyond all given jobs, but the order does not flap while they are blocked. */
	ck_assert_uint_eq(go_on(&flood, MERGE_DELAY_BY_BOUND, 20000), 2);
	ck_assert_uint_eq(flood.merge.limit, VMQ_JOBS_NONE);
	flood.is_blocked = false;
	go_on(&flood, MERGE_DELAY_BY_BOUND, 100);
	ck_assert_uint_ne(flood.merge.limit, VMQ_JOBS_NONE);
	merge_clear(&flood.merge);
}
END_TEST

START_TEST(a_backlog_busy_members_and_rare_waits_keep_the_order)
{
	Flood flood = {{on_overdue}};

	n_overdue = 0;
	ck_assert_uint_eq(go_on(&flood, MERGE_DELAY_BY_BOUND, 60000), 0);
	flood.is_blocked = true;
	ck_assert_uint_eq(go_on(&flood, MERGE_NO_DELAY, 60000), 0);
	for (unsigned i = 0; i < 20; i++) {
		go_on(&flood, MERGE_DELAY_BY_BOUND, 2000);
		ck_assert_uint_eq(go_on(&flood, MERGE_NO_DELAY, 2000 * MERGE_MEMORY), 0);
	}
	merge_clear(&flood.merge);
}
END_TEST

START_TEST(the_own_queue_is_flooded_until_it_is_not_blocked_and_the_others_have_caught_up)
{
	Flood flood = {{on_overdue}};

	n_overdue = 0;
	ck_assert_uint_eq(go_on(&flood, MERGE_DELAY_BY_FLOOD, 3000), 0);
	ck_assert_uint_eq(go_on(&flood, MERGE_DELAY_BY_FLOOD, 100), 1);
	ck_assert(flood.merge.is_flooded);
	merge_note_given(&flood.merge, 1000 + 10000, true);
	go_on(&flood, MERGE_NO_DELAY, 6000);
	ck_assert(flood.merge.is_flooded);
	ck_assert_uint_eq(go_on(&flood, MERGE_NO_DELAY, 2000), 1);
	ck_assert(!flood.merge.is_flooded);
	merge_clear(&flood.merge);
}
END_TEST

/* ---- a cluster, in which each node has a backlog and a member ---- */

#define MOST_NODES 7
#define N_JOBS     200 /* a job's number is its stamp */
#define STEP_MS    10
#define SKIPPED    5 /* a pass sees so many jobs for other nodes */

static struct {
	GRand   *dice;
	unsigned seed, n_nodes;
	unsigned dead; /* MOST_NODES: none */
	int64_t  now_ms, progress_ms;
	Merge    merges[MOST_NODES];
	VmqStamp told[MOST_NODES][MOST_NODES];
	struct {
		unsigned node, owner;
		bool     is_done;
	} jobs[N_JOBS];
} world;

static unsigned
roll(unsigned n)
{
	return (unsigned) g_rand_int_range(world.dice, 0, (gint32) n);
}

/* Sends at most `credit` jobs, and then the bound. */
static void
send_jobs(unsigned from, unsigned to, unsigned credit)
{
	VmqStamp bound = VMQ_JOBS_NONE;

	for (unsigned i = VMQ_JOBS_OLDEST, n_skipped = 0; i < N_JOBS && bound == VMQ_JOBS_NONE;
	     i++) {
		if (world.jobs[i].is_done || world.jobs[i].node != from)
			continue;
		if (world.jobs[i].owner == to ? credit-- == 0 : ++n_skipped > SKIPPED)
			bound = i;
		else if (world.jobs[i].owner == to)
			world.jobs[i].node = to;
	}
	if (bound != world.told[from][to])
		hear(&world.merges[to], from, bound, world.now_ms);
	world.told[from][to] = bound;
}

/* Returns the number of jobs here that still wait for the member. */
static unsigned
work(unsigned node, unsigned room)
{
	Merge   *merge = &world.merges[node];
	unsigned n_left = 0;
	bool     has_older = false;

	merge_begin_pass(merge, world.now_ms);
	for (unsigned i = VMQ_JOBS_OLDEST; i < N_JOBS; i++) {
		if (world.jobs[i].is_done || world.jobs[i].owner != node)
			continue;
		if (world.jobs[i].node != node || i > merge->limit || room == 0) {
			n_left += world.jobs[i].node == node || world.dead == MOST_NODES;
			has_older = true;
			continue;
		}
		if (has_older && n_overdue == 0)
			ck_abort_msg("VMQ_SEED=%u: job %u has overtaken another", world.seed, i);
		world.jobs[i].is_done = true;
		merge_note_given(merge, i, true);
		world.progress_ms = world.now_ms;
		room--;
	}
	merge_end_pass(merge, room > 0 ? MERGE_AWAITS_BOUND : MERGE_AWAITS_NOTHING, n_left > 0);
	return n_left;
}

/* With an odd seed a node hangs, and the queues of the others get stuck behind its jobs. */
static void
play(unsigned seed)
{
	memset(&world, 0, sizeof(world));
	world.dice = g_rand_new_with_seed(world.seed = seed);
	world.n_nodes = 2 + roll(MOST_NODES - 1);
	world.dead = MOST_NODES;
	n_overdue = 0;
	for (unsigned i = 0; i < N_JOBS; i++) {
		world.jobs[i].node = roll(world.n_nodes);
		world.jobs[i].owner = roll(world.n_nodes);
	}
	for (unsigned i = 0; i < world.n_nodes; i++)
		world.merges[i].on_overdue = on_overdue;
	for (unsigned n_left = 1; n_left > 0; world.now_ms += STEP_MS) {
		n_left = 0;
		for (unsigned to = 0; to < world.n_nodes; to++) {
			for (unsigned from = 0; from < world.n_nodes && to != world.dead; from++)
				if (from != to && from != world.dead &&
				    (world.now_ms == 0 || roll(3) == 0))
					send_jobs(from, to, roll(4));
			n_left += to != world.dead ? work(to, roll(8)) : 0;
		}
		if (seed % 2 == 1 && roll(10) == 0)
			world.dead = 0;
		if (world.now_ms - world.progress_ms > (int64_t) world.n_nodes * MERGE_PATIENCE_MS)
			ck_abort_msg("VMQ_SEED=%u: %u jobs still wait", seed, n_left);
	}
	ck_assert_msg(n_overdue == 0 || world.dead != MOST_NODES, "VMQ_SEED=%u", seed);
	for (unsigned i = 0; i < world.n_nodes; i++)
		merge_clear(&world.merges[i]);
	g_rand_free(world.dice);
}

START_TEST(members_get_the_oldest_job_first_and_never_wait_for_ever)
{
	unsigned n_waived = 0;

	for (unsigned i = 0; i < 60; i++) {
		play(unit_seed() + i);
		n_waived += n_overdue;
	}
	ck_assert_uint_gt(n_waived, 0);
}
END_TEST

UNIT_MAIN("merge", the_limit_is_the_lowest_bound_of_any_number_of_nodes,
          only_the_waits_of_an_idle_member_count_and_they_add_up,
          a_silent_node_is_overdue_within_three_seconds_and_until_it_has_caught_up,
          a_distant_node_is_waited_for_but_not_one_that_crawls,
          a_node_that_serves_only_others_is_overdue_if_jobs_wait_for_it,
          the_own_queue_is_overdue_until_it_gives_out_a_job,
          blocked_nodes_are_waited_for_three_seconds_in_all_and_again_when_they_have_caught_up,
          a_backlog_busy_members_and_rare_waits_keep_the_order,
          the_own_queue_is_flooded_until_it_is_not_blocked_and_the_others_have_caught_up,
          members_get_the_oldest_job_first_and_never_wait_for_ever)
