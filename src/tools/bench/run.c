/* SPDX-License-Identifier: Apache-2.0 */
/*
 * run.c - the loops of a run, one for each thread, and the phases that they go through
 *
 * In each turn a loop reads once from every readable client, and then lets publishers publish.
 */
#include "base/clock.h"
#include "mqtt/decode.h"
#include "tools/bench/load.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <unistd.h>

#define EVENTS_PER_WAIT 1024
#define READ_SIZE       (256u << 10)
#define HEAD_SIZE       (64u << 10) /* the longest packet without its payload */
#define TICK_NS         (20 * INT64_C(1000000))
#define PROGRESS_NS     (250 * INT64_C(1000000))

/* ---- received packets ---- */

static void
set_ready(Client *client)
{
	Loop *loop = client->loop;

	client->state = CLIENT_READY;
	loop->n_connecting--;
	loop->counters.ready++;
	if (loop->is_measuring && client->publisher == NULL && client->subscriber == NULL)
		histogram_add(&loop->latency,
		              (uint64_t) (clock_monotonic_ns() - client->connect_ns));
}

static void
on_connack(Client *client, const MqttConnack *connack)
{
	if (client->state != CLIENT_CONNECTING) {
		client_fail(client, "protocol error", "a second CONNACK");
		return;
	}
	if (vmq_reason_is_failure(connack->reason)) {
		client_fail(client, "the broker refused the connection",
		            vmq_reason_name(connack->reason));
		return;
	}
	if (client->publisher != NULL && mqtt_has(&connack->properties, MQTT_PROP_RECEIVE_MAXIMUM))
		client->publisher->window =
			MIN(client->publisher->window, connack->properties.receive_maximum);
	if (client->subscriber == NULL || connack->session_present) {
		set_ready(client); /* a session that was resumed still has its subscriptions */
		return;
	}
	client->state = CLIENT_SUBSCRIBING;
	client->n_subacks_expected = subscriber_subscribe(client->subscriber);
}

static void
on_suback(Client *client, const MqttSuback *suback)
{
	for (size_t i = 0; i < suback->reasons.size; i++) {
		if (suback->reasons.data[i] >= VMQ_REASON_UNSPECIFIED) {
			client_fail(client, "the broker refused a subscription",
			            vmq_reason_name((VmqReason) suback->reasons.data[i]));
			return;
		}
	}
	if (client->state != CLIENT_SUBSCRIBING || client->n_subacks_expected == 0)
		client_fail(client, "protocol error", "an unexpected SUBACK");
	else if (--client->n_subacks_expected == 0)
		set_ready(client);
}

/* Packets that are rare under load are decoded completely. */
static void
on_rare_packet(Client *client, const Frame *frame)
{
	VmqBytes   bytes = {frame->body + frame->size - frame->total, frame->total};
	MqttPacket packet;
	size_t     used;
	VmqReason  reason;

	if (mqtt_decode_from_server(bytes, client->loop->run->plan->protocol, 0, &packet, &used,
	                            &reason) != MQTT_DECODED)
		client_fail(client, "the broker sent a malformed packet", vmq_reason_name(reason));
	else if (packet.type == MQTT_CONNACK)
		on_connack(client, &packet.connack);
	else if (packet.type == MQTT_SUBACK)
		on_suback(client, &packet.suback);
	else if (packet.type == MQTT_DISCONNECT)
		client_fail(client, "the broker sent DISCONNECT",
		            vmq_reason_name(packet.disconnect.reason));
	else if (packet.type == MQTT_PINGRESP)
		client->loop->counters.pongs++;
	else
		client_fail(client, "the broker sent an unexpected packet",
		            mqtt_type_name(packet.type));
}

static inline void
on_packet(Client *client, const Frame *frame, int64_t now_ns)
{
	uint8_t type = scan_type(frame);

	if (type == MQTT_PUBLISH && client->subscriber != NULL)
		subscriber_on_publish(client->subscriber, frame, now_ns);
	else if (type == MQTT_PUBREL && client->subscriber != NULL)
		subscriber_on_pubrel(client->subscriber, frame);
	else if ((type == MQTT_PUBACK || type == MQTT_PUBREC || type == MQTT_PUBCOMP) &&
	         client->publisher != NULL)
		publisher_on_ack(client->publisher, frame, now_ns);
	else
		on_rare_packet(client, frame);
}

