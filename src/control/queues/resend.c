/* SPDX-License-Identifier: Apache-2.0 */
/* resend.c - gives the dead letters that are due back to their export, bridge or group */
#include "control/queues/resend.h"

#include "base/clock.h"
#include "control/queues/groups.h"
#include "core/deliver.h"
#include "core/plugins/tap.h"
#include "journal/journal.h"
#include "mqtt/property.h"
#include "queue/cache.h"
#include "session/limits/room.h"
#include "session/storage/movers.h"

#include <internal/tap.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

#define MAX_BATCH_LETTERS 1000
#define MAX_BATCH_BYTES   (1 << 20)
#define ROOM_DIVISOR      8 /* other nodes may be sending, and the last batch may be under way */

#define LONGEST_PAUSE_MS 1000
#define LOG_MS           60000

/* The queue's worker has it while it sends a batch. */
typedef struct {
	VmqAddr  queue;
	int64_t  n, bytes, first_bytes; /* the room for this batch */
	int64_t  sent_ms;
	uint64_t n_due, unit;
	bool     retains;
	char     owner[];
} Resend;

static struct {
	GQueue    waiting; /* they take turns */
	Survey   *survey;  /* for the first one; NULL: it has not been asked for */
	VmqTimer *timer;   /* NULL: the broker stops */
	unsigned  n;       /* with the one that is at its worker */
	int64_t   sent_ms;
} resends;

/* ---- the destination ---- */

static bool
is_group(const char *owner)
{
	return g_str_has_prefix(owner, "$share/");
}

/* A removed export keeps its queue, but has no connection. A removed bridge has no subscriptions. */
static Session *
find_destination(const char *owner)
{
	if (!is_group(owner)) {
		Session *session = session_named(owner, INSIDE_MOUNT);

		if (session != NULL && tap_owns(vmq_bytes(owner)))
			return session->outlet != NULL ? session : NULL;
		return session != NULL && session_count_filters(session) > 0 ? session : NULL;
	}
	if (session_worker_for(owner) != vmq_worker_here() || !groups_have(owner) ||
	    !dispatch_take_census(core.router, router_find_group(core.router, owner)).has_members)
		return NULL;
	return group_queue_find(owner, dispatch_is_open(core.router));
}

/* The second half of a quota is left to new messages. */
static int64_t
get_room(uint64_t used, uint64_t most)
{
	uint64_t half = most != 0 ? most - most / 2 : INT64_MAX;

	return (int64_t) ((half - MIN(half, used) + ROOM_DIVISOR - 1) / ROOM_DIVISOR);
}

static VmqAnswerState
run_room(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	Session *session = find_destination(vmq_request_get(request, "of"));

	if (session == NULL)
		return VMQ_ANSWER_DONE;
	group_queue_give(session); /* a new queue learns the limits of its members from that */

	QueueSize used = queue_size(&session->queue), most = room_get_capacity(session);
	int64_t   bytes = get_room(used.bytes, most.bytes);
	bool      is_busy = journal_is_full() || !room_suffices(session, NULL) ||
	               (used.n > 0 && (memory_is_pressed() || cache_overflows()));

	vmq_answer_line(answer, "room");
	vmq_answer_number(answer, "messages", is_busy ? 0 : get_room(used.n, most.n));
	vmq_answer_number(answer, "bytes", bytes);
	vmq_answer_number(answer, "first_bytes",
	                  MAX(bytes, used.n == 0 ? (int64_t) most.bytes : 0));
	return VMQ_ANSWER_DONE;
}

/* Jobs wait on this node until a member has room. */
Survey *
resend_ask_for_room(const char *owner)
{
	return survey_new(is_group(owner) ? VMQ_ASK_ONLY_HERE : VMQ_ASK_INTERNAL,
	                  "dead-letters-room", "of", owner, NULL);
}

JsonObject *
resend_find_room(const Survey *answered)
{
	const GPtrArray *lines = survey_get_lines(answered);

	for (guint i = 0; i < lines->len; i++)
		if (line_is(lines->pdata[i], "room"))
			return lines->pdata[i];
	return NULL;
}

