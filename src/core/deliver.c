/* SPDX-License-Identifier: Apache-2.0 */
/* deliver.c - gives a message to every sink that matched */
#include "core/deliver.h"

#include "core/common/core.h"
#include "core/common/presence.h"
#include "core/flow/backlog.h"
#include "core/message/batch.h"
#include "core/message/returns.h"
#include "core/plugins/outcome.h"
#include "core/storage/durable.h"
#include "run/worker.h"

#include <internal/membership.h>

void (*deliver_to_group_queue)(VmqMsg *msg, VmqAddr group_queue, const VmqGrant *grant, Way way);

typedef struct {
	VmqInvokeFunc func, drop;
	void         *data;
} Call;

/* The messages of one turn for one other worker. */
typedef struct {
	Mail     mail;
	Buf      entries; /* batch.h */
	unsigned from;
	uint64_t bytes; /* of the entries, and of the messages that they refer to */
	uint64_t room;  /* the bytes that can be added before publishers may be throttled */
	uint64_t presence; /* presence_position() when it was sent */
	GArray  *calls;    /* of Call, which follow the batch; NULL: none */
} Batch;

static _Thread_local Batch   *batches[WORKER_MAX]; /* of this turn, by receiving worker */
static _Thread_local TurnTask send_task;

static void
write_drop(VmqMsg *msg, const Match *match, uint32_t group)
{
	if (journal_is_open() && match->flags & MATCH_DURABLE && MIN(msg->qos, match->qos) > 0)
		durable_drop(match->addr, msg, group);
}

/* The sink has gone since the message was routed to it. */
static void
on_gone(VmqMsg *msg, const Match *match, uint32_t group)
{
	if (outcomes_are_on() && (group == 0 || msg->qos == 0))
		outcomes_add_late(match->addr, msg);
	if (msg->qos == 0)
		return;
	write_drop(msg, match, group);
	if (group != 0) /* it was a member of a shared group: another one gets the message */
		deliver_to_group(msg, group);
}

static inline void
give(const Slots *slots, VmqMsg *msg, const Match *match, const uint32_t *ids)
{
	const Slot *slot = slots_find(slots, match->addr);
	VmqGrant    grant = match_grant(match, ids);

	if (slot != NULL)
		((const VmqSinkOps *) slot->kind)->deliver(slot->owner, msg, &grant);
	else
		on_gone(msg, match, grant.group);
}

static void
note_arrival(const VmqMsg *msg, const Match *match, const uint32_t *ids)
{
	if (match_way(match, ids) != WAY_UNCOUNTED)
		dispatch_note_arrival(core.router, match_grant(match, ids).group, match->addr,
		                      match_way(match, ids), (uint32_t) msg_bytes(msg));
}

static G_GNUC_NO_INLINE void
give_job(const Slots *slots, VmqMsg *msg, const Match *match, const uint32_t *ids)
{
	Way      way = match_way(match, ids);
	VmqGrant grant = match_grant(match, ids);

	if (way == WAY_TO_QUEUE || way == WAY_TO_FRONT)
		deliver_to_group_queue(msg, match->addr, &grant, way);
	else
		give(slots, msg, match, ids);
	note_arrival(msg, match, ids);
}

static inline void
deliver_here(VmqMsg *msg, const Match *matches, unsigned n, const uint32_t *ids)
{
	const Slots *slots = worker_slots(worker_here());

	for (unsigned i = 0; i < n; i++)
		if (matches[i].flags & MATCH_SHARED)
			give_job(slots, msg, &matches[i], ids);
		else
			give(slots, msg, &matches[i], ids);
}

static inline bool
is_outdated(const VmqMsg *msg)
{
	return G_UNLIKELY(msg->has_connection) && presence_forbids_delivery(msg);
}

static void
drop_here(VmqMsg *msg, const Matches *matches)
{
	for (unsigned i = 0; i < matches->n; i++) {
		write_drop(msg, &matches->items[i],
		           match_grant(&matches->items[i], matches->ids).group);
		note_arrival(msg, &matches->items[i], matches->ids);
	}
}

static void
batch_free(Batch *batch)
{
	buf_free(&batch->entries);
	g_free(batch);
}

static void
on_batch(Mail *mail)
{
	Batch     *batch = (Batch *) mail;
	BatchEntry entry;

	while (batch_unpack(&batch->entries, &entry)) {
		if (is_outdated(entry.msg))
			drop_here(entry.msg, &entry.matches);
		else
			deliver_here(entry.msg, entry.matches.items, entry.matches.n,
			             entry.matches.ids);
		vmq_msg_unref(entry.msg);
	}
	presence_hear(batch->from, batch->presence);
	backlog_processed(batch->from, batch->bytes);
	batch_free(batch);
}

