/* SPDX-License-Identifier: Apache-2.0 */
/* request.c - a SEGMENT_PULL or SEGMENT_KEEP, from the side of the node that asks */
#include "segments/request.h"

#define MAX_WHY_BYTES 1024

/* For each member. Reads and copies have a window each, so that neither holds up the other. */
#define WINDOW_BYTES (8 * SEGMENT_PIECE_BYTES)

/* What has arrived from a member counts half as much after this time; see update_window_limit(). */
#define HALF_LIFE_MS 100

/* Only so much is allocated on the word of another node. */
#define MAX_RESERVED_BYTES (UINT64_C(16) << 20)

/* NULL: the member is this node, or has gone. */
static uint64_t *
find_window(const Request *request, const Locations *locations)
{
	SegmentPeer *peer = g_hash_table_lookup(locations->by_disk, &request->disk);

	return peer != NULL ? &peer->pulled_bytes[request->msg.offset == WHOLE_FILE] : NULL;
}

/* Copies ask ahead only for what the link has lately carried, or a thin one would delay hellos. */
static uint64_t
update_window_limit(const Request *request, const Locations *locations)
{
	SegmentPeer *peer = g_hash_table_lookup(locations->by_disk, &request->disk);

	if (peer == NULL || request->msg.offset != WHOLE_FILE)
		return WINDOW_BYTES;
	if (peer->faded_ms == 0)
		peer->arrived_bytes = WINDOW_BYTES;
	else if (peer->pulled_bytes[1] > 0)
		peer->arrived_bytes >>=
			MIN(locations->now_ms / HALF_LIFE_MS - peer->faded_ms / HALF_LIFE_MS, 63);
	peer->faded_ms = locations->now_ms;
	return CLAMP(2 * peer->arrived_bytes, SEGMENT_PIECE_BYTES, WINDOW_BYTES);
}

/* A piece that is only waiting for a thin link must not be asked for again. */
static int64_t
get_patience_ms(const Request *request, const Locations *locations)
{
	const SegmentPeer *peer = g_hash_table_lookup(locations->by_disk, &request->disk);

	return CLAMP(peer != NULL ? 3 * peer->piece_ms : 0, SEGMENT_REPEAT_MS,
	             SEGMENT_TIMEOUT_MS / 3);
}

static void
set_window_bytes(Request *request, const Locations *locations, uint64_t n_bytes)
{
	uint64_t *all = find_window(request, locations);

	if (all != NULL)
		*all = *all - MIN(*all, request->window_bytes) + n_bytes;
	request->window_bytes = n_bytes;
}

static void
end(Request *request, const SegmentPeer *peer, VmqSegmentResult result, VmqBytes why)
{
	g_assert(request->state == REQUEST_OPEN);
	request->state = REQUEST_ENDED;
	request->result = result;
	if (result == VMQ_SEGMENT_OK)
		return;
	if (!wire_is_name(why, MAX_WHY_BYTES))
		why = vmq_bytes("see its log");
	request->why = g_strdup_printf("node %s: %.*s",
	                               peer != NULL && peer->member != NULL ? peer->member->name
	                                                                    : "(gone)",
	                               (int) why.size, (const char *) why.data);
}

void
request_begin(Request *request, Locations *locations, const SegmentPeer *peer, SegmentMessage msg)
{
	g_assert(request->state == REQUEST_NONE);
	msg.id = ++locations->last_id;
	*request = (Request){REQUEST_OPEN,
	                     peer->process,
	                     peer->disk,
	                     msg,
	                     .began_ms = locations->now_ms,
	                     .heard_ms = locations->now_ms,
	                     .bytes = g_byte_array_new(),
	                     .size = msg.size};
	g_hash_table_insert(locations->requests, &request->msg.id, request);
	request_run(request, locations);
}

void
request_clear(Request *request, const Locations *locations)
{
	set_window_bytes(request, locations, 0);
	g_hash_table_remove(locations->requests, &request->msg.id);
	g_clear_pointer(&request->bytes, g_byte_array_unref);
	g_free(request->why);
	*request = (Request){REQUEST_NONE};
}

