/* SPDX-License-Identifier: Apache-2.0 */
/* The rule of an export: what its query may do, and what it makes of a message. */
#include "unit.h"

#include "common/fence.h"
#include "mqtt/topic.h"
#include "rules/rule.h"

#define ARRIVAL_NS UINT64_C(1800000000123000000)

static const char *const keyed[] = {"partition_by", NULL}, *const none[] = {NULL};

static const Driver webhook = {.options = keyed, .own_headers = (const char *const[]){"id", NULL}};
static const Driver database = {.options = none};
static const Driver republish = {.options = none,
                                 .own_headers =
                                         (const char *const[]){ID_PROPERTY, HOPS_PROPERTY, NULL},
                                 .republishes = true};

static char      no_target[] = "";
static char     *no_extras[] = {NULL};
static GPtrArray no_secrets;
static Settings  settings = {
	 .driver = &webhook, .target = no_target, .extras = no_extras, .hidden = &no_secrets};
static const char *topic = "a/b/c";
static Buf         properties;
static char        suspicion[100]; /* That of the last message. */

static void
describe_properties(GString *out, VmqBytes rest)
{
	for (MqttProperty one; mqtt_property_next(&rest, &one);) {
		g_string_append_c(out, ' ');
		text_append(out, one.id == MQTT_PROP_USER ? one.name
		                                          : vmq_bytes(mqtt_property_name(one.id)));
		text_append(g_string_append_c(out, '='), one.value);
	}
}

/* Returns the outcome as text: "refused: …", "failed: …", "skipped", or the new message. */
static char *
apply(const char *select, VmqBytes payload)
{
	static const atomic_bool never;
	g_autofree char         *why = NULL;
	g_autoptr(Rule) rule = rule_new(&settings, select, &why);

	if (rule == NULL)
		return g_strconcat("refused: ", why, NULL);

	Item    *item = g_new(Item, 1);
	GString *out = g_string_new(NULL);

	*item = (Item){.id = "1d",
	               .qos = 2,
	               .time_ns = ARRIVAL_NS,
	               .topic = vmq_bytes(topic),
	               .payload = payload,
	               .properties = buf_bytes(&properties),
	               .client_id = vmq_bytes(*topic == '$' ? "" : "d7"),
	               .address = vmq_bytes("[::1]:5")};
	ck_assert(rule_apply(rule, item, &never));
	g_strlcpy(suspicion, item->is_suspicious ? item->suspicion : "", sizeof(suspicion));
	if (item->fate == FATE_OPEN) {
		if (!text_equals(item->topic, topic))
			g_string_printf(out, "%.*s ", (int) item->topic.size, item->topic.data);
		text_append(out, item->payload);
		if (item->rewrite->output.key.data != NULL)
			text_append(g_string_append(out, " key="), item_get_key(item, false));
		describe_properties(out, item->properties);
		describe_properties(out, item_get_headers(item));
		item_restore(item);
		ck_assert(item->payload.data == payload.data && text_equals(item->topic, topic));
	} else if (item->fate == FATE_FAILED) {
		g_string_printf(out, "failed: %s", item->censored);
	} else {
		g_string_assign(out, "skipped");
	}
	item_free(item);
	return g_string_free(out, false);
}

/* `expected` may have the wildcard "*". */
static void
check(const char *select, const char *payload, const char *expected)
{
	g_autofree char *found = apply(select, vmq_bytes(payload));

	ck_assert_msg(g_pattern_match_simple(expected, found), "%s\ngives %.300s\nnot %s", select,
	              found, expected);
}

static void
check_value(const char *expression, const char *payload, const char *expected)
{
	g_autofree char *select = g_strdup_printf("SELECT %s AS x FROM message", expression);
	g_autofree char *object = g_strdup_printf("{\"x\":%s}", expected);

	check(select, payload, strchr(expected, '*') != NULL ? expected : object);
}

static char *
repeat(const char *head, const char *part, unsigned n, const char *tail)
{
	GString *out = g_string_new(head);

	while (n-- > 0)
		g_string_append(out, part);
	return g_string_free(g_string_append(out, tail), false);
}

static void
republish_to(const char *filter)
{
	settings.driver = &republish;
	settings.target = (char *) g_intern_string(filter);
}

