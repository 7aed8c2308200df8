/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tap.h - copies of messages, for the queue of an export
 *
 * When a message is first published, its node publishes a copy of it for each tap that it matches. The
 * copy has the topic "$export/NAME" and QoS 1, and never expires. So spools, journals and queues keep it
 * whatever the original's QoS is, and the publisher's acknowledgement waits for that. Only a client of
 * vmq_stream_connect_inside() can subscribe to the topic; it should be that client's identifier, too.
 *
 * The copy of a QoS 2 message has QoS 2 until it is delivered with QoS 1. It reaches that client only when
 * the journal has it, so a publisher that repeats the message after a crash causes no second identifier.
 *
 * The copy has the original's payload. Three User Properties come before the original's properties:
 *
 *	name			value
 *	the label		the original's topic
 *	client identifier	user name		of the publisher; empty: none
 *	its address		the name of the node
 *
 * The label has 34 hexadecimal digits: 16 for the time of arrival in nanoseconds since 1970,
 * 16 that the worker has chosen at random, the QoS, and the RETAIN flag. The
 * first 32 identify the message. Journals keep all this, so it can only be extended, behind the label.
 * Ignore what follows it.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/types.h>

G_BEGIN_DECLS

#define VMQ_TAP_PREFIX     "$export/"
#define VMQ_TAP_ID_SIZE    32
#define VMQ_TAP_LABEL_SIZE 34

typedef struct {
	const char *name;
	char      **filters; /* NULL follows the last one */
} VmqTap;

/* Replaces all taps, and copies them. Only one plugin can have taps; its first call is in init(). */
VMQ_EXPORT void vmq_taps_set(const VmqTap *taps, unsigned n);

/* While the queues are being made, nothing is read from new connections at listeners. */
VMQ_EXPORT void vmq_taps_hold_clients(bool holds);

G_END_DECLS
