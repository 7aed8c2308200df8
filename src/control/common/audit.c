/* SPDX-License-Identifier: Apache-2.0 */
/* audit.c - the lines in the log that say who has asked for a change, and how it has ended */
#include "control/common/audit.h"

#include "base/log.h"
#include "run/worker.h"

#include <internal/control.h>
#include <internal/json_line.h>
#include <internal/json_tree.h>
#include <internal/timeline.h>
#include <vibemq/log.h>

/* Longer values are cut. */
#define VALUE_BYTES 120

struct Audit {
	GString    *line; /* who, and the command */
	const char *command;

	/* The part of `line` that names the operator in the timeline. */
	size_t name_start, name_size;

	bool     is_step;    /* of an import or a restore, which have too many for the log */
	bool     is_part;    /* of a restore, which has its own event in the timeline */
	bool     is_whole;   /* a backup or a restore, with all its steps */
	bool     is_check;   /* it changes nothing, so only its failure is logged */
	bool     is_publish; /* programs send many of these, so only the outcome is logged */
	bool     has_right;
	bool     has_effect; /* some node may have changed something */
	GString *error;      /* the first one, with its node; NULL: none */
};

/* The kinds of values (VmqArgument.value) that are known not to be secret. */
static const char *const public_kinds[] = {
	"AREAS", "DURATION", "FILTER",   "FILTER,...", "ID",    "N",      "NAME",      "NETWORK",
	"NODE",  "PATTERN",  "ROLE,...", "TEXT",       "TOPIC", "PREFIX", "RIGHT,...", NULL};

/* "request" is not among them, because its outcome can take minutes. */
static const char *const publish_commands[] = {"publish", "bulk-publish", NULL};

static bool
is_listed(const char *const *words, const char *word)
{
	for (; *words != NULL; words++)
		if (**words == *word && g_str_equal(*words, word))
			return true;
	return false;
}

static bool
is_plain(char c)
{
	return c >= ' ' && c <= '~' && c != '"' && c != '\\' && c != '=';
}

/* In quotes and in ASCII, so that no value can imitate other arguments, fields or lines. */
static void
add_text(GString *line, const char *value)
{
	const char *end = value + strnlen(value, VALUE_BYTES);

	g_string_append(line, " \"");
	for (const char *at = value; at < end; at++) {
		const char *start = at;

		while (at < end && is_plain(*at))
			at++;
		g_string_append_len(line, start, at - start);
		if (at == end)
			break;

		g_autofree char *escaped = g_strescape((char[]){*at, '\0'}, NULL);

		g_string_append(line, *at == '=' ? "\\075" : escaped);
	}
	g_string_append(line, *end != '\0' ? "\"..." : "\"");
}

static void
add_argument(GString *line, const char *name)
{
	g_string_append(g_string_append(line, " --"), name);
}

/* Each command of a script has another process ("pid=1,uid=0") or port ("name at address"). */
static Audit *
create(const char *who, const char *command)
{
	const char *address = g_strrstr(who, " at ");
	const char *user = address == NULL ? strstr(who, "uid=") : NULL;
	size_t      start = user != NULL ? (size_t) (user - who) : 0;
	Audit      *audit = g_new(Audit, 1);

	*audit = (Audit){.line = g_string_append(g_string_sized_new(255), who),
	                 .command = command,
	                 .name_start = start,
	                 .name_size =
	                         address != NULL ? (size_t) (address - who) : strlen(who + start)};
	g_string_append(g_string_append(audit->line, ": "), command);
	return audit;
}

static void
destroy(Audit *audit)
{
	if (audit->error != NULL)
		g_string_free(audit->error, TRUE);
	g_string_free(audit->line, TRUE);
	g_free(audit);
}

static bool
is_same_series(const Audit *a, const Audit *b)
{
	return a->command == b->command && a->name_size == b->name_size &&
	       memcmp(a->line->str + a->name_start, b->line->str + b->name_start, a->name_size) ==
	               0;
}

static void
add_to_timeline(const Audit *audit, VmqLogLevel level, unsigned count)
{
	g_autofree char *subject =
		g_strdup_printf("%s by %.*s", audit->command, (int) audit->name_size,
	                        audit->line->str + audit->name_start);

	vmq_timeline_add(VMQ_EVENT_CHANGE, level, subject, count, "%s", audit->line->str);
}

/* Returns "backup" or "restore" if the request reads or loads data for one, or else NULL. */
static const char *
name_whole(const VmqRequest *request)
{
	const char *name = request->command->command->name;

	if (g_str_equal(name, "backup-read"))
		return g_str_equal(request_get_or(request, "what", ""), "keys") ? NULL : "backup";
	if (g_str_equal(name, "restore-write"))
		return vmq_request_get(request, "check") != NULL ? NULL : "restore";
	return g_str_equal(name, "restore-sync") ? "restore" : NULL;
}

Audit *
audit_new(const char *who, const VmqRequest *request, bool has_right)
{
	const VmqCommand *command = request->command->command;
	bool              is_step =
		command->flags & VMQ_COMMAND_INTERNAL && !(command->flags & VMQ_COMMAND_AUDITED);
	bool is_check =
		command->flags & VMQ_COMMAND_INTERNAL && vmq_request_get(request, "check") != NULL;

	if (is_step && is_check)
		return NULL;

	Audit   *audit = create(who, command->name);
	GString *line = audit->line;

	if (request->node != NULL) {
		add_argument(line, "node");
		add_text(line, request->node);
	}
	for (const VmqArgument *at = command->arguments; at != NULL && at->name != NULL; at++) {
		const char *value = vmq_request_get(request, at->name);

		if (value == NULL || is_step)
			continue;
		add_argument(line, at->name);
		if (at->value != NULL && is_listed(public_kinds, at->value))
			add_text(line, value);
		else if (at->value != NULL)
			g_string_append(line, " (not logged)");
	}
	audit->is_step = is_step;
	audit->is_part = name_whole(request) != NULL;
	audit->is_check = is_check;
	audit->is_publish = is_listed(publish_commands, command->name);
	audit->has_right = has_right;
	return audit;
}

