/* SPDX-License-Identifier: Apache-2.0 */
#include "core/memory/memory.h"
#include "core_fixture.h"
#include "fake/clock.h"
#include "net/pause.h"
#include "net/stream/stream.h"
#include "unit.h"

#include <sys/socket.h>
#include <unistd.h>

#define MOST_LEFT ((size_t) 64 * 1024)

enum {
	TIMES_OUT = 1,
	SLOWS = 2,
	ENDS_WITH_LITTLE_LEFT = 4,
	ENDS_WITH_MUCH_LEFT = 8,
};

static const struct {
	const char *name;
	unsigned    traits;
} rows[PAUSE_N_REASONS] = {
	[PAUSE_THROTTLED] = {"link", SLOWS | ENDS_WITH_LITTLE_LEFT},
	[PAUSE_RATE] = {"rate", SLOWS | ENDS_WITH_LITTLE_LEFT | ENDS_WITH_MUCH_LEFT},
	[PAUSE_GATE] = {"gate", SLOWS | ENDS_WITH_LITTLE_LEFT | ENDS_WITH_MUCH_LEFT},
	[PAUSE_RIGHTS] = {"rights", SLOWS},
	[PAUSE_DISK] = {"disk_full", SLOWS},
	[PAUSE_TURN] = {"turn", 0},
	[PAUSE_UNREAD] = {"unread", TIMES_OUT},
	[PAUSE_MEMORY] = {"memory", 0},
	[PAUSE_JOURNAL] = {"connack", 0},
	[PAUSE_HELD] = {"held", 0},
	[PAUSE_SUBACK] = {"suback", 0},
	[PAUSE_TAPS] = {"taps", 0},
	[PAUSE_STOP] = {"stop", 0},
};

static bool
has(PauseReason reason, unsigned trait)
{
	return (rows[reason].traits & trait) != 0;
}

/* ---- a connection ---- */

static PauseSet    set;
static PauseWatch *watch;
static VmqStream  *stream;
static int         client;
static size_t      n_read;
static unsigned    n_offers, n_pingresps;

/* Like a connection, it leaves alone what the watch reads ahead. */
static size_t
on_bytes(G_GNUC_UNUSED void *data, VmqBytes bytes)
{
	n_offers++;
	if (pause_has_any(set))
		return 0;
	n_read += bytes.size;
	return bytes.size;
}

static void
on_closed(G_GNUC_UNUSED void *data, G_GNUC_UNUSED const char *why)
{
}

static void
on_resume(G_GNUC_UNUSED void *owner, PauseReason reason)
{
	pause_end(&set, stream, watch, reason);
}

static void
on_ping(G_GNUC_UNUSED void *owner)
{
	n_pingresps++;
}

static const char *
get_throttle_name(G_GNUC_UNUSED void *owner)
{
	return "link";
}

static void
open_paused(PauseReason reason)
{
	static const VmqStreamEvents events = {.on_bytes = on_bytes, .on_closed = on_closed};
	static const PauseOps        ops = {on_resume, on_ping, get_throttle_name};
	Address                      address;
	int                          ends[2];

	ck_assert(address_parse("127.0.0.1:49152", &address, NULL));
	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
	client = ends[0];
	stream = stream_new(ends[1], &address);
	stream_arrive(stream);
	vmq_stream_set_events(stream, &events, NULL);
	set = (PauseSet){0};
	n_read = n_offers = n_pingresps = 0;
	watch = pause_watch_new(&set, stream, 60, &ops, NULL);
	pause_begin(&set, stream, pause_needs_watch(reason) ? watch : NULL, reason);
}

static void
close_connection(void)
{
	pause_watch_stop(watch);
	pause_watch_free(watch);
	vmq_stream_free(stream);
	close(client);
	turn_once();
}

static void
send_ping(void)
{
	ck_assert_int_eq(write(client, "\xc0\x00", 2), 2);
}

static void
pass(int64_t ms)
{
	for (; ms > 0; ms -= 50) {
		fake_clock_advance(50);
		turn_once();
		turn_once();
	}
}

/* ---- tests ---- */

