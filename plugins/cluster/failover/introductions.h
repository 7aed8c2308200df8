/* SPDX-License-Identifier: Apache-2.0 */
/*
 * introductions.h - what the agent learns from gossip: which processes there are, and who the seeds are
 *
 * Owner:   the member.        Threads: control.
 */
#pragma once

#include "failover/agent.h"
#include "failover/contacts.h"

typedef struct Introductions Introductions;

Introductions *introductions_new(Cluster *cluster);
void           introductions_free(Introductions *introductions); /* accepts NULL */

/* For SeedsFunc. `unknown` is seeds_get_unknown(). */
void introductions_set_seeds(Introductions *introductions, const NodeAddress *seeds, unsigned n,
                             char *const *unknown);

/* A datagram has come. A seed may be another address of a node, also of this one. */
void introductions_note_sender(Introductions *introductions, const NodeAddress *from,
                               const NodeAddress *sender, bool is_own);

/* Until the agent knows a cluster. */
void introductions_tell_seeds(const Introductions *introductions, Agent *agent);

/* One node, or all that are alive. */
void introductions_meet(const Node *node, Contacts *contacts);
void introductions_meet_all(const Introductions *introductions, Contacts *contacts);

/*
 * Appends the processes (uint64_t) of the other nodes with a map. Returns false if there may be more, as
 * a seed has not answered.
 */
bool introductions_list(const Introductions *introductions, GArray *processes);

/* A node without a map that has given a sign of life lately; NULL: there is none. */
const char *introductions_find_old(const Introductions *introductions);
