/* SPDX-License-Identifier: Apache-2.0 */
/* input.c - plans the reads of a large packet, so that it ends up alone in a block of its size */
#include "net/stream/input.h"

/* Returns how many bytes of the packet the block can have; 0: it does not follow the plan. */
static size_t
get_capacity(const Buf *in, InputPlan plan)
{
	if (in->start != plan.headroom || in->room < in->end + plan.tailroom)
		return 0;

	size_t capacity = in->room - plan.headroom - plan.tailroom;

	return capacity <= plan.size ? capacity : 0;
}

static void
resize(Buf *in, InputPlan plan, size_t capacity)
{
	size_t room = plan.headroom + capacity + plan.tailroom;

	if (in->start == plan.headroom) {
		*in = (Buf){g_realloc(in->data, room), in->start, in->end, room};
		return;
	}

	Buf block = {g_malloc(room), plan.headroom, plan.headroom, room};

	buf_append_bytes(&block, buf_bytes(in));
	buf_free(in);
	*in = block;
}

size_t
input_reserve(Buf *in, InputPlan plan, size_t unread)
{
	size_t arrived = MIN(buf_size(in) + MAX(unread, 1), plan.size);

	g_assert(in->data != NULL && buf_size(in) < plan.size);
	if (get_capacity(in, plan) < arrived)
		resize(in, plan, MIN(MAX(2 * arrived, INPUT_LEAST_BYTES), plan.size));
	return get_capacity(in, plan) - buf_size(in);
}

bool
input_is_complete(const Buf *in, InputPlan plan)
{
	return plan.size != 0 && buf_size(in) == plan.size && get_capacity(in, plan) == plan.size;
}
