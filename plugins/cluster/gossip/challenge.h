/* SPDX-License-Identifier: Apache-2.0 */
/*
 * challenge.h - proves that another node receives our datagrams
 *
 * Gossip itself is not authenticated, and the source address of a datagram can be forged. But every
 * digest that we send contains a new heartbeat of ours, which cannot be guessed, and the digests of
 * other nodes repeat it. Only a node that received our digest can do that (PROTOCOL.md, 5).
 *
 * Pure:   the secret and the time come from outside.
 * Memory: the last MAX_CHALLENGES, which are some gossip intervals' worth in a large cluster.
 */
#pragma once

#include "gossip/node_id.h"

#define MAX_CHALLENGES 1024

/* A SynAck or an Ack is expected within this time. */
#define ROUND_TRIP_MS 3000

typedef struct {
	uint64_t    heartbeat;
	NodeAddress to;
	int64_t     sent_ms;
	bool        awaits_synack; /* it was sent in a Syn */
	bool        awaits_ack;    /* it was sent in a SynAck */
	bool        to_verified;   /* this SynAck answers a Syn that repeated a challenge */
} Challenge;

typedef struct {
	uint8_t   secret[16];
	Challenge ring[MAX_CHALLENGES];
	unsigned  n; /* challenges ever sent */
} Challenges;

/* Chooses the heartbeat that follows `last`, stores `challenge` with it, and returns it. */
uint64_t challenges_add(Challenges *challenges, uint64_t last, const Challenge *challenge);

/* NULL: it is none of the last MAX_CHALLENGES. */
Challenge *challenges_find(Challenges *challenges, uint64_t heartbeat);

/*
 * The newest challenge that was sent to this address within ROUND_TRIP_MS and awaits a SynAck, or
 * an Ack; or NULL.
 */
Challenge *challenges_find_syn(Challenges *challenges, const NodeAddress *to, int64_t now_ms);
Challenge *challenges_find_synack(Challenges *challenges, const NodeAddress *to, int64_t now_ms);
