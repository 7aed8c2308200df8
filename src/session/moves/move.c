/* SPDX-License-Identifier: Apache-2.0 */
/* move.c - a session moves to another node: functions of <vibemq/move.h> */
#include "session/session_priv.h"

#include "base/clock.h"
#include "core/storage/durable.h"
#include "journal/journal.h"
#include "run/worker.h"
#include "session/moves/departures.h"
#include "session/moves/loan.h"
#include "session/outcomes/report.h"
#include "session/retained/last_value.h"
#include "session/storage/load.h"
#include "session/storage/movers.h"
#include "session/will_outcome.h"

#include <internal/long_queues.h>
#include <internal/membership.h>
#include <vibemq/log.h>

/* The records of a session are passed in parts of about this size, without the names of its client. */
#define PART_BYTES (64 * 1024)

bool
session_is_moving(const Session *session)
{
	return session->move != NULL;
}

static void
start_moving(Session *session, const VmqMoveOps *ops, void *data)
{
	closing_open(session);
	session->move = g_new(SessionMove, 1);
	*session->move = (SessionMove){.ops = ops, .data = data};
	if (session->left != NULL)
		departures_count(session->owner.client_id, session->owner.username, 1);
	movers_note(session);
}

static SessionOwner
to_owner(const VmqSessionOwner *owner)
{
	return (SessionOwner){.client_id = owner->client_id,
	                      .mount = owner->mount != NULL ? g_intern_string(owner->mount) : NULL,
	                      .username = owner->username};
}

unsigned
vmq_client_worker(const char *client_id)
{
	return session_worker_for(client_id);
}

static _Thread_local struct {
	VmqSessionFunc func;
	void          *data;
	unsigned       n_group_queues;
} each_session;

static void
name_session(Session *session)
{
	if (session->kind == SESSION_GROUP_QUEUE)
		each_session.n_group_queues++;
	else
		each_session.func(session->owner.client_id, session->owner.mount,
		                  each_session.data);
}

unsigned
vmq_sessions_foreach(VmqSessionFunc func, void *data)
{
	each_session.func = func;
	each_session.data = data;
	each_session.n_group_queues = 0;
	sessions_foreach(name_session);
	return each_session.n_group_queues;
}

static void
name_group_queue(Session *session)
{
	if (session->kind == SESSION_GROUP_QUEUE)
		each_session.func(session->owner.client_id, session->owner.mount,
		                  each_session.data);
}

void
vmq_keepers_foreach(VmqSessionFunc func, void *data)
{
	each_session.func = func;
	each_session.data = data;
	sessions_foreach(name_group_queue);
}

static _Thread_local struct {
	const Session *session;
	uint64_t       bytes;
} longest;

static void
compare_queue(Session *session)
{
	uint64_t bytes = queue_size_in_memory(&session->queue).bytes;

	if (session->move == NULL && session->n_pins == 0 && session->outlet == NULL &&
	    bytes >= longest.bytes) {
		longest.session = session;
		longest.bytes = bytes;
	}
}

void
vmq_sessions_name_longest(uint64_t least_bytes, VmqSessionFunc func, void *data)
{
	longest.session = NULL;
	longest.bytes = least_bytes;
	sessions_foreach(compare_queue);
	if (longest.session != NULL)
		func(longest.session->owner.client_id, longest.session->owner.mount, data);
}

/* ---- the old node ---- */

/* Begins records for a node that knows the session already. Its names can be long. */
static void
write_nameless(const Session *session)
{
	journal_write(&(Record){.type = RECORD_SESSION,
	                        .session = record_addr(session->addr),
	                        .client_id = vmq_bytes("-")});
}

/*
 * Each part begins with a record of the session, which is `start` in all but the first one. A message may follow
 * that is the same as the one before it, without its content. So a new part begins only with a content, or before
 * all messages.
 */
