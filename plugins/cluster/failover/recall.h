/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recall.h - the messages with which a returning node fetches a newer state of its journal
 *
 * A stand-in on another node may have continued the journal before the cluster had a map.
 * adoption.h describes the procedure.
 */
#pragma once

#include "store/wire.h"

typedef enum {
	/*
	 * This asks for the sender's journal from `offset` on, if the receiver has a state newer
	 * than `version`.
	 */
	RECALL_ASK = 1,

	RECALL_PART, /* This answers with a part of it, or with `version` 0 if there is none. */
	RECALL_END,  /* The receiver may delete its state, unless that is newer than `version`. */
} RecallType;

typedef struct {
	uint64_t type, version, offset, size;

	/* This is journal data in a RECALL_PART, and otherwise the sender's name. */
	VmqBytes bytes;
} RecallMessage;

void recall_encode(GByteArray *out, const RecallMessage *message);

/*
 * Decodes a message, which then points into `bytes`. Returns false if it is malformed. `type` is 0
 * if the bytes are no WIRE_RECALL message, and may be an unknown one from a newer node.
 */
bool recall_decode(VmqBytes bytes, RecallMessage *message);
