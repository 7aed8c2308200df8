/* SPDX-License-Identifier: Apache-2.0 */
/*
 * moves_clean.c - a journal has missed the Clean Start of a client, and may still have its old session
 *
 * The node of the client keeps a message for that journal, in order with its marks. So if the journal gives the
 * session away first, the move has not ended when the message comes, and the message follows the session.
 *
 * If the session is that of another user, it stays, and the Clean Start is undone. All journals are told, as the
 * new session may have moved since.
 */
#include "migration/moves_priv.h"

#include <vibemq/log.h>

/* No further one is kept for a peer while so many KiB about sessions wait for it. */
#define MAX_KEPT_KIB (4 * 1024)

#define LOG_INTERVAL_MS 60000

static void
send_clean(const Moves *moves, const void *peer, const VmqSessionOwner *owner, VmqStamp stamp,
           uint8_t flags)
{
	VmqAddr sink = moves->ops->get_sink(peer);
	g_autoptr(VmqMsg) msg = move_message_new(&(MoveMessage){
		.type = MOVE_CLEAN,
		.flags = flags,
		.number = stamp,
		.client_id = vmq_bytes(owner->client_id),
		.mount = vmq_bytes(owner->mount != NULL ? owner->mount : ""),
		.records = vmq_bytes(owner->username != NULL ? owner->username : "")});

	if (!vmq_addr_is_none(sink))
		vmq_sink_send(sink, msg);
}

bool
moves_send_clean(void *data, void *peer, const VmqSessionOwner *owner, VmqStamp stamp)
{
	const Moves *moves = data;
	SpoolLoad   *load = moves->ops->get_load(peer);
	bool         has_room = g_atomic_int_get(&load->n_here) < MAX_KEPT_KIB;

	g_atomic_rc_box_release(load);
	if (has_room) {
		send_clean(moves, peer, owner, stamp, 0);
		return true;
	}
	vmq_counter_add(moves->cleans_dropped, 1);
	vmq_warn_limited(
		LOG_INTERVAL_MS, "cluster",
		"peer %s will not learn of the Clean Start of client=%s, because %d KiB "
		"about sessions wait for it: an old session of the client may remain there",
		moves->ops->get_key(peer), owner->client_id, MAX_KEPT_KIB);
	return false;
}

/* ---- the journal that has missed it ---- */

typedef struct {
	const Moves *moves; /* control only */
	char        *client_id, *mount, *username;
	VmqStamp     stamp;
	uint8_t      flags; /* MOVE_UNDO, or none */
} Clean;

static VmqSessionOwner
get_owner(const Clean *clean)
{
	return (VmqSessionOwner){
		.client_id = clean->client_id, .mount = clean->mount, .username = clean->username};
}

static void
clean_free(void *data)
{
	Clean *clean = data;

	g_free(clean->client_id);
	g_free(clean->mount);
	g_free(clean->username);
	g_free(clean);
}

static void
follow_session(void *data)
{
	const Clean     *clean = data;
	const Moves     *moves = clean->moves;
	VmqSessionOwner  owner = get_owner(clean);
	g_autofree char *client = moves_name_client(clean->client_id, clean->mount);
	const Move      *move = g_hash_table_lookup(moves->on_way, client);
	const void      *peer =
                move != NULL ? g_hash_table_lookup(moves->cluster->peers, move->other) : NULL;

	if (peer != NULL && moves->ops->is_listed(peer))
		send_clean(moves, peer, &owner, clean->stamp, clean->flags);
	clean_free(data);
}

static void
report(void *clean)
{
	vmq_invoke(0, follow_session, clean, clean_free);
}

static void
undo_here(void *data)
{
	const Clean    *clean = data;
	VmqSessionOwner owner = get_owner(clean);

	if (vmq_session_give_way(&owner, clean->stamp))
		clean_free(data);
	else
		vmq_invoke(vmq_worker_here(), report, data, clean_free);
}

static void
undo_elsewhere(void *data)
{
	const Clean    *clean = data;
	const Moves    *moves = clean->moves;
	VmqSessionOwner owner = get_owner(clean);
	GHashTableIter  iter;
	gpointer        peer;

	g_hash_table_iter_init(&iter, moves->cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		if (moves->ops->is_listed(peer))
			send_clean(moves, peer, &owner, clean->stamp, MOVE_UNDO);
	clean_free(data);
}

/* A session that has left in this turn is reported in the next one, and control must know that first. */
static void
end_session(void *data)
{
	const Clean    *clean = data;
	VmqSessionOwner owner = get_owner(clean);
	VmqStamp        newer = 0;

	if (vmq_session_precedes(&owner, clean->stamp))
		vmq_invoke(0, undo_elsewhere, data, clean_free);
	else if (vmq_session_end_before(&owner, clean->stamp, &newer) == VMQ_LEAVE_NO_SESSION &&
	         newer == 0)
		vmq_invoke(vmq_worker_here(), report, data, clean_free);
	else
		clean_free(data);
}

void
moves_take_clean(Moves *moves, const MoveMessage *message)
{
	Clean *clean;

	if (message->client_id.size == 0)
		return;
	clean = g_new(Clean, 1);
	*clean = (Clean){.moves = moves,
	                 .client_id = moves_dup(message->client_id),
	                 .mount = moves_dup(message->mount),
	                 .username = moves_dup(message->records),
	                 .stamp = message->number,
	                 .flags = message->flags & MOVE_UNDO};
	vmq_invoke(vmq_client_worker(clean->client_id), clean->flags != 0 ? undo_here : end_session,
	           clean, clean_free);
}
