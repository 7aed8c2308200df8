/* SPDX-License-Identifier: Apache-2.0 */
#include "password/hash.h"
#include "password/passwd.h"
#include "unit.h"

#include <glib/gstdio.h>
#include <string.h>

#define ALICE                                                      \
	"$7$101$19g7fw6r9M+sAlJA$SGwqcP4EksNEttbjHhPVvX6CMPLINjn/" \
	"370EyPKARvvR2Yjwus17oOdEwnDxQM0BiVij0Z"                   \
	"WJ9IIK3Y+dT1bRBA=="
#define BOB "$5$2CHTgOkPsyg4Pb6M$RljiTPcDMDWoJc57Cz3qfTOmuLBx7jaP84Kq4DJgbz1"

/* Password "pencil", as in RFC 7677. */
#define SCRAM                                                                          \
	"$scram-sha-256$i=4096$W22ZaJ0SNY7soEsUEjb6gQ=="                               \
	"$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY="                                \
	"$wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="

/* Valid verifiers, for which no password is known. */
#define OTHER                                                                          \
	"$scram-sha-256$i=8192$AAECAwQFBgcICQoL"                                       \
	"$wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="                                \
	"$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY="
#define THIRD                                                                          \
	"$scram-sha-256$i=4096$AAECAwQFBgcICQoL"                                       \
	"$wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="                                \
	"$wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="

/* Salt and digest of "password" with m=256, t=2 and p=2. */
#define ARGON2_END "$c29tZXNhbHQ$bQk8UB/VmZZF4Oo79iDXuL5/0ttZwg2f/5U52iv1cDc"

static Passwd *
parse(const char *text, GError **error)
{
	return passwd_parse(vmq_bytes(text), "passwd", error);
}

START_TEST(users_are_found_with_their_hashes)
{
	g_autoptr(Passwd) passwd = parse("alice:" ALICE "\nbob:" BOB "\n", NULL);

	ck_assert_ptr_nonnull(passwd);
	ck_assert_uint_eq(passwd_count(passwd), 2);
	ck_assert_str_eq(passwd_find(passwd, "alice"), ALICE);
	ck_assert_str_eq(passwd_find(passwd, "bob"), BOB);
	ck_assert_ptr_null(passwd_find(passwd, "carol"));
	ck_assert_ptr_null(passwd_find(passwd, ""));
}
END_TEST

START_TEST(a_user_without_a_scram_verifier_always_gets_the_same_mock)
{
	g_autoptr(Passwd) none = parse("alice:" ALICE "\n", NULL);
	g_autoptr(Passwd) some = parse("alice:" ALICE "\nuser:" SCRAM "\nbob:" OTHER "\n", NULL);
	g_autoptr(Passwd) more =
		parse("user:" SCRAM "\nbob:" OTHER "\ncarol:" THIRD "\n", NULL);
	g_autoptr(Passwd) other = parse("user:" SCRAM "\ncarol:" THIRD "\n", NULL);
	ScramVerifier user, alice, again, elsewhere;

	ck_assert(!passwd_has_scram(none));
	ck_assert(passwd_has_scram(some));
	ck_assert(passwd_find_scram(some, "user", &user));
	ck_assert_uint_eq(user.salt_size, 16);
	ck_assert(scram_verifier_matches(&user, "pencil"));

	/*
	 * Alice has another kind of hash. Her mock depends on the first two verifiers of the file, and
	 * on no other line.
	 */
	ck_assert(!passwd_find_scram(some, "alice", &alice));
	ck_assert(!passwd_find_scram(more, "alice", &again));
	ck_assert(!passwd_find_scram(other, "alice", &elsewhere));
	ck_assert_uint_eq(alice.iterations, user.iterations);
	ck_assert_uint_eq(alice.salt_size, user.salt_size);
	ck_assert_mem_eq(alice.salt, again.salt, alice.salt_size);
	ck_assert_mem_ne(alice.salt, elsewhere.salt, alice.salt_size);
}
END_TEST

