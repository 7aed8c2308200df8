/* SPDX-License-Identifier: Apache-2.0 */
/* movers.c - which sessions have moved to or from this worker while a backup runs */
#include "session/storage/movers.h"

#include "core/common/core.h"
#include "core/message/returns.h"
#include "core/storage/durable.h"
#include "session/moves/departures.h"
#include "session/session_priv.h"

#include <vibemq/hash.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

typedef struct {
	BackupKey key;
	char     *client_id;
	unsigned  n_notes;
	bool      has_left_clean;
	GArray   *addrs; /* of VmqAddr: the session may return before its last move has ended */
} Listed;

static _Atomic unsigned n_watchers;
static _Atomic uint64_t n_notes_of_groups;

static _Thread_local struct {
	GPtrArray  *in_order; /* of Listed; NULL: none */
	GHashTable *by_key;
	bool        is_overflowed;
} list;

static void
free_listed(void *data)
{
	Listed *listed = data;

	g_array_unref(listed->addrs);
	g_free(listed->client_id);
	g_free(listed);
}

void
movers_stop_worker(void)
{
	g_clear_pointer(&list.by_key, g_hash_table_unref);
	g_clear_pointer(&list.in_order, g_ptr_array_unref);
	list.is_overflowed = false;
	returns_unwatch_all();
}

bool
movers_are_watched(void)
{
	return n_watchers > 0;
}

void
movers_watch(void)
{
	n_watchers++;
}

static void
drop_list(void *unused)
{
	(void) unused;
	if (!movers_are_watched())
		movers_stop_worker();
}

void
movers_unwatch(void)
{
	g_assert(n_watchers > 0);
	if (--n_watchers == 0)
		for (unsigned i = 0; i < vmq_workers(); i++)
			vmq_invoke(i, drop_list, NULL, NULL);
}

/* ---- */

static BackupKey
key_of(const Session *session)
{
	return backup_key(vmq_bytes(session->owner.client_id), record_string(session->owner.mount));
}

static Listed *
find(const char *key)
{
	return list.by_key != NULL ? g_hash_table_lookup(list.by_key, key) : NULL;
}

static Listed *
add(const BackupKey *key)
{
	Listed *listed = g_new0(Listed, 1);

	if (list.in_order == NULL) {
		list.in_order = g_ptr_array_new_with_free_func(free_listed);
		list.by_key = g_hash_table_new(vmq_str_hash, g_str_equal);
	}
	listed->key = *key;
	listed->addrs = g_array_new(FALSE, FALSE, sizeof(VmqAddr));
	g_ptr_array_add(list.in_order, listed);
	g_hash_table_insert(list.by_key, listed->key.text, listed);
	return listed;
}

static bool
has_room(void)
{
	uint32_t most = core_limits()->max_backup_moves;

	if (most == 0 || list.in_order == NULL || list.in_order->len < most)
		return true;
	if (!list.is_overflowed) {
		vmq_counter_add(core.counters.backup_moves_exceeded, 1);
		vmq_warn("session",
		         "more than %u sessions of a worker have moved during a backup or a "
		         "withdrawal, so it fails: try again later, or raise "
		         "limits.max_backup_moves",
		         most);
	}
	list.is_overflowed = true;
	return false;
}

/* Whether it has a message in memory that a withdrawal may be looking for. */
static bool
has_wanted(const Session *session)
{
	const Delivery *queued;
	const InFlight *flight;

	for (uint32_t i = 0; (queued = queue_peek_in_memory(&session->queue, i)) != NULL; i++)
		if (returns_may_be_wanted(queued->msg))
			return true;
	for (uint32_t i = 0; (flight = window_next(&session->window, &i)) != NULL;)
		if (flight->delivery.msg != NULL && returns_may_be_wanted(flight->delivery.msg))
			return true;
	return false;
}

/* A queue on disk is not read for this. */
static bool
is_clean(const Session *session)
{
	return !session->has_deferred && session->kind != SESSION_DEAD_LETTERS &&
	       !queue_has_segments(&session->queue) && !has_wanted(session);
}

