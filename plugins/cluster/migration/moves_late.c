/* SPDX-License-Identifier: Apache-2.0 */
/*
 * moves_late.c - a message is passed on when its session no longer waits for it
 *
 * If the session has moved on, the message goes to all peers, with the number 0. One that the session has just left
 * sends it after the session. So it may come twice.
 */
#include "migration/moves_priv.h"

typedef struct {
	const Moves *moves; /* control only */
	VmqMsg      *msg;
	MoveMessage  message; /* points into `msg` */
	char        *client_id, *mount;
} Late;

static void
late_free(void *data)
{
	Late *late = data;

	vmq_msg_unref(late->msg);
	g_free(late->client_id);
	g_free(late->mount);
	g_free(late);
}

static void
follow_session(void *data)
{
	Late            *late = data;
	const Moves     *moves = late->moves;
	g_autofree char *client = moves_name_client(late->client_id, late->mount);
	const Move      *move = g_hash_table_lookup(moves->on_way, client);
	bool             is_for_all = late->message.number != 0;
	GHashTableIter   iter;
	gpointer         key, peer;

	late->message.number = 0;

	g_autoptr(VmqMsg) msg = move_message_new(&late->message);

	g_hash_table_iter_init(&iter, moves->cluster->peers);
	while (g_hash_table_iter_next(&iter, &key, &peer))
		if (!vmq_addr_is_none(moves->ops->get_sink(peer)) &&
		    (is_for_all ? moves->ops->sets_marks(peer) || moves->ops->returns(peer)
		                : move != NULL && g_str_equal(move->other, key)))
			vmq_sink_send_kept(moves->ops->get_sink(peer), msg);
	late_free(late);
}

/* A session that has left in this turn is reported in the next one, and control must know that first. */
static void
report(void *late)
{
	vmq_invoke(0, follow_session, late, late_free);
}

/* A message without a node is for a shared group, which chooses again. */
static void
give(void *data)
{
	Late   *late = data;
	VmqAddr session = VMQ_ADDR_NONE;

	if (late->client_id != NULL && !(late->message.flags & MOVE_AGAIN) &&
	    !vmq_session_find(late->client_id, late->mount, &session) &&
	    late->message.node.size > 0) {
		vmq_invoke(vmq_worker_here(), report, late, late_free);
		return;
	}
	vmq_session_add(session, late->message.records);
	late_free(late);
}

void
moves_give_late(const void *moves, const MoveMessage *message)
{
	Late *late = g_new(Late, 1);

	*late = (Late){.moves = moves,
	               .msg = move_message_new(message),
	               .client_id = moves_dup(message->client_id),
	               .mount = moves_dup(message->mount)};
	move_message_read(vmq_msg_get_payload(late->msg), &late->message);

	unsigned worker = late->client_id != NULL ? vmq_client_worker(late->client_id) : 0;

	if (worker == vmq_worker_here())
		give(late);
	else
		vmq_invoke(worker, give, late, late_free);
}
