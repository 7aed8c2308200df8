/* SPDX-License-Identifier: Apache-2.0 */
/*
 * channel.h - the messages between a node and one of its stand-ins, over a socket pair
 *
 * Each message has a type, a `number` and `bytes`. stand_ins.h says what a stand-in is.
 *
 * The stand-in gets its socket as standard input, and the replica of the journal as the descriptor
 * CHANNEL_COPY_FD. Its environment has the dead node's name in STAND_IN_FOR, and the hexadecimal
 * numbers "JOURNAL DISK HAS_DISK HAS_COPY FED_MS" in CHANNEL_SETUP. FED_MS is the vmq_now_ms() at
 * which the replica last got data from another node; it is 0 or missing if that is unknown.
 *
 * Threads: the control (main) thread.
 */
#pragma once

#include <vibemq/types.h>

#define CHANNEL_COPY_FD 3
#define CHANNEL_SETUP   "VMQ_STAND_IN_SETUP"

typedef enum {
	/* From the node to the stand-in: */

	/* `bytes` lists the journals in version `number` of the cluster map. */
	CHANNEL_DIRECTORY = 1,

	CHANNEL_RELEASE, /* All replicas have stored the journal up to position `number`. */

	/* The slowest replica is at position `number`. If it lags far behind, snapshots pause. */
	CHANNEL_PACE,

	CHANNEL_SNAPSHOT,

	/* From the stand-in to the node: */
	CHANNEL_ADDRESS, /* `bytes` is the address at which the stand-in accepts links. */

	/* `bytes` is the next journal data. With it, the journal reaches position `number`. */
	CHANNEL_UNITS,

	CHANNEL_EMPTY,    /* The stand-in has handed everything over (drain.h). */
	CHANNEL_SESSIONS, /* The stand-in has restored `number` sessions. */

	/*
	 * Asks to read a segment (a file of a long queue). `bytes` is its name, and `number` the
	 * offset. The stand-in waits for the answer before it asks again.
	 */
	CHANNEL_READ,

	/* The node's answer. `number` is a VmqSegmentResult; `bytes` is the data or error text. */
	CHANNEL_BLOCKS,
} ChannelType;

typedef struct Channel Channel;

/* Both callbacks may free the channel. */
typedef struct {
	void (*on_message)(void *data, ChannelType type, uint64_t number, VmqBytes bytes);
	void (*on_closed)(void *data);
} ChannelEvents;

Channel *channel_new(int fd, const ChannelEvents *events, void *data); /* takes over `fd` */
void     channel_free(Channel *channel);                               /* accepts NULL */
void     channel_send(Channel *channel, ChannelType type, uint64_t number, VmqBytes bytes);

/* These encode and decode the `bytes` of CHANNEL_DIRECTORY: an array of DirectoryEntry. */
GBytes *channel_pack_directory(const GArray *entries);
GArray *channel_unpack_directory(VmqBytes packed);
