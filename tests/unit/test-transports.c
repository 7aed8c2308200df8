/* SPDX-License-Identifier: Apache-2.0 */
#include <vibemq/http.h>
#include "net/transport/proxy.h"
#include "net/stream/stream.h"
#include "net/tls/tls_priv.h"
#include "net/transport/websocket.h"
#include "turn.h"
#include "unit.h"

#include <errno.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* The broker's end is a stream, the client's a plain socket. */
static VmqStream  *stream;
static int         client;
static GString    *received; /* by the stream's owner */
static unsigned    n_connected;
static const char *why_closed; /* NULL: it is open */

static size_t
on_bytes(void *data, VmqBytes bytes)
{
	(void) data;
	ck_assert_uint_eq(n_connected, 1);
	g_string_append_len(received, (const char *) bytes.data, (gssize) bytes.size);
	return bytes.size;
}

static void
on_connected(void *data)
{
	(void) data;
	n_connected++;
}

static void
on_closed(void *data, const char *why)
{
	(void) data;
	why_closed = why;
}

static const VmqStreamEvents events = {
	.on_bytes = on_bytes, .on_connected = on_connected, .on_closed = on_closed};

static void
setup(void)
{
	Address address;
	int     ends[2];

	workers_start(1);
	ck_assert(address_parse("127.0.0.1:9", &address, NULL));
	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
	client = ends[1];
	received = g_string_new(NULL);
	n_connected = 0;
	why_closed = NULL;
	stream = stream_new(ends[0], &address);
	vmq_stream_set_events(stream, &events, NULL);
	stream_arrive(stream);
}

static void
teardown(void)
{
	vmq_stream_free(stream);
	streams_cut(0);
	turn_once();
	workers_stop();
	close(client);
	g_string_free(received, TRUE);
}

/* One byte at a time, so that everything is cut everywhere. */
static void
send_slowly(const void *data, size_t size)
{
	for (size_t i = 0; i < size && why_closed == NULL; i++) {
		ck_assert_int_eq(write(client, (const char *) data + i, 1), 1);
		turn_once();
	}
}

/* All that the client has been sent so far. */
static GString *
hear(void)
{
	GString *heard = g_string_new(NULL);
	char     some[4096];

	turn_once();
	turn_once();
	for (ssize_t n; (n = read(client, some, sizeof(some))) > 0;)
		g_string_append_len(heard, some, n);
	return heard;
}

/* ---- PROXY protocol ---- */

static void
expect_proxied(const void *header, size_t size, const char *address)
{
	setup();
	stream_wrap(stream, proxy_accept, NULL);
	send_slowly(header, size);
	ck_assert_uint_eq(n_connected, 1);
	send_slowly("abc", 3);
	ck_assert_str_eq(received->str, "abc");
	ck_assert_str_eq(vmq_stream_get_address(stream), address);
	teardown();

	/* The same in one write, with the first bytes of the client. */
	g_autoptr(GString) all = g_string_new_len(header, (gssize) size);

	setup();
	stream_wrap(stream, proxy_accept, NULL);
	g_string_append(all, "abc");
	ck_assert_int_eq(write(client, all->str, all->len), (ssize_t) all->len);
	TURN_UNTIL(received->len == 3);
	ck_assert_str_eq(vmq_stream_get_address(stream), address);
	teardown();
}

static const char v2_tcp4[] = "\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c"
			      "\xc0\0\2\1\xc6\x33\x64\7\xc0\0\7\x5b";
static const char v2_tcp6[] =
	"\r\n\r\n\0\r\nQUIT\n\x21\x21\0\x27\x20\1\x0d\xb8\0\0\0\0\0\0\0\0\0\0\0\1"
	"\x20\1\x0d\xb8\0\0\0\0\0\0\0\0\0\0\0\2\x12\x34\7\x5b\4\0\0";
static const char v2_local[] = "\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";

