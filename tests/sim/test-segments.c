/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-segments.c - the copies of segments in simulated clusters
 *
 * VMQ_SEED is the first seed, and VMQ_RUNS the number of runs with random faults.
 */
#include "replicators.h"
#include "segments/message.h"
#include "unit.h"

#include <stdio.h>

#define RUNS           60
#define STEPS_IN_RUN   1500
#define RUNS_TO_NOTICE 2000
#define SECONDS        INT64_C(1000)

#define NODE(i) (&world.nodes[(i) -1])

static unsigned
count_files(unsigned segment)
{
	unsigned n = 0;

	for (unsigned i = 0; i < N_NODES; i++)
		n += world.nodes[i].shelf[segment] != COPY_NONE;
	return n;
}

static void
disturb(Node *node)
{
	unsigned what = world_draw(16);

	if (what < 2)
		node_crash(node);
	else if (what < 4)
		node->is_stopping = true;
	else if (what == 4)
		node->cut = world_draw(1 << N_NODES);
	else if (what == 5)
		node->is_full = true;
	else if (what < 9)
		node->learns_ms = world.now_ms + world_draw(20 * SECONDS);
	else
		node_start(node);
	if (world_draw(4) == 0) {
		node->store_ms = world_draw(15 * SECONDS);
		node->says_slow = world_draw(2) == 0;
	}
}

static void
heal(Node *node)
{
	node->cut = 0;
	node->is_full = node->says_slow = false;
	node->store_ms = 0;
}

static void
step(unsigned calm)
{
	Node *node = &world.nodes[world_draw(N_NODES)];

	if (world_draw(calm) == 0)
		disturb(node);
	if (world_draw(20) == 0)
		heal(node);
	if (world_draw(20) == 0)
		node_seal(node);
	if (world_draw(20) == 0)
		segment_drop(world_draw(N_SEGMENTS));
	if (world_draw(3) == 0)
		segment_read(world_draw(N_SEGMENTS));
	for (unsigned i = 0; i < world.n_segments; i += 2)
		if (world_draw(4 + i) == 0)
			segment_move(i, &world.nodes[world_draw(N_NODES)]);
	world_run(STEP_MS);
}

static void
play(unsigned seed, Break broken)
{
	world_begin(seed, 2 + seed % 3);
	world.broken = broken;
	world.is_rough = true;
	if (seed % 16 == 0 && broken == BREAK_NOTHING)
		world.file_bytes = 2 * VMQ_SEGMENT_READ_BYTES + 5000;
	for (unsigned i = 0; i < STEPS_IN_RUN && world.fault == NULL; i++)
		step(seed % 2 ? 15 : 80);
}

static void
recover(void)
{
	world.is_rough = false;
	for (unsigned round = 0; round < 4; round++) {
		for (Node *node = NODE(1); node <= NODE(N_NODES); node++) {
			heal(node);
			node->learns_ms = 0;
			if (node->is_stopping)
				node_crash(node);
			node_start(node);
		}
		world_run(SECONDS);
	}
	world_run(30 * SECONDS);
}

static void
end(void)
{
	world_end();
	ck_assert_pstr_eq(world.fault, NULL);
}

START_TEST(random_faults_delete_no_named_segment_and_leave_none_over)
{
	const char *wanted = g_getenv("VMQ_RUNS");
	uint64_t n_runs = wanted != NULL ? g_ascii_strtoull(wanted, NULL, 10) : unit_rounds(RUNS);
	unsigned n_moves = 0, n_reads = 0, n_removals = 0;

	for (unsigned seed = unit_seed(); n_runs > 0; seed++, n_runs--) {
		play(seed, BREAK_NOTHING);
		recover();
		for (unsigned i = 0; i < world.n_segments && world.fault == NULL; i++)
			if (world.segments[i].journal != 0 ? world_count_copies(i) < 2
			                                   : count_files(i) > 0)
				ck_abort_msg("VMQ_SEED=%u: segment %u has %u copies", seed, i,
				             count_files(i));
		ck_assert_msg(world.n_open == 0, "VMQ_SEED=%u: a put or a read hangs", seed);
		world_end();
		ck_assert_msg(world.fault == NULL, "VMQ_SEED=%u: %s", seed, world.fault);
		n_moves += world.n_moves;
		n_reads += world.n_reads;
		n_removals += world.n_removals;
	}
	printf("# %u moves, %u reads, %u deletions\n", n_moves, n_reads, n_removals);
	ck_assert(n_moves > 0 && n_reads > 0 && n_removals > 0);
}
END_TEST

