/* SPDX-License-Identifier: Apache-2.0 */
/* coverage.c - a command that reads or changes sessions fails unless every node with sessions has run it */
#include "control/common/coverage.h"

#include "base/clock.h"
#include "core/common/core.h"
#include "session/moves/departures.h"

#include <vibemq/loop.h>

/* The member of an error that says when a session has left. The asked node ignores it if that was before the command. */
#define LEFT_AGO "left_ago_ms"

/* Nodes that answer do so sooner. */
#define MOST_LEFT_AGO_MS 10000

struct Coverage {
	const VmqRequest *request;
	int64_t           began_ms;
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
	view.ops->list_nodes(
		view.state,
		g_str_has_prefix(coverage->request->command->command->name, "withdraw-"), each,
		coverage);
}

Coverage *
coverage_new(const VmqRequest *request)
{
	unsigned flags = request->command->command->flags;

	if (view.ops == NULL || request->node != NULL || flags & VMQ_COMMAND_ONE_NODE ||
	    !(flags & VMQ_COMMAND_NEEDS_ALL_NODES))
		return NULL;

	Coverage *coverage = g_new(Coverage, 1);

	*coverage = (Coverage){
		.request = request,
		.began_ms = clock_monotonic_ms(),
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

bool
coverage_lacks_nodes(const Coverage *coverage)
{
	return coverage != NULL && !coverage->request->means_one &&
	       (g_hash_table_size(coverage->problems) > 0 || coverage->silent->len > 0);
}

/* An error ends the answer of this node, so only the last worker writes it. */
VmqAnswerState
coverage_end_search(const VmqRequest *request, VmqAnswer *answer, const char *name)
{
	if (name == NULL || request->node != NULL || vmq_worker_here() + 1 < vmq_workers())
		return VMQ_ANSWER_DONE;

	int64_t ago_ms = departures_get_age_ms(name);

	if (ago_ms > MOST_LEFT_AGO_MS)
		return VMQ_ANSWER_DONE;
	vmq_answer_error(answer, "a session has moved to another node meanwhile, and may have been "
	                         "missed: try again");
	vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_UNAVAILABLE);
	vmq_answer_switch(answer, VMQ_ERROR_UNANSWERED, true);
	vmq_answer_number(answer, LEFT_AGO, ago_ms);
	return VMQ_ANSWER_DONE;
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

static bool
has_left_before(const Coverage *coverage, VmqBytes error)
{
	static const char key[] = "\"" LEFT_AGO "\":";

	const char *member = memmem(error.data, error.size, key, strlen(key));

	return member != NULL && g_ascii_strtoll(member + strlen(key), NULL, 10) >
	                                 clock_monotonic_ms() - coverage->began_ms + 1;
}

/* A node without the client's session may still list its earlier connections. */
static bool
is_result(const Coverage *coverage, VmqBytes lines)
{
	if (coverage->request->command->command->flags & VMQ_COMMAND_RECORD)
		return contains(lines, "{\"type\":\"client\"");
	return lines.size > 0 && !contains(lines, "{\"type\":\"warning\"");
}

/* Quotation marks in texts are escaped, so the searches find only members. */
VmqBytes
coverage_take(Coverage *coverage, VmqBytes lines, bool is_end)
{
	VmqBytes error = answer_find_error(lines);

	if (contains(error, "\"" VMQ_ERROR_UNANSWERED "\":true")) {
		if (!has_left_before(coverage, error))
			g_string_append_len(coverage->silent, (const char *) error.data,
			                    (gssize) error.size);
		lines.size -= error.size;
		error.size = 0;
	}
	coverage->has_error |= error.size > 0;
	coverage->has_result |= error.size == 0 && is_result(coverage, lines);
	return is_end ? append_errors(coverage, lines) : lines;
}

uint64_t
coverage_count_unrelayed(GHashTable *goals)
{
	return view.ops != NULL ? view.ops->count_unrelayed(view.state, goals) : 0;
}
