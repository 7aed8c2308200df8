/* SPDX-License-Identifier: Apache-2.0 */
/* primary.c - passes a change of a user or role on to the one node that makes all of them */
#include "control/common/primary.h"

#include "base/clock.h"
#include "base/json.h"
#include "control/common/confirm.h"
#include "core/common/core.h"
#include "core/common/registry.h"
#include "journal/journal.h"

#include <internal/json_line.h>
#include <internal/json_tree.h>
#include <internal/operators.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

#define TICKET_COMMAND "primary-ticket"

/* How long a node waits for a ticket. */
#define SEARCH_MS 5000

/* How long a ticket is valid. That includes the time for hashing a password. */
#define TICKET_MS 10000

/* How often a node that has had no answer by then looks whether the primary is still alive. */
#define ALIVE_MS 1000

/* The largest request that other nodes take. */
#define REQUEST_BYTES (63 * 1024)

typedef enum { STEP_SEARCHES, STEP_HAS_TICKET, STEP_AWAITS_ANSWER, STEP_AWAITS_EXPIRY } Step;

struct Primary {
	VmqRequest       *request;
	const OtherNodes *others;
	PrimaryFunc       on_event;
	void             *data;
	Step              step;
	char             *node;  /* the last that was asked for a ticket */
	void             *asked; /* of VmqOtherNodes; NULL: no request is under way */
	GString          *lines; /* of its answer */
	VmqTimer         *timer;
	int64_t           ticket;
	int64_t           expired_ms; /* the ticket has expired by then, on this node's clock */

	/* For running the command at this node. */
	int64_t current_until_ms; /* the end of its wait for missed changes; 0: none has begun */
	bool    has_changed;      /* the registry */
	bool    is_repeated;      /* the primary may have made the change, too */
};

/* This node would refuse a new user or role, and could not confirm another change. */
static bool
is_disk_full(void)
{
	return journal_is_open() && (journal_is_full() || journal_is_stalled());
}

/* ---- at the asked node ---- */

typedef struct {
	const char *after; /* NULL: any name */
	char       *lowest;
} Search;

static void
on_name(const char *node, void *data)
{
	Search *search = data;

	if (g_strcmp0(node, search->after) > 0 &&
	    (strcmp(node, core.node_id) < 0 || is_disk_full()) &&
	    (search->lowest == NULL || strcmp(node, search->lowest) < 0)) {
		g_free(search->lowest);
		search->lowest = g_strdup(node);
	}
}

/* Returns the next live node that would be the primary rather than this one, to be freed; or NULL. */
static char *
find_next(const OtherNodes *others, const char *after)
{
	Search search = {.after = after};

	if (others->ops != NULL && core.node_id != NULL)
		others->ops->names(others->state, on_name, &search);
	return search.lowest;
}

static void
on_live_name(const char *node, void *missing)
{
	if (g_strcmp0(node, *(const char **) missing) == 0)
		*(const char **) missing = NULL;
}

static bool
is_alive(const Primary *primary)
{
	const char *missing = primary->node;

	if (primary->others->ops != NULL)
		primary->others->ops->names(primary->others->state, on_live_name, &missing);
	return missing == NULL;
}

static void
end_request(Primary *primary)
{
	if (primary->asked != NULL && primary->others->ops != NULL)
		primary->others->ops->free(primary->asked);
	primary->asked = NULL;
}

static void on_lines(VmqAsk *unused, VmqBytes lines, bool is_last, void *data);

static void
send_request(Primary *primary, const char *json, unsigned flags)
{
	g_string_truncate(primary->lines, 0);
	primary->asked =
		primary->others->ops->ask(primary->others->state, primary->node, vmq_bytes(json),
	                                  flags | VMQ_ASK_FAILS_AT_ONCE, on_lines, primary);
}

/* False: there is no further node. */
static bool
ask_next_for_ticket(Primary *primary)
{
	g_autofree char *after = primary->node;

	primary->node = find_next(primary->others, after);
	if (primary->node == NULL)
		return false;
	send_request(primary, "{\"command\":\"" TICKET_COMMAND "\"}", 0);
	vmq_timer_set(primary->timer, SEARCH_MS);
	return true;
}

