/* SPDX-License-Identifier: Apache-2.0 */
/*
 * datagram.h - decodes and encodes gossip datagrams
 *
 * chitchat's format in versions 0 and 1 (PROTOCOL.md, 1 and 2). A datagram decodes as a whole or
 * not at all, and decoding has no other effect.
 *
 * Pure:   no sockets, no clock, no globals.
 * Memory: a GossipMsg points into the datagram, which must outlive it.
 */
#pragma once

#include "gossip/node_id.h"

#define DATAGRAM_MAX_BYTES 65507 /* the largest UDP payload over IPv4 */

/*
 * The most that the blocks of a datagram of `size` bytes may hold when decompressed. The keys of
 * many similar nodes shrink to a tenth, and ten values of the largest size to even less.
 */
#define DATAGRAM_MAX_UNPACKED(size) (640 * 1024 + 16 * (size))

/* The same while it is not certain that the sender's address is true. */
#define DATAGRAM_MAX_UNPACKED_UNVERIFIED(size) (16 * 1024 + 16 * (size))

/* The most nodes in a digest or a delta. Other nodes cannot send so many (PROTOCOL.md, 3.13). */
#define DATAGRAM_MAX_NODES 2500

#define BLOCK_MAX_UNPACKED 65535 /* of a block that is received */
#define BLOCK_UNPACKED     16384 /* of a block that is sent, as chitchat does */

/* A longer digest crashes nodes with chitchat 0.9 (PROTOCOL.md, 3.13). */
#define DIGEST_MAX_BYTES 60000

typedef enum { GOSSIP_SYN, GOSSIP_SYNACK, GOSSIP_ACK, GOSSIP_BAD_CLUSTER } GossipType;
typedef enum { STATUS_SET, STATUS_DELETED, STATUS_TTL } KeyStatus;

typedef struct {
	NodeId   id;
	uint64_t heartbeat, gc_version, max_version;
} DigestEntry;

typedef struct {
	VmqBytes  key, value;
	uint64_t  version;
	KeyStatus status;
} KeyOp;

typedef struct {
	NodeId   id;
	uint64_t gc_version, from_version, max_version;
	GArray  *keys; /* of KeyOp, versions ascending */
} NodeDelta;

typedef struct {
	GossipType type;
	uint8_t    version;    /* 0 or 1 */
	GArray    *digest;     /* of DigestEntry; SYN and SYNACK */
	VmqBytes   cluster_id; /* SYN */
	GArray    *deltas;     /* of NodeDelta; SYNACK and ACK */
	bool       is_partial; /* SYNACK: the sender had no room for all live nodes */
	VmqBytes   rest;       /* the bytes that are not decoded yet, or that follow the end */

	/* Contents of the blocks, and names: the fields above point into them. */
	GByteArray   *unpacked, *unpacked_digest;
	GStringChunk *names;
} GossipMsg;

/* NULL with a static reason if the datagram is invalid. */
GossipMsg *datagram_decode(VmqBytes data, const char **why);

/*
 * The same in two steps. The delta may take long to decompress, so a receiver looks at the digest
 * first, and decodes the delta only of a sender that it trusts. `max_unpacked`: the most that the
 * delta may hold when decompressed.
 */
GossipMsg *datagram_decode_head(VmqBytes data, const char **why);
bool       datagram_decode_delta(GossipMsg *msg, size_t max_unpacked, const char **why);

void gossip_msg_free(GossipMsg *msg); /* accepts NULL */

G_DEFINE_AUTOPTR_CLEANUP_FUNC(GossipMsg, gossip_msg_free)

/* ---- writing ---- */

void   datagram_put_header(GByteArray *out, GossipType type, uint8_t version);
void   datagram_put_digest(GByteArray *out, const GArray *digest, uint8_t version);
void   datagram_put_string(GByteArray *out, VmqBytes text);
void   datagram_put_delta(GByteArray *out, const GByteArray *ops);
size_t datagram_digest_entry_size(const NodeId *id);

/* The most bytes that a delta can take whose operations have `ops_size` bytes. */
size_t datagram_delta_bound(size_t ops_size);

/*
 * After the end of a message: zeros up to a size, and the mark of an incomplete SynAck
 * (PROTOCOL.md, 5).
 */
#define PARTIAL_MARK       "MX\x01\x01\x00"
#define PARTIAL_MARK_BYTES (sizeof(PARTIAL_MARK) - 1)
void datagram_pad(GByteArray *out, size_t size);
void datagram_put_partial_mark(GByteArray *out);

/* The operations of a delta are collected first, for datagram_put_delta() (PROTOCOL.md, 2.7). */
void   ops_put_node(GByteArray *ops, const NodeId *id, uint64_t gc_version, uint64_t from_version);
void   ops_put_key(GByteArray *ops, const KeyOp *op);
void   ops_put_max_version(GByteArray *ops, uint64_t max_version);
size_t ops_node_size(const NodeId *id);
size_t ops_key_size(const KeyOp *op);
#define OPS_MAX_VERSION_SIZE 9
