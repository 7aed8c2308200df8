/* SPDX-License-Identifier: Apache-2.0 */
/* moves_marks.c - the marks that this node sets for each session that moves (marks.h) */
#include "migration/moves_priv.h"
#include "relay/incoming/taking.h"

/* The old or the new node, if it is not this one. */
typedef struct {
	VmqAddr sink; /* none: it gets no marks */
	bool    is_listed; /* it takes batches, and one mark for all workers */
} Target;

/* The marks for a batch of moves. One for all workers, which only read it. */
typedef struct {
	gint        refs;
	Target      targets[2];
	VmqAddr     ledger;  /* none: there is no journal, or the moves are those of other nodes */
	GArray     *numbers; /* of uint64_t */
	GArray     *sinks;   /* of VmqAddr: those of the moves here */
	MoveMessage mark;
	const char *old; /* interned */

	/* On the new node, clients are let in when its own workers have set their marks. */
	Moves   *moves;
	GArray  *claims; /* of uint64_t */
	unsigned n_left; /* control only */
} Marking;

static void
marking_unref(void *data)
{
	Marking *marking = data;

	if (!g_atomic_int_dec_and_test(&marking->refs))
		return;
	g_array_unref(marking->numbers);
	g_array_unref(marking->sinks);
	g_array_unref(marking->claims);
	g_free(marking);
}

static void
on_marked(void *data)
{
	Marking     *marking = data;
	const Moves *moves = marking->moves;
	void        *peer = g_hash_table_lookup(moves->cluster->peers, marking->old);

	if (--marking->n_left == 0 && marking->claims->len > 0 && peer != NULL) {
		for (guint i = 0; i < marking->claims->len; i++)
			claims_looked_up(
				moves->ops->get_claims(peer),
				&(ClaimsLookup){.number = g_array_index(marking->claims, uint64_t, i)},
				CLAIMS_SESSION_ARRIVED);
		moves->ops->on_answers(moves->cluster);
	}
	marking_unref(marking);
}

static void
send_marks(const Marking *marking, const Target *target, const MoveMessage *mark)
{
	const GArray *numbers = marking->numbers;
	guint         step = target->is_listed ? numbers->len : 1;

	for (guint i = 0; i < numbers->len && !vmq_addr_is_none(target->sink); i += step) {
		g_autoptr(VmqMsg) msg =
			move_message_new_batch(mark, &g_array_index(numbers, uint64_t, i), step);

		if (vmq_addr_is_none(marking->ledger))
			vmq_sink_send(target->sink, msg);
		else
			vmq_sink_send_kept(target->sink, msg);
	}
}

/*
 * After a crash, both nodes must have the mark or neither. For the moves of others, control writes the two in one
 * turn. For a session here, this worker writes it for the other node and for the ledger.
 */
static void
set_mark(void *data)
{
	Marking    *marking = data;
	MoveMessage mark = marking->mark;

	mark.worker = (uint8_t) vmq_worker_here();

	g_autoptr(VmqMsg) msg = move_message_new(&mark); /* a sink of a move needs no number */

	send_marks(marking, &(Target){marking->ledger, true}, &mark);
	for (guint i = 0; i < marking->sinks->len; i++)
		vmq_sink_send(g_array_index(marking->sinks, VmqAddr, i), msg);
	for (unsigned i = 0; i < G_N_ELEMENTS(marking->targets); i++)
		send_marks(marking, &marking->targets[i], &mark);
	vmq_invoke(0, on_marked, marking, marking_unref);
}

static Target
find_target(const Moves *moves, const char *node)
{
	const void *peer = g_hash_table_lookup(moves->cluster->peers, node);

	if (peer == NULL || g_str_equal(node, moves->cluster->key))
		return (Target){.sink = VMQ_ADDR_NONE};
	return (Target){moves->ops->get_sink(peer), moves->ops->is_listed(peer)};
}

