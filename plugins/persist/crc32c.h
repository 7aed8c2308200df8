/* SPDX-License-Identifier: Apache-2.0 */
/*
 * crc32c.h - the checksum CRC-32C (Castagnoli), for which most processors have an instruction
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/types.h>

/* `crc` is 0, or the checksum of the bytes before `data`. */
uint32_t crc32c(uint32_t crc, const void *data, size_t size);
