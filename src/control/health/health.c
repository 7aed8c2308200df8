/* SPDX-License-Identifier: Apache-2.0 */
/* health.c - the one verdict of a node: healthy, degraded or not serving */
#include "control/health/health.h"

#include "control/common/commands.h"
#include "control/health/aside.h"
#include "control/health/findings.h"
#include "control/health/health_events.h"
#include "control/health/sweep.h"
#include "control/queues/queue.h"
#include "core/common/core.h"
#include "core/common/hold.h"
#include "core/memory/memory.h"
#include "core/memory/reserve.h"
#include "journal/journal.h"
#include "net/disk_wait.h"
#include "net/stream/acceptor.h"
#include "net/tls/certificates.h"
#include "queue/stuck.h"
#include "route/dispatch.h"
#include "segment/shelf.h"
#include "segment/space.h"
#include "segment/store.h"
#include "session/dead_letters.h"
#include "session/limits/consumer.h"

#include <internal/control.h>
#include <internal/health.h>
#include <internal/segment.h>
#include <internal/survey.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

/* The node examines itself so often, or ten times within a short health_max_wait or health_window. */
#define WATCH_MS       5000
#define WATCH_LEAST_MS 100

/* A disk is nearly full if less than a tenth of its bytes or inodes is free, and less than these. */
#define LOW_DISK_BYTES  (UINT64_C(5) << 30)
#define LOW_DISK_INODES 10000

typedef struct {
	VmqHealthLevel level;
	char          *cause, *reason, *remedy;
	bool           is_planned;
} Problem;

struct VmqHealth {
	GArray    *problems;
	GPtrArray *down;     /* names of nodes */
	GPtrArray *warnings; /* of JsonObject, with the members of their lines */
};

typedef struct {
	VmqHealthCheck func;
	void          *state;
} Check;

static const char *const level_names[] = {"healthy", "degraded", "not serving"};

static const char *(*name_state)(void);
static GSList *checks;

static struct {
	VmqTimer *timer;
	char     *causes; /* of the last verdict that was recorded; NULL: the node is starting */
} watch;

static struct {
	bool    was_low;
	int64_t n_refused, degraded_until_ms;
} disk;

void
vmq_health_add_check(G_GNUC_UNUSED VmqHost *host, VmqHealthCheck check, void *state)
{
	checks = g_slist_append(checks, g_memdup2(&(Check){check, state}, sizeof(Check)));
}

/* Cuts off what follows the last colon or semicolon. */
static const char *
cut_remedy(char *text)
{
	for (size_t i = strlen(text); i-- > 0;) {
		if ((text[i] != ':' && text[i] != ';') || text[i + 1] != ' ')
			continue;
		text[i] = '\0';
		return text + i + 2;
	}
	return "read the log of the node";
}

void
vmq_health_report(VmqHealth *health, VmqHealthLevel level, const char *cause, const char *remedy,
                  const char *format, ...)
{
	Problem problem = {.level = level, .cause = g_strdup(cause)};
	va_list arguments;

	g_assert(level == VMQ_DEGRADED || level == VMQ_NOT_SERVING);
	va_start(arguments, format);
	problem.reason = g_strdup_vprintf(format, arguments);
	va_end(arguments);
	problem.remedy = g_strdup(remedy != NULL ? remedy : cut_remedy(problem.reason));
	g_array_append_val(health->problems, problem);
}

void
health_warn(VmqHealth *health, const char *code, const char *format, ...)
{
	JsonObject *warning = json_object_new();
	va_list     arguments;

	va_start(arguments, format);
	g_autofree char *text = g_strdup_vprintf(format, arguments);

	va_end(arguments);
	json_object_set_string_member(warning, "warning", text);
	json_object_set_string_member(warning, "code", code);
	g_ptr_array_add(health->warnings, warning);
}

void
vmq_health_warn(VmqHealth *health, const char *code, const char *text)
{
	health_warn(health, code, "%s", text);
}

void
health_set_setting(VmqHealth *health, const char *setting, int64_t lasted_s)
{
	JsonObject *warning = health->warnings->pdata[health->warnings->len - 1];

	json_object_set_string_member(warning, "setting", setting);
	json_object_set_int_member(warning, "lasted_s", lasted_s);
}