static Marking *
marking_new(Moves *moves, const char *old, const char *new)
{
	Marking *marking = g_new0(Marking, 1);

	marking->refs = 1;
	marking->moves = moves;
	marking->ledger = VMQ_ADDR_NONE;
	marking->old = g_intern_string(old);
	marking->targets[0] = find_target(moves, old);
	marking->targets[1] = find_target(moves, new);
	marking->numbers = g_array_new(FALSE, FALSE, sizeof(uint64_t));
	marking->sinks = g_array_new(FALSE, FALSE, sizeof(VmqAddr));
	marking->claims = g_array_new(FALSE, FALSE, sizeof(uint64_t));
	marking->mark =
		(MoveMessage){.type = MOVE_MARK,
	                      .flags = vmq_addr_is_none(marking->targets[0].sink) ? MOVE_DIRECT : 0,
	                      .n_workers = (uint8_t) vmq_workers(),
	                      .node = vmq_bytes(marking->old)};
	return marking;
}

static void
marking_add(Marking *marking, const Move *here)
{
	marking->ledger = marking->moves->ledger.sink;
	g_array_append_vals(marking->numbers, &here->number, 1);
	if (!vmq_addr_is_none(here->sink))
		g_array_append_vals(marking->sinks, &here->sink, 1);
}

static void
tell_workers(void *data)
{
	Marking *marking = data;

	marking->refs = (gint) vmq_workers();
	marking->n_left = vmq_workers();
	for (unsigned i = 0; i < vmq_workers(); i++)
		vmq_invoke(i, set_mark, marking, marking_unref);
}

static void on_barrier(void *cluster);

/* A message that was routed without the filters of the new node must be before the mark. */
static void
begin_barrier(Moves *moves)
{
	if (moves->n_at_barrier > 0 || g_queue_is_empty(&moves->markings))
		return;
	moves->n_at_barrier = moves->markings.length;
	taking_begin(moves->cluster, NULL, on_barrier);
}

/* Control gives each message to all peers at once, so this is the same place in both streams. */
static void
on_barrier(void *cluster)
{
	Moves *moves = ((Cluster *) cluster)->moves;

	for (; moves->n_at_barrier > 0; moves->n_at_barrier--) {
		Marking *marking = g_queue_pop_head(&moves->markings);

		marking->mark.worker = MARKS_ALL;
		marking->mark.n_workers = 0;
		for (unsigned i = 0; i < G_N_ELEMENTS(marking->targets); i++)
			send_marks(marking, &marking->targets[i], &marking->mark);
		marking_unref(marking);
	}
	begin_barrier(moves);
}

void
moves_free_markings(Moves *moves)
{
	g_queue_clear_full(&moves->markings, marking_unref);
}

/* Takes the marking. Messages for a session of this node do not pass control, so there each worker sets a mark. */
static void
set_marks(Marking *marking)
{
	Moves      *moves = marking->moves;
	const void *old = g_hash_table_lookup(moves->cluster->peers, marking->old);

	if (marking->numbers->len == 0) {
		marking_unref(marking);
		return;
	}
	if (old != NULL)
		claims_precede_marks(moves->ops->get_claims(old));
	if (marking->targets[0].is_listed && marking->targets[1].is_listed) {
		g_queue_push_tail(&moves->markings, marking);
		begin_barrier(moves);
		return;
	}
	/* The journal gets the interest of the new node, which may have come in this turn, before any mark. */
	vmq_invoke(0, tell_workers, marking, marking_unref);
}

/* ---- on other nodes than the new one ---- */

/* The new node may have crashed before it had written the end of the move, and waits for Passed. */
static void
tell_over(const Moves *moves, const void *peer, uint64_t number)
{
	g_autoptr(VmqMsg) msg =
		move_message_new(&(MoveMessage){.type = MOVE_OVER, .number = number});

	if (moves->ops->is_listed(peer))
		vmq_sink_send(moves->ops->get_sink(peer), msg);
}

