# src/net: listeners, and the connections of clients
noinst_LTLIBRARIES += libnet.la
libnet_la_SOURCES = \
	src/net/authenticate.c \
	src/net/conn.c src/net/conn.h \
	src/net/conn_ahead.c \
	src/net/conn_api.c \
	src/net/conn_events.c \
	src/net/conn_filters.c src/net/conn_filters.h \
	src/net/conn_gate.c \
	src/net/conn_held.c \
	src/net/conn_in.c \
	src/net/conn_large.c \
	src/net/conn_log.c \
	src/net/conn_out.c \
	src/net/conn_priv.h \
	src/net/conn_publish.c \
	src/net/conn_rate.c \
	src/net/conn_rights.c \
	src/net/conn_shed.c \
	src/net/conn_subacks.c \
	src/net/conn_trace.c \
	src/net/connect.c \
	src/net/connect_request.c src/net/connect_request.h \
	src/net/disk_wait.c src/net/disk_wait.h \
	src/net/final_read.c src/net/final_read.h \
	src/net/hook_client.c \
	src/net/inquiry.c src/net/inquiry.h \
	src/net/inside.c \
	src/net/outage.c src/net/outage.h \
	src/net/pause.c src/net/pause.h \
	src/net/pings.c src/net/pings.h \
	src/net/prediction.c src/net/prediction.h \
	src/net/prefixes.c src/net/prefixes.h \
	src/net/recheck.c src/net/recheck.h \
	src/net/listener/admission.c src/net/listener/admission.h \
	src/net/listener/bans.c src/net/listener/bans.h \
	src/net/listener/layers.c src/net/listener/layers.h \
	src/net/listener/listener.c src/net/listener/listener.h \
	src/net/listener/mount.c src/net/listener/mount.h \
	src/net/listener/recent.c src/net/listener/recent.h \
	src/net/stream/acceptor.c src/net/stream/acceptor.h \
	src/net/stream/input.c src/net/stream/input.h \
	src/net/stream/output.c src/net/stream/output.h \
	src/net/stream/progress.c src/net/stream/progress.h \
	src/net/stream/stream.c src/net/stream/stream.h \
	src/net/stream/stream_ahead.c \
	src/net/stream/stream_in.c \
	src/net/stream/stream_priv.h \
	src/net/stream/stream_progress.c \
	src/net/tls/certificates.c src/net/tls/certificates.h \
	src/net/tls/tls.c src/net/tls/tls.h \
	src/net/tls/tls_choice.c \
	src/net/tls/tls_ciphers.c \
	src/net/tls/tls_context.c \
	src/net/tls/tls_describe.c \
	src/net/tls/tls_expiry.c \
	src/net/tls/tls_files.c \
	src/net/tls/tls_revocation.c \
	src/net/tls/tls_priv.h \
	src/net/transport/address.c src/net/transport/address.h \
	src/net/transport/forwarded.c src/net/transport/forwarded.h \
	src/net/transport/health_check.c src/net/transport/health_check.h \
	src/net/transport/http.c \
	src/net/transport/networks.c src/net/transport/networks.h \
	src/net/transport/packets.h \
	src/net/transport/proxy.c src/net/transport/proxy.h \
	src/net/transport/subnet.c src/net/transport/subnet.h \
	src/net/transport/tcp.c src/net/transport/tcp.h \
	src/net/transport/transport.h \
	src/net/transport/unix_socket.c src/net/transport/unix_socket.h \
	src/net/transport/websocket.c src/net/transport/websocket.h
libnet_la_LIBADD = libsession.la $(GLIB_LIBS) $(SSL_LIBS) $(CRYPTO_LIBS)

if HAVE_CHECK
NET_TEST_LIBS = libnet.la $(UNIT_LIBS)
check_PROGRAMS += tests/unit/test-transports tests/unit/test-acceptor tests/unit/test-address tests/unit/test-conn \
	tests/unit/test-connect-request tests/unit/test-exactly-once tests/unit/test-stream tests/unit/test-tls
