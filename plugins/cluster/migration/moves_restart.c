/* SPDX-License-Identifier: Apache-2.0 */
/* moves_restart.c - sessions that were moving when this node ended */
#include "migration/moves_priv.h"
#include "relay/incoming/taking.h"

/* What the journal says about one. */
typedef struct {
	char   *name; /* of its move; NULL: the session was arriving */
	char   *client_id, *mount;
	GBytes *note;
} Restored;

void
moves_restore(Moves *moves, const VmqKeptSink *kept)
{
	if (kept->client_id == NULL) {
		moves->ledger.was_restored |= g_str_equal(kept->name, MOVES_LEDGER_NAME);
		for (unsigned i = 0;
		     i < kept->n_messages && g_str_equal(kept->name, MOVES_LEDGER_NAME); i++)
			moves_add_to_ledger(moves, kept->messages[i]);
		return;
	}

	Restored *restored = g_new(Restored, 1);

	restored->name = g_strdup(kept->name);
	restored->client_id = g_strdup(kept->client_id);
	restored->mount = g_strdup(kept->mount);
	restored->note = g_bytes_new(kept->note.data, kept->note.size);
	g_queue_push_tail(&moves->restored, restored);
}

static void
forget_session(void *name)
{
	vmq_session_forget(name);
	g_free(name);
}

/*
 * The new node must know of the restart before it gets anything that is published from now on. One outside the
 * map forgets the marks of this node then.
 */
static void
leave_again(Moves *moves, const Restored *restored)
{
	char       *other;
	uint64_t    number = g_ascii_strtoull(restored->name, &other, 16);
	const void *peer = g_hash_table_lookup(moves->cluster->peers, other + (*other == ' '));
	Move       *move;

	if (peer == NULL && moves->ops->find_former != NULL)
		peer = moves->ops->find_former(moves->cluster, other + (*other == ' '));
	if (peer == NULL) {
		vmq_invoke(vmq_client_worker(restored->client_id), forget_session,
		           g_strdup(restored->name), g_free);
		return;
	}
	if (moves->ops->take_back != NULL &&
	    moves->ops->take_back(peer, number, restored->name, restored->client_id))
		return;
	move = moves_add_leaving(moves, peer, restored->client_id, restored->mount, number);
	move->is_rest = move->is_again = true;
	g_free(move->name); /* the journal may have the peer's former key in it */
	move->name = g_strdup(restored->name);

	bool has_ledger = move->is_agreed && moves->ledger.was_restored;
	g_autoptr(VmqMsg) msg = move_message_new(&(MoveMessage){
		.type = MOVE_RESTARTED, .flags = has_ledger ? MOVE_LEDGER : 0, .number = number});

	vmq_sink_send(move->peer, msg);
}

/* Journals that have retired since the note was written. */
static void
waive_retired(const Moves *moves, Move *move)
{
	g_autoptr(GPtrArray) missing = marks_get_missing(move->marks);

	for (guint i = 0; i < missing->len && moves->cluster->has_map; i++)
		if (!g_str_equal(missing->pdata[i], moves->cluster->key) &&
		    !g_hash_table_contains(moves->cluster->peers, missing->pdata[i]))
			moves_waive_marks(move, missing->pdata[i]);
}

/* NULL: the old node is gone. */
static Move *
read_note(Moves *moves, MoveMessage *message, VmqBytes note)
{
	g_autofree char *other = g_strndup((const char *) message->node.data, message->node.size);
	const void      *peer = g_hash_table_lookup(moves->cluster->peers, other);
	Move            *move = moves_find_arriving(moves, message->number, other);

	message->claim = 0; /* the client has to connect again */
	if (peer == NULL)
		return NULL;
	if (move == NULL)
		move = moves_add_arriving(moves, peer, message);
	move->is_again = true;
	move_read_note(move, note);
	return move;
}

