/* SPDX-License-Identifier: Apache-2.0 */
/* json.c - checks JSON (RFC 8259) token by token, without allocating, and quotes strings */
#include "base/json.h"

static bool
fail(JsonCursor *in, JsonFault fault)
{
	in->fault = fault;
	return false;
}

static uint8_t
peek(const JsonCursor *in)
{
	return in->at < in->end ? (uint8_t) *in->at : 0;
}

static inline bool
take(JsonCursor *in, const char *word)
{
	if ((size_t) (in->end - in->at) < strlen(word) || memcmp(in->at, word, strlen(word)) != 0)
		return false;
	in->at += strlen(word);
	return true;
}

static void
skip_spaces(JsonCursor *in)
{
	while (peek(in) == ' ' || peek(in) == '\n' || peek(in) == '\r' || peek(in) == '\t')
		in->at++;
}

/* ---- numbers ---- */

static bool
take_digits(JsonCursor *in, JsonFault if_none)
{
	const char *first = in->at;

	while (g_ascii_isdigit(peek(in)))
		in->at++;
	return in->at > first || fail(in, if_none);
}

static bool
take_number(JsonCursor *in)
{
	take(in, "-");
	if (!take(in, "0") && !take_digits(in, JSON_NO_VALUE))
		return false;
	if (g_ascii_isdigit(peek(in)))
		return fail(in, JSON_LEADING_ZERO);
	if (take(in, ".") && !take_digits(in, JSON_NO_DIGIT))
		return false;
	if (!take(in, "e") && !take(in, "E"))
		return true;
	in->at += peek(in) == '+' || peek(in) == '-';
	return take_digits(in, JSON_NO_DIGIT);
}

static bool
take_lenient_number(JsonCursor *in)
{
	const char *first = in->at;

	if (take(in, "-"))
		skip_spaces(in);
	while (g_ascii_isalnum(peek(in)) || peek(in) == '.' || peek(in) == '+' || peek(in) == '-')
		in->at++;
	return in->at > first || fail(in, JSON_NO_VALUE);
}

void
json_put_integer(GString *out, int64_t value)
{
	char     digits[20], *end = digits + sizeof(digits), *first = end;
	uint64_t rest = value < 0 ? -(uint64_t) value : (uint64_t) value;

	do
		*--first = (char) ('0' + rest % 10);
	while ((rest /= 10) > 0);
	if (value < 0)
		*--first = '-';
	g_string_append_len(out, first, end - first);
}

/* ---- strings ---- */

/* Strings are searched and copied a word at a time. */
#define WORD  sizeof(uint64_t)      /* at most JSON_SPARE_BYTES */
#define ONES  (~UINT64_C(0) / 0xFF) /* 0x0101… */
#define HIGHS (ONES * 0x80)         /* 0x8080… */

/* Returns the next WORD bytes. Those behind `end` are 0. */
static inline uint64_t
load_word(const char *at, const char *end)
{
	uint64_t word = 0;

	if (G_LIKELY((size_t) (end - at) >= WORD)) {
		memcpy(&word, at, WORD);
		return GUINT64_FROM_LE(word);
	}
	while (end > at)
		word = word << 8 | (uint8_t) * --end;
	return word;
}

/* Sets the high bit of the first byte that is less than `limit`, and of no byte before it. */
static inline uint64_t
mark_below(uint64_t word, uint8_t limit)
{
	return (word - ONES * limit) & ~word & HIGHS;
}

static inline uint64_t
mark_equal(uint64_t word, uint8_t byte)
{
	return mark_below(word ^ ONES * byte, 1);
}

/* Marks what a string has only with an escape. */
static inline uint64_t
mark_special(uint64_t word)
{
	return mark_below(word, ' ') | mark_equal(word, '"') | mark_equal(word, '\\');
}

static inline size_t
count_unmarked(uint64_t marks)
{
	return marks != 0 ? (size_t) __builtin_ctzll(marks) / 8 : WORD;
}

/* Writes all of `word`, and returns how many of its bytes come before the first mark. */
static inline size_t
copy_unmarked(char *to, uint64_t word, uint64_t marks)
{
	memcpy(to, &(uint64_t){GUINT64_TO_LE(word)}, WORD);
	return count_unmarked(marks);
}

/* Whether `at` is at \" or \\, which are nearly all escapes of a string that holds JSON. */
static inline bool
is_simple_escape(const char *at, const char *end)
{
	return end - at >= 2 && at[0] == '\\' && (at[1] == '"' || at[1] == '\\');
}

static bool
take_code_unit(JsonCursor *in, gunichar *unit)
{
	if (!take(in, "\\u"))
		return false;
	for (unsigned i = 0; i < 4; i++) {
		if (!g_ascii_isxdigit(peek(in)))
			return false;
		*unit = *unit << 4 | (gunichar) g_ascii_xdigit_value(*in->at++);
	}
	return true;
}

