/* SPDX-License-Identifier: Apache-2.0 */
/* load.c - makes a session from its records: after a restart, in a move, and from a backup */
#include "session/storage/load.h"

#include "base/clock.h"
#include "core/plugins/outcome.h"
#include "journal/follow.h"
#include "journal/journal.h"
#include "journal/steady.h"
#include "session/limits/room.h"
#include "session/moves/dedup.h"
#include "session/outcomes/remains.h"

static const struct {
	bool is_foreign; /* this journal lacks it, and other rules have allowed its subscriptions */
	bool resumes_scans; /* the retained messages of a backup have new stamps */
	bool sends_at_once; /* its client may be connected before all of it has come */
} rules[] = {
	[FROM_JOURNAL] = {.resumes_scans = true},
	[FROM_MOVE] = {.is_foreign = true, .resumes_scans = true, .sends_at_once = true},
	[FROM_BACKUP] = {.is_foreign = true},
};

/* Whether the records join a session that has a life of its own here: see merge.c. */
static bool
is_merged(const Session *session, Origin origin)
{
	if (origin == FROM_JOURNAL)
		return false;
	return session->merge != MERGE_NONE ||
	       (origin == FROM_MOVE ? session->move == NULL : session->outlet != NULL);
}

/* ---- the session ---- */

Session *
load_session(const Record *settings, const ImageRecord *will, Origin origin)
{
	g_autofree char *client_id = record_dup(settings->client_id);
	g_autofree char *mount = record_dup(settings->mount);
	g_autofree char *username = record_dup(settings->username);
	g_autofree char *listener = record_dup(settings->listener); /* or the name of its move */
	SessionOwner     owner = {client_id, g_intern_string(mount), username};
	bool             is_foreign = rules[origin].is_foreign;
	bool     has_left = !is_foreign && settings->flags & RECORD_LEFT && listener != NULL;
	Session *session = has_left ? session_add_left(&owner, listener) : session_add(&owner);

	session->listener = has_left ? NULL : g_intern_string(listener);
	session->is_durable = !is_foreign || journal_is_open();
	session_weigh(session, -1);
	session->expiry_s = (uint32_t) settings->interval_s;
	session_weigh(session, 1);
	session->used = settings->stamp;
	session->cleaned = settings->message;
	/* A client that was connected at a crash has left now. */
	session->left_ms = settings->time_ms != 0 ? settings->time_ms : (uint64_t) steady_now_ms();
	group_queue_load_former(session, settings);
	if (session->kind == SESSION_DELAYED)
		session_change_rare(session)->was_moved =
			origin == FROM_MOVE || settings->flags & RECORD_MOVED;
	if (is_foreign) {
		session_await_client(session, steady_now_ms() - (int64_t) session->left_ms);
	} else {
		session->merge = settings->flags & RECORD_MERGED ? MERGE_SUBSCRIBED : MERGE_NONE;
		events_restore(session, settings);
	}
	session_write_state(session); /* with its new address */
	if (will != NULL)
		stored_resume_will(session, will, settings->time_ms);
	return session;
}

/* ---- subscriptions ---- */

/* `stored` is RECORD_PROGRESS. If it is NULL, all messages are sent. */
static void
load_scan(Session *session, const SubscribeRequest *request, const ImageRecord *stored)
{
	session_add_scan(session, request);
	if (stored == NULL)
		return;

	Record       record = image_read(stored);
	ScanProgress progress = {
		.newest = record.message,
		.is_moved = session->move != NULL || record.flags & RECORD_MOVED,
		.places = record.places,
	};

	retained_scans_set_progress(session->scans, request->filter, &progress);
}

static void
load_filter(Session *session, const ImageSession *stored, const char *filter, Record record,
            Origin origin)
{
	SubscribeRequest request = {
		.filter = filter, .qos = (uint8_t) record.qos, .id = (uint32_t) record.id};

	/* A client that is connected already was not checked for this filter. */
	if (session->client != NULL && !session_may_subscribe(session->client, request)) {
		session->merge = MERGE_SUBSCRIBED;
		session_write_state(session);
		return;
	}
	if (is_merged(session, origin) && !merge_takes_filter(session, filter, request.qos))
		return;
	if (record.flags & RECORD_NO_LOCAL)
		request.flags |= VMQ_GRANT_NO_LOCAL;
	if (record.flags & RECORD_RETAIN_AS_PUBLISHED)
		request.flags |= VMQ_GRANT_RETAIN_AS_PUBLISHED;
	if (origin == FROM_MOVE && !is_merged(session, origin) &&
	    (record.stamp != 0 || record.count != 0))
		consent_load(rights_need_consent(session), filter, &record, vmq_now_ms());
	session_add_filter(session, &request);
	if (record.flags & RECORD_SCAN)
		load_scan(session, &request,
		          rules[origin].resumes_scans ? image_progress(stored, filter) : NULL);
	if (rules[origin].is_foreign) {
		session_write_subscribe(session, &request);
		rights_doubt(session);
	}
	session_update_group(session, filter);
}

