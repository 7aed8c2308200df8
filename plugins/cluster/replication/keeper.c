/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keeper.c - stores the agent's state, and this node's replicas of journals
 *
 * Each request for a journal becomes a job. All jobs of a journal run in order on one of a few threads, its
 * *lane*. A *save* writes the agent's state on another thread, and is normally independent of the jobs.
 *
 * The save of keeper_set_own() is the exception, and waits for all earlier jobs. Later jobs may append units
 * meanwhile, but finish only after that save. Nothing waits for later work, so there is no deadlock.
 *
 * keeper_add() buffers units until another kind of request comes, so that a sync needs only one commit.
 * Memory is bounded: a journal's writer sends only a limited amount without a confirmation, and a new copy
 * is refused while more than STALE_BYTES of that journal are still waiting for the disk.
 */
#include "replication/keeper.h"

#include "replication/keeper_priv.h"
#include "replication/keeper_saves.h"

#include <sys/mman.h>
#include <unistd.h>

#include <internal/replicas.h>
#include <internal/threads.h>
#include <vibemq/log.h>
#include <vibemq/metrics.h>

#define N_LANES 6

/* Buffered units are written once they reach this size, even if no sync is requested. */
#define BATCH_BYTES ((size_t) 1024 * 1024)

#define STALE_BYTES     ((size_t) 256 * 1024 * 1024)
#define MOST_UNIT_BYTES ((UINT32_C(1) << 30) - 1)

#define JOURNAL_FORMAT "%016" G_GINT64_MODIFIER "x"

typedef struct {
	VmqSerial *serial;
	uint64_t   last_job;
	unsigned   n_journals;
} Lane;

typedef enum { UNITS_BEFORE_ROUND, UNITS_IN_ROUND, UNITS_COMPLETE, UNITS_UNREADABLE } UnitsState;

/* What the keeper knows of a journal that has a replica, a new copy or a job. */
typedef struct {
	uint64_t    journal;
	Lane       *lane;
	unsigned    n_jobs;
	size_t      n_queued; /* the bytes of units in the unfinished jobs */
	bool        has_replica, has_new_copy, is_refused;
	UnitsState  units;
	GByteArray *pending; /* received units, with size prefixes, not yet handed to a job */
	size_t      n_whole; /* how many bytes at the start of `pending` are complete units */

	VmqJournalExtent extent, new_extent; /* of the replica, and of the new copy */
	VmqWatermarks    marks;

	/* While the journal has jobs, only the lane's thread may use these two fields. */
	void *handle; /* the backend's handle for this journal; NULL before the first job */
	bool  has_failed;
} Held;

/* The Keeper is reference-counted, as a job's completion may arrive after keeper_free(). */
struct Keeper {
	const VmqReplicasOps *ops;
	void                 *store; /* NULL: there is no disk */
	KeeperFilter          filter;
	const GError         *read_error; /* set only while a KeeperReadFunc runs */
	VmqReplicasFound      found;
	GHashTable           *held; /* journal ID -> Held */
	Lane                  lanes[N_LANES];
	VmqCounter            failures;
	bool                  is_freed;

	GBytes  *state; /* the agent's state, as loaded or last given to keeper_save(); or NULL */
	uint64_t own;
	Saves   *saves;
	uint64_t own_save; /* the number of the save that the last keeper_set_own() started */
};

/* ---- saves ---- */

void
keeper_save(Keeper *keeper, GBytes *state, VmqInvokeFunc on_saved, void *data)
{
	g_bytes_ref(state);
	g_clear_pointer(&keeper->state, g_bytes_unref);
	keeper->state = state;
	saves_start(keeper->saves, state, keeper->own, NULL, 0);
	if (on_saved != NULL)
		saves_notify(keeper->saves, on_saved, data);
}

void
keeper_set_own(Keeper *keeper, uint64_t journal)
{
	SaveBarrier after[N_LANES];

	for (unsigned i = 0; i < N_LANES; i++)
		after[i] = (SaveBarrier){keeper->lanes[i].serial, keeper->lanes[i].last_job};
	keeper->own = journal;
	keeper->own_save = saves_start(keeper->saves, keeper->state, journal, after, N_LANES);
}

