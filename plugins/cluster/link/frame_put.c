/* SPDX-License-Identifier: Apache-2.0 */
/* frame_put.c - encodes the messages that nodes send over links */
#include "link/frame_priv.h"

#include <string.h>

/* ---- encoding of values ---- */

/* These functions write at `at`, and return where the next value goes. */

static size_t
number_size(uint64_t value)
{
	return value <= 250 ? 1 : value <= UINT16_MAX ? 3 : value <= UINT32_MAX ? 5 : 9;
}

static uint8_t *
put_u8(uint8_t *at, uint8_t value)
{
	*at = value;
	return at + 1;
}

static uint8_t *
put_le(uint8_t *at, uint64_t value, size_t size)
{
	memcpy(at, &(uint64_t){GUINT64_TO_LE(value)}, size);
	return at + size;
}

static uint8_t *
put_number(uint8_t *at, uint64_t value)
{
	size_t size = number_size(value);

	if (size == 1)
		return put_u8(at, (uint8_t) value);
	at = put_u8(at, size == 3 ? MARK_U16 : size == 5 ? MARK_U32 : MARK_U64);
	return put_le(at, value, size - 1);
}

static uint8_t *
put_bytes(uint8_t *at, VmqBytes bytes)
{
	at = put_number(at, bytes.size);
	if (bytes.size > 0)
		memcpy(at, bytes.data, bytes.size);
	return at + bytes.size;
}

static uint8_t *
put_string(uint8_t *at, const char *string)
{
	return put_bytes(at, vmq_bytes(string));
}

static size_t
max_strings_size(const GPtrArray *strings)
{
	size_t size = NUMBER_BYTES;

	for (guint i = 0; strings != NULL && i < strings->len; i++)
		size += NUMBER_BYTES + strlen(strings->pdata[i]);
	return size;
}

static uint8_t *
put_strings(uint8_t *at, const GPtrArray *strings)
{
	at = put_number(at, strings != NULL ? strings->len : 0);
	for (guint i = 0; strings != NULL && i < strings->len; i++)
		at = put_string(at, strings->pdata[i]);
	return at;
}

/* ---- encoding of trailers ---- */

static size_t
max_trailer_size(const Trailer *trailer)
{
	/* Each record has a type, a length, and a number or bytes. */
	return trailer == NULL ? 0
	                       : TRAILER_TAG_BYTES + TRAILER_N_TYPES * (1 + 2 * NUMBER_BYTES) +
	                                 trailer->caps.size + trailer->properties.size +
	                                 trailer->group.size + trailer->connection.size +
	                                 trailer->membership.size;
}

static uint8_t *
put_number_record(uint8_t *at, TrailerType type, uint64_t value)
{
	at = put_number(put_u8(at, type), number_size(value));
	return put_number(at, value);
}

static uint8_t *
put_trailer(uint8_t *at, const Trailer *trailer)
{
	if (trailer == NULL)
		return at;
	for (size_t i = 0; i < TRAILER_TAG_BYTES; i++)
		at = put_u8(at, (uint8_t) TRAILER_TAG[i]);
	if (trailer->caps.size > 0)
		at = put_bytes(put_u8(at, TRAILER_CAPS), trailer->caps);
	if (trailer->properties.size > 0)
		at = put_bytes(put_u8(at, TRAILER_PROPERTIES), trailer->properties);
	if (trailer->expiry_s != VMQ_NO_EXPIRY)
		at = put_number_record(at, TRAILER_EXPIRY, trailer->expiry_s);
	if (trailer->stamp != 0) {
		at = put_number(put_u8(at, TRAILER_STAMP), 8);
		at = put_le(at, trailer->stamp, 8);
	}
	if (trailer->flags != 0)
		at = put_number_record(at, TRAILER_FLAGS, trailer->flags);
	if (trailer->max_frame != 0)
		at = put_number_record(at, TRAILER_MAX_FRAME, trailer->max_frame);
	if (trailer->process != 0)
		at = put_number_record(at, TRAILER_PROCESS, trailer->process);
	if (trailer->number != 0)
		at = put_number_record(at, TRAILER_NUMBER, trailer->number);
	if (trailer->group.data != NULL)
		at = put_bytes(put_u8(at, TRAILER_GROUP), trailer->group);
	if (trailer->refusals != 0)
		at = put_number_record(at, TRAILER_REFUSALS, trailer->refusals);
	if (trailer->worker != 0)
		at = put_number_record(at, TRAILER_WORKER, trailer->worker);
	if (trailer->connection.size > 0)
		at = put_bytes(put_u8(at, TRAILER_CONNECTION), trailer->connection);
	if (trailer->membership.size > 0)
		at = put_bytes(put_u8(at, TRAILER_MEMBERSHIP), trailer->membership);
	if (trailer->sender != 0)
		at = put_number_record(at, TRAILER_SENDER, trailer->sender);
	if (trailer->returns != 0)
		at = put_number_record(at, TRAILER_RETURNS, trailer->returns);
	return at;
}

