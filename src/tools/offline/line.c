/* SPDX-License-Identifier: Apache-2.0 */
/* line.c - records as JSON */
#include "tools/offline/line.h"

#include "base/quote.h"

#include <internal/base64.h>
#include <internal/json_tree.h>
#include <vibemq/text.h>

#define MAX_EXACT_DOUBLE (INT64_C(1) << 53)
#define BASE64           "_base64"
#define SEALED           "sealed_"

static const char *const types[] = {
#define TYPE_NAME(type_, fields_) #type_,
	RECORD_TYPES(TYPE_NAME)};

/* The names of RecordFlags, from the lowest bit on. */
static const char *const flags[] = {"retain",  "shared",        "no_local", "retain_as_published",
                                    "scan",    "copy",          "first",    "lost_data",
                                    "sink",    "left",          "moved",    "merged",
                                    "decided", "longest_expiry", "ahead", "queue"};

/* Not a flag, but in the same number. */
#define WORKER "worker"

typedef struct {
	const char *name;
	size_t      offset;
} Field;

#define FIELD(name_) {#name_, offsetof(Record, name_)},
static const Field numbers[] = {RECORD_NUMBERS(FIELD)};
static const Field strings[] = {RECORD_STRINGS(FIELD)};

/* ---- writing ---- */

static void
write_number(JsonObject *object, const char *name, uint64_t value)
{
	g_autofree char *text = NULL;

	if (value <= MAX_EXACT_DOUBLE) {
		json_object_set_int_member(object, name, (int64_t) value);
		return;
	}
	text = g_strdup_printf("%" G_GUINT64_FORMAT, value);
	json_object_set_string_member(object, name, text);
}

static void
write_flags(JsonObject *object, uint64_t value)
{
	JsonArray *array = json_array_new();

	for (size_t i = 0; i < G_N_ELEMENTS(flags); i++)
		if (value & UINT64_C(1) << i)
			json_array_add_string_element(array, flags[i]);
	json_object_set_array_member(object, "flags", array);
	if (value >= RECORD_WORKER)
		write_number(object, WORKER, value / RECORD_WORKER);
}

/* The bytes of these fields may look like text by accident. */
static bool
is_binary(const Field *field)
{
	return field->offset == offsetof(Record, properties) ||
	       field->offset == offsetof(Record, ids) || field->offset == offsetof(Record, places);
}

static void
write_string(JsonObject *object, const Field *field, VmqBytes string)
{
	const char      *data = (const char *) string.data;
	g_autofree char *name = NULL, *value = NULL;

	if (string.data == NULL || (string.size == 0 && is_binary(field)))
		return;
	if (!is_binary(field) && g_utf8_validate(data, (gssize) string.size, NULL)) {
		value = g_strndup(data, string.size);
		json_object_set_string_member(object, field->name, value);
		return;
	}
	name = g_strconcat(field->name, BASE64, NULL);
	value = g_base64_encode(string.data, string.size);
	json_object_set_string_member(object, name, value);
}

char *
line_write(const Record *record, bool is_sealed)
{
	const char *base = (const char *) record;
	g_autoptr(JsonObject) object = json_object_new();
	g_autoptr(JsonNode) node = json_node_new(JSON_NODE_OBJECT);
	g_autofree char *plain = g_ascii_strdown(types[record->type], -1);
	g_autofree char *type = g_strconcat(is_sealed ? SEALED : "", plain, NULL);

	json_object_set_string_member(object, "type", type);
	for (size_t i = 0; i < G_N_ELEMENTS(numbers); i++) {
		uint64_t value = *(const uint64_t *) (const void *) (base + numbers[i].offset);

		if (value == 0)
			continue;
		if (numbers[i].offset == offsetof(Record, flags))
			write_flags(object, value);
		else
			write_number(object, numbers[i].name, value);
	}
	for (size_t i = 0; i < G_N_ELEMENTS(strings); i++)
		write_string(object, &strings[i],
		             *(const VmqBytes *) (const void *) (base + strings[i].offset));
	json_node_set_object(node, object);
	return quote_mend_json(json_to_string(node, FALSE));
}

/* ---- reading ---- */

/* Always returns false. */
static bool
refuse(GError **error, const char *name, const char *why)
{
	g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, "%s %s", name, why);
	return false;
}

static bool
is_sealed_type(const char *name)
{
	return name != NULL && (g_ascii_strcasecmp(name, SEALED "message") == 0 ||
	                        g_ascii_strcasecmp(name, SEALED "receiver") == 0);
}

static bool
read_type(JsonNode *node, Record *record, GError **error)
{
	const char *name = json_node_get_string(node);

	if (is_sealed_type(name))
		name += strlen(SEALED);
	for (size_t i = 0; name != NULL && i < G_N_ELEMENTS(types); i++)
		if (g_ascii_strcasecmp(name, types[i]) == 0) {
			record->type = (RecordType) i;
			return true;
		}
	return refuse(error, "type", "is not the name of a type");
}

static bool
read_flags(JsonNode *node, uint64_t *value, GError **error)
{
	JsonArray *array = JSON_NODE_HOLDS_ARRAY(node) ? json_node_get_array(node) : NULL;

	for (unsigned i = 0; array != NULL && i < json_array_get_length(array); i++) {
		JsonNode   *element = json_array_get_element(array, i);
		const char *name =
			JSON_NODE_HOLDS_VALUE(element) ? json_node_get_string(element) : NULL;
		size_t flag = 0;

		while (flag < G_N_ELEMENTS(flags) && g_strcmp0(name, flags[flag]) != 0)
			flag++;
		if (flag == G_N_ELEMENTS(flags))
			array = NULL;
		else
			*value |= UINT64_C(1) << flag;
	}
	return array != NULL || refuse(error, "flags", "is not a list of names of flags");
}

