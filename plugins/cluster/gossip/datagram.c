/* SPDX-License-Identifier: Apache-2.0 */
/* datagram.c - decodes and encodes gossip datagrams */
#include "gossip/datagram.h"

#include "gossip/reader.h"

#include <string.h>
#include <zstd.h>

#define MAGIC 45139u

typedef enum { BLOCK_END, BLOCK_ZSTD, BLOCK_RAW } BlockType;
typedef enum { OP_NODE, OP_KEY, OP_MAX_VERSION } OpType;

/* ---- reading: strings, addresses, identities (PROTOCOL.md, 2.2 to 2.4) ---- */

static VmqBytes
take_string(Reader *in)
{
	return reader_check_utf8(in, reader_take(in, reader_take_le(in, 2)));
}

static NodeAddress
take_address(Reader *in)
{
	NodeAddress address = {.ip_version = (uint8_t) reader_take_le(in, 1)};

	if (in->why == NULL && address.ip_version != 4 && address.ip_version != 6)
		reader_refuse(in, "an unknown IP version");

	VmqBytes ip = reader_take(in, address.ip_version == 4 ? 4 : 16);

	if (ip.size > 0)
		memcpy(address.ip, ip.data, ip.size);
	address.port = (uint16_t) reader_take_le(in, 2);
	return address;
}

/* Names are copied, so that they end with a NUL. */
static NodeId
take_id(Reader *in, GStringChunk *names)
{
	VmqBytes name = take_string(in);

	if (name.size > 0 && memchr(name.data, 0, name.size) != NULL)
		reader_refuse(in, "a node name with a NUL byte");

	NodeId id = {.generation = reader_take_le(in, 8)};

	id.address = take_address(in);
	if (in->why == NULL)
		id.name = g_string_chunk_insert_len(names, (const char *) name.data,
		                                    (gssize) name.size);
	return id;
}

/* ---- reading: blocks (PROTOCOL.md, 1.4) ---- */

static void
decompress(Reader *in, VmqBytes packed, GByteArray *unpacked)
{
	guint before = unpacked->len;

	g_byte_array_set_size(unpacked, before + BLOCK_MAX_UNPACKED);

	size_t size = ZSTD_decompress(unpacked->data + before, BLOCK_MAX_UNPACKED, packed.data,
	                              packed.size);

	if (ZSTD_isError(size)) {
		reader_refuse(in, "a block that cannot be decompressed");
		size = 0;
	}
	g_byte_array_set_size(unpacked, before + (guint) size);
}

/* The contents of all blocks up to the end block. */
static GByteArray *
take_blocks(Reader *in, size_t max_unpacked)
{
	GByteArray *unpacked = g_byte_array_new();

	for (;;) {
		BlockType type = (BlockType) reader_take_le(in, 1);

		if (in->why != NULL || type == BLOCK_END)
			return unpacked;
		if (type != BLOCK_ZSTD && type != BLOCK_RAW) {
			reader_refuse(in, "an unknown block type");
			return unpacked;
		}

		VmqBytes data = reader_take(in, reader_take_le(in, 2));

		if (in->why != NULL)
			return unpacked;
		if (type == BLOCK_RAW)
			g_byte_array_append(unpacked, data.data, (guint) data.size);
		else
			decompress(in, data, unpacked);
		if (unpacked->len > max_unpacked)
			reader_refuse(in, "too much when decompressed");
	}
}

/* ---- reading: digest (PROTOCOL.md, 2.5) ---- */

static void
take_entry(Reader *in, GossipMsg *msg)
{
	DigestEntry entry = {.id = take_id(in, msg->names)};

	entry.heartbeat = reader_take_le(in, 8);
	entry.gc_version = reader_take_le(in, 8);
	entry.max_version = reader_take_le(in, 8);
	if (msg->digest->len == DATAGRAM_MAX_NODES)
		reader_refuse(in, "too many nodes");
	if (in->why == NULL)
		g_array_append_val(msg->digest, entry);
}

static void
take_digest(Reader *in, GossipMsg *msg, size_t max_unpacked)
{
	msg->digest = g_array_new(FALSE, FALSE, sizeof(DigestEntry));
	if (msg->version == 0) {
		for (uint64_t n = reader_take_le(in, 2); n > 0 && in->why == NULL; n--)
			take_entry(in, msg);
		return;
	}
	msg->unpacked_digest = take_blocks(in, max_unpacked);

	Reader entries = {.rest = {msg->unpacked_digest->data, msg->unpacked_digest->len},
	                  .why = in->why};

	while (entries.rest.size > 0 && entries.why == NULL)
		take_entry(&entries, msg);
	if (entries.why != NULL)
		reader_refuse(in, entries.why);
}

/* ---- reading: delta (PROTOCOL.md, 2.7) ---- */

static void
clear_delta(void *data)
{
	g_array_unref(((NodeDelta *) data)->keys);
}

