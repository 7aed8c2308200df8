/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The six rules of "Bursts" in docs/queues.md, under random loads.
 *
 * A seed chooses the limits and subscriptions, and then the steps of a load. Between its messages, the viewer
 * subscribes, unsubscribes and reconnects, and a second member joins its shared subscription. Each test is one kind
 * of load. Rules 2, 5 and 6, and the limits of rule 1, are checked in all of them. tests/cost checks the CPU time.
 *
 * VMQ_SEED=n VMQ_ROUNDS=1 repeats one seed.
 */
#include "burst_reader.h"

#include "queue/totals.h"
#include "session/burst/burst.h"
#include "session/inspect.h"

#define ROUNDS       40
#define LONG_STEPS   1200 /* five times max_burst_time */
#define QUEUE_BYTES  (4 * UNSENT_BYTES)
#define QUEUE_LENGTH 1000

#define require(condition_, ...)                                              \
	do {                                                                  \
		if (!(condition_))                                            \
			ck_abort_msg("seed %u, step %d: %s", world.seed, now, \
			             g_strdup_printf(__VA_ARGS__));           \
	} while (0)

/* What the model knows of a message, beside `messages`. */
typedef struct {
	bool is_owed;    /* it must arrive, or be counted as dropped */
	bool is_excused; /* its expiry, an UNSUBSCRIBE or a lost connection may drop it */
	bool may_repeat; /* it was not acknowledged when a connection ended */

	int64_t n_waived; /* vibemq_topic_order_waived_total when it was published; -1: the order was waived then */
} Promise;

static Promise promises[MOST_MESSAGES];

/* The last UNSUBSCRIBE of a topic. */
typedef struct {
	int      n_messages;
	uint64_t n_sent;
	uint64_t n_queued; /* with QoS 0; they are not buffered, so they may still come */
} Unsubscribe;

typedef struct {
	unsigned seed;
	GRand   *rand;
	bool     is_all_shared; /* else only JOBS is */
	uint8_t  job_qos;       /* of the shared subscription */

	bool        is_subscribed[N_TOPICS];
	Unsubscribe unsubscribes[N_TOPICS];
	int         n_retained_owed;       /* at most */
	int         newest_copy[N_TOPICS]; /* of those that a SUBSCRIBE has brought */
	int    last_buffered[N_TOPICS]; /* the last step in which the burst buffer had the topic */
	bool   has_returned_jobs;
	bool   has_resumed_scan; /* it also finds what was retained after its SUBSCRIBE */
	GQueue unacknowledged;   /* of the viewer's Packet */

	int qos1_read; /* the last step in which a member read a message with QoS 1 */

	Reader bystander;
	int    n_orders;
} World;

static World world;

static int
roll(int from, int below)
{
	return g_rand_int_range(world.rand, from, below);
}

static bool
is_shared(int topic)
{
	return world.is_all_shared || topic == JOBS;
}

static uint8_t
get_delivered_qos(const Message *message)
{
	return is_shared(message->topic) ? MIN(message->qos, world.job_qos) : message->qos;
}

static bool
is_missing(int number)
{
	return promises[number].is_owed && messages[number].read == 0;
}

static int
count_all_dropped(void)
{
	return count_dropped() + (int) (vmq_counter_read(core.counters.dropped_expired) +
	                                vmq_counter_read(core.counters.dropped_with_member));
}

static int64_t
count_waived(void)
{
	return vmq_counter_read(core.counters.topic_order_waived);
}

static void
note_buffered(int topic)
{
	if (!viewer.session->has_deferred || world.last_buffered[topic] == now)
		return;

	VmqDraft draft = draft_of(topics[topic], "", 0);
	g_autoptr(VmqMsg) msg = vmq_msg_new(&draft);

	if (burst_blocks(viewer.session, msg))
		world.last_buffered[topic] = now;
}

/* ---- what arrives ---- */

static void
check_order(Reader *reader, int number)
{
	const Message *message = &messages[number];
	int           *newest = reader->newest[message->topic];
	const Promise *promise = &promises[number];

	require(message->qos > 0 || MAX(newest[0], newest[1]) <= number,
	        "rule 2: message %d with QoS 0 on %s was passed", number, topics[message->topic]);
	require(newest[0] <= number || promise->may_repeat ||
	                world.last_buffered[message->topic] >= message->published ||
	                promise->n_waived != count_waived() || is_shared(message->topic),
	        "rule 2: message %d on %s was passed by QoS 0", number, topics[message->topic]);
	require(world.newest_copy[message->topic] <= number || promise->may_repeat ||
	                promise->n_waived != count_waived() || world.has_resumed_scan,
	        "rule 2: message %d on %s was passed by a retained one", number,
	        topics[message->topic]);
	require(newest[message->qos] <= number || promises[number].may_repeat ||
	                (is_shared(message->topic) && world.has_returned_jobs),
	        "message %d on %s was passed by one with its QoS", number, topics[message->topic]);
	newest[message->qos] = MAX(newest[message->qos], number);
}

