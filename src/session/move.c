/* SPDX-License-Identifier: Apache-2.0 */
/* move.c - a session moves to another node: functions of <vibemq/move.h> */
#include "session/sealed.h"
#include "session/session_priv.h"

#include "core/core.h"
#include "core/durable.h"
#include "journal/journal.h"
#include "journal/steady.h"
#include "route/router.h"
#include "run/worker.h"
#include "session/loan.h"
#include "session/movers.h"
#include "session/room.h"

#include <vibemq/log.h>

/* The records of a session are passed in parts of about this size, without the names of its client. */
#define PART_BYTES (64 * 1024)

/* ---- messages that are routed to the session ---- */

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

bool
session_is_moving(const Session *session)
{
	return session->move != NULL;
}

void
session_stop_moving(Session *session)
{
	SessionMove *move = g_steal_pointer(&session->move);

	if (move == NULL)
		return;
	movers_note(session);
	move->ops->on_end(move->data);
	g_free(move);
}

static void
start_moving(Session *session, const VmqMoveOps *ops, void *data)
{
	session->move = g_new(SessionMove, 1);
	*session->move = (SessionMove){ops, data};
	movers_note(session);
}

Session *
session_find_at(VmqAddr addr)
{
	const Slot *slot = slots_find(worker_slots(worker_here()), addr);

	return slot != NULL && slot->kind == &session_sink_ops ? slot->owner : NULL;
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
	unsigned       n_keepers;
} each_session;

static void
name_session(Session *session)
{
	if (session_is_keeper(session))
		each_session.n_keepers++;
	else
		each_session.func(session->owner.client_id, session->owner.mount,
		                  each_session.data);
}

unsigned
vmq_sessions_foreach(VmqSessionFunc func, void *data)
{
	each_session.func = func;
	each_session.data = data;
	each_session.n_keepers = 0;
	sessions_foreach(name_session);
	return each_session.n_keepers;
}

static void
name_keeper(Session *session)
{
	if (session_is_keeper(session))
		each_session.func(session->owner.client_id, session->owner.mount,
		                  each_session.data);
}

void
vmq_keepers_foreach(VmqSessionFunc func, void *data)
{
	each_session.func = func;
	each_session.data = data;
	sessions_foreach(name_keeper);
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

	return session != NULL && sealed_list(session) != NULL;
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
	    !ops->has_room(data,
	                   session->queue.bytes + session->window.bytes + session->filter_bytes))
		return VMQ_LEAVE_FULL;
	if (!given->is_left_over) /* the client is back [MQTT-3.1.3-9] */
		g_clear_pointer(&session->will, will_free);
	describe(session, each, data);
	loan_end_lending();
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
		session_end(session);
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
		session_end(session);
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
		session_end(session);
		return;
	}
	session_prepare_takeover(session, true);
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

