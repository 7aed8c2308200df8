/* SPDX-License-Identifier: Apache-2.0 */
/* test-cover.c - filters as a JSON array of limited size */
#include "relay/interest/cover.h"
#include "unit.h"

#include <string.h>

static int
compare(const void *a, const void *b, void *unused)
{
	(void) unused;
	return strcmp(a, b);
}

static void
add(GTree *tree, Cover *cover, const char *filter)
{
	g_tree_insert(tree, (gpointer) filter, NULL);
	cover_add(cover, filter);
}

static void
remove_filter(GTree *tree, Cover *cover, const char *filter)
{
	g_tree_remove(tree, filter);
	cover_remove(cover, filter);
}

/* Of `filters`, after others have come and gone. */
static char *
json_of(size_t n, const char *const *filters, size_t most)
{
	static const char *const others[] = {"gone", "gone/x", "+/gone", "$app/gone"};
	GTree                   *tree = g_tree_new_full(compare, NULL, NULL, NULL);
	Cover                   *cover = cover_new(tree);

	for (size_t i = 0; i < G_N_ELEMENTS(others); i++)
		add(tree, cover, others[i]);
	for (size_t i = 0; i < n; i++)
		add(tree, cover, filters[i]);
	for (size_t i = 0; i < G_N_ELEMENTS(others); i++)
		remove_filter(tree, cover, others[i]);

	char *json = cover_to_json(cover, most);

	cover_free(cover);
	g_tree_unref(tree);
	return json;
}

START_TEST(a_short_set_is_written_unchanged_and_sorted)
{
	static const char *const filters[] = {"b/+", "a/#", "say \"hi\"", "\xc3\xa9"};
	g_autofree char *json = json_of(4, filters, 1000);
	g_autofree char *nothing = json_of(0, filters, 1000);

	ck_assert_str_eq(json, "[\"a/#\",\"b/+\",\"say \\\"hi\\\"\",\"\xc3\xa9\"]");
	ck_assert_str_eq(nothing, "[]");
}
END_TEST

START_TEST(control_characters_are_escaped)
{
	char        text[32] = {0};
	const char *filter = text;

	for (unsigned i = 0; i < 31; i++)
		text[i] = (char) (i + 1);

	g_autofree char *json = json_of(1, &filter, 1000);
	g_autoptr(GPtrArray) filters = cover_from_json(vmq_bytes(json));

	for (const char *at = json; *at != '\0'; at++)
		ck_assert_int_ge(*at, ' ');
	ck_assert_uint_eq(filters->len, 1);
	ck_assert_str_eq(filters->pdata[0], text);
}
END_TEST

START_TEST(an_array_of_strings_is_read)
{
	static const char json[] = "[\"b/+\", \"say \\\"hi\\\"\", \"\\u00e9\"]";
	g_autoptr(GPtrArray) filters = cover_from_json(vmq_bytes(json));

	ck_assert_ptr_nonnull(filters);
	ck_assert_uint_eq(filters->len, 3);
	ck_assert_str_eq(filters->pdata[0], "b/+");
	ck_assert_str_eq(filters->pdata[1], "say \"hi\"");
	ck_assert_str_eq(filters->pdata[2], "\xc3\xa9");
}
END_TEST

START_TEST(other_json_is_refused)
{
	static const char *const texts[] = {"", "{}", "[1]", "[\"a\",null]", "[\"a\"", "\"a\"", "[[\"a\"]]"};

	for (size_t i = 0; i < G_N_ELEMENTS(texts); i++) {
		VmqBytes json = vmq_bytes(texts[i]);

		ck_assert_msg(cover_from_json(json) == NULL, "%s", texts[i]);
	}
}
END_TEST

/* As deep as one gossip value can be; each level costs the parser stack. */
START_TEST(deeply_nested_json_is_refused_without_harm)
{
	g_autofree char *deep = g_strnfill(65000, '[');

	ck_assert_ptr_null(cover_from_json((VmqBytes){(const uint8_t *) deep, 65000}));
}
END_TEST

