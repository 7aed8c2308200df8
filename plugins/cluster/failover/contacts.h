/* SPDX-License-Identifier: Apache-2.0 */
/*
 * contacts.h - the TCP links over which the nodes' failover agents (agent.h) talk
 *
 * These links are separate from those for MQTT messages, so that votes, heartbeats and replication
 * never wait behind such messages, and work before a node serves clients. One link between two
 * nodes is enough, whichever has dialled it. Agents send heartbeats all the time, so a silent link
 * is replaced.
 *
 * Owner: the Member (member.h). Threads: the control (main) thread.
 */
#pragma once

#include "relay/common/shared.h"

typedef struct Contacts Contacts;

/* None of these callbacks is called from within contacts_send(). */
typedef struct {
	void (*on_up)(void *data, uint64_t process);

	/*
	 * Reports that the last link to a process has closed, or that a dial has failed. If
	 * `has_ended`, the process is gone: its port is closed, or another process answers there.
	 */
	void (*on_down)(void *data, uint64_t process, bool has_ended);

	void (*on_drained)(void *data, uint64_t process);

	/* Handles a received message. Returns false if it is malformed. */
	bool (*on_message)(void *data, uint64_t process, VmqBytes message);

	/* Returns whether to go on dialling a process that does not answer. */
	bool (*is_needed)(void *data, uint64_t process);
} ContactsEvents;

Contacts *contacts_new(Cluster *cluster, uint64_t process, int64_t ack_timeout_ms,
                       const ContactsEvents *events, void *data);
void      contacts_free(Contacts *all); /* accepts NULL */

/* Adds a process that gossip has discovered, and dials it at `address` if it is new. */
void contacts_meet(Contacts *all, uint64_t process, const char *name, const char *address);

/* Takes over an incoming link that announces CLUSTER_CAP_AGENT. Call it from on_hello. */
void contacts_accept(Contacts *all, Link *link);

/*
 * Sends a message. Returns false if there is no link, or if too much is queued on it; on_drained
 * then reports when there is room. Set `is_bulk` for journal data, which has a lower limit.
 */
bool contacts_send(Contacts *all, uint64_t process, VmqBytes message, bool is_bulk);

/* Returns the address at which a process accepts links, or NULL if there is no link to it. */
const char *contacts_get_address(const Contacts *all, uint64_t process);

void contacts_tick(Contacts *all);

/* Closes the links whose key is no longer valid. Call it when the cluster's secret has changed. */
void contacts_renew(Contacts *all);