void
receive(Reader *reader, const Packet *packet)
{
	Message     *message = &messages[packet->number];
	Unsubscribe *unsubscribe = &world.unsubscribes[message->topic];

	for (int topic = 0; topic < N_TOPICS; topic++)
		note_buffered(topic);
	if (packet->is_retained) {
		world.newest_copy[message->topic] =
			MAX(world.newest_copy[message->topic], packet->number);
	} else {
		require(message->read == 0 || promises[packet->number].may_repeat,
		        "message %d is repeated", packet->number);
		check_order(reader, packet->number);
		message->read = now;
	}
	if (packet->id == 0 && packet->number < unsubscribe->n_messages && !packet->is_retained &&
	    packet->n_before >= unsubscribe->n_sent)
		require(unsubscribe->n_queued-- > 0, "rule 5: message %d comes after UNSUBSCRIBE",
		        packet->number);
	if (message->qos > 0)
		world.qos1_read = now;
	if (packet->id != 0 && reader->never_acknowledges)
		g_queue_push_tail(&world.unacknowledged, g_memdup2(packet, sizeof(*packet)));
	else if (packet->id != 0)
		session_recv_puback(reader->session, packet->id, VMQ_REASON_SUCCESS);
}

static void
acknowledge(void)
{
	viewer.never_acknowledges = false;
	for (Packet *packet; (packet = g_queue_pop_head(&world.unacknowledged)) != NULL;
	     g_free(packet))
		session_recv_puback(viewer.session, packet->id, VMQ_REASON_SUCCESS);
}

/* ---- the steps ---- */

static void
send_one(int topic, uint8_t qos, int size)
{
	uint32_t expiry_s = roll(0, 50) == 0 ? (uint32_t) roll(1, 60) : VMQ_NO_EXPIRY;

	promises[n_messages] = (Promise){
		world.is_subscribed[topic], expiry_s != VMQ_NO_EXPIRY,
		.n_waived = queue_is_list_suspended(&viewer.session->queue) ? -1 : count_waived()};
	submit_expiring(topic, qos, (size_t) size, roll(0, 50) == 0, expiry_s);
	note_buffered(topic);
}

static void
subscribe_topic(int topic)
{
	world.is_subscribed[topic] = true;
	world.n_retained_owed++;
	subscribe(&viewer, topics[topic], 1);
}

/* Waiting messages with QoS 0 may be dropped. -1 stands for all topics. */
static void
excuse_qos0(int topic)
{
	for (int i = 0; i < n_messages; i++)
		promises[i].is_excused |= get_delivered_qos(&messages[i]) == 0 &&
		                          (topic < 0 || messages[i].topic == topic);
}

static void
unsubscribe_topic(int topic)
{
	uint64_t n_others = (uint64_t) world.n_retained_owed;

	if (session_unsubscribe(viewer.session, topics[topic]) != VMQ_REASON_SUCCESS)
		return; /* it had no subscription, so nothing has ended */
	world.is_subscribed[topic] = false;
	world.unsubscribes[topic] = (Unsubscribe){n_messages, viewer.client.n_sent,
	                                          queue_count_qos(&viewer.session->queue, 0)};
	excuse_qos0(topic);
	for (int i = 0; i <= n_messages / WORKER_STEPS; i++)
		turn_once();
	for (int i = 0; i < n_messages; i++)
		n_others += is_missing(i) && get_delivered_qos(&messages[i]) == 0 &&
		            messages[i].topic != topic;
	require(burst_get_deferred(viewer.session).n <= n_others,
	        "rule 5: messages of %s are still buffered after UNSUBSCRIBE", topics[topic]);
}

