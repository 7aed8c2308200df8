/* SPDX-License-Identifier: Apache-2.0 */
/* test-json.c - which characters json_quote() escapes, and which texts vmq_json_read() accepts */
#include "base/json.h"

#include "unit.h"

#include <internal/json_tree.h>

#define ALL_ESCAPES (JSON_ESCAPE_DEL | JSON_ESCAPE_C1)

static void
assert_quoted(VmqBytes text, JsonEscapes escapes, const char *content)
{
	g_autoptr(GString) out = g_string_new("before:");
	g_autofree char *expected = g_strconcat("before:\"", content, "\"", NULL);

	json_quote(out, text, escapes);
	ck_assert_str_eq(out->str, expected);
}

START_TEST(quotes_backslashes_and_c0_controls_are_always_escaped)
{
	for (JsonEscapes escapes = 0; escapes <= ALL_ESCAPES; escapes++) {
		assert_quoted(vmq_bytes("a\"b\\c/"), escapes, "a\\\"b\\\\c/");
		assert_quoted(vmq_bytes("\t\n\x1f "), escapes, "\\u0009\\u000a\\u001f ");
		assert_quoted((VmqBytes){(const uint8_t *) "a\0b", 3}, escapes, "a\\u0000b");
	}
}
END_TEST

START_TEST(each_flag_escapes_only_its_own_characters)
{
	VmqBytes controls = vmq_bytes("\x7f\xc2\x80\xc2\x9f");

	assert_quoted(controls, 0, "\x7f\xc2\x80\xc2\x9f");
	assert_quoted(controls, JSON_ESCAPE_DEL, "\\u007f\xc2\x80\xc2\x9f");
	assert_quoted(controls, JSON_ESCAPE_C1, "\x7f\\u0080\\u009f");
	assert_quoted(controls, ALL_ESCAPES, "\\u007f\\u0080\\u009f");
	assert_quoted(vmq_bytes("~\xc2\xa0\xc3\x80"), ALL_ESCAPES, "~\xc2\xa0\xc3\x80");
}
END_TEST

START_TEST(integers_are_written_as_printf_does)
{
	static const int64_t values[] = {0, 9, 10, -1, -10, INT64_MAX, INT64_MIN};

	for (size_t i = 0; i < G_N_ELEMENTS(values); i++) {
		g_autoptr(GString) out = g_string_new(":");
		g_autofree char *expected = g_strdup_printf(":%" G_GINT64_FORMAT, values[i]);

		json_put_integer(out, values[i]);
		ck_assert_str_eq(out->str, expected);
	}
}
END_TEST

START_TEST(nothing_behind_the_text_is_read)
{
	assert_quoted((VmqBytes){0}, ALL_ESCAPES, "");
	assert_quoted((VmqBytes){(const uint8_t *) "\xc2\x80", 1}, ALL_ESCAPES, "\xc2");
}
END_TEST

START_TEST(every_character_but_nul_is_read_back)
{
	g_autoptr(GString) text = g_string_new(NULL);

	for (gunichar c = 1; c <= 0x10ffff; c++)
		if (g_unichar_validate(c))
			g_string_append_unichar(text, c);
	for (JsonEscapes escapes = 0; escapes <= ALL_ESCAPES; escapes++) {
		g_autoptr(GString) quoted = g_string_new(NULL);
		g_autoptr(GString) unquoted = g_string_new(NULL);

		json_quote(quoted, vmq_bytes(text->str), escapes);

		JsonCursor in = json_cursor(vmq_bytes(quoted->str), 1, 0);

		ck_assert(json_cursor_finish(&in));
		json_unquote(unquoted, vmq_bytes(quoted->str));
		ck_assert(g_string_equal(unquoted, text));
	}
}
END_TEST

START_TEST(an_escape_is_found_at_any_distance_from_both_ends)
{
	static const char *const cases[][2] = {
		{"\"", "\\\""},      {"\\\\\"", "\\\\\\\\\\\""}, {"\n\"", "\\u000a\\\""},
		{"\x7f", "\\u007f"}, {"\xc2\x85", "\\u0085"},    {"]#ä", "]#ä"},
	};

	for (size_t i = 0; i < G_N_ELEMENTS(cases) * 20 * 20; i++) {
		const char *const *one = cases[i / 400];
		g_autofree char   *head = g_strnfill(i % 20, 'a'),
				*tail = g_strnfill(i / 20 % 20, 'b');
		g_autofree char *text = g_strconcat(head, one[0], tail, NULL);
		g_autofree char *content = g_strconcat(head, one[1], tail, NULL);
		g_autofree char *token = g_strconcat("\"", content, "\"", NULL);
		g_autoptr(JsonNode) node = json_tree_read(vmq_bytes(token), NULL);

		assert_quoted(vmq_bytes(text), ALL_ESCAPES, content);
		ck_assert_str_eq(json_node_get_string(node), text);
		ck_assert_ptr_null(
			json_tree_read((VmqBytes){(uint8_t *) token, strlen(token) - 1}, NULL));
	}
}
END_TEST

