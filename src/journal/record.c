/* SPDX-License-Identifier: Apache-2.0 */
/* record.c - the encoding of the journal's records, which record.h describes */
#include "journal/record.h"

enum {
#define INDEX(name_) FIELD_##name_,
	RECORD_NUMBERS(INDEX) N_NUMBERS,
	LAST_NUMBER = N_NUMBERS - 1,
	RECORD_STRINGS(INDEX) N_FIELDS,
};

/* For each type the fields that it has, a bit for each. */
#define HAS(name_)           (UINT32_C(1) << FIELD_##name_)
#define MASK(type_, fields_) [RECORD_##type_] = (fields_),
static const uint32_t fields_of[RECORD_N_TYPES] = {RECORD_TYPES(MASK)};

#define OFFSET(name_) [FIELD_##name_] = offsetof(Record, name_),
static const uint16_t offset_of[N_FIELDS] = {RECORD_NUMBERS(OFFSET) RECORD_STRINGS(OFFSET)};

G_STATIC_ASSERT(N_FIELDS <= 32);

/* Version 2 has these types. Their numbers are in journals. */
#define LAST_PLAIN_TYPE RECORD_PROGRESS
G_STATIC_ASSERT(RECORD_NOTE == 18 && LAST_PLAIN_TYPE == 19);

typedef struct {
	unsigned   tag;
	RecordType type;
	unsigned   field;
} AddedField;

#define ADDED_ROW(tag_, type_, name_) {tag_, RECORD_##type_, FIELD_##name_},
static const AddedField added_fields[] = {RECORD_ADDED_FIELDS(ADDED_ROW)};

/* An addition begins like a NOTE for session 0. Its payload begins with this, or with a type. */
static const uint8_t addition_head[] = {RECORD_NOTE, 0};
#define ADDITION_OF_FIELDS 0

#define NUMBER_MAX_BYTES 10

/* Returns the end. Addresses and names of messages are long, so four bytes are made at once. */
static inline uint8_t *
put_number(uint8_t *at, uint64_t value)
{
	for (; value >> 28 != 0; value >>= 28, at += 4) {
		uint32_t halves = (uint32_t) ((value & 0x3FFF) | (value & 0xFFFC000) << 2);
		uint32_t bytes = (halves & 0x007F007F) | (halves & 0x3F803F80) << 1;

		memcpy(at, &(uint32_t){GUINT32_TO_LE(bytes | 0x80808080)}, 4);
	}
	for (; value >= 0x80; value >>= 7)
		*at++ = (uint8_t) (value | 0x80);
	*at++ = (uint8_t) value;
	return at;
}

static inline void
append_number(Buf *out, uint64_t value)
{
	uint8_t *first = buf_reserve(out, NUMBER_MAX_BYTES);

	buf_added(out, (size_t) (put_number(first, value) - first));
}

static bool
read_number(VmqBytes *rest, uint64_t *value)
{
	*value = 0;
	for (unsigned shift = 0; shift < 64 && rest->size > 0; shift += 7) {
		uint8_t byte = *rest->data++;

		rest->size--;
		*value |= (uint64_t) (byte & 0x7F) << shift;
		if (byte < 0x80)
			return true;
	}
	return false;
}

static inline void
append_string(Buf *out, VmqBytes string)
{
	if (string.data == NULL) {
		buf_append_u8(out, 0);
		return;
	}
	append_number(out, (uint64_t) string.size + 1);
	buf_append_bytes(out, string);
}

static bool
read_string(VmqBytes *rest, VmqBytes *string)
{
	uint64_t size_plus_1;

	if (!read_number(rest, &size_plus_1) || size_plus_1 > (uint64_t) rest->size + 1)
		return false;
	if (size_plus_1 == 0)
		return true;
	*string = (VmqBytes){rest->data, (size_t) size_plus_1 - 1};
	rest->data += string->size;
	rest->size -= string->size;
	return true;
}

/* ---- writing ---- */

static inline const void *
get_field(const Record *record, unsigned i)
{
	return (const uint8_t *) record + offset_of[i];
}

