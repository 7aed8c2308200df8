/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_journals.c - simulated journals and their copies, on disks that sync later
 *
 * A journal is a set of units, and a record adds some. As in the broker, a snapshot is written into
 * the stream in parts, between new units, and a copy is complete when it has seen one begin and end.
 */
#include "sim_priv.h"
#include "store/wire.h"

#define SNAPSHOT_WORDS 4 /* in one part */

#define MAX_UNITS (64 * WORDS)

typedef enum { RECORD_UNITS, RECORD_BEGIN, RECORD_END, RECORD_WATERMARK } RecordKind;

typedef struct {
	uint32_t kind, word; /* RECORD_BEGIN: Content.is_old */
	uint64_t mask;       /* RECORD_BEGIN: the name of the snapshot */
} Record;

int64_t
sim_get_disk_ms(Node *node)
{
	unsigned slow_ms =
		node->sim->config.slow_sync_ms != 0 ? node->sim->config.slow_sync_ms : 2500;

	if (!node->has_disk)
		return 0;
	return MAX(node->hang_ms - node->sim->now_ms, 0) + 1 +
	       sim_below(node->sim, node->slow_disk_ms > node->sim->now_ms ? slow_ms : 15);
}

bool
sim_is_full(const Node *node)
{
	return node->has_disk && node->full_ms > node->sim->now_ms;
}

Copy *
sim_find_copy(const Node *node, uint64_t journal)
{
	for (unsigned i = 0; i < node->copies->len; i++)
		if (((Copy *) node->copies->pdata[i])->journal == journal)
			return node->copies->pdata[i];
	return NULL;
}

static Copy *
get_copy(Node *node, uint64_t journal)
{
	Copy *copy = sim_find_copy(node, journal);

	if (copy == NULL) {
		copy = g_new0(Copy, 1);
		copy->journal = journal;
		copy->synced_serial = node->sim->serial;
		copy->waiting = g_array_new(false, false, sizeof(Waiting));
		g_ptr_array_add(node->copies, copy);
	}
	return copy;
}

void
sim_free_copy(void *copy)
{
	g_array_unref(((Copy *) copy)->waiting);
	g_free(copy);
}

void
sim_copy_copies(GPtrArray *to, const GPtrArray *from)
{
	g_ptr_array_set_size(to, 0);
	for (unsigned i = 0; i < from->len; i++) {
		const Copy *old = from->pdata[i];

		if (!old->synced.exists)
			continue;

		Copy *copy = g_new0(Copy, 1);

		copy->journal = old->journal;
		copy->synced = old->synced;
		copy->synced.is_old = true;
		copy->written = copy->synced;
		copy->waiting = g_array_new(false, false, sizeof(Waiting));
		g_ptr_array_add(to, copy);
	}
}

static void
extend(Content *content, const Record *record)
{
	if (record->kind == RECORD_BEGIN) {
		content->extent = (ReplicaExtent){record->mask};
		content->is_continued = false;
	}
	content->extent.n_units += content->extent.round != 0 && !content->is_continued;
	if (record->kind != RECORD_WATERMARK || content->extent.round == 0 || content->is_continued)
		return;
	if (content->watermark.round == content->extent.round)
		content->acknowledged = content->watermark;
	content->watermark = content->extent;
}

static ReplicaExtent
on_get_acknowledged(void *data, uint64_t journal)
{
	return sim_find_copy(data, journal)->written.acknowledged;
}

static ReplicaExtent
on_get_extent(void *data, uint64_t journal)
{
	if (((Node *) data)->sim->config.broken == BREAK_NO_EXTENT)
		return (ReplicaExtent){0};
	return sim_find_copy(data, journal)->written.extent;
}

static void
check(Node *node, uint64_t journal)
{
	sim_check_journal(node->sim, sim_get_journal(node->sim, journal));
}

/* What is written now will be synced when `func` is called. */
static void
begin_sync(Node *node, const Copy *copy, EventFunc func)
{
	sim_schedule(node->sim, sim_get_disk_ms(node),
	             (Event){.func = func,
	                     .node = node,
	                     .a = copy->journal,
	                     .b = copy->opening,
	                     .c = copy->end,
	                     .bytes = g_bytes_new(&copy->written, sizeof(copy->written))});
}