/* ---- the worker of the letters ---- */

static uint8_t *
dup_as_resent(VmqBytes properties, bool retains)
{
	uint8_t     *copy = g_memdup2(properties.data, properties.size);
	VmqBytes     rest = properties;
	MqttProperty first;

	if (mqtt_property_next(&rest, &first) && first.name.size >= VMQ_TAP_LABEL_SIZE &&
	    g_ascii_isdigit(first.name.data[VMQ_TAP_ID_SIZE])) {
		uint8_t *digits = copy + (first.name.data - properties.data) + VMQ_TAP_ID_SIZE;

		digits[0] |= VMQ_TAP_RESENT;
		digits[1] =
			(uint8_t) ((digits[1] & ~VMQ_TAP_RESENT) | (retains ? VMQ_TAP_RESENT : 0));
	}
	return copy;
}

/* Only a job whose group has ended keeps its expiry. */
static uint32_t
get_expiry_s(const VmqMsg *kept)
{
	uint64_t outlasts_s = dead_letter_read(kept).outlasts_s;

	return (uint32_t) MIN(msg_expiry_s(kept, vmq_now_ms()) + outlasts_s, VMQ_NO_EXPIRY);
}

/* Returns whether the message has a receiver. */
static bool
send_letter(const Resend *resend, const VmqMsg *kept)
{
	const char         *owner = resend->owner;
	DeadLetter          letter = dead_letter_read(kept);
	bool                is_job = is_group(owner);
	g_autofree uint8_t *marked =
		is_job ? NULL : dup_as_resent(letter.properties, resend->retains);

	if (marked != NULL)
		letter.properties.data = marked;

	VmqDraft draft = {.topic = msg_topic(kept),
	                  .payload = msg_payload(kept),
	                  .properties = letter.properties,
	                  .expiry_s = get_expiry_s(kept),
	                  .qos = kept->qos,
	                  .stamp = is_job ? clock_stamp_new() : 0,
	                  .group = is_job ? owner : NULL,
	                  .publisher.worker = vmq_worker_here()};
	g_autoptr(VmqMsg) msg = vmq_msg_new(&draft);
	Matches matches = {0};

	msg->sender = letter.sender & VMQ_MAX_SENDER;
	if (is_job)
		return deliver_to_member(msg, router_find_group(core.router, owner), 0, JOB_NEW);
	router_match(core.router, draft.topic, 0, &matches);
	msg->last_group = matches.last_group;

	bool is_taken = matches.n > 0;

	deliver_send(msg, &matches);
	matches_free(&matches);
	return is_taken;
}

static void
send_batch(Resend *resend, Session *session)
{
	const Delivery *first;

	for (int64_t n = 0, bytes = 0;
	     n < MIN(resend->n, MAX_BATCH_LETTERS) && bytes < MAX_BATCH_BYTES &&
	     resend->n_due > 0 && (first = queue_peek(&session->queue, 0)) != NULL;
	     n++) {
		if (msg_is_expired(first->msg, vmq_now_ms()) &&
		    dead_letter_read(first->msg).outlasts_s == 0) {
			queue_drop_at(&session->queue, 0, DROP_EXPIRED);
			resend->n_due--;
			resend->sent_ms = vmq_now_ms();
			continue;
		}
		bytes += (int64_t) delivery_bytes(first);
		if (bytes > (n == 0 ? resend->first_bytes : resend->bytes) ||
		    (journal_is_open() && !journal_has_room((uint64_t) bytes, true)) ||
		    !send_letter(resend, first->msg))
			break;
		vmq_msg_unref(queue_remove(&session->queue, 0).msg);
		resend->n_due--;
		resend->unit = session->unit;
		resend->sent_ms = vmq_now_ms();
	}
	dead_letters_set_due(session, resend->n_due);
	if (resend->n_due > 0 && queue_peek(&session->queue, 0) == NULL)
		queue_fetch(&session->queue);
}

