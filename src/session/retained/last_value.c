/* SPDX-License-Identifier: Apache-2.0 */
/* last_value.c - makes a subscriber end with the retained message that the store has */
#include "session/retained/last_value.h"

#include "base/container.h"
#include "base/hash.h"
#include "core/common/core.h"
#include "core/storage/durable.h"
#include "core/storage/retained.h"
#include "route/router.h"
#include "run/worker.h"
#include "session/session_priv.h"

#include <vibemq/hash.h>

/* Repetitions cost a pass through the queue. So they wait until it is this short, or for this time. */
#define SHORT_QUEUE 100
#define PATIENCE_MS 1000

/* QoS 0 and 2 promise no duplicates. A busy topic soon has another message, so only one that is quiet so long is repeated. */
#define QUIET_MS 2000

/* The last message of a topic that a client was sent. */
typedef struct {
	VmqStamp stamp;
	VmqStamp newest; /* Session.newest_value at that time */
	uint64_t content;
	int64_t  quiet_ms; /* it is not due before; 0 if it need not wait */
	bool     is_due;   /* it was noted before the workers were asked */
} Sent;

/*
 * Another worker may have stored a message that it has still to pass on. Its repetition would overtake the earlier
 * messages of its publisher, so all workers first end their turns.
 */
typedef struct LateValues {
	Session    *session; /* NULL: on_workers_done() only has to free this */
	GHashTable *sent;    /* by topic */
	int64_t     since_ms;
	bool        may_be_due; /* a note may have passed its quiet_ms */
	Timer       quiet;
	enum { LATE_NOTED, LATE_AWAITS_WORKERS, LATE_DUE } state;
} LateValues;

static char *
dup_topic(const VmqMsg *msg)
{
	return g_strndup((const char *) msg_topic(msg).data, msg->topic_size);
}

/* ---- finding late messages ---- */

/* All clearings are equal, because a tombstone has lost its properties. */
static uint64_t
hash_content(const VmqMsg *msg)
{
	return msg->payload_size > 0 ? hash_bytes(msg_rest(msg)) : 0;
}

/* Two nodes can give the same stamp, so only the content tells whether `stored` is another message. */
static bool
is_overtaken(const Sent *sent, const VmqMsg *stored)
{
	return stored != NULL && stored->stamp >= sent->stamp && stored->stamp <= sent->newest &&
	       hash_content(stored) != sent->content;
}

/* The messages of one worker of one node stay in their order. */
static bool
is_followed_by(const VmqMsg *msg, const VmqMsg *stored)
{
	return stored != NULL && stored->stamp > msg->stamp &&
	       (core.node_id == NULL || msg_knows_origin(msg)) &&
	       msg->publisher.worker == stored->publisher.worker &&
	       g_strcmp0(msg_origin(msg), msg_origin(stored)) == 0;
}

/* Notes that the client gets `msg`. Returns false if it cannot be late, which is the usual case. */
static bool
note_stamp(Session *session, const VmqMsg *msg)
{
	bool is_newest = msg->stamp > session->newest_value;

	session->newest_value = MAX(session->newest_value, msg->stamp);
	return !is_newest && session->kind == SESSION_CLIENT &&
	       (session->move != NULL || !retained_is_current(msg));
}

/* A late message needs no repetition if `next` follows it, because that is checked when it is sent. */
static void
forget_topic(LateValues *late, const Delivery *next)
{
	if (late != NULL && next->msg->retain && !next->is_shared) {
		g_autofree char *topic = dup_topic(next->msg);

		g_hash_table_remove(late->sent, topic);
	}
}

static GHashTable *
new_notes(void)
{
	return g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
}

static void
on_quiet(Timer *timer)
{
	LateValues *late = container_of(timer, LateValues, quiet);

	late->may_be_due = true;
	worker_at_turn_end(worker_here(), TURN_WORK,
	                   &session_change_rare(late->session)->continue_scans);
}

void
last_value_note_sent(Session *session, const Delivery *delivery)
{
	const VmqMsg *msg = delivery->msg;

	forget_topic(session->rare->late_values, delivery);
	if (delivery->is_shared || !note_stamp(session, msg))
		return;

	g_autoptr(VmqMsg) stored = retained_find(core.retained, msg_topic(msg));
	bool must_wait = delivery->qos == 0 || (stored != NULL && stored->qos != 1);
	Sent sent = {msg->stamp, session->newest_value, hash_content(msg),
	             must_wait ? vmq_now_ms() + QUIET_MS : 0};

	/* During a move, the old node may pass a message on before this node has stored it. */
	if (is_followed_by(msg, stored) || (session->move == NULL && !is_overtaken(&sent, stored)))
		return;

	SessionRare *rare = session_change_rare(session);

	if (rare->late_values == NULL) {
		rare->late_values = g_new(LateValues, 1);
		*rare->late_values =
			(LateValues){session, new_notes(), vmq_now_ms(), .quiet.func = on_quiet};
	}
	g_hash_table_insert(rare->late_values->sent, dup_topic(msg),
	                    g_memdup2(&sent, sizeof(sent)));
	rare->late_values->may_be_due |= !must_wait;
	worker_at_turn_end(worker_here(), TURN_WORK, &rare->continue_scans);
}

