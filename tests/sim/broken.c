/* SPDX-License-Identifier: Apache-2.0 */
/*
 * broken.c - breaks rules of the engines, to show that the simulator notices
 *
 * The engines have no switches for that. The linker sends their calls of some functions here
 * (--wrap). The other rules are broken by the simulated host: see SimBreak in sim_nodes.c and
 * sim_journals.c.
 */
#include "agent/placement.h"
#include "sim_priv.h"

#define WRAPPED(result, name, ...)                                \
	result real_##name(__VA_ARGS__) __asm__("__real_" #name); \
	result wrap_##name(__VA_ARGS__) __asm__("__wrap_" #name); \
	result wrap_##name(__VA_ARGS__)

static SimBreak broken;

/* For each replica, the entry that the last part has claimed. */
static GHashTable *claims;

void
broken_set(SimBreak rule)
{
	broken = rule;
	g_clear_pointer(&claims, g_hash_table_unref);
	if (rule == BREAK_NO_SEAL)
		claims = g_hash_table_new_full(NULL, NULL, NULL, g_free);
}

WRAPPED(void, writer_expect, Writer *writer, const MapCopies *copies, uint64_t version)
{
	if (broken != BREAK_LATE_WAIT)
		real_writer_expect(writer, copies, version);
}

WRAPPED(int, placement_get_turn, const Viewpoint *self, const Map *map, const MapJournal *entry)
{
	int turn = real_placement_get_turn(self, map, entry);

	return broken == BREAK_ANY_COPY ? MAX(turn, 0) : turn;
}

WRAPPED(void, replica_receive, Replica *replica, const MapJournal *entry, uint64_t process,
        const StreamPart *part, int64_t now_ms)
{
	MapJournal claim = {.epoch = part->epoch, .writer = process};

	if (broken == BREAK_NO_SEAL && part->epoch <= entry->epoch) {
		g_hash_table_insert(claims, replica, g_memdup2(&claim, sizeof(claim)));
		entry = &claim;
	}
	real_replica_receive(replica, entry, process, part, now_ms);
}

WRAPPED(void, replica_synced, Replica *replica, const MapJournal *entry)
{
	real_replica_synced(replica, claims != NULL ? g_hash_table_lookup(claims, replica) : entry);
}

/* The stream of the old writer stays open. */
WRAPPED(void, replica_take_over, Replica *replica, uint64_t epoch, int64_t now_ms)
{
	if (broken != BREAK_NO_SEAL || !replica_has_copy(replica))
		real_replica_take_over(replica, epoch, now_ms);
}
