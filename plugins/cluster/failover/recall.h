/* SPDX-License-Identifier: Apache-2.0 */
/* recall.h - the messages with which a node gets its journal back from a stand-in; see adoption.h */
#pragma once

#include "store/wire.h"

typedef enum {
	RECALL_ASK = 1, /* for the part at `offset` of a journal that is later than `version` */
	RECALL_PART,    /* the answer; version 0: there is none */
	RECALL_END,     /* the journals up to `version` are not needed any more */
} RecallType;

typedef struct {
	uint64_t type, version, offset, size;
	VmqBytes bytes; /* PART: units. Else the name of the sender */
} RecallMessage;

void recall_encode(GByteArray *out, const RecallMessage *message);

/*
 * `message` points into `bytes`. Its type is 0 if they are not WIRE_RECALL, and may be one of a later
 * version. False: they are malformed.
 */
bool recall_decode(VmqBytes bytes, RecallMessage *message);
