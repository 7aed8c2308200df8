/* SPDX-License-Identifier: Apache-2.0 */
/*
 * channel.h - what a node and one of its stand-ins tell each other, over a pair of sockets
 *
 * The stand-in has one end as its standard input, and the journal as descriptor CHANNEL_COPY_FD. Its
 * environment has the name of the dead node in STAND_IN_FOR, and "JOURNAL DISK HAS_DISK HAS_COPY
 * FED_MS", in hexadecimal, in CHANNEL_SETUP. The last is vmq_now_ms() when the replica got its last
 * units from another node; it is 0 or missing if that is not known.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/types.h>

#define CHANNEL_COPY_FD 3
#define CHANNEL_SETUP   "VMQ_STAND_IN_SETUP"

typedef enum {
	/* To the stand-in. */
	CHANNEL_DIRECTORY = 1, /* the version of the map, and channel_pack_directory() */
	CHANNEL_RELEASE,       /* all copies have the journal up to this position */
	CHANNEL_PACE,          /* see vmq_journal_follow_pace() */
	CHANNEL_SNAPSHOT,

	/* From it. */
	CHANNEL_ADDRESS,  /* where it accepts links */
	CHANNEL_UNITS,    /* a position up to which all has come, and the next bytes of units */
	CHANNEL_EMPTY,    /* see drain.h */
	CHANNEL_SESSIONS, /* how many it has restored */
	CHANNEL_READ,     /* an offset, and the name of a segment; one at a time */

	/* The answer: a VmqSegmentResult, and the blocks or else the reason. */
	CHANNEL_BLOCKS,
} ChannelType;

typedef struct Channel Channel;

/* Either may free the channel. */
typedef struct {
	void (*on_message)(void *data, ChannelType type, uint64_t number, VmqBytes bytes);
	void (*on_closed)(void *data);
} ChannelEvents;

Channel *channel_new(int fd, const ChannelEvents *events, void *data); /* takes over `fd` */
void     channel_free(Channel *channel);                               /* accepts NULL */
void     channel_send(Channel *channel, ChannelType type, uint64_t number, VmqBytes bytes);

/* Arrays of DirectoryEntry. */
GBytes *channel_pack_directory(const GArray *entries);
GArray *channel_unpack_directory(VmqBytes packed);
