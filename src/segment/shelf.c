/* SPDX-License-Identifier: Apache-2.0 */
/* shelf.c - the segments on this node's disk, and their budget */
#include "segment/shelf.h"

#include "segment/file.h"
#include "segment/space.h"

#include <stdatomic.h>

#include <internal/scrub_pause.h>
#include <internal/segment.h>
#include <internal/threads.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>
#include <vibemq/metrics.h>

#define MIB (UINT64_C(1024) * 1024)

/* A file takes whole blocks of the disk. */
#define DISK_BLOCK 4096

/* Other programs take and free space, so a disk that has segments, or little room, is measured often. */
#define MEASURE_MS      1000
#define IDLE_MEASURE_MS 5000
#define LITTLE_ROOM     (16 * MIB)

#define LOG_MS 60000

#define BLAME_DIVISOR 4 /* of the disk */

/* Puts that follow each other are synced together, up to these limits. Each file is open until then. */
#define BATCH_FILES 32
#define BATCH_BYTES (2 * MIB)

/* The scrub reads one file after the other, to find damage while another copy may exist. */
#define SCRUB_BYTES_PER_MS 1024
#define SCRUB_FILE_MS      30 /* at least */
#define SCRUB_FIRST_MS     5000

typedef struct {
	VmqSegmentName name;
	uint64_t       size;
	uint64_t       n_puts; /* that of the shelf when it came */
	bool           is_spent, is_damaged;
} Entry;

typedef enum {
	JOB_PUT,
	JOB_REMOVE,
	JOB_SET_ASIDE,
	JOB_MEASURE,
	JOB_READ,
	JOB_GET,
	JOB_SCRUB
} JobKind;

typedef struct {
	GList          link; /* in get_list(); `data` is NULL when the job has been answered */
	JobKind        kind;
	VmqSegmentName name;
	uint64_t       offset;
	uint64_t       size;   /* on the disk, of what is put or removed */
	uint64_t       n_puts; /* these two as the shelf had them when the job was added */
	uint64_t       last_read;
	bool           is_removed; /* a removal follows this put */
	VmqSegmentDone done;
	void          *data;

	/* The thread sets these. */
	VmqSegmentResult result;
	GBytes          *bytes;
	char            *why;
	Space            space; /* all 0: it was not measured */
} Job;

static struct {
	char        *parent, *folder, *aside;
	VmqShelfKind kind;
	uint64_t     max_bytes;
	GHashTable  *entries; /* NULL: there is no shelf, or it is closed */
	GQueue       puts, other_jobs;
	VmqSerial   *writer, *reader;
	uint64_t     n_puts, last_read;
	VmqTimer    *timer;
	Space        space;
	uint64_t     file_bytes;                  /* also of files whose removal has not ended */
	uint64_t     needed_bytes;                /* of entries that are not spent */
	uint64_t     coming_bytes;                /* of puts that have not ended */
	uint64_t     going_bytes;                 /* of removals, likewise */
	uint64_t     n_files, n_needed, n_coming; /* the files with these bytes */

	_Atomic bool     exists, is_tight, lacks_inodes;
	_Atomic uint64_t disk_bytes, leave_bytes, used_bytes;
	_Atomic unsigned n_unbegun; /* jobs of the writer */
} shelf;

/* The puts that the writing thread has begun. Only that thread uses it. */
static struct {
	Job           *jobs[BATCH_FILES];
	NewSegmentFile files[BATCH_FILES];
	unsigned       n;
	uint64_t       bytes;
} batch;

static struct {
	GArray           *names; /* that this pass has yet to read; NULL: none is under way */
	VmqTimer         *timer;
	int64_t           clean_since_ms; /* when the first file came, or new damage was found */
	VmqShelfScrubFunc func;
	void             *data;
} scrub;

static struct {
	VmqCounter files, bytes, limit, written, full, errors, damaged, disk_free, disk_size;
} counters;

/* ---- the budget ---- */

static uint64_t
get_file_limit(void)
{
	return space_count_files(&shelf.space, shelf.n_files);
}

static uint64_t
get_limit(void)
{
	uint64_t room = shelf.space.free + shelf.file_bytes, leave = shelf.leave_bytes;

	return MIN(shelf.max_bytes != 0 ? shelf.max_bytes : room / 2, room - MIN(room, leave));
}

uint64_t
vmq_shelf_get_room(void)
{
	uint64_t limit = get_limit();

	if (shelf.n_files + shelf.n_coming >= get_file_limit())
		return 0;
	return limit - MIN(limit, shelf.file_bytes + shelf.coming_bytes);
}

