/* SPDX-License-Identifier: Apache-2.0 */
/* The warnings and errors for queries that hardly do what their author wants, and none for correct ones. */
#include "unit.h"

#include "rules/mistakes.h"

static const Driver webhook = {.options = (const char *const[]){"partition_by", NULL}};

static char    *nothing[] = {NULL};
static Settings settings = {.driver = &webhook, .topics = nothing};

/* The query need not compile. `expected` is a pattern for all warnings. */
static void
check_warnings(const char *select, const char *expected)
{
	g_autofree char *why = NULL;
	g_autoptr(Rule) rule = rule_new(&settings, NULL, &why);
	g_auto(GStrv) warnings = mistakes_find(&settings, select, rule);
	g_autofree char *all = g_strjoinv("\n", warnings);

	ck_assert_msg(g_pattern_match_simple(expected, all), "%s\ngives %s", select, all);
}

START_TEST(warnings_have_the_corrected_text)
{
	static const char *const cases[][2] = {
		{"WHERE length(payload) > 8 OR 2 * payload > 8 OR 8 < data->>0", ""},
		{"WHERE payload = '1' OR topic = 'it''s (payload > 1' -- or data > 1", ""},
		{"SELECT data->>'e' AS Event FROM message WHERE event = 'a'", "*message.Event"},
		{"SELECT data->>'i' id, 'a/' || id AS out_topic FROM message", "*message.id"},
		{"SELECT upper(topic) AS topic FROM message WHERE message.topic = 'topic'", ""},
		{"SELECT data->'d' AS data, data->'i' AS id, id AS own FROM message", ""},
		{"SELECT id FROM (SELECT data->>'i' AS id FROM message) WHERE id = 1", ""},
		{"SELECT data->'a.b' AS a", "*'$.\"a.b\"'*'$.a.b'*"},
		{"SELECT data->'a'->>'12' AS a", "*'$.\"12\"'*'$[12]'*"},
		{"SELECT data->'$.a.b' AS a, data->1 AS b, data->'pm10' AS c;", ""},
		{"WHERE unbase64(data->>'d') = 'ON'", "*AS TEXT)"},
		{"WHERE data->'a'->>-1 > 3", "*negative index*"},
		{"WHERE unhex(trim(payload)) > 30", "*AS TEXT)"},
		{"SELECT number(unbase64(payload)) AS a", "*AS TEXT)"},
		{"SELECT unhex(payload) AS f FROM message WHERE f LIKE 'a%'", "*AS TEXT)"},
		{"WHERE CAST(unhex(payload) AS TEXT) = 'a' OR unhex(payload) = x'01'", ""},
		{"WHERE length(unhex(payload)) > 2 AND unpack(unhex(payload), 0, 'int8') > 3", ""},
		{"WHERE substr(payload, 1, 1) = x'68'", "*AS BLOB)"},
		{"WHERE payload = x'01'", "*AS BLOB)"},
		{"WHERE substr(CAST(payload AS BLOB), 1, 1) = x'68'", ""},
		{"SELECT unpack(unhex(ifnull(payload, 'a')), 0, 'Int16BE') AS a",
	         "unpack() has no type 'Int16BE'*le'"},
		{"WHERE unbase64(data->>'d')->>'t' > 5", "*binary JSON*AS TEXT)"},
		{"SELECT json_extract(unhex(payload), '$.t') AS t", "*binary JSON*"},
		{"SELECT unhex(payload) AS f FROM message WHERE f->>'t' > 5", "*binary JSON*"},
		{"SELECT f->'t' AS t FROM (SELECT unhex(payload) f FROM message)", "*binary JSON*"},
		{"SELECT f->'t' AS t FROM (SELECT CAST(unhex(data->>'d') AS TEXT) AS f)", ""},
		{"WHERE level(topic, 2) = '7' OR number(level(topic, 2)) = 7", ""},
		{"SELECT unpack(data->>'d', 0, 'int8') AS a", "*unpack(unbase64(*"},
		{"SELECT unpack(payload, 0, 'int16be') / 100 AS a", "*such as 10.0"},
		{"SELECT unpack(payload, 0, 'int8') / 10.0, unpack(payload, 0, 'int8') / 16", ""},
		{"SELECT 'dev-' + clientid AS a", "*write ||"},
		{"SELECT data->>'a' + 1 AS a, data->>clientid AS b", ""},
		{"SELECT data->>\"timestamp\" AS a", "*write 'timestamp'"},
		{"SELECT 1 AS\u00a0a", "*U+00A0*"},
		{"SELECT 1 AS \u201ca\u201d", "*typographic*"},
		{"SELECT '\u00a0\u2019' AS \"\u00a0\", 1 AS größe /* \u2019 */", ""},
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(cases); i++)
		check_warnings(cases[i][0], cases[i][1]);
}
END_TEST

