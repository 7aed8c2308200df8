/* SPDX-License-Identifier: Apache-2.0 */
/* moves_marks.c - the marks that this node sets for each session that moves (marks.h) */
#include "moves_priv.h"

/* One for all workers, which only read it. */
typedef struct {
	gint        refs;
	VmqAddr     sinks[2]; /* where the marks of this node go */
	MoveMessage mark;
	const char *old; /* interned */

	/* On the new node, the client is let in when its own workers have set their marks. */
	Moves   *moves;
	uint64_t claim; /* 0: this is not the new node */
	char    *client_id, *mount;
	unsigned n_left; /* control only */
} Marking;

static void
marking_unref(void *data)
{
	Marking *marking = data;

	if (!g_atomic_int_dec_and_test(&marking->refs))
		return;
	g_free(marking->client_id);
	g_free(marking->mount);
	g_free(marking);
}

static void
on_marked(void *data)
{
	Marking *marking = data;
	void    *peer = g_hash_table_lookup(marking->moves->cluster->peers, marking->old);

	if (--marking->n_left == 0 && marking->claim != 0 && peer != NULL) {
		claims_looked_up(marking->moves->ops->get_claims(peer),
		                 &(ClaimsLookup){.number = marking->claim,
		                                 .client_id = marking->client_id,
		                                 .mount = marking->mount},
		                 CLAIMS_SESSION_ARRIVED);
		marking->moves->ops->on_answers(marking->moves->cluster);
	}
	marking_unref(marking);
}

static void
set_mark(void *data)
{
	Marking    *marking = data;
	MoveMessage mark = marking->mark;

	mark.worker = (uint8_t) vmq_worker_here();

	g_autoptr(VmqMsg) msg = move_message_new(&mark);

	for (unsigned i = 0; i < G_N_ELEMENTS(marking->sinks); i++)
		if (!vmq_addr_is_none(marking->sinks[i]))
			vmq_sink_send(marking->sinks[i], msg);
	vmq_invoke(0, on_marked, marking, marking_unref);
}

/* The sink at which a node gets marks: that of the move here, or that of the peer. */
static VmqAddr
sink_of(const Moves *moves, const char *node, const Move *here)
{
	const void *peer = g_hash_table_lookup(moves->cluster->peers, node);

	if (g_str_equal(node, moves->cluster->node_id))
		return here != NULL && here->is_under_way ? here->sink : VMQ_ADDR_NONE;
	return peer != NULL ? moves->ops->get_sink(peer) : VMQ_ADDR_NONE;
}

void
moves_set_marks(Moves *moves, const char *old, const char *new, uint64_t number, const Move *here)
{
	Marking *marking = g_new0(Marking, 1);

	marking->refs = (gint) vmq_workers();
	marking->n_left = vmq_workers();
	marking->moves = moves;
	marking->old = g_intern_string(old);
	marking->sinks[0] = sink_of(moves, old, here);
	marking->sinks[1] = sink_of(moves, new, here);
	marking->mark =
		(MoveMessage){.type = MOVE_MARK,
	                      .flags = vmq_addr_is_none(marking->sinks[0]) ? MOVE_DIRECT : 0,
	                      .n_workers = (uint8_t) vmq_workers(),
	                      .number = number,
	                      .node = vmq_bytes(marking->old)};
	if (here != NULL && g_str_equal(new, moves->cluster->node_id)) {
		marking->claim = here->claim;
		marking->client_id = g_strdup(here->client_id);
		marking->mount = g_strdup(here->mount);
	}
	for (unsigned i = 0; i < vmq_workers(); i++)
		vmq_invoke(i, set_mark, marking, marking_unref);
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
		    !g_str_equal(moves->ops->get_name(peer), move->other))
			moves_set_last_mark(move, moves->ops->get_name(peer));
}
