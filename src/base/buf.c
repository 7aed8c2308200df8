/* SPDX-License-Identifier: Apache-2.0 */
/* buf.c - a byte buffer */
#include "base/buf.h"

#define MIN_ROOM 256

void
buf_grow(Buf *buf, size_t more)
{
	size_t size = buf_size(buf);

	/* If at least half of the memory is free at the start, moving the content is enough. */
	if (buf->start >= size && buf->room - size >= more) {
		memmove(buf->data, buf->data + buf->start, size);
		buf->start = 0;
		buf->end = size;
		return;
	}

	size_t room = MAX(buf->room, MIN_ROOM);

	while (room - size < more)
		room *= 2;
	if (buf->start == 0 && size > 0) { /* it may grow in place */
		buf->data = g_realloc(buf->data, room);
		buf->room = room;
		return;
	}

	uint8_t *data = g_malloc(room);

	if (size > 0)
		memcpy(data, buf->data + buf->start, size);
	g_free(buf->data);
	*buf = (Buf){.data = data, .start = 0, .end = size, .room = room};
}

/* ---- the pool ---- */

Buf
buf_pool_take(BufPool *pool)
{
	if (pool->n == 0)
		return (Buf){0};

	Buf buf = pool->bufs[--pool->n];

	pool->bytes -= buf.room;
	return buf;
}

void
buf_pool_put(BufPool *pool, Buf *buf)
{
	if (buf->room == 0)
		return;
	if (pool->n == BUF_POOL_MAX_BUFS || buf->room > BUF_POOL_MAX_BUF_BYTES ||
	    pool->bytes + buf->room > BUF_POOL_MAX_BYTES) {
		buf_free(buf);
		return;
	}
	buf_clear(buf);
	pool->bytes += buf->room;
	pool->bufs[pool->n++] = *buf;
	*buf = (Buf){0};
}

void
buf_pool_clear(BufPool *pool)
{
	while (pool->n > 0)
		buf_free(&pool->bufs[--pool->n]);
	pool->bytes = 0;
}
