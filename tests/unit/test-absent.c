/* SPDX-License-Identifier: Apache-2.0 */
/* One journal cannot fail over. Its replica has the session of one client, and is read by a job. */
#include "failover/absent.h"

#include "migration/moves.h"
#include "ownership/peer_claims.h"
#include "relay/common/entry.h"
#include "unit.h"

#include <fcntl.h>

#include <vibemq/log.h>

#define JOURNAL 7

static VmqInvokeFunc job_work, job_done;
static void         *job_data;
static unsigned      n_told;
static Peer          dead = {.key = (char *) "key"};

/* ---- what surrounds it ---- */

const Map *
agent_get_map(const Agent *agent)
{
	static MapJournal journal = {.id = JOURNAL, .in_sync = {.n = 1}};
	static const Map  map = {.n_journals = 1, .journals = &journal};

	(void) agent;
	return &map;
}

bool
agent_end_stream(Agent *agent, uint64_t journal)
{
	(void) agent;
	return journal == JOURNAL;
}

void
keeper_read(Keeper *keeper, uint64_t journal, KeeperReadFunc func, void *data)
{
	(void) keeper;
	func(data, journal, open("/dev/null", O_RDONLY | O_CLOEXEC));
}

void
vmq_offload(VmqInvokeFunc work, VmqInvokeFunc done, void *data)
{
	job_work = work;
	job_done = done;
	job_data = data;
}

VmqJournalCopy *
vmq_journal_copy_new(void)
{
	return g_malloc(1);
}

void
vmq_journal_copy_free(VmqJournalCopy *copy)
{
	g_free(copy);
}

bool
vmq_journal_copy_add(VmqJournalCopy *copy, VmqBytes units)
{
	return copy != NULL && units.size > 0;
}

bool
vmq_journal_copy_is_complete(const VmqJournalCopy *copy)
{
	return copy != NULL;
}

void
vmq_journal_copy_foreach_session(const VmqJournalCopy *copy,
                                 void (*func)(const char *client_id, const char *mount, void *data),
                                 void *data)
{
	(void) copy;
	func("c", NULL, data);
}

const char *
peer_get_name(const Peer *peer)
{
	return peer == &dead ? "node2" : "another node";
}

void
moves_add_sent(const Moves *moves, const char *node, GHashTable *ids)
{
	(void) moves;
	ck_assert_str_eq(node, "key");
	g_hash_table_add(ids, g_strdup("on its way\n"));
}

void
peer_claims_set_absent(Peer *peer, GHashTable *ids)
{
	ck_assert_str_eq(peer_get_name(peer), "node2");
	ck_assert(g_hash_table_contains(ids, "c\n"));
	ck_assert(g_hash_table_contains(ids, "on its way\n"));
	n_told++;
}

void
vmq_log(VmqLogLevel level, const char *area, const char *format, ...)
{
	(void) level;
	(void) area;
	(void) format;
}

/* ---- tests ---- */

static Absent *
begin_to_read(Cluster *cluster)
{
	DirectoryEntry entry = {.journal = JOURNAL, .key = "key", .address = ""};
	Absent        *absent = absent_new(cluster, NULL, NULL);

	*cluster = (Cluster){.stage = CLUSTER_STARTED,
	                     .directory = g_array_new(FALSE, FALSE, sizeof(DirectoryEntry)),
	                     .peers = g_hash_table_new(g_str_hash, g_str_equal)};
	g_array_append_val(cluster->directory, entry);
	g_hash_table_insert(cluster->peers, (char *) "key", &dead);
	n_told = 0;
	absent_tend(absent);
	return absent;
}

static void
end(Cluster *cluster, Absent *absent)
{
	absent_free(absent);
	g_clear_pointer(&cluster->directory, g_array_unref);
	g_clear_pointer(&cluster->peers, g_hash_table_unref);
}

START_TEST(claims_learn_which_clients_have_sessions_in_the_replica)
{
	Cluster cluster;
	Absent *absent = begin_to_read(&cluster);

	job_work(job_data);
	job_done(job_data);
	ck_assert_uint_eq(n_told, 1);
	end(&cluster, absent);
}
END_TEST

START_TEST(a_job_may_outlive_the_plugin)
{
	Cluster cluster;

	end(&cluster, begin_to_read(&cluster));
	job_work(job_data);
	job_done(job_data);
	ck_assert_uint_eq(n_told, 0);
}
END_TEST

UNIT_MAIN("absent", claims_learn_which_clients_have_sessions_in_the_replica,
          a_job_may_outlive_the_plugin)