static void
on_batch_dropped(Mail *mail)
{
	Batch     *batch = (Batch *) mail;
	BatchEntry entry;

	while (batch_unpack(&batch->entries, &entry))
		vmq_msg_unref(entry.msg);
	batch_free(batch);
}

static void
send_batches(TurnTask *task)
{
	(void) task;
	for (unsigned i = 0; i < vmq_workers(); i++) {
		Batch *batch = g_steal_pointer(&batches[i]);

		if (batch == NULL)
			continue;

		g_autoptr(GArray) calls = batch->calls;

		batch->presence = presence_position();
		backlog_sent(i, batch->bytes);
		worker_post(i, &batch->mail);
		for (guint j = 0; calls != NULL && j < calls->len; j++) {
			const Call *call = &g_array_index(calls, Call, j);

			vmq_invoke(i, call->func, call->data, call->drop);
		}
	}
}

void
deliver_invoke(unsigned worker, VmqInvokeFunc func, void *data, VmqInvokeFunc drop)
{
	Batch *batch = batches[worker];

	if (batch == NULL) {
		vmq_invoke(worker, func, data, drop);
		return;
	}
	if (batch->calls == NULL)
		batch->calls = g_array_new(FALSE, FALSE, sizeof(Call));
	g_array_append_vals(batch->calls, &(Call){func, drop, data}, 1);
}

static void
add_to_batch(unsigned to, VmqMsg *msg, const Match *matches, unsigned n, const Matches *all)
{
	Batch *batch = batches[to];

	if (batch == NULL) {
		batch = batches[to] = g_new0(Batch, 1);
		batch->mail = (Mail){.open = on_batch, .drop = on_batch_dropped};
		batch->from = vmq_worker_here();
		batch->room = backlog_room(to);
		send_task.run = send_batches;
		worker_at_turn_end(worker_here(), TURN_POST, &send_task);
	}

	size_t size = msg_bytes(msg) + batch_pack(&batch->entries, msg, matches, n, all);

	batch->bytes += size;
	if (batch->bytes > batch->room)
		backlog_added(to, msg->publisher, size, batch->bytes);
}

static void
send_to_workers(VmqMsg *msg, const Matches *matches)
{
	unsigned here = vmq_worker_here();

	/* Matches are sorted by worker. Chosen members of shared groups follow, sorted as well. */
	for (unsigned i = 0, end; i < matches->n; i = end) {
		unsigned worker = matches->items[i].addr.worker;

		for (end = i; end < matches->n && matches->items[end].addr.worker == worker; end++)
			;
		if (worker == here)
			deliver_here(msg, matches->items + i, end - i, matches->ids);
		else
			add_to_batch(worker, msg, matches->items + i, end - i, matches);
	}
}

void
deliver_send(VmqMsg *msg, const Matches *matches)
{
	if (is_outdated(msg)) {
		for (unsigned i = 0; i < matches->n; i++)
			note_arrival(msg, &matches->items[i], matches->ids);
		return;
	}
	if (!journal_is_open()) {
		send_to_workers(msg, matches);
		return;
	}

	Matches others = {0};

	if (durable_spare_publisher(msg, matches, &others))
		matches = &others;
	durable_send(msg, matches);
	send_to_workers(msg, matches);
	if (matches == &others)
		matches_free(&others);
}

/* A will that has come with a moved queue may not name its node, so a later message at any node makes it late. */
bool
deliver_is_late_will(const VmqMsg *msg, bool may_have_moved)
{
	if (msg->has_connection && may_have_moved && !msg_knows_origin(msg))
		return presence_forbids_publishing(
			connection_name_read(vmq_msg_get_connection(msg)));
	return is_outdated(msg);
}

static GroupStrategy
get_strategy(const char *group)
{
	return limits_get_group_strategy(core_limits(), group);
}

bool
vmq_group_is_merged(const char *group)
{
	return group_strategy_is_keyed(get_strategy(group)) ||
	       (core.node_id != NULL &&
	        !dispatch_take_census(core.router, router_find_group(core.router, group))
	                 .has_several);
}

bool
vmq_group_pause(const char *group)
{
	return dispatch_pause_queue(core.router, router_find_group(core.router, group));
}

