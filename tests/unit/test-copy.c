/* SPDX-License-Identifier: Apache-2.0 */
#include "journal/copy.h"
#include "unit.h"

#define TEXT(text) vmq_bytes(text)

static void
add_record(Buf *unit, const Record *record)
{
	if (buf_size(unit) == 0)
		buf_append_u8(unit, RECORD_VERSION);
	record_encode(unit, record);
}

/* A client with a will, a filter and three messages: accepted, sent and waiting. One is retained. */
static GByteArray *
make_units(void)
{
	GByteArray *units = g_byte_array_new();
	Buf         unit = {0};

	add_record(&unit, &(Record){.type = RECORD_ROUND, .message = 100});
	copy_pack_unit(units, buf_bytes(&unit));
	buf_clear(&unit);
	add_record(&unit, &(Record){.type = RECORD_SESSION, .session = 7, .client_id = TEXT("c")});
	add_record(&unit, &(Record){.type = RECORD_WILL, .session = 7, .topic = TEXT("will")});
	add_record(&unit, &(Record){.type = RECORD_SUBSCRIBE, .session = 7, .filter = TEXT("a")});
	add_record(&unit, &(Record){.type = RECORD_INCOMING, .session = 7, .packet_id = 5});
	for (unsigned i = 1; i <= 3; i++) {
		add_record(&unit, &(Record){.type = RECORD_MESSAGE,
		                            .message = 100 + i,
		                            .topic = TEXT("a"),
		                            .payload = TEXT("x")});
		add_record(&unit, &(Record){.type = RECORD_RECEIVER,
		                            .session = 7,
		                            .message = 100 + i,
		                            .qos = 2});
		if (i < 3)
			add_record(&unit, &(Record){.type = RECORD_SENT,
			                            .session = 7,
			                            .message = 100 + i,
			                            .packet_id = i});
	}
	add_record(&unit, &(Record){.type = RECORD_RETAINED, .message = 102});
	add_record(&unit, &(Record){.type = RECORD_ACCEPTED, .session = 7, .packet_id = 1});
	copy_pack_unit(units, buf_bytes(&unit));
	buf_clear(&unit);
	add_record(&unit, &(Record){.type = RECORD_ROUND_END});
	copy_pack_unit(units, buf_bytes(&unit));
	buf_free(&unit);
	return units;
}

static void
check_image(Image *image)
{
	const ImageSession *session =
		g_hash_table_lookup(image->sessions, &(ImageSession){.client_id = (char *) "c"});

	ck_assert(image->is_complete);
	ck_assert_uint_eq(image->newest, 103);
	ck_assert_uint_eq(g_hash_table_size(image->sessions), 1);
	ck_assert_uint_eq(g_hash_table_size(image->messages), 2);
	ck_assert_uint_eq(g_hash_table_size(image->retained), 1);
	ck_assert_ptr_nonnull(session->will);
	ck_assert_uint_eq(g_hash_table_size(session->filters), 1);
	ck_assert_uint_eq(g_hash_table_size(session->incoming), 1);
	ck_assert_uint_eq(session->in_flight.length, 2);
	ck_assert_uint_eq(session->waiting.length, 1);
}

START_TEST(units_may_arrive_in_any_parts)
{
	g_autoptr(GByteArray) units = make_units();

	for (size_t part = 1; part <= units->len; part++) {
		VmqJournalCopy *copy = vmq_journal_copy_new();

		for (size_t at = 0; at < units->len; at += part) {
			ck_assert(!vmq_journal_copy_is_complete(copy));
			ck_assert(vmq_journal_copy_add(
				copy, (VmqBytes){units->data + at, MIN(part, units->len - at)}));
		}
		ck_assert_uint_eq(vmq_journal_copy_count_sessions(copy), 1);

		Image *image = copy_take_image(copy);

		check_image(image);
		image_free(image);
	}
}
END_TEST

