/* SPDX-License-Identifier: Apache-2.0 */
/* json.c - checks payloads for JSON, and finds values in them */
#include "json.h"

#define MAX_NUMBER_SIZE   1000
#define MAX_EXPONENT_SIZE 3

typedef struct {
	const uint8_t *at, *end;
} Cursor;

static bool
take(Cursor *in, char wanted)
{
	if (in->at == in->end || *in->at != (uint8_t) wanted)
		return false;
	in->at++;
	return true;
}

static void
skip_spaces(Cursor *in)
{
	while (in->at < in->end &&
	       (*in->at == ' ' || *in->at == '\n' || *in->at == '\r' || *in->at == '\t'))
		in->at++;
}

static bool
take_word(Cursor *in, const char *word)
{
	if ((size_t) (in->end - in->at) < strlen(word) || memcmp(in->at, word, strlen(word)) != 0)
		return false;
	in->at += strlen(word);
	return true;
}

static size_t
take_digits(Cursor *in)
{
	const uint8_t *first = in->at;

	while (in->at < in->end && g_ascii_isdigit(*in->at))
		in->at++;
	return (size_t) (in->at - first);
}

static bool
take_number(Cursor *in)
{
	const uint8_t *first = in->at;

	take(in, '-');
	if ((!take(in, '0') && take_digits(in) == 0) || (take(in, '.') && take_digits(in) == 0))
		return false;
	if (take(in, 'e') || take(in, 'E')) {
		if (!take(in, '+'))
			take(in, '-');

		size_t n = take_digits(in);

		if (n == 0 || n > MAX_EXPONENT_SIZE)
			return false;
	}
	return in->at - first <= MAX_NUMBER_SIZE;
}

/* This and the next one return 0 for a mistake. */
static gunichar
take_code_unit(Cursor *in)
{
	gunichar unit = 0;

	for (unsigned i = 0; i < 4; i++) {
		if (in->at == in->end || !g_ascii_isxdigit(*in->at))
			return 0;
		unit = unit << 4 | (gunichar) g_ascii_xdigit_value((char) *in->at++);
	}
	return unit;
}

/* After a backslash. */
static gunichar
take_escape(Cursor *in)
{
	static const char written[] = "\"\\/bfnrt", meant[] = "\"\\/\b\f\n\r\t";

	for (unsigned i = 0; written[i] != '\0'; i++)
		if (take(in, written[i]))
			return (uint8_t) meant[i];

	gunichar high = take(in, 'u') ? take_code_unit(in) : 0;

	if (high < 0xd800 || high > 0xdfff)
		return high;

	gunichar low = high < 0xdc00 && take_word(in, "\\u") ? take_code_unit(in) : 0;

	return low >= 0xdc00 && low <= 0xdfff ? 0x10000 + ((high & 0x3ff) << 10 | (low & 0x3ff))
	                                      : 0;
}

static bool
take_string(Cursor *in)
{
	if (!take(in, '"'))
		return false;
	while (in->at < in->end) {
		uint8_t byte = *in->at++;

		if (byte == '"')
			return true;
		if (byte < ' ' || (byte == '\\' && take_escape(in) == 0))
			return false;
	}
	return false;
}

static bool
take_scalar(Cursor *in)
{
	if (in->at < in->end && *in->at == '"')
		return take_string(in);
	return take_word(in, "true") || take_word(in, "false") || take_word(in, "null") ||
	       take_number(in);
}

static bool
take_mark(Cursor *in, char mark)
{
	skip_spaces(in);
	return take(in, mark);
}

static bool
skip_value(Cursor *in)
{
	char     closers[JSON_MAX_DEPTH];
	unsigned depth = 0;

	for (;;) {
		skip_spaces(in);
		if (depth > 0 && closers[depth - 1] == '}' &&
		    !(take_string(in) && take_mark(in, ':')))
			return false;
		if (take_mark(in, '{') || take(in, '[')) {
			if (depth == JSON_MAX_DEPTH)
				return false;
			closers[depth] = in->at[-1] == '{' ? '}' : ']';
			if (!take_mark(in, closers[depth])) {
				depth++;
				continue;
			}
		} else if (!take_scalar(in)) {
			return false;
		}
		while (depth > 0 && take_mark(in, closers[depth - 1]))
			depth--;
		if (depth == 0 || !take(in, ','))
			return depth == 0;
	}
}

/* With the spaces around it. */
static VmqBytes
take_value(Cursor *in)
{
	skip_spaces(in);

	VmqBytes value = {in->at, 0};

	if (skip_value(in))
		value.size = (size_t) (in->at - value.data);
	skip_spaces(in);
	return value;
}

VmqBytes
payload_as_json(VmqBytes payload)
{
	if (payload.size == 0)
		return payload;

	Cursor   in = {payload.data, payload.data + payload.size};
	VmqBytes value = take_value(&in);

	take(&in, '\0'); /* programs in C often send it */
	return in.at == in.end && text_is_valid(value) ? value : (VmqBytes){0};
}

bool
value_next(VmqBytes *rest, VmqBytes *key, VmqBytes *value)
{
	Cursor in = {rest->data + 1, rest->data + rest->size}; /* behind a bracket or a comma */

	*key = (VmqBytes){0};
	*value = take_value(&in);
	if (take(&in, ':')) {
		*key = *value;
		*value = take_value(&in);
	}
	*rest = (VmqBytes){in.at, (size_t) (in.end - in.at)};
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

VmqBytes
value_find(VmqBytes value, char *const *path, GString *scratch)
{
	for (; *path != NULL; path++)
		value = find_child(value, *path, scratch);
	return value.size == 0 || text_equals(value, "null") ? (VmqBytes){0} : value;
}

VmqBytes
value_get_text(VmqBytes value, GString *scratch)
{
	if (value.size == 0 || value.data[0] != '"')
		return value;
	if (memchr(value.data, '\\', value.size) == NULL)
		return (VmqBytes){value.data + 1, value.size - 2};
	g_string_truncate(scratch, 0);
	for (Cursor in = {value.data + 1, value.data + value.size - 1}; in.at < in.end;) {
		uint8_t byte = *in.at++;

		if (byte == '\\')
			g_string_append_unichar(scratch, take_escape(&in));
		else
			g_string_append_c(scratch, (char) byte);
	}
	return text_of(scratch);
}

void
text_append_quoted(GString *out, VmqBytes text)
{
	g_string_append_c(out, '"');
	for (size_t i = 0; i < text.size; i++) {
		uint8_t byte = text.data[i];

		if (byte == '"' || byte == '\\')
			g_string_append_c(out, '\\');
		if (byte < ' ')
			g_string_append_printf(out, "\\u%04x", byte);
		else
			g_string_append_c(out, (char) byte);
	}
	g_string_append_c(out, '"');
}
