/* SPDX-License-Identifier: Apache-2.0 */
/* moves_peers.c - sessions that move while peers come, go, or take long */
#include "migration/moves_priv.h"

#include <vibemq/log.h>

/* No session waits for the marks of a peer that is not listed, and has been silent for so long. */
#define SILENT_MS 60000

/* A session cannot move on while it waits, so it does that for so long at most for such peers. */
#define LONGEST_MS (15 * 60 * 1000)

static void
finish(Move *move)
{
	vmq_invoke(vmq_client_worker(move->client_id), move_finish, move, NULL);
}

/* ---- nodes that set no marks ---- */

static void
send_about(VmqAddr sink, MoveMessage message, const char *node)
{
	message.node = vmq_bytes(node);

	g_autoptr(VmqMsg) msg = move_message_new(&message);

	if (!vmq_addr_is_none(sink))
		vmq_sink_send(sink, msg);
}

/* The old node may never have known that node, or have forgotten it before the session left. */
void
moves_waive_marks(Move *move, const char *node)
{
	moves_set_last_mark(move, node);
	send_about(move->peer, (MoveMessage){.type = MOVE_GONE, .number = move->number}, node);
}

void
moves_waive_unlisted(Move *move)
{
	const Moves   *moves = move->moves;
	gpointer       peer = g_hash_table_lookup(moves->cluster->peers, move->other);
	GHashTableIter iter;

	if (peer == NULL || moves->ops->is_stand_in == NULL || !moves->ops->is_stand_in(peer))
		return;
	g_hash_table_iter_init(&iter, moves->cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		if (!moves->ops->is_listed(peer) && !moves_lack_marks_of(moves, peer))
			moves_waive_marks(move, moves->ops->get_key(peer));
}

void
moves_take_gone(Moves *moves, const void *peer, const MoveMessage *gone)
{
	g_autofree char *node = moves_dup(gone->node);
	Move            *move = g_hash_table_lookup(moves->leaving, &gone->number);

	if (node == NULL)
		return;
	if (move != NULL && g_str_equal(move->other, moves->ops->get_key(peer)))
		moves_set_last_mark(move, node);
	else
		send_about(moves->ops->get_sink(peer),
		           (MoveMessage){.type = MOVE_PASSED,
		                         .worker = MARKS_ALL,
		                         .number = gone->number},
		           node);
}

static void
end_marks(Move *move, const char *peer, bool is_new)
{
	if (!move->is_under_way)
		return;
	if (!g_str_equal(move->other, peer))
		moves_set_last_mark(move, peer);
	else if (is_new) /* the old node passes nothing on any more */
		vmq_invoke(vmq_client_worker(move->client_id), move_finish, move, NULL);
}

void
moves_give_up(Moves *moves, const void *peer)
{
	GHashTable    *both[] = {moves->leaving, moves->arriving};
	GHashTableIter iter;
	gpointer       move;

	/* It sets them when it returns, or when another node goes on with its sessions. */
	if (moves->ops->returns(peer))
		return;
	for (unsigned i = 0; i < G_N_ELEMENTS(both); i++) {
		g_hash_table_iter_init(&iter, both[i]);
		while (g_hash_table_iter_next(&iter, NULL, &move))
			end_marks(move, moves->ops->get_key(peer), both[i] == moves->arriving);
	}
}

void
moves_forget(Moves *moves, const void *peer)
{
	const char    *key = moves->ops->get_key(peer);
	GHashTableIter iter;
	gpointer       value;

	g_hash_table_iter_init(&iter, moves->leaving);
	while (g_hash_table_iter_next(&iter, NULL, &value)) {
		Move *move = value;

		if (!g_str_equal(move->other, key)) {
			end_marks(move, key, false);
			continue;
		}
		move->is_cancelled = true;
		if (move->is_under_way) /* else on_left follows, and may free it */
			finish(move);
	}
	g_hash_table_iter_init(&iter, moves->arriving);
	while (g_hash_table_iter_next(&iter, NULL, &value)) {
		Move *move = value;

		if (g_str_equal(move->other, key))
			finish(move);
		else
			moves_waive_marks(move, key);
	}
}

/* Its messages come to both nodes, and are dropped here until it has set its marks. */
void
moves_expect(Moves *moves, const void *peer)
{
	GHashTableIter iter;
	gpointer       move;

	g_hash_table_iter_init(&iter, moves->arriving);
	while (g_hash_table_iter_next(&iter, NULL, &move)) {
		MoveNews *news = g_new(MoveNews, 1);

		*news = (MoveNews){.move = move, .nodes = g_new0(char *, 2), .is_addition = true};
		news->nodes[0] = g_strdup(moves->ops->get_key(peer));
		if (vmq_client_worker(news->move->client_id) == vmq_worker_here())
			move_take(news); /* a call would follow messages of this turn */
		else
			vmq_invoke(vmq_client_worker(news->move->client_id), move_take, news,
			           move_drop);
	}
}

/* ---- moves that only one of their nodes knows ---- */

void
moves_tell_unknown(const Moves *moves, const void *peer, uint64_t number)
{
	send_about(moves->ops->get_sink(peer), (MoveMessage){.type = MOVE_DONE, .number = number},
	           "");
}

/* The answer to the last part is MOVE_DONE if the move is not known there. */
void
moves_remind(Moves *moves, const void *peer)
{
	GHashTableIter iter;
	gpointer       value;

	g_hash_table_iter_init(&iter, moves->leaving);
	while (g_hash_table_iter_next(&iter, NULL, &value)) {
		const Move *move = value;

		if (move->is_under_way && g_str_equal(move->other, moves->ops->get_key(peer)))
			move_send_end(move);
	}
}

void
moves_take_over(const Moves *moves, const void *peer, const MoveMessage *over)
{
	Move *move = moves_find_arriving(moves, over->number, moves->ops->get_key(peer));

	if (move != NULL)
		finish(move);
}

/* ---- moves that do not end ---- */

static bool
is_listed(const Moves *moves, const char *node)
{
	const void *peer = g_hash_table_lookup(moves->cluster->peers, node);

	return peer != NULL ? moves->ops->is_listed(peer) : g_str_equal(node, moves->cluster->key);
}

/*
 * Marks are late while two nodes cannot reach each other, or the disk of one is full. They will come
 * if all nodes are alive. That needs the option `takeover`: otherwise a node may forget the move.
 */
static bool
will_marks_come(const Move *move)
{
	const Moves   *moves = move->moves;
	GHashTableIter iter;
	gpointer       peer;

	if (!moves->cluster->has_map || vmq_now_ms() - move->made_ms >= LONGEST_MS)
		return false;
	g_hash_table_iter_init(&iter, moves->cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		if (!moves->ops->is_listed(peer) && moves->ops->returns(peer) &&
		    moves->ops->get_silence_ms(peer) >= SILENT_MS)
			return false;
	return true;
}

/* A move waits for a node without a map for as long as messages are kept for a dead one. */
static bool
is_in_vain(const Move *move)
{
	const Moves *moves = move->moves;
	const void  *peer = g_hash_table_lookup(moves->cluster->peers, move->other);

	return peer == NULL || !vmq_addr_equal(move->peer, moves->ops->get_sink(peer)) ||
	       vmq_now_ms() - move->made_ms >= moves->cluster->dead_grace_ms;
}

static void
let_go(Move *move, const char *missing)
{
	move->is_let_go = true;
	vmq_warn_limited(10000, "cluster",
	                 "the session of client=%s no longer waits until %s has noticed its move "
	                 "from %s: older messages follow it, and may come twice",
	                 move->client_id, missing != NULL ? missing : "each node", move->other);
	vmq_invoke(vmq_client_worker(move->client_id), move_let_go, move, NULL);
}

static void
give_up(Move *move, const char *missing, bool is_agreed)
{
	vmq_warn_limited(
		10000, "cluster",
		"the move of client=%s between this node and %s ends before all nodes "
		"have noticed it: their messages for the client can be lost, or come twice",
		move->client_id, move->other);
	move->waived = missing;
	if (!is_agreed)
		finish(move);
	else
		moves_waive_marks(move, missing);
}

/* Between two journals of the map, only the wait for a peer that is not listed can end. */
void
moves_on_overdue(void *data)
{
	Move        *move = data;
	const Moves *moves = move->moves;
	const char  *missing = move->missing;
	bool         is_agreed = is_listed(moves, move->other);
	bool         is_new = moves_find_arriving(moves, move->number, move->other) == move;
	bool         waits = will_marks_come(move) ||
	             (is_agreed &&
	              (missing == NULL || missing == move->waived || is_listed(moves, missing)));

	if (!waits && is_in_vain(move))
		give_up(move, missing, is_agreed);
	else if (!waits && is_new && !move->is_let_go)
		let_go(move, missing);
	else
		vmq_warn_limited(
			60000, "cluster",
			"the move of client=%s between this node and %s has not ended%s: it waits "
			"for %s; look for nodes that cannot reach each other, or whose disk is "
			"full",
			move->client_id, move->other,
			is_new && !move->is_let_go ? ", so the session cannot move on" : "",
			missing != NULL ? missing : move->other);
}

bool
moves_is_leaving(const Moves *moves, uint64_t number)
{
	return g_hash_table_contains(moves->leaving, &number);
}

/* One without a sink counts no marks, and only takes what the old node still passes on. */
bool
moves_are_arriving(const Moves *moves)
{
	GHashTableIter iter;
	gpointer       value;

	g_hash_table_iter_init(&iter, moves->arriving);
	while (g_hash_table_iter_next(&iter, NULL, &value)) {
		const Move *move = value;

		if (!move->has_sink || !vmq_addr_is_none(move->sink))
			return true;
	}
	return false;
}

bool
moves_go_to(const Moves *moves, const char *node)
{
	GHashTableIter iter;
	gpointer       move;

	g_hash_table_iter_init(&iter, moves->leaving);
	while (g_hash_table_iter_next(&iter, NULL, &move))
		if (g_str_equal(((const Move *) move)->other, node))
			return true;
	return false;
}

void
moves_add_sent(const Moves *moves, const char *node, GHashTable *ids)
{
	GHashTableIter iter;
	gpointer       client, move;

	g_hash_table_iter_init(&iter, moves->on_way);
	while (g_hash_table_iter_next(&iter, &client, &move))
		if (g_str_equal(((const Move *) move)->other, node))
			g_hash_table_add(ids, g_strdup(client));
}

bool
moves_exist(const Moves *moves)
{
	return g_hash_table_size(moves->on_way) > 0 || g_hash_table_size(moves->arriving) > 0;
}