void
vmq_health_set_planned(VmqHealth *health, bool is_planned)
{
	g_assert(health->problems->len > 0);
	g_array_index(health->problems, Problem, health->problems->len - 1).is_planned = is_planned;
}

void
vmq_health_extend_remedy(VmqHealth *health, const char *cause, const char *text)
{
	for (unsigned i = 0; i < health->problems->len; i++) {
		Problem *problem = &g_array_index(health->problems, Problem, i);

		if (!g_str_equal(problem->cause, cause))
			continue;

		g_autofree char *first = problem->remedy;

		problem->remedy = g_strconcat(first, text, NULL);
	}
}

void
vmq_health_list_down(VmqHealth *health, const char *node)
{
	g_ptr_array_add(health->down, g_strdup(node));
}

uint32_t
vmq_health_get_max_wait_ms(void)
{
	return core_limits()->health_max_wait_ms;
}

/* ---- this node ---- */

bool
health_is_ready(void)
{
	return g_str_equal(name_state(), "ready");
}

static bool
is_draining(void)
{
	return g_str_equal(name_state(), "draining");
}

static void
check_service(VmqHealth *health)
{
	const char      *text, *hold = hold_get(&text);
	/* The operator may read this at another node. */
	g_autofree char *end_drain = g_strdup_printf(
		"stop it, or let clients in again with `vibemqctl reload%s%s`",
		core.node_id != NULL ? " --node " : "", core.node_id != NULL ? core.node_id : "");

	if (text != NULL)
		vmq_health_report(health, hold_explain() != NULL ? VMQ_NOT_SERVING : VMQ_DEGRADED,
		                  hold, NULL, "%s", text);
	if (hold_explain() == NULL && !health_is_ready())
		vmq_health_report(health, VMQ_NOT_SERVING, "not_ready",
		                  is_draining() ? end_drain
		                                : "wait, and read its log if this lasts",
		                  "this node is %s", name_state());
	if (hold_explain() == NULL && is_draining())
		vmq_health_set_planned(health, true);
}

/* NULL: the node is large enough. The texts have no figures, so that those of several nodes are merged. */
static const char *
explain_small_node(void)
{
	if (memory_is_tight())
		return "90 % of limits.memory_limit are in use, so new sessions are refused";
	if (reserve_level == RESERVE_OVER)
		return "sessions and messages use " RESERVE_NAME ", so new persistent sessions and "
		       "new retained topics are refused";
	if (reserve_level == RESERVE_FULL && reserve_closes_queues())
		return "queues cannot go to disk and a failover needs the rest of "
		       "limits.memory_limit, so messages for long queues of absent clients are "
		       "refused";
	if (reserve_level == RESERVE_FULL)
		return "the node is too small: sessions and retained messages nearly "
		       "use " RESERVE_NAME ", so new ones will soon be refused";
	if (memory_is_pressed())
		return "the node is too small: 85 % of limits.memory_limit are in use, and at the "
		       "limit clients are refused and messages dropped";
	return NULL;
}

static const struct {
	const char *what, *refused, *remedy;
} memory_users[N_GROWTH_KINDS] = {
	[GROWTH_RETAINED] = {"retained messages", "new retained topics",
                             "find them with `vibemqctl topics`, and clear those that nobody needs "
                             "with `vibemqctl retained FILTER --clear`"},
	[GROWTH_SESSIONS] = {"sessions and their subscriptions", "new persistent sessions",
                             "find them with `vibemqctl clients --away 1m`, and end those that "
                             "nobody needs with `vibemqctl kick PATTERN --away 1m --end-session`"},
	[GROWTH_FILTERS] = {"the subscriptions of a few clients", "their further subscriptions",
                            "find these clients with `vibemqctl find --by subscriptions`, and end "
                            "their sessions with `vibemqctl kick ID --end-session`"},
	[GROWTH_QUEUED] =
		{"short queues", NULL,
                 "find them with `vibemqctl queues`, and delete messages that nobody needs "
                 "with `vibemqctl withdraw FILTER` or `vibemqctl kick PATTERN --away 1d "
                 "--end-session`"},
};

