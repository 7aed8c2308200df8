/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keep_alive.h - pings both brokers, and notices when the other one gives no sign of life
 *
 * On a slow line, PINGREQ and PINGRESP wait behind messages. So messages that keep moving in either
 * direction count as an answer.
 */
#pragma once

#include "traffic.h"

#include <internal/stream.h>

typedef struct {
	int64_t     ping_ms; /* of the last PINGREQ, or of CONNACK */
	VmqProgress progress;
} KeepAlive;

void keep_alive_begin(KeepAlive *keep_alive);       /* at the CONNACK of the other broker */
void keep_alive_note_packet(KeepAlive *keep_alive); /* from the other broker */

/* Call it each second with the stream to the other broker. Returns NULL, or why to close that. */
const char *keep_alive_check(KeepAlive *keep_alive, const VmqStream *stream, Traffic *traffic);
