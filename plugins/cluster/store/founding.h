/* SPDX-License-Identifier: Apache-2.0 */
/*
 * founding.h - when a node with the built-in store begins a cluster, and when it gives one up
 *
 * Nothing can be agreed before there is a map, so these rules only make two clusters unlikely. Two
 * clusters lose nothing: their identities differ, and neither takes a map or a copy of the other.
 *
 * Pure.
 */
#pragma once

#include "store/map.h"

/* What a node that remembers no cluster knows. Its own address does not count as a seed. */
typedef struct {
	bool     are_seeds_resolved; /* also if there are none */
	unsigned n_addresses;        /* of its seeds */
	unsigned n_answers;          /* of these addresses */
	bool     is_late;            /* join_timeout has passed */
	bool     is_cluster_known;   /* to any node that it hears */
	bool     has_disk;           /* this node has persist */
	bool     has_mapless_seed;   /* so a cluster runs already, and only lacks a map */
	bool     is_lowest;          /* no node that it hears has a lower identity */
} FoundingView;

typedef enum {
	FOUNDING_NOW,
	FOUNDING_WAITS_FOR_NAMES,   /* the seeds do not resolve */
	FOUNDING_WAITS_FOR_SEEDS,   /* too few of them have answered */
	FOUNDING_WAITS_FOR_FOUNDER, /* another node founds the cluster, or has done so */
} Founding;

Founding founding_decide(const FoundingView *view);

/* What nodes tell each other about their cluster. */
typedef struct {
	uint64_t id; /* 0: it knows none */
	uint64_t founded_ms;
	bool     was_shared;
} FoundingCluster;

FoundingCluster founding_describe(const Map *map); /* accepts NULL */

/*
 * Whether `own` is given up for `other`: it has never had a second member, and the other one has, or
 * is older. A cluster that has shrunk to one member stays, as its former members may return.
 */
bool founding_gives_way(FoundingCluster own, FoundingCluster other);