START_TEST(a_proxy_tells_the_address_of_the_client)
{
	static const char tcp4[] = "PROXY TCP4 192.0.2.1 198.51.100.7 49152 1883\r\n";
	static const char tcp6[] = "PROXY TCP6 2001:db8::1 2001:db8::2 4660 1883\r\n";
	static const char unknown[] = "PROXY UNKNOWN\r\n";

	expect_proxied(tcp4, sizeof(tcp4) - 1, "192.0.2.1:49152");
	expect_proxied(tcp6, sizeof(tcp6) - 1, "[2001:db8::1]:4660");
	expect_proxied(unknown, sizeof(unknown) - 1, "127.0.0.1:9");
	expect_proxied(v2_tcp4, sizeof(v2_tcp4) - 1, "192.0.2.1:49152");
	expect_proxied(v2_tcp6, sizeof(v2_tcp6) - 1, "[2001:db8::1]:4660");
	expect_proxied(v2_local, sizeof(v2_local) - 1, "127.0.0.1:9");
}
END_TEST

START_TEST(what_is_no_header_of_a_proxy_ends_the_connection)
{
	static const char *const wrong[] = {
		"\x10\x0c\0\4MQTT",
		"PROXY TCP4 192.0.2.1 198.51.100.7 49152\r\n",
		"PROXY TCP4 192.0.2.300 198.51.100.7 49152 1883\r\n",
		"PROXY TCP5 192.0.2.1 198.51.100.7 49152 1883\r\n",
		"PROXY TCP4 192.0.2.1 198.51.100.7 99999 1883\r\n",
		"PROXY TCP4 "
		"0000000000000000000000000000000000000000000000000000000000000000000000000000000"
		"0000000000000000000000000000000000000",
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(wrong); i++) {
		setup();
		stream_wrap(stream, proxy_accept, NULL);
		send_slowly(wrong[i], MAX(strlen(wrong[i]), 8));
		ck_assert_msg(why_closed != NULL, "%s", wrong[i]);
		ck_assert_ptr_nonnull(strstr(why_closed, "PROXY"));
		teardown();
	}
}
END_TEST

/* ---- WebSocket ---- */

#define REQUEST(path_, fields_)                                                              \
	"GET " path_ " HTTP/1.1\r\nHost: localhost\r\nUpgrade: WebSocket\r\n"                \
	"Connection: keep-alive, Upgrade\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n" \
	"Sec-WebSocket-Version: 13\r\n" fields_ "\r\n"

static void
wrap(const char *const *origins)
{
	WebsocketSettings *settings = websocket_settings_new("/mqtt", origins, false, NULL);

	stream_wrap(stream, websocket_accept, settings);
	websocket_settings_unref(settings);
}

static void
open_websocket(void)
{
	static const char request[] = REQUEST("/mqtt?x=1", "Sec-WebSocket-Protocol: x, mqtt\r\n");

	setup();
	wrap(NULL);
	send_slowly(request, sizeof(request) - 1);

	g_autoptr(GString) response = hear();

	ck_assert_str_eq(
		response->str,
		"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
		"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n"
		"Sec-WebSocket-Protocol: mqtt\r\n\r\n");
	ck_assert_uint_eq(n_connected, 1);
}

/* `first`: the first byte of the frame. */
static GString *
frame(unsigned first, const char *payload, size_t size)
{
	static const uint8_t mask[4] = {1, 2, 3, 0xff};
	GString             *bytes = g_string_new(NULL);

	g_string_append_c(bytes, (char) first);
	if (size < 126) {
		g_string_append_c(bytes, (char) (0x80 | size));
	} else if (size <= UINT16_MAX) {
		g_string_append_c(bytes, (char) (0x80 | 126));
		for (int i = 1; i >= 0; i--)
			g_string_append_c(bytes, (char) (size >> 8 * i));
	} else {
		g_string_append_c(bytes, (char) (0x80 | 127));
		for (int i = 7; i >= 0; i--)
			g_string_append_c(bytes, (char) (size >> 8 * i));
	}
	g_string_append_len(bytes, (const char *) mask, 4);
	for (size_t i = 0; i < size; i++)
		g_string_append_c(bytes, (char) (payload[i] ^ mask[i % 4]));
	return bytes;
}

static void
send_frame(unsigned first, const char *payload, size_t size)
{
	g_autoptr(GString) bytes = frame(first, payload, size);

	send_slowly(bytes->str, bytes->len);
}