void
moves_take_arrived(Moves *moves, const void *peer, const MoveMessage *arrived)
{
	g_autofree char *old = g_strndup((const char *) arrived->node.data, arrived->node.size);
	g_autoptr(GArray) numbers = move_message_get_numbers(arrived);
	bool     is_old = g_str_equal(old, moves->cluster->key);
	Marking *others = marking_new(moves, old, moves->ops->get_key(peer));
	Marking *own = marking_new(moves, old, moves->ops->get_key(peer));

	own->mark.flags = 0;
	for (guint i = 0; i < numbers->len; i++) {
		const uint64_t *number = &g_array_index(numbers, uint64_t, i);
		Move           *move = is_old ? g_hash_table_lookup(moves->leaving, number) : NULL;

		if (move == NULL && is_old)
			tell_over(moves, peer, *number);
		if (move == NULL) {
			g_array_append_vals(others->numbers, number, 1);
		} else if (move->is_under_way) { /* else the last part is sent and answered again */
			marking_add(own, move);
			moves_note_arrival(moves, move);
		}
	}
	set_marks(others);
	set_marks(own);
}

/* ---- on the new node ---- */

/*
 * When all marks are set, the old node no longer counts the session as a member of its groups. So a peer must
 * know the members here before it sets its mark. Unlike filters, groups do not travel over the link of MOVE_ARRIVED.
 * Outside the cluster map nobody would finish a move that the old node leaves open when it stops, which loses more.
 */
static bool
may_tell(Move *move, void *peer)
{
	const MovesOps *ops = ((const Moves *) move->moves)->ops;

	return !move->is_member || !move->is_agreed || !ops->is_listed(peer) ||
	       ops->knows_groups(peer, &move->group_change);
}

void
moves_tell_arrival(Move *move, void *peer)
{
	if (!may_tell(move, peer))
		return;

	g_autoptr(VmqMsg) msg = move_message_new(&(MoveMessage){
		.type = MOVE_ARRIVED, .number = move->number, .node = vmq_bytes(move->other)});

	((const Moves *) move->moves)->ops->tell_arrival(peer, msg);
}

static void
tell_batch(const Moves *moves, void *peer, const char *old, const GPtrArray *batch)
{
	g_autoptr(GArray) numbers = g_array_sized_new(FALSE, FALSE, sizeof(uint64_t), batch->len);

	for (guint i = 0; i < batch->len; i++)
		if (may_tell(batch->pdata[i], peer))
			g_array_append_val(numbers, ((Move *) batch->pdata[i])->number);

	guint step = moves->ops->is_listed(peer) ? numbers->len : 1;

	for (guint i = 0; i < numbers->len; i += step) {
		g_autoptr(VmqMsg) msg = move_message_new_batch(
			&(MoveMessage){.type = MOVE_ARRIVED, .node = vmq_bytes(old)},
			&g_array_index(numbers, uint64_t, i), step);

		moves->ops->tell_arrival(peer, msg);
	}
}

void
moves_tell_members(Moves *moves, void *peer, uint64_t first)
{
	g_autoptr(GHashTable) batches = /* by the old node */
		g_hash_table_new_full(NULL, NULL, NULL, (GDestroyNotify) g_ptr_array_unref);
	GHashTableIter iter;
	Move          *move;
	gpointer       old;
	GPtrArray     *batch;

	g_hash_table_iter_init(&iter, moves->arriving);
	while (g_hash_table_iter_next(&iter, NULL, (gpointer *) &move)) {
		if (move->group_change < first)
			continue;
		if ((batch = g_hash_table_lookup(batches, move->other)) == NULL)
			g_hash_table_insert(batches, (char *) move->other,
			                    batch = g_ptr_array_new());
		g_ptr_array_add(batch, move);
		if (batch->len == MOVE_MAX_BATCH) {
			tell_batch(moves, peer, move->other, batch);
			g_hash_table_remove(batches, move->other);
		}
	}
	g_hash_table_iter_init(&iter, batches);
	while (g_hash_table_iter_next(&iter, &old, (gpointer *) &batch))
		tell_batch(moves, peer, old, batch);
}

/* The first sessions that wait, as long as they are from the same node. */
static void
announce_batch(Moves *moves)
{
	const Cluster *cluster = moves->cluster;
	const char    *old = ((const Move *) g_queue_peek_head(&moves->unannounced))->other;
	Marking       *marking = marking_new(moves, old, cluster->key);
	gpointer       peer = g_hash_table_lookup(cluster->peers, old);
	GHashTableIter iter;
	Move          *move;
	g_autoptr(GPtrArray) batch = g_ptr_array_new();

	while ((move = g_queue_peek_head(&moves->unannounced)) != NULL && move->other == old &&
	       marking->numbers->len < MOVE_MAX_BATCH) {
		g_queue_pop_head(&moves->unannounced);
		move->is_unannounced = false;
		move->is_under_way = true;
		vmq_counter_add(moves->arrived, 1);
		marking_add(marking, move);
		g_ptr_array_add(batch, move);
		if (move->claim != 0)
			g_array_append_val(marking->claims, move->claim);
		if (peer != NULL)
			moves_expect_marks_when_received(move, peer);
		else
			moves_expect_marks(move);
	}
	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		tell_batch(moves, peer, old, batch);
	set_marks(marking);
}

