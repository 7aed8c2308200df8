/* SPDX-License-Identifier: Apache-2.0 */
/* map_commands.c - operators look at the cluster map, and tell what only they know */
#include "map_commands.h"

#include "departed.h"
#include "failover/member.h"
#include "health.h"
#include "store/voters.h"

#include <vibemq/control.h>

/* How long commands wait until the map has changed. */
#define PATIENCE_MS 20000

static Agent *
get_agent(const Cluster *cluster, VmqAnswer *answer)
{
	Agent *agent = cluster->member != NULL ? member_get_agent(cluster->member) : NULL;

	if (cluster->member == NULL)
		vmq_answer_error(answer, "this node has no cluster map, so no replicas and no "
		                         "failover: that needs secret_file");
	else if (agent == NULL)
		vmq_answer_error(answer, "this node is starting: try again");
	return agent;
}

static const Map *
get_map(const Agent *agent, VmqAnswer *answer)
{
	if (agent != NULL && agent_get_map(agent) == NULL) {
		g_autofree char *text = agent_get_hold_text(agent);

		vmq_answer_error(answer, "%s", text);
	}
	return agent != NULL ? agent_get_map(agent) : NULL;
}

static void
put_id(VmqAnswer *answer, const char *key, uint64_t id)
{
	g_autofree char *text = g_strdup_printf("%016" G_GINT64_MODIFIER "x", id);

	vmq_answer_text(answer, key, text);
}

/* ---- cluster ---- */

static const char *
get_name(const Map *map, uint64_t disk)
{
	const MapMember *member = map_find_disk(map, disk);

	return member != NULL ? member->name : "(gone)";
}

/* A journal that only members with these names have a listed copy of; NULL: none. */
static const MapJournal *
find_journal_only_at(const Map *map, char **names)
{
	for (unsigned i = 0; i < map->n_journals; i++) {
		const MapCopies *copies = &map->journals[i].in_sync;
		unsigned         n_members = 0, n_named = 0;

		for (unsigned k = 0; k < copies->n; k++) {
			const MapMember *member = map_find_disk(map, copies->disks[k]);

			if (member == NULL)
				continue;
			n_members++;
			n_named += g_strv_contains((const char *const *) names, member->name) != 0;
		}
		if (n_named > 0 && n_named == n_members)
			return &map->journals[i];
	}
	return NULL;
}

static char *
find_silent_member(const Agent *agent, const Map *map)
{
	g_auto(GStrv) names = g_new0(char *, map->n_members + 1);

	for (unsigned i = 0, n = 0; i < map->n_members; i++)
		if (agent_guess(agent, &map->members[i]) != AGENT_MEMBER_UP)
			names[n++] = g_strdup(map->members[i].name);
	if (*names == NULL)
		return NULL;

	const MapJournal *journal = find_journal_only_at(map, names);
	g_autofree char  *list = g_strjoinv(", ", names);

	if (!agent_has_quorum(agent)) /* no node can be added then */
		return g_strdup_printf("it does not hear %s", list);
	if (journal == NULL)
		return g_strdup_printf(
			"%s does not answer: start or reconnect it, or add another node", *names);
	return g_strdup_printf("no node with a copy of the journal of %s answers here: start one; "
	                       "if one runs, check the network, and ask it for its view",
	                       journal->origin);
}

static char *
find_weak_member(const Cluster *cluster, const Agent *agent, const Map *map)
{
	unsigned n_voters = voters_count(map);
	char    *silence = find_silent_member(agent, map);

	if (silence != NULL)
		return silence;
	if (map->n_members == 1)
		return g_strdup("it has one node");

	g_autofree MapLoad *loads = map_count_loads(map);

	for (unsigned i = 0; i < map->n_members; i++)
		if (loads[i].n_written == 0)
			return g_strdup_printf(
				"%s has no journal: if that lasts, run `vibemqctl health` there",
				map->members[i].name);
	for (unsigned i = 0; cluster->store == NULL && i < map->n_members; i++)
		if (!voters_can_spare(map, n_voters, map->members[i].disk))
			return g_strdup_printf(
				"the other nodes would have no majority without %s, so its "
				"sessions would wait for it. A "
				"third node gives automatic failover (it needs no listeners, but a "
				"disk if "
				"the others have one), and so does another coordinator",
				map->members[i].name);
	return NULL;
}

