/* SPDX-License-Identifier: Apache-2.0 */
/* tombstones.c - keeps tombstones for the nodes that may return with old retained messages */
#include "relay/retained/tombstones.h"

#include "relay/links/dialler.h"
#include "relay/outgoing/outbox.h"
#include "relay/retained/push.h"

#include <internal/slices.h>

#include <string.h>

/* A peer that was given up is remembered for this time. */
#define REMEMBER_S (30 * 24 * 3600)

/* A further one replaces the oldest. */
#define MAX_GIVEN_UP 64

/* As the journal has it: little endian. */
typedef struct {
	uint32_t name_hash;
	uint32_t since_s; /* Unix time */
} GivenUp;

struct Tombstones {
	GivenUp  peers[MAX_GIVEN_UP]; /* the oldest first */
	unsigned n;
	bool     has_changed;
};

Tombstones *
tombstones_new(void)
{
	return g_new0(Tombstones, 1);
}

static uint32_t
hash_name(const Peer *peer)
{
	return GUINT32_TO_LE(g_str_hash(peer->name));
}

static void
remove_at(Tombstones *tombstones, unsigned i)
{
	memmove(&tombstones->peers[i], &tombstones->peers[i + 1],
	        (--tombstones->n - i) * sizeof(GivenUp));
	tombstones->has_changed = true;
}

static void
remove_peer(Tombstones *tombstones, const Peer *peer)
{
	for (unsigned i = tombstones->n; i-- > 0;)
		if (tombstones->peers[i].name_hash == hash_name(peer))
			remove_at(tombstones, i);
}

void
tombstones_keep_for(Tombstones *tombstones, const Peer *peer)
{
	uint32_t now_s = (uint32_t) (g_get_real_time() / G_USEC_PER_SEC);

	remove_peer(tombstones, peer);
	if (tombstones->n == MAX_GIVEN_UP)
		remove_at(tombstones, 0);
	tombstones->peers[tombstones->n++] = (GivenUp){hash_name(peer), GUINT32_TO_LE(now_s)};
	tombstones->has_changed = true;
}

bool
tombstones_update(Tombstones *tombstones, const Cluster *cluster)
{
	int64_t now_s = g_get_real_time() / G_USEC_PER_SEC;
	int64_t until_ms = INT64_MAX;

	FOR_EACH_PEER (peer, cluster) {
		/* VibeMQ nodes do not compare retained messages. */
		if (!peer_has_sink(peer) || !(peer->rules->is_extended || peer->rules->survives))
			continue;
		until_ms = MIN(until_ms, push_get_confirmed_ms(peer->push));
		if (peer_get_dialled(peer) != NULL)
			remove_peer(tombstones, peer);
	}
	while (tombstones->n > 0 &&
	       now_s - GUINT32_FROM_LE(tombstones->peers[0].since_s) >= REMEMBER_S)
		remove_at(tombstones, 0);
	vmq_retained_set_confirmed(tombstones->n > 0 ? VMQ_NEVER_CONFIRMED : until_ms);

	bool has_changed = tombstones->has_changed;

	tombstones->has_changed = false;
	return has_changed;
}

VmqBytes
tombstones_get_bytes(const Tombstones *tombstones)
{
	return (VmqBytes){(const uint8_t *) tombstones->peers, tombstones->n * sizeof(GivenUp)};
}

void
tombstones_restore(Tombstones *tombstones, VmqBytes bytes)
{
	tombstones->n = (unsigned) MIN(bytes.size / sizeof(GivenUp), MAX_GIVEN_UP);
	memcpy(tombstones->peers, bytes.data, tombstones->n * sizeof(GivenUp));
}
