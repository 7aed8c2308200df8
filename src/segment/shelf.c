/* SPDX-License-Identifier: Apache-2.0 */
/* shelf.c - the segments on this node's disk, and their budget */
#include "segment/shelf.h"

#include "segment/file.h"

#include <stdatomic.h>
#include <sys/statvfs.h>

#include <vibemq/log.h>
#include <vibemq/loop.h>
#include <vibemq/metrics.h>

#define MIB (UINT64_C(1024) * 1024)

/* A file takes whole blocks of the disk. */
#define DISK_BLOCK 4096

/* Other programs take and free space, so a disk that has segments, or little room, is measured often. */
#define MEASURE_MS  1000
#define LITTLE_ROOM (16 * MIB)

#define LOG_MS 60000

#define BLAME_DIVISOR 4 /* of the disk */

typedef struct {
	VmqSegmentName name;
	uint64_t       size;
	uint64_t       n_puts; /* that of the shelf when it came */
	bool           is_spent;
} Entry;

typedef enum { JOB_PUT, JOB_REMOVE, JOB_SET_ASIDE, JOB_MEASURE, JOB_READ, JOB_GET } JobKind;

typedef struct {
	uint64_t all, free;
} Space;

typedef struct {
	GList          link; /* in shelf.jobs; `data` is NULL when the job has been answered */
	JobKind        kind;
	VmqSegmentName name;
	uint64_t       offset;
	uint64_t       size;       /* on the disk, of what is put or removed */
	uint64_t       n_puts;     /* these two as the shelf had them when the job was added */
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
	GQueue       jobs;
	VmqSerial   *writer, *reader;
	uint64_t     n_puts, last_read;
	VmqTimer    *timer;
	uint64_t     free_bytes;
	uint64_t     file_bytes;   /* also of files whose removal has not ended */
	uint64_t     needed_bytes; /* of entries that are not spent */
	uint64_t     coming_bytes; /* of puts that have not ended */

	_Atomic bool     exists, is_tight;
	_Atomic uint64_t disk_bytes, leave_bytes, used_bytes, limit_bytes;
} shelf;

static struct {
	VmqCounter files, bytes, limit, written, full, errors;
} counters;

/* ---- the budget ---- */

static Space
measure(void)
{
	struct statvfs status;

	if (statvfs(shelf.parent, &status) != 0)
		return (Space){0};
	return (Space){(uint64_t) status.f_blocks * status.f_frsize,
	               (uint64_t) status.f_bavail * status.f_frsize};
}

static uint64_t
get_limit(void)
{
	uint64_t room = shelf.free_bytes + shelf.file_bytes, leave = shelf.leave_bytes;

	return MIN(shelf.max_bytes != 0 ? shelf.max_bytes : room / 2, room - MIN(room, leave));
}

uint64_t
vmq_shelf_get_room(void)
{
	uint64_t limit = get_limit();

	return limit - MIN(limit, shelf.file_bytes + shelf.coming_bytes);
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
	return shelf.needed_bytes > (shelf.max_bytes != 0 ? shelf.max_bytes / 10 * 9
	                                                  : shelf.disk_bytes / BLAME_DIVISOR);
}

static void
review_budget(void)
{
	uint64_t limit = get_limit();
	bool     is_tight = shelf.needed_bytes > limit / 10 * 9 && are_segments_to_blame();

	set_gauge(counters.files, g_hash_table_size(shelf.entries));
	set_gauge(counters.bytes, shelf.file_bytes);
	set_gauge(counters.limit, limit);
	if (is_tight && !shelf.is_tight)
		vmq_warn_limited(LOG_MS, "persist",
		                 "%s: long queues take %" G_GUINT64_FORMAT
		                 " of the %" G_GUINT64_FORMAT
		                 " KiB that they may, so the largest ones lose messages. Free some "
		                 "space, or raise max_segment_bytes",
		                 shelf.folder, shelf.needed_bytes / 1024, limit / 1024);
	shelf.is_tight = is_tight;
	shelf.used_bytes = shelf.needed_bytes;
	shelf.limit_bytes = limit;
}