START_TEST(usual_mistakes_are_recognised)
{
	static const char *const wrong[] = {
		"SELECT data -> '$.a'>30 AS a",
		"WHERE data->'a'->0 not in ('b')",
		"WHERE 30 < data->'a'",
		"WHERE (data->'a') > 30",
		"WHERE qos AND data->'on'",
		"SELECT data->'on' IS TRUE AS a",
		"SELECT data->'a' AS a\nFROM message\nWHERE a > 30",
		"SELECT 'o/' || data->>'room' AS t",
		"SELECT json_remove(payload, '$.a') AS a",
	};
	static const char *const right[] = {
		"SELECT data->'a' inner_a WHERE data->'a'->>'b' > 30",
		"SELECT data->'a' AS a WHERE data->>'a' > 30 AND data->'b' IS NOT NULL",
		"WHERE number(data->'a') > 30 OR json_array_length(data->'b') = 2",
		"SELECT 'o/' || (data->>'room') AS t, data->>'a' || 'x' AS u",
		"SELECT CASE WHEN data->>'on' THEN data->'a' END AS a",
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(wrong); i++)
		check_warnings(wrong[i], "?*");
	for (unsigned i = 0; i < G_N_ELEMENTS(right); i++)
		check_warnings(right[i], "");
}
END_TEST

static void
check_all_warnings(const char *const *selects, size_t n, const char *expected)
{
	for (size_t i = 0; i < n; i++)
		check_warnings(selects[i], expected);
}

#define CHECK_MISTAKE(wrong, expected, right)                      \
	(check_all_warnings(wrong, G_N_ELEMENTS(wrong), expected), \
	 check_all_warnings(right, G_N_ELEMENTS(right), ""))

