/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json.h - checks JSON (RFC 8259) token by token, without allocating, and quotes strings
 *
 * A JsonCursor also refuses \u0000 and half a surrogate pair. The caller checks that the text is UTF-8.
 * <internal/json_tree.h> builds a tree from the tokens.
 *
 * Plugins and tools link their own copy (libjson.la). Threads: any.
 */
#pragma once

#include <vibemq/types.h>

#define JSON_MAX_DEPTH 64

/* See JsonCursor.content. */
#define JSON_SPARE_BYTES 8

/* Spellings that JSON does not have, but that programs write which join strings to make it. */
typedef enum {
	JSON_ALLOW_CONTROLS = 1 << 0, /* in strings, without an escape */
	JSON_ALLOW_C_SYNTAX =
		1 << 1, /* other escapes; any letters, digits, signs and dots as a number */
} JsonLeniency;

typedef enum {
	JSON_START, /* nothing has been read */
	JSON_OPEN,  /* { or [ */
	JSON_CLOSE,
	JSON_NAME,
	JSON_STRING,
	JSON_NUMBER,
	JSON_LITERAL, /* true, false or null */
} JsonKind;

typedef enum {
	JSON_VALID,
	JSON_NO_VALUE,
	JSON_NO_NAME,
	JSON_NO_COLON,
	JSON_NO_COMMA,
	JSON_NO_DIGIT,
	JSON_LEADING_ZERO,
	JSON_OPEN_STRING,
	JSON_BAD_ESCAPE,
	JSON_NUL,
	JSON_HALF_PAIR,
	JSON_TOO_DEEP,
	JSON_TRAILING,
} JsonFault;

typedef struct {
	const char  *at, *end; /* `at` is behind the token, or at the fault */
	unsigned     max_depth;
	JsonLeniency leniency;

	JsonKind  kind;
	VmqBytes  token; /* as written; a string has its quotes */
	JsonFault fault;
	unsigned  depth;   /* open brackets */
	uint64_t  objects; /* a bit for each of them, the innermost lowest: whether it is { */

	/*
	 * If the caller sets this, the content of each name and string is written here with a NUL, and
	 * the pointer moves behind it. That needs the size of the text and JSON_SPARE_BYTES.
	 */
	char *content;
} JsonCursor;

JsonCursor json_cursor(VmqBytes text, unsigned max_depth, JsonLeniency leniency);

/* Reads a token of the text's first value. False: a fault, or that value and the spaces behind it are read. */
bool json_cursor_next(JsonCursor *in);

/* Reads the rest. Returns whether the text is one valid value. */
bool json_cursor_finish(JsonCursor *in);

const char *json_fault_describe(JsonFault fault);

/* Appends the content of a name or string that a cursor has read. */
void json_unquote(GString *out, VmqBytes token);

void json_put_integer(GString *out, int64_t value);

/* Control characters that JSON allows in a string, but that a terminal may act on. */
typedef enum {
	JSON_ESCAPE_DEL = 1 << 0, /* U+007F */
	JSON_ESCAPE_C1 = 1 << 1,  /* U+0080 to U+009F */
} JsonEscapes;

/*
 * Appends `text`, which must be UTF-8, as a JSON string with its quotes. The characters below
 * U+0020, and those that `escapes` selects, are written as \u00xx.
 */
void json_quote(GString *out, VmqBytes text, JsonEscapes escapes);
