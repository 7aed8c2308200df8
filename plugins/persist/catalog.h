/* SPDX-License-Identifier: Apache-2.0 */
/*
 * catalog.h - a node's state in its cluster, and the list of the replicas that it must have
 *
 * Two files, the *slots*, have the same catalog. They are written in place, one after the other, so a
 * full disk does not prevent that, a crash tears at most one, and damage to one undoes no change.
 * Numbers have 64 bits and are little-endian:
 *
 *	 0  "VMC1", where 1 is the version
 *	 4  CRC-32C of all other bytes, in 32 bits
 *	 8  size
 *	16  sequence: higher with each write of a slot
 *	24  the journal that is the node's own
 *	32  the number of replicas
 *	40  1 if there is a state, or 0
 *	48  for each replica the four members of CatalogEntry; then the state
 *
 * Later versions keep the first 16 bytes, so that this one can tell them from damage.
 *
 * Threads: one at a time. Functions that set an error block.
 */
#pragma once

#include "disk.h"

typedef struct {
	uint64_t journal;
	uint64_t number;    /* in the name of its folder; no other entry has it */
	uint64_t next_unit; /* its log has all units below this one, and may have more */
	uint64_t is_aside;  /* not 0: it is no replica any more, and its folder is to be renamed */
} CatalogEntry;

typedef struct {
	GBytes  *state; /* NULL: none */
	uint64_t own;
	GArray  *entries;  /* of CatalogEntry */
	uint64_t sequence; /* 0: it was never written */
	unsigned slot;     /* the one that may not be safe, which is therefore written first */
} Catalog;

void catalog_init(Catalog *catalog);
void catalog_clear(Catalog *catalog);

/*
 * Reads into an empty catalog, which stays so if none was ever written. What it has read is safe.
 * The error is G_FILE_ERROR_IO if both slots are damaged, G_FILE_ERROR_INVAL for a later version.
 */
bool catalog_read(Catalog *catalog, Disk *disk, GError **error);

/* If this fails, the disk has the old catalog or the new one, and it can be tried again. */
bool catalog_write(Catalog *catalog, Disk *disk, GError **error);
