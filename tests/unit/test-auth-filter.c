/* SPDX-License-Identifier: Apache-2.0 */
#include "rights/filter.h"
#include "unit.h"

#include <string.h>

static const FilterNames no_username = {"client", NULL};

static char *
compile(const char *text)
{
	g_autoptr(GError) error = NULL;
	char *compiled = filter_compile(text, &error);

	ck_assert_msg(compiled != NULL, "%s", error != NULL ? error->message : text);
	return compiled;
}

static bool
covers(const char *granted, const char *requested, const char *client_id, const char *username)
{
	const FilterNames names = {client_id, username};
	g_autofree char  *compiled = compile(granted);

	return filter_covers(compiled, requested, &names);
}

/*
 * The tests compare filter_covers() and filter_overlaps() with their definitions: simple code finds the
 * topics that each filter matches, for all topics and filters of a small alphabet.
 */
#define MAX_LEVELS 4

typedef struct {
	unsigned    n;
	const char *levels[MAX_LEVELS];
	char        text[64];
} Path;

/* MQTT 5.0, 4.7. */
static bool
matches(const Path *filter, const Path *topic)
{
	if (topic->levels[0][0] == '$' && strchr("+#", filter->levels[0][0]) != NULL &&
	    filter->levels[0][0] != '\0')
		return false;
	for (unsigned i = 0; i < filter->n; i++) {
		if (strcmp(filter->levels[i], "#") == 0)
			return topic->n >= i;
		if (i >= topic->n)
			return false;
		if (strcmp(filter->levels[i], "+") != 0 &&
		    strcmp(filter->levels[i], topic->levels[i]) != 0)
			return false;
	}
	return topic->n == filter->n;
}

/*
 * All paths of one to `max` levels with # at the end only. One of them is a single empty level, which is
 * not a valid topic. Treating it as valid avoids a special case, and can only make a filter cover less.
 */
static GArray *
make_paths(const char *const *alphabet, unsigned max)
{
	GArray *paths = g_array_new(FALSE, FALSE, sizeof(Path));
	Path    empty = {0};

	g_array_append_val(paths, empty);
	for (guint at = 0; at < paths->len; at++) {
		for (const char *const *level = alphabet; *level != NULL; level++) {
			Path path = g_array_index(paths, Path, at);

			if (path.n == max ||
			    (path.n > 0 && strcmp(path.levels[path.n - 1], "#") == 0))
				continue;
			if (path.n > 0)
				g_strlcat(path.text, "/", sizeof path.text);
			g_strlcat(path.text, *level, sizeof path.text);
			path.levels[path.n++] = *level;
			g_array_append_val(paths, path);
		}
	}
	g_array_remove_index(paths, 0);
	return paths;
}

/* No filter contains "z", so only wildcards match it. */
static const char *const topic_levels[] = {"a", "$s", "", "z", NULL};
static const char *const filter_levels[] = {"a", "$s", "", "+", "#", NULL};

START_TEST(filter_covers_is_right_for_all_pairs_of_small_filters)
{
	g_autoptr(GArray) topics = make_paths(topic_levels, 4);
	g_autoptr(GArray) filters = make_paths(filter_levels, 3);
	unsigned covered = 0;

	for (guint i = 0; i < filters->len * filters->len; i++) {
		const Path *granted = &g_array_index(filters, Path, i / filters->len);
		const Path *requested = &g_array_index(filters, Path, i % filters->len);
		bool        expected = true;

		for (guint k = 0; k < topics->len && expected; k++) {
			const Path *topic = &g_array_index(topics, Path, k);

			expected = !matches(requested, topic) || matches(granted, topic);
		}
		ck_assert_msg(
			filter_covers(granted->text, requested->text, &no_username) == expected,
			"%s covers %s: should be %d", granted->text, requested->text, expected);
		covered += expected;
	}
	ck_assert_uint_gt(filters->len, 100);
	ck_assert_uint_gt(covered, filters->len);
}
END_TEST

