/* SPDX-License-Identifier: Apache-2.0 */
/* commit.c - the format of the write-ahead log */
#include "commit.h"

#include "crc32c.h"

#define MAGIC          "VMQ"
#define FORMAT_VERSION '1'
#define FORMAT_DRAFT   'D'
#define CONTINUATION   '+'

#define CRC_AT  4
#define HEAD_AT 8

/* The numbers after the checksum, in the order of the format. */
enum {
	SIZE,
	SEGMENT,
	OFFSET,
	PREVIOUS_SEGMENT,
	PREVIOUS_OFFSET,
	OLDEST,
	ROUND_BYTES,
	FIRST_UNIT,
	N_NUMBERS
};

#define HEAD_BYTES (HEAD_AT + N_NUMBERS * sizeof(uint64_t))

/* The bytes for units in the first block, and in each of the others. */
#define FIRST_ROOM (COMMIT_BLOCK_BYTES - HEAD_BYTES)
#define OTHER_ROOM (COMMIT_BLOCK_BYTES - 1)

bool
wal_place_is_before(WalPlace a, WalPlace b)
{
	return a.segment < b.segment || (a.segment == b.segment && a.offset < b.offset);
}

uint64_t
commit_get_size(const VmqBytes *units, size_t n_units)
{
	uint64_t size = 0;

	for (size_t i = 0; i < n_units; i++)
		size += sizeof(uint32_t) + units[i].size;

	uint64_t n_others =
		size <= FIRST_ROOM ? 0 : (size - FIRST_ROOM + OTHER_ROOM - 1) / OTHER_ROOM;

	return HEAD_BYTES + size + n_others;
}

uint64_t
commit_get_room(uint64_t room)
{
	return FIRST_ROOM + (room / COMMIT_BLOCK_BYTES - 1) * OTHER_ROOM - sizeof(uint32_t);
}

size_t
commit_fit(const VmqBytes *units, size_t n_units, uint64_t room)
{
	uint64_t size = 0;
	size_t   n = 0;

	if (room < COMMIT_BLOCK_BYTES)
		return 0;
	room = commit_get_room(room) + sizeof(uint32_t);
	while (n < n_units && (size += sizeof(uint32_t) + units[n].size) <= room)
		n++;
	return n;
}

/* ---- writing ---- */

/* Copies bytes to the offset `at` of the commit, and returns the offset behind them. */
static size_t
put(uint8_t *blocks, size_t at, const void *data, size_t size)
{
	for (const uint8_t *from = data; size > 0;) {
		if (at % COMMIT_BLOCK_BYTES == 0)
			blocks[at++] = CONTINUATION;

		size_t n = MIN(size, COMMIT_BLOCK_BYTES - at % COMMIT_BLOCK_BYTES);

		memcpy(blocks + at, from, n);
		at += n;
		from += n;
		size -= n;
	}
	return at;
}

uint8_t *
commit_pack(const VmqBytes *units, size_t n_units, CommitPart part)
{
	size_t   size = commit_round_up(commit_get_size(units, n_units));
	uint8_t *blocks = g_malloc(size);
	size_t   at = HEAD_BYTES;

	for (size_t i = 0; i < n_units; i++) {
		g_assert(units[i].size < COMMIT_NEXT);

		uint32_t length = GUINT32_TO_LE((uint32_t) units[i].size | part);

		at = put(blocks, at, &length, sizeof(length));
		at = put(blocks, at, units[i].data, units[i].size);
	}
	memset(blocks + at, 0, size - at);
	return blocks;
}

static uint32_t
get_checksum(const uint8_t *blocks, uint64_t size)
{
	uint32_t crc = crc32c(0, blocks, CRC_AT);

	return crc32c(crc, blocks + HEAD_AT, size - HEAD_AT);
}

void
commit_seal(uint8_t *blocks, const CommitHead *head)
{
	uint64_t numbers[N_NUMBERS] = {
		[SIZE] = head->size,
		[SEGMENT] = head->start.segment,
		[OFFSET] = head->start.offset,
		[PREVIOUS_SEGMENT] = head->previous_end.segment,
		[PREVIOUS_OFFSET] = head->previous_end.offset,
		[OLDEST] = head->oldest,
		[ROUND_BYTES] = head->draft != 0 ? head->draft : head->round_bytes,
		[FIRST_UNIT] = head->first_unit,
	};

	for (unsigned i = 0; i < N_NUMBERS; i++)
		numbers[i] = GUINT64_TO_LE(numbers[i]);
	memcpy(blocks, MAGIC, strlen(MAGIC));
	blocks[strlen(MAGIC)] = head->draft != 0 ? FORMAT_DRAFT : FORMAT_VERSION;
	memcpy(blocks + HEAD_AT, numbers, sizeof(numbers));

	uint32_t crc = GUINT32_TO_LE(get_checksum(blocks, head->size));

	memcpy(blocks + CRC_AT, &crc, sizeof(crc));
}

