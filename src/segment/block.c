/* SPDX-License-Identifier: Apache-2.0 */
/* block.c - the format of a segment */
#include "segment/block.h"

#include <sys/random.h>
#include <zstd.h>

#define MAGIC      "VMQS"
#define MAGIC_SIZE 4

#define OFFSET_AT   sizeof(VmqSegmentName)
#define IS_LAST_AT  (OFFSET_AT + 4)
#define PREFIX_SIZE (IS_LAST_AT + 1)

/* A block ends with the delivery that reaches this size. A queue takes a whole block at a time. */
#define CONTENT_BYTES ((size_t) 64 * 1024)

/* That, the largest packet of MQTT, and what records add to it. */
#define MAX_BYTES ((size_t) 260 * 1024 * 1024)

/* Zstandard needs 4 bytes for 128 KiB at the least. */
#define MAX_RATIO (32 * 1024)

VmqSegmentName
segment_name_new(void)
{
	VmqSegmentName name;

	if (getentropy(name.bytes, sizeof(name.bytes)) != 0)
		g_error("the kernel gives no random numbers");
	return name;
}

SegmentText
segment_name_print(const VmqSegmentName *name)
{
	SegmentText printed = {0};

	for (size_t i = 0; i < 2 * sizeof(name->bytes); i++)
		printed.text[i] = "0123456789abcdef"[name->bytes[i / 2] >> (i % 2 ? 0 : 4) & 15];
	return printed;
}

/* ---- writing ---- */

struct BlockWriter {
	VmqSegmentName name;
	ZSTD_CCtx     *context;
	Buf            file, content;
};

static void
begin_block(BlockWriter *writer)
{
	buf_clear(&writer->content);
	buf_append(&writer->content, &writer->name, sizeof(writer->name));
	buf_append_be32(&writer->content, (uint32_t) buf_size(&writer->file));
	buf_append_u8(&writer->content, 0);
}

static void
end_block(BlockWriter *writer)
{
	VmqBytes content = buf_bytes(&writer->content);
	size_t   room = ZSTD_compressBound(content.size);
	uint8_t *frame = buf_reserve(&writer->file, BLOCK_HEADER_SIZE + room) + BLOCK_HEADER_SIZE;
	size_t   size = ZSTD_compress2(writer->context, frame, room, content.data, content.size);

	g_assert(!ZSTD_isError(size));
	buf_append(&writer->file, MAGIC, MAGIC_SIZE);
	buf_append_u8(&writer->file, BLOCK_VERSION);
	buf_append_be32(&writer->file, (uint32_t) size);
	buf_added(&writer->file, size);
}

BlockWriter *
block_writer_new(const VmqSegmentName *name)
{
	BlockWriter *writer = g_new0(BlockWriter, 1);

	writer->name = *name;
	writer->context = ZSTD_createCCtx();
	g_assert(writer->context != NULL);
	ZSTD_CCtx_setParameter(writer->context, ZSTD_c_compressionLevel, 1);
	ZSTD_CCtx_setParameter(writer->context, ZSTD_c_checksumFlag, 1);
	begin_block(writer);
	return writer;
}

uint32_t
block_writer_add(BlockWriter *writer, Record message, Record receiver)
{
	if (buf_size(&writer->content) >= CONTENT_BYTES) {
		end_block(writer);
		begin_block(writer);
	}
	message.message = receiver.message = receiver.session = 1;
	record_encode(&writer->content, &message);
	record_encode(&writer->content, &receiver);
	return (uint32_t) buf_size(&writer->file);
}

GBytes *
block_writer_finish(BlockWriter *writer)
{
	g_assert(buf_size(&writer->content) > PREFIX_SIZE);
	writer->content.data[IS_LAST_AT] = 1;
	end_block(writer);

	size_t  size = buf_size(&writer->file);
	GBytes *file = g_bytes_new_take(g_realloc(writer->file.data, size), size);

	ZSTD_freeCCtx(writer->context);
	buf_free(&writer->content);
	g_free(writer);
	return file;
}

