/* SPDX-License-Identifier: Apache-2.0 */
/*
 * batch.h - messages for another worker, each with its receivers there
 *
 * A worker packs all messages of a turn for one other worker into one buffer. The buffer is sent to
 * that worker and unpacked there.
 *
 * Memory:  batch_pack() takes a reference to the message, and batch_unpack() gives it to the
 *          caller.
 */
#pragma once

#include "base/buf.h"
#include "core/message/message.h"
#include "route/matches.h"

typedef struct {
	VmqMsg *msg;
	Matches matches; /* slices of the buffer, valid until it changes */
} BatchEntry;

/*
 * Appends `msg` with `n` of its matches, `items`, which are a part of `all`. Returns the number of
 * bytes that were added to the buffer.
 */
size_t batch_pack(Buf *batch, VmqMsg *msg, const Match *items, unsigned n, const Matches *all);

/* Removes the first message. Returns false if the batch is empty. */
bool batch_unpack(Buf *batch, BatchEntry *entry);