void
movers_note_leaving(const Session *session)
{
	if (!movers_are_watched())
		return;
	movers_note(session);

	BackupKey key = key_of(session);
	Listed   *listed = find(key.text);

	if (listed != NULL)
		listed->has_left_clean = is_clean(session);
}

void
movers_forget_clean(void)
{
	for (guint i = 0; list.in_order != NULL && i < list.in_order->len; i++)
		((Listed *) list.in_order->pdata[i])->has_left_clean = false;
}

void
movers_note(const Session *session)
{
	if (!movers_are_watched())
		return;
	/* The jobs that a member has got since it was sifted are in memory. */
	n_notes_of_groups += session->kind == SESSION_GROUP_QUEUE
	                             ? !is_clean(session)
	                             : session->is_member && has_wanted(session);

	BackupKey key = key_of(session);
	Listed   *listed = find(key.text);

	if (listed == NULL && !has_room())
		return;
	if (listed == NULL) {
		listed = add(&key);
		listed->client_id = g_strdup(session->owner.client_id);
	}
	listed->n_notes++;
	for (unsigned i = listed->addrs->len; i-- > 0;) {
		VmqAddr addr = g_array_index(listed->addrs, VmqAddr, i);

		if (session_find_at(addr) == NULL || vmq_addr_equal(addr, session->addr))
			g_array_remove_index_fast(listed->addrs, i);
	}
	g_array_append_val(listed->addrs, session->addr);
}

/* After a restart, a session has `left` or `note` before a plugin goes on with its move. */
bool
movers_is_moving(const Session *session)
{
	return session->move != NULL || session->left != NULL || session->note != NULL;
}

Mover
movers_find(const char *key)
{
	const Listed *listed = find(key);

	if (listed == NULL)
		return (Mover){0};

	Mover mover = {.client_id = listed->client_id,
	               .has_left_clean = listed->has_left_clean,
	               .n_notes = listed->n_notes};

	for (unsigned i = 0; i < listed->addrs->len; i++) {
		const Session *session = session_find_at(g_array_index(listed->addrs, VmqAddr, i));

		if (session != NULL && movers_is_moving(session))
			mover.is_moving = true;
		else if (session != NULL)
			mover.at_rest = session;
	}
	return mover;
}

bool
movers_has(const Session *session)
{
	if (movers_is_moving(session))
		return true;
	if (list.in_order == NULL)
		return false;

	BackupKey key = key_of(session);

	return movers_find(key.text).at_rest == session;
}

uint64_t
movers_count_of_groups(void)
{
	return n_notes_of_groups;
}

bool
movers_are_too_many(void)
{
	return list.is_overflowed;
}

const char *
movers_get_key(unsigned i)
{
	if (list.in_order == NULL || i >= list.in_order->len)
		return NULL;
	return ((const Listed *) list.in_order->pdata[i])->key.text;
}

void
session_stop_moving(Session *session)
{
	SessionMove *move = g_steal_pointer(&session->move);

	if (move == NULL)
		return;
	if (session->left != NULL)
		departures_count(session->owner.client_id, session->owner.username, -1);
	movers_note(session);
	move->ops->on_end(move->data);
	g_free(move);
}

/* ---- messages for a session that moves ---- */

bool
session_may_take(Session *session, VmqMsg *msg, const VmqGrant *grant)
{
	VmqAddr        addr = session->addr;
	VmqMoveVerdict verdict = session->move->ops->on_message(session->move->data, msg, grant);

	/* Keep the message: the old node passes on only what matches its own session. */
	if (verdict == VMQ_MOVE_DROP && session->merge != MERGE_NONE && session->left == NULL)
		return true;
	if (verdict == VMQ_MOVE_DROP && grant->flags & MATCH_DURABLE &&
	    MIN(msg->qos, grant->qos) > 0 && journal_is_open())
		durable_drop(addr, msg, grant->group);
	return verdict == VMQ_MOVE_TAKE;
}
