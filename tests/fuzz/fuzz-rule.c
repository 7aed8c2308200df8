/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-rule.c - gives rules any bytes as a payload, as the properties of a message, and as a query
 *
 * Whatever they are, a new payload is JSON without a member twice, a member that the rule sets has
 * the rule's value, and a republished message stays within its filter.
 */
#include "mqtt/topic.h"
#include "rules/mistakes.h"
#include "rules/rule.h"
#include "rules/sql_text.h"

#define MAX_QUERY_BYTES 1000

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const queries[] = {
	"SELECT json_set(data, '$.from', clientid) AS out_payload FROM message "
	"WHERE json_type(data) = 'object'",
	"SELECT json_set(payload, '$.from', clientid) AS out_payload FROM message "
	"WHERE json_type(payload) = 'object'",
	"SELECT clientid AS \"from\", data, properties, data->'a' AS a, data->>'a' AS b, "
	"number(data->>'a') AS c, base64(payload) AS d, level(data->>'a', data->>'b') AS e "
	"FROM message",
	"SELECT clientid AS \"from\", instr(payload, data->>'a') AS a, "
	"replace(payload, data->>'a', data->>'b') AS b, json_insert('{}', data->>'b', data) AS c "
	"FROM message",
	"SELECT clientid AS \"from\", data->>'a' AS out_topic, data->>'b' AS \"header:b\", "
	"data->'q' AS out_qos FROM message",
	"SELECT clientid AS \"from\", hex(unhex(payload)) AS a, hex(unbase64(payload)) AS b, "
	"number(payload) AS c, unpack(payload, unpack(payload, 0, 'int8'), 'float32le') AS d "
	"FROM message",
	"SELECT clientid AS \"from\" FROM message "
	"WHERE unpack(unhex(data->>'a'), data->>'q', coalesce(data->>'b', 'int64be')) > 0",
	/* This has no row, unless decoding fails to undo encoding. */
	"SELECT 'wrong' AS \"from\" FROM message WHERE hex(unhex(hex(payload))) != hex(payload) "
	"OR hex(unbase64(base64(payload))) != hex(payload)",
};

static void
check(Rule *rule, VmqBytes payload, VmqBytes properties)
{
	static const atomic_bool never;
	g_autoptr(GString) scratch = g_string_new(NULL);
	Item          *item = g_new(Item, 1);
	MqttProperties unused;

	*item = (Item){.topic = vmq_bytes("t/1/in"),
	               .client_id = vmq_bytes("d7"),
	               .payload = payload,
	               .properties = properties};
	g_assert(rule_apply(rule, item, &never));
	if (item->fate == FATE_OPEN) {
		VmqBytes all = {item->properties.data,
		                item->properties.size + item_get_headers(item).size};

		g_assert(text_is_valid(item->payload));
		g_assert(json_disambiguate(scratch, item->payload) == NULL);
		/* It is not JSON for an export if it has a number that PostgreSQL cannot store. */
		g_assert(payload_as_json(item->payload).size == 0 ||
		         text_equals(value_find(item->payload, "from", scratch), "\"d7\""));
		g_assert(mqtt_topic_is_valid(item->topic));
		g_assert(mqtt_filter_matches(vmq_bytes("t/1/#"), item->topic));
		g_assert(mqtt_properties_read(all, MQTT_PUBLISH, &unused) == VMQ_REASON_SUCCESS);
	}
	item_free(item);
}

/* A text that does not compile is analysed, too, with a rule that has no query. */
static void
analyse(VmqBytes bytes)
{
	static const char *const options[] = {"columns", NULL};
	static const Driver      driver = {.options = options};
	static char             *none[] = {NULL}, name[] = "a.b";
	Pick                     pick = {name, .path = name};
	GArray                   picks = {(char *) &pick, 1};
	Settings                 settings = {&driver, .topics = none, .picks = &picks};
	g_autofree char         *select =
		g_strndup((const char *) bytes.data, MIN(bytes.size, MAX_QUERY_BYTES));
	g_autofree char *why = NULL;
	g_autoptr(Rule) rule = rule_new(&settings, select, &why);
	g_autoptr(Rule) empty = rule_new(&settings, NULL, &why);
	g_auto(GStrv) warnings = mistakes_find(&settings, select, rule != NULL ? rule : empty);
	g_auto(SqlText) text = sql_text_read(select);

	g_assert(strlen(text.mask) == strlen(select));
	for (char **warning = warnings; *warning != NULL; warning++)
		g_assert(text_is_valid(vmq_bytes(*warning)) || !text_is_valid(vmq_bytes(select)));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const own[] = {ID_PROPERTY, HOPS_PROPERTY, NULL};
	static const Driver driver = {.options = own + 2, .own_headers = own, .republishes = true};
	static char         fixed[] = "t/+/out", open[] = "t/+/#", *no_extras[] = {NULL};
	static GPtrArray    no_secrets;
	static Settings     settings[G_N_ELEMENTS(queries)];
	static Rule        *rules[G_N_ELEMENTS(queries)];
	VmqBytes            bytes = {size > 0 ? data : (const uint8_t *) "", size};
	MqttProperties      properties;
	bool are_properties = mqtt_properties_read(bytes, MQTT_PUBLISH, &properties) == 0;

	for (unsigned i = 0; i < G_N_ELEMENTS(queries); i++) {
		char *why = NULL;

		settings[i] = (Settings){&driver, .extras = no_extras, .hidden = &no_secrets,
		                         .target = strstr(queries[i], "out_topic") ? open : fixed};
		if (rules[i] == NULL)
			rules[i] = rule_new(&settings[i], queries[i], &why);
		g_assert(rules[i] != NULL);
		check(rules[i], bytes, vmq_bytes(""));
		if (are_properties)
			check(rules[i], vmq_bytes("{\"a\":\"t/1/x\",\"b\":\"$.a\"}"), bytes);
	}
	analyse(bytes);
	return 0;
}
