/* SPDX-License-Identifier: Apache-2.0 */
/* sim_nodes.c - simulated processes: their start and end, their links and their saved state */
#include "sim_priv.h"
#include "store/wire.h"

#define GRACE_MS        (20 * SECONDS)
#define JOIN_TIMEOUT_MS (5 * SECONDS)

/* ---- links ---- */

static void
on_message(Sim *sim, const Event *event)
{
	if (!agent_receive(event->node->agent, event->a, wire_view(event->bytes), sim->now_ms))
		g_error("%s has refused a message as malformed", event->node->name);
}

static void
transmit(Node *node, Node *to, VmqBytes message)
{
	Sim     *sim = node->sim;
	int64_t *last_ms = &node->arrival_ms[to->index];
	int64_t  earliest_ms = sim->now_ms + 1 + sim_below(sim, 4); /* MAX() would draw twice */
	int64_t  at_ms = MAX(*last_ms, earliest_ms);

	if (node->delay_ms > sim->now_ms)
		at_ms += sim_below(sim, sim_below(sim, 8) == 0 ? 6000 : 300);
	else
		*last_ms = at_ms;
	sim_schedule(sim, at_ms - sim->now_ms,
	             (Event){.func = on_message,
	                     .node = to,
	                     .a = node->process,
	                     .bytes = g_bytes_new(message.data, message.size)});
}

static void
on_room(Sim *sim, const Event *event)
{
	(void) sim;
	agent_continue(event->node->agent, event->a);
}

static bool
on_send(void *data, uint64_t process, VmqBytes message, bool is_bulk)
{
	Node    *node = data;
	Sim     *sim = node->sim;
	unsigned i = 0;

	while (i < SIM_NODES && node->links[i] != process)
		i++;
	if (i == SIM_NODES || (is_bulk && node->clog_ms > sim->now_ms))
		return false;
	if (is_bulk && sim_below(sim, 32) == 0) {
		sim_schedule(sim, sim_below(sim, 20),
		             (Event){.func = on_room, .node = node, .a = process});
		return false;
	}
	if (sim->nodes[i].process != process || node->cut_ms[i] > sim->now_ms)
		return true;
	transmit(node, &sim->nodes[i], message);
	if (node->delay_ms > sim->now_ms && sim_below(sim, 4) == 0)
		transmit(node, &sim->nodes[i], message);
	return true;
}

static void
tend_link(Sim *sim, Node *node, const Node *other)
{
	uint64_t *link = &node->links[other->index];
	bool      is_cut = node->cut_ms[other->index] > sim->now_ms;

	if (*link != 0 && (*link != other->process || is_cut)) {
		uint64_t process = *link;
		bool     is_refused = is_cut ? node->reject_ms[other->index] > sim->now_ms
		                             : other->process != 0 || !other->is_silent;

		/* A silent link times out after some seconds. */
		if (is_refused || sim_below(sim, 80) == 0) {
			*link = 0;
			agent_link_down(node->agent, process, is_refused, sim->now_ms);
		}
	}
	if (*link == 0 && sim_is_reachable(sim, node, other)) {
		*link = other->process;
		agent_link_up(node->agent, *link, sim->now_ms);
	}
}

/* The seeds are a name that resolves to all nodes, also those that are down. */
static void
tell_seeds(Sim *sim, const Node *node)
{
	AgentSeed seeds[SIM_NODES];
	unsigned  n = 0;

	for (unsigned i = 0; i < SIM_NODES; i++)
		if (sim->nodes[i].exists && i != node->index)
			seeds[n++] = (AgentSeed){sim->nodes[i].name, node->links[i]};
	agent_set_seeds(node->agent, sim->no_dns_ms <= sim->now_ms, seeds, n);
}

/* ---- the saved state ---- */

