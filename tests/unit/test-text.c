/* SPDX-License-Identifier: Apache-2.0 */
#include "unit.h"

#include <vibemq/text.h>

#include <unistd.h>

#define BYTES(literal) ((VmqBytes){(const uint8_t *) (literal), sizeof(literal) - 1})
#define MARK           "\xef\xbb\xbf"

/* The lines as "1=a 3=b ", or the error. The result is valid until the next call. */
static const char *
lines_of(VmqBytes content, VmqTextFlags flags)
{
	static char result[512];

	g_autoptr(GError) error = NULL;
	g_autoptr(VmqText) text = vmq_text_new(content, "f", flags, &error);
	g_autoptr(GString) lines = g_string_new(text == NULL ? error->message : "");

	for (VmqTextLine line; text != NULL && vmq_text_next(text, &line);)
		g_string_append_printf(lines, "%u=%s ", line.number, line.text);
	g_strlcpy(result, lines->str, sizeof(result));
	return result;
}

static const char *
lines_in(const char *utf8, const char *encoding, VmqTextFlags flags)
{
	gsize            size;
	g_autofree char *content = g_convert(utf8, -1, encoding, "UTF-8", NULL, &size, NULL);

	ck_assert_ptr_nonnull(content);
	return lines_of((VmqBytes){(const uint8_t *) content, size}, flags);
}

START_TEST(every_encoding_and_end_of_lines_gives_the_same_lines)
{
	const char *encodings[] = {"UTF-8", "UTF-16LE", "UTF-16BE"};
	const char *ends[] = {"\n", "\r\n", "\r"};

	for (unsigned i = 0; i < 3 * 3 * 2 * 2; i++) {
		const char      *end = ends[i % 3];
		const char      *mark = i / 9 % 2 || i / 3 % 3 > 0 ? MARK : "";
		g_autofree char *text = g_strconcat(mark, "Jürgen:1 ", end, " \t", end, " # no",
		                                    end, "\t上😀 x", end, NULL);

		ck_assert_str_eq(lines_in(text, encodings[i / 3 % 3],
		                          VMQ_TEXT_COMMENTS | (i / 18 ? VMQ_TEXT_OR_BYTES : 0)),
		                 "1=Jürgen:1 4=上😀 x ");
	}
	ck_assert_str_eq(lines_of(BYTES(MARK MARK "a\n" MARK "#b"), 0), "1=a 2=#b ");
	ck_assert_str_eq(lines_of(BYTES("caf\xe9\r\n"), 0), "1=caf\xe9 ");
	ck_assert_str_eq(lines_of(BYTES("\xff\xfe"), 0), "");
	ck_assert_str_eq(lines_of(BYTES(""), 0), "");
}
END_TEST

START_TEST(what_cannot_be_read_is_named_with_its_line)
{
	const char *broken = "f:1: the file begins with the byte order mark of UTF-16, but is not "
			     "valid UTF-16: save it as UTF-8";
	const char *nul =
		"f:1: the line contains a NUL byte; if the file is UTF-16, save it as UTF-8";

	for (VmqTextFlags flags = 0; flags <= VMQ_TEXT_OR_BYTES; flags += VMQ_TEXT_OR_BYTES) {
		ck_assert_str_eq(lines_in(MARK "ab\n", "UTF-32LE", flags), broken);
		ck_assert_str_eq(lines_of(BYTES("\xff\xfex\0y\0\n\0z"), flags), broken);
		ck_assert_str_eq(lines_of(BYTES("\xff\xfex\0\n\0\0\xd8y\0"), flags), broken);
		ck_assert_str_eq(lines_of(BYTES(MARK "t\0o\0"), flags), nul);
	}
	ck_assert_str_eq(lines_in("ab\n", "UTF-16LE", 0), nul);
	ck_assert_str_eq(lines_in("ab\n", "UTF-16BE", 0), nul);
	ck_assert_str_eq(lines_in(MARK "ab\n", "UTF-32BE", 0), nul);
	ck_assert(g_str_has_prefix(lines_of(BYTES("ab\r\nt\0o\0k\0e\0n\0\n\0"), 0),
	                           "f:2: the line contains a NUL"));
}
END_TEST

