/* SPDX-License-Identifier: Apache-2.0 */
/*
 * likeness.h - recognises a large message that another node has, too
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/message.h>

/* As it travels. The digests are SHA-256 of QoS, RETAIN, topic, properties and payload. */
typedef struct {
	uint32_t size_le;   /* of the payload */
	uint8_t  ends[32];  /* with only the ends of the payload, which rules most others out cheaply */
	uint8_t  whole[32];
} Likeness;

Likeness likeness_of(const VmqMsg *msg);

/*
 * A new reference to such a message in a queue here, which expires at the same time and is not among `taken`.
 * NULL: none was found.
 */
VmqMsg *likeness_find(VmqBytes likeness, uint32_t expiry_s, GPtrArray *taken);
