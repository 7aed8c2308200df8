/* SPDX-License-Identifier: Apache-2.0 */
/* departed.c - warns while the cluster lacks failover because nodes have left it */
#include "departed.h"

#include "failover/member.h"

#include <internal/health.h>
#include <internal/survey.h>

#define COMMAND "failover-members-here"

static struct {
	GTree   *names;   /* its keys are the members with which there was failover */
	uint64_t version; /* of the map that had them; 0: this process has seen no failover */
	Survey  *question, *removal;
} known;

static int
compare_names(gconstpointer a, gconstpointer b, G_GNUC_UNUSED gpointer unused)
{
	return strcmp(a, b);
}

static void
clear_names(void)
{
	g_clear_pointer(&known.names, g_tree_unref);
	known.names = g_tree_new_full(compare_names, NULL, g_free, NULL);
}

static bool
has_name(const char *name)
{
	return g_tree_lookup_node(known.names, name) != NULL;
}

static void
add_name(const char *name)
{
	if (*name != '\0')
		g_tree_insert(known.names, g_strdup(name), NULL);
}

static void
on_line(JsonObject *line, G_GNUC_UNUSED void *unused)
{
	if (known.version == 0)
		add_name(survey_get_text(line, "member"));
}

void
departed_update(const Cluster *cluster, const Map *map, bool survives)
{
	if (survives && map->version != known.version) {
		clear_names();
		for (unsigned i = 0; i < map->n_members; i++)
			add_name(map->members[i].name);
		known.version = map->version;
	} else if (known.version == 0 && known.question == NULL && cluster->is_ready) {
		known.question = survey_new(VMQ_ASK_INTERNAL, COMMAND, NULL);
		survey_set_callbacks(known.question, on_line, NULL, NULL);
	}
}

bool
departed_has(const Map *map, const char *name)
{
	return has_name(name) && map_find_known_disk(map, name) == 0;
}

void
departed_remove(char **names)
{
	g_autofree char *list = g_strjoinv("\n", names);

	while (*names != NULL && !has_name(*names))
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

/* Returns the departed nodes as a new string, with `separator` between them. */
static char *
join_departed(const Cluster *cluster, const char *separator)
{
	const Map *map = get_map(cluster);
	GString   *text = g_string_new(NULL);

	for (GTreeNode *at = g_tree_node_first(known.names); at != NULL; at = g_tree_node_next(at))
		if (map != NULL && departed_has(map, g_tree_node_key(at)) &&
		    !g_str_equal(g_tree_node_key(at), cluster->node_id))
			g_string_append_printf(text, "%s%s", text->len > 0 ? separator : "",
			                       (char *) g_tree_node_key(at));
	return g_string_free(text, FALSE);
}

static void
check_health(void *cluster, VmqHealth *health)
{
	g_autofree char *names = join_departed(cluster, " and ");
	g_autofree char *list = join_departed(cluster, ",");
	g_autofree char *text = g_strdup_printf(
		"the cluster has had no failover since %s left, so it may not survive the loss "
		"of another node: start or replace what is missing, or accept the smaller cluster "
		"with `vibemqctl cluster remove %s`",
		names, list);

	if (*names != '\0')
		vmq_health_warn(health, "failover_lost", text);
}

/* If all other nodes are members, the operator has accepted a cluster without failover. */
static void
forget(const Map *map, const char *name)
{
	if (map == NULL || !g_tree_remove(known.names, name))
		return;
	for (GTreeNode *at = g_tree_node_first(known.names); at != NULL; at = g_tree_node_next(at))
		if (map_find_name(map, g_tree_node_key(at)) == NULL)
			return;
	clear_names();
}

static VmqAnswerState
run_here(void *cluster, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	const char *without = vmq_request_get(request, "without");
	g_auto(GStrv) removed = g_strsplit(without != NULL ? without : "", "\n", -1);

	for (char **name = removed; *name != NULL; name++)
		forget(get_map(cluster), *name);
	for (GTreeNode *at = g_tree_node_first(known.names); at != NULL;
	     at = g_tree_node_next(at)) {
		vmq_answer_line(answer, "member");
		vmq_answer_text(answer, "member", g_tree_node_key(at));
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
	clear_names();
	vmq_commands_add(cluster->host, commands, cluster);
	vmq_health_add_check(cluster->host, check_health, cluster);
}

void
departed_stop(void)
{
	survey_free(known.question);
	survey_free(known.removal);
	g_clear_pointer(&known.names, g_tree_unref);
	memset(&known, 0, sizeof(known));
}
