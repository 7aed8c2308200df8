/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rebalance.c - the command that disconnects the surplus of full nodes, and its steps on each node
 *
 * The node that is asked counts the clients of all, has the fullest one disconnect a few (balance.h),
 * and pauses. The other nodes keep no state, so everything ends with the command.
 */
#include "control/clients/rebalance.h"

#include "base/clock.h"
#include "control/clients/balance.h"
#include "control/common/answer.h"
#include "control/health/health.h"
#include "core/common/client_workers.h"
#include "core/common/hold.h"
#include "net/conn.h"
#include "net/listener/listener.h"
#include "net/transport/address.h"

#include <internal/control.h>
#include <internal/survey.h>
#include <vibemq/loop.h>

#define PER_SECOND  50
#define PATIENCE_S  30
#define MAX_NUMBER  10000
#define PROGRESS_MS 1000

/* If it is wrong, the answer gets an error. */
static int64_t
read_number(const VmqRequest *request, const char *name, gint64 number, VmqAnswer *answer)
{
	const char *text = vmq_request_get(request, name);

	if (text != NULL && !answer->has_error &&
	    !g_ascii_string_to_signed(text, 10, 1, MAX_NUMBER, &number, NULL))
		vmq_answer_error(answer, "%s: \"%s\" is not a number from 1 to %d", name, text,
		                 MAX_NUMBER);
	return number;
}

/* ---- on each node ---- */

/* A node without a listener on the network, such as one that drains or only votes, has no share. */
static bool
takes_clients(void)
{
	ListenerInfo listener;

	for (unsigned i = 0; listeners_get(i, &listener); i++)
		if (address_unix_name(listener.address) == NULL)
			return true;
	return false;
}

static VmqAnswerState
run_look(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	if (!takes_clients())
		return VMQ_ANSWER_DONE;
	if (!health_is_ready() || hold_explain() != NULL) {
		vmq_answer_error(answer, "this node is not serving; see `vibemqctl health`");
		return VMQ_ANSWER_DONE;
	}
	vmq_answer_line(answer, "load");
	vmq_answer_number(answer, "clients", conns_count_outside());
	return VMQ_ANSWER_DONE;
}

/* The workers divide the count; the turn says which ones get the remainder. */
static VmqAnswerState
run_shed(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	unsigned n = (unsigned) read_number(request, "count", 1, answer);
	unsigned turn = (unsigned) read_number(request, "turn", 1, answer);
	unsigned own = client_workers_share(vmq_worker_here(), n, turn);

	if (answer->has_error)
		return VMQ_ANSWER_DONE;
	vmq_answer_line(answer, "shed");
	vmq_answer_number(answer, "clients", conns_send_elsewhere(own));
	return VMQ_ANSWER_DONE;
}

/* ---- on the node that is asked ---- */

typedef enum { PAUSING, COUNTING, SHEDDING } Phase;

typedef struct {
	Phase    phase;
	Survey  *survey; /* NULL while it pauses */
	Balance  balance;
	unsigned n_nodes; /* of the balance; 0: that has not begun */
	int64_t  n_disconnected;
	int64_t  step_ms, progress_ms; /* when the next ones are due */
} Rebalance;

static void
set_phase(Rebalance *rebalance, Phase next, Survey *survey)
{
	g_assert((next == PAUSING) == (survey == NULL));
	survey_free(rebalance->survey);
	rebalance->survey = survey;
	rebalance->phase = next;
}

static void
put_progress(Rebalance *rebalance, const GPtrArray *loads, BalanceState state, VmqAnswer *answer)
{
	g_autoptr(GString) spread = g_string_new(NULL);

	for (unsigned i = 0; i < loads->len; i++)
		g_string_append_printf(spread, "%s%s %" G_GINT64_FORMAT, i > 0 ? ", " : "",
		                       line_text(loads->pdata[i], "node"),
		                       line_number(loads->pdata[i], "clients"));
	vmq_answer_line(answer, "rebalance");
	vmq_answer_number(answer, "at_ms", clock_wall_ms());
	vmq_answer_text(answer, "spread", spread->str);
	vmq_answer_number(answer, "disconnected", rebalance->n_disconnected);
	vmq_answer_number(answer, "to_move", rebalance->balance.n_lacking);
	vmq_answer_text(answer, "result", state == BALANCE_EVEN ? "balanced" : NULL);
	rebalance->progress_ms = vmq_now_ms() + PROGRESS_MS;
}

