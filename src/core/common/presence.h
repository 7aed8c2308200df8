/* SPDX-License-Identifier: Apache-2.0 */
/*
 * presence.h - a will comes before what its client publishes on a later connection, or not at all
 *
 * In a cluster the two take different ways, and a client does not wait for a node that has failed. So
 * each worker decides for its own sinks: a will is *outdated* when the worker has heard that a later
 * connection has published. That news travels with the messages, between nodes (<vibemq/presence.h>)
 * and between workers (deliver.c).
 *
 * Threads: any worker.
 * Memory:  the last 262,144 connections, with about 56 bytes each; at most 1/64 of limits.memory_limit.
 */
#pragma once

#include <string.h>

#include <vibemq/presence.h>

/* The name of a connection. Journals and other nodes get these bytes, so both are little endian. */
typedef struct {
	uint64_t client; /* a hash of mount point, client identifier and user name */
	VmqStamp stamp;  /* higher for a later connection; 0: it has no name */
} ConnectionName;

static inline ConnectionName
connection_name_read(VmqBytes bytes)
{
	ConnectionName name = {0};

	if (bytes.size == sizeof(name))
		memcpy(&name, bytes.data, sizeof(name));
	return name;
}

void presence_start(unsigned n_workers, uint64_t memory_limit);
void presence_stop(void);

/* For a connection that begins now, whose claim has the stamp `least`. 0 without a cluster. */
VmqStamp presence_new_stamp(VmqStamp least);

/* `mount` and `username` may be NULL. */
ConnectionName presence_name(const char *mount, const char *client_id, const char *username,
                             VmqStamp stamp);

/* Before the first message of a connection of this node is published. */
void presence_note(ConnectionName name);

/*
 * The connection ends. If this node has long known one with a higher stamp, the claims have decided
 * against that one, whose clock may have been wrong. Then `name` gets its stamp.
 */
void presence_end(ConnectionName *name);

/* Whether a will of this connection must not be published, or delivered by this worker. Counts it. */
bool presence_forbids_publishing(ConnectionName name);
bool presence_forbids_delivery(const VmqMsg *will);

/* This worker has delivered all that `worker` had sent it when presence_position() was called there. */
uint64_t presence_position(void);
void     presence_hear(unsigned worker, uint64_t position);