START_TEST(bytes_travel_in_frames_of_any_size)
{
	static char large[70000];

	memset(large, 'x', sizeof(large));
	open_websocket();
	send_frame(0x02, "a", 1); /* a message in three frames, with a ping between them */
	send_frame(0x00, "", 0);
	send_frame(0x89, "ping", 4);
	send_frame(0x80, "bc", 2);
	send_frame(0x82, large, 200);
	ck_assert_uint_eq(received->len, 203);
	ck_assert_int_eq(strncmp(received->str, "abcxxx", 6), 0);

	g_autoptr(GString) pong = hear();

	ck_assert_uint_eq(pong->len, 6);
	ck_assert_mem_eq(pong->str, "\x8a\4ping", 6);

	g_autoptr(GString) bytes = frame(0x82, large, sizeof(large));

	g_string_truncate(received, 0);
	for (size_t sent = 0; sent < bytes->len;) {
		ssize_t n = write(client, bytes->str + sent, bytes->len - sent);

		sent += n > 0 ? (size_t) n : 0;
		turn_once();
	}
	TURN_UNTIL(received->len == sizeof(large));
	ck_assert_mem_eq(received->str, large, sizeof(large));

	/* And back, more than the socket takes at once. */
	g_autoptr(GString) heard = g_string_new(NULL);

	memcpy(large, (uint8_t[]){0x30, 0xec, 0xa2, 0x04}, 4); /* a PUBLISH of this size */
	for (unsigned i = 0; i < 10; i++)
		vmq_stream_write(stream, (VmqBytes){(const uint8_t *) large, sizeof(large)});
	for (TurnWait wait = {0}; heard->len < 10 * sizeof(large); TURN_COUNT(&wait)) {
		g_autoptr(GString) some = hear();

		g_string_append_len(heard, some->str, (gssize) some->len);
	}
	ck_assert_mem_eq(heard->str, "\x82\x7f\0\0\0\0", 6);
	ck_assert_mem_eq(heard->str + 10, large, sizeof(large));
	teardown();
}
END_TEST

/* The client is told why with a Close. */
static void
expect_close(unsigned first, const char *payload, size_t size, bool is_masked, unsigned code)
{
	open_websocket();
	g_autoptr(GString) bytes = frame(first, payload, size);

	if (!is_masked)
		bytes->str[1] &= 0x7f;
	send_slowly(bytes->str, bytes->len);
	TURN_UNTIL(why_closed != NULL);

	g_autoptr(GString) heard = hear();

	ck_assert_uint_eq(heard->len, 4);
	ck_assert_mem_eq(heard->str, "\x88\2", 2);
	ck_assert_uint_eq((unsigned) (uint8_t) heard->str[2] << 8 | (uint8_t) heard->str[3], code);
	teardown();
}

START_TEST(frames_that_no_client_may_send_end_the_connection)
{
	static char large[126];

	expect_close(0x82, "a", 1, false, 1002);
	expect_close(0xc2, "a", 1, true, 1002); /* a reserved bit */
	expect_close(0x80, "a", 1, true, 1002); /* goes on with a message that has not begun */
	expect_close(0x83, "a", 1, true, 1002); /* an unknown kind */
	expect_close(0x09, "a", 1, true, 1002); /* a ping in parts */
	expect_close(0x89, large, sizeof(large), true, 1002);
	expect_close(0x81, "a", 1, true, 1003); /* text */
	expect_close(0x88, "\3\xe8", 2, true, 1000);
}
END_TEST

static void
expect_refused(const char *request, const char *status)
{
	static const char *const origins[] = {"https://app.example.org", NULL};

	setup();
	wrap(origins);
	send_slowly(request, strlen(request));

	/* Closing the connection now would reset it, because the client is still sending. */
	send_slowly("more", 4);
	ck_assert_ptr_null(why_closed);

	g_autoptr(GString) heard = hear();

	ck_assert_int_eq(read(client, &(char){0}, 1), 0);
	ck_assert_int_eq(shutdown(client, SHUT_WR), 0);
	TURN_UNTIL(why_closed != NULL);
	ck_assert_uint_eq(n_connected, 0);

	ck_assert_msg(g_str_has_prefix(heard->str, status), "%s: %s", request, heard->str);
	teardown();
}