START_TEST(filter_overlaps_is_right_for_all_pairs_of_small_filters)
{
	g_autoptr(GArray) topics = make_paths(topic_levels, 4);
	g_autoptr(GArray) filters = make_paths(filter_levels, 3);
	unsigned overlapping = 0;

	for (guint i = 0; i < filters->len * filters->len; i++) {
		const Path *a = &g_array_index(filters, Path, i / filters->len);
		const Path *b = &g_array_index(filters, Path, i % filters->len);
		bool        expected = false;

		for (guint k = 0; k < topics->len && !expected; k++) {
			const Path *topic = &g_array_index(topics, Path, k);

			expected = matches(a, topic) && matches(b, topic);
		}
		ck_assert_msg(filter_overlaps(a->text, b->text, &no_username) == expected,
		              "%s overlaps %s: should be %d", a->text, b->text, expected);
		overlapping += expected;
	}
	ck_assert_uint_gt(overlapping, filters->len);
}
END_TEST

START_TEST(a_filter_covers_a_topic_exactly_if_it_matches_it)
{
	g_autoptr(GArray) topics = make_paths(topic_levels, 4);
	g_autoptr(GArray) filters = make_paths(filter_levels, 3);

	for (guint i = 0; i < filters->len; i++) {
		for (guint k = 0; k < topics->len; k++) {
			const Path *filter = &g_array_index(filters, Path, i);
			const Path *topic = &g_array_index(topics, Path, k);

			ck_assert_msg(filter_covers(filter->text, topic->text, &no_username) ==
			                      matches(filter, topic),
			              "%s and %s", filter->text, topic->text);
		}
	}
}
END_TEST

START_TEST(a_plus_does_not_cover_a_hash)
{
	ck_assert(!covers("a/+", "a/#", "c", NULL));
	ck_assert(!covers("a/+/#", "a/#", "c", NULL));
	ck_assert(covers("a/#", "a/+", "c", NULL));
	ck_assert(covers("a/#", "a", "c", NULL));
	ck_assert(covers("a/#", "a/+/b", "c", NULL));
}
END_TEST

START_TEST(client_id_and_user_name_are_inserted)
{
	ck_assert(covers("sensors/%c/#", "sensors/s1/temperature", "s1", NULL));
	ck_assert(covers("sensors/%c/#", "sensors/s1/#", "s1", NULL));
	ck_assert(covers("%u/%c", "alice/s1", "s1", "alice"));
	ck_assert(covers("x-%u-%c-y/+", "x-alice-s1-y/+", "s1", "alice"));
	ck_assert(!covers("sensors/%c/#", "sensors/s2/#", "s1", NULL));
	ck_assert(!covers("sensors/%c/#", "sensors/s", "s1", NULL));
	ck_assert(!covers("sensors/%c/#", "sensors/s11", "s1", NULL));
	ck_assert(!covers("sensors/%c/#", "sensors/+/x", "s1", NULL));
	ck_assert(!covers("sensors/%c/#", "sensors/#", "s1", NULL));
}
END_TEST

START_TEST(two_percent_signs_stand_for_one)
{
	ck_assert(covers("humidity/%%", "humidity/%", "s1", NULL));
	ck_assert(covers("humidity/%%c", "humidity/%c", "s1", NULL));
	ck_assert(!covers("humidity/%%c", "humidity/s1", "s1", NULL));
}
END_TEST

