/* SPDX-License-Identifier: Apache-2.0 */
/* past.c - what a node remembers, as the text of the file "history" */
#include "control/health/past.h"

#include <inttypes.h>

#define SUM_BYTES  9 /* with its tab */
#define MAX_FIELDS 32

#define N_REQUIRED_FIGURES FIGURE_CLUSTER_CLIENT_MS

void
figures_add(int64_t *figures, const int64_t *added)
{
	for (Figure i = 0; i < N_FIGURES; i++)
		figures[i] =
			i == FIGURE_WAITING ? MAX(figures[i], added[i]) : figures[i] + added[i];
}

static void
put_line(GString *out, const GString *line)
{
	g_string_append_printf(out, "%08x\t%s\n", g_str_hash(line->str), line->str);
}

GString *
past_print(const Past *past)
{
	GString *out = g_string_new(NULL);
	g_autoptr(GString) line = g_string_new(NULL);

	g_string_printf(line, "saved\t%" PRId64 "\t%s", past->saved_ms,
	                past->is_running ? "running" : "stopped");
	put_line(out, line);
	for (unsigned i = 0; i < past->events->len; i++) {
		const TimelineEvent *event = past->events->pdata[i];

		g_string_printf(line, "%s\t%" PRId64 "\t%s\t%s\t%" PRIu64 "\t%s\t%s\t%" PRIu64,
		                event->origin[0] != '\0' ? "copy" : "event",
		                MAX(event->at_ms + (event->is_restored ? 0 : past->offset_ms), 0),
		                timeline_kinds[event->kind], timeline_levels[event->level],
		                event->count, event->subject, event->text, event->id);
		if (event->origin[0] != '\0')
			g_string_append_printf(line, "\t%s", event->origin);
		put_line(out, line);
	}
	for (unsigned i = 0; i < past->minutes->len; i++) {
		const Minute *minute = &g_array_index(past->minutes, Minute, i);

		g_string_printf(line, "minute\t%" PRId64, minute->number);
		for (Figure k = 0; k < N_FIGURES; k++)
			g_string_append_printf(line, "\t%" PRId64, minute->figures[k]);
		put_line(out, line);
	}
	return out;
}

static bool
read_number(const char *text, int64_t *number)
{
	return g_ascii_string_to_signed(text, 10, 0, PAST_MAX_NUMBER, number, NULL);
}

static int
find_name(const char *const *names, const char *name)
{
	for (int i = 0; names[i] != NULL; i++)
		if (g_str_equal(names[i], name))
			return i;
	return -1;
}

static bool
read_event(Past *past, char **fields, const char *origin)
{
	int     kind = find_name(timeline_kinds, fields[1]);
	int     level = find_name(timeline_levels, fields[2]);
	int64_t at_ms, count, id = 0;

	if (kind < 0 || level < 0) /* of a later version */
		return true;
	if (!read_number(fields[0], &at_ms) || !read_number(fields[3], &count) ||
	    (fields[6] != NULL && !read_number(fields[6], &id)))
		return false;

	TimelineEvent *event = timeline_event_new(fields[4], fields[5]);

	event->at_ms = at_ms;
	event->is_restored = true;
	event->kind = (VmqEventKind) kind;
	event->level = (VmqLogLevel) level;
	event->count = (uint64_t) count;
	event->id = (uint64_t) id;
	timeline_event_set_origin(event, origin);
	g_ptr_array_add(past->events, event);
	return true;
}

static bool
read_minute(Past *past, char **fields)
{
	Minute minute = {0};

	if (!read_number(fields[0], &minute.number) || past->minutes->len == PAST_MINUTES)
		return false;
	for (Figure i = 0; i < N_REQUIRED_FIGURES; i++)
		if (!read_number(fields[1 + i], &minute.figures[i]))
			return false;
	if (fields[1 + FIGURE_CLUSTER_CLIENT_MS] != NULL)
		read_number(fields[1 + FIGURE_CLUSTER_CLIENT_MS],
		            &minute.figures[FIGURE_CLUSTER_CLIENT_MS]);
	g_array_append_val(past->minutes, minute);
	return true;
}

static bool
read_line(Past *past, const char *line)
{
	if (strlen(line) <= SUM_BYTES ||
	    g_ascii_strtoull(line, NULL, 16) != g_str_hash(line + SUM_BYTES))
		return false;

	g_auto(GStrv) fields = g_strsplit(line + SUM_BYTES, "\t", MAX_FIELDS);
	unsigned n = g_strv_length(fields);

	if (g_str_equal(fields[0], "event"))
		return n >= 7 && read_event(past, fields + 1, "");
	if (g_str_equal(fields[0], "copy"))
		return n >= 9 && *fields[8] != '\0' && read_event(past, fields + 1, fields[8]);
	if (g_str_equal(fields[0], "minute"))
		return n >= 2 + N_REQUIRED_FIGURES && read_minute(past, fields + 1);
	if (!g_str_equal(fields[0], "saved"))
		return true;
	if (n < 3 || !read_number(fields[1], &past->saved_ms))
		return false;
	past->is_running = g_str_equal(fields[2], "running");
	return true;
}

Past *
past_parse(VmqBytes text)
{
	Past *past = g_new0(Past, 1);

	past->events = g_ptr_array_new_with_free_func(g_free);
	past->minutes = g_array_new(FALSE, FALSE, sizeof(Minute));
	for (size_t at = 0; at < text.size;) {
		const uint8_t   *start = text.data + at, *end = memchr(start, '\n', text.size - at);
		size_t           size = end != NULL ? (size_t) (end - start) : text.size - at;
		g_autofree char *line = g_strndup((const char *) start, size);

		past->n_damaged += !read_line(past, line);
		at += size + 1;
	}
	return past;
}

void
past_free(Past *past)
{
	g_ptr_array_unref(past->events);
	g_array_unref(past->minutes);
	g_free(past);
}
