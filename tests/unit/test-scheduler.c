/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-scheduler.c - the jobs of a shared group under random changes of members, rights and strategy
 *
 * group_fixture.h checks each delivery. This file checks the queue whenever the scheduler has come to rest.
 */
#include "group_fixture.h"

#define N_SEEDS 60
#define N_STEPS 300

/* ---- steps ---- */

static Member *
any_member(void)
{
	return &run.members[roll(N_MEMBERS)];
}

static VmqMsg *
make_job(bool is_large)
{
	TestJob          job = {JOB_WAITS, roll(N_TOPICS), roll(N_SENDERS)};
	int              size = is_large ? 20000 : run.has_sizes ? 8 + 1000 * (int) roll(4) : 8;
	g_autofree char *payload = g_strdup_printf("%-*u", size, run.n_jobs);
	VmqMsg          *msg = message_of((char[]){(char) ('0' + job.topic), '\0'}, payload, 1);

	EXPECT(run.n_jobs < MOST_JOBS);
	job.bytes = (uint32_t) msg_bytes(msg);
	run.jobs[run.n_jobs++] = job;
	msg->sender = (uint16_t) job.sender;
	if (run.has_expiry && roll(10) == 0)
		msg->expires_ms = vmq_now_ms() + roll(5000);
	return msg;
}

static void
publish(void)
{
	for (unsigned n = 1 + roll(8); n > 0; n--) {
		g_autoptr(VmqMsg) msg = make_job(run.has_large_jobs);

		if (!deliver_to_member(msg, run.group, 0, JOB_NEW))
			job_of(msg)->state = JOB_LOST;
	}
}

static void
work(void)
{
	acknowledge(any_member(), 1 + roll(4));
}

static void
join(void)
{
	Member *member = any_member();

	if (member->state == MEMBER_CONNECTED || (run.is_narrow && member->capacity == NULL))
		return;
	member->window = 1 + roll(4);
	set_state(member, MEMBER_CONNECTED);
}

/* As session/groups/failure.c, but jobs begin to fail sooner. The other node keeps its jobs. */
static void
disconnect(Member *member, MemberState state)
{
	set_state(member, state);
	if (member->capacity == NULL)
		acknowledge(member, UINT_MAX);
	for (bool is_oldest = true; member->in_flight.length > 0; is_oldest = false) {
		g_autoptr(VmqMsg) msg = g_queue_pop_head(&member->in_flight);
		TestJob *job = job_of(msg);
		Returns  returns = {(uint16_t) (returns_get(msg, run.group).n + 1 + roll(3)),
		                    (uint16_t) (1 + roll(3)),
                                   is_oldest ? RETURN_LEADING : RETURN_QUEUED};

		returns_set(msg, run.group, returns);
		job->state = JOB_WAITS;
		job->was_returned = true;
		job->has_failed |= returns.n >= RETURNS_FAILING;
		if (!deliver_to_group(msg, run.group))
			job->state = JOB_LOST;
	}
}

static void
leave(void)
{
	Member *member = any_member();

	if (member->state != MEMBER_GONE)
		disconnect(member,
		           member->capacity != NULL && roll(3) == 0 ? MEMBER_AWAY : MEMBER_GONE);
}

/* Skipped jobs that are on disk are not looked at again for a new right: see selection_update(). */
static void
begin_epoch(void)
{
	EXPECT(access_begin_epoch(true));
	FOR_EACH_MEMBER (run.members) {
		member->known = member->may_read &
		                (queue_has_segments(&run.queue) ? member->known : ALL_TOPICS);
		run.has_untold_rights |= member->known != member->may_read;
		describe_member(member);
	}
}

static void
change_rights(void)
{
	unsigned some = roll(ALL_TOPICS);

	some &= roll(ALL_TOPICS); /* about a quarter of the topics */
	some |= 1u << roll(N_TOPICS);
	run.members[roll(N_MEMBERS - 1)].may_read =
		!run.is_narrow && roll(2) == 0 ? ALL_TOPICS : some;
	begin_epoch();
}