START_TEST(random_keys_without_a_byte_order_mark_keep_their_bytes)
{
	g_autoptr(GRand) random = g_rand_new_with_seed(1);

	for (unsigned round = 0; round < 3000; round++) {
		uint8_t key[32];

		for (size_t i = 0; i < sizeof(key); i++)
			key[i] = (uint8_t) g_rand_int(random);
		if (key[0] + key[1] == 0xff + 0xfe)
			continue;

		g_autoptr(VmqText) text =
			vmq_text_new((VmqBytes){key, sizeof(key)}, "f", VMQ_TEXT_OR_BYTES, NULL);

		ck_assert(text != NULL && vmq_text_get(text).size == sizeof(key) &&
		          memcmp(vmq_text_get(text).data, key, sizeof(key)) == 0);
	}
}
END_TEST

static void
expect_secret(const char *content, const char *secret, const char *doubt)
{
	g_autoptr(VmqText) text = vmq_text_new(vmq_bytes(content), "f", VMQ_TEXT_OR_BYTES, NULL);
	g_autofree char *found = NULL;

	ck_assert_str_eq(vmq_text_get_secret(text, &found), secret);
	ck_assert(doubt != NULL ? g_str_has_prefix(found, doubt) : found == NULL);
}

START_TEST(a_password_keeps_its_spaces_and_doubts_are_told)
{
	expect_secret(MARK "\r\n#a b\r\n\r\n", "#a b", NULL);
	expect_secret("caf\xe9\r\n", "caf\xe9", "f:1: the password has a byte that is not UTF-8");
	expect_secret("\n", "", NULL);
	expect_secret("a \n", "a ", "f:1: the password has a space at");
	expect_secret("a\xc2\xa0", "a\xc2\xa0", "f:1: the password has a no-break space");
	expect_secret("'a'\n", "'a'", "f:1: the password has quotes around it");
	expect_secret("PASSWORD=a\n", "PASSWORD=a", "f:1: the password has a name before it");
	expect_secret("a=b'\n", "a=b'", NULL);
	expect_secret("a\n\nb\n", "a", "f:3: this line is ignored");
}
END_TEST

START_TEST(a_password_in_utf16_without_a_mark_is_not_cut_in_silence)
{
	const VmqBytes files[] = {BYTES("p\0w\0"), BYTES("\0p\0w")};

	for (size_t i = 0; i < G_N_ELEMENTS(files); i++) {
		g_autoptr(VmqText) text = vmq_text_new(files[i], "f", VMQ_TEXT_OR_BYTES, NULL);
		g_autofree char *doubt = NULL;

		vmq_text_get_secret(text, &doubt);
		ck_assert(g_str_has_prefix(doubt, "f:1: the password ends at a NUL byte"));
	}
}
END_TEST

static char *
save(VmqBytes content)
{
	char *path;

	close(g_file_open_tmp(NULL, &path, NULL));
	ck_assert(g_file_set_contents_full(path, (const char *) content.data, (gssize) content.size,
	                                   G_FILE_SET_CONTENTS_NONE, 0600, NULL));
	return path;
}

START_TEST(files_are_read_up_to_their_limit)
{
	g_autofree char *path = save(BYTES("12345"));
	g_autoptr(GError) error = NULL;
	g_autoptr(VmqText) text = vmq_text_load(path, 0, 5, NULL);

	ck_assert_str_eq((const char *) vmq_text_get(text).data, "12345");
	ck_assert_ptr_null(vmq_text_load(path, 0, 4, NULL));
	ck_assert_ptr_null(vmq_text_load("/dev/zero", 0, 100000, NULL));
	ck_assert_ptr_null(vmq_text_load("/", 0, 0, NULL));
	unlink(path);
	ck_assert_ptr_null(vmq_text_load(path, 0, 0, &error));
	ck_assert(g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_NOENT));
}
END_TEST