static char *
find_weak_segments(const Cluster *cluster)
{
	ReplicatorStatus status = member_get_segments(cluster->member);

	if (status.untold != NULL)
		return g_strdup_printf("%s has not told yet which segments it has", status.untold);
	if (status.n_away > 0)
		return g_strdup_printf(
			"%u segments of long queues are out of reach: start or reconnect %s",
			status.n_away, status.absent);
	if (status.n_single > 0)
		return g_strdup_printf(
			"%u segments of long queues have only one copy: if that lasts, "
			"check that a second node has a disk with room",
			status.n_single);
	if (status.has_segments && status.is_counting)
		return g_strdup("the copies of segments are being counted");
	return NULL;
}

/* Why the loss of some node would not be survived, to be freed; NULL: it would. */
static char *
find_weakness(const Cluster *cluster, const Agent *agent, const Map *map)
{
	if (agent_is_stop_prepared(agent))
		return g_strdup(AGENT_STOP_IS_PREPARED);

	char *weakness = find_weak_member(cluster, agent, map);

	if (agent_get_store_problem(agent) != NULL) {
		g_free(weakness);
		return g_strdup(agent_get_store_problem(agent));
	}
	if (weakness != NULL)
		return weakness;
	if (member_get_mapless_node(cluster->member) != NULL)
		return g_strdup_printf("%s has no cluster map: give it " CLUSTER_MAP_OPTIONS,
		                       member_get_mapless_node(cluster->member));
	if (agent_get_hold(agent) != HOLD_NONE)
		return agent_get_hold_text(agent);
	for (unsigned i = 0; i < map->n_journals; i++) {
		const MapJournal *journal = &map->journals[i];

		if (journal->state == MAP_DRAINING)
			return g_strdup_printf("the journal of %s is still draining",
			                       journal->origin);
		if (journal->in_sync.n == 1)
			return g_strdup_printf(
				"the journal of %s has no listed replica: if that lasts, "
				"check `takeover` and the log of that node",
				journal->origin);
	}

	const char *unlinked = health_find_unlinked(cluster);

	if (unlinked != NULL)
		return g_strdup_printf("%s has no link with %s", cluster->node_id, unlinked);
	return find_weak_segments(cluster);
}

bool
map_commands_get_survives(const Cluster *cluster)
{
	const Agent     *agent = member_get_agent(cluster->member);
	const Map       *map = agent != NULL ? agent_get_map(agent) : NULL;
	g_autofree char *weakness = map != NULL ? find_weakness(cluster, agent, map) : NULL;

	if (map != NULL)
		departed_update(cluster, map, weakness == NULL);
	return map != NULL && weakness == NULL;
}

static void
put_summary(VmqAnswer *answer, const Cluster *cluster, const Agent *agent, const Map *map)
{
	g_autofree char *weakness = find_weakness(cluster, agent, map);
	const char      *risk = agent_has_quorum(agent)
	                                ? "the cluster may not survive the loss of a node: "
	                        : agent_get_hold(agent) == HOLD_NONE
	                                ? "this node has no quorum, so nothing can fail over to it: "
	                                : "this node has no quorum, and acknowledges nothing: ";
	g_autofree char *verdict =
		weakness != NULL ? g_strconcat(risk, weakness, NULL)
				 : g_strdup("the cluster survives the loss of any one node");

	departed_update(cluster, map, weakness == NULL);
	vmq_answer_line(answer, "cluster");
	put_id(answer, "cluster", map->cluster);
	vmq_answer_number(answer, "version", (int64_t) map->version);
	vmq_answer_text(answer, "coordinator", cluster->coordinator);
	vmq_answer_switch(answer, "survives", weakness == NULL);
	vmq_answer_text(answer, "verdict", verdict);
	vmq_answer_health(answer);
}

