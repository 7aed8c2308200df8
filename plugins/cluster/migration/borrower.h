/* SPDX-License-Identifier: Apache-2.0 */
/*
 * borrower.h - holds the loans of one peer (lender.h)
 *
 * They are in a sink of the journal, so a restart or a stand-in has them, too. The peer may have forgotten
 * what it has lent, so the borrower asks it again and again which loans it can release.
 *
 * Owner:   the peer.   Threads: control.
 */
#pragma once

#include "link/move_message.h"

#include <vibemq/sink.h>

/* The key of the peer follows. */
#define BORROWER_SINK_PREFIX "cluster/loans/"

typedef struct Borrower Borrower;

/* `n` is 1 to MOVE_MAX_BATCH. The question may get lost. */
typedef void (*BorrowerAsk)(void *peer, const uint64_t *numbers, unsigned n);

Borrower *borrower_new(const char *key, BorrowerAsk ask, void *peer);
void      borrower_free(Borrower *borrower); /* accepts NULL */

typedef enum { OFFER_UNKNOWN, OFFER_PENDING, OFFER_HELD } OfferResult;

/* MOVE_OFFER. It is pending until the journal is safe, and the peer repeats it meanwhile. */
OfferResult borrower_consider(Borrower *borrower, const MoveMessage *offer);

void borrower_restore(Borrower *borrower, const VmqKeptSink *kept);
void borrower_take(Borrower *borrower, uint64_t number, VmqBytes records); /* MOVE_LOAN */
void borrower_release(Borrower *borrower, uint64_t number);
bool borrower_is_empty(const Borrower *borrower);