/* ---- encoding of frames ---- */

/*
 * Appends room for the length, the type and `max_size` more bytes. Returns where these begin, so
 * that they can be written without further checks; end() then sets the length and cuts the rest
 * off.
 */
static uint8_t *
begin(GByteArray *out, FrameType type, size_t max_size, guint *start)
{
	int number =
		type < FRAME_PUSHED ? (int) type : (int) type - FRAME_PUSHED + FIRST_ADDED_TYPE;

	*start = out->len;
	g_byte_array_set_size(out, out->len + FRAME_HEAD_BYTES + 1 + (guint) max_size);
	return put_u8(out->data + *start + FRAME_HEAD_BYTES, (uint8_t) number);
}

static void
end(GByteArray *out, guint start, const uint8_t *at)
{
	guint    used = (guint) (at - (out->data + start));
	uint32_t size = GUINT32_TO_BE(used - FRAME_HEAD_BYTES);

	memcpy(out->data + start, &size, FRAME_HEAD_BYTES);
	out->len = start + used;
}

void
frame_put_hello(GByteArray *out, FrameType type, const char *node_id, const Trailer *trailer)
{
	size_t   max_size = NUMBER_BYTES + strlen(node_id) + 1 + max_trailer_size(trailer);
	guint    start;
	uint8_t *at = begin(out, type, max_size, &start);

	at = put_string(at, node_id);
	at = put_u8(at, FRAME_PROTOCOL_VERSION);
	end(out, start, put_trailer(at, trailer));
}

void
frame_put_publish(GByteArray *out, const FramePublish *publish, const Trailer *trailer)
{
	size_t max_size = 3 * NUMBER_BYTES + publish->topic.size + publish->payload.size + 2 +
	                  strlen(publish->origin) + max_trailer_size(trailer);
	guint    start;
	uint8_t *at = begin(out, FRAME_PUBLISH, max_size, &start);

	at = put_bytes(at, publish->topic);
	at = put_bytes(at, publish->payload);
	at = put_u8(at, publish->qos);
	at = put_u8(at, publish->retain);
	at = put_string(at, publish->origin);
	end(out, start, put_trailer(at, trailer));
}

void
frame_put_sync(GByteArray *out, const GPtrArray *filters)
{
	guint    start;
	uint8_t *at = begin(out, FRAME_SUBSCRIPTION_SYNC, max_strings_size(filters), &start);

	end(out, start, put_strings(at, filters));
}

void
frame_put_update(GByteArray *out, const GPtrArray *added, const GPtrArray *removed)
{
	size_t   max_size = max_strings_size(added) + max_strings_size(removed);
	guint    start;
	uint8_t *at = begin(out, FRAME_SUBSCRIPTION_UPDATE, max_size, &start);

	end(out, start, put_strings(put_strings(at, added), removed));
}