bool
vmq_shelf_has_spare_room(uint64_t n_bytes)
{
	return vmq_shelf_get_room() >= n_bytes + get_limit() / 5 &&
	       shelf.n_files + shelf.n_coming < get_file_limit() / 5 * 4;
}

static void
set_gauge(VmqCounter gauge, uint64_t value)
{
	vmq_counter_add(gauge, (int64_t) value - vmq_counter_read(gauge));
}

/*
 * A queue pays for the room that queues have used up. If other files have taken it, the disk is simply
 * full: queues wait in memory, and the journal refuses what it cannot keep.
 */
static bool
are_segments_to_blame(void)
{
	return shelf.needed_bytes >
	       (shelf.max_bytes != 0 ? shelf.max_bytes / 10 * 9 : shelf.disk_bytes / BLAME_DIVISOR);
}

static void
review_inodes(void)
{
	uint64_t limit = get_file_limit();
	bool     lacks = shelf.n_needed > limit / 10 * 9 &&
	             shelf.n_needed > shelf.space.n_inodes / BLAME_DIVISOR;

	if (lacks && !shelf.lacks_inodes)
		vmq_warn_limited(
			LOG_MS, "persist",
			"%s: long queues take %" G_GUINT64_FORMAT " of the %" G_GUINT64_FORMAT
			" inodes that they may, so those with the most small segments lose "
			"messages: " SPACE_INODES_REMEDY,
			shelf.folder, shelf.n_needed, limit);
	shelf.lacks_inodes = lacks;
}

static void
review_budget(void)
{
	uint64_t limit = get_limit();
	bool     is_tight = shelf.needed_bytes > limit / 10 * 9 && are_segments_to_blame();

	set_gauge(counters.files, g_hash_table_size(shelf.entries));
	set_gauge(counters.bytes, shelf.file_bytes);
	set_gauge(counters.limit, limit);
	set_gauge(counters.disk_free, shelf.space.free);
	set_gauge(counters.disk_size, shelf.space.all);
	if (is_tight && !shelf.is_tight)
		vmq_warn_limited(LOG_MS, "persist",
		                 "%s: long queues take %" G_GUINT64_FORMAT
		                 " of the %" G_GUINT64_FORMAT
		                 " KiB that they may, so the largest ones lose messages. Free some "
		                 "space, or raise max_segment_bytes",
		                 shelf.folder, shelf.needed_bytes / 1024, limit / 1024);
	shelf.is_tight = is_tight;
	shelf.used_bytes = shelf.needed_bytes;
	review_inodes();
}

static void
note_space(Space space)
{
	if (space.all != 0) {
		shelf.disk_bytes = space.all;
		shelf.space = space;
	}
	vmq_timer_set(shelf.timer, shelf.file_bytes > 0 || vmq_shelf_get_room() < LITTLE_ROOM
	                                   ? MEASURE_MS
	                                   : IDLE_MEASURE_MS);
}

Space
shelf_get_space(void)
{
	return shelf.entries != NULL ? shelf.space : (Space){0};
}

void
vmq_shelf_set_leave(VmqHost *host, uint64_t n_bytes)
{
	(void) host;
	atomic_store_explicit(&shelf.leave_bytes, n_bytes, memory_order_relaxed);
}

uint64_t
shelf_get_disk_bytes(void)
{
	return shelf.disk_bytes;
}

uint64_t
shelf_get_used_bytes(void)
{
	return shelf.used_bytes;
}

bool
shelf_is_tight(void)
{
	return shelf.is_tight;
}

bool
shelf_lacks_inodes(void)
{
	return shelf.lacks_inodes;
}

/* ---- what it has ---- */

static uint64_t
round_up(uint64_t size)
{
	return (size + DISK_BLOCK - 1) / DISK_BLOCK * DISK_BLOCK;
}

static Entry *
find(const VmqSegmentName *name)
{
	return shelf.entries != NULL ? g_hash_table_lookup(shelf.entries, name) : NULL;
}

/* Returns the size of its file, which still counts. Accepts NULL. */
static uint64_t
forget(Entry *entry)
{
	if (entry == NULL)
		return 0;

	uint64_t size = entry->size;

	shelf.needed_bytes -= entry->is_spent ? 0 : size;
	shelf.n_needed -= !entry->is_spent;
	g_hash_table_remove(shelf.entries, entry);
	return size;
}