static void
pass_in_parts(VmqBytes records, VmqBytes start, VmqRecordsFunc each, void *data)
{
	VmqBytes rest = {records.data + 1, records.size - 1};
	Buf      part = {0};
	Record   record;
	size_t   start_size;

	record_decode(&rest, &record);
	start_size = (size_t) (rest.data - records.data);
	buf_append(&part, records.data, start_size);
	while (rest.size > 0) {
		const uint8_t *at = rest.data;

		record_decode(&rest, &record);
		if (buf_size(&part) - start_size >= PART_BYTES &&
		    (record.type == RECORD_SUBSCRIBE || record.type == RECORD_INCOMING ||
		     record.type == RECORD_MESSAGE || record.type == RECORD_SEGMENT)) {
			each(buf_bytes(&part), data);
			buf_clear(&part);
			buf_append_bytes(&part, start);
			part.data[0] = records.data[0]; /* the version */
			start_size = start.size;
		}
		buf_append(&part, at, (size_t) (rest.data - at));
	}
	each(buf_bytes(&part), data);
	buf_free(&part);
}

static void
describe(Session *session, VmqRecordsFunc each, void *data)
{
	bool was_durable = session->is_durable;
	Buf  records = {0}, start = {0};

	journal_copy_to(&start);
	write_nameless(session);
	journal_copy_to(&records);
	session->is_durable = true;
	session_write_copy(session);
	session->is_durable = was_durable;
	journal_copy_to(NULL);
	pass_in_parts(buf_bytes(&records), buf_bytes(&start), each, data);
	buf_free(&records);
	buf_free(&start);
}

/* Returns VMQ_LEAVE_DONE if the session can end or leave. */
static VmqLeaveResult
find(const VmqSessionOwner *given, Session **session)
{
	SessionOwner owner = to_owner(given);

	*session = session_find(&owner);
	if (*session == NULL || (*session)->outlet != NULL)
		return VMQ_LEAVE_NO_SESSION;
	if (given->is_left_over || session_has_user(*session, owner.username))
		return VMQ_LEAVE_DONE;
	if (!rights_may_replace(*session, owner.username))
		return VMQ_LEAVE_OTHER_USER;
	session_replace(g_steal_pointer(session), owner.username);
	return VMQ_LEAVE_NO_SESSION;
}

bool
vmq_session_has_segments(const VmqSessionOwner *owner)
{
	SessionOwner   own = to_owner(owner);
	const Session *session = session_find(&own);

	return session != NULL && queue_has_segments(&session->queue);
}

VmqLeaveResult
vmq_session_leave(const VmqSessionOwner *given, const char *move, const VmqMoveOps *ops, void *data,
                  VmqRecordsFunc each, VmqAddr *addr)
{
	Session       *session;
	VmqLeaveResult result = find(given, &session);

	if (result != VMQ_LEAVE_DONE)
		return result;
	*addr = session->addr;
	if (session->move != NULL || session->n_pins > 0)
		return VMQ_LEAVE_ARRIVING;
	/* What is sent of it would wait for the journal, and its client could connect nowhere. */
	if (journal_is_stalled() ||
	    !ops->has_room(data, queue_size_in_memory(&session->queue).bytes +
	                                 session->window.bytes + session->filter_bytes))
		return VMQ_LEAVE_FULL;
	if (!given->is_left_over) /* the client is back [MQTT-3.1.3-9] */
		will_free(session_swap_will(session, NULL));
	will_settle(session->will, OUTCOME_MOVED);
	describe(session, each, data);
	loan_end_lending();
	movers_note_leaving(session);
	session_hollow(session, move);
	start_moving(session, ops, data);
	return VMQ_LEAVE_DONE;
}

VmqLeaveResult
vmq_session_end(const VmqSessionOwner *given)
{
	Session       *session;
	VmqLeaveResult result = find(given, &session);

	if (result == VMQ_LEAVE_DONE)
		session_end_on_request(session, VMQ_SESSION_CLEAN_START);
	return result;
}

VmqLeaveResult
vmq_session_end_before(const VmqSessionOwner *given, VmqStamp stamp, VmqStamp *newer)
{
	SessionOwner owner = to_owner(given);
	Session     *session = session_find(&owner);

	if (session == NULL || !session_has_user(session, owner.username))
		return vmq_session_end(given);
	if (session->used >= stamp) {
		*newer = session->used;
		return VMQ_LEAVE_NO_SESSION;
	}
	if (session->outlet == NULL) {
		session_end_on_request(session, VMQ_SESSION_CLEAN_START);
		return VMQ_LEAVE_DONE;
	}
	session_set_expiry(session, 0);
	session_write_state(session);
	return VMQ_LEAVE_NO_SESSION;
}