/* Returns whether the command has ended. */
static bool
take_loads(Rebalance *rebalance, const GPtrArray *loads, VmqAnswer *answer)
{
	if (rebalance->n_nodes != 0 && rebalance->n_nodes != loads->len) {
		vmq_answer_error(answer, "stopped, because a node has come or gone: try again when "
		                         "`vibemqctl health` says healthy");
		return true;
	}
	if (loads->len < 2) {
		vmq_answer_error(answer,
		                 "there is nothing to balance: fewer than two nodes take clients");
		return true;
	}

	g_autofree int64_t *clients = g_new(int64_t, loads->len);

	for (unsigned i = 0; i < loads->len; i++)
		clients[i] = line_number(loads->pdata[i], "clients");
	if (rebalance->n_nodes == 0)
		balance_begin(&rebalance->balance, clients, loads->len, vmq_now_ms());
	rebalance->n_nodes = loads->len;

	BalanceStep step = balance_step(&rebalance->balance, clients, loads->len, vmq_now_ms());
	g_autofree char *count = g_strdup_printf("%" G_GINT64_FORMAT, step.n);
	g_autofree char *turn = g_strdup_printf("%d", g_random_int_range(1, MAX_NUMBER));

	if (step.state != BALANCE_GOES_ON || vmq_now_ms() >= rebalance->progress_ms)
		put_progress(rebalance, loads, step.state, answer);
	if (step.state == BALANCE_STUCK)
		vmq_answer_error(
			answer,
			"stopped, because it does not help: no client has arrived at the emptier "
			"nodes for %" G_GINT64_FORMAT " s. Check that the load balancer knows "
			"all nodes and is not sticky; if clients reconnect late, raise --wait",
			rebalance->balance.patience_ms / 1000);
	if (step.n > 0)
		set_phase(rebalance, SHEDDING,
		          survey_new(VMQ_ASK_INTERNAL | VMQ_ASK_MAY_CHANGE, "rebalance-shed",
		                     "node", line_text(loads->pdata[step.node], "node"), "count",
		                     count, "turn", turn, NULL));
	return step.state != BALANCE_GOES_ON;
}

/* Nobody is disconnected while a node is in trouble. Returns whether the command has ended. */
static bool
take_error(Rebalance *rebalance, JsonObject *line, VmqAnswer *answer)
{
	g_autofree char *text =
		g_strjoin(": ", line_text(line, "node"), line_text(line, "error"), NULL);

	if (vmq_now_ms() - rebalance->balance.helped_ms >= rebalance->balance.patience_ms) {
		vmq_answer_error(answer, "stopped after %" G_GINT64_FORMAT " disconnections: %s",
		                 rebalance->n_disconnected, text);
	} else if (vmq_now_ms() >= rebalance->progress_ms) {
		vmq_answer_line(answer, "paused");
		vmq_answer_number(answer, "at_ms", clock_wall_ms());
		vmq_answer_text(answer, "result", "paused");
		vmq_answer_text(answer, "why", text);
		rebalance->progress_ms = vmq_now_ms() + PROGRESS_MS;
	}
	return answer->has_error;
}

static int
by_node(gconstpointer a, gconstpointer b)
{
	return strcmp(line_text(*(JsonObject *const *) a, "node"),
	              line_text(*(JsonObject *const *) b, "node"));
}

/* Returns whether the command has ended. */
static bool
take_survey(Rebalance *rebalance, VmqAnswer *answer)
{
	g_autoptr(GPtrArray) lines = g_ptr_array_ref(survey_get_lines(rebalance->survey));
	bool has_shed = rebalance->phase == SHEDDING;

	set_phase(rebalance, PAUSING, NULL);
	g_ptr_array_sort(lines, by_node);
	for (unsigned i = 0; i < lines->len; i++) {
		int64_t n = has_shed ? line_number(lines->pdata[i], "clients") : 0;

		if (json_object_has_member(lines->pdata[i], "error"))
			return take_error(rebalance, lines->pdata[i], answer);
		rebalance->n_disconnected += n;
		balance_spend(&rebalance->balance, n);
	}
	return !has_shed && take_loads(rebalance, lines, answer);
}

static void
clear_rebalance(void *data)
{
	survey_free(((Rebalance *) data)->survey);
}

static VmqAnswerState
run_rebalance(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
              uint64_t *position)
{
	Rebalance *rebalance = vmq_request_get_state(request, sizeof(Rebalance), clear_rebalance);

	if ((*position)++ == 0) {
		rebalance->balance.per_second = read_number(request, "rate", PER_SECOND, answer);
		rebalance->balance.patience_ms =
			read_number(request, "wait", PATIENCE_S, answer) * 1000;
		rebalance->balance.helped_ms = vmq_now_ms();
	} else if (rebalance->phase != PAUSING) {
		if (survey_get_lines(rebalance->survey) != NULL && take_survey(rebalance, answer))
			return VMQ_ANSWER_DONE;
	} else if (vmq_now_ms() >= rebalance->step_ms) {
		rebalance->step_ms = vmq_now_ms() + BALANCE_STEP_MS;
		set_phase(rebalance, COUNTING,
		          survey_new(VMQ_ASK_INTERNAL, "rebalance-look", NULL));
	}
	return VMQ_ANSWER_LATER;
}

static const VmqArgument arguments[] = {
	{.name = "rate",
         .value = "N",
         .help = "the most clients that are disconnected in a second; default: 50"},
	{.name = "wait",
         .value = "N",
         .help = "stop after so many seconds without progress; default: 30"},
	{.name = NULL},
};

static const VmqArgument arguments_of_shed[] = {
	{.name = "count", .value = "N", .is_required = true, .help = "how many"},
	{.name = "turn", .value = "N", .help = "a random number"},
	{.name = NULL},
};

const VmqCommand rebalance_commands[] = {
	{.name = "rebalance",
         .help = "spreads the clients evenly over the nodes, by disconnecting some",
         .arguments = arguments,
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_CHANGES | VMQ_COMMAND_LIVE,
         .run = run_rebalance},
	{.name = "rebalance-look",
         .help = "counts the clients of a node that takes some",
         .flags = VMQ_COMMAND_INTERNAL,
         .run = run_look},
	{.name = "rebalance-shed",
         .help = "disconnects the clients that have been connected longest",
         .arguments = arguments_of_shed,
         .flags = VMQ_COMMAND_INTERNAL | VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_CHANGES,
         .run = run_shed},
	{.name = NULL},
};