START_TEST(the_table_has_the_message)
{
	mqtt_property_append_user(&properties, vmq_bytes("k"), vmq_bytes("1"));
	mqtt_property_append_user(&properties, vmq_bytes("k"), vmq_bytes("\"2"));
	check("SELECT * FROM message;  -- all of it", "{'t': 21.50}",
	      "{\"id\":\"1d\",\"topic\":\"a/b/c\",\"qos\":2,\"retain\":0,\"peerhost\":\"::1\","
	      "\"node\":\"\",\"timestamp\":1800000000123,\"event\":\"message.publish\","
	      "\"clientid\":\"d7\",\"username\":null,\"payload\":\"{'t': 21.50}\","
	      "\"data\":{\"t\": 21.50},\"properties\":{\"k\":\"\\\"2\"}} k=1 k=\"2");
	buf_free(&properties);
	check_value("typeof(payload) || typeof(data)", "\xff", "\"blobnull\"");
	check_value("typeof(payload) || typeof(data)", "", "\"textnull\"");
	check_value("strftime('%Y-%m-%d %H:%M:%f', 'now')", "", "\"2027-01-15 08:00:00.123\"");
	check_value("clientid", "{\"clientid\":\"forged\"}", "\"d7\"");
	topic = "$SYS/brokers/n/clients/x/disconnected";
	check_value("event || clientid || username",
	            "{\"clientid\":\"\\u0061\",\"username\":\"b\"}", "\"client.disconnectedab\"");
	topic = "$SYS/brokers/n/clients/disconnected/connected";
	check_value("event", "{}", "\"client.connected\"");
}
END_TEST

START_TEST(values_keep_their_kind)
{
	check_value("data->'a'", "{\"a\":[1.50,true,9007199254740993]}",
	            "[1.50,true,9007199254740993]");
	check_value("data->>'a'", "{\"a\":\"1,\\\"b\\\":2\"}", "\"1,\\\"b\\\":2\"");
	check_value("0.1", "", "0.1");
	check_value("0.1 + 0.2", "", "0.30000000000000004");
	check_value("1e999", "", "null");
	check_value("x'00'", "", "failed: the column x is binary*");
	check_value("CAST(payload AS TEXT)", "\xff", "failed: *not UTF-8*");
	check("SELECT topic FROM message WHERE 0", "", "skipped");
	check("SELECT value FROM message, json_each(data)", "[1,2]", "failed: *second row*");
	check("SELECT sum(value) AS n FROM message, json_each(data)", "[1,2]", "{\"n\":3}");
	check("SELECT 'x' AS out_key FROM message", "as it is", "as it is key=x");
	check("SELECT x'41' AS OUT_PAYLOAD, 'z' AS out_topic", "", "z A");
	check("SELECT '' AS out_payload", "1", "");
	check("SELECT NULL AS out_payload", "", "failed: the column out_payload is NULL");
	check("SELECT NULL AS out_topic", "", "failed: the column out_topic is NULL");
	check("SELECT payload AS out_topic FROM message", "a/#", "failed: *wildcard*");
	check("SELECT payload AS out_topic FROM message", "a\n", "failed: *control*");
	check("SELECT payload AS \"header:A\", NULL AS \"header:B\" FROM message", "1", "1 A=1");
	check("SELECT payload AS \"header:A\" FROM message", "1\r\nB: 2", "failed: *control*");
}
END_TEST

#define ROOM "{\"r\":\"K\\u00fcche\",\"n\":3.50,\"on\":true,\"q\":\"\\\"a\\\"\",\"none\":null}"

/* Checks the expression as a topic, a key and a header. NULL expects a dead letter. */
static void
check_plain_text(const char *expression, const char *from, const char *expected)
{
	static const char *const places[][3] = {{"out_topic", "", " {\"x\":1}"},
	                                        {"out_key", "{\"x\":1} key=", ""},
	                                        {"\"header:X-a.b\"", "{\"x\":1} X-a.b=", ""}};

	for (unsigned i = 0; i < G_N_ELEMENTS(places); i++) {
		g_autofree char *select =
			g_strdup_printf("SELECT %s AS %s, data->'n' IS NOT NULL AS x FROM %s",
		                        expression, places[i][0], from);
		g_autofree char *result = g_strconcat(places[i][1], expected, places[i][2], NULL);

		check(select, ROOM, expected != NULL ? result : "failed: *write ->> instead");
	}
}

START_TEST(a_string_loses_its_quotes_in_a_topic_a_key_and_a_header)
{
	static const char *const rooms[] = {
		"data->'r'",
		"message.data -> '$.r'",
		"json(payload)->'r'",
		"data->('r' || '')",
		"coalesce(data->'a', data->'r')",
		"CAST(data->'r' AS TEXT)",
		"CASE WHEN qos THEN data->'r' WHEN 1 THEN 'a' END",
		"(SELECT data->'r')",
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(rooms); i++)
		check_plain_text(rooms[i], "message", "Küche");
	check_plain_text("data->'r'", "message ORDER BY qos", "Küche");
	check_plain_text("r", "(SELECT data, data->'r' AS r FROM message LIMIT 1)", "Küche");
	check_plain_text("data->'q'", "message", "\"a\"");
	check("SELECT data->'r' AS out_topic, data->'q' AS out_key, data->'r' AS out_payload FROM "
	      "message",
	      ROOM, "Küche \"K\\u00fcche\" key=\"a\"");
	check("SELECT data->'none' AS out_key, data->'none' AS \"header:a\" FROM message", ROOM,
	      ROOM);
	check("SELECT data->'none' AS out_topic FROM message", ROOM, "failed: *is NULL");
	check("SELECT data->0 AS \"header:a\" FROM message", "[\"a\\r\\nB: 1\"]",
	      "failed: *control*");
	check("SELECT data->0 AS out_topic FROM message", "[\"a/\\u0023\"]", "failed: *wildcard*");
}
END_TEST