/* This node need not be able to store a change that the primary makes, so it only checks that. */
static void
report(Primary *primary, PrimaryEvent event)
{
	VmqRequest *request = primary->request;
	bool        changes = request->changes && vmq_request_get(request, "check") == NULL;

	request->stage = event == PRIMARY_FOUND && changes ? VMQ_STAGE_CHECKS : VMQ_STAGE_WHOLE;
	primary->is_repeated = event == PRIMARY_LOST;
	end_request(primary);
	vmq_timer_stop(primary->timer);
	primary->on_event(primary->data, event, vmq_bytes(primary->lines->str));
}

static void
on_ticket(Primary *primary, JsonObject *line)
{
	if (line_is(line, "ticket")) {
		primary->step = STEP_HAS_TICKET;
		primary->ticket = line_number(line, "until_ms");
		primary->expired_ms = clock_monotonic_ms() + TICKET_MS;
		report(primary, PRIMARY_FOUND);
	} else if (!line_has(line, "outcome", "unchanged") || !ask_next_for_ticket(primary)) {
		report(primary, PRIMARY_NONE);
	}
}

static void
on_answer(Primary *primary, JsonObject *line)
{
	if (json_object_has_member(line, VMQ_ERROR_UNANSWERED))
		primary->step = STEP_AWAITS_EXPIRY;
	else if (line_has(line, "outcome", "unchanged") ||
	         line_has(line, VMQ_ERROR_CODE, "unknown_command"))
		report(primary, PRIMARY_NONE);
	else
		report(primary, PRIMARY_ANSWERED);
}

static JsonObject *
read_last_line(const GString *lines)
{
	const char *end = g_strrstr_len(lines->str, MAX((gssize) lines->len - 1, 0), "\n");
	g_autoptr(JsonNode) json =
		json_tree_read(vmq_bytes(end != NULL ? end + 1 : lines->str), NULL);

	return json != NULL && JSON_NODE_HOLDS_OBJECT(json) ? json_node_dup_object(json)
	                                                    : json_object_new();
}

static void
on_lines(G_GNUC_UNUSED VmqAsk *unused, VmqBytes lines, bool is_last, void *data)
{
	Primary *primary = data;

	if (lines.size > 0)
		g_string_append_len(primary->lines, (const char *) lines.data, (gssize) lines.size);
	if (!is_last) {
		primary->others->ops->next(primary->asked);
		return;
	}

	g_autoptr(JsonObject) line = read_last_line(primary->lines);

	end_request(primary);
	g_assert(primary->step == STEP_SEARCHES || primary->step == STEP_AWAITS_ANSWER);
	if (primary->step == STEP_SEARCHES)
		on_ticket(primary, line);
	else
		on_answer(primary, line);
}

/* A primary that is alive answers in the end, because its wait for the journal has a limit. */
static void
on_timer(void *data)
{
	Primary *primary = data;

	g_assert(primary->step != STEP_HAS_TICKET);
	if (primary->step == STEP_AWAITS_ANSWER && is_alive(primary)) {
		vmq_timer_set(primary->timer, ALIVE_MS);
		return;
	}
	vmq_warn_limited(10000, "control",
	                 "node %s does not answer, so this node changes users and roles itself",
	                 primary->node);
	report(primary, primary->step == STEP_SEARCHES ? PRIMARY_NONE : PRIMARY_LOST);
}

Primary *
primary_new(VmqRequest *request, const OtherNodes *others, PrimaryFunc on_event, void *data)
{
	if (!(request->command->command->flags & VMQ_COMMAND_AT_PRIMARY))
		return NULL;

	Primary *primary = g_new(Primary, 1);

	*primary = (Primary){request,
	                     others,
	                     on_event,
	                     data,
	                     .lines = g_string_new(NULL),
	                     .timer = vmq_timer_new(on_timer, primary)};
	return primary;
}

/* The node that a request names takes the place of the asked one. */
bool
primary_find(Primary *primary, unsigned flags)
{
	return primary->request->stage == VMQ_STAGE_WHOLE && registry_is_open() &&
	       (!(flags & VMQ_ASK_ONLY_HERE) || primary->request->node != NULL) &&
	       ask_next_for_ticket(primary);
}

void
primary_cancel(Primary *primary)
{
	if (primary == NULL)
		return;
	end_request(primary);
	g_clear_pointer(&primary->timer, vmq_timer_free);
}