START_TEST(the_simulator_notices_each_rule_that_is_broken)
{
	for (Break broken = BREAK_NOTHING + 1; broken < N_BREAKS; broken++) {
		unsigned seed = 0;

		do {
			play(++seed, broken);
			world_end();
		} while (world.fault == NULL && seed < RUNS_TO_NOTICE);
		printf("# rule %d: after %u runs\n", broken, seed);
		ck_assert_pstr_eq(world.fault, broken == BREAK_PASSING_ON
		                                       ? "the last copy has left the cluster"
		                                       : "a named segment was deleted");
	}
}
END_TEST

static void
begin_with_backlog(unsigned n_segments, size_t file_bytes)
{
	world_begin(1, 3);
	world.file_bytes = file_bytes;
	for (unsigned i = 0; i < n_segments; i++)
		node_seal(NODE(3));
	world_run(SECONDS);
	for (unsigned i = 0; i < n_segments; i++)
		ck_assert_uint_eq(world_count_copies(i), 2);
}

static VmqSegmentResult
read_first(void)
{
	segment_read(0);
	ck_assert_uint_eq(world.n_open, 1);
	world_run(SECONDS);
	ck_assert_uint_eq(world.n_open, 0);
	return world.segments[0].result;
}

static Node *
find_other(Copy copy)
{
	return NODE(1)->shelf[0] == copy ? NODE(1) : NODE(2);
}

START_TEST(a_backlog_that_does_not_change_causes_no_messages)
{
	begin_with_backlog(10, 40);
	world.n_messages = 0;
	world_run(100 * SECONDS);
	ck_assert_uint_eq(world.n_messages, 0);
	end();
}
END_TEST

START_TEST(a_put_goes_round_a_full_disk_and_fails_with_one_copy)
{
	world_begin(1, 3);
	NODE(1)->is_full = true;
	node_seal(NODE(3));
	world_run(SECONDS);
	ck_assert_uint_eq(world_count_copies(0), 2);
	NODE(2)->is_full = true;
	node_seal(NODE(3));
	world_run(SECONDS);
	ck_assert_int_eq(world.segments[1].result, VMQ_SEGMENT_FULL);
	ck_assert_uint_eq(count_files(1), 0);
	end();
}
END_TEST

START_TEST(a_private_segment_is_deleted_at_once_while_a_node_is_down)
{
	begin_with_backlog(1, 40);
	node_crash(find_other(COPY_NONE));
	segment_drop(0);
	world_run(STEP_MS);
	ck_assert_uint_eq(count_files(0), 0);
	end();
}
END_TEST

START_TEST(a_damaged_copy_is_replaced_and_only_damage_to_all_is_final)
{
	begin_with_backlog(1, 40);
	NODE(3)->shelf[0] = COPY_DAMAGED;
	ck_assert_int_eq(read_first(), VMQ_SEGMENT_OK);
	world_run(3 * SECONDS);
	ck_assert_int_eq(NODE(3)->shelf[0], COPY_GOOD);
	NODE(3)->shelf[0] = COPY_DAMAGED;
	find_other(COPY_GOOD)->shelf[0] = COPY_DAMAGED;
	ck_assert_int_eq(read_first(), VMQ_SEGMENT_DAMAGED);
	end();
}
END_TEST

START_TEST(dead_nodes_with_all_copies_stay_members_until_they_are_removed)
{
	begin_with_backlog(1, 40);

	Node *holder = find_other(COPY_GOOD), *survivor = find_other(COPY_NONE);

	node_crash(holder);
	node_crash(NODE(3));
	world_run(200 * SECONDS);
	ck_assert_uint_eq(world.map->n_members, 3);
	ck_assert_uint_eq(replicator_get_status(survivor->repl).n_away, 1);
	node_remove(holder);
	ck_assert_int_eq(read_first(), VMQ_SEGMENT_AWAY);
	ck_assert_ptr_nonnull(strstr(world.segments[0].why, "start or reconnect node3"));
	node_remove(NODE(3));
	ck_assert_int_eq(read_first(), VMQ_SEGMENT_MISSING);
	end();
}
END_TEST

