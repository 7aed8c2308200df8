/* SPDX-License-Identifier: Apache-2.0 */
/* delayed.c - keeps delayed messages, and publishes them when they are due */
#include "session/delayed/delayed.h"

#include "base/clock.h"
#include "core/common/hold.h"
#include "core/common/hooks.h"
#include "core/plugins/access.h"
#include "core/plugins/outcome.h"
#include "core/publish.h"
#include "core/watch/losses.h"
#include "core/watch/trace.h"
#include "journal/journal.h"
#include "mqtt/packet.h"
#include "mqtt/property.h"
#include "route/dispatch.h"
#include "session/delayed/prefix.h"
#include "session/delayed/quota.h"
#include "session/delayed/schedule.h"
#include "session/delayed/tokens.h"
#include "session/errand.h"

#include <internal/compose.h>
#include <vibemq/broker.h>
#include <vibemq/log.h>

/* One turn publishes at most so many messages, and takes at most so many publish_steps(). */
#define PUBLISH_AT_ONCE 500
#define STEPS_AT_ONCE   10000

/* The wall clock may be set, so it is read again after this time at the latest. */
#define CLOCK_CHECK_MS 1000

/* How often a due message checks whether it still has to wait. */
#define RETRY_MS 20

#define LOG_MS 10000

#define RESERVED_TOPIC "its topic is reserved, or a plugin has made it invalid"

static struct {
	VmqCounter accepted, published, cancelled, lost;
} counters;

static DelayedBanFunc check_bans;

/* ---- accepting ---- */

static char *
copy_or_null(VmqBytes text)
{
	return text.size > 0 ? g_strndup((const char *) text.data, text.size) : NULL;
}

/* As for the will of an offline session, no service is asked, and a token need not be valid any more. */
static const char *
find_revocation(const VmqDraft *draft, const VmqClient *sender)
{
	VmqClient absent = access_describe_absent(sender->id, sender->username, sender->listener);
	g_autofree char *topic = copy_or_null(draft->topic);
	VmqAccess        access = {.kind = VMQ_ACCESS_PUBLISH,
	                           .topic = topic,
	                           .qos = draft->qos,
	                           .retain = draft->retain};

	absent.mount = sender->mount;
	absent.checked_by = sender->checked_by;
	absent.has_lost_data = sender->has_lost_data;
	if (check_bans(sender, sender->mount) != NULL)
		return "its sender is banned";
	if (access_is_user_gone(&absent, true))
		return "its sender cannot log in any more";
	if (!access_ask(&absent, true, &access))
		return "its sender may no longer publish to the topic";
	return NULL;
}

static const char *
find_refusal(const VmqMsg *stored)
{
	Delayed message;

	if (stored == NULL)
		return "it is too large";
	if (!dispatch_is_open(core.router))
		return "the broker is stopping";
	delayed_unpack(stored, &message);

	const char *why = delayed_quota_check(&message, msg_bytes(stored));

	vmq_counter_add(core.counters.delayed_refused, why != NULL);
	return why;
}

static const char *
name_publisher(const VmqDraft *draft, const char *operator_name)
{
	if (draft->client != NULL)
		return draft->client->id;
	return operator_name != NULL ? TRACE_OPERATOR : "-";
}

