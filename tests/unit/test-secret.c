/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/secret.h"
#include "unit.h"

#include <glib/gstdio.h>
#include <unistd.h>

#define FIRST  "first key, with 32 characters, ok"
#define SECOND "second key, with 32 characters ok"

static bool
parse(const char *text, Secret *secret, GError **error)
{
	return secret_parse(vmq_bytes(text), "secret", secret, error);
}

START_TEST(each_line_but_comments_is_a_key)
{
	Secret secret, alone;

	ck_assert(parse("# old\r\n\n  \t\n" FIRST " \r\n#" FIRST "\n" SECOND, &secret, NULL));
	ck_assert_uint_eq(secret.n_keys, 2);
	ck_assert(parse(SECOND "\n", &alone, NULL));
	ck_assert_mem_eq(&secret.keys[1], &alone.keys[0], sizeof(SecretKey));
	ck_assert(!secret_equal(&secret, &alone));
	ck_assert(parse(SECOND, &secret, NULL));
	ck_assert(secret_equal(&secret, &alone));
}
END_TEST

START_TEST(keys_for_different_purposes_differ)
{
	Secret secret;

	ck_assert(parse(FIRST "\n" SECOND, &secret, NULL));
	ck_assert_mem_ne(secret.keys[0].gossip, secret.keys[0].link, SECRET_KEY_BYTES);
	ck_assert_mem_ne(secret.keys[0].gossip, secret.keys[0].id, SECRET_ID_BYTES);
	ck_assert_mem_ne(secret.keys[0].link, secret.keys[0].id, SECRET_ID_BYTES);
	ck_assert_mem_ne(secret.keys[0].id, secret.keys[1].id, SECRET_ID_BYTES);
}
END_TEST

START_TEST(keys_are_those_of_the_last_release)
{
	Secret secret;

	ck_assert(parse(FIRST, &secret, NULL));

	g_autofree char *id = g_base64_encode(secret.keys[0].id, SECRET_ID_BYTES);
	g_autofree char *gossip = g_base64_encode(secret.keys[0].gossip, SECRET_KEY_BYTES);
	g_autofree char *link = g_base64_encode(secret.keys[0].link, SECRET_KEY_BYTES);

	ck_assert_str_eq(id, "+l+yJ0/hqSw=");
	ck_assert_str_eq(gossip, "+LpNqDTLUiCkt3ds/z+AY6Yykt0LFohoDxNJFIEMJwc=");
	ck_assert_str_eq(link, "cQx7yRItWPP04MP7poPD6QlRYR6mslP2kNDTg26i0zA=");
}
END_TEST

/* The first test case of RFC 5869. */
START_TEST(keys_are_derived_by_hkdf)
{
	static const uint8_t salt[] = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12};
	static const uint8_t expected[] = {0x3c, 0xb2, 0x5f, 0x25, 0xfa, 0xac, 0xd5, 0x7a,
	                                   0x90, 0x43, 0x4f, 0x64, 0xd0, 0x36, 0x2f, 0x2a};
	uint8_t              key[22], out[sizeof(expected)];

	memset(key, 0x0b, sizeof(key));
	secret_derive((VmqBytes){key, sizeof(key)}, (VmqBytes){salt, sizeof(salt)},
	              "\xf0\xf1\xf2\xf3\xf4\xf5\xf6\xf7\xf8\xf9", out, sizeof(out));
	ck_assert_mem_eq(out, expected, sizeof(expected));
}
END_TEST

START_TEST(a_wrong_file_is_refused_with_its_line_and_a_remedy)
{
	static const char *const wrong[][2] = {
		{"", "secret:1: there is no key in this file; \"openssl rand"},
		{"# nothing\n\n", "secret:1: there is no key in this file"},
		{"# key\n\nshort\n", "secret:3: this key has 5 characters and needs at least 32"},
		{FIRST "\n                 padded                 \n", "secret:2: this key has 6"},
		{FIRST "\n" FIRST "\n" FIRST "\n" FIRST "\n" FIRST "\n" FIRST "\n" FIRST "\n" FIRST
	               "\n" FIRST "\n",
	         "secret:9: there are more than 8 keys: remove"},
	};

	for (size_t i = 0; i < G_N_ELEMENTS(wrong); i++) {
		g_autoptr(GError) error = NULL;
		Secret secret;

		ck_assert(!parse(wrong[i][0], &secret, &error));
		ck_assert_msg(g_str_has_prefix(error->message, wrong[i][1]), "%s", error->message);
		ck_assert_ptr_null(strstr(error->message, "padded"));
	}
}
END_TEST

static void
expect_unreadable(const char *path, const char *why)
{
	g_autoptr(GError) error = NULL;
	Secret secret;

	ck_assert(!secret_load(path, &secret, &error));
	ck_assert_msg(strstr(error->message, path) != NULL, "%s", error->message);
	ck_assert_msg(strstr(error->message, why) != NULL, "%s", error->message);
}

