/* SPDX-License-Identifier: Apache-2.0 */
/*
 * membership.h - who the members of a shared group are, as far as their rights and limits differ
 *
 * An *ordinary* member may read all that the group's filter matches, and has no entry of limits.clients. The
 * membership lists the others. It also has the lists that other nodes have sent, and the former members of a durable
 * group. The group's queue decides by it (group/selection.h).
 *
 * Owner:   the group. With all fields 0 it is empty.
 * Threads: the router provides locking.
 */
#pragma once

#include "route/members.h"

/* How much a member may read of what the group's filter matches. Links and journals have these numbers. */
typedef enum {
	REACH_ALL,
	REACH_PART,
	REACH_NONE,
	REACH_UNKNOWN, /* a part, but the names of the entry do not tell which */
	REACH_FORMER,  /* its session may have ended; the present rules decide */
} Reach;

/* One member, or several that are alike. */
struct MembershipEntry {
	char *client_id;           /* NULL: ordinary members */
	char *username, *listener; /* NULL: none */
	Reach reach;

	uint32_t limits_key; /* equal for members that have the same limits */
	uint32_t n, n_connected;

	VmqAddr  source; /* the sink whose list has it; VMQ_ADDR_NONE: sessions of this node */
	uint32_t number; /* among these; 0: the ordinary ones */
};

MembershipEntry *membership_entry_copy(const MembershipEntry *entry); /* cuts very long names */
void             membership_entry_free(void *entry);                  /* accepts NULL */
gboolean         membership_is_same_client(gconstpointer a, gconstpointer b);

/* Lists of entries, as links and journals have them: PROTOCOL.md, 7.8. Zero bytes are an empty list. */
GBytes    *membership_pack(const GPtrArray *entries);
GPtrArray *membership_unpack(VmqBytes bytes);

typedef struct {
	GPtrArray  *entries;  /* NULL: all members have always been ordinary */
	GHashTable *sessions; /* those of this node that have an entry */
	uint32_t    last_number;
	uint32_t    version;
	bool        is_selective; /* a connected member may not read everything */
} Membership;

void membership_clear(Membership *membership);

/* These two are followed by membership_update(). `entry` NULL: the session is ordinary. */
void membership_set_session(Membership *membership, VmqAddr session, const MembershipEntry *entry);
void membership_set_list(Membership *membership, VmqAddr source, VmqBytes list);

/* The sink has joined, changed or left. */
void membership_update(Membership *membership, Members *members, VmqAddr sink);

/* Copies of the entries, and entries for the ordinary members. `elsewhere`: with those of other nodes. */
GPtrArray *membership_list(const Membership *membership, const Members *members, bool elsewhere);

/* Whether a member here, or another node, is among Job.takers. */
bool membership_admits(const Membership *membership, const Job *job, const Match *member);
