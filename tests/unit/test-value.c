/* SPDX-License-Identifier: Apache-2.0 */
#include "conf/value.h"
#include "unit.h"

#include <internal/text.h>

typedef struct {
	const char *text;
	int64_t     value;
} Reading;

static void
assert_read(VmqOptionType type, const Reading *readings, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		const char *complaint;
		int64_t     value;

		ck_assert_msg(value_parse(type, readings[i].text, &value, &complaint), "%s: %s",
		              readings[i].text, complaint);
		ck_assert_msg(value == readings[i].value, "%s is %" G_GINT64_FORMAT,
		              readings[i].text, value);
	}
}

static void
assert_refused(VmqOptionType type, const char *const *texts, const char *complaint)
{
	for (; *texts != NULL; texts++) {
		const char *said;
		int64_t     value;

		ck_assert_msg(!value_parse(type, *texts, &value, &said),
		              "\"%s\" was read as %" G_GINT64_FORMAT, *texts, value);
		ck_assert_str_eq(said, complaint);
	}
}

START_TEST(there_are_six_words_for_booleans)
{
	static const Reading     good[] = {{"true", 1},  {"yes", 1},   {"on", 1},
	                                   {"false", 0}, {"no", 0},    {"off", 0},
	                                   {"True", 1},  {"FALSE", 0}, {"Off", 0}};
	static const char *const bad[] = {"", "1", "0", "truee", "y", NULL};

	assert_read(VMQ_OPTION_BOOL, good, G_N_ELEMENTS(good));
	assert_refused(VMQ_OPTION_BOOL, bad, "write true or false");
}
END_TEST

START_TEST(numbers_are_whole_and_decimal)
{
	static const Reading good[] = {
		{"0", 0},    {"42", 42},          {"-7", -7},
		{"010", 10}, {"100_000", 100000}, {"9223372036854775806", INT64_MAX - 1}};
	static const char *const bad[] = {"",
	                                  "x",
	                                  "1.5",
	                                  "1e3",
	                                  "0x10",
	                                  "+1",
	                                  " 1",
	                                  "1 ",
	                                  "-",
	                                  "--1",
	                                  "1s",
	                                  "1_",
	                                  "1,000",
	                                  "99999999999999999999",
	                                  "-99999999999999999999",
	                                  NULL};

	assert_read(VMQ_OPTION_INT, good, G_N_ELEMENTS(good));
	assert_refused(VMQ_OPTION_INT, bad, "write a whole number");
}
END_TEST

START_TEST(durations_have_a_unit)
{
	static const Reading     good[] = {{"250ms", 250},
	                                   {"30s", 30000},
	                                   {"5m", 300000},
	                                   {"24h", 86400000},
	                                   {"7d", 604800000},
	                                   {"0", 0},
	                                   {"0s", 0},
	                                   {"1 s", 1000},
	                                   {"1min", 60000},
	                                   {"1.5s", 1500},
	                                   {"0.250S", 250},
	                                   {"1h30m", 5400000},
	                                   {"1 day 2 hours", 93600000},
	                                   {"2w", 1209600000}};
	static const char *const bad[] = {"30",   "s",     "-1s",   "-0",   "1M",
	                                  "1h30", "30m1h", "1s1s",  "1,5s", "1.500s",
	                                  "1.s",  "1s ",   "0.1ms", "",     "9223372036854775806d",
	                                  NULL};

	assert_read(VMQ_OPTION_DURATION, good, G_N_ELEMENTS(good));
	assert_refused(VMQ_OPTION_DURATION, bad,
	               "write a number with a unit: 250ms, 30s, 5m, 24h, 7d");
}
END_TEST

START_TEST(sizes_are_bytes_or_have_a_unit)
{
	static const Reading     good[] = {{"512", 512},
	                                   {"512B", 512},
	                                   {"64KiB", 65536},
	                                   {"1MiB", 1048576},
	                                   {"2kB", 2000},
	                                   {"3MB", 3000000},
	                                   {"2GiB", INT64_C(1) << 31},
	                                   {"0", 0},
	                                   {"1GB", 1000000000},
	                                   {"10 MB", 10000000},
	                                   {"1.5MiB", 1572864},
	                                   {"16Mi", 16777216},
	                                   {"1mib", 1048576},
	                                   {"0.1KiB", 102}};
	static const char *const bad[] = {
		"1K",  "1KB",    "10M",     "10mb", "1Mb",  "-1",       "-1MiB",
		"MiB", "1,5MiB", "1.500MB", "1.5",  "0.1B", "1MiB2KiB", "9223372036854775806KiB",
		NULL};

	assert_read(VMQ_OPTION_SIZE, good, G_N_ELEMENTS(good));
	assert_refused(VMQ_OPTION_SIZE, bad,
	               "write a number of bytes, or one with a unit: 512, 64KiB, 1MiB, 2GiB");
}
END_TEST