static void
take_node(Reader *in, GossipMsg *msg)
{
	NodeDelta delta = {.id = take_id(in, msg->names)};

	delta.gc_version = reader_take_le(in, 8);
	delta.from_version = reader_take_le(in, 8);
	if (msg->deltas->len == DATAGRAM_MAX_NODES)
		reader_refuse(in, "too many nodes");
	if (in->why != NULL)
		return;
	delta.keys = g_array_new(FALSE, FALSE, sizeof(KeyOp));
	g_array_append_val(msg->deltas, delta);
}

static void
take_key(Reader *in, NodeDelta *delta)
{
	KeyOp op = {.key = take_string(in)};

	op.value = take_string(in);
	op.version = reader_take_le(in, 8);
	op.status = (KeyStatus) reader_take_le(in, 1);
	if (in->why == NULL && op.status > STATUS_TTL)
		reader_refuse(in, "an unknown key status");
	if (in->why == NULL && op.version <= delta->max_version)
		reader_refuse(in, "versions that do not ascend");
	if (in->why != NULL)
		return;
	delta->max_version = op.version;
	g_array_append_val(delta->keys, op);
}

static void
take_op(Reader *in, GossipMsg *msg)
{
	OpType     type = (OpType) reader_take_le(in, 1);
	NodeDelta *delta = msg->deltas->len > 0
	                           ? &g_array_index(msg->deltas, NodeDelta, msg->deltas->len - 1)
	                           : NULL;

	if (type == OP_NODE) {
		take_node(in, msg);
	} else if (type != OP_KEY && type != OP_MAX_VERSION) {
		reader_refuse(in, "an unknown operation");
	} else if (delta == NULL) {
		reader_refuse(in, "an operation before the first node");
	} else if (type == OP_KEY) {
		take_key(in, delta);
	} else {
		uint64_t max_version = reader_take_le(in, 8);

		delta->max_version = MAX(delta->max_version, max_version);
	}
}

static void
take_delta(Reader *in, GossipMsg *msg, size_t max_unpacked)
{
	msg->deltas = g_array_new(FALSE, FALSE, sizeof(NodeDelta));
	g_array_set_clear_func(msg->deltas, clear_delta);
	msg->unpacked = take_blocks(in, max_unpacked);

	Reader ops = {.rest = {msg->unpacked->data, msg->unpacked->len}, .why = in->why};
	g_autoptr(GHashTable) ids = node_id_table_new();

	while (ops.rest.size > 0 && ops.why == NULL)
		take_op(&ops, msg);
	for (guint i = 0; i < msg->deltas->len && ops.why == NULL; i++)
		if (!g_hash_table_add(ids, &g_array_index(msg->deltas, NodeDelta, i).id))
			reader_refuse(&ops, "a node twice in one delta");
	if (ops.why != NULL)
		reader_refuse(in, ops.why);
}

/* ---- reading: the datagram (PROTOCOL.md, 1.2) ---- */

GossipMsg *
datagram_decode_head(VmqBytes data, const char **why)
{
	g_autoptr(GossipMsg) msg = g_new0(GossipMsg, 1);
	Reader in = {.rest = data};

	msg->names = g_string_chunk_new(256);
	if (reader_take_le(&in, 2) != MAGIC)
		reader_refuse(&in, "not a gossip datagram");
	msg->version = (uint8_t) reader_take_le(&in, 1);
	if (msg->version > 1)
		reader_refuse(&in, "an unknown protocol version");

	uint8_t type = (uint8_t) reader_take_le(&in, 1);

	if (type > GOSSIP_BAD_CLUSTER)
		reader_refuse(&in, "an unknown message type");
	msg->type = (GossipType) type;
	if (in.why == NULL && (type == GOSSIP_SYN || type == GOSSIP_SYNACK))
		take_digest(&in, msg, DATAGRAM_MAX_UNPACKED_UNVERIFIED(data.size));
	if (in.why == NULL && type == GOSSIP_SYN)
		msg->cluster_id = take_string(&in);
	msg->rest = in.rest;
	*why = in.why;
	return in.why == NULL ? g_steal_pointer(&msg) : NULL;
}

bool
datagram_decode_delta(GossipMsg *msg, size_t max_unpacked, const char **why)
{
	Reader in = {.rest = msg->rest};

	if (msg->type == GOSSIP_SYNACK || msg->type == GOSSIP_ACK)
		take_delta(&in, msg, max_unpacked);
	msg->rest = in.rest;
	msg->is_partial = msg->type == GOSSIP_SYNACK && msg->rest.size >= PARTIAL_MARK_BYTES &&
	                  memcmp(msg->rest.data, PARTIAL_MARK, PARTIAL_MARK_BYTES) == 0;
	*why = in.why;
	return in.why == NULL;
}

GossipMsg *
datagram_decode(VmqBytes data, const char **why)
{
	g_autoptr(GossipMsg) msg = datagram_decode_head(data, why);

	if (msg == NULL || !datagram_decode_delta(msg, DATAGRAM_MAX_UNPACKED(data.size), why))
		return NULL;
	return g_steal_pointer(&msg);
}

