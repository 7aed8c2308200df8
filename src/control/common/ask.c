/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ask.c - runs a command on this node and on others, and brings the parts of their answers together
 *
 * Each node that is asked is a *source*. All work at the same time, and each waits with its next part
 * until vmq_ask_next() is called. The first source is this node, if it is asked, too.
 */
#include "control/common/ask.h"

#include "base/container.h"
#include "control/common/audit.h"
#include "control/common/commands.h"
#include "control/common/confirm.h"
#include "control/common/coverage.h"
#include "control/common/primary.h"
#include "control/common/rejoin.h"
#include "core/common/core.h"
#include "core/memory/memory.h"
#include "journal/journal.h"

#include <internal/control.h>
#include <internal/operators.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

/* How long a command that has nothing new waits until it is called again, unless it is woken. */
#define LATER_MS 100

/* The same for one that changes something, and waits for a disk: scripts give many of these. */
#define CHANGE_LATER_MS 3

/* The answer of a durable command is one part if it is smaller than this. */
#define HELD_BYTES (32 * 1024)

typedef struct {
	VmqAsk *ask;
	void   *asked;   /* of VmqOtherNodes; NULL: this node */
	bool    waits;   /* for vmq_ask_next() */
	bool    is_done; /* its last part has come */

	RejoinNode *node; /* NULL: it is asked only once */
} Source;

/* What the command does on this node; see confirm.h. */
typedef enum { STEP_RUNS, STEP_AWAITS_SERVICE, STEP_AWAITS_JOURNAL } Step;

typedef enum {
	PART_IDLE,
	PART_RUNS,   /* on the worker */
	PART_SLEEPS, /* run() has returned VMQ_ANSWER_LATER, and `later` is set */
} PartState;

struct VmqAsk {
	VmqLinesFunc on_lines;
	void        *data;
	VmqRequest   request;
	GPtrArray   *sources;
	GQueue       waiting; /* those that have waited since the last vmq_ask_next() */
	unsigned     n_left; /* sources that are not done */
	Audit       *audit;  /* NULL: nothing is to be logged, or nothing more */
	Coverage    *coverage; /* NULL: nodes may be left out */

	/*
	 * The first part should tell whether the command has failed. So errors are held back as long as
	 * all nodes may refuse it, and so are the lines of a durable one. NULL: that part has left.
	 */
	GByteArray *held;

	Rejoin  *rejoin;  /* only for a message stream of all nodes */
	Primary *primary; /* only with VMQ_COMMAND_AT_PRIMARY */

	VmqAsk *parent; /* the command whose run() has started this one; NULL: none, or it is freed */
	GSList *children; /* the commands whose parent this is */

	/* The part that is made on this node. */
	VmqAnswer      answer;
	VmqAnswerState state;
	Step           step;
	VmqSaving      wait;
	unsigned       worker;
	uint64_t       position;
	VmqTimer      *later;
	int64_t        wake_ms;    /* the end of the sleep that run() has asked for; 0: none */
	PartState      part;
	bool           is_woken;   /* since this part began, so run() may have missed the event */
	bool           is_freed;   /* while the part runs */
};

static OtherNodes others;

/* The command whose run() this thread is in. */
static _Thread_local VmqAsk *running;

void
vmq_set_other_nodes(VmqHost *host, const VmqOtherNodes *nodes, void *state)
{
	(void) host;
	others.ops = nodes;
	others.state = state;
}

bool
vmq_request_may_see_payloads(const VmqRequest *request)
{
	return request->may_see_payloads;
}

/* Cuts off the lines that are not wanted any more. */
static VmqBytes
take_wanted(VmqAsk *ask, VmqBytes lines)
{
	size_t size = 0;

	for (; size < lines.size && ask->request.n_lines > 0; ask->request.n_lines--) {
		const uint8_t *end = memchr(lines.data + size, '\n', lines.size - size);

		size = end != NULL ? (size_t) (end + 1 - lines.data) : lines.size;
	}
	return (VmqBytes){lines.data, size};
}

/* The caller of these two functions may have freed `ask` when they return. */
static void
pass_on(VmqAsk *ask, VmqBytes lines, bool has_ended)
{
	g_autoptr(GByteArray) held = g_steal_pointer(&ask->held);

	if (held != NULL && held->len > 0) {
		g_byte_array_append(held, lines.data, (guint) lines.size);
		lines = (VmqBytes){held->data, held->len};
	}
	if (has_ended)
		audit_end(g_steal_pointer(&ask->audit), ask->n_left == 0);
	if (has_ended && ask->parent != NULL)
		vmq_request_wake(&ask->parent->request);
	if (lines.size > 0 || has_ended)
		ask->on_lines(ask, lines, has_ended, ask->data);
}

