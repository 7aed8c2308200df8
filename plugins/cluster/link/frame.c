/* SPDX-License-Identifier: Apache-2.0 */
/* frame.c - encodes and decodes the messages that nodes send over links */
#include "link/frame.h"

#include "gossip/reader.h"

#include <string.h>

/* The first byte of a number above 250 tells its size (PROTOCOL.md, 6.5). */
#define MARK_U16 0xFB
#define MARK_U32 0xFC
#define MARK_U64 0xFD

/* The largest encoded number. */
#define NUMBER_BYTES 9

/* The types that vibemqd has added are numbered from here on (PROTOCOL.md, 7.4). */
#define FIRST_ADDED_TYPE 210

#define TRAILER_TAG       "MX\001"
#define TRAILER_TAG_BYTES 3

/* ---- decoding of values ---- */

/* A number of at most `width` bytes. */
static uint64_t
take_number(Reader *in, size_t width)
{
	uint8_t  mark = (uint8_t) reader_take_le(in, 1);
	size_t   size = mark == MARK_U16 ? 2 : mark == MARK_U32 ? 4 : 8;
	uint64_t value;

	if (mark < MARK_U16)
		return mark;
	if (mark > MARK_U64 || size > width) {
		reader_refuse(in, "a number that is too large");
		return 0;
	}
	value = reader_take_le(in, size);
	in->has_long_number |= value <= (size == 2 ? 250 : size == 4 ? UINT16_MAX : UINT32_MAX);
	return value;
}

static bool
take_bool(Reader *in)
{
	uint64_t value = reader_take_le(in, 1);

	if (value > 1)
		reader_refuse(in, "a boolean that is neither 0 nor 1");
	return value == 1;
}

static VmqBytes
take_bytes(Reader *in)
{
	return reader_take(in, take_number(in, 8));
}

static VmqBytes
take_string(Reader *in)
{
	return reader_check_utf8(in, take_bytes(in));
}

static FrameStrings
take_strings(Reader *in)
{
	FrameStrings strings = {.n = take_number(in, 8)};

	strings.rest = in->rest;
	/* Each string takes a byte at least, so a count that is too high ends this soon. */
	for (uint64_t i = 0; i < strings.n && in->why == NULL; i++)
		take_string(in);
	return strings;
}

static FrameClaim
take_claim(Reader *in)
{
	FrameClaim claim = {.number = take_number(in, 8)};

	claim.stamp = reader_take_le(in, 8);
	claim.flags = (uint8_t) reader_take_le(in, 1);
	claim.client_id = take_string(in);
	claim.mount = take_string(in);
	claim.username = take_string(in);
	return claim;
}

static FrameClaimAnswer
take_claim_answer(Reader *in)
{
	FrameClaimAnswer answer = {.number = take_number(in, 8)};

	answer.result = (uint8_t) reader_take_le(in, 1);
	answer.stamp = reader_take_le(in, 8);
	answer.client_id = take_string(in);
	answer.mount = take_string(in);
	return answer;
}

static FrameClaims
take_claims(Reader *in, FrameType type)
{
	FrameClaims claims = {.n = take_number(in, 8)};

	claims.rest = in->rest;
	for (uint64_t i = 0; i < claims.n && in->why == NULL; i++)
		if (type == FRAME_CLAIMS)
			take_claim(in);
		else
			take_claim_answer(in);
	return claims;
}

static FrameGroup
take_group(Reader *in)
{
	FrameGroup group = {.name = take_string(in)};

	group.members.n_connected = (uint32_t) take_number(in, 4);
	group.members.n_away = (uint32_t) take_number(in, 4);
	return group;
}

static FrameStrings
take_groups(Reader *in)
{
	FrameStrings groups = {.n = take_number(in, 8)};

	groups.rest = in->rest;
	for (uint64_t i = 0; i < groups.n && in->why == NULL; i++)
		take_group(in);
	return groups;
}

static FrameCopy
take_copy(Reader *in, FrameType type)
{
	FrameCopy copy = {.stream = take_number(in, 8)};

	copy.end = take_number(in, 8);
	if (type == FRAME_COPY)
		copy.units = take_bytes(in);
	else
		copy.is_complete = take_bool(in);
	return copy;
}

static FrameCommand
take_command(Reader *in)
{
	FrameCommand command = {.number = take_number(in, 8)};

	command.step = (uint8_t) reader_take_le(in, 1);
	command.text = take_string(in);
	return command;
}

/* ---- decoding of messages ---- */

