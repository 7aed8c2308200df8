/* SPDX-License-Identifier: Apache-2.0 */
/* crashing_journal.c - the journal of a node of crashing.h */
#include "crashing.h"

typedef struct {
	WriteType   type;
	unsigned    worker, slot;
	const char *text; /* interned */
	VmqMsg     *msg;
} Write;

struct VmqJournalWatch {
	unsigned      worker;
	VmqInvokeFunc func;
	void         *data;
};

static void
item_clear(void *item)
{
	vmq_msg_unref(((Item *) item)->msg);
}

static void
write_clear(void *write)
{
	vmq_msg_unref(((Write *) write)->msg);
}

static void
stored_free(void *data)
{
	Stored *stored = data;

	if (stored == NULL)
		return;
	g_free(stored->name);
	g_clear_pointer(&stored->note, g_bytes_unref);
	g_array_unref(stored->items);
	g_free(stored);
}

/* ---- writing ---- */

void
journal_put(WriteType type, VmqAddr addr, const char *text, VmqMsg *msg)
{
	GArray **unit = &here->journal.open[worker_now];
	Write    write = {type, worker_now, addr.slot, g_intern_string(text), NULL};

	if (*unit == NULL) {
		*unit = g_array_new(FALSE, FALSE, sizeof(Write));
		g_array_set_clear_func(*unit, write_clear);
	}
	if (msg != NULL) {
		host_name(msg);
		write.msg = vmq_msg_ref(msg);
	}
	g_array_append_val(*unit, write);
}

void
journal_end_turn(void)
{
	Journal *journal = &here->journal;

	if (journal->open[worker_now] == NULL)
		return;
	g_queue_push_tail(&journal->unsafe, g_steal_pointer(&journal->open[worker_now]));
	journal->n_units[worker_now]++;
}

/* ---- what is safe ---- */

static void
set_state(Stored **stored, const char *name)
{
	if (*stored == NULL) {
		*stored = g_new0(Stored, 1);
		(*stored)->items = g_array_new(FALSE, FALSE, sizeof(Item));
		g_array_set_clear_func((*stored)->items, item_clear);
	}
	g_free((*stored)->name);
	(*stored)->name = g_strdup(name);
	(*stored)->is_sink = name != NULL && g_str_has_prefix(name, "cluster/");
}

static void
drop_item(GArray *items, const VmqMsg *msg)
{
	for (guint i = items->len; i-- > 0;)
		if (g_array_index(items, Item, i).msg == msg) {
			g_array_remove_index(items, i);
			return;
		}
}

static void
apply(const Write *write)
{
	GPtrArray *all = here->journal.stored;

	if (write->slot >= all->len)
		g_ptr_array_set_size(all, (gint) write->slot + 1);

	Stored **stored = (Stored **) &all->pdata[write->slot];

	if (write->type == WRITE_STATE) {
		set_state(stored, write->text);
	} else if (*stored == NULL) {
		return;
	} else if (write->type == WRITE_TOPICS) {
		(*stored)->topics = (unsigned) g_ascii_digit_value(*write->text);
	} else if (write->type == WRITE_END) {
		g_clear_pointer(stored, stored_free);
	} else if (write->type == WRITE_NOTE) {
		g_clear_pointer(&(*stored)->note, g_bytes_unref);
		if (write->msg != NULL)
			(*stored)->note =
				g_bytes_new(write->msg->payload.data, write->msg->payload.size);
	} else if (write->type == WRITE_DROP) {
		drop_item((*stored)->items, write->msg);
	} else {
		Item item = {vmq_msg_ref(write->msg), write->type == WRITE_DECIDED};

		g_array_append_val((*stored)->items, item);
	}
}

/* Returns the worker that has written it. */
static unsigned
apply_first(void)
{
	g_autoptr(GArray) unit = g_queue_pop_head(&here->journal.unsafe);

	for (guint i = 0; i < unit->len; i++)
		apply(&g_array_index(unit, Write, i));
	return g_array_index(unit, Write, 0).worker;
}

static void
on_safe(void *unused)
{
	GPtrArray *watches = here->journal.watches;

	(void) unused;
	here->journal.n_safe[worker_now]++;
	for (guint i = watches->len; i-- > 0;) {
		const VmqJournalWatch *watch = watches->pdata[i];

		if (watch->worker == worker_now)
			watch->func(watch->data);
	}
}

void
journal_commit(void)
{
	unsigned worker = apply_first();

	worker_now = MAX_WORKERS; /* a thread of its own */
	vmq_invoke(worker, on_safe, NULL, NULL);
}

/* A spool has what it has given a place first; all else is in the order of the names. */
static gint
compare_items(gconstpointer a, gconstpointer b, gpointer stored)
{
	const Item *one = a, *other = b;

	if (((const Stored *) stored)->is_sink && (one->is_decided || other->is_decided))
		return other->is_decided - one->is_decided;
	return (one->msg->name > other->msg->name) - (one->msg->name < other->msg->name);
}

void
journal_crash(unsigned n_kept)
{
	Journal *journal = &here->journal;

	for (; n_kept > 0; n_kept--)
		apply_first();
	g_queue_clear_full(&journal->unsafe, (GDestroyNotify) g_array_unref);
	for (unsigned i = 0; i < MAX_WORKERS; i++) {
		g_clear_pointer(&journal->open[i], g_array_unref);
		journal->n_units[i] = journal->n_safe[i] = 0;
	}
	for (guint i = 0; i < journal->stored->len; i++) {
		Stored *stored = journal->stored->pdata[i];

		if (stored != NULL)
			g_array_sort_with_data(stored->items, compare_items, stored);
	}
}

void
journal_init(Journal *journal)
{
	*journal = (Journal){.stored = g_ptr_array_new_with_free_func(stored_free),
	                     .watches = g_ptr_array_new_with_free_func(g_free)};
}

void
journal_clear(Journal *journal)
{
	g_ptr_array_unref(journal->stored);
	g_ptr_array_unref(journal->watches);
}

/* ---- for the plugin ---- */

bool
vmq_journal_is_full(void)
{
	return false;
}

bool
vmq_journal_exists(void)
{
	return true;
}

uint64_t
vmq_journal_mark(void)
{
	return here->journal.n_units[worker_now] + (here->journal.open[worker_now] != NULL);
}

bool
vmq_journal_is_safe(uint64_t mark)
{
	return mark <= here->journal.n_safe[worker_now];
}

VmqJournalWatch *
vmq_journal_watch_new(VmqInvokeFunc func, void *data)
{
	VmqJournalWatch *watch = g_new(VmqJournalWatch, 1);

	*watch = (VmqJournalWatch){worker_now, func, data};
	g_ptr_array_add(here->journal.watches, watch);
	return watch;
}

void
vmq_journal_watch_free(VmqJournalWatch *watch)
{
	if (watch != NULL)
		g_ptr_array_remove(here->journal.watches, watch);
}

bool
vmq_journal_has_before(const VmqMsg *first, const VmqMsg *second)
{
	return first->name != 0 && first->name < second->name;
}
