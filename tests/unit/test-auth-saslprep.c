/* SPDX-License-Identifier: Apache-2.0 */
#include "password/saslprep.h"
#include "unit.h"

static void
assert_prepared(const char *text, const char *expected)
{
	g_autofree char *prepared = saslprep(text);

	ck_assert_pstr_eq(prepared, expected);
}

START_TEST(the_examples_of_rfc_4013_give_the_expected_results)
{
	assert_prepared("I\u00ADX", "IX"); /* SOFT HYPHEN mapped to nothing */
	assert_prepared("user", "user");
	assert_prepared("USER", "USER"); /* case preserved, will not match the one before */
	assert_prepared("\u00AA", "a");  /* output is NFKC, input in ISO 8859-1 */
	assert_prepared("\u2168", "IX"); /* output is NFKC, will match the first */
	assert_prepared("\a", NULL);     /* prohibited */
}
END_TEST

START_TEST(printable_ascii_does_not_change)
{
	char all[0x7F - 0x20 + 1] = {0};

	for (unsigned i = 0; i < sizeof all - 1; i++)
		all[i] = (char) (0x20 + i);
	assert_prepared(all, all);
}
END_TEST

START_TEST(all_spaces_become_ascii_spaces_and_invisible_characters_are_removed)
{
	assert_prepared("a\u00A0b\u2003c\u3000d", "a b c d");
	assert_prepared("a\uFE0Fb\u200Dc\uFEFFd", "abcd");
}
END_TEST

START_TEST(different_encodings_of_the_same_text_become_equal)
{
	assert_prepared("p\u00E4ss", "p\u00E4ss");
	assert_prepared("pa\u0308ss", "p\u00E4ss");
	assert_prepared("\uFF50\uFF41\uFF53\uFF53", "pass");
}
END_TEST

START_TEST(prohibited_characters_are_refused)
{
	static const char *const bad[] = {
		"",       "\xff",   "a\xc3",      "\x7f",       "a\nb",       "\xc2\x85",
		"\u200E", "\u2028", "\uE000",     "\uFFFD",     "\U000E0001", "\U0010FFFF",
		"\u2FF0", "\u200B", "\u00AD",     "\U000F0000", "\uFFFE",     "\u0378",
		"\u2029", "\uFFF9", "\U0001D173", "\u06DD",
	};

	for (size_t i = 0; i < G_N_ELEMENTS(bad); i++)
		assert_prepared(bad[i], NULL);
}
END_TEST

/* Some characters become combining marks only when they are decomposed. */
START_TEST(more_than_30_combining_marks_in_a_row_are_refused)
{
	static const char *const marks[] = {"\u0316", "\u0344", "\u0F73", "\uFF9E"};

	assert_prepared("a\u0316\u0316", "a\u0316\u0316");
	for (size_t i = 0; i < G_N_ELEMENTS(marks); i++) {
		g_autoptr(GString) text = g_string_new("a");

		for (unsigned n = 0; n < 31; n++)
			g_string_append(text, marks[i]);
		assert_prepared(text->str, NULL);
	}
}
END_TEST

UNIT_MAIN("auth-saslprep", more_than_30_combining_marks_in_a_row_are_refused,
          the_examples_of_rfc_4013_give_the_expected_results, printable_ascii_does_not_change,
          all_spaces_become_ascii_spaces_and_invisible_characters_are_removed,
          different_encodings_of_the_same_text_become_equal, prohibited_characters_are_refused)