static void
add_entry(const VmqSegmentName *name, uint64_t size, void *unused)
{
	Entry entry = {.name = *name, .size = round_up(size), .n_puts = ++shelf.n_puts};

	(void) unused;
	if (g_hash_table_size(shelf.entries) == 0) {
		scrub.clean_since_ms = vmq_now_ms();
		vmq_timer_set(scrub.timer, SCRUB_FIRST_MS);
	}
	shelf.n_files += find(name) == NULL;
	shelf.n_needed++;
	shelf.file_bytes += entry.size - forget(find(name));
	shelf.needed_bytes += entry.size;
	g_hash_table_add(shelf.entries, g_memdup2(&entry, sizeof(entry)));
}

void
shelf_set_spent(const VmqSegmentName *name, bool is_spent)
{
	Entry *entry = find(name);

	if (entry == NULL || entry->is_spent == is_spent)
		return;
	entry->is_spent = is_spent;
	shelf.needed_bytes += is_spent ? -entry->size : entry->size;
	shelf.n_needed += is_spent ? -UINT64_C(1) : 1;
	review_budget();
}

bool
vmq_shelf_has(const VmqSegmentName *name)
{
	return find(name) != NULL;
}

uint64_t
vmq_shelf_get_size(const VmqSegmentName *name)
{
	const Entry *entry = find(name);

	return entry != NULL ? entry->size : 0;
}

static GArray *
list_names(GHashTable *but)
{
	GArray        *names = g_array_new(FALSE, FALSE, sizeof(VmqSegmentName));
	GHashTableIter iter;

	if (shelf.entries == NULL)
		return names;
	g_hash_table_iter_init(&iter, shelf.entries);
	for (gpointer name; g_hash_table_iter_next(&iter, &name, NULL);)
		if (but == NULL || !g_hash_table_contains(but, name))
			g_array_append_vals(names, name, 1);
	return names;
}

void
vmq_shelf_foreach(VmqSegmentFunc func, void *data)
{
	g_autoptr(GArray) names = list_names(NULL); /* `func` may remove some */

	for (unsigned i = 0; i < names->len; i++)
		func(&g_array_index(names, VmqSegmentName, i), data);
}

/* ---- jobs ---- */

static void on_done(void *data);

static void
finish_batch(void)
{
	if (batch.n == 0)
		return;
	segment_files_finish(shelf.folder, batch.files, batch.n);

	Space space = space_measure(shelf.parent);

	for (unsigned i = 0; i < batch.n; i++) {
		Job *job = batch.jobs[i];

		job->result = batch.files[i].result;
		job->why = batch.files[i].why;
		job->space = space;
		batch.bytes -= job->size;
		job->space.free += batch.bytes; /* the later ones still count as coming */
		job->space.n_free_inodes += batch.n - 1 - i;
		vmq_invoke(0, on_done, job, on_done);
	}
	batch.n = 0;
}

static void
work_on_put(void *data)
{
	Job  *job = data;
	Space space = space_measure(shelf.parent);

	for (unsigned i = 0; i < batch.n; i++)
		if (segment_name_equal(&batch.files[i].name, &job->name))
			finish_batch();

	NewSegmentFile *file = &batch.files[batch.n];

	*file = (NewSegmentFile){job->name, .fd = -1, .result = VMQ_SEGMENT_FULL};
	if (space.all != 0 && space.free < job->size + shelf.leave_bytes)
		file->why = g_strdup_printf(
			"%s: the journal needs the rest of the disk; free some space",
			shelf.folder);
	else if (space_count_files(&space, 0) == 0)
		file->why = g_strdup_printf(
			"%s: the journal needs the last inodes of the disk; " SPACE_INODES_REMEDY,
			shelf.folder);
	else
		segment_file_begin(shelf.folder, file, job->bytes);
	g_clear_pointer(&job->bytes, g_bytes_unref);
	batch.jobs[batch.n++] = job;
	batch.bytes += job->size;
	if (--shelf.n_unbegun == 0 || batch.n == BATCH_FILES || batch.bytes >= BATCH_BYTES ||
	    file->result == VMQ_SEGMENT_AWAY) /* descriptors may be short */
		finish_batch();
}

static void
work_on_change(void *data)
{
	Job *job = data;

	shelf.n_unbegun--;
	finish_batch();
	if (job->kind != JOB_MEASURE) {
		if (job->last_read != 0)
			vmq_serial_wait(shelf.reader, job->last_read);
		job->result = segment_file_remove(shelf.folder, &job->name,
		                                  job->kind == JOB_REMOVE ? NULL : shelf.aside,
		                                  &job->why);
	}
	job->space = space_measure(shelf.parent);
}

