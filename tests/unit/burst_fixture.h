/* SPDX-License-Identifier: Apache-2.0 */
/*
 * burst_fixture.h - a subscriber on a slow line, for test-burst.c
 *
 * The clock is simulated, and all sizes are a sixty-fourth of the defaults.
 */
#pragma once

#include "core_fixture.h"
#include "fake/clock.h"
#include "session/session_priv.h"
#include "unit.h"

#define UNSENT_BYTES (64 << 10)
#define BURST_BYTES  (4 << 20)
#define PICTURE      1000
#define STEP_MS      250
#define SPEED        2000 /* bytes that the subscriber reads in a step */

/* The time in which it reads a full output, and a little more. */
#define OUTPUT_STEPS (UNSENT_BYTES / SPEED + 4)

#define MOST_MESSAGES 40000

enum { CAMERA, YARD, STATUS, DOOR, JOBS, N_TOPICS };

static const char *const topics[] = {"a/camera", "a/yard", "a/status", "a/door", "jobs"};

typedef struct {
	int     topic;
	uint8_t qos;
	int     published, read; /* steps; 0: not yet */
} Message;

typedef struct {
	int      number, size;
	uint16_t id;
} Packet;

typedef struct {
	Session  *session;
	VmqClient client;
	GQueue    output; /* of Packet */
	int       unsent, speed;
	int       on_their_way; /* bytes that TCP has not acknowledged */
	bool      wants_drained, never_acknowledges;
	int       n_passed; /* messages with QoS 1 that came after a later one of their topic */
	int       newest[N_TOPICS][2]; /* the highest number that it has read, by QoS */

	const Message *last[N_TOPICS];
} Reader;

static Reader  viewer, other;
static Limits  limits;
static Message messages[MOST_MESSAGES];
static int     n_messages, now;
static int64_t dropped_before;

static OutletResult
on_publish(void *conn, const Delivery *delivery, uint16_t id, G_GNUC_UNUSED bool dup)
{
	Reader *reader = conn;
	Packet  packet = {.size = (int) delivery->msg->payload_size, .id = id};

	memcpy(&packet.number, msg_payload(delivery->msg).data, sizeof(packet.number));
	g_queue_push_tail(&reader->output, g_memdup2(&packet, sizeof(packet)));
	reader->unsent += packet.size;
	reader->client.n_sent++;
	return OUTLET_SENT;
}

static bool
has_less_than(Reader *reader, int bytes)
{
	reader->wants_drained |= reader->unsent >= bytes;
	return reader->unsent < bytes;
}

static bool
has_room(void *conn)
{
	return has_less_than(conn, UNSENT_BYTES);
}

static bool
is_half_empty(void *conn)
{
	return has_less_than(conn, UNSENT_BYTES / 2);
}

static uint64_t
get_waiting(void *conn)
{
	return (uint64_t) ((Reader *) conn)->unsent;
}

static uint64_t
get_unread(void *conn)
{
	return get_waiting(conn) + (uint64_t) ((Reader *) conn)->on_their_way;
}

static bool
is_held_up(G_GNUC_UNUSED void *conn)
{
	return false;
}

static void
subscribe(Reader *reader, const char *filter, uint8_t qos)
{
	ck_assert_int_eq(session_subscribe(reader->session,
	                                   &(SubscribeRequest){.filter = filter, .qos = qos}),
	                 qos);
	session_pump(reader->session);
	turn_once();
}

static void
attach(Reader *reader, const char *name, const char *filter)
{
	static const SessionOutlet outlet = {.publish = on_publish,
	                                     .has_room = has_room,
	                                     .is_half_empty = is_half_empty,
	                                     .get_unread = get_unread,
	                                     .get_waiting = get_waiting,
	                                     .is_held_up = is_held_up};
	bool                       is_present;

	*reader = (Reader){session_claim(&(SessionOwner){name}, true, &is_present),
	                   {name, NULL, "192.0.2.1:49152", 5},
	                   .speed = SPEED};
	session_attach(reader->session, reader, &outlet,
	               &(SessionTerms){.receive_maximum = UINT16_MAX, .client = &reader->client});
	session_resume(reader->session);
	subscribe(reader, filter, 1);
}

static void
detach(Reader *reader)
{
	if (reader->session != NULL)
		session_detach(reader->session, WILL_DROPPED, UINT64_MAX);
	g_queue_clear_full(&reader->output, g_free);
	*reader = (Reader){0};
	turn_once();
}

static int
count_dropped(void)
{
	return (int) (vmq_counter_read(core.counters.dropped_unsent) +
	              vmq_counter_read(core.counters.dropped_queue_full) +
	              vmq_counter_read(core.counters.dropped_all_queues_full) - dropped_before);
}

/* Begins anew, with a subscriber of all topics but the jobs. */
static void
begin(uint64_t max_burst_bytes)
{
	detach(&viewer);
	limits.max_burst_bytes = max_burst_bytes;
	fixture_set_limits(&limits);
	dropped_before += count_dropped();
	n_messages = 0;
	now = 1;
	attach(&viewer, "viewer", "a/#");
}

