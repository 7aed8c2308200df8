/* SPDX-License-Identifier: Apache-2.0 */
/*
 * group_fixture.h - a shared group without sessions, for test-scheduler.c and test-ordering.c
 *
 * The scheduler has a real queue and a real router. This file plays the owner of the queue, the members, and a plugin
 * with their rights. It knows the state of every job, and checks each delivery and each loss when it happens.
 */
#pragma once

#include "core/common/hooks.h"
#include "core/deliver.h"
#include "core/message/returns.h"
#include "core/plugins/access.h"
#include "core/storage/durable.h"
#include "group/scheduler.h"
#include "messages.h"
#include "queue_fixture.h"

#define N_MEMBERS 5 /* the last one stands for another node */
#define N_TOPICS  10
#define N_SENDERS 24
#define MOST_JOBS 4000

#define FILTER     "$share/g/#"
#define ALL_TOPICS ((1u << N_TOPICS) - 1)

typedef enum { JOB_WAITS, JOB_IN_FLIGHT, JOB_DONE, JOB_LOST } JobState;

typedef struct {
	JobState state;
	unsigned topic, sender;
	uint32_t bytes;                   /* 0: it fits every member */
	bool     was_returned, has_moved; /* then it has no place among the jobs of its key */
	bool has_failed; /* it may be postponed, also after a segment has made a new message of it */
} TestJob;

typedef enum { MEMBER_GONE, MEMBER_AWAY, MEMBER_CONNECTED } MemberState;

typedef struct {
	char            id[4];
	VmqAddr         addr;
	MemberCapacity *capacity; /* NULL: it is the other node */
	MemberState     state;
	unsigned        window;
	uint32_t        max_packet;      /* 0: no limit */
	GQueue          in_flight;       /* of VmqMsg */
	unsigned        may_read, known; /* sets of topics; the scheduler has to know of `known` */
} Member;

static struct {
	GRand   *dice;
	unsigned seed, step;
	bool     is_lasting, has_large_jobs;
	bool     has_sizes; /* members and jobs have different ones */
	bool has_expiry; /* then there are no segments, which do not name the jobs that they lose */
	bool is_narrow;  /* no member may read everything, so many jobs are skipped */
	bool has_untold_rights; /* at any time so far: a member may then get a job late */

	Queue           queue, of_other_node;
	VmqAddr         addr;
	uint64_t        unit;
	uint32_t        group;
	GroupScheduler *scheduler;
	TurnTask        pass;
	unsigned        n_passes;

	Member   members[N_MEMBERS];
	TestJob  jobs[MOST_JOBS];
	unsigned n_jobs;

	/* A key stays postponed for a while after its failing job has gone to a member, or was in a segment. */
	unsigned stale_keys;

	const TestJob *unreadable; /* the first job, while no member may read it */
	int64_t        unreadable_since_ms;
} run;

static struct {
	unsigned too_large, skipped, postponed, sealed, moved_segments, unreadable, expired,
		backlogs;
} seen;

#define FOR_EACH_MEMBER(members_) \
	for (Member *member = (members_); member < (members_) + N_MEMBERS; member++)

static void
expect(bool holds, const char *condition)
{
	if (!holds)
		ck_abort_msg("VMQ_SEED=%u, step %u: %s", run.seed, run.step, condition);
}

#define EXPECT(condition_) expect(condition_, #condition_)

static unsigned
roll(unsigned n)
{
	return (unsigned) g_rand_int_range(run.dice, 0, (gint32) n);
}

static TestJob *
job_of(const VmqMsg *msg)
{
	return &run.jobs[strtoul((const char *) msg_payload(msg).data, NULL, 10)];
}

static GroupStrategy
get_strategy(void)
{
	return core_limits()->group_rules[0].strategy;
}

static unsigned
key_of(const TestJob *job)
{
	return get_strategy() == GROUP_BY_PUBLISHER ? job->sender : job->topic;
}

