/* SPDX-License-Identifier: Apache-2.0 */
/* durable.c - messages in the journal */
#include "core/storage/durable.h"

#include "base/clock.h"
#include "core/common/client.h"
#include "core/common/core.h"
#include "core/common/registry.h"
#include "core/flow/throttle.h"
#include "core/memory/memory.h"
#include "core/message/returns.h"
#include "core/storage/retained.h"
#include "journal/follow.h"
#include "journal/steady.h"
#include "journal/waits.h"
#include "route/dispatch.h"
#include "run/commit.h"
#include "run/worker.h"

#include <stdatomic.h>

#include <internal/replicas.h>
#include <internal/sink.h>
#include <internal/tap.h>
#include <vibemq/broker.h>
#include <vibemq/journal.h>
#include <vibemq/log.h>
#include <vibemq/presence.h>
#include <vibemq/sink.h>

/* ---- writing ---- */

/* Several workers may give the name at the same time: the first one wins. */
uint64_t
durable_name(VmqMsg *msg)
{
	uint64_t name = atomic_load_explicit(&msg->name, memory_order_relaxed);

	if (name == 0) {
		uint64_t made = clock_stamp_new();

		if (atomic_compare_exchange_strong_explicit(
			    &msg->name, &name, made, memory_order_relaxed, memory_order_relaxed))
			name = made;
	}
	return name;
}

bool
vmq_journal_has_before(const VmqMsg *first, const VmqMsg *second)
{
	return first->name != 0 && first->name < second->name;
}

/* The monotonic clock begins anew when the machine starts. */
static uint64_t
to_steady_ms(int64_t monotonic_ms)
{
	int64_t steady_ms = monotonic_ms + steady_ahead_ms();

	return steady_ms != 0 ? (uint64_t) steady_ms : 1;
}

/*
 * The message that this worker has written last, and the one before it in the same unit, or 0: a
 * plugin may publish one between the retaining and the delivery of another.
 */
static _Thread_local struct {
	uint64_t name, before, unit;
} last;

void
durable_describe(const VmqMsg *msg, Record *record)
{
	VmqClient source;

	*record = (Record){.type = RECORD_MESSAGE};
	record->qos = msg->qos;
	record->flags =
		(msg->retain ? RECORD_RETAIN | (msg->is_stamped_job ? RECORD_SHARED : 0) : 0) |
		(uint64_t) msg->publisher.worker * RECORD_WORKER;
	record->stamp = msg->stamp;
	record->id = msg->sender;
	record->topic = msg_topic(msg);
	record->properties = msg_properties(msg);
	record->payload = msg_payload(msg);
	record->origin = record_string(msg_origin(msg));
	if (msg->has_connection)
		record->key = vmq_msg_get_connection(msg);
	if (msg->expires_ms != 0)
		record->time_ms = to_steady_ms(msg->expires_ms);
	if (msg->source_size > 0 && msg_source(msg, &source)) {
		record->client_id = record_string(source.id);
		record->username = record_string(source.username);
		record->listener = record_string(source.listener);
		record->flags |= source.has_lost_data ? RECORD_LOST_DATA : 0;
	}
}

_Thread_local uint64_t (*durable_find_loan)(VmqMsg *msg);

/*
 * Writing it once in each unit is enough. An older unit may have it, too, but the message may have
 * been needed by nobody since then, and have been forgotten.
 */
uint64_t
durable_write(VmqMsg *msg)
{
	uint64_t name = durable_name(msg);

	if ((last.name == name || last.before == name) && last.unit == journal_unit())
		return name;
	last.before = last.unit == journal_unit() && !journal_is_copying() ? last.name : 0;
	last.name = name;
	last.unit = journal_unit();
	if (!journal_is_copying())
		atomic_store_explicit(&msg->round, journal_round(), memory_order_relaxed);

	Record record;

	durable_describe(msg, &record);
	record.message = name;
	if (G_UNLIKELY(durable_find_loan != NULL))
		record.packet_id = durable_find_loan(msg);
	if (record.packet_id != 0)
		record.payload.size = 0;
	journal_write(&record);
	return name;
}

/* The content was written in this round, but before the broker was started: see durable_restore(). */
#define ROUND_RESUMED UINT32_MAX

static bool
is_copied_before_start(VmqMsg *msg)
{
	return journal_is_resumed() &&
	       atomic_load_explicit(&msg->round, memory_order_relaxed) == ROUND_RESUMED;
}