/* The output still arrives, but its acknowledgements are lost. */
static void
reconnect(void)
{
	viewer.never_acknowledges = true;
	for (Packet *packet; (packet = g_queue_pop_head(&viewer.output)) != NULL; g_free(packet))
		receive(&viewer, packet);
	for (Packet *packet; (packet = g_queue_pop_head(&world.unacknowledged)) != NULL;
	     g_free(packet))
		promises[packet->number].may_repeat = true;
	excuse_qos0(-1);
	world.has_returned_jobs = true;
	world.has_resumed_scan |= viewer.session->scans != NULL;
	viewer.never_acknowledges = false;
	viewer.unsent = 0;
	session_detach(viewer.session, WILL_DROPPED, UINT64_MAX);
	turn_once();
	open_line(&viewer, UINT32_MAX);
}

static const char *
get_shared_filter(void)
{
	return world.is_all_shared ? "$share/g/#" : "$share/g/jobs";
}

static void
disturb(void)
{
	int topic = roll(0, N_TOPICS), what = roll(0, 300);

	if (what < 8 && !is_shared(topic)) {
		subscribe_topic(topic);
	} else if (what == 8 && !is_shared(topic)) {
		unsubscribe_topic(topic);
	} else if (what == 9 && roll(0, 3) == 0) {
		reconnect();
	} else if (what == 10 && other.session == NULL && roll(0, 3) == 0) {
		attach(&other, "other", get_shared_filter());
		subscribe(&other, get_shared_filter(), world.job_qos);
	}
}

static void
check_limits(void)
{
	QueueSize size = queue_size(&viewer.session->queue);
	uint64_t  n_members = other.session != NULL ? 2 : 1; /* jobs have the room of all */

	require(limits.is_queue_default || size.n <= QUEUE_LENGTH * n_members,
	        "rule 1: max_queued_messages is exceeded");
	require(limits.is_queue_bytes_default || size.bytes <= QUEUE_BYTES * n_members,
	        "rule 1: max_queued_bytes is exceeded");
	require(limits.is_unsent_default || !viewer.session->has_deferred,
	        "rule 1: max_unsent_bytes is exceeded");
	require(vmq_counter_read(core.counters.burst_bytes) <= BURST_BYTES,
	        "rule 1: max_burst_bytes is exceeded");
}

/* Ends a step. The bystander reads nothing, and its queue stays within its ordinary limits. */
static void
advance(void)
{
	if (now % 4 == 0 && world.n_orders < QUEUE_LENGTH / 2) {
		fixture_publish("$orders", "1234", 1);
		world.n_orders++;
	}
	turn_once();
	check_limits();
	disturb();
	pass(1);
}

/* ---- a run ---- */

static void
begin_run(unsigned seed, bool may_have_limits)
{
	setup();
	world = (World){seed, g_rand_new_with_seed(seed)};
	world.is_all_shared = roll(0, 4) == 0;
	world.job_qos = roll(0, 4) > 0;
	limits.is_queue_default = !may_have_limits || roll(0, 3) > 0;
	limits.is_queue_bytes_default = !may_have_limits || roll(0, 3) > 0;
	limits.is_unsent_default = !may_have_limits || roll(0, 10) > 0;
	limits.max_inflight = roll(0, 2) ? 32 : (uint16_t) roll(2, 100);
	limits.drop_policy = roll(0, 2) ? DROP_NEWEST : DROP_OLDEST;
	begin(BURST_BYTES);
	dropped_before += count_all_dropped();
	detach(&viewer);
	viewer = (Reader){.client = {"viewer", NULL, "192.0.2.1:49152", 5}, .speed = SPEED};
	open_line(&viewer, UINT32_MAX);
	subscribe(&viewer, get_shared_filter(), world.job_qos);
	for (int topic = 0; topic < N_TOPICS; topic++)
		if (is_shared(topic))
			world.is_subscribed[topic] = true;
		else
			subscribe_topic(topic);
	attach(&world.bystander, "bystander", "$orders");
}

static bool
has_caught_up(const Reader *reader)
{
	return reader->session == NULL ||
	       (reader->unsent == 0 && reader->session->rare->burst == NULL);
}

/* The load has ended, and the members read what is left. */
static void
read_the_rest(void)
{
	int most_steps = now + 4 * BURST_BYTES / SPEED;

	viewer.speed = MAX(viewer.speed, SPEED);
	acknowledge();
	for (int n_calm = 0; n_calm < OUTPUT_STEPS; pass(1)) {
		n_calm = has_caught_up(&viewer) && has_caught_up(&other) ? n_calm + 1 : 0;
		require(now < most_steps, "rule 6: the burst does not end");
	}

	const Session *bystander = world.bystander.session;

	require(queue_size(&bystander->queue).n + bystander->window.n_in_flight ==
	                (uint64_t) world.n_orders,
	        "rule 5: another client has lost messages");
	detach(&world.bystander);
	require(vmq_counter_read(core.counters.burst_bytes) == 0 && queue_get_totals().n == 0,
	        "rule 6: not all room was given back");
}

