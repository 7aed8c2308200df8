# plugins/cluster: many daemons, one broker
#
# libengines holds what is pure: it gets time, randomness and bytes from outside.
CLUSTER_CFLAGS = $(AM_CFLAGS) $(ZSTD_CFLAGS) $(JSON_CFLAGS) $(CRYPTO_CFLAGS)
noinst_LTLIBRARIES += libengines.la
libengines_la_SOURCES = plugins/cluster/challenge.c plugins/cluster/challenge.h \
	plugins/cluster/claims.c plugins/cluster/claims.h \
	plugins/cluster/claims_peer.c plugins/cluster/claims_priv.h plugins/cluster/copier.c plugins/cluster/copier.h plugins/cluster/cover.c plugins/cluster/cover.h plugins/cluster/datagram.c plugins/cluster/datagram.h \
	plugins/cluster/envelope.c plugins/cluster/envelope.h \
	plugins/cluster/failure.c plugins/cluster/failure.h \
	plugins/cluster/frame.c plugins/cluster/frame.h plugins/cluster/gossip.c \
	plugins/cluster/gossip.h plugins/cluster/gossip_priv.h plugins/cluster/gossip_send.c plugins/cluster/lookups.c plugins/cluster/lookups.h \
	plugins/cluster/marks.c plugins/cluster/marks.h \
	plugins/cluster/node_id.c plugins/cluster/node_id.h \
	plugins/cluster/reader.c plugins/cluster/reader.h \
	plugins/cluster/secret.c plugins/cluster/secret.h \
	plugins/cluster/state.c plugins/cluster/state.h
libengines_la_CFLAGS = $(CLUSTER_CFLAGS)
libengines_la_LIBADD = $(ZSTD_LIBS) $(JSON_LIBS) $(CRYPTO_LIBS) $(GLIB_LIBS)

plugin_LTLIBRARIES += cluster.la
cluster_la_SOURCES = plugins/cluster/cluster.c plugins/cluster/shared.h plugins/cluster/choice.c plugins/cluster/choice.h plugins/cluster/early.c plugins/cluster/early.h \
	plugins/cluster/options.c plugins/cluster/options.h \
	plugins/cluster/commands.c plugins/cluster/commands.h \
	plugins/cluster/counters.c plugins/cluster/pending.c plugins/cluster/pending.h \
	plugins/cluster/copies.c plugins/cluster/copies.h plugins/cluster/follower.c plugins/cluster/follower.h \
	plugins/cluster/fetch.c plugins/cluster/fetch.h plugins/cluster/serve.c plugins/cluster/serve.h \
	plugins/cluster/dead_nodes.c plugins/cluster/dead_nodes.h \
	plugins/cluster/isolation.c plugins/cluster/isolation.h \
	plugins/cluster/replaced.c plugins/cluster/replaced.h \
	plugins/cluster/program.c plugins/cluster/program.h \
	plugins/cluster/stand_in.c plugins/cluster/stand_in.h \
	plugins/cluster/goodbye.c plugins/cluster/goodbye.h \
	plugins/cluster/groups.c plugins/cluster/groups.h \
	plugins/cluster/handover.c plugins/cluster/handover.h \
	plugins/cluster/interest.c plugins/cluster/interest.h \
	plugins/cluster/link.c plugins/cluster/link.h \
	plugins/cluster/move.c plugins/cluster/move.h plugins/cluster/move_message.c plugins/cluster/move_message.h \
	plugins/cluster/moves.c plugins/cluster/moves.h plugins/cluster/moves_marks.c plugins/cluster/moves_priv.h plugins/cluster/moves_restart.c \
	plugins/cluster/taking.c plugins/cluster/taking.h \
	plugins/cluster/own_address.c plugins/cluster/own_address.h \
	plugins/cluster/peer.c plugins/cluster/peer_claims.c plugins/cluster/peer_filters.c plugins/cluster/peer_groups.c \
	plugins/cluster/peer_receive.c \
	plugins/cluster/peer.h plugins/cluster/peer_priv.h plugins/cluster/peer_send.c \
	plugins/cluster/protection.c plugins/cluster/protection.h \
	plugins/cluster/readiness.c plugins/cluster/readiness.h \
	plugins/cluster/restart.c plugins/cluster/restart.h \
	plugins/cluster/seeds.c plugins/cluster/seeds.h plugins/cluster/spool.c plugins/cluster/spool.h \
	plugins/cluster/takeover.c plugins/cluster/takeover.h \
	plugins/cluster/udp.c plugins/cluster/udp.h
cluster_la_CFLAGS = $(CLUSTER_CFLAGS)
cluster_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version
cluster_la_LIBADD = libengines.la $(GLIB_LIBS)

if HAVE_CHECK
ENGINE_TEST_CFLAGS = $(UNIT_CFLAGS) -I$(top_srcdir)/plugins/cluster
ENGINE_TEST_LIBS = libengines.la libbase.la $(UNIT_LIBS)