START_TEST(a_division_that_drops_the_fraction_is_recognised)
{
	static const char *const wrong[] = {
		"SELECT (unpack(f, 0, 'uint16be') & 0x3FFF) / 1000 AS v",
		"SELECT round(((unpack(f, 0, 'uint16be') >> 4) & 255)/10, 1) AS v",
		"SELECT (unpack(f, 0, 'uint16be') - 400) / 10 AS v",
		"SELECT unpack(f, 0, 'uint16be') % 4096 / 100 AS v",
		"SELECT 0.5 + 3 * abs(unpack(f, 0, 'uint16be')) / 10 AS v",
		"SELECT (unpack(f, 0, 'uint16be') << 8 | unpack(f, 2, 'uint8')) / 10 AS v",
		"SELECT (data->>'raw' & 0x3FFF) / 1000 AS v",
		"SELECT data->>'raw' & 0x3FFF / 1000.0 AS v",
		"SELECT 1 AS a WHERE (qos & 255) / 10 = 3.5",
		"SELECT (qos & 255) / 10 * 100 AS v",
		"SELECT (qos & 255) * 10 / 100 AS v",
		"SELECT (qos & 255) * 100 / 7 / 10 AS v",
		"SELECT (100 * (qos & 255) + 1) / 10 AS v",
		"SELECT (qos & 255) * 0x10 / 10 AS v",
		"SELECT (data->>'timestamp' & 255) / 10 AS v",
		"SELECT 1 AS a WHERE 3.5 < (16383 & unpack(f, 0, 'uint16be')) / 1000",
		"SELECT v / 10 AS v FROM (SELECT unpack(f, 0, 'uint16be') & 255 AS v FROM message)",
		"WITH a(n) AS (SELECT qos & 1), b AS (SELECT n - 4 m FROM a) SELECT m / 10 AS v",
	};
	static const char *const right[] = {
		"SELECT (unpack(f, 0, 'uint16be') & 0x3FFF) / 1000.0 AS v, (unpack(f, 0, "
		"'uint16be') & 255) / 1e3 AS w",
		"SELECT (unpack(f, 0, 'uint16be') & 0x3FFF) * 1.0 / 1000 AS v",
		"SELECT 1.0 * unpack(f, 0, 'uint16be') / 10 AS v, 1e-3 * unpack(f, 0, 'uint16be') "
		"/ 10 AS w",
		"SELECT (unpack(f, 0, 'uint16be') - 0.5) / 10 AS v, CAST(unpack(f, 0, 'uint16be') "
		"& 7 AS REAL) / 10 AS w",
		"SELECT data->>'k' * unpack(f, 0, 'uint16be') / 10 AS v, sqrt(unpack(f, 0, "
		"'uint16be') & 7) / 10 AS w",
		"SELECT (unpack(f, 0, 'float32le') - 4) / 10 AS v",
		"SELECT 0.5 * -unpack(f, 0, 'int8') / 10 AS v",
		"SELECT (unpack(f, 0, 'uint8') & 127) * 1000 / 10 AS v",
		"SELECT 500 * (qos & 127) / 100 AS v, 20 * (qos & 3) * abs(qos & 1) / 10 AS w",
		"SELECT (timestamp >> 10) / 10 AS v",
		"SELECT (unpack(f, 0, 'uint16be') & 0xf0) / 16 AS v, timestamp / 1000 AS s, "
		"data->>0 / 10 AS w",
		"SELECT unpack(f, 0, 'uint16be') / 100 AS hours, unpack(f, 0, 'uint16be') % 100 AS "
		"minutes",
		"SELECT CAST(unpack(f, 0, 'uint16be') / 10 AS INTEGER) AS v",
		"SELECT v / 100 * 100 AS w FROM (SELECT unpack(f, 0, 'uint16be') AS v FROM "
		"message)",
		"SELECT v FROM (SELECT unpack(f, 0, 'uint8') AS v FROM message) WHERE v / 10 = 3",
		"SELECT 1 AS a WHERE (qos & 255) / 10 NOT IN (1, 2)",
		"SELECT datetime(unpack(f, 0, 'uint48be') / 1000, 'unixepoch') AS at",
		"SELECT v / 10 AS w FROM (SELECT v * 0.5 AS v FROM (SELECT unpack(f, 0, "
		"'uint16be') AS v FROM message))",
	};

	CHECK_MISTAKE(wrong, "*fraction*", right);
}
END_TEST

START_TEST(a_member_that_unpack_gets_without_decoding_is_recognised)
{
	static const char *const wrong[] = {
		"SELECT unpack(f, 0, 'uint16be') AS n FROM (SELECT data->>'d' AS f FROM message)",
		"SELECT unpack(f, 0, 'uint16be') AS n FROM (SELECT id, json_extract(data, '$.d') f "
		"FROM message)",
		"WITH u AS (SELECT m.data->'a'->>'d' AS f FROM message m) SELECT unpack(f, 0, "
		"'uint16be') AS n FROM u",
		"WITH u(f) AS (SELECT data->>'d' FROM message) SELECT unpack(u.f, 0, 'int8') AS n",
		"SELECT unpack(f, 0, 'uint16be') AS n FROM (SELECT trim(t) AS f FROM (SELECT "
		"data->>'d' AS t FROM message))",
		"SELECT unpack(payload, 0, 'int8') AS n FROM (SELECT data->>'d' AS payload FROM "
		"message)",
		"SELECT data->>'d' AS f FROM message WHERE unpack(f, 0, 'uint16be') > 3",
		"SELECT unpack(substr(payload->>'d', 3), 0, 'int8') AS n",
		"WITH u(a, f) AS (SELECT max(1, 2), data->>'d') SELECT unpack(f, 0, 'int8') AS n",
	};
	static const char *const right[] = {
		"WITH u(a, f) AS (SELECT data->>'d', payload) SELECT unpack(f, 0, 'int8') AS n",
		"SELECT unpack(unbase64(f), 0, 'int8') AS n FROM (SELECT data->>'d' AS f FROM "
		"message)",
		"SELECT unpack(f, 0, 'uint16be') AS n FROM (SELECT data->>'e' AS f2, "
		"unhex(data->>'d') AS f FROM message)",
		"SELECT unpack(f, 0, 'uint16be') AS n FROM (SELECT unhex(f) AS f FROM (SELECT "
		"data->>'d' AS f FROM message))",
		"SELECT data->>'d' AS f, unpack(f, 0, 'uint16be') AS n FROM (SELECT data, payload "
		"AS f FROM message)",
		"SELECT unpack(payload, at, 'int8') AS n FROM (SELECT *, data->>'at' AS at FROM "
		"message)",
	};

	CHECK_MISTAKE(wrong, "*unpack(unbase64(*", right);
}
END_TEST