START_TEST(requests_that_are_no_websocket_for_mqtt_are_refused)
{
	expect_refused("GET /mqtt HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 426 ");
	expect_refused("POST /mqtt HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 405 ");
	expect_refused("\x10\x0c", "HTTP/1.1 400 ");
	expect_refused("GET /mqtt HTTP/1.1\r\nHost\r\n\r\n", "HTTP/1.1 400 ");
	expect_refused(REQUEST("/other", ""), "HTTP/1.1 404 ");
	expect_refused(REQUEST("/mqtt", "Sec-WebSocket-Protocol: chat\r\n"), "HTTP/1.1 400 ");
	expect_refused(REQUEST("/mqtt", "Origin: https://evil.example\r\n"), "HTTP/1.1 403 ");
}
END_TEST

/* ---- TLS ---- */

static char *cert_path, *key_path;

static void
make_certificate(void)
{
	EVP_PKEY  *key = EVP_EC_gen("P-256");
	X509      *cert = X509_new();
	X509_NAME *name = X509_get_subject_name(cert);
	FILE      *file;

	cert_path = g_build_filename(g_get_tmp_dir(), "vibemq-test-cert-XXXXXX", NULL);
	key_path = g_build_filename(g_get_tmp_dir(), "vibemq-test-key-XXXXXX", NULL);
	close(g_mkstemp(cert_path));
	close(g_mkstemp(key_path));
	ASN1_INTEGER_set(X509_get_serialNumber(cert), 1);
	X509_gmtime_adj(X509_getm_notBefore(cert), 0);
	X509_gmtime_adj(X509_getm_notAfter(cert), 3600);
	X509_set_pubkey(cert, key);
	X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_UTF8, (const uint8_t *) "localhost", -1, -1,
	                           0);
	X509_set_issuer_name(cert, name);
	X509_sign(cert, key, EVP_sha256());
	file = fopen(cert_path, "w");
	PEM_write_X509(file, cert);
	fclose(file);
	file = fopen(key_path, "w");
	PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL);
	fclose(file);
	X509_free(cert);
	EVP_PKEY_free(key);
}

static void
remove_certificate(void)
{
	unlink(cert_path);
	unlink(key_path);
	g_free(cert_path);
	g_free(key_path);
}

static VmqTls *
make_context(void)
{
	TlsCertificate certificate = {cert_path, key_path};
	GError        *error = NULL;
	VmqTls        *context = tls_context_new(
		       &(TlsSettings){.certificates = &certificate, .n_certificates = 1}, &error);

	ck_assert_msg(context != NULL, "%s", error != NULL ? error->message : "");
	ck_assert_int_gt(tls_context_get_times(context).certificate_s, 3500);
	ck_assert_int_le(tls_context_get_times(context).certificate_s, 3600);
	return context;
}

static void
wrap_tls(void)
{
	VmqTls *context = make_context();

	stream_wrap(stream, tls_accept, context);
	vmq_tls_free(context);
}

static SSL *
connect_tls(SSL_CTX *context)
{
	SSL *ssl = SSL_new(context);
	int  status;

	SSL_set_fd(ssl, client);
	for (TurnWait wait = {0}; (status = SSL_connect(ssl)) != 1; TURN_COUNT(&wait)) {
		ck_assert_int_eq(SSL_get_error(ssl, status), SSL_ERROR_WANT_READ);
		turn_once();
	}
	TURN_UNTIL(n_connected == 1);
	return ssl;
}

START_TEST(what_is_encrypted_arrives_whole_in_both_directions)
{
	static char large[300000];
	SSL_CTX    *context = SSL_CTX_new(TLS_client_method());

	for (size_t i = 0; i < sizeof(large); i++)
		large[i] = (char) (i * 7 + i / 256);
	make_certificate();
	for (int version = TLS1_2_VERSION; version <= TLS1_3_VERSION; version++) {
		SSL_CTX_set_max_proto_version(context, version);
		SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE |
		                                  SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
		setup();
		wrap_tls();

		SSL   *ssl = connect_tls(context);
		size_t sent = 0, heard = 0, n;

		ck_assert_int_eq(SSL_version(ssl), version);
		for (TurnWait wait = {0}; sent < sizeof(large); TURN_COUNT(&wait)) {
			if (SSL_write_ex(ssl, large + sent, sizeof(large) - sent, &n) == 1)
				sent += n;
			turn_once();
		}
		TURN_UNTIL(received->len == sizeof(large));
		ck_assert_mem_eq(received->str, large, sizeof(large));

		char *back = g_malloc(sizeof(large));

		vmq_stream_write(stream, (VmqBytes){(const uint8_t *) large, sizeof(large)});
		for (TurnWait wait = {0}; heard < sizeof(large); TURN_COUNT(&wait)) {
			turn_once();
			if (SSL_read_ex(ssl, back + heard, sizeof(large) - heard, &n) == 1)
				heard += n;
		}
		ck_assert_mem_eq(back, large, sizeof(large));
		ck_assert_uint_eq(vmq_stream_get_unsent(stream), 0);
		g_free(back);

		/* The end is told, not only the socket closed. */
		stream_finish(g_steal_pointer(&stream));
		turn_once();
		ck_assert_int_eq(SSL_read_ex(ssl, &n, 1, &n), 0);
		ck_assert_int_eq(SSL_get_error(ssl, 0), SSL_ERROR_ZERO_RETURN);
		SSL_free(ssl);
		teardown();
	}
	SSL_CTX_free(context);
	remove_certificate();
}
END_TEST

