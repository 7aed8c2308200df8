/* SPDX-License-Identifier: Apache-2.0 */
/*
 * gossip_setup.h - configuration and events of gossip, for tests that need only some of them
 *
 * Copy both, and set config.self, events.send and whatever else the test looks at. A refused
 * datagram ends the test unless it sets on_refused.
 */
#pragma once

#include "gossip/gossip.h"

#include <string.h>

static const GossipConfig default_gossip_config = {
	.cluster_id = "vibemq",
	.failure = {.threshold = 8, .window = 1000, .max_interval_ms = 10000, .prior_ms = 1000},
	.dead_grace_ms = 24 * 3600 * 1000,
	.tombstone_grace_ms = 30 * 1000,
	.delta_budget = 16 * 1024,
};

static void
ignore_key(const Node *node, const char *key, VmqBytes value, void *data)
{
	(void) node;
	(void) key;
	(void) value;
	(void) data;
}

static void
ignore_node(const Node *node, void *data)
{
	(void) node;
	(void) data;
}

static void
ignore_conflict(const NodeId *other, void *data)
{
	(void) other;
	(void) data;
}

static void
ignore_generation(uint64_t former, uint64_t generation, void *data)
{
	(void) former;
	(void) generation;
	(void) data;
}

static void
fail_on_refused(const NodeAddress *from, const char *why, void *data)
{
	(void) from;
	(void) data;
	g_error("a datagram was refused: %s", why);
}

static const GossipEvents ignored_gossip_events = {
	.on_key = ignore_key,
	.on_live = ignore_node,
	.on_newest = ignore_node,
	.on_dead = ignore_node,
	.on_removed = ignore_node,
	.on_name_conflict = ignore_conflict,
	.on_new_generation = ignore_generation,
	.on_refused = fail_on_refused,
};

static inline GByteArray *
make_syn(const GArray *digest, const char *cluster_id)
{
	GByteArray *out = g_byte_array_new();

	datagram_put_header(out, GOSSIP_SYN, 0);
	datagram_put_digest(out, digest, 0);
	datagram_put_string(out, vmq_bytes(cluster_id));
	return out;
}
