/* SPDX-License-Identifier: Apache-2.0 */
/*
 * groups.h - shared groups that have members on several nodes
 *
 * One member in the whole cluster gets a message. For that, each node tells the others how many
 * members its groups have, and the broker chooses a node as it chooses a member (vibemq/group.h).
 * The chosen node may have lost its members meanwhile. Then it first tells their new number, and
 * returns the message to the node that chose it, which chooses again.
 *
 * Owner:   the cluster.        Threads: control.
 * Memory:  messages that wait are bounded by max_spool_messages and max_spool_bytes.
 */
#pragma once

#include "relay/common/shared.h"

/* What a node says about one of its groups. */
typedef struct {
	VmqMembers members;
	GBytes    *membership; /* NULL: they are all ordinary */
	uint32_t   max_packet; /* see vmq_group_get_max_packet() */
} GroupState;

void group_state_free(void *state);

/* Sends a GROUPS frame with a change to the peers. `joined`: SUBACK and moves have to wait for that; or NULL. */
typedef void (*GroupsTellFunc)(const Cluster *cluster, const GByteArray *frame, const char *joined);

/* False if a peer may have members of which it has not told. */
typedef bool (*GroupsKnowFunc)(const Cluster *cluster);

Groups *groups_new(Cluster *cluster, GroupsTellFunc tell, GroupsKnowFunc knows_all_members);
void    groups_free(Groups *groups); /* accepts NULL */

/* The name of its sink in the journal, which keeps the messages that wait for a member. */
#define GROUPS_NAME "cluster/groups"

void groups_restore(Groups *groups, const VmqKeptSink *kept);
void groups_start(Groups *groups); /* the node begins to serve clients */

/* Tells the peers how many members a group has on this node, if that has changed. */
void groups_update(Groups *groups, const char *group);

bool groups_has_told(const Groups *groups, const char *group); /* that it has members here */

/* Tells the node at the other end of the link about all groups. */
void groups_send_all(const Groups *groups, Link *link);

/*
 * Gives a message to another member of its group, vmq_msg_get_group(). If there is none, this is
 * tried again for a few seconds: another node may just be telling about a new member. That time does
 * not pass while a journal of the map is absent.
 */
void groups_choose_again(Groups *groups, VmqMsg *msg);

/* Whether messages wait for a member. */
bool groups_are_waiting(const Groups *groups);

/* A copy of `msg` for one member of a group, as a message of this node. */
VmqMsg *groups_copy(const VmqMsg *msg, const char *group, unsigned n_refusals);