void
load_subscriptions(Session *session, const ImageSession *stored, Origin origin)
{
	GHashTableIter iter;
	gpointer       key, value;

	if (stored->filters != NULL) {
		g_hash_table_iter_init(&iter, stored->filters);
		while (g_hash_table_iter_next(&iter, &key, &value))
			load_filter(session, stored, key, image_read(value), origin);
	}
	if (stored->incoming == NULL || is_merged(session, origin) || session->outlet != NULL)
		return;
	g_hash_table_iter_init(&iter, stored->incoming);
	while (g_hash_table_iter_next(&iter, &key, &value)) {
		uint16_t packet_id = (uint16_t) GPOINTER_TO_UINT(key);

		received_add(&session->received, packet_id, GPOINTER_TO_UINT(value));
		if (rules[origin].is_foreign)
			session_write_id(session, RECORD_INCOMING, packet_id);
	}
}

/* ---- messages ---- */

static bool
is_ahead(const ImageDelivery *stored)
{
	return !stored->is_sent && image_read(stored->record).flags & RECORD_AHEAD;
}

static void
load_in_flight(Session *session, const ImageDelivery *stored, Origin origin)
{
	uint16_t packet_id = (uint16_t) stored->key;
	bool     is_foreign = rules[origin].is_foreign;
	Delivery delivery = stored_make_delivery(stored);

	delivery.is_written = !is_foreign && delivery.msg != NULL;
	window_restore(&session->window, delivery, packet_id);
	if (is_foreign && delivery.msg != NULL)
		session_write_sent(session, window_find(&session->window, packet_id), false);
	else if (is_foreign)
		session_write_id(session, RECORD_ACCEPTED, packet_id);
}

/* The limits of queues do not apply: the message was accepted before. */
static void
load_waiting(Session *session, const ImageDelivery *stored, Origin origin)
{
	Delivery delivery = stored_make_delivery(stored);

	if (rules[origin].sends_at_once) {
		session_receive(session, delivery);
		session->newest_moved = clock_stamp_new();
		return;
	}
	if (origin == FROM_JOURNAL)
		dedup_offer(delivery.msg, stored->message->refs);
	delivery.is_written = !rules[origin].is_foreign;
	delivery.is_undecided = delivery.is_written && session->note != NULL &&
	                        !delivery.is_ahead &&
	                        !(image_read(stored->record).flags & RECORD_DECIDED);
	queue_add(&session->queue, delivery, delivery.is_written ? QUEUE_RESTORED : QUEUE_BACK);
	queue_recheck_all(&session->queue);
}

static void
load_message(Session *session, const ImageDelivery *stored, Origin origin)
{
	/* Even a new broker has the sessions of its bridges and exports. */
	bool is_own =
		origin == FROM_BACKUP && !session_rules(session)->has_user && !stored->is_sent;

	/* A connected client may use the packet identifier. In a move, this node may have had it before a restart. */
	bool is_sent = stored->is_sent && session->outlet == NULL;
	bool is_known = is_sent && origin != FROM_JOURNAL &&
	                window_find(&session->window, (uint16_t) stored->key) != NULL;

	if (is_merged(session, origin) && !is_own)
		merge_add_message(session, stored);
	else if (is_sent && !is_known)
		load_in_flight(session, stored, origin);
	else if (stored->message != NULL && !(is_known && origin == FROM_MOVE))
		load_waiting(session, stored, origin);
}

/*
 * A job returns through the router, and so comes before those that wait here. But it has to keep its
 * place if its group is merged, or if the queue has segments.
 */
static void
load_moved_message(Session *session, const ImageDelivery *stored)
{
	if (session->kind != SESSION_GROUP_QUEUE)
		load_message(session, stored, FROM_MOVE);
	else if (session->rare->scheduler != NULL && !stored->is_sent &&
	         (scheduler_is_merged(session->rare->scheduler) ||
	          queue_has_segments(&session->queue) || is_ahead(stored)))
		group_queue_take_over(session, stored);
	else
		merge_add_message(NULL, stored);
}

/* Gives `stored` the message that this node has for it, in `resolved`, with a reference. False: it is lost. */
static bool
resolve(ImageDelivery *stored, ImageMessage *resolved, Dedup *dedup)
{
	if (stored->message == NULL)
		return true;

	VmqMsg *msg = dedup_resolve(dedup, stored);

	if (msg == NULL)
		return false;
	*resolved = *stored->message;
	resolved->object = msg;
	stored->message = resolved;
	stored->is_placed = msg->is_interned || msg->name != 0;
	return true;
}

