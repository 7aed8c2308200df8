/* SPDX-License-Identifier: Apache-2.0 */
/* sim_store.c - an external store that is never wrong, but may be late, mute or away */
#include "sim_priv.h"

static bool
has_fault(const Node *node, SimStoreFault fault)
{
	return node->store_fault_ms > node->sim->now_ms && node->store_fault == fault;
}

static int64_t
get_delay_ms(const Node *node)
{
	return 1 + sim_below(node->sim, has_fault(node, STORE_LATE) ? 8000 : 10);
}

static void
on_answer(Sim *sim, const Event *event)
{
	(void) sim;
	event->node->store.on_answer(event->node->store.data, event->a, event->map, NULL);
}

/* A request also arrives if its sender has ended since. */
static void
on_request(Sim *sim, const Event *event)
{
	Node      *node = &sim->nodes[event->b];
	const Map *next = event->map, *stored = sim->stored;

	if (next != NULL && (stored != NULL ? stored->cluster == next->cluster &&
	                                              stored->version + 1 == next->version
	                                    : next->version == 1)) {
		map_set(&sim->stored, next);
		sim_note_map(sim, next);
	}
	if (!has_fault(node, STORE_MUTE))
		sim_schedule(sim, get_delay_ms(node),
		             (Event){.func = on_answer,
		                     .node = node,
		                     .life = event->c,
		                     .a = event->a,
		                     .map = map_ref(sim->stored)});
}

static void
ask(Node *node, uint64_t known, const Map *next)
{
	if (!has_fault(node, STORE_AWAY))
		sim_schedule(node->sim, get_delay_ms(node),
		             (Event){.func = on_request,
		                     .a = known,
		                     .b = node->index,
		                     .c = node->life,
		                     .map = map_ref(next)});
}

static void
on_read(Store *store, uint64_t known)
{
	ask((Node *) store, known, NULL);
}

static void
on_swap(Store *store, const Map *next)
{
	ask((Node *) store, next->version - 1, next);
}

const StoreOps sim_store_ops = {.read = on_read, .swap = on_swap};

void
sim_restore_store(Sim *sim, const Map *map)
{
	map_set(&sim->stored, map);
}