static void
keep_state(Node *node)
{
	if (node->state != NULL && node->sim->config.broken == BREAK_FORGET_SEAL)
		g_ptr_array_add(node->older_states, g_bytes_ref(node->state));
	g_bytes_unref(node->state);
	node->state = g_steal_pointer(&node->saving);
}

static void
on_saved(Sim *sim, const Event *event)
{
	Node *node = event->node;

	keep_state(node);
	agent_saved(node->agent, sim->now_ms);
	if (agent_get_map(node->agent) != NULL)
		node->saved_version = agent_get_map(node->agent)->version;
}

static void
on_save(void *data, GBytes *state)
{
	Node *node = data;

	g_assert(node->saving == NULL);
	node->saving = g_bytes_ref(state);
	sim_schedule(node->sim, sim_get_disk_ms(node), (Event){.func = on_saved, .node = node});
}

/* ---- the life of a process ---- */

static uint64_t
on_random(void *data)
{
	return sim_random(((Node *) data)->sim);
}

static void
on_learned(void *data, const Map *map)
{
	const Node *node = data;

	sim_note_map(node->sim, map);
	if (!node->sim->config.is_external)
		sim_check_descent(node->sim, node, map);
}

static void
on_log(void *data, AgentLevel level, const char *text)
{
	const Node *node = data;

	(void) level;
	sim_trace(node->sim, "%s: %s", node->name, text);
	if (node->sim->log != NULL)
		g_string_append_printf(node->sim->log, "%s: %s\n", node->name, text);
}

static void
on_damage(void *data, const char *text)
{
	Sim *sim = ((Node *) data)->sim;

	/* With `sync: 1s`, all units of an unreadable copy count as acknowledged: see get_needed(). */
	bool may_have_lost = sim->counts.n_gone_back + sim->counts.n_cut > 0 ||
	                     (sim->config.disks_lag && sim->counts.n_flipped > 0);

	sim->counts.n_alarms++;
	if (!may_have_lost && sim->config.broken == BREAK_NOTHING)
		sim_fail(sim, SIM_STUCK, "no disk has lost anything, but a node says: %s", text);
}

static const AgentOps *
get_ops(const Sim *sim)
{
	static AgentOps ops[2];
	bool            logs = sim->is_tracing || sim->log != NULL;

	ops[logs] = (AgentOps){.send = on_send,
	                       .save = on_save,
	                       .random = on_random,
	                       .on_learned = on_learned,
	                       .on_damage = on_damage,
	                       .log = logs ? on_log : NULL};
	sim_fill_journal_ops(&ops[logs]);
	return &ops[logs];
}

static void
draw_identities(Sim *sim, Node *node)
{
	SimBreak broken = sim->config.broken;

	node->process = broken == BREAK_SAME_EPOCH && node->state != NULL ? node->last_process
	                                                                  : sim_random(sim);
	if (node->state == NULL)
		node->disk = broken == BREAK_BY_NAME && node->last_disk != 0 ? node->last_disk
		                                                             : sim_random(sim);
	node->life++;
	node->last_process = node->process;
	node->last_disk = node->disk;
}

static void destroy_disk(Sim *sim, Node *node);

/* As in identity.c, a node whose own journal is damaged keeps only that, and is a new disk. */
static void
check_own_journal(Sim *sim, Node *node)
{
	Copy    *own = sim_find_copy(node, node->own_journal);
	unsigned i;

	if (own == NULL || !own->is_damaged || !g_ptr_array_find(node->copies, own, &i))
		return;
	g_ptr_array_steal_index(node->copies, i);
	destroy_disk(sim, node);
	g_ptr_array_add(node->copies, own);
	node->found_journal = own->journal;
	node->own_journal = 0;
}

static FormerCluster
find_former_cluster(Sim *sim, const Node *node)
{
	if (node->found_journal == 0 || sim->config.broken == BREAK_CARRY_ANY)
		return (FormerCluster){0};

	uint64_t cluster = sim_get_journal(sim, node->found_journal)->cluster;

	return (FormerCluster){.exists = cluster != 0, .id = cluster};
}