START_TEST(addresses_have_a_host_and_a_port)
{
	static const char *const good[] = {
		"localhost:1883", "192.0.2.1:0", "node-1.example.:65535", "[2001:db8::1]:1883",
		"[::]:1883",      "a_b:1",       "[::ffff:192.0.2.1]:1"};
	static const char *const bad[] = {
		"",
		"localhost",
		":1883",
		"localhost:",
		"localhost:65536",
		"host:12x",
		"host:+1",
		"::1:1883",
		"2001:db8::1:1",
		"[]:1883",
		"[x]:1883",
		"[::1]1883",
		"[::1:1883",
		"[192.0.2.1]:1",
		"a b:1",
		"*:1883",
		"[:1883",
		"http://x:80",
		"x:99999999999999999999",
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(good); i++)
		ck_assert_msg(value_is_address(good[i]), "%s", good[i]);
	for (unsigned i = 0; i < G_N_ELEMENTS(bad); i++)
		ck_assert_msg(!value_is_address(bad[i]), "%s", bad[i]);
}
END_TEST

START_TEST(a_formatted_value_can_be_parsed)
{
	static const struct {
		VmqOptionType type;
		int64_t       value;
		const char   *text;
	} writings[] = {
		{VMQ_OPTION_INT, 65535, "65535"},       {VMQ_OPTION_INT, -1, "-1"},
		{VMQ_OPTION_DURATION, 90000, "90s"},    {VMQ_OPTION_DURATION, 86400000, "1d"},
		{VMQ_OPTION_DURATION, 1, "1ms"},        {VMQ_OPTION_DURATION, 0, "0"},
		{VMQ_OPTION_SIZE, 1048576, "1MiB"},     {VMQ_OPTION_SIZE, 1536, "1536"},
		{VMQ_OPTION_SIZE, 268435456, "256MiB"}, {VMQ_OPTION_SIZE, 0, "0"},
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(writings); i++) {
		g_autofree char *text = value_format(writings[i].type, writings[i].value);
		const char      *complaint;
		int64_t          value;

		ck_assert_str_eq(text, writings[i].text);
		ck_assert(value_parse(writings[i].type, text, &value, &complaint));
		ck_assert_int_eq(value, writings[i].value);
	}
}
END_TEST

/* ---- misspelled words ---- */

static const char *const keys[] = {"listeners",    "limits",          "log", "plugins", "workers",
                                   "max_inflight", "max_packet_size", NULL};

START_TEST(a_misspelled_word_is_recognized)
{
	static const struct {
		const char *word, *meant;
	} mistakes[] = {
		{"listenrs", "listeners"},   /* a letter is missing */
		{"listenners", "listeners"}, /* a letter is doubled */
		{"listemers", "listeners"},  /* a letter is wrong */
		{"litseners", "listeners"},  /* letters are swapped */
		{"Limits", "limits"},        /* upper case */
		{"logs", "log"},             /* plural */
		{"maxinflight", "max_inflight"},
		{"max-packet-size", "max_packet_size"},
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(mistakes); i++)
		ck_assert_pstr_eq(text_find_nearest(mistakes[i].word, keys), mistakes[i].meant);
}
END_TEST

START_TEST(a_word_unlike_all_others_has_no_nearest)
{
	ck_assert_pstr_eq(text_find_nearest("tls", keys), NULL);
	ck_assert_pstr_eq(text_find_nearest("persistence", keys), NULL);
	ck_assert_pstr_eq(text_find_nearest("", keys), NULL);
	ck_assert_pstr_eq(text_find_nearest("max_inflight_size", keys), NULL);
	ck_assert_pstr_eq(text_find_nearest("max_packet_count", keys), NULL);
}
END_TEST

START_TEST(the_nearest_of_several_wins)
{
	static const char *const words[] = {"gossip_adr", "gossip_address", "gossip_addr", NULL};

	ck_assert_pstr_eq(text_find_nearest("gossip_addrs", words), "gossip_addr");
	ck_assert_pstr_eq(text_find_nearest("gossip_adress", words), "gossip_address");
}
END_TEST

START_TEST(long_words_are_not_compared)
{
	g_autofree char  *longest = g_strnfill(64, 'x');
	g_autofree char  *longer = g_strnfill(65, 'x');
	const char *const words[] = {longer, longest, NULL};

	ck_assert_ptr_eq(text_find_nearest(longest, words), longest);
	ck_assert_ptr_null(text_find_nearest(longer, words));
}
END_TEST

START_TEST(without_words_there_is_no_nearest)
{
	static const char *const none[] = {NULL};

	ck_assert_ptr_null(text_find_nearest("x", none));
}
END_TEST

UNIT_MAIN("value", there_are_six_words_for_booleans, numbers_are_whole_and_decimal,
          durations_have_a_unit, sizes_are_bytes_or_have_a_unit, addresses_have_a_host_and_a_port,
          a_formatted_value_can_be_parsed, a_misspelled_word_is_recognized,
          a_word_unlike_all_others_has_no_nearest, the_nearest_of_several_wins,
          long_words_are_not_compared, without_words_there_is_no_nearest)