/* A client chooses its own client id, and must not gain topics by it. */
START_TEST(a_name_that_would_widen_a_grant_is_not_inserted)
{
	static const char *const names[] = {"+", "#", "a/b", "a+", "", "/", "$SYS", "x/#"};

	for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
		g_autofree char *in_place = g_strdup_printf("sensors/%s/x", names[i]);
		g_autofree char *in_front = g_strdup_printf("%s/x", names[i]);

		ck_assert_msg(!covers("sensors/%c/x", in_place, names[i], NULL), "%s", in_place);
		ck_assert_msg(!covers("sensors/%u/x", in_place, "c", names[i]), "%s", in_place);
		ck_assert_msg(!covers("%c/x", in_front, names[i], NULL), "%s", in_front);
		ck_assert_msg(!covers("%c/#", in_front, names[i], NULL), "%s", in_front);
	}
	ck_assert(!covers("%c/#", "#", "#", NULL));
	ck_assert(!covers("%c", "#", "#", NULL));
	ck_assert(!covers("+/%c", "a/+", "+", NULL));
}
END_TEST

START_TEST(a_filter_with_a_user_name_covers_nothing_for_a_client_without_one)
{
	ck_assert(!covers("users/%u/#", "users//x", "c", NULL));
	ck_assert(!covers("users/%u", "users/", "c", ""));
}
END_TEST

START_TEST(invalid_filters_are_refused_with_the_reason)
{
	static const char *const wrong[][2] = {
		{"", "not a topic filter"},
		{"a/#/b", "not a topic filter"},
		{"a+", "not a topic filter"},
		{"%c#", "not a topic filter"},
		{"a/%x", "a percent sign must be followed by"},
		{"a/%", "a percent sign must be followed by"},
		{"$share/g/a", "leave out $share"},
		{"a/\xFE", "not a topic filter"},
		{"\xFF", "not a topic filter"},
	};

	for (size_t i = 0; i < G_N_ELEMENTS(wrong); i++) {
		g_autoptr(GError) error = NULL;

		ck_assert_ptr_null(filter_compile(wrong[i][0], &error));
		ck_assert_ptr_nonnull(strstr(error->message, wrong[i][1]));
	}
}
END_TEST

static bool
denies(const char *denied, const char *requested, const char *client_id, const char *username)
{
	const FilterNames names = {client_id, username};
	g_autofree char  *compiled = compile(denied);

	return filter_overlaps(compiled, requested, &names);
}

START_TEST(names_are_inserted_into_a_denial)
{
	ck_assert(denies("a/%c/x", "a/s1/x", "s1", NULL));
	ck_assert(denies("a/%c/x", "a/+/x", "s1", NULL));
	ck_assert(!denies("a/%c/x", "a/s2/x", "s1", NULL));
	ck_assert(denies("a/%u", "a/ann", "s1", "ann"));
	ck_assert(!denies("a/%u", "a/+", "s1", NULL));
}
END_TEST

START_TEST(no_name_helps_a_client_to_escape_a_denial)
{
	static const char *const names[] = {"+", "#", "b/c", "b+", "", "/", "$SYS", "x/#"};

	for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
		g_autofree char *topic = g_strdup_printf("a/%s/x", names[i]);

		ck_assert_msg(denies("a/%c/x", topic, names[i], NULL), "%s", topic);
		ck_assert_msg(denies("a/%u/x", topic, "c", names[i]), "%s", topic);
		ck_assert(denies("a/%c/x", "a/+/+/+", names[i], NULL));
		ck_assert(!denies("a/%c/x", "b/x", names[i], NULL));
	}
}
END_TEST

UNIT_MAIN("auth-filter", filter_covers_is_right_for_all_pairs_of_small_filters,
          filter_overlaps_is_right_for_all_pairs_of_small_filters,
          a_filter_covers_a_topic_exactly_if_it_matches_it, a_plus_does_not_cover_a_hash,
          client_id_and_user_name_are_inserted, two_percent_signs_stand_for_one,
          a_name_that_would_widen_a_grant_is_not_inserted,
          a_filter_with_a_user_name_covers_nothing_for_a_client_without_one,
          invalid_filters_are_refused_with_the_reason, names_are_inserted_into_a_denial,
          no_name_helps_a_client_to_escape_a_denial)
