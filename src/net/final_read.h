/* SPDX-License-Identifier: Apache-2.0 */
/*
 * final_read.h - reads what a client has already sent, before the broker ends its connection
 *
 * A takeover, a drain or a rebalance would otherwise discard the client's last messages and its DISCONNECT, and
 * publish its will. The stream's owner processes the input as usual, with all pauses and limits. A wait ends when:
 *
 *	nothing is left to read, or the connection has ended;
 *	FINAL_READ_TRIES reads have not emptied the socket, not counting those after a FinalReadCheck has said yes;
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

/* Time for a throttle, the journal or the rights service. The second is below the shortest default of claim_timeout. */
#define FINAL_READ_MS      3000
#define FINAL_READ_SOON_MS 1500

typedef struct FinalRead     FinalRead;
typedef struct FinalReadWait FinalReadWait;

/* It belongs to whoever waits. All zero is a valid value. */
struct FinalReadWait {
	GList      link;
	FinalRead *read; /* NULL: it does not wait */
	void (*on_done)(FinalReadWait *wait, void *owner);
};

/* Precedes each read once the client has closed its side. Returns whether the rest is worth a long wait. */
typedef bool (*FinalReadCheck)(void *owner);

/* `owner` is passed to on_left() and on_done(). */
FinalRead *final_read_new(VmqStream *stream, FinalReadCheck on_left, void *owner);

/* Call it before the stream is freed. The waits end in this turn, before TURN_FREE. Accepts NULL. */
void final_read_stop(FinalRead *read);

/* Call it after final_read_stop(), in TURN_FREE. Accepts NULL. */
void final_read_free(FinalRead *read);

/* Calls on_done() once, and never from here. Several waits end together, in the order in which they began. */
void final_read_await(FinalRead *read, FinalReadWait *wait,
                      void (*on_done)(FinalReadWait *wait, void *owner));

/* Lets the present waits end within FINAL_READ_SOON_MS. Accepts NULL. */
void final_read_hurry(FinalRead *read);

/* Ends the wait, if there is one, without a call of on_done(). */
void final_read_cancel(FinalReadWait *wait);
