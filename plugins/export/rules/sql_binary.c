/* SPDX-License-Identifier: Apache-2.0 */
/* sql_binary.c - the SQL functions for binary payloads */
#include "rules/sql_binary.h"

#include "rules/sql_table.h"

#include <internal/base64.h>

typedef enum { BINARY_SIGNED, BINARY_UNSIGNED, BINARY_FLOAT } BinaryKind;

typedef struct {
	BinaryKind kind;
	unsigned   size;
	bool       is_little_endian;
} BinaryType;

static void
note_fault(sqlite3_context *context, const char *fault)
{
	((QueryNotes *) sqlite3_user_data(context))->decoding_fault = fault;
}

/* Line breaks may stand anywhere, and `separators` between the pairs of digits. */
static bool
decode_hex(VmqBytes text, const char *separators, uint8_t *bytes, size_t *size)
{
	bool   is_separator[UINT8_MAX + 1] = {false};
	size_t n_digits = 0;

	for (; *separators != '\0'; separators++)
		is_separator[(uint8_t) *separators] = !g_ascii_isxdigit(*separators);
	for (const uint8_t *at = text.data; at < text.data + text.size; at++) {
		int digit = g_ascii_xdigit_value((char) *at);

		if (*at == '\r' || *at == '\n' || (n_digits % 2 == 0 && is_separator[*at]))
			continue;
		if (digit < 0)
			return false;
		if (n_digits++ % 2 == 0)
			bytes[*size] = (uint8_t) (digit << 4);
		else
			bytes[(*size)++] |= (uint8_t) digit;
	}
	return n_digits % 2 == 0;
}

/* Decodes hexadecimal digits, or Base64 if `separators` is NULL. False: the text is invalid. */
static bool
decode(sqlite3_context *context, sqlite3_value *value, const char *separators)
{
	const Base64Form form = BASE64_LAX | BASE64_EMPTY | BASE64_SPARE_BITS;
	const uint8_t   *data = sqlite3_value_text(value);
	VmqBytes         text = {data, (size_t) sqlite3_value_bytes(value)};
	size_t           size = 0;

	if (data == NULL)
		return true;
	while (text.size > 0 &&
	       (data[text.size - 1] == '\0' || g_ascii_isspace(data[text.size - 1])))
		text.size--;

	uint8_t *bytes = sqlite3_malloc64(text.size + 1);

	if (bytes == NULL) {
		sqlite3_result_error_nomem(context);
		return true;
	}
	if (separators != NULL ? !decode_hex(text, separators, bytes, &size)
	                       : !vmq_base64_decode(text, form, bytes, text.size, &size)) {
		sqlite3_free(bytes);
		return false;
	}
	sqlite3_result_blob64(context, bytes, size, sqlite3_free);
	return true;
}

void
sql_unhex(sqlite3_context *context, int argc, sqlite3_value **argv)
{
	const char *separators = argc > 1 ? (const char *) sqlite3_value_text(argv[1]) : " ";

	if (separators != NULL && !decode(context, argv[0], separators))
		note_fault(context, "unhex() got text that is not pairs of hexadecimal digits");
}

void
sql_unbase64(sqlite3_context *context, G_GNUC_UNUSED int argc, sqlite3_value **argv)
{
	if (!decode(context, argv[0], NULL))
		note_fault(context, "unbase64() got text that is not Base64");
}

static bool
read_type(const char *name, BinaryType *type)
{
	static const char *const kinds[] = {"int", "uint", "float"};

	for (BinaryKind kind = 0; name != NULL && kind < G_N_ELEMENTS(kinds); kind++) {
		if (!g_str_has_prefix(name, kinds[kind]))
			continue;

		char   *order;
		guint64 n_bits = g_ascii_strtoull(name + strlen(kinds[kind]), &order, 10);

		*type = (BinaryType){kind, (unsigned) (n_bits / 8), g_str_equal(order, "le")};
		return n_bits >= 8 && n_bits <= 64 &&
		       n_bits % (kind == BINARY_FLOAT ? 32 : 8) == 0 &&
		       (type->is_little_endian || g_str_equal(order, "be") ||
		        (n_bits == 8 && *order == '\0'));
	}
	return false;
}

static void
give_float(sqlite3_context *context, uint64_t bits, unsigned size)
{
	float  narrow;
	double number;

	memcpy(&narrow, &(uint32_t){(uint32_t) bits}, sizeof(narrow));
	memcpy(&number, &bits, sizeof(number));
	if (size == sizeof(narrow))
		number = (double) narrow;
	if (ABS(number) <= G_MAXDOUBLE)
		sqlite3_result_double(context, number);
	else
		note_fault(context, "unpack() found NaN or infinity");
}

/* Returns a negative number unless the value is a whole number of at least 0, such as 2 or 2.0. */
static int64_t
read_offset(sqlite3_value *value)
{
	int     type = sqlite3_value_numeric_type(value);
	int64_t whole = sqlite3_value_int64(value);

	if (type != SQLITE_INTEGER && type != SQLITE_FLOAT)
		return -1;
	return ABS(sqlite3_value_double(value) - (double) whole) > 0 ? -1 : whole;
}

/* A wrong type is a mistake in the query, so it fails, and the message is kept as a dead letter. */
void
sql_unpack(sqlite3_context *context, G_GNUC_UNUSED int argc, sqlite3_value **argv)
{
	int        given = sqlite3_value_type(argv[0]);
	BinaryType type;

	if (!read_type((const char *) sqlite3_value_text(argv[2]), &type)) {
		sqlite3_result_error(
			context, "unpack() needs a type such as 'uint8', 'int16be' or 'float32le'",
			-1);
		return;
	}
	if (given == SQLITE_NULL)
		return;

	const uint8_t *bytes =
		given == SQLITE_BLOB || given == SQLITE_TEXT ? sqlite3_value_blob(argv[0]) : NULL;
	int64_t  offset = read_offset(argv[1]);
	uint64_t bits = 0;

	if (bytes == NULL || offset < 0 ||
	    offset > sqlite3_value_bytes(argv[0]) - (int) type.size) {
		note_fault(context, "unpack() found too few bytes at its offset");
		return;
	}
	for (unsigned i = 0; i < type.size; i++) {
		uint8_t byte = bytes[offset + (type.is_little_endian ? type.size - 1 - i : i)];

		if (i == 0 && type.kind == BINARY_SIGNED && byte >= 0x80)
			bits = UINT64_MAX;
		bits = bits << 8 | byte;
	}
	if (type.kind == BINARY_FLOAT)
		give_float(context, bits, type.size);
	else if (type.kind == BINARY_UNSIGNED && bits > INT64_MAX)
		sqlite3_result_double(context, (double) bits);
	else
		sqlite3_result_int64(context, (sqlite3_int64) bits);
}
