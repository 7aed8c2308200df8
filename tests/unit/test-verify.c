/* SPDX-License-Identifier: Apache-2.0 */
#include "tools/bench/verify.h"
#include "unit.h"

#include <glib.h>

/* ---- payloads ---- */

#define SIZE 64

static Pattern pattern;
static uint8_t bytes[SIZE];

static void
write_payload(size_t size, PayloadHead head)
{
	pattern_clear(&pattern);
	pattern_init(&pattern, size);
	payload_write(bytes, &pattern, &head);
}

START_TEST(a_payload_identifies_its_message)
{
	PayloadHead head = {PAYLOAD_SEQ_MASK - 5, PAYLOAD_MAX_PUBLISHERS - 1, true, -7}, found;

	for (size_t size = PAYLOAD_MIN; size <= SIZE; size++) {
		write_payload(size, head);
		ck_assert(payload_read(bytes, size, &pattern, &found));
		ck_assert_uint_eq(found.seq, head.seq);
		ck_assert_uint_eq(found.publisher, head.publisher);
		ck_assert(found.is_probe);
		ck_assert_int_eq(found.time_ns, -7);
	}
}
END_TEST

START_TEST(every_changed_byte_of_the_pattern_is_noticed)
{
	PayloadHead found;

	write_payload(SIZE, (PayloadHead){42, 7, false, 1000});
	for (unsigned i = PAYLOAD_MIN; i < SIZE; i++) {
		bytes[i] ^= 1;
		ck_assert(!payload_read(bytes, SIZE, &pattern, &found));
		bytes[i] ^= 1;
	}
	ck_assert(payload_read(bytes, SIZE, &pattern, &found));
}
END_TEST

START_TEST(a_wrong_size_is_noticed)
{
	PayloadHead found;

	write_payload(SIZE, (PayloadHead){42, 7, false, 1000});
	ck_assert(!payload_read(bytes, SIZE - 1, &pattern, &found));
	ck_assert(!payload_read(bytes, PAYLOAD_MIN, &pattern, &found));
}
END_TEST

START_TEST(the_pattern_of_another_message_is_noticed)
{
	PayloadHead found;
	uint8_t     other[SIZE];

	write_payload(SIZE, (PayloadHead){42, 7, false, 1000});
	payload_write(other, &pattern, &(PayloadHead){43, 7, false, 1000});
	memcpy(bytes + PAYLOAD_MIN, other + PAYLOAD_MIN, SIZE - PAYLOAD_MIN);
	ck_assert(!payload_read(bytes, SIZE, &pattern, &found));
	payload_write(other, &pattern, &(PayloadHead){42, 8, false, 1000});
	memcpy(bytes + PAYLOAD_MIN, other + PAYLOAD_MIN, SIZE - PAYLOAD_MIN);
	ck_assert(!payload_read(bytes, SIZE, &pattern, &found));
	pattern_clear(&pattern);
}
END_TEST

/* ---- sequence numbers ---- */

static Tracker tracker;

/* Notes numbers of source 1. Returns a letter for each: i(n order), a(head), l(ate), d(uplicate). */
static const char *
note_all(const uint32_t *seqs, unsigned n)
{
	static char letters[64];

	for (unsigned i = 0; i < n; i++)
		letters[i] = "iald"[tracker_note(&tracker, 1, seqs[i])];
	letters[n] = '\0';
	return letters;
}

#define NOTE(...)                                 \
	note_all((const uint32_t[]){__VA_ARGS__}, \
	         sizeof(const uint32_t[]){__VA_ARGS__} / sizeof(uint32_t))

static void
begin(void)
{
	tracker_clear(&tracker);
	tracker_init(&tracker, 3);
}

START_TEST(nothing_is_missing_after_messages_in_order)
{
	begin();
	ck_assert_str_eq(NOTE(0, 1, 2, 3), "iiii");
	ck_assert_uint_eq(tracker.n_missing, 0);
	ck_assert_uint_eq(tracker_missing_at_end(&tracker, 1, 4), 0);
}
END_TEST

START_TEST(skipped_messages_are_missing)
{
	begin();
	ck_assert_str_eq(NOTE(0, 3, 4, 9), "iaia");
	ck_assert_uint_eq(tracker.n_missing, 2 + 4);
}
END_TEST

START_TEST(messages_after_the_last_one_received_are_missing_at_the_end)
{
	begin();
	ck_assert_str_eq(NOTE(0, 1), "ii");
	ck_assert_uint_eq(tracker_missing_at_end(&tracker, 1, 5), 3);
	ck_assert_uint_eq(tracker_missing_at_end(&tracker, 2, 7), 7);
}
END_TEST

