/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-export.c - gives an export any bytes as a payload, as a topic, and as the properties of a copy
 *
 * Whatever they are, a message is one row, at most one line, and an event that is JSON.
 */
#include "drivers/line.h"
#include "drivers/rows.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static unsigned
count(const GString *text, char wanted)
{
	unsigned n = 0;

	for (size_t i = 0; i < text->len; i++)
		n += text->str[i] == wanted;
	return n;
}

static void
check(Item *item)
{
	char name[] = "a", index[] = "1";
	char path[] = "a.1";
	Pick picks[] = {{.name = name, .path = path}, {.name = index, .level = 2}};
	Pick whole = {.name = name};
	g_autoptr(GArray) tags = g_array_new(false, false, sizeof(Pick));
	g_autoptr(GArray) columns = g_array_new(false, false, sizeof(Column));
	g_autoptr(GString) out = g_string_new(NULL);
	Settings settings = {.destination = name,
	                     .picks = tags,
	                     .has_strings = item->payload.size % 2 == 0,
	                     .time = whole};

	item_append_event(item, &settings.time, out);
	g_assert(payload_as_json(text_of(out)).size == out->len);
	if (item->fate != FATE_OPEN)
		return;
	g_array_append_vals(tags, picks, G_N_ELEMENTS(picks));

	const char *fault = line_append(g_string_truncate(out, 0), &settings, item);

	g_assert(fault != NULL ? out->len == 0 : count(out, '\n') == 1);
	for (Source i = 0; i <= SOURCE_PICK; i++) {
		Column column = {name, i, i == SOURCE_RAW ? FORM_BYTES : FORM_JSON, picks};

		g_array_append_val(columns, column);
	}
	for (Form form = 0; form <= FORM_OTHER; form++) {
		Column column = {name, SOURCE_PICK, form, &whole};

		g_array_append_val(columns, column);
	}

	bool rejected[SOURCE_PICK + FORM_OTHER + 2] = {[SOURCE_TOPIC] = item->topic.size % 2 == 0};
	const Column *loss;

	rows_append(g_string_truncate(out, 0),
	            &(Rows){&settings, columns, &item, 1, rejected, &loss}, 0, 1);
	g_assert(loss == NULL && count(out, '\n') == 1 && count(out, '\t') == columns->len - 1);
	g_assert(count(out, '\r') == 0 && text_is_valid(text_of(out)));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	VmqBytes    bytes = {size > 0 ? data : (const uint8_t *) "", size};
	MqttPublish publish = {.payload = bytes};

	check(&(Item){.topic = vmq_bytes("a/b"), .payload = bytes});
	if (text_is_valid(bytes))
		check(&(Item){.topic = bytes, .address = bytes, .payload = vmq_bytes("1")});
	if (mqtt_properties_read(bytes, MQTT_PUBLISH, &publish.properties) == VMQ_REASON_SUCCESS) {
		Item *item = item_new(&publish);

		check(item);
		item_free(item);
	}
	return 0;
}