static Copy *
end_sync(const Event *event)
{
	Copy *copy = sim_find_copy(event->node, event->a);

	if (copy != NULL && event->serial > copy->synced_serial) {
		copy->synced_serial = event->serial;
		memmove(copy->earlier, copy->earlier + 1, (KEPT_SYNCS - 1) * sizeof(Content));
		copy->earlier[KEPT_SYNCS - 1] = copy->synced;
		memcpy(&copy->synced, wire_view(event->bytes).data, sizeof(copy->synced));
		check(event->node, event->a);
	}
	return copy;
}

/* ---- as the writer ---- */

static void
note_acknowledged(Node *node, Journal *journal, unsigned word, uint64_t mask)
{
	if (sim_find_copy(node, journal->id)->opening < journal->void_before)
		node->sim->destroyed.words[word] |= mask;
	else
		journal->acknowledged.words[word] |= mask;
	node->sim->ever_acknowledged.words[word] |= mask;
}

static void
acknowledge(Node *node, Copy *copy)
{
	Sim     *sim = node->sim;
	uint64_t safe = MIN(copy->released, copy->committed);
	unsigned n = 0;

	if (sim->config.broken == BREAK_ALONE && agent_get_hold(node->agent) != HOLD_NONE)
		safe = copy->committed;
	if (copy->waiting->len == 0 || g_array_index(copy->waiting, Waiting, 0).end > safe)
		return;

	Journal *journal = sim_get_journal(sim, copy->journal);

	/* A client that repeats what an earlier writer has stored is acknowledged without a new unit. */
	for (unsigned i = 0; i < WORDS; i++)
		note_acknowledged(node, journal, i, copy->inherited.words[i]);
	for (; n < copy->waiting->len && g_array_index(copy->waiting, Waiting, n).end <= safe;
	     n++) {
		const Waiting *waiting = &g_array_index(copy->waiting, Waiting, n);

		note_acknowledged(node, journal, waiting->word, waiting->mask);
		if (waiting->is_stale && !sim->may_overrule)
			sim_judge_stale(sim, node, journal);
	}
	g_array_remove_range(copy->waiting, 0, n);
	node->n_acknowledged += n;
	sim->counts.n_acknowledged += n;
	sim->counts.n_single += journal->listed.n == 1 ? n : 0;
	sim_check_journal(sim, journal);
}

static void
on_committed(Sim *sim, const Event *event)
{
	Copy *copy = end_sync(event);

	(void) sim;
	if (copy == NULL || copy->opening != event->b)
		return;
	copy->committed = event->c;
	copy->is_committing = copy->end > copy->committed;
	if (copy->is_committing)
		begin_sync(event->node, copy, on_committed);
	acknowledge(event->node, copy);
}

static void
append(Node *node, Copy *copy, const Record *records, size_t n)
{
	copy->end += n * sizeof(Record);
	for (size_t i = 0; i < n; i++)
		extend(&copy->written, &records[i]);
	if (!copy->is_committing)
		begin_sync(node, copy, on_committed);
	copy->is_committing = true;
	agent_append(node->agent, copy->journal,
	             (VmqBytes){(const uint8_t *) records, n * sizeof(Record)}, copy->end,
	             node->sim->now_ms);
}

static void
write_units(Node *node, Copy *copy, unsigned word, uint64_t mask)
{
	const Journal *journal = sim_get_journal(node->sim, copy->journal);
	Record         records[] = {{RECORD_UNITS, word, mask}, {RECORD_WATERMARK}};
	bool           is_marked = MIN(copy->released, copy->committed) >= copy->watermark_end;
	size_t         n = is_marked ? 2 : 1;
	Waiting        waiting = {copy->end + n * sizeof(Record), mask, word,
	                          journal->last_opening != copy->opening};

	copy->written.units.words[word] |= mask;
	g_array_append_val(copy->waiting, waiting);
	if (is_marked)
		copy->watermark_end = waiting.end;
	append(node, copy, records, n);
}

