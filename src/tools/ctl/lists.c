/* SPDX-License-Identifier: Apache-2.0 */
/* lists.c - merges the pages of all workers into one table, and says if a list was cut */
#include "tools/ctl/lists.h"

#include "tools/ctl/nodes.h"
#include "tools/ctl/terminal.h"

#include <inttypes.h>

/* The defaults and limits of the broker's commands. */
#define PAGE_DEFAULT  50
#define QUEUE_DEFAULT 10
#define COUNT_MAX     500
#define FIXED_COUNT   10 /* of "denials" and "recent" */

#define OF_CLIENTS                                                                      \
	"listener protocol queue_bytes in_flight oldest_s received sent subscriptions " \
	"connected_for_s dropped away_s user"

/* When a client has left, and as which user, is what "find --recent" is asked for. */
#define OF_RECENT                                                                       \
	"listener protocol queue_bytes in_flight oldest_s received sent subscriptions " \
	"connected_for_s dropped queued connected address"

/* The columns that may be left out, the least important first. */
static const char *const optional[][2] = {
	{"clients", OF_CLIENTS},
	{"find", OF_CLIENTS},
	{"status", "commit memory_limit_bytes retained subscriptions sessions version uptime_s"},
	{"bridges", "retained_synced oldest_s refused_filters received sent dead_letters"},
	{"exports", "query_ms recovered_ago_s dead_letter_ago_s lag_s queueing query_failures "
                    "expired skips_all suspicious_ago_s dead_letters_waiting oldest_s failures "
                    "kind suspicious_topic suspicious_cause last_dead_letter suspicious "
                    "error_ago_s node"},
	{"queues", "on_disk_bytes empty_in_s full_in_s in_per_s out_per_s percent_full size_bytes"},
	{"groups", "postponed unacknowledged strategy sent dead_letters_waiting"},
	{"peers", "filters acknowledged copy_is_here encrypted unsent_bytes connected_for_s"},
};

static bool
is_command(JsonObject *request, const char *name)
{
	return g_str_equal(line_text(request, "command"), name);
}

bool
lists_is_paged(const char *command)
{
	return g_strv_contains((const char *const[]){"find", "topics", "traffic", NULL}, command);
}

void
lists_fit(Table *table, JsonObject *request)
{
	const char *by = line_text(request, "by");

	if (is_command(request, "queues"))
		by = g_str_equal(by, "full") ? "percent_full" : "size_bytes";
	for (size_t i = 0; i < G_N_ELEMENTS(optional); i++)
		if (is_command(request, optional[i][0]))
			table_fit(table,
			          line_switch(request, "recent") ? OF_RECENT : optional[i][1],
			          g_str_equal(by, "connected") ? "connected_for_s" : by);
}

void
lists_pass_sort(JsonObject *request, const char *sort)
{
	const char *columns =
		"^(client|user|address|node|subscriptions|queued|dropped|received|sent)$";

	if (is_command(request, "find") && sort != NULL &&
	    g_regex_match_simple(columns, sort, 0, 0) && !json_object_has_member(request, "by"))
		json_object_set_string_member(request, "by", sort);
}

static int64_t
get_count(JsonObject *request, int64_t fallback)
{
	const char *count = line_text(request, "count");

	return *count != '\0' ? g_ascii_strtoll(count, NULL, 10) : fallback;
}

/* ---- pages ---- */

/* Of the lines of one topic, that with the latest message comes first. */
static int
compare_keys(gconstpointer a, gconstpointer b, gpointer request)
{
	JsonObject *one = *(JsonObject *const *) a, *other = *(JsonObject *const *) b;
	int         order = g_strcmp0(line_text(one, "key"), line_text(other, "key"));
	int64_t     age_ms = line_number(other, "at_ms") - line_number(one, "at_ms");

	if (order == 0)
		return (age_ms > 0) - (age_ms < 0);
	return line_switch(request, "reverse") ? -order : order;
}