/* As in C, digits are the octal code of a character. Any other character stands for itself. */
static gunichar
take_c_escape(JsonCursor *in)
{
	const char *first = ++in->at;
	gunichar    c = 0;

	while (in->at < first + 3 && peek(in) >= '0' && peek(in) <= '7')
		c = c << 3 | (gunichar) (*in->at++ - '0');
	if (in->at > first)
		return c > 0 && c < 0x80 ? c : fail(in, JSON_BAD_ESCAPE);
	c = g_utf8_get_char_validated(first, in->end - first);
	if (c == 0 || !g_unichar_validate(c))
		return fail(in, JSON_BAD_ESCAPE);
	in->at = g_utf8_next_char(first);
	return c;
}

/* At a backslash that is not the last byte. Returns the character, or 0 for a fault. */
static gunichar
take_escape(JsonCursor *in)
{
	static const char written[] = "\"\\/bfnrt", meant[] = "\"\\/\b\f\n\r\t";

	const char *found = memchr(written, in->at[1], sizeof(written) - 1);
	gunichar    high = 0, low = 0;

	if (take(in, "\\u0000"))
		return fail(in, JSON_NUL);
	if (found != NULL) {
		in->at += 2;
		return (uint8_t) meant[found - written];
	}
	if (in->leniency & JSON_ALLOW_C_SYNTAX &&
	    (in->at[1] != 'u' || in->at + 2 == in->end || !g_ascii_isxdigit(in->at[2])))
		return take_c_escape(in);
	if (!take_code_unit(in, &high))
		return fail(in, JSON_BAD_ESCAPE);
	if (high < 0xd800 || high > 0xdfff)
		return high;
	if (high > 0xdbff || !take_code_unit(in, &low) || low < 0xdc00 || low > 0xdfff)
		return fail(in, JSON_HALF_PAIR);
	return 0x10000 + ((high & 0x3ff) << 10 | (low & 0x3ff));
}

/* Reads up to a quote, a control character, a rare escape or the end. */
static inline void
take_ordinary(JsonCursor *in)
{
	const char *at = in->at, *end = in->end;
	char        unwanted[WORD], *to = in->content != NULL ? in->content : unwanted;
	size_t      moves = in->content != NULL ? SIZE_MAX : 0; /* a mask for the steps of `to` */

	for (;;) {
		uint64_t word = load_word(at, end);
		size_t   n = copy_unmarked(to, word, mark_special(word));

		at += n;
		to += n & moves;
		if (n == WORD)
			continue;
		if (!is_simple_escape(at, end))
			break;
		do {
			*to = at[1];
			at += 2;
			to += 1 & moves;
		} while (is_simple_escape(at, end));
	}
	in->at = at;
	if (in->content != NULL)
		in->content = to;
}

/* Behind the opening quote. */
static bool
take_string(JsonCursor *in)
{
	uint8_t least = in->leniency & JSON_ALLOW_CONTROLS ? 1 : ' ';

	for (take_ordinary(in); !take(in, "\""); take_ordinary(in)) {
		gunichar c = peek(in);

		if (c < least)
			return fail(in, JSON_OPEN_STRING);
		if (c != '\\')
			in->at++;
		else if (in->at + 1 == in->end)
			return fail(in, JSON_BAD_ESCAPE);
		else if ((c = take_escape(in)) == 0)
			return false;

		/* No character is longer than its escape. */
		if (in->content != NULL)
			in->content += g_unichar_to_utf8(c, in->content);
	}
	if (in->content != NULL)
		*in->content++ = '\0';
	return true;
}

void
json_unquote(GString *out, VmqBytes token)
{
	JsonCursor in = {.at = (const char *) token.data + 1,
	                 .end = (const char *) token.data + token.size,
	                 .leniency = JSON_ALLOW_CONTROLS | JSON_ALLOW_C_SYNTAX};
	size_t     start = out->len;

	in.content = g_string_set_size(out, start + token.size + JSON_SPARE_BYTES)->str + start;
	take_string(&in);
	g_assert(in.fault == JSON_VALID);
	g_string_truncate(out, (size_t) (in.content - 1 - out->str));
}

/* ---- tokens ---- */

/* Of an object or array it reads only the bracket. */
static bool
take_value(JsonCursor *in)
{
	if (take(in, "\"")) {
		in->kind = JSON_STRING;
		return take_string(in);
	}
	if (take(in, "{") || take(in, "[")) {
		in->kind = JSON_OPEN;
		in->objects = in->objects << 1 | (in->at[-1] == '{');
		return ++in->depth <= in->max_depth || fail(in, JSON_TOO_DEEP);
	}
	in->kind = JSON_LITERAL;
	if (take(in, "true") || take(in, "false") || take(in, "null"))
		return true;
	in->kind = JSON_NUMBER;
	return in->leniency & JSON_ALLOW_C_SYNTAX ? take_lenient_number(in) : take_number(in);
}

