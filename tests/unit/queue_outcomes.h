/* SPDX-License-Identifier: Apache-2.0 */
/* queue_outcomes.h - balances the outcomes that a queue reports against the messages that it has lost */
#pragma once

#include "core/plugins/outcome.h"
#include "queue_fixture.h"

/* It has inherited the parts of segments that were dropped unread. */
typedef struct {
	Queue          queue;
	VmqOutcomeKind kind;
} Heir;

static struct {
	GHashTable *due;          /* number and kind -> losses less outcomes, unless that is 0 */
	int64_t     n_unread_due; /* the same for segments that cannot be read */
	GQueue      heirs;        /* of Heir, the newest first */
	unsigned    inherited, joined;
} owed;

static unsigned
number_of(const VmqMsg *msg)
{
	return (unsigned) strtoul((const char *) msg_payload(msg).data, NULL, 10);
}

static void
count_due(unsigned number, VmqOutcomeKind kind, int step)
{
	void *key = GUINT_TO_POINTER(number << 4 | kind);
	int   n = GPOINTER_TO_INT(g_hash_table_lookup(owed.due, key)) + step;

	if (n != 0)
		g_hash_table_insert(owed.due, key, GINT_TO_POINTER(n));
	else
		g_hash_table_remove(owed.due, key);
}

static QueueOwner
describe_heir(G_GNUC_UNUSED const Queue *queue)
{
	return (QueueOwner){.name = "heir"};
}

static void
on_outcome(G_GNUC_UNUSED Queue *queue, const QueueLoss *loss)
{
	static const QueueOps heir_ops = {describe_heir};
	Heir                 *heir = g_queue_peek_head(&owed.heirs);

	if (loss->msg != NULL) {
		count_due(number_of(loss->msg), loss->reason.outcome, -1);
	} else if (loss->unread == NULL) {
		owed.n_unread_due -= (int64_t) loss->n;
	} else if (heir != NULL && heir->kind == loss->reason.outcome &&
	           queue_inherit(&heir->queue, loss->unread)) {
		owed.joined++;
	} else {
		heir = g_memdup2(&(Heir){{.ops = &heir_ops}, loss->reason.outcome}, sizeof(Heir));
		g_queue_push_head(&owed.heirs, heir);
		ck_assert(queue_inherit(&heir->queue, loss->unread));
		owed.inherited++;
	}
}