DelayedResult
delayed_keep(const VmqDraft *draft, int64_t due_ms, const char *operator_name)
{
	VmqReason   reason = publish_check_topic(draft);
	const char *doom = vmq_reason_is_failure(reason) ? RESERVED_TOPIC
	                   : delayed_needs_right(draft)  ? find_revocation(draft, draft->client)
	                                                 : NULL;

	if (doom != NULL) {
		vmq_counter_add(core.counters.publishes_refused, reason == VMQ_REASON_SUCCESS);
		vmq_warn_limited(
			LOG_MS, "delayed",
			"a delayed message of client=%s was refused, as it would be dropped "
			"when it is due: %s",
			name_publisher(draft, operator_name), doom);
		return (DelayedResult){
			reason != VMQ_REASON_SUCCESS ? reason : VMQ_REASON_NOT_AUTHORIZED, doom};
	}

	DelayedId id = schedule_make_id(due_ms);
	g_autoptr(VmqMsg) stored = delayed_pack(draft, id, operator_name);
	const char *why = publish_is_closed(draft) /* it cannot be refused when it is due */
	                          ? "memory for the queues of absent clients is used up"
	                          : find_refusal(stored);

	if (why != NULL) {
		vmq_warn_limited(LOG_MS, "delayed",
		                 "a delayed message of client=%s was refused, because %s; "
		                 "\"vibemqctl delayed\" lists those that wait",
		                 name_publisher(draft, operator_name), why);
		return (DelayedResult){VMQ_REASON_QUOTA_EXCEEDED, why};
	}

	reason = publish_check_room(draft, stored);
	if (vmq_reason_is_failure(reason))
		return (DelayedResult){reason, "the disk of the journal is full"};

	Session *session =
		schedule_find_session() ?: errand_new(SESSION_DELAYED, "", NULL)->session;

	queue_add(&session->queue, delivery_new(stored, &(VmqGrant){0}, 1, false), QUEUE_BACK);
	schedule_update();

	Scheduled *added = schedule_find(id);

	if (added != NULL && added->stored == stored)
		added->is_relative = delayed_is_relative(due_ms);
	errand_wake(errand_of(session), MIN(due_ms - clock_wall_ms(), CLOCK_CHECK_MS));
	vmq_counter_add(counters.accepted, 1);
	if (trace_is_on())
		trace_decision(name_publisher(draft, operator_name), "delayed", stored, draft->qos,
		               NULL);
	return (DelayedResult){VMQ_REASON_SUCCESS, .id = id};
}

/* ---- messages that are not published ---- */

static bool
has_id(VmqBytes properties)
{
	for (MqttProperty one; mqtt_property_next(&properties, &one);)
		if (one.id == MQTT_PROP_USER && bytes_equal(one.name, vmq_bytes(VMQ_ID_PROPERTY)))
			return true;
	return false;
}

/* The receipts of a message have the identifier that the command publish has returned. `delayed` may point into the result. */
static Buf
unpack_with_id(const VmqMsg *stored, Delayed *delayed)
{
	Buf  properties = {0};
	char id[DELAYED_ID_DIGITS + 1];

	if (!delayed_unpack(stored, delayed) || delayed->operator_name.size == 0 ||
	    !outcomes_are_on() || !outcomes_want(stored) || has_id(delayed->draft.properties))
		return properties;
	delayed_print_id(delayed->id, id);
	buf_append_bytes(&properties, delayed->draft.properties);
	mqtt_property_append_user(&properties, vmq_bytes(VMQ_ID_PROPERTY), vmq_bytes(id));
	delayed->draft.properties = buf_bytes(&properties);
	return properties;
}

/* Plugins get the message as it would have been published. */
static void
report(const VmqMsg *stored, VmqOutcomeKind kind, const char *why)
{
	Delayed message;

	if (!outcomes_are_on() || !outcomes_want(stored))
		return;

	Buf properties = unpack_with_id(stored, &message);
	g_autoptr(VmqMsg) msg = vmq_msg_new(&message.draft);

	buf_free(&properties);
	outcomes_add(&(VmqOutcome){kind, msg, .why = why});
}

static void
note_loss(uint64_t n, const char *why)
{
	vmq_counter_add(counters.lost, (int64_t) n);
	vmq_losses_note(VMQ_LOSS_OF_SERVICE, &(VmqConsumer){"queue", DELAYED_PREFIX, NULL}, n, why);
}

void
delayed_cancel(GPtrArray *messages)
{
	for (guint i = 0; i < messages->len; i++)
		report(((const Scheduled *) messages->pdata[i])->stored, VMQ_OUTCOME_WITHDRAWN,
		       "the delayed message was cancelled");
	vmq_counter_add(counters.cancelled, messages->len);
	schedule_remove(messages);
}