void
frame_put_ack(GByteArray *out, uint64_t number, uint64_t backlog)
{
	Trailer  trailer = {.expiry_s = VMQ_NO_EXPIRY, .number = backlog};
	guint    start;
	uint8_t *at = begin(out, FRAME_ACK, NUMBER_BYTES + max_trailer_size(&trailer), &start);

	end(out, start, put_trailer(put_number(at, number), backlog != 0 ? &trailer : NULL));
}

void
frame_put_paused(GByteArray *out, bool is_first)
{
	guint    start;
	uint8_t *at = begin(out, FRAME_PAUSED, 1, &start);

	end(out, start, put_u8(at, is_first));
}

void
frame_put_portion(GByteArray *out, FramePortion portion)
{
	guint    start;
	uint8_t *at = begin(out, FRAME_PORTION, 2 * NUMBER_BYTES, &start);

	end(out, start, put_number(put_number(at, portion.messages), portion.bytes));
}

void
frame_put_room(GByteArray *out, const FrameRoom *room)
{
	Trailer  trailer = {.expiry_s = VMQ_NO_EXPIRY, .flags = TRAILER_BEHIND};
	size_t   max_size = 6 * NUMBER_BYTES + room->group.size + max_trailer_size(&trailer);
	guint    start;
	uint8_t *at = begin(out, FRAME_ROOM, max_size, &start);

	at = put_bytes(at, room->group);
	at = put_number(put_number(at, room->arrived.messages), room->arrived.bytes);
	at = put_number(put_number(at, room->n_idle), room->n_free);
	at = put_number(at, room->n_share);
	end(out, start, put_trailer(at, room->is_behind ? &trailer : NULL));
}

void
frame_put_bound(GByteArray *out, const char *group, VmqStamp bound, bool is_blocked)
{
	Trailer  trailer = {.expiry_s = VMQ_NO_EXPIRY, .flags = TRAILER_BLOCKED};
	size_t   max_size = 2 * NUMBER_BYTES + strlen(group) + max_trailer_size(&trailer);
	guint    start;
	uint8_t *at = begin(out, FRAME_BOUND, max_size, &start);

	at = put_number(put_bytes(at, vmq_bytes(group)), bound);
	end(out, start, put_trailer(at, is_blocked ? &trailer : NULL));
}

void
frame_put_closed(GByteArray *out, FrameClosedStep step, const char *filter)
{
	guint    start;
	uint8_t *at = begin(out, FRAME_CLOSED, 2 * NUMBER_BYTES + strlen(filter), &start);

	end(out, start, put_number(put_string(at, filter), step));
}

void
frame_put_version(GByteArray *out, uint64_t version)
{
	guint    start;
	uint8_t *at = begin(out, FRAME_VERSION, NUMBER_BYTES, &start);

	end(out, start, put_number(at, version));
}

void
frame_put_agent(GByteArray *out, VmqBytes message)
{
	guint    start;
	uint8_t *at = begin(out, FRAME_AGENT, NUMBER_BYTES + message.size, &start);

	end(out, start, put_bytes(at, message));
}

void
frame_put_presence(GByteArray *out, VmqBytes connections)
{
	guint    start;
	uint8_t *at = begin(out, FRAME_PRESENCE, NUMBER_BYTES + connections.size, &start);

	end(out, start, put_bytes(at, connections));
}

void
frame_put_retained_sums(GByteArray *out, const uint64_t sums[VMQ_RETAINED_PARTS])
{
	guint    start;
	uint8_t *at =
		begin(out, FRAME_RETAINED_SUMS, VMQ_RETAINED_PARTS * sizeof(uint64_t), &start);

	for (unsigned i = 0; i < VMQ_RETAINED_PARTS; i++)
		at = put_le(at, sums[i], sizeof(uint64_t));
	end(out, start, at);
}

void
frame_put_slices(GByteArray *out, VmqBytes bytes)
{
	guint    start;
	uint8_t *at = begin(out, FRAME_SLICES, NUMBER_BYTES + bytes.size, &start);

	end(out, start, put_bytes(at, bytes));
}

/* The most bytes of a claim or answer besides its strings. */
#define CLAIM_BYTES (4 * NUMBER_BYTES + 8 + 1)

