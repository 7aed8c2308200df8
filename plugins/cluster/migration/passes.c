/* SPDX-License-Identifier: Apache-2.0 */
/* passes.c - collects the marks that one worker of the old node passes on, and sends them in batches */
#include "migration/passes.h"

#include <string.h>

#include <vibemq/loop.h>

typedef struct {
	VmqAddr peer;
	char   *node;
	uint8_t worker, n_workers;
	GArray *numbers; /* of uint64_t */
} Batch;

struct Passes {
	GArray *batches; /* of Batch */
};

static void
batch_clear(void *data)
{
	Batch *batch = data;

	g_free(batch->node);
	g_array_unref(batch->numbers);
}

static void
send_all(void *data)
{
	Passes *passes = data;

	for (guint i = 0; i < passes->batches->len; i++) {
		const Batch *batch = &g_array_index(passes->batches, Batch, i);
		g_autoptr(VmqMsg) msg = move_message_new_batch(
			&(MoveMessage){.type = MOVE_PASSED,
		                       .worker = batch->worker,
		                       .n_workers = batch->n_workers,
		                       .node = vmq_bytes(batch->node)},
			&g_array_index(batch->numbers, uint64_t, 0), batch->numbers->len);

		vmq_sink_send_kept(batch->peer, msg);
	}
	g_array_set_size(passes->batches, 0);
	passes_unref(passes);
}

static bool
is_like(const Batch *batch, VmqAddr peer, const MoveMessage *passed)
{
	return batch->worker == passed->worker && batch->n_workers == passed->n_workers &&
	       vmq_addr_equal(batch->peer, peer) && strlen(batch->node) == passed->node.size &&
	       memcmp(batch->node, passed->node.data, passed->node.size) == 0;
}

/* The marks of a batch come one after the other, so it is usually the last one. */
static Batch *
find_batch(const Passes *passes, VmqAddr peer, const MoveMessage *passed)
{
	for (guint i = passes->batches->len; i-- > 0;) {
		Batch *batch = &g_array_index(passes->batches, Batch, i);

		if (is_like(batch, peer, passed))
			return batch->numbers->len < MOVE_MAX_BATCH ? batch : NULL;
	}
	return NULL;
}

void
passes_add(Passes *passes, VmqAddr peer, const MoveMessage *passed)
{
	Batch *batch = find_batch(passes, peer, passed);

	if (passes->batches->len == 0)
		vmq_invoke(vmq_worker_here(), send_all, passes_ref(passes), passes_unref);
	if (batch == NULL) {
		Batch added = {peer, g_strndup((const char *) passed->node.data, passed->node.size),
		               passed->worker, passed->n_workers,
		               g_array_new(FALSE, FALSE, sizeof(uint64_t))};

		g_array_append_val(passes->batches, added);
		batch = &g_array_index(passes->batches, Batch, passes->batches->len - 1);
	}
	g_array_append_vals(batch->numbers, &passed->number, 1);
}

Passes *
passes_new(void)
{
	Passes *passes = g_atomic_rc_box_new(Passes);

	passes->batches = g_array_new(FALSE, FALSE, sizeof(Batch));
	g_array_set_clear_func(passes->batches, batch_clear);
	return passes;
}

Passes *
passes_ref(Passes *passes)
{
	return g_atomic_rc_box_acquire(passes);
}

static void
passes_clear(void *passes)
{
	g_array_unref(((Passes *) passes)->batches);
}

void
passes_unref(void *passes)
{
	if (passes != NULL)
		g_atomic_rc_box_release_full(passes, passes_clear);
}