START_TEST(reading_resumes_only_after_the_last_of_two_reasons)
{
	fixture_start(1);
	for (PauseReason first = 0; first < PAUSE_N_REASONS; first++) {
		for (PauseReason last = 0; last < PAUSE_N_REASONS; last++) {
			if (first == last)
				continue;
			open_paused(first);
			pause_begin(&set, stream, watch, last);
			ck_assert(pause_stops_keep_alive(set));
			send_ping();
			pause_end(&set, stream, watch, first);
			pause_end(&set, stream, watch, first);
			pass(500);
			ck_assert_uint_eq(n_offers, 0);
			pass(2500);
			ck_assert_uint_eq(n_read, 0);
			ck_assert_str_eq(pause_get_cause(set, watch), rows[last].name);
			pause_end(&set, stream, watch, last);
			pass(50);
			ck_assert_uint_eq(n_read, 2);
			close_connection();
		}
	}
	fixture_stop();
}
END_TEST

START_TEST(each_reason_has_its_rules_for_keep_alive)
{
	fixture_start(1);
	for (PauseReason reason = 0; reason < PAUSE_N_REASONS; reason++) {
		open_paused(reason);
		ck_assert_int_eq(pause_stops_keep_alive(set), !has(reason, TIMES_OUT));
		ck_assert_int_eq(pause_end(&set, stream, watch, reason), !has(reason, TIMES_OUT));
		ck_assert(!pause_stops_keep_alive(set));
		close_connection();
	}
	fixture_stop();
}
END_TEST

START_TEST(only_a_slowed_client_gets_pingresp_and_only_once)
{
	fixture_start(1);
	for (PauseReason reason = 0; reason < PAUSE_N_REASONS; reason++) {
		open_paused(reason);
		send_ping();
		pass(5000);
		ck_assert_int_eq(pause_is_slowed(watch), has(reason, SLOWS));
		ck_assert_uint_eq(n_pingresps, has(reason, SLOWS));
		ck_assert_int_eq(pause_take_answered_ping(watch), has(reason, SLOWS));
		ck_assert(!pause_take_answered_ping(watch));
		close_connection();
	}
	fixture_stop();
}
END_TEST

START_TEST(what_has_slowed_a_client_is_shown_for_another_second)
{
	fixture_start(1);
	for (PauseReason reason = 0; reason < PAUSE_N_REASONS; reason++) {
		open_paused(reason);
		pause_end(&set, stream, watch, reason);
		pause_end(&set, stream, watch, PAUSE_GATE); /* it does not hold */
		pass(950);
		ck_assert_pstr_eq(pause_get_cause(set, watch),
		                  has(reason, SLOWS) ? rows[reason].name : NULL);
		pass(50);
		ck_assert_ptr_null(pause_get_cause(set, watch));
		ck_assert(!pause_is_slowed(watch));
		close_connection();
	}
	fixture_stop();
}
END_TEST

/* Clients leave with so many unread bytes. Only the pauses with this trait must end. */
static void
check_leaving(size_t n_left, unsigned trait)
{
	g_autofree char *rest = g_malloc0(n_left);

	for (PauseReason reason = 0; reason < PAUSE_N_REASONS; reason++) {
		open_paused(reason);
		ck_assert_int_eq(write(client, rest, n_left), (ssize_t) n_left);
		ck_assert_int_eq(shutdown(client, SHUT_WR), 0);
		pass(1950);
		ck_assert(pause_has(set, reason) && !pause_is_exempt(watch));
		pass(500);
		ck_assert_int_eq(pause_has(set, reason), !has(reason, trait));
		ck_assert_uint_eq(n_read, has(reason, trait) ? n_left : 0);
		ck_assert_int_eq(pause_is_exempt(watch), has(reason, SLOWS) && trait != 0);
		close_connection();
	}
}

START_TEST(some_pauses_end_when_the_client_has_gone_unless_memory_is_short)
{
	Limits limits = fixture_limits();

	fixture_start(1);
	check_leaving(MOST_LEFT, ENDS_WITH_LITTLE_LEFT);
	check_leaving(MOST_LEFT + 1, ENDS_WITH_MUCH_LEFT);
	limits.memory_limit = 1;
	fixture_set_limits(&limits);
	memory_look();
	ck_assert(memory_is_short());
	check_leaving(1, 0);
	fixture_stop();
}
END_TEST

UNIT_MAIN("pause", reading_resumes_only_after_the_last_of_two_reasons,
          each_reason_has_its_rules_for_keep_alive,
          only_a_slowed_client_gets_pingresp_and_only_once,
          what_has_slowed_a_client_is_shown_for_another_second,
          some_pauses_end_when_the_client_has_gone_unless_memory_is_short)