bool
keeper_is_own_saved(const Keeper *keeper)
{
	return saves_is_safe(keeper->saves, keeper->own_save);
}

/* ---- the part of a job that runs on its lane's thread ---- */

typedef enum {
	JOB_BEGIN,
	JOB_REFUSE,
	JOB_ADD,
	JOB_REPLACE,
	JOB_SYNC,
	JOB_READ,
	JOB_DISCARD,
	JOB_SET_ASIDE,
} JobKind;

typedef struct {
	JobKind        kind;
	Keeper        *keeper;
	Held          *held;
	uint64_t       own_save;
	GByteArray    *units; /* buffered units that the job writes first, or NULL */
	size_t         n_bytes;
	KeeperSyncFunc on_synced;
	KeeperReadFunc on_read;
	KeeperFilter   filter;
	GError        *read_error;
	void          *data;
	int            fd; /* the memfd that JOB_READ fills, or -1 */

	bool has_failed, has_replica;
} Job;

/*
 * Writes the job's units. ops->add() allows a snapshot to begin only with the first unit of a call,
 * and to end only with the last. So the units are split into several calls at those points.
 */
static bool
add_units(const Job *job, GError **error)
{
	const VmqReplicasOps *ops = job->keeper->ops;
	VmqBytes              packed = {job->units->data, job->units->len}, unit;
	g_autoptr(GArray) units = g_array_new(FALSE, FALSE, sizeof(VmqBytes));

	while (keeper_take_unit(&packed, &unit))
		g_array_append_val(units, unit);

	const VmqBytes *all = &g_array_index(units, VmqBytes, 0);

	for (unsigned first = 0, end = 1; end <= units->len; end++) {
		if (end < units->len && !vmq_journal_begins_round(all[end]) &&
		    !vmq_journal_ends_round(all[end - 1]))
			continue;
		if (!ops->add(job->held->handle, all + first, end - first, error))
			return false;
		first = end;
	}
	return true;
}

static void
read_replica(Job *job)
{
	if (keeper_write_file(job->keeper->ops, job->held->handle, job->filter, job->fd,
	                      &job->read_error))
		return;
	vmq_error("cluster",
	          "cannot read the replica of journal " JOURNAL_FORMAT
	          ": %s. Check the disk and the memory of this node",
	          job->held->journal, job->read_error->message);
	if (job->fd >= 0)
		close(job->fd);
	job->fd = -1;
}

static bool
change_replica(Job *job, GError **error)
{
	const VmqReplicasOps *ops = job->keeper->ops;
	Held                 *held = job->held;

	switch (job->kind) {
	case JOB_BEGIN:
		held->has_failed = false;
		return ops->begin(held->handle, error);
	case JOB_REFUSE:
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_AGAIN,
		                    "the disk has not even written what came earlier");
		return false;
	case JOB_REPLACE:
		return held->has_failed || ops->replace(held->handle, error);
	case JOB_DISCARD:
	case JOB_SET_ASIDE:
		held->has_failed = false;
		return ops->discard(held->handle, job->kind == JOB_SET_ASIDE, error);
	case JOB_READ:
		read_replica(job);
		return true;
	case JOB_ADD:
	case JOB_SYNC:
		return true;
	}
	g_assert_not_reached();
}

static void
fail(const Job *job, GError **error)
{
	vmq_counter_add(job->keeper->failures, 1);
	vmq_warn_limited(10000, "cluster",
	                 "cannot write the replica of journal " JOURNAL_FORMAT ": %s; its writer "
	                 "needs another node for it. Check the disk and its free space",
	                 job->held->journal, (*error)->message);
	job->held->has_failed = true;
	g_clear_error(error);
}

static void
run_job(void *data)
{
	Job    *job = data;
	Keeper *keeper = job->keeper;
	Held   *held = job->held;
	GError *error = NULL;

	if (held->handle == NULL)
		held->handle = keeper->ops->hold(keeper->store, held->journal);
	if (job->units != NULL && !held->has_failed && !add_units(job, &error))
		fail(job, &error);
	g_clear_pointer(&job->units, g_byte_array_unref);
	saves_wait(keeper->saves, job->own_save);
	if (!change_replica(job, &error))
		fail(job, &error);
	job->has_failed = held->has_failed || !saves_is_safe(keeper->saves, job->own_save);
	job->has_replica = keeper->ops->has_replica(held->handle);
}