/* Whether `json` has `filter`, or one of those that can replace it. */
static bool
covers(const char *json, const char *first, const char *filter)
{
	g_autofree char *exact = g_strdup_printf("\"%s\"", filter);
	g_autofree char *wide = g_strdup_printf("\"%s/#\"", first);

	return strstr(json, exact) != NULL || strstr(json, wide) != NULL || strstr(json, "\"#\"") != NULL;
}

START_TEST(a_long_set_is_widened_and_still_covers_every_filter)
{
	static const size_t limits[] = {16384, 4000, 600, 60};
	g_autoptr(GPtrArray) filters = g_ptr_array_new_with_free_func(g_free);

	for (unsigned i = 0; i < 2000; i++)
		g_ptr_array_add(filters, g_strdup_printf("site%u/room/%u/+", i % 20, i));
	for (size_t i = 0; i < G_N_ELEMENTS(limits); i++) {
		g_autofree char *json = json_of(2000, (const char *const *) filters->pdata, limits[i]);

		ck_assert_uint_le(strlen(json), limits[i]);
		for (unsigned j = 0; j < 2000; j++) {
			g_autofree char *first = g_strdup_printf("site%u", j % 20);

			ck_assert_msg(covers(json, first, filters->pdata[j]), "%s is not in %.200s",
			              (char *) filters->pdata[j], json);
		}
	}
}
END_TEST

START_TEST(only_as_many_filters_are_widened_as_necessary)
{
	static const char *const filters[] = {"a/1", "a/2", "a/3", "a/4", "a/5", "a/6", "a/7", "b/1"};
	g_autofree char *json = json_of(8, filters, 30);

	ck_assert_str_eq(json, "[\"a/#\",\"b/1\"]");
}
END_TEST

/* "#" does not match topics that begin with $ [MQTT-4.7.2-1]. */
START_TEST(filters_for_topics_that_begin_with_a_dollar_stay)
{
	g_autoptr(GPtrArray) filters = g_ptr_array_new_with_free_func(g_free);

	for (unsigned i = 0; i < 100; i++) {
		g_ptr_array_add(filters, g_strdup_printf("level%u/x", i));
		g_ptr_array_add(filters, g_strdup_printf("$app/%u", i));
	}

	g_autofree char *json = json_of(200, (const char *const *) filters->pdata, 40);

	ck_assert_str_eq(json, "[\"#\",\"$app/#\"]");
}
END_TEST

START_TEST(filters_whose_first_levels_begin_alike_are_not_confused)
{
	static const char *const filters[] = {"ab/1", "a!/1", "a",   "a/1", "a/2",
	                                      "a/3",  "+/a",  "+/b", "+"};
	g_autofree char         *all = json_of(9, filters, 1000);
	g_autofree char         *some = json_of(9, filters, 40);

	ck_assert_str_eq(all,
	                 "[\"+\",\"+/a\",\"+/b\",\"a\",\"a!/1\",\"a/1\",\"a/2\",\"a/3\",\"ab/1\"]");
	ck_assert_str_eq(some, "[\"+\",\"+/a\",\"+/b\",\"a!/1\",\"a/#\",\"ab/1\"]");
}
END_TEST

/* A datagram must have room for them. */
START_TEST(too_many_first_levels_with_a_dollar_are_left_out)
{
	g_autoptr(GPtrArray) filters = g_ptr_array_new_with_free_func(g_free);

	for (unsigned i = 0; i < 100; i++)
		g_ptr_array_add(filters, g_strdup_printf("$%02u/x", i));

	g_autofree char *json = json_of(100, (const char *const *) filters->pdata, 30);

	ck_assert_str_eq(json, "[\"#\",\"$00/#\",\"$01/#\",\"$02/#\"]");
}
END_TEST

UNIT_MAIN("cover", a_short_set_is_written_unchanged_and_sorted, control_characters_are_escaped,
          an_array_of_strings_is_read, other_json_is_refused,
          deeply_nested_json_is_refused_without_harm,
          a_long_set_is_widened_and_still_covers_every_filter,
          only_as_many_filters_are_widened_as_necessary,
          filters_for_topics_that_begin_with_a_dollar_stay,
          filters_whose_first_levels_begin_alike_are_not_confused,
          too_many_first_levels_with_a_dollar_are_left_out)