START_TEST(what_was_decrypted_waits_until_it_is_read)
{
	SSL_CTX *context = SSL_CTX_new(TLS_client_method());
	char     some[5000];
	size_t   n;

	memset(some, 'x', sizeof(some));
	make_certificate();
	setup();
	wrap_tls();
	stream_set_max_read(stream, 100); /* less than a record */

	SSL *ssl = connect_tls(context);

	ck_assert_int_eq(SSL_write_ex(ssl, some, sizeof(some), &n), 1);
	TURN_UNTIL(received->len == sizeof(some));
	vmq_stream_set_reading(stream, false);
	ck_assert_int_eq(SSL_write_ex(ssl, some, sizeof(some), &n), 1);
	turn_once();
	turn_once();
	ck_assert_uint_eq(received->len, sizeof(some));
	vmq_stream_set_reading(stream, true);
	TURN_UNTIL(received->len == 2 * sizeof(some));
	SSL_free(ssl);
	SSL_CTX_free(context);
	teardown();
	remove_certificate();
}
END_TEST

/* Each update asks for one in return, so it costs the broker an answer. */
START_TEST(updates_of_keys_are_answered_only_as_long_as_the_answers_are_read)
{
	SSL_CTX *context = SSL_CTX_new(TLS_client_method());

	signal(SIGPIPE, SIG_IGN);
	make_certificate();
	setup();
	wrap_tls();

	SSL *ssl = connect_tls(context);

	for (TurnWait wait = {0}; why_closed == NULL; TURN_COUNT(&wait)) {
		if (SSL_key_update(ssl, SSL_KEY_UPDATE_REQUESTED) == 1)
			SSL_do_handshake(ssl);
		turn_once();
	}
	ck_assert_str_eq(why_closed, "it does not read what TLS answers");
	ck_assert_uint_eq(received->len, 0);
	SSL_free(ssl);
	SSL_CTX_free(context);
	teardown();
	remove_certificate();
}
END_TEST

#define FLOOD 200

static void
ignore_closed(void *data, const char *why)
{
	(void) data, (void) why;
}

/* The first bytes of a client that uses TLS. */
static GString *
first_flight(SSL_CTX *context)
{
	SSL  *ssl = SSL_new(context);
	BIO  *out = BIO_new(BIO_s_mem());
	char *bytes;

	SSL_set_bio(ssl, BIO_new(BIO_s_mem()), out);
	ck_assert_int_eq(SSL_connect(ssl), -1);

	long     size = BIO_get_mem_data(out, &bytes);
	GString *flight = g_string_new_len(bytes, size);

	SSL_free(ssl);
	return flight;
}