static void
note_departure(const VmqMsg *msg)
{
	if (job_of(msg)->has_failed)
		run.stale_keys |= 1u << key_of(job_of(msg));
}

static bool
has_reader(const TestJob *job)
{
	FOR_EACH_MEMBER (run.members)
		if (member->state != MEMBER_GONE && member->may_read & 1u << job->topic)
			return true;
	return false;
}

/* ---- the owner of the queue ---- */

static void
on_pass(G_GNUC_UNUSED TurnTask *task)
{
	run.n_passes++;
	if (roll(8) == 0) /* other clients have used up most of the turn */
		worker_take_steps(worker_here(), worker_steps_left(worker_here()) - roll(30));
	scheduler_run(run.scheduler);
}

static void
on_due(Queue *queue)
{
	if (queue != &run.queue || run.scheduler == NULL)
		return;
	scheduler_note_growth(run.scheduler);
	worker_at_turn_end(worker_here(), TURN_WORK, &run.pass);
}

static VmqAddr
get_other_addr(void)
{
	return (VmqAddr){.generation = 1, .slot = N_MEMBERS * 10};
}

static QueueOwner
describe(const Queue *queue)
{
	bool is_other = queue == &run.of_other_node;

	return (QueueOwner){is_other ? get_other_addr() : run.addr,
	                    FILTER,
	                    run.group,
	                    &run.unit,
	                    .is_durable = is_other,
	                    .may_seal = true,
	                    .is_consumed = !is_other};
}

static Queue *
find(VmqAddr addr)
{
	return vmq_addr_equal(addr, run.addr) ? &run.queue : &run.of_other_node;
}

static void
on_lost(G_GNUC_UNUSED Queue *queue, const QueueLoss *loss)
{
	TestJob *job = job_of(loss->msg);

	EXPECT(loss->n == 1 && job->state == JOB_WAITS);
	job->state = JOB_LOST;
	if (!returns_is_failing(loss->msg, run.group))
		note_departure(loss->msg);
	seen.expired += loss->reason.counter == core.counters.dropped_expired;
	if (loss->reason.counter == core.counters.dropped_with_member) {
		EXPECT(!has_reader(job));
		seen.unreadable++;
	}
	scheduler_note_loss(run.scheduler, loss);
}

static bool
fit(G_GNUC_UNUSED Queue *queue, G_GNUC_UNUSED Delivery *delivery)
{
	return true;
}

static void
on_insert(G_GNUC_UNUSED Queue *queue, uint64_t place, VmqMsg *msg)
{
	scheduler_note_insertion(run.scheduler, place, msg);
}

static const QueueOps queue_ops = {describe, find, on_due, on_lost, fit, NULL, on_insert};

static Delivery
delivery_of(VmqMsg *msg)
{
	return delivery_new(msg, &(VmqGrant){.group = run.group}, 1, false);
}

static void
on_job_waits(VmqMsg *msg, G_GNUC_UNUSED VmqAddr addr, G_GNUC_UNUSED const VmqGrant *grant, Way way)
{
	if (way == WAY_TO_FRONT) {
		scheduler_add_returned(run.scheduler, delivery_of(msg));
	} else if (scheduler_accepts(run.scheduler, msg)) {
		queue_add(&run.queue, delivery_of(msg), QUEUE_BACK);
	} else {
		EXPECT(!has_reader(job_of(msg)));
		job_of(msg)->state = JOB_LOST;
	}
	on_due(&run.queue);
}

static unsigned
find_worker(G_GNUC_UNUSED const char *filter)
{
	return 0;
}

static void
on_wake(G_GNUC_UNUSED const char *filter)
{
	on_due(&run.queue);
}

static void
ignore(G_GNUC_UNUSED const char *filter)
{
}

/* ---- members ---- */

static unsigned
count_room(const Member *member)
{
	return member->state == MEMBER_CONNECTED
	               ? minus_or_zero(member->window, member->in_flight.length)
	               : 0;
}

