/* SPDX-License-Identifier: Apache-2.0 */
/* loan.c - messages that travel once for many sessions */
#include "session/moves/loan.h"

#include "core/message/intern.h"
#include "core/storage/durable.h"
#include "run/lock.h"
#include "run/worker.h"
#include "session/storage/stored.h"

#include <vibemq/log.h>

/* ---- the old node ---- */

static _Thread_local struct {
	VmqLendFunc func;
	void       *data;
} lender;

/* A smaller message is lent only if its copies would amount to a large one, and many sessions have it. */
#define LEAST_BYTES 256
#define LEAST_REFS  16

static uint64_t
ask_lender(VmqMsg *msg)
{
	uint32_t size = msg->payload_size, refs = (uint32_t) g_atomic_int_get(&msg->refs);
	bool     pays = size >= MSG_LARGE_BYTES ||
	            (size >= LEAST_BYTES && refs >= MAX(LEAST_REFS, MSG_LARGE_BYTES / size));

	return pays ? lender.func(msg, lender.data) : 0;
}

static bool
is_pending(const Delivery *delivery)
{
	return delivery->msg != NULL && delivery->qos > 0 &&
	       ask_lender(delivery->msg) == VMQ_LOAN_PENDING;
}

static uint64_t
find_number(VmqMsg *msg)
{
	uint64_t loan = ask_lender(msg);

	return loan != VMQ_LOAN_PENDING ? loan : 0;
}

bool
vmq_session_lend(VmqAddr session, VmqLendFunc func, void *data)
{
	Session *self = session_find_at(session);
	bool     waits = false;
	uint32_t i = 0;

	lender.func = func;
	lender.data = data;
	for (const InFlight *flight; (flight = window_next(&self->window, &i)) != NULL;)
		waits |= is_pending(&flight->delivery);
	for (i = 0; i < queue_size_in_memory(&self->queue).n; i++)
		waits |= is_pending(queue_peek_in_memory(&self->queue, i));
	durable_find_loan = waits ? NULL : find_number;
	return !waits;
}

void
loan_end_lending(void)
{
	durable_find_loan = NULL;
}

/* As the only message of a session, so that the other node reads it as it reads all others. */
void
vmq_loan_pack(VmqMsg *msg, VmqRecordsFunc each, void *data)
{
	VmqAddr nobody = {.slot = 1, .generation = 1};
	Buf     records = {0};

	journal_copy_to(&records);
	journal_write(&(Record){.type = RECORD_SESSION,
	                        .session = record_addr(nobody),
	                        .client_id = vmq_bytes("-")});
	durable_receive(nobody, msg, &(VmqGrant){0}, msg->qos, false);
	journal_copy_to(NULL);
	each(buf_bytes(&records), data);
	buf_free(&records);
}

/* ---- the new node ---- */

static struct {
	Lock        lock;
	GHashTable *messages;    /* the number of a loan -> VmqMsg; NULL: there are none */
	GHashTable *counts;      /* VmqMsg -> how many of these have it; likewise */
	atomic_bool are_written; /* control has handed over the unit with the latest one */
	TurnTask    note_written;
} held = {.lock = LOCK_INIT};

/* With the lock. Returns the new count. */
static int
count_holds(const VmqMsg *msg, int step)
{
	int n = GPOINTER_TO_INT(g_hash_table_lookup(held.counts, msg)) + step;

	if (n > 0)
		g_hash_table_insert(held.counts, (void *) msg, GINT_TO_POINTER(n));
	else
		g_hash_table_remove(held.counts, msg);
	return n;
}

/* Two nodes may lend each other the same message, and neither loan must keep the other alive. */
bool
vmq_msg_is_shared(const VmqMsg *msg)
{
	int n_holds;

	lock_take(&held.lock);
	n_holds = held.counts != NULL ? count_holds(msg, 0) : 0;
	lock_release(&held.lock);
	return g_atomic_int_get(&msg->refs) > 1 + 2 * n_holds;
}

GPtrArray *
vmq_loan_find_by_size(size_t size)
{
	GPtrArray *found = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);

	if (size >= (size_t) MSG_LARGE_BYTES)
		intern_find_by_size(size, found);
	return found;
}

/* A new reference to the message that sessions with this content will get. */
static VmqMsg *
find_first_equal(VmqMsg *msg)
{
	if (!intern_accepts(msg))
		return vmq_msg_ref(msg);

	InternKey    key = intern_get_key(msg);
	InternSource source;

	intern_add(key, msg);

	g_autoptr(VmqMsg) first = intern_find(key, &source);

	return vmq_msg_ref(first != NULL && intern_is_equal(first, msg) ? first : msg);
}

VmqMsg *
vmq_loan_unpack(VmqBytes records)
{
	const ImageSession *stored;
	Image              *image = stored_read(records, FROM_MOVE, &stored);
	VmqMsg             *msg = NULL;

	if (image == NULL)
		return NULL;
	if (stored->waiting.length == 1)
		msg = find_first_equal(
			((ImageDelivery *) stored->waiting.head->data)->message->object);
	stored_free(image);
	return msg;
}

static void
on_written(TurnTask *task)
{
	(void) task;
	held.are_written = true;
}

void
vmq_loan_hold(uint64_t loan, VmqMsg *msg)
{
	intern_offer(msg);
	held.are_written = false;
	held.note_written.run = on_written;
	worker_at_turn_end(worker_here(), TURN_POST, &held.note_written);
	lock_take(&held.lock);
	if (held.messages == NULL) {
		held.counts = g_hash_table_new(NULL, NULL);
		held.messages = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free,
		                                      (GDestroyNotify) vmq_msg_unref);
	}
	count_holds(msg, 1);
	g_hash_table_insert(held.messages, g_memdup2(&loan, sizeof(loan)), vmq_msg_ref(msg));
	lock_release(&held.lock);
}

void
vmq_loan_release(uint64_t loan)
{
	lock_take(&held.lock);
	if (held.messages != NULL) {
		count_holds(g_hash_table_lookup(held.messages, &loan), -1);
		g_hash_table_remove(held.messages, &loan);
		if (g_hash_table_size(held.messages) == 0) {
			g_clear_pointer(&held.messages, g_hash_table_unref);
			g_clear_pointer(&held.counts, g_hash_table_unref);
		}
	}
	lock_release(&held.lock);
}

static VmqMsg *
find_held(uint64_t loan)
{
	VmqMsg *msg;

	lock_take(&held.lock);
	msg = held.messages != NULL ? g_hash_table_lookup(held.messages, &loan) : NULL;
	if (msg != NULL)
		vmq_msg_ref(msg);
	lock_release(&held.lock);
	if (msg == NULL)
		vmq_warn_limited(10000, "session",
		                 "a message of a session from another node is lost: it was sent "
		                 "ahead, but the journal here does not have it any more");
	return msg;
}

VmqMsg *
loan_resolve(const ImageMessage *stored)
{
	VmqMsg  *own = stored->object;
	uint64_t loan = own->payload_size == 0 ? image_read(stored->record).packet_id : 0;

	return loan != 0 ? find_held(loan) : vmq_msg_ref(own);
}

bool
loans_are_written(void)
{
	return held.are_written;
}