void
primary_free(Primary *primary)
{
	if (primary == NULL)
		return;
	primary_cancel(primary);
	g_string_free(primary->lines, TRUE);
	g_free(primary->node);
	g_free(primary);
}

void
primary_pass_on(Primary *primary)
{
	const VmqRequest *request = primary->request;
	g_autoptr(GString) json = g_string_new(NULL);

	g_assert(primary->step == STEP_HAS_TICKET);
	g_string_printf(json, "{\"command\":\"%s\",\"%s\":%" G_GINT64_FORMAT ",\"%s\":%s",
	                request->command->command->name, REQUEST_TICKET, primary->ticket,
	                REQUEST_PAYLOADS, request->may_see_payloads ? "true" : "false");
	for (unsigned i = 0; i < request->n_values; i++) {
		g_string_append_printf(json, ",\"%s\":", request->values[i].name);
		json_quote(json, vmq_bytes(request->values[i].text), 0);
	}
	g_string_append_c(json, '}');
	if (json->len > REQUEST_BYTES || primary->others->ops == NULL) {
		report(primary, PRIMARY_NONE);
		return;
	}
	primary->step = STEP_AWAITS_ANSWER;
	send_request(primary, json->str, VMQ_ASK_MAY_CHANGE | VMQ_ASK_IS_CHANGE);
	vmq_timer_set(primary->timer, (unsigned) MAX(primary->expired_ms - vmq_now_ms(), 0));
}

/* ---- at the node that runs the command ---- */

static void
decline(VmqAnswer *answer, const char *why)
{
	vmq_answer_error(answer, "%s", why);
	vmq_answer_text(answer, "outcome", "unchanged");
}

/*
 * A node that was paused or cut off first waits for the changes that it has missed. By then it also
 * knows whether the caller has given up.
 */
static bool
awaits_changes(Primary *primary)
{
	if (!vmq_registry_is_behind())
		return false;
	if (primary->current_until_ms == 0)
		primary->current_until_ms = vmq_now_ms() + CONFIRM_PATIENCE_MS;
	return vmq_now_ms() < primary->current_until_ms;
}

VmqAnswerState
primary_run(Primary *primary, VmqAnswer *answer, uint64_t *position)
{
	const VmqRequest *request = primary->request;
	const Command    *command = request->command;
	uint64_t          n_changes = registry_count_changes();

	if (primary->has_changed)
		return command->command->run(command->state, request, answer, position);
	if (awaits_changes(primary))
		return VMQ_ANSWER_LATER;
	if (request->stage == VMQ_STAGE_PASSED_ON &&
	    (clock_monotonic_ms() >= request->ticket_ms || is_disk_full())) {
		decline(answer, "the request has waited for too long, or the disk has become full");
		return VMQ_ANSWER_DONE;
	}

	VmqAnswerState state = command->command->run(command->state, request, answer, position);

	primary->has_changed = registry_count_changes() != n_changes;
	/* The request has passed its checks before, so it may now fail on its own result. */
	if (primary->is_repeated && !primary->has_changed && answer->has_error) {
		g_string_truncate(answer->text, 0);
		answer->is_line_open = false;
		vmq_answer_error(answer, "another node has probably made the change, but has "
		                         "not answered: check the user or role");
		vmq_answer_text(answer, "outcome", "unknown");
	}
	return state;
}

static VmqAnswerState
run_ticket(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED const VmqRequest *request, VmqAnswer *answer,
           G_GNUC_UNUSED uint64_t *position)
{
	if (vmq_operators_get() == NULL || !vmq_operators_are_complete() || !confirm_is_serving() ||
	    is_disk_full()) {
		decline(answer, "this node has no users, does not serve, or has a full disk");
		return VMQ_ANSWER_DONE;
	}
	if (vmq_registry_is_behind())
		return VMQ_ANSWER_LATER;
	vmq_answer_line(answer, "ticket");
	vmq_answer_number(answer, "until_ms", clock_monotonic_ms() + TICKET_MS);
	return VMQ_ANSWER_DONE;
}

const VmqCommand primary_commands[] = {
	{.name = TICKET_COMMAND,
         .help = "lets another node pass on a change of a user or role",
         .flags = VMQ_COMMAND_INTERNAL | VMQ_COMMAND_ONE_NODE,
         .run = run_ticket},
	{.name = NULL},
};