/* Passes on what has come since the broker was started. */
static void
pass_queue(Session *session, VmqRecordsFunc each, void *each_data, const VmqMoveOps *ops, void *data)
{
	Delivery delivery;

	while (queue_pop(&session->queue, &delivery)) {
		VmqGrant grant = delivery_grant(&delivery);

		grant.qos = delivery.qos;
		grant.flags = delivery.retain ? VMQ_GRANT_RETAIN_AS_PUBLISHED : 0;
		if (delivery.qos > 0 && each == NULL)
			ops->on_message(data, delivery.msg, &grant);
		else if (delivery.qos > 0)
			pack(session, delivery.msg, &grant, delivery.qos, delivery.retain, each,
			     each_data);
		session_write_drop(session, &delivery);
		delivery_clear(&delivery);
	}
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
	pass_queue(session, each, each_data, ops, data);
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

/* NULL if the image has anything else. */
static const ImageSession *
get_only_session(const Image *image)
{
	GHashTableIter iter;
	gpointer       session = NULL;

	g_hash_table_iter_init(&iter, image->sessions);
	g_hash_table_iter_next(&iter, &session, NULL);
	return g_hash_table_size(image->sessions) == 1 && g_hash_table_size(image->retained) == 0 &&
	                       !((const ImageSession *) session)->is_sink
	               ? session
	               : NULL;
}

Image *
session_read_records(VmqBytes records, RecordsOrigin origin, const ImageSession **stored)
{
	Image         *image = image_new();
	GHashTableIter iter;
	gpointer       key;

	*stored = image_apply(image, records) ? get_only_session(image) : NULL;
	if (*stored == NULL) {
		vmq_warn_limited(10000, "session",
		                 "another node has sent a part of a session that is malformed, and "
		                 "is ignored: the client may miss messages or subscriptions");
		image_free(image);
		return NULL;
	}

	int64_t steady_ms = steady_now_ms(), skew_ms = steady_skew_ms();

	if (origin == RECORDS_MOVED)
		image_set_age(image, steady_ms + skew_ms, 0);
	image_set_clock(image, steady_ms, skew_ms);
	image_finish_copy(image);
	durable_restore(image);
	g_hash_table_iter_init(&iter, image->messages);
	while (g_hash_table_iter_next(&iter, &key, NULL)) /* the name was given by another node */
		((VmqMsg *) ((ImageMessage *) key)->object)->name = 0;
	return image;
}

void
session_free_records(Image *image)
{
	durable_release(image);
	image_free(image);
}

/* Whether the session is still arriving, and has not been merged with another one. Accepts NULL. */
static bool
is_arriving(const Session *session)
{
	return session != NULL && session->move != NULL && session->merge == MERGE_NONE;
}

static bool
is_ahead(const ImageDelivery *stored)
{
	return !stored->is_sent && image_read(stored->record).flags & RECORD_AHEAD;
}

static void
add_message(Session *session, const ImageDelivery *stored)
{
	if (session != NULL && session->rare->keeper != NULL && !stored->is_sent &&
	    (session->queue.has_segments || is_ahead(stored))) {
		keeper_take_over(session, stored);
		return;
	}
	if (session != NULL && session_is_keeper(session)) /* a member may be connected */
		session = NULL;
	if (!is_arriving(session)) {
		merge_add_message(session, stored);
		return;
	}

	/* A client that could not wait any longer may use the packet identifier for something else. */
	bool is_sent = stored->is_sent && session->outlet == NULL;

	if (is_sent ? window_find(&session->window, (uint16_t) stored->key) != NULL
	            : stored->message == NULL)
		return; /* it came before this node was started again, or the client has it */

	Delivery delivery = session_restore_delivery(stored);

	delivery.is_written = false;
	delivery.is_placed = !is_sent && delivery.msg->name != 0;
	if (!is_sent) {
		g_autoptr(VmqMsg) msg = vmq_msg_ref(delivery.msg);

		session_receive(session, delivery);
		session->newest_moved = MAX(session->newest_moved, msg->name);
		return;
	}
	window_restore(&session->window, delivery, (uint16_t) stored->key);
	if (delivery.msg != NULL)
		session_write_sent(session, window_find(&session->window, (uint16_t) stored->key));
	else
		session_write_id(session, RECORD_ACCEPTED, (uint16_t) stored->key);
}

void
session_take_filter(Session *session, const char *filter, const ImageRecord *stored,
                    const ImageRecord *progress)
{
	session_restore_filter(session, filter, stored, progress);

	SubscribeRequest request =
		session_read_filter(g_tree_lookup_node(session->filters, filter));

	session_write_subscribe(session, &request);
	rights_doubt(session);
	session_update_group(session, filter);
}

/* A client that is connected already was not checked for this filter. */
bool
session_takes_filter(Session *session, const char *filter, const ImageRecord *stored)
{
	if (session->client != NULL && !session_may_subscribe(session->client, filter)) {
		session->merge = MERGE_SUBSCRIBED;
		session_write_state(session);
		return false;
	}
	return is_arriving(session) ||
	       merge_takes_filter(session, filter, (uint8_t) image_read(stored).qos);
}

/* `session` is NULL if it has gone. */
static void
add_records(Session *session, const ImageSession *stored)
{
	GHashTableIter iter;
	gpointer       key, value;

	if (session != NULL && stored->filters != NULL) {
		g_hash_table_iter_init(&iter, stored->filters);
		while (g_hash_table_iter_next(&iter, &key, &value))
			if (session_takes_filter(session, key, value))
				session_take_filter(session, key, value,
				                    image_progress(stored, key));
	}
	if (is_arriving(session) && session->outlet == NULL && stored->incoming != NULL) {
		g_hash_table_iter_init(&iter, stored->incoming);
		while (g_hash_table_iter_next(&iter, &key, &value)) {
			received_restore(&session->received, (uint16_t) GPOINTER_TO_UINT(key),
			                 GPOINTER_TO_UINT(value));
			session_write_id(session, RECORD_INCOMING,
			                 (uint16_t) GPOINTER_TO_UINT(key));
		}
	}

	bool shares_loans = is_arriving(session) && !session_is_keeper(session);

	room_set_unlimited(true);
	for (const GList *link = stored->in_flight.head; link != NULL; link = link->next)
		loan_resolve(session, link->data, shares_loans, add_message);

	const GList *link = stored->waiting.head;

	for (; link != NULL && is_ahead(link->data); link = link->next)
		loan_resolve(session, link->data, shares_loans, add_message);
	if (session != NULL && link != stored->waiting.head)
		queue_put_ahead_first(&session->queue);
	if (session != NULL)
		sealed_take_over(session, stored);
	for (; link != NULL; link = link->next)
		loan_resolve(session, link->data, shares_loans, add_message);
	room_set_unlimited(false);
}

void
session_take_will(Session *session, const ImageRecord *stored, uint64_t left_ms)
{
	int64_t delay_ms;

	session_restore_will(session, stored, steady_stamp_at((int64_t) left_ms));
	session_write_will(session);
	delay_ms = (int64_t) will_delay_s(session->will) * 1000;
	worker_set_timer(
		worker_here(), &session_change_rare(session)->will_delay,
		vmq_now_ms() + CLAMP((int64_t) left_ms + delay_ms - steady_now_ms(), 0, delay_ms));
}

Session *
session_make(const SessionOwner *owner, const ImageSession *stored, const Record *settings)
{
	Session         *session = session_add(owner);
	g_autofree char *listener = record_dup(settings->listener);

	session->listener = g_intern_string(listener);
	session->is_durable = journal_is_open();
	session->expiry_s = (uint32_t) settings->interval_s;
	session->used = settings->stamp;
	session->cleaned = settings->message;
	keeper_load_former(session, settings);
	session->left_ms = settings->time_ms != 0 ? settings->time_ms : (uint64_t) steady_now_ms();
	session_await_client(session, steady_now_ms() - (int64_t) session->left_ms);
	session_write_state(session);
	if (stored->will != NULL)
		session_take_will(session, stored->will, settings->time_ms);
	return session;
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
		session_end(session);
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
	Image              *image = session_read_records(records, RECORDS_MOVED, &stored);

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
		session_free_records(image);
		return false;
	}
	if (!is_new && is_outdated(settings.stamp, session->cleaned)) {
		add_records(NULL, stored);
		session_free_records(image);
		return false;
	}
	if (is_new)
		session = session_make(&owner, stored, &settings);
	else
		merge_begin(session, stored);

	bool moves = is_new || (session->move == NULL && session->expiry_s > 0);

	if (moves)
		start_moving(session, ops, data);
	*addr = session->addr;
	add_records(session, stored);
	session_free_records(image);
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
decide_again(Session *session)
{
	Delivery delivery;

	for (uint32_t n = session->queue.n; n > 0 && queue_pop(&session->queue, &delivery); n--) {
		VmqGrant grant = delivery_grant(&delivery);
		bool     is_taken = !delivery.is_undecided;

		grant.qos = delivery.qos;
		grant.flags = MATCH_DURABLE | (delivery.retain ? VMQ_GRANT_RETAIN_AS_PUBLISHED : 0);
		delivery.is_undecided = false;
		if (is_taken || session_may_take(session, delivery.msg, &grant)) {
			session->newest_moved = MAX(session->newest_moved, delivery.msg->name);
			queue_push(&session->queue, delivery);
		} else {
			delivery_clear(&delivery);
		}
	}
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
	decide_again(session);
	return true;
}

void
vmq_session_add(VmqAddr addr, VmqBytes records)
{
	const ImageSession *stored;
	Image              *image = session_read_records(records, RECORDS_MOVED, &stored);
	Session            *session = session_find_at(addr);

	if (image == NULL)
		return;
	add_records(session != NULL && session->left == NULL ? session : NULL, stored);
	session_free_records(image);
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
session_give_renamed(Session *session, const VmqMsg *msg, const VmqGrant *grant)
{
	g_autoptr(VmqMsg) later = loan_copy(msg);
	VmqGrant again = *grant;

	durable_drop(session->addr, (VmqMsg *) msg, grant->group);
	again.flags &= ~(unsigned) MATCH_DURABLE;
	session_give(session, later, &again);
	session->newest_moved = MAX(session->newest_moved, later->name);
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
		member_give_back(session);
	}
}