START_TEST(each_turn_serves_connected_clients_and_only_some_of_many_handshakes)
{
	static const VmqStreamEvents ignored = {.on_closed = ignore_closed};
	SSL_CTX                     *context = SSL_CTX_new(TLS_client_method());
	g_autoptr(GString) flight = first_flight(context);
	VmqStream    *streams[FLOOD];
	struct pollfd ends[FLOOD];
	unsigned      n_answered = 0, n_rounds = 0;
	Address       address;

	make_certificate();
	setup();
	n_connected = 1; /* `client` is the connected one */
	address_parse("127.0.0.1:9", &address, NULL);
	VmqTls *tls = make_context();

	for (unsigned i = 0; i < FLOOD; i++) {
		int pair[2];

		ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
		streams[i] = stream_new(pair[0], &address);
		vmq_stream_set_events(streams[i], &ignored, NULL);
		stream_arrive(streams[i]);
		stream_wrap(streams[i], tls_accept, tls);
		ends[i] = (struct pollfd){.fd = pair[1], .events = POLLIN};
		ck_assert_int_eq(write(pair[1], flight->str, flight->len), (ssize_t) flight->len);
	}
	for (TurnWait wait = {0}; n_answered < FLOOD; TURN_COUNT(&wait)) {
		unsigned n_before = n_answered;

		ck_assert_int_eq(write(client, "x", 1), 1);
		turn_once();
		turn_once();
		ck_assert_uint_eq(received->len, ++n_rounds);
		n_answered = (unsigned) poll(ends, FLOOD, 0);
		/* A handshake takes much more than the fiftieth part of a millisecond. */
		ck_assert_uint_lt(n_answered - n_before, FLOOD / 2);
	}
	for (unsigned i = 0; i < FLOOD; i++) {
		vmq_stream_free(streams[i]);
		close(ends[i].fd);
	}
	vmq_tls_free(tls);
	SSL_CTX_free(context);
	teardown();
	remove_certificate();
}
END_TEST

START_TEST(plain_text_on_an_encrypted_port_ends_the_connection_and_says_why)
{
	static const char *const first[] = {"GET / HTTP/1.1\r\n\r\n",
	                                    "\x10\x0e\0\4MQTT\4\2\0\0\0\2ab"};

	make_certificate();
	for (unsigned i = 0; i < G_N_ELEMENTS(first); i++) {
		setup();
		wrap_tls();
		send_slowly(first[i], 18);
		TURN_UNTIL(why_closed != NULL);
		ck_assert_str_eq(why_closed, "it did not begin with TLS, which this port requires");
		teardown();
	}
	remove_certificate();
}
END_TEST

START_TEST(a_certificate_does_not_replace_a_key_that_both_ends_know)
{
	VmqTlsKey key = {"key", {1}};
	VmqTls   *keys = vmq_tls_new_with_keys(&key, 1);
	SSL_CTX  *context = SSL_CTX_new(TLS_server_method());
	SSL      *ssl = SSL_new(context);

	make_certificate();
	ck_assert_int_eq(SSL_use_certificate_file(ssl, cert_path, SSL_FILETYPE_PEM), 1);
	ck_assert_int_eq(SSL_use_PrivateKey_file(ssl, key_path, SSL_FILETYPE_PEM), 1);
	setup();
	vmq_stream_start_tls(stream, keys, VMQ_TLS_CONNECT);
	SSL_set_fd(ssl, client);
	for (turn_once(); why_closed == NULL; turn_once())
		SSL_accept(ssl);
	ck_assert_str_eq(why_closed, "self-signed certificate");
	ck_assert_uint_eq(n_connected, 0);
	SSL_free(ssl);
	SSL_CTX_free(context);
	vmq_tls_free(keys);
	teardown();
	remove_certificate();
}
END_TEST

/* A key that the client does not have, for a cipher with which the broker uses no keys. */
static int
name_key(SSL *ssl, const EVP_MD *digest, const uint8_t **name, size_t *size, SSL_SESSION **session)
{
	static const uint8_t aes_256_gcm_sha384[] = {0x13, 0x02}, key[48] = {1};

	(void) digest;
	*session = SSL_SESSION_new();
	SSL_SESSION_set1_master_key(*session, key, sizeof(key));
	SSL_SESSION_set_cipher(*session, SSL_CIPHER_find(ssl, aes_256_gcm_sha384));
	SSL_SESSION_set_protocol_version(*session, TLS1_3_VERSION);
	*name = (const uint8_t *) "admin";
	*size = strlen("admin");
	return 1;
}

