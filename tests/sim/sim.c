/* SPDX-License-Identifier: Apache-2.0 */
/* sim.c - time, randomness and events of the simulator, and faults that only last for a while */
#include "sim_priv.h"

#include <stdio.h>

/* The first node of a set that comes after `last`, which may be NULL; NULL: there is none. */
static Node *
next(Sim *sim, unsigned nodes, const Node *last)
{
	int i = g_bit_nth_lsf(nodes & ALL_NODES, last != NULL ? (int) last->index : -1);

	return i >= 0 ? &sim->nodes[i] : NULL;
}

/* SplitMix64 */
uint64_t
sim_random(Sim *sim)
{
	uint64_t z = sim->random += UINT64_C(0x9e3779b97f4a7c15);

	z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
	return z ^ z >> 31;
}

unsigned
sim_below(Sim *sim, unsigned n)
{
	return (unsigned) ((sim_random(sim) >> 32) * n >> 32);
}

void
sim_trace(const Sim *sim, const char *format, ...)
{
	va_list args;

	if (!sim->is_tracing)
		return;
	va_start(args, format);

	g_autofree char *text = g_strdup_vprintf(format, args);

	va_end(args);
	printf("# %8.3f %s\n", (double) sim->now_ms / SECONDS, text);
}

/* ---- events ---- */

static bool
is_before(const Event *a, const Event *b)
{
	return a->at_ms != b->at_ms ? a->at_ms < b->at_ms : a->serial < b->serial;
}

void
sim_schedule(Sim *sim, int64_t after_ms, Event event)
{
	unsigned i = sim->events->len;

	event.at_ms = sim->now_ms + after_ms;
	event.serial = ++sim->serial;
	if (event.node != NULL && event.life == 0)
		event.life = event.node->life;
	g_array_set_size(sim->events, i + 1);

	Event *heap = &g_array_index(sim->events, Event, 0);

	for (; i > 0 && is_before(&event, &heap[(i - 1) / 2]); i = (i - 1) / 2)
		heap[i] = heap[(i - 1) / 2];
	heap[i] = event;
}

static Event
take_first(Sim *sim)
{
	Event   *heap = &g_array_index(sim->events, Event, 0);
	unsigned n = sim->events->len - 1, i = 0;
	Event    first = heap[0], last = heap[n];

	for (unsigned child; (child = 2 * i + 1) < n; i = child) {
		child += child + 1 < n && is_before(&heap[child + 1], &heap[child]);
		if (!is_before(&heap[child], &last))
			break;
		heap[i] = heap[child];
	}
	heap[i] = last;
	g_array_set_size(sim->events, n);
	return first;
}

static void
clear_event(const Event *event)
{
	g_bytes_unref(event->bytes);
	map_unref(event->map);
}

static void
happen(Sim *sim, const Event *event)
{
	if (event->node == NULL || event->node->life == event->life)
		event->func(sim, event);
	clear_event(event);
}

static bool
is_slow(const Sim *sim, const Node *node)
{
	return MAX(MAX(node->frozen_ms, node->delay_ms), MAX(node->slow_disk_ms, node->hang_ms)) >
	       sim->now_ms;
}

static void
note_trouble(Sim *sim, Node *node)
{
	for (const Node *other = sim->nodes; other < sim->nodes + SIM_NODES; other++)
		if (!sim_is_reachable(sim, node, other) || is_slow(sim, node) ||
		    is_slow(sim, other))
			node->missed_ms[other->index] = sim->now_ms;
}

static void
on_tick(Sim *sim, const Event *event)
{
	Node *node = &sim->nodes[event->a];

	sim_schedule(sim, AGENT_TICK_MS - sim_below(sim, 10), *event);
	note_trouble(sim, node);
	if (node->frozen_ms > sim->now_ms)
		return;
	for (unsigned i = 0; i < node->postponed->len; i++)
		happen(sim, &g_array_index(node->postponed, Event, i));
	g_array_set_size(node->postponed, 0);
	sim_tick_node(sim, node);
}

void
sim_run(Sim *sim, int64_t ms)
{
	int64_t end_ms = sim->now_ms + ms;

	while (sim->verdict == SIM_FINE && g_array_index(sim->events, Event, 0).at_ms <= end_ms) {
		Event event = take_first(sim);
		Node *node = event.node;

		sim->now_ms = event.at_ms;
		if (node != NULL && (node->frozen_ms > sim->now_ms || node->postponed->len > 0))
			g_array_append_val(node->postponed, event);
		else
			happen(sim, &event);
	}
	sim->now_ms = end_ms;
}

