/* SPDX-License-Identifier: Apache-2.0 */
/* identity.c - at the start, gives this node's disk a new ID if its data cannot be trusted */
#include "failover/identity.h"

#include "relay/directory.h"

#include <errno.h>
#include <unistd.h>

#include <internal/damage.h>
#include <vibemq/log.h>

/* A snapshot's ID is a VmqStamp: a time in milliseconds, followed by this many counter bits. */
#define STAMP_COUNTER_BITS 16

static const char *const reason_texts[] = {
	[DISK_REPLICA_INCOMPLETE] = "a replica in its memory is incomplete",
	[DISK_JOURNAL_WITHOUT_MAP] = "its journal was written without a cluster map",
	[DISK_JOURNAL_MISSING] = "its journal is missing",
	[DISK_JOURNAL_DAMAGED] = "its journal is damaged, and another node has a whole one",
};

uint64_t
identity_draw(void)
{
	uint64_t number = 0;

	while (directory_is_named(number))
		if (getentropy(&number, sizeof(number)) != 0)
			g_error("the system has no random numbers: %s", g_strerror(errno));
	return number;
}

uint64_t
identity_of_mapless_journal(const char *name)
{
	g_autofree char *sum = g_compute_checksum_for_string(G_CHECKSUM_SHA256, name, -1);

	sum[8] = '\0';
	return MAX(g_ascii_strtoull(sum, NULL, 16), 1);
}

static Identity
look_at_journal(VmqHost *host, const Keeper *keeper, const char *name)
{
	Identity identity = {.stored = vmq_journal_identity_read(host)};
	uint64_t expected = keeper_get_own(keeper);

	identity.found = identity.stored.id;
	identity.is_marked = identity.found != 0;
	if (identity.is_marked || vmq_journal_get_found(host) == VMQ_JOURNAL_EMPTY)
		return identity;

	/*
	 * No ID is stored in this journal. Usually it is older than the cluster map, and we derive the ID
	 * from the node's name. Use the ID in our saved state instead if that one has the form of a derived
	 * ID, or if the journal is damaged and may have lost its stored ID.
	 */
	if (expected != 0 &&
	    (directory_is_named(expected) || vmq_journal_get_found(host) == VMQ_JOURNAL_DAMAGED))
		identity.found = expected;
	else
		identity.found = identity_of_mapless_journal(name);
	return identity;
}

/* `agent` is NULL if the disk has no saved state. */
static DiskFacts
collect_facts(VmqHost *host, const Keeper *keeper, const Agent *agent, const Identity *identity)
{
	return (DiskFacts){
		.has_state = agent != NULL,
		.has_lost_replica = keeper_get_lost(keeper)->len > 0,
		.expected = keeper_get_own(keeper),
		.found = identity->found,
		.is_marked = identity->is_marked,
		.is_damaged = vmq_journal_get_found(host) == VMQ_JOURNAL_DAMAGED,
		.n_listed = agent != NULL ? agent_count_listed(agent, identity->found) : 0,
		.is_expected_replica = keeper_has_replica(keeper, keeper_get_own(keeper)),
		.is_found_replica = keeper_has_replica(keeper, identity->found)};
}

DiskDecision
identity_decide(const DiskFacts *facts)
{
	if (!facts->has_state)
		return DISK_WITHOUT_STATE;
	if (facts->has_lost_replica)
		return DISK_REPLICA_INCOMPLETE;
	if (facts->found != 0 && !facts->is_marked && facts->found != facts->expected)
		return DISK_JOURNAL_WITHOUT_MAP;
	if (facts->expected != 0 && facts->expected != facts->found && !facts->is_expected_replica)
		return DISK_JOURNAL_MISSING;
	if (facts->found != 0 && !facts->is_found_replica && facts->is_damaged &&
	    facts->n_listed > 1)
		return DISK_JOURNAL_DAMAGED;
	return DISK_SAME;
}

/*
 * Finds out whether the journal has ever been in a cluster map. As damage may erase signs of that, any of
 * three is enough: the journal stores its ID, it stores a cluster's ID, or its ID is not a hash of a name.
 */
static FormerCluster
find_former_cluster(VmqHost *host, const Identity *identity)
{
	uint64_t round = vmq_journal_get_found_extent(host).round;

	return (FormerCluster){.exists = identity->is_marked || identity->stored.cluster != 0 ||
	                                 !directory_is_named(identity->found),
	                       .id = identity->stored.cluster,
	                       .written_ms = round != 0 ? round >> STAMP_COUNTER_BITS : UINT64_MAX};
}

/* Copies the old state's cluster ID and disk ID into `setup`, before that state is set aside. */
static void
remember_old_disk(AgentSetup *setup, const Agent *old, uint64_t journal)
{
	uint64_t cluster = agent_get_cluster_of(old, journal);

	if (cluster != 0)
		setup->former = (FormerCluster){.exists = true, .id = cluster};
	setup->damaged_disk = agent_get_disk(old);
}

/* Reports the lost journal now: if this node founds a new cluster, no map will show the loss. */
static void
report_missing(const char *name)
{
	vmq_damage_report(NULL, "the journal of %s is missing, and had no replica in sync", name);
	vmq_damage_flush();
}

Agent *
identity_make_agent(VmqHost *host, Keeper *keeper, AgentSetup *setup, const AgentOps *ops,
                    void *data, Identity *identity, GError **error)
{
	keeper_keep_damaged(keeper);

	g_autoptr(GArray) copies = g_array_copy((GArray *) keeper_get_whole(keeper));

	*identity = look_at_journal(host, keeper, setup->name);
	setup->former = find_former_cluster(host, identity);
	setup->stopped_journal = identity->stored.stopped_at.round != 0 ? identity->found : 0;
	setup->state = keeper_get_state(keeper);
	if (identity->found != 0 && !keeper_has_replica(keeper, identity->found))
		g_array_append_val(copies, identity->found);
	setup->copies = (const uint64_t *) (void *) copies->data;
	setup->n_copies = copies->len;

	Agent *agent = NULL;

	if (setup->state != NULL &&
	    (agent = agent_new(setup, ops, data, vmq_now_ms(), error)) == NULL)
		return NULL;

	DiskFacts    facts = collect_facts(host, keeper, agent, identity);
	DiskDecision decision = identity_decide(&facts);

	if (decision == DISK_SAME && (facts.is_found_replica || facts.found == 0)) {
		identity->found = 0;
		keeper_set_own(keeper, 0);
	}
	if (decision == DISK_SAME)
		return agent;
	if (decision != DISK_WITHOUT_STATE) {
		vmq_warn("cluster", "this node joins as a new disk, because %s",
		         reason_texts[decision]);
		if (facts.found == 0 && agent_count_listed(agent, facts.expected) == 1)
			report_missing(setup->name);
		if (facts.is_marked || facts.found == 0 || facts.found == facts.expected)
			remember_old_disk(setup, agent, facts.found);
		agent_free(agent);
	}
	keeper_renew(keeper);
	keeper_set_own(keeper, identity->found);
	setup->state = NULL;
	setup->copies = NULL;
	setup->n_copies = 0;
	setup->disk = identity_draw();
	setup->found_journal = identity->found;
	return agent_new(setup, ops, data, vmq_now_ms(), error);
}
