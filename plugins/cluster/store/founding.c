/* SPDX-License-Identifier: Apache-2.0 */
/* founding.c - when a node begins a cluster, and when it gives one up */
#include "store/founding.h"

Founding
founding_decide(const FoundingView *view)
{
	/* This node counts for the majority, so two of three are enough. */
	bool have_most_answered = view->n_answers + 1 > (view->n_addresses + 1) / 2;

	/*
	 * A silent seed may have sessions or a cluster, and would miss what the others acknowledge.
	 * But nodes without a disk found their cluster at each start, when no operator is there.
	 */
	bool may_omit_seeds = view->is_late && (!view->has_disk || view->has_mapless_seed);

	if (view->is_cluster_known)
		return FOUNDING_WAITS_FOR_FOUNDER;
	if (!view->are_seeds_resolved)
		return FOUNDING_WAITS_FOR_NAMES;
	if (view->n_answers < view->n_addresses && !(may_omit_seeds && have_most_answered))
		return FOUNDING_WAITS_FOR_SEEDS;
	return view->is_lowest ? FOUNDING_NOW : FOUNDING_WAITS_FOR_FOUNDER;
}

FoundingCluster
founding_describe(const Map *map)
{
	if (map == NULL)
		return (FoundingCluster){0};
	return (FoundingCluster){map->cluster, map->founded_ms, map->was_shared};
}

bool
founding_gives_way(FoundingCluster own, FoundingCluster other)
{
	if (other.id == 0 || other.id == own.id || own.was_shared)
		return false;
	if (own.id == 0 || other.was_shared)
		return true;
	return other.founded_ms != own.founded_ms ? other.founded_ms < own.founded_ms
	                                          : other.id < own.id;
}