static void
load_foreign(Session *session, ImageDelivery stored, Origin origin, Dedup *dedup)
{
	ImageMessage resolved = {0};

	if (!resolve(&stored, &resolved, dedup))
		return;
	if (origin == FROM_MOVE)
		load_moved_message(session, &stored);
	else
		load_message(session, &stored, origin);
	vmq_msg_unref(resolved.object);
}

static void
load_list(Session *session, const GList *first, const GList *end, Origin origin, Dedup *dedup)
{
	for (const GList *link = first; link != NULL && link != end; link = link->next)
		if (rules[origin].is_foreign)
			load_foreign(session, *(const ImageDelivery *) link->data, origin, dedup);
		else
			load_message(session, link->data, origin);
}

static void
load_segments(Session *session, const ImageSession *stored, Origin origin)
{
	if (origin == FROM_JOURNAL)
		queue_add_segments(&session->queue, stored, SEGMENTS_RESTORED);
	else if (origin == FROM_MOVE && session->kind == SESSION_GROUP_QUEUE)
		group_queue_take_segments(session, stored);
	else if (origin == FROM_MOVE) /* a backup has the messages instead */
		queue_add_segments(&session->queue, stored,
		                   session->merge == MERGE_SUBSCRIBED ? SEGMENTS_MERGED
		                                                      : SEGMENTS_MOVED);
}

/*
 * A crash can lose the last SENT records of a single broker. These messages still get the same packet
 * identifiers and the DUP flag [MQTT-4.4.0-1].
 */
static void
resume_sending(Session *session, const ImageSession *stored)
{
	if (stored->last_id != 0)
		session->window.last_id = stored->last_id;
	if (stored->waiting.length > 0 && image_read(stored->settings).time_ms == 0)
		session_change_rare(session)->n_maybe_sent = stored->waiting.length;
}

/*
 * Without a message in flight, a cluster does not know the last packet identifier. But libmosquitto
 * keeps a second copy of a message with QoS 2 that was sent again, and later delivers that instead of
 * the next message with the same identifier. So they must not begin with 1 after each move.
 */
static void
avoid_recent_ids(Session *session)
{
	if (session->window.last_id == 0)
		session->window.last_id = (uint16_t) (clock_wall_ms() % UINT16_MAX);
}

void
load_messages(Session *session, const ImageSession *stored, Origin origin)
{
	const GList *tail = stored->waiting.head;
	bool         shares = rules[origin].is_foreign && !is_merged(session, origin) &&
	              session->kind != SESSION_GROUP_QUEUE;
	Dedup dedup = dedup_begin(shares ? session : NULL, stored);

	while (tail != NULL && is_ahead(tail->data))
		tail = tail->next;
	room_set_unlimited(origin == FROM_MOVE);
	load_list(session, stored->in_flight.head, NULL, origin, &dedup);
	if (origin == FROM_JOURNAL && !follow_exists())
		resume_sending(session, stored);
	else if (origin != FROM_BACKUP)
		avoid_recent_ids(session);
	load_list(session, stored->waiting.head, tail, origin, &dedup);
	if (stored->segments.length > 0)
		load_segments(session, stored, origin);
	load_list(session, tail, NULL, origin, &dedup);
	dedup_end(&dedup);
	room_set_unlimited(false);
	group_queue_update(session);
}

/* ---- a session that ends as it arrives ---- */

static void
discard_list(const GQueue *list, VmqOutcome outcome, Dedup *dedup)
{
	for (const GList *link = list->head; link != NULL; link = link->next) {
		ImageDelivery stored = *(const ImageDelivery *) link->data;
		ImageMessage  resolved = {0};

		if (stored.message == NULL || !resolve(&stored, &resolved, dedup))
			continue;

		Delivery delivery = stored_make_delivery(&stored);

		outcome.msg = delivery.msg;
		outcome.was_sent = stored.is_sent;
		if (delivery.is_shared &&
		    !(stored.is_sent && delivery.qos == 2)) /* [MQTT-4.8.2-5] */
			member_return_stored(&stored, &delivery);
		else
			outcomes_add(&outcome);
		delivery_clear(&delivery);
		vmq_msg_unref(resolved.object);
	}
}

void
load_discard(const SessionOwner *owner, const ImageSession *stored, const char *why)
{
	VmqOutcome outcome = {VMQ_OUTCOME_SESSION_ENDED, .why = why};
	Dedup      dedup = dedup_begin(NULL, stored);

	outcome_set_receiver(&outcome, owner);
	room_set_unlimited(true);
	discard_list(&stored->in_flight, outcome, &dedup);
	discard_list(&stored->waiting, outcome, &dedup);
	room_set_unlimited(false);
	dedup_end(&dedup);
	remains_inherit_stored(owner, stored, why);
}
