/* SPDX-License-Identifier: Apache-2.0 */
/* drift.c - notices settings that differ between the nodes */
#include "control/health/drift.h"

#include "control/health/health.h"
#include "core/common/core.h"
#include "net/transport/address.h"

#include <internal/loopback.h>
#include <internal/survey.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

#define POLL_MS 5000

/*
 * A difference is reported when it has lasted this long, so that "reload --all" causes no warning.
 * It is also kept this long while a node fails to answer, so that a new link does not end it.
 */
#define GRACE_MS 10000

#define DEGRADED_MS 60000

#define REMEDY                                                                                  \
	"give all nodes the same files, and run `vibemqctl reload --all`; restart a node that " \
	"lacks a plugin; if their versions differ, finish the upgrade, as defaults can differ"

typedef struct {
	int64_t first_ms, last_ms; /* when a poll has found it */
	char   *reason;            /* NULL: it is not reported yet */
	bool    is_essential;
} Difference;

/* A *table* maps the name of a setting to a JsonObject with the members of its line "digest". */
static struct {
	GTree    *own;         /* a table */
	GTree    *polled;      /* a copy of it from the start of the last poll */
	GTree    *differences; /* by the names of settings */
	VmqTimer *timer;       /* NULL: this is no node of a cluster */
	Survey   *poll;
	bool      has_changed; /* `own` may have, since the last poll */
} drift;

static int
compare_names(gconstpointer a, gconstpointer b, G_GNUC_UNUSED gpointer unused)
{
	return strcmp(a, b);
}

static GTree *
new_tree(GDestroyNotify free_value)
{
	return g_tree_new_full(compare_names, NULL, g_free, free_value);
}

#define FOR_EACH_ENTRY(at, tree) \
	for (GTreeNode * (at) = g_tree_node_first(tree); (at) != NULL; (at) = g_tree_node_next(at))

static GTree *
new_table(void)
{
	return new_tree((GDestroyNotify) json_object_unref);
}

static void
insert(GTree *table, JsonObject *digest)
{
	g_tree_insert(table, g_strdup(line_text(digest, "setting")), json_object_ref(digest));
}

/* Returns NULL if the table lacks the setting. */
static const char *
get_value(GTree *table, const char *setting)
{
	JsonObject *digest = g_tree_lookup(table, setting);

	return digest != NULL ? line_text(digest, "value") : NULL;
}

/* ---- the digests of this node ---- */

static GTree *
change_own(void)
{
	if (drift.own == NULL)
		drift.own = new_table();
	drift.has_changed = true;
	if (drift.timer != NULL)
		vmq_timer_set(drift.timer, 0);
	return drift.own;
}

void
drift_add_value(const VmqDigestKind *kind, const char *name, const char *value)
{
	g_autoptr(JsonObject) digest = json_object_new();
	g_autofree char *setting = g_strjoin(".", kind->key, name, NULL);
	g_autofree char *title = g_strconcat(kind->title, name, NULL);

	json_object_set_string_member(digest, "kind", kind->key);
	json_object_set_string_member(digest, "setting", setting);
	json_object_set_string_member(digest, "title", title);
	json_object_set_string_member(digest, "consequence", kind->consequence);
	json_object_set_string_member(digest, "value", value);
	json_object_set_int_member(digest, "rule", kind->rule);
	insert(change_own(), digest);
}

/* A value that begins with "#" is a digest, which messages do not show. */
void
vmq_digest_add(const VmqDigestKind *kind, const char *name, const char *text)
{
	g_autofree char *sum =
		g_compute_checksum_for_string(G_CHECKSUM_SHA256, text != NULL ? text : "", -1);
	g_autofree char *value = g_strdup_printf("#%.8s", sum);

	drift_add_value(kind, name, text != NULL ? value : "none");
}

void
vmq_digest_add_hosts(const VmqDigestKind *kind, const char *name, const GPtrArray *hosts)
{
	g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);

	for (unsigned i = 0; i < hosts->len; i++) {
		const char      *host = hosts->pdata[i];
		bool             is_loopback = vmq_address_is_loopback(host);
		bool             needs_brackets = *host != '[' && strchr(host, ':') != NULL;
		g_autofree char *address =
			g_strdup_printf(needs_brackets ? "[%s]:0" : "%s:0", host);

		if (!is_loopback && address_is_local(address))
			return;
		g_ptr_array_add(names, g_ascii_strdown(is_loopback ? "localhost" : address, -1));
	}

	g_autofree char *text = vmq_digest_set(names);

	if (names->len > 0)
		vmq_digest_add(kind, name, text);
}

void
vmq_digests_remove(const VmqDigestKind *kind)
{
	g_autoptr(GTree) old = change_own();

	drift.own = new_table();
	FOR_EACH_ENTRY (at, old)
		if (!g_str_equal(line_text(g_tree_node_value(at), "kind"), kind->key))
			insert(drift.own, g_tree_node_value(at));
}