bool
vmq_session_precedes(const VmqSessionOwner *given, VmqStamp stamp)
{
	SessionOwner   owner = to_owner(given);
	const Session *session = session_find(&owner);

	return session != NULL && !session_has_user(session, owner.username) &&
	       session->cleaned < stamp && !rights_may_replace(session, owner.username);
}

static void
give_way(Session *session)
{
	vmq_warn_limited(1000, "session",
	                 "session of client=%s user=%s ends: it began while a node did not answer, "
	                 "where the client identifier belongs to another user name",
	                 session->owner.client_id,
	                 session->owner.username != NULL ? session->owner.username : "(none)");
	if (session->outlet == NULL) {
		session_end_because(session, VMQ_SESSION_OTHER_USER);
		return;
	}
	session_prepare_takeover(session, VMQ_TAKEOVER_ENDS_SESSION);
	session->outlet->evict(session->conn);
}

bool
vmq_session_give_way(const VmqSessionOwner *given, VmqStamp stamp)
{
	SessionOwner owner = to_owner(given);
	Session     *session = session_find(&owner);

	if (session == NULL)
		return false;
	if (session_has_user(session, owner.username) && stamp != 0 && session->cleaned == stamp)
		give_way(session);
	return true;
}

static void
pack(Session *session, VmqMsg *msg, const VmqGrant *grant, uint8_t qos, bool retain,
     VmqRecordsFunc each, void *data)
{
	bool     was_durable = session->is_durable;
	uint64_t unit = session->unit;
	Buf      records = {0};

	journal_copy_to(&records);
	session->is_durable = true;
	write_nameless(session);
	durable_receive(session->addr, msg, grant, qos, retain);
	session->is_durable = was_durable;
	session->unit = unit;
	journal_copy_to(NULL);
	each(buf_bytes(&records), data);
	buf_free(&records);
}

void
vmq_session_pack(VmqAddr addr, VmqMsg *msg, const VmqGrant *grant, VmqRecordsFunc each, void *data)
{
	Session *session = session_find_at(addr);

	if (session != NULL)
		pack(session, msg, grant, MIN(msg->qos, grant->qos),
		     msg->retain && grant->flags & VMQ_GRANT_RETAIN_AS_PUBLISHED, each, data);
}

/* The terms on which it was routed to the session. */
static VmqGrant
get_grant(const Delivery *delivery)
{
	VmqGrant grant = delivery_grant(delivery);

	grant.qos = delivery->qos;
	grant.flags = delivery->retain ? VMQ_GRANT_RETAIN_AS_PUBLISHED : 0;
	return grant;
}

typedef struct {
	Session       *session;
	SessionMove    move;
	VmqRecordsFunc each;
	void          *each_data;
} Passing;

/* Passes on what has come since the broker was started. */
static void
pass_on(void *data, Delivery delivery)
{
	const Passing *to = data;
	VmqGrant       grant = get_grant(&delivery);

	if (delivery.qos > 0 && to->each == NULL)
		to->move.ops->on_message(to->move.data, delivery.msg, &grant);
	else if (delivery.qos > 0)
		pack(to->session, delivery.msg, &grant, delivery.qos, delivery.retain, to->each,
		     to->each_data);
	delivery_clear(&delivery);
}

bool
vmq_session_leave_again(const char *move, const VmqMoveOps *ops, void *data, VmqRecordsFunc each,
                        void *each_data, VmqAddr *addr)
{
	Session *session = session_find_left(move);

	if (session == NULL || session->move != NULL)
		return false;
	*addr = session->addr;
	worker_stop_timer(worker_here(), &session->expiry);
	queue_extract(&session->queue, NULL, pass_on,
	              &(Passing){session, {.ops = ops, .data = data}, each, each_data});
	start_moving(session, ops, data);
	return true;
}

void
vmq_session_forget(const char *move)
{
	Session *session = session_find_left(move);

	if (session != NULL && session->move == NULL)
		session_forget(session);
}

/* ---- the new node ---- */

static void
add_records(Session *session, const ImageSession *stored, bool is_first)
{
	load_subscriptions(session, stored, FROM_MOVE);
	if (is_first || stored->filters != NULL)
		outcome_report_load(session, VMQ_SESSION_MOVED);
	load_messages(session, stored, FROM_MOVE);
}

/* Whether a session was last used before the Clean Start of another one. */
static bool
is_outdated(VmqStamp used, VmqStamp cleaned)
{
	return used != 0 && used < cleaned;
}