static void
work_on_read(void *data)
{
	Job *job = data;

	if (job->kind == JOB_READ)
		job->result = segment_file_read(shelf.folder, &job->name, job->offset, &job->bytes,
		                                &job->why);
	else
		job->result = segment_file_get(shelf.folder, &job->name, &job->bytes, &job->why);
}

static bool
is_read(const Job *job)
{
	return job->kind >= JOB_READ;
}

static GQueue *
get_list(const Job *job)
{
	return job->kind == JOB_PUT ? &shelf.puts : &shelf.other_jobs;
}

static void
account_scrub(const Job *job)
{
	Entry *entry = find(&job->name);
	bool   is_damaged = job->result != VMQ_SEGMENT_OK && job->result != VMQ_SEGMENT_LATER;

	vmq_timer_set(scrub.timer, (unsigned) MAX(job->size / SCRUB_BYTES_PER_MS, SCRUB_FILE_MS));
	if (entry == NULL || entry->n_puts > job->n_puts)
		return;
	if (is_damaged && !entry->is_damaged) {
		scrub.clean_since_ms = vmq_now_ms();
		vmq_counter_add(counters.damaged, 1);
		vmq_warn_limited(
			LOG_MS, "persist",
			"a check in the background has found a bad segment: %s. Its messages "
			"need a good copy, from another node or a backup; check the disk",
			job->why);
	}
	entry->is_damaged = is_damaged;
	if (scrub.func != NULL)
		scrub.func(&job->name, job->result, job->why, scrub.data);
}

/* Whoever reads logs a failure, as it knows the queue. */
static void
account_read(const Job *job)
{
	Entry *entry = find(&job->name);

	if (job->result == VMQ_SEGMENT_OK || entry == NULL || entry->n_puts > job->n_puts)
		return;
	vmq_counter_add(counters.errors, 1);
	if (job->result == VMQ_SEGMENT_MISSING) {
		shelf.file_bytes -= forget(entry);
		shelf.n_files--;
	}
	review_budget();
}

static void
account_change(const Job *job)
{
	if (job->kind == JOB_PUT) {
		shelf.coming_bytes -= job->size;
		shelf.n_coming -= job->size != 0;
	} else {
		shelf.file_bytes -= job->size;
		shelf.n_files -= job->size != 0;
		shelf.going_bytes -= job->size;
	}

	if (job->result == VMQ_SEGMENT_FULL) {
		vmq_counter_add(counters.full, 1);
		vmq_warn_limited(LOG_MS, "persist", "there is no room for a segment: %s", job->why);
	} else if (job->result != VMQ_SEGMENT_OK) {
		vmq_counter_add(counters.errors, 1);
		vmq_warn_limited(LOG_MS, "persist", "%s", job->why);
	} else if (job->kind == JOB_PUT && !job->is_removed) {
		vmq_counter_add(counters.written, (int64_t) job->size);
		add_entry(&job->name, job->size, NULL);
	}
	if (job->size != 0 || job->kind != JOB_PUT) /* a refusal must not put off the timer */
		note_space(job->space);
	review_budget();
}

static void
answer(Job *job)
{
	g_queue_unlink(get_list(job), &job->link);
	job->link.data = NULL;
	if (shelf.entries != NULL && job->kind == JOB_SCRUB)
		account_scrub(job);
	else if (shelf.entries != NULL)
		(is_read(job) ? account_read : account_change)(job);
	if (job->done != NULL)
		job->done(job->result, job->bytes, job->why, job->data);
}

static void
on_done(void *data)
{
	Job *job = data;

	if (job->link.data != NULL)
		answer(job);
	g_clear_pointer(&job->bytes, g_bytes_unref);
	g_free(job->why);
	g_free(job);
}

