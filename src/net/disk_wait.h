/* SPDX-License-Identifier: Apache-2.0 */
/*
 * disk_wait.h - a client's message that waits for room on the disk
 *
 * It is a copy, so the packet does not stay in the stream, where it would hide the pings behind it.
 *
 * Owner: a connection.        Threads: its worker.
 */
#pragma once

#include "mqtt/packet.h"
#include "run/worker.h"

#include <vibemq/message.h>

typedef struct {
	VmqDraft    draft; /* points into `bytes` */
	MqttPublish head;  /* has only the flags and the packet identifier */
	size_t      size;  /* of `bytes` */

	/* For the owner: when the client last acknowledged a message, or had no backlog. */
	int64_t drained_ms;

	void (*check)(void *owner);
	void   *owner;
	Timer   timer;
	uint8_t bytes[];
} DiskWait;

/* Copies the message, and calls check(owner) every 250 ms. check() may free the DiskWait. */
DiskWait *disk_wait_new(const VmqDraft *draft, const MqttPublish *publish,
                        void (*check)(void *owner), void         *owner);
void      disk_wait_free(DiskWait *wait);

unsigned disk_waits_count(void); /* of all workers; any thread */
