/* SPDX-License-Identifier: Apache-2.0 */
#include "password/hash.h"
#include "unit.h"

#include <string.h>

/* Written by mosquitto_passwd 2.0.11, by crypt(3) of libxcrypt 4.4.33, and one by Python's hashlib. */
static const char *const hashes[] = {
	"$6$UODDRU+vkfFWETkB$+AwBioeXqcozD310RVyTHP0oYluCdpRsQ6K"
	"oDwcJ49PKjroSbpHEqiv0aP/07JIQpuduwIbD1tFvNkhx6SsHrQ==",
	"$7$101$19g7fw6r9M+sAlJA$SGwqcP4EksNEttbjHhPVvX6CMPLINjn/3"
	"70EyPKARvvR2Yjwus17oOdEwnDxQM0BiVij0ZWJ9IIK3Y+dT1bRBA==",
	"$7$25000$MDEyMzQ1Njc4OWFiY2RlZg==$NAtVcXr7DbXedVbBm+JvbbmENXwA"
	"meETSMIk+8rC9F5GBbGumPcNIpwLppBM7vaXnbPUqZhH3UgUjzNRgCPZMg==",
	"$y$j9T$TmZfv31HNFqhMDZqt0zax/$wjG/MMiOQInBTQLCIADXfq/7H/2BFIbNktfrUUmXIOD",
	"$gy$j9T$HBIb8Y6pecnzGGIheqOdp/$muVt3Pc6SD1EejcVtqhYGo8CISR.SVJm9jH4dGTnTF9",
	"$7$CU..../....1qimQxv3NoSHDm3duCaY40$B2eX"
	"5V.It8UMZ.OoDuDRQgLWMvwDG2HYEFDU7Q5Cr82",
	"$2b$05$pQKuHpLIPgAjXJxuC440Ye3/dJ28kpkhf98Qsitsj0CFSjuhRzhRO",
	"$6$LV/00ZqVZTSgocmw$2Nyu37ixFWQuwgBTEe1JwhLeYDjbx0z02M"
	"XTrcIsr76.Kz3XbB6aL7YyJ8Da97H3pVzKie/poO.3CDl1KtaYW0",
	"$5$2CHTgOkPsyg4Pb6M$RljiTPcDMDWoJc57Cz3qfTOmuLBx7jaP84Kq4DJgbz1",
};

START_TEST(the_right_password_is_accepted_for_every_kind_of_hash)
{
	for (size_t i = 0; i < G_N_ELEMENTS(hashes); i++) {
		ck_assert_msg(hash_is_known(hashes[i]), "%s", hashes[i]);
		ck_assert_msg(hash_verify(hashes[i], "correct horse"), "%s", hashes[i]);
	}
}
END_TEST

START_TEST(a_password_can_be_checked_against_a_scram_verifier)
{
	const char *scram = "$scram-sha-256$i=4096$W22ZaJ0SNY7soEsUEjb6gQ=="
			    "$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY="
			    "$wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=";

	ck_assert(hash_is_known(scram));
	ck_assert(hash_verify(scram, "pencil"));
	ck_assert(!hash_verify(scram, "pencil "));
	ck_assert(!hash_verify(scram, "\xff"));
}
END_TEST

START_TEST(a_wrong_password_is_refused_for_every_kind_of_hash)
{
	static const char *const wrong[] = {"correct hors", "correct horse ", "Correct horse", ""};

	for (size_t i = 0; i < G_N_ELEMENTS(hashes); i++) {
		for (size_t k = 0; k < G_N_ELEMENTS(wrong); k++)
			ck_assert_msg(!hash_verify(hashes[i], wrong[k]), "%s %s", hashes[i],
			              wrong[k]);
	}
}
END_TEST

START_TEST(a_password_may_contain_non_ascii_characters)
{
	const char *sha512 =
		"$6$xv5ivjgedQyd7X7K$544dyoV/gOjxOMVqV7qpnSlvLmib+VOZ4MO38c8Tor/JU6NaeP8pfr+1BQ9V"
		"EtiWkWEIL+fW1erQWlqJ3UxOzw==";
	const char *pbkdf2 =
		"$7$101$6WOwMXQgPeItQ4KZ$ZcdLbVfsR28AIQsQdasaVNMhIAXGq6lFpHhXt80GMqAzI+avqDjEIZaz"
		"Kr4SZdwL5fBINAKvT4tNtxpH01f2cg==";

	ck_assert(hash_verify(sha512, "pässwörd"));
	ck_assert(hash_verify(pbkdf2, "pässwörd"));
	ck_assert(!hash_verify(pbkdf2, "password"));
}
END_TEST

START_TEST(a_damaged_hash_accepts_no_password)
{
	for (size_t i = 0; i < G_N_ELEMENTS(hashes); i++) {
		g_autofree char *shorter = g_strndup(hashes[i], strlen(hashes[i]) - 1);
		g_autofree char *longer = g_strconcat(hashes[i], "a", NULL);
		g_autofree char *changed = g_strdup(hashes[i]);
		char            *middle = changed + strlen(changed) - 20;

		*middle = *middle == 'a' ? 'b' : 'a';
		ck_assert_msg(!hash_is_known(shorter), "%s", shorter);
		ck_assert_msg(!hash_is_known(longer), "%s", longer);
		ck_assert_msg(!hash_verify(changed, "correct horse"), "%s", changed);
	}
}
END_TEST