/* Returns a new string, or NULL if nothing has stopped growing. */
static char *
explain_stopped_growth(GrowthKind largest)
{
	if (memory_stops_growth(GROWTH_RETAINED) && memory_stops_growth(GROWTH_SESSIONS))
		return g_strdup("limits.memory_limit is near, so new retained topics and new "
		                "persistent sessions are refused");
	for (GrowthKind i = 0; i < N_GROWTH_KINDS; i++) {
		GrowthKind kind = (largest + i) % N_GROWTH_KINDS;

		if (kind != GROWTH_QUEUED && memory_stops_growth(kind) &&
		    (kind != GROWTH_FILTERS || reserve_level == RESERVE_FREE))
			return g_strdup_printf("limits.memory_limit is near, so %s are refused",
			                       memory_users[kind].refused);
	}
	return NULL;
}

static void
report_memory(VmqHealth *health, const char *reason, GrowthKind cause)
{
	g_autofree char *remedy =
		g_strconcat(memory_users[cause].remedy, ", or raise the limit", NULL);

	vmq_health_report(health, VMQ_DEGRADED, "memory", remedy,
	                  "%s, and %s take much of the memory", reason, memory_users[cause].what);
}

static void
check_memory(VmqHealth *health)
{
	GrowthKind       largest = growth_find_largest();
	g_autofree char *stopped = explain_stopped_growth(largest);
	const char      *reason = explain_small_node();

	if (memory_stops_growth(GROWTH_QUEUED))
		report_memory(
			health,
			"limits.memory_limit leaves no room for more, so messages with QoS 1 and "
			"2 for absent clients are refused",
			GROWTH_QUEUED);
	if (memory_is_short())
		reason = "limits.memory_limit is reached, so clients are refused and messages "
			 "dropped";
	else if (reason == NULL ||
	         (stopped != NULL && !memory_is_tight() && reserve_level == RESERVE_FREE))
		reason = stopped;
	if (reason == NULL)
		return;
	if (largest != N_GROWTH_KINDS)
		report_memory(health, reason, largest);
	else
		vmq_health_report(
			health, VMQ_DEGRADED, "memory",
			"raise the limit, add nodes, or find long queues with `vibemqctl top`",
			"%s", reason);
}

/* Returns a new string, or NULL if the disk has enough room. */
static char *
describe_low_disk(void)
{
	Space            space = shelf_get_space();
	const char      *node = core.node_id != NULL ? core.node_id : "the broker";
	g_autofree char *left = g_format_size_full(space.free, G_FORMAT_SIZE_IEC_UNITS);
	g_autofree char *all = g_format_size_full(space.all, G_FORMAT_SIZE_IEC_UNITS);

	if (space.free < MIN(space.all / 10, LOW_DISK_BYTES))
		return g_strdup_printf(
			"the disk of %s is nearly full, with %s of %s free: free some "
			"space for %s, as messages that do not fit are refused",
			node, left, all, vmq_shelf_get_parent());
	if (space.n_free_inodes < MIN(space.n_inodes / 10, LOW_DISK_INODES))
		return g_strdup_printf(
			"the disk of %s has only %" G_GUINT64_FORMAT " free inodes: remove "
			"files from the file system of %s, or messages will be refused",
			node, space.n_free_inodes, vmq_shelf_get_parent());
	return NULL;
}

/* A disk refuses large messages before the journal counts as full. */
static void
check_low_disk(VmqHealth *health)
{
	g_autofree char *text = describe_low_disk();
	int64_t          n_refused = vmq_counter_read(core.counters.journal_refused);

	if (n_refused > disk.n_refused)
		disk.degraded_until_ms = vmq_now_ms() + core_limits()->health_window_ms;
	disk.n_refused = n_refused;
	if (text != NULL && !disk.was_low)
		vmq_warn_limited(60000, "health", "%s", text);
	disk.was_low = text != NULL;
	if (text == NULL)
		return;
	health_warn(health, "disk_low", "%s", text);
	if (vmq_now_ms() < disk.degraded_until_ms)
		vmq_health_report(
			health, VMQ_DEGRADED, "no_room", "free some space",
			"the node has lately refused messages, as its disk is nearly full");
}