START_TEST(quotes_of_the_arrow_within_a_text_make_a_dead_letter)
{
	static const char *const wrong[] = {
		"'r/' || (data->'r')",
		"data->'$.\"r\"' || '/t'",
		"data->'r' || '/' || (data->'r')",
		"'r/' || lower(coalesce(json(payload)->'r', 'b'))",
		"'r/' || replace(data->'r', ' ', '_')",
		"CASE WHEN qos THEN 'r/' || (data->'r') WHEN 1 THEN 'a' END",
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(wrong); i++)
		check_plain_text(wrong[i], "message", NULL);
	check_plain_text("'r/' || r", "(SELECT data, data->'r' AS r FROM message)", NULL);
	check_plain_text("m.t", "(SELECT data, 'r/' || (data->'r') t FROM message) m", NULL);
}
END_TEST

START_TEST(quotes_that_are_meant_stay)
{
	static const char *const cases[][2] = {
		{"data->>'q'", "\"a\""},
		{"'r/' || (data->>'q')", "r/\"a\""},
		{"'\"' || (data->>'r') || '\"'", "\"Küche\""},
		{"'\"' || (data->'n') || '\"'", "\"3.50\""},
		{"'W/\"' || (data->'n') || '\"'", "W/\"3.50\""},
		{"replace(data->'r', '\"', '') || (data->>'q')", "K\\u00fcche\"a\""},
		{"json_quote(data->>'r')", "\"Küche\""},
		{"json_quote(data->'q')", "\"\\\"a\\\"\""},
		{"json_object('n', data->'n')", "{\"n\":3.50}"},
		{"'{\"r\":' || (data->'r') || '}'", "{\"r\":\"K\\u00fcche\"}"},
		{"'r/' || (data->'n') || '/' || (data->'on')", "r/3.50/true"},
		{"'r/' || ((data->'q')->>'$')", "r/\"a\""},
		{"iif(data->'a' IS NULL, data->>'q', 'b')", "\"a\""},
		{"CASE data->'on' WHEN 'true' THEN data->>'q' END", "\"a\""},
		{"number(data->'n') || (data->>'q')", "3.5\"a\""},
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(cases); i++)
		check_plain_text(cases[i][0], "message", cases[i][1]);
}
END_TEST

START_TEST(a_member_that_is_compared_with_a_number_is_read_as_one)
{
	static const char *const tests[] = {
		"data->>'a' < 5",
		"5 >= data->>'a' -- small",
		"(data->'b'->>0) <= +2.5 AND NOT m.data->>'a' > 30",
		"data->>'a' BETWEEN -1 AND 3 AND data->>'a' NOT BETWEEN 3 AND 4",
		"json_extract(data, '$.a') < 5 AND coalesce(data->>'x', data->>'a') < 5",
		"json_array(data->>'a' < 5, data->>'a')->>0 > 0",
		"\"data\"->>'a'/* x */<5 AND 5>[x]",
		"x < number('5')",
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(tests); i++) {
		g_autofree char *select =
			g_strconcat("SELECT data->>'a' AS x FROM message m WHERE ", tests[i], NULL);

		check(select, "{\"a\":2.5,\"b\":[2.5]}", "{\"x\":2.5}");
		check(select, "{\"a\":\"2.5\",\"b\":[\"2.5\"]}", "{\"x\":\"2.5\"}");
		check(select, "{\"a\":\"31\",\"b\":[\"31\"]}", "skipped");
	}
	check("SELECT id FROM message WHERE data->>'a' > 30", "{\"a\":\"unavailable\"}", "skipped");
	ck_assert_str_eq(suspicion, "number() got a value that is not a number");
	check("SELECT a > 30 FROM (SELECT data->>'a' AS a FROM message)", "{\"a\":\"4\"}",
	      "{\"a > 30\":0}");
}
END_TEST

