/* SPDX-License-Identifier: Apache-2.0 */
/* sweep.c - deletes this node's copies of segments that no journal names */
#include "segments/sweep.h"

#define PAUSE_MS      3000
#define BUSY_PAUSE_MS 500 /* after a sweep that has deleted about as many as it can */

typedef struct {
	uint64_t process, id;
	Names    unused;
	uint64_t asked_id,
		ticket; /* the request that waits for ReplicatorOps.sync; ticket 0: none */
	int64_t until_ms;
} Watch;

static void
send_names(Locations *locations, uint64_t process, SegmentMessage msg, const Names *names)
{
	g_autoptr(GByteArray) list = g_byte_array_new();

	for (NameEntry one = {0}; names_next(names, NAMES_ANY, &one);)
		g_byte_array_append(list, one.name.bytes, sizeof(one.name));
	msg.bytes = wire_view_array(list);
	locations_send(locations, process, msg);
}

/* ---- the writer of a journal ---- */

static void
free_watch(void *watch)
{
	names_clear(&((Watch *) watch)->unused);
	g_free(watch);
}

static Watch *
find_watch(const Sweep *sweep, uint64_t process, uint64_t id)
{
	for (guint i = 0; i < sweep->watches->len; i++) {
		Watch *watch = sweep->watches->pdata[i];

		if (watch->process == process && watch->id == id)
			return watch;
	}
	return NULL;
}

/* It outlasts the sweep, so a late SEGMENT_WATCH cannot begin it again while its answers count. */
static Watch *
add_watch(Sweep *sweep, uint64_t process, const SegmentMessage *msg)
{
	const Locations *locations = sweep->locations;
	Watch           *watch = g_new(Watch, 1);

	*watch = (Watch){process, msg->id, .until_ms = locations->now_ms + 3 * SEGMENT_TIMEOUT_MS};
	for (size_t at = 0; at < msg->bytes.size; at += sizeof(VmqSegmentName))
		if (!(names_get(&locations->self->names, msg->bytes.data + at) & LOCATION_USES))
			names_put(&watch->unused, msg->bytes.data + at, NAMES_ANY);
	g_ptr_array_add(sweep->watches, watch);
	return watch;
}

static void
take_question(Sweep *sweep, uint64_t process, const SegmentMessage *msg)
{
	Locations *locations = sweep->locations;
	Watch     *watch = find_watch(sweep, process, msg->own_token);

	if (watch == NULL && msg->kind == SEGMENT_WATCH)
		watch = add_watch(sweep, process, msg);
	if (watch == NULL || watch->ticket != 0)
		return;
	watch->asked_id = msg->id;
	watch->ticket = ++locations->last_id;
	locations->ops->sync(locations->data, watch->ticket);
}

void
sweep_answer(Sweep *sweep, uint64_t ticket, bool is_synced)
{
	for (guint i = 0; i < sweep->watches->len; i++) {
		Watch *watch = sweep->watches->pdata[i];

		if (watch->ticket != ticket)
			continue;
		watch->ticket = 0;
		if (is_synced)
			send_names(sweep->locations, watch->process,
			           (SegmentMessage){SEGMENT_UNUSED, watch->asked_id},
			           &watch->unused);
	}
}

void
sweep_note_use(Sweep *sweep, const VmqSegmentName *name)
{
	for (guint i = 0; i < sweep->watches->len; i++)
		names_put(&((Watch *) sweep->watches->pdata[i])->unused, name, 0);
}

/* ---- the node with the copies ---- */

static void
set_state(Sweep *sweep, SweepState next)
{
	Locations *locations = sweep->locations;

	g_assert(next == SWEEP_IDLE || next == sweep->state + 1);
	sweep->state = next;
	sweep->id = ++locations->last_id;
	sweep->repeat_ms = 0;
	sweep->until_ms = locations->now_ms + (next == SWEEP_IDLE ? PAUSE_MS : SEGMENT_TIMEOUT_MS);
	g_array_set_size(sweep->awaited, 0);
	if (next == SWEEP_IDLE)
		names_clear(&sweep->names);
	for (unsigned i = 0; next != SWEEP_IDLE && i < locations->map->n_journals; i++)
		g_array_append_val(sweep->awaited, locations->map->journals[i].writer);
}

bool
sweep_hears_all_journals(const Locations *locations)
{
	bool has_own = false;

	for (unsigned i = 0; i < locations->map->n_journals; i++) {
		const MapJournal  *journal = &locations->map->journals[i];
		const SegmentPeer *writer =
			journal->writer_disk == locations->self->disk
				? locations->self
				: g_hash_table_lookup(locations->by_disk, &journal->writer_disk);

		if (journal->state != MAP_ACTIVE || writer == NULL || !segment_peer_is_up(writer) ||
		    writer->process != journal->writer)
			return false;
		has_own |= writer == locations->self;
	}
	return has_own;
}

