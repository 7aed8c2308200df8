/* SPDX-License-Identifier: Apache-2.0 */
/* The warnings for queries that hardly do what their author wants, and none for correct ones. */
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
		{"WHERE payload > 80", "*write number(payload) > 80"},
		{"WHERE \"payload\">=.5", "*write number(payload) >=.5"},
		{"WHERE qos AND -1.5 <> m.data", "*write -1.5 <> number(m.data)"},
		{"WHERE data NOT BETWEEN 1 AND 2", "*number(data) NOT BETWEEN 1 AND 2"},
		{"WHERE payload IN (0, 1)", "*number(payload) IN (0, 1)"},
		{"SELECT payload AS v FROM message WHERE v = 1", "*number(v) = 1"},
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
		{"WHERE topic = 't/#'", "no topic equals 't/#'*"},
		{"WHERE unbase64(data->>'d')->>'t' > 5", "*binary JSON*AS TEXT)"},
		{"SELECT json_extract(unhex(payload), '$.t') AS t", "*binary JSON*"},
		{"SELECT unhex(payload) AS f FROM message WHERE f->>'t' > 5", "*binary JSON*"},
		{"SELECT f->'t' AS t FROM (SELECT unhex(payload) f FROM message)", "*binary JSON*"},
		{"SELECT f->'t' AS t FROM (SELECT CAST(unhex(data->>'d') AS TEXT) AS f)", ""},
		{"WHERE topic IN ('t/+', 'u')", "no topic equals 't/+'*"},
		{"WHERE level(topic, 2) > 100", "*write number(level(topic, 2)) > 100"},
		{"WHERE 7 = properties->>'n'", "*write 7 = number(properties->>'n')"},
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

START_TEST(json_text_in_the_topic_is_recognised)
{
	static const char *const wrong[] = {
		"SELECT 'r/' || (data->'room') AS out_topic FROM message",
		"SELECT qos, m.data -> 'a' -> 0 \"OUT_TOPIC\", id FROM message m",
		"SELECT data->'room' || '/t' AS out_topic",
		"SELECT 'r/' || (json(payload)->'r') AS out_topic",
		"SELECT 'r/' || lower(coalesce(data->'a', 'b')) AS out_topic",
		"SELECT replace(data->'a', ' ', '_') AS out_topic",
		"SELECT CASE WHEN qos THEN data->'a' ELSE 'b' END AS out_topic",
		"SELECT 'r/' || r AS out_topic FROM (SELECT data->'r' AS r FROM message)",
		"WITH a AS (SELECT 'r/' || (data->'r') t FROM message) SELECT a.t AS out_topic",
	};
	static const char *const right[] = {
		"SELECT data->'a' AS a, 'r/' || (data->'b'->>'c') AS out_topic, data->'d' AS d",
		"SELECT (data->'a')->>'b' AS out_topic",
		"SELECT 'r/' || (coalesce(data->'a', data->'b')->>'c') AS out_topic",
		"SELECT data->'a' AS value, value AS out_topic FROM message, json_each(data)",
		"SELECT CAST(qos AS TEXT) AS out_topic FROM (SELECT qos, data->'a' AS text)",
		"SELECT iif(data->'a' IS NULL, 'a', 'b') AS out_topic",
		"SELECT 'n/' || json_array_length(data->'a') || number(data->'b') AS out_topic",
		"SELECT CAST(data->'a' AS INTEGER) || (1 + (data->'b')) AS out_topic",
		"SELECT replace(data->'a', '\"', '') AS out_topic",
		"SELECT data->'level' AS level, level(topic, 2) AS out_topic FROM message",
		"SELECT data->'t' AS topic, m.topic AS out_topic FROM message m",
		"SELECT r->>'a' AS out_topic FROM (SELECT data->'r' AS r FROM message)",
		"WITH a AS (SELECT 1), b AS (SELECT data->'b' AS b) SELECT 'c' AS out_topic",
		"SELECT data->'a' AS out_payload, 'out_topic' AS b",
	};

	CHECK_MISTAKE(wrong, "*out_topic*->>*", right);
}
END_TEST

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

UNIT_MAIN("export-mistakes", only_so_many_aliases_are_followed, warnings_have_the_corrected_text,
          usual_mistakes_are_recognised, json_text_in_the_topic_is_recognised,
          a_division_that_drops_the_fraction_is_recognised,
          a_member_that_unpack_gets_without_decoding_is_recognised,
          small_letters_that_are_compared_with_hex_are_recognised)
