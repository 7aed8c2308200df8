/* SPDX-License-Identifier: Apache-2.0 */
#include "net/stream/stream.h"
#include "turn.h"
#include "unit.h"

#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

/* A socket pair: `stream`, whose callbacks count the events, and `far`, the other side. */
static VmqStream *stream;
static int        far = -1;
static GString   *got;
static unsigned   n_closed, n_drained;
static size_t     takes;           /* how many of the offered bytes on_bytes() consumes */
static bool       frees, finishes; /* what the callbacks do with the stream */

static size_t
on_bytes(void *data, VmqBytes bytes)
{
	size_t used = MIN(takes, bytes.size);

	ck_assert_ptr_eq(data, &stream);
	g_string_append_len(got, (const char *) bytes.data, (gssize) used);
	if (frees)
		vmq_stream_free(g_steal_pointer(&stream));
	if (finishes)
		stream_finish(g_steal_pointer(&stream));
	return used;
}

static void
on_closed(void *data, const char *why)
{
	(void) data;
	ck_assert_ptr_nonnull(why);
	n_closed++;
	if (frees)
		vmq_stream_free(g_steal_pointer(&stream));
}

static void
on_drained(void *data)
{
	(void) data;
	n_drained++;
	if (frees)
		vmq_stream_free(g_steal_pointer(&stream));
}

static const VmqStreamEvents events = {
	.on_bytes = on_bytes, .on_closed = on_closed, .on_drained = on_drained};

static void
add_stream(void)
{
	Address peer;
	int     ends[2], small = 4096;

	ck_assert(address_parse("127.0.0.1:9", &peer, NULL));
	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
	setsockopt(ends[0], SOL_SOCKET, SO_SNDBUF, &small, sizeof(small));
	far = ends[1];
	stream = stream_new(ends[0], &peer);
	vmq_stream_set_events(stream, &events, &stream);
	stream_arrive(stream);
}

static void
setup(unsigned n_workers)
{
	workers_start(n_workers);
	got = g_string_new(NULL);
	takes = SIZE_MAX;
	n_closed = 0;
	add_stream();
}

static void
teardown(void)
{
	vmq_stream_free(stream);
	streams_cut(0);
	turn_once();
	workers_stop();
	if (far >= 0)
		close(far);
	g_string_free(got, TRUE);
}

static void
send_text(const char *text)
{
	ck_assert_int_eq(write(far, text, strlen(text)), (ssize_t) strlen(text));
}

static void
write_text(const char *text)
{
	vmq_stream_write(stream, vmq_bytes(text));
}

/* Adds what the other side has received. */
static void
receive(GString *received)
{
	char    some[65536];
	ssize_t size;

	while ((size = read(far, some, sizeof(some))) > 0)
		g_string_append_len(received, some, size);
}

/* Bytes that differ by their position. */
static char *
make_bytes(size_t size)
{
	char *all = g_malloc(size);

	for (size_t i = 0; i < size; i++)
		all[i] = (char) (i * 31 + i / 251);
	return all;
}

START_TEST(written_bytes_are_sent_at_the_end_of_the_turn)
{
	g_autoptr(GString) received = g_string_new(NULL);

	setup(1);
	write_text("hello ");
	write_text("world");
	ck_assert_uint_eq(vmq_stream_get_unsent(stream), 11);
	receive(received);
	ck_assert_uint_eq(received->len, 0);
	turn_once();
	receive(received);
	ck_assert_str_eq(received->str, "hello world");
	ck_assert_uint_eq(vmq_stream_get_unsent(stream), 0);
	TURN_UNTIL(n_drained == 1);
	turn_once();
	ck_assert_uint_eq(n_drained, 1);
	teardown();
}
END_TEST

START_TEST(on_drained_comes_after_writing_in_place_only_if_wanted)
{
	g_autoptr(GString) received = g_string_new(NULL);

	setup(1);
	buf_append_u8(stream_out(stream), 'a');
	turn_once();
	turn_once();
	receive(received);
	ck_assert_str_eq(received->str, "a");
	ck_assert_uint_eq(n_drained, 0);
	buf_append_u8(stream_out(stream), 'b');
	stream_want_drained(stream);
	TURN_UNTIL(n_drained == 1);
	buf_append_u8(stream_out(stream), 'c'); /* stream_want_drained() asked for a single call */
	turn_once();
	turn_once();
	ck_assert_uint_eq(n_drained, 1);
	teardown();
}
END_TEST