/* Reads once and handles all complete packets. The answers are sent together at the end. */
static void
read_packets(Client *client)
{
	Loop    *loop = client->loop;
	uint8_t *at = loop->scratch + loop->headroom;
	size_t   got = client_receive(client, at);

	if (got == 0)
		return;

	VmqBytes   kept = buf_bytes(&client->in);
	VmqBytes   rest = {at - kept.size, kept.size + got};
	Frame      frame = {0};
	ScanStatus status;
	int64_t    now_ns = clock_monotonic_ns();

	if (kept.size > 0)
		memcpy(at - kept.size, kept.data, kept.size);
	buf_clear(&client->in);
	while ((status = scan_frame(rest.data, rest.size, &frame)) == SCAN_WHOLE) {
		on_packet(client, &frame, now_ns);
		if (client->state == CLIENT_CLOSED)
			break;
		rest.data += frame.total;
		rest.size -= frame.total;
	}
	if (client->state != CLIENT_CLOSED && (status == SCAN_BAD || rest.size > loop->headroom))
		client_fail(client, "protocol error", "a packet that is too long");
	if (client->state == CLIENT_CLOSED) {
		buf_clear(&loop->out);
		return;
	}
	buf_append(&client->in, rest.data, rest.size);
	if (buf_size(&loop->out) > 0)
		client_send(client);
}

/* ---- loops ---- */

static void
init_loop(Loop *loop, Run *run, unsigned index)
{
	struct epoll_event event = {.events = EPOLLIN, .data.ptr = NULL};

	loop->run = run;
	loop->index = index;
	loop->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	loop->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	if (loop->epoll_fd < 0 || loop->wake_fd < 0 ||
	    epoll_ctl(loop->epoll_fd, EPOLL_CTL_ADD, loop->wake_fd, &event) < 0)
		run_fail(run, "epoll: %s", g_strerror(errno));
	loop->headroom = run->plan->payload_size + HEAD_SIZE;
	loop->read_size = MAX(READ_SIZE, run->plan->payload_size);
	loop->scratch = g_malloc(loop->headroom + loop->read_size + TRANSPORT_ROOM);
	loop->carried_in = g_malloc(loop->read_size);
	loop->to_connect = g_ptr_array_new();
	loop->to_wake = g_new0(bool, run->plan->n_threads);
	loop->publishers = g_new0(Publisher *, run->plan->n_publishers);
}

static void
clear_loop(Loop *loop)
{
	close(loop->epoll_fd);
	close(loop->wake_fd);
	buf_free(&loop->out);
	buf_free(&loop->carried_out);
	g_free(loop->carried_in);
	g_free(loop->scratch);
	g_free(loop->to_wake);
	g_free(loop->publishers);
	g_ptr_array_unref(loop->to_connect);
}

static void
wake(Loop *loop)
{
	const uint64_t one = 1;

	(void) !write(loop->wake_fd, &one, sizeof one);
}

/* epoll_wait() takes milliseconds, which is too coarse for a steady rate. */
static int
wait_for_events(int epoll_fd, struct epoll_event *events, const struct timespec *wait)
{
#ifdef HAVE_EPOLL_PWAIT2
	return epoll_pwait2(epoll_fd, events, EVENTS_PER_WAIT, wait, NULL);
#else
	int n = ppoll(&(struct pollfd){.fd = epoll_fd, .events = POLLIN}, 1, wait, NULL);

	return n > 0 ? epoll_wait(epoll_fd, events, EVENTS_PER_WAIT, 0) : n;
#endif
}