static void
put_member(VmqAnswer *answer, const Agent *agent, const MapMember *member)
{
	static const char *const states[] = {"up", "silent", "dead"};
	AgentGuess               guess = agent_guess(agent, member);

	vmq_answer_line(answer, "member");
	vmq_answer_text(answer, "member", member->name);
	vmq_answer_text(answer, "zone", member->zone);
	vmq_answer_text(answer, "state",
	                guess == AGENT_MEMBER_UP && member->is_leaving ? "leaving" : states[guess]);
	vmq_answer_switch(answer, "votes", member->votes);
	vmq_answer_switch(answer, "disk", member->has_disk);
}

static void
put_journal(VmqAnswer *answer, const Map *map, const MapJournal *journal)
{
	g_autoptr(GString) copies = g_string_new(NULL);

	for (unsigned i = 0; i < journal->in_sync.n; i++)
		g_string_append_printf(copies, "%s%s", i > 0 ? " " : "",
		                       get_name(map, journal->in_sync.disks[i]));
	vmq_answer_line(answer, "journal");
	put_id(answer, "journal", journal->id);
	vmq_answer_text(answer, "origin", journal->origin);
	vmq_answer_text(answer, "state", journal->state == MAP_ACTIVE ? "active" : "draining");
	vmq_answer_number(answer, "epoch", (int64_t) journal->epoch);
	vmq_answer_text(answer, "writer", get_name(map, journal->writer_disk));
	vmq_answer_text(answer, "copies", copies->str);
}

static VmqAnswerState
run_cluster(void *state, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	const Agent *agent = get_agent(state, answer);
	const Map   *map = get_map(agent, answer);

	(void) request;
	(void) position;
	if (map == NULL)
		return VMQ_ANSWER_DONE;
	put_summary(answer, state, agent, map);
	for (unsigned i = 0; i < map->n_members; i++)
		put_member(answer, agent, &map->members[i]);
	for (unsigned i = 0; i < map->n_journals; i++)
		put_journal(answer, map, &map->journals[i]);
	return VMQ_ANSWER_DONE;
}

/* ---- cluster-remove ---- */

static bool
may_remove(const Agent *agent, const char *name, bool force, VmqAnswer *answer)
{
	switch (agent_check_removal(agent, name, force)) {
	case AGENT_REMOVING:
		return true;
	case AGENT_NO_SUCH_MEMBER:
		vmq_answer_error(answer, "%s is no member: see `vibemqctl cluster`", name);
		break;
	case AGENT_MEMBER_ANSWERS:
		vmq_answer_error(
			answer,
			"%s answers, or has done so within takeover_after: stop it instead, and "
			"it hands everything over",
			name);
		break;
	case AGENT_HAS_LAST_COPY:
		vmq_answer_error(
			answer,
			"%s has the only listed copy of a journal, so acknowledged messages and "
			"sessions may be lost without it. If it never returns, add --force",
			name);
		break;
	case AGENT_NO_MAJORITY:
		vmq_answer_error(
			answer,
			"this node reaches no majority of the voters. If the others still run, "
			"removing them splits the cluster, and what only they have is lost. If "
			"they are gone for good, name all of them, with commas, and add --force");
		break;
	}
	return false;
}

/* All of them or none: a command that was refused must have given up no disk. */
static bool
begin_removal(const Cluster *cluster, Agent *agent, char **names, bool force, VmqAnswer *answer)
{
	if (*names == NULL) {
		vmq_answer_error(answer, "name a member: see `vibemqctl cluster`");
		return false;
	}
	if (agent_is_stop_prepared(agent)) {
		vmq_answer_error(answer, AGENT_STOP_IS_PREPARED);
		return false;
	}
	for (char **name = names; *name != NULL; name++)
		if (!departed_has(agent_get_map(agent), *name) &&
		    !may_remove(agent, *name, force, answer))
			return false;
	if (!force && find_journal_only_at(agent_get_map(agent), names) != NULL) {
		vmq_answer_error(answer, "these nodes have all listed copies of a journal, so "
		                         "acknowledged messages and sessions may be lost without "
		                         "them. If they never return, add --force");
		return false;
	}
	if (!force && member_get_segments(cluster->member).n_away > 0) {
		vmq_answer_error(answer,
		                 "long queues have segments that no node in reach has, so "
		                 "acknowledged messages may be lost without these nodes. If "
		                 "they never return, add --force");
		return false;
	}
	for (char **name = names; *name != NULL; name++)
		if (!departed_has(agent_get_map(agent), *name))
			agent_remove(agent, *name, force);
	departed_remove(names);
	return true;
}