static void
start(Sim *sim, Node *node)
{
	const SimConfig *config = &sim->config;
	g_autoptr(GError) error = NULL;
	g_autofree uint64_t *copies = g_new(uint64_t, node->copies->len + 1);
	g_autofree char     *zone = NULL;

	check_own_journal(sim, node);
	if (config->n_zones > 0)
		zone = g_strdup_printf("zone%u", node->index % config->n_zones);
	for (unsigned i = 0; i < node->copies->len; i++)
		copies[i] = ((Copy *) node->copies->pdata[i])->journal;
	draw_identities(sim, node);

	AgentSetup setup = {.name = node->name,
	                    .zone = zone,
	                    .has_disk = node->has_disk,
	                    .disk_lags = config->disks_lag,
	                    .takes_over = !config->never_takes_over,
	                    .n_replicas = config->n_replicas,
	                    .ack_timeout_ms = SIM_ACK_TIMEOUT_MS,
	                    .takeover_after_ms = SIM_TAKEOVER_AFTER_MS,
	                    .join_timeout_ms = JOIN_TIMEOUT_MS,
	                    .max_backlog = config->max_backlog,
	                    .store = config->is_external ? &node->store : NULL,
	                    .process = node->process,
	                    .wall_ms = (uint64_t) sim->now_ms,
	                    .state = node->state,
	                    .copies = copies,
	                    .n_copies = node->state != NULL ? node->copies->len : 0,
	                    .disk = node->disk,
	                    .found_journal = node->found_journal,
	                    .former = find_former_cluster(sim, node)};

	sim_trace(sim, "START %s in place %u", node->name, node->index);
	memset(node->links, 0, sizeof(node->links));
	node->kill_ms = FOREVER;
	node->agent = agent_new(&setup, get_ops(sim), node, sim->now_ms, &error);
	g_assert_no_error(error);
	sim_tick_node(sim, node);
}

/* What its clone gets, this node lacks. */
static void
fall_behind(Sim *sim, const Node *node)
{
	for (unsigned i = 0; i < node->copies->len; i++) {
		Copy *copy = node->copies->pdata[i];

		copy->written.is_old = copy->synced.is_old = copy->opening == 0;
	}
	for (unsigned i = 0; i < sim->journals->len; i++)
		((Journal *) sim->journals->pdata[i])->gone_back |= NODE(node->index);
}

static void
destroy_disk(Sim *sim, Node *node)
{
	for (const Node *other = sim->nodes; other < sim->nodes + SIM_NODES; other++)
		if (other != node && other->disk == node->disk && node->disk != 0)
			fall_behind(sim, other);
	g_clear_pointer(&node->state, g_bytes_unref);
	g_ptr_array_set_size(node->older_states, 0);
	g_ptr_array_set_size(node->copies, 0);
	g_clear_pointer(&node->backup_state, g_bytes_unref);
	node->disk = node->saved_version = node->found_journal = node->forgotten_version = 0;
	for (unsigned i = 0; i < sim->journals->len; i++)
		sim_check_journal(sim, sim->journals->pdata[i]);
}

static void
end_process(Sim *sim, Node *node, SimEnd how)
{
	sim_trace(sim, "END %s (%d)", node->name, how);
	g_clear_pointer(&node->agent, agent_free);
	node->process = 0;
	node->life++;
	node->frozen_ms = 0;
	node->is_silent = how == SIM_POWER || how == SIM_WIPE;
	if (node->saving != NULL && sim_below(sim, 2) == 0)
		keep_state(node);
	g_clear_pointer(&node->saving, g_bytes_unref);

	/* The disk has only claimed to sync. */
	for (unsigned n = node->older_states->len > 0 ? sim_below(sim, 8) : 0;
	     n > 0 && node->older_states->len > 1; n--) {
		g_bytes_unref(node->state);
		node->state =
			g_ptr_array_steal_index(node->older_states, node->older_states->len - 1);
	}
	if (how == SIM_WIPE || !node->has_disk)
		destroy_disk(sim, node);
	else
		sim_crash_journals(node, how == SIM_POWER);
}

