/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directory.h - the journals of the cluster map, as peers
 *
 * With a map a peer is a journal, not a node. It exists, and is waited for, from the version of the map
 * that has it to the one that has it no more. Only its present writer has links.
 *
 * Peers know a journal by its *key*, which no other journal will ever have: "node2~1a2b3c4d". Nodes
 * without a map know only names. So the key of a *named* journal, which comes from such a node or has
 * begun beside one, is the name alone.
 *
 * A process tells each link which version it has applied, before anything that follows from that. The
 * other end does not read on until it has that version, too.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "relay/common/entry.h"
#include "relay/common/shared.h"

/* This process writes the journal. Before the broker has restored it. */
void directory_set_own(Cluster *cluster, uint64_t journal, uint64_t disk, const char *name);

/* Takes a reference to `entries`, which has DirectoryEntry, and applies them. */
void directory_set(Cluster *cluster, uint64_t version, GArray *entries);

/* As far as the stage of the cluster allows; to be called again when that has changed. */
void directory_apply(Cluster *cluster);

/* The peer that has dialled this link, which names a journal; NULL: it is not that journal's writer. */
Peer *directory_find_dialler(const Cluster *cluster, const Link *link);