static FrameType
type_of(uint64_t number)
{
	if (number < FRAME_PUSHED)
		return (FrameType) number;
	if (number >= FIRST_ADDED_TYPE && number - FIRST_ADDED_TYPE < FRAME_N_TYPES - FRAME_PUSHED)
		return (FrameType) (number - FIRST_ADDED_TYPE + FRAME_PUSHED);
	return FRAME_N_TYPES;
}

static void
take_message(Reader *in, Frame *frame)
{
	switch (frame->type) {
	case FRAME_HELLO:
	case FRAME_HELLO_ACK:
		frame->node_id = take_string(in);
		frame->version = (uint8_t) reader_take_le(in, 1);
		break;
	case FRAME_PUBLISH:
		frame->topic = take_string(in);
		frame->payload = take_bytes(in);
		frame->qos = (uint8_t) reader_take_le(in, 1);
		frame->retain = take_bool(in);
		frame->origin = take_string(in);
		break;
	case FRAME_SUBSCRIPTION_SYNC:
	case FRAME_SUBSCRIPTION_UPDATE:
		frame->added = take_strings(in);
		if (frame->type == FRAME_SUBSCRIPTION_UPDATE)
			frame->removed = take_strings(in);
		break;
	case FRAME_ACK:
	case FRAME_VERSION:
		frame->number = take_number(in, 8);
		break;
	case FRAME_AGENT:
	case FRAME_PRESENCE:
		frame->payload = take_bytes(in);
		break;
	case FRAME_RETAINED_SUMS:
		frame->sums = reader_take(in, VMQ_RETAINED_PARTS * sizeof(uint64_t));
		break;
	case FRAME_CLAIM_ANSWERS:
		frame->series = take_number(in, 8);
		frame->number = take_number(in, 8);
		frame->claims = take_claims(in, frame->type);
		break;
	case FRAME_CLAIMS:
		frame->series = take_number(in, 8);
		frame->claims = take_claims(in, frame->type);
		break;
	case FRAME_GROUPS:
		frame->is_first = take_bool(in);
		frame->groups = take_groups(in);
		break;
	case FRAME_COPY:
	case FRAME_COPY_STATE:
		frame->copy = take_copy(in, frame->type);
		break;
	case FRAME_COMMAND:
		frame->command = take_command(in);
		break;
	case FRAME_REGISTRY:
		frame->registry.step = (uint8_t) reader_take_le(in, 1);
		frame->registry.bytes = take_bytes(in);
		break;
	case FRAME_PAUSED:
		frame->is_first = take_bool(in);
		break;
	case FRAME_PORTION:
		frame->portion.messages = take_number(in, 8);
		frame->portion.bytes = take_number(in, 8);
		break;
	case FRAME_PING:
	case FRAME_PONG:
	case FRAME_GOODBYE:
	case FRAME_PUSHED:
		break;
	case FRAME_N_TYPES:
		reader_refuse(in, "an unknown type of message");
		break;
	}
}

bool
frame_decode(VmqBytes body, Frame *frame, const char **why)
{
	Reader in = {.rest = body};

	*frame = (Frame){.type = type_of(take_number(&in, 4))};
	take_message(&in, frame);
	frame->canonical = !in.has_long_number;
	frame->trailer = in.rest;
	*why = in.why;
	return in.why == NULL;
}

bool
frame_next_string(FrameStrings *strings, VmqBytes *string)
{
	Reader in = {.rest = strings->rest};

	if (strings->n == 0)
		return false;
	*string = take_bytes(&in);
	strings->rest = in.rest;
	strings->n--;
	return in.why == NULL;
}

bool
frame_next_claim(FrameClaims *claims, FrameClaim *claim)
{
	Reader in = {.rest = claims->rest};

	if (claims->n == 0)
		return false;
	*claim = take_claim(&in);
	claims->rest = in.rest;
	claims->n--;
	return in.why == NULL;
}

bool
frame_next_claim_answer(FrameClaims *answers, FrameClaimAnswer *answer)
{
	Reader in = {.rest = answers->rest};

	if (answers->n == 0)
		return false;
	*answer = take_claim_answer(&in);
	answers->rest = in.rest;
	answers->n--;
	return in.why == NULL;
}

bool
frame_next_group(FrameStrings *groups, FrameGroup *group)
{
	Reader in = {.rest = groups->rest};

	if (groups->n == 0)
		return false;
	*group = take_group(&in);
	groups->rest = in.rest;
	groups->n--;
	return in.why == NULL;
}

uint64_t
frame_get_sum(const Frame *frame, unsigned part)
{
	uint64_t sum;

	memcpy(&sum, frame->sums.data + part * sizeof(sum), sizeof(sum));
	return GUINT64_FROM_LE(sum);
}

