/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-ordering.c - the real queue of a keyed group merges the jobs of other nodes, in memory and around segments
 *
 * This file plays the other nodes, which send their jobs within the credit that the queue reports. group_fixture.h
 * checks that no job overtakes an older one of its key, wherever that waits.
 */
#include "group/ordering.h"
#include "group_fixture.h"
#include "queue/sorted.h"

#define N_SEEDS 40
#define N_STEPS 400
#define N_NODES 3
#define WINDOW  6 /* a node's credit */

typedef struct {
	GQueue   jobs; /* of VmqMsg */
	unsigned credit;
} Node;

static Node nodes[N_NODES];

/* If this is true, each topic stays at one node, and anything may end the sorting. */
static bool is_rough;

static unsigned n_unplaced, n_unsorted;

static VmqStamp lowest_told; /* of the bounds in the last report */

static void
on_bounds(VmqGroupBounds *state, G_GNUC_UNUSED void *unused)
{
	for (guint i = 0; i < state->heard->len; i++) {
		const VmqNodeBound *heard = &g_array_index(state->heard, VmqNodeBound, i);

		nodes[heard->sink.slot].credit =
			minus_or_zero(MIN(WINDOW, heard->n_most), heard->n_older);
	}
	lowest_told = VMQ_JOBS_NONE;
	for (guint i = 0; i < state->told->len; i++)
		lowest_told = MIN(lowest_told, g_array_index(state->told, VmqNodeBound, i).bound);
	vmq_group_bounds_free(state);
}

static void
tell_bound(Node *node)
{
	const VmqMsg *first = g_queue_peek_head(&node->jobs);
	VmqNodeBound  heard = {{.generation = 1, .slot = (uint32_t) (node - nodes)},
                              first != NULL ? MAX(first->stamp, VMQ_JOBS_OLDEST) : VMQ_JOBS_NONE};

	dispatch_set_bounded(core.router, run.group, true);
	merge_hear(&scheduler_get_ordering(run.scheduler)->merge, "other", heard, vmq_now_ms());
	on_due(&run.queue);
}

/* The stamps of different topics are a little out of order, as if several workers had made them. */
static void
publish_at(unsigned at)
{
	TestJob          job = {JOB_WAITS, roll(N_TOPICS)};
	g_autofree char *payload =
		g_strdup_printf("%-*u", run.has_large_jobs ? 10000 : 8, run.n_jobs);
	VmqDraft draft = draft_of((char[]){(char) ('0' + job.topic), '\0'}, payload, 1);

	at = is_rough ? job.topic % (2 * N_NODES) : at;
	draft.origin = at < N_NODES ? "other" : NULL;
	draft.stamp = 100 + run.n_jobs + (is_rough && at >= N_NODES ? job.topic : 0);
	if (is_rough && roll(300) == 0)
		draft.stamp = 0; /* as in stored jobs without one */
	run.jobs[run.n_jobs++] = job;

	g_autoptr(VmqMsg) msg = msg_freeze(&draft, 0);

	if (at >= N_NODES) {
		EXPECT(deliver_to_member(msg, run.group, 0, JOB_NEW));
		return;
	}
	g_queue_push_tail(&nodes[at].jobs, vmq_msg_ref(msg));
	tell_bound(&nodes[at]);
}

/* `n_more` jobs exceed the credit, as after a guess. */
static void
forward(Node *node, unsigned n_more)
{
	for (node->credit += n_more; node->credit > 0 && node->jobs.length > 0; node->credit--) {
		g_autoptr(VmqMsg) msg = g_queue_pop_head(&node->jobs);

		EXPECT(deliver_to_member(msg, run.group, ROUTE_LOCAL_ONLY, JOB_NEW));
	}
	tell_bound(node);
}

/* Hardly any time passes, so no node becomes overdue. */
static void
turn(void)
{
	fake_clock_advance(1);
	offload_stop();
	turn_once();
	if (fake_commits_pending()->len > 0)
		fake_commits_sync(fake_commits_pending()->len);
	if (roll(3) == 0)
		answer_at_once(VMQ_SEGMENT_OK);

	const Delivery *last = queue_peek(&run.queue, queue_size(&run.queue).n - 1);

	n_unplaced += last != NULL && last->lag == DELIVERY_UNPLACED;
	n_unsorted += queue_has_segments(&run.queue) && !queue_is_sorted(&run.queue);
	seen.sealed += queue_has_segments(&run.queue) &&
	               key_index_count(selection_get_keys(
			       scheduler_get_ordering(run.scheduler)->selection)) > 0;
}

static void
take_step(unsigned n_members)
{
	for (unsigned n = roll(4) == 0 ? roll(20) : 0, at = roll(2 * N_NODES); n > 0; n--)
		publish_at(at);
	forward(&nodes[roll(N_NODES)], roll(20) == 0 ? 10 : 0);
	acknowledge(&run.members[roll(n_members)], roll(run.step / 100 % 2 == 0 ? 2 : 10));
	if (is_rough && roll(150) == 0)
		queue_stop_sorting(&run.queue);
	if (is_rough && roll(100) == 0)
		fake_clock_advance(MERGE_PATIENCE_MS);
	turn();
}

static void
finish_run(unsigned n_members)
{
	for (unsigned i = 0; i < run.n_jobs; i++) {
		for (unsigned n_turns = 0; run.jobs[i].state != JOB_DONE; n_turns++) {
			EXPECT(n_turns < 2000);
			forward(&nodes[roll(N_NODES)], 0);
			acknowledge(&run.members[roll(n_members)], UINT_MAX);
			turn();
		}
	}
	group_fixture_end_run();
}