/* The tree as JSON, or the mistake. The result is valid until the next call. */
static const char *
read_by(const char *text, JsonRules rules)
{
	static char result[800];
	JsonMistake mistake;
	g_autoptr(JsonNode) root = vmq_json_read(vmq_bytes(text), &rules, &mistake);
	g_autofree char *found =
		root != NULL ? json_to_string(root, FALSE)
			     : g_strdup_printf("%s:%u:%u: %s", mistake.member, mistake.line,
	                                       mistake.column, mistake.cause);

	g_strlcpy(result, found, sizeof(result));
	return result;
}

START_TEST(each_limit_is_exact_and_its_mistake_has_a_place)
{
	const JsonRules rules = {.max_depth = 2, .max_members = 2, .max_values = 5};

	ck_assert_str_eq(read_by("{\"a\":[1,2],\n\"b\":3}", rules), "{\"a\":[1,2],\"b\":3}");
	ck_assert_str_eq(read_by("{\"ä\":[1,[", rules), "ä[1]:1:10: this is nested deeper than 2");
	ck_assert_str_eq(read_by("{\"a\":1,\"b\":2,\n\"c\"", rules),
	                 ":2:4: there are more than 2 members");
	ck_assert_str_eq(read_by("[1,2,3,4,5]", rules), "[4]:1:11: there are more than 5 values");
	ck_assert_str_eq(read_by("[\"\xe9", rules), ":1:3: this is not UTF-8");
	ck_assert_str_eq(read_by("", rules), ":1:1: a value of JSON is expected");
}
END_TEST

START_TEST(a_repeated_name_is_found_in_an_object_of_any_size)
{
	const JsonRules rules = {.max_depth = 2};
	g_autoptr(GString) members = g_string_new("\"m0\":{\"inner\":1}");

	for (unsigned n = 1; n < 40; n++) {
		g_autofree char *right = g_strdup_printf("{%s,\"inner\":2}", members->str);

		ck_assert_str_eq(read_by(right, rules), right);
		for (unsigned i = 0; i < n; i++) {
			g_autofree char *wrong =
				g_strdup_printf("{%s,\"\\u006d%u\":2}", members->str, i);

			ck_assert(
				g_str_has_suffix(read_by(wrong, rules), "this member comes twice"));
		}
		g_string_append_printf(members, ",\"m%u\":[]", n);
	}
}
END_TEST

START_TEST(lax_spellings_need_their_rule)
{
	static const char *const cases[][2] = {
		{"[\"a\nb\"]", "[\"a\\nb\"]"},
		{"[\"\\'\\q\\ü\\101\"]", "[\"'qüA\"]"},
		{"[\"C:\\users\"]", "[\"C:users\"]"},
		{"[010,0x1f,- 5]", "[8,31,-5]"},
		{"[.5,1.]", "[0.5,1.0]"},
		{"{\"a\":1,\"a\":2}", "{\"a\":2}"},
	};
	static const char *const wrong[] = {
		"[NaN]",       "[+inf]", "[-Infinity]", "[--1]",         "[-]",
		"[1e]",        "[True]", "[\"a\\0b\"]", "[\"\\u0000\"]", "[\"\\377\"]",
		"[\"\\u12\"]", "['a']",  "[1] /* a */", "[1,]"};
	const JsonRules strict = {.max_depth = 1};
	const JsonRules lax = {.max_depth = 1,
	                       .allows_controls = true,
	                       .allows_c_syntax = true,
	                       .allows_repeats = true};

	for (size_t i = 0; i < G_N_ELEMENTS(cases); i++) {
		ck_assert_str_eq(read_by(cases[i][0], lax), cases[i][1]);
		ck_assert_ptr_null(vmq_json_read(vmq_bytes(cases[i][0]), &strict, NULL));
	}
	for (size_t i = 0; i < G_N_ELEMENTS(wrong); i++)
		ck_assert_msg(vmq_json_read(vmq_bytes(wrong[i]), &lax, NULL) == NULL, "%s",
		              wrong[i]);
}
END_TEST

START_TEST(an_integer_beyond_64_bits_does_not_wrap_around)
{
	g_autoptr(JsonNode) most = json_tree_read(vmq_bytes("9223372036854775807"), NULL);
	g_autoptr(JsonNode) more = json_tree_read(vmq_bytes("18446744073709551617"), NULL);

	ck_assert(json_node_get_value_type(most) == G_TYPE_INT64 &&
	          json_node_get_int(most) == INT64_MAX);
	ck_assert(json_node_get_double(more) > 1e19);
}
END_TEST

UNIT_MAIN("json", integers_are_written_as_printf_does,
          each_limit_is_exact_and_its_mistake_has_a_place, lax_spellings_need_their_rule,
          a_repeated_name_is_found_in_an_object_of_any_size,
          an_escape_is_found_at_any_distance_from_both_ends,
          an_integer_beyond_64_bits_does_not_wrap_around,
          quotes_backslashes_and_c0_controls_are_always_escaped,
          each_flag_escapes_only_its_own_characters, nothing_behind_the_text_is_read,
          every_character_but_nul_is_read_back)