/* ---- reading ---- */

static uint32_t
read_be32(const uint8_t *at)
{
	uint32_t number;

	memcpy(&number, at, sizeof(number));
	return GUINT32_FROM_BE(number);
}

VmqSegmentResult
block_measure(VmqBytes start, size_t *size)
{
	*size = 0;
	if (start.size < BLOCK_HEADER_SIZE || memcmp(start.data, MAGIC, MAGIC_SIZE) != 0)
		return VMQ_SEGMENT_DAMAGED;

	unsigned version = start.data[MAGIC_SIZE];
	bool     is_later =
		version > BLOCK_VERSION && version <= BLOCK_LAST_VERSION && version % 2 == 0;

	if (version != BLOCK_VERSION)
		return is_later ? VMQ_SEGMENT_LATER : VMQ_SEGMENT_DAMAGED;

	size_t frame_size = read_be32(start.data + MAGIC_SIZE + 1);

	if (frame_size > MAX_BYTES)
		return VMQ_SEGMENT_DAMAGED;
	*size = BLOCK_HEADER_SIZE + frame_size;
	return VMQ_SEGMENT_OK;
}

VmqSegmentResult
block_open(Block *block, const VmqSegmentName *name, uint64_t offset, VmqBytes bytes)
{
	*block = (Block){0};

	VmqSegmentResult result = block_measure(bytes, &block->size);

	if (result != VMQ_SEGMENT_OK)
		return result;
	if (block->size > bytes.size)
		return VMQ_SEGMENT_DAMAGED;

	VmqBytes frame = {bytes.data + BLOCK_HEADER_SIZE, block->size - BLOCK_HEADER_SIZE};
	uint64_t size = ZSTD_getFrameContentSize(frame.data, frame.size); /* huge after an error */

	if (size <= PREFIX_SIZE || size > MAX_BYTES || size / MAX_RATIO > frame.size)
		return VMQ_SEGMENT_DAMAGED;
	block->content = g_malloc((size_t) size);
	if (ZSTD_decompress(block->content, (size_t) size, frame.data, frame.size) != size ||
	    memcmp(block->content, name, sizeof(*name)) != 0 ||
	    read_be32(block->content + OFFSET_AT) != offset)
		return VMQ_SEGMENT_DAMAGED;
	block->is_last = block->content[IS_LAST_AT] != 0;
	block->rest = (VmqBytes){block->content + PREFIX_SIZE, (size_t) size - PREFIX_SIZE};
	return VMQ_SEGMENT_OK;
}

void
block_clear(Block *block)
{
	g_free(block->content);
	*block = (Block){0};
}

bool
block_next(Block *block, Record *message, Record *receiver)
{
	VmqBytes rest = block->rest;

	if (rest.size == 0 || !record_decode(&rest, message) || message->type != RECORD_MESSAGE ||
	    record_find_fault(message) != NULL || !record_decode(&rest, receiver) ||
	    receiver->type != RECORD_RECEIVER || record_find_fault(receiver) != NULL)
		return false;
	block->rest = rest;
	return true;
}

VmqSegmentResult
vmq_segment_check(const VmqSegmentName *name, uint64_t offset, VmqBytes blocks, bool *has_end)
{
	VmqSegmentResult result;
	size_t           at = 0;

	do {
		Block    block;
		VmqBytes rest = at > 0 ? (VmqBytes){blocks.data + at, blocks.size - at} : blocks;

		result = block_open(&block, name, offset + at, rest);
		*has_end = block.is_last;
		at += block.size;
		block_clear(&block);
	} while (result == VMQ_SEGMENT_OK && at < blocks.size && !*has_end);
	return result == VMQ_SEGMENT_OK && at < blocks.size ? VMQ_SEGMENT_DAMAGED : result;
}
