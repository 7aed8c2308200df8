/* SPDX-License-Identifier: Apache-2.0 */
/* moves.c - sessions that move between this node and others */
#include "moves_priv.h"

#include <vibemq/hash.h>
#include <vibemq/log.h>

/* A VibeMQ node learns by gossip where the session is. */
#define GOSSIP_INTERVALS 4

/* If a node has been silent for so long, nobody could go on for it, and it sets no marks. */
#define SILENT_MS 60000

/* A session cannot move on before its last move has ended, so that is given up after this time. */
#define LONGEST_MS (15 * 60 * 1000)

static char *
key_of(uint64_t number, const char *node)
{
	return g_strdup_printf("%" G_GINT64_MODIFIER "x %s", number, node);
}

static Move *
find_arriving(const Moves *moves, uint64_t number, const char *node)
{
	g_autofree char *key = key_of(number, node);

	return g_hash_table_lookup(moves->arriving, key);
}

static char *
dup_bytes(VmqBytes bytes)
{
	return bytes.size > 0 ? g_strndup((const char *) bytes.data, bytes.size) : NULL;
}

/* Neither has a line feed. */
static char *
name_client(const char *client_id, const char *mount)
{
	return g_strconcat(client_id, "\n", mount, NULL);
}

/* Calls to the session's worker may still be under way. */
static void
free_later(Move *move)
{
	vmq_invoke(vmq_client_worker(move->client_id), move_free, move, move_free);
}

/* ---- moves that do not end ---- */

/*
 * Marks are late while two nodes cannot reach each other, or the disk of one is full. They will come
 * if all nodes are alive. That needs the option `takeover`: otherwise a node may forget the move.
 */