void
audit_note_step(Audit **audit, const char *who, const VmqRequest *request)
{
	if (request->command == NULL)
		return;

	const char *whole = name_whole(request);

	if (*audit == NULL && whole != NULL) {
		*audit = create(who, whole);
		(*audit)->is_whole = (*audit)->has_right = (*audit)->has_effect = true;
		audit_begin(*audit);
	} else if (*audit != NULL && g_str_equal(request->command->command->name, "audit-end")) {
		const char *error = vmq_request_get(request, "error");

		/* A backup can succeed despite the errors of nodes that it leaves out. */
		if ((*audit)->error != NULL)
			g_string_free(g_steal_pointer(&(*audit)->error), TRUE);
		if (error != NULL) {
			(*audit)->error = g_string_new(":");
			add_text((*audit)->error, error);
		}
		audit_end(g_steal_pointer(audit), true);
	}
}

/* audit_note_step() has done the work. */
static VmqAnswerState
run_end(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED const VmqRequest *request,
        G_GNUC_UNUSED VmqAnswer *answer, G_GNUC_UNUSED uint64_t *position)
{
	return VMQ_ANSWER_DONE;
}

const VmqCommand audit_commands[] = {
	{.name = "audit-end",
         .help = "logs that a backup or a restore has reached its end",
         .arguments = (const VmqArgument[]){{"error", "TEXT", .help = "what it has left out"}, {0}},
         .flags = VMQ_COMMAND_INTERNAL | VMQ_COMMAND_ONE_NODE,
         .run = run_end},
	{.name = NULL},
};

/* ---- successful publishes ---- */

/*
 * A busy API completes many in a turn. They are logged together, before the answers are sent, and
 * before any other line of the audit. They are of one series, and so one event in the timeline.
 */
static struct {
	Audit   *audits[64];
	unsigned n;
	TurnTask task;
} published;

static void
log_published(G_GNUC_UNUSED TurnTask *task)
{
	char *lines[G_N_ELEMENTS(published.audits)];

	if (published.n == 0)
		return;
	for (unsigned i = 0; i < published.n; i++)
		lines[i] = published.audits[i]->line->str;
	add_to_timeline(published.audits[published.n - 1], VMQ_LOG_INFO, published.n);
	log_lines("audit", lines, published.n);
	while (published.n > 0)
		destroy(published.audits[--published.n]);
}

static void
add_published(Audit *audit)
{
	if (published.n == G_N_ELEMENTS(published.audits) ||
	    (published.n > 0 && !is_same_series(published.audits[0], audit)))
		log_published(NULL);
	published.audits[published.n++] = audit;
	published.task.run = log_published;
	worker_at_turn_end(worker_here(), TURN_POST, &published.task);
}

/* ---- other commands, and outcomes ---- */

void
audit_begin(const Audit *audit)
{
	if (audit == NULL || audit->is_step || audit->is_check || audit->is_publish)
		return;
	log_published(NULL);
	vmq_info("audit", "%s: asked", audit->line->str);
}

static GString *
describe_error(VmqBytes line)
{
	g_autoptr(JsonNode) json = json_tree_read(line, NULL);
	GString *error = g_string_new(NULL);

	if (json == NULL || !JSON_NODE_HOLDS_OBJECT(json))
		return error;

	JsonObject *object = json_node_get_object(json);
	const char *node = line_optional(object, "node");

	if (node != NULL) {
		g_string_append(error, " at");
		add_text(error, node);
	}
	g_string_append_c(error, ':');
	add_text(error, line_text(object, "error"));
	return error;
}

void
audit_take(Audit *audit, VmqBytes lines, bool is_last)
{
	if (audit == NULL)
		return;

	VmqBytes error = answer_find_error(lines);

	audit->has_effect |= error.size < lines.size || (is_last && error.size == 0);
	audit->has_effect |=
		error.size > 0 && g_strstr_len((const char *) error.data, (gssize) error.size,
	                                       VMQ_ANSWER_OUTCOME "\"unknown\"") != NULL;
	if (error.size > 0 && audit->error == NULL)
		audit->error = describe_error(error);
}

void
audit_end(Audit *audit, bool is_complete)
{
	if (audit == NULL)
		return;
	if (!is_complete && !(audit->is_whole && audit->error != NULL))
		g_string_append(audit->line, ": cancelled, and perhaps done");
	else if (audit->error == NULL)
		g_string_append(audit->line, ": done");
	else
		g_string_append_printf(audit->line, ": %s%s",
		                       audit->is_whole     ? "failed"
		                       : audit->has_effect ? "failed in part"
		                                           : "refused",
		                       audit->error->str);
	if (audit->is_publish && is_complete && audit->error == NULL) {
		add_published(audit);
		return;
	}
	log_published(NULL);
	if (audit->has_right && !audit->is_check && !audit->is_part &&
	    (audit->has_effect || !is_complete))
		add_to_timeline(audit,
		                is_complete && audit->error == NULL ? VMQ_LOG_INFO : VMQ_LOG_WARN,
		                1);
	if (audit->is_step || (audit->is_check && audit->error == NULL))
		vmq_debug("audit", "%s", audit->line->str);
	else if (audit->has_right)
		vmq_info("audit", "%s", audit->line->str);
	else
		vmq_info_limited(1000, "audit", "%s", audit->line->str);
	destroy(audit);
}
