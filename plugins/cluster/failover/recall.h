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
	/* Asks for the sender's journal from `offset` on, if a state after `version` exists. */
	RECALL_ASK = 1,

	RECALL_PART, /* Answers with a part of that journal, or with `version` 0 for none. */
	RECALL_END,  /* The receiver may delete its copy, unless it is newer than `version`. */
} RecallType;

typedef struct {
	uint64_t type, version, offset, size;

	/* This is journal data in a RECALL_PART, and otherwise the sender's name. */
	VmqBytes bytes;
} RecallMessage;

void recall_encode(GByteArray *out, const RecallMessage *message);

/*
 * Decodes `bytes` into `message`, which then points into them. Returns false if they are malformed.
 * `type` is 0 if they are no WIRE_RECALL message. A newer node may send an unknown `type`.
 */
bool recall_decode(VmqBytes bytes, RecallMessage *message);
