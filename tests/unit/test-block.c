/* SPDX-License-Identifier: Apache-2.0 */
/* test-block.c - the format of segments, their files, and the cursor */
#include "segment/cursor.h"
#include "segment/file.h"
#include "unit.h"

#include <unistd.h>

static const VmqSegmentName name = {{1, 2, 3}}, other = {{4}};

/* It cannot be compressed. */
static uint8_t *
make_payload(unsigned i, size_t size)
{
	g_autoptr(GRand) chance = g_rand_new_with_seed(i);
	uint8_t *payload = g_malloc(size);

	for (size_t at = 0; at < size; at++)
		payload[at] = (uint8_t) g_rand_int(chance);
	return payload;
}

static GBytes *
make_file(unsigned n, size_t size)
{
	BlockWriter *writer = block_writer_new(&name);

	for (unsigned i = 0; i < n; i++) {
		g_autofree uint8_t *payload = make_payload(i, size);
		Record              message = {.type = RECORD_MESSAGE,
		                               .qos = 2,
		                               .topic = vmq_bytes("a/b"),
		                               .payload = {payload, size}};

		block_writer_add(writer, message,
		                 (Record){.type = RECORD_RECEIVER, .qos = 1 + i % 2});
	}
	return block_writer_finish(writer);
}

static VmqBytes
bytes_of(GBytes *file)
{
	return (VmqBytes){g_bytes_get_data(file, NULL), g_bytes_get_size(file)};
}

static char *
shelve(GBytes *file)
{
	char *folder = g_dir_make_tmp("vibemq-XXXXXX", NULL), *why = NULL;

	ck_assert_int_eq(segment_file_write(folder, &name, file, &why), VMQ_SEGMENT_OK);
	return folder;
}

static void
remove_all(const char *folder)
{
	char *why = NULL;

	ck_assert_int_eq(segment_file_remove(folder, &name, NULL, &why), VMQ_SEGMENT_OK);
	ck_assert_int_eq(rmdir(folder), 0);
}

/* Checks the deliveries from `first` on, and returns the number behind the last one. */
static unsigned
read_from(const char *folder, unsigned first, size_t size, VmqSegmentResult expected)
{
	SegmentCursor    cursor = {.name = name, .n_skipped = first};
	VmqSegmentResult result = VMQ_SEGMENT_OK;
	g_autofree char *why = NULL;
	Record           message, receiver;
	unsigned         i = first;

	for (CursorStep step;
	     why == NULL &&
	     (step = segment_cursor_next(&cursor, &message, &receiver)) != CURSOR_END;) {
		g_autoptr(GBytes) blocks = NULL;
		g_autofree uint8_t *payload = make_payload(i, size);

		if (step == CURSOR_HUNGRY) {
			result = segment_file_read(folder, &name, cursor.offset, &blocks, &why);
			if (blocks != NULL)
				segment_cursor_feed(&cursor, blocks);
			continue;
		}
		ck_assert_int_eq(step, CURSOR_DELIVERY);
		ck_assert(message.payload.size == size && receiver.qos == 1 + i % 2);
		ck_assert(memcmp(message.payload.data, payload, size) == 0);
		i++;
	}
	ck_assert_int_eq(result, expected);
	segment_cursor_clear(&cursor);
	return i;
}

START_TEST(deliveries_of_any_size_come_back_in_order_from_any_position)
{
	static const size_t sizes[] = {1, 20000, 2 * VMQ_SEGMENT_READ_BYTES};

	for (size_t i = 0; i < G_N_ELEMENTS(sizes); i++) {
		g_autoptr(GBytes) file = make_file(10, sizes[i]);
		g_autofree char *folder = shelve(file);

		for (unsigned first = 0; first <= 10; first += 5)
			ck_assert_uint_eq(read_from(folder, first, sizes[i], VMQ_SEGMENT_OK), 10);
		remove_all(folder);
	}
}
END_TEST

START_TEST(every_cut_and_every_wrong_byte_is_noticed)
{
	g_autoptr(GBytes) file = make_file(1, 300);
	VmqBytes bytes = bytes_of(file);
	bool     has_end;

	for (size_t at = 0; at < bytes.size; at++) {
		g_autofree uint8_t *copy = g_memdup2(bytes.data, bytes.size);

		ck_assert_int_eq(vmq_segment_check(&name, 0, (VmqBytes){copy, at}, &has_end),
		                 VMQ_SEGMENT_DAMAGED);
		copy[at] ^= 0xff;
		ck_assert_int_eq(
			vmq_segment_check(&name, 0, (VmqBytes){copy, bytes.size}, &has_end),
			VMQ_SEGMENT_DAMAGED);
	}
}
END_TEST

