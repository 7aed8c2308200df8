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
	uint32_t digest; /* stands for its message; 0: it is not known */
	uint16_t packet_id;
	bool     is_current;  /* its last PUBLISH came on the current connection */
	uint32_t chain, next; /* links of the hash table: an index plus 1, or 0 */
} ReceivedId;

typedef struct {
	ReceivedId *ids; /* the first `n` are in use; NULL while empty */
	uint32_t    room, n;
	uint32_t    n_current; /* of these, on the current connection */
} Received;

bool received_has(const Received *set, uint16_t packet_id);
bool received_remove(Received *set, uint16_t packet_id); /* false: it was not there */
void received_rewind(Received *set);                     /* there is a new connection */
void received_clear(Received *set);

/* Also if it is there already; then a digest of 0 leaves the one that it has. */
void received_add(Received *set, uint16_t packet_id, uint32_t digest);

/* Removes those of earlier connections. The caller frees the array of uint16_t that has them. */
GArray *received_remove_earlier(Received *set);

uint32_t received_get_digest(const Received *set, uint16_t packet_id);

/* Whether the identifier is there from an earlier connection, and surely for another message. */
bool received_is_other(const Received *set, uint16_t packet_id, uint32_t digest);
