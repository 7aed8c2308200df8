/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transfers.h - serves requests to read and store segments on this node's disk
 *
 * A *segment* is an immutable file that holds a part of a long message queue. Requests (message.h)
 * come from any node, including this one.
 *
 * An *upload* answers a SEGMENT_PULL: it reads the data, and keeps it until the last piece is sent.
 * A *fetch* answers a SEGMENT_KEEP: it downloads the file from the requesting node, and stores it.
 * If this node has a copy already, the fetch checks that, and replaces it only if it is damaged.
 *
 * This module does no I/O and reads no clock.
 */
#pragma once

#include "segments/locations.h"

typedef struct {
	Locations *locations;
	GQueue     uploads, fetches;

	/*
	 * These segments are being fetched. A second fetch of the same one waits, since nodes that
	 * stop together ask this node to keep the same files.
	 */
	Names fetching;

	/*
	 * This maps the name of each new segment of this node to its content (a borrowed GBytes),
	 * so that it can be uploaded from memory.
	 */
	GHashTable *offers;
} Transfers;

void transfers_init(Transfers *all, Locations *locations);
void transfers_clear(Transfers *all);
void transfers_take(Transfers *all, const SegmentPeer *from, const SegmentMessage *msg);
void transfers_answer(Transfers *all, uint64_t ticket, VmqSegmentResult result, GBytes *bytes,
                      const char *why);
void transfers_run(Transfers *all);