static void
check_counters(void)
{
	int n_missing = 0, n_copies = world.n_retained_owed, n_dropped = count_all_dropped();

	for (int i = 0; i < n_messages; i++) {
		n_missing += is_missing(i);
		n_copies += promises[i].may_repeat;
	}
	require(n_dropped >= n_missing && n_dropped <= n_missing + n_copies,
	        "rule 6: %d messages are missing, and %d are counted", n_missing, n_dropped);
}

/* Only messages with at least this QoS count. */
static void
require_no_loss(const char *rule, uint8_t qos)
{
	for (int i = 0; i < n_messages; i++)
		require(!is_missing(i) || promises[i].is_excused ||
		                get_delivered_qos(&messages[i]) < qos,
		        "%s: message %d of step %d, with QoS %d on %s, is lost", rule, i,
		        messages[i].published, messages[i].qos, topics[messages[i].topic]);
}

static void
run_seed(unsigned seed, void (*play)(void), void (*check)(void), bool may_have_limits)
{
	begin_run(seed, may_have_limits);
	play();
	read_the_rest();
	check_counters();
	if (check != NULL)
		check();
	teardown();
	g_rand_free(world.rand);
}

static void
run(void (*play)(void), void (*check)(void), bool may_have_limits)
{
	for (unsigned i = 0; i < unit_rounds(ROUNDS); i++)
		run_seed(unit_seed() + i, play, check, may_have_limits);
}

/* ---- rule 1 ---- */

/* It ends before max_burst_time, and takes less than the room of one subscriber. */
static void
play_burst(void)
{
	int left = roll(UNSENT_BYTES, BURST_BYTES * 2 / 5), percent_qos1 = roll(0, 100);

	for (int step = 0; step < 200; step++, advance()) {
		int topic = roll(-N_TOPICS, N_TOPICS), size = roll(10, 2 * PICTURE);
		int n = roll(0, 20) == 0 ? roll(1, 500) : roll(0, 8);

		if (roll(0, 20) == 0)
			percent_qos1 = roll(0, 3) * roll(0, 51);
		for (; n > 0 && (left -= size + 200) > 0; n--)
			send_one(topic < 0 ? roll(0, N_TOPICS) : topic, roll(0, 100) < percent_qos1,
			         size);
		viewer.never_acknowledges |= roll(0, 50) == 0;
		if (roll(0, 5) == 0)
			acknowledge();
	}
}

static void
check_burst(void)
{
	require_no_loss("rule 1", 0);
}

START_TEST(a_burst_that_has_room_arrives_whole)
{
	run(play_burst, check_burst, false);
}
END_TEST

/* ---- rule 3 ---- */

/*
 * QoS 1 takes at most half of the line, and half of what the window lets through in a round trip. DOOR has nothing
 * else. All other topics may have any load with QoS 0.
 */
static void
play_alarms(void)
{
	int round_trip = limits.is_unsent_default ? 8 : 2 * OUTPUT_STEPS;
	int qos1_bytes =
		roll(10, MIN(SPEED / 2, (int) limits.max_inflight * PICTURE / 2 / round_trip));
	int rate = roll(0, 9), credit = 0, size = 10;
	int oldest_alarm = 0, topic = roll(0, 3) == 0 ? DOOR : roll(-N_TOPICS, N_TOPICS);

	for (int step = 0; step < LONG_STEPS; step++, advance()) {
		int n = roll(0, 200) == 0 ? roll(1, 1500) : rate;

		for (int i = 0; i < n && n_messages < MOST_MESSAGES / 2; i++)
			send_one((JOBS + roll(0, N_TOPICS - 1)) % N_TOPICS, 0,
			         roll(10, 2 * PICTURE));
		for (credit += qos1_bytes; credit >= size; size = roll(10, PICTURE)) {
			send_one(topic < 0 ? roll(0, N_TOPICS) : topic, 1, size);
			credit -= size;
		}
		if (roll(0, 200) == 0)
			rate = roll(0, 9);
		while (oldest_alarm < n_messages &&
		       (!is_missing(oldest_alarm) || promises[oldest_alarm].is_excused ||
		        messages[oldest_alarm].topic != DOOR))
			oldest_alarm++;
		/* All jobs count as one topic. Without the buffer, queued messages keep their order. */
		require(oldest_alarm == n_messages || (world.is_all_shared && topic != DOOR) ||
		                !limits.is_unsent_default ||
		                now - MAX(messages[oldest_alarm].published, world.qos1_read) <=
		                        2 * OUTPUT_STEPS,
		        "rule 3: nothing with QoS 1 arrives, although message %d waits",
		        oldest_alarm);
	}
}