void
durable_copy(VmqMsg *msg)
{
	if (journal_is_copying() ||
	    (atomic_load_explicit(&msg->round, memory_order_relaxed) != journal_round() &&
	     !is_copied_before_start(msg))) {
		durable_write(msg);
		return;
	}
	last.before = 0;
	last.name = durable_name(msg);
	last.unit = journal_unit();
}

bool
durable_is_deferred(VmqMsg *msg)
{
	return atomic_load_explicit(&msg->round, memory_order_relaxed) == ROUND_UNWRITTEN;
}

void
durable_copy_retained(VmqMsg *msg)
{
	if (durable_is_deferred(msg))
		return;

	/* Another worker may have written the content, but not have handed it over yet. */
	uint64_t name = is_copied_before_start(msg) ? msg->name : durable_write(msg);

	journal_write(&(Record){.type = RECORD_RETAINED, .message = name, .flags = RECORD_COPY});
}

/* ---- retained messages that wait for room ---- */

/* So much is written at a time, and the next part when that is safe. */
#define LATE_BYTES (UINT64_C(32) * 1024)
#define LATE_STEPS 1000

#define LATE_PAUSE_MS 5
#define LATE_FULL_MS  500

/* Control searches the store for them. */
static struct {
	_Atomic bool    is_needed; /* there may be some that the present search does not find */
	Timer           timer;
	RetainedCursor *cursor; /* NULL: no search is running */
	uint64_t        end;    /* commit_safe_bytes() when the last part is safe */
	uint64_t        least;  /* the size of the smallest one that did not fit; 0: all did */
} late;

static void
write_late(VmqMsg *msg)
{
	uint64_t size = msg_bytes(msg);

	if (!journal_has_room(size, true)) {
		late.least = late.least != 0 ? MIN(late.least, size) : size;
		return;
	}
	/* Its name may be older than a round that is running. */
	journal_write(&(Record){
		.type = RECORD_RETAINED, .message = durable_write(msg), .flags = RECORD_COPY});
}

/* Returns whether the search has ended. */
static bool
write_some_late(void)
{
	g_autoptr(GPtrArray) found = g_ptr_array_new();
	uint64_t first = journal_bytes();
	bool     has_ended = false;

	for (unsigned i = 0; i < LATE_STEPS && journal_bytes() - first < LATE_BYTES && !has_ended;
	     i++) {
		has_ended = retained_cursor_go_on(core.retained, late.cursor, 1, found) == 0;
		while (found->len > 0) {
			g_autoptr(VmqMsg) msg = g_ptr_array_steal_index(found, 0);

			if (durable_is_deferred(msg))
				write_late(msg);
		}
	}
	if (journal_bytes() > first) {
		late.end = commit_safe_bytes(); /* first, because it grows meanwhile */
		late.end += commit_unsafe_bytes() + journal_bytes() - first;
	}
	return has_ended;
}

static void
on_late_timer(Timer *timer)
{
	bool has_news = late.cursor != NULL || late.is_needed;

	if (!journal_is_open() || (!has_news && late.least == 0))
		return;

	bool has_room = journal_has_room(has_news ? 0 : late.least, true);

	if (has_room && commit_safe_bytes() >= late.end) {
		if (late.cursor == NULL) {
			atomic_exchange(&late.is_needed, false);
			late.least = 0;
			late.cursor = retained_cursor_new(NULL, RETAINED_ALL);
		}
		if (write_some_late())
			g_clear_pointer(&late.cursor, retained_cursor_free);
	}
	worker_set_timer(worker_here(), timer,
	                 vmq_now_ms() + (has_room ? LATE_PAUSE_MS : LATE_FULL_MS));
}

static void
on_late(void *unused)
{
	(void) unused;
	late.timer.func = on_late_timer;
	worker_set_timer(worker_here(), &late.timer, vmq_now_ms() + LATE_PAUSE_MS);
}

static void
write_later(VmqMsg *msg)
{
	atomic_store_explicit(&msg->round, ROUND_UNWRITTEN, memory_order_relaxed);
	journal_count_deferred();
	if (!atomic_exchange(&late.is_needed, true))
		vmq_invoke(0, on_late, NULL, NULL);
	vmq_warn_limited(60000, "journal",
	                 "retained messages with QoS 0 are only in memory until the disk of the "
	                 "journal has room for them: a restart loses them. Free some space");
}