START_TEST(rolling_restarts_copy_each_segment_once)
{
	begin_with_backlog(20, 40);
	for (unsigned i = 0; i < 6; i++) {
		Node *node = NODE(1 + i % 3);

		node->is_stopping = true;
		world_run(30 * SECONDS);
		ck_assert_ptr_null(node->repl);
		node_start(node);
		world_run(5 * SECONDS);
	}
	ck_assert_uint_eq(world.n_stores, 60);
	end();
}
END_TEST

START_TEST(the_last_node_gets_all_segments_of_two_that_stop_together)
{
	begin_with_backlog(20, 40);

	unsigned n_lacking = 0;

	for (unsigned i = 0; i < 20; i++)
		n_lacking += NODE(1)->shelf[i] == COPY_NONE;
	NODE(1)->is_nearly_full = true;
	NODE(2)->is_stopping = NODE(3)->is_stopping = true;
	world_run(5 * SECONDS);
	ck_assert_uint_eq(world.map->n_members, 1);
	for (unsigned i = 0; i < 20; i++)
		ck_assert_int_eq(NODE(1)->shelf[i], COPY_GOOD);
	ck_assert_uint_eq(world.n_stores, 40 + n_lacking);
	end();
}
END_TEST

START_TEST(repair_sends_small_pieces_at_a_bounded_rate)
{
	begin_with_backlog(12, (size_t) 4 * 1024 * 1024);
	node_crash(NODE(3));
	for (unsigned i = 0; i < 200; i++) {
		unsigned before = world.n_stores;

		world_run(100);
		ck_assert_uint_le(world.n_stores - before, 2); /* one from each survivor */
	}
	ck_assert_uint_eq(world.n_stores, 36);
	ck_assert_uint_eq(replicator_get_status(NODE(1)->repl).n_single, 0);
	ck_assert_uint_lt(world.largest_message, VMQ_SEGMENT_READ_BYTES + 200);
	end();
}
END_TEST

START_TEST(a_node_that_joins_learns_more_names_than_one_message_has)
{
	world_begin(1, 2);
	world.is_rough = true;
	for (unsigned i = 0; i < 2 * SEGMENT_MAX_NAMES; i++)
		replicator_use(NODE(1)->repl, &(VmqSegmentName){{(uint8_t) i, (uint8_t) (i >> 8)}});
	node_start(NODE(3));
	world_run(20 * SECONDS);
	ck_assert_ptr_null(replicator_get_status(NODE(3)->repl).untold);
	node_crash(NODE(2));
	world_run(STEP_MS);
	ck_assert(replicator_get_status(NODE(3)->repl).is_counting);
	world_run(SECONDS);
	ck_assert_uint_eq(replicator_get_status(NODE(3)->repl).n_away, 2 * SEGMENT_MAX_NAMES);
	end();
}
END_TEST

START_TEST(copies_share_a_window_and_do_not_wait_for_each_piece)
{
	static const size_t sizes[] = {10000, 4 << 20};

	for (unsigned i = 0; i < G_N_ELEMENTS(sizes); i++) {
		world_begin(1, 2);
		world.delay_ms = STEP_MS;
		world.file_bytes = sizes[i];
		while (world.n_segments < (i == 0 ? N_SEGMENTS : 2))
			node_seal(NODE(2));
		world_run(2 * world.delay_ms * (i == 0 ? 3 : 11));
		ck_assert_uint_eq(world.n_open, 0);
		ck_assert_uint_eq(world.n_stores, 2 * (uint64_t) world.n_segments);
		ck_assert_uint_lt(world.most_on_link, 9 * SEGMENT_PIECE_BYTES);
		end();
	}
}
END_TEST

START_TEST(small_segments_are_repaired_many_at_a_time)
{
	begin_with_backlog(N_SEGMENTS, 10000);
	world.delay_ms = STEP_MS;
	node_crash(NODE(3));
	while (world.n_stores == 2 * N_SEGMENTS && world.now_ms < 100 * SECONDS)
		world_run(STEP_MS);
	world_run(4 * world.delay_ms);
	ck_assert_int_eq(world.n_stores - N_SEGMENTS - N_SEGMENTS, N_SEGMENTS);
	end();
}
END_TEST