/* The place is free for another node. */
static void
vacate(Sim *sim, Node *node, SimEnd how)
{
	end_process(sim, node, how);
	destroy_disk(sim, node);
	node->exists = node->is_leaving_for_good = false;
	node->last_disk = 0;
}

static void
tell_space(Sim *sim, Node *node)
{
	bool       tells = node->has_disk && !sim_is_full(node) && agent_needs_space(node->agent);
	AgentSpace space = {.is_full = sim_is_full(node),
	                    .may_give_up = sim->hides_outages,
	                    .free = tells ? SIM_FREE_BYTES - node->taken_bytes : 0,
	                    .needed_by_peers = SIM_DATA_BYTES,
	                    .needed_to_return = SIM_DATA_BYTES};

	agent_tend_space(node->agent, &space, sim->now_ms);
}

void
sim_tick_node(Sim *sim, Node *node)
{
	if (node->process == 0) {
		if (node->exists && node->down_ms <= sim->now_ms)
			start(sim, node);
		return;
	}
	for (unsigned i = 0; i < SIM_NODES; i++)
		if (i != node->index)
			tend_link(sim, node, &sim->nodes[i]);
	if (agent_get_map(node->agent) == NULL)
		tell_seeds(sim, node);
	agent_set_disk_hung(node->agent,
	                    node->hang_unnoticed_ms <= sim->now_ms && node->hang_ms > sim->now_ms);
	tell_space(sim, node);
	agent_tick(node->agent, sim->now_ms);
	sim_tick_journals(node);
	if (agent_get_phase(node->agent) != AGENT_STOPPED && node->kill_ms > sim->now_ms)
		return;

	/* A node that is still a member keeps its volume, and is started again. */
	const Map *map = agent_get_map(node->agent);

	if (node->is_leaving_for_good && (map == NULL || map_find_disk(map, node->disk) == NULL))
		vacate(sim, node, SIM_KILL);
	else
		end_process(sim, node, SIM_KILL);
	node->is_leaving_for_good = false;
}

static void
create(Sim *sim, Node *node)
{
	g_snprintf(node->name, sizeof(node->name), "node%u", sim->n_names++);
	node->exists = true;
}

void
sim_start(Sim *sim, unsigned nodes)
{
	for (unsigned i = 0; i < SIM_NODES; i++)
		if ((nodes & NODE(i)) != 0 && !sim->nodes[i].exists)
			create(sim, &sim->nodes[i]);
	for (unsigned i = 0; i < SIM_NODES; i++)
		if ((nodes & NODE(i)) != 0 && sim->nodes[i].process == 0)
			start(sim, &sim->nodes[i]);
}

void
sim_start_twin(Sim *sim, unsigned place, unsigned of)
{
	g_assert(!sim->nodes[place].exists);
	create(sim, &sim->nodes[place]);
	g_strlcpy(sim->nodes[place].name, sim->nodes[of].name, sizeof(sim->nodes[of].name));
	start(sim, &sim->nodes[place]);
}

bool
sim_back_up(Sim *sim, unsigned i)
{
	Node      *node = &sim->nodes[i];
	const Map *map = node->agent != NULL ? agent_get_map(node->agent) : NULL;

	if (map == NULL || !map->was_shared || !node->has_disk)
		return false;
	sim_trace(sim, "BACKUP of %s", node->name);
	g_bytes_unref(node->backup_state);
	node->backup_state = g_bytes_ref(node->state);
	node->backup_version = node->saved_version;
	sim_copy_copies(node->backup_copies, node->copies);
	return true;
}

