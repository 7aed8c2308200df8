# plugins/cluster/store: the cluster map, and the engines that decide by it
#
# libagent is pure, like libengines. agent/agent.h is its interface.
noinst_LTLIBRARIES += libagent.la
libagent_la_SOURCES = \
	plugins/cluster/store/builtin.c plugins/cluster/store/builtin.h \
	plugins/cluster/store/founding.c plugins/cluster/store/founding.h \
	plugins/cluster/store/map.c plugins/cluster/store/map.h \
	plugins/cluster/store/map_codec.c plugins/cluster/store/map_codec.h \
	plugins/cluster/store/store.h \
	plugins/cluster/store/voters.c plugins/cluster/store/voters.h \
	plugins/cluster/store/wire.c plugins/cluster/store/wire.h \
	plugins/cluster/replication/replica.c plugins/cluster/replication/replica.h \
	plugins/cluster/replication/stream.c plugins/cluster/replication/stream.h \
	plugins/cluster/replication/writer.c plugins/cluster/replication/writer.h \
	plugins/cluster/agent/agent.c plugins/cluster/agent/agent.h \
	plugins/cluster/agent/agent_damage.c plugins/cluster/agent/agent_hello.c \
	plugins/cluster/agent/agent_queries.c plugins/cluster/agent/agent_report.c \
	plugins/cluster/agent/agent_compare.c plugins/cluster/agent/agent_log.c \
	plugins/cluster/agent/isolation.c plugins/cluster/agent/isolation.h \
	plugins/cluster/agent/agent_journals.c plugins/cluster/agent/agent_priv.h \
	plugins/cluster/agent/speed.c plugins/cluster/agent/speed.h \
	plugins/cluster/agent/agent_room.c plugins/cluster/agent/agent_state.c \
	plugins/cluster/agent/agent_status.c \
	plugins/cluster/agent/agent_store.c \
	plugins/cluster/agent/placement.c plugins/cluster/agent/placement.h \
	plugins/cluster/agent/lost.c plugins/cluster/agent/lost.h \
	plugins/cluster/agent/plan.c plugins/cluster/agent/plan.h \
	plugins/cluster/failover/recall.c plugins/cluster/failover/recall.h \
	plugins/cluster/agent/roster.c plugins/cluster/agent/roster.h
libagent_la_CFLAGS = $(CLUSTER_CFLAGS)
libagent_la_LIBADD = $(GLIB_LIBS)

# The stores in etcd and in Kubernetes. store/coordinator.h is the interface.
noinst_LTLIBRARIES += libremote.la
libremote_la_SOURCES = \
	plugins/cluster/store/coordinator.c plugins/cluster/store/coordinator.h \
	plugins/cluster/store/etcd.c plugins/cluster/store/etcd.h \
	plugins/cluster/store/kubernetes.c plugins/cluster/store/kubernetes.h \
	plugins/cluster/store/remote.c plugins/cluster/store/remote.h \
	plugins/cluster/store/remote_priv.h
libremote_la_CFLAGS = $(CLUSTER_CFLAGS) $(CURL_CFLAGS)
libremote_la_LIBADD = $(CURL_LIBS) $(JSON_LIBS)

if HAVE_CHECK
check_PROGRAMS += tests/unit/test-agent
tests_unit_test_agent_LDADD = libagent.la $(UNIT_LIBS)
tests_unit_test_agent_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-agent_saves
tests_unit_test_agent_saves_LDADD = libagent.la $(UNIT_LIBS)
tests_unit_test_agent_saves_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-builtin
tests_unit_test_builtin_LDADD = libagent.la $(UNIT_LIBS)
tests_unit_test_builtin_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-writer
tests_unit_test_writer_LDADD = libagent.la $(UNIT_LIBS)
tests_unit_test_writer_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-speed
tests_unit_test_speed_LDADD = libagent.la $(UNIT_LIBS)
tests_unit_test_speed_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-remote
tests_unit_test_remote_LDADD = libremote.la libagent.la libtext.la $(UNIT_LIBS)
tests_unit_test_remote_CFLAGS = $(ENGINE_TEST_CFLAGS) -D_GNU_SOURCE
EXTRA_DIST += tests/lib/kube_mock.py
check_PROGRAMS += tests/unit/test-map
tests_unit_test_map_LDADD = libagent.la $(UNIT_LIBS)
tests_unit_test_map_CFLAGS = $(ENGINE_TEST_CFLAGS)

