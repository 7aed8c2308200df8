/* SPDX-License-Identifier: Apache-2.0 */
/*
 * no_sharing.c - with this in LD_PRELOAD, no queue finds the segment that another one has written
 *
 * The broker has no switch for that. So the table of rows in queue/sharing.c compares addresses instead of names.
 * It is known by its hash function, whose distance from an exported function is NO_SHARING_OFFSET.
 */
#include "lockstep.h"

#include <vibemq/types.h>

REPLACED(GHashTable *, g_hash_table_new, GHashFunc hash, GEqualFunc equal)
{
	uintptr_t hash_row = (uintptr_t) dlsym(RTLD_DEFAULT, "vmq_throttle_new") +
	                     (uintptr_t) g_ascii_strtoll(g_getenv("NO_SHARING_OFFSET"), NULL, 10);

	return real_g_hash_table_new()(hash, (uintptr_t) hash == hash_row ? g_direct_equal : equal);
}
