/* SPDX-License-Identifier: Apache-2.0 */
/* replicators.c - a simulated cluster of replicators */
#include "replicators.h"

#include "segments/message.h"

#define EACH_NODE(node) for (Node * (node) = world.nodes; (node) < world.nodes + N_NODES; (node)++)

typedef enum { EVENT_MESSAGE, EVENT_LOAD, EVENT_STORE, EVENT_SYNC } EventKind;

typedef struct {
	EventKind kind;
	uint64_t  process, number; /* of the receiver; the sender or the ticket */
	unsigned  segment;
	GBytes   *bytes;
	int64_t   at_ms;
} Event;

World world;

static GArray  *events;
static uint64_t last_id;

unsigned
world_draw(unsigned below)
{
	return (unsigned) g_rand_int_range(world.rand, 0, (gint32) below);
}

static void
expect(bool holds, const char *fault)
{
	if (!holds && world.fault == NULL)
		world.fault = fault;
}

static VmqSegmentName
name_of(unsigned segment)
{
	return (VmqSegmentName){{(uint8_t) segment, (uint8_t) (segment * 37)}};
}

static GBytes *
file_of(unsigned segment)
{
	uint8_t *bytes = g_malloc(world.file_bytes);

	for (size_t at = 0; at < world.file_bytes; at += 1000)
		memset(bytes + at, (int) (segment + at / 1000), MIN(1000, world.file_bytes - at));
	return g_bytes_new_take(bytes, world.file_bytes);
}

static Node *
find_process(uint64_t process)
{
	EACH_NODE(node)
	if (node->repl != NULL && node->process == process)
		return node;
	return NULL;
}

static bool
reaches(const Node *a, const Node *b)
{
	return a == b || (b != NULL && !(a->cut >> (b - world.nodes) & 1) &&
	                  !(b->cut >> (a - world.nodes) & 1));
}

unsigned
world_count_copies(unsigned segment)
{
	unsigned n = 0;

	EACH_NODE(node)
	n += node->shelf[segment] == COPY_GOOD &&
	     (map_find_disk(world.map, node->disk) != NULL || map_is_lost(world.map, node->disk));
	return n;
}

/* ---- the host ---- */

static void
post(Event event)
{
	event.at_ms = world.now_ms + (world.is_rough && world_draw(3) == 0 ? world_draw(900) : 0);
	event.at_ms += event.kind == EVENT_MESSAGE ? world.delay_ms : 0;
	event.at_ms += event.kind == EVENT_STORE ? find_process(event.process)->store_ms : 0;
	g_array_append_val(events, event);
}

static void
on_send(void *data, uint64_t process, VmqBytes message)
{
	const Node *node = data;
	unsigned    n = world.is_rough && world_draw(10) == 0 ? 2 * world_draw(2) : 1;

	world.n_messages++;
	world.largest_message = MAX(world.largest_message, message.size);
	for (; n > 0 && reaches(node, find_process(process)); n--)
		post((Event){EVENT_MESSAGE, process, node->process,
		             .bytes = g_bytes_new(message.data, message.size)});

	size_t on_link = 0;

	for (guint i = 0; world.delay_ms > 0 && i < events->len; i++) {
		const Event *event = &g_array_index(events, Event, i);

		if (event->kind == EVENT_MESSAGE && event->process == process &&
		    event->number == node->process)
			on_link += g_bytes_get_size(event->bytes);
	}
	world.most_on_link = MAX(world.most_on_link, on_link);
}

static uint64_t
on_find(void *data, const MapMember *member, bool *is_stopping)
{
	const Node *other = &world.nodes[member->disk - 1];

	if (other->repl == NULL || !reaches(data, other))
		return 0;
	*is_stopping = other->is_stopping;
	return other->process;
}

static void
on_load(void *data, uint64_t ticket, const VmqSegmentName *name, G_GNUC_UNUSED uint64_t offset)
{
	post((Event){EVENT_LOAD, ((const Node *) data)->process, ticket, name->bytes[0]});
}