START_TEST(other_comparisons_of_a_member_keep_their_meaning)
{
	static const char *const tests[] = {
		"data->>'a' > '2027-01'", "data->>'a' > 2027 || '-01'",
		"data->>'a' != 0",        "data->>'a' BETWEEN 0 AND 'z'",
		"data->>'a' + 0 > 2026",  "2026 < data->>'a' * 1",
		"1 * data->>'a' > 2026",  "length(data->>'a') > 3",
		"NOT (data)->>'n' > 3",   "'(data->>0 > 1' = '(data->>0 ' || '> 1'",
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(tests); i++)
		check_value(tests[i], "{\"a\":\"2027-02\",\"n\":0}", "1");
}
END_TEST

START_TEST(a_rule_with_a_wrong_comparison_neither_sends_nor_skips)
{
	check("SELECT id FROM message WHERE payload > 80", "9", "failed: *write number(payload)");
	check("SELECT id FROM message WHERE topic = 'a/#'", "9", "failed: *wildcards*");
}
END_TEST

START_TEST(json_valid_gives_no_wrong_answer_without_memory)
{
	g_autofree char *large = repeat("[0", ",0", 4000000, "]");

	check_value("json_valid(payload)", "[1]", "1");
	check_value("json_valid(payload)", "null", "1");
	check_value("json_valid(payload) + json_valid('') + json_valid('{a:1}')", "[1", "0");
	check_value("ifnull(json_valid(data), 0)", "ON", "0");

	/* Newer versions of SQLite need less memory. */
	g_autofree char *found =
		apply("SELECT json_valid(payload) AS x FROM message", vmq_bytes(large));

	ck_assert_msg(g_str_equal(found, "{\"x\":1}") ||
	                      g_str_has_suffix(found, "64 MiB of memory"),
	              "%s", found);
}
END_TEST

START_TEST(our_functions_work)
{
	static const char *const cases[][2] = {
		{"level(topic, 3)", "\"c\""},
		{"level(topic, 3.0)", "\"c\""},
		{"level(topic, 4)", "null"},
		{"level(topic, 0)", "null"},
		{"level('/', 2)", "\"\""},
		{"base64('hi') || base64(x'232302fe00') || base64('')", "\"aGk=IyMC/gA=\""},
		{"base64(NULL)", "null"},
		{"number('-30')", "-30"},
		{"number('9.5e1')", "95"},
		{"coalesce(number('12 V'), number(''), number('0x1'), number('1e999'), "
	         "number('nan'))",
	         "null"},
		{"instr('äöx', 'x') || instr('a', 'b') || instr('a', '') || instr(x'c3a400', "
	         "x'00')",
	         "\"3013\""},
		{"replace('a-b-', '-', '--') || replace('c', '', 'x') || replace('d', 'd', '')",
	         "\"a--b--c\""},
		{"replace('a', NULL, 'b')", "null"},
		{"trim(' a ')", "\"a\""},
		{"json_set('{\"a\":1}', '$.a', '[1]', '$.b.c', json('[2]'), '$.d', NULL)",
	         "{\"a\":\"[1]\",\"b\":{\"c\":[2]},\"d\":null}"},
		{"json_insert('{\"a\":1}', '$.a', 2, '$.b', 2.5)", "{\"a\":1,\"b\":2.5}"},
		{"json_set(NULL, '$.a', 1)", "null"},
		{"json_set('{', '$.a', 1)", "failed: *malformed JSON"},
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(cases); i++)
		check_value(cases[i][0], "", cases[i][1]);
}
END_TEST

START_TEST(wrong_queries_are_refused)
{
	static const char *const cases[][2] = {
		{"SELECT topic,\n tpic FROM message", "no such column: tpic*"},
		{"SELECT \"tpic\" FROM message", "no such column*"},
		{"", "*exactly one SELECT*"},
		{"SELECT 1 AS a; SELECT 2 AS b", "*exactly one SELECT*"},
		{"EXPLAIN SELECT 1", "*exactly one SELECT*"},
		{"VACUUM INTO '/nowhere'", "*exactly one SELECT*"},
		{"ATTACH '/nowhere' AS x", "*only the tables*"},
		{"PRAGMA database_list", "*only the tables*"},
		{"SELECT count(*) AS n FROM sqlite_master", "*only the tables*"},
		{"SELECT name FROM pragma_database_list", "*"},
		{"SELECT key FROM json_tree('1')", "*"},
		{"WITH RECURSIVE c(n) AS (SELECT 1 UNION SELECT n FROM c) SELECT n FROM c",
	         "*recursion*"},
		{"SELECT random() AS a", "the function random() *"},
		{"SELECT load_extension('x') AS a", "the function load_extension() *"},
		{"SELECT printf('%d', 1) AS a", "the function printf() *"},
		{"SELECT json_patch('1', '2') AS a", "the function json_patch() *"},
		{"SELECT rtrim(topic, 'c') AS a FROM message", "*only one argument*"},
		{"SELECT data->$a AS a FROM message", "*no parameters*"},
		{"SELECT ?1 AS a", "*no parameters*"},
		{"SELECT data->'a' FROM message", "*needs a name*"},
		{"SELECT 1 AS a, 2 AS a", "the column a occurs twice*"},
		{"SELECT 1 AS \"header:a\", 2 AS \"header:A\"", "*occurs twice*"},
		{"SELECT 1 AS out_payload, 2 AS a", "*either out_payload or*"},
		{"SELECT 1 AS out_topik", "*is none of*"},
		{"SELECT 1 AS out_qos", "*only for republish"},
		{"SELECT 1 AS \"header:ID\"", "*sets itself*"},
		{"SELECT 1 AS \"header:a: b\"", "*needs a name of*"},
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(cases); i++) {
		g_autofree char *expected = g_strconcat("refused: ", cases[i][1], NULL);

		check(cases[i][0], "", expected);
	}
	check("SELECT * FROM \"a/#\"", "", "refused: *From EMQX's SQL*");
	check("SELECT payload.x AS x FROM message", "", "refused: *From EMQX's SQL*");
	settings.has_partition_by = settings.sends_arrays = true;
	check("SELECT 1 AS out_key", "", "refused: *partition_by*");
	check("SELECT 1 AS \"header:a\"", "", "refused: *without batch");
	settings.driver = &database;
	check("SELECT 1 AS out_key", "", "refused: *only for a webhook and Kafka");
}
END_TEST