static bool
should_hold(const VmqAsk *ask, VmqBytes lines)
{
	return answer_find_error(lines).size == lines.size ||
	       (request_is_durable(&ask->request) && ask->held->len + lines.size < HELD_BYTES);
}

static void
deliver(Source *source, VmqBytes lines, bool is_last)
{
	VmqAsk *ask = source->ask;

	if (ask->request.n_lines == 0) /* the answer has ended */
		return;
	if (ask->coverage != NULL)
		lines = coverage_take(ask->coverage, lines, is_last && ask->n_left == 1);
	audit_take(ask->audit, lines, is_last);
	lines = take_wanted(ask, lines);
	if (!is_last && !source->waits)
		g_queue_push_tail(&ask->waiting, source);
	source->waits = !is_last;
	source->is_done = is_last;
	ask->n_left -= is_last;

	bool has_ended = ask->n_left == 0 || ask->request.n_lines == 0;

	if (ask->held == NULL || has_ended || !should_hold(ask, lines)) {
		pass_on(ask, lines, has_ended);
		return;
	}
	g_byte_array_append(ask->held, lines.data, (guint) lines.size);
	vmq_ask_next(ask);
}

/* Frees what the command keeps for the worker. */
static void
end_worker(VmqAsk *ask)
{
	const Command *command = ask->request.command;

	if (command != NULL && command->command->end != NULL)
		command->command->end(command->state, ask->position);
	ask->position = 0;
	request_end_state(&ask->request);
}

/* Either may outlive the other. */
static void
unlink_family(VmqAsk *ask)
{
	if (ask->parent != NULL)
		ask->parent->children = g_slist_remove(ask->parent->children, ask);
	ask->parent = NULL;
	for (const GSList *child = ask->children; child != NULL; child = child->next)
		((VmqAsk *) child->data)->parent = NULL;
	g_clear_slist(&ask->children, NULL);
}

static void
destroy(VmqAsk *ask)
{
	unlink_family(ask); /* a last run() may have followed vmq_ask_free() */
	end_worker(ask);
	answer_clear(&ask->answer);
	coverage_free(ask->coverage);
	primary_free(ask->primary);
	request_clear(&ask->request);
	g_ptr_array_unref(ask->sources);
	g_clear_pointer(&ask->held, g_byte_array_unref);
	g_free(ask);
}

/* ---- this node ---- */

static void run_part(void *data);

static void
on_dropped(void *data)
{
	VmqAsk *ask = data;

	ask->part = PART_IDLE;
	if (ask->is_freed)
		destroy(ask);
}

static void
start_part(void *data)
{
	VmqAsk *ask = data;

	ask->wake_ms = 0;
	ask->is_woken = false;
	ask->part = PART_RUNS;
	vmq_invoke(ask->worker, run_part, ask, on_dropped);
}

VmqAnswerState
ask_sleep(const VmqRequest *request, int64_t until_ms)
{
	container_of((VmqRequest *) request, VmqAsk, request)->wake_ms = until_ms;
	return VMQ_ANSWER_LATER;
}

void
vmq_request_wake(const VmqRequest *request)
{
	VmqAsk *ask = container_of((VmqRequest *) request, VmqAsk, request);

	ask->is_woken = true;
	if (ask->part == PART_SLEEPS) {
		vmq_timer_stop(ask->later);
		start_part(ask);
	}
}

static unsigned
get_pause_ms(const VmqAsk *ask)
{
	if (ask->wake_ms != 0)
		return (unsigned) MAX(ask->wake_ms - vmq_now_ms(), 0);
	return ask->request.changes || ask->answer.awaits_disk ? CHANGE_LATER_MS : LATER_MS;
}

static void
on_primary(void *data, PrimaryEvent event, VmqBytes lines)
{
	VmqAsk *ask = data;

	if (event == PRIMARY_ANSWERED) {
		deliver(ask->sources->pdata[0], lines, true);
		return;
	}
	end_worker(ask);
	g_string_truncate(ask->answer.text, 0);
	ask->step = event == PRIMARY_FOUND ? STEP_RUNS : STEP_AWAITS_SERVICE;
	start_part(ask);
}

static bool
was_last_worker(const VmqAsk *ask)
{
	return ask->answer.has_error || ask->worker + 1 == vmq_workers() ||
	       !(ask->request.command->command->flags & VMQ_COMMAND_EACH_WORKER);
}