void
moves_have_joined(Moves *moves)
{
	while (!g_queue_is_empty(&moves->unannounced))
		announce_batch(moves);
}

static void
announce_if_joined(void *data)
{
	Moves *moves = data;

	if (moves->cluster->readiness == NULL || moves->cluster->is_ready)
		moves_have_joined(moves);
}

void
moves_announce(Move *move)
{
	Moves *moves = move->moves;

	if (move->is_unannounced)
		return;
	move->is_unannounced = true;
	if (g_queue_is_empty(&moves->unannounced))
		vmq_invoke(0, announce_if_joined, moves, NULL);
	g_queue_push_tail(&moves->unannounced, move);
}

void
moves_take_passed(const Moves *moves, const void *peer, uint64_t number, const MoveMessage *passed)
{
	g_autoptr(GArray) numbers = move_message_get_numbers(passed);
	g_autoptr(VmqMsg) msg = move_message_new_batch(passed, &passed->number, 1);
	g_autofree char *node = passed->worker == MARKS_ALL ? moves_dup(passed->node) : NULL;
	const void *ended = node != NULL ? g_hash_table_lookup(moves->cluster->peers, node) : NULL;
	g_autofree GPtrArray **by_worker = g_new0(GPtrArray *, vmq_workers());

	for (guint i = 0; i < numbers->len; i++) {
		Move *move = moves_find_arriving(moves, g_array_index(numbers, uint64_t, i),
		                                 moves->ops->get_key(peer));

		if (move == NULL)
			continue;
		if (node != NULL && (ended == NULL || moves_lack_marks_of(moves, ended)))
			moves_set_last_mark(move, node);
		if (by_worker[move->worker] == NULL)
			by_worker[move->worker] = g_ptr_array_new();
		g_ptr_array_add(by_worker[move->worker], move);
	}
	for (unsigned i = 0; i < vmq_workers(); i++) {
		if (by_worker[i] == NULL)
			continue;

		MoveBatch *batch = g_new(MoveBatch, 1);

		*batch = (MoveBatch){by_worker[i], vmq_msg_ref(msg), number};
		vmq_invoke(i, move_take_batch, batch, move_drop_batch);
	}
}

/* ---- the last marks of nodes that have ended ---- */

void
moves_send_mark(Move *move, VmqMsg *mark)
{
	if (move->has_sink)
		vmq_sink_send(move->sink, mark);
	else
		g_queue_push_tail(&move->early, vmq_msg_ref(mark));
}

void
moves_set_last_mark(Move *move, const char *peer)
{
	g_autoptr(VmqMsg) mark = move_message_new(
		&(MoveMessage){.type = MOVE_MARK, .worker = MARKS_ALL, .number = move->number});
	VmqDraft draft = VMQ_DRAFT_INIT;

	draft.payload = vmq_msg_get_payload(mark);
	draft.qos = 2;
	draft.origin = peer;

	g_autoptr(VmqMsg) msg = vmq_msg_new(&draft);

	moves_send_mark(move, msg);
}

bool
moves_lack_marks_of(const Moves *moves, const void *peer)
{
	return !moves->ops->publishes(peer) && !moves->ops->returns(peer);
}

void
moves_set_marks_of_gone(Move *move)
{
	const Moves   *moves = move->moves;
	GHashTableIter iter;
	gpointer       peer;

	g_hash_table_iter_init(&iter, moves->cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		if (moves_lack_marks_of(moves, peer) &&
		    !g_str_equal(moves->ops->get_key(peer), move->other))
			moves_set_last_mark(move, moves->ops->get_key(peer));
}
