/* SPDX-License-Identifier: Apache-2.0 */
/* test-json.c - which characters json_quote() escapes, and that its result can be read again */
#include "base/json.h"

#include "unit.h"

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

UNIT_MAIN("json", quotes_backslashes_and_c0_controls_are_always_escaped,
          each_flag_escapes_only_its_own_characters, nothing_behind_the_text_is_read,
          every_character_but_nul_is_read_back)