START_TEST(a_put_is_not_refused_for_room_while_a_node_restarts)
{
	begin_with_backlog(20, 40);
	NODE(2)->is_stopping = true;
	world_run(5 * SECONDS);
	NODE(1)->is_full = true;
	node_seal(NODE(3));
	world_run(100 * SECONDS);
	ck_assert_int_eq(world.segments[20].result, VMQ_SEGMENT_AWAY);
	node_seal(NODE(3));
	world_run(SECONDS);
	ck_assert_int_eq(world.segments[21].result, VMQ_SEGMENT_FULL);
	end();
}
END_TEST

START_TEST(a_node_leaves_two_good_copies_behind_whichever_one_was_damaged)
{
	for (unsigned damaged = 0; damaged <= 2; damaged++) {
		begin_with_backlog(20, 40);
		if (damaged > 0)
			(damaged == 1 ? NODE(3) : find_other(COPY_GOOD))->shelf[0] = COPY_DAMAGED;
		NODE(3)->is_stopping = true;
		while (NODE(3)->repl != NULL && world.now_ms < 10 * SECONDS)
			world_run(STEP_MS);
		ck_assert_uint_eq(world.map->n_members, 2);
		for (unsigned i = 0; i < 20; i++)
			ck_assert_uint_eq(world_count_copies(i), 2);
		end();
	}
}
END_TEST

START_TEST(a_node_that_cannot_hand_over_remains_a_member_until_the_copies_are_made)
{
	begin_with_backlog(1, 40);

	Node *successor = find_other(COPY_NONE);

	successor->is_nearly_full = NODE(3)->is_stopping = true;
	world_run(10 * SECONDS);
	ck_assert_ptr_nonnull(NODE(3)->repl);
	ck_assert_uint_eq(replicator_get_status(NODE(3)->repl).n_owed, 1);
	node_crash(NODE(3));
	world_run(100 * SECONDS);
	ck_assert_uint_eq(world.map->n_members, 3);
	successor->is_nearly_full = false;
	world_run(10 * SECONDS);
	ck_assert_uint_eq(world.map->n_members, 2);
	ck_assert_int_eq(successor->shelf[0], COPY_GOOD);
	end();
}
END_TEST

START_TEST(damage_that_the_scrub_finds_is_repaired_on_a_nearly_full_disk)
{
	begin_with_backlog(1, 40);
	NODE(3)->shelf[0] = COPY_DAMAGED;
	NODE(3)->is_nearly_full = true;
	node_scrub(NODE(3));
	world_run(3 * SECONDS);
	ck_assert_int_eq(NODE(3)->shelf[0], COPY_GOOD);
	end();
}
END_TEST

/* Returns the longest time that a put has taken. Each must have made two copies. */
static int64_t
seal_one_by_one(Node *node, unsigned n)
{
	int64_t longest_ms = 0;

	for (; n > 0; n--) {
		int64_t began_ms = world.now_ms;

		node_seal(node);
		while (world.n_open > 0)
			world_run(STEP_MS);
		ck_assert_int_eq(world.segments[world.n_segments - 1].result, VMQ_SEGMENT_OK);
		ck_assert_uint_ge(world_count_copies(world.n_segments - 1), 2);
		longest_ms = MAX(longest_ms, world.now_ms - began_ms);
	}
	return longest_ms;
}

static unsigned
count_shelved(const Node *node)
{
	unsigned n = 0;

	for (unsigned i = 0; i < world.n_segments; i++)
		n += node->shelf[i] != COPY_NONE;
	return n;
}

/* The node does not say that it is slow. */
START_TEST(a_late_copy_goes_to_another_node_and_the_late_one_is_avoided_until_it_has_caught_up)
{
	for (unsigned slow = 1; slow <= 3; slow++) {
		world_begin(1, 3);
		NODE(slow)->store_ms = 60 * SECONDS;
		for (unsigned i = 0; i < 20; i++) {
			ck_assert_int_le(seal_one_by_one(NODE(3), 1), SECONDS + 3 * STEP_MS);
			world_run(2 * SECONDS);
		}
		ck_assert_uint_eq(world.n_late, 1);
		NODE(slow)->store_ms = 0;
		world_run(70 * SECONDS);
		ck_assert_uint_eq(world.n_stores, 41);
		seal_one_by_one(NODE(3), 20);
		ck_assert_uint_gt(count_shelved(NODE(slow)), 5);
		end();
	}
}
END_TEST