static void
offer_room(const Member *member)
{
	VmqGroupRoom room = {count_room(member), count_room(member), 1 << 20};

	if (member->capacity != NULL)
		dispatch_offer(core.router, member->capacity, room);
	else
		dispatch_offer_node(core.router, run.group, member->addr, room);
}

static bool
is_selective(void)
{
	FOR_EACH_MEMBER (run.members)
		if (member->state == MEMBER_CONNECTED && member->may_read != ALL_TOPICS)
			return true;
	return false;
}

/* The owner of a key gets its jobs in any case. */
static bool
is_too_large(const TestJob *job, const Member *member)
{
	return member->max_packet != 0 && job->bytes > member->max_packet &&
	       !group_strategy_is_keyed(get_strategy());
}

/* Jobs of one topic keep their order. With by_publisher those of one sender do, if rights do not part them. */
static bool
must_follow(const TestJob *job, const TestJob *other)
{
	bool is_older =
		other < job || (other->was_returned && group_strategy_is_keyed(get_strategy()));

	if (other->state != JOB_WAITS || other == job || job->was_returned || job->has_moved ||
	    other->has_moved || !is_older || run.has_untold_rights)
		return false;
	if (other->was_returned && (!group_strategy_is_keyed(get_strategy()) || is_selective()))
		return false;
	return key_of(job) == key_of(other) && (job->topic == other->topic || !is_selective());
}

static void
on_deliver(void *sink, VmqMsg *msg, G_GNUC_UNUSED const VmqGrant *grant)
{
	Member  *member = sink;
	TestJob *job = job_of(msg);

	EXPECT(job->state == JOB_WAITS);
	EXPECT(member->may_read & 1u << job->topic);
	EXPECT(count_room(member) > 0 || member->state == MEMBER_GONE);
	for (unsigned i = 0; i < run.n_jobs; i++)
		if (must_follow(job, &run.jobs[i]) && !is_too_large(&run.jobs[i], member))
			expect(false, "a job has overtaken an older one of its key");
	job->state = JOB_IN_FLIGHT;
	note_departure(msg);
	g_queue_push_tail(&member->in_flight, vmq_msg_ref(msg));
	offer_room(member);
}

static const VmqSinkOps member_ops = {.deliver = on_deliver};

static VmqVerdict
on_authorize(G_GNUC_UNUSED void *state, VmqAccess *access)
{
	unsigned may_read = run.members[access->client->id[1] - '0'].may_read;
	unsigned wanted =
		g_str_equal(access->topic, "#") ? ALL_TOPICS : 1u << (access->topic[0] - '0');

	access->is_partial = (may_read & wanted) != 0;
	return (may_read & wanted) == wanted ? VMQ_ALLOW : VMQ_DENY;
}

static VmqVerdict
on_review(G_GNUC_UNUSED void *state, G_GNUC_UNUSED const VmqReview *review)
{
	return VMQ_ALLOW;
}

static void
describe_member(Member *member)
{
	MembershipEntry entry = {.client_id = member->id, .reach = REACH_PART};

	if (member->capacity != NULL && member->state != MEMBER_GONE)
		dispatch_describe_member(core.router, run.group, member->addr,
		                         member->may_read != ALL_TOPICS ? &entry : NULL);
}

static void
set_state(Member *member, MemberState state)
{
	VmqMembers members = {.n_connected = state == MEMBER_CONNECTED,
	                      .n_away = state == MEMBER_AWAY};

	member->state = state;
	if (member->capacity == NULL) {
		router_set_node(core.router, FILTER, member->addr, members, false, "other");
		dispatch_set_max_packet(core.router, run.group, member->addr, member->max_packet);
	} else if (state == MEMBER_GONE) {
		router_remove(core.router, FILTER, member->addr);
	} else {
		router_add(core.router, FILTER, member->addr, &(VmqGrant){.qos = 1});
		member->capacity->max_packet = member->max_packet;
		describe_member(member);
		router_set_connected(core.router, FILTER, member->addr, state == MEMBER_CONNECTED);
	}
	offer_room(member);
}