/* Several workers may know the same topics below a branch, so those cannot be added up. */
static void
add_traffic(JsonObject *sum, JsonObject *part)
{
	static const char *const keys[] = {"below", "branch_per_minute", "per_minute", "messages"};

	for (size_t i = 0; i < G_N_ELEMENTS(keys); i++) {
		int64_t one = line_number(sum, keys[i]), other = line_number(part, keys[i]);

		if (json_object_has_member(part, keys[i]))
			json_object_set_int_member(sum, keys[i],
			                           i == 0 ? MAX(one, other) : one + other);
	}
}

/* Several nodes and workers may remember a client. Its session counts, or else the latest line. */
static bool
is_repeat(JsonObject *line, GPtrArray *lines)
{
	bool is_earlier = true; /* `other` in the list */

	for (unsigned i = 0; json_object_has_member(line, "recent") && i < lines->len; i++) {
		JsonObject *other = lines->pdata[i];
		int64_t     newer_s = line_number(line, "away_s") - line_number(other, "away_s");

		if (other == line)
			is_earlier = false;
		else if (g_str_equal(line_text(line, "client"), line_text(other, "client")) &&
		         g_str_equal(line_text(line, "mount_point"),
		                     line_text(other, "mount_point")) &&
		         line_is(other, "client") &&
		         (!json_object_has_member(other, "recent") || newer_s > 0 ||
		          (newer_s == 0 && is_earlier)))
			return true;
	}
	return false;
}

static void
note_nothing(JsonObject *request, GString *notes)
{
	bool is_traffic = is_command(request, "traffic");

	g_string_append(notes, is_traffic ? "No messages yet. The first call starts to record, so "
	                                    "ask again within a minute.\n"
	                                  : "Nothing found.\n");
	if (is_command(request, "find") && !line_switch(request, "recent"))
		g_string_append(notes, "--recent also finds clients that have disconnected or were "
		                       "refused.\n");
	if (*line_text(request, "branch") == '\0')
		return;
	g_string_append_printf(
		notes, "This lists the topics below it. For the topic itself: vibemqctl %s ",
		is_traffic ? "traffic --topic" : "retained --values --filter");
	terminal_append_quoted(notes, line_text(request, "branch"));
	g_string_append_c(notes, '\n');
}

void
lists_add_pages(Table *table, JsonObject *request, GPtrArray *lines, const char *sort,
                GString *notes)
{
	g_autoptr(GPtrArray) rows = g_ptr_array_new();
	bool        is_traffic = is_command(request, "traffic");
	int64_t     more = 0, left_out = 0;
	JsonObject *last = NULL;

	g_ptr_array_sort_with_data(lines, compare_keys, request);
	for (unsigned i = 0; i < lines->len; i++) {
		JsonObject *line = lines->pdata[i];

		if (line_is(line, "page")) {
			more = is_traffic ? MAX(more, line_number(line, "more"))
			                  : more + line_number(line, "more");
			left_out += line_number(line, "left_out");
		} else if (is_traffic && last != NULL &&
		           g_str_equal(line_text(last, "topic"), line_text(line, "topic"))) {
			add_traffic(last, line);
		} else if (!is_repeat(line, lines)) {
			g_ptr_array_add(rows, last = line);
		}
	}

	int64_t n = CLAMP(get_count(request, PAGE_DEFAULT), 0, rows->len);
	int64_t all = is_traffic ? MAX(rows->len, n + more) : rows->len + more;

	if (n == 0 && lines->len > 0)
		note_nothing(request, notes);
	if (n > 0 && n < all) {
		g_string_append_printf(notes,
		                       "Showing %" PRId64 " of %s%" PRId64 ". To see more, use ", n,
		                       is_traffic ? "at least " : "", all);
		if (n < COUNT_MAX)
			g_string_append_printf(notes, "--count %" PRId64 "\n",
			                       is_traffic ? COUNT_MAX : MIN(all, COUNT_MAX));
		else
			g_string_append_printf(notes, "--after %s\n",
			                       line_text(rows->pdata[n - 1], "key"));
		if (sort != NULL && !g_str_equal(sort, line_text(request, "by")))
			g_string_append(notes, "--sort has ordered only these rows.\n");
	}
	if (left_out > 0)
		g_string_append(notes,
		                "Some messages were not recorded; \"vibemqctl trace --topic FILTER "
		                "--values\" shows messages as they come.\n");
	for (unsigned i = 0; i < n; i++) {
		json_object_remove_member(rows->pdata[i], "key");
		json_object_remove_member(rows->pdata[i], "unretained_below");
		json_object_set_string_member(rows->pdata[i], "type", TABLE_SORTED);
		if (!is_command(request, "find"))
			json_object_remove_member(rows->pdata[i], "node");
		table_add(table, rows->pdata[i], false);
	}
}

