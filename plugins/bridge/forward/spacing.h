/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spacing.h - the recent retained messages of a service that takes one per topic and second
 *
 * Pure: the caller passes the time.
 * Threads: control.
 */
#pragma once

#include "common/message.h"

/* More than a second, as the network can bunch packets. */
#define SPACING_MS 1200

/* If all messages of a topic are replaced before their turn, one is retained after this time. */
#define SPACING_STALE_MS 5000

/* AWS IoT Core takes so many retained messages per second from a whole account. */
#define SPACING_TOPICS 500

typedef struct {
	Digest  key, payload, properties;
	int64_t until_ms;
	int64_t expiry_s;
	bool    is_in_doubt; /* the service may have another message */
} Spaced;

/* Begins as zeros, and outlasts connections. After spacing_end() it holds no memory. */
typedef struct {
	Spaced   ring[SPACING_TOPICS];
	unsigned oldest;

	GHashTable *stale; /* key -> the time of the first message passed over; may be NULL */
} Spacing;

typedef enum {
	SPACING_FREE,
	SPACING_REPEAT, /* too soon, but the same message has just been retained */
	SPACING_TOO_SOON,
} SpacingVerdict;

/* The message has a key. Only one that is SPACING_FREE may be added. */
SpacingVerdict spacing_judge(const Spacing *spacing, const Message *message, int64_t now_ms);
void           spacing_add(Spacing *spacing, const Message *message, int64_t now_ms);

/* The message of this key may be lost or replaced there, so none repeats it. */
void spacing_doubt(Spacing *spacing, VmqBytes key);

/* Whether a message that is replaced here may go without its flag. */
bool spacing_pass_over(Spacing *spacing, const char *key, int64_t now_ms);

void spacing_end(Spacing *spacing); /* of a connection */
