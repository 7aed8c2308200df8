/* SPDX-License-Identifier: Apache-2.0 */
/* aligned.h - zeroed memory at an aligned address; GLib has this only from 2.72 on */
#pragma once

#include <glib.h>
#include <stdlib.h>
#include <string.h>

/* `size` is a multiple of `alignment`. Ends the program if there is no memory. Release it with free(). */
static inline void *
aligned_alloc0(size_t size, size_t alignment)
{
	void *memory = aligned_alloc(alignment, size);

	if (memory == NULL)
		g_error("failed to allocate %zu bytes", size);
	return memset(memory, 0, size);
}