static void
on_part(void *data)
{
	VmqAsk  *ask = data;
	VmqBytes lines = answer_end(&ask->answer);
	bool     is_last = ask->state == VMQ_ANSWER_DONE &&
	               (ask->request.command == NULL || was_last_worker(ask));

	ask->part = PART_IDLE;
	if (ask->is_freed) {
		destroy(ask);
		return;
	}
	if (ask->step != STEP_RUNS) {
		vmq_timer_set(ask->later, CHANGE_LATER_MS);
		return;
	}
	if (ask->request.stage == VMQ_STAGE_CHECKS && is_last && !ask->answer.has_error) {
		primary_pass_on(ask->primary);
		return;
	}
	if (ask->state == VMQ_ANSWER_DONE && !is_last) {
		end_worker(ask);
		ask->worker++;
	}
	if (lines.size > 0 || is_last) {
		deliver(ask->sources->pdata[0], lines, is_last);
	} else if (ask->state == VMQ_ANSWER_LATER) {
		ask->part = PART_SLEEPS;
		vmq_timer_set(ask->later, get_pause_ms(ask));
		if (ask->is_woken)
			vmq_request_wake(&ask->request);
		pass_on(ask, lines, false); /* a trace may be silent for ever */
	} else {
		start_part(ask);
	}
}

static void
run_command(VmqAsk *ask)
{
	const Command *command = ask->request.command;
	uint64_t       n_written = journal_bytes();

	answer_begin_part(&ask->answer);
	running = ask;
	if (ask->primary != NULL)
		ask->state = primary_run(ask->primary, &ask->answer, &ask->position);
	else
		ask->state = command->command->run(command->state, &ask->request, &ask->answer,
		                                   &ask->position);
	running = NULL;
	if (ask->state == VMQ_ANSWER_DONE && !ask->answer.has_error && was_last_worker(ask))
		request_warn_of_artifacts(&ask->request, &ask->answer);

	/* An internal command is one of many steps, of which only the last one has to wait. */
	if (journal_bytes() == n_written || !ask->request.changes || ask->answer.has_error ||
	    command->command->flags & (VMQ_COMMAND_INTERNAL | VMQ_COMMAND_WAITS))
		return;
	ask->step = STEP_AWAITS_JOURNAL;
	ask->wait = (VmqSaving){0};
}

/* On the worker that makes the part. Of the part's fields, control may meanwhile set is_woken and is_freed. */
static void
run_part(void *data)
{
	VmqAsk *ask = data;

	if (commands_are_stopped) {
		vmq_invoke(0, on_dropped, ask, on_dropped);
		return;
	}
	if (ask->step == STEP_AWAITS_SERVICE &&
	    confirm_await_service(&ask->wait, &ask->answer) == VMQ_ANSWER_DONE)
		ask->step = STEP_RUNS;
	if (ask->step == STEP_RUNS && !ask->answer.has_error)
		run_command(ask);
	if (ask->step == STEP_AWAITS_JOURNAL &&
	    confirm_await_journal(&ask->wait, &ask->answer) == VMQ_ANSWER_DONE)
		ask->step = STEP_RUNS;
	if (ask->answer.has_error)
		ask->state = VMQ_ANSWER_DONE;
	vmq_invoke(0, on_part, ask, on_dropped);
}

/* ---- other nodes ---- */

static void
on_other_lines(VmqAsk *unused, VmqBytes lines, bool is_last, void *data)
{
	Source *source = data;

	(void) unused;
	deliver(source, rejoin_take(source->node, lines, is_last), is_last);
}

static Source *
add_source(VmqAsk *ask)
{
	Source *source = g_new0(Source, 1);

	source->ask = ask;
	g_ptr_array_add(ask->sources, source);
	ask->n_left++;
	return source;
}

static void
ask_node(VmqAsk *ask, const char *node, VmqBytes request, unsigned flags)
{
	Source *source = add_source(ask);

	coverage_note_asked(ask->coverage, node);
	source->node = rejoin_note_asked(ask->rejoin, node);
	source->asked = others.ops->ask(others.state, node, request, flags, on_other_lines, source);
}

/* A stream may run for ever, so it forgets the other nodes' answers that have ended. */
static void
ask_again(void *data, const char *node, VmqBytes request, unsigned flags)
{
	VmqAsk *ask = data;

	if (ask->n_left == 0)
		return;
	for (unsigned i = ask->sources->len - 1; i > 0; i--) {
		Source *source = ask->sources->pdata[i];

		if (source->is_done) {
			g_queue_remove(&ask->waiting, source);
			g_ptr_array_remove_index(ask->sources, i);
		}
	}
	ask_node(ask, node, request, flags);
}