void
gossip_msg_free(GossipMsg *msg)
{
	if (msg == NULL)
		return;
	g_clear_pointer(&msg->digest, g_array_unref);
	g_clear_pointer(&msg->deltas, g_array_unref);
	g_clear_pointer(&msg->unpacked, g_byte_array_unref);
	g_clear_pointer(&msg->unpacked_digest, g_byte_array_unref);
	g_clear_pointer(&msg->names, g_string_chunk_free);
	g_free(msg);
}

/* ---- writing: strings and identities ---- */

static void
put_le(GByteArray *out, uint64_t value, unsigned size)
{
	uint8_t bytes[8];

	for (unsigned i = 0; i < size; i++)
		bytes[i] = (uint8_t) (value >> 8 * i);
	g_byte_array_append(out, bytes, size);
}

void
datagram_put_string(GByteArray *out, VmqBytes text)
{
	g_assert(text.size <= UINT16_MAX);
	put_le(out, text.size, 2);
	if (text.size > 0)
		g_byte_array_append(out, text.data, (guint) text.size);
}

static void
put_id(GByteArray *out, const NodeId *id)
{
	datagram_put_string(out, vmq_bytes(id->name));
	put_le(out, id->generation, 8);
	put_le(out, id->address.ip_version, 1);
	g_byte_array_append(out, id->address.ip, id->address.ip_version == 4 ? 4 : 16);
	put_le(out, id->address.port, 2);
}

static size_t
id_size(const NodeId *id)
{
	return 2 + strlen(id->name) + 8 + 1 + (id->address.ip_version == 4 ? 4 : 16) + 2;
}

/* ---- writing: operations ---- */

size_t
ops_node_size(const NodeId *id)
{
	return 1 + id_size(id) + 16;
}

size_t
ops_key_size(const KeyOp *op)
{
	return 1 + 2 + op->key.size + 2 + op->value.size + 8 + 1;
}

void
ops_put_node(GByteArray *ops, const NodeId *id, uint64_t gc_version, uint64_t from_version)
{
	put_le(ops, OP_NODE, 1);
	put_id(ops, id);
	put_le(ops, gc_version, 8);
	put_le(ops, from_version, 8);
}

void
ops_put_key(GByteArray *ops, const KeyOp *op)
{
	put_le(ops, OP_KEY, 1);
	datagram_put_string(ops, op->key);
	datagram_put_string(ops, op->value);
	put_le(ops, op->version, 8);
	put_le(ops, op->status, 1);
}

void
ops_put_max_version(GByteArray *ops, uint64_t max_version)
{
	put_le(ops, OP_MAX_VERSION, 1);
	put_le(ops, max_version, 8);
}

/* ---- writing: the datagram ---- */

void
datagram_put_header(GByteArray *out, GossipType type, uint8_t version)
{
	put_le(out, MAGIC, 2);
	put_le(out, version, 1);
	put_le(out, type, 1);
}

void
datagram_put_delta(GByteArray *out, const GByteArray *ops)
{
	uint8_t packed[BLOCK_UNPACKED];

	for (size_t at = 0; at < ops->len; at += BLOCK_UNPACKED) {
		const uint8_t *data = ops->data + at;
		size_t         size = MIN(BLOCK_UNPACKED, ops->len - at);
		size_t         packed_size = ZSTD_compress(packed, size, data, size, 0);
		bool           is_raw = ZSTD_isError(packed_size); /* it did not become smaller */

		put_le(out, is_raw ? BLOCK_RAW : BLOCK_ZSTD, 1);
		put_le(out, is_raw ? size : packed_size, 2);
		g_byte_array_append(out, is_raw ? data : packed,
		                    (guint) (is_raw ? size : packed_size));
	}
	put_le(out, BLOCK_END, 1);
}

size_t
datagram_delta_bound(size_t ops_size)
{
	return ops_size + 3 * ((ops_size + BLOCK_UNPACKED - 1) / BLOCK_UNPACKED) + 1;
}

size_t
datagram_digest_entry_size(const NodeId *id)
{
	return id_size(id) + 24;
}

void
datagram_put_digest(GByteArray *out, const GArray *digest, uint8_t version)
{
	g_autoptr(GByteArray) entries = g_byte_array_new();

	for (guint i = 0; i < digest->len; i++) {
		const DigestEntry *entry = &g_array_index(digest, DigestEntry, i);

		put_id(entries, &entry->id);
		put_le(entries, entry->heartbeat, 8);
		put_le(entries, entry->gc_version, 8);
		put_le(entries, entry->max_version, 8);
	}
	if (version == 1) {
		datagram_put_delta(out, entries);
		return;
	}
	put_le(out, digest->len, 2);
	g_byte_array_append(out, entries->data, entries->len);
}

void
datagram_pad(GByteArray *out, size_t size)
{
	guint before = out->len;

	if (size <= before)
		return;
	g_byte_array_set_size(out, (guint) size);
	memset(out->data + before, 0, size - before);
}

void
datagram_put_partial_mark(GByteArray *out)
{
	g_byte_array_append(out, (const uint8_t *) PARTIAL_MARK, PARTIAL_MARK_BYTES);
}