tests_unit_test_transports_LDADD = $(NET_TEST_LIBS) $(SSL_LIBS) $(CRYPTO_LIBS)
tests_unit_test_transports_CFLAGS = $(UNIT_CFLAGS) -D_GNU_SOURCE
tests_unit_test_acceptor_SOURCES = tests/unit/test-acceptor.c tests/unit/turn.h
tests_unit_test_acceptor_LDADD = $(NET_TEST_LIBS)
tests_unit_test_acceptor_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_address_LDADD = $(NET_TEST_LIBS)
tests_unit_test_address_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_conn_SOURCES = tests/unit/test-conn.c tests/unit/core_fixture.h tests/unit/messages.h \
	tests/unit/turn.h
tests_unit_test_conn_LDADD = $(FAKE_CLOCK) $(FAKE_LISTENER) $(NET_TEST_LIBS)
tests_unit_test_conn_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_connect_request_SOURCES = tests/unit/test-connect-request.c tests/unit/core_fixture.h tests/unit/messages.h tests/unit/turn.h
tests_unit_test_connect_request_LDADD = $(NET_TEST_LIBS)
tests_unit_test_connect_request_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_exactly_once_LDADD = $(FAKE_CLOCK) $(FAKE_COMMITS) $(FAKE_LISTENER) $(FAKE_MACHINE) $(NET_TEST_LIBS)
tests_unit_test_exactly_once_CFLAGS = $(UNIT_CFLAGS)
check_PROGRAMS += tests/unit/test-conn_held tests/unit/test-conn_large tests/unit/test-input
tests_unit_test_conn_held_SOURCES = tests/unit/test-conn_held.c tests/unit/machine_client.h
tests_unit_test_conn_held_LDADD = $(tests_unit_test_exactly_once_LDADD)
tests_unit_test_conn_held_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_conn_large_SOURCES = tests/unit/test-conn_large.c tests/unit/machine_client.h
tests_unit_test_conn_large_LDADD = $(tests_unit_test_exactly_once_LDADD)
tests_unit_test_conn_large_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_input_LDADD = $(NET_TEST_LIBS)
tests_unit_test_input_CFLAGS = $(UNIT_CFLAGS)
check_PROGRAMS += tests/unit/test-pause tests/unit/test-progress
tests_unit_test_progress_LDADD = $(NET_TEST_LIBS)
tests_unit_test_progress_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_pause_LDADD = $(FAKE_CLOCK) $(NET_TEST_LIBS)
tests_unit_test_pause_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_stream_SOURCES = tests/unit/test-stream.c tests/unit/turn.h
tests_unit_test_stream_LDADD = $(NET_TEST_LIBS)
tests_unit_test_stream_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_tls_SOURCES = tests/unit/test-tls.c tests/unit/turn.h
tests_unit_test_tls_LDADD = $(FAKE_CLOCK) $(NET_TEST_LIBS)
tests_unit_test_tls_CFLAGS = $(UNIT_CFLAGS)
endif

check_PROGRAMS += tests/fuzz/fuzz-http tests/fuzz/fuzz-proxy tests/fuzz/fuzz-psk tests/fuzz/fuzz-websocket
tests_fuzz_fuzz_http_LDADD = $(FUZZ_MAIN) libnet.la $(GLIB_LIBS)
tests_fuzz_fuzz_http_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_proxy_LDADD = $(FUZZ_MAIN) libnet.la $(GLIB_LIBS)
tests_fuzz_fuzz_proxy_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_psk_LDADD = $(FUZZ_MAIN) libnet.la $(GLIB_LIBS)
tests_fuzz_fuzz_psk_LDFLAGS = $(FUZZ_LINKING)
EXTRA_DIST += tests/fuzz/corpus/psk.tar.xz
corpus/unpacked: tests/fuzz/corpus/psk.tar.xz
tests_fuzz_fuzz_websocket_LDADD = $(FUZZ_MAIN) libnet.la $(GLIB_LIBS)
tests_fuzz_fuzz_websocket_LDFLAGS = $(FUZZ_LINKING)
check_PROGRAMS += tests/fuzz/fuzz-registry
tests_fuzz_fuzz_registry_LDADD = $(FUZZ_MAIN) libnet.la $(GLIB_LIBS)
tests_fuzz_fuzz_registry_LDFLAGS = $(FUZZ_LINKING)
EXTRA_DIST += tests/fuzz/corpus/registry.tar.xz
corpus/unpacked: tests/fuzz/corpus/registry.tar.xz
EXTRA_DIST += tests/lib/client_events.py