/* The numbers come first. */
static inline __attribute__((always_inline)) void
append_fields(Buf *out, const Record *record)
{
	uint32_t left = fields_of[record->type];
	uint8_t *first = buf_reserve(out, (size_t) N_NUMBERS * NUMBER_MAX_BYTES), *at = first;

	for (; left % (UINT32_C(1) << N_NUMBERS) != 0; left &= left - 1)
		at = put_number(
			at, *(const uint64_t *) get_field(record, (unsigned) __builtin_ctz(left)));
	buf_added(out, (size_t) (at - first));
	for (; left != 0; left &= left - 1)
		append_string(
			out, *(const VmqBytes *) get_field(record, (unsigned) __builtin_ctz(left)));
}

static inline bool
is_set(const Record *record, unsigned i)
{
	return i < N_NUMBERS ? *(const uint64_t *) get_field(record, i) != 0
	                     : ((const VmqBytes *) get_field(record, i))->data != NULL;
}

#define OR_IS_SET(tag_, type_, name_) \
	|| (record->type == RECORD_##type_ && is_set(record, FIELD_##name_))

static inline bool
has_added_fields(const Record *record)
{
	return record->added.size > 0 RECORD_ADDED_FIELDS(OR_IS_SET);
}

/* Frees the payload. */
static void
append_addition(Buf *out, Buf *payload)
{
	buf_append(out, addition_head, sizeof(addition_head));
	append_string(out, buf_bytes(payload));
	buf_free(payload);
}

static const AddedField *
find_added(RecordType type, uint64_t tag)
{
	for (size_t i = 0; i < G_N_ELEMENTS(added_fields); i++)
		if (added_fields[i].tag == tag && added_fields[i].type == type)
			return &added_fields[i];
	return NULL;
}

static bool
read_tagged(VmqBytes *rest, uint64_t *tag, VmqBytes *value)
{
	*value = (VmqBytes){0};
	return read_number(rest, tag) && read_string(rest, value);
}

static void
append_tagged(Buf *payload, uint64_t tag, VmqBytes value)
{
	if (buf_size(payload) == 0)
		append_number(payload, ADDITION_OF_FIELDS);
	append_number(payload, tag);
	append_string(payload, value);
}

static void
append_added(Buf *payload, const Record *record, const AddedField *added)
{
	const void *field = (const uint8_t *) record + offset_of[added->field];
	Buf         number = {0};

	if (added->field >= N_NUMBERS) {
		if (((const VmqBytes *) field)->data != NULL)
			append_tagged(payload, added->tag, *(const VmqBytes *) field);
	} else if (*(const uint64_t *) field != 0) {
		append_number(&number, *(const uint64_t *) field);
		append_tagged(payload, added->tag, buf_bytes(&number));
		buf_free(&number);
	}
}

static void
append_added_fields(Buf *out, const Record *record)
{
	Buf      payload = {0};
	VmqBytes rest = record->added, value;
	uint64_t tag;

	for (size_t i = 0; i < G_N_ELEMENTS(added_fields); i++)
		if (added_fields[i].type == record->type)
			append_added(&payload, record, &added_fields[i]);
	while (rest.size > 0 && read_tagged(&rest, &tag, &value))
		if (find_added(record->type, tag) == NULL)
			append_tagged(&payload, tag, value);
	if (buf_size(&payload) > 0)
		append_addition(out, &payload);
}

void
record_encode(Buf *out, const Record *record)
{
	if (record->type <= LAST_PLAIN_TYPE) {
		buf_append_u8(out, (uint8_t) record->type);
		append_fields(out, record);
	} else {
		Buf payload = {0};

		g_assert(record->type < RECORD_N_TYPES);
		append_number(&payload, record->type);
		append_fields(&payload, record);
		append_addition(out, &payload);
	}
	if (has_added_fields(record))
		append_added_fields(out, record);
}

#define STEP_NUMBERS(X) X(session) X(message) X(packet_id) X(qos) X(flags)
#define STEP_STRINGS(X) X(filter) X(ids)

void
record_encode_step(Buf *out, const StepRecord *step)
{
	g_assert(step->type >= RECORD_RECEIVER && step->type <= RECORD_RELEASED);

	uint32_t fields = fields_of[step->type];
	uint8_t *first = buf_reserve(out, 1 + (size_t) N_NUMBERS * NUMBER_MAX_BYTES), *at = first;

#define PUT_NUMBER(name_) at = fields & HAS(name_) ? put_number(at, step->name_) : at;
#define PUT_STRING(name_)        \
	if (fields & HAS(name_)) \
		append_string(out, step->name_);
	*at++ = (uint8_t) step->type;
	STEP_NUMBERS(PUT_NUMBER)
	buf_added(out, (size_t) (at - first));
	STEP_STRINGS(PUT_STRING)
}

Record
record_from_step(const StepRecord *step)
{
#define COPY_FIELD(name_) .name_ = step->name_,
	return (Record){.type = step->type, STEP_NUMBERS(COPY_FIELD) STEP_STRINGS(COPY_FIELD)};
}

/* ---- reading ---- */

static inline bool
read_fields(VmqBytes *rest, Record *record)
{
	uint8_t *base = (uint8_t *) record;

	for (uint32_t left = fields_of[record->type]; left != 0; left &= left - 1) {
		unsigned i = (unsigned) __builtin_ctz(left);
		void    *field = base + offset_of[i];

		if (i < N_NUMBERS ? !read_number(rest, field) : !read_string(rest, field))
			return false;
	}
	return true;
}

static bool
begins_with_addition(VmqBytes bytes)
{
	return bytes.size >= sizeof(addition_head) &&
	       memcmp(bytes.data, addition_head, sizeof(addition_head)) == 0;
}

/* `kind` is the first number of the payload, and `body` the rest of it. */
static bool
read_addition(VmqBytes *rest, uint64_t *kind, VmqBytes *body)
{
	*rest = (VmqBytes){rest->data + sizeof(addition_head), rest->size - sizeof(addition_head)};
	*body = (VmqBytes){0};
	return read_string(rest, body) && read_number(body, kind);
}

static bool
read_added_record(VmqBytes *rest, Record *record)
{
	VmqBytes body;
	uint64_t kind;

	if (!read_addition(rest, &kind, &body) || kind <= LAST_PLAIN_TYPE)
		return false;
	record->type = (RecordType) MIN(kind, RECORD_UNKNOWN);
	return record->type == RECORD_UNKNOWN || (read_fields(&body, record) && body.size == 0);
}

static bool
set_added(Record *record, const AddedField *added, VmqBytes value)
{
	void *field = (uint8_t *) record + offset_of[added->field];

	if (added->field < N_NUMBERS)
		return read_number(&value, field) && value.size == 0;
	*(VmqBytes *) field = value;
	return true;
}

/* An addition follows the record. If that is a record of its own, it stays in `rest`. */
static bool
read_added_fields(VmqBytes *rest, Record *record)
{
	VmqBytes behind = *rest, body, value;
	uint64_t kind, tag;

	if (!read_addition(&behind, &kind, &body) || kind != ADDITION_OF_FIELDS)
		return true;
	*rest = behind;
	record->added = body;
	while (body.size > 0) {
		if (!read_tagged(&body, &tag, &value))
			return false;

		const AddedField *added = find_added(record->type, tag);

		if (added != NULL && !set_added(record, added, value))
			return false;
	}
	return true;
}

bool
record_decode(VmqBytes *rest, Record *record)
{
	*record = (Record){0};
	if (rest->size == 0 || rest->data[0] > LAST_PLAIN_TYPE)
		return false;
	if (begins_with_addition(*rest)) {
		if (!read_added_record(rest, record))
			return false;
	} else {
		record->type = (RecordType) *rest->data++;
		rest->size--;
		/* A NOTE whose session is 0 in several bytes would be written as an addition. */
		if (!read_fields(rest, record) ||
		    (record->type == RECORD_NOTE && record->session == 0))
			return false;
	}
	return !begins_with_addition(*rest) || read_added_fields(rest, record);
}