static void
on_store(void *data, uint64_t ticket, const VmqSegmentName *name, GBytes *file)
{
	g_autoptr(GBytes) right = file_of(name->bytes[0]);

	expect(g_bytes_equal(file, right), "a wrong file was stored");
	post((Event){EVENT_STORE, ((const Node *) data)->process, ticket, name->bytes[0]});
}

static void
on_remove(void *data, const VmqSegmentName *name)
{
	expect(world.segments[name->bytes[0]].journal == 0, "a named segment was deleted");
	((Node *) data)->shelf[name->bytes[0]] = COPY_NONE;
	world.n_removals++;
}

static void
on_sync(void *data, uint64_t ticket)
{
	post((Event){EVENT_SYNC, ((const Node *) data)->process, ticket});
}

static void
on_wake(void *data)
{
	((Node *) data)->is_awake = true;
}

static void
on_damaged(G_GNUC_UNUSED void *data, const char *why)
{
	expect(why != NULL, "damage has no reason");
}

static void
on_repaired(G_GNUC_UNUSED void *data, VmqSegmentResult result, const char *why)
{
	expect((result == VMQ_SEGMENT_OK) == (why == NULL), "a failed repair has no reason");
}

static uint64_t
get_size(G_GNUC_UNUSED void *data, G_GNUC_UNUSED const VmqSegmentName *name)
{
	return world.file_bytes;
}

static bool
has_spare_room(void *data, G_GNUC_UNUSED uint64_t n_bytes)
{
	return !((const Node *) data)->is_nearly_full;
}

static bool
is_disk_slow(G_GNUC_UNUSED void *data, const MapMember *member)
{
	return world.nodes[member->disk - 1].says_slow;
}

static void
on_late(G_GNUC_UNUSED void *data, const char *node)
{
	expect(node != NULL, "a late node has no name");
	world.n_late++;
}

static const ReplicatorOps ops = {on_send,        on_find,      on_load,    on_store,    on_remove,
                                  on_sync,        on_wake,      on_damaged, on_repaired, get_size,
                                  has_spare_room, is_disk_slow, on_late};

/* ---- journals ---- */

/* The replicator hears late of names that arrive, as they do so on other threads. */
static void
tell_uses(Node *node)
{
	for (unsigned i = 0; node->journal != 0 && i < world.n_segments; i++) {
		VmqSegmentName name = name_of(i);

		if (world.segments[i].journal == node->journal && !node->uses[i]) {
			node->uses[i] = true;
			replicator_use(node->repl, &name);
		}
	}
}

/* It may be the node of a stand-in. NULL: the journal cannot change now. */
static Node *
find_writer(uint64_t journal)
{
	const MapJournal *entry = map_find_journal(world.map, journal);

	return entry != NULL ? find_process(entry->writer) : NULL;
}

static void
rename_journal(unsigned segment, Node *writer, uint64_t next)
{
	VmqSegmentName name = name_of(segment);
	Segment       *one = &world.segments[segment];
	bool           is_own = writer->journal == one->journal;

	tell_uses(writer);
	one->journal = next;
	one->is_private &= next == 0;
	if (!is_own)
		return;
	writer->uses[segment] = false;
	replicator_unuse(writer->repl, &name, one->is_private);
}

/* Then `to` does not read the link: see agent_get_peers_version(). */
static bool
knows_newer_member(const Node *from, const Node *to)
{
	for (unsigned i = 0; i < from->map->n_members; i++)
		if (map_find_disk(to->map, from->map->members[i].disk) == NULL)
			return from->map->version > to->map->version;
	return false;
}

void
segment_move(unsigned segment, const Node *to)
{
	const Segment *one = &world.segments[segment];
	Node          *from = find_writer(one->journal);

	if (from == NULL || !one->is_put || find_writer(to->journal) != to || to->is_stopping ||
	    to->journal == one->journal || !reaches(from, to) ||
	    map_find_journal(from->map, to->journal) == NULL ||
	    map_find_journal(to->map, one->journal) == NULL || knows_newer_member(from, to))
		return;
	/* A link is read only with the map of its sender. */
	if (from->journal != one->journal && (from->map != world.map || to->map != world.map))
		return;
	rename_journal(segment, from, to->journal);
	world.n_moves++;
}

