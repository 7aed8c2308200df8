/* SPDX-License-Identifier: Apache-2.0 */
/* numbers.h - makes GLib's parsing of numbers safe for threads */
#pragma once

#include <glib.h>

/*
 * Call this before the first thread starts. GLib creates its C locale when it first parses a number.
 * A thread that has to wait for that gets errno set, and g_ascii_string_to_unsigned() and its kin
 * then refuse a valid number.
 */
static inline void
numbers_prepare_for_threads(void)
{
	(void) g_ascii_strtoull("0", NULL, 10);
}