static void
play(unsigned seed)
{
	group_fixture_begin_run(seed);
	is_rough = roll(2) == 0;
	run.has_large_jobs = roll(4) > 0;

	unsigned n_members = 1 + roll(N_MEMBERS - 1);

	for (unsigned i = 0; i < n_members; i++) {
		run.members[i].window = 1 + roll(8);
		set_state(&run.members[i], MEMBER_CONNECTED);
	}
	on_due(&run.queue);
	let_time_pass();
	for (run.step = 0; run.step < N_STEPS; run.step++)
		take_step(n_members);
	finish_run(n_members);
}

START_TEST(the_jobs_of_a_key_keep_their_order_and_all_get_done)
{
	group_fixture_start(GROUP_BY_TOPIC);
	core.node_id = "this";
	vmq_group_watch_bounds(on_bounds, NULL);
	for (unsigned i = 0; i < N_SEEDS; i++)
		play(unit_seed() + i);
	ck_assert(n_unplaced > 0 && n_unsorted > 0 && seen.sealed > 0);
	group_fixture_stop();
}
END_TEST

START_TEST(jobs_that_exceed_their_credit_and_the_memory_go_to_disk_in_order)
{
	group_fixture_start(GROUP_BY_TOPIC);
	core.node_id = "this";
	vmq_group_watch_bounds(on_bounds, NULL);
	group_fixture_begin_run(unit_seed());
	is_rough = false;
	run.has_large_jobs = true;
	run.members[0].window = 8;
	set_state(&run.members[0], MEMBER_CONNECTED);
	for (; !queue_has_segments(&run.queue); answer(VMQ_SEGMENT_OK))
		publish_at(N_NODES);
	ck_assert(queue_is_sorted(&run.queue));
	for (unsigned i = 0; i < 1500; i++) {
		publish_at(0);
		forward(&nodes[0], 1);
		turn();
		ck_assert_uint_lt(queue_size_in_memory(&run.queue).bytes, 10 << 20);
	}
	for (unsigned i = 0; i < 50; i++)
		answer(VMQ_SEGMENT_OK);
	ck_assert_uint_lt(queue_size_in_memory(&run.queue).bytes, core_limits()->queue_memory);
	finish_run(1);
	group_fixture_stop();
}
END_TEST

/* ---- pauses and bounds ---- */

static void
begin_small_run(void)
{
	group_fixture_start(GROUP_BY_TOPIC);
	core.node_id = "this";
	vmq_group_watch_bounds(on_bounds, NULL);
	group_fixture_begin_run(0);
	is_rough = run.has_large_jobs = false;
	FOR_EACH_MEMBER (run.members)
		member->window = 100;
	on_due(&run.queue);
	let_time_pass();
}

static unsigned
count_waiting(void)
{
	unsigned n = 0;

	for (unsigned i = 0; i < run.n_jobs; i++)
		n += run.jobs[i].state == JOB_WAITS;
	return n;
}

/* The members have room, and no bound holds the new jobs, so only the pause can. */
static void
expect_pause(void)
{
	for (unsigned i = 0; i < 20; i++)
		publish_at(N_NODES);
	for (unsigned i = 0; i < 100; i++)
		turn();
	ck_assert_uint_eq(count_waiting(), 20);
	let_time_pass();
	ck_assert_uint_eq(count_waiting(), 0);
	let_time_pass(); /* a change right after a pause begins no new one */
}

START_TEST(a_group_pauses_when_its_first_member_connects)
{
	begin_small_run();
	set_state(&run.members[0], MEMBER_CONNECTED);
	expect_pause();
	finish_run(1);
	group_fixture_stop();
}
END_TEST

/* Keys get other owners, and the bound that another node has told does not cover their jobs yet. */
START_TEST(a_group_pauses_when_its_members_change_while_another_node_has_jobs)
{
	VmqNodeBound far_ahead = {{.generation = 1}, 100 + MOST_JOBS};

	begin_small_run();
	set_state(&run.members[0], MEMBER_CONNECTED);
	expect_pause();
	merge_hear(&scheduler_get_ordering(run.scheduler)->merge, "other", far_ahead, vmq_now_ms());
	publish_at(N_NODES);
	on_due(&run.queue);
	let_time_pass();
	ck_assert_uint_eq(count_waiting(), 0);
	set_state(&run.members[1], MEMBER_CONNECTED);
	expect_pause();
	acknowledge(&run.members[1], UINT_MAX);
	set_state(&run.members[1], MEMBER_GONE);
	expect_pause();
	finish_run(1);
	group_fixture_stop();
}
END_TEST

START_TEST(another_node_is_told_the_stamp_of_the_oldest_job_that_waits_for_it)
{
	Member *other = &run.members[N_MEMBERS - 1];

	begin_small_run();
	other->window = 2;
	set_state(other, MEMBER_CONNECTED);
	for (unsigned i = 0; i < 6; i++)
		publish_at(N_NODES);
	for (unsigned n_given = 2; n_given < 6; n_given += 2) {
		let_time_pass();
		ck_assert_uint_eq(count_waiting(), 6 - n_given);
		ck_assert_uint_eq(lowest_told, 100 + n_given);
		acknowledge(other, 2);
	}
	let_time_pass();
	ck_assert_uint_eq(lowest_told, VMQ_JOBS_NONE);
	group_fixture_end_run();
	group_fixture_stop();
}
END_TEST

UNIT_MAIN("ordering", the_jobs_of_a_key_keep_their_order_and_all_get_done,
          another_node_is_told_the_stamp_of_the_oldest_job_that_waits_for_it,
          a_group_pauses_when_its_first_member_connects,
          a_group_pauses_when_its_members_change_while_another_node_has_jobs,
          jobs_that_exceed_their_credit_and_the_memory_go_to_disk_in_order)