static void
note_space(Space space)
{
	if (space.all != 0) {
		shelf.disk_bytes = space.all;
		shelf.free_bytes = space.free;
	}
	if (shelf.file_bytes > 0 || vmq_shelf_get_room() < LITTLE_ROOM)
		vmq_timer_set(shelf.timer, MEASURE_MS);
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

uint64_t
shelf_get_limit_bytes(void)
{
	return shelf.limit_bytes;
}

bool
shelf_is_tight(void)
{
	return shelf.is_tight;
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
	g_hash_table_remove(shelf.entries, entry);
	return size;
}

static void
add_entry(const VmqSegmentName *name, uint64_t size, void *unused)
{
	Entry entry = {.name = *name, .size = round_up(size), .n_puts = ++shelf.n_puts};

	(void) unused;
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
	review_budget();
}

bool
vmq_shelf_has(const VmqSegmentName *name)
{
	return find(name) != NULL;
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

static void
write_file(Job *job)
{
	Space space = measure();

	if (space.all != 0 && space.free < job->size + shelf.leave_bytes) {
		job->result = VMQ_SEGMENT_FULL;
		job->why = g_strdup_printf("%s: the journal needs the rest of the disk; free some space",
		                           shelf.folder);
	} else {
		job->result = segment_file_write(shelf.folder, &job->name, job->bytes, &job->why);
	}
	g_clear_pointer(&job->bytes, g_bytes_unref);
}

/* On one of the two threads. */
static void
work(void *data)
{
	Job *job = data;

	switch (job->kind) {
	case JOB_READ:
		job->result = segment_file_read(shelf.folder, &job->name, job->offset, &job->bytes,
		                                &job->why);
		return;
	case JOB_GET:
		job->result = segment_file_get(shelf.folder, &job->name, &job->bytes, &job->why);
		return;
	case JOB_PUT:
		write_file(job);
		break;
	case JOB_REMOVE:
	case JOB_SET_ASIDE:
		if (job->last_read != 0)
			vmq_serial_wait(shelf.reader, job->last_read);
		job->result = segment_file_remove(shelf.folder, &job->name,
		                                  job->kind == JOB_REMOVE ? NULL : shelf.aside,
		                                  &job->why);
		break;
	case JOB_MEASURE:
		break;
	}
	job->space = measure();
}

static bool
is_read(const Job *job)
{
	return job->kind == JOB_READ || job->kind == JOB_GET;
}

/* Whoever reads logs a failure, as it knows the queue. */
static void
account_read(const Job *job)
{
	Entry *entry = find(&job->name);

	if (job->result == VMQ_SEGMENT_OK || entry == NULL || entry->n_puts > job->n_puts)
		return;
	vmq_counter_add(counters.errors, 1);
	if (job->result == VMQ_SEGMENT_MISSING)
		shelf.file_bytes -= forget(entry);
	review_budget();
}

static void
account_change(const Job *job)
{
	if (job->kind == JOB_PUT)
		shelf.coming_bytes -= job->size;
	else
		shelf.file_bytes -= job->size;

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
	g_queue_unlink(&shelf.jobs, &job->link);
	job->link.data = NULL;
	if (shelf.entries != NULL)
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
	g_queue_push_tail_link(&shelf.jobs, &job->link);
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
		*thread = vmq_serial_new();

	uint64_t number = vmq_serial_add(*thread, work, on_done, job);

	if (is_read(model))
		shelf.last_read = number;
}

void
vmq_shelf_put(const VmqSegmentName *name, GBytes *file, VmqSegmentDone done, void *data)
{
	Job          job = {.kind = JOB_PUT, .name = *name, .done = done, .data = data};
	const Entry *old = find(name);
	uint64_t     size = round_up(g_bytes_get_size(file));

	if (shelf.entries != NULL && size > vmq_shelf_get_room() + (old != NULL ? old->size : 0)) {
		job.result = VMQ_SEGMENT_FULL;
		job.why = g_strdup_printf("%s may take %" G_GUINT64_FORMAT
		                          " KiB; free some space, or raise max_segment_bytes",
		                          shelf.folder, get_limit() / 1024);
	} else if (shelf.entries != NULL) {
		job.size = size;
		job.bytes = g_bytes_ref(file);
		shelf.coming_bytes += size;
	}
	add_job(&job);
}

void
vmq_shelf_read(const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done, void *data)
{
	add_job(&(Job){.kind = JOB_READ, .name = *name, .offset = offset, .done = done, .data = data});
}

void
vmq_shelf_get(const VmqSegmentName *name, VmqSegmentDone done, void *data)
{
	add_job(&(Job){.kind = JOB_GET, .name = *name, .done = done, .data = data});
}

static void
take_off(const VmqSegmentName *name, JobKind kind)
{
	for (GList *link = shelf.jobs.head; shelf.coming_bytes > 0 && link != NULL; link = link->next) {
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

/* ---- start and end ---- */

void
shelf_tidy(GHashTable *used)
{
	g_autoptr(GArray) names = list_names(used);

	if (names->len == 0)
		return;
	if (shelf.kind == VMQ_SHELF_SHARED) {
		vmq_info("persist", "%s: %u segments are kept, as the cluster of this folder may need them",
		         shelf.folder, names->len);
		return;
	}
	if (shelf.kind == VMQ_SHELF_DOUBTFUL)
		vmq_error("persist",
		          "the journal is damaged or new, and does not say whose messages %u segments "
		          "have. These are not delivered, and are moved to %s: see vibemq-journal(1)",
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
	if (!segment_file_list(shelf.folder, true, add_entry, NULL, error))
		return false;
	note_space(measure());
	review_budget();
	return true;
}

bool
vmq_shelf_exists(void)
{
	return shelf.exists;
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
	g_clear_pointer(&shelf.entries, g_hash_table_unref);
	g_clear_pointer(&shelf.parent, g_free);
	g_clear_pointer(&shelf.folder, g_free);
	g_clear_pointer(&shelf.aside, g_free);
	while (shelf.jobs.head != NULL) {
		Job *job = shelf.jobs.head->data;

		/* A success would make the caller ask for more. */
		if (job->result == VMQ_SEGMENT_OK)
			job->result = VMQ_SEGMENT_AWAY;
		g_clear_pointer(&job->bytes, g_bytes_unref);
		answer(job);
	}
}
