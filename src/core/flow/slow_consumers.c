/* SPDX-License-Identifier: Apache-2.0 */
/* slow_consumers.c - connected clients whose queue fills with messages of other nodes */
#include "core/flow/slow_consumers.h"

#include "core/common/core.h"
#include "run/worker.h"

#include <stdatomic.h>

#include <vibemq/client.h>
#include <vibemq/loop.h>

typedef struct {
	VmqAddr session;
	int64_t read_ms; /* when it joined, or last took messages */
	GList   link;    /* in `by_time` */
} Member;

typedef struct {
	GHashTable     *by_slot; /* number of the slot -> Member; NULL: there is none */
	GQueue          by_time; /* of Member, in the order of read_ms */
	_Atomic int64_t read_ms; /* of the last one, for other workers; 0: there is none */
} SlowConsumers;

static SlowConsumers by_worker[WORKER_MAX];

static gpointer
key_of(VmqAddr session)
{
	return GUINT_TO_POINTER((guint) session.slot);
}

/* The member may be a session that has ended, and had the same slot. */
static Member *
find(const SlowConsumers *slow, VmqAddr session)
{
	return slow->by_slot != NULL ? g_hash_table_lookup(slow->by_slot, key_of(session)) : NULL;
}

static void
wait_for(SlowConsumers *slow, Member *member)
{
	member->read_ms = vmq_now_ms();
	g_queue_push_tail_link(&slow->by_time, &member->link);
	atomic_store(&slow->read_ms, member->read_ms);
}

static void
leave(SlowConsumers *slow, Member *member)
{
	g_queue_unlink(&slow->by_time, &member->link);
	g_hash_table_remove(slow->by_slot, key_of(member->session));

	const Member *last = g_queue_peek_tail(&slow->by_time);

	atomic_store(&slow->read_ms, last != NULL ? last->read_ms : 0);
	if (last == NULL)
		g_clear_pointer(&slow->by_slot, g_hash_table_unref);
}

void
slow_consumers_add(VmqAddr session)
{
	SlowConsumers *slow = &by_worker[session.worker];
	Member        *member = find(slow, session);

	if (member != NULL && vmq_addr_equal(member->session, session))
		return; /* more messages for a client that takes none are no reason to wait longer */
	if (member != NULL)
		leave(slow, member);
	if (slow->by_slot == NULL)
		slow->by_slot = g_hash_table_new_full(NULL, NULL, NULL, g_free);
	member = g_new0(Member, 1);
	member->session = session;
	member->link.data = member;
	g_hash_table_insert(slow->by_slot, key_of(session), member);
	wait_for(slow, member);
}

void
slow_consumers_update(VmqAddr session, bool is_slow)
{
	SlowConsumers *slow = &by_worker[session.worker];
	Member        *member = find(slow, session);

	if (member == NULL)
		return;
	if (is_slow && vmq_addr_equal(member->session, session)) {
		g_queue_unlink(&slow->by_time, &member->link);
		wait_for(slow, member);
	} else {
		leave(slow, member);
	}
}

VmqRoom
vmq_clients_get_room(unsigned stuck_timeout_ms)
{
	const Limits *limits = core_limits();
	VmqRoom       room = {UINT64_MAX, UINT64_MAX};

	for (unsigned i = 0; i < vmq_workers(); i++) {
		int64_t read_ms = atomic_load(&by_worker[i].read_ms);

		if (read_ms != 0 && vmq_now_ms() - read_ms < stuck_timeout_ms)
			return (VmqRoom){0};
	}
	for (unsigned rule = 0; rule <= limits->n_client_rules; rule++) {
		const ClientLimits *own = limits_of_rule(limits, rule);

		/* Connected clients have another default: session_get_max_queued(). */
		if (own->max_queued_messages != 0 && !own->is_queue_default)
			room.messages = MIN(room.messages, MAX(own->max_queued_messages / 2, 1));
		if (own->max_queued_bytes != 0)
			room.bytes = MIN(room.bytes, MAX(own->max_queued_bytes / 2, 1));
	}
	return room;
}
