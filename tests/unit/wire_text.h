/* SPDX-License-Identifier: Apache-2.0 */
/* wire_text.h - datagrams and frames as the text of the captures: tests/data/README.md */
#pragma once

#include "gossip/datagram.h"
#include "link/frame.h"

/* A block of a delta: its size in the datagram, and when it is decompressed. */
typedef struct {
	bool   is_zstd;
	size_t size, unpacked;
} WireBlock;

/* Of WireBlock; `datagram` must be valid, and have a delta. */
GArray *wire_blocks_of_datagram(VmqBytes datagram);

char *wire_text_of_datagram(const GossipMsg *msg, VmqBytes datagram);
char *wire_text_of_frame(const Frame *frame);

/* "00ff aa*300": hex, in which a run is a byte and a count. */
GByteArray *wire_text_to_bytes(const char *hex);