FrameStatus
frame_cut(VmqBytes in, size_t max_bytes, VmqBytes *body, size_t *used)
{
	if (in.size < FRAME_HEAD_BYTES)
		return FRAME_NEED_MORE;

	size_t size = (size_t) in.data[0] << 24 | (size_t) in.data[1] << 16 |
	              (size_t) in.data[2] << 8 | in.data[3];

	*used = FRAME_HEAD_BYTES + size;
	if (size > max_bytes)
		return FRAME_TOO_LARGE;
	if (in.size < *used)
		return FRAME_NEED_MORE;
	*body = (VmqBytes){in.data + FRAME_HEAD_BYTES, size};
	return FRAME_WHOLE;
}

/* ---- decoding of trailers ---- */

static void
take_record(Reader *in, Trailer *out)
{
	uint8_t  type = (uint8_t) reader_take_le(in, 1);
	VmqBytes bytes = take_bytes(in);
	Reader   value = {.rest = bytes};

	if (in->why != NULL)
		return;
	switch (type) { /* records of later versions are ignored */
	case TRAILER_CAPS:
		out->caps = bytes;
		break;
	case TRAILER_PROPERTIES:
		out->properties = bytes;
		break;
	case TRAILER_EXPIRY:
		out->expiry_s = (uint32_t) take_number(&value, 4);
		break;
	case TRAILER_STAMP:
		out->stamp = reader_take_le(&value, 8);
		break;
	case TRAILER_FLAGS:
		out->flags = take_number(&value, 8);
		break;
	case TRAILER_MAX_FRAME:
		out->max_frame = take_number(&value, 8);
		break;
	case TRAILER_PROCESS:
		out->process = take_number(&value, 8);
		break;
	case TRAILER_NUMBER:
		out->number = take_number(&value, 8);
		break;
	case TRAILER_GROUP:
		out->group = reader_check_utf8(in, bytes);
		break;
	case TRAILER_REFUSALS:
		out->refusals = take_number(&value, 8);
		break;
	case TRAILER_CONNECTION:
		out->connection = bytes;
		break;
	case TRAILER_WORKER:
		out->worker = (uint8_t) take_number(&value, 1);
		break;
	}
	if (value.why != NULL)
		reader_refuse(in, value.why);
}

bool
trailer_decode(VmqBytes bytes, Trailer *out)
{
	Reader   in = {.rest = bytes};
	VmqBytes tag = reader_take(&in, TRAILER_TAG_BYTES);

	*out = (Trailer) TRAILER_INIT;
	if (in.why != NULL || memcmp(tag.data, TRAILER_TAG, TRAILER_TAG_BYTES) != 0)
		return false;
	while (in.rest.size > 0 && in.why == NULL)
		take_record(&in, out);
	if (in.why != NULL)
		*out = (Trailer) TRAILER_INIT;
	return in.why == NULL;
}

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
	for (size_t i = 0; i < size; i++)
		at[i] = (uint8_t) (value >> 8 * i);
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
	                                 trailer->group.size + trailer->connection.size;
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
	memcpy(at, TRAILER_TAG, TRAILER_TAG_BYTES);
	at += TRAILER_TAG_BYTES;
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
	g_byte_array_set_size(out, start + used);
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
frame_put_ack(GByteArray *out, uint64_t number)
{
	guint    start;
	uint8_t *at = begin(out, FRAME_ACK, NUMBER_BYTES, &start);

	end(out, start, put_number(at, number));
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
	uint8_t *at = begin(out, FRAME_PORTION, 2 * (size_t) NUMBER_BYTES, &start);

	end(out, start, put_number(put_number(at, portion.messages), portion.bytes));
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

void
frame_put_groups(GByteArray *out, bool is_first, const FrameGroup *groups, size_t n)
{
	size_t   max_size = 1 + NUMBER_BYTES;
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
	end(out, start, at);
}

void
frame_put_copy(GByteArray *out, const FrameCopy *copy)
{
	guint    start;
	uint8_t *at = begin(out, FRAME_COPY, 3 * NUMBER_BYTES + copy->units.size, &start);

	at = put_number(put_number(at, copy->stream), copy->end);
	end(out, start, put_bytes(at, copy->units));
}

void
frame_put_copy_state(GByteArray *out, const FrameCopy *copy)
{
	guint    start;
	uint8_t *at = begin(out, FRAME_COPY_STATE, 2 * NUMBER_BYTES + 1, &start);

	at = put_number(put_number(at, copy->stream), copy->end);
	end(out, start, put_u8(at, copy->is_complete));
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