/* A job that has a result already is only answered. */
static void
add_job(const Job *model)
{
	Job        *job = g_memdup2(model, sizeof(*model));
	VmqSerial **thread = is_read(job) ? &shelf.reader : &shelf.writer;

	job->link.data = job;
	job->n_puts = shelf.n_puts;
	job->last_read = shelf.last_read;
	g_queue_push_tail_link(get_list(job), &job->link);
	if (shelf.entries == NULL) {
		job->result = shelf.exists   ? VMQ_SEGMENT_AWAY
		              : is_read(job) ? VMQ_SEGMENT_MISSING
		                             : VMQ_SEGMENT_FULL;
		job->why = g_strdup(shelf.exists ? "the broker stops" : "this node has no disk");
	}
	if (job->result != VMQ_SEGMENT_OK) {
		vmq_invoke(0, on_done, job, on_done);
		return;
	}
	if (*thread == NULL)
		*thread = vmq_serial_new_named(is_read(job) ? "segment-read" : "segment-write");
	shelf.n_unbegun += !is_read(job);
	if (is_read(job))
		shelf.last_read = vmq_serial_add(*thread, work_on_read, on_done, job);
	else if (job->kind == JOB_PUT)
		vmq_serial_add(*thread, work_on_put, NULL, job);
	else
		vmq_serial_add(*thread, work_on_change, on_done, job);
}

void
vmq_shelf_put(const VmqSegmentName *name, GBytes *file, VmqSegmentDone done, void *data)
{
	Job      job = {.kind = JOB_PUT, .name = *name, .done = done, .data = data};
	uint64_t size = round_up(g_bytes_get_size(file));

	/* The removals that were asked for come first. */
	uint64_t taken = shelf.file_bytes - shelf.going_bytes + shelf.coming_bytes;

	if (shelf.entries != NULL &&
	    taken + size > MAX(get_limit(), taken) + vmq_shelf_get_size(name)) {
		job.result = VMQ_SEGMENT_FULL;
		job.why = g_strdup_printf("%s may take %" G_GUINT64_FORMAT
		                          " KiB; free some space, or raise max_segment_bytes",
		                          shelf.folder, get_limit() / 1024);
	} else if (shelf.entries != NULL) {
		job.size = size;
		job.bytes = g_bytes_ref(file);
		shelf.coming_bytes += size;
		shelf.n_coming++;
	}
	add_job(&job);
}

void
vmq_shelf_read(const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done, void *data)
{
	add_job(&(Job){
		.kind = JOB_READ, .name = *name, .offset = offset, .done = done, .data = data});
}

void
vmq_shelf_get(const VmqSegmentName *name, VmqSegmentDone done, void *data)
{
	add_job(&(Job){.kind = JOB_GET, .name = *name, .done = done, .data = data});
}

static void
take_off(const VmqSegmentName *name, JobKind kind)
{
	shelf.going_bytes += vmq_shelf_get_size(name);
	for (GList *link = shelf.puts.head; link != NULL; link = link->next) {
		Job *job = link->data;

		job->is_removed |= segment_name_equal(&job->name, name);
	}
	add_job(&(Job){.kind = kind, .name = *name, .size = forget(find(name))});
	review_budget();
}

void
vmq_shelf_remove(const VmqSegmentName *name)
{
	if (shelf.entries != NULL)
		take_off(name, JOB_REMOVE);
}

static void
on_timer(void *unused)
{
	(void) unused;
	add_job(&(Job){.kind = JOB_MEASURE});
}

static void
on_scrub_timer(G_GNUC_UNUSED void *unused)
{
	if (scrub.names == NULL)
		scrub.names = list_names(NULL);
	while (scrub.names->len > 0) {
		/* At random, so that a node which is restarted often still comes to each file. */
		guint        i = (guint) g_random_int_range(0, (gint32) scrub.names->len);
		const Entry *entry = find(&g_array_index(scrub.names, VmqSegmentName, i));

		g_array_remove_index_fast(scrub.names, i);
		if (entry != NULL) {
			add_job(&(Job){
				.kind = JOB_SCRUB, .name = entry->name, .size = entry->size});
			return;
		}
	}
	g_clear_pointer(&scrub.names, g_array_unref);
	if (g_hash_table_size(shelf.entries) > 0)
		vmq_timer_set(scrub.timer, scrub_get_pause_ms(vmq_now_ms() - scrub.clean_since_ms));
}

void
vmq_shelf_watch_scrub(VmqShelfScrubFunc func, void *data)
{
	scrub.func = func;
	scrub.data = data;
}

/* ---- start and end ---- */

void
shelf_expect(const VmqSegmentName *name)
{
	if (find(name) != NULL)
		return;

	g_autofree char *path = segment_file_path(shelf.folder, name);
	g_autofree char *why = g_strdup_printf("%s is missing", path);

	vmq_warn_limited(LOG_MS, "persist",
	                 "%s. Its messages need a copy from a backup; check the disk", why);
	if (scrub.func != NULL)
		scrub.func(name, VMQ_SEGMENT_MISSING, why, scrub.data);
}