static bool
will_marks_come(const Moves *moves)
{
	GHashTableIter iter;
	gpointer       peer;

	if (!moves->cluster->takes_over)
		return false;
	g_hash_table_iter_init(&iter, moves->cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		if (moves->ops->returns(peer) && moves->ops->get_silence_ms(peer) >= SILENT_MS)
			return false;
	return true;
}

static void
on_overdue(void *data)
{
	Move *move = data;

	if (!move->is_merged && vmq_now_ms() - move->made_ms < LONGEST_MS &&
	    will_marks_come(move->moves)) {
		vmq_warn_limited(
			60000, "cluster",
			"the move of client=%s between this node and %s has not ended, so the "
			"session cannot move on; look for nodes that cannot reach each other, "
			"or whose disk is full",
			move->client_id, move->other);
		return;
	}
	vmq_warn_limited(
		10000, "cluster",
		"the move of client=%s between this node and %s ends before all nodes "
		"have noticed it: their messages for the client can be lost, or come twice",
		move->client_id, move->other);
	vmq_invoke(vmq_client_worker(move->client_id), move_finish, move, NULL);
}

/* ---- sessions that leave ---- */

static void
remove_leaving(Moves *moves, const Move *move)
{
	g_autofree char *key = key_of(move->claim, move->other);

	g_hash_table_remove(moves->leaving, &move->number);
	if (g_hash_table_lookup(moves->wanted, key) == move)
		g_hash_table_remove(moves->wanted, key);
}

static void
answer(const Move *move, const void *peer, ClaimsResult result)
{
	claims_looked_up(((const Moves *) move->moves)->ops->get_claims(peer),
	                 &(ClaimsLookup){.batch = move->batch,
	                                 .number = move->claim,
	                                 .client_id = move->client_id,
	                                 .mount = move->mount,
	                                 .is_repeated = move->is_repeated},
	                 result);
}

/* A node that has claimed the client of a session that is on its way to another one. */
typedef struct {
	uint64_t claim;
	char     peer[];
} Asker;

/*
 * The session may be on its way from here to another node. The peer that asked then waits until it has
 * arrived, and asks all nodes again. Returns false if it is not on its way.
 */
static bool
let_wait(Moves *moves, const Move *move)
{
	g_autofree char *client = name_client(move->client_id, move->mount);
	Move            *other = g_hash_table_lookup(moves->on_way, client);
	Asker           *asker;

	if (other == NULL || (other->has_arrived && g_str_equal(other->other, move->other)))
		return false;
	asker = g_malloc(sizeof(Asker) + strlen(move->other) + 1);
	asker->claim = move->claim;
	memcpy(asker->peer, move->other, strlen(move->other) + 1);
	other->askers = g_slist_prepend(other->askers, asker);
	return true;
}

void
moves_await(const Moves *moves, const char *client_id, const char *mount)
{
	g_autofree char *client = name_client(client_id, mount);
	const Move      *move = g_hash_table_lookup(moves->on_way, client);
	const void      *peer = move != NULL && !move->has_arrived
	                                ? g_hash_table_lookup(moves->cluster->peers, move->other)
	                                : NULL;

	if (peer != NULL)
		claims_session_leaves(moves->ops->get_claims(peer), client_id, mount);
}

/* The new node has the session, or will not get it. */
static void
release_askers(Moves *moves, Move *move)
{
	const void *other = g_hash_table_lookup(moves->cluster->peers, move->other);

	if (other != NULL)
		claims_session_has_left(moves->ops->get_claims(other), move->client_id,
		                        move->mount);
	while (move->askers != NULL) {
		g_autofree Asker *asker = move->askers->data;
		const void       *peer = g_hash_table_lookup(moves->cluster->peers, asker->peer);

		move->askers = g_slist_delete_link(move->askers, move->askers);
		if (peer != NULL)
			claims_looked_up(moves->ops->get_claims(peer),
			                 &(ClaimsLookup){.number = asker->claim,
			                                 .client_id = move->client_id,
			                                 .mount = move->mount},
			                 CLAIMS_ASK_AGAIN);
	}
	moves->ops->on_answers(moves->cluster);
}

static void
send_early(Move *move)
{
	VmqMsg *msg;

	move->has_sink = true;
	while ((msg = g_queue_pop_head(&move->early)) != NULL) {
		vmq_sink_send(move->sink, msg);
		vmq_msg_unref(msg);
	}
}

static void
on_left(void *data)
{
	Move  *move = data;
	Moves *moves = move->moves;
	void  *peer = g_hash_table_lookup(moves->cluster->peers, move->other);
	bool   has_left = move->result == VMQ_LEAVE_DONE && !move->is_clean;

	bool is_on_way =
		move->result == VMQ_LEAVE_NO_SESSION && !move->is_rest && let_wait(moves, move);

	g_atomic_int_add(&move->load->n_coming, -move->n_coming); /* the spool has it */
	if (peer != NULL && !move->is_rest)
		answer(move, peer,
		       has_left || is_on_way                  ? CLAIMS_SESSION_MOVES
		       : move->result == VMQ_LEAVE_DONE       ? CLAIMS_SESSION_ENDED
		       : move->result == VMQ_LEAVE_OTHER_USER ? CLAIMS_OTHER_USER
		       : move_cannot_leave(move)              ? CLAIMS_SESSION_STAYS
		       : move->is_waiting                     ? CLAIMS_ASK_AGAIN
		                                              : CLAIMS_NO_SESSION);
	moves->ops->on_answers(moves->cluster);
	if (has_left) {
		move->is_under_way = true;
		g_hash_table_insert(moves->on_way, name_client(move->client_id, move->mount), move);
		moves_await(moves, move->client_id, move->mount);
		move_send_end(move);
		send_early(move);
		vmq_counter_add(moves->left, 1);
		vmq_debug("cluster", "session of client=%s moves to peer %s", move->client_id,
		          move->other);
		return;
	}
	remove_leaving(moves, move);
	move_free(move);
}

static void
remove_on_way(Moves *moves, Move *move)
{
	g_autofree char *client = name_client(move->client_id, move->mount);

	if (g_hash_table_lookup(moves->on_way, client) == move)
		g_hash_table_remove(moves->on_way, client);
	release_askers(moves, move);
}

static void
on_old_ended(void *data)
{
	Move  *move = data;
	Moves *moves = move->moves;

	remove_on_way(moves, move);
	remove_leaving(moves, move);
	free_later(move);
}

/* The client waits, but others that connect to that node must not. */
static void
on_waiting(void *data)
{
	Move        *move = data;
	const Moves *moves = move->moves;
	const void  *peer = g_hash_table_lookup(moves->cluster->peers, move->other);

	move->is_waiting = true;
	if (peer == NULL || move->batch == 0)
		return;
	answer(move, peer, CLAIMS_SESSION_MOVES);
	move->batch = 0;
	moves->ops->on_answers(moves->cluster);
}

static const MoveEvents old_events = {
	.on_left = on_left,
	.on_waiting = on_waiting,
	.on_overdue = on_overdue,
	.on_ended = on_old_ended,
};

Move *
moves_add_leaving(Moves *moves, const void *peer, const char *client_id, const char *mount,
                  uint64_t number)
{
	Move *move = move_new(&old_events, moves, moves->cluster->node_id,
	                      moves->ops->get_name(peer), moves->timeout_ms);

	move->number = number != 0 ? number : moves->cluster->first_number + ++moves->n;
	move->peer = moves->ops->get_sink(peer);
	move->load = moves->ops->get_load(peer);
	move->client_id = g_strdup(client_id);
	move->mount = g_strdup(mount);
	move->name = key_of(move->number, move->other);
	g_hash_table_insert(moves->leaving, &move->number, move);
	return move;
}

void
moves_hand_over(Moves *moves, const void *peer, const char *client_id, const char *mount)
{
	Move *move = moves_add_leaving(moves, peer, client_id, mount, 0);

	move->is_rest = true;
	move->may_leave_incomplete = !moves->cluster->takes_over;
	vmq_invoke(vmq_client_worker(client_id), move_leave, move, move_free);
}

unsigned
moves_count_leaving(const Moves *moves)
{
	return g_hash_table_size(moves->leaving);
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

/*
 * This node was started again while a session moved, so it still has the session. The peer has it, too,
 * and gets what has come here since.
 */
static void
send_rest(Moves *moves, const void *peer, const MoveMessage *done)
{
	g_autofree char *client_id = dup_bytes(done->client_id);
	g_autofree char *mount = dup_bytes(done->mount);

	if (client_id != NULL)
		moves_hand_over(moves, peer, client_id, mount);
}

void
moves_look_up(Moves *moves, void *peer, const ClaimsLookup *lookup)
{
	g_autofree char *key = key_of(lookup->number, moves->ops->get_name(peer));
	Move            *move = g_hash_table_lookup(moves->wanted, key);

	/* The link has broken, and the claim came again. */
	if (move != NULL && g_str_equal(move->client_id, lookup->client_id)) {
		move->batch = lookup->batch;
		move->is_repeated = true;
		if (move->is_under_way || move->is_waiting) {
			answer(move, peer, CLAIMS_SESSION_MOVES);
			move->batch = 0;
		}
		return;
	}
	if (lookup->is_over || moves->ops->is_stopping(peer)) {
		claims_looked_up(moves->ops->get_claims(peer), lookup, CLAIMS_NO_SESSION);
		return;
	}
	move = moves_add_leaving(moves, peer, lookup->client_id, lookup->mount, 0);
	move->is_repeated = lookup->is_repeated;
	move->username = g_strdup(lookup->username);
	move->claim = lookup->number;
	move->batch = lookup->batch;
	move->is_clean = lookup->is_clean;
	move->must_stay = vmq_now_ms() < moves->cluster->no_moves_until_ms;
	g_hash_table_insert(moves->wanted, g_steal_pointer(&key), move);
	vmq_invoke(vmq_client_worker(move->client_id), move_leave, move, move_free);
}

/* ---- sessions that arrive ---- */

static void
tell(const Move *move, VmqMsg *msg, uint64_t number, char **nodes, unsigned linger_ms)
{
	MoveNews *news = g_new(MoveNews, 1);

	*news = (MoveNews){.move = (Move *) move,
	                   .msg = msg != NULL ? vmq_msg_ref(msg) : NULL,
	                   .number = number,
	                   .nodes = nodes,
	                   .linger_ms = linger_ms};
	vmq_invoke(vmq_client_worker(move->client_id), move_take, news, move_drop);
}

static void
tell_arrival(const Move *move, void *peer)
{
	g_autoptr(VmqMsg) msg = move_message_new(&(MoveMessage){
		.type = MOVE_ARRIVED, .number = move->number, .node = vmq_bytes(move->other)});

	((const Moves *) move->moves)->ops->tell_arrival(peer, msg);
}

/* Tells the move from which nodes it needs marks. When it has all, it ends. */
static void
expect_marks(const Move *move)
{
	const Moves   *moves = move->moves;
	const Cluster *cluster = moves->cluster;
	GPtrArray     *nodes = g_ptr_array_new();
	unsigned       linger_ms = 0;
	GHashTableIter iter;
	gpointer       peer;

	g_ptr_array_add(nodes, g_strdup(cluster->node_id));
	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		if (moves->ops->sets_marks(peer) || moves->ops->returns(peer))
			g_ptr_array_add(nodes, g_strdup(moves->ops->get_name(peer)));
		else if (moves->ops->publishes(peer))
			linger_ms = (unsigned) (GOSSIP_INTERVALS * cluster->gossip_interval_ms);
	g_ptr_array_add(nodes, NULL);
	tell(move, NULL, 0, (char **) g_ptr_array_free(nodes, FALSE), linger_ms);
}

typedef struct {
	const Moves *moves;
	char         key[]; /* in `arriving` */
} Received;

static void
on_received(void *data)
{
	g_autofree Received *received = data;
	const Move          *move = g_hash_table_lookup(received->moves->arriving, received->key);

	if (move != NULL)
		expect_marks(move);
}

/*
 * If this node crashed after the end of the move, and the session came again, it would be taken for that of
 * a new move, and the client would get its messages twice.
 */
static void
expect_marks_when_received(const Move *move, void *peer)
{
	const Moves     *moves = move->moves;
	g_autofree char *key = key_of(move->number, move->other);
	Received        *received = g_malloc(sizeof(Received) + strlen(key) + 1);

	received->moves = moves;
	memcpy(received->key, key, strlen(key) + 1);
	moves->ops->when_received(peer, move->number_there, on_received, received);
}

static void
on_arrived(void *data)
{
	Move          *move = data;
	Moves         *moves = move->moves;
	const Cluster *cluster = moves->cluster;
	GHashTableIter iter;
	gpointer       peer = g_hash_table_lookup(cluster->peers, move->other);

	if (move->is_under_way) { /* the old node was started again */
		if (peer != NULL)
			tell_arrival(move, peer);
		return;
	}
	send_early(move);
	if (cluster->readiness != NULL && !cluster->is_ready) {
		g_queue_push_tail(&moves->arrived_early, move);
		return;
	}
	move->is_under_way = true;
	vmq_counter_add(moves->arrived, 1);
	if (peer != NULL)
		expect_marks_when_received(move, peer);
	else
		expect_marks(move);
	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		tell_arrival(move, peer);
	moves_set_marks(moves, move->other, cluster->node_id, move->number, move);
}

void
moves_have_joined(Moves *moves)
{
	Move *move;

	while ((move = g_queue_pop_head(&moves->arrived_early)) != NULL)
		on_arrived(move);
}

static void
on_new_ended(void *data)
{
	Move            *move = data;
	Moves           *moves = move->moves;
	g_autofree char *key = key_of(move->number, move->other);

	g_hash_table_remove(moves->arriving, key);
	g_queue_remove_all(&moves->arrived_early, move);
	free_later(move);
}

static const MoveEvents new_events = {
	.on_arrived = on_arrived,
	.on_overdue = on_overdue,
	.on_ended = on_new_ended,
};

Move *
moves_add_arriving(Moves *moves, const void *peer, const MoveMessage *state)
{
	Move *move = move_new(&new_events, moves, moves->cluster->node_id,
	                      moves->ops->get_name(peer), moves->timeout_ms);

	move->number = state->number;
	move->claim = state->claim;
	move->peer = moves->ops->get_sink(peer);
	move->client_id = g_strndup((const char *) state->client_id.data, state->client_id.size);
	move->mount = dup_bytes(state->mount);
	g_hash_table_insert(moves->arriving, key_of(move->number, move->other), move);
	return move;
}

/* ---- messages of peers ---- */

/* To the session here, in order with the messages of the same peer. */
static void
pass_mark(const Moves *moves, const void *peer, Move *move, VmqBytes payload)
{
	VmqDraft draft = VMQ_DRAFT_INIT;

	draft.payload = payload;
	draft.qos = 2;
	draft.origin = moves->ops->get_name(peer);

	g_autoptr(VmqMsg) msg = vmq_msg_new(&draft);

	moves_send_mark(move, msg);
}

static void
take_mark(Moves *moves, const void *peer, const MoveMessage *mark, VmqBytes payload)
{
	g_autofree char *old = g_strndup((const char *) mark->node.data, mark->node.size);
	bool             is_old = g_str_equal(old, moves->cluster->node_id);
	Move            *move = is_old ? g_hash_table_lookup(moves->leaving, &mark->number)
	                               : find_arriving(moves, mark->number, old);

	if (move != NULL)
		pass_mark(moves, peer, move, payload);
}

/*
 * The old node was started again. It also needs to know if the move has ended here. The session is told twice:
 * in order with marks, and in order with those that are passed on.
 */
static void
take_restart(const Moves *moves, void *peer, uint64_t number, const MoveMessage *news,
             VmqBytes payload)
{
	Move *move = find_arriving(moves, news->number, moves->ops->get_name(peer));

	if (move != NULL) {
		g_autoptr(VmqMsg) restarted = move_message_new(news);

		pass_mark(moves, peer, move, payload);
		tell(move, restarted, number, NULL, 0);
		return;
	}

	g_autoptr(VmqMsg) msg =
		move_message_new(&(MoveMessage){.type = MOVE_DONE, .number = news->number});

	vmq_sink_send(moves->ops->get_sink(peer), msg);
}

/* From the old node. */
static void
take_news(Moves *moves, const void *peer, uint64_t number, const MoveMessage *message)
{
	Move *move = find_arriving(moves, message->number, moves->ops->get_name(peer));

	if (move == NULL && message->type == MOVE_STATE && message->client_id.size > 0 &&
	    message->records.size > 0) /* else it began before the old node was started again, and has ended */
		move = moves_add_arriving(moves, peer, message);
	if (move == NULL && message->type == MOVE_MESSAGE) {
		g_autofree char *client_id = dup_bytes(message->client_id);

		/* The move has ended here, but not on the old node. */
		vmq_invoke(client_id != NULL ? vmq_client_worker(client_id) : 0, move_give_late,
		           move_message_new(message), (VmqInvokeFunc) vmq_msg_unref);
	}
	if (move == NULL)
		return;
	if (message->type == MOVE_STATE)
		move->number_there = number;
	if (message->type == MOVE_PASSED && message->worker == MARKS_ALL &&
	    message->node.size > 0) {
		g_autofree char *node = dup_bytes(message->node);
		const void      *ended = g_hash_table_lookup(moves->cluster->peers, node);

		if (ended == NULL || moves_lack_marks_of(moves, ended))
			moves_set_last_mark(move, node);
	}

	g_autoptr(VmqMsg) msg = move_message_new(message);

	tell(move, msg, number, NULL, 0);
}

/*
 * If the new node has merged the session with one that is moving, it does not wait for marks. Then this node
 * does, as messages may still be on their way to it. After a restart it has forgotten some marks.
 */
static void
take_done(Moves *moves, const void *peer, const MoveMessage *done)
{
	Move *move = g_hash_table_lookup(moves->leaving, &done->number);

	if (move == NULL && done->number <= moves->cluster->first_number)
		send_rest(moves, peer, done);
	if (move == NULL || !g_str_equal(move->other, moves->ops->get_name(peer)))
		return;
	if (!(done->flags & MOVE_MERGED) || move->is_again) {
		vmq_invoke(vmq_client_worker(move->client_id), move_finish, move, NULL);
		return;
	}
	vmq_debug("cluster", "peer %s does not wait for the marks of client=%s, so this node does",
	          move->other, move->client_id);
	move->is_merged = true;
	remove_on_way(moves, move);
	expect_marks(move);
}

void
moves_receive(Moves *moves, void *peer, uint64_t number, VmqBytes payload)
{
	MoveMessage message;
	Move       *move;

	if (!move_message_read(payload, &message))
		return;
	if (message.type == MOVE_ARRIVED) {
		g_autofree char *old =
			g_strndup((const char *) message.node.data, message.node.size);

		move = g_str_equal(old, moves->cluster->node_id)
		               ? g_hash_table_lookup(moves->leaving, &message.number)
		               : NULL;
		if (move != NULL && !move->is_under_way)
			return; /* the last part is sent again, and answered again */
		moves_set_marks(moves, old, moves->ops->get_name(peer), message.number, move);
		if (move != NULL) {
			move->has_arrived = true;
			moves_set_marks_of_gone(move);
			release_askers(moves, move);
		}
	} else if (message.type == MOVE_MARK) {
		take_mark(moves, peer, &message, payload);
	} else if (message.type == MOVE_RESTARTED) {
		take_restart(moves, peer, number, &message, payload);
	} else if (message.type == MOVE_DONE) {
		take_done(moves, peer, &message);
	} else {
		take_news(moves, peer, number, &message);
	}
}

/* ---- peers that come and go ---- */

void
moves_tell_arrivals(Moves *moves, void *peer)
{
	GHashTableIter iter;
	gpointer       move;

	g_hash_table_iter_init(&iter, moves->arriving);
	while (g_hash_table_iter_next(&iter, NULL, &move))
		if (((const Move *) move)->is_under_way)
			tell_arrival(move, peer);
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
			end_marks(move, moves->ops->get_name(peer), both[i] == moves->arriving);
	}
}

bool
moves_have_left(const Moves *moves)
{
	return g_hash_table_size(moves->leaving) == 0;
}

/* ---- life ---- */

Moves *
moves_new(Cluster *cluster, const MovesOps *ops)
{
	Moves *moves = g_new0(Moves, 1);

	moves->cluster = cluster;
	moves->ops = ops;
	moves->timeout_ms = cluster->claim_timeout_ms;
	moves->leaving = g_hash_table_new(g_int64_hash, g_int64_equal);
	moves->wanted = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	moves->on_way = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	moves->arriving = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	moves->left = vmq_counter_register("vibemq_cluster_sessions_left_total",
	                                   "Sessions that have moved to other nodes");
	moves->arrived = vmq_counter_register("vibemq_cluster_sessions_arrived_total",
	                                      "Sessions that have come from other nodes");
	return moves;
}

/* Those of this worker at once: calls to it that are under way will be dropped, and may free the move. */
static void
stop_all(GHashTable *all)
{
	GHashTableIter iter;
	gpointer       move;

	g_hash_table_iter_init(&iter, all);
	while (g_hash_table_iter_next(&iter, NULL, &move)) {
		unsigned worker = vmq_client_worker(((const Move *) move)->client_id);

		if (worker == vmq_worker_here())
			move_stop(move);
		else
			vmq_invoke(worker, move_stop, move, NULL);
	}
}

void
moves_free(Moves *moves)
{
	if (moves == NULL)
		return;
	stop_all(moves->leaving);
	stop_all(moves->arriving);
	g_queue_clear(&moves->arrived_early);
	g_hash_table_unref(moves->leaving);
	g_hash_table_unref(moves->wanted);
	g_hash_table_unref(moves->on_way);
	g_hash_table_unref(moves->arriving);
	moves_free_restored(moves);
	g_free(moves);
}
