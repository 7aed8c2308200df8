/* SPDX-License-Identifier: Apache-2.0 */
/* aligned.h - zeroed memory at an aligned address; GLib has this only from 2.72 on */
#pragma once

#include <glib.h>
#include <stdlib.h>
#include <string.h>

/* Like g_malloc0_n(), it ends the program if there is no memory. Release the result with free(). */
static inline void *
aligned_alloc0(size_t n, size_t size, size_t alignment)
{
	void *memory = NULL;
	gsize bytes;

	if (!g_size_checked_mul(&bytes, n, size) || posix_memalign(&memory, alignment, bytes) != 0)
		g_error("failed to allocate %zu times %zu bytes", n, size);
	return memset(memory, 0, bytes);
}