static void
handle_events(Loop *loop, int64_t now_ns)
{
	const Run         *run = loop->run;
	struct epoll_event events[EVENTS_PER_WAIT];
	int64_t            until_ns = loop->tick_ns;

	if (run->plan->rate > 0 && run->is_publishing && loop->n_publishers > 0)
		until_ns = MIN(until_ns, publishers_due_ns(loop, loop->n_due));
	if (loop->queue_first != NULL)
		until_ns = now_ns;

	const struct timespec wait = {.tv_nsec = MAX(until_ns - now_ns, 0)}; /* below a second */
	int                   n = wait_for_events(loop->epoll_fd, events, &wait);

	if (n < 0 && errno != EINTR)
		run_fail(loop->run, "cannot wait for sockets: %s", g_strerror(errno));
	for (int i = 0; i < n; i++) {
		Client  *client = events[i].data.ptr;
		uint64_t value;

		if (client == NULL) {
			(void) !read(loop->wake_fd, &value, sizeof value);
			continue;
		}
		if ((events[i].events & EPOLLOUT) != 0 && client->is_blocked &&
		    client->state != CLIENT_CLOSED) {
			client_send_rest(client);
			if (client->publisher != NULL && client->state == CLIENT_READY &&
			    !client->is_blocked)
				publisher_queue(client->publisher);
		}
		if ((events[i].events & (EPOLLIN | EPOLLERR | EPOLLHUP)) != 0 &&
		    client->state != CLIENT_CLOSED)
			read_packets(client);
	}
}

static void
connect_clients(Loop *loop)
{
	unsigned most = MAX(loop->run->plan->n_dialing / loop->run->n_loops, 1);

	while (loop->n_connect_started < loop->to_connect->len && loop->n_connecting < most) {
		loop->n_connecting++;
		client_connect(g_ptr_array_index(loop->to_connect, loop->n_connect_started++));
	}
}

static void
wake_others(Loop *loop)
{
	for (unsigned i = 0; i < loop->run->n_loops; i++) {
		if (loop->to_wake[i])
			wake(&loop->run->loops[i]);
		loop->to_wake[i] = false;
	}
}

/* ---- the end of a phase ---- */

/* Writes a line about the progress, if standard error is a terminal. */
static void
show_progress(Run *run, const Counters *now, int64_t now_ns)
{
	double seconds = (double) (now_ns - run->shown_ns) / 1e9;

	if (now_ns - run->shown_ns < PROGRESS_NS || !isatty(STDERR_FILENO))
		return;
	if (run->shown_ns > 0)
		fprintf(stderr,
		        "\r%-12s %" PRIu64 " clients, %.0f published/s, %.0f delivered/s, %" PRIu64
		        " in flight\033[K",
		        run->phase->name, now->ready,
		        (double) (now->published - run->shown_published) / seconds,
		        (double) (now->received - run->shown_received) / seconds,
		        now->expected - MIN(now->received, now->expected));
	run->shown_ns = now_ns;
	run->shown_published = now->published;
	run->shown_received = now->received;
}

void
run_end_progress(Run *run)
{
	if (run->shown_ns > 0)
		fprintf(stderr, "\r\033[K");
}

/* Ends the phase for all loops when it is time. Called by the main thread in each turn. */
static void
check_phase(Run *run, int64_t now_ns)
{
	const Phase *phase = run->phase;
	Counters     now = run_counters(run);
	uint64_t     progress = now.ready + now.received + now.acknowledged + now.duplicates +
	                    now.bytes_in + now.bytes_out;

	if (progress != run->progress) {
		run->progress = progress;
		run->progress_ns = now_ns;
	}
	show_progress(run, &now, now_ns);
	if (g_atomic_pointer_get(&run->failure) != NULL)
		run->end = PHASE_FAILED;
	else if (phase->is_done != NULL && phase->is_done(run))
		run->end = PHASE_DONE;
	else if (phase->most_s > 0 &&
	         (double) (now_ns - run->phase_started_ns) >= phase->most_s * 1e9)
		run->end = PHASE_TIME_UP;
	else if (phase->most_s == 0 &&
	         (double) (now_ns - run->progress_ns) > run->plan->patience_s * 1e9)
		run->end = PHASE_STALLED;
	else
		return;
	__atomic_store_n(&run->is_over, true, __ATOMIC_RELEASE);
	for (unsigned i = 1; i < run->n_loops; i++)
		wake(&run->loops[i]);
}

