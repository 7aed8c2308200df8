/* SPDX-License-Identifier: Apache-2.0 */
/* base64.h - a strict Base64 decoder (GLib's ignores invalid characters) */
#pragma once

#include <vibemq/types.h>

/* Decodes `length` characters; false unless they are valid Base64 of 1 to `max_size` bytes. */
bool base64_decode(const char *text, size_t length, uint8_t *bytes, size_t max_size, size_t *size);

/* The same for the alphabet of URLs, without padding (RFC 7515, 2). */
bool base64url_decode(const char *text, size_t length, uint8_t *bytes, size_t max_size,
                      size_t *size);
