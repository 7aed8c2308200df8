/* SPDX-License-Identifier: Apache-2.0 */
/* borrower.c - holds the loans of one peer */
#include "migration/borrower.h"

#include "migration/digest.h"

#include <vibemq/journal.h>
#include <vibemq/loop.h>
#include <vibemq/move.h>

#define ASK_MS 1000

/* Offers wait while the journal has yet to write so much of loans. */
#define MAX_UNSAFE_BYTES (UINT64_C(4) << 20)

struct Borrower {
	VmqAddr     sink;
	GArray     *numbers;  /* of uint64_t */
	GPtrArray  *messages; /* in the same order */
	uint64_t    mark;     /* of the journal, with the latest loan */
	uint64_t    unsafe_bytes;
	VmqTimer   *timer;
	BorrowerAsk ask;
	void       *peer;
};

static bool
find(const Borrower *borrower, uint64_t number, guint *i)
{
	for (*i = 0; *i < borrower->numbers->len; ++*i)
		if (g_array_index(borrower->numbers, uint64_t, *i) == number)
			return true;
	return false;
}

static void
hold(Borrower *borrower, uint64_t number, VmqMsg *msg)
{
	g_array_append_val(borrower->numbers, number);
	g_ptr_array_add(borrower->messages, vmq_msg_ref(msg));
	vmq_loan_hold(number, msg);
}

void
borrower_restore(Borrower *borrower, const VmqKeptSink *kept)
{
	for (unsigned i = 0; i < kept->n_messages; i++)
		hold(borrower, kept->numbers[i], kept->messages[i]);
}

static void
add(Borrower *borrower, uint64_t number, VmqMsg *msg)
{
	vmq_sink_accept(borrower->sink, msg, NULL);
	vmq_sink_number(borrower->sink, msg, number);
	hold(borrower, number, msg);
	borrower->mark = vmq_journal_mark();
	borrower->unsafe_bytes += vmq_msg_get_payload(msg).size;
}

void
borrower_take(Borrower *borrower, uint64_t number, VmqBytes records)
{
	guint i;

	if (number == 0 || find(borrower, number, &i)) /* it comes again after a crash */
		return;

	g_autoptr(VmqMsg) msg = vmq_loan_unpack(records);

	if (msg != NULL)
		add(borrower, number, msg);
}

OfferResult
borrower_consider(Borrower *borrower, const MoveMessage *offer)
{
	guint i;

	if (vmq_journal_is_safe(borrower->mark))
		borrower->unsafe_bytes = 0;
	if (!find(borrower, offer->number, &i)) {
		if (borrower->unsafe_bytes >= MAX_UNSAFE_BYTES)
			return OFFER_PENDING;

		g_autoptr(VmqMsg) msg = digest_find(offer->records, (uint32_t) offer->claim);

		if (msg == NULL || offer->number == 0)
			return OFFER_UNKNOWN;
		add(borrower, offer->number, msg);
	}
	return vmq_journal_is_safe(borrower->mark) ? OFFER_HELD : OFFER_PENDING;
}

void
borrower_release(Borrower *borrower, uint64_t number)
{
	guint i;

	if (!find(borrower, number, &i))
		return;
	vmq_loan_release(number);
	vmq_sink_done(borrower->sink, borrower->messages->pdata[i], number);
	g_array_remove_index(borrower->numbers, i);
	g_ptr_array_remove_index(borrower->messages, i);
}

bool
borrower_is_empty(const Borrower *borrower)
{
	return borrower->numbers->len == 0;
}

static void
on_timer(void *data)
{
	const Borrower *borrower = data;
	const GArray   *numbers = borrower->numbers;

	vmq_timer_set(borrower->timer, ASK_MS);
	for (guint i = 0; i < numbers->len; i += MOVE_MAX_BATCH)
		borrower->ask(borrower->peer, &g_array_index(numbers, uint64_t, i),
		              MIN(numbers->len - i, MOVE_MAX_BATCH));
}

static VmqMsg *
on_get_message(void *data, unsigned i, uint64_t *number)
{
	const Borrower *borrower = data;

	if (i >= borrower->numbers->len)
		return NULL;
	*number = g_array_index(borrower->numbers, uint64_t, i);
	return borrower->messages->pdata[i];
}

/* Nothing is delivered to it. */
static const VmqSinkOps sink_ops = {.get_message = on_get_message};

Borrower *
borrower_new(const char *key, BorrowerAsk ask, void *peer)
{
	Borrower        *borrower = g_new(Borrower, 1);
	g_autofree char *name = g_strconcat(BORROWER_SINK_PREFIX, key, NULL);

	*borrower = (Borrower){
		.sink = vmq_sink_open(&sink_ops, borrower),
		.numbers = g_array_new(FALSE, FALSE, sizeof(uint64_t)),
		.messages = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref),
		.timer = vmq_timer_new(on_timer, borrower),
		.ask = ask,
		.peer = peer,
	};
	vmq_sink_keep(borrower->sink, name);
	vmq_timer_set(borrower->timer, ASK_MS);
	return borrower;
}

void
borrower_free(Borrower *borrower)
{
	if (borrower == NULL)
		return;
	for (guint i = 0; i < borrower->numbers->len; i++)
		vmq_loan_release(g_array_index(borrower->numbers, uint64_t, i));
	vmq_sink_close(borrower->sink);
	vmq_timer_free(borrower->timer);
	g_array_unref(borrower->numbers);
	g_ptr_array_unref(borrower->messages);
	g_free(borrower);
}
