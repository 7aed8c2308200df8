/* SPDX-License-Identifier: Apache-2.0 */
/* seal.c - one segment in the making */
#include "queue/seal.h"

#include "core/storage/durable.h"
#include "journal/steady.h"
#include "queue/records.h"
#include "segment/block.h"

#include <vibemq/loop.h>

static bool
is_sealable(void *seal, Delivery *delivery)
{
	return seal_accepts(delivery, ((const Seal *) seal)->group != NULL);
}

/* ---- the file ---- */

void
seal_free(void *data)
{
	Seal *seal = data;

	for (guint i = 0; i < seal->deliveries->len; i++)
		delivery_clear(&g_array_index(seal->deliveries, Delivery, i));
	g_array_unref(seal->deliveries);
	g_clear_pointer(&seal->file, g_bytes_unref);
	sharing_drop(&seal->segment.name);
	g_free(seal->offsets);
	g_free(seal->group);
	g_free(seal);
}

/* The name outlasts a restart, and `queued_s` a setting of the clock. */
static int64_t
get_age_ms(const Delivery *delivery)
{
	VmqStamp name = delivery->retain ? 0 : delivery->msg->name;
	int64_t  named_ms = name != 0 ? steady_get_age_ms(name) : 0;
	int64_t  queued_s = delivery->n_ids <= 1 ? delivery->queued_s : 0;

	return MAX(named_ms, queued_s != 0 ? vmq_now_ms() - (queued_s + 1) * 1000 : 0);
}

static void
seal_add(Seal *seal, const Delivery *delivery)
{
	Segment *segment = &seal->segment;
	VmqMsg  *msg = delivery->msg;

	if (segment->n == 0)
		segment->oldest_ms = MAX(segment->oldest_ms - get_age_ms(delivery), 1);
	if (msg->expires_ms == 0) {
		segment->expires_ms = 0;
	} else if (segment->n == 0 || segment->expires_ms != 0) {
		int64_t wall_ms = msg->expires_ms + steady_ahead_ms() - segment->shift_ms;

		segment->expires_ms = MAX(segment->expires_ms, wall_ms);
	}
	segment->has_qos0 |= delivery->qos == 0;
	segment->n++;
	segment->bytes += delivery_bytes(delivery);
}

static void
copy_piece(Seal *seal, const Resident *resident, const Piece *piece)
{
	for (uint32_t i = piece->first; i < piece->end; i++) {
		if (!is_sealable(seal, resident_at(resident, i)))
			continue;

		Delivery copy = delivery_copy(resident_at(resident, i));

		g_array_append_val(seal->deliveries, copy);
	}
}

static Tail
get_tail(const QueueState *state)
{
	return (Tail){&state->resident, state->sealed != NULL ? state->sealed->names : NULL,
	              state_get_owner(state).group != 0};
}

Seal *
seal_new(const QueueState *state, uint64_t most_bytes)
{
	QueueOwner      owner = state_get_owner(state);
	const Resident *resident = &state->resident;
	Tail            tail = get_tail(state);
	Piece           piece = sharing_plan(&tail, most_bytes, -steady_skew_ms());

	if (piece.kind == PIECE_COMING)
		return NULL;

	Seal *seal = g_new(Seal, 1);

	*seal = (Seal){.ops = state->queue->ops,
	               .addr = owner.addr,
	               .kind = piece.kind,
	               .segment = {piece.place.name, piece.place.offset, piece.place.n_skipped,
	                           .own_id = piece.place.own_id, .shift_ms = piece.place.shift_ms,
	                           .is_private = true},
	               .deliveries = g_array_new(FALSE, FALSE, sizeof(Delivery)),
	               .group = owner.group != 0 ? g_strdup(owner.name) : NULL};
	seal->segment.oldest_ms = steady_now_ms() - piece.place.shift_ms;
	seal->segment.is_broadcast = piece.broadcast_bytes > piece.bytes / 2;
	seal->segment.is_shared = piece.kind != PIECE_OWN;
	for (uint32_t i = piece.first; i < piece.end; i++)
		if (is_sealable(seal, resident_at(resident, i)))
			seal_add(seal, resident_at(resident, i));
	copy_piece(seal, resident, &piece);
	return seal;
}