/* ---- back-pressure ---- */

static VmqThrottle *throttles[WORKER_MAX]; /* of each worker; NULL: it was never needed */

/* Nobody is throttled for a journal that is stalled: see durable_is_overrun(). */
static VmqBacklog
measure(void *unused)
{
	(void) unused;
	return (VmqBacklog){.sent = commit_safe_bytes(),
	                    .unsent = journal_is_stalled() ? 0 : commit_unsafe_bytes(),
	                    .threshold = memory_get_max_unsafe_bytes()};
}

bool
vmq_journal_is_behind(void)
{
	VmqBacklog backlog = measure(NULL);

	return backlog.unsent >= backlog.threshold || follow_is_slow();
}

/* A fast disk has written the backlog long before the throttle's timer is due. */
static void
on_safe(JournalWait *wait)
{
	VmqThrottle *throttle = throttles[vmq_worker_here()];

	throttle_set_budget(throttle, commit_get_budget());
	vmq_throttle_update(throttle);
	if (vmq_throttle_is_idle(throttle))
		journal_wait_stop(wait);
}

static _Thread_local JournalWait progress = {.on_safe = on_safe};

/* A client has published a message that is written into the journal. */
static void
throttle(const VmqMsg *msg)
{
	unsigned here = vmq_worker_here();

	if (msg->publisher.worker != here)
		return;
	if (throttles[here] == NULL) {
		throttles[here] = vmq_throttle_new(measure, NULL, 0);
		vmq_throttle_set_name(throttles[here], "journal");
	}
	throttle_set_budget(throttles[here], commit_get_budget());
	if (!vmq_throttle_added(throttles[here], msg->publisher, msg_bytes(msg)))
		return;
	journal_wait(&progress);
	vmq_info_limited(10000, "journal",
	                 "publishers are throttled, because the disk, or the node that has a "
	                 "copy, cannot keep up (limits.max_journal_bytes)");
}

bool
durable_is_overrun(void)
{
	if (journal_stalled_bytes() < core_limits()->max_journal_bytes)
		return false;
	vmq_warn_limited(
		60000, "journal",
		"limits.max_journal_bytes wait for space on the disk, so persistent clients "
		"cannot connect or subscribe, and no retained message is cleared. Free some space");
	return true;
}

void
durable_reset(void)
{
	journal_wait_stop(&progress);
	for (unsigned i = 0; i < WORKER_MAX; i++)
		vmq_throttle_free(g_steal_pointer(&throttles[i]));
	g_clear_pointer(&late.cursor, retained_cursor_free);
	late.timer = (Timer){0};
	late.is_needed = false;
	late.end = late.least = 0;
}

/* ---- what becomes of messages ---- */

/* The most bytes that wait in memory to spare the disk, and their part of two other limits. */
#define SPARING_BYTES           (UINT64_C(4) * 1024 * 1024)
#define SPARING_JOURNAL_DIVISOR 4
#define SPARING_MEMORY_DIVISOR  64

/* What waits must not be the reason that a publisher is throttled, or that a message is refused. */
static bool
may_spare_disk(const VmqMsg *msg)
{
	const Limits *limits = core_limits();
	uint64_t      waiting = commit_unsafe_bytes() + msg_bytes(msg);
	uint64_t most = MIN(SPARING_BYTES, limits->max_journal_bytes / SPARING_JOURNAL_DIVISOR);

	if (limits->memory_limit != 0)
		most = MIN(most, limits->memory_limit / SPARING_MEMORY_DIVISOR);
	return waiting <= most;
}

/* A topic that a client changes will probably change again before long. */
static Haste
get_haste(const VmqMsg *msg)
{
	bool is_of_client = msg->source_size > 0 && !msg->is_will;

	if (msg->qos > 0)
		return HASTE_NORMAL;
	return msg->is_change && is_of_client && msg->payload_size > 0 && may_spare_disk(msg)
	               ? HASTE_SPARING
	               : HASTE_SOON;
}

Haste
durable_get_delivery_haste(const VmqMsg *msg)
{
	bool is_lazy = msg != NULL && vmq_tap_is_of_qos0(msg_topic(msg), msg_properties(msg));

	return is_lazy && may_spare_disk(msg) ? HASTE_SOON : HASTE_NORMAL;
}

