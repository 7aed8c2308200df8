/* SPDX-License-Identifier: Apache-2.0 */
/* challenge.c - proves that another node receives our datagrams */
#include "gossip/challenge.h"

#include <string.h>

/* A heartbeat is at most this much higher than the last one: 64 bits are enough for ever. */
#define MAX_STEP (1 << 20)

uint64_t
challenges_add(Challenges *challenges, uint64_t last, const Challenge *challenge)
{
	Challenge *added = &challenges->ring[challenges->n++ % MAX_CHALLENGES];
	GHmac     *hmac = g_hmac_new(G_CHECKSUM_SHA256, challenges->secret, sizeof(challenges->secret));
	uint8_t    digest[32];
	gsize      size = sizeof(digest);
	uint32_t   step;

	g_hmac_update(hmac, (const uint8_t *) &last, sizeof(last));
	g_hmac_get_digest(hmac, digest, &size);
	g_hmac_unref(hmac);
	memcpy(&step, digest, sizeof(step));
	*added = *challenge;
	added->heartbeat = last + 1 + step % MAX_STEP;
	return added->heartbeat;
}

Challenge *
challenges_find(Challenges *challenges, uint64_t heartbeat)
{
	for (unsigned i = 0; i < MIN(challenges->n, MAX_CHALLENGES); i++)
		if (challenges->ring[i].heartbeat == heartbeat)
			return &challenges->ring[i];
	return NULL;
}

static Challenge *
find_newest(Challenges *challenges, const NodeAddress *to, int64_t now_ms, bool in_syn)
{
	for (unsigned i = 1; i <= MIN(challenges->n, MAX_CHALLENGES); i++) {
		Challenge *sent = &challenges->ring[(challenges->n - i) % MAX_CHALLENGES];

		if (sent->sent_ms + ROUND_TRIP_MS < now_ms)
			return NULL;
		if ((in_syn ? sent->awaits_synack : sent->awaits_ack) &&
		    node_address_equal(&sent->to, to))
			return sent;
	}
	return NULL;
}

Challenge *
challenges_find_syn(Challenges *challenges, const NodeAddress *to, int64_t now_ms)
{
	return find_newest(challenges, to, now_ms, true);
}

Challenge *
challenges_find_synack(Challenges *challenges, const NodeAddress *to, int64_t now_ms)
{
	return find_newest(challenges, to, now_ms, false);
}
