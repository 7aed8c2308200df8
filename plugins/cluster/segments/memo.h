/* SPDX-License-Identifier: Apache-2.0 */
/* memo.h - the messages about segments; PROTOCOL.md, 7.13, says which kind has which fields */
#pragma once

#include "store/wire.h"

#include <vibemq/segment.h>

#define MEMO_MAX_NAMES 4096
#define MEMO_NEWS_SIZE (sizeof(VmqSegmentName) + 1) /* of one name with its CensusBits */

#define MEMO_PIECE_BYTES VMQ_SEGMENT_READ_BYTES

/* As the `offset` of a MEMO_KEEP: another copy stays, so no queue is to lose messages for this one. */
#define MEMO_IF_SPARE_ROOM 1

/* A request is repeated until it is answered, and given up when no answer has come for long. */
#define MEMO_REPEAT_MS  500
#define MEMO_TIMEOUT_MS 10000

typedef enum {
	MEMO_NEWS = 1, /* census.h */
	MEMO_NOTED,
	MEMO_PULL, /* transfers.h */
	MEMO_PIECE,
	MEMO_KEEP,
	MEMO_KEEPING,
	MEMO_KEPT,
	MEMO_WATCH, /* sweep.h */
	MEMO_REPORT,
	MEMO_UNUSED,
} MemoKind;

typedef struct {
	uint64_t       kind;    /* MemoKind, or one of a later version */
	uint64_t       id;      /* of a request, and of its answer */
	uint64_t       version; /* of the sender's map */
	uint64_t       result;  /* VmqSegmentResult; unless it is OK, `bytes` may say why */
	uint64_t       offset, position, size;
	uint64_t       own_token, your_token;
	VmqSegmentName name;
	VmqBytes       bytes;
} Memo;

GBytes *memo_pack(const Memo *memo);
bool    memo_unpack(VmqBytes message, Memo *memo); /* false: malformed. It points into `message`. */