START_TEST(a_flush_sends_at_once)
{
	g_autoptr(GString) received = g_string_new(NULL);

	setup(1);
	write_text("now");
	vmq_stream_flush(stream);
	receive(received);
	ck_assert_str_eq(received->str, "now");
	teardown();
}
END_TEST

/* Unlike in the kernel, the owner of the stream knows how much it is, and can stop those that write. */
START_TEST(most_of_what_is_not_read_waits_in_the_stream)
{
	static const uint8_t bytes[64 * 1024];
	struct sockaddr_in   address = {.sin_family = AF_INET,
	                                .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t            size = sizeof(address);
	int                  listener = socket(AF_INET, SOCK_STREAM, 0);

	setup(1);
	ck_assert_int_eq(bind(listener, (struct sockaddr *) &address, size), 0);
	ck_assert_int_eq(listen(listener, 1), 0);
	getsockname(listener, (struct sockaddr *) &address, &size);

	g_autofree char *text = g_strdup_printf("127.0.0.1:%u", ntohs(address.sin_port));
	VmqStream       *other = vmq_stream_connect(text, &events, &stream, NULL);

	for (unsigned i = 0; i < 128; i++) {
		vmq_stream_write(other, (VmqBytes){bytes, sizeof(bytes)});
		turn_once();
	}
	ck_assert_uint_gt(vmq_stream_get_sent(other), 0);
	ck_assert_uint_lt(vmq_stream_get_sent(other), 1024 * 1024);
	vmq_stream_free(other);
	close(listener);
	teardown();
}
END_TEST

static unsigned n_released;

static void
on_release(void *owner)
{
	n_released++;
	g_free(owner);
}

START_TEST(copied_and_referenced_bytes_arrive_in_order_through_a_small_socket)
{
	g_autoptr(GString) expected = g_string_new(NULL);
	g_autoptr(GString) received = g_string_new(NULL);
	g_autoptr(GRand) dice = g_rand_new_with_seed(9);
	unsigned n_refs = 0;

	setup(1);
	for (unsigned i = 0; i < 400; i++) {
		size_t size = (size_t) g_rand_int_range(dice, 0, 8000);
		char  *all = make_bytes(size);

		g_string_append_len(expected, all, (gssize) size);
		if (g_rand_boolean(dice)) {
			stream_write_ref(stream, (VmqBytes){(uint8_t *) all, size}, all, on_release);
			n_refs++;
		} else {
			vmq_stream_write(stream, (VmqBytes){(uint8_t *) all, size});
			g_free(all);
		}
		if (i % 7 == 0)
			turn_once();
		if (i % 50 == 0)
			receive(received);
	}
	TURN_UNTIL((receive(received), received->len == expected->len) || (turn_once(), false));
	ck_assert_mem_eq(received->str, expected->str, expected->len);
	ck_assert_uint_eq(n_released, n_refs);
	ck_assert_uint_eq(vmq_stream_get_unsent(stream), 0);
	teardown();
}
END_TEST

START_TEST(references_are_released_when_the_connection_is_lost)
{
	setup(1);
	for (unsigned i = 0; i < 10; i++)
		stream_write_ref(stream, (VmqBytes){(const uint8_t *) "x", 1}, g_malloc(1), on_release);
	vmq_stream_free(g_steal_pointer(&stream));
	ck_assert_uint_eq(n_released, 10);
	teardown();
}
END_TEST

START_TEST(many_bytes_are_sent_before_the_end_of_the_turn)
{
	g_autoptr(GString) received = g_string_new(NULL);
	g_autofree char *all = make_bytes(65536);

	setup(1);
	vmq_stream_write(stream, (VmqBytes){(uint8_t *) all, 65536});
	receive(received);
	ck_assert_uint_eq(received->len, 0);
	write_text("x");
	receive(received);
	ck_assert_uint_gt(received->len, 0);
	ck_assert_mem_eq(received->str, all, received->len);
	teardown();
}
END_TEST

START_TEST(bytes_that_were_not_consumed_are_offered_again)
{
	setup(1);
	takes = 0;
	send_text("abc");
	turn_once();
	send_text("def");
	takes = 4;
	TURN_UNTIL(got->len > 0);
	ck_assert_str_eq(got->str, "abcd");
	takes = SIZE_MAX;
	send_text("g");
	TURN_UNTIL(got->len == 7);
	ck_assert_str_eq(got->str, "abcdefg");
	teardown();
}
END_TEST

START_TEST(nothing_is_read_while_reading_is_off)
{
	setup(1);
	vmq_stream_set_reading(stream, false);
	send_text("abc");
	turn_once();
	turn_once();
	ck_assert_uint_eq(got->len, 0);
	vmq_stream_set_reading(stream, true);
	TURN_UNTIL(got->len == 3);
	teardown();
}
END_TEST

START_TEST(kept_bytes_are_offered_when_reading_resumes)
{
	setup(1);
	takes = 1;
	send_text("abc");
	TURN_UNTIL(got->len == 1);
	vmq_stream_set_reading(stream, false);
	takes = SIZE_MAX;
	turn_once();
	ck_assert_str_eq(got->str, "a");
	vmq_stream_set_reading(stream, true);
	ck_assert_str_eq(got->str, "a"); /* not from within the call */
	TURN_UNTIL(got->len == 3);
	teardown();
}
END_TEST

START_TEST(on_closed_comes_once_when_the_other_side_closes)
{
	setup(1);
	send_text("bye");
	close(far);
	far = -1;
	TURN_UNTIL(n_closed == 1);
	ck_assert_str_eq(got->str, "bye");
	write_text("into the void");
	stream_write_ref(stream, (VmqBytes){(const uint8_t *) "x", 1}, g_malloc(1), on_release);
	ck_assert_uint_eq(n_released, 1);
	turn_once();
	ck_assert_uint_eq(n_closed, 1);
	teardown();
}
END_TEST

START_TEST(a_stream_may_be_freed_in_any_of_its_callbacks)
{
	setup(1);
	frees = true;
	send_text("abc");
	TURN_UNTIL(stream == NULL);
	teardown();

	setup(1);
	write_text("x");
	TURN_UNTIL(stream == NULL);
	ck_assert_uint_eq(n_drained, 1);
	teardown();

	setup(1);
	close(far);
	far = -1;
	TURN_UNTIL(stream == NULL);
	ck_assert_uint_eq(n_closed, 1);
	teardown();
}
END_TEST

START_TEST(a_finishing_stream_sends_all_and_waits_for_the_other_side)
{
	g_autoptr(GString) received = g_string_new(NULL);
	char byte;

	setup(1);
	finishes = true;
	takes = 1; /* the stream keeps the rest, and drops it when it finishes */
	send_text("abc");
	TURN_UNTIL(stream == NULL);
	send_text("more");
	turn_once();
	turn_once();
	ck_assert_int_eq(read(far, &byte, 1), 0); /* the end of the stream, and no reset */
	ck_assert_str_eq(got->str, "a");
	close(far);
	far = -1;
	turn_once();
	ck_assert_uint_eq(n_closed, 0);
	teardown();

	finishes = false;
	setup(1);
	g_autofree char *all = make_bytes(300000);

	vmq_stream_write(stream, (VmqBytes){(uint8_t *) all, 300000});
	stream_finish(g_steal_pointer(&stream));
	TURN_UNTIL((receive(received), received->len == 300000) || (turn_once(), false));
	ck_assert_mem_eq(received->str, all, 300000);
	teardown();
}
END_TEST

/* The only test that waits for a time: STREAM_LINGER_MS. */
START_TEST(a_finishing_stream_waits_for_a_limited_time)
{
	struct pollfd fd = {.events = POLLOUT};

	setup(1);
	stream_finish(g_steal_pointer(&stream));
	fd.fd = far;
	TURN_UNTIL(poll(&fd, 1, 0) == 1 && fd.revents & POLLHUP);
	teardown();
}
END_TEST

static bool
is_closed(int fd)
{
	struct pollfd ready = {.fd = fd, .events = POLLOUT};

	return poll(&ready, 1, 0) == 1 && ready.revents & POLLHUP;
}

START_TEST(the_oldest_finishing_streams_can_be_closed)
{
	int ends[3];

	for (unsigned i = 0; i < G_N_ELEMENTS(ends); i++) {
		if (i == 0)
			setup(1);
		else
			add_stream();
		ends[i] = far;
		stream_finish(g_steal_pointer(&stream));
	}
	ck_assert_uint_eq(streams_cut(3), 0);
	ck_assert_uint_eq(streams_cut(1), 2);
	ck_assert(is_closed(ends[0]) && is_closed(ends[1]) && !is_closed(ends[2]));
	close(ends[0]);
	close(ends[1]);
	teardown();
}
END_TEST

START_TEST(the_end_of_the_stream_is_noticed_while_reading_is_off)
{
	setup(1);
	vmq_stream_set_reading(stream, false);
	shutdown(far, SHUT_WR);
	TURN_UNTIL(n_closed == 1);
	teardown();

	/* The bytes that came before the end are still offered. */
	setup(1);
	vmq_stream_set_reading(stream, false);
	send_text("last words");
	shutdown(far, SHUT_WR);
	turn_once();
	turn_once();
	ck_assert_uint_eq(n_closed, 0);
	vmq_stream_set_reading(stream, true);
	TURN_UNTIL(n_closed == 1);
	ck_assert_str_eq(got->str, "last words");
	teardown();
}
END_TEST

static unsigned arrived_on;

static void
arrive_there(void *data)
{
	stream_arrive(data);
}

static void
free_there(void *data)
{
	arrived_on = vmq_worker_here();
	vmq_stream_free(data);
}

START_TEST(unsent_and_unread_bytes_move_with_the_stream)
{
	g_autoptr(GString) received = g_string_new(NULL);

	setup(2);
	takes = 0;
	send_text("abc");
	turn_once();
	write_text("hello");
	stream_leave(stream);
	takes = SIZE_MAX;
	turn_on(1, arrive_there, stream);
	TURN_UNTIL((receive(received), received->len == 5) || (turn_once(), false));
	ck_assert_str_eq(received->str, "hello");
	turn_on(1, free_there, stream);
	stream = NULL;
	ck_assert_uint_eq(arrived_on, 1);
	ck_assert_str_eq(got->str, "abc");
	teardown();
}
END_TEST

static void
leave_in_this_turn(TurnTask *task)
{
	(void) task;
	ck_assert_uint_eq(n_closed, 0); /* the connection is lost, and on_closed() has not come */
	stream_leave(stream);
	stream_arrive(stream);
}

START_TEST(a_connection_lost_during_the_move_is_reported_on_the_new_worker)
{
	TurnTask move = {.run = leave_in_this_turn};

	setup(1);
	/* Both happen at the end of the same turn: first the move, then the loss. */
	worker_at_turn_end(worker_here(), TURN_POST, &move);
	write_text("x");
	close(far);
	far = -1;
	signal(SIGPIPE, SIG_IGN);
	vmq_stream_flush(stream);
	TURN_UNTIL(n_closed == 1);
	teardown();
}
END_TEST

static void
on_turn_end(G_GNUC_UNUSED TurnTask *task)
{
	g_string_append_c(got, '|');
}

static size_t
on_costly_bytes(G_GNUC_UNUSED void *data, VmqBytes bytes)
{
	static TurnTask end = {.run = on_turn_end};

	g_usleep(WORKER_RATION_MS * 1000ul);
	g_string_append_len(got, (const char *) bytes.data, (gssize) bytes.size);
	worker_at_turn_end(worker_here(), TURN_FREE, &end);
	return bytes.size;
}

START_TEST(costly_streams_wait_for_later_turns_in_their_order_and_others_do_not)
{
	static const VmqStreamEvents costly = {.on_bytes = on_costly_bytes};
	VmqStream                   *streams[3];
	int                          ends[3];

	setup(1);
	for (unsigned i = 0; i < 3; i++) {
		streams[i] = stream;
		ends[i] = far;
		vmq_stream_set_events(stream, &costly, NULL);
		stream_set_rationed(stream, true);
		send_text((char[]){(char) ('1' + i), '\0'});
		add_stream();
	}
	send_text("x");
	for (unsigned i = 0; i < 3; i++)
		turn_once();
	ck_assert_str_eq(got->str, "1x|2|3|");
	for (unsigned i = 0; i < 3; i++) {
		vmq_stream_free(streams[i]);
		close(ends[i]);
	}
	teardown();
}
END_TEST

UNIT_MAIN("stream", written_bytes_are_sent_at_the_end_of_the_turn,
          on_drained_comes_after_writing_in_place_only_if_wanted, a_flush_sends_at_once,
          most_of_what_is_not_read_waits_in_the_stream,
          copied_and_referenced_bytes_arrive_in_order_through_a_small_socket,
          references_are_released_when_the_connection_is_lost,
          many_bytes_are_sent_before_the_end_of_the_turn,
          bytes_that_were_not_consumed_are_offered_again, nothing_is_read_while_reading_is_off,
          kept_bytes_are_offered_when_reading_resumes,
          on_closed_comes_once_when_the_other_side_closes,
          a_stream_may_be_freed_in_any_of_its_callbacks,
          a_finishing_stream_sends_all_and_waits_for_the_other_side,
          a_finishing_stream_waits_for_a_limited_time, the_oldest_finishing_streams_can_be_closed,
          the_end_of_the_stream_is_noticed_while_reading_is_off,
          unsent_and_unread_bytes_move_with_the_stream,
          a_connection_lost_during_the_move_is_reported_on_the_new_worker,
          costly_streams_wait_for_later_turns_in_their_order_and_others_do_not)