START_TEST(the_name_of_a_key_means_nothing_if_the_key_is_not_used)
{
	SSL_CTX *context = SSL_CTX_new(TLS_client_method());
	VmqTls  *tls;

	make_certificate();
	tls = make_context();
	tls->identity = TLS_IDENTITY_CN;
	g_hash_table_insert(tls->keys, g_strdup("admin"), g_bytes_new("secret", 6));
	SSL_CTX_set_ciphersuites(context, "TLS_AES_256_GCM_SHA384");
	SSL_CTX_set_psk_use_session_callback(context, name_key);
	setup();
	stream_wrap(stream, tls_accept, tls);
	SSL_free(connect_tls(context));
	ck_assert_ptr_null(stream_get_user(stream));
	vmq_tls_free(tls);
	SSL_CTX_free(context);
	teardown();
	remove_certificate();
}
END_TEST

START_TEST(files_that_cannot_be_used_are_named)
{
	TlsCertificate missing = {"/none.pem", "/none.key"};
	GError        *error = NULL;

	ck_assert_ptr_null(tls_context_new(
		&(TlsSettings){.certificates = &missing, .n_certificates = 1}, &error));
	ck_assert_ptr_nonnull(strstr(error->message, "cert /none.pem: "));
	g_clear_error(&error);

	make_certificate();
	TlsCertificate other = {cert_path, key_path};
	char          *first_key = key_path;

	key_path = NULL;
	g_free(cert_path);
	make_certificate(); /* another key */
	other = (TlsCertificate){cert_path, first_key};
	ck_assert_ptr_null(tls_context_new(
		&(TlsSettings){.certificates = &other, .n_certificates = 1}, &error));
	ck_assert_msg(strstr(error->message, first_key) != NULL, "%s", error->message);
	g_clear_error(&error);
	unlink(first_key);
	g_free(first_key);
	remove_certificate();
}
END_TEST

START_TEST(all_three_stand_on_each_other)
{
	static const char request[] = REQUEST("/mqtt", "Sec-WebSocket-Protocol: mqtt\r\n");
	SSL_CTX          *context = SSL_CTX_new(TLS_client_method());
	SSL              *ssl;
	size_t            n;
	char              some[1000];

	make_certificate();
	setup();
	stream_wrap(stream, proxy_accept, NULL);
	wrap_tls();
	wrap(NULL);
	ck_assert_int_eq(write(client, v2_tcp4, sizeof(v2_tcp4) - 1), sizeof(v2_tcp4) - 1);
	ssl = SSL_new(context);
	SSL_set_fd(ssl, client);
	for (TurnWait wait = {0}; SSL_connect(ssl) != 1; TURN_COUNT(&wait))
		turn_once();
	ck_assert_int_eq(SSL_write_ex(ssl, request, sizeof(request) - 1, &n), 1);

	g_autoptr(GString) data = frame(0x82, "abc", 3);

	ck_assert_int_eq(SSL_write_ex(ssl, data->str, data->len, &n), 1);
	TURN_UNTIL(received->len == 3);
	ck_assert_str_eq(vmq_stream_get_address(stream), "192.0.2.1:49152");
	vmq_stream_write(stream, (VmqBytes){(const uint8_t *) "\x30\1z", 3});
	turn_once();
	ck_assert_int_eq(SSL_read_ex(ssl, some, sizeof(some), &n), 1);
	ck_assert_int_eq(strncmp(some, "HTTP/1.1 101 ", 13), 0);
	ck_assert_int_eq(SSL_read_ex(ssl, some, sizeof(some), &n), 1);
	ck_assert_uint_eq(n, 5);
	ck_assert_mem_eq(some, "\x82\3\x30\1z", 5);
	SSL_free(ssl);
	SSL_CTX_free(context);
	teardown();
	remove_certificate();
}
END_TEST

UNIT_MAIN("transports", a_proxy_tells_the_address_of_the_client,
          what_is_no_header_of_a_proxy_ends_the_connection, bytes_travel_in_frames_of_any_size,
          frames_that_no_client_may_send_end_the_connection,
          requests_that_are_no_websocket_for_mqtt_are_refused,
          what_is_encrypted_arrives_whole_in_both_directions,
          what_was_decrypted_waits_until_it_is_read,
          updates_of_keys_are_answered_only_as_long_as_the_answers_are_read,
          each_turn_serves_connected_clients_and_only_some_of_many_handshakes,
          plain_text_on_an_encrypted_port_ends_the_connection_and_says_why,
          a_certificate_does_not_replace_a_key_that_both_ends_know,
          the_name_of_a_key_means_nothing_if_the_key_is_not_used,
          files_that_cannot_be_used_are_named, all_three_stand_on_each_other)
