/* SPDX-License-Identifier: Apache-2.0 */
/* test-base64.c - which spellings each form of Base64 accepts */
#include "unit.h"

#include <internal/base64.h>

#define MAX_BYTES 3

/* The bytes, or "refused". The result is valid until the next call. */
static const char *
decode(const char *text, Base64Form form)
{
	static char bytes[16];
	size_t      size;

	if (!vmq_base64_decode(vmq_bytes(text), form, (uint8_t *) bytes, MAX_BYTES, &size))
		return "refused";
	bytes[size] = '\0';
	return bytes;
}

START_TEST(each_form_accepts_only_its_own_spellings)
{
	static const char *const no = "refused";
	const struct {
		const char *text, *strict, *url, *lax;
	} cases[] = {
		{"YWJj", "abc", "abc", "abc"},
		{"YQ==", "a", no, "a"},
		{"YWI", no, "ab", "ab"},
		{"+/8=", "\xfb\xff", no, "\xfb\xff"},
		{"-_8", no, "\xfb\xff", "\xfb\xff"},
		{"YW\r\nI=\n", no, no, "ab"},
	};

	for (size_t i = 0; i < G_N_ELEMENTS(cases); i++) {
		ck_assert_str_eq(decode(cases[i].text, BASE64_STRICT), cases[i].strict);
		ck_assert_str_eq(decode(cases[i].text, BASE64_URL), cases[i].url);
		ck_assert_str_eq(decode(cases[i].text, BASE64_LAX), cases[i].lax);
	}
	ck_assert_str_eq(decode("", BASE64_LAX), no);
	ck_assert_str_eq(decode("", BASE64_EMPTY), "");
	ck_assert_str_eq(decode("YR==", BASE64_LAX), no);
	ck_assert_str_eq(decode("YR==", BASE64_SPARE_BITS), "a");
}
END_TEST

START_TEST(no_form_accepts_what_is_damaged_or_too_long)
{
	static const char *const wrong[] = {
		"Y", "A===", "YQ=", "YWI==", "YWJj=", "YW Jj", "YQ==Yg==", "YW.j", "YWJjZA=="};

	for (unsigned form = 0; form < 2 * BASE64_SPARE_BITS; form++)
		for (size_t i = 0; i < G_N_ELEMENTS(wrong); i++)
			ck_assert_str_eq(decode(wrong[i], form), "refused");
}
END_TEST

UNIT_MAIN("base64", each_form_accepts_only_its_own_spellings,
          no_form_accepts_what_is_damaged_or_too_long)
