/* SPDX-License-Identifier: Apache-2.0 */
#include "journal/copy.h"
#include "unit.h"

#define BYTES(...) ((VmqBytes){(const uint8_t[]){__VA_ARGS__}, sizeof((uint8_t[]){__VA_ARGS__})})

/* The session 7 of the client "c". */
#define SESSION_C 1, 7, 0, 0, 0, 2, 'c', 0, 0, 0

/* What a later version might write: a field with the tag 99, and a record of the type 100. */
#define LATER_FIELD  18, 0, 7, 0, 99, 4, 'n', 'e', 'w'
#define LATER_RECORD 18, 0, 4, 100, 1, 2

static void
assert_encoding(const Record *record, VmqBytes expected)
{
	Buf out = {0};

	record_encode(&out, record);
	g_assert_cmpmem(buf_bytes(&out).data, buf_size(&out), expected.data, expected.size);
	buf_free(&out);
}

static Record
decode_one(VmqBytes bytes)
{
	Record record;

	ck_assert(record_decode(&bytes, &record));
	ck_assert_uint_eq(bytes.size, 0);
	return record;
}

START_TEST(a_record_without_added_fields_is_written_as_in_version_2)
{
	assert_encoding(
		&(Record){.type = RECORD_SESSION, .session = 7, .client_id = vmq_bytes("c")},
		BYTES(SESSION_C));
}
END_TEST

START_TEST(added_fields_follow_in_a_note_for_session_0)
{
	VmqBytes bytes = BYTES(SESSION_C, 18, 0, 6, 0, 2, 3, 0x80, 1);
	Record   record = decode_one(bytes);

	ck_assert_uint_eq(record.skew_ms, 128);
	assert_encoding(&record, bytes);
	record.skew_ms = 0;
	assert_encoding(&record, BYTES(SESSION_C));
}
END_TEST

START_TEST(an_added_type_is_a_note_for_session_0)
{
	VmqBytes bytes = BYTES(18, 0, 4, 20, 9, 3);
	Record   record = decode_one(bytes);

	ck_assert_int_eq(record.type, RECORD_CLOCK);
	ck_assert_uint_eq(record.time_ms, 9);
	ck_assert_uint_eq(record.skew_ms, 3);
	assert_encoding(&record, bytes);
}
END_TEST

START_TEST(an_unknown_field_stays_with_its_record_when_that_changes)
{
	VmqBytes bytes = BYTES(SESSION_C, LATER_FIELD);
	Record   record = decode_one(bytes);

	record.skew_ms = 5;
	assert_encoding(&record, BYTES(SESSION_C, 18, 0, 10, 0, 2, 2, 5, 99, 4, 'n', 'e', 'w'));
}
END_TEST

START_TEST(unknown_types_are_skipped_with_their_fields)
{
	Image *image = image_new();

	ck_assert(image_apply(image, BYTES(2, LATER_RECORD, LATER_FIELD, SESSION_C, LATER_RECORD)));
	ck_assert_uint_eq(g_hash_table_size(image->sessions), 1);
	ck_assert_uint_eq(g_hash_table_size(image->by_addr), 1);
	image_free(image);
}
END_TEST

START_TEST(a_replica_gives_unknown_fields_back)
{
	VmqJournalCopy *copy = vmq_journal_copy_new();
	VmqBytes        field = BYTES(LATER_FIELD);
	size_t          size;

	ck_assert(vmq_journal_copy_add_unit(copy, BYTES(2, SESSION_C, LATER_FIELD)));

	g_autoptr(GBytes) packed = vmq_journal_copy_pack(copy);
	const void *data = g_bytes_get_data(packed, &size);

	ck_assert_ptr_nonnull(memmem(data, size, field.data, field.size));
	ck_assert_uint_eq(vmq_journal_copy_get_format(copy), vmq_journal_format_written());
	vmq_journal_copy_free(copy);
}
END_TEST

START_TEST(nothing_is_applied_of_a_unit_that_needs_a_later_reader)
{
	Image *image = image_new();

	ck_assert(!image_apply(image, BYTES(RECORD_VERSION_READ + 1, SESSION_C, LATER_FIELD)));
	ck_assert_uint_eq(g_hash_table_size(image->sessions), 0);
	image_free(image);
}
END_TEST

START_TEST(malformed_additions_are_refused)
{
	const VmqBytes units[] = {
		BYTES(2, LATER_FIELD),                        /* of no record */
		BYTES(2, 18, 0, 0),                           /* without a payload */
		BYTES(2, 18, 0, 3, 2, 7),                     /* a type that is no addition */
		BYTES(2, 20, 9, 3),                           /* and the other way round */
		BYTES(2, 18, 0, 3, 20, 9),                    /* a field is missing */
		BYTES(2, 18, 0, 5, 20, 9, 3, 0),              /* there is one too many */
		BYTES(2, SESSION_C, 18, 0, 9, 0, 2),          /* it is cut off */
		BYTES(2, SESSION_C, 18, 0, 4, 0, 99, 4),      /* its field is */
		BYTES(2, SESSION_C, 18, 0, 5, 0, 2, 2, 0x80), /* its number is */
	};

	for (size_t i = 0; i < G_N_ELEMENTS(units); i++) {
		Image *image = image_new();

		ck_assert_msg(!image_apply(image, units[i]), "unit %zu", i);
		image_free(image);
	}
}
END_TEST

START_TEST(numbers_of_each_length_have_seven_bits_in_a_byte)
{
	for (unsigned n_bits = 1; n_bits <= 64; n_bits++) {
		uint64_t value = UINT64_C(0xD3A59C6E1B47F285) >> (64 - n_bits);
		uint8_t  expected[11] = {RECORD_SESSION_END};
		unsigned n = (n_bits + 6) / 7;

		for (unsigned i = 0; i < n; i++)
			expected[1 + i] =
				(uint8_t) ((value >> 7 * i & 0x7F) | (i + 1 < n ? 0x80 : 0));
		assert_encoding(&(Record){.type = RECORD_SESSION_END, .session = value},
		                (VmqBytes){expected, 1 + n});
	}
}
END_TEST

START_TEST(a_step_is_written_as_the_whole_record_would_be)
{
	const VmqBytes strings[] = {{0}, vmq_bytes(""), vmq_bytes("$share/g/t")};

	for (RecordType type = RECORD_RECEIVER; type <= RECORD_RELEASED; type++)
		for (unsigned i = 0; i < 9; i++) {
			StepRecord step = {type, UINT64_C(1) << 40, UINT64_MAX - i, 300,
			                   2,    RECORD_AHEAD,      strings[i % 3], strings[i / 3]};
			Record     record = record_from_step(&step);
			Buf        out = {0};

			record_encode_step(&out, &step);
			assert_encoding(&record, buf_bytes(&out));
			ck_assert_uint_eq(decode_one(buf_bytes(&out)).session, step.session);
			buf_free(&out);
		}
}
END_TEST

UNIT_MAIN("record", numbers_of_each_length_have_seven_bits_in_a_byte,
          a_step_is_written_as_the_whole_record_would_be,
          a_record_without_added_fields_is_written_as_in_version_2,
          added_fields_follow_in_a_note_for_session_0, an_added_type_is_a_note_for_session_0,
          an_unknown_field_stays_with_its_record_when_that_changes,
          unknown_types_are_skipped_with_their_fields, a_replica_gives_unknown_fields_back,
          nothing_is_applied_of_a_unit_that_needs_a_later_reader, malformed_additions_are_refused)
