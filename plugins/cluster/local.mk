# plugins/cluster: many daemons, one broker
#
# libengines holds what is pure: it gets time, randomness and bytes from outside.
CLUSTER_CFLAGS = $(AM_CFLAGS) -I$(top_srcdir)/plugins/cluster $(ZSTD_CFLAGS) $(JSON_CFLAGS) $(CRYPTO_CFLAGS)
noinst_LTLIBRARIES += libengines.la
libengines_la_SOURCES = \
	plugins/cluster/gossip/address_choice.c plugins/cluster/gossip/address_choice.h \
	plugins/cluster/gossip/challenge.c plugins/cluster/gossip/challenge.h \
	plugins/cluster/gossip/datagram.c plugins/cluster/gossip/datagram.h \
	plugins/cluster/gossip/envelope.c plugins/cluster/gossip/envelope.h \
	plugins/cluster/gossip/failure.c plugins/cluster/gossip/failure.h \
	plugins/cluster/gossip/gossip.c plugins/cluster/gossip/gossip.h \
	plugins/cluster/gossip/gossip_priv.h \
	plugins/cluster/gossip/gossip_send.c \
	plugins/cluster/gossip/node_id.c plugins/cluster/gossip/node_id.h \
	plugins/cluster/gossip/reader.c plugins/cluster/gossip/reader.h \
	plugins/cluster/gossip/secret.c plugins/cluster/gossip/secret.h \
	plugins/cluster/gossip/state.c plugins/cluster/gossip/state.h \
	plugins/cluster/link/frame.c plugins/cluster/link/frame.h \
	plugins/cluster/link/frame_priv.h plugins/cluster/link/frame_put.c \
	plugins/cluster/relay/interest/cover.c plugins/cluster/relay/interest/cover.h \
	plugins/cluster/ownership/claims.c plugins/cluster/ownership/claims.h \
	plugins/cluster/ownership/claims_late.c \
	plugins/cluster/ownership/claims_peer.c \
	plugins/cluster/ownership/claims_priv.h \
	plugins/cluster/ownership/claims_tacit.c \
	plugins/cluster/ownership/lookups.c plugins/cluster/ownership/lookups.h \
	plugins/cluster/migration/marks.c plugins/cluster/migration/marks.h
libengines_la_CFLAGS = $(CLUSTER_CFLAGS)
libengines_la_LIBADD = $(ZSTD_LIBS) $(JSON_LIBS) $(CRYPTO_LIBS) $(GLIB_LIBS)