START_TEST(a_disk_that_is_said_to_be_slow_gets_no_copy_unless_it_is_needed)
{
	world_begin(1, 3);
	NODE(3)->store_ms = 3 * SECONDS;
	NODE(3)->says_slow = true;
	ck_assert_int_le(seal_one_by_one(NODE(1), 10), 2 * STEP_MS);
	ck_assert_int_le(seal_one_by_one(NODE(3), 10), 2 * STEP_MS);
	world_run(10 * SECONDS);
	ck_assert_uint_eq(world.n_stores, 40);
	NODE(2)->is_full = true;
	seal_one_by_one(NODE(1), 1);
	NODE(2)->is_full = false;
	NODE(2)->is_stopping = true;
	seal_one_by_one(NODE(1), 1);
	end();
}
END_TEST

START_TEST(a_late_copy_is_deleted_although_it_lands_after_the_end_of_its_segment)
{
	world_begin(1, 3);
	NODE(3)->store_ms = 20 * SECONDS;
	seal_one_by_one(NODE(3), 1);
	segment_drop(0);
	world_run(SECONDS);
	ck_assert_uint_eq(count_files(0), 0);
	world_run(30 * SECONDS);
	ck_assert_uint_eq(world.n_stores, 3);
	ck_assert_uint_eq(count_files(0), 0);
	end();
}
END_TEST

START_TEST(disks_that_are_all_slow_get_no_extra_copies)
{
	world_begin(1, 4);
	for (unsigned i = 1; i <= 4; i++)
		NODE(i)->store_ms = i * 2 * SECONDS;
	seal_one_by_one(NODE(1), 20);
	ck_assert_uint_eq(world.n_late, 0);
	ck_assert_uint_eq(world.n_stores, 40);
	end();
}
END_TEST

START_TEST(a_slow_disk_does_not_cost_a_segment_its_second_zone)
{
	for (unsigned n_nodes = 3; n_nodes <= 4; n_nodes++) {
		world_begin(1, 0);
		for (unsigned i = 1; i <= n_nodes; i++) {
			NODE(i)->zone = i <= 2 ? "here" : "there";
			node_start(NODE(i));
		}
		world_run(SECONDS);
		NODE(3)->store_ms = 5 * SECONDS;
		for (unsigned i = 0; i < 20; i++) {
			NODE(3)->says_slow = i >= 10;

			int64_t took_ms = seal_one_by_one(NODE(1), 1);

			ck_assert(n_nodes == 3 || took_ms < 2 * SECONDS);
			ck_assert_int_eq(NODE(n_nodes)->shelf[i], COPY_GOOD);
		}
		ck_assert_uint_eq(count_shelved(NODE(2)), 0);
		end();
	}
}
END_TEST

UNIT_MAIN("segments",
          a_late_copy_goes_to_another_node_and_the_late_one_is_avoided_until_it_has_caught_up,
          a_disk_that_is_said_to_be_slow_gets_no_copy_unless_it_is_needed,
          a_late_copy_is_deleted_although_it_lands_after_the_end_of_its_segment,
          disks_that_are_all_slow_get_no_extra_copies,
          a_slow_disk_does_not_cost_a_segment_its_second_zone,
          copies_share_a_window_and_do_not_wait_for_each_piece,
          small_segments_are_repaired_many_at_a_time,
          a_put_is_not_refused_for_room_while_a_node_restarts,
          a_node_leaves_two_good_copies_behind_whichever_one_was_damaged,
          a_node_that_cannot_hand_over_remains_a_member_until_the_copies_are_made,
          damage_that_the_scrub_finds_is_repaired_on_a_nearly_full_disk,
          a_node_that_joins_learns_more_names_than_one_message_has,
          random_faults_delete_no_named_segment_and_leave_none_over,
          the_simulator_notices_each_rule_that_is_broken,
          a_backlog_that_does_not_change_causes_no_messages,
          a_put_goes_round_a_full_disk_and_fails_with_one_copy,
          a_private_segment_is_deleted_at_once_while_a_node_is_down,
          a_damaged_copy_is_replaced_and_only_damage_to_all_is_final,
          dead_nodes_with_all_copies_stay_members_until_they_are_removed,
          rolling_restarts_copy_each_segment_once,
          the_last_node_gets_all_segments_of_two_that_stop_together,
          repair_sends_small_pieces_at_a_bounded_rate)
