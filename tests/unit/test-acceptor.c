/* SPDX-License-Identifier: Apache-2.0 */
#include "net/stream/acceptor.h"
#include "net/stream/stream.h"
#include "turn.h"
#include "unit.h"

#include <unistd.h>

/* A stream that connects, and the accepted one, which sends back what it gets. */
static VmqStream *accepted, *client;
static GString   *echo;
static bool       connected;
static unsigned   n_accepted, n_closed;

static size_t
on_bytes(void *data, VmqBytes bytes)
{
	if (data != NULL)
		g_string_append_len(echo, (const char *) bytes.data, (gssize) bytes.size);
	else
		vmq_stream_write(accepted, bytes);
	return bytes.size;
}

static void
on_connected(void *data)
{
	(void) data;
	connected = true;
}

static void
on_closed(void *data, const char *why)
{
	(void) data;
	(void) why;
	n_closed++;
}

static const VmqStreamEvents events = {
	.on_bytes = on_bytes, .on_connected = on_connected, .on_closed = on_closed};

static void
on_stream(VmqStream *stream, void *data)
{
	ck_assert_ptr_eq(data, &n_accepted);
	n_accepted++;
	vmq_stream_free(accepted);
	accepted = stream;
	vmq_stream_set_events(stream, &events, NULL);
}

static void
teardown(VmqAcceptor *acceptor)
{
	vmq_stream_free(client);
	vmq_stream_free(accepted);
	vmq_acceptor_free(acceptor);
	turn_once();
	workers_stop();
	g_string_free(echo, TRUE);
}

START_TEST(a_stream_connects_and_bytes_go_both_ways)
{
	workers_start(1);
	echo = g_string_new(NULL);
	VmqAcceptor *acceptor = vmq_acceptor_new("127.0.0.1:0", on_stream, &n_accepted, NULL);

	ck_assert_ptr_nonnull(acceptor);
	ck_assert(!g_str_has_suffix(vmq_acceptor_get_address(acceptor), ":0"));
	client = vmq_stream_connect(vmq_acceptor_get_address(acceptor), &events, &client, NULL);
	ck_assert_ptr_nonnull(client);
	vmq_stream_write(client,
	                 (VmqBytes){(const uint8_t *) "early", 5}); /* before it is connected */
	TURN_UNTIL(echo->len == 5);
	ck_assert(connected);
	ck_assert_uint_eq(n_accepted, 1);
	ck_assert_str_eq(echo->str, "early");
	ck_assert_str_eq(vmq_stream_get_address(client), vmq_acceptor_get_address(acceptor));
	ck_assert(g_str_has_prefix(vmq_stream_get_address(accepted), "127.0.0.1:"));
	teardown(acceptor);
}
END_TEST

START_TEST(many_connections_at_once_are_all_accepted)
{
	VmqStream *clients[200];

	workers_start(1);
	echo = g_string_new(NULL);
	VmqAcceptor *acceptor = vmq_acceptor_new("127.0.0.1:0", on_stream, &n_accepted, NULL);

	for (unsigned i = 0; i < G_N_ELEMENTS(clients); i++)
		clients[i] =
			vmq_stream_connect(vmq_acceptor_get_address(acceptor), &events, NULL, NULL);
	TURN_UNTIL(n_accepted == G_N_ELEMENTS(clients));
	for (unsigned i = 0; i < G_N_ELEMENTS(clients); i++)
		vmq_stream_free(clients[i]);
	teardown(acceptor);
}
END_TEST

START_TEST(a_connection_to_a_closed_port_fails)
{
	workers_start(1);
	echo = g_string_new(NULL);
	VmqAcceptor     *acceptor = vmq_acceptor_new("127.0.0.1:0", on_stream, &n_accepted, NULL);
	g_autofree char *address = g_strdup(vmq_acceptor_get_address(acceptor));

	vmq_acceptor_free(acceptor);
	client = vmq_stream_connect(address, &events, &client, NULL);
	if (client != NULL)
		TURN_UNTIL(n_closed == 1);
	ck_assert(!connected);
	teardown(NULL);
}
END_TEST

START_TEST(errors_quote_the_address_and_the_reason)
{
	g_autoptr(GError) error = NULL;
	g_autoptr(GError) other = NULL;

	workers_start(1);
	echo = g_string_new(NULL);
	VmqAcceptor *acceptor = vmq_acceptor_new("127.0.0.1:0", on_stream, &n_accepted, NULL);
	const char  *address = vmq_acceptor_get_address(acceptor);

	ck_assert_ptr_null(vmq_acceptor_new(address, on_stream, NULL, &error));
	ck_assert_ptr_nonnull(strstr(error->message, address));
	ck_assert_ptr_nonnull(strstr(error->message, "in use"));
	ck_assert_ptr_null(vmq_stream_connect("nonsense", &events, NULL, &other));
	ck_assert_ptr_nonnull(other);
	teardown(acceptor);
}
END_TEST

static _Atomic unsigned n_taken;

static void
on_stream_anywhere(VmqStream *stream, void *data)
{
	(void) data;
	n_taken++;
	vmq_stream_free(stream);
}

static VmqAcceptor *acceptors[2];
static int          listening;

static void
open_acceptor(void *unused)
{
	(void) unused;
	acceptors[vmq_worker_here()] = acceptor_new(listening, on_stream_anywhere, NULL);
}

static void
close_acceptor(void *unused)
{
	(void) unused;
	vmq_acceptor_free(acceptors[vmq_worker_here()]);
}

START_TEST(each_connection_is_accepted_by_one_of_several_workers)
{
	VmqStream *clients[100];

	workers_start(2);
	echo = g_string_new(NULL);
	listening = acceptor_bind("127.0.0.1:0", false, false, NULL);
	ck_assert_int_ge(listening, 0);
	turn_on(0, open_acceptor, NULL);
	turn_on(1, open_acceptor, NULL);
	for (unsigned i = 0; i < G_N_ELEMENTS(clients); i++)
		clients[i] = vmq_stream_connect(vmq_acceptor_get_address(acceptors[0]), &events,
		                                NULL, NULL);
	TURN_UNTIL(n_taken == G_N_ELEMENTS(clients) || (turn_once(), false));
	for (unsigned i = 0; i < G_N_ELEMENTS(clients); i++)
		vmq_stream_free(clients[i]);
	turn_on(0, close_acceptor, NULL);
	turn_on(1, close_acceptor, NULL);
	close(listening);
	teardown(NULL);
}
END_TEST

UNIT_MAIN("acceptor", a_stream_connects_and_bytes_go_both_ways,
          many_connections_at_once_are_all_accepted, a_connection_to_a_closed_port_fails,
          errors_quote_the_address_and_the_reason,
          each_connection_is_accepted_by_one_of_several_workers)
