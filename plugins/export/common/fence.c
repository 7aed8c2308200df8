/* SPDX-License-Identifier: Apache-2.0 */
/* fence.c - the topic filter of the target `republish`, and loops between exports */
#include "common/fence.h"

#include "mqtt/topic.h"

/* Returns the first level of *rest, and removes it. *rest is NULL after the last level. */
static VmqBytes
take_level(const char **rest)
{
	VmqBytes level = {(const uint8_t *) *rest, strcspn(*rest, "/")};

	*rest = (*rest)[level.size] == '/' ? *rest + level.size + 1 : NULL;
	return level;
}

bool
fence_fill(GString *out, const char *filter, VmqBytes input)
{
	for (unsigned n = 1; filter != NULL; n++) {
		VmqBytes level = take_level(&filter);

		if (text_equals(level, "+") && (level = topic_find_level(input, n)).data == NULL)
			return false;
		text_append(g_string_append(out, n > 1 ? "/" : ""), level);
	}
	return true;
}

unsigned
fence_find_fixed_level(const Settings *settings)
{
	const char *rest = settings->target;

	for (unsigned n = 1; rest != NULL && *settings->topics != NULL; n++) {
		bool is_fixed = text_equals(take_level(&rest), "+");

		for (char **filter = settings->topics; is_fixed && *filter != NULL; filter++) {
			VmqBytes text = vmq_bytes(*filter);

			is_fixed =
				!text_equals(topic_find_level(text, n), "+") &&
				!(g_str_has_suffix(*filter, "#") && mqtt_topic_levels(text) <= n);
		}
		if (is_fixed)
			return n;
	}
	return 0;
}

/* ---- loops ---- */

/* Sets `both` to the filter of the topics that match both filters. Returns false if there are none. */
static bool
intersect(GString *both, const char *a, const char *b)
{
	g_string_truncate(both, 0);
	if ((*a == '$') != (*b == '$'))
		return false;
	for (const char *slash = ""; a != NULL && b != NULL; slash = "/") {
		g_string_append(both, slash);
		if (*a == '#' || *b == '#') {
			g_string_append(both, *a == '#' ? b : a);
			return true;
		}

		VmqBytes of_a = take_level(&a), of_b = take_level(&b);

		if (!text_equals(of_a, "+") && !text_equals(of_b, "+") &&
		    (of_a.size != of_b.size || memcmp(of_a.data, of_b.data, of_a.size) != 0))
			return false;
		text_append(both, text_equals(of_a, "+") ? of_b : of_a);
	}
	return a == b || *(a != NULL ? a : b) == '#'; /* "x/#" also matches "x". */
}

/* Returns whether the export can get a message that is published within `filter`. */
static bool
fence_receives(const Settings *settings, const char *filter)
{
	g_autoptr(GString) scratch = g_string_new(NULL);

	for (char **wanted = settings->topics; *wanted != NULL; wanted++) {
		bool is_received = intersect(scratch, filter, *wanted);

		for (char **excluded = settings->excluded; is_received && *excluded != NULL;
		     excluded++)
			is_received = !mqtt_filter_contains(vmq_bytes(*excluded), text_of(scratch));
		if (is_received)
			return true;
	}
	return false;
}

bool
fence_reads_parent(const Settings *settings)
{
	if (!g_str_has_suffix(settings->target, "/#"))
		return false;

	g_autofree char *parent = g_strndup(settings->target, strlen(settings->target) - 2);

	return fence_receives(settings, parent);
}

/* A breadth-first search. Dead letters can be a part of the loop, but do not begin it. */
char *
fence_find_loop(const GPtrArray *all, unsigned index)
{
	Settings *const     *exports = (Settings *const *) all->pdata;
	g_autofree unsigned *reached = g_new(unsigned, all->len + 1);
	g_autofree unsigned *before =
		g_new0(unsigned, all->len); /* The index plus 1; 0: not reached. */
	g_autoptr(GString) way = g_string_new(NULL);
	unsigned n = 0;

	reached[n++] = index;
	for (unsigned next = 0; next < n && before[index] == 0; next++) {
		const Settings *from = exports[reached[next]];
		g_autoptr(GString) outputs = g_string_new(from->target);

		if (from->publishes_below)
			g_string_insert(outputs, (gssize) outputs->len - 1, "+/");
		for (unsigned i = 0; i < all->len; i++) {
			if (before[i] == 0 &&
			    ((from->driver->republishes &&
			      fence_receives(exports[i], outputs->str)) ||
			     (next > 0 && fence_receives(exports[i], from->dead_letter_topic)))) {
				before[i] = reached[next] + 1;
				reached[n++] = i;
			}
		}
	}
	if (before[index] == 0)
		return NULL;
	g_string_assign(way, exports[index]->name);
	for (unsigned i = before[index] - 1; i != index; i = before[i] - 1)
		g_string_prepend(g_string_prepend(way, " -> "), exports[i]->name);
	return g_strconcat(exports[index]->name, " -> ", way->str, NULL);
}
