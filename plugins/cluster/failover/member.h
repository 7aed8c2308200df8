/* SPDX-License-Identifier: Apache-2.0 */
/*
 * member.h - runs this node as a member of the cluster map
 *
 * The Member does the I/O of the agent (agent/agent.h), and passes its decisions on to the broker
 * and the message links (relay/directory.h). It owns these parts:
 *
 *   contacts.h        the links between agents
 *   introductions.h   the nodes that gossip has discovered
 *   keeper.h          the agent's saved state and the replicas on this node
 *   identity.h        the check at the start that these are intact
 *   own_journal.h     the journal of this broker
 *   stand_ins.h       the *stand-ins*: child processes that hand out the sessions of dead nodes
 *   absent.h          journals of dead nodes that cannot fail over
 *   adoption.h        journals from before the cluster had a map
 *   backlogs.h        the *segments*: files with parts of long queues
 *
 * Owner: the Cluster. Threads: the control (main) thread.
 */
#pragma once

#include "agent/agent.h"
#include "failover/introductions.h"
#include "segments/replicator.h"

typedef struct {
	const char *zone; /* the node's failure zone; if NULL, the node's name is used */
	bool        takes_over;

	/* True if the node's name was configured. If not, it is the host name and may change. */
	bool is_name_chosen;

	unsigned n_replicas;
	int64_t  ack_timeout_ms, takeover_after_ms, stop_overtime_ms;
	uint64_t max_backlog;

	/* The map's external store, or NULL for the built-in one. Close it before member_free(). */
	Store *store;

	/* Returns whether the cluster would survive the loss of any one node, for a metric. */
	bool (*get_survives)(const Cluster *cluster);
} MemberConfig;

/* Call this in init(), after gossip is set up. The agent starts once the journal has been read. */
Member *member_new(Cluster *cluster, const MemberConfig *config);
void    member_free(Member *member); /* accepts NULL */

/* Returns the agent, or NULL before its start and after this node's journal was taken over. */
Agent *member_get_agent(const Member *member);

Introductions   *member_get_introductions(const Member *member);
bool             member_has_replica(const Member *member, uint64_t journal);
ReplicatorStatus member_get_segments(const Member *member);

/* Returns the name of a node that runs without a map, or NULL. Such a node turns failover off. */
const char *member_get_mapless_node(const Member *member);

/* Call this when gossip has news about `node`, and with NULL after each gossip round. */
void member_note_gossip(Member *member, const Node *node);

/*
 * Takes over an incoming link that is meant for the agent or a stand-in. Call it from the link's
 * on_hello callback. Returns false, and leaves the link to the caller, if neither can take it now.
 */
bool member_accept(Member *member, Link *link, VmqBytes hello);

void member_reload(Member *member, bool has_new_secret);

/*
 * Begins to leave the cluster; call it after the clients are disconnected. Calls on_stopped() once
 * the node has left the map, or has to stay in it as no other node can take its sessions.
 */
void member_stop(Member *member, void (*on_stopped)(Cluster *cluster));

bool member_has_left(const Member *member);

/* Calls own_journal_note_stop() if there is a journal. Call it last in a stop. Accepts NULL. */
void member_note_stop(Member *member);

/* Returns whether replication works, so that what is written now can be acknowledged. */
bool member_is_flowing(const Member *member);

/* Counts the segments that a leaving node must still copy to others; 0 if it is not leaving. */
unsigned member_count_owed_segments(const Member *member);

/*
 * Returns why this node cannot read its replica of a journal that it has taken over, or NULL. Call
 * it only while member_get_agent() returns an agent.
 */
const char *member_get_read_error(const Member *member, uint64_t journal);