void
shelf_tidy(GHashTable *used)
{
	g_autoptr(GArray) names = list_names(used);

	if (names->len == 0)
		return;
	if (shelf.kind == VMQ_SHELF_SHARED) {
		vmq_info("persist",
		         "%s: %u segments are kept, as the cluster of this folder may need them",
		         shelf.folder, names->len);
		return;
	}
	if (shelf.kind == VMQ_SHELF_DOUBTFUL)
		vmq_error("persist",
		          "the journal is damaged or new, and does not say whose messages %u "
		          "segments have. These are not delivered, and are moved to %s: see "
		          "vibemq-journal(1)",
		          names->len, shelf.aside);
	for (unsigned i = 0; i < names->len; i++)
		take_off(&g_array_index(names, VmqSegmentName, i),
		         shelf.kind == VMQ_SHELF_OWN ? JOB_REMOVE : JOB_SET_ASIDE);
}

static void
register_counters(void)
{
	counters.files = vmq_counter_register("vibemq_persist_segments",
	                                      "Files on this disk with the middle of long queues");
	counters.bytes = vmq_counter_register("vibemq_persist_segment_bytes",
	                                      "Bytes of the segments on this disk");
	counters.limit = vmq_counter_register("vibemq_persist_segment_limit_bytes",
	                                      "Bytes that the segments on this disk may take");
	counters.written = vmq_counter_register("vibemq_persist_segment_written_bytes_total",
	                                        "Bytes written to segments");
	counters.full = vmq_counter_register("vibemq_persist_segments_refused_total",
	                                     "Segments for which this disk had no room");
	counters.errors = vmq_counter_register(
		"vibemq_persist_segment_errors_total",
		"Times that a segment on this disk could not be written, read or removed");
	counters.damaged = vmq_counter_register(
		"vibemq_persist_segments_damaged_total",
		"Segments on this disk that the check in the background could not read");
	counters.disk_free = vmq_counter_register("vibemq_persist_disk_free_bytes",
	                                          "Free bytes on the disk of the journal");
	counters.disk_size = vmq_counter_register("vibemq_persist_disk_size_bytes",
	                                          "The size of the disk of the journal");
}

bool
vmq_shelf_open(VmqHost *host, const char *path, VmqShelfKind kind, uint64_t max_bytes,
               GError **error)
{
	(void) host;
	g_assert(shelf.entries == NULL);
	register_counters();
	shelf.exists = true;
	shelf.parent = g_strdup(path);
	shelf.folder = g_build_filename(path, VMQ_SHELF_FOLDER, NULL);
	shelf.aside = g_build_filename(path, VMQ_SHELF_ASIDE_FOLDER, NULL);
	shelf.kind = kind;
	shelf.max_bytes = max_bytes;
	shelf.entries = g_hash_table_new_full(segment_name_hash, segment_name_equal, g_free, NULL);
	shelf.timer = vmq_timer_new(on_timer, NULL);
	scrub.timer = vmq_timer_new(on_scrub_timer, NULL);
	if (!segment_file_list(shelf.folder, true, add_entry, NULL, error))
		return false;
	note_space(space_measure(shelf.parent));
	review_budget();
	return true;
}

bool
vmq_shelf_exists(void)
{
	return shelf.exists;
}

const char *
vmq_shelf_get_parent(void)
{
	return shelf.parent;
}

VmqShelfKind
shelf_get_kind(void)
{
	return shelf.kind;
}

void
shelf_close(void)
{
	g_clear_pointer(&shelf.writer, vmq_serial_free); /* first, as it waits for the reader */
	g_clear_pointer(&shelf.reader, vmq_serial_free);
	g_clear_pointer(&shelf.timer, vmq_timer_free);
	g_clear_pointer(&scrub.timer, vmq_timer_free);
	g_clear_pointer(&scrub.names, g_array_unref);
	g_clear_pointer(&shelf.entries, g_hash_table_unref);
	g_clear_pointer(&shelf.parent, g_free);
	g_clear_pointer(&shelf.folder, g_free);
	g_clear_pointer(&shelf.aside, g_free);
	while (shelf.puts.length + shelf.other_jobs.length > 0) {
		Job *job =
			g_queue_peek_head(shelf.puts.length > 0 ? &shelf.puts : &shelf.other_jobs);

		/* A success would make the caller ask for more. */
		if (job->result == VMQ_SEGMENT_OK)
			job->result = VMQ_SEGMENT_AWAY;
		g_clear_pointer(&job->bytes, g_bytes_unref);
		answer(job);
	}
}
