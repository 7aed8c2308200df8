/* SPDX-License-Identifier: Apache-2.0 */
/*
 * base64.h - the one decoder for Base64 from outside; GLib's skips what it does not know
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/types.h>

typedef enum {
	BASE64_STRICT = 0,     /* RFC 4648, 4: with + and /, padded, in one line, not empty */
	BASE64_URL = 1 << 0,   /* instead with - and _, and without padding (RFC 7515, 2) */
	BASE64_LAX = 1 << 1,   /* instead with either alphabet, line breaks and optional padding */
	BASE64_EMPTY = 1 << 2, /* it may have no bytes */
	BASE64_SPARE_BITS = 1 << 3 /* the unused bits of the last digit need not be 0 */
} Base64Form;

/* False if the text is not of this form, or has more than `max_size` bytes. Sets *size. */
VMQ_EXPORT bool vmq_base64_decode(VmqBytes text, Base64Form form, uint8_t *bytes, size_t max_size,
                                  size_t *size);