/*
 * Returns the client's session here, unless that ends: as an older one of another user that can be
 * replaced, because of a Clean Start that this node has missed, or because its own Clean Start would have
 * been refused if the other session had been known.
 */
static Session *
make_way(const SessionOwner *owner, const Record *settings)
{
	Session *session = session_find(owner);

	if (session != NULL && session_has_user(session, owner->username) &&
	    session->outlet == NULL && is_outdated(session->used, settings->message)) {
		session_end_because(session, VMQ_SESSION_CLEAN_START);
		return NULL;
	}
	if (session != NULL && !session_has_user(session, owner->username) &&
	    settings->message < session->cleaned) {
		give_way(session);
		return NULL;
	}
	if (session == NULL || session_has_user(session, owner->username) ||
	    session->outlet != NULL || (int64_t) settings->time_ms < (int64_t) session->left_ms ||
	    !rights_may_replace(session, owner->username))
		return session;
	session_replace(session, owner->username);
	return NULL;
}

bool
vmq_session_arrive(VmqBytes records, const VmqMoveOps *ops, void *data, VmqAddr *addr)
{
	const ImageSession *stored;
	Image              *image = stored_read(records, FROM_MOVE, &stored);

	*addr = VMQ_ADDR_NONE;
	if (image == NULL)
		return false;

	Record           settings = image_read(stored->settings);
	g_autofree char *username = record_dup(settings.username);
	SessionOwner     owner = {.client_id = stored->client_id,
	                          .mount = g_intern_string(stored->mount),
	                          .username = username};
	Session         *session = make_way(&owner, &settings);
	bool             is_new = session == NULL;
	bool             is_other_user = !is_new && !session_has_user(session, username);

	if (is_other_user) {
		vmq_warn("session",
		         "session of client=%s user=%s has come from another node and is dropped: "
		         "the client identifier is in use here by another user name",
		         owner.client_id, username != NULL ? username : "(none)");
		load_discard(&owner, stored, session_cause_get_text(VMQ_SESSION_OTHER_USER));
		stored_free(image);
		return false;
	}
	if (!is_new && is_outdated(settings.stamp, session->cleaned)) {
		load_discard(&owner, stored, session_cause_get_text(VMQ_SESSION_CLEAN_START));
		stored_free(image);
		return false;
	}
	if (is_new)
		session = load_session(&settings, stored->will, FROM_MOVE);
	else
		merge_begin(session, stored);

	bool moves = is_new || (session->move == NULL && session->expiry_s > 0);

	if (moves)
		start_moving(session, ops, data);
	if (is_new)
		session->move->arrived = clock_stamp_new();
	*addr = session->addr;
	add_records(session, stored, true);
	stored_free(image);
	return moves;
}

bool
vmq_session_find(const char *client_id, const char *mount, VmqAddr *addr)
{
	SessionOwner   owner = to_owner(&(VmqSessionOwner){.client_id = client_id, .mount = mount});
	const Session *session = session_find(&owner);

	*addr = session != NULL ? session->addr : VMQ_ADDR_NONE;
	return session != NULL;
}

/*
 * The journal gets a message before the plugin decides about it, and does not say which ones the plugin
 * keeps. So the plugin is asked again.
 */
static void
decide_again(void *data, Delivery delivery)
{
	Session *session = data;
	VmqGrant grant = get_grant(&delivery);

	grant.flags |= MATCH_DURABLE;
	if (delivery.is_undecided && !session_may_take(session, delivery.msg, &grant)) {
		delivery_clear(&delivery);
		return;
	}
	delivery.is_undecided = false;
	delivery.is_written = session->is_durable && delivery.qos > 0;
	session->newest_moved = delivery.is_placed ? clock_stamp_new()
	                                           : MAX(session->newest_moved, delivery.msg->name);
	queue_add(&session->queue, delivery, QUEUE_RESTORED);
	queue_recheck_all(&session->queue);
}

/* The records stay: session_may_take() drops those that neither the session nor the plugin keeps. */
static bool
keep_record(G_GNUC_UNUSED void *unused, Delivery *delivery)
{
	delivery->is_written = false;
	return true;
}