static void *
run_loop(void *data)
{
	Loop   *loop = data;
	Run    *run = loop->run;
	int64_t now_ns = clock_monotonic_ns();

	prctl(PR_SET_TIMERSLACK, 1UL);
	loop->tick_ns = now_ns;
	while (!__atomic_load_n(&run->is_over, __ATOMIC_ACQUIRE)) {
		handle_events(loop, now_ns);
		now_ns = clock_monotonic_ns();
		connect_clients(loop);
		publishers_turn(loop, now_ns);
		wake_others(loop);
		counters_publish(&loop->shared, &loop->counters);
		if (now_ns >= loop->tick_ns) {
			loop->tick_ns = now_ns + TICK_NS;
			if (run->phase->on_tick != NULL)
				run->phase->on_tick(loop);
		}
		if (loop->index == 0)
			check_phase(run, now_ns);
	}
	counters_publish(&loop->shared, &loop->counters);
	return NULL;
}

PhaseEnd
run_phase(Run *run, const Phase *phase)
{
	g_autofree GThread **threads = g_new0(GThread *, run->n_loops);

	run->phase = phase;
	run->is_over = false;
	run->phase_started_ns = run->progress_ns = clock_monotonic_ns();
	for (unsigned i = 1; i < run->n_loops; i++)
		threads[i] = g_thread_new("load", run_loop, &run->loops[i]);
	run_loop(&run->loops[0]);
	for (unsigned i = 1; i < run->n_loops; i++)
		g_thread_join(threads[i]);
	return run->end;
}

/* ---- a run and its clients ---- */

void
run_init(Run *run, const Plan *plan)
{
	static const TopicsKind kinds[N_SCENARIOS] = {
		[SCENARIO_FAN_IN] = TOPICS_FIXED,      [SCENARIO_FAN_OUT] = TOPICS_FIXED,
		[SCENARIO_PAIRS] = TOPICS_FIXED,       [SCENARIO_TOPICS] = TOPICS_RANDOM,
		[SCENARIO_RETAINED] = TOPICS_RETAINED, [SCENARIO_SUBSCRIPTIONS] = TOPICS_WILDCARDS,
		[SCENARIO_BACKLOG] = TOPICS_FIXED,     [SCENARIO_CONNECT] = TOPICS_FIXED,
	};
	TopicsKind kind = kinds[plan->scenario];

	*run = (Run){.plan = plan, .is_sparse = kind != TOPICS_FIXED};
	g_snprintf(run->name, sizeof run->name, "%06x", g_random_int() & 0xFFFFFF);
	pattern_init(&run->pattern, plan->payload_size);
	topics_init(&run->topics, kind, run->name, plan->n_topics, plan->n_publishers,
	            plan->n_subscribers, plan->n_filters);
	if (kind == TOPICS_RANDOM || kind == TOPICS_WILDCARDS)
		run->probe_topic = g_strconcat(run->topics.prefix, "/probe", NULL);
	run->n_loops = plan->n_threads;
	run->loops = g_new0(Loop, run->n_loops);
	for (unsigned i = 0; i < run->n_loops; i++)
		init_loop(&run->loops[i], run, i);
}

void
run_clear(Run *run)
{
	for (unsigned i = 0; i < run->n_publishers; i++)
		publisher_clear(&run->publishers[i]);
	for (unsigned i = 0; i < run->n_subscribers; i++)
		subscriber_clear(&run->subscribers[i]);
	for (unsigned i = 0; i < run->n_idle; i++)
		client_close(&run->idle[i]);
	for (unsigned i = 0; i < run->n_loops; i++)
		clear_loop(&run->loops[i]);
	g_free(run->publishers);
	g_free(run->subscribers);
	g_free(run->idle);
	g_free(run->loops);
	g_free(run->failure);
	g_free(run->probe_topic);
	pattern_clear(&run->pattern);
	topics_clear(&run->topics);
}

void
run_reconnect(Run *run, Client *client)
{
	g_ptr_array_add(client->loop->to_connect, client);
	run->n_ready_expected++;
}

/* Distributes clients among the loops such that publisher and subscriber of a pair share one. */
static void
add_client(Run *run, Client *client, unsigned index)
{
	client->loop = &run->loops[index % run->n_loops];
	run_reconnect(run, client);
}

