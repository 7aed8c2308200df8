/* SPDX-License-Identifier: Apache-2.0 */
/*
 * member.h - this node as a member of the cluster map: gives the agent links, a disk and journals
 *
 *	contacts.h	the links between agents		introductions.h	what gossip tells
 *	keeper.h	the state and the replicas		identity.h	whether they are whole
 *	own_journal.h	the journal of this broker		stand_ins.h	those of dead nodes
 *	absent.h	those that cannot fail over		adoption.h	those from before the map
 *	backlogs.h	the segments of long queues
 *
 * It tells the peers (directory.h) and the broker what the agent has decided.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "failover/agent.h"
#include "failover/introductions.h"
#include "segments/replicator.h"

typedef struct {
	const char *zone; /* NULL: the name */
	bool        takes_over;
	bool        is_name_chosen; /* else it is the host's, which may change with each container */
	unsigned    n_replicas;
	int64_t     ack_timeout_ms, takeover_after_ms, stop_overtime_ms;
	uint64_t    max_backlog;
	Store      *store; /* NULL: the built-in one. It is closed before member_free(). */
	bool (*get_survives)(const Cluster *cluster); /* for the metric */
} MemberConfig;

/* In init(), when there is gossip. It begins when the broker has read its journal. */
Member *member_new(Cluster *cluster, const MemberConfig *config);
void    member_free(Member *member); /* accepts NULL */

Agent         *member_get_agent(const Member *member); /* NULL: it has not begun, or has ended */
Introductions *member_get_introductions(const Member *member);
bool           member_has_replica(const Member *member, uint64_t journal);
ReplicatorStatus member_get_segments(const Member *member);

/* A node without a map, because of which nothing fails over; NULL: there is none. */
const char *member_get_old_node(const Member *member);

/* Gossip has news of this node, or has had a round (NULL). */
void member_note_gossip(Member *member, const Node *node);

/* In on_hello: takes over a link for the agent or for a stand-in. False: nobody wants it now. */
bool member_accept(Member *member, Link *link, VmqBytes hello);

void member_reload(Member *member, bool has_new_secret);

/* The clients are closed. Calls on_stopped() when it has left the map, or stays for lack of successors. */
void member_stop(Member *member, void (*on_stopped)(Cluster *cluster));

bool member_has_left(const Member *member);

/* Whether the replicas are going to get what is written now. */
bool member_is_flowing(const Member *member);

/* The segments that keep this node from leaving the cluster; 0 if it does not try to. */
unsigned member_count_owed_segments(const Member *member);