bool
vmq_session_arrive_again(const char *client_id, const char *mount, const VmqMoveOps *ops,
                         void *data, VmqAddr *addr)
{
	SessionOwner owner = to_owner(&(VmqSessionOwner){.client_id = client_id, .mount = mount});
	Session     *session = session_find(&owner);

	if (session == NULL || session->move != NULL)
		return false;
	*addr = session->addr;
	start_moving(session, ops, data);
	queue_extract(&session->queue, keep_record, decide_again, session);
	return true;
}

static const char ended_meanwhile[] = "its session ended while it changed its node";

/* `session` is NULL if that of `owner` has gone. */
static void
add_part(Session *session, const SessionOwner *owner, VmqBytes records)
{
	const ImageSession *stored;
	Image              *image = stored_read(records, FROM_MOVE, &stored);

	if (image == NULL)
		return;
	if (session != NULL)
		add_records(session, stored, false);
	else
		load_discard(owner, stored, ended_meanwhile);
	stored_free(image);
}

/* These records do not name their client. */
void
vmq_session_add(VmqAddr addr, VmqBytes records)
{
	Session   *session = session_find_at(addr);
	VmqOutcome gone = {0};

	if (session == NULL)
		outcomes_find_gone(addr, &gone);
	add_part(session != NULL && session->left == NULL ? session : NULL,
	         &(SessionOwner){gone.client_id != NULL ? gone.client_id : "", gone.mount,
	                         gone.username},
	         records);
}

bool
vmq_session_is_member(VmqAddr addr)
{
	const Session *session = session_find_at(addr);

	return session != NULL && session->is_member;
}

void
vmq_session_pin(VmqAddr addr, bool is_pinned)
{
	Session *session = session_find_at(addr);

	if (session != NULL && is_pinned)
		session->n_pins++;
	else if (session != NULL && session->n_pins > 0)
		session->n_pins--;
}

void
vmq_session_give(VmqAddr addr, VmqMsg *msg, const VmqGrant *grant)
{
	Session *session = session_find_at(addr);

	if (session != NULL)
		session_give(session, msg, grant);
}

/* ---- either node ---- */

void
vmq_session_end_move(VmqAddr addr)
{
	Session *session = session_find_at(addr);

	if (session == NULL || session->move == NULL)
		return;
	if (session->left != NULL) {
		session_forget(session);
	} else {
		session_set_note(session, NULL);
		session_stop_moving(session);
		last_value_repeat(session, session_offer);
		member_give_back(session);
	}
}

/* ---- a session that has left comes back ---- */

/* NULL: the client has begun anew since, or its identifier is that of another user now. */
static Session *
make_home(const Session *left)
{
	Session *session = session_find(&left->owner);

	if (session != NULL)
		return session_has_user(session, left->owner.username) &&
		                       session->cleaned <= left->used
		               ? session
		               : NULL;

	Record settings = session_describe(left);

	settings.listener = (VmqBytes){0};
	return load_session(&settings, NULL, FROM_MOVE);
}

static void
copy_filters(Session *session, const Session *left)
{
	for (GTreeNode *node = left->filters != NULL ? g_tree_node_first(left->filters) : NULL;
	     node != NULL; node = g_tree_node_next(node)) {
		SubscribeRequest request = session_read_filter(node);

		if (!merge_takes_filter(session, request.filter, request.qos))
			continue;
		session_add_filter(session, &request);
		session_write_subscribe(session, &request);
		session_update_group(session, request.filter);
	}
	rights_doubt(session);
	outcome_report_load(session, VMQ_SESSION_MOVED);
}

static void
bring_home(void *session, Delivery delivery)
{
	session_receive(session, delivery_copy(&delivery));
	delivery_clear(&delivery);
}

void
vmq_session_return(const char *move, const VmqBytes *records, unsigned n)
{
	Session *left = session_find_left(move);

	if (left == NULL || left->move != NULL)
		return;

	Session *session = make_home(left);

	if (session != NULL)
		copy_filters(session, left);
	for (unsigned i = 0; i < n; i++)
		add_part(session, &left->owner, records[i]);
	if (session != NULL)
		queue_extract(&left->queue, NULL, bring_home, session);
	for (uint32_t i = 0; queue_peek_in_memory(&left->queue, i) != NULL; i++)
		if (!queue_peek_in_memory(&left->queue, i)->is_shared)
			outcome_report(
				left, queue_peek_in_memory(&left->queue, i),
				(VmqOutcome){VMQ_OUTCOME_SESSION_ENDED, .why = ended_meanwhile});
	session_forget(left);
}
