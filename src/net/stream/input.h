/* SPDX-License-Identifier: Apache-2.0 */
/*
 * input.h - plans the reads of a large packet, so that it ends up alone in a block of its size
 *
 * The size that a packet announces is only an upper bound for its block. The block is at most twice as
 * large as what has arrived, or INPUT_LEAST_BYTES.
 *
 * Pure.        Threads: one at a time.
 */
#pragma once

#include "base/buf.h"

/* The smallest read when a stream has already received the beginning of a packet. */
#define INPUT_LEAST_BYTES ((size_t) 16 * 1024)

typedef struct {
	uint32_t size;               /* of the whole packet; 0: it is unknown */
	uint32_t headroom, tailroom; /* free bytes that the block has before and behind it */
} InputPlan;

/*
 * `in` has the beginning of the packet, and `unread` more bytes wait in the socket. Makes room behind the
 * end of `in`, and returns how many bytes may be read there.
 */
size_t input_reserve(Buf *in, InputPlan plan, size_t unread);

/* Whether `in` has the whole packet, in the block that was planned. */
bool input_is_complete(const Buf *in, InputPlan plan);
