/* SPDX-License-Identifier: Apache-2.0 */
/* keeper_saves.c - saves the node's state for the keeper, and retries until that succeeds */
#include "replication/keeper_saves.h"

#include <stdatomic.h>

#include <internal/threads.h>
#include <vibemq/log.h>

#define RETRY_MS 1000

typedef struct {
	uint64_t      save;
	VmqInvokeFunc func;
	void         *data;
} Waiter;

/* Saves is reference-counted, as a save's completion callback may run after saves_free(). */
struct Saves {
	const VmqReplicasOps *ops;
	void                 *store;
	VmqCounter            failures;
	bool                  is_freed;

	GBytes    *state; /* `state` and `own` are kept from the last save, for a retry. */
	uint64_t   own;
	VmqSerial *serial;
	uint64_t   last; /* the last save's number, which is also its job number in `serial` */
	_Atomic uint64_t safe; /* the number of the last successful save */
	GQueue           waiters;
	VmqTimer        *retry;
};

typedef struct {
	Saves       *saves;
	uint64_t     number;
	GBytes      *state;
	uint64_t     own;
	SaveBarrier *after;
	unsigned     n_after;
} Save;

static void
run_save(void *data)
{
	const Save *save = data;
	Saves      *saves = save->saves;
	g_autoptr(GError) error = NULL;

	for (unsigned i = 0; i < save->n_after; i++)
		if (save->after[i].serial != NULL)
			vmq_serial_wait(save->after[i].serial, save->after[i].job);
	if (saves->store == NULL || saves->ops->save(saves->store, save->state, save->own, &error))
		saves->safe = save->number;
	else
		vmq_warn_limited(
			60000, "cluster",
			"cannot save this node's state: %s; it takes no part in changes of the "
			"cluster until it can. Check the disk and its free space",
			error->message);
}

static void
on_save_done(void *data)
{
	g_autofree Save *save = data;
	Saves           *saves = save->saves;

	if (!saves->is_freed && saves->safe < save->number) {
		vmq_counter_add(saves->failures, 1);
		vmq_timer_set(saves->retry, RETRY_MS);
	}
	while (!saves->is_freed && saves->waiters.length > 0 &&
	       ((const Waiter *) g_queue_peek_head(&saves->waiters))->save <= saves->safe) {
		g_autofree Waiter *waiter = g_queue_pop_head(&saves->waiters);

		waiter->func(waiter->data);
	}
	g_bytes_unref(save->state);
	g_free(save->after);
	g_rc_box_release(saves);
}

uint64_t
saves_start(Saves *saves, GBytes *state, uint64_t own, const SaveBarrier *after, unsigned n_after)
{
	Save *save = g_new(Save, 1);

	*save = (Save){.saves = g_rc_box_acquire(saves),
	               .number = ++saves->last,
	               .state = state != NULL ? g_bytes_ref(state) : NULL,
	               .own = own,
	               .after = g_memdup2(after, n_after * sizeof(*after)),
	               .n_after = n_after};
	g_bytes_unref(saves->state);
	saves->state = state != NULL ? g_bytes_ref(state) : NULL;
	saves->own = own;
	vmq_serial_add(saves->serial, run_save, on_save_done, save);
	return saves->last;
}

static void
on_retry(void *data)
{
	Saves *saves = data;

	if (saves->safe < saves->last)
		saves_start(saves, saves->state, saves->own, NULL, 0);
}

void
saves_notify(Saves *saves, VmqInvokeFunc func, void *data)
{
	Waiter waiter = {saves->last, func, data};

	g_queue_push_tail(&saves->waiters, g_memdup2(&waiter, sizeof(waiter)));
}

void
saves_wait(const Saves *saves, uint64_t number)
{
	vmq_serial_wait(saves->serial, number);
}

void
saves_wait_for_all(const Saves *saves)
{
	saves_wait(saves, saves->last);
}

bool
saves_is_safe(const Saves *saves, uint64_t number)
{
	return saves->safe >= number;
}

Saves *
saves_new(const VmqReplicasOps *ops, void *store, VmqCounter failures)
{
	Saves *saves = g_rc_box_new0(Saves);

	saves->ops = ops;
	saves->store = store;
	saves->failures = failures;
	saves->serial = vmq_serial_new_named("cluster-state");
	saves->retry = vmq_timer_new(on_retry, saves);
	return saves;
}

void
saves_free(Saves *saves)
{
	saves->is_freed = true;
	vmq_serial_free(saves->serial);
	vmq_timer_free(saves->retry);
	g_queue_clear_full(&saves->waiters, g_free);
	g_bytes_unref(saves->state);
	g_rc_box_release(saves);
}
