/* SPDX-License-Identifier: Apache-2.0 */
/* identity.c - decides at the start whether this node's disk is still the one that the map knows */
#include "failover/identity.h"

#include "relay/directory.h"

#include <errno.h>
#include <unistd.h>

#include <internal/damage.h>
#include <vibemq/log.h>

/* A round is named by a VmqStamp, which has the milliseconds above so many bits. */
#define STAMP_COUNTER_BITS 16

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
identity_of_old_journal(const char *name)
{
	g_autofree char *sum = g_compute_checksum_for_string(G_CHECKSUM_SHA256, name, -1);

	sum[8] = '\0';
	return MAX(g_ascii_strtoull(sum, NULL, 16), 1);
}

static void
on_sink(const char *name, void *data)
{
	Identity *identity = data;

	identity->was_alone |= g_str_equal(name, VMQ_SINK_ALONE);
	if (g_str_has_prefix(name, IDENTITY_STOPPED)) {
		char         *rest;
		ReplicaExtent extent = {
			g_ascii_strtoull(name + strlen(IDENTITY_STOPPED), &rest, 10)};

		extent.n_units = g_ascii_strtoull(rest, NULL, 10);
		if (replica_reaches_further(extent, identity->stopped_at))
			identity->stopped_at = extent;
	}
	if (g_str_has_prefix(name, CLUSTER_JOURNAL_PREFIX))
		identity->found = g_ascii_strtoull(name + strlen(CLUSTER_JOURNAL_PREFIX), NULL, 16);
	else if (g_str_has_prefix(name, IDENTITY_CLUSTER_PREFIX))
		identity->cluster =
			g_ascii_strtoull(name + strlen(IDENTITY_CLUSTER_PREFIX), NULL, 16);
}

static Identity
look_at_journal(VmqHost *host, const Keeper *keeper, const char *name)
{
	Identity identity = {0};
	uint64_t expected = keeper_get_own(keeper);

	vmq_journal_list_sinks(host, on_sink, &identity);
	identity.is_marked = identity.found != 0;
	if (identity.is_marked || vmq_journal_get_found(host) == VMQ_JOURNAL_EMPTY)
		return identity;

	/* The mark may be what the damage has hit; a named journal gets it when it is first opened. */
	if (expected != 0 &&
	    (directory_is_named(expected) || vmq_journal_get_found(host) == VMQ_JOURNAL_DAMAGED))
		identity.found = expected;
	else
		identity.found = identity_of_old_journal(name);
	return identity;
}

/* Why the disk is not what it was; NULL: it is. */
static const char *
find_loss(VmqHost *host, const Keeper *keeper, const Agent *agent, const Identity *identity)
{
	uint64_t expected = keeper_get_own(keeper);

	if (keeper_get_lost(keeper)->len > 0)
		return "a replica in its memory is incomplete";
	if (identity->found != 0 && !identity->is_marked && identity->found != expected)
		return "its journal was written without a cluster map";
	if (expected != 0 && expected != identity->found && !keeper_has_replica(keeper, expected))
		return "its journal is missing";
	if (identity->found != 0 && !keeper_has_replica(keeper, identity->found) &&
	    vmq_journal_get_found(host) == VMQ_JOURNAL_DAMAGED &&
	    agent_count_listed(agent, identity->found) > 1)
		return "its journal is damaged, and another node has a whole one";
	return NULL;
}

/* Damage may have hit either mark of the journal. Only a map gives it an ID that is not a name's. */
static FormerCluster
find_former_cluster(VmqHost *host, const Identity *identity)
{
	uint64_t round = vmq_journal_get_found_extent(host).round;

	return (FormerCluster){.exists = identity->is_marked || identity->cluster != 0 ||
	                                 !directory_is_named(identity->found),
	                       .id = identity->cluster,
	                       .written_ms = round != 0 ? round >> STAMP_COUNTER_BITS : UINT64_MAX};
}

/* The state that is about to be set aside knows the cluster even if the journal does not. */
static void
remember_old_disk(AgentSetup *setup, const Agent *old, uint64_t journal)
{
	uint64_t cluster = agent_get_cluster_of(old, journal);

	if (cluster != 0)
		setup->former = (FormerCluster){.exists = true, .id = cluster};
	setup->damaged_disk = agent_get_disk(old);
}

/* A cluster of one is founded anew, so no later map would show this loss. */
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
	setup->stopped_journal = identity->stopped_at.round != 0 ? identity->found : 0;
	setup->state = keeper_get_state(keeper);
	if (setup->state != NULL) {
		bool is_superseded = keeper_has_replica(keeper, identity->found);

		if (identity->found != 0 && !is_superseded)
			g_array_append_val(copies, identity->found);
		setup->copies = (const uint64_t *) (void *) copies->data;
		setup->n_copies = copies->len;

		Agent      *agent = agent_new(setup, ops, data, vmq_now_ms(), error);
		const char *loss = agent != NULL ? find_loss(host, keeper, agent, identity) : NULL;

		if (agent != NULL && loss == NULL && (is_superseded || identity->found == 0)) {
			identity->found = 0;
			keeper_set_own(keeper, 0);
		}
		if (loss == NULL)
			return agent;
		vmq_warn("cluster", "this node joins as a new disk, because %s", loss);
		if (identity->found == 0 && agent_count_listed(agent, keeper_get_own(keeper)) == 1)
			report_missing(setup->name);
		if (identity->is_marked || identity->found == 0 ||
		    identity->found == keeper_get_own(keeper))
			remember_old_disk(setup, agent, identity->found);
		agent_free(agent);
	}
	keeper_renew(keeper);
	keeper_set_own(keeper, identity->found);
	setup->state = NULL;
	setup->copies = NULL;
	setup->n_copies = 0;
	setup->disk = identity_draw();
	setup->old_journal = identity->found;
	return agent_new(setup, ops, data, vmq_now_ms(), error);
}
