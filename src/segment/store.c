/* SPDX-License-Identifier: Apache-2.0 */
/*
 * store.c - segments as queues see them: on the shelf, or wherever a plugin keeps them
 *
 * Workers send all calls to control, which has the state. Releases wait there, and take effect in batches.
 */
#include "segment/store.h"

#include "journal/journal.h"
#include "segment/file.h"
#include "segment/shelf.h"

#include <stdatomic.h>

/* How often a batch of releases looks whether the journal has come far enough. */
#define POLL_MS 20

typedef struct {
	VmqSegmentName name;
	unsigned       n_uses;
	unsigned       n_releases;  /* of these; they have not taken effect */
	bool           is_private;  /* every release has said so */
	bool           is_restored; /* The journal has named it, so its file should exist. */
} Use;

typedef struct {
	VmqSegmentName name;
	bool           is_private;
} Release;

typedef struct {
	void (*done)(void *data);
	void *data;
} Sync;

/* A put or a read, and its answer. */
typedef struct {
	VmqSegmentName   name;
	uint64_t         offset;
	GBytes          *file; /* NULL: it is a read */
	unsigned         worker;
	VmqSegmentDone   done;
	VmqInvokeFunc    drop;
	void            *data;
	VmqSegmentResult result;
	GBytes          *blocks;
	char            *why;
} Call;

typedef enum { STORE_RESTORING, STORE_RUNNING, STORE_STOPPED } StoreState;

static struct {
	_Atomic StoreState           state;
	_Atomic VmqSegmentsMode      mode; /* if there are `ops` */
	const VmqSegmentOps *_Atomic ops;
	void                        *plugin;
	GHashTable                  *uses;  /* NULL: there has been none */
	GQueue                       syncs; /* until it runs */

	GQueue    releases;  /* of Use */
	unsigned  n_batch;   /* the first ones of these */
	uint64_t  batch_end; /* the position in the journal that they wait for */
	VmqTimer *timer;
} store;

VmqSegmentsMode
segments_get_mode(void)
{
	if (store.ops != NULL)
		return store.mode;
	return vmq_shelf_exists() ? VMQ_SEGMENTS_SEAL : VMQ_SEGMENTS_READ;
}

uint64_t
segments_get_disk_bytes(void)
{
	return shelf_get_disk_bytes();
}

uint64_t
segments_get_used_bytes(void)
{
	return shelf_get_used_bytes();
}

bool
segments_are_tight(void)
{
	return shelf_is_tight();
}

bool
segments_lack_inodes(void)
{
	return shelf_lacks_inodes();
}

/* ---- uses ---- */

static void
on_use(void *data)
{
	g_autofree VmqSegmentName *name = data;

	if (store.state == STORE_STOPPED)
		return;
	if (store.uses == NULL)
		store.uses =
			g_hash_table_new_full(segment_name_hash, segment_name_equal, g_free, NULL);

	Use *use = g_hash_table_lookup(store.uses, name);

	if (use == NULL) {
		use = g_new(Use, 1);
		*use = (Use){.name = *name,
		             .is_private = true,
		             .is_restored = store.state == STORE_RESTORING};
		g_hash_table_add(store.uses, use);
	}
	shelf_set_spent(name, false);
	if (use->n_uses++ == 0 && store.ops != NULL)
		store.ops->on_used(store.plugin, name);
}

void
segment_use(const VmqSegmentName *name)
{
	vmq_invoke(0, on_use, g_memdup2(name, sizeof(*name)), g_free);
}

static void
end_use(Use *use)
{
	use->n_releases--;
	if (--use->n_uses > 0)
		return;
	if (store.ops != NULL)
		store.ops->on_unused(store.plugin, &use->name, use->is_private);
	else if (use->is_private || shelf_get_kind() != VMQ_SHELF_SHARED)
		vmq_shelf_remove(&use->name);
	g_hash_table_remove(store.uses, use);
}

static void begin_batch(void);

static void
on_poll(void *unused)
{
	(void) unused;
	if (vmq_journal_exists() &&
	    (journal_is_stalled() || commit_safe_bytes() < store.batch_end ||
	     !commit_is_on_disk(store.batch_end))) {
		vmq_timer_set(store.timer, POLL_MS);
		return;
	}
	for (; store.n_batch > 0; store.n_batch--)
		end_use(g_queue_pop_head(&store.releases));
	begin_batch();
}

static void
on_turns_ended(void *unused)
{
	(void) unused;
	if (store.state == STORE_STOPPED)
		return;
	if (vmq_journal_exists()) {
		commit_hurry();
		store.batch_end = commit_flush();
	}
	vmq_timer_set(store.timer, POLL_MS);
}

static void
begin_batch(void)
{
	if (store.state != STORE_RUNNING || store.n_batch > 0 || store.releases.length == 0)
		return;
	store.n_batch = store.releases.length;
	vmq_retire(NULL, on_turns_ended);
}

static void
on_release(void *data)
{
	g_autofree Release *release = data;

	if (store.state == STORE_STOPPED)
		return;

	Use *use = g_hash_table_lookup(store.uses, &release->name);

	g_assert(use != NULL && use->n_releases < use->n_uses);
	use->is_private &= release->is_private;
	shelf_set_spent(&use->name, ++use->n_releases == use->n_uses);
	g_queue_push_tail(&store.releases, use);
	begin_batch();
}