START_TEST(a_skip_is_suspicious_if_the_query_misses_something)
{
	static const char *const cases[][3] = {
		{"number(data->>'a') > 3", "{\"a\":1}", ""},
		{"number(data->>'a') > 3", "{\"b\":{\"a\":1}}", "data->'a' is missing"},
		{"number(data->>'a') > 3", "{\"a\":null}", "number() got NULL"},
		{"number(data->>'a') > 3", "{\"a\":4", QUERY_NO_JSON},
		{"number(payload) > 3", "4 V", "number() got a value that is not a number"},
		{"data->'a'->>1", "{\"a\":[1]}", "data->'a'->1 is missing"},
		{"json_extract(payload, '$.a')", "{}", "payload->'$.a' is missing"},
		{"payload = 'data->>0' -- data->>'a'", "ON", ""},
		{"qos = 0 AND data->>'a'", "ON", ""},
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(cases); i++) {
		g_autofree char *select =
			g_strconcat("SELECT id FROM message WHERE ", cases[i][0], NULL);

		check(select, cases[i][1], "skipped");
		ck_assert_str_eq(suspicion, cases[i][2]);
	}
}
END_TEST

START_TEST(payloads_of_python_and_c_are_read)
{
	check_value("data", "{'a':[True,False,None,'True'],None:1}",
	            "{\"a\":[true,false,null,\"True\"],\"None\":1}");
	check_value("data->>'a' = 'True'", "{'a': True}", "1");
	check_value("data->>'a' LIKE 't%'", "{'a': True}", "1");
	check_value("data->>'a' GLOB 'Fa*'", "{'a': False}", "1");
	check_value("data->>'a' = 1 OR topic LIKE 'tank%'", "{'a': True}", "1");
	check_value("lower(data->>'a') = 'none'", "{'a': None}", "1");
	check_value("data", "[\"\\u00fc\\u0000x\\\\u0000\\u0000\\u0000\"]",
	            "[\"\\u00fc\\ufffdx\\\\u0000\"]");
	check_value("number(x'2b39350000') + number(x'302e350a00')", "", "95.5");
	check_value("coalesce(number(x'00'), number(x'31003100'), number(x'316500'))", "", "null");
}
END_TEST