uint64_t
seal_add_filler(Seal *seal, const QueueState *other, uint64_t most_bytes, uint32_t *n_steps)
{
	Tail  tail = get_tail(other);
	Piece filler;

	g_assert(seal->kind == PIECE_FILLER);
	if (tail.is_of_group ||
	    !sharing_add_filler(&seal->segment.name, &tail, most_bytes, n_steps, &filler))
		return 0;
	copy_piece(seal, &other->resident, &filler);
	return filler.bytes;
}

void
seal_pack(void *data)
{
	Seal        *seal = data;
	BlockWriter *writer = block_writer_new(&seal->segment.name);
	Buf          ids = {0};

	seal->offsets = g_new(uint32_t, seal->deliveries->len);
	for (guint i = 0; i < seal->deliveries->len; i++) {
		const Delivery *delivery = &g_array_index(seal->deliveries, Delivery, i);
		VmqGrant        grant = delivery_grant(delivery);
		StepRecord      step =
			durable_describe_receiver(&grant, delivery->qos, delivery->retain, &ids);
		Record receiver = record_from_step(&step), message;

		durable_describe(delivery->msg, &message);
		if (message.time_ms != 0)
			message.time_ms -= (uint64_t) seal->segment.shift_ms;
		receiver.filter = record_string(seal->group);
		seal->offsets[i] = block_writer_add(writer, message, receiver);
	}
	buf_free(&ids);
	seal->file = block_writer_finish(writer);
}

/* ---- the file replaces the deliveries ---- */

static bool
is_same(const Delivery *a, const Delivery *b)
{
	return a->msg == b->msg && a->qos == b->qos && a->retain == b->retain;
}

/* The end of the segment that the queue still has without a gap. `first` is set to its index there. */
static Segment
find_rest(Seal *seal, const Resident *resident, uint32_t *first)
{
	const Delivery *copies = (const void *) seal->deliveries->data;
	Segment         rest = seal->segment;
	uint32_t        end = 0;

	for (uint32_t i = 0, n_seen = 0; i < resident->n && (n_seen < rest.n || end == 0); i++) {
		if (!is_sealable(seal, resident_at(resident, i)))
			continue;
		n_seen++;
		if (is_same(resident_at(resident, i), &copies[rest.n - 1]))
			end = i + 1;
	}
	rest.n_skipped = rest.n;
	rest.bytes = rest.n = 0;
	for (*first = end; *first > 0; (*first)--) {
		Delivery *delivery = resident_at(resident, *first - 1);

		if (!is_sealable(seal, delivery))
			continue;
		if (rest.n_skipped == 0 || !is_same(delivery, &copies[rest.n_skipped - 1]))
			break;
		rest.bytes += delivery_bytes(&copies[--rest.n_skipped]);
		rest.n++;
	}
	rest.n_skipped += seal->segment.n_skipped;
	return rest;
}

/*
 * Members of a group take jobs out of turn, so its queue may never begin like a file. The first `n` deliveries
 * then go ahead of the segment. That keeps the order only if nothing is there yet.
 */
static bool
put_ahead(Seal *seal, QueueState *state, uint32_t n)
{
	if (state->sealed != NULL || state->resident.parts[PART_AHEAD].n > 0)
		return false;
	for (uint32_t i = 0; i < n; i++)
		if (!is_sealable(seal, resident_at(&state->resident, i)))
			return false;

	g_autoptr(GArray) first = resident_extract(&state->resident, NULL, NULL, n);

	for (guint i = 0; i < first->len; i++) {
		Delivery *delivery = &g_array_index(first, Delivery, i);

		delivery_write_drop(state->queue, delivery);
		delivery->is_ahead = true;
		delivery_write(state->queue, delivery);
		resident_push(&state->resident, PART_AHEAD, delivery);
	}
	return true;
}

bool
seal_replace(Seal *seal, QueueState *state)
{
	uint32_t first;
	Segment  rest = find_rest(seal, &state->resident, &first);

	if (rest.n == 0 || (first > 0 && !put_ahead(seal, state, first)))
		return false;

	g_autoptr(GArray) sealed = resident_extract(&state->resident, is_sealable, seal, rest.n);

	if (state->sealed == NULL)
		state->horizon = delivery_rank(&g_array_index(sealed, Delivery, 0));
	for (guint i = 0; i < sealed->len; i++) {
		delivery_write_drop(state->queue, &g_array_index(sealed, Delivery, i));
		delivery_clear(&g_array_index(sealed, Delivery, i));
	}
	sealed_add(state, &rest, false);
	return true;
}