Sim *
sim_new(const SimConfig *config)
{
	Sim *sim = g_new0(Sim, 1);

	sim->config = *config;
	sim->random = config->seed * UINT64_C(0x2545f4914f6cdd1d);
	sim->is_tracing = g_getenv("VMQ_TRACE") != NULL && config->broken == BREAK_NOTHING;
	sim->events = g_array_new(false, false, sizeof(Event));
	sim->journals = g_ptr_array_new_with_free_func(g_free);
	sim->maps = g_ptr_array_new_with_free_func((GDestroyNotify) map_unref);
	sim->parents =
		g_hash_table_new_full(g_bytes_hash, g_bytes_equal, (GDestroyNotify) g_bytes_unref,
	                              (GDestroyNotify) g_bytes_unref);
	sim->log = config->keeps_log ? g_string_new(NULL) : NULL;
	broken_set(config->broken);
	for (unsigned i = 0; i < SIM_NODES; i++) {
		sim->nodes[i] = (Node){
			.store.ops = &sim_store_ops,
			.sim = sim,
			.index = i,
			.has_disk = (config->diskless & NODE(i)) == 0,
			.older_states =
				g_ptr_array_new_with_free_func((GDestroyNotify) g_bytes_unref),
			.copies = g_ptr_array_new_with_free_func(sim_free_copy),
			.backup_copies = g_ptr_array_new_with_free_func(sim_free_copy),
			.postponed = g_array_new(false, false, sizeof(Event)),
		};
		sim_schedule(sim, sim_below(sim, AGENT_TICK_MS), (Event){.func = on_tick, .a = i});
	}
	sim_start(sim, NODE(config->n_nodes) - 1);
	return sim;
}

static void
free_events(GArray *events)
{
	for (unsigned i = 0; i < events->len; i++)
		clear_event(&g_array_index(events, Event, i));
	g_array_unref(events);
}

void
sim_free(Sim *sim)
{
	for (unsigned i = 0; i < SIM_NODES; i++) {
		sim_clear_node(&sim->nodes[i]);
		free_events(sim->nodes[i].postponed);
	}
	free_events(sim->events);
	g_ptr_array_unref(sim->journals);
	g_ptr_array_unref(sim->maps);
	g_hash_table_unref(sim->parents);
	map_unref(sim->stored);
	if (sim->log != NULL)
		g_string_free(sim->log, true);
	g_free(sim->explanation);
	g_free(sim);
	broken_set(BREAK_NOTHING);
}

/* ---- faults ---- */

static int64_t
until(const Sim *sim, const char *fault, unsigned these, unsigned those, int64_t ms)
{
	sim_trace(sim, "FAULT %s, nodes %#x and %#x, %" G_GINT64_FORMAT " ms", fault, these, those,
	          ms);
	return sim->now_ms + ms;
}

void
sim_cut_one_way(Sim *sim, unsigned from, unsigned to, int64_t ms)
{
	int64_t end_ms = until(sim, "cut", from, to, ms);

	for (Node *node = NULL; (node = next(sim, from, node)) != NULL;)
		for (Node *other = NULL; (other = next(sim, to, other)) != NULL;)
			node->cut_ms[other->index] = end_ms;
}

void
sim_cut(Sim *sim, unsigned these, unsigned those, int64_t ms)
{
	sim_cut_one_way(sim, these, those, ms);
	sim_cut_one_way(sim, those, these, ms);
}

void
sim_reject(Sim *sim, unsigned these, unsigned those, int64_t ms)
{
	int64_t end_ms = until(sim, "reject", these, those, ms);

	sim_cut(sim, these, those, ms);
	for (Node *node = NULL; (node = next(sim, these, node)) != NULL;)
		for (Node *other = NULL; (other = next(sim, those, other)) != NULL;)
			node->reject_ms[other->index] = other->reject_ms[node->index] = end_ms;
}

void
sim_freeze(Sim *sim, unsigned nodes, int64_t ms)
{
	int64_t end_ms = until(sim, "freeze", nodes, 0, ms);

	for (Node *node = NULL; (node = next(sim, nodes, node)) != NULL;)
		node->frozen_ms = end_ms;
}

void
sim_delay(Sim *sim, unsigned nodes, int64_t ms)
{
	int64_t end_ms = until(sim, "delay", nodes, 0, ms);

	for (Node *node = NULL; (node = next(sim, nodes, node)) != NULL;)
		node->delay_ms = end_ms;
}

