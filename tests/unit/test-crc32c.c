/* SPDX-License-Identifier: Apache-2.0 */
/* test-crc32c.c - the checksum of the write-ahead log */
#include "crc32c.h"
#include "unit.h"

START_TEST(known_checksums_are_right)
{
	uint8_t zeros[32] = {0}; /* RFC 3720, B.4 */

	ck_assert_uint_eq(crc32c(0, "123456789", 9), 0xe3069283);
	ck_assert_uint_eq(crc32c(0, zeros, sizeof(zeros)), 0x8a9136aa);
	ck_assert_uint_eq(crc32c(0, "", 0), 0);
}
END_TEST

static uint32_t
compute_bit_by_bit(const uint8_t *data, size_t size)
{
	uint32_t crc = UINT32_MAX;

	for (size_t i = 0; i < size; i++) {
		crc ^= data[i];
		for (unsigned bit = 0; bit < 8; bit++)
			crc = crc >> 1 ^ (crc & 1 ? 0x82f63b78 : 0);
	}
	return ~crc;
}

/* The library has different code for short, long and unaligned data. */
START_TEST(each_length_has_the_checksum_of_the_definition_in_one_or_two_parts)
{
	uint8_t data[4200];

	for (unsigned i = 0; i < sizeof(data); i++)
		data[i] = (uint8_t) (i * i + 7);
	for (unsigned size = 0; size <= sizeof(data); size++) {
		uint32_t crc = compute_bit_by_bit(data, size);

		ck_assert_uint_eq(crc32c(0, data, size), crc);
		ck_assert_uint_eq(
			crc32c(crc32c(0, data, size / 3), data + size / 3, size - size / 3), crc);
	}
}
END_TEST

UNIT_MAIN("crc32c", known_checksums_are_right,
          each_length_has_the_checksum_of_the_definition_in_one_or_two_parts)