START_TEST(text_that_is_not_a_hash_is_refused)
{
	static const char *const texts[] = {
		"",
		"$",
		"secret",
		"secretsecret1", /* 13 letters: crypt(3) takes them for a DES hash */
		"$1$6.PmusQX$a6udVX3a84NO9X158/zMH.",
		"$apr1$abcdefgh$0123456789012345678901",
		"$6$",
		"$6$salt",
		"$7$101$",
		"$7$101$19g7fw6r9M+sAlJA",
		"$y$j9T$TmZfv31HNFqhMDZqt0zax/",
		"$y$j9T$a b$wjG/MMiOQInBTQLCIADXfq/7H/2BFIbNktfrUUmXIOD",
	};

	for (size_t i = 0; i < G_N_ELEMENTS(texts); i++)
		ck_assert_msg(!hash_is_known(texts[i]), "%s", texts[i]);
}
END_TEST

START_TEST(the_iteration_count_is_limited)
{
	static const char *const counts[] = {"0",  "-1", "+5", "10000001", "18446744073709551617",
	                                     "1x", ""};
	const char              *rest = strchr(hashes[1] + 3, '$');

	for (size_t i = 0; i < G_N_ELEMENTS(counts); i++) {
		g_autofree char *hash = g_strconcat("$7$", counts[i], rest, NULL);

		ck_assert_msg(!hash_is_known(hash), "%s", hash);
	}

	g_autofree char *one = g_strconcat("$7$1", rest, NULL);

	ck_assert(hash_is_known(one));
	ck_assert(!hash_verify(one, "correct horse"));
}
END_TEST

START_TEST(the_cost_follows_from_the_parameters)
{
	g_autofree char *made = hash_make("x", NULL);
	const char *argon2 = "$argon2id$v=19$m=19456,t=2,p=1$AAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAA";

	ck_assert_uint_eq(hash_get_cost(hashes[1]).n_rounds, 101);
	ck_assert_uint_eq(hash_get_cost(hashes[1]).bytes, 0);
	ck_assert_uint_eq(hash_get_cost(made).n_rounds, UINT_MAX);
	ck_assert_uint_eq(hash_get_cost(made).bytes, HASH_MAKE_BYTES);
	ck_assert_uint_eq(hash_get_cost(hashes[5]).bytes, 64 << 20); /* scrypt */
	ck_assert_uint_eq(hash_get_cost(argon2).bytes, 19 << 20);
}
END_TEST

/* Made with Python's hashlib. */
static const char *const salted[] = {
	"$emqx$sha$prefix$73616c74$619a8b7fb0e2b3f5d24ab3bc0b53ce167a50f893",
	"$emqx$md5$suffix$73616c74$0f8ace3b2b97fc3820def0a5a79cf93a",
	"$emqx$sha256$10$73616c74$d943bc67c5ba8c930ed167892a5b768d99d76d94",
};

START_TEST(an_imported_hash_needs_its_password_and_its_length)
{
	for (size_t i = 0; i < G_N_ELEMENTS(salted); i++) {
		g_autofree char *cut = g_strdup(salted[i]);

		ck_assert_msg(hash_verify(salted[i], "correct horse"), "%s", salted[i]);
		ck_assert_msg(!hash_verify(salted[i], "correct hors"), "%s", salted[i]);
		strrchr(cut, '$')[3] = '\0'; /* one byte is left */
		ck_assert_msg(!hash_is_known(cut) && !hash_verify(cut, "correct horse"), "%s", cut);
	}
}
END_TEST

START_TEST(the_end_of_a_digest_is_compared_too)
{
	const struct {
		const char *hash, *password;
		size_t      from_end; /* of the character that is changed */
	} cases[] = {
		{hashes[0], "correct horse", 4},
		{hashes[6], "correct horse", 1},
		{salted[0], "correct horse", 1},
		{salted[2], "correct horse", 1},
		{"$argon2id$v=19$m=256,t=2,p=2$c29tZXNhbHQ"
	         "$bQk8UB/VmZZF4Oo79iDXuL5/0ttZwg2f/5U52iv1cDc",
	         "password", 2},
		{"$scram-sha-256$i=4096$W22ZaJ0SNY7soEsUEjb6gQ=="
	         "$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY="
	         "$wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=",
	         "pencil", 48},
	};

	for (size_t i = 0; i < G_N_ELEMENTS(cases); i++) {
		g_autofree char *hash = g_strdup(cases[i].hash);
		char            *at = hash + strlen(hash) - cases[i].from_end;

		ck_assert_msg(hash_verify(hash, cases[i].password), "%s", hash);
		*at = *at == 'a' ? 'b' : 'a';
		ck_assert_msg(hash_is_known(hash) && !hash_verify(hash, cases[i].password), "%s",
		              hash);
	}
}
END_TEST

UNIT_MAIN("auth-hash", the_cost_follows_from_the_parameters,
          the_right_password_is_accepted_for_every_kind_of_hash,
          a_password_can_be_checked_against_a_scram_verifier,
          a_wrong_password_is_refused_for_every_kind_of_hash,
          a_password_may_contain_non_ascii_characters, a_damaged_hash_accepts_no_password,
          text_that_is_not_a_hash_is_refused, the_iteration_count_is_limited,
          an_imported_hash_needs_its_password_and_its_length, the_end_of_a_digest_is_compared_too)
