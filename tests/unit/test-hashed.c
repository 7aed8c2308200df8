/* SPDX-License-Identifier: Apache-2.0 */
#include "mqtt/topic.h"
#include "route/hashed.h"
#include "route/outline.h"
#include "routes.h"
#include "unit.h"

static HashedFilter
read_filter(const char *text)
{
	HashedFilter filter;

	ck_assert(hashed_read_filter(text, &filter));
	return filter;
}

static bool
matches(const Hashed *set, const char *text)
{
	HashedTopic topic;

	hashed_read_topic(vmq_bytes(text), &topic);
	return hashed_matches(set, &topic);
}

static bool
model_matches(GHashTable *model, const char *topic)
{
	g_autoptr(GList) all = g_hash_table_get_keys(model);

	for (const GList *link = all; link != NULL; link = link->next)
		if (mqtt_filter_matches(vmq_bytes(link->data), vmq_bytes(topic)))
			return true;
	return false;
}

static gboolean
on_is_unmarked(G_GNUC_UNUSED gpointer filter, gpointer mark, G_GNUC_UNUSED gpointer unused)
{
	return mark == NULL;
}

/* `model` has the filters as text, and a value if they have a mark. */
static void
change(GRand *dice, Hashed *set, GHashTable *model)
{
	g_autofree char *text = routes_random(dice, true);
	HashedFilter     filter = read_filter(text);
	int              action = g_rand_int_range(dice, 0, 100);

	ck_assert_int_eq(hashed_has(set, filter), g_hash_table_contains(model, text));
	if (action < 2) {
		g_autoptr(GList) all = g_hash_table_get_keys(model);

		hashed_clear_marks(set);
		for (const GList *link = all; link != NULL; link = link->next)
			g_hash_table_insert(model, g_strdup(link->data), NULL);
	} else if (action < 4) {
		bool is_all_marked = g_hash_table_foreach_remove(model, on_is_unmarked, NULL) == 0;

		ck_assert_int_eq(hashed_is_all_marked(set), is_all_marked);
		hashed_sweep(set);
	} else if (action < 50) {
		if (g_hash_table_remove(model, text))
			hashed_remove(set, filter);
	} else if (hashed_has_room(set, filter)) {
		if (!hashed_mark(set, filter))
			hashed_add(set, filter);
		g_hash_table_insert(model, g_strdup(text), model);
	}
}

START_TEST(a_set_matches_what_its_filters_match)
{
	g_autoptr(GRand) dice = g_rand_new_with_seed(31);
	g_autoptr(GHashTable) model = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
	unsigned n_matched = 0, n = 20000;

	routes_fix_hashes();

	Hashed *set = hashed_new();

	for (unsigned i = 0; i < n; i++) {
		g_autofree char *topic = routes_random(dice, false);

		change(dice, set, model);
		ck_assert_uint_eq(hashed_count(set), g_hash_table_size(model));
		ck_assert_int_eq(matches(set, topic), model_matches(model, topic));
		n_matched += matches(set, topic);
	}
	ck_assert(n_matched > n / 10 && n_matched < n - n / 10);
	hashed_free(set);
}
END_TEST

static char *
device(const char *pattern, unsigned i)
{
	GString         *text = g_string_new(pattern);
	g_autofree char *id = g_strdup_printf("%u", i);

	g_string_replace(text, "ID", id, 0);
	return g_string_free(text, FALSE);
}

START_TEST(a_set_grows_and_shrinks)
{
	Hashed  *set = hashed_new();
	unsigned n = 5000;

	for (unsigned i = 0; i < n; i++) {
		g_autofree char *text = device("d/ID/#", i);

		hashed_add(set, read_filter(text));
	}
	for (unsigned i = 0; i < n; i++) {
		g_autofree char *text = device("d/ID/#", i), *topic = device("d/ID/x", i);

		ck_assert(matches(set, topic));
		hashed_remove(set, read_filter(text));
		ck_assert(!matches(set, topic));
	}
	hashed_free(set);
}
END_TEST

static char *
repeat(unsigned n, const char *last)
{
	GString *text = g_string_new(NULL);

	while (n-- > 0)
		g_string_append(text, "a/");
	return g_string_free(g_string_append(text, last), FALSE);
}