/* A writer that has begun has the journal in memory. */
static bool
is_unreadable(const Copy *copy)
{
	return copy->is_damaged && copy->is_draining && copy->end == 0;
}

static void
on_snapshot_part(Sim *sim, const Event *event)
{
	Copy  *copy = sim_find_copy(event->node, event->a);
	Record records[SNAPSHOT_WORDS + 2];
	size_t n = 0;

	if (copy == NULL || copy->opening != event->b)
		return;
	if (is_unreadable(copy)) {
		sim_schedule(sim, AGENT_TICK_MS, *event);
		return;
	}

	unsigned word = (unsigned) copy->snapshot_word;
	unsigned n_words = MIN(sim->n_units / 64 + 1, WORDS);

	if (word == 0)
		records[n++] = (Record){RECORD_BEGIN, copy->written.is_old, ++sim->serial};
	for (unsigned i = 0; i < SNAPSHOT_WORDS && word < n_words; i++, word++)
		records[n++] = (Record){RECORD_UNITS, word, copy->written.units.words[word]};
	if (word == n_words)
		records[n++] = (Record){RECORD_END};
	else
		sim_schedule(sim, sim_below(sim, 60), *event);
	copy->snapshot_word = word == n_words ? -1 : (int) word;
	append(event->node, copy, records, n);
}

static void
on_snapshot(void *data, uint64_t journal)
{
	Node *node = data;
	Copy *copy = sim_find_copy(node, journal);

	node->sim->counts.n_snapshots++;
	sim_trace(node->sim, "%s begins a snapshot of %04x", node->name,
	          (unsigned) (journal & UINT16_MAX));
	if (copy->snapshot_word < 0)
		sim_schedule(node->sim, sim_below(node->sim, 30),
		             (Event){.func = on_snapshot_part,
		                     .node = node,
		                     .a = journal,
		                     .b = copy->opening});
	copy->snapshot_word = 0;
}

static void
on_release(void *data, uint64_t journal, uint64_t position)
{
	Copy *copy = sim_find_copy(data, journal);

	g_assert(copy->opening != 0 && position > copy->released && position <= copy->end);
	copy->released = position;
	sim_get_journal(((Node *) data)->sim, journal)->n_passes = 0;
	acknowledge(data, copy);
}

static void
on_open(void *data, const MapJournal *entry, bool has_copy)
{
	Node    *node = data;
	Copy    *copy = get_copy(node, entry->id);
	Journal *journal = sim_get_journal(node->sim, entry->id);

	sim_trace(node->sim, "%s opens %04x", node->name, (unsigned) (entry->id & UINT16_MAX));
	g_assert(copy->opening == 0 && has_copy == copy->written.exists);
	copy->opening = ++node->sim->serial;
	sim_check_opening(node->sim, node, copy, entry);
	copy->written.exists = copy->written.is_continued = true;
	copy->fresh.exists = copy->is_draining = copy->is_committing = false;
	copy->listed_at_opening = entry->in_sync;
	copy->inherited = copy->written.units;
	copy->end = copy->released = copy->committed = copy->watermark_end = 0;
	if (entry->state == MAP_ACTIVE)
		node->own_journal = entry->id;
	copy->snapshot_word = -1;
	g_array_set_size(copy->waiting, 0);

	/* A node may save the map that makes it the writer long after the next one is chosen. */
	if (entry->epoch >= journal->opened_epoch) {
		journal->opened_epoch = entry->epoch;
		journal->last_opening = copy->opening;
	}
}

static void
on_drain(void *data, uint64_t journal)
{
	Sim  *sim = ((Node *) data)->sim;
	Copy *copy = sim_find_copy(data, journal);

	copy->is_draining = true;
	copy->move_ms = sim->now_ms + sim_below(sim, sim_below(sim, 2) == 0 ? 500 : 8000);
}

static void
on_close(void *data, uint64_t journal)
{
	sim_find_copy(data, journal)->opening = 0;
}