static void
begin(Sweep *sweep)
{
	const Locations *locations = sweep->locations;
	unsigned         n = MIN(names_count(sweep->findings, FOUND_UNUSED), SEGMENT_MAX_NAMES);

	for (NameEntry one = {0}; n > 0 && names_next(sweep->findings, FOUND_UNUSED, &one); n--)
		names_put(&sweep->names, &one.name, NAMES_ANY);
	set_state(sweep, sweep->names.n > 0 ? SWEEP_WATCHING : SWEEP_IDLE);
	sweep->watch_id = sweep->id;
	sweep->version = locations->map->version;
}

static void
take_unused(Sweep *sweep, uint64_t process, const SegmentMessage *msg)
{
	Names common = {0};

	for (size_t at = 0; at < msg->bytes.size; at += sizeof(VmqSegmentName))
		if (names_get(&sweep->names, msg->bytes.data + at) != 0)
			names_put(&common, msg->bytes.data + at, NAMES_ANY);
	names_clear(&sweep->names);
	sweep->names = common;
	for (guint i = sweep->awaited->len; i-- > 0;)
		if (g_array_index(sweep->awaited, uint64_t, i) == process)
			g_array_remove_index_fast(sweep->awaited, i);
}

void
sweep_take(Sweep *sweep, const SegmentPeer *from, const SegmentMessage *msg)
{
	if (msg->kind == SEGMENT_WATCH || msg->kind == SEGMENT_REPORT)
		take_question(sweep, from->process, msg);
	else if (msg->kind == SEGMENT_UNUSED && msg->id == sweep->id &&
	         msg->version == sweep->version)
		take_unused(sweep, from->process, msg);
}

static void
finish(Sweep *sweep)
{
	bool is_busy = sweep->names.n > SEGMENT_MAX_NAMES / 2;

	for (NameEntry one = {0}; names_next(&sweep->names, NAMES_ANY, &one);)
		locations_remove_copy(sweep->locations, &one.name);
	set_state(sweep, SWEEP_IDLE);
	if (is_busy)
		sweep->until_ms = sweep->locations->now_ms + BUSY_PAUSE_MS;
}

static void
ask(Sweep *sweep)
{
	sweep->repeat_ms = sweep->locations->now_ms + SEGMENT_REPEAT_MS;
	for (guint i = 0; i < sweep->awaited->len; i++) {
		uint64_t       process = g_array_index(sweep->awaited, uint64_t, i);
		SegmentMessage msg = {sweep->state == SWEEP_WATCHING ? SEGMENT_WATCH
		                                                     : SEGMENT_REPORT,
		                      sweep->id, .own_token = sweep->watch_id};

		if (msg.kind == SEGMENT_WATCH)
			send_names(sweep->locations, process, msg, &sweep->names);
		else
			locations_send(sweep->locations, process, msg);
	}
}

void
sweep_run(Sweep *sweep)
{
	const Locations *locations = sweep->locations;
	bool             is_over = locations->now_ms >= sweep->until_ms;

	for (guint i = sweep->watches->len; i-- > 0;)
		if (locations->now_ms >= ((const Watch *) sweep->watches->pdata[i])->until_ms)
			g_ptr_array_remove_index_fast(sweep->watches, i);
	if (sweep->state == SWEEP_IDLE) {
		if (is_over && sweep_hears_all_journals(locations))
			begin(sweep);
	} else if (is_over || locations->map->version != sweep->version) {
		set_state(sweep, SWEEP_IDLE);
	} else if (sweep->awaited->len == 0 && sweep->state == SWEEP_WATCHING) {
		set_state(sweep, SWEEP_REPORTING);
	} else if (sweep->awaited->len == 0) {
		finish(sweep);
	}
	if (locations->now_ms >= sweep->repeat_ms)
		ask(sweep);
}

void
sweep_init(Sweep *sweep, const Repair *repair)
{
	*sweep = (Sweep){repair->locations, &repair->findings,
	                 .awaited = g_array_new(false, false, sizeof(uint64_t)),
	                 .watches = g_ptr_array_new_with_free_func(free_watch)};
}

void
sweep_clear(Sweep *sweep)
{
	names_clear(&sweep->names);
	g_array_unref(sweep->awaited);
	g_ptr_array_unref(sweep->watches);
}