static bool
is_of_listener(const CertificateInfo *owner)
{
	return g_str_equal(owner->kind, CERTIFICATE_OF_LISTENER);
}

static void
check_resources(VmqHealth *health)
{
	CertificateInfo owner;

	if (journal_is_open() &&
	    (vmq_journal_is_full() || journal_is_stalled() || disk_waits_count() > 0))
		vmq_health_report(health, VMQ_DEGRADED, "disk_full",
		                  space_is_out_of_inodes() ? "free some inodes by removing files"
		                                           : "free some space",
		                  "the disk of the journal is full, so messages and sessions that "
		                  "need it are refused");
	else if (segments_lack_inodes())
		vmq_health_report(health, VMQ_DEGRADED, "disk_full", SPACE_INODES_REMEDY,
		                  "segments take nearly all inodes of the disk, so the queues with "
		                  "the most small segments lose messages");
	else
		check_low_disk(health);
	check_memory(health);
	if (acceptors_lack_descriptors())
		vmq_health_report(
			health, VMQ_DEGRADED, "descriptors",
			"raise the limit of open files (LimitNOFILE, ulimit -n, or Docker's "
			"--ulimit nofile), and restart the broker",
			"the broker has no free file descriptors for clients, so new "
			"connections are refused");
	for (unsigned i = 0; certificates_get(i, &owner); i++)
		if (owner.expires_s < 0 && owner.is_client_ca)
			vmq_health_report(
				health, VMQ_DEGRADED, "certificate",
				"put a root authority that is valid now into the file, and reload",
				"client_ca of the listener %s has no valid authority, so all "
				"certificates of clients are refused",
				owner.name);
		else if (owner.expires_s < 0)
			vmq_health_report(
				health, VMQ_DEGRADED, "certificate",
				"renew it, and reload; look at every certificate of the chain",
				"a certificate%s of the %s %s has expired",
				is_of_listener(&owner) ? " or the crl" : "", owner.kind,
				owner.name);
		else if (owner.is_early)
			health_warn(
				health, "certificate_not_yet_valid",
				"a certificate%s of the %s %s is not valid yet: check its start "
				"date and this machine's clock",
				is_of_listener(&owner) ? " or the crl" : "", owner.kind,
				owner.name);
}

static void
check_queues(VmqHealth *health)
{
	unsigned          n;
	const StuckQueue *one = stuck_find(&n);

	if (one == NULL)
		return;

	g_autofree char *others = n > 1 ? g_strdup_printf(" (one of %u)", n) : g_strdup("");
	g_autofree char *who = consumer_describe(queue_name_to_consumer(one->name));

	vmq_health_report(health, VMQ_DEGRADED, "queue_stuck", one->why,
	                  "%s%s waits for a segment that cannot be read", who, others);
}

/* Returns whether it has reported the group. One that stays away only has the warning before its letters expire. */
static bool
check_returned_group(VmqHealth *health, const char *group)
{
	if (!dispatch_take_census(core.router, router_find_group(core.router, group)).has_members)
		return false;

	g_autofree char *who = consumer_describe(consumer_of_service(group));
	g_autofree char *quoted = g_shell_quote(group);
	g_autofree char *remedy =
		g_strdup_printf("run `vibemqctl dead-letters resend %s`, or discard them", quoted);

	vmq_health_report(health, VMQ_DEGRADED, "dead_letters", remedy,
	                  "%s has a member again, but its earlier jobs are dead letters", who);
	return true;
}

static void
check_dead_letters(VmqHealth *health)
{
	g_autofree char *last = g_strdup("");

	for (unsigned n = 0; n < FINDINGS_SHOWN && core_limits()->health_dead_letters != 0;) {
		DeadLetterSum sum = dead_letters_sum_next(last);

		if (sum.owner == NULL)
			return;
		g_free(last);
		last = sum.owner;
		n += sum.has_ended_jobs && check_returned_group(health, last);
		if (!sum.expires_soon)
			continue;

		g_autofree char *who = consumer_describe(consumer_of_service(last));

		vmq_health_report(health, VMQ_DEGRADED, "dead_letters_expire",
		                  "`vibemqctl dead-letters` shows when; resend or discard them",
		                  "dead letters of %s will soon expire, and are then lost", who);
		n++;
	}
}