static void
arrive_again(Moves *moves, const Restored *restored)
{
	VmqBytes    note = {.data = g_bytes_get_data(restored->note, &note.size)};
	MoveMessage message;
	Move       *move;

	if (!move_message_read(note, &message))
		return;
	message.client_id = vmq_bytes(restored->client_id);
	message.mount = vmq_bytes(restored->mount != NULL ? restored->mount : "");
	move = read_note(moves, &message, note);
	if (move != NULL)
		waive_retired(moves, move);
}

/* ---- the ledger ---- */

static void
give_own_mark(const Moves *moves, VmqMsg *msg, const MoveMessage *mark)
{
	g_autofree char *old = g_strndup((const char *) mark->node.data, mark->node.size);
	bool             is_old = g_str_equal(old, moves->cluster->key);
	g_autoptr(GArray) numbers = move_message_get_numbers(mark);

	for (guint i = 0; i < numbers->len; i++) {
		uint64_t number = g_array_index(numbers, uint64_t, i);
		Move    *move = is_old ? g_hash_table_lookup(moves->leaving, &number)
		                       : moves_find_arriving(moves, number, old);

		if (move != NULL && (!is_old || move->is_agreed))
			g_queue_push_tail(&move->own_marks, vmq_msg_ref(msg));
	}
}

/* Adds the moves that were merging to the set. A later entry of one replaces the earlier. */
static void
read_ledger(Moves *moves, GHashTable *merging)
{
	const GArray *entries = moves->ledger.entries;

	for (guint i = 0; i < entries->len; i++) {
		VmqMsg     *msg = g_array_index(entries, LedgerEntry, i).msg;
		MoveMessage entry;

		if (!move_message_read(vmq_msg_get_payload(msg), &entry))
			continue;
		if (entry.type == MOVE_MARK)
			give_own_mark(moves, msg, &entry);
		else if (entry.type == MOVE_STATE && entry.client_id.size > 0)
			g_hash_table_add(merging,
			                 read_note(moves, &entry, vmq_msg_get_payload(msg)));
	}
}

/* ---- the start ---- */

static void
go_on(const Moves *moves, GHashTable *merging)
{
	GHashTableIter iter;
	gpointer       move;

	g_hash_table_iter_init(&iter, moves->leaving);
	while (g_hash_table_iter_next(&iter, NULL, &move))
		vmq_invoke(vmq_client_worker(((const Move *) move)->client_id), move_leave_again,
		           move, move_free);
	g_hash_table_iter_init(&iter, moves->arriving);
	while (g_hash_table_iter_next(&iter, NULL, &move))
		vmq_invoke(vmq_client_worker(((const Move *) move)->client_id),
		           g_hash_table_contains(merging, move) ? move_merge_again
		                                                : move_arrive_again,
		           move, NULL);
}

void
moves_start(Moves *moves, void (*on_started)(void *cluster))
{
	g_autoptr(GHashTable) merging = g_hash_table_new(NULL, NULL);

	moves_open_ledger(moves);
	if (g_queue_is_empty(&moves->restored) && moves->ledger.entries->len == 0) {
		on_started(moves->cluster);
		return;
	}
	for (const GList *link = moves->restored.head; link != NULL; link = link->next) {
		const Restored *restored = link->data;

		if (restored->name != NULL)
			leave_again(moves, restored);
		else
			arrive_again(moves, restored);
	}
	moves_free_restored(moves);
	read_ledger(moves, merging);
	go_on(moves, merging);
	moves_sweep_ledger(moves);
	taking_begin(moves->cluster, NULL, on_started);
}

static void
free_restored(void *data)
{
	Restored *restored = data;

	g_free(restored->name);
	g_free(restored->client_id);
	g_free(restored->mount);
	g_bytes_unref(restored->note);
	g_free(restored);
}

void
moves_free_restored(Moves *moves)
{
	g_queue_clear_full(&moves->restored, free_restored);
}
