/* SPDX-License-Identifier: Apache-2.0 */
/*
 * final_read.h - reads what a client has already sent, before the broker ends its connection
 *
 * A takeover, a drain or a rebalance would otherwise discard the client's last messages and its DISCONNECT, and
 * publish its will. The stream's owner processes the input as usual, with all pauses and limits. A wait ends when:
 *
 *	nothing is left to read, or the connection has ended;
 *	the client has not closed its side, and FINAL_READ_TRIES reads have not emptied the socket;
 *	FINAL_READ_MS have passed.
 *
 * Owner:   the connection that is read.        Threads: its worker.
 */
#pragma once

#include <vibemq/stream.h>

/* The interval between two reads, besides those for which the socket is ready. */
#define FINAL_READ_INTERVAL_MS 5

/* Reads are counted instead of the time, so that a busy broker reads as much as an idle one. */
#define FINAL_READ_TRIES 20

/* This outlasts GONE_CHECK_MS in pause.c, after which a client that has left is no longer throttled. */
#define FINAL_READ_MS 3000

typedef struct FinalRead     FinalRead;
typedef struct FinalReadWait FinalReadWait;

/* It belongs to whoever waits. All zero is a valid value. */
struct FinalReadWait {
	GList      link;
	FinalRead *read; /* NULL: it does not wait */
	void (*on_done)(FinalReadWait *wait, void *owner);
};

/* `owner` is passed to on_done(). */
FinalRead *final_read_new(VmqStream *stream, void *owner);

/* Call it before the stream is freed. The waits end in this turn, before TURN_FREE. Accepts NULL. */
void final_read_stop(FinalRead *read);

/* Call it after final_read_stop(), in TURN_FREE. Accepts NULL. */
void final_read_free(FinalRead *read);

/* Calls on_done() once, and never from here. Several waits end together, in the order in which they began. */
void final_read_await(FinalRead *read, FinalReadWait *wait,
                      void (*on_done)(FinalReadWait *wait, void *owner));

/* Ends the wait, if there is one, without a call of on_done(). */
void final_read_cancel(FinalReadWait *wait);