/* ---- repeating ---- */

/* The repetition is a copy, because the journal sorts a queue by the names of its messages. */
static void
repeat(Session *session, const char *topic, const Sent *sent, void (*offer)(Session *, Delivery))
{
	g_autoptr(VmqMsg) stored = retained_find(core.retained, vmq_bytes(topic));
	Matches own = {0}; /* without shared subscriptions and those with No Local */

	if (is_overtaken(sent, stored) && !msg_is_expired(stored, vmq_now_ms()))
		router_match_own(core.router, vmq_bytes(topic), session->addr, &own);

	uint8_t qos = own.n > 0 ? MIN(own.items[0].qos, stored->qos) : 2;

	/* QoS 2 allows no duplicate, and an offline client gets nothing with QoS 0. */
	if ((qos == 1 || (qos == 0 && session->outlet != NULL)) && !vmq_msg_is_withheld(stored)) {
		g_autoptr(VmqMsg) copy = durable_duplicate(stored);
		VmqGrant grant = match_grant(&own.items[0], own.ids);

		offer(session,
		      delivery_new(copy, &grant, qos, grant.flags & VMQ_GRANT_RETAIN_AS_PUBLISHED));
	}
	matches_free(&own);
}

void
late_values_free(LateValues *late)
{
	g_hash_table_unref(late->sent);
	worker_stop_timer(worker_here(), &late->quiet);
	late->session = NULL;
	if (late->state != LATE_AWAITS_WORKERS)
		g_free(late);
}

static void
on_workers_done(void *data)
{
	LateValues *late = data;

	g_assert(late->state == LATE_AWAITS_WORKERS);
	late->state = LATE_DUE;
	if (late->session != NULL)
		worker_at_turn_end(worker_here(), TURN_WORK,
		                   &session_change_rare(late->session)->continue_scans);
	else
		g_free(late);
}

/* A message that is stored after this call comes by itself. */
static void
make_due(gpointer topic, gpointer value, G_GNUC_UNUSED gpointer unused)
{
	Sent *sent = value;

	if (vmq_now_ms() < sent->quiet_ms)
		return;

	g_autoptr(VmqMsg) stored = retained_find(core.retained, vmq_bytes(topic));

	sent->newest = MIN(sent->newest, stored != NULL ? stored->stamp : 0);
	sent->is_due = true;
}

/* Moves the notes that need a repetition now to `due`. */
static void
take_due(const Session *session, LateValues *late, GHashTable *due)
{
	GHashTableIter iter;
	gpointer       topic, sent;

	for (uint32_t i = 0; i < queue_size_in_memory(&session->queue).n; i++)
		forget_topic(late, queue_peek_in_memory(&session->queue, i));
	g_hash_table_iter_init(&iter, late->sent);
	while (g_hash_table_iter_next(&iter, &topic, &sent)) {
		/* An offline client would not get a repetition with QoS 0, so that waits for its return. */
		if (session->outlet != NULL ? ((const Sent *) sent)->is_due
		                            : ((const Sent *) sent)->quiet_ms == 0) {
			g_hash_table_iter_steal(&iter);
			g_hash_table_insert(due, topic, sent);
		}
	}
	late->since_ms = vmq_now_ms();
}

void
last_value_repeat(Session *session, void (*offer)(Session *, Delivery))
{
	LateValues *late = session->rare->late_values;

	if (late == NULL || session->move != NULL)
		return;

	g_autoptr(GHashTable) due = new_notes();
	GHashTableIter iter;
	gpointer       topic, sent;

	if (late->state == LATE_DUE || session->outlet == NULL)
		take_due(session, late, due);
	if (late->state == LATE_DUE)
		late->state = LATE_NOTED;
	if (g_hash_table_size(late->sent) == 0) {
		g_clear_pointer(&session_change_rare(session)->late_values, late_values_free);
	} else if (!late->may_be_due || session->outlet == NULL) {
		if (late->quiet.place == 0 && session->outlet != NULL)
			worker_set_timer(worker_here(), &late->quiet, vmq_now_ms() + QUIET_MS / 2);
	} else if (late->state == LATE_NOTED && !queue_has_segments(&session->queue) &&
	           (queue_size(&session->queue).n <= SHORT_QUEUE ||
	            vmq_now_ms() - late->since_ms >= PATIENCE_MS)) {
		g_hash_table_foreach(late->sent, make_due, NULL);
		late->may_be_due = false;
		late->state = LATE_AWAITS_WORKERS;
		vmq_retire(late, on_workers_done);
	}

	/* This comes last, because an offer can lead to this function again. */
	g_hash_table_iter_init(&iter, due);
	while (g_hash_table_iter_next(&iter, &topic, &sent))
		repeat(session, topic, sent, offer);
}