/* Returns a random node with an active journal that `node` reaches, or NULL. */
static Node *
choose_target(Node *node)
{
	Sim     *sim = node->sim;
	unsigned first = sim_below(sim, SIM_NODES);

	for (unsigned i = 0; i < SIM_NODES; i++) {
		Node *to = &sim->nodes[(first + i) % SIM_NODES];

		if (sim_is_reachable(sim, node, to) && agent_get_journal(to->agent) != 0)
			return to;
	}
	return NULL;
}

/* Gives all units to the active journal of some node, until that has acknowledged them. */
static void
drain(Node *node, Copy *copy)
{
	Sim  *sim = node->sim;
	Node *to = choose_target(node);

	if (to == NULL)
		return;

	Copy          *target = sim_find_copy(to, agent_get_journal(to->agent));
	const Journal *truth = sim_get_journal(sim, target->journal);
	const Units   *safe = &truth->acknowledged;

	/* A deposed writer could not acknowledge the move, even of units that it has had before. */
	if (truth->is_active && sim_has_all(safe, &copy->written.units)) {
		sim_get_journal(sim, copy->journal)->is_drained = true;
		agent_drained(node->agent, copy->journal);
	} else if (sim->now_ms >= copy->move_ms) {
		copy->move_ms = sim->now_ms + SECONDS;
		for (unsigned i = 0; i < WORDS; i++)
			if ((copy->written.units.words[i] & ~safe->words[i]) != 0)
				write_units(to, target, i, copy->written.units.words[i]);
	}
}

/* As a stand-in starts. */
static void
load(Node *node, Copy *copy)
{
	if (copy->is_damaged && agent_count_listed(node->agent, copy->journal) == 1) {
		sim_check_salvage(node->sim, node, copy);
		copy->is_damaged = false;
	}
	if (!copy->is_damaged)
		append(node, copy, &(Record){RECORD_UNITS}, 1);
	else if (node->sim->config.broken != BREAK_KEEP_DAMAGED)
		agent_note_unreadable(node->agent, copy->journal);
}

void
sim_tick_journals(Node *node)
{
	Sim *sim = node->sim;

	for (unsigned i = 0; i < node->copies->len; i++) {
		Copy *copy = node->copies->pdata[i];

		if (copy->opening == 0)
			continue;
		if (copy->is_draining && copy->end == 0) {
			load(node, copy);
		} else if (copy->is_draining) {
			drain(node, copy);
		} else if (!sim_is_full(node) && sim_below(sim, 4) == 0) {
			/* When the numbers are used up, clients send units without content. */
			unsigned unit = sim->n_units < MAX_UNITS ? sim->n_units++ : MAX_UNITS;

			write_units(node, copy, unit / 64 % WORDS,
			            unit < MAX_UNITS ? UINT64_C(1) << unit % 64 : 0);
		}
	}
}

/* ---- as a replica ---- */

static void
on_begin(void *data, uint64_t journal)
{
	Copy *copy = get_copy(data, journal);

	copy->fresh = (Content){.exists = true};
	copy->has_seen_begin = false;
}

static ReplicaProgress
on_add(void *data, uint64_t journal, VmqBytes units)
{
	Copy    *copy = sim_find_copy(data, journal);
	Content *content = copy->fresh.exists ? &copy->fresh : &copy->written;
	bool     is_complete = !copy->fresh.exists;

	for (size_t at = 0; at < units.size; at += sizeof(Record)) {
		Record record;

		memcpy(&record, units.data + at, sizeof(record));
		if (record.kind == RECORD_UNITS)
			content->units.words[record.word] |= record.mask;
		extend(content, &record);
		if (record.kind == RECORD_BEGIN) /* an old copy stays old if its writer's is */
			content->is_old =
				record.word != 0 && (copy->written.is_old || !copy->written.exists);
		copy->has_seen_begin |= record.kind == RECORD_BEGIN;
		is_complete |= record.kind == RECORD_END && copy->has_seen_begin;
	}
	return is_complete ? REPLICA_COMPLETE : REPLICA_INCOMPLETE;
}

