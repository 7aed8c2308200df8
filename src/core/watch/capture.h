/* SPDX-License-Identifier: Apache-2.0 */
/*
 * capture.h - a bounded buffer with copies of published messages, for one viewer
 *
 * A publisher never waits for the viewer. A capture accepts at most 1,000 messages or 1 MB a
 * second, in bursts of twice as much, and holds one such burst. It only counts further messages,
 * for which it takes no lock.
 *
 * Threads: capture_add() on any worker, all else on control.
 */
#pragma once

#include "core/message/message.h"

/* Longer payloads and names are cut. Longer properties are left out. */
#define CAPTURE_PAYLOAD_BYTES  (64 * 1024)
#define CAPTURE_NAME_BYTES     1024
#define CAPTURE_PROPERTY_BYTES (8 * 1024)

typedef struct {
	int64_t  at_ms;        /* Since the Unix epoch. */
	VmqBytes client, user; /* Empty if the message has no such publisher. */
	VmqBytes topic, properties, payload;
	uint32_t payload_size; /* Of the whole payload. */
	uint32_t expiry_s;     /* VMQ_NO_EXPIRY if the message never expires. */
	uint32_t cost;         /* Private to capture.c. */
	uint8_t  qos;
	bool     retain, is_will;
	bool     is_header_cut; /* A name or the properties were too long. */
	uint8_t  data[];
} CapturedMessage;

typedef struct Capture Capture;

Capture *capture_new(void);
void     capture_free(Capture *capture);

/* `publisher` is NULL for a message of the broker or a plugin. */
void capture_add(Capture *capture, const VmqMsg *msg, const VmqClient *publisher);

/*
 * Returns the oldest message, which the caller frees with g_free(), or NULL if there is none.
 * A capture that was full accepts messages again only after such a call.
 */
CapturedMessage *capture_take(Capture *capture);

/* Returns how many messages were left out since the last call. */
uint64_t capture_take_left_out(Capture *capture);