/* ---- the part of a job that runs on the control thread ---- */

/* Frees `held`, whose jobs must all have ended. May block if the replica's file is still open. */
static void
held_free(Keeper *keeper, Held *held)
{
	if (held->handle != NULL)
		keeper->ops->release(held->handle);
	held->lane->n_journals--;
	g_byte_array_unref(held->pending);
	g_free(held);
}

static void
note_end(Keeper *keeper, const Job *job)
{
	Held *held = job->held;

	held->n_queued -= job->n_bytes;
	if (--held->n_jobs > 0)
		return;
	held->has_replica = job->has_replica;
	if (held->has_replica || held->has_new_copy || held->has_failed || held->pending->len > 0)
		return;
	g_hash_table_remove(keeper->held, &held->journal);
	held_free(keeper, held);
}

static void
on_job_done(void *data)
{
	g_autofree Job *job = data;
	Keeper         *keeper = job->keeper;

	if (!keeper->is_freed) {
		uint64_t journal = job->held->journal;

		note_end(keeper, job);
		keeper->read_error = job->read_error;
		if (job->on_synced != NULL)
			job->on_synced(job->data, journal, job->has_failed);
		else if (job->on_read != NULL)
			job->on_read(job->data, journal, job->fd);
	} else if (job->on_read != NULL && job->fd >= 0) {
		close(job->fd);
	}
	keeper->read_error = NULL;
	g_clear_error(&job->read_error);
	g_rc_box_release(keeper);
}

static Held *
hold(Keeper *keeper, uint64_t journal)
{
	Held *held = g_hash_table_lookup(keeper->held, &journal);
	Lane *lane = keeper->lanes;

	if (held != NULL)
		return held;
	for (unsigned i = 1; i < N_LANES; i++)
		if (keeper->lanes[i].n_journals < lane->n_journals)
			lane = &keeper->lanes[i];
	if (lane->serial == NULL)
		lane->serial = vmq_serial_new_named("replica");
	lane->n_journals++;
	held = g_new(Held, 1);
	*held = (Held){.journal = journal, .lane = lane, .pending = g_byte_array_new()};
	g_hash_table_insert(keeper->held, &held->journal, held);
	return held;
}

static GByteArray *
take_whole_units(Held *held)
{
	GByteArray *units = held->pending;

	if (held->n_whole == 0)
		return NULL;
	held->pending = g_byte_array_append(g_byte_array_new(), units->data + held->n_whole,
	                                    (guint) (units->len - held->n_whole));
	g_byte_array_set_size(units, (guint) held->n_whole);
	held->n_queued += held->n_whole;
	held->n_whole = 0;
	return units;
}

static void
start_job(Keeper *keeper, Held *held, Job wanted)
{
	Job *job = g_memdup2(&wanted, sizeof(wanted));

	job->keeper = g_rc_box_acquire(keeper);
	job->held = held;
	job->filter = keeper->filter;
	job->own_save = keeper->own_save;
	job->n_bytes = held->n_whole;
	job->units = take_whole_units(held);
	held->n_jobs++;
	held->lane->last_job = vmq_serial_add(held->lane->serial, run_job, on_job_done, job);
}

/* Ends the incoming stream. Drops the partly received unit, as its rest will never arrive. */
static void
end_stream(Held *held)
{
	g_byte_array_set_size(held->pending, 0);
	held->has_new_copy = held->is_refused = false;
	held->units = held->has_replica ? UNITS_COMPLETE : UNITS_BEFORE_ROUND;
}

/* ---- requests ---- */

void
keeper_begin(Keeper *keeper, uint64_t journal)
{
	Held *held = hold(keeper, journal);
	bool  is_refused = held->n_queued > STALE_BYTES;

	start_job(keeper, held, (Job){.kind = is_refused ? JOB_REFUSE : JOB_BEGIN});
	end_stream(held);
	held->is_refused = is_refused;
	held->has_new_copy = true;
	held->new_extent = (VmqJournalExtent){0};
	held->units = UNITS_BEFORE_ROUND;
}