START_TEST(only_a_regular_file_of_reasonable_size_is_read)
{
	g_autofree char *dir = g_dir_make_tmp("vibemq-XXXXXX", NULL);
	g_autofree char *path = g_build_filename(dir, "secret", NULL);
	g_autofree char *large = g_strnfill(100000, '#');
	Secret           secret;

	expect_unreadable(path, "there is no such file; copy it from another node");
	expect_unreadable(dir, "it is not a regular file");
	ck_assert(g_file_set_contents(path, large, -1, NULL));
	expect_unreadable(path, "it is larger than 64 KiB");
	ck_assert(g_file_set_contents(path, FIRST "\nshort", -1, NULL));
	expect_unreadable(path, "secret:2: this key has 5 characters");
	ck_assert(g_file_set_contents(path, FIRST, -1, NULL));
	ck_assert(secret_load(path, &secret, NULL));
	ck_assert_uint_eq(secret.n_keys, 1);
	g_unlink(path);
	g_rmdir(dir);
}
END_TEST

#define MARK "\xef\xbb\xbf"

static bool
is_key_of(const Secret *secret, VmqBytes line)
{
	uint8_t link[SECRET_KEY_BYTES];

	secret_derive(line, vmq_bytes(""), "vibemq link", link, sizeof(link));
	return secret->n_keys == 1 && memcmp(secret->keys[0].link, link, sizeof(link)) == 0;
}

START_TEST(a_byte_order_mark_is_no_part_of_the_key)
{
	Secret marked;

	ck_assert(parse(MARK FIRST "\r\n", &marked, NULL));
	ck_assert(is_key_of(&marked, vmq_bytes(FIRST)));
}
END_TEST

START_TEST(a_comment_behind_a_mark_is_no_key)
{
	Secret plain, marked;

	ck_assert(parse(FIRST, &plain, NULL));
	ck_assert(parse(MARK "# short\n" FIRST, &marked, NULL));
	ck_assert(secret_equal(&plain, &marked));
	ck_assert(parse(MARK "# " SECOND "\n" FIRST, &marked, NULL));
	ck_assert(secret_equal(&plain, &marked));
}
END_TEST

START_TEST(utf16_gives_the_key_of_its_text)
{
	gsize            size;
	g_autofree char *wide =
		g_convert(MARK FIRST "\r\n", -1, "UTF-16LE", "UTF-8", NULL, &size, NULL);
	Secret secret;

	ck_assert(secret_parse((VmqBytes){(const uint8_t *) wide, size}, "secret", &secret, NULL));
	ck_assert(is_key_of(&secret, vmq_bytes(FIRST)));
}
END_TEST

START_TEST(random_bytes_keep_their_key)
{
	g_autoptr(GRand) random = g_rand_new_with_seed(1);
	uint8_t bytes[32];

	for (unsigned round = 0; round < 300; round++) {
		Secret secret;

		for (size_t i = 0; i < sizeof(bytes); i++)
			do
				bytes[i] = (uint8_t) g_rand_int(random);
			while (bytes[i] == '\n');
		bytes[0] |= 0x80;
		bytes[sizeof(bytes) - 1] |= 0x80;
		ck_assert(secret_parse((VmqBytes){bytes, sizeof(bytes)}, "secret", &secret, NULL));
		ck_assert(is_key_of(&secret, (VmqBytes){bytes, sizeof(bytes)}));
	}
}
END_TEST

START_TEST(each_key_depends_on_the_whole_line)
{
	Secret secret;

	ck_assert(parse(FIRST "1\n" FIRST "2", &secret, NULL));
	ck_assert_mem_ne(secret.keys[0].gossip, secret.keys[1].gossip, SECRET_KEY_BYTES);
	ck_assert_mem_ne(secret.keys[0].link, secret.keys[1].link, SECRET_KEY_BYTES);
}
END_TEST

START_TEST(a_comment_that_is_long_enough_for_a_key_is_none)
{
	Secret secret, alone;

	ck_assert(parse("# " SECOND "\n" FIRST, &secret, NULL));
	ck_assert(parse(FIRST, &alone, NULL));
	ck_assert(secret_equal(&secret, &alone));
}
END_TEST

UNIT_MAIN("secret", a_byte_order_mark_is_no_part_of_the_key, a_comment_behind_a_mark_is_no_key,
          utf16_gives_the_key_of_its_text, random_bytes_keep_their_key,
          each_line_but_comments_is_a_key, keys_for_different_purposes_differ,
          keys_are_derived_by_hkdf, keys_are_those_of_the_last_release,
          a_wrong_file_is_refused_with_its_line_and_a_remedy,
          only_a_regular_file_of_reasonable_size_is_read, each_key_depends_on_the_whole_line,
          a_comment_that_is_long_enough_for_a_key_is_none)
