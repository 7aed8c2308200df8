/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.h - a SEGMENT_PULL or SEGMENT_KEEP, from the side of the node that asks
 *
 * A pull asks for several pieces ahead. All pulls from one member share a window, which bounds what replicas
 * and hellos wait behind on the link. A request must not move in memory. Pure.
 */
#pragma once

#include "segments/census.h"

typedef enum { REQUEST_NONE, REQUEST_OPEN, REQUEST_ENDED } RequestState;

typedef struct {
	RequestState     state;
	uint64_t         process, disk;
	SegmentMessage   msg;
	int64_t          began_ms, repeat_ms, heard_ms;
	VmqSegmentResult result;
	GByteArray      *bytes; /* that were pulled */
	uint64_t         size;  /* that was kept, or is pulled; 0: not known */
	uint64_t         window_bytes; /* that were asked for, and have not come */
	char            *why;   /* it has failed; with the name of the node */
} Request;

/* For a pull, `msg.size` is what the caller expects, or 0. */
void request_begin(Request *request, Census *census, const SegmentPeer *peer, SegmentMessage msg);
void request_clear(Request *request, const Census *census);
void request_run(Request *request, Census *census);

/* Ignores what is no answer to an open request. */
void request_take(const Census *census, const SegmentPeer *from, const SegmentMessage *msg);

GBytes *request_steal_bytes(Request *request);