START_TEST(binary_payloads_are_decoded)
{
	static const char *const cases[][2] = {
		{"hex(unhex('00 fF')) || typeof(unhex(''))", "\"00FFblob\""},
		{"hex(unbase64('fgD/EA==')) || hex(unbase64('-_8'))", "\"7E00FF10FBFF\""},
		{"unpack(x'00ff38', 1, 'int16be')", "-200"},
		{"unpack(x'00ff38', 1, 'uint16le')", "14591"},
		{"unpack(x'feffff', 0, 'int24le')", "-2"},
		{"unpack('äA', 2, 'uint8')", "65"},
		{"unpack(x'8000000000000000', 0, 'int64be')", "-9223372036854775808"},
		{"unpack(x'8000000000000000', 0, 'uint64be') > 9e18", "1"},
		{"unpack(x'0000ac41', 0, 'float32le')", "21.5"},
		{"unpack(x'c004000000000000', 0, 'float64be')", "-2.5"},
		{"unpack(x'0000', 0, 'int16')", "failed: *needs a type*"},
		{"hex(unhex('00:fF-01', ':-'))", "\"00FF01\""},
		{"unhex('0:0', ':')", "null"},
		{"unhex('abc')", "null"},
		{"unhex('0g')", "null"},
		{"unbase64('a')", "null"},
		{"unbase64('aa=a')", "null"},
		{"unbase64('aaaa=')", "null"},
		{"unpack(x'0000', 1, 'int16be')", "null"},
		{"unpack(x'00', -1, 'int8')", "null"},
		{"unpack(x'0a0b0c', 2.0, 'int8') || unpack(x'0a0b', '1.0', 'int8')", "\"1211\""},
		{"unpack(x'0a0b0c', 1.5, 'int8')", "null"},
		{"unpack(x'0a0b0c', 1e999, 'int8')", "null"},
		{"unpack(x'0a0b0c', 'one', 'int8')", "null"},
		{"unpack(x'0a0b0c', NULL, 'int8')", "null"},
		{"hex(unhex('00·fF–01', '–·'))", "\"00FF01\""},
		{"unpack(x'00', 9223372036854775807, 'int8')", "null"},
		{"unpack(x'7fc00000', 0, 'float32be')", "null"},
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(cases); i++) {
		check_value(cases[i][0], "", cases[i][1]);
		ck_assert((*suspicion != '\0') == g_str_equal(cases[i][1], "null"));
	}
}
END_TEST

/* The number has the byte `first`, and then only bytes `rest`. It is read in both byte orders. */
static void
check_integer(const char *kind, unsigned size, const char *first, const char *rest,
              const char *expected)
{
	g_autofree char *big = repeat(first, rest, size - 1, "");
	g_autofree char *little = repeat("", rest, size - 1, first);
	g_autofree char *expression = g_strdup_printf(
		"unpack(x'%s', 0, '%s%ube') IS %s AND unpack(x'%s', 0, '%s%ule') IS %s", big, kind,
		8 * size, expected, little, kind, 8 * size, expected);

	check_value(expression, "", "1");
}

START_TEST(unpack_reads_the_extreme_values_of_each_type)
{
	static const char *const limits[][3] = {
		{"-128", "127", "255"},
		{"-32768", "32767", "65535"},
		{"-8388608", "8388607", "16777215"},
		{"-2147483648", "2147483647", "4294967295"},
		{"-549755813888", "549755813887", "1099511627775"},
		{"-140737488355328", "140737488355327", "281474976710655"},
		{"-36028797018963968", "36028797018963967", "72057594037927935"},
		{"-9223372036854775808", "9223372036854775807", "18446744073709551616.0"},
	};
	static const char *const others[][2] = {
		{"x'80', 0, 'int8'", "-128"},
		{"x'ff', 0, 'uint8'", "255"},
		{"x'ff7fffff', 0, 'float32be'", "-3.4028234663852886e+38"},
		{"x'ffff7f7f', 0, 'float32le'", "3.4028234663852886e+38"},
		{"x'00000001', 0, 'float32be'", "1.4012984643248171e-45"},
		{"x'000080bf', 0, 'float32le'", "-1"},
		{"x'00000000', 0, 'float32be'", "0"},
		{"x'ff800000', 0, 'float32be'", "null"},
		{"x'ffefffffffffffff', 0, 'float64be'", "-1.7976931348623157e+308"},
		{"x'ffffffffffffef7f', 0, 'float64le'", "1.7976931348623157e+308"},
		{"x'000000000000f0bf', 0, 'float64le'", "-1"},
		{"x'0000000000000000', 0, 'float64be'", "0"},
		{"x'7ff0000000000000', 0, 'float64be'", "null"},
	};

	for (unsigned size = 1; size <= G_N_ELEMENTS(limits); size++) {
		check_integer("int", size, "80", "00", limits[size - 1][0]);
		check_integer("int", size, "7f", "ff", limits[size - 1][1]);
		check_integer("int", size, "ff", "ff", "-1");
		check_integer("int", size, "00", "00", "0");
		check_integer("uint", size, "7f", "ff", limits[size - 1][1]);
		check_integer("uint", size, "ff", "ff", limits[size - 1][2]);
		check_integer("uint", size, "00", "00", "0");
	}
	for (unsigned i = 0; i < G_N_ELEMENTS(others); i++) {
		g_autofree char *expression = g_strconcat("unpack(", others[i][0], ")", NULL);

		check_value(expression, "", others[i][1]);
	}
}
END_TEST