START_TEST(small_letters_that_are_compared_with_hex_are_recognised)
{
	static const char *const wrong[] = {
		"WHERE hex(substr(f, 1, 1)) = 'cb'",
		"WHERE '0a' <> HEX(f)",
		"WHERE hex(f) IS NOT 'Cb'",
		"WHERE hex(f) NOT IN ('01', 'CB', 'ff')",
		"WHERE hex(f) BETWEEN '00' AND '7f'",
		"WHERE hex(f) GLOB 'cb*'",
		"WHERE substr(hex(f), 1, 2) == 'cb'",
		"WHERE instr(hex(f), 'cb')",
		"SELECT CASE hex(f) WHEN '01' THEN 1 WHEN '0a' THEN 2 END AS n",
		"SELECT hex(f) AS h FROM message WHERE h = 'cb'",
		"WITH a AS (SELECT substr(hex(f), 3) AS h) SELECT h FROM a WHERE 'cb' = a.h",
	};
	static const char *const right[] = {
		"WHERE hex(f) = 'CB' OR hex(f) IN ('01', '0A') OR hex(data->>'a') = '61'",
		"WHERE lower(hex(f)) = 'cb' OR 'cb' = lower(hex(f)) OR hex(f) = upper('cb')",
		"WHERE lower(substr(hex(f), 1, 2)) = 'cb' OR substr(lower(hex(f)), 1, 2) = 'cb'",
		"WHERE hex(f) LIKE 'cb%' OR hex(f) GLOB '[A-Fa-f]*'",
		"WHERE hex(f) = 'cb' COLLATE NOCASE",
		"WHERE hex(f) = 'CB' AND clientid = 'cb' AND 'dev-' || hex(f) = 'dev-CB'",
		"SELECT CASE hex(f) WHEN '01' THEN 'a' ELSE 'b' END AS n",
		"SELECT lower(hex(f)) AS h FROM message WHERE h = 'cb'",
	};

	CHECK_MISTAKE(wrong, "hex() *", right);
}
END_TEST

/* Following 400 of them would take seconds. */
START_TEST(only_so_many_aliases_are_followed)
{
	for (unsigned n = 50; n <= 400; n += 350) {
		g_autoptr(GString) select = g_string_new("WITH t0 AS (SELECT qos & 1 AS a0)");

		for (unsigned i = 1; i <= n; i++)
			g_string_append_printf(select, ", t%u AS (SELECT a%u + 1 AS a%u)", i, i - 1,
			                       i);
		g_string_append_printf(select, " SELECT a%u / 10 AS v", n);
		check_warnings(select->str, n == 50 ? "*fraction*" : "");
	}
}
END_TEST

/* ---- errors ---- */

/* `expected` is a pattern for the error. It is empty for a right query. */
static void
check_error(const char *query, const char *expected)
{
	g_autofree char *why = NULL;
	g_autofree char *select = g_strconcat(g_regex_match_simple("^(SELECT|WITH) ", query, 0, 0)
	                                              ? ""
	                                              : "SELECT id FROM message WHERE ",
	                                      query, NULL);
	g_autoptr(Rule) rule = rule_new(&settings, select, &why);

	ck_assert_msg(rule != NULL, "%s\ngives %s", select, why);

	const char *error = rule_get_error(rule) != NULL ? rule_get_error(rule) : "";

	ck_assert_msg(g_pattern_match_simple(expected, error), "%s\ngives \"%s\"", select, error);
}