START_TEST(late_messages_are_no_longer_missing)
{
	begin();
	ck_assert_str_eq(NOTE(0, 5, 3, 1, 4, 2), "iallll");
	ck_assert_uint_eq(tracker.n_missing, 0);
	ck_assert_uint_eq(tracker.n_gaps, 0);
}
END_TEST

START_TEST(a_message_that_arrives_twice_is_a_duplicate)
{
	begin();
	ck_assert_str_eq(NOTE(0, 0, 1, 0), "idid");
	ck_assert_str_eq(NOTE(4, 2, 2, 4, 3, 3), "alddld");
	ck_assert_uint_eq(tracker.n_missing, 0);
}
END_TEST

START_TEST(the_first_message_may_be_missing)
{
	begin();
	ck_assert_str_eq(NOTE(1, 2), "ai");
	ck_assert_uint_eq(tracker.n_missing, 1);
	ck_assert_str_eq(NOTE(0), "l");
	ck_assert_uint_eq(tracker.n_missing, 0);
}
END_TEST

START_TEST(sources_are_independent)
{
	begin();
	tracker_note(&tracker, 0, 5);
	ck_assert_str_eq(NOTE(0, 1, 2), "iii");
	ck_assert_uint_eq(tracker_note(&tracker, 2, 3), ARRIVAL_AHEAD);
	ck_assert_uint_eq(tracker_note(&tracker, 2, 4), ARRIVAL_IN_ORDER);
	ck_assert_uint_eq(tracker.n_missing, 5 + 3);
}
END_TEST

START_TEST(sequence_numbers_may_wrap_around)
{
	begin();
	tracker.next[1] = UINT32_MAX;
	ck_assert_str_eq(NOTE(UINT32_MAX, 0, 3, 1, UINT32_MAX), "iiald");
	ck_assert_uint_eq(tracker.n_missing, 1);
	ck_assert_uint_eq(tracker_missing_at_end(&tracker, 1, (UINT64_C(1) << 32) + 4), 0);
}
END_TEST

START_TEST(every_number_of_a_random_shuffle_is_accounted_for)
{
	enum { N = 5000 };
	GRand   *random = g_rand_new_with_seed(5);
	uint32_t seqs[N];
	bool     seen[N] = {false};
	unsigned duplicates = 0, different = 0, found = 0;

	begin();
	for (unsigned i = 0; i < N; i++) {
		seqs[i] = (uint32_t) g_rand_int_range(random, 0, N);
		duplicates += seen[seqs[i]];
		different += !seen[seqs[i]];
		seen[seqs[i]] = true;
		found += tracker_note(&tracker, 1, seqs[i]) == ARRIVAL_DUPLICATE;
	}
	ck_assert_uint_eq(found, duplicates);
	ck_assert_uint_eq(tracker.n_missing + tracker_missing_at_end(&tracker, 1, N),
	                  N - different);
	g_rand_free(random);
}
END_TEST

START_TEST(sparse_numbers_only_have_to_rise)
{
	begin();
	ck_assert_uint_eq(tracker_note_sparse(&tracker, 1, 7), ARRIVAL_IN_ORDER);
	ck_assert_uint_eq(tracker_note_sparse(&tracker, 1, 70), ARRIVAL_IN_ORDER);
	ck_assert_uint_eq(tracker_note_sparse(&tracker, 1, 70), ARRIVAL_DUPLICATE);
	ck_assert_uint_eq(tracker_note_sparse(&tracker, 1, 8), ARRIVAL_LATE);
	ck_assert_uint_eq(tracker_note_sparse(&tracker, 1, 71), ARRIVAL_IN_ORDER);
	tracker_clear(&tracker);
}
END_TEST

UNIT_MAIN("verify", a_payload_identifies_its_message, every_changed_byte_of_the_pattern_is_noticed,
          a_wrong_size_is_noticed, the_pattern_of_another_message_is_noticed,
          nothing_is_missing_after_messages_in_order, skipped_messages_are_missing,
          messages_after_the_last_one_received_are_missing_at_the_end,
          late_messages_are_no_longer_missing, a_message_that_arrives_twice_is_a_duplicate,
          the_first_message_may_be_missing, sources_are_independent,
          sequence_numbers_may_wrap_around, every_number_of_a_random_shuffle_is_accounted_for,
          sparse_numbers_only_have_to_rise)
