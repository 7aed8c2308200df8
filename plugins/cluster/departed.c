/* SPDX-License-Identifier: Apache-2.0 */
/* departed.c - warns while the cluster lacks failover because nodes have left it */
#include "departed.h"

#include "failover/member.h"

#include <internal/health.h>
#include <internal/survey.h>
#include <vibemq/hash.h>

#define COMMAND "failover-members-here"

/* Right after a start, a link may not be up yet, so the question is repeated. */
#define MAX_FAILURES 10

static struct {
	GHashTable *names;   /* the set of members with which there was failover */
	uint64_t    version; /* of the map that had them; 0: this process has seen no failover */
	Survey     *question, *removal;
	unsigned    n_failures; /* of nodes to answer, and of questions to find a name */
} known;

static void
on_line(JsonObject *line, G_GNUC_UNUSED void *unused)
{
	const char *name = line_text(line, "member");

	if (known.version == 0 && *name != '\0')
		g_hash_table_add(known.names, g_strdup(name));
	known.n_failures += json_object_has_member(line, "error");
}

static void
on_end(G_GNUC_UNUSED void *unused)
{
	if (g_hash_table_size(known.names) == 0 && known.n_failures > 0 &&
	    ++known.n_failures < MAX_FAILURES)
		g_clear_pointer(&known.question, survey_free);
}

void
departed_update(const Cluster *cluster, const Map *map, bool survives)
{
	if (survives && map->version != known.version) {
		g_hash_table_remove_all(known.names);
		for (unsigned i = 0; i < map->n_members; i++)
			g_hash_table_add(known.names, g_strdup(map->members[i].name));
		known.version = map->version;
	} else if (known.version == 0 && known.question == NULL && cluster->is_ready) {
		known.question = survey_new(VMQ_ASK_INTERNAL, COMMAND, NULL);
		survey_set_callbacks(known.question, on_line, on_end, NULL);
	}
}

bool
departed_has(const Map *map, const char *name)
{
	return g_hash_table_contains(known.names, name) && map_find_known_disk(map, name) == 0;
}

void
departed_remove(char **names)
{
	g_autofree char *list = g_strjoinv("\n", names);

	while (*names != NULL && !g_hash_table_contains(known.names, *names))
		names++;
	g_clear_pointer(&known.removal, survey_free);
	if (*names != NULL)
		known.removal = survey_new(VMQ_ASK_INTERNAL, COMMAND, "without", list, NULL);
}

bool
departed_is_removing(void)
{
	return known.removal != NULL && survey_get_lines(known.removal) == NULL;
}

static const Map *
get_map(const Cluster *cluster)
{
	const Agent *agent = cluster->member != NULL ? member_get_agent(cluster->member) : NULL;

	return agent != NULL ? agent_get_map(agent) : NULL;
}

static void
check_health(void *data, VmqHealth *health)
{
	const Cluster *cluster = data;
	const Map     *map = get_map(cluster);
	g_autoptr(GList) names =
		g_list_sort(g_hash_table_get_keys(known.names), (GCompareFunc) strcmp);
	g_autoptr(GString) list = g_string_new(NULL);

	for (const GList *at = names; map != NULL && at != NULL; at = at->next)
		if (departed_has(map, at->data) && !g_str_equal(at->data, cluster->node_id))
			g_string_append_printf(list, "%s%s", list->len > 0 ? "," : "",
			                       (char *) at->data);

	g_autofree char *text = g_strdup_printf(
		"the cluster has had no failover since %s left, so it may not survive the loss "
		"of another node: start or replace what is missing, or accept the smaller cluster "
		"with `vibemqctl cluster remove %s`",
		list->str, list->str);

	if (list->len > 0)
		vmq_health_warn(health, "failover_lost", text);
}

static gboolean
is_missing(void *name, G_GNUC_UNUSED void *unused, void *map)
{
	return map_find_name(map, name) == NULL;
}

static VmqAnswerState
run_here(void *cluster, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	const char *without = vmq_request_get(request, "without");
	g_auto(GStrv) removed = g_strsplit(without != NULL ? without : "", "\n", -1);
	const Map *map = get_map(cluster);

	/* If no other node is missing, the operator has accepted a cluster without failover. */
	for (char **name = removed; map != NULL && *name != NULL; name++)
		if (g_hash_table_remove(known.names, *name) &&
		    g_hash_table_find(known.names, is_missing, (Map *) map) == NULL)
			g_hash_table_remove_all(known.names);

	g_autoptr(GList) names = g_hash_table_get_keys(known.names);

	for (const GList *at = names; at != NULL; at = at->next) {
		vmq_answer_line(answer, "member");
		vmq_answer_text(answer, "member", at->data);
	}
	return VMQ_ANSWER_DONE;
}

static const VmqArgument arguments[] = {
	{.name = "without", .value = "LINES", .help = "first forget these nodes, one in each line"},
	{.name = NULL},
};

static const VmqCommand commands[] = {
	{.name = COMMAND,
         .help = "lists the members with which the cluster last had failover",
         .arguments = arguments,
         .flags = VMQ_COMMAND_INTERNAL,
         .run = run_here},
	{.name = NULL},
};

void
departed_start(Cluster *cluster)
{
	known.names = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	vmq_commands_add(cluster->host, commands, cluster);
	vmq_health_add_check(cluster->host, check_health, cluster);
}

void
departed_stop(void)
{
	survey_free(known.question);
	survey_free(known.removal);
	g_clear_pointer(&known.names, g_hash_table_unref);
	memset(&known, 0, sizeof(known));
}
