/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dead_letters.h - keeps messages that an export, a bridge or a shared group has given up, for an operator
 *
 * Threads: any worker.
 */
#pragma once

#include <vibemq/types.h>

#define VMQ_DEAD_LETTER_EXPIRY_S (7 * 24 * 3600) /* the default of the callers' options */

typedef struct {
	const char *owner; /* "$export/NAME", "bridge.NAME" or "$share/GROUP/FILTER" */

	/* The message as the owner has got it. Except for a group, that is a copy in the form of <vibemq/tap.h>. */
	VmqBytes topic, properties, payload;
	uint8_t  qos;
	uint16_t sender; /* vmq_msg_get_sender() of a job */

	const char *reason;
	/* the same for those who may not read payloads; NULL: it quotes none */
	const char *censored;
	uint32_t    expiry_s; /* how long it is kept; 0: no limit */
} VmqDeadLetter;

/*
 * Copies the letter into this turn's unit of the journal. So the caller may acknowledge or drop the
 * original at once: no crash keeps that and loses the letter. False: there is no room now, or the
 * node gives its sessions away, and the original has to stay.
 */
VMQ_EXPORT bool vmq_dead_letters_keep(const VmqDeadLetter *letter);

/* How many wait on this node. Moves and expiry show within about a second. */
VMQ_EXPORT uint64_t vmq_dead_letters_count(const char *owner);