void
segment_drop(unsigned segment)
{
	Node *writer = find_writer(world.segments[segment].journal);

	if (writer != NULL)
		rename_journal(segment, writer, 0);
}

static unsigned
note_result(Segment *one, VmqSegmentResult result, const char *why)
{
	world.n_open--;
	one->result = result;
	g_strlcpy(one->why, why != NULL ? why : "", sizeof(one->why));
	return (unsigned) (one - world.segments);
}

static void
on_put(VmqSegmentResult result, G_GNUC_UNUSED GBytes *blocks, const char *why, void *data)
{
	Segment    *one = data;
	unsigned    segment = note_result(one, result, why);
	const Node *writer = find_writer(one->journal);

	one->is_put = result == VMQ_SEGMENT_OK && writer != NULL && writer->journal == one->journal;
	if (one->is_put)
		return;
	segment_drop(segment);
	one->journal = 0;
}

void
node_seal(Node *node)
{
	if (find_writer(node->journal) != node || world.n_segments == N_SEGMENTS)
		return;

	unsigned       segment = world.n_segments++;
	VmqSegmentName name = name_of(segment);
	g_autoptr(GBytes) file = file_of(segment);

	world.segments[segment] = (Segment){node->journal, .is_private = true};
	tell_uses(node);
	world.n_open++;
	replicator_put(node->repl, &name, file, on_put, &world.segments[segment]);
}

static void
on_read(VmqSegmentResult result, GBytes *blocks, const char *why, void *data)
{
	unsigned segment = note_result(data, result, why);
	g_autoptr(GBytes) right = file_of(segment);

	world.n_reads += result == VMQ_SEGMENT_OK;
	if (result == VMQ_SEGMENT_OK)
		expect(g_bytes_equal(blocks, right), "wrong bytes were read");
	else if (result != VMQ_SEGMENT_AWAY && world.segments[segment].journal != 0)
		expect(world_count_copies(segment) == 0, "a segment with a good copy was given up");
}

void
segment_read(unsigned segment)
{
	Segment       *one = &world.segments[segment];
	const Node    *node = find_writer(one->journal);
	VmqSegmentName name = name_of(segment);

	if (node == NULL || node->journal != one->journal || !one->is_put)
		return;
	world.n_open++;
	replicator_read(node->repl, &name, 0, on_read, one);
}

/* ---- the map ---- */

static Map *
edit(void)
{
	Map *next = map_edit(world.map);

	map_unref(world.map);
	return world.map = next;
}

static void
remove_member(uint64_t disk)
{
	bool goes[N_NODES];

	for (unsigned i = 0; i < world.map->n_members; i++)
		goes[i] = world.map->members[i].disk == disk;
	map_remove_members(edit(), goes);
}

static void
forget_lost(uint64_t disk)
{
	for (unsigned i = world.map->n_lost; i-- > 0;)
		if (world.map->lost[i].disk == disk)
			map_remove_lost(edit(), i);
}

void
node_remove(const Node *node)
{
	remove_member(node->disk);
	forget_lost(node->disk);
}

static void
enter(Node *node)
{
	char name[] = {'n', 'o', 'd', 'e', (char) ('0' + node->disk), '\0'};

	node_remove(node);

	Map        *map = edit();
	MapMember  *member = map_add_member(map, name, node->zone != NULL ? node->zone : name);
	MapJournal *own = NULL;

	member->disk = node->disk;
	member->process = node->process;
	member->has_disk = member->has_segments = true;
	for (unsigned i = 0; i < map->n_journals; i++)
		if (map->journals[i].writer_disk == node->disk &&
		    map->journals[i].state == MAP_ACTIVE)
			own = &map->journals[i];
	if (own == NULL)
		own = map_add_journal(map, ++last_id, name);
	own->state = MAP_ACTIVE;
	own->writer = node->process;
	own->writer_disk = node->disk;
	own->in_sync = (MapCopies){2, {node->disk, map->members[0].disk}};
	map_reindex(map);
	node->journal = own->id;
	map_set(&node->map, map);
}