START_TEST(a_comparison_with_one_result_for_all_values_is_an_error)
{
	static const char *const conditions[] = {
		"payload > 80",
		"\"payload\">=.5",
		"80 < payload",
		"qos AND -1.5 <> message.data",
		"(payload) = (1)",
		"NOT((payload <= 0x10))",
		"payload IS NOT 1",
		"payload = true",
		"data NOT BETWEEN 1 AND 2",
		"payload IN (0, 1)",
		"payload NOT IN ('ON', 1)",
		"CASE payload WHEN 1 THEN 1 END",
		"iif(payload > 80, 1, 0) AND payload > 80",
		"payload > 80 OR payload < -80",
		"payload > 2 * 40",
		"payload > number(data->>'limit')",
		"payload > 80 AND number(payload) < 100",
		"payload = 1 AND level(topic, 2) = '1'",
		"payload = 0 AND unpack(payload, 0, 'int8')",
		"payload > 80 /* hot */ AND EXISTS (SELECT 1 FROM json_each(data))",
		"trim(payload) > 80",
		"substr(payload, 1, 2) > 80",
		"strftime('%H', 'now') >= 8",
		"level(topic, 2) = 100",
		"7 = properties->>'n'",
		"data->'deg' > 30",
		"data -> '$.a'\n>30",
		"30 <= data->'a'->0",
		"(data->'deg') != 30",
		"data->>'a'->'b' BETWEEN 1 AND 2",
		"json(payload)->'deg' > 30",
		"data->'on' = true",
		"data->'state' = 'on'",
		"'True' <> data->'state'",
		"data->'state' IN ('on', 'off')",
		"unhex(payload) = 'ON'",
		"unbase64(data->>'d') > 3",
		"topic = 'a/#'",
		"'a/+/b' == topic",
		"topic != '#'",
		"topic LIKE 'a/+/%'",
		"topic NOT GLOB 'a/#'",
		"topic =~ 'a/+'",
		"topic IN ('a', 'b/+')",
		"level(topic, 2) = '+'",
	};
	static const char *const queries[] = {
		"SELECT data->'deg' > 30 AS is_hot FROM message",
		"SELECT data->'deg' AS deg FROM message WHERE deg > 30",
		"SELECT payload v FROM message WHERE 1 = v",
		"SELECT number(payload) AS payload FROM message WHERE payload > 80",
		"SELECT id FROM (SELECT * FROM message) WHERE payload > 80",
		"SELECT id FROM (SELECT id, payload FROM message) WHERE payload > 80",
		"WITH m AS (SELECT data->'t' AS t FROM message) SELECT t FROM m WHERE m.t > 30",
		"SELECT 1 AS a FROM message WHERE data->'a' > 1 UNION SELECT 2",
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(conditions); i++)
		check_error(conditions[i], "the query compares *");
	for (unsigned i = 0; i < G_N_ELEMENTS(queries); i++)
		check_error(queries[i], "the query compares *");
}
END_TEST

START_TEST(the_error_says_what_to_write)
{
	check_error("80 < level(topic,\n2)",
	            "* level(topic, 2) with 80, *write number(level(topic, 2))");
	check_error("data->'a' = 'on'", "* data->'a' with 'on', *write ->> instead");
	check_error("unhex(payload) = 'ON'", "*write CAST(unhex(payload) AS TEXT)*");
	check_error("topic = 'a/#'", "* topic with 'a/#', *into topics or exclude*");
}
END_TEST