/* ---- other lists ---- */

/* The number of messages of which "queue show" or "dead-letters show" has listed the first ones. */
static int64_t
count_messages(Connection *connection, JsonObject *request, bool is_queue)
{
	const char *name = line_text(request, is_queue ? "queue" : "of");
	g_autoptr(JsonObject) query = nodes_request(is_queue ? "queues-here" : "dead-letters",
	                                            line_text(request, "node"));
	int64_t n = 0;

	if (is_queue) {
		nodes_set_pattern(query, "queue", name);
		json_object_set_int_member(query, "count", COUNT_MAX);
	}

	g_autoptr(GPtrArray) lines = nodes_collect_answer(connection, query, NULL);

	for (unsigned i = 0; lines != NULL && i < lines->len; i++) {
		JsonObject      *line = lines->pdata[i];
		g_autofree char *alias =
			g_strconcat("dead letters of ", line_text(line, "of"), NULL);
		const char *mount = line_text(request, "mount_point");

		/* The lines lack the usual mount points of groups and exports, which begin with $. */
		if ((g_str_equal(line_text(line, is_queue ? "queue" : "of"), name) ||
		     g_str_equal(alias, name)) &&
		    g_str_equal(json_object_get_string_member_with_default(
					line, "mount_point", *mount == '$' ? mount : ""),
		                mount))
			n += line_number(line, is_queue ? "messages" : "letters") +
			     (line_switch(request, "in_flight") ? line_number(line, "in_flight")
			                                        : 0);
	}
	return n;
}

void
lists_note_cut(Connection *connection, JsonObject *request, unsigned n, int64_t n_queues,
               GString *notes)
{
	bool    is_queue = is_command(request, "queue-show");
	bool    has_letters = is_command(request, "dead-letters-show");
	int64_t count = get_count(request, is_queue ? QUEUE_DEFAULT : PAGE_DEFAULT), all = 0;

	if (is_command(request, "denials") && n > FIXED_COUNT)
		g_string_append(notes,
		                "Each node lists at most ten clients of each kind; \"vibemqctl "
		                "refused\" and \"vibemqctl trace --client ID\" show others.\n");
	if (is_command(request, "recent") && n >= FIXED_COUNT)
		g_string_append(notes,
		                "Each worker thread keeps only the last ten; \"vibemqctl trace "
		                "--topic FILTER --values\" shows more.\n");
	if ((is_queue || has_letters) && n >= count)
		all = count_messages(connection, request, is_queue);
	if (is_command(request, "queues") && n > count) {
		all = n_queues;
		n--; /* the line of the totals */
	}
	if (all <= n)
		return;
	g_string_append_printf(notes, "Showing %u of %" PRId64 ". ", n, all);
	if (has_letters || count < COUNT_MAX)
		g_string_append_printf(notes, "To see more, use --count %" PRId64 "\n",
		                       has_letters ? all : MIN(all, COUNT_MAX));
	else
		g_string_append(notes,
		                is_queue ? "--count allows no more; the rest follows when these "
		                           "are delivered.\n"
		                         : "To see others, give a pattern or --by.\n");
}
