/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transfers.h - this node's shelf serves the members, and this node like any other
 *
 * An *upload* is what was read for a SEGMENT_PULL, until its last piece is sent. A *fetch* follows a SEGMENT_KEEP: it
 * pulls the file from the node that has asked, and stores it. If this node has a copy already, the fetch reads
 * that instead, and replaces it only if it is damaged. Pure.
 */
#pragma once

#include "segments/census.h"

typedef struct {
	Census     *census;
	GQueue      uploads, fetches;
	Names       fetching; /* under way. Nodes that stop together offer the same files. */
	GHashTable *offers; /* name -> borrowed GBytes: new files, which are lent from memory */
} Transfers;

void transfers_init(Transfers *all, Census *census);
void transfers_clear(Transfers *all);
void transfers_take(Transfers *all, const SegmentPeer *from, const SegmentMessage *msg);
void transfers_answer(Transfers *all, uint64_t ticket, VmqSegmentResult result, GBytes *bytes,
                      const char *why);
void transfers_run(Transfers *all);