# The rest of the plugin. A test that links it gets the parts that it needs and does not fake.
noinst_LTLIBRARIES += libcluster.la
libcluster_la_SOURCES = \
	plugins/cluster/gossip/own_address.c plugins/cluster/gossip/own_address.h \
	plugins/cluster/gossip/seeds.c plugins/cluster/gossip/seeds.h \
	plugins/cluster/gossip/udp.c plugins/cluster/gossip/udp.h \
	plugins/cluster/link/link.c plugins/cluster/link/link.h \
	plugins/cluster/link/move_message.c plugins/cluster/link/move_message.h \
	plugins/cluster/link/protection.c plugins/cluster/link/protection.h \
	plugins/cluster/relay/common/counters.c \
	plugins/cluster/link/tunnel.c plugins/cluster/link/tunnel.h \
	plugins/cluster/relay/directory.c plugins/cluster/relay/directory.h \
	plugins/cluster/relay/common/entry.c \
	plugins/cluster/relay/early.c plugins/cluster/relay/early.h \
	plugins/cluster/relay/confirm.c plugins/cluster/relay/confirm.h \
	plugins/cluster/ownership/peer_presence.c plugins/cluster/ownership/peer_presence.h \
	plugins/cluster/relay/groups/missed.c plugins/cluster/relay/groups/missed.h \
	plugins/cluster/relay/common/entry.h \
	plugins/cluster/relay/groups/bounds.c plugins/cluster/relay/groups/bounds.h \
	plugins/cluster/relay/groups/credit.c plugins/cluster/relay/groups/credit.h \
	plugins/cluster/relay/groups/groups.c plugins/cluster/relay/groups/groups.h \
	plugins/cluster/relay/interest/interest.c plugins/cluster/relay/interest/interest.h \
	plugins/cluster/relay/common/observers.c plugins/cluster/relay/common/observers.h \
	plugins/cluster/relay/peer.c plugins/cluster/relay/peer.h \
	plugins/cluster/relay/peer_drain.c \
	plugins/cluster/relay/links/accepted.c plugins/cluster/relay/links/accepted.h \
	plugins/cluster/relay/links/dialler.c plugins/cluster/relay/links/dialler.h \
	plugins/cluster/relay/retained/tombstones.c plugins/cluster/relay/retained/tombstones.h \
	plugins/cluster/relay/peer_expiry.c plugins/cluster/relay/peer_expiry.h \
	plugins/cluster/relay/closed_filters.c plugins/cluster/relay/closed_filters.h \
	plugins/cluster/relay/filters.c plugins/cluster/relay/filters.h \
	plugins/cluster/relay/incoming/inbox.c plugins/cluster/relay/incoming/inbox.h \
	plugins/cluster/relay/outgoing/flow.c plugins/cluster/relay/outgoing/flow.h \
	plugins/cluster/relay/outgoing/outbox.c plugins/cluster/relay/outgoing/outbox.h \
	plugins/cluster/relay/groups/peer_groups.c plugins/cluster/relay/groups/peer_groups.h \
	plugins/cluster/relay/common/peer_names.c plugins/cluster/relay/common/peer_names.h \
	plugins/cluster/relay/incoming/portions.c plugins/cluster/relay/incoming/portions.h \
	plugins/cluster/relay/common/profile.c plugins/cluster/relay/common/profile.h \
	plugins/cluster/relay/retained/push.c plugins/cluster/relay/retained/push.h \
	plugins/cluster/relay/common/shared.h \
	plugins/cluster/relay/outgoing/overflow.c plugins/cluster/relay/outgoing/overflow.h \
	plugins/cluster/relay/outgoing/spool.c plugins/cluster/relay/outgoing/spool.h \
	plugins/cluster/relay/incoming/taking.c plugins/cluster/relay/incoming/taking.h \
	plugins/cluster/ownership/peer_claims.c plugins/cluster/ownership/peer_claims.h \
	plugins/cluster/ownership/takeover.c plugins/cluster/ownership/takeover.h \
	plugins/cluster/migration/handover.c plugins/cluster/migration/handover.h \
	plugins/cluster/migration/move.c plugins/cluster/migration/move.h \
	plugins/cluster/migration/move_arrive.c plugins/cluster/migration/move_leave.c plugins/cluster/migration/move_priv.h \
	plugins/cluster/migration/moves.c plugins/cluster/migration/moves.h \
	plugins/cluster/migration/moves_asked.c \
	plugins/cluster/migration/moves_clean.c \
	plugins/cluster/migration/moves_late.c plugins/cluster/migration/moves_ledger.c \
	plugins/cluster/migration/moves_marks.c \
	plugins/cluster/migration/moves_peers.c \
	plugins/cluster/migration/moves_priv.h \
	plugins/cluster/migration/moves_restart.c \
	plugins/cluster/migration/passes.c plugins/cluster/migration/passes.h \
	plugins/cluster/migration/borrower.c plugins/cluster/migration/borrower.h \
	plugins/cluster/migration/digest.c plugins/cluster/migration/digest.h \
	plugins/cluster/migration/lender.c plugins/cluster/migration/lender.h \
	plugins/cluster/migration/peer_moves.c plugins/cluster/migration/peer_moves.h \
	plugins/cluster/replication/keeper.c plugins/cluster/replication/keeper.h \
	plugins/cluster/replication/keeper_saves.c plugins/cluster/replication/keeper_saves.h \
	plugins/cluster/replication/keeper_memory.c plugins/cluster/replication/keeper_priv.h \
	plugins/cluster/failover/absent.c plugins/cluster/failover/absent.h \
	plugins/cluster/failover/adoption.c plugins/cluster/failover/adoption.h \
	plugins/cluster/failover/backlogs.c plugins/cluster/failover/backlogs.h \
	plugins/cluster/failover/disk_watch.c plugins/cluster/failover/disk_watch.h \
	plugins/cluster/failover/channel.c plugins/cluster/failover/channel.h \
	plugins/cluster/failover/contacts.c plugins/cluster/failover/contacts.h \
	plugins/cluster/failover/drain.c plugins/cluster/failover/drain.h \
	plugins/cluster/failover/identity.c plugins/cluster/failover/identity.h \
	plugins/cluster/failover/introductions.c plugins/cluster/failover/introductions.h \
	plugins/cluster/failover/member.c plugins/cluster/failover/member.h \
	plugins/cluster/failover/own_journal.c plugins/cluster/failover/own_journal.h \
	plugins/cluster/failover/roll.c plugins/cluster/failover/roll.h \
	plugins/cluster/failover/stand_ins.c plugins/cluster/failover/stand_ins.h \
	plugins/cluster/failover/tap.c plugins/cluster/failover/tap.h \
	plugins/cluster/failover/program.c plugins/cluster/failover/program.h \
	plugins/cluster/failover/stand_in.c plugins/cluster/failover/stand_in.h \
	plugins/cluster/choice.c plugins/cluster/choice.h plugins/cluster/subscribers.c plugins/cluster/subscribers.h \
	plugins/cluster/commands.c plugins/cluster/commands.h \
	plugins/cluster/departed.c plugins/cluster/departed.h \
	plugins/cluster/entries.c plugins/cluster/entries.h \
	plugins/cluster/goodbye.c plugins/cluster/goodbye.h \
	plugins/cluster/health.c plugins/cluster/health.h \
	plugins/cluster/map_commands.c plugins/cluster/map_commands.h \
	plugins/cluster/options.c plugins/cluster/options.h \
	plugins/cluster/pending.c plugins/cluster/pending.h \
	plugins/cluster/readiness.c plugins/cluster/readiness.h \
	plugins/cluster/restart.c plugins/cluster/restart.h