/* A plugin may change its answers without telling the broker. */
static void
grant_untold(void)
{
	const Delivery *first = queue_peek(&run.queue, 0);
	Member         *member = any_member();
	unsigned more = member->may_read | 1u << (first != NULL ? job_of(first->msg)->topic : 0);

	if (run.seed % 3 != 0 || more == ALL_TOPICS || group_strategy_is_keyed(get_strategy()))
		return;
	member->may_read = more;
	run.has_untold_rights = true;
	on_due(&run.queue);
}

static void
change_strategy(void)
{
	Limits limits = *core_limits();

	limits.group_rules[0].strategy = (GroupStrategy) roll(N_GROUP_STRATEGIES);
	core_set_limits(&limits);
	if (run.has_untold_rights)
		begin_epoch();
	for (unsigned i = 0; i < run.n_jobs;
	     i++) /* the old strategy may have changed their order */
		run.jobs[i].has_moved |= run.jobs[i].was_returned;
	on_due(&run.queue);
}

static void
drop(void)
{
	unsigned n_postponed =
		scheduler_count_postponed(run.scheduler); /* these are near the front */
	uint64_t place =
		roll(n_postponed > 0 ? n_postponed : (unsigned) queue_size(&run.queue).n + 1);

	if (queue_peek(&run.queue, place) == NULL)
		return;
	queue_drop_at(&run.queue, place, (DropReason){"a limit", core.counters.dropped_queue_full});
	on_due(&run.queue);
}

static void
take_moved_job(void)
{
	g_autoptr(VmqMsg) msg = make_job(false);
	Delivery job = delivery_of(msg);

	job_of(msg)->has_moved = true;
	job.is_ahead = roll(2);
	scheduler_add_moved(run.scheduler, job);
	on_due(&run.queue);
}

/* Another queue is filled until it is on disk, and its journal then tells what a move would bring. */
static void
take_moved_segments(void)
{
	Queue *other = &run.of_other_node;

	if (run.has_expiry || roll(3) > 0)
		return;
	let_time_pass();
	g_ptr_array_set_size(units, 0);
	journal_write(&(Record){.type = RECORD_SESSION,
	                        .session = record_addr(get_other_addr()),
	                        .client_id = vmq_bytes("other"),
	                        .interval_s = UINT32_MAX});
	while (!queue_has_segments(other)) {
		g_autoptr(VmqMsg) msg = make_job(true);

		job_of(msg)->has_moved = true;
		queue_add(other, delivery_of(msg), QUEUE_BACK);
		answer(VMQ_SEGMENT_OK);
	}
	for (uint32_t i = 0; queue_peek_in_memory(other, i) != NULL; i++)
		job_of(queue_peek_in_memory(other, i)->msg)->state = JOB_DONE;

	Image *image = read_journal();

	scheduler_add_moved_segments(
		run.scheduler, g_hash_table_lookup(image->sessions,
	                                           &(ImageSession){.client_id = (char *) "other"}));
	image_free(image);
	queue_end(other, "the end");
	run.unreadable = NULL; /* there were passes without a check */
	seen.moved_segments++;
}

/* All members leave, and the last one gets what fits into its own queue. */
static void
unsubscribe_all(void)
{
	Member  *last = &run.members[0];
	unsigned n = roll(6), n_before = (unsigned) queue_size(&run.queue).n;

	if (last->may_read != ALL_TOPICS || roll(3) > 0)
		return;
	FOR_EACH_MEMBER (run.members) {
		set_state(member, MEMBER_GONE);
		acknowledge(member, UINT_MAX);
	}
	scheduler_give_backlog(run.scheduler,
	                       (LastMember){{last->addr, .qos = 1}, {n, UINT64_MAX}});
	EXPECT(last->in_flight.length == (queue_has_segments(&run.queue) ? 0 : MIN(n, n_before)));
	seen.backlogs += last->in_flight.length > 0;
	acknowledge(last, UINT_MAX);
	on_due(&run.queue);
}