Haste
durable_get_outcome_haste(const VmqMsg *msg, uint8_t qos)
{
	if (follow_exists() || (msg != NULL && qos == 2))
		return durable_get_delivery_haste(msg);
	return HASTE_SOON;
}

void
durable_retain(VmqMsg *msg, bool is_kept)
{
	/* The journal has kept room for the wills that it has, and a cleared topic makes some. */
	if (msg->qos == 0 && msg->payload_size > 0 && !is_kept &&
	    !journal_has_room(msg_bytes(msg), true)) {
		write_later(msg);
		return;
	}
	throttle(msg);
	journal_set_haste(get_haste(msg));
	journal_write(&(Record){.type = RECORD_RETAINED, .message = durable_write(msg)});
	journal_set_haste(HASTE_NORMAL);
}

StepRecord
durable_describe_receiver(const VmqGrant *grant, uint8_t qos, bool retain, Buf *ids)
{
	uint64_t flags = 0;

	if (retain)
		flags |= RECORD_RETAIN;
	if (grant->group != 0)
		flags |= RECORD_SHARED;
	if (grant->flags & MATCH_DECIDED)
		flags |= RECORD_DECIDED;
	if (grant->flags & MATCH_AHEAD)
		flags |= RECORD_AHEAD;
	buf_clear(ids);
	for (unsigned i = 0; i < grant->n_ids; i++) {
		uint32_t id = GUINT32_TO_LE(grant->ids[i]);

		buf_append(ids, &id, sizeof(id));
	}
	return (StepRecord){RECORD_RECEIVER, .qos = qos, .flags = flags, .ids = buf_bytes(ids)};
}

void
durable_receive(VmqAddr session, VmqMsg *msg, const VmqGrant *grant, uint8_t qos, bool retain)
{
	durable_receive_after(session, msg, grant, qos, retain, 0);
}

void
durable_receive_after(VmqAddr session, VmqMsg *msg, const VmqGrant *grant, uint8_t qos, bool retain,
                      uint64_t after)
{
	g_autofree char *filter =
		grant->group != 0 ? router_name_group(core.router, grant->group) : NULL;
	Buf        ids = {0};
	StepRecord step = durable_describe_receiver(grant, qos, retain, &ids);
	bool       may_have_returned = filter != NULL && journal_is_copying();

	journal_set_haste(durable_get_delivery_haste(msg));
	step.session = record_addr(session);
	step.message = durable_write(msg);
	step.filter = record_string(filter);
	if (after > step.message || may_have_returned) {
		Record record = record_from_step(&step);

		record.stamp = after > step.message ? after : 0;
		record.id = may_have_returned ? returns_get(msg, grant->group).n : 0;
		journal_write(&record);
	} else {
		journal_write_step(&step);
	}
	journal_set_haste(HASTE_NORMAL);
	buf_free(&ids);
}

void
durable_send(VmqMsg *msg, const Matches *matches)
{
	bool is_written = false;

	for (unsigned i = 0; msg->qos > 0 && i < matches->n; i++) {
		const Match *match = &matches->items[i];
		VmqGrant     grant = match_grant(match, matches->ids);

		if (!(match->flags & MATCH_DURABLE) || match->qos == 0)
			continue;
		is_written = true;
		durable_receive(match->addr, msg, &grant, MIN(msg->qos, match->qos),
		                msg->retain && match->flags & VMQ_GRANT_RETAIN_AS_PUBLISHED);
	}
	if (is_written)
		throttle(msg);
}

/* Its session would only drop it [MQTT-3.8.3-3]. A shared subscription cannot have No Local. */
static bool
is_withheld(const VmqMsg *msg, const Match *match)
{
	return match->flags & VMQ_GRANT_NO_LOCAL && !(match->flags & VMQ_GRANT_RELAY) &&
	       vmq_addr_equal(msg->publisher, match->addr);
}

bool
durable_is_needed(VmqMsg *msg, RouteFlags flags)
{
	Matches matches = {0};
	bool    is_needed = msg->retain && msg->payload_size > 0 && !topic_is_sys(msg_topic(msg));

	if (msg->qos == 0)
		return false;
	router_match(core.router, msg_topic(msg), flags, &matches);
	dispatch_assign(core.router, flags, NULL, &matches);
	for (unsigned i = 0; i < matches.n; i++)
		is_needed |= matches.items[i].flags & MATCH_DURABLE && matches.items[i].qos > 0 &&
		             !is_withheld(msg, &matches.items[i]);
	matches_free(&matches);
	return is_needed;
}