/* Checks the size and format version of the first unit in `packed`, if they have arrived yet. */
static bool
check_head(const Held *held, VmqBytes packed)
{
	uint32_t size;

	if (packed.size < KEEPER_HEAD_BYTES)
		return true;
	memcpy(&size, packed.data, sizeof(size));
	size = GUINT32_FROM_LE(size);

	unsigned format = packed.size > KEEPER_HEAD_BYTES ? packed.data[KEEPER_HEAD_BYTES] : 1;

	if (size > 0 && size <= MOST_UNIT_BYTES && format > 0 &&
	    format <= vmq_journal_format_read())
		return true;
	vmq_warn_limited(
		10000, "cluster",
		"journal " JOURNAL_FORMAT " has a unit that is malformed, or of a later "
		"version of vibemqd, so this node can keep no replica of it. Upgrade this node",
		held->journal);
	return false;
}

static void
find_whole_units(Held *held)
{
	VmqBytes rest = {held->pending->data + held->n_whole, held->pending->len - held->n_whole};

	for (VmqBytes unit; check_head(held, rest);) {
		if (!keeper_take_unit(&rest, &unit))
			return;
		held->n_whole = held->pending->len - rest.size;
		vmq_journal_measure(held->has_new_copy ? &held->new_extent : &held->extent,
		                    &held->marks, unit);
		if (held->units == UNITS_BEFORE_ROUND && vmq_journal_begins_round(unit))
			held->units = UNITS_IN_ROUND;
		else if (held->units == UNITS_IN_ROUND && vmq_journal_ends_round(unit))
			held->units = UNITS_COMPLETE;
	}
	held->units = UNITS_UNREADABLE;
	g_byte_array_set_size(held->pending, (guint) held->n_whole);
}

ReplicaProgress
keeper_add(Keeper *keeper, uint64_t journal, VmqBytes units)
{
	Held *held = hold(keeper, journal);

	for (size_t at = 0, n; at < units.size && held->units != UNITS_UNREADABLE; at += n) {
		n = MIN(units.size - at, BATCH_BYTES);
		g_byte_array_append(held->pending, units.data + at, (guint) n);
		find_whole_units(held);
		if (held->is_refused) {
			g_byte_array_remove_range(held->pending, 0, (guint) held->n_whole);
			held->n_whole = 0;
		} else if (held->n_whole >= BATCH_BYTES) {
			start_job(keeper, held, (Job){.kind = JOB_ADD});
		}
	}
	return held->units == UNITS_UNREADABLE ? REPLICA_UNREADABLE
	       : held->units == UNITS_COMPLETE ? REPLICA_COMPLETE
	                                       : REPLICA_INCOMPLETE;
}

void
keeper_replace(Keeper *keeper, uint64_t journal)
{
	Held *held = hold(keeper, journal);

	g_assert(held->has_new_copy && held->units == UNITS_COMPLETE);
	held->has_new_copy = false;
	held->has_replica = true;
	held->extent = held->new_extent;
	start_job(keeper, held, (Job){.kind = JOB_REPLACE});
}

void
keeper_sync(Keeper *keeper, uint64_t journal, KeeperSyncFunc func, void *data)
{
	start_job(keeper, hold(keeper, journal),
	          (Job){.kind = JOB_SYNC, .on_synced = func, .data = data});
}

bool
keeper_has_replica(const Keeper *keeper, uint64_t journal)
{
	const Held *held = g_hash_table_lookup(keeper->held, &journal);

	return held != NULL && held->has_replica;
}

VmqJournalExtent
keeper_get_extent(const Keeper *keeper, uint64_t journal)
{
	const Held *held = g_hash_table_lookup(keeper->held, &journal);

	return held != NULL && held->has_replica ? held->extent : (VmqJournalExtent){0};
}

VmqJournalExtent
keeper_get_acknowledged(const Keeper *keeper, uint64_t journal)
{
	const Held *held = g_hash_table_lookup(keeper->held, &journal);

	return held != NULL ? held->marks.acknowledged : (VmqJournalExtent){0};
}

void
keeper_discard(Keeper *keeper, uint64_t journal, bool sets_aside)
{
	Held *held = hold(keeper, journal);

	if (!sets_aside)
		held->n_whole = 0;
	start_job(keeper, held, (Job){.kind = sets_aside ? JOB_SET_ASIDE : JOB_DISCARD});
	held->has_replica = false;
	end_stream(held);
}

