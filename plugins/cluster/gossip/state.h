/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state.h - the nodes of the cluster and their keys, as far as this node knows
 *
 * Each node sets its own keys, and each change has a higher version than the one before. A digest
 * says up to which version a node knows the keys of every other; a delta has the keys that it lacks
 * (PROTOCOL.md, 3.7 and 3.8).
 *
 * Pure:   time and randomness come with the calls.
 * Memory: a Node belongs to the State, and is valid until state_remove().
 */
#pragma once

#include "gossip/datagram.h"
#include "gossip/failure.h"

/* More nodes are not added. A digest would not have room for them either (PROTOCOL.md, 3.13). */
#define STATE_MAX_NODES 2500

/* Of a node's name, in bytes. Links have the same limit (LINK_MAX_NAME). */
#define STATE_MAX_NAME 255

/* Removed nodes whose heartbeats are remembered. */
#define STATE_MAX_REMOVED 2500

/* Memory for keys, of one node and of all. */
#define STATE_MAX_NODE_BYTES (256 * 1024)
#define STATE_MAX_BYTES      (64 * 1024 * 1024)

typedef struct {
	GBytes   *key, *value;
	uint64_t  version;
	KeyStatus status;
	int64_t   stored_ms;
} Key;

typedef struct Node {
	NodeId          id;
	struct Node    *next_of_name; /* another node with the same name, or NULL */
	uint64_t        heartbeat, max_version, gc_version;
	GHashTable     *keys;       /* GBytes -> Key */
	GPtrArray      *by_version; /* of Key, ascending */
	size_t          bytes;      /* memory for its keys */
	FailureDetector detector;
	bool            is_live;       /* says the detector; false of a node that was just added */
	int64_t         died_ms;       /* when it died last, or when it was added */
	int64_t         received_ms;   /* when it sent us its last datagram, or 0 */
	NodeAddress     received_from; /* and from where */
	NodeAddress     alias;         /* it got a Syn there, but answered from elsewhere */
	int64_t         answered_ms;   /* when it last answered a Syn of ours, or 0 */
	bool            is_current;    /* of the nodes with its name the application uses this */
	bool            has_our_keys;  /* it has sent a digest with our keys */
} Node;

typedef struct State State;

/* Called for each key of another node that is set, but not for one that is deleted. */
typedef void (*StateKeyFunc)(const Node *node, const char *key, VmqBytes value, void *data);

State *state_new(const NodeId *self, StateKeyFunc on_key, void *data);
void   state_free(State *state); /* accepts NULL */

Node *state_self(State *state);
Node *state_find(State *state, const NodeId *id);

/* The first of the nodes with this name, which are linked by `next_of_name`; or NULL. */
Node *state_find_name(const State *state, const char *name);

/*
 * Finds a node, or adds it. NULL if it is not known and cannot be added: because there are too many
 * nodes, because its name is too long, or because it was removed and `heartbeat` is not newer than
 * that.
 */
Node *state_add(State *state, const NodeId *id, uint64_t heartbeat, int64_t now_ms);
void  state_remove(State *state, Node *node);

/* A removed node can be added again, whatever its heartbeat is: it has sent a datagram itself. */
void state_forget_removed(State *state, const NodeId *id);

/* All nodes; the first is this one, the others have no order. */
unsigned state_count(const State *state);
Node    *state_at(const State *state, unsigned i);

DigestEntry node_digest_entry(const Node *node);
size_t      node_ops_size(const Node *node); /* of a delta with all its keys, at most */

/* The value of a key; its data is NULL if there is no such key, or if it is deleted. */
VmqBytes node_get(const Node *node, const char *key);

/* Sets a key of this node. The key must be ASCII. Setting the same value again changes nothing. */
void state_set(State *state, const char *key, VmqBytes value, int64_t now_ms);

/*
 * Others know a higher version or heartbeat of this node than its own: continues above them
 * (PROTOCOL.md, 3.11). False if they are so high that only another generation helps.
 */
bool state_raise_self(State *state, uint64_t max_version, uint64_t heartbeat, int64_t now_ms);

/* The node may have begun anew with the same identity, and then so have its versions: all of its keys are needed again. */
void state_forget_keys(State *state, Node *node);

/* Gives this node the next generation above `generation` that is not in use, and this address. */
void state_renew_self(State *state, uint64_t generation, const NodeAddress *address);

/* This node, and all others that have keys and for which `keep` returns true. */
typedef bool (*StateKeep)(const Node *node, void *data);
GArray *state_digest(const State *state, StateKeep keep, void *data);

/* The operations of a delta with the keys that a digest lacks, as many as fit. */
typedef struct {
	const GArray *digest;    /* NULL: an empty one */
	size_t        budget;    /* bytes of the delta */
	size_t        max_bytes; /* the same if the first key alone needs more */
	StateKeep     keep;      /* whether to include a node other than this one */
	void         *data;
	const Node   *first; /* goes before all others; may be NULL */
	GRand        *rand;
} DeltaRequest;
GByteArray *state_delta(const State *state, const DeltaRequest *request);

typedef enum {
	DELTA_APPLIED,
	DELTA_RESET, /* applied, after all keys of the node were forgotten */
	/* The others change nothing. */
	DELTA_OWN,       /* it is about this node */
	DELTA_UNKNOWN,   /* it begins in the middle, of a node that is not known */
	DELTA_GAP,       /* keys before it are missing */
	DELTA_STALE,     /* it has nothing new */
	DELTA_BAD_RESET, /* it does not begin at version 0, or has no keys */
	DELTA_HARMFUL,   /* it would crash other nodes */
	DELTA_TOO_LARGE, /* beyond STATE_MAX_NODE_BYTES or STATE_MAX_BYTES */
} DeltaVerdict;

DeltaVerdict state_apply(State *state, const NodeDelta *delta, int64_t now_ms);

/* The rules 3 to 7 of PROTOCOL.md, 3.8; `gc` and `max` are the stored versions. */
DeltaVerdict delta_judge(uint64_t gc, uint64_t max, const NodeDelta *delta);

/* The from version for a receiver that has `gc` and `max` of a node (PROTOCOL.md, 3.7). */
uint64_t delta_from(const Node *node, uint64_t gc, uint64_t max);

/* Forgets keys that were deleted more than `grace_ms` ago (PROTOCOL.md, 3.10). */
void state_drop_deleted(State *state, int64_t grace_ms, int64_t now_ms);