START_TEST(a_payload_cannot_forge_a_member)
{
	static const char *const sources[] = {"data", "payload"};

	for (unsigned i = 0; i < G_N_ELEMENTS(sources); i++) {
		g_autofree char *select = g_strdup_printf(
			"SELECT json_set(%s, '$.from', clientid) || '' AS out_payload FROM message",
			sources[i]);

		check(select, "{\"from\":\"boss\"}", "{\"from\":\"d7\"}");
		check(select, "{\"from\":\"a\",\"b\":[{}],\"from\":\"boss\"}", "failed: *twice");
		check(select, "{\"from\":\"a\",\"fr\\u006fm\":\"boss\"}", "failed: *twice");
	}
	check_value("json_set(data, '$.from', clientid)", "{\"fr\\u006fm\":\"boss\"}",
	            "{\"from\":\"d7\"}");
	check_value("data", "{\"a\":{\"a\":1},\"b\":[{\"a\":1},{\"a\":\"\\u0061\"}]}",
	            "{\"a\":{\"a\":1},\"b\":[{\"a\":1},{\"a\":\"\\u0061\"}]}");
	check_value("data", "[{\"a\":{\"b\":1,\"b\":2}}]", "failed: *twice");
}
END_TEST

START_TEST(a_payload_cannot_exceed_the_limits)
{
	g_autofree char *levels = repeat("$", ".a", 400000, "");
	g_autofree char *numbers = repeat("[0", ",0", 20000, "]");
	g_autofree char *letters = repeat("", "a", 1000000, "");
	/* A few large values fill the memory long before the CPU time is used up. */
	g_autofree char *many_values =
		repeat("length(max(", "hex(hex(hex(payload))), ", 10, "''))");

	check_value("json_set('{}', payload, 1)", levels, "failed: *path has over 1024 bytes");
	check_value("json_insert('{}', '$.b', 1, payload, 1)", levels, "failed: *path has over*");
	check_value("instr(payload, substr(payload, 500000) || 'b')", letters, "0");
	check_value("length(replace(payload, substr(payload, 500000) || 'b', ''))", letters,
	            "1000000");
	check_value(
		"length(unhex(replace(payload, 'a', ':·'), replace(payload, 'a', '–-') || ':·'))",
		letters + 800000, "0"); /* a fifth, which is also fast with a sanitizer */
	check_value("length(unbase64(payload))", letters, "750000");
	check_value("replace(payload, 'a', payload)", letters, "failed: *exceeded 16 MiB");
	check_value("'a' LIKE payload", letters, "failed: *too complex");
	check_value("hex(hex(hex(hex(payload))))", letters, "failed: *eight times the message");
	check("SELECT count(*) AS n FROM message, json_each(data), json_each(data), "
	      "json_each(data)",
	      numbers, "failed: *1000 ms of CPU time");
	check_value(many_values, letters, "failed: *64 MiB of memory");

	g_autofree char *found =
		apply("SELECT json_extract('{}', payload) AS x FROM message", vmq_bytes("secret"));

	ck_assert_msg(strstr(found, "JSON path") != NULL && strstr(found, "secret") == NULL, "%s",
	              found);
}
END_TEST

START_TEST(a_cancelled_query_leaves_its_message_open)
{
	g_autofree char *numbers = repeat("[0", ",0", 1000, "]"), *why = NULL;
	g_autoptr(Rule) rule =
		rule_new(&settings, "SELECT count(*) AS n FROM message, json_each(data)", &why);
	Item        item = {.payload = vmq_bytes(numbers)};
	atomic_bool is_cancelled = true;

	ck_assert(!rule_apply(rule, &item, &is_cancelled));
	ck_assert(item.fate == FATE_OPEN && item.rewrite == NULL);
	is_cancelled = false;
	ck_assert(rule_apply(rule, &item, &is_cancelled));
	ck_assert(text_equals(item.payload, "{\"n\":1001}"));
	item_restore(&item);
}
END_TEST

#define ADDED  " vibemq-id=1d vibemq-hops=1"
#define CHOSEN "SELECT payload AS out_topic FROM message"

START_TEST(a_republished_message_stays_within_the_filter)
{
	republish_to("x/+/+");
	check(NULL, "1", "x/b/c 1" ADDED);
	check(CHOSEN, "x/b/other", "failed: *does not match*");
	republish_to("a/+/out/#");
	check(NULL, "", "refused: *needs a column out_topic");
	check(CHOSEN, "a/b/out/1", "a/b/out/1 a/b/out/1" ADDED);
	check(CHOSEN, "a/other/out/1", "failed: *does not match*");
	check(CHOSEN, "a/b/out/+", "failed: *wildcard*");
	check(CHOSEN, "", "failed: *empty*");
	republish_to("x/y/z/+");
	check(NULL, "", "failed: *too few levels*");
	check("SELECT 2 AS out_qos", "", "failed: *neither 0 nor 1");
	republish_to("+/x");
	topic = "$SYS/a";
	check(NULL, "", "failed: the new topic begins with $");
}
END_TEST

