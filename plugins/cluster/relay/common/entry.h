/* SPDX-License-Identifier: Apache-2.0 */
/* entry.h - what the directory says of one journal; see directory.h */
#pragma once

#include <string.h>

#include <vibemq/types.h>

#define DIRECTORY_TAG_BYTES 9 /* behind the name in a key */

/* Strings are interned, and the padding is zero, so that entries can be compared as bytes. */
typedef struct {
	uint64_t    journal, disk; /* of its writer */
	const char *key, *name;
	const char *host;    /* the node of its writer */
	const char *address; /* of that; "": it does not answer */
	bool        is_draining, has_disk, is_full;
	bool        is_stranded; /* all its listed disks seem dead, so it cannot fail over */
} DirectoryEntry;

static inline bool
directory_is_named(uint64_t journal)
{
	return journal <= UINT32_MAX;
}

const char *directory_make_key(uint64_t journal, const char *name); /* interned */

/* Whether a key is that of a journal which is not named. */
static inline bool
directory_has_tag(const char *key)
{
	size_t size = strlen(key);

	return size > DIRECTORY_TAG_BYTES && key[size - DIRECTORY_TAG_BYTES] == '~' &&
	       strspn(key + size - (DIRECTORY_TAG_BYTES - 1), "0123456789abcdef") ==
	               DIRECTORY_TAG_BYTES - 1;
}