check_PROGRAMS += tests/unit/test-captures tests/unit/test-cover tests/unit/test-datagram \
	tests/unit/test-envelope tests/unit/test-failure tests/unit/test-forged tests/unit/test-frame \
	tests/unit/test-gossip tests/unit/test-node_id tests/unit/test-secret tests/unit/test-state
tests_unit_test_captures_SOURCES = tests/unit/test-captures.c tests/unit/wire_text.c tests/unit/wire_text.h
tests_unit_test_captures_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_captures_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_cover_SOURCES = tests/unit/test-cover.c
tests_unit_test_cover_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_cover_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_datagram_SOURCES = tests/unit/test-datagram.c tests/unit/wire_text.c tests/unit/wire_text.h
tests_unit_test_datagram_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_datagram_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_envelope_SOURCES = tests/unit/test-envelope.c
tests_unit_test_envelope_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_envelope_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_failure_SOURCES = tests/unit/test-failure.c
tests_unit_test_failure_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_failure_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_forged_SOURCES = tests/unit/test-forged.c tests/unit/gossip_setup.h tests/unit/simulation.c tests/unit/simulation.h
tests_unit_test_forged_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_forged_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_frame_SOURCES = tests/unit/test-frame.c tests/unit/wire_text.c tests/unit/wire_text.h
tests_unit_test_frame_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_frame_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_gossip_SOURCES = tests/unit/test-gossip.c tests/unit/gossip_setup.h tests/unit/simulation.c tests/unit/simulation.h
tests_unit_test_gossip_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_gossip_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_node_id_SOURCES = tests/unit/test-node_id.c
tests_unit_test_node_id_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_node_id_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_secret_SOURCES = tests/unit/test-secret.c
tests_unit_test_secret_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_secret_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-copier
tests_unit_test_copier_SOURCES = tests/unit/test-copier.c
tests_unit_test_copier_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_copier_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-claims
tests_unit_test_claims_SOURCES = tests/unit/test-claims.c
tests_unit_test_claims_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_claims_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-lookups
tests_unit_test_lookups_SOURCES = tests/unit/test-lookups.c
tests_unit_test_lookups_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_lookups_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-marks
tests_unit_test_marks_SOURCES = tests/unit/test-marks.c
tests_unit_test_marks_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_marks_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-moves
tests_unit_test_moves_SOURCES = tests/unit/test-moves.c tests/unit/moving.c tests/unit/moving.h tests/unit/moving_host.c \
	plugins/cluster/move.c plugins/cluster/move_message.c plugins/cluster/moves.c plugins/cluster/moves_marks.c plugins/cluster/moves_restart.c \
	plugins/cluster/taking.c \
	plugins/cluster/takeover.c
tests_unit_test_moves_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_moves_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-spool
tests_unit_test_spool_SOURCES = tests/unit/test-spool.c plugins/cluster/spool.c plugins/cluster/spool.h tests/unit/messages.h \
	plugins/cluster/move_message.c plugins/cluster/reader.c
tests_unit_test_spool_LDADD = $(SESSION_TEST_LIBS)
tests_unit_test_spool_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_state_SOURCES = tests/unit/test-state.c
tests_unit_test_state_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_state_CFLAGS = $(ENGINE_TEST_CFLAGS)
endif
EXTRA_DIST += plugins/cluster/PROTOCOL.md tests/data

FUZZ_ENGINE_CFLAGS = $(CLUSTER_CFLAGS) -I$(top_srcdir)/plugins/cluster
check_PROGRAMS += tests/fuzz/fuzz-envelope tests/fuzz/fuzz-frame tests/fuzz/fuzz-gossip
tests_fuzz_fuzz_envelope_SOURCES = tests/fuzz/fuzz-envelope.c $(FUZZ_MAIN)
tests_fuzz_fuzz_envelope_LDADD = libengines.la $(GLIB_LIBS)
tests_fuzz_fuzz_envelope_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_envelope_CFLAGS = $(FUZZ_ENGINE_CFLAGS)
tests_fuzz_fuzz_frame_SOURCES = tests/fuzz/fuzz-frame.c $(FUZZ_MAIN)
tests_fuzz_fuzz_frame_LDADD = libengines.la $(GLIB_LIBS)
tests_fuzz_fuzz_frame_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_frame_CFLAGS = $(FUZZ_ENGINE_CFLAGS)
tests_fuzz_fuzz_gossip_SOURCES = tests/fuzz/fuzz-gossip.c $(FUZZ_MAIN)
tests_fuzz_fuzz_gossip_LDADD = libengines.la libbase.la $(GLIB_LIBS)
tests_fuzz_fuzz_gossip_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_gossip_CFLAGS = $(FUZZ_ENGINE_CFLAGS)