static VmqAnswerState
run_remove(void *state, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	Agent      *agent = get_agent(state, answer);
	const Map  *map = get_map(agent, answer);
	const char *list = vmq_request_get(request, "member");
	bool        is_first = *position == 0, is_any_left = false;

	if (map == NULL)
		return VMQ_ANSWER_DONE;

	g_auto(GStrv) names = g_strsplit(list, ",", map_find_known_disk(map, list) != 0 ? 1 : -1);

	if (is_first &&
	    !begin_removal(state, agent, names, vmq_request_get(request, "force") != NULL, answer))
		return VMQ_ANSWER_DONE;
	if (is_first)
		*position = (uint64_t) vmq_now_ms() + PATIENCE_MS;
	for (char **name = names; *name != NULL; name++)
		is_any_left |= map_find_known_disk(map, *name) != 0;
	if ((is_any_left || departed_is_removing()) && (uint64_t) vmq_now_ms() < *position)
		return VMQ_ANSWER_LATER;
	if (is_any_left) {
		vmq_answer_error(answer,
		                 "the map has not changed yet, and this node goes on trying: "
		                 "every other member has to answer, or to be removed, too");
		return VMQ_ANSWER_DONE;
	}
	vmq_answer_line(answer, "removed");
	vmq_answer_text(answer, "removed", list);
	return VMQ_ANSWER_DONE;
}

/* ---- cluster-found ---- */

static VmqAnswerState
run_found(void *state, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	Agent *agent = get_agent(state, answer);

	(void) request;
	if (agent == NULL)
		return VMQ_ANSWER_DONE;
	if (*position == 0 && !agent_found(agent)) {
		vmq_answer_error(answer,
		                 "this node knows a cluster, or hears a node that does: see "
		                 "`vibemqctl cluster`");
		return VMQ_ANSWER_DONE;
	}
	if (*position == 0)
		*position = (uint64_t) vmq_now_ms() + PATIENCE_MS;
	if (agent_get_map(agent) == NULL && (uint64_t) vmq_now_ms() < *position)
		return VMQ_ANSWER_LATER;
	if (get_map(agent, answer) != NULL) {
		vmq_answer_line(answer, "founded");
		put_id(answer, "founded", agent_get_map(agent)->cluster);
	}
	return VMQ_ANSWER_DONE;
}

/* ---- cluster-restore ---- */

static VmqAnswerState
run_restore(void *state, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	static const char *const refusals[] = {
		[AGENT_STORE_IS_BUILTIN] = "the nodes keep the map themselves: this command is for "
					   "the coordinators etcd and kubernetes",
		[AGENT_STORE_IS_SOUND] = "this node has found nothing wrong with the store",
		[AGENT_LATER_MAP_IS_KNOWN] =
			"another node knows a later map: run the command there",
		[AGENT_MEMBER_IS_SILENT] = "a member does not answer (see `vibemqctl cluster`). If "
					   "it knows a later map, "
					   "acknowledged messages may be lost: start it, or if it "
					   "is gone for good, add "
					   "--force",
	};
	Agent     *agent = get_agent(state, answer);
	const Map *map = get_map(agent, answer);

	if (map == NULL)
		return VMQ_ANSWER_DONE;
	if (*position == 0) {
		AgentRestore result =
			agent_restore_store(agent, vmq_request_get(request, "force") != NULL);

		if (result != AGENT_RESTORING) {
			vmq_answer_error(answer, "%s", refusals[result]);
			return VMQ_ANSWER_DONE;
		}
		*position = (uint64_t) vmq_now_ms() + PATIENCE_MS;
	}
	if (agent_get_store_problem(agent) == NULL) {
		vmq_answer_line(answer, "map");
		vmq_answer_number(answer, "version", (int64_t) map->version);
	} else if ((uint64_t) vmq_now_ms() < *position) {
		return VMQ_ANSWER_LATER;
	} else {
		vmq_answer_error(answer, "the map was not put back: %s",
		                 agent_get_store_problem(agent));
	}
	return VMQ_ANSWER_DONE;
}