static bool
take_name(JsonCursor *in)
{
	in->kind = JSON_NAME;
	return take(in, "\"") ? take_string(in) : fail(in, JSON_NO_NAME);
}

JsonCursor
json_cursor(VmqBytes text, unsigned max_depth, JsonLeniency leniency)
{
	const char *at = text.size > 0 ? (const char *) text.data : "";

	g_assert(max_depth <= JSON_MAX_DEPTH);
	return (JsonCursor){at, at + text.size, max_depth, leniency};
}

bool
json_cursor_next(JsonCursor *in)
{
	bool is_in_object = in->objects & 1;

	if (in->fault != JSON_VALID)
		return false;
	skip_spaces(in);
	if (in->depth == 0) {
		if (in->kind != JSON_START)
			return false;
	} else if (in->kind == JSON_NAME) {
		if (!take(in, ":"))
			return fail(in, JSON_NO_COLON);
	} else if (peek(in) == (is_in_object ? '}' : ']')) {
		in->kind = JSON_CLOSE;
		in->token = (VmqBytes){(const uint8_t *) in->at++, 1};
		in->objects >>= 1;
		in->depth--;
		return true;
	} else if (in->kind != JSON_OPEN && !take(in, ",")) {
		return fail(in, JSON_NO_COMMA);
	}
	skip_spaces(in);

	const char *first = in->at;
	bool is_read = is_in_object && in->kind != JSON_NAME ? take_name(in) : take_value(in);

	in->token = (VmqBytes){(const uint8_t *) first, (size_t) (in->at - first)};
	return is_read;
}

bool
json_cursor_finish(JsonCursor *in)
{
	while (json_cursor_next(in))
		continue;
	return in->fault == JSON_VALID && (in->at == in->end || fail(in, JSON_TRAILING));
}

const char *
json_fault_describe(JsonFault fault)
{
	static const char *const texts[] = {
		[JSON_VALID] = "the JSON is valid",
		[JSON_NO_VALUE] = "a value of JSON is expected",
		[JSON_NO_NAME] = "a name in double quotes is expected",
		[JSON_NO_COLON] = "a colon is expected",
		[JSON_NO_COMMA] = "a comma or a closing bracket is expected",
		[JSON_NO_DIGIT] = "a digit is expected",
		[JSON_LEADING_ZERO] = "this number begins with 0",
		[JSON_OPEN_STRING] = "end the string, or escape this control character",
		[JSON_BAD_ESCAPE] = "JSON has no such escape; write a backslash as \\\\",
		[JSON_NUL] = "a string may not have NUL; binary data needs base64",
		[JSON_HALF_PAIR] = "this is half of a surrogate pair",
		[JSON_TOO_DEEP] = "this is nested too deeply",
		[JSON_TRAILING] = "the JSON goes on after its end",
	};

	return texts[fault];
}

/* Writes the byte at *at, or the escape of the character that begins there, and advances *at. */
static inline char *
put_marked(char *to, const char **at, const char *end, JsonEscapes escapes)
{
	static const char digits[] = "0123456789abcdef";

	uint8_t byte = (uint8_t) * (*at)++;
	bool    is_control = byte < ' ' || (byte == 0x7f && escapes & JSON_ESCAPE_DEL);

	if (byte == '"' || byte == '\\') {
		*to++ = '\\';
	} else if (byte == 0xc2 && escapes & JSON_ESCAPE_C1 && *at < end &&
	           (uint8_t) * *at < 0xa0) {
		byte = (uint8_t) * (*at)++;
		is_control = true;
	}
	if (is_control) {
		memcpy(to, (char[]){'\\', 'u', '0', '0', digits[byte >> 4], digits[byte & 15]}, 6);
		return to + 6;
	}
	*to = (char) byte;
	return to + 1;
}

void
json_quote(GString *out, VmqBytes text, JsonEscapes escapes)
{
	const char *at = text.size > 0 ? (const char *) text.data : "", *end = at + text.size;
	char        buffer[1024], *to = buffer;

	*to++ = '"';
	while (at < end) {
		uint64_t word = load_word(at, end), marks = mark_special(word);

		if (escapes != 0)
			marks |= mark_equal(word, 0x7f) | mark_equal(word, 0xc2);

		size_t n = copy_unmarked(to, word, marks);

		at += n;
		to += n;
		if (n < WORD && at < end)
			to = put_marked(to, &at, end, escapes);

		/* In a string that holds JSON, a quote usually follows a backslash. */
		if (at < end && *at == '"')
			to = put_marked(to, &at, end, escapes);

		/* One turn writes less than two words. */
		if (to >= buffer + sizeof(buffer) - 2 * WORD) {
			g_string_append_len(out, buffer, to - buffer);
			to = buffer;
		}
	}
	*to++ = '"';
	g_string_append_len(out, buffer, to - buffer);
}
