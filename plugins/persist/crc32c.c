/* SPDX-License-Identifier: Apache-2.0 */
/* crc32c.c - the checksum CRC-32C */
#include "crc32c.h"

#include <isa-l/crc.h>

/* ISA-L takes the size as an int, and leaves it to its caller to invert the value. */
uint32_t
crc32c(uint32_t crc, const void *data, size_t size)
{
	unsigned char *at = (unsigned char *) data;

	for (size_t n; size > 0; at += n, size -= n) {
		n = MIN(size, 1u << 30);
		crc = ~crc32_iscsi(at, (int) n, ~crc);
	}
	return crc;
}
