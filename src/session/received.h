/* SPDX-License-Identifier: Apache-2.0 */
/*
 * received.h - the packet identifiers of QoS 2 messages that a client has sent and not yet released
 *
 * They outlive the connection. Receive Maximum only counts those for which a PUBLISH came on the
 * current connection (MQTT 5.0, 4.9).
 *
 * Owner:   one session.        Threads: the session's worker only.
 */
#pragma once

#include <vibemq/types.h>

typedef struct {
	GHashTable *ids;        /* identifier -> connection of its last PUBLISH; NULL while empty */
	GHashTable *digests;    /* identifier -> that of its message, if it is known; may be NULL */
	uint32_t    connection; /* number of the current connection */
	uint32_t    n;
	uint32_t    n_current; /* of these, on the current connection */
} Received;

bool received_has(const Received *set, uint16_t packet_id);
void received_add(Received *set, uint16_t packet_id);    /* also if it is there already */
bool received_remove(Received *set, uint16_t packet_id); /* false: it was not there */
void received_rewind(Received *set);                     /* there is a new connection */
void received_clear(Received *set);

/* Removes those of earlier connections. The caller frees the array of uint16_t that has them. */
GArray *received_remove_earlier(Received *set);

/* A digest stands for the message of an identifier that is there; 0: it is not known. */
void     received_set_digest(Received *set, uint16_t packet_id, uint32_t digest);
uint32_t received_get_digest(const Received *set, uint16_t packet_id);

/* Adds an identifier that records have, with its digest. */
void received_restore(Received *set, uint16_t packet_id, uint32_t digest);

/* Whether the identifier is there from an earlier connection, and surely for another message. */
bool received_is_other(const Received *set, uint16_t packet_id, uint32_t digest);
