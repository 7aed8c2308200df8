/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agent_state.c - saves this node's cluster state, and delays votes and proposed maps until it is on disk
 *
 * The state consists of "VMQN", the format (one byte: 1), the disk ID, Agent.adding_in, the ID and
 * epoch of Agent.carried, the node's name, the latest map, the vote, and a checksum (store/wire.h).
 * If the node has ever given up a journal because its disk was full, three fields of Room (agent_priv.h)
 * follow the vote.
 */
#include "agent/agent_priv.h"
#include "store/map_codec.h"

#define MAGIC       "VMQN"
#define MAGIC_BYTES 4
#define FORMAT      1

/* A vote or a proposed map. It is sent once the saved state includes change number `n_changes`. */
typedef struct {
	uint64_t n_changes;
	uint64_t process; /* the receiver of the vote; 0 for all nodes */
	GBytes  *vote;
	Map     *swap;
} Letter;

static GBytes *
pack(const Agent *agent)
{
	g_autoptr(GByteArray) vote = g_byte_array_sized_new(64);
	GByteArray *out = g_byte_array_sized_new(1024);
	uint64_t    numbers[] = {agent->self.disk, agent->adding_in, agent->carried.id,
	                         agent->carried.epoch};
	uint64_t room[] = {agent->room.gave_up_ms, agent->room.journal, agent->room.awaited_bytes};

	g_byte_array_append(out, (const uint8_t *) MAGIC, MAGIC_BYTES);
	wire_put(out, FORMAT, 1);
	wire_put_numbers(out, numbers, G_N_ELEMENTS(numbers));
	wire_put_bytes(out, vmq_bytes(agent->self.name));
	wire_put_bytes(out, wire_view(agent->latest != NULL ? agent->latest->encoded : NULL));
	if (agent->builtin != NULL)
		builtin_pack(agent->builtin, vote);
	wire_put_bytes(out, wire_view_array(vote));
	if (agent->room.gave_up_ms != 0)
		wire_put_numbers(out, room, G_N_ELEMENTS(room));
	wire_put_checksum(out);
	return g_byte_array_free_to_bytes(out);
}

static bool
refuse(GError **error, MapError code, const char *why)
{
	g_set_error(error, MAP_ERROR, (int) code, "the cluster state of this node %s", why);
	return false;
}

#define DAMAGED "is damaged: move its folder away, so that it joins as a new node"

/* A node that has handed over its journal may end before it sees a map without itself. */
static bool
has_left(const Agent *agent)
{
	const Map *map = agent->latest;

	if (map == NULL || agent->carried.id != 0)
		return false;
	for (unsigned i = 0; i < map->n_journals; i++)
		if (map->journals[i].writer_disk == agent->self.disk)
			return false;

	const MapMember *own = map_find_disk(map, agent->self.disk);

	return own == NULL || own->is_leaving;
}

bool
agent_restore(Agent *agent, GBytes *state, VmqBytes *vote, GError **error)
{
	Reader in = {.rest = wire_view(state)};

	if (!wire_take_checksum(&in.rest) || in.rest.size <= MAGIC_BYTES ||
	    memcmp(reader_take(&in, MAGIC_BYTES).data, MAGIC, MAGIC_BYTES) != 0)
		return refuse(error, MAP_ERROR_DAMAGED, DAMAGED);
	if (reader_take_le(&in, 1) != FORMAT)
		return refuse(error, MAP_ERROR_LATER_VERSION,
		              "was written by a later version of vibemq: upgrade this node");
	agent->self.disk = wire_take(&in);
	agent->adding_in = wire_take(&in);
	agent->carried.id = wire_take(&in);
	agent->carried.epoch = wire_take(&in);

	VmqBytes name = wire_take_bytes(&in);
	VmqBytes map = wire_take_bytes(&in);

	*vote = wire_take_bytes(&in);
	if (in.rest.size > 0) {
		agent->room.gave_up_ms = wire_take(&in);
		agent->room.journal = wire_take(&in);
		agent->room.awaited_bytes = wire_take(&in);
	}
	if (in.why != NULL || agent->self.disk == 0 || !wire_is_name(name, MAP_MAX_NAME))
		return refuse(error, MAP_ERROR_DAMAGED, DAMAGED);
	if (map.size > 0 && (agent->latest = map_decode(map, error)) == NULL)
		return false;
	if (!agent->may_be_renamed && !has_left(agent) &&
	    (name.size != strlen(agent->self.name) ||
	     memcmp(name.data, agent->self.name, name.size) != 0)) {
		g_set_error(error, AGENT_ERROR, AGENT_ERROR_OTHER_NODE,
		            "this folder belongs to node %.*s, not to %s: give the node that name "
		            "again, or an empty folder if this one was copied. To rename a node, "
		            "first stop it while the others run",
		            (int) name.size, (const char *) name.data, agent->self.name);
		return false;
	}

	/* The kind of store must not change, or both stores could decide on the next map. */
	if (agent->latest != NULL && (vote->size > 0) != agent->self.is_builtin) {
		g_set_error(
			error, AGENT_ERROR, AGENT_ERROR_OTHER_STORE,
			"the cluster of this node keeps its map in %s store: set `coordinator` as "
			"it was",
			vote->size > 0 ? "the built-in" : "an external");
		return false;
	}
	return true;
}