void
sim_clog(Sim *sim, unsigned nodes, int64_t ms)
{
	int64_t end_ms = until(sim, "clog", nodes, 0, ms);

	for (Node *node = NULL; (node = next(sim, nodes, node)) != NULL;)
		node->clog_ms = end_ms;
}

void
sim_slow_disk(Sim *sim, unsigned nodes, int64_t ms)
{
	int64_t end_ms = until(sim, "slow disk", nodes, 0, ms);

	for (Node *node = NULL; (node = next(sim, nodes, node)) != NULL;)
		node->slow_disk_ms = end_ms;
}

/* sim_heal() does not end it, as the answers of the disk are scheduled already. */
void
sim_hang_disk(Sim *sim, unsigned nodes, int64_t ms)
{
	int64_t end_ms = until(sim, "hung disk", nodes, 0, ms);

	for (Node *node = NULL; (node = next(sim, nodes, node)) != NULL;) {
		if (!node->has_disk || node->hang_ms > sim->now_ms)
			continue;
		node->hang_ms = end_ms;
		node->hang_unnoticed_ms = sim->now_ms + SIM_HANG_TIMEOUT_MS;
	}
}

void
sim_fill_disk(Sim *sim, unsigned nodes, int64_t ms)
{
	int64_t end_ms = until(sim, "full disk", nodes, 0, ms);

	for (Node *node = NULL; (node = next(sim, nodes, node)) != NULL;)
		node->full_ms = end_ms;
}

void
sim_take_space(Sim *sim, unsigned nodes, uint64_t n_bytes)
{
	for (Node *node = NULL; (node = next(sim, nodes, node)) != NULL;)
		node->taken_bytes = n_bytes;
}

void
sim_hide_outages(Sim *sim, bool hides_outages)
{
	sim->hides_outages = hides_outages;
}

void
sim_fail_store(Sim *sim, unsigned nodes, SimStoreFault fault, int64_t ms)
{
	static const char *const names[] = {"late store", "mute store", "no store"};
	int64_t                  end_ms = until(sim, names[fault], nodes, 0, ms);

	for (Node *node = NULL; (node = next(sim, nodes, node)) != NULL;) {
		node->store_fault = fault;
		node->store_fault_ms = end_ms;
	}
}

void
sim_lose_dns(Sim *sim, int64_t ms)
{
	sim->no_dns_ms = until(sim, "no DNS", 0, 0, ms);
}

void
sim_heal(Sim *sim)
{
	sim_trace(sim, "HEAL");
	sim->no_dns_ms = 0;
	for (Node *node = NULL; (node = next(sim, ALL_NODES, node)) != NULL;) {
		memset(node->cut_ms, 0, sizeof(node->cut_ms));
		memset(node->reject_ms, 0, sizeof(node->reject_ms));
		node->down_ms = node->frozen_ms = node->delay_ms = 0;
		node->clog_ms = node->slow_disk_ms = node->store_fault_ms = node->full_ms = 0;
	}
}

void
sim_allow_overruling(Sim *sim)
{
	sim->may_overrule = true;
}

/* ---- questions ---- */

bool
sim_is_reachable(const Sim *sim, const Node *from, const Node *to)
{
	return to->process != 0 && to->frozen_ms <= sim->now_ms &&
	       (from == to ||
	        (from->cut_ms[to->index] <= sim->now_ms && to->cut_ms[from->index] <= sim->now_ms));
}

unsigned
sim_get_running(const Sim *sim)
{
	unsigned nodes = 0;

	for (unsigned i = 0; i < SIM_NODES; i++)
		nodes |= sim->nodes[i].process != 0 ? NODE(i) : 0;
	return nodes;
}

SimVerdict
sim_get_verdict(const Sim *sim)
{
	return sim->verdict;
}

const char *
sim_explain(const Sim *sim)
{
	return sim->explanation != NULL ? sim->explanation : "nothing is wrong";
}

const SimCounts *
sim_get_counts(const Sim *sim)
{
	return &sim->counts;
}

const Map *
sim_get_map(const Sim *sim)
{
	return sim->latest;
}

Agent *
sim_get_agent(const Sim *sim, unsigned node)
{
	return sim->nodes[node].agent;
}

const char *
sim_get_name(const Sim *sim, unsigned node)
{
	return sim->nodes[node].name;
}

uint64_t
sim_count_acknowledged(const Sim *sim, unsigned node)
{
	return sim->nodes[node].n_acknowledged;
}

bool
sim_has_logged(const Sim *sim, const char *words)
{
	return strstr(sim->log->str, words) != NULL;
}
