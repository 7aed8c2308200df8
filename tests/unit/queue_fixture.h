/* SPDX-License-Identifier: Apache-2.0 */
/* queue_fixture.h - one worker, with a journal and segments in memory, for tests of queues without sessions */
#pragma once

#include "fake/clock.h"
#include "fake/commits.h"
#include "journal/journal.h"
#include "journal/steady.h"
#include "queue/queue.h"
#include "run/offload.h"
#include "segment/file.h"
#include "segment/store.h"
#include "turn.h"
#include "unit.h"

typedef struct {
	GBytes        *blocks; /* NULL: it is a write */
	VmqSegmentDone done;
	void          *data;
} Request;

static GPtrArray  *units; /* of GBytes */
static GHashTable *files;
static GQueue      requests;

static bool
on_commit(G_GNUC_UNUSED void *unused, const VmqBytes *new_units, size_t *n)
{
	for (size_t i = 0; i < *n; i++)
		g_ptr_array_add(units, g_bytes_new(new_units[i].data, new_units[i].size));
	return true;
}

static void
on_put(G_GNUC_UNUSED void *unused, const VmqSegmentName *name, GBytes *file, VmqSegmentDone done,
       void *data)
{
	g_hash_table_insert(files, g_memdup2(name, sizeof(*name)), g_bytes_ref(file));
	g_queue_push_tail(&requests, g_memdup2(&(Request){NULL, done, data}, sizeof(Request)));
}

static void
on_read(G_GNUC_UNUSED void *unused, const VmqSegmentName *name, uint64_t offset,
        VmqSegmentDone done, void *data)
{
	GBytes *file = g_hash_table_lookup(files, name);

	ck_assert_ptr_nonnull(file);

	Request request = {g_bytes_new_from_bytes(file, offset, g_bytes_get_size(file) - offset),
	                   done, data};

	g_queue_push_tail(&requests, g_memdup2(&request, sizeof(request)));
}

static void
on_used(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED const VmqSegmentName *name)
{
}

static void
on_unused(G_GNUC_UNUSED void *unused, const VmqSegmentName *name, G_GNUC_UNUSED bool is_private)
{
	g_hash_table_remove(files, name);
}

static void
let_time_pass(void)
{
	fake_clock_advance(300);
	for (unsigned i = 0; i < 3; i++) {
		offload_stop(); /* waits until a segment is packed */
		turn_once();
		if (fake_commits_pending()->len > 0)
			fake_commits_sync(fake_commits_pending()->len);
	}
}

/* Ends the writes and reads of segments that have begun, and returns their number. */
static unsigned
answer_at_once(VmqSegmentResult result)
{
	unsigned n = 0;

	for (Request *request; (request = g_queue_pop_head(&requests)) != NULL; g_free(request)) {
		request->done(result, result == VMQ_SEGMENT_OK ? request->blocks : NULL, NULL,
		              request->data);
		g_bytes_unref(request->blocks);
		n++;
	}
	return n;
}

static inline unsigned
answer(VmqSegmentResult result)
{
	unsigned n = answer_at_once(result);

	let_time_pass();
	return n;
}

/* What the journal has since `units` was emptied. */
static inline Image *
read_journal(void)
{
	Image *image = image_new();

	for (guint i = 0; i < units->len; i++)
		ck_assert(image_apply(image, (VmqBytes){g_bytes_get_data(units->pdata[i], NULL),
		                                        g_bytes_get_size(units->pdata[i])}));
	image_finish(image);
	image_set_clock(image, steady_now_ms(), steady_skew_ms());
	return image;
}

static void
queue_fixture_start(const Limits *limits)
{
	static const VmqJournalOps journal_ops = {.commit = on_commit};
	static const VmqSegmentOps segment_ops = {on_put, on_read, on_used, on_unused};

	units = g_ptr_array_new_with_free_func((GDestroyNotify) g_bytes_unref);
	files = g_hash_table_new_full(segment_name_hash, segment_name_equal, g_free,
	                              (GDestroyNotify) g_bytes_unref);
	core_start(1, limits, 0);
	workers_start(1);
	ck_assert(vmq_journal_open(NULL, &journal_ops, NULL, 0));
	vmq_segments_take_over(NULL, &segment_ops, NULL);
	vmq_segments_set_mode(NULL, VMQ_SEGMENTS_SEAL);
	segments_start();
	let_time_pass();
}

static void
queue_fixture_stop(void)
{
	queues_stop_worker();
	segments_stop();
	journal_stop();
	let_time_pass();
	journal_close();
	workers_stop();
	core_stop();
	g_hash_table_unref(files);
	g_ptr_array_unref(units);
}