void
keeper_read(Keeper *keeper, uint64_t journal, KeeperReadFunc func, void *data)
{
	Held *held = hold(keeper, journal);
	int   fd = memfd_create("vibemq-journal", MFD_CLOEXEC);

	start_job(keeper, held, (Job){.kind = JOB_READ, .on_read = func, .data = data, .fd = fd});
	end_stream(held);
}

const GError *
keeper_get_read_error(const Keeper *keeper)
{
	return keeper->read_error;
}

void
keeper_set_filter(Keeper *keeper, KeeperFilter filter)
{
	keeper->filter = filter;
}

/* ---- execve() ---- */

void
keeper_wait(const Keeper *keeper)
{
	for (unsigned i = 0; i < N_LANES; i++)
		if (keeper->lanes[i].serial != NULL)
			vmq_serial_wait(keeper->lanes[i].serial, keeper->lanes[i].last_job);
	saves_wait_for_all(keeper->saves);
}

static void
write_pending(Keeper *keeper)
{
	GHashTableIter iter;
	gpointer       held;

	g_hash_table_iter_init(&iter, keeper->held);
	while (g_hash_table_iter_next(&iter, NULL, &held))
		start_job(keeper, held, (Job){.kind = JOB_ADD});
	keeper_wait(keeper);
}

/* Moves each replica into a memfd. The lanes must be idle. */
static bool
hand_over_replicas(Keeper *keeper, GError **error)
{
	GHashTableIter iter;
	gpointer       value;

	g_hash_table_iter_init(&iter, keeper->held);
	while (g_hash_table_iter_next(&iter, NULL, &value)) {
		const Held *held = value;

		if (!keeper->ops->has_replica(held->handle))
			continue;

		int fd = keeper_create_bequest(KEEPER_REPLICA, held->journal);

		if (!keeper_write_file(keeper->ops, held->handle, NULL, fd, error)) {
			if (fd >= 0)
				close(fd);
			return false;
		}
		keeper->ops->discard(held->handle, false, NULL);
	}
	return true;
}

/* If a replica cannot be kept over execve(), drop the state too, so that the node rejoins empty. */
void
keeper_hand_over(Keeper *keeper)
{
	g_autoptr(GError) error = NULL;

	write_pending(keeper);
	if (keeper->store == NULL &&
	    (!hand_over_replicas(keeper, &error) ||
	     (keeper->state != NULL &&
	      !keeper_hand_over_state(keeper->state, keeper->own, &error))))
		vmq_error("cluster",
		          "cannot keep the replicas over the restart: %s; this node joins as one "
		          "that has lost its memory",
		          error->message);
}

/* Restores one item that keeper_hand_over() saved before execve(), unless we now have a disk. */
static void
on_inherited(KeeperKind kind, uint64_t journal, VmqBytes content, void *data)
{
	Keeper *keeper = data;

	if (keeper->store != NULL)
		return;
	if (kind == KEEPER_STATE) {
		g_clear_pointer(&keeper->found.state, g_bytes_unref);
		keeper->found.state = g_bytes_new(content.data, content.size);
	} else if (kind == KEEPER_OWN) {
		keeper->found.own = journal;
	} else {
		keeper_begin(keeper, journal);

		bool is_whole = keeper_add(keeper, journal, content) == REPLICA_COMPLETE;

		if (is_whole)
			keeper_replace(keeper, journal);
		else
			keeper_discard(keeper, journal, false);
		g_array_append_val(is_whole ? keeper->found.whole : keeper->found.lost, journal);
	}
}

/* ---- start and end ---- */

static void
on_found_unit(VmqBytes unit, void *data)
{
	Held *held = data;

	vmq_journal_measure(&held->extent, &held->marks, unit);
}

static bool
measure(const Keeper *keeper, Held *held, GError **error)
{
	void *handle = keeper->ops->hold(keeper->store, held->journal);
	bool  is_read = keeper->ops->read(handle, on_found_unit, held, error);

	keeper->ops->release(handle);
	return is_read;
}