static void
wait_long(void)
{
	fake_clock_advance(roll(2) == 0 ? 3000 : GROUP_LINGER_MS);
}

/* ---- checks while the scheduler rests ---- */

/* The clock stands still, so a scheduler that spins until some timer fires is noticed. */
static void
finish_passes(void)
{
	for (unsigned n_turns = 0, n_passes = UINT_MAX; n_passes != run.n_passes; n_turns++) {
		EXPECT(n_turns < 200);
		n_passes = run.n_passes;
		turn_once();
	}
}

/* Time passes, too, so that members which return together have arrived. */
static void
come_to_rest(void)
{
	for (unsigned n_quiet = 0, n_rounds = 0; n_quiet < 2; n_rounds++) {
		unsigned n_passes = run.n_passes;

		finish_passes();
		n_quiet = answer(VMQ_SEGMENT_OK) == 0 && run.n_passes == n_passes ? n_quiet + 1 : 0;
		EXPECT(n_rounds < 1000);
	}
}

/* The member that the router names for the key of this job, among those that may read it; NULL: none. */
static const Member *
find_owner(const VmqMsg *msg)
{
	g_autoptr(GPtrArray) entries = dispatch_list_members(core.router, run.group, true);
	const MembershipEntry *takers[N_MEMBERS + 2];
	Job                    job = deliver_describe(msg, JOB_QUEUED);

	job.takers = takers;
	for (guint i = 0; i < entries->len; i++) {
		const MembershipEntry *entry = entries->pdata[i];

		if (entry->n_connected > 0 &&
		    (entry->reach == REACH_ALL ||
		     access_member_may_read(entry, msg_topic(msg), false)))
			takers[job.n_takers++] = entry;
	}

	KeyOwner owner = dispatch_find_owner(core.router, run.group, 0, &job);

	FOR_EACH_MEMBER (run.members)
		if (job.n_takers > 0 && vmq_addr_equal(member->addr, owner.addr))
			return member;
	return NULL;
}

/* A right that the broker was not told of is noticed only at the first job. */
static void
check_nobody_is_idle_for(const VmqMsg *msg, bool is_first)
{
	const Member *owner = group_strategy_is_keyed(get_strategy()) ? find_owner(msg) : NULL;

	FOR_EACH_MEMBER (run.members) {
		unsigned rights = is_first ? member->may_read : member->known;
		bool     is_taker = group_strategy_is_keyed(get_strategy())
		                            ? member == owner
		                            : rights & 1u << job_of(msg)->topic;

		if (is_taker && count_room(member) > 0 && is_too_large(job_of(msg), member))
			seen.too_large++;
		else if (is_taker && count_room(member) > 0)
			expect(false, "a member has room, but a job waits for it");
		seen.skipped += count_room(member) > 0;
	}
}

static void
check_unreadable_job_leaves(void)
{
	const Delivery *first = queue_peek(&run.queue, 0);
	const TestJob  *job =
                first != NULL && !run.is_lasting && is_selective() ? job_of(first->msg) : NULL;

	if (job == NULL || has_reader(job))
		job = NULL;
	else if (job == run.unreadable)
		EXPECT(vmq_now_ms() - run.unreadable_since_ms < GROUP_LINGER_MS);
	else
		run.unreadable_since_ms = vmq_now_ms();
	run.unreadable = job;
}