void
frame_put_claims(GByteArray *out, uint64_t series, const FrameClaim *claims, unsigned n)
{
	size_t max_size = 2 * NUMBER_BYTES + n * (size_t) CLAIM_BYTES;
	guint  start;

	for (unsigned i = 0; i < n; i++)
		max_size +=
			claims[i].client_id.size + claims[i].mount.size + claims[i].username.size;

	uint8_t *at = begin(out, FRAME_CLAIMS, max_size, &start);

	at = put_number(put_number(at, series), n);
	for (unsigned i = 0; i < n; i++) {
		at = put_le(put_number(at, claims[i].number), claims[i].stamp, 8);
		at = put_bytes(put_u8(at, claims[i].flags), claims[i].client_id);
		at = put_bytes(put_bytes(at, claims[i].mount), claims[i].username);
	}
	end(out, start, at);
}

void
frame_put_claim_answers(GByteArray *out, uint64_t series, uint64_t number,
                        const FrameClaimAnswer *answers, unsigned n)
{
	size_t max_size = 3 * NUMBER_BYTES + n * (size_t) CLAIM_BYTES;
	guint  start;

	for (unsigned i = 0; i < n; i++)
		max_size += answers[i].client_id.size + answers[i].mount.size;

	uint8_t *at = begin(out, FRAME_CLAIM_ANSWERS, max_size, &start);

	at = put_number(put_number(put_number(at, series), number), n);
	for (unsigned i = 0; i < n; i++) {
		at = put_u8(put_number(at, answers[i].number), answers[i].result);
		at = put_bytes(put_le(at, answers[i].stamp, 8), answers[i].client_id);
		at = put_bytes(at, answers[i].mount);
	}
	end(out, start, at);
}

static void
put_groups(GByteArray *out, bool is_first, const FrameGroup *groups, size_t n,
           const Trailer *trailer)
{
	size_t   max_size = 1 + NUMBER_BYTES + max_trailer_size(trailer);
	guint    start;
	uint8_t *at;

	for (size_t i = 0; i < n; i++)
		max_size += 3 * NUMBER_BYTES + groups[i].name.size;
	at = put_u8(begin(out, FRAME_GROUPS, max_size, &start), is_first);
	at = put_number(at, n);
	for (size_t i = 0; i < n; i++) {
		at = put_bytes(at, groups[i].name);
		at = put_number(at, groups[i].members.n_connected);
		at = put_number(at, groups[i].members.n_away);
	}
	end(out, start, put_trailer(at, trailer));
}

void
frame_put_groups(GByteArray *out, bool is_first, const FrameGroup *groups, size_t n)
{
	put_groups(out, is_first, groups, n, NULL);
}

void
frame_put_group(GByteArray *out, const FrameGroup *group, const Trailer *trailer)
{
	put_groups(out, false, group, 1, trailer);
}

void
frame_put_command(GByteArray *out, const FrameCommand *command)
{
	guint    start;
	uint8_t *at = begin(out, FRAME_COMMAND, 2 * NUMBER_BYTES + 1 + command->text.size, &start);

	at = put_u8(put_number(at, command->number), command->step);
	end(out, start, put_bytes(at, command->text));
}

void
frame_put_registry(GByteArray *out, const FrameRegistry *registry)
{
	guint    start;
	uint8_t *at = begin(out, FRAME_REGISTRY, NUMBER_BYTES + 1 + registry->bytes.size, &start);

	end(out, start, put_bytes(put_u8(at, registry->step), registry->bytes));
}

void
frame_put_echo(GByteArray *out, FrameType type, uint64_t number)
{
	Trailer  trailer = {.expiry_s = VMQ_NO_EXPIRY, .number = number};
	guint    start;
	uint8_t *at = begin(out, type, max_trailer_size(&trailer), &start);

	end(out, start, put_trailer(at, number != 0 ? &trailer : NULL));
}

void
frame_put_empty(GByteArray *out, FrameType type)
{
	guint    start;
	uint8_t *at = begin(out, type, 0, &start);

	end(out, start, at);
}