static char *
sum_up_own(void)
{
	g_autoptr(GPtrArray) lines = g_ptr_array_new_with_free_func(g_free);

	FOR_EACH_ENTRY (at, drift.own)
		g_ptr_array_add(lines,
		                g_strconcat(g_tree_node_key(at), "=",
		                            get_value(drift.own, g_tree_node_key(at)), NULL));
	return vmq_digest_set(lines);
}

static bool
has_reported(void)
{
	FOR_EACH_ENTRY (at, drift.differences)
		if (((const Difference *) g_tree_node_value(at))->reason != NULL)
			return true;
	return false;
}

/* The answer is one part, so that a node that fails meanwhile does not seem to lack a setting. */
static VmqAnswerState
run_here(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	static const char *const texts[] = {"setting", "title", "consequence", "value"};
	g_autofree char         *sum = sum_up_own();

	/* Operators look at the health status right after a repair. */
	if (g_strcmp0(vmq_request_get(request, "changed"), "yes") == 0 && has_reported())
		vmq_timer_set(drift.timer, 0);
	if (g_strcmp0(vmq_request_get(request, "sum"), sum) == 0) {
		vmq_answer_line(answer, "same");
		return VMQ_ANSWER_DONE;
	}
	FOR_EACH_ENTRY (at, drift.own) {
		vmq_answer_line(answer, "digest");
		for (size_t i = 0; i < G_N_ELEMENTS(texts); i++)
			vmq_answer_text(answer, texts[i],
			                line_text(g_tree_node_value(at), texts[i]));
		vmq_answer_number(answer, "rule", line_number(g_tree_node_value(at), "rule"));
	}
	return VMQ_ANSWER_DONE;
}

/* ---- the comparison ---- */

/*
 * `nodes` has the table of each node. Returns which of them have which value, in the same words on
 * every node, or NULL if they agree.
 */
static char *
describe_values(GTree *nodes, JsonObject *digest)
{
	g_autoptr(GTree) names = new_tree(g_free); /* of the nodes that have each value */
	g_autoptr(GString) text = g_string_new(NULL);
	const char *variant = "one variant";

	FOR_EACH_ENTRY (at, nodes) {
		const char *value = get_value(g_tree_node_value(at), line_text(digest, "setting"));

		if (value == NULL && line_number(digest, "rule") == VMQ_DIGEST_OPTIONAL)
			continue;
		value = value != NULL ? value : "missing";

		const char *others = g_tree_lookup(names, value);

		g_tree_insert(names, g_strdup(value),
		              g_strconcat(others != NULL ? others : "", others != NULL ? ", " : "",
		                          g_tree_node_key(at), NULL));
	}
	FOR_EACH_ENTRY (at, names) {
		const char *value = g_tree_node_key(at);

		g_string_append_printf(text, "%s%s on %s", text->len > 0 ? "; " : "",
		                       *value == '#' ? variant : value,
		                       (const char *) g_tree_node_value(at));
		variant = *value == '#' ? "another" : variant;
	}
	return g_tree_nnodes(names) > 1 ? g_strdup(text->str) : NULL;
}

static void
compare_setting(GTree *nodes, JsonObject *digest, int64_t now_ms)
{
	const char      *setting = line_text(digest, "setting");
	g_autofree char *values = describe_values(nodes, digest);
	Difference      *difference = g_tree_lookup(drift.differences, setting);

	if (values == NULL)
		return;
	if (difference == NULL) {
		difference = g_new0(Difference, 1);
		difference->first_ms = now_ms;
		g_tree_insert(drift.differences, g_strdup(setting), difference);
	}
	difference->last_ms = now_ms;
	difference->is_essential = line_number(digest, "rule") == VMQ_DIGEST_ESSENTIAL;
	if (now_ms - difference->first_ms < GRACE_MS)
		return;

	g_autofree char *before = difference->reason;

	difference->reason =
		g_strdup_printf("the nodes differ in %s (%s), so %s", line_text(digest, "title"),
	                        values, line_text(digest, "consequence"));
	if (g_strcmp0(before, difference->reason) != 0)
		vmq_warn("broker", "%s: " REMEDY, difference->reason);
}

/*
 * Ends the differences that were last found before `oldest_ms`. One that is not reported yet also
 * ends if this node has changed the setting, as the other nodes may be about to follow.
 */