typedef struct {
	VmqAsk     *ask;
	VmqBytes    request;
	unsigned    flags;
	const char *only; /* this node; NULL: all */
} Others;

static void
ask_other(const char *node, void *data)
{
	const Others *what = data;

	if (what->only == NULL || g_str_equal(what->only, node))
		ask_node(what->ask, node, what->request, what->flags);
}

/* ---- all nodes ---- */

static bool
is_this_node(const char *name)
{
	return core.node_id != NULL && g_str_equal(name, core.node_id);
}

/* If the command may not run, the answer has an error. */
static bool
is_allowed(VmqAsk *ask, unsigned flags)
{
	const VmqRequest *request = &ask->request;
	bool shows_payloads = request->command->command->flags & VMQ_COMMAND_SHOWS_PAYLOADS;

	if (request->stage == VMQ_STAGE_PASSED_ON && !(flags & VMQ_ASK_ONLY_HERE)) {
		vmq_answer_error(&ask->answer, "%s has no argument " REQUEST_TICKET,
		                 request->command->command->name);
		return false;
	}
	/* For what another node passes on, that node has decided this. */
	if (request->command->command->flags & VMQ_COMMAND_INTERNAL &&
	    !(flags & (VMQ_ASK_INTERNAL | VMQ_ASK_ONLY_HERE))) {
		vmq_answer_error(&ask->answer, "%s runs only at the control socket",
		                 request->command->command->name);
		return false;
	}
	if (!(flags & VMQ_ASK_MAY_CHANGE) && request->changes) {
		vmq_answer_error(&ask->answer, "%s changes something, which is not allowed here",
		                 request->command->command->name);
		return false;
	}
	if (request->command->command->flags & VMQ_COMMAND_PRIVILEGED &&
	    !(flags & (VMQ_ASK_PRIVILEGED | VMQ_ASK_MAY_CHANGE | VMQ_ASK_ONLY_HERE))) {
		vmq_answer_error(&ask->answer, "%s needs the right \"change\"",
		                 request->command->command->name);
		return false;
	}
	if (!(flags & (VMQ_ASK_PAYLOADS | VMQ_ASK_ONLY_HERE)) &&
	    (shows_payloads || vmq_request_get(request, VMQ_ARGUMENT_VALUES) != NULL)) {
		vmq_answer_error(&ask->answer, "%s shows payloads, which is not allowed here",
		                 shows_payloads ? request->command->command->name
		                                : VMQ_ARGUMENT_VALUES);
		return false;
	}
	return true;
}

static bool
runs_here(const VmqRequest *request, unsigned flags)
{
	return flags & VMQ_ASK_ONLY_HERE || request->node == NULL || is_this_node(request->node);
}

static bool
goes_to_others(const VmqRequest *request, unsigned flags)
{
	return others.ops != NULL && !(flags & VMQ_ASK_ONLY_HERE) &&
	       (request->node != NULL ||
	        !(request->command->command->flags & VMQ_COMMAND_ONE_NODE));
}

static void
ask_others(VmqAsk *ask, VmqBytes json, unsigned flags)
{
	const VmqRequest *request = &ask->request;
	Others            what = {ask, json, flags | VMQ_ASK_ONLY_HERE, request->node};

	if (!goes_to_others(request, flags))
		return;
	if (request->changes)
		what.flags |= VMQ_ASK_IS_CHANGE;
	others.ops->names(others.state, ask_other, &what);
}

const VmqRequest *
ask_get_request(const VmqAsk *ask)
{
	return &ask->request;
}

bool
vmq_ask_lacks_nodes(const VmqAsk *ask)
{
	return coverage_lacks_nodes(ask->coverage);
}

bool
vmq_ask_streams_payloads(const VmqAsk *ask)
{
	const Command *command = ask->request.command;

	return command != NULL && command->command->flags & VMQ_COMMAND_STREAMS_VALUES &&
	       vmq_request_get(&ask->request, VMQ_ARGUMENT_VALUES) != NULL;
}

static void
free_source(void *data)
{
	Source *source = data;

	if (source->asked != NULL && others.ops != NULL)
		others.ops->free(source->asked);
	g_free(source);
}

static VmqAsk *
create(size_t request_size, VmqLinesFunc on_lines, void *data)
{
	VmqAsk *ask = g_new0(VmqAsk, 1);

	ask->on_lines = on_lines;
	ask->data = data;
	ask->sources = g_ptr_array_new_with_free_func(free_source);
	ask->later = vmq_timer_new(start_part, ask);
	ask->held = g_byte_array_new();
	ask->parent = running;
	if (running != NULL)
		running->children = g_slist_prepend(running->children, ask);
	answer_begin(&ask->answer, core.node_id);
	memory_keep_blocks(request_size);
	return ask;
}

