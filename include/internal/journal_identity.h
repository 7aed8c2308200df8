/* SPDX-License-Identifier: Apache-2.0 */
/*
 * journal_identity.h - what a journal knows of its cluster; not installed, so it may change
 *
 * A fact that is added stays in the journal while the broker runs. The next run must add it again,
 * or its first compaction drops the fact. A broker without a cluster map does that by itself
 * (core/journal_identity.h).
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/journal.h>

/* A member that is 0 or false is not in the journal. */
typedef struct {
	uint64_t id;      /* the journal's ID in the cluster map */
	uint64_t cluster; /* the ID of that cluster; old journals lack it */

	/* The node has stopped cleanly as a member, and had acknowledged this much. */
	VmqJournalExtent stopped_at;

	bool is_retired; /* The node has handed everything over, and has left the cluster. */
	bool was_alone;  /* The node had not left, and has since run without the cluster map. */
} JournalIdentity;

/* Returns the identity of the journal that the broker has found. Call it in fetch(). */
VMQ_EXPORT JournalIdentity vmq_journal_identity_read(VmqHost *host);

/* Writes the members that are set, and leaves the other facts as they are. */
VMQ_EXPORT void vmq_journal_identity_add(JournalIdentity facts);
