/* SPDX-License-Identifier: Apache-2.0 */
/*
 * strict.h - finds what json-glib and GLib would read as something else without a word
 *
 * json-glib drops one of two objects in a line and one of two fields with the same name, reads 010 as
 * 8, and ends a string at \u0000. GLib's Base64 skips every character that it does not know.
 */
#pragma once

#include <vibemq/types.h>

/* Also without padding, with newlines, and in the alphabet for URLs. NULL if it is not valid. */
uint8_t *strict_decode_base64(const char *text, size_t *size);
