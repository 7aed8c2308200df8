/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.h - the requesting side of one request for a segment, with its retries and its timeout
 *
 * A *segment* is an immutable file that holds a part of a long message queue. A SEGMENT_PULL
 * downloads data of it from a node, and a SEGMENT_KEEP asks a node to store a copy.
 *
 * A pull asks for several pieces ahead. The pulls from one node share a flow-control window, so
 * that they do not delay heartbeats and journal replication on the same connection for long. The
 * address of an open Request must not change.
 *
 * This module does no I/O and reads no clock.
 */
#pragma once

#include "segments/locations.h"

typedef enum { REQUEST_NONE, REQUEST_OPEN, REQUEST_ENDED } RequestState;

typedef struct {
	RequestState     state;
	uint64_t         process, disk;
	SegmentMessage   msg;
	int64_t          began_ms, repeat_ms, heard_ms;
	VmqSegmentResult result;
	GByteArray      *bytes; /* A pull collects the received data here. */

	/* This is the total size that is pulled, or that the node has stored; 0 if unknown. */
	uint64_t size;

	/* This many bytes were requested, and have not arrived yet. */
	uint64_t window_bytes;

	/* After a failure, this is the error message, with the node's name. */
	char *why;
} Request;

/* Starts the request `msg` to `peer`. For a pull, `msg.size` is the expected size, or 0. */
void request_begin(Request *request, Locations *locations, const SegmentPeer *peer,
                   SegmentMessage msg);
void request_clear(Request *request, const Locations *locations);
void request_run(Request *request, Locations *locations);

/* Passes a received message to the open request that it answers. Ignores any other message. */
void request_take(const Locations *locations, const SegmentPeer *from, const SegmentMessage *msg);

GBytes *request_steal_bytes(Request *request);