GQuark
agent_error_quark(void)
{
	return g_quark_from_static_string("vibemq-agent-error");
}

static void
post(Agent *agent, Letter letter)
{
	letter.n_changes = agent->n_changes;
	g_queue_push_tail(&agent->outbox, g_memdup2(&letter, sizeof(letter)));
}

void
agent_post(Agent *agent, uint64_t process, VmqBytes vote)
{
	post(agent, (Letter){.process = process, .vote = g_bytes_new(vote.data, vote.size)});
}

void
agent_post_swap(Agent *agent, const Map *next)
{
	post(agent, (Letter){.swap = map_ref(next)});
}

static void
free_letter(void *data)
{
	Letter *letter = data;

	g_bytes_unref(letter->vote);
	map_unref(letter->swap);
	g_free(letter);
}

void
agent_withdraw_swaps(Agent *agent)
{
	for (GList *link = agent->outbox.head, *next; link != NULL; link = next) {
		next = link->next;
		if (((const Letter *) link->data)->swap != NULL) {
			free_letter(link->data);
			g_queue_delete_link(&agent->outbox, link);
		}
	}
	builtin_withdraw(agent->builtin);
}

void
agent_clear_outbox(Agent *agent)
{
	g_queue_clear_full(&agent->outbox, free_letter);
}

static void
deliver(Agent *agent, const Letter *letter)
{
	Reader in = {.rest = wire_view(letter->vote)};

	if (letter->swap != NULL) {
		agent->store->ops->swap(agent->store, letter->swap);
		return;
	}
	if (letter->process == 0) {
		agent_send_to_all(agent, in.rest);
	} else if (letter->process != agent->self.process) {
		agent->ops->send(agent->data, letter->process, in.rest, false);
		return;
	}
	reader_take(&in, 1);
	builtin_receive(agent->builtin, agent->self.process, &in);
}

void
agent_flush(Agent *agent)
{
	const Letter *first;

	while ((first = g_queue_peek_head(&agent->outbox)) != NULL &&
	       first->n_changes <= agent->n_saved) {
		Letter *letter = g_queue_pop_head(&agent->outbox);

		deliver(agent, letter);
		free_letter(letter);
	}
	if (agent->n_saving != agent->n_saved || agent->n_changes == agent->n_saved)
		return;

	g_autoptr(GBytes) state = pack(agent);

	agent->n_saving = agent->n_changes;
	agent->saving_ms = agent->roster.now_ms;
	map_set(&agent->saving, agent->latest);
	agent->ops->save(agent->data, state);
}

static void
forget_removed(const Agent *agent, GArray *disks)
{
	for (unsigned i = disks->len; i-- > 0;) {
		uint64_t disk = g_array_index(disks, uint64_t, i);

		if ((map_find_disk(agent->map, disk) == NULL && !map_is_lost(agent->map, disk)) ||
		    roster_find_disk(&agent->roster, agent->map->cluster, disk) != NULL)
			g_array_remove_index(disks, i);
	}
}

void
agent_forget_removals(Agent *agent)
{
	forget_removed(agent, agent->removed);
	forget_removed(agent, agent->forced);
}

static bool
have_same_peers(const Map *a, const Map *b)
{
	bool are_same = a->n_members == b->n_members && a->n_journals == b->n_journals;

	for (unsigned i = 0; are_same && i < a->n_members; i++)
		are_same = a->members[i].disk == b->members[i].disk &&
		           a->members[i].process == b->members[i].process &&
		           a->members[i].is_leaving == b->members[i].is_leaving;
	for (unsigned i = 0; are_same && i < a->n_journals; i++)
		are_same = a->journals[i].id == b->journals[i].id &&
		           a->journals[i].state == b->journals[i].state &&
		           a->journals[i].writer == b->journals[i].writer;
	return are_same;
}

void
agent_compare_maps(Agent *agent)
{
	if (agent->map == NULL || agent->map->cluster != agent->latest->cluster)
		agent->alike_version = 0;
	else if (have_same_peers(agent->map, agent->latest))
		agent->alike_version = agent->latest->version;
}

uint64_t
agent_get_peers_version(const Agent *agent)
{
	return MAX(agent->alike_version, agent->map->version);
}

void
agent_saved(Agent *agent, int64_t now_ms)
{
	g_autoptr(Map) old = map_ref(agent->map);
	bool is_first = agent->n_saved == 0;

	g_assert(agent->n_saving > agent->n_saved);
	roster_set_time(&agent->roster, now_ms);
	agent->n_saved = agent->n_saving;
	agent->save_takes_ms = (agent->save_takes_ms + now_ms - agent->saving_ms) / 2;
	map_set(&agent->map, agent->saving);
	agent_compare_maps(agent);
	if (agent->map != old) {
		roster_update(&agent->roster, agent->map);
		agent_forget_removals(agent);
		agent_log_changes(agent, old, agent->map);
	}
	if (agent->map != old || is_first) {
		agent_follow_map(agent);
		agent_answer_writers(agent, old);
		agent_tend_journals(agent);
		agent_update_status(agent);
		if (agent->ops->on_changed != NULL)
			agent->ops->on_changed(agent->data);
	}
	agent_flush(agent);
}
