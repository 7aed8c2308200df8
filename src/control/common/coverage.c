/* SPDX-License-Identifier: Apache-2.0 */
/* coverage.c - a command that deletes something fails unless every node with sessions has run it */
#include "control/common/coverage.h"

#include "core/common/core.h"

struct Coverage {
	const VmqRequest *request;
	GHashTable       *asked;    /* a set of the names of other nodes */
	GHashTable       *problems; /* the name of a node -> a static text */
	GString          *silent;   /* the errors that stand for nodes which have not answered */
	bool      has_result, has_error; /* in the answers of the other nodes, or of this one */
	VmqAnswer end;
};

static struct {
	const VmqClusterView *ops;
	void                 *state;
} view;

void
vmq_set_cluster_view(const VmqClusterView *ops, void *state)
{
	view.ops = ops;
	view.state = state;
}

static void
note_problem(const char *node, const char *problem, void *data)
{
	Coverage *coverage = data;

	if (problem != NULL)
		g_hash_table_insert(coverage->problems, g_strdup(node), (char *) problem);
}

/* Only the steps of "withdraw" promise something about the queues of other brokers in the cluster. */
static void
list_nodes(Coverage *coverage, void (*each)(const char *node, const char *problem, void *data))
{
	view.ops->list_nodes(view.state,
	                     coverage->request->command->command->flags & VMQ_COMMAND_INTERNAL,
	                     each, coverage);
}

Coverage *
coverage_new(const VmqRequest *request)
{
	if (view.ops == NULL || request->node != NULL ||
	    !(request->command->command->flags & VMQ_COMMAND_NEEDS_ALL_NODES))
		return NULL;

	Coverage *coverage = g_new(Coverage, 1);

	*coverage = (Coverage){
		.request = request,
		.asked = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL),
		.problems = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL),
		.silent = g_string_new(NULL),
	};
	answer_begin(&coverage->end, NULL);
	coverage_note_asked(coverage, core.node_id);
	list_nodes(coverage, note_problem);
	return coverage;
}

void
coverage_free(Coverage *coverage)
{
	if (coverage == NULL)
		return;
	g_hash_table_unref(coverage->asked);
	g_hash_table_unref(coverage->problems);
	g_string_free(coverage->silent, TRUE);
	answer_clear(&coverage->end);
	g_free(coverage);
}

void
coverage_note_asked(Coverage *coverage, const char *node)
{
	if (coverage != NULL)
		g_hash_table_add(coverage->asked, g_strdup(node));
}

static void
check_at_end(const char *node, const char *problem, void *data)
{
	Coverage *coverage = data;

	if (problem == NULL && !g_hash_table_contains(coverage->asked, node))
		problem = "this node has only just joined";
	note_problem(node, problem, coverage);
}

static void
put_problem(void *node, void *problem, void *data)
{
	VmqAnswer *answer = data;

	answer->node = node;
	vmq_answer_error(answer,
	                 "%s, so its sessions may have been missed; try again later. If it is "
	                 "gone for good, name each running node in turn with --node",
	                 (const char *) problem);
	vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_UNAVAILABLE);
}

/* A client has one connection. Without a cluster map, it can have a session on each node. */
static bool
has_found_all(const Coverage *coverage)
{
	return coverage->request->means_one && coverage->has_result &&
	       (!request_is_durable(coverage->request) ||
	        view.ops->are_sessions_unique(view.state));
}

static VmqBytes
append_errors(Coverage *coverage, VmqBytes lines)
{
	VmqAnswer *end = &coverage->end;

	g_string_append_len(end->text, (const char *) lines.data, (gssize) lines.size);
	if (view.ops != NULL && has_found_all(coverage))
		return answer_end(end);
	g_string_append(end->text, coverage->silent->str);
	if (view.ops != NULL)
		list_nodes(coverage, check_at_end);

	/* One error is enough, and that of a wrong request must not look as if it would pass. */
	if (!coverage->has_error && coverage->silent->len == 0)
		g_hash_table_foreach(coverage->problems, put_problem, end);
	return answer_end(end);
}

static bool
contains(VmqBytes lines, const char *text)
{
	return lines.size > 0 && memmem(lines.data, lines.size, text, strlen(text)) != NULL;
}

/* Quotation marks in texts are escaped, so the searches find only members. */
VmqBytes
coverage_take(Coverage *coverage, VmqBytes lines, bool is_end)
{
	VmqBytes error = answer_find_error(lines);

	if (contains(error, "\"" VMQ_ERROR_UNANSWERED "\":true")) {
		g_string_append_len(coverage->silent, (const char *) error.data,
		                    (gssize) error.size);
		lines.size -= error.size;
	} else if (error.size > 0) {
		coverage->has_error = true;
	} else if (lines.size > 0 && !contains(lines, "{\"type\":\"warning\"")) {
		coverage->has_result = true;
	}
	return is_end ? append_errors(coverage, lines) : lines;
}

uint64_t
coverage_count_unrelayed(GHashTable *goals)
{
	return view.ops != NULL ? view.ops->count_unrelayed(view.state, goals) : 0;
}