libcluster_la_CFLAGS = $(CLUSTER_CFLAGS)

plugin_LTLIBRARIES += cluster.la
cluster_la_SOURCES = plugins/cluster/cluster.c
cluster_la_CFLAGS = $(CLUSTER_CFLAGS)
cluster_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version
cluster_la_LIBADD = libcluster.la libengines.la libreplicator.la libagent.la libremote.la libsurvey.la \
	$(GLIB_LIBS) $(JSON_LIBS)

if HAVE_CHECK
ENGINE_TEST_CFLAGS = $(UNIT_CFLAGS) -I$(top_srcdir)/plugins/cluster
ENGINE_TEST_LIBS = libengines.la libbase.la $(UNIT_LIBS)

check_PROGRAMS += tests/unit/test-captures tests/unit/test-cover tests/unit/test-datagram \
	tests/unit/test-envelope tests/unit/test-failure tests/unit/test-forged tests/unit/test-frame \
	tests/unit/test-gossip tests/unit/test-node_id tests/unit/test-secret tests/unit/test-state
check_PROGRAMS += tests/unit/test-address_choice
tests_unit_test_address_choice_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_address_choice_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_captures_SOURCES = tests/unit/test-captures.c tests/unit/wire_text.c tests/unit/wire_text.h
tests_unit_test_captures_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_captures_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_cover_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_cover_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_datagram_SOURCES = tests/unit/test-datagram.c tests/unit/wire_text.c tests/unit/wire_text.h
tests_unit_test_datagram_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_datagram_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_envelope_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_envelope_CFLAGS = $(ENGINE_TEST_CFLAGS)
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
tests_unit_test_node_id_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_node_id_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_secret_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_secret_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-claims
tests_unit_test_claims_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_claims_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-refused_claims
tests_unit_test_refused_claims_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_refused_claims_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-claims_tacit
tests_unit_test_claims_tacit_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_claims_tacit_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-listed_claims
tests_unit_test_listed_claims_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_listed_claims_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-absent
tests_unit_test_absent_LDADD = libcluster.la $(ENGINE_TEST_LIBS)
tests_unit_test_absent_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-identity
tests_unit_test_identity_LDADD = libcluster.la libagent.la libcontrol.la libconf.la $(ENGINE_TEST_LIBS)
tests_unit_test_identity_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-lookups
tests_unit_test_lookups_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_lookups_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-drain
tests_unit_test_drain_SOURCES = tests/unit/test-drain.c plugins/cluster/failover/drain.c
tests_unit_test_drain_LDADD = $(UNIT_LIBS)
tests_unit_test_drain_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-marks
tests_unit_test_marks_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_marks_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-moves_restart
tests_unit_test_moves_restart_SOURCES = tests/unit/test-moves_restart.c tests/unit/crashing.c tests/unit/crashing.h tests/unit/crashing_host.c \
	tests/unit/crashing_journal.c tests/unit/crashing_sessions.c tests/unit/crashing_log.c
tests_unit_test_moves_restart_LDADD = libcluster.la $(ENGINE_TEST_LIBS)
tests_unit_test_moves_restart_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-spool
tests_unit_test_spool_SOURCES = tests/unit/test-spool.c tests/unit/messages.h
tests_unit_test_spool_LDADD = libcluster.la libengines.la $(SESSION_TEST_LIBS)
tests_unit_test_spool_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_unit_test_state_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_state_CFLAGS = $(ENGINE_TEST_CFLAGS)
endif
EXTRA_DIST += tests/lib/scaling.py
EXTRA_DIST += plugins/cluster/PROTOCOL.md tests/data

FUZZ_ENGINE_CFLAGS = $(CLUSTER_CFLAGS)
check_PROGRAMS += tests/fuzz/fuzz-envelope tests/fuzz/fuzz-frame tests/fuzz/fuzz-gossip
tests_fuzz_fuzz_envelope_LDADD = $(FUZZ_MAIN) libengines.la libtext.la $(GLIB_LIBS)
tests_fuzz_fuzz_envelope_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_envelope_CFLAGS = $(FUZZ_ENGINE_CFLAGS)
tests_fuzz_fuzz_frame_LDADD = $(FUZZ_MAIN) libengines.la $(GLIB_LIBS)
tests_fuzz_fuzz_frame_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_frame_CFLAGS = $(FUZZ_ENGINE_CFLAGS)
tests_fuzz_fuzz_gossip_LDADD = $(FUZZ_MAIN) libengines.la libbase.la $(GLIB_LIBS)
tests_fuzz_fuzz_gossip_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_gossip_CFLAGS = $(FUZZ_ENGINE_CFLAGS)

include plugins/cluster/store/local.mk
include plugins/cluster/segments/local.mk
