/* SPDX-License-Identifier: Apache-2.0 */
/*
 * likeness.h - recognises a large message that another node has, too
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/message.h>

/* No node looks for a smaller payload. */
#define LIKENESS_LEAST_BYTES ((size_t) 64 * 1024)

/* As it travels. The digests are SHA-256 of QoS, RETAIN, topic, properties and payload. */
typedef struct {
	uint32_t size_le;   /* of the payload */
	uint8_t  ends[32];  /* with only the ends of the payload, which rules most others out cheaply */
	uint8_t  whole[32];
} Likeness;

Likeness likeness_of(const VmqMsg *msg);

/*
 * A new reference to such a message in a queue here, which expires at the same time.
 * NULL: none was found.
 */
VmqMsg *likeness_find(VmqBytes likeness, uint32_t expiry_s);
