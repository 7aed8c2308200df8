/* SPDX-License-Identifier: Apache-2.0 */
/*
 * buf.h - a byte buffer, which is filled at its end and consumed from its start
 *
 * A Buf of all zeros is empty and has no memory.
 *
 * Threads: one at a time.
 * Memory:  it grows as needed and without a limit. buf_free() leaves it empty.
 */
#pragma once

#include <vibemq/types.h>

#include <string.h>

typedef struct {
	uint8_t *data; /* the content is from data[start] to data[end - 1] */
	size_t   start, end;
	size_t   room; /* the size of `data` */
} Buf;

/* Makes room for `more` bytes after the end. */
void buf_grow(Buf *buf, size_t more);

static inline void
buf_free(Buf *buf)
{
	if (buf->data != NULL)
		g_free(buf->data);
	*buf = (Buf){0};
}

static inline size_t
buf_size(const Buf *buf)
{
	return buf->end - buf->start;
}

static inline VmqBytes
buf_bytes(const Buf *buf)
{
	return (VmqBytes){buf->data != NULL ? buf->data + buf->start : NULL, buf->end - buf->start};
}

/*
 * Returns a pointer to which the caller can write up to `more` bytes, and then calls buf_added()
 * with their number.
 */
static inline uint8_t *
buf_reserve(Buf *buf, size_t more)
{
	if (buf->room - buf->end < more)
		buf_grow(buf, more);
	return buf->data + buf->end;
}

static inline void
buf_added(Buf *buf, size_t size)
{
	buf->end += size;
}

static inline void
buf_append(Buf *buf, const void *data, size_t size)
{
	if (size > 0)
		memcpy(buf_reserve(buf, size), data, size);
	buf->end += size;
}

static inline void
buf_append_bytes(Buf *buf, VmqBytes bytes)
{
	buf_append(buf, bytes.data, bytes.size);
}

static inline void
buf_append_u8(Buf *buf, uint8_t value)
{
	*buf_reserve(buf, 1) = value;
	buf->end++;
}

static inline void
buf_append_be16(Buf *buf, uint16_t value)
{
	uint8_t *at = buf_reserve(buf, 2);

	at[0] = (uint8_t) (value >> 8);
	at[1] = (uint8_t) value;
	buf->end += 2;
}

static inline void
buf_append_be32(Buf *buf, uint32_t value)
{
	buf_append_be16(buf, (uint16_t) (value >> 16));
	buf_append_be16(buf, (uint16_t) value);
}

/* Removes bytes from the start. */
static inline void
buf_consume(Buf *buf, size_t size)
{
	buf->start += size;
	if (buf->start == buf->end)
		buf->start = buf->end = 0;
}

static inline void
buf_clear(Buf *buf)
{
	buf->start = buf->end = 0;
}

/*
 * A pool of the memory of buffers. A connection that has sent everything puts its memory back, so
 * that idle connections have none, and busy ones need not allocate. A BufPool of all zeros is
 * empty.
 */
#define BUF_POOL_MAX_BUFS      1024
#define BUF_POOL_MAX_BYTES     (4 * 1024 * 1024)
#define BUF_POOL_MAX_BUF_BYTES (128 * 1024)

typedef struct {
	Buf      bufs[BUF_POOL_MAX_BUFS];
	unsigned n;
	size_t   bytes;
} BufPool;

Buf  buf_pool_take(BufPool *pool);          /* an empty buffer, with memory if the pool has some */
void buf_pool_put(BufPool *pool, Buf *buf); /* takes or frees the memory of `buf` */
void buf_pool_clear(BufPool *pool);

static inline bool
bytes_equal(VmqBytes a, VmqBytes b)
{
	return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}