static void on_batch(void *data);

static void
visit(void *data)
{
	Resend  *resend = data;
	Session *session = session_find_at(resend->queue);

	resend->n_due = session != NULL ? dead_letters_get_due(session) : 0;
	/* A withdrawal may have sifted the queue that they would go to. */
	if (resend->n_due > 0 && journal_is_safe(resend->unit) && !movers_are_watched())
		send_batch(resend, session);
	if (resend->n_due > 0 && vmq_now_ms() - resend->sent_ms > LOG_MS)
		vmq_warn_limited(
			LOG_MS, "control",
			"dead letters of client=%s wait to be sent again until it runs, its "
			"queue is less than half full, and the disk has room",
			resend->owner);
	vmq_invoke(0, on_batch, resend, g_free);
}

/* ---- control ---- */

static void
on_timer(G_GNUC_UNUSED void *unused)
{
	Resend *resend = g_queue_peek_head(&resends.waiting);

	if (resends.survey == NULL)
		resends.survey = resend_ask_for_room(resend->owner);
	if (survey_get_lines(resends.survey) == NULL) {
		vmq_timer_set(resends.timer, 1);
		return;
	}

	JsonObject *room = resend_find_room(resends.survey);

	resend->n = room != NULL ? line_number(room, "messages") : 0;
	resend->bytes = room != NULL ? line_number(room, "bytes") : 0;
	resend->first_bytes = room != NULL ? line_number(room, "first_bytes") : 0;
	g_clear_pointer(&resends.survey, survey_free);
	vmq_invoke(resend->queue.worker, visit, g_queue_pop_head(&resends.waiting), g_free);
}

/* The pause grows with the time in which nothing could be sent. */
static void
on_batch(void *data)
{
	g_autofree Resend *resend = data;

	if (resends.timer == NULL)
		return;
	resends.sent_ms = MAX(resends.sent_ms, resend->sent_ms);
	if (resend->n_due > 0)
		g_queue_push_tail(&resends.waiting, g_steal_pointer(&resend));
	else if (--resends.n == 0)
		return;
	vmq_timer_set(resends.timer,
	              (unsigned) CLAMP((vmq_now_ms() - resends.sent_ms) / 4, 0, LONGEST_PAUSE_MS));
}

static void
on_begun(void *data)
{
	g_autofree Resend *resend = data;

	if (resends.timer == NULL)
		return;
	g_queue_push_tail(&resends.waiting, g_steal_pointer(&resend));
	if (resends.n++ == 0)
		vmq_timer_set(resends.timer, 0);
}

void
resend_all(Session *queue, bool retains)
{
	const char *owner = dead_letters_get_owner(queue);
	bool        is_running = dead_letters_get_due(queue) > 0;

	dead_letters_set_due(queue, queue_size(&queue->queue).n);
	if (is_running)
		return;

	Resend *resend = g_malloc(sizeof(Resend) + strlen(owner) + 1);

	*resend = (Resend){queue->addr, .sent_ms = vmq_now_ms(),
	                   .retains = retains && tap_owns(vmq_bytes(owner))};
	memcpy(resend->owner, owner, strlen(owner) + 1);
	vmq_invoke(0, on_begun, resend, g_free);
}

static const VmqCommand commands[] = {
	{.name = "dead-letters-room",
         .help = "tells how many dead letters an export, a bridge or a group takes back now",
         .arguments = (const VmqArgument[]){{"of", "NAME", .is_required = true}, {.name = NULL}},
         .flags = VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_INTERNAL,
         .run = run_room},
	{.name = NULL},
};

void
resend_start(void)
{
	resends.timer = vmq_timer_new(on_timer, NULL);
	vmq_commands_add(NULL, commands, NULL);
}

void
resend_stop(void)
{
	g_clear_pointer(&resends.timer, vmq_timer_free);
	g_clear_pointer(&resends.survey, survey_free);
	g_queue_clear_full(&resends.waiting, g_free);
}