static void
end_differences(int64_t oldest_ms)
{
	g_autoptr(GPtrArray) ended = g_ptr_array_new();

	FOR_EACH_ENTRY (at, drift.differences) {
		const Difference *difference = g_tree_node_value(at);
		char             *setting = g_tree_node_key(at);
		bool              is_changed = g_strcmp0(get_value(drift.own, setting),
		                                         get_value(drift.polled, setting)) != 0;

		if (difference->last_ms >= oldest_ms && (difference->reason != NULL || !is_changed))
			continue;
		if (difference->reason != NULL)
			vmq_info("broker", "the nodes that answer agree on %s again", setting);
		g_ptr_array_add(ended, setting);
	}
	for (unsigned i = 0; i < ended->len; i++)
		g_tree_remove(drift.differences, ended->pdata[i]);
}

static void
on_answers(G_GNUC_UNUSED void *unused)
{
	const GPtrArray *lines = survey_get_lines(drift.poll);
	int64_t          now_ms = vmq_now_ms();
	bool             has_failed = false;
	g_autoptr(GTree) nodes = new_tree((GDestroyNotify) g_tree_unref);
	g_autoptr(GTree) all = new_table();

	for (unsigned i = 0; i < lines->len; i++) {
		JsonObject *line = lines->pdata[i];
		const char *node = line_text(line, "node"), *type = line_text(line, "type");

		if (g_str_equal(type, "same")) {
			g_tree_insert(nodes, g_strdup(node), g_tree_ref(drift.polled));
		} else if (g_str_equal(type, "digest")) {
			const GTree *table = g_tree_lookup(nodes, node);

			if (table == NULL || table == drift.polled)
				g_tree_insert(nodes, g_strdup(node), new_table());
			insert(g_tree_lookup(nodes, node), line);
			insert(all, line);
		} else {
			has_failed |= !line_has(line, "code", "unknown_command");
		}
	}
	FOR_EACH_ENTRY (at, drift.polled)
		insert(all, g_tree_node_value(at));
	FOR_EACH_ENTRY (at, all)
		compare_setting(nodes, g_tree_node_value(at), now_ms);
	end_differences(has_failed ? now_ms - GRACE_MS : now_ms);
	g_clear_pointer(&drift.poll, survey_free);
	vmq_timer_set(drift.timer, drift.has_changed ? 0 : POLL_MS);
}

static void
on_timer(G_GNUC_UNUSED void *unused)
{
	g_autofree char *sum = sum_up_own();

	g_clear_pointer(&drift.poll, survey_free);
	if (core.is_stopping)
		return;
	end_differences(INT64_MIN);
	g_tree_unref(drift.polled);
	drift.polled = new_table();
	FOR_EACH_ENTRY (at, drift.own)
		insert(drift.polled, g_tree_node_value(at));
	drift.poll = survey_new(VMQ_ASK_INTERNAL, "digests-here", "sum", sum, "changed",
	                        drift.has_changed ? "yes" : "no", NULL);
	drift.has_changed = false;
	survey_set_callbacks(drift.poll, NULL, on_answers, NULL);
}

static void
check_health(G_GNUC_UNUSED void *unused, VmqHealth *health)
{
	FOR_EACH_ENTRY (at, drift.differences) {
		const Difference *difference = g_tree_node_value(at);
		int64_t           lasted_ms = difference->last_ms - difference->first_ms;

		if (difference->reason == NULL)
			continue;
		health_warn(health, "settings_differ", "%s: " REMEDY, difference->reason);
		health_set_setting(health, g_tree_node_key(at), lasted_ms / 1000);
		if (difference->is_essential && lasted_ms >= DEGRADED_MS)
			vmq_health_report(health, VMQ_DEGRADED, "settings_differ", REMEDY, "%s",
			                  difference->reason);
	}
}

static const VmqArgument arguments[] = {
	{.name = "sum", .value = "TEXT", .help = "the digest of all digests of the node that asks"},
	{.name = "changed", .value = "TEXT", .help = "yes: that node has just read its files"},
	{.name = NULL},
};

static const VmqCommand commands[] = {
	{.name = "digests-here",
         .help = "lists the digests of the settings that should be equal on all nodes",
         .arguments = arguments,
         .flags = VMQ_COMMAND_INTERNAL,
         .run = run_here},
	{.name = NULL},
};

static void
free_difference(void *difference)
{
	g_free(((Difference *) difference)->reason);
	g_free(difference);
}

void
drift_start(void)
{
	if (core.node_id == NULL)
		return;
	drift.polled = new_table();
	drift.differences = new_tree(free_difference);
	drift.timer = vmq_timer_new(on_timer, NULL);
	change_own();
	vmq_commands_add(NULL, commands, NULL);
	vmq_health_add_check(NULL, check_health, NULL);
}

void
drift_stop(void)
{
	g_clear_pointer(&drift.poll, survey_free);
	g_clear_pointer(&drift.timer, vmq_timer_free);
	g_clear_pointer(&drift.differences, g_tree_unref);
	g_clear_pointer(&drift.polled, g_tree_unref);
	g_clear_pointer(&drift.own, g_tree_unref);
}