/* Plugins have queues for messages, and sessions that have left are noted. Neither has a client here. */
START_TEST(only_sessions_of_clients_are_counted)
{
	VmqJournalCopy *copy = vmq_journal_copy_new();
	Buf             unit = {0};

	add_record(&unit, &(Record){.type = RECORD_SESSION, .session = 1, .client_id = TEXT("a")});
	add_record(&unit, &(Record){.type = RECORD_SESSION,
	                            .session = 2,
	                            .client_id = TEXT("plugin/queue"),
	                            .flags = RECORD_SINK});
	add_record(&unit, &(Record){.type = RECORD_SESSION,
	                            .session = 3,
	                            .client_id = TEXT("b"),
	                            .listener = TEXT("its move"),
	                            .flags = RECORD_LEFT});
	ck_assert(vmq_journal_copy_add_unit(copy, buf_bytes(&unit)));
	ck_assert_uint_eq(vmq_journal_copy_count_sessions(copy), 1);
	buf_free(&unit);
	vmq_journal_copy_free(copy);
}
END_TEST

START_TEST(a_copy_of_a_copy_is_the_same)
{
	g_autoptr(GByteArray) units = make_units();
	VmqJournalCopy *copy = vmq_journal_copy_new(), *other = vmq_journal_copy_new();

	ck_assert(vmq_journal_copy_add(copy, (VmqBytes){units->data, units->len}));

	g_autoptr(GBytes) packed = vmq_journal_copy_pack(copy);
	g_autoptr(GBytes) again = vmq_journal_copy_pack(copy);

	ck_assert(g_bytes_equal(packed, again));
	ck_assert(!vmq_journal_copy_add(copy, (VmqBytes){units->data, units->len}));
	ck_assert(vmq_journal_copy_add(
		other, (VmqBytes){g_bytes_get_data(packed, NULL), g_bytes_get_size(packed)}));

	Image *image = copy_take_image(other);

	check_image(image);
	image_free(image);
	vmq_journal_copy_free(copy);
}
END_TEST

START_TEST(units_of_a_later_version_are_refused)
{
	g_autoptr(GByteArray) units = g_byte_array_new();
	uint8_t         later[] = {RECORD_VERSION_READ + 1, RECORD_ROUND_END};
	VmqJournalCopy *copy = vmq_journal_copy_new();

	copy_pack_unit(units, (VmqBytes){later, sizeof(later)});
	ck_assert(!vmq_journal_copy_add(copy, (VmqBytes){units->data, units->len}));
	vmq_journal_copy_free(copy);
}
END_TEST

/* What the broker wrote before it took the copy does not count, until a round has written all. */
START_TEST(a_journal_that_was_filled_from_a_copy_is_complete_after_a_round)
{
	Image *image = image_new();
	Record records[] = {
		{.type = RECORD_START, .flags = RECORD_FIRST},
		{.type = RECORD_SESSION, .session = 1, .client_id = TEXT("old")},
		{.type = RECORD_START, .flags = RECORD_COPY},
		{.type = RECORD_SESSION, .session = 1, .client_id = TEXT("c")},
		{.type = RECORD_ROUND, .message = 5},
		{.type = RECORD_SESSION, .session = 1, .client_id = TEXT("c")},
		{.type = RECORD_ROUND_END},
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(records); i++) {
		Buf unit = {0};

		add_record(&unit, &records[i]);
		ck_assert(image_apply(image, buf_bytes(&unit)));
		ck_assert(image->is_complete == (i < 2 || i == 6));
		buf_free(&unit);
	}
	ck_assert_uint_eq(g_hash_table_size(image->sessions), 1);
	image_free(image);
}
END_TEST

UNIT_MAIN("copy", units_may_arrive_in_any_parts, only_sessions_of_clients_are_counted,
          a_copy_of_a_copy_is_the_same, units_of_a_later_version_are_refused,
          a_journal_that_was_filled_from_a_copy_is_complete_after_a_round)
