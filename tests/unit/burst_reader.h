/* SPDX-License-Identifier: Apache-2.0 */
/*
 * burst_reader.h - subscribers on slow lines, for the tests of bursts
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
	bool     is_retained;
	uint64_t n_before; /* packets of its connection */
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
	Packet  packet = {.size = (int) delivery->msg->payload_size,
	                  .id = id,
	                  .is_retained = delivery->retain,
	                  .n_before = reader->client.n_sent};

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
is_nearly_empty(void *conn)
{
	return has_less_than(conn, UNSENT_BYTES / NEARLY_EMPTY_DIVISOR);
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

/* With an `expiry_s`, it resumes the session of the reader. */
static void
open_line(Reader *reader, uint32_t expiry_s)
{
	static const SessionOutlet outlet = {.publish = on_publish,
	                                     .has_room = has_room,
	                                     .is_nearly_empty = is_nearly_empty,
	                                     .get_unread = get_unread,
	                                     .get_waiting = get_waiting,
	                                     .is_held_up = is_held_up};
	bool                       is_present;

	reader->session =
		session_claim(&(SessionOwner){reader->client.id}, expiry_s == 0, &is_present);
	session_attach(reader->session, reader, &outlet,
	               &(SessionTerms){&reader->client, expiry_s, .receive_maximum = UINT16_MAX});
	session_resume(reader->session);
}

static void
attach(Reader *reader, const char *name, const char *filter)
{
	*reader = (Reader){.client = {name, NULL, "192.0.2.1:49152", 5}, .speed = SPEED};
	open_line(reader, 0);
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
submit_expiring(int topic, uint8_t qos, size_t size, bool retain, uint32_t expiry_s)
{
	static uint8_t payload[20 * PICTURE];
	VmqDraft       draft = draft_of(topics[topic], "", qos);

	g_assert(n_messages < MOST_MESSAGES && size <= sizeof(payload));
	memcpy(payload, &n_messages, sizeof(n_messages));
	messages[n_messages] = (Message){topic, qos, now};
	draft.payload = (VmqBytes){payload, size};
	draft.retain = retain;
	draft.expiry_s = expiry_s;
	publish_submit(&draft);
	return &messages[n_messages++];
}

/* The reader has read the whole packet. Each test program defines this. */
void receive(Reader *reader, const Packet *packet);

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
