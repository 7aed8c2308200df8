/* SPDX-License-Identifier: Apache-2.0 */
/*
 * digest.h - recognises a large message that another node has, too
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/message.h>

/* No node looks for a smaller payload. */
#define DIGEST_LEAST_BYTES ((size_t) 64 * 1024)

/* The wire format. The hashes are SHA-256 of QoS, RETAIN, topic, properties and payload. */
typedef struct {
	uint32_t size_le;  /* of the payload */
	uint8_t  ends[32]; /* covers only the payload's ends, to rule most messages out cheaply */
	uint8_t  whole[32];
} MsgDigest;

MsgDigest digest_of(const VmqMsg *msg);

/*
 * A new reference to such a message in a queue here, which expires at the same time.
 * NULL: none was found.
 */
VmqMsg *digest_find(VmqBytes digest, uint32_t expiry_s);