/* ---- reading ---- */

CommitKind
commit_read_head(const uint8_t *block, CommitHead *head)
{
	uint64_t numbers[N_NUMBERS];

	if (memcmp(block, MAGIC, strlen(MAGIC)) != 0)
		return COMMIT_NONE;
	memcpy(numbers, block + HEAD_AT, sizeof(numbers));
	for (unsigned i = 0; i < N_NUMBERS; i++)
		numbers[i] = GUINT64_FROM_LE(numbers[i]);
	*head = (CommitHead){
		.size = numbers[SIZE],
		.start = {numbers[SEGMENT], numbers[OFFSET]},
		.previous_end = {numbers[PREVIOUS_SEGMENT], numbers[PREVIOUS_OFFSET]},
		.oldest = numbers[OLDEST],
		.round_bytes = numbers[ROUND_BYTES],
		.first_unit = numbers[FIRST_UNIT],
	};
	if (head->size < HEAD_BYTES)
		return COMMIT_NONE;
	if (block[strlen(MAGIC)] == FORMAT_DRAFT)
		head->draft = head->round_bytes;
	else if (block[strlen(MAGIC)] != FORMAT_VERSION)
		return COMMIT_NEWER;
	return COMMIT_KNOWN;
}

bool
commit_check(const uint8_t *blocks, uint64_t size)
{
	uint32_t crc;

	memcpy(&crc, blocks + CRC_AT, sizeof(crc));
	return GUINT32_FROM_LE(crc) == get_checksum(blocks, size);
}

bool
commit_scan(CommitScan *scan, WalPlace place, const uint8_t *blocks, size_t size)
{
	for (size_t at = 0; at < size; at += COMMIT_BLOCK_BYTES) {
		const uint8_t *block = blocks + at;
		CommitHead     head;

		if (scan->n_left > 0) {
			scan->crc = crc32c(scan->crc, block, MIN(scan->n_left, COMMIT_BLOCK_BYTES));
		} else if (commit_read_head(block, &head) == COMMIT_KNOWN &&
		           head.start.segment == place.segment &&
		           head.start.offset == place.offset + at) {
			scan->n_left = head.size;
			scan->crc = get_checksum(block, MIN(head.size, COMMIT_BLOCK_BYTES));
			memcpy(&scan->wanted_crc, block + CRC_AT, sizeof(scan->wanted_crc));
		} else {
			return false;
		}
		scan->n_left -= MIN(scan->n_left, COMMIT_BLOCK_BYTES);
		if (scan->n_left == 0 && scan->crc != GUINT32_FROM_LE(scan->wanted_crc))
			return false;
	}
	return true;
}

VmqBytes
commit_unpack(uint8_t *blocks, uint64_t size)
{
	uint8_t *units = blocks + HEAD_BYTES;
	size_t   n = MIN(size, COMMIT_BLOCK_BYTES) - HEAD_BYTES;

	for (size_t at = COMMIT_BLOCK_BYTES; at < size; at += COMMIT_BLOCK_BYTES) {
		size_t more = MIN(size - at, COMMIT_BLOCK_BYTES) - 1;

		memmove(units + n, blocks + at + 1, more);
		n += more;
	}
	return (VmqBytes){units, n};
}

bool
commit_next_unit(VmqBytes *units, VmqBytes *unit, CommitPart *part)
{
	uint32_t length;

	if (units->size < sizeof(length))
		return false;
	memcpy(&length, units->data, sizeof(length));
	length = GUINT32_FROM_LE(length);
	*part = length & (COMMIT_MORE | COMMIT_NEXT);
	length &= ~(uint32_t) *part;
	if (length > units->size - sizeof(length))
		return false;
	*unit = (VmqBytes){units->data + sizeof(length), length};
	units->data += sizeof(length) + length;
	units->size -= sizeof(length) + length;
	return true;
}