static void
setup(void)
{
	fixture_start(1);
	limits = fixture_limits();
	limits.max_unsent_bytes = UNSENT_BYTES;
	limits.max_queued_messages = 1000;
	limits.max_queued_bytes = UINT64_C(4) * UNSENT_BYTES;
	limits.max_burst_time_ms = 60000;
	limits.is_unsent_default = limits.is_queue_default = limits.is_queue_bytes_default = true;
	begin(BURST_BYTES);
}

static void
teardown(void)
{
	detach(&viewer);
	detach(&other);
	fixture_stop();
}

static Message *
submit(int topic, uint8_t qos, size_t size, bool retain)
{
	static uint8_t payload[20 * PICTURE];
	VmqDraft       draft = draft_of(topics[topic], "", qos);

	g_assert(n_messages < MOST_MESSAGES && size <= sizeof(payload));
	memcpy(payload, &n_messages, sizeof(n_messages));
	messages[n_messages] = (Message){topic, qos, now};
	draft.payload = (VmqBytes){payload, size};
	draft.retain = retain;
	publish_submit(&draft);
	return &messages[n_messages++];
}

/* Returns the last one. */
static Message *
publish(int topic, uint8_t qos, int n)
{
	for (int i = 0; i < n; i++)
		submit(topic, qos, topic == STATUS || topic == DOOR ? 10 : PICTURE, false);
	turn_once();
	return &messages[n_messages - 1];
}

/* Every test checks here that nothing passes a message of its topic with the same QoS, or with QoS 0. */
static void
receive(Reader *reader, const Packet *packet)
{
	Message *message = &messages[packet->number];
	int     *newest = reader->newest[message->topic];

	if (message->read != 0 || newest[1] > packet->number ||
	    newest[message->qos] > packet->number)
		ck_abort_msg("message %d on %s is repeated, or was passed", packet->number,
		             topics[message->topic]);
	reader->n_passed += newest[0] > packet->number;
	newest[message->qos] = packet->number;
	reader->last[message->topic] = message;
	message->read = now;
	if (packet->id != 0 && !reader->never_acknowledges)
		session_recv_puback(reader->session, packet->id);
}

static void
read_some(Reader *reader)
{
	for (int left = reader->speed; left > 0 && reader->unsent > 0;) {
		Packet *packet = g_queue_peek_head(&reader->output);
		int     size = MIN(left, packet->size);

		left -= size;
		packet->size -= size;
		reader->unsent -= size;
		if (packet->size == 0) {
			receive(reader, g_queue_pop_head(&reader->output));
			g_free(packet);
		}
		if (reader->unsent == 0 && reader->wants_drained) {
			reader->wants_drained = false;
			session_pump(reader->session);
		}
	}
}

static void
pass(int n_steps)
{
	for (int i = 0; i < n_steps; i++, now++) {
		fake_clock_advance(STEP_MS);
		read_some(&viewer);
		read_some(&other);
		turn_once();
	}
}

/* -1 stands for any topic or QoS. */
static int
count_missing(int topic, int qos)
{
	int n = 0;

	for (int i = 0; i < n_messages; i++)
		n += messages[i].read == 0 && (topic < 0 || messages[i].topic == topic) &&
		     (qos < 0 || messages[i].qos == qos);
	return n;
}

static void
read_the_rest(void)
{
	do
		pass(2);
	while (viewer.unsent > 0 || other.unsent > 0);
	ck_assert_int_eq(count_missing(-1, -1), count_dropped());
	ck_assert_int_eq(vmq_counter_read(core.counters.burst_bytes), 0);
}

/* The most steps in which all that was published on the topic with this QoS was lost. */
static int
find_longest_gap(int topic, uint8_t qos)
{
	int longest = 0, since = 0;

	for (int i = 0; i < n_messages; i++) {
		if (messages[i].topic != topic || messages[i].qos != qos)
			continue;
		if (messages[i].read != 0)
			since = messages[i].published;
		longest = MAX(longest, messages[i].published - since);
	}
	return longest;
}

static int
find_highest_lag(int topic)
{
	int highest = 0;

	for (int i = 0; i < n_messages; i++)
		if (messages[i].topic == topic)
			highest = MAX(highest, messages[i].read - messages[i].published);
	return highest;
}

/* Two to four times what the subscriber reads. Few messages have QoS 1, as a full window would hide bugs of order. */
static void
play_stream(unsigned seed, int n_steps)
{
	g_autoptr(GRand) rand = g_rand_new_with_seed(seed);
	int rate = g_rand_int_range(rand, 4, 9);

	for (int step = 0; step < n_steps; step++, pass(1)) {
		for (int i = 0; i < rate; i++)
			submit(g_rand_int_range(rand, CAMERA, DOOR), g_rand_double(rand) < 0.03,
			       (size_t) g_rand_int_range(rand, 10, 2 * PICTURE), false);
		if (g_rand_double(rand) < 0.01)
			subscribe(&viewer, "a/#", 1);
	}
}
