/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fate.h - gives up a peer without a map that is gone, or has stopped and has left nothing behind
 *
 * The latter says so in gossip. But the datagram can be lost, and the last node of a version without a map
 * never says it, as no peer has a copy of its journal. So a node with a map also believes what it sees: a
 * Goodbye, which follows the last message, from a peer where nobody subscribes any more. It tells that to
 * the nodes that come later.
 */
#pragma once

#include "relay/profile.h"

typedef struct Fate Fate;

Fate *fate_new(void); /* for g_free() */

/* Whether it had no filters when its last link ended, and gives its sessions away. */
void fate_set_deserted(Fate *fate, bool is_deserted);

/* Closes the sink and empties the spool if the peer has left, or has been away for too long. */
void peer_check_fate(Peer *peer);

/* Whether this process has stopped, and has left nothing behind. */
bool peer_node_has_left(const Cluster *cluster, const Node *node);

#define FATE_WORD_BYTES 32

/* Writes the word that stands for a process in the gossip key x.empty. */
static inline void
fate_make_word(char word[FATE_WORD_BYTES], const char *name, uint64_t generation)
{
	g_snprintf(word, FATE_WORD_BYTES, "%x.%" G_GINT64_MODIFIER "x", g_str_hash(name),
	           generation);
}