START_TEST(comments_and_empty_lines_are_ignored_and_crlf_is_accepted)
{
	g_autoptr(Passwd) passwd =
		parse("# users\n\r\n\nal ice:" ALICE "\r\n#bob:x\nbob:" BOB, NULL);

	ck_assert_ptr_nonnull(passwd);
	ck_assert_uint_eq(passwd_count(passwd), 2);
	ck_assert_str_eq(passwd_find(passwd, "al ice"), ALICE);
	ck_assert_str_eq(passwd_find(passwd, "bob"), BOB);
}
END_TEST

START_TEST(marks_and_spaces_are_no_part_of_names_and_hashes)
{
	g_autoptr(Passwd) passwd = parse("\xef\xbb\xbf"
	                                 "alice:" ALICE " \r \t\r  # users\r\tbob : " BOB "\t",
	                                 NULL);

	ck_assert_uint_eq(passwd_count(passwd), 2);
	ck_assert_str_eq(passwd_find(passwd, "alice"), ALICE);
	ck_assert_str_eq(passwd_find(passwd, "bob"), BOB);
}
END_TEST

START_TEST(hashes_of_argon2_are_verified)
{
	static const char *const hashes[] = {
		"$argon2id$v=19$m=256,t=2,p=2" ARGON2_END,
		"$argon2id$v=19$m=256,p=2,t=2" ARGON2_END,
		"$argon2i$m=256,t=2,p=1$c29tZXNhbHQ$/U3YPXYsSb3q9XxHvc0MLxur+GP960kN9j7emXX8zwY",
	};

	for (size_t i = 0; i < G_N_ELEMENTS(hashes); i++) {
		ck_assert(hash_is_known(hashes[i]));
		ck_assert(hash_verify(hashes[i], "password"));
		ck_assert(!hash_verify(hashes[i], "passwore") && !hash_verify(hashes[i], ""));
	}
}
END_TEST

START_TEST(one_invalid_line_makes_the_file_invalid_and_is_named)
{
	static const char *const wrong[][2] = {
		{"alice:" ALICE "\nbob\n", "passwd:2: there is no colon"},
		{"\n\n:" ALICE "\n", "passwd:3: there is no user name"},
		{"alice:" ALICE ":admin\n", "passwd:1: there is a second colon"},
		{"alice:\n", "passwd:1: the text after the colon is not a hash"},
		{"# no hash\nalice:topsecret\n",
	         "passwd:2: the text after the colon is not a hash"},
		{"alice:PBKDF2$sha512$100000$c2FsdA==$topsecret\n",
	         "passwd:1: the text after the colon is not a hash of a known kind; if it is one "
	         "of"},
		{"alice:" ALICE " # topsecret\n", "passwd:1: there is more text after the hash"},
		{"alice:" ALICE "\xc2\xa0\n", "passwd:1: there is a no-break space"},
		{"alice\xe2\x80\x8b:" ALICE "\n",
	         "passwd:1: the user name begins or ends with a zero"},
		{"alice:$argon2id$v=19$m=262145,t=1,p=1" ARGON2_END,
	         "passwd:1: the hash of Argon2 costs"},
		{"alice:$argon2id$v=19$m=65536,t=33,p=1" ARGON2_END,
	         "passwd:1: the hash of Argon2 costs"},
		{"alice:$argon2id$v=19$m=256,t=2" ARGON2_END,
	         "passwd:1: the hash of Argon2 is not"},
		{"al\tice:" ALICE "\n", "passwd:1: the user name contains a control character"},
		{"al\xFFice:" ALICE "\n", "passwd:1: the user name is not UTF-8"},
	};

	for (size_t i = 0; i < G_N_ELEMENTS(wrong); i++) {
		g_autoptr(GError) error = NULL;

		ck_assert_ptr_null(parse(wrong[i][0], &error));
		ck_assert_msg(g_str_has_prefix(error->message, wrong[i][1]), "%s", error->message);
		ck_assert_ptr_null(strstr(error->message, "topsecret"));
	}
}
END_TEST

START_TEST(a_line_with_a_nul_byte_is_invalid)
{
	static const char text[] = "alice:" ALICE "\0x\n";
	g_autoptr(GError) error = NULL;

	ck_assert_ptr_null(
		passwd_parse((VmqBytes){(const uint8_t *) text, sizeof text - 1}, "p", &error));
	ck_assert(g_str_has_prefix(error->message, "p:1: the line contains a NUL byte"));
}
END_TEST

