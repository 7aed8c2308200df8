/* SPDX-License-Identifier: Apache-2.0 */
/* payload.c - reads what devices send: JSON, almost JSON, plain text, and times */
#include "common/payload.h"

#define SEPARATORS "{}[],: \t\r\n"

/* A clock that is not set begins in 1970 or 2000. Times between these have ten digits. */
#define MIN_TIME_S    1000000000
#define MAX_TIME_S    9000000000
#define MAX_AHEAD_S   86400
#define MAX_TIME_SIZE 64
#define HOUR_END      13 /* in 2026-03-01T12:00 */

static bool
skip_prefix(VmqBytes *text, const char *prefix)
{
	size_t size = strlen(prefix);

	if (text->size < size || g_ascii_strncasecmp((const char *) text->data, prefix, size) != 0)
		return false;
	*text = (VmqBytes){text->data + size, text->size - size};
	return true;
}

bool
text_is_nan(VmqBytes text)
{
	if (!skip_prefix(&text, "-"))
		skip_prefix(&text, "+");
	return (skip_prefix(&text, "nan") || skip_prefix(&text, "infinity") ||
	        skip_prefix(&text, "inf")) &&
	       (text.size == 0 || text.data[0] == '(');
}

static VmqBytes
trim(VmqBytes text, bool trims_controls)
{
	for (; text.size > 0; text.size--) {
		uint8_t first = text.data[0], last = text.data[text.size - 1];

		if (trims_controls ? first <= ' ' : g_ascii_isspace(first))
			text.data++;
		else if (trims_controls ? last > ' ' : last != '\0' && !g_ascii_isspace(last))
			break;
	}
	return text;
}

static bool
is_quote(char byte)
{
	return byte == '"' || byte == '\'';
}

/* Of the string or the bare word at `text`. */
static size_t
measure_token(const char *text)
{
	size_t size = 1;

	if (!is_quote(*text))
		return strcspn(text, SEPARATORS);
	while (text[size] != *text && text[size] != '\0')
		size += text[size] == '\\' && text[size + 1] != '\0' ? 2 : 1;
	return size + (text[size] == *text);
}

/* Drops a comma before a closing bracket, and returns whether it has put null for a missing value. */
static bool
append_separator(GString *out, const char *at)
{
	const char *next = at + 1 + (g_ascii_isspace(*at) ? 0 : strspn(at + 1, " \t\r\n"));
	bool        is_missing = *at == ':' && (*next == ',' || *next == '}');

	if (*at != ',' || (*next != '}' && *next != ']'))
		g_string_append_c(out, *at);
	if (is_missing)
		g_string_append(out, "null");
	return is_missing;
}

/* Returns JSON's word for a literal of Python, or NULL. The name of a member stays a text. */
static const char *
translate_python(VmqBytes token)
{
	const char *next = (const char *) token.data + token.size;
	const char *word = text_equals(token, "True")    ? "true"
	                   : text_equals(token, "False") ? "false"
	                   : text_equals(token, "None")  ? "null"
	                                                 : NULL;

	return word != NULL && next[strspn(next, " \t\r\n")] != ':' ? word : NULL;
}

/* It never adds a bracket or a comma. Without any valid token, as in [ERROR], it is text. */
static void
repair(Payload *payload, VmqBytes text, PayloadDialect dialect)
{
	unsigned n_invalid = !text_is_valid(text);

	text.size = strnlen((const char *) text.data, text.size); /* the rest of a buffer follows */
	text = trim(text, true);

	g_autofree char *valid = g_utf8_make_valid((const char *) text.data, (gssize) text.size);
	GString         *out = g_string_new(NULL);
	unsigned         n_valid = 0, n_nan = 0, n_guessed = 0;

	for (const char *at = valid; *at != '\0';) {
		VmqBytes token = {(const uint8_t *) at, measure_token(at)};
		size_t   quote = is_quote(*at) && token.size > 1;

		if (token.size == 0) {
			size_t unchanged = out->len + 1;

			n_nan += append_separator(out, at++);
			n_guessed += out->len != unchanged;
		} else if (payload_as_json(token).size > 0) {
			text_append(out, token);
			n_valid++;
		} else if (dialect == DIALECT_PYTHON && translate_python(token) != NULL) {
			g_string_append(out, translate_python(token));
			n_valid++;
		} else if (text_is_nan(token)) {
			g_string_append(out, "null");
			n_nan++;
		} else {
			json_quote(out, (VmqBytes){token.data + quote, token.size - 2 * quote}, 0);
			n_guessed++;
			n_valid += quote > 0;
		}
		at += token.size;
	}
	if (n_valid > 0)
		payload->json = payload_as_json(text_of(out));
	payload->kind = n_guessed + n_invalid > 0 ? PAYLOAD_GUESSED : PAYLOAD_CLEANED;
	payload->n_bad_values = payload->json.size > 0 ? n_nan + n_invalid : *valid == '{';
	payload->repaired = g_string_free(out, false);
}