/* Returns whether the map has changed. */
static bool
plan_journal(const Node *node, const MapJournal *entry)
{
	uint64_t id = entry->id;
	bool     is_empty = true;

	if (entry->writer == node->process && entry->state == MAP_DRAINING) {
		for (unsigned i = 0; i < world.n_segments; i++) {
			if (world.segments[i].journal == id)
				segment_move(i, &world.nodes[world_draw(N_NODES)]);
			is_empty &= world.segments[i].journal != id;
		}
		if (is_empty) {
			Map *map = edit();

			map_remove_journal(map, map_find_journal(map, id));
		}
		return is_empty;
	}
	if (entry->writer == node->process
	            ? !node->is_stopping
	            : reaches(node, find_process(entry->writer)) || world_draw(60) != 0)
		return false;

	MapJournal *next = map_find_journal(edit(), id);

	map_find_disk(world.map, node->disk)->is_leaving = node->is_stopping;
	next->state = MAP_DRAINING;
	next->writer = node->process;
	next->writer_disk = node->disk;
	next->in_sync = (MapCopies){1, {node->disk}};
	return true;
}

static bool
writes(uint64_t disk)
{
	for (unsigned i = 0; i < world.map->n_journals; i++)
		if (world.map->journals[i].writer_disk == disk)
			return true;
	return false;
}

/* As agent/plan.h: one change, by a node that has the latest map. */
static void
plan(Node *node)
{
	const Map *map = node->map;

	for (unsigned i = 0; i < map->n_journals; i++)
		if (plan_journal(node, &map->journals[i]))
			return;
	for (unsigned i = 0; i < map->n_members; i++) {
		const MapMember *member = &map->members[i];
		bool             is_self = member->disk == node->disk;

		if ((is_self ? !node->is_stopping : reaches(node, find_process(member->process))) ||
		    writes(member->disk) ||
		    (world.broken != BREAK_PASSING_ON &&
		     replicator_needs_member(node->repl, member)))
			continue;
		remove_member(member->disk);
		if (is_self)
			node_crash(node);
		else
			map_add_lost(world.map, member->name, member->disk);
		for (unsigned k = 0; k < world.n_segments; k++)
			expect(world.segments[k].journal == 0 || !world.segments[k].is_put ||
			               node->shelf[k] != COPY_GOOD || world_count_copies(k) > 0,
			       "the last copy has left the cluster");
		return;
	}
}

/* ---- nodes ---- */

void
node_start(Node *node)
{
	if (node->repl != NULL)
		return;
	node->process = ++last_id;
	node->repl = replicator_new(node->process, 2, &ops, node);
	node->is_stopping = false;
	memset(node->uses, 0, sizeof(node->uses));
	enter(node);
	for (unsigned i = 0; i < world.n_segments; i++) {
		VmqSegmentName name = name_of(i);

		if (node->shelf[i] != COPY_NONE)
			replicator_add_copy(node->repl, &name);
	}
	tell_uses(node);
	replicator_start(node->repl);
	replicator_look(node->repl, node->map, node->disk, world.now_ms);
}

void
node_crash(Node *node)
{
	g_clear_pointer(&node->repl, replicator_free);
	node->journal = 0;
}

void
node_scrub(const Node *node)
{
	for (unsigned i = 0; node->repl != NULL && i < world.n_segments; i++) {
		VmqSegmentName name = name_of(i);

		if (node->shelf[i] == COPY_DAMAGED)
			replicator_note_scrub(node->repl, &name, VMQ_SEGMENT_DAMAGED, "it is cut");
	}
}

static void
tick(Node *node)
{
	if (world.now_ms >= node->learns_ms)
		map_set(&node->map, world.map);

	const MapJournal *own = map_find_journal(node->map, node->journal);

	if (map_find_disk(node->map, node->disk) == NULL ||
	    (own != NULL ? own->writer != node->process : !node->is_stopping)) {
		node_crash(node); /* it was deposed */
		return;
	}
	if (!world.is_rough || world_draw(20) == 0)
		tell_uses(node);
	replicator_look(node->repl, node->map, node->disk, world.now_ms);
	replicator_run(node->repl, world.now_ms);
	if (node->map == world.map)
		plan(node);
}

