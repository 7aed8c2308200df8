/* SPDX-License-Identifier: Apache-2.0 */
/*
 * moves_ledger.c - a sink in which the journal keeps what moves need after a crash, and their sessions lack
 *
 * A worker sends it an entry in the unit in which it does what the entry says:
 *
 *	MOVE_MARK	a mark that this node has set for moves of its own, until their workers have written it
 *	MOVE_STATE	a move in PHASE_MERGING or PHASE_TRAILING, until it has ended
 *
 * Entries may stay longer than they are needed.
 */
#include "migration/moves_priv.h"
#include "relay/incoming/taking.h"

static void on_first_taken(void *data);

/* Whatever a worker has done before it sent an entry is at the others when all have ended that turn. */
static void
begin_sweep(Moves *moves)
{
	Ledger *ledger = &moves->ledger;

	ledger->sweep = SWEEP_FIRST;
	ledger->has_news = false;
	for (guint i = 0; i < ledger->entries->len; i++) {
		LedgerEntry *entry = &g_array_index(ledger->entries, LedgerEntry, i);
		MoveMessage  message;

		move_message_read(vmq_msg_get_payload(entry->msg), &message);

		g_autofree char *old = moves_dup(message.node);

		entry->is_swept = message.type != MOVE_STATE || old == NULL ||
		                  moves_find_arriving(moves, message.number, old) == NULL;
	}
	taking_begin(moves->cluster, NULL, on_first_taken);
}

static void
on_second_taken(void *data)
{
	Moves  *moves = ((Cluster *) data)->moves;
	Ledger *ledger = &moves->ledger;
	guint   n = 0;

	g_assert(ledger->sweep == SWEEP_SECOND);
	ledger->sweep = SWEEP_NONE;
	for (guint i = 0; i < ledger->entries->len; i++) {
		LedgerEntry entry = g_array_index(ledger->entries, LedgerEntry, i);

		if (entry.is_swept) {
			vmq_sink_done(ledger->sink, entry.msg, 0);
			vmq_msg_unref(entry.msg);
		} else {
			g_array_index(ledger->entries, LedgerEntry, n++) = entry;
		}
	}
	g_array_set_size(ledger->entries, n);
	if (ledger->has_news)
		moves_sweep_ledger(moves);
}

static void
on_first_taken(void *data)
{
	Ledger *ledger = &((Cluster *) data)->moves->ledger;

	g_assert(ledger->sweep == SWEEP_FIRST);
	ledger->sweep = SWEEP_SECOND;
	taking_begin(data, NULL, on_second_taken);
}

void
moves_sweep_ledger(Moves *moves)
{
	if (moves->ledger.sweep != SWEEP_NONE)
		moves->ledger.has_news = true;
	else if (moves->ledger.entries->len > 0)
		begin_sweep(moves);
}

/* ---- the sink ---- */

void
moves_add_to_ledger(Moves *moves, VmqMsg *msg)
{
	LedgerEntry entry = {.msg = vmq_msg_ref(msg)};

	g_array_append_val(moves->ledger.entries, entry);
}

static void
on_deliver(void *data, VmqMsg *msg, const VmqGrant *grant)
{
	Moves *moves = data;

	vmq_sink_accept(moves->ledger.sink, msg, grant);
	moves_add_to_ledger(moves, msg);
	moves_sweep_ledger(moves);
}

static VmqMsg *
on_get_message(void *data, unsigned i, uint64_t *number)
{
	const GArray *entries = ((const Moves *) data)->ledger.entries;

	*number = 0;
	return i < entries->len ? g_array_index(entries, LedgerEntry, i).msg : NULL;
}

static const VmqSinkOps sink_ops = {.deliver = on_deliver, .get_message = on_get_message};

void
moves_open_ledger(Moves *moves)
{
	if (!vmq_journal_exists() ||
	    (!moves->cluster->move_sessions && moves->ledger.entries->len == 0))
		return;
	moves->ledger.sink = vmq_sink_open(&sink_ops, moves);
	vmq_sink_keep(moves->ledger.sink, MOVES_LEDGER_NAME);
}

void
moves_init_ledger(Moves *moves)
{
	moves->ledger = (Ledger){.sink = VMQ_ADDR_NONE,
	                         .entries = g_array_new(FALSE, FALSE, sizeof(LedgerEntry))};
}

void
moves_free_ledger(Moves *moves)
{
	if (!vmq_addr_is_none(moves->ledger.sink))
		vmq_sink_close(moves->ledger.sink);
	for (guint i = 0; i < moves->ledger.entries->len; i++)
		vmq_msg_unref(g_array_index(moves->ledger.entries, LedgerEntry, i).msg);
	g_array_unref(moves->ledger.entries);
}