/* ---- cluster-freeze ---- */

/* How many members, whichever they are, the others can start without. */
static unsigned
count_spare_nodes(const Cluster *cluster, const Map *map)
{
	g_autofree char *weakness = find_weak_segments(cluster);
	unsigned n = cluster->store == NULL ? (voters_count(map) - 1) / 2 : map->n_members - 1;

	if (!agent_has_quorum(member_get_agent(cluster->member))) /* the map may be outdated */
		return 0;
	for (unsigned i = 0; i < map->n_journals; i++)
		n = MIN(n, map->journals[i].in_sync.n - 1);
	return weakness != NULL || member_get_segments(cluster->member).n_short > 0 ? 0 : n;
}

static VmqAnswerState
run_freeze(void *state, const VmqRequest *request, VmqAnswer *answer,
           G_GNUC_UNUSED uint64_t *position)
{
	const Cluster *cluster = state;
	Agent         *agent = cluster->stand_in == NULL ? get_agent(cluster, answer) : NULL;
	const Map     *map = get_map(agent, answer);
	bool           prepares = vmq_request_get(request, "cancel") == NULL;

	if (map == NULL)
		return VMQ_ANSWER_DONE;
	for (unsigned i = 0; prepares && i < map->n_members; i++) {
		if (map->members[i].has_disk)
			continue;
		vmq_answer_error(
			answer,
			"%s has no persist, so it cannot keep its sessions and its vote: stop "
			"such nodes first, or remove them if they are dead",
			map->members[i].name);
		return VMQ_ANSWER_DONE;
	}
	if (!agent_prepare_stop(agent, prepares)) {
		vmq_answer_error(answer, "this node is joining or stopping: use --cancel, let it "
		                         "finish, and try again");
		return VMQ_ANSWER_DONE;
	}
	vmq_answer_line(answer, "stop");
	vmq_answer_switch(answer, "prepared", prepares);
	if (prepares)
		vmq_answer_number(answer, "spare_nodes", count_spare_nodes(cluster, map));
	return VMQ_ANSWER_DONE;
}

static const VmqArgument freeze_arguments[] = {
	{.name = "cancel", .help = "nodes fail over and hand over again"},
	{.name = NULL},
};

static const VmqArgument restore_arguments[] = {
	{.name = "force", .help = "also if a member does not answer"},
	{.name = NULL},
};

static const VmqArgument remove_arguments[] = {
	{.name = "member",
         .value = "NODE",
         .help = "its name; or several, separated by commas",
         .is_first = true,
         .is_required = true},
	{.name = "force", .help = "also if acknowledged messages may be lost"},
	{.name = NULL},
};

static const VmqCommand table[] = {
	{.name = "cluster",
         .help = "shows the cluster's members and copies, and whether it can lose a node",
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_RECORD,
         .run = run_cluster},
	{.name = "cluster-remove",
         .help = "removes a dead node from the cluster for good",
         .arguments = remove_arguments,
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_CHANGES,
         .run = run_remove},
	{.name = "cluster-freeze",
         .help = "prepares a stop of the whole cluster: each node keeps its data and vote",
         .arguments = freeze_arguments,
         .flags = VMQ_COMMAND_CHANGES,
         .run = run_freeze},
	{.name = "cluster-found",
         .help = "founds a cluster on a node that waits for its seeds",
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_CHANGES,
         .run = run_found},
	{.name = "cluster-restore",
         .help = "puts the cluster map back into etcd or Kubernetes after a loss there",
         .arguments = restore_arguments,
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_CHANGES,
         .run = run_restore},
	{.name = NULL},
};

void
map_commands_add(Cluster *cluster)
{
	vmq_commands_add(cluster->host, table, cluster);
	health_add_check(cluster);
	departed_start(cluster);
}
