/* SPDX-License-Identifier: Apache-2.0 */
/*
 * saslprep.h - SASLprep (RFC 4013): makes names and passwords that look the same equal
 *
 * It replaces every kind of space by U+0020, removes invisible characters without a meaning, and
 * converts the rest to normalization form KC. Text with control characters, private-use characters or
 * unassigned code points is refused.
 *
 * It differs from the RFC in four points:
 *   - whether a code point is assigned depends on GLib's version of Unicode, not on Unicode 3.2
 *   - text that mixes writing directions is accepted
 *   - U+200B (zero width space) is refused, because some programs map it to a space and others remove it
 *   - more than 30 combining marks in a row are refused
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/types.h>

/* NULL if the text is not UTF-8, is refused, or would be empty. Free with g_free(). */
char *saslprep(const char *text);