uint32_t
vmq_group_get_max_packet(const char *group)
{
	return dispatch_get_max_packet(core.router, router_find_group(core.router, group));
}

void
vmq_group_set_max_packet(VmqAddr sink, const char *group, uint32_t limit)
{
	dispatch_set_max_packet(core.router, router_find_group(core.router, group), sink, limit);
}

Job
deliver_describe(const VmqMsg *msg, JobKind kind)
{
	return (Job){.kind = kind,
	             .qos = msg->qos,
	             .is_refused = vmq_msg_get_refusals(msg) > 0,
	             .is_forwarded = msg->origin_size > 0,
	             .sender = msg->sender,
	             .bytes = (uint32_t) msg_bytes(msg),
	             .topic = msg_topic(msg),
	             .node = core.node_id,
	             .get_strategy = core_limits()->n_group_rules > 0 ? get_strategy : NULL};
}

/* The bits are those of the cluster's PROTOCOL.md, 7.8. */
uint64_t
vmq_group_get_returns(const char *group, const VmqMsg *msg)
{
	if (!(msg->marks & MSG_RETURNED))
		return 0;

	Returns  returns = returns_get(msg, router_find_group(core.router, group));
	uint64_t left_ms =
		returns.due_ms != 0 ? (uint64_t) MAX(returns.due_ms - vmq_now_ms(), 1) : 0;

	return returns.n | (uint64_t) returns.batch_size << 16 | left_ms << 32;
}

static Returns
unpack_returns(uint64_t packed)
{
	int64_t left_ms = (int64_t) (packed >> 32 & 0xffffff);

	return (Returns){(uint16_t) packed, (uint16_t) (packed >> 16),
	                 .due_ms = left_ms != 0 ? vmq_now_ms() + left_ms : 0};
}

void
vmq_group_set_returns(const char *group, VmqMsg *msg, uint64_t packed)
{
	if (packed != 0)
		returns_set(msg, router_find_group(core.router, group), unpack_returns(packed));
}

static _Thread_local uint64_t draft_returns;

void
vmq_group_set_draft_returns(uint64_t packed)
{
	draft_returns = packed;
}

bool
deliver_to_member(VmqMsg *msg, uint32_t group, RouteFlags flags, JobKind kind)
{
	Matches matches = {0};
	Job     job = deliver_describe(msg, kind);

	if (kind == JOB_RETURNED && deliver_is_late_will(msg, true))
		return true;
	if (draft_returns != 0) {
		returns_set(msg, group, unpack_returns(draft_returns));
		draft_returns = 0;
		job.kind = JOB_RETURNED;
	}
	if (job.kind == JOB_RETURNED)
		returns_count(msg);
	job.is_failing = returns_is_failing(msg, group);
	matches_add_group(&matches, group);
	dispatch_assign(core.router, flags, &job, &matches);

	bool has_member = matches.n > 0;

	deliver_send(msg, &matches);
	matches_free(&matches);
	return has_member;
}

bool
deliver_return(VmqMsg *msg, uint32_t group)
{
	bool has_member = deliver_to_member(msg, group, 0, JOB_RETURNED);

	if (!has_member)
		vmq_counter_add(core.counters.dropped_with_member, 1);
	return has_member;
}

bool
deliver_to_group(VmqMsg *msg, uint32_t group)
{
	if (deliver_return(msg, group))
		return true;

	g_autofree char *filter = outcomes_want(msg) ? router_name_group(core.router, group) : NULL;

	outcomes_add(&(VmqOutcome){VMQ_OUTCOME_SESSION_ENDED, msg, .group = filter,
	                           .why = DELIVER_NO_MEMBER});
	return false;
}

void
deliver_to_new_groups(VmqMsg *msg, VmqGroupFunc wants, void *data)
{
	Matches all = {0}, chosen = {0};
	Job     job = deliver_describe(msg, JOB_NEW);

	if (msg->last_group == router_last_group(core.router))
		return;
	router_match(core.router, msg_topic(msg), 0, &all);
	router_keep_new_groups(core.router, msg->last_group, &all);
	for (unsigned i = 0; i < all.n_groups; i++) {
		g_autofree char *name = router_name_group(core.router, all.groups[i]);

		if (name != NULL && (wants == NULL || wants(name, data)))
			matches_add_group(&chosen, all.groups[i]);
	}
	dispatch_assign(core.router, 0, &job, &chosen);
	deliver_send(msg, &chosen);
	matches_free(&all);
	matches_free(&chosen);
}