void
segment_release(const VmqSegmentName *name, bool is_private)
{
	Release release = {*name, is_private};

	if (store.state != STORE_STOPPED)
		vmq_invoke(0, on_release, g_memdup2(&release, sizeof(release)), g_free);
}

/* ---- puts and reads ---- */

static void
free_call(Call *call)
{
	g_clear_pointer(&call->file, g_bytes_unref);
	g_clear_pointer(&call->blocks, g_bytes_unref);
	g_free(call->why);
	g_free(call);
}

static void
drop_call(void *data)
{
	Call *call = data;

	if (call->drop != NULL)
		call->drop(call->data);
	free_call(call);
}

static void
on_answer(void *data)
{
	Call *call = data;

	if (store.state == STORE_STOPPED) {
		drop_call(call);
		return;
	}
	call->done(call->result, call->blocks, call->why, call->data);
	free_call(call);
}

static void
on_done(VmqSegmentResult result, GBytes *blocks, const char *why, void *data)
{
	Call *call = data;

	call->result = result;
	call->blocks = blocks != NULL ? g_bytes_ref(blocks) : NULL;
	call->why = g_strdup(why);
	vmq_invoke(call->worker, on_answer, call, drop_call);
}

static void
on_call(void *data)
{
	Call *call = data;
	Use  *use = store.uses != NULL ? g_hash_table_lookup(store.uses, &call->name) : NULL;

	if (use != NULL && call->file != NULL)
		use->is_restored = false;
	if (store.state == STORE_STOPPED)
		on_done(VMQ_SEGMENT_AWAY, NULL, NULL, call);
	else if (store.ops != NULL && call->file != NULL)
		store.ops->put(store.plugin, &call->name, call->file, on_done, call);
	else if (store.ops != NULL)
		store.ops->read(store.plugin, &call->name, call->offset, on_done, call);
	else if (call->file != NULL)
		vmq_shelf_put(&call->name, call->file, on_done, call);
	else
		vmq_shelf_read(&call->name, call->offset, on_done, call);
}

static void
send_call(Call call)
{
	call.worker = vmq_worker_here();
	vmq_invoke(0, on_call, g_memdup2(&call, sizeof(call)), drop_call);
}

void
segment_put(const VmqSegmentName *name, GBytes *file, VmqSegmentDone done, void *data,
            VmqInvokeFunc drop)
{
	send_call((Call){.name = *name,
	                 .file = g_bytes_ref(file),
	                 .done = done,
	                 .data = data,
	                 .drop = drop});
}

void
segment_read(const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done, void *data,
             VmqInvokeFunc drop)
{
	send_call(
		(Call){.name = *name, .offset = offset, .done = done, .data = data, .drop = drop});
}

/* ---- a plugin that keeps the segments ---- */

void
vmq_segments_take_over(VmqHost *host, const VmqSegmentOps *ops, void *plugin)
{
	(void) host;
	g_return_if_fail(store.ops == NULL && store.state == STORE_RESTORING);
	store.plugin = plugin;
	store.ops = ops;
}

void
vmq_segments_set_mode(VmqHost *host, VmqSegmentsMode mode)
{
	(void) host;
	store.mode = mode;
}

static void
on_synced(void *data)
{
	g_autofree Sync *sync = data;

	if (store.state != STORE_STOPPED)
		sync->done(sync->data);
}

/* The answer comes by mail, behind what each worker has sent until the end of its turn. */
void
vmq_segments_sync(VmqHost *host, void (*done)(void *data), void *data)
{
	Sync *sync = g_new(Sync, 1);

	(void) host;
	*sync = (Sync){done, data};
	if (store.state == STORE_RESTORING)
		g_queue_push_tail(&store.syncs, sync);
	else
		vmq_retire(sync, on_synced);
}

/* ---- start and end ---- */

static void
expect_file(void *key, G_GNUC_UNUSED void *value, G_GNUC_UNUSED void *unused)
{
	const Use *use = key;

	if (use->is_restored && use->n_uses > use->n_releases)
		shelf_expect(&use->name);
}

static void
tidy(void *unused)
{
	(void) unused;
	shelf_tidy(store.uses);
	if (store.uses != NULL && store.ops == NULL && shelf_get_kind() != VMQ_SHELF_SHARED)
		g_hash_table_foreach(store.uses, expect_file, NULL);
}

void
segments_start(void)
{
	g_assert(store.state == STORE_RESTORING);
	store.state = STORE_RUNNING;
	store.timer = vmq_timer_new(on_poll, NULL);
	while (store.syncs.length > 0)
		vmq_retire(g_queue_pop_head(&store.syncs), on_synced);
	if (vmq_shelf_exists() && (store.ops == NULL || shelf_get_kind() == VMQ_SHELF_DOUBTFUL))
		vmq_segments_sync(NULL, tidy, NULL);
	begin_batch();
}

void
segments_stop(void)
{
	store.state = STORE_STOPPED;
	g_queue_clear_full(&store.syncs, g_free);
	g_queue_clear(&store.releases);
	g_clear_pointer(&store.uses, g_hash_table_unref);
	g_clear_pointer(&store.timer, vmq_timer_free);
}