static void
ask_for_piece(Request *request, Locations *locations)
{
	uint64_t position = request->bytes->len + request->window_bytes;
	uint64_t rest = request->size > position ? request->size - position : SEGMENT_PIECE_BYTES;

	/* The pauses grow, as repetitions make a slow link slower. */
	request->repeat_ms = locations->now_ms + MAX(get_patience_ms(request, locations),
	                                             (locations->now_ms - request->heard_ms) / 2);
	request->msg.position = position;
	set_window_bytes(request, locations,
	                 request->window_bytes + MIN(rest, SEGMENT_PIECE_BYTES));
	locations_send(locations, request->process, request->msg);
}

/* It asks ahead only while pieces come: a node that is still reading the file answers only one pull. */
static void
run_pull(Request *request, Locations *locations)
{
	const uint64_t *window = find_window(request, locations);
	uint64_t        limit = update_window_limit(request, locations);

	if (request->window_bytes == 0) {
		request->heard_ms = locations->now_ms; /* no answer is due */
	} else if (locations->now_ms >= request->repeat_ms) {
		set_window_bytes(request, locations, 0);
		ask_for_piece(request, locations);
	}

	bool is_flowing = request->bytes->len > 0 &&
	                  locations->now_ms - request->heard_ms < SEGMENT_REPEAT_MS;

	while ((window != NULL ? *window : request->window_bytes) < limit &&
	       (request->window_bytes == 0 ||
	        (is_flowing && request->bytes->len + request->window_bytes < request->size)))
		ask_for_piece(request, locations);
}

void
request_run(Request *request, Locations *locations)
{
	if (request->state != REQUEST_OPEN)
		return;

	const SegmentPeer *peer = locations_find(locations, request->process);

	if (peer == NULL || !peer->is_heard ||
	    locations->now_ms - request->heard_ms >= SEGMENT_TIMEOUT_MS) {
		end(request, peer, VMQ_SEGMENT_AWAY,
		    vmq_bytes("it does not answer; start or reconnect it, or check its disk"));
	} else if (request->msg.kind == SEGMENT_PULL) {
		run_pull(request, locations);
	} else if (locations->now_ms >= request->repeat_ms) {
		request->repeat_ms = locations->now_ms + SEGMENT_REPEAT_MS;
		locations_send(locations, request->process, request->msg);
	}
}

static void
take_piece(Request *request, const Locations *locations, const SegmentMessage *piece)
{
	uint64_t ahead = request->window_bytes - MIN(request->window_bytes, SEGMENT_PIECE_BYTES);
	SegmentPeer *peer = g_hash_table_lookup(locations->by_disk, &request->disk);

	if (peer != NULL) {
		peer->arrived_bytes += piece->bytes.size;
		peer->piece_ms = locations->now_ms - request->heard_ms;
	}
	if (piece->position == 0) {
		g_byte_array_set_size(request->bytes, (guint) MIN(piece->size, MAX_RESERVED_BYTES));
		g_byte_array_set_size(request->bytes, 0);
	}
	g_byte_array_append(request->bytes, piece->bytes.data, (guint) piece->bytes.size);
	request->size = piece->size;
	request->repeat_ms = locations->now_ms + get_patience_ms(request, locations);
	set_window_bytes(request, locations, ahead);
}

void
request_take(const Locations *locations, const SegmentPeer *from, const SegmentMessage *msg)
{
	Request *request = g_hash_table_lookup(locations->requests, &msg->id);

	if (request == NULL)
		return;

	bool fits = request->msg.kind == SEGMENT_PULL
	                    ? msg->kind == SEGMENT_PIECE
	                    : msg->kind == SEGMENT_KEEPING || msg->kind == SEGMENT_KEPT;

	if (request->state != REQUEST_OPEN || !fits || from->process != request->process)
		return;
	if (msg->result != VMQ_SEGMENT_OK || msg->kind == SEGMENT_KEPT) {
		request->size = MIN(msg->size, INT32_MAX);
		end(request, from, (VmqSegmentResult) msg->result, msg->bytes);
	} else if (msg->kind == SEGMENT_PIECE && msg->position == request->bytes->len) {
		take_piece(request, locations, msg);
		if (request->bytes->len == msg->size)
			end(request, from, VMQ_SEGMENT_OK, (VmqBytes){0});
	}
	request->heard_ms = locations->now_ms;
}

GBytes *
request_steal_bytes(Request *request)
{
	g_assert(request->state == REQUEST_ENDED && request->result == VMQ_SEGMENT_OK);
	return g_byte_array_free_to_bytes(g_steal_pointer(&request->bytes));
}