static void
report_finding(void *health, const char *cause, const char *reason, const char *remedy)
{
	if (g_str_equal(cause, FINDING_WARNING_CODE))
		health_warn(health, cause, "%s; %s", reason, remedy);
	else
		vmq_health_report(health, VMQ_DEGRADED, cause, remedy, "%s", reason);
}

static void
clear_problem(void *data)
{
	Problem *problem = data;

	g_free(problem->cause);
	g_free(problem->reason);
	g_free(problem->remedy);
}

static int
worst_first(gconstpointer a, gconstpointer b)
{
	return (int) ((const Problem *) b)->level - (int) ((const Problem *) a)->level;
}

static bool
has_warning(const VmqHealth *health, const char *code)
{
	for (guint i = 0; i < health->warnings->len; i++)
		if (g_str_equal(json_object_get_string_member(health->warnings->pdata[i], "code"),
		                code))
			return true;
	return false;
}

static VmqHealth
examine(void)
{
	VmqHealth health = {g_array_new(FALSE, FALSE, sizeof(Problem)),
	                    g_ptr_array_new_with_free_func(g_free),
	                    g_ptr_array_new_with_free_func((GDestroyNotify) json_object_unref)};

	g_array_set_clear_func(health.problems, clear_problem);
	check_service(&health);
	check_resources(&health);
	check_queues(&health);
	check_dead_letters(&health);
	for (const GSList *link = checks; link != NULL; link = link->next) {
		const Check *check = link->data;

		check->func(check->state, &health);
	}
	findings_update();
	/* The findings come last, as they may follow from the other problems. */
	findings_foreach(!has_warning(&health, VMQ_WARNING_EXPORT_THREADS), report_finding,
	                 &health);
	g_array_sort(health.problems, worst_first); /* stable */
	return health;
}

static void
clear_health(VmqHealth *health)
{
	g_array_unref(health->problems);
	g_ptr_array_unref(health->down);
	g_ptr_array_unref(health->warnings);
}

G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(VmqHealth, clear_health)

/* ---- without being asked ---- */

/* A new cause is a change even below a worse one. Another reason for the same cause is none. */
static void
record_change(const VmqHealth *health)
{
	const Problem *all = (const Problem *) (void *) health->problems->data, *news = NULL;
	VmqHealthLevel level = health->problems->len > 0 ? all->level : VMQ_HEALTHY;
	VmqHealthLevel unplanned = VMQ_HEALTHY; /* the worst of the problems that the text names */
	g_autoptr(GString) causes = g_string_new(NULL);
	g_autoptr(GString) text = g_string_new("the health status is ");

	g_string_append_printf(text, level == VMQ_NOT_SERVING ? "\"%s\"" : "%s",
	                       level_names[level]);
	for (unsigned i = 0; i < health->problems->len; i++) {
		g_autofree char *key = g_strdup_printf("<%d %d %s>", all[i].level,
		                                       all[i].is_planned, all[i].cause);

		if (strstr(causes->str, key) != NULL)
			continue;
		g_string_append(causes, key);
		if (strstr(watch.causes, key) != NULL)
			continue;
		g_string_append_printf(text, "%s %s", news == NULL ? ":" : ";", all[i].reason);
		news = news != NULL ? news : &all[i];
		if (!all[i].is_planned)
			unplanned = MAX(unplanned, all[i].level);
	}
	if (news == NULL && causes->len == strlen(watch.causes))
		return;
	if (news == NULL && level != VMQ_HEALTHY) {
		news = all;
		unplanned = news->is_planned ? VMQ_HEALTHY : news->level;
		g_string_append_printf(text, ", with fewer problems: %s", news->reason);
	}
	if (health_events_write_verdict(unplanned, news != NULL ? news->cause : NULL, text->str)) {
		g_free(watch.causes);
		watch.causes = g_strdup(causes->str);
	}
}