static void
abandon(Errand *errand)
{
	static const char why[] = "the broker has stopped, and has no journal to keep them";

	const Queue    *queue = &errand->session->queue;
	const Delivery *delivery;

	if (queue_is_empty(queue))
		return;
	for (uint32_t i = 0; (delivery = queue_peek_in_memory(queue, i)) != NULL; i++)
		report(delivery->msg, VMQ_OUTCOME_DROPPED, why);
	note_loss(queue_size(queue).n, why);
	vmq_warn("delayed",
	         "%" G_GUINT64_FORMAT
	         " delayed messages are lost, because %s; add the plugin persist",
	         queue_size(queue).n, why);
}

/* ---- publishing ---- */

static void
drop(const Scheduled *due, const char *why)
{
	VmqBytes topic = msg_topic(due->stored);

	note_loss(1, why);
	report(due->stored, VMQ_OUTCOME_DROPPED, why);
	vmq_warn_limited(LOG_MS, "delayed", "a delayed message is lost, because %s: topic=%.*s",
	                 why, (int) topic.size, (const char *) topic.data);
}

/* The expiry counts from the due time. Returns false if it has passed. */
static bool
shorten_expiry(VmqDraft *draft, int64_t late_ms)
{
	int64_t late_s = late_ms / 1000;

	if (draft->expiry_s == VMQ_NO_EXPIRY || late_s == 0)
		return true;
	if (late_s >= draft->expiry_s)
		return false;
	draft->expiry_s -= (uint32_t) late_s;
	return true;
}

/* Its session is the publisher, so that a slow receiver can throttle that like a client. */
static void
publish(const Scheduled *due, Delayed message, int64_t now_ms)
{
	if (!shorten_expiry(&message.draft, now_ms - due->due_ms)) {
		vmq_counter_add(core.counters.dropped_expired, 1);
		report(due->stored, VMQ_OUTCOME_EXPIRED, "it could not be published in time");
		return;
	}

	g_autofree char *id = copy_or_null(message.client_id),
			*user = copy_or_null(message.username);
	g_autofree char *listener = copy_or_null(message.listener),
			*mount = copy_or_null(message.mount);
	g_autofree char *address = copy_or_null(message.address);
	VmqClient        client = {.id = id ?: "",
	                           .username = user,
	                           .address = address ?: "-",
	                           .protocol = MQTT_V5,
	                           .checked_by = message.checked_by,
	                           .listener = g_intern_string(listener),
	                           .mount = g_intern_string(mount),
	                           .has_lost_data = message.had_own_grants};
	const char      *why = message.needs_right
	                               ? find_revocation(&message.draft, &client)
	                               : delayed_check_token(message.token_key, message.draft.topic,
	                                                     due->session->rare->was_moved);

	if (why != NULL) {
		drop(due, why);
		return;
	}
	message.draft.client = message.has_client ? &client : NULL;
	message.draft.publisher = due->session->addr;

	VmqReason reason = publish_delayed(&message.draft);

	/* With Quota exceeded it was delivered, but not retained; that has its own counter. */
	if (!vmq_reason_is_failure(reason) || reason == VMQ_REASON_QUOTA_EXCEEDED)
		vmq_counter_add(counters.published, 1);
	else
		drop(due, RESERVED_TOPIC);
}

static bool
has_room_on_disk(const Scheduled *due)
{
	if (!journal_is_open() || journal_has_room(msg_bytes(due->stored), false))
		return true;
	vmq_warn_limited(60000, "delayed",
	                 "delayed messages are late, because the disk of the journal is full. Free "
	                 "some space");
	return false;
}

/* Until the node is ready, other nodes may still bring users, roles and bans. */
static bool
has_to_wait(const Scheduled *due)
{
	return !hooks_were_ready() || hold_explain() != NULL || due->session->n_throttles > 0 ||
	       !has_room_on_disk(due);
}

