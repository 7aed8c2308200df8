/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recall.h - the messages with which a returning node fetches a newer state of its journal
 *
 * adoption.h describes the procedure. A copy's *version* is a VmqStamp that says how recent it is.
 */
#pragma once

#include "store/wire.h"

typedef enum {
	/* Asks for a copy of the asker's journal that is newer than `version`, from `offset` on. */
	RECALL_ASK = 1,

	RECALL_PART, /* A part of a copy of `size` bytes. `version` is 0 if no copy is newer. */
	RECALL_END,  /* The asker is done, so copies up to `version` may be deleted. */
} RecallType;

typedef struct {
	uint64_t type, version, offset, size;

	/* A RECALL_PART has journal data here. The other types have the sender's node name. */
	VmqBytes bytes;
} RecallMessage;

void recall_encode(GByteArray *out, const RecallMessage *message);

/*
 * Decodes `bytes` into `message`, which then points into them. Returns false if they are malformed.
 * For a message other than WIRE_RECALL, it returns true with `type` 0. Newer nodes may add types.
 */
bool recall_decode(VmqBytes bytes, RecallMessage *message);