static void
on_watch(G_GNUC_UNUSED void *unused)
{
	health_watch();
	certificates_check();
	journal_follow_clock();
	if (watch.causes == NULL && (health_is_ready() || is_draining()))
		watch.causes = g_strdup("");
	if (watch.causes == NULL || core.is_stopping)
		return;
	sweep_begin();

	g_auto(VmqHealth) health = examine();

	health_events_write_losses();
	record_change(&health);
}

void
health_watch(void)
{
	const Limits *limits = core_limits();
	/* 0 wraps around, and so is the longest. */
	uint32_t shortest_ms = MIN(limits->health_max_wait_ms - 1, limits->health_window_ms - 1);

	if (watch.timer == NULL)
		watch.timer = vmq_timer_new(on_watch, NULL);
	vmq_timer_set(watch.timer, CLAMP(shortest_ms / 10, WATCH_LEAST_MS, WATCH_MS));
}

/* ---- answers ---- */

/* Problem 0 is the verdict, also if there is none. */
static void
put_problem(VmqAnswer *answer, const VmqHealth *health, unsigned i)
{
	Problem problem = i < health->problems->len ? g_array_index(health->problems, Problem, i)
	                                            : (Problem){VMQ_HEALTHY};

	vmq_answer_text(answer, "health", level_names[problem.level]);
	vmq_answer_text(answer, "cause", problem.cause);
	vmq_answer_text(answer, "reason", problem.reason);
	vmq_answer_text(answer, "remedy", problem.remedy);
}

void
vmq_answer_health(VmqAnswer *answer)
{
	g_auto(VmqHealth) health = examine();

	put_problem(answer, &health, 0);
}

void
health_put_down(const VmqRequest *request, VmqAnswer *answer)
{
	g_auto(VmqHealth) health = examine();

	for (unsigned i = 0; request->node == NULL && i < health.down->len; i++) {
		vmq_answer_line(answer, "down");
		vmq_answer_text(answer, "peer", health.down->pdata[i]);
	}
}

/* Whatever another node suffers from, this one still serves. */
static void
take_other_verdict(VmqHealth *health, JsonObject *line)
{
	const char *node = line_text(line, "node"), *reason = line_text(line, "reason");

	if (*reason == '\0' || g_str_equal(node, core.node_id))
		return;
	for (unsigned i = 0; i < health->problems->len; i++)
		if (g_str_equal(g_array_index(health->problems, Problem, i).reason, reason))
			return;
	vmq_health_report(health, VMQ_DEGRADED, line_text(line, "cause"), line_text(line, "remedy"),
	                  "%s reports: %s", node, reason);
}

static gboolean
is_same_warning(gconstpointer a, gconstpointer b)
{
	const char *key =
		json_object_has_member((JsonObject *) a, "setting") ? "setting" : "warning";

	return g_str_equal(line_text((JsonObject *) a, key), line_text((JsonObject *) b, key));
}

static void
take_other_line(VmqHealth *health, JsonObject *line)
{
	const char *type = line_text(line, "type");

	if (g_str_equal(type, "problem"))
		take_other_verdict(health, line);
	else if (g_str_equal(type, "warning") &&
	         !g_ptr_array_find_with_equal_func(health->warnings, line, is_same_warning, NULL))
		g_ptr_array_add(health->warnings, json_object_ref(line));
}

static void
warn_if_unasked(VmqAnswer *answer, JsonObject *line)
{
	if (json_object_has_member(line, "error"))
		answer_warn(answer, "%s has not reported its health status: %s",
		            line_text(line, "node"), line_text(line, "error"));
}

static void
put_problems(VmqAnswer *answer, const VmqHealth *health)
{
	for (unsigned i = 0; i < MAX(health->problems->len, 1); i++) {
		vmq_answer_line(answer, i == 0 ? "health" : "problem");
		put_problem(answer, health, i);
	}
	for (unsigned i = 0; i < health->warnings->len; i++) {
		JsonObject *warning = health->warnings->pdata[i];

		answer_warn(answer, "%s", line_text(warning, "warning"));
		vmq_answer_text(answer, "code", line_text(warning, "code"));
		if (!json_object_has_member(warning, "setting"))
			continue;
		vmq_answer_text(answer, "setting", line_text(warning, "setting"));
		vmq_answer_number(answer, "lasted_s", line_number(warning, "lasted_s"));
	}
}