START_TEST(a_right_query_has_no_error)
{
	static const char *const conditions[] = {
		"number(payload) > 80 AND number(data->'a') > 30 AND data->>'a' > 30",
		"length(payload) > 8 OR 2 * payload > 8 OR payload + 0 > 8 OR 8 < data->>0",
		"80 < payload * 1 OR 80 < (payload) + 0 OR 1 = payload > '5' OR 1 < payload & 3",
		"CAST(payload AS REAL) > 80 AND CAST(data->'a' AS INTEGER) > 3",
		"payload = 1 || '' OR payload = (2) || 'a' OR payload = 3 -> '$'",
		"payload = '1' OR topic = 'it''s (payload > 1' -- or data > 1",
		"payload = qos OR timestamp > payload OR topic = 5",
		"payload = 1 OR payload = '1'",
		"payload IN (0, 1, '0', '1')",
		"CASE payload WHEN 1 THEN 1 WHEN '1' THEN 1 END",
		"CASE qos WHEN 0 THEN payload WHEN 1 THEN data->'a' WHEN 2 THEN 1 END",
		"payload IS TRUE OR data->'on' IS NOT FALSE OR data->'a' IS NOT NULL",
		"data->'on' = true OR data->'on' = 'true'",
		"data->'s' = 'on' OR data->>'s' = 'on'",
		"data->'a' IN ('true', 'null', '\"on\"', '-1.5', '[]', '{}') OR data->'a' <> ''",
		"data->'a' = 'TRUE' COLLATE NOCASE OR data->'a' LIKE '%on%'",
		"data->'a'->>'b' > 30 AND 30 < data->'a'->>'b' AND (data->'a')->>0 = 1",
		"data->'a' = data->'b' AND json_array_length(data->'a') = 2",
		"data->'a' + 0 > 30 AND -(data->'a') < 3 AND data->0 = '1'",
		"json_extract(data, '$.a') > 3 AND json_type(data->'a') = 'text'",
		"number(level(topic, 2)) = 7 OR level(topic, 2) = '7' OR level(payload, 1) = '+'",
		"strftime('%s', 'now') - 5 > 0 AND instr(topic, '#') = 0",
		"unhex(payload) = x'01' OR CAST(unhex(payload) AS TEXT) = 'ON'",
		"topic NOT LIKE '%#%' AND topic GLOB 'a/[^#]*' AND topic LIKE 'a#_b' ESCAPE '#'",
		"data->>'topic' = 'a/#' OR payload = 'a/#' OR 'a/#' LIKE topic",
	};
	static const char *const queries[] = {
		"SELECT number(payload) AS v FROM message WHERE v > 80",
		"SELECT 5 AS payload WHERE payload > 3",
		"SELECT payload FROM (SELECT number(payload) AS payload FROM message) WHERE "
		"payload > 80",
		"SELECT data FROM (SELECT data->>'a' \"data\" FROM message) WHERE 80 < data",
		"SELECT 1 AS a FROM (SELECT number(payload) 'payload' FROM message) WHERE payload "
		"> 80",
		"SELECT 1 AS a FROM (SELECT data->>'f' AS topic FROM message) WHERE topic = 'a/#'",
		"WITH m(payload) AS (VALUES (5)) SELECT 1 AS a FROM m WHERE payload > 3",
		"WITH m(data) AS (SELECT qos FROM message) SELECT 1 AS a FROM m WHERE data > 0",
		"SELECT 1 AS a FROM (SELECT payload FROM message UNION SELECT 5) WHERE payload = 5",
		"SELECT data->'q' AS qos FROM message WHERE qos > 0",
		"SELECT data->'a' AS value FROM message, json_each(data) WHERE value > 3",
		"SELECT data->'a' AS v FROM (SELECT data, qos AS v FROM message) WHERE v > 0",
		"SELECT v FROM (SELECT number(v) AS v FROM (SELECT payload AS v FROM message)) "
		"WHERE v > 3",
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(conditions); i++)
		check_error(conditions[i], "");
	for (unsigned i = 0; i < G_N_ELEMENTS(queries); i++)
		check_error(queries[i], "");
}
END_TEST

UNIT_MAIN("export-mistakes", only_so_many_aliases_are_followed, warnings_have_the_corrected_text,
          usual_mistakes_are_recognised, a_comparison_with_one_result_for_all_values_is_an_error,
          the_error_says_what_to_write, a_right_query_has_no_error,
          a_division_that_drops_the_fraction_is_recognised,
          a_member_that_unpack_gets_without_decoding_is_recognised,
          small_letters_that_are_compared_with_hex_are_recognised)