static bool
read_number(JsonNode *node, const char *name, uint64_t *value, GError **error)
{
	if (json_node_get_value_type(node) == G_TYPE_INT64 && json_node_get_int(node) >= 0) {
		*value = (uint64_t) json_node_get_int(node);
		return true;
	}
	if (json_node_get_value_type(node) == G_TYPE_DOUBLE && json_node_get_double(node) >= 0x1p63)
		return refuse(error, name, "is too large: write it in quotes");

	const char *text = json_node_get_string(node);

	return (text != NULL && g_ascii_string_to_unsigned(text, 10, 0, UINT64_MAX, value, NULL)) ||
	       refuse(error, name, "is not a number that can be used");
}

static bool
read_string(JsonNode *node, const char *name, bool is_base64, VmqBytes *value, GPtrArray *memory,
            GError **error)
{
	const char *text = json_node_get_string(node);

	if (text == NULL)
		return refuse(error, name, "is not a string");
	if (value->data != NULL)
		return refuse(error, name, "is there both as text and in base64");

	uint8_t *bytes = (uint8_t *) g_strdup(text);

	g_ptr_array_add(memory, bytes);
	*value = (VmqBytes){bytes, strlen(text)};
	return !is_base64 ||
	       vmq_base64_decode(vmq_bytes(text), BASE64_LAX | BASE64_EMPTY, bytes, value->size,
	                         &value->size) ||
	       refuse(error, name, "is not valid base64");
}

/* Returns NULL if there is no field of this name. */
static const Field *
find_field(const Field *fields, size_t n, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (g_str_equal(fields[i].name, name))
			return &fields[i];
	return NULL;
}

static bool
read_member(const char *name, JsonNode *node, Record *record, GPtrArray *memory, GError **error)
{
	char            *base = (char *) record;
	bool             is_base64 = g_str_has_suffix(name, BASE64);
	g_autofree char *plain = g_strndup(name, strlen(name) - (is_base64 ? strlen(BASE64) : 0));
	const Field     *number = find_field(numbers, G_N_ELEMENTS(numbers), name);
	const Field     *string = find_field(strings, G_N_ELEMENTS(strings), plain);

	if (g_str_equal(name, "flags"))
		return read_flags(node, &record->flags, error);
	if (!JSON_NODE_HOLDS_VALUE(node))
		return refuse(error, name, "is neither a number nor a string");
	if (g_str_equal(name, "type"))
		return read_type(node, record, error);
	if (g_str_equal(name, WORKER)) {
		uint64_t worker;

		if (!read_number(node, name, &worker, error))
			return false;
		if (worker > UINT64_MAX / RECORD_WORKER)
			return refuse(error, name, "is not a number that can be used");
		record->flags |= worker * RECORD_WORKER;
		return true;
	}
	if (number != NULL)
		return read_number(node, name, (uint64_t *) (void *) (base + number->offset),
		                   error);
	if (string != NULL)
		return read_string(node, name, is_base64,
		                   (VmqBytes *) (void *) (base + string->offset), memory, error);
	return refuse(error, name, "is not the name of a field");
}

/* The result follows the words "the line". */
static char *
describe_mistake(const JsonMistake *mistake)
{
	const char *name = vmq_text_find_invisible(mistake->character);

	if (mistake->kind == MISTAKE_ENCODING)
		return g_strdup("is not UTF-8");
	if (mistake->kind == MISTAKE_REPEAT)
		return g_strdup("has a field twice");
	if (mistake->character.size == 0)
		return g_strdup("ends within its object: each object has to be in one line");
	if (mistake->kind == MISTAKE_TRAILING && name == NULL)
		return g_strdup("goes on after its object: each object needs a line of its own");
	return g_strdup_printf("is not JSON. Parse error in column %u%s%s: %s", mistake->column,
	                       name != NULL ? ", at " : "", name != NULL ? name : "",
	                       mistake->cause);
}

bool
line_read(const char *line, Record *record, bool *is_sealed, GPtrArray *memory, GError **error)
{
	const JsonRules rules = {.max_depth = 8, .allows_controls = true};
	JsonMistake     mistake;
	g_autoptr(JsonNode) node = vmq_json_read(vmq_bytes(line), &rules, &mistake);
	g_autofree char *fault = node == NULL ? describe_mistake(&mistake) : NULL;
	JsonObjectIter   iter;
	const char      *name;
	JsonNode        *value;

	if (node == NULL)
		return refuse(error, "the line", fault);
	if (!JSON_NODE_HOLDS_OBJECT(node))
		return refuse(error, "the line", "is not an object of JSON");

	JsonObject *object = json_node_get_object(node);

	if (!json_object_has_member(object, "type"))
		return refuse(error, "type", "is missing");
	*record = (Record){0};
	json_object_iter_init(&iter, object);
	while (json_object_iter_next(&iter, &name, &value))
		if (!read_member(name, value, record, memory, error))
			return false;
	*is_sealed = is_sealed_type(json_object_get_string_member(object, "type"));
	return true;
}
