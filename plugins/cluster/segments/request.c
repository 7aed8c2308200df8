/* SPDX-License-Identifier: Apache-2.0 */
/* request.c - a MEMO_PULL or MEMO_KEEP, from the side of the node that asks */
#include "segments/request.h"

#define MAX_WHY_BYTES 1024

static void
end(Request *request, const Fellow *fellow, VmqSegmentResult result, VmqBytes why)
{
	g_assert(request->state == REQUEST_OPEN);
	request->state = REQUEST_ENDED;
	request->result = result;
	if (result == VMQ_SEGMENT_OK)
		return;
	if (!wire_is_name(why, MAX_WHY_BYTES))
		why = vmq_bytes("see its log");
	request->why = g_strdup_printf("node %s: %.*s",
	                               fellow != NULL && fellow->member != NULL ? fellow->member->name
	                                                                        : "(gone)",
	                               (int) why.size, (const char *) why.data);
}

void
request_begin(Request *request, Census *census, uint64_t process, Memo memo)
{
	g_assert(request->state == REQUEST_NONE);
	memo.id = ++census->last_id;
	*request = (Request){REQUEST_OPEN, process, memo, .heard_ms = census->now_ms,
	                     .bytes = g_byte_array_new()};
	request_run(request, census);
}

void
request_clear(Request *request)
{
	g_clear_pointer(&request->bytes, g_byte_array_unref);
	g_free(request->why);
	*request = (Request){REQUEST_NONE};
}

void
request_run(Request *request, Census *census)
{
	if (request->state != REQUEST_OPEN)
		return;

	const Fellow *fellow = census_find(census, request->process);

	if (fellow == NULL || !fellow->is_heard ||
	    census->now_ms - request->heard_ms >= MEMO_TIMEOUT_MS) {
		end(request, fellow, VMQ_SEGMENT_AWAY,
		    vmq_bytes("it does not answer; start or reconnect it, or check its disk"));
	} else if (census->now_ms >= request->repeat_ms) {
		request->repeat_ms = census->now_ms + MEMO_REPEAT_MS;
		request->memo.position = request->bytes->len;
		census_send(census, request->process, request->memo);
	}
}

void
request_take(Request *request, const Census *census, const Fellow *from, const Memo *memo)
{
	bool fits = request->memo.kind == MEMO_PULL
	                    ? memo->kind == MEMO_PIECE
	                    : memo->kind == MEMO_KEEPING || memo->kind == MEMO_KEPT;

	if (request->state != REQUEST_OPEN || !fits || from->process != request->process ||
	    memo->id != request->memo.id)
		return;
	request->heard_ms = census->now_ms;
	if (memo->result != VMQ_SEGMENT_OK || memo->kind == MEMO_KEPT) {
		request->size = MIN(memo->size, INT32_MAX);
		end(request, from, (VmqSegmentResult) memo->result, memo->bytes);
	} else if (memo->kind == MEMO_PIECE && memo->position == request->bytes->len) {
		g_byte_array_append(request->bytes, memo->bytes.data, (guint) memo->bytes.size);
		request->repeat_ms = 0;
		if (request->bytes->len == memo->size)
			end(request, from, VMQ_SEGMENT_OK, (VmqBytes){0});
	}
}

GBytes *
request_steal_bytes(Request *request)
{
	g_assert(request->state == REQUEST_ENDED && request->result == VMQ_SEGMENT_OK);
	return g_byte_array_free_to_bytes(g_steal_pointer(&request->bytes));
}