bool
durable_spare_publisher(const VmqMsg *msg, const Matches *matches, Matches *others)
{
	for (unsigned i = 0; msg->qos > 0 && i < matches->n; i++) {
		if (!is_withheld(msg, &matches->items[i]) ||
		    journal_has_room(msg_bytes(msg), false))
			continue;
		matches_copy(others, matches);
		others->n--;
		memmove(others->items + i, others->items + i + 1, (others->n - i) * sizeof(Match));
		return true;
	}
	return false;
}

void
durable_drop(VmqAddr session, VmqMsg *msg, uint32_t group)
{
	g_autofree char *filter = group != 0 ? router_name_group(core.router, group) : NULL;

	journal_set_haste(durable_get_outcome_haste(msg, msg->qos));
	journal_write_step(&(StepRecord){.type = RECORD_DROPPED,
	                                 .session = record_addr(session),
	                                 .message = msg->name,
	                                 .flags = group != 0 ? RECORD_SHARED : 0,
	                                 .filter = record_string(filter)});
	journal_set_haste(HASTE_NORMAL);
}

/* ---- restoring ---- */

VmqMsg *
durable_make(uint64_t name, const Record *record)
{
	g_autofree char *origin = record_dup(record->origin);
	g_autofree char *client_id = record_dup(record->client_id);
	g_autofree char *username = record_dup(record->username);
	g_autofree char *listener = record_dup(record->listener);
	VmqClient        source = {.id = client_id,
	                           .username = username,
	                           .address = "-",
	                           .listener = listener,
	                           .has_lost_data = record->flags & RECORD_LOST_DATA};
	VmqDraft         draft = {.topic = record->topic,
	                          .payload = record->payload,
	                          .properties = record->properties,
	                          .expiry_s = VMQ_NO_EXPIRY,
	                          .qos = (uint8_t) record->qos,
	                          .retain = record->flags & RECORD_RETAIN,
	                          .repeat = VMQ_REPEAT_STORE, /* its stamp says how old it is */
	                          .is_will = record->key.size > 0,
	                          .origin = origin,
	                          .stamp = record->stamp,
	                          .publisher = {.worker = (uint8_t) (record->flags / RECORD_WORKER)},
	                          .client = client_id != NULL ? &source : NULL};

	vmq_presence_set_connection(record->key);

	VmqMsg *msg = msg_freeze(&draft, 0);

	vmq_presence_set_connection((VmqBytes){0});
	msg->name = name;
	msg->is_stamped_job = (record->flags & RECORD_SHARED) != 0;
	msg->sender = record->id & VMQ_MAX_SENDER;
	if (record->time_ms != 0)
		msg->expires_ms =
			MAX((int64_t) (record->time_ms - (uint64_t) steady_ahead_ms()), 1);
	return msg;
}

VmqMsg *
durable_duplicate(const VmqMsg *msg)
{
	Record record;

	durable_describe(msg, &record);

	VmqMsg *copy = durable_make(0, &record);

	copy->expires_ms = msg->expires_ms;
	return copy;
}

void
durable_restore(Image *image)
{
	GHashTableIter iter;
	gpointer       value;

	for (const GList *link = image->in_order.head; link != NULL; link = link->next) {
		ImageMessage *message = link->data;
		Record        record = image_read(message->record);

		VmqMsg *msg = durable_make(message->name, &record);

		if (image->open_round != 0 && message->round == image->open_round)
			msg->round = ROUND_RESUMED;
		message->object = msg;
		if (image->pool != NULL) /* else the holes between its objects would stay */
			g_clear_pointer(&message->record, g_free);
	}
	g_hash_table_iter_init(&iter, image->retained);
	while (g_hash_table_iter_next(&iter, NULL, &value))
		retained_restore(core.retained, ((ImageMessage *) value)->object);
	registry_restore(image);
}

void
durable_release(Image *image)
{
	uint32_t last_group = router_last_group(core.router);

	for (const GList *link = image->in_order.head; link != NULL; link = link->next) {
		VmqMsg *msg = g_steal_pointer(&((ImageMessage *) link->data)->object);

		/* The groups that the journal has got the message when it was published. */
		msg->last_group = last_group;
		vmq_msg_unref(msg);
	}
}