static void
restore_backup(Sim *sim, Node *node, const Node *of)
{
	sim_trace(sim, "RESTORE %s in place %u", of->name, node->index);
	g_bytes_unref(node->state);
	node->state = g_bytes_ref(of->backup_state);
	node->disk = of->disk;
	node->saved_version = of->backup_version;
	for (unsigned i = 0; i < sim->maps->len; i++)
		node->forgotten_version = MAX(node->forgotten_version,
		                              ((const Map *) sim->maps->pdata[i])->version + 2);
	sim_copy_copies(node->copies, of->backup_copies);
	for (unsigned i = 0; i < sim->journals->len; i++)
		((Journal *) sim->journals->pdata[i])->gone_back |= NODE(node->index);
	sim->counts.n_gone_back++;
}

bool
sim_go_back(Sim *sim, unsigned i, int64_t ms)
{
	if (sim->nodes[i].backup_state == NULL)
		return false;
	sim_end(sim, NODE(i), SIM_POWER, ms);
	restore_backup(sim, &sim->nodes[i], &sim->nodes[i]);
	return true;
}

void
sim_lag(Sim *sim, unsigned i, int64_t ms)
{
	Node *node = &sim->nodes[i];
	Copy *own = sim_find_copy(node, agent_get_journal(node->agent));

	sim_end(sim, NODE(i), SIM_POWER, ms);
	for (unsigned k = 0; k < node->backup_copies->len; k++) {
		const Copy *old = node->backup_copies->pdata[k];

		if (old->journal == own->journal)
			own->written = own->synced = old->synced;
	}
	sim->counts.n_cut++;
}

void
sim_start_clone(Sim *sim, unsigned place, unsigned of)
{
	fall_behind(sim, &sim->nodes[of]);
	restore_backup(sim, &sim->nodes[place], &sim->nodes[of]);
	sim_start_twin(sim, place, of);
}

void
sim_start_with_journal(Sim *sim, unsigned place)
{
	g_assert(!sim->nodes[place].exists);
	create(sim, &sim->nodes[place]);
	sim_add_old_journal(&sim->nodes[place]);
	start(sim, &sim->nodes[place]);
}

void
sim_end(Sim *sim, unsigned nodes, SimEnd how, int64_t ms)
{
	for (Node *node = sim->nodes; node < sim->nodes + SIM_NODES; node++) {
		if ((nodes & NODE(node->index)) == 0 || node->process == 0)
			continue;
		node->down_ms = sim->now_ms + ms;
		if (how != SIM_STOP) {
			end_process(sim, node, how);
		} else if (node->frozen_ms <= sim->now_ms) {
			int64_t stop_ms = sim->config.stop_ms != 0 ? sim->config.stop_ms : GRACE_MS;

			node->kill_ms = MIN(node->kill_ms, sim->now_ms + stop_ms);
			agent_stop(node->agent, stop_ms, sim->now_ms);
		}
	}
}

void
sim_scale_down(Sim *sim, unsigned nodes)
{
	sim_end(sim, nodes, SIM_STOP, FOREVER);
	for (Node *node = sim->nodes; node < sim->nodes + SIM_NODES; node++)
		if ((nodes & NODE(node->index)) != 0 && node->process != 0 &&
		    node->kill_ms != FOREVER)
			node->is_leaving_for_good = true;
}

void
sim_destroy(Sim *sim, unsigned nodes)
{
	for (unsigned i = 0; i < SIM_NODES; i++)
		if ((nodes & NODE(i)) != 0 && sim->nodes[i].exists)
			vacate(sim, &sim->nodes[i], SIM_WIPE);
}

void
sim_clear_node(Node *node)
{
	agent_free(node->agent);
	g_bytes_unref(node->state);
	g_bytes_unref(node->saving);
	g_ptr_array_unref(node->older_states);
	g_ptr_array_unref(node->copies);
	g_bytes_unref(node->backup_state);
	g_ptr_array_unref(node->backup_copies);
}