START_TEST(shapes_and_levels_are_limited)
{
	Hashed          *set = hashed_new();
	g_autofree char *longest = repeat(HASHED_MAX_LEVELS - 1, "a");
	g_autofree char *open = repeat(HASHED_MAX_LEVELS, "#");
	g_autofree char *deeper = repeat(HASHED_MAX_LEVELS, "a");

	ck_assert(!hashed_read_filter(deeper, &(HashedFilter){0}));
	hashed_add(set, read_filter(longest));
	ck_assert(matches(set, longest) && !matches(set, deeper));
	hashed_add(set, read_filter(open));
	ck_assert(matches(set, deeper));
	for (unsigned i = 2; i < HASHED_MAX_SHAPES; i++) {
		g_autofree char *text = repeat(i, "a");

		hashed_add(set, read_filter(text));
	}
	ck_assert(!hashed_has_room(set, read_filter("+")));
	ck_assert(hashed_has_room(set, read_filter("b/b/b")));
	hashed_remove(set, read_filter(open));
	ck_assert(hashed_has_room(set, read_filter("+")));
	hashed_free(set);
}
END_TEST

static bool
covers(const Outline *outline, const char *filter)
{
	for (unsigned i = 0; i < outline->n; i++)
		if (mqtt_filter_contains(vmq_bytes(outline->filters[i]), vmq_bytes(filter)))
			return true;
	return false;
}

START_TEST(an_outline_covers_all_that_it_has_taken)
{
	g_autoptr(GRand) dice = g_rand_new_with_seed(31);

	for (unsigned round = 0; round < 100; round++) {
		g_autoptr(GPtrArray) taken = g_ptr_array_new_with_free_func(g_free);
		Outline outline = {0};

		for (unsigned i = 0; i < 100; i++) {
			g_autofree char *filter = routes_random(dice, i % 8 == 0);

			if (outline_add(&outline, filter) != OUTLINE_REFUSED)
				g_ptr_array_add(taken, g_steal_pointer(&filter));
		}
		ck_assert_uint_gt(taken->len, OUTLINE_MAX);
		for (guint i = 0; i < taken->len; i++)
			ck_assert(covers(&outline, taken->pdata[i]));
		for (unsigned i = 0; i < outline.n; i++)
			ck_assert(mqtt_filter_is_valid(vmq_bytes(outline.filters[i])));
		outline_clear(&outline);
	}
}
END_TEST

START_TEST(the_outline_of_a_fleet_has_its_patterns)
{
	static const char *const patterns[] = {"d/ID/commands/#", "d/ID/config/#", "ID/update",
	                                       "$things/ID/shadow"};
	Outline                  outline = {0};
	unsigned                 n_changes = 0;

	for (unsigned i = 0; i < 4000; i++) {
		g_autofree char *filter = device(patterns[i % 4], i / 4);

		n_changes += outline_add(&outline, filter) == OUTLINE_WIDENED;
		ck_assert(covers(&outline, filter));
	}
	ck_assert_uint_lt(n_changes, 100);
	ck_assert(!covers(&outline, "d/999/telemetry"));
	outline_clear(&outline);
}
END_TEST

START_TEST(an_outline_refuses_what_it_has_no_room_for)
{
	g_autofree char *long_one = repeat(OUTLINE_MAX_FILTER / 2, "a");
	Outline          outline = {0};

	ck_assert_int_eq(outline_add(&outline, long_one), OUTLINE_REFUSED);
	for (unsigned i = 0; i <= OUTLINE_MAX; i++) {
		g_autofree char *filter = device("$ID", i);

		ck_assert_int_eq(outline_add(&outline, filter),
		                 i < OUTLINE_MAX ? OUTLINE_WIDENED : OUTLINE_REFUSED);
	}
	outline_clear(&outline);
}
END_TEST

UNIT_MAIN("hashed", a_set_matches_what_its_filters_match, a_set_grows_and_shrinks,
          shapes_and_levels_are_limited, an_outline_covers_all_that_it_has_taken,
          the_outline_of_a_fleet_has_its_patterns, an_outline_refuses_what_it_has_no_room_for)