/* The journal gets each new message before the removal of the stored one, so a crash loses none. */
static void
publish_due(int64_t now_ms)
{
	g_autoptr(GPtrArray) done = g_ptr_array_new();
	uint64_t   first_step = publish_steps();
	Scheduled *next = schedule_next_due(NULL);

	while (next != NULL && next->due_ms <= now_ms && !has_to_wait(next) &&
	       done->len < PUBLISH_AT_ONCE && publish_steps() - first_step < STEPS_AT_ONCE) {
		Delayed message;
		Buf     properties = unpack_with_id(next->stored, &message);

		publish(next, message, now_ms);
		buf_free(&properties);
		g_ptr_array_add(done, next);
		next = schedule_next_due(next);
	}
	schedule_remove(done);
}

/*
 * A node does not know at once that it is cut off, or that it was frozen and has been replaced. But
 * then no record of it becomes safe. So each batch begins with a record, the *probe*, and waits for
 * that. A probe counts only while this worker keeps looking at it: a longer gap may be a freeze.
 */
#define PROBE_MAX_GAP_MS 500

static _Thread_local struct {
	uint64_t unit;
	int64_t  valid_until_ms; /* 0: there is no probe */
} probe;

static bool
owns_journal(Session *session)
{
	if (vmq_now_ms() >= probe.valid_until_ms) {
		session_write_state(session);
		probe.unit = journal_unit();
	}

	bool is_safe = journal_is_safe(probe.unit);

	probe.valid_until_ms = is_safe ? 0 : vmq_now_ms() + PROBE_MAX_GAP_MS;
	return is_safe;
}

/* All errands of a worker share one schedule, so whichever is called publishes for all of them. */
static int64_t
work(Errand *errand)
{
	int64_t now_ms = clock_wall_ms(); /* first, as the clock may be set ahead at any time */

	queue_fetch(&errand->session->queue);
	if (schedule_update() == SCHEDULE_LOADING)
		return 0;

	const Scheduled *first = schedule_next_due(NULL);

	if (first == NULL || first->due_ms > now_ms)
		return first != NULL ? MIN(first->due_ms - now_ms, CLOCK_CHECK_MS) : CLOCK_CHECK_MS;
	if (has_to_wait(first))
		return RETRY_MS;
	if (owns_journal(first->session))
		publish_due(now_ms);
	return 0;
}

/* ---- the rest ---- */

uint64_t
delayed_count_matching(const char *filter)
{
	uint64_t n = 0;

	schedule_update();
	for (const Scheduled *at = schedule_find((DelayedId){0}); at != NULL;
	     at = schedule_find(schedule_id_after(at->id)))
		n += vmq_filter_matches(filter, msg_topic(at->stored));
	return n;
}

/* After a restart, the messages count for the quota before any client can send another one. */
static void
adopt(Errand *errand)
{
	schedule_add_session(errand->session);
	while (schedule_update() == SCHEDULE_LOADING)
		continue;
}

static void
forget(Errand *errand)
{
	schedule_remove_session(errand->session);
}

void
delayed_start(DelayedBanFunc find_ban)
{
	static const ErrandOps ops = {DELAYED_PREFIX, sizeof(Errand), work,
	                              forget,         .adopt = adopt, .abandon = abandon};

	check_bans = find_ban;
	errands_add_kind(SESSION_DELAYED, &ops);
	delayed_quota_start();
	counters.accepted = vmq_counter_register("vibemq_delayed_accepted_total",
	                                         "Delayed messages that were accepted");
	counters.published = vmq_counter_register("vibemq_delayed_published_total",
	                                          "Delayed messages that were published");
	counters.cancelled =
		vmq_counter_register("vibemq_delayed_cancelled_total",
	                             "Delayed messages that an operator has cancelled");
	counters.lost = vmq_counter_register("vibemq_delayed_lost_total",
	                                     "Delayed messages that could not be published");
}
