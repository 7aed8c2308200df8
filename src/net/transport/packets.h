/* SPDX-License-Identifier: Apache-2.0 */
/*
 * packets.h - finds the boundaries of MQTT packets in the output for a client
 *
 * The fixed header of a packet is never split between two parts of the output (output.h).
 */
#pragma once

#include "mqtt/reader.h"

/*
 * Returns the size of the packet that `bytes` begin with, which may reach beyond them. Bytes
 * without a whole fixed header count as one packet.
 */
static inline size_t
packets_get_first_size(VmqBytes bytes)
{
	Reader   in = reader_of(bytes);
	uint8_t  first_byte;
	uint32_t remaining;

	if (!reader_u8(&in, &first_byte) || !reader_varint(&in, &remaining))
		return bytes.size;
	return bytes.size - reader_left(&in) + remaining;
}