static void
check_queue(void)
{
	bool     has_postponed = scheduler_count_postponed(run.scheduler) > 0;
	uint64_t n_waiting = 0;
	unsigned held_keys = 0;

	for (unsigned i = 0; i < run.n_jobs; i++)
		n_waiting += run.jobs[i].state == JOB_WAITS;
	EXPECT(n_waiting == queue_size(&run.queue).n);
	EXPECT(n_waiting == dispatch_take_census(core.router, run.group).n_jobs);
	if (!has_postponed)
		run.stale_keys = 0;
	for (uint64_t place = 0; queue_peek(&run.queue, place) != NULL; place++) {
		const VmqMsg *msg = queue_peek(&run.queue, place)->msg;
		unsigned      key = 1u << key_of(job_of(msg));

		EXPECT(job_of(msg)->state == JOB_WAITS);
		if (job_of(msg)->has_failed)
			held_keys |= key;
		else if (!group_strategy_is_keyed(get_strategy()) ||
		         !((held_keys | run.stale_keys) & key))
			check_nobody_is_idle_for(msg, place == 0 && !has_postponed);
	}
	EXPECT(!has_postponed || held_keys != 0 || run.stale_keys != 0 ||
	       queue_has_segments(&run.queue));
	check_unreadable_job_leaves();
	seen.postponed += has_postponed;
	seen.sealed += queue_has_segments(&run.queue);
}

/* ---- a run ---- */

static void
begin_run(unsigned seed)
{
	group_fixture_begin_run(seed);
	run.has_sizes = !run.has_large_jobs && roll(2) == 0;
	FOR_EACH_MEMBER (run.members)
		member->max_packet = run.has_sizes ? 900 * roll(4) : 0;
	for (unsigned n = run.is_narrow ? 3 * N_MEMBERS : 0; n > 0; n--)
		change_rights();
	change_strategy();
}

/* The members that are here do all the work. Nothing else changes, so a job that the scheduler has forgotten stays. */
static void
finish_jobs(void)
{
	run.members[0].may_read = ALL_TOPICS;
	run.members[0].window = MAX(run.members[0].window, 4);
	begin_epoch();
	set_state(&run.members[0], MEMBER_CONNECTED);
	for (unsigned n_rounds = 0; !queue_is_empty(&run.queue); n_rounds++) {
		EXPECT(n_rounds < 2 * run.n_jobs + 10);
		FOR_EACH_MEMBER (run.members)
			acknowledge(member, UINT_MAX);
		fake_clock_advance(GROUP_LINGER_MS);
		come_to_rest();
		check_queue();
	}
}

static void
play(unsigned seed)
{
	static void (*const usual[])(void) = {publish, work, work, work, work, join, join, leave};
	static void (*const rare[])(void) = {
		change_rights,  change_rights,       grant_untold,    change_strategy, drop,
		take_moved_job, take_moved_segments, unsubscribe_all, wait_long};

	begin_run(seed);
	for (run.step = 0; run.step < N_STEPS; run.step++) {
		(roll(4) > 0 ? usual[roll(G_N_ELEMENTS(usual))] : rare[roll(G_N_ELEMENTS(rare))])();
		EXPECT(dispatch_take_census(core.router, run.group).n_jobs >=
		       queue_size(&run.queue).n);
		if (roll(3) == 0) /* several things happen before the next pass */
			continue;
		come_to_rest();
		check_queue();
	}
	finish_jobs();
	group_fixture_end_run();
}

START_TEST(each_job_goes_in_order_and_without_delay_to_a_member_that_may_read_it)
{
	group_fixture_start(GROUP_PREFER_LOCAL);
	for (unsigned i = 0; i < N_SEEDS; i++)
		play(unit_seed() + i);
	ck_assert(seen.skipped > 0 && seen.postponed > 0 && seen.unreadable > 0 &&
	          seen.expired > 0 && seen.too_large > 0);
	ck_assert(seen.sealed > 0 && seen.moved_segments > 0 && seen.backlogs > 0);
	group_fixture_stop();
}
END_TEST

UNIT_MAIN("scheduler", each_job_goes_in_order_and_without_delay_to_a_member_that_may_read_it)