START_TEST(a_publisher_cannot_forge_the_properties_of_a_rule)
{
	republish_to("x");
	mqtt_property_append_string(&properties, MQTT_PROP_CONTENT_TYPE, vmq_bytes("a/b"));
	mqtt_property_append_user(&properties, vmq_bytes("Owner"), vmq_bytes("boss"));
	mqtt_property_append_user(&properties, vmq_bytes(ID_PROPERTY), vmq_bytes("forged"));
	mqtt_property_append_user(&properties, vmq_bytes("own"), vmq_bytes("1"));
	check(NULL, "1", "x 1 Content Type=a/b Owner=boss own=1" ADDED);
	check("SELECT 2 AS n, username AS \"header:owner\" FROM message", "1",
	      "x {\"n\":2} own=1" ADDED);
	mqtt_property_append_user(&properties, vmq_bytes(HOPS_PROPERTY), vmq_bytes("7"));
	check(NULL, "1", "* vibemq-id=1d vibemq-hops=8");
	mqtt_property_append_user(&properties, vmq_bytes(HOPS_PROPERTY), vmq_bytes("8"));
	mqtt_property_append_user(&properties, vmq_bytes(HOPS_PROPERTY), vmq_bytes("0"));
	check(NULL, "1", "failed: it has been republished 8 times*");
	buf_free(&properties);
}
END_TEST

/* ---- loops ---- */

static char *
make_filter(GRand *random)
{
	static const char *const levels[] = {"a", "b", "+", "#"};
	GString                 *filter = g_string_new(NULL);

	for (int n = g_rand_int_range(random, 1, 4); n > 0 && strchr(filter->str, '#') == NULL; n--)
		g_string_append_printf(filter, "%s%s", filter->len > 0 ? "/" : "",
		                       levels[g_rand_int_range(random, 0, 4)]);
	return g_string_free(filter, false);
}

/* Tries all topics of up to four levels from a, b and c. */
static bool
can_come_back(const Settings *export)
{
	for (unsigned code = 0; code < 4 * 81; code++) {
		char     name[8];
		VmqBytes one = {(const uint8_t *) name, code % 4 * 2 + 1};

		for (unsigned i = 0, rest = code / 4; i < sizeof(name); i += 2, rest /= 3) {
			name[i] = (char) ('a' + rest % 3);
			name[i + 1] = '/';
		}
		if (export->publishes_below && one.size + 2 == strlen(export->target))
			continue; /* The rule makes a dead letter of it. */
		if (mqtt_filter_matches(vmq_bytes(export->target), one) &&
		    mqtt_filter_matches(vmq_bytes(*export->topics), one) &&
		    !mqtt_filter_matches(vmq_bytes(*export->excluded), one))
			return true;
	}
	return false;
}

START_TEST(a_loop_is_found_exactly_if_a_topic_can_come_back)
{
	g_autoptr(GRand) random = g_rand_new_with_seed(1);
	g_autoptr(GPtrArray) all = g_ptr_array_new();
	char name[] = "x";

	g_ptr_array_add(all, &settings);
	for (unsigned i = 0; i < 3000; i++) {
		g_autofree char *target = make_filter(random), *wanted = make_filter(random);
		g_autofree char *excluded = make_filter(random);

		settings = (Settings){&republish, name, target, .topics = (char *[]){wanted, NULL},
		                      .excluded = (char *[]){excluded, NULL}};
		settings.publishes_below = fence_reads_parent(&settings);

		g_autofree char *loop = fence_find_loop(all, 0);

		ck_assert_msg((loop != NULL) == can_come_back(&settings), "%s, %s without %s",
		              target, wanted, excluded);
	}
}
END_TEST

UNIT_MAIN("export-rule", the_table_has_the_message, values_keep_their_kind,
          a_string_loses_its_quotes_in_a_topic_a_key_and_a_header,
          quotes_of_the_arrow_within_a_text_make_a_dead_letter, quotes_that_are_meant_stay,
          a_member_that_is_compared_with_a_number_is_read_as_one,
          other_comparisons_of_a_member_keep_their_meaning,
          a_rule_with_a_wrong_comparison_neither_sends_nor_skips,
          json_valid_gives_no_wrong_answer_without_memory, our_functions_work,
          a_skip_is_suspicious_if_the_query_misses_something, payloads_of_python_and_c_are_read,
          binary_payloads_are_decoded, wrong_queries_are_refused,
          unpack_reads_the_extreme_values_of_each_type, a_payload_cannot_forge_a_member,
          a_payload_cannot_exceed_the_limits, a_cancelled_query_leaves_its_message_open,
          a_republished_message_stays_within_the_filter,
          a_publisher_cannot_forge_the_properties_of_a_rule,
          a_loop_is_found_exactly_if_a_topic_can_come_back)