START_TEST(there_is_one_decoy_for_each_cost)
{
	/* The first two of a row cost the same. */
	static const char *const rows[][3] = {
		{"$y$j9T$a$b", "$y$j9T$cc$d", "$y$jAT$a$b"},
		{"$2b$10$ab", "$2b$10$cd", "$2b$12$ab"},
		{"$6$a$b", "$6$c$d", "$6$rounds=9$a$b"},
		{"$6$a$b==", "$6$c$d==", "$6$a$b"},
		{"$7$101$a$b==", "$7$101$c$d==", "$7$1010$a$b=="},
		{"$7$CU..../....a$b", "$7$CU..../....c$d", "$7$DU..../....a$b"},
		{"$scram-sha-256$i=1$a$b$c", "$scram-sha-256$i=1$d$e$f",
	         "$scram-sha-256$i=2$a$b$c"},
		{"$emqx$sha$either$$00", "$emqx$sha$either$11$22", "$emqx$sha$4096$$00"},
	};
	Decoys all = {0}, decoys = {0};

	for (size_t i = 0; i < G_N_ELEMENTS(rows); i++) {
		for (size_t k = 0; k < 3; k++)
			decoys_add(&decoys, rows[i][k]);
		ck_assert_uint_eq(decoys.n, 2);
		ck_assert_str_eq(decoys.hashes[0], rows[i][0]);
		ck_assert_str_eq(decoys.hashes[1], rows[i][2]);
		decoys_add_all(&all, &decoys);
		decoys_clear(&decoys);
	}
	ck_assert_uint_eq(all.n, DECOYS_MAX);
	decoys_clear(&all);
}
END_TEST

static Passwd *
load_file(const char *path, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_PLAIN, 0, error);

	return text != NULL ? passwd_read(text, error) : NULL;
}

START_TEST(a_missing_file_is_named_in_the_error)
{
	g_autoptr(GError) error = NULL;

	ck_assert_ptr_null(load_file("/nowhere/passwd", &error));
	ck_assert_ptr_nonnull(strstr(error->message, "/nowhere/passwd"));
}
END_TEST

START_TEST(a_file_written_by_vibemq_passwd_is_accepted)
{
	g_autofree char *dir = g_dir_make_tmp("vibemq-XXXXXX", NULL);
	g_autofree char *file = g_build_filename(dir, "passwd", NULL);
	g_autofree char *tool =
		g_build_filename(g_getenv("VMQ_TOP_BUILDDIR"), "vibemq-passwd", NULL);
	const char *emulator = g_getenv("VMQ_EMULATOR"); /* set by ./dev emulate */
	const char *argv[] = {emulator, tool, "-cb", "passwd", "alice", "correct horse", NULL};
	g_autoptr(GError) error = NULL;
	int status = -1;

	ck_assert_msg(g_spawn_sync(dir, (char **) argv + (emulator == NULL), NULL,
	                           G_SPAWN_SEARCH_PATH | G_SPAWN_STDERR_TO_DEV_NULL, NULL, NULL,
	                           NULL, NULL, &status, &error),
	              "%s", error != NULL ? error->message : "");
	ck_assert_int_eq(status, 0);

	g_autoptr(Passwd) passwd = load_file(file, &error);

	ck_assert_msg(passwd != NULL, "%s", error != NULL ? error->message : "");
	ck_assert(hash_verify(passwd_find(passwd, "alice"), "correct horse"));
	ck_assert(!hash_verify(passwd_find(passwd, "alice"), "correct horsf"));
	g_unlink(file);
	g_rmdir(dir);
}
END_TEST

UNIT_MAIN("auth-passwd", users_are_found_with_their_hashes,
          a_user_without_a_scram_verifier_always_gets_the_same_mock,
          comments_and_empty_lines_are_ignored_and_crlf_is_accepted,
          marks_and_spaces_are_no_part_of_names_and_hashes, hashes_of_argon2_are_verified,
          one_invalid_line_makes_the_file_invalid_and_is_named, a_line_with_a_nul_byte_is_invalid,
          there_is_one_decoy_for_each_cost, a_missing_file_is_named_in_the_error,
          a_file_written_by_vibemq_passwd_is_accepted)