Payload
payload_read_as(VmqBytes bytes, PayloadDialect dialect)
{
	skip_prefix(&bytes, "\xef\xbb\xbf");

	Payload  payload = {PAYLOAD_JSON, .json = payload_as_json(bytes)};
	VmqBytes text = bytes;
	gsize    size = 0;

	if (payload.json.size > 0)
		return payload;
	if (skip_prefix(&text, "\xff\xfe") || skip_prefix(&text, "\xfe\xff"))
		payload.decoded = g_convert((const char *) bytes.data, (gssize) bytes.size, "UTF-8",
		                            "UTF-16", NULL, &size, NULL);
	/* Binary data can begin with these marks, too, but hardly goes on with ASCII. */
	if (payload.decoded != NULL && g_ascii_isprint(*payload.decoded))
		bytes = (VmqBytes){(const uint8_t *) payload.decoded, size};
	text = trim(bytes, false);
	payload.kind = PAYLOAD_CLEANED;
	payload.json = payload_as_json(text);
	if (payload.json.size == 0 && value_has_children(trim(text, true)))
		repair(&payload, trim(text, true), dialect);
	if (payload.json.size > 0)
		return payload;
	/* Nor is a small binary number a control character with padding. */
	payload.kind = text_is_valid(trim(text, true).size > 0 ? text : bytes) ? PAYLOAD_TEXT
	                                                                       : PAYLOAD_BINARY;
	if (payload.kind == PAYLOAD_TEXT && text.size > 0)
		payload.text = text;
	return payload;
}

void
payload_clear(Payload *payload)
{
	g_free(payload->decoded);
	g_free(payload->repaired);
}

/* ---- times ---- */

/* The first `n` digits, filled up with zeros. A double would round nanoseconds. */
static uint64_t
read_digits(const char *at, unsigned n)
{
	uint64_t value = 0;

	while (n-- > 0) {
		at += *at == '.';
		value = value * 10 + (g_ascii_isdigit(*at) ? (unsigned) (*at++ - '0') : 0);
	}
	return value;
}

/* GLib would keep only microseconds, so it does not get the fraction. */
static uint64_t
read_date(char *text)
{
	char       *fraction = text + strcspn(text, ".,");
	uint64_t    ns = *fraction != '\0' ? read_digits(fraction + 1, 9) : 0;
	const char *zone = fraction + strspn(fraction, ".,0123456789");

	memmove(fraction, zone, strlen(zone) + 1);

	/* It also needs the seconds, and takes no space before the zone. */
	const char *colon = text + strcspn(text, ":"), *end = colon + strspn(colon, ":0123456789");
	g_autofree char *whole = g_strdup_printf(
		"%.*s%s%s", (int) (end - text), text,
		end - colon == 3 && colon - text == HOUR_END ? ":00" : "", end + (*end == ' '));

	g_autoptr(GTimeZone) utc = g_time_zone_new_utc();
	g_autoptr(GDateTime) date = g_date_time_new_from_iso8601(whole, utc);
	gint64 s = date != NULL ? g_date_time_to_unix(date) : 0;

	return s > 0 && s < MAX_TIME_S ? (uint64_t) s * NS_PER_S + ns : 0;
}

uint64_t
text_to_time_ns(VmqBytes text, uint64_t arrival_ns)
{
	char     copy[MAX_TIME_SIZE] = "", *end;
	uint64_t ns = 0;

	if (text.size == 0 || text.size >= sizeof(copy))
		return 0;
	memcpy(copy, text.data, text.size);

	double count = g_ascii_strtod(g_strstrip(copy), &end);

	for (unsigned i = 0; i < 3 && count >= (double) MAX_TIME_S; i++)
		count /= 1000;
	if (*end != '\0')
		ns = read_date(copy);
	else if (count >= MIN_TIME_S && count < (double) MAX_TIME_S)
		ns = read_digits(copy + strspn(copy, "+0."), 19);
	return ns / NS_PER_S >= MIN_TIME_S && ns / NS_PER_S <= arrival_ns / NS_PER_S + MAX_AHEAD_S
	               ? ns
	               : 0;
}
