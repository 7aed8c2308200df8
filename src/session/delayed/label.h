/* SPDX-License-Identifier: Apache-2.0 */
/*
 * label.h - a delayed message as it is stored
 *
 * It waits as a message with its real topic and payload, with QoS 1 and without an expiry. Four
 * User Properties precede its own properties:
 *
 *	name                    value
 *	the label               the operator who sent it with a command
 *	the client identifier   the user name
 *	the listener            the client's address
 *	the mount point         the key of the operator's HTTP token
 *
 * What does not apply is empty. The label has 34 hexadecimal digits: 12 for the due time, 12 for a
 * serial number, 1 for the QoS, 1 for flags, and 8 for the Message Expiry Interval. The first 24
 * are the message's identifier. If a client has sent the message itself, 4 digits with its
 * VmqConnect.checked_by follow. Later versions may append to these.
 *
 * Threads: any.
 */
#pragma once

#include "core/message/message.h"

#define DELAYED_ID_DIGITS 24

/* The highest due time, and the highest serial number. */
#define DELAYED_ID_MAX ((INT64_C(1) << 48) - 1)

/* Delayed messages are published in the order of their identifiers. */
typedef struct {
	int64_t due_ms; /* since 1970 */
	int64_t serial;
} DelayedId;

/* A message that was read. It points into the stored message. */
typedef struct {
	DelayedId id;
	VmqDraft  draft; /* without `client` */
	VmqBytes  operator_name, client_id, username, listener, address, mount, token_key;
	bool      has_client;
	bool      had_own_grants; /* see client_has_own_grants() */
	bool      needs_right;    /* the client has sent it, and not a plugin in its name */
	uint16_t  checked_by;
} Delayed;

/* What Delayed.needs_right will be. */
bool delayed_needs_right(const VmqDraft *draft);

/* Makes the message that is stored. `operator_name` may be NULL. Returns NULL if it is too large. */
VmqMsg *delayed_pack(const VmqDraft *draft, DelayedId id, const char *operator_name);

/* Returns false if the label is damaged. `delayed` then has only the topic and the payload. */
bool delayed_unpack(const VmqMsg *stored, Delayed *delayed);

void delayed_print_id(DelayedId id, char text[DELAYED_ID_DIGITS + 1]);
bool delayed_parse_id(VmqBytes text, DelayedId *id);