static bool
load(Keeper *keeper, VmqHost *host, GError **error)
{
	void                 *data;
	const VmqReplicasOps *offered = vmq_replicas_find(host, &data);

	keeper->ops = offered != NULL ? offered : &keeper_memory_ops;
	keeper->store = offered != NULL ? offered->open(data, &keeper->found, error) : NULL;
	keeper->saves = saves_new(keeper->ops, keeper->store, keeper->failures);
	if (offered != NULL && keeper->store == NULL)
		return false;
	if (!keeper_inherit(on_inherited, keeper, error))
		return false;
	for (unsigned i = 0; i < keeper->found.whole->len; i++) {
		Held *held = hold(keeper, g_array_index(keeper->found.whole, uint64_t, i));

		held->has_replica = true;
		held->units = UNITS_COMPLETE;
		if (keeper->store != NULL && !measure(keeper, held, error))
			return false;
	}
	keeper->state = keeper->found.state != NULL ? g_bytes_ref(keeper->found.state) : NULL;
	keeper->own = keeper->found.own;
	return true;
}

Keeper *
keeper_new(VmqHost *host, GError **error)
{
	Keeper *keeper = g_rc_box_new0(Keeper);

	keeper->found.whole = g_array_new(FALSE, FALSE, sizeof(uint64_t));
	keeper->found.lost = g_array_new(FALSE, FALSE, sizeof(uint64_t));
	keeper->held = g_hash_table_new(g_int64_hash, g_int64_equal);
	keeper->failures = vmq_counter_register(
		"vibemq_cluster_disk_failures_total",
		"Times that the node's state or a replica could not be written");
	if (load(keeper, host, error))
		return keeper;
	keeper_free(keeper);
	return NULL;
}

void
keeper_free(Keeper *keeper)
{
	GHashTableIter iter;
	gpointer       held;

	if (keeper == NULL)
		return;
	write_pending(keeper);
	keeper->is_freed = true;
	for (unsigned i = 0; i < N_LANES; i++)
		vmq_serial_free(keeper->lanes[i].serial);
	saves_free(keeper->saves);
	g_hash_table_iter_init(&iter, keeper->held);
	while (g_hash_table_iter_next(&iter, NULL, &held))
		held_free(keeper, held);
	if (keeper->store != NULL)
		keeper->ops->close(keeper->store);
	g_hash_table_unref(keeper->held);
	g_clear_pointer(&keeper->state, g_bytes_unref);
	g_clear_pointer(&keeper->found.state, g_bytes_unref);
	g_array_unref(keeper->found.whole);
	g_array_unref(keeper->found.lost);
	g_rc_box_release(keeper);
}

void
keeper_keep_damaged(Keeper *keeper)
{
	while (keeper->store != NULL && keeper->found.lost->len > 0) {
		Held *held = hold(keeper, g_array_index(keeper->found.lost, uint64_t, 0));

		held->has_replica = true;
		held->units = UNITS_COMPLETE;
		measure(keeper, held, NULL);
		g_array_append_val(keeper->found.whole, held->journal);
		g_array_remove_index(keeper->found.lost, 0);
	}
}

/* A failure to set the old state aside is only logged, as the first save will try that again. */
void
keeper_renew(Keeper *keeper)
{
	g_autoptr(GError) error = NULL;

	if (keeper->store != NULL && !keeper->ops->renew(keeper->store, &error))
		vmq_warn("cluster", "cannot set the old state aside yet: %s. Check the disk",
		         error->message);
	for (unsigned i = 0; i < keeper->found.whole->len; i++)
		keeper_discard(keeper, g_array_index(keeper->found.whole, uint64_t, i), true);
	g_clear_pointer(&keeper->state, g_bytes_unref);
	g_clear_pointer(&keeper->found.state, g_bytes_unref);
	g_array_set_size(keeper->found.whole, 0);
	g_array_set_size(keeper->found.lost, 0);
	keeper->own = keeper->found.own = 0;
}

bool
keeper_has_disk(const Keeper *keeper)
{
	return keeper->store != NULL;
}

GBytes *
keeper_get_state(const Keeper *keeper)
{
	return keeper->found.state;
}

const GArray *
keeper_get_whole(const Keeper *keeper)
{
	return keeper->found.whole;
}

const GArray *
keeper_get_lost(const Keeper *keeper)
{
	return keeper->found.lost;
}

uint64_t
keeper_get_own(const Keeper *keeper)
{
	return keeper->found.own;
}