check_LTLIBRARIES += tests/sim/libsim.la
tests_sim_libsim_la_SOURCES = tests/sim/broken.c tests/sim/sim.c tests/sim/sim.h \
	tests/sim/sim_check.c tests/sim/sim_journals.c tests/sim/sim_nodes.c tests/sim/sim_play.c \
	tests/sim/sim_priv.h tests/sim/sim_store.c
tests_sim_libsim_la_CFLAGS = $(ENGINE_TEST_CFLAGS)
SIM_LIBS = tests/sim/libsim.la libagent.la $(UNIT_LIBS)

# See broken.c. The linker cannot wrap calls that link-time optimization has resolved.
SIM_LINKING = $(AM_LDFLAGS) $(NO_LTO) -Wl,--wrap=placement_get_turn,--wrap=replica_receive \
	-Wl,--wrap=replica_synced,--wrap=replica_take_over,--wrap=writer_expect

check_PROGRAMS += tests/sim/test-faults tests/sim/test-folders tests/sim/test-life tests/sim/test-stops
tests_sim_test_faults_LDADD = $(SIM_LIBS)
tests_sim_test_faults_LDFLAGS = $(SIM_LINKING)
tests_sim_test_faults_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_sim_test_folders_SOURCES = tests/sim/test-folders.c tests/sim/steps.h
tests_sim_test_folders_LDADD = $(SIM_LIBS)
tests_sim_test_folders_LDFLAGS = $(SIM_LINKING)
tests_sim_test_folders_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_sim_test_stops_SOURCES = tests/sim/test-stops.c tests/sim/steps.h
tests_sim_test_stops_LDADD = $(SIM_LIBS)
tests_sim_test_stops_LDFLAGS = $(SIM_LINKING)
tests_sim_test_stops_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/sim/test-fitness
check_PROGRAMS += tests/unit/test-replica
tests_unit_test_replica_LDADD = libagent.la $(UNIT_LIBS)
tests_unit_test_replica_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_sim_test_fitness_SOURCES = tests/sim/test-fitness.c tests/sim/steps.h
tests_sim_test_fitness_LDADD = $(SIM_LIBS)
tests_sim_test_fitness_LDFLAGS = $(SIM_LINKING)
tests_sim_test_fitness_CFLAGS = $(ENGINE_TEST_CFLAGS)
check_PROGRAMS += tests/sim/test-room
tests_sim_test_room_SOURCES = tests/sim/test-room.c tests/sim/steps.h
tests_sim_test_room_LDADD = $(SIM_LIBS)
tests_sim_test_room_LDFLAGS = $(SIM_LINKING)
tests_sim_test_room_CFLAGS = $(ENGINE_TEST_CFLAGS)
tests_sim_test_life_SOURCES = tests/sim/test-life.c tests/sim/steps.h
tests_sim_test_life_LDADD = $(SIM_LIBS)
tests_sim_test_life_LDFLAGS = $(SIM_LINKING)
tests_sim_test_life_CFLAGS = $(ENGINE_TEST_CFLAGS)
endif

check_PROGRAMS += tests/fuzz/fuzz-map
tests_fuzz_fuzz_map_LDADD = $(FUZZ_MAIN) libagent.la $(GLIB_LIBS)
tests_fuzz_fuzz_map_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_map_CFLAGS = $(FUZZ_ENGINE_CFLAGS)

check_PROGRAMS += tests/fuzz/fuzz-recall
tests_fuzz_fuzz_recall_LDADD = $(FUZZ_MAIN) libagent.la $(GLIB_LIBS)
tests_fuzz_fuzz_recall_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_recall_CFLAGS = $(FUZZ_ENGINE_CFLAGS)