START_TEST(pem_is_repaired_and_der_is_named)
{
	g_autofree char *pem =
		save(BYTES(MARK "  -----BEGIN A-----\r\n\r\n  QQ==\r\n-----END A-----"
	                        "-----BEGIN B-----\nQg==-----END B-----\n"
	                        "#-----BEGIN C-----"));
	g_autofree char *der = save(BYTES("\x30\x82\x01\0\x02"));
	g_autoptr(GError) error = NULL;
	g_autoptr(VmqText) text = vmq_text_load_pem(pem, NULL);

	ck_assert_str_eq((const char *) vmq_text_get(text).data,
	                 "-----BEGIN A-----\nQQ==\n-----END A-----\n"
	                 "-----BEGIN B-----\nQg==\n-----END B-----\n");
	ck_assert_ptr_null(vmq_text_load_pem(der, &error));
	ck_assert_ptr_nonnull(strstr(error->message, ":1: this is DER"));
	unlink(pem);
	unlink(der);
}
END_TEST

START_TEST(pem_may_end_with_nul_but_has_no_part_in_utf16)
{
	g_autofree char *ended = save(BYTES("-----BEGIN A-----\n\0"));
	g_autofree char *mixed = save(BYTES("-----BEGIN A-----\n-\0-\0-\0-\0-\0B\0"));
	g_autoptr(GError) error = NULL;
	g_autoptr(VmqText) text = vmq_text_load_pem(ended, NULL);

	ck_assert_str_eq((const char *) vmq_text_get(text).data, "-----BEGIN A-----\n");
	ck_assert_ptr_null(vmq_text_load_pem(mixed, &error));
	ck_assert_ptr_nonnull(strstr(error->message, "UTF-16, save it as UTF-8"));
	unlink(ended);
	unlink(mixed);
}
END_TEST

START_TEST(a_block_of_pem_that_was_turned_off_stays_off)
{
	static const char *const marks[] = {";", "// ", "REM ", "old", "-", "<!-- "};

	for (size_t i = 0; i < G_N_ELEMENTS(marks); i++) {
		g_autofree char *content =
			g_strconcat("-----BEGIN A-----\n", marks[i], "-----BEGIN B-----\n", NULL);
		g_autofree char *both = save(vmq_bytes(content));
		g_autofree char *only = save(vmq_bytes(strchr(content, '\n')));
		g_autoptr(VmqText) text = vmq_text_load_pem(both, NULL);
		g_autoptr(GError) error = NULL;

		ck_assert_str_eq((const char *) vmq_text_get(text).data, "-----BEGIN A-----\n");
		ck_assert_ptr_null(vmq_text_load_pem(only, &error));
		ck_assert_ptr_nonnull(strstr(error->message, "no line begins with"));
		unlink(both);
		unlink(only);
	}
}
END_TEST

START_TEST(a_cr_does_not_take_a_line_out_of_a_comment)
{
	static const char *const clear[] = {"# a\rb\r", "# a\r\r\nb\n", "# a\r# b\n", "a\rb\n"};
	g_autoptr(GError) error = NULL;

	ck_assert_ptr_null(vmq_text_new(vmq_bytes("a\n # b\rc\n"), "f", VMQ_TEXT_PLAIN, &error));
	ck_assert_ptr_nonnull(strstr(error->message, "f:2: there is a CR within this comment"));
	for (size_t i = 0; i < G_N_ELEMENTS(clear); i++) {
		g_autoptr(VmqText) text =
			vmq_text_new(vmq_bytes(clear[i]), "f", VMQ_TEXT_PLAIN, NULL);

		ck_assert_ptr_nonnull(text);
	}
}
END_TEST

UNIT_MAIN("text", every_encoding_and_end_of_lines_gives_the_same_lines,
          what_cannot_be_read_is_named_with_its_line,
          random_keys_without_a_byte_order_mark_keep_their_bytes,
          a_password_keeps_its_spaces_and_doubts_are_told, files_are_read_up_to_their_limit,
          pem_is_repaired_and_der_is_named, a_block_of_pem_that_was_turned_off_stays_off,
          a_cr_does_not_take_a_line_out_of_a_comment,
          a_password_in_utf16_without_a_mark_is_not_cut_in_silence,
          pem_may_end_with_nul_but_has_no_part_in_utf16)