static void
acknowledge(Member *member, unsigned n)
{
	for (; n > 0 && member->in_flight.length > 0; n--) {
		g_autoptr(VmqMsg) msg = g_queue_pop_head(&member->in_flight);

		job_of(msg)->state = JOB_DONE;
		if (returns_is_failing(msg, run.group))
			dispatch_wake_queue(core.router, run.group);
		returns_set(msg, run.group, (Returns){0});
	}
	offer_room(member);
}

/* ---- life ---- */

static void
group_fixture_begin_run(unsigned seed)
{
	Slots *slots = worker_slots(worker_here());

	memset(&run, 0, sizeof(run));
	run.seed = seed;
	run.dice = g_rand_new_with_seed(seed);
	run.is_lasting = roll(3) == 0;
	run.has_large_jobs = roll(3) == 0;
	run.has_expiry = !run.has_large_jobs && roll(2) == 0;
	run.is_narrow = roll(2) == 0;
	run.queue.ops = run.of_other_node.ops = &queue_ops;
	run.pass.run = on_pass;
	run.addr = slots_add(slots, &run, NULL);
	router_add(core.router, FILTER, run.addr,
	           &(VmqGrant){2, run.is_lasting ? MATCH_KEEPER : MATCH_KEEPER | VMQ_GRANT_RELAY});
	run.group = router_find_group(core.router, FILTER);
	run.scheduler = scheduler_new(&run.queue, run.group, FILTER, on_due);
	dispatch_set_queue(core.router, run.group, run.addr);
	for (unsigned i = 0; i < N_MEMBERS; i++) {
		Member *member = &run.members[i];

		*member = (Member){{'m', (char) ('0' + i)},
		                   slots_add(slots, member, &member_ops),
		                   .may_read = ALL_TOPICS,
		                   .known = ALL_TOPICS};
		if (i < N_MEMBERS - 1)
			member->capacity =
				dispatch_open_capacity(core.router, member->addr, member->id);
	}
}

static void
group_fixture_end_run(void)
{
	FOR_EACH_MEMBER (run.members) {
		acknowledge(member, UINT_MAX);
		set_state(member, MEMBER_GONE);
		if (member->capacity != NULL)
			dispatch_close_capacity(core.router, member->capacity);
		slots_remove(worker_slots(worker_here()), member->addr);
	}
	dispatch_set_queue(core.router, run.group, VMQ_ADDR_NONE);
	g_clear_pointer(&run.scheduler, scheduler_free);
	worker_cancel(worker_here(), &run.pass);
	router_remove(core.router, FILTER, run.addr);
	slots_remove(worker_slots(worker_here()), run.addr);
	answer(VMQ_SEGMENT_OK);
	g_rand_free(run.dice);
}

static void
group_fixture_start(GroupStrategy strategy)
{
	static const DispatchOps ops = {find_worker, on_wake, ignore, ignore};
	VmqHooks hooks = {VMQ_HOOKS_INIT, .on_authorize = on_authorize, .on_review = on_review};

	hooks_add("test", &hooks, NULL);
	hooks_open();
	queue_fixture_start(&(Limits){.max_journal_bytes = 1 << 30,
	                              .queue_memory = 1 << 20,
	                              .n_group_rules = 1,
	                              .group_rules = {{.name = "g", .strategy = strategy}}});
	access_swap_listeners(g_array_new(FALSE, FALSE, sizeof(RightsListener)));
	ck_assert(access_begin_epoch(true));
	deliver_to_group_queue = on_job_waits;
	dispatch_start(core.router, &ops);
}

static void
group_fixture_stop(void)
{
	dispatch_stop_worker();
	queue_fixture_stop();
	g_array_unref(access_swap_listeners(NULL));
}