void
run_add_subscribers(Run *run)
{
	run->n_subscribers = run->plan->n_subscribers;
	run->subscribers = g_new0(Subscriber, run->n_subscribers);
	for (unsigned i = 0; i < run->n_subscribers; i++) {
		subscriber_init(&run->subscribers[i], run, i);
		add_client(run, &run->subscribers[i].client, i);
	}
}

void
run_add_publishers(Run *run)
{
	run->n_publishers = run->plan->n_publishers;
	run->publishers = g_new0(Publisher, run->n_publishers);
	for (unsigned i = 0; i < run->n_publishers; i++) {
		Publisher *publisher = &run->publishers[i];

		publisher_init(publisher, run, i);
		add_client(run, &publisher->client, i);

		Loop *loop = publisher->client.loop;

		publisher->index = loop->n_publishers;
		loop->publishers[loop->n_publishers++] = publisher;
	}
}

void
run_add_idle(Run *run, unsigned n)
{
	const Plan *plan = run->plan;

	run->n_idle = n;
	run->idle = g_new0(Client, n);
	for (unsigned i = 0; i < n; i++) {
		client_init(&run->idle[i], plan->n_publishers + plan->n_subscribers + i,
		            &plan->publish_to.list[i % plan->publish_to.n]);
		add_client(run, &run->idle[i], i);
	}
}

void
run_disconnect_all(Run *run)
{
	for (unsigned i = 0; i < run->n_publishers; i++)
		client_disconnect(&run->publishers[i].client);
	for (unsigned i = 0; i < run->n_subscribers; i++)
		client_disconnect(&run->subscribers[i].client);
	for (unsigned i = 0; i < run->n_idle; i++)
		client_disconnect(&run->idle[i]);
}

void
run_start_publishing(Run *run)
{
	run->is_publishing = true;
	run->publishing_since_ns = clock_monotonic_ns();
	for (unsigned i = 0; i < run->n_publishers && run->plan->rate == 0; i++)
		publisher_queue(&run->publishers[i]);
}

/* ---- measurements ---- */

Counters
run_counters(Run *run)
{
	Counters sum = {0};

	for (unsigned i = 0; i < run->n_loops; i++)
		counters_add_shared(&sum, &run->loops[i].shared);
	return sum;
}

uint64_t
run_count_lost(Run *run)
{
	unsigned n_topics = run->plan->n_topics;
	uint64_t lost = 0;

	if (run->is_sparse) {
		Counters now = run_counters(run);

		return now.expected - MIN(now.received, now.expected);
	}
	for (unsigned i = 0; i < run->n_subscribers; i++)
		lost += run->subscribers[i].tracker.n_missing;
	for (unsigned i = 0; i < run->n_publishers; i++) {
		const Publisher *publisher = &run->publishers[i];

		for (unsigned j = publisher->topic; j < run->n_subscribers; j += n_topics)
			lost += tracker_missing_at_end(&run->subscribers[j].tracker,
			                               publisher->source, publisher->seq);
	}
	return lost;
}

Measurement
run_start_measurement(Run *run)
{
	const int ourselves = getpid();

	return (Measurement){
		.counters = run_counters(run),
		.seconds = (double) clock_monotonic_ns() / 1e9,
		.broker = usage_of(run->plan->pids, run->plan->n_pids),
		.generator_cpu_s = usage_of(&ourselves, 1).cpu_s,
	};
}

void
run_end_measurement(Run *run, Measurement *measurement)
{
	Measurement now = run_start_measurement(run);

	counters_subtract(&now.counters, &measurement->counters);
	now.seconds -= measurement->seconds;
	now.generator_cpu_s -= measurement->generator_cpu_s;
	now.grown_kib =
		(double) now.broker.resident_kib - (double) measurement->broker.resident_kib;
	now.broker.cpu_s -= measurement->broker.cpu_s;
	now.broker.voluntary_switches -= measurement->broker.voluntary_switches;
	now.broker.involuntary_switches -= measurement->broker.involuntary_switches;
	*measurement = now;
}
