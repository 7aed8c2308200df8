/* SPDX-License-Identifier: Apache-2.0 */
/*
 * websocket.h - the client's end of WebSocket (RFC 6455), as far as a load generator needs it
 *
 * MQTT packets travel in binary frames, whose boundaries mean nothing [MQTT-6.0.0-2].
 */
#pragma once

#include "base/buf.h"

/* A Websocket of all zeros has not sent its request yet. */
typedef struct {
	bool     is_open;    /* the broker has accepted the request */
	bool     in_payload; /* the head of the current frame is complete */
	uint8_t  head[10];
	unsigned head_size; /* of this, as much as has arrived */
	uint64_t left;      /* bytes of the payload that have not arrived yet */
	uint32_t mask;      /* of the last frame that was sent */
	Buf      kept;      /* the start of the broker's response; the payload of a ping */
} Websocket;

/* Appends the HTTP request that begins the connection. */
void websocket_request(Buf *out, const char *host, const char *path);

/* Appends one frame with these bytes of MQTT. */
void websocket_wrap(Websocket *websocket, VmqBytes packets, Buf *out);

/*
 * Writes the MQTT in `bytes` to `into`, which may be the same memory, and returns its size. Appends
 * to `answer` what has to be sent. Returns -1 with `why` if the broker refuses or ends the
 * connection.
 */
ssize_t websocket_unwrap(Websocket *websocket, VmqBytes bytes, uint8_t *into, Buf *answer,
                         const char **why);

void websocket_clear(Websocket *websocket);
