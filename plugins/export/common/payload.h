/* SPDX-License-Identifier: Apache-2.0 */
/* payload.h - parses what devices send: JSON, slightly malformed JSON, plain text, timestamps */
#pragma once

#include "common/json.h"

#define NS_PER_S ((uint64_t) 1000000000)

typedef enum {
	PAYLOAD_BINARY,
	PAYLOAD_TEXT,

	/*
	 * The payload was malformed JSON, and was repaired by guessing, as by quoting bare words.
	 */
	PAYLOAD_GUESSED,

	/* The payload became JSON by removing padding, decoding UTF-16, or writing null for NaN. */
	PAYLOAD_CLEANED,

	PAYLOAD_JSON, /* The payload is valid JSON, apart from a byte order mark or a final NUL. */
} PayloadKind;

typedef struct {
	PayloadKind kind;

	/* For PAYLOAD_TEXT, the text without padding. For other kinds, text.data is NULL. */
	VmqBytes text;

	/* For the three kinds of JSON, the valid text that payload_as_json() has returned. */
	VmqBytes json;

	/*
	 * The number of values lost in the repair, such as NaN. An object beyond repair counts as
	 * 1.
	 */
	unsigned n_bad_values;

	char *decoded, *repaired;
} Payload;

/* Whether the bare words True, False and None in an object or array are texts, or JSON's literals. */
typedef enum { DIALECT_PLAIN, DIALECT_PYTHON } PayloadDialect;

/*
 * Classifies a payload, and repairs malformed JSON if it can. The result may point into `bytes`.
 * The function takes linear time, and allocates nothing for valid JSON.
 */
Payload payload_read_as(VmqBytes bytes, PayloadDialect dialect);
void    payload_clear(Payload *payload);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Payload, payload_clear)

static inline Payload
payload_read(VmqBytes bytes)
{
	return payload_read_as(bytes, DIALECT_PLAIN);
}

/* Returns whether the text spells NaN or infinity, such as "nan" or "-Inf". */
bool text_is_nan(VmqBytes text);

/*
 * Parses a timestamp into nanoseconds since 1970. The text is a Unix time in s, ms, µs or ns, or an
 * ISO 8601 time, which is UTC unless it names a zone. Returns 0 if the text is invalid, or if the
 * time is before September 2001 or more than a day after `arrival_ns`.
 */
uint64_t text_to_time_ns(VmqBytes text, uint64_t arrival_ns);
