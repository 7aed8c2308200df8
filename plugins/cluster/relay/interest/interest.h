/* SPDX-License-Identifier: Apache-2.0 */
/*
 * interest.h - the filters that this node's clients have subscribed to, as other nodes know them
 *
 * The broker's router has the current filters. Interest keeps the set that was last sent to other
 * nodes, so that only changes have to be sent: over links at once, and by gossip once per interval.
 * A gossiped value has a limited size, so a large set is widened there (cover.h).
 *
 * Nodes that know shared groups are told their members instead (groups.h), and here only filters to
 * which clients have subscribed outside of groups.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "gossip/gossip.h"
#include "link/link.h"

typedef struct Interest Interest;

Interest *interest_new(VmqHost *host);
void      interest_free(Interest *interest); /* accepts NULL */

/*
 * Asks the router whether clients have subscribed to `filter`. Returns whether that has changed
 * since the last call; the links must then be told with interest_send_change().
 */
bool interest_update(Interest *interest, const char *filter);

/*
 * The links must be to vibemqd nodes. Others learn of filters by gossip alone.
 *
 * interest_send_part() goes on behind link_get_told(), which must not be NULL. Returns true when the
 * other node has been told all filters. Changes can be sent in between.
 */
bool interest_send_part(const Interest *interest, Link *link);
void interest_send_change(const Interest *interest, Link *link, const char *filter, bool is_lazy);

/* Puts the set into gossip if it has changed; called once per interval. */
void interest_gossip(Interest *interest, Gossip *gossip);
