/* SPDX-License-Identifier: Apache-2.0 */
/* json.c - checks payloads for JSON, and finds values in them */
#include "common/json.h"

#define MAX_NUMBER_SIZE   1000
#define MAX_EXPONENT_SIZE 3

static bool
is_storable(VmqBytes number)
{
	size_t n = number.size; /* without the last digits */

	while (n > 0 && g_ascii_isdigit(number.data[n - 1]))
		n--;
	return number.size <= MAX_NUMBER_SIZE &&
	       (n <= 1 || number.data[n - 1] == '.' || number.size - n <= MAX_EXPONENT_SIZE);
}

/* Skips so many bytes of `rest`, and takes a value with the spaces around it. */
static VmqBytes
take_value(VmqBytes *rest, size_t n_skipped)
{
	const uint8_t *first = NULL;
	JsonCursor     in = json_cursor(*rest, JSON_MAX_DEPTH, 0);

	for (in.at += n_skipped; json_cursor_next(&in);) {
		if (in.kind == JSON_NUMBER && !is_storable(in.token))
			return (VmqBytes){0};
		if (first == NULL)
			first = in.token.data;
	}
	if (in.fault != JSON_VALID || first == NULL)
		return (VmqBytes){0};
	*rest = (VmqBytes){(const uint8_t *) in.at, (size_t) (in.end - in.at)};
	return (VmqBytes){first, (size_t) (in.token.data - first) + in.token.size};
}

VmqBytes
payload_as_json(VmqBytes payload)
{
	if (payload.size == 0)
		return payload;
	payload.size -= payload.data[payload.size - 1] == '\0'; /* programs in C often send it */

	VmqBytes value = take_value(&payload, 0);

	return payload.size == 0 && text_is_valid(value) ? value : (VmqBytes){0};
}

/* Reads the next child of an object or array; at first, `rest` is that. In an array, `key` is missing. */
static bool
value_next(VmqBytes *rest, VmqBytes *key, VmqBytes *value)
{
	*key = (VmqBytes){0};
	*value = take_value(rest, 1); /* behind a bracket or a comma */
	if (rest->data[0] == ':') {
		*key = *value;
		*value = take_value(rest, 1);
	}
	return value->size > 0;
}

static VmqBytes
find_child(VmqBytes rest, const char *name, GString *scratch)
{
	VmqBytes key, value, found = {0};
	guint64  index = 0;

	if (!value_has_children(rest) ||
	    (rest.data[0] == '[' &&
	     !g_ascii_string_to_unsigned(name, 10, 0, UINT32_MAX, &index, NULL)))
		return found;
	for (guint64 i = 0; value_next(&rest, &key, &value); i++)
		if (key.size > 0 ? text_equals(value_get_text(key, scratch), name) : i == index)
			found = value;
	return found;
}

/* The configured path bounds the recursion, and no child is entered twice. */
static VmqBytes
follow(VmqBytes value, char *path, GString *scratch) /* NOLINT(misc-no-recursion) */
{
	for (char *dot = path; value.size > 0 && (dot = strchr(dot, '.')) != NULL; dot++) {
		*dot = '\0';

		VmqBytes found = follow(find_child(value, path, scratch), dot + 1, scratch);

		*dot = '.';
		if (found.size > 0)
			return found;
	}
	return find_child(value, path, scratch);
}

VmqBytes
value_find(VmqBytes value, const char *path, GString *scratch)
{
	g_autofree char *copy = g_strdup(path);

	if (copy != NULL)
		value = follow(value, copy, scratch);
	return value.size == 0 || text_equals(value, "null") ? (VmqBytes){0} : value;
}

VmqBytes
value_get_text(VmqBytes value, GString *scratch)
{
	if (value.size == 0 || value.data[0] != '"')
		return value;
	if (memchr(value.data, '\\', value.size) == NULL)
		return (VmqBytes){value.data + 1, value.size - 2};
	json_unquote(g_string_truncate(scratch, 0), value);
	return text_of(scratch);
}

/* ---- names that occur twice ---- */

static void
append_with_plain_names(GString *out, VmqBytes json)
{
	g_autoptr(GString) name = g_string_new(NULL);
	JsonCursor     in = json_cursor(json, JSON_MAX_DEPTH, 0);
	const uint8_t *copied = json.data;

	while (json_cursor_next(&in)) {
		if (in.kind != JSON_NAME || memchr(in.token.data, '\\', in.token.size) == NULL)
			continue;
		text_append(out, (VmqBytes){copied, (size_t) (in.token.data - copied)});
		json_quote(out, value_get_text(in.token, name), 0);
		copied = in.token.data + in.token.size;
	}
	text_append(out, (VmqBytes){copied, json.size - (size_t) (copied - json.data)});
}

static int
compare_names(const void *left, const void *right)
{
	const VmqBytes *a = left, *b = right;

	return a->size != b->size ? (a->size < b->size ? -1 : 1)
	                          : memcmp(a->data, b->data, a->size);
}

static bool
has_duplicate(VmqBytes *names, size_t n)
{
	qsort(names, n, sizeof(*names), compare_names);
	for (size_t i = 1; i < n; i++)
		if (compare_names(&names[i - 1], &names[i]) == 0)
			return true;
	return false;
}

/* `names` is a stack with those of the open objects, and `first` has where each object's begin. */
static const char *
find_ambiguity(VmqBytes json)
{
	JsonCursor           in = json_cursor(json, JSON_MAX_DEPTH, 0);
	size_t               first[JSON_MAX_DEPTH + 1] = {0}, n = 0, room = 16;
	g_autofree VmqBytes *names = g_new(VmqBytes, room);

	while (json_cursor_next(&in)) {
		if (in.kind == JSON_OPEN) {
			first[in.depth] = n;
		} else if (in.kind == JSON_NAME) {
			if (n == room)
				names = g_renew(VmqBytes, names, room *= 2);
			names[n++] = in.token;
		} else if (in.kind == JSON_CLOSE && n > first[in.depth + 1]) {
			if (has_duplicate(names + first[in.depth + 1], n - first[in.depth + 1]))
				return "has an object with the same member twice";
			n = first[in.depth + 1];
		}
	}
	return json_cursor_finish(&in) ? NULL : "is invalid JSON, or has over 64 levels";
}

const char *
json_disambiguate(GString *out, VmqBytes json)
{
	size_t before = out->len;

	if (json.size > 0 && memchr(json.data, '\\', json.size) != NULL)
		append_with_plain_names(out, json);
	else
		text_append(out, json);
	return find_ambiguity((VmqBytes){(const uint8_t *) out->str + before, out->len - before});
}