static void
check_alarms(void)
{
	require_no_loss("rule 3", 1);
}

START_TEST(qos_1_keeps_flowing_beside_any_load_with_qos_0_and_loses_nothing)
{
	run(play_alarms, check_alarms, true);
}
END_TEST

/* ---- rule 4 ---- */

/* One stream is too fast. A second one, on another topic, may be so, too. Each has one QoS. */
static void
play_streams(void)
{
	int topic[2] = {roll(0, N_TOPICS), roll(0, N_TOPICS - 1)},
	    qos[2] = {roll(0, 2), roll(0, 2)};
	int rate[2] = {roll(3, 9), roll(0, 2) * roll(3, 9)}, size[2] = {PICTURE, PICTURE};

	topic[1] += topic[1] >= topic[0];
	/* A member takes no jobs while its own queue has a backlog. */
	if (is_shared(topic[0]) != is_shared(topic[1]))
		qos[is_shared(topic[0])] = 0;
	/* Rule 3 comes first, so QoS 1 has to leave room for QoS 0. */
	if (qos[0] != qos[1])
		size[qos[1]] = SPEED / 3 / MAX(rate[qos[1]], 1);
	for (int step = 0; step < LONG_STEPS; step++, advance()) {
		for (int n = rate[0] + rate[1]; n > 0; n--) {
			int i = roll(0, rate[0] + rate[1]) >= rate[0];

			send_one(topic[i], (uint8_t) qos[i], roll(size[i] / 2, 2 * size[i]));
		}
	}
}

static void
check_streams(void)
{
	int lost_since[N_TOPICS] = {0};

	for (int i = 0; i < n_messages; i++) {
		const Message *message = &messages[i];
		int           *since = &lost_since[message->topic];

		if (!is_missing(i) || promises[i].is_excused)
			*since = 0;
		else if (*since == 0)
			*since = message->published;
		require(*since == 0 || message->published - *since <= 2 * OUTPUT_STEPS,
		        "rule 4: all messages with QoS %d on %s from step %d to %d are lost",
		        message->qos, topics[message->topic], *since, message->published);
	}
}

START_TEST(a_stream_that_is_too_fast_never_loses_everything_for_long)
{
	run(play_streams, check_streams, true);

	/* With max_unsent_bytes, a reconnect puts a stream with QoS 0 into a member's queue. */
	run_seed(1294636436, play_streams, check_streams, true);
}
END_TEST

/* ---- any load ---- */

static void
play_anything(void)
{
	int rate = 0, percent_qos1 = 3;

	for (int step = 0; step < LONG_STEPS && n_messages < MOST_MESSAGES - 3000;
	     step++, advance()) {
		int topic = roll(0, N_TOPICS), what = roll(0, 200);

		for (int i = 0; i < rate; i++)
			send_one(roll(0, N_TOPICS), roll(0, 100) < percent_qos1,
			         roll(10, 2 * PICTURE));
		if (what < 2)
			for (int n = roll(1, what == 0 ? 1500 : 300); n > 0; n--)
				send_one(topic, (uint8_t) what, PICTURE);
		else if (what == 2)
			rate = roll(0, 2) * roll(1, 9);
		else if (what == 3)
			percent_qos1 = roll(0, 40);
		else if (what == 4)
			viewer.speed = roll(0, 4) * SPEED;
		else if (what == 5)
			viewer.never_acknowledges = true;
		else if (what < 9)
			acknowledge();
		else if (what < 12)
			send_one(topic, (uint8_t) roll(0, 2), roll(10, 20 * PICTURE));
	}
}

START_TEST(any_load_keeps_the_order_and_the_limits_and_counts_its_drops)
{
	run(play_anything, NULL, true);
}
END_TEST

UNIT_MAIN("burst_rules", a_burst_that_has_room_arrives_whole,
          qos_1_keeps_flowing_beside_any_load_with_qos_0_and_loses_nothing,
          a_stream_that_is_too_fast_never_loses_everything_for_long,
          any_load_keeps_the_order_and_the_limits_and_counts_its_drops)
