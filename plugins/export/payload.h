/* SPDX-License-Identifier: Apache-2.0 */
/* payload.h - reads what devices send: JSON, almost JSON, plain text, and times */
#pragma once

#include "json.h"

#define NS_PER_S ((uint64_t) 1000000000)

typedef enum {
	PAYLOAD_BINARY,
	PAYLOAD_TEXT,
	PAYLOAD_GUESSED, /* in `json`, what JSON does not allow was quoted or left out */
	PAYLOAD_CLEANED, /* `json` lacks padding, or has null for NaN */
	PAYLOAD_JSON,    /* `json` lacks at most spaces, a byte order mark and a final NUL */
} PayloadKind;

typedef struct {
	PayloadKind kind;
	VmqBytes    text;    /* of PAYLOAD_TEXT, without padding; otherwise data is NULL */
	VmqBytes    json;    /* of the kinds after it; a result of payload_as_json() */
	unsigned    n_unfit; /* values that `json` lacks; an unreadable object counts as one */
	char       *decoded, *repaired;
} Payload;

/* The result may point into `bytes`. It takes linear time, and valid JSON allocates nothing. */
Payload payload_read(VmqBytes bytes);
void    payload_clear(Payload *payload);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Payload, payload_clear)

/* Whether it is a spelling of NaN or infinity. */
bool text_is_nan(VmqBytes text);

/*
 * Reads seconds, ms, µs or ns since 1970, or ISO 8601. The result depends on no clock or zone of this
 * node. 0: it is no time, or lies before September 2001 or over a day after the arrival.
 */
uint64_t text_to_time_ns(VmqBytes text, uint64_t arrival_ns);