static void
on_replace(void *data, uint64_t journal)
{
	Copy *copy = sim_find_copy(data, journal);

	g_assert(copy->fresh.exists || ((Node *) data)->sim->config.broken == BREAK_NO_SEAL);
	if (copy->fresh.exists)
		copy->written = copy->fresh;
	copy->fresh.exists = copy->is_damaged = false;
	check(data, journal);
}

static void
on_synced(Sim *sim, const Event *event)
{
	if (sim_is_full(event->node)) {
		agent_sync_failed(event->node->agent, event->a);
		return;
	}
	end_sync(event);
	agent_synced(event->node->agent, event->a, sim->now_ms);
}

static void
on_sync(void *data, uint64_t journal)
{
	begin_sync(data, sim_find_copy(data, journal), on_synced);
}

static void
on_discard(void *data, uint64_t journal, bool sets_aside)
{
	Node *node = data;

	sim_trace(node->sim, "%s discards %04x", node->name, (unsigned) (journal & UINT16_MAX));
	/* A skipped copy may be longer after any crash. */
	if (map_find_skipped(agent_get_map(node->agent), journal, node->disk) != NULL)
		node->sim->counts.n_longer += sets_aside;
	else
		node->sim->counts.n_set_aside += sets_aside;
	g_ptr_array_remove(node->copies, sim_find_copy(node, journal));
	check(node, journal);
}

void
sim_fill_journal_ops(AgentOps *ops)
{
	ops->open = on_open;
	ops->drain = on_drain;
	ops->close = on_close;
	ops->snapshot = on_snapshot;
	ops->release = on_release;
	ops->discard = on_discard;
	ops->get_extent = on_get_extent;
	ops->get_acknowledged = on_get_acknowledged;
	ops->copies = (ReplicaDiskOps){on_begin, on_add, on_replace, on_sync};
}

void
sim_crash_journals(Node *node, bool loses_unsynced)
{
	for (unsigned i = node->copies->len; i-- > 0;) {
		Copy *copy = node->copies->pdata[i];

		/* The next process syncs what it finds. */
		if (loses_unsynced && sim_below(node->sim, 4) != 0)
			copy->written = copy->synced;
		copy->synced = copy->written;
		copy->opening = 0;
		copy->fresh.exists = false;
		if (!copy->written.exists)
			g_ptr_array_remove_index(node->copies, i);
	}
}

void
sim_add_old_journal(Node *node)
{
	Sim     *sim = node->sim;
	Copy    *copy = get_copy(node, node->found_journal = sim_random(sim));
	unsigned unit = sim->n_units++;

	g_assert(unit < MAX_UNITS);
	copy->written.exists = true;
	copy->written.units.words[unit / 64] = UINT64_C(1) << unit % 64;
	copy->synced = copy->written;
	note_acknowledged(node, sim_get_journal(sim, copy->journal), unit / 64,
	                  UINT64_C(1) << unit % 64);
}

/* ---- damage ---- */

void
sim_flip_bit(Sim *sim, unsigned node, uint64_t journal)
{
	Copy *copy = sim_find_copy(&sim->nodes[node], journal);

	/* A process has read its own journal at its start. */
	if (copy == NULL || !copy->synced.exists || !sim->nodes[node].has_disk ||
	    (sim->nodes[node].process != 0 && journal == sim->nodes[node].own_journal &&
	     copy->end == 0))
		return;
	sim_trace(sim, "FLIP %04x on %s", (unsigned) (journal & UINT16_MAX), sim->nodes[node].name);
	copy->is_damaged = true;
	sim->counts.n_flipped++;
}

void
sim_cut_file(Sim *sim, unsigned node, uint64_t journal, int64_t ms)
{
	sim_end(sim, NODE(node), SIM_POWER, ms);

	Copy *copy = sim_find_copy(&sim->nodes[node], journal);

	if (copy == NULL || !copy->earlier[0].exists)
		return;
	sim_trace(sim, "CUT %04x on %s", (unsigned) (journal & UINT16_MAX), sim->nodes[node].name);
	for (unsigned i = 0; i < KEPT_SYNCS; i++)
		copy->earlier[i].is_old = true;
	copy->written = copy->synced = copy->earlier[0];
	sim->counts.n_cut++;
}