static void
receive(Node *node, uint64_t process, GBytes *message)
{
	const Node    *from = find_process(process);
	GBytes       **first = &node->watched[from != NULL ? from - world.nodes : 0];
	SegmentMessage msg;

	expect(segment_message_unpack(wire_view(message), &msg), "a message is malformed");
	if (world.broken == BREAK_VERSIONS)
		msg.version = node->map->version;
	if (world.broken == BREAK_SECOND_ROUND && msg.kind == SEGMENT_WATCH) {
		g_bytes_unref(*first);
		*first = g_bytes_new(msg.bytes.data, msg.bytes.size);
	} else if (world.broken == BREAK_SECOND_ROUND && msg.kind == SEGMENT_REPORT) {
		post((Event){EVENT_MESSAGE, process, node->process,
		             .bytes = segment_message_pack(
				     &(SegmentMessage){SEGMENT_UNUSED, msg.id, node->map->version,
		                                       .bytes = wire_view(*first)})});
		return;
	}

	g_autoptr(GBytes) changed = segment_message_pack(&msg);

	replicator_receive(node->repl, process, wire_view(changed));
}

static void
happen(Node *node, const Event *event)
{
	static const VmqSegmentResult results[] = {VMQ_SEGMENT_MISSING, VMQ_SEGMENT_OK,
	                                           VMQ_SEGMENT_DAMAGED};
	VmqSegmentResult              result = VMQ_SEGMENT_OK;
	g_autoptr(GBytes) file = NULL;

	if (event->kind == EVENT_MESSAGE) {
		receive(node, event->number, event->bytes);
		return;
	}
	if (event->kind == EVENT_LOAD) {
		result = results[node->shelf[event->segment]];
		file = result == VMQ_SEGMENT_OK ? file_of(event->segment) : NULL;
	} else if (event->kind == EVENT_STORE && node->is_full) {
		result = VMQ_SEGMENT_FULL;
	} else if (event->kind == EVENT_STORE) {
		node->shelf[event->segment] = COPY_GOOD;
		world.n_stores++;
	} else if (world.broken != BREAK_SYNC) {
		tell_uses(node);
	}
	replicator_answer(node->repl, event->number, result, file,
	                  result != VMQ_SEGMENT_OK ? "the shelf says no" : NULL);
}

void
world_run(int64_t for_ms)
{
	for (int64_t end_ms = world.now_ms + for_ms; world.now_ms < end_ms;
	     world.now_ms += STEP_MS) {
		EACH_NODE(node)
		if (node->repl != NULL)
			tick(node);
		for (guint i = 0; i < events->len;) {
			Event event = g_array_index(events, Event, i);
			Node *node = find_process(event.process);

			if (event.at_ms > world.now_ms) {
				i++;
				continue;
			}
			g_array_remove_index(events, i);
			if (node != NULL)
				happen(node, &event);
			while (node != NULL && node->is_awake) {
				node->is_awake = false;
				replicator_run(node->repl, world.now_ms);
			}
			g_bytes_unref(event.bytes);
		}
	}
}

void
world_begin(unsigned seed, unsigned n_nodes)
{
	world = (World){.map = map_new(1, 1), .rand = g_rand_new_with_seed(seed), .file_bytes = 40};
	events = g_array_new(false, false, sizeof(Event));
	last_id = 0;
	for (unsigned i = 0; i < N_NODES; i++) {
		world.nodes[i].disk = i + 1;
		if (i < n_nodes)
			node_start(&world.nodes[i]);
	}
	world_run(1000);
}

void
world_end(void)
{
	EACH_NODE(node)
	node_crash(node);
	EACH_NODE(node)
	{
		map_unref(node->map);
		for (unsigned i = 0; i < N_NODES; i++)
			g_bytes_unref(node->watched[i]);
	}
	for (guint i = 0; i < events->len; i++)
		g_bytes_unref(g_array_index(events, Event, i).bytes);
	expect(world.n_open == 0, "a callback was not called exactly once");
	g_array_unref(events);
	map_unref(world.map);
	g_rand_free(world.rand);
}