static VmqAnswerState
run_here(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	g_auto(VmqHealth) health = examine();

	put_problems(answer, &health);
	return VMQ_ANSWER_DONE;
}

/* The command "listeners" has the certificates of listeners. */
static VmqAnswerState
run_for_metrics(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	CertificateInfo owner;

	run_here(unused, request, answer, position);
	for (unsigned i = 0; certificates_get(i, &owner); i++) {
		if (is_of_listener(&owner))
			continue;

		g_autofree char *name = g_strconcat(owner.kind, " ", owner.name, NULL);

		vmq_answer_line(answer, "certificate");
		vmq_answer_text(answer, "owner", name);
		vmq_answer_number(answer, "expires_s", owner.expires_s);
		if (owner.alert_s != INT64_MAX)
			vmq_answer_number(answer, "first_expires_s", owner.alert_s);
	}
	return VMQ_ANSWER_DONE;
}

typedef struct {
	Survey *health, *aside;
} Others;

static void
clear_others(void *data)
{
	Others *others = data;

	survey_free(others->health);
	survey_free(others->aside);
}

static VmqAnswerState
run_health(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
           uint64_t *position)
{
	Others *others = vmq_request_get_state(request, sizeof(Others), clear_others);
	bool    is_local = request->node != NULL || core.node_id == NULL;

	if (others->aside == NULL)
		others->aside = survey_new(is_local ? VMQ_ASK_ONLY_HERE : VMQ_ASK_INTERNAL,
		                           "aside-here", NULL);
	if (others->health == NULL && !is_local)
		others->health = survey_new(VMQ_ASK_INTERNAL, "health-here", NULL);

	const GPtrArray *aside = survey_get_lines(others->aside);

	if (aside == NULL)
		return VMQ_ANSWER_LATER;
	if (is_local) {
		run_here(NULL, request, answer, position);
		aside_warn(answer, aside, false);
		return VMQ_ANSWER_DONE;
	}

	const GPtrArray *lines = survey_get_lines(others->health);

	if (lines == NULL)
		return VMQ_ANSWER_LATER;

	g_auto(VmqHealth) health = examine();

	/* The worst problem of each node comes before the further ones. */
	for (unsigned i = 0; i < lines->len; i++)
		if (line_is(lines->pdata[i], "health"))
			take_other_verdict(&health, lines->pdata[i]);
	for (unsigned i = 0; i < lines->len; i++)
		take_other_line(&health, lines->pdata[i]);
	put_problems(answer, &health);
	for (unsigned i = 0; i < lines->len; i++)
		warn_if_unasked(answer, lines->pdata[i]);
	aside_warn(answer, aside, health.problems->len == 0);
	return VMQ_ANSWER_DONE;
}

static const VmqCommand commands[] = {
	{.name = "health",
         .help = "tells whether the broker is healthy, degraded or not serving, why, and what to "
                 "do",
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_RECORD,
         .run = run_health},
	{.name = "health-here",
         .help = "lists the problems and warnings of this node, for its metrics and for other "
                 "nodes",
         .flags = VMQ_COMMAND_INTERNAL,
         .run = run_for_metrics},
	{.name = NULL},
};

void
health_start(const char *(*get_state)(void) )
{
	name_state = get_state;
	vmq_commands_add(NULL, commands, NULL);
}

void
health_record_losses(void)
{
	if (watch.timer != NULL) {
		findings_update();
		health_events_write_losses();
	}
}

void
health_stop(void)
{
	health_record_losses();
	findings_clear();
	vmq_certificates_remove(NULL);
	g_clear_pointer(&watch.timer, vmq_timer_free);
	g_clear_pointer(&watch.causes, g_free);
	g_clear_slist(&checks, g_free);
}