/* The request has been read, or the answer has an error. `request` is its JSON for other nodes. */
static VmqAsk *
start(VmqAsk *ask, const char *who, VmqBytes request, unsigned flags)
{
	bool is_valid = !ask->answer.has_error && is_allowed(ask, flags);

	ask->request.who = g_strdup(who);
	ask->request.may_see_payloads |= (flags & VMQ_ASK_PAYLOADS) != 0;
	if (who != NULL && ask->request.changes)
		ask->audit = audit_new(who, &ask->request, flags & VMQ_ASK_MAY_CHANGE);
	if (is_valid)
		audit_begin(ask->audit);
	if (is_valid && who != NULL && vmq_ask_streams_payloads(ask))
		vmq_info_limited(1000, "audit", "%s: asks to watch messages and their payloads",
		                 who);
	if (is_valid && runs_here(&ask->request, flags)) {
		ask->step = request_is_durable(&ask->request) ? STEP_AWAITS_SERVICE : STEP_RUNS;
		add_source(ask);
		if (vmq_ask_streams_payloads(ask) && ask->request.node == NULL &&
		    !(flags & VMQ_ASK_ONLY_HERE))
			ask->rejoin = rejoin_new(&others, request, flags | VMQ_ASK_ONLY_HERE,
			                         ask_again, ask);
		if (!(flags & VMQ_ASK_ONLY_HERE))
			ask->coverage = coverage_new(&ask->request);
		ask_others(ask, request, flags);
		ask->primary = primary_new(&ask->request, &others, on_primary, ask);
		if (ask->primary == NULL || !primary_find(ask->primary, flags))
			start_part(ask);
		return ask;
	}
	if (is_valid)
		ask_others(ask, request, flags);
	if (ask->n_left > 0)
		return ask;
	if (ask->answer.text->len == 0) {
		vmq_answer_error(&ask->answer, "there is no node %s, or it is out of reach",
		                 ask->request.node);
		vmq_answer_text(&ask->answer, VMQ_ERROR_CODE, VMQ_ERROR_NOT_FOUND);
	}

	/* The answer is an error. */
	add_source(ask);
	ask->request.command = NULL;
	ask->part = PART_RUNS;
	vmq_invoke(0, on_part, ask, on_dropped);
	return ask;
}

VmqAsk *
vmq_ask_new(VmqHost *host, VmqBytes request, unsigned flags, VmqLinesFunc on_lines, void *data)
{
	return vmq_ask_new_by(host, NULL, request, flags, on_lines, data);
}

VmqAsk *
vmq_ask_new_by(VmqHost *host, const char *who, VmqBytes request, unsigned flags,
               VmqLinesFunc on_lines, void *data)
{
	VmqAsk *ask = create(request.size, on_lines, data);

	(void) host;
	request_read(&ask->request, request, &ask->answer);
	return start(ask, who, request, flags);
}

VmqAsk *
vmq_ask_new_with(const char *who, const GString *members, unsigned flags, VmqLinesFunc on_lines,
                 void *data)
{
	VmqAsk          *ask = create(members->len, on_lines, data);
	bool             is_read = request_read_members(&ask->request, members, &ask->answer);
	g_autofree char *json =
		is_read && goes_to_others(&ask->request, flags) ? vmq_members_print(members) : NULL;

	return start(ask, who, vmq_bytes(json != NULL ? json : ""), flags);
}

void
vmq_ask_next(VmqAsk *ask)
{
	for (unsigned n = ask->waiting.length; n > 0; n--) {
		Source *source = g_queue_pop_head(&ask->waiting);

		if (!source->waits)
			continue;
		source->waits = false;
		if (source->asked != NULL)
			others.ops->next(source->asked);
		else
			start_part(ask);
	}
}

void
vmq_ask_free(VmqAsk *ask)
{
	if (ask == NULL)
		return;
	unlink_family(ask);
	audit_end(g_steal_pointer(&ask->audit), false);
	g_clear_pointer(&ask->later, vmq_timer_free);
	g_clear_pointer(&ask->rejoin, rejoin_free);
	primary_cancel(ask->primary);
	g_queue_clear(&ask->waiting);
	g_ptr_array_set_size(ask->sources, 0);
	ask->is_freed = true;
	if (ask->part == PART_RUNS)
		return;
	ask->part = PART_IDLE; /* so that nothing wakes it */
	destroy(ask);
}
