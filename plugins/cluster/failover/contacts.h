/* SPDX-License-Identifier: Apache-2.0 */
/*
 * contacts.h - the links over which the agents of the nodes talk
 *
 * They are links of their own, so that votes, hellos and replicas never wait behind messages, and exist
 * before a node has a journal. One link between two processes is enough, whoever has dialled it. Agents
 * greet each other all the time, so a link that is silent is replaced.
 *
 * Owner:   the member.        Threads: control.
 */
#pragma once

#include "relay/shared.h"

typedef struct Contacts Contacts;

/* None comes from within contacts_send(). */
typedef struct {
	void (*on_up)(void *data, uint64_t process);
	void (*on_down)(void *data, uint64_t process, bool has_ended); /* also after a failed dial */
	void (*on_drained)(void *data, uint64_t process);
	bool (*on_message)(void *data, uint64_t process, VmqBytes message); /* false: malformed */

	/* Whether to go on dialling a process that does not answer. */
	bool (*is_needed)(void *data, uint64_t process);
} ContactsEvents;

Contacts *contacts_new(Cluster *cluster, uint64_t process, int64_t ack_timeout_ms,
                       const ContactsEvents *events, void *data);
void      contacts_free(Contacts *all); /* accepts NULL */

/* Gossip tells of a process. `address` is its peer_addr. */
void contacts_meet(Contacts *all, uint64_t process, const char *name, const char *address);

/* In on_hello: takes over a link that has the capability CLUSTER_CAP_AGENT. */
void contacts_accept(Contacts *all, Link *link);

/* See AgentOps.send. */
bool contacts_send(Contacts *all, uint64_t process, VmqBytes message, bool is_bulk);

/* Its peer_addr; NULL: there is no link. */
const char *contacts_get_address(const Contacts *all, uint64_t process);

void contacts_tick(Contacts *all);

/* The secret has changed: closes the links that it does not allow any more. */
void contacts_renew(Contacts *all);
