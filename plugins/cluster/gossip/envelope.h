/* SPDX-License-Identifier: Apache-2.0 */
/*
 * envelope.h - encrypts gossip datagrams, and opens those of other nodes
 *
 * Each datagram is encrypted and authenticated with AES-256-GCM. Each start of a node has a key of
 * its own, which is derived from the secret and a random salt, and numbers its datagrams. A datagram
 * is opened once. It names the address of the node that made it, because somebody else can send it on
 * from any other. See PROTOCOL.md, 8.2, also for what happens to recordings of former starts.
 *
 * A sender is remembered only after a datagram of it was authentic, so nobody without the secret can
 * take memory.
 *
 * Pure:    the salt and the time come from outside.
 * Threads: those of the owner.
 * Memory:  at most ENVELOPE_MAX_SENDERS senders. What envelope_seal() and envelope_open() return is
 *          valid until their next call.
 */
#pragma once

#include "gossip/node_id.h"
#include "gossip/secret.h"

#define ENVELOPE_SALT_BYTES 16

/* By how much an envelope is larger than what is in it. */
#define ENVELOPE_EXTRA_BYTES 70

/* Starts of other nodes that are remembered. Gossip remembers at most 2500 nodes. */
#define ENVELOPE_MAX_SENDERS 4096

/* A datagram may be this much older than the latest of its sender. */
#define ENVELOPE_WINDOW 64

typedef struct Envelopes Envelopes;

typedef enum {
	ENVELOPE_OPENED,
	ENVELOPE_UNKNOWN_KEY, /* the key is not in the secret, or the format is another */
	ENVELOPE_FORGED,      /* or damaged */
	ENVELOPE_REPEATED,    /* it was opened before, or is too old to tell */
} EnvelopeStatus;

Envelopes *envelopes_new(void);
void       envelopes_free(Envelopes *envelopes); /* accepts NULL */

/*
 * To be called before anything else, and whenever the secret changes. Copies it. The salt must be
 * random, and another one each time: other nodes remember a salt together with its key. Senders
 * whose key stays are not forgotten, so that recordings of them remain worthless.
 */
void envelopes_set_secret(Envelopes *envelopes, const Secret *secret,
                          const uint8_t salt[ENVELOPE_SALT_BYTES]);

/* Whether a datagram begins like an envelope. Those of plain gossip do not. */
bool envelope_is(VmqBytes datagram);

/* `self`: where this node receives gossip. `datagram` must leave room for ENVELOPE_EXTRA_BYTES. */
VmqBytes envelope_seal(Envelopes *envelopes, const NodeAddress *self, VmqBytes datagram);

/* Sets *datagram, and *address to that of its sender, if it returns ENVELOPE_OPENED. */
EnvelopeStatus envelope_open(Envelopes *envelopes, VmqBytes envelope, int64_t now_ms,
                             VmqBytes *datagram, NodeAddress *address);

/* Whether an envelope that was opened was also sealed here. Two nodes can name the same address. */
bool envelope_is_own(const Envelopes *envelopes, VmqBytes envelope);

/* The id of its key, SECRET_ID_BYTES long, after envelope_open() has returned ENVELOPE_UNKNOWN_KEY. */
const uint8_t *envelope_get_key_id(VmqBytes envelope);

/* How many senders were forgotten because there were more than ENVELOPE_MAX_SENDERS. */
uint64_t envelopes_get_forgotten(const Envelopes *envelopes);