START_TEST(a_block_is_valid_only_in_its_own_place)
{
	g_autoptr(GBytes) file = make_file(1, 1);
	bool has_end;

	ck_assert(vmq_segment_check(&name, 0, bytes_of(file), &has_end) == VMQ_SEGMENT_OK &&
	          has_end);
	ck_assert_int_eq(vmq_segment_check(&other, 0, bytes_of(file), &has_end),
	                 VMQ_SEGMENT_DAMAGED);
	ck_assert_int_eq(vmq_segment_check(&name, 1, bytes_of(file), &has_end),
	                 VMQ_SEGMENT_DAMAGED);
}
END_TEST

START_TEST(a_file_that_is_cut_between_blocks_is_neither_written_nor_taken_for_whole)
{
	g_autoptr(GBytes) file = make_file(10, 20000);
	g_autofree char *folder = shelve(file), *path = segment_file_path(folder, &name);
	g_autofree char *why = NULL;
	GBytes          *whole = NULL;
	size_t           size;

	block_measure(bytes_of(file), &size);

	g_autoptr(GBytes) cut = g_bytes_new_from_bytes(file, 0, size);

	ck_assert_int_eq(segment_file_write(folder, &name, cut, &why), VMQ_SEGMENT_DAMAGED);
	g_clear_pointer(&why, g_free);
	ck_assert_int_eq(segment_file_get(folder, &name, &whole, &why), VMQ_SEGMENT_OK);
	ck_assert(g_bytes_equal(whole, file));
	g_bytes_unref(whole);

	ck_assert_int_eq(truncate(path, (off_t) size), 0);
	ck_assert_int_eq(segment_file_get(folder, &name, &whole, &why), VMQ_SEGMENT_DAMAGED);
	ck_assert_uint_eq(read_from(folder, 0, 20000, VMQ_SEGMENT_DAMAGED), 4);
	remove_all(folder);
	ck_assert_uint_eq(read_from(folder, 0, 20000, VMQ_SEGMENT_MISSING), 0);
}
END_TEST

static void
write_flipped(const char *path, GBytes *file, size_t at, unsigned bits)
{
	VmqBytes            bytes = bytes_of(file);
	g_autofree uint8_t *copy = g_memdup2(bytes.data, bytes.size);

	copy[at] ^= (uint8_t) bits;
	ck_assert(g_file_set_contents_full(path, (const char *) copy, (gssize) bytes.size,
	                                   G_FILE_SET_CONTENTS_NONE, 0600, NULL));
}

START_TEST(a_damaged_header_is_not_taken_for_a_later_version)
{
	g_autoptr(GBytes) file = make_file(10, 20000);
	g_autofree char *folder = shelve(file), *path = segment_file_path(folder, &name);
	size_t           second;

	block_measure(bytes_of(file), &second);
	for (unsigned bit = 0; bit < 8 * BLOCK_HEADER_SIZE; bit++) {
		write_flipped(path, file, bit / 8, 1u << bit % 8);
		ck_assert_uint_eq(read_from(folder, 0, 20000, VMQ_SEGMENT_DAMAGED), 0);
		write_flipped(path, file, second + bit / 8, 1u << bit % 8);
		ck_assert_uint_eq(read_from(folder, 0, 20000, VMQ_SEGMENT_DAMAGED), 4);
	}
	write_flipped(path, file, second + 4, BLOCK_VERSION ^ BLOCK_LAST_VERSION);
	ck_assert_uint_eq(read_from(folder, 0, 20000, VMQ_SEGMENT_DAMAGED), 4);
	write_flipped(path, file, 4, BLOCK_VERSION ^ BLOCK_LAST_VERSION);
	ck_assert_uint_eq(read_from(folder, 0, 20000, VMQ_SEGMENT_LATER), 0);
	remove_all(folder);
}
END_TEST

START_TEST(a_bad_file_does_not_fail_the_others_of_its_batch)
{
	g_autoptr(GBytes) file = make_file(10, 1);
	g_autofree char *folder = shelve(file), *path = segment_file_path(folder, &name);
	NewSegmentFile   files[] = {{.name = other}, {.name = name}};

	ck_assert_int_eq(unlink(path), 0);
	segment_file_begin(folder, &files[0], file);
	segment_file_begin(folder, &files[1], file);
	ck_assert_uint_eq(read_from(folder, 0, 1, VMQ_SEGMENT_MISSING), 0);
	segment_files_finish(folder, files, 2);
	ck_assert(files[0].result == VMQ_SEGMENT_DAMAGED && files[1].result == VMQ_SEGMENT_OK);
	ck_assert_uint_eq(read_from(folder, 0, 1, VMQ_SEGMENT_OK), 10);
	g_free(files[0].why);
	remove_all(folder);
}
END_TEST

UNIT_MAIN("block", a_damaged_header_is_not_taken_for_a_later_version,
          a_bad_file_does_not_fail_the_others_of_its_batch,
          deliveries_of_any_size_come_back_in_order_from_any_position,
          every_cut_and_every_wrong_byte_is_noticed, a_block_is_valid_only_in_its_own_place,
          a_file_that_is_cut_between_blocks_is_neither_written_nor_taken_for_whole)
