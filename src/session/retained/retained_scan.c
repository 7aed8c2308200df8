/* SPDX-License-Identifier: Apache-2.0 */
/* retained_scan.c - finds the retained messages for the new subscriptions of a client */
#include "session/retained/retained_scan.h"

#include "base/clock.h"
#include "base/hash.h"
#include "core/common/core.h"
#include "core/common/hooks.h"
#include "core/storage/retained.h"
#include "journal/journal.h"
#include "route/tree.h"
#include "run/worker.h"

#include <vibemq/hash.h>
#include <vibemq/log.h>

typedef struct {
	GList           link; /* in RetainedScans.queue */
	char           *filter;
	VmqGrant        grant;
	uint32_t        id;     /* the Subscription Identifier, to which grant.ids points */
	uint64_t        newest; /* the newest message in the store when the client subscribed */
	uint64_t        newest_qos0; /* the same for QoS 0; see retained_scans_resume() */
	RetainedCursor *cursor;      /* NULL: the scan has not begun */
	GPtrArray      *messages;    /* that the cursor has found */
	guint           next;        /* index of the first message that was not looked at yet */
	uint64_t        newest_name; /* ScanProgress.newest */
	VmqStamp        newest_stamp; /* the same if the scan has moved, else the highest stamp */
	GByteArray     *places;      /* ScanProgress.places */
	guint           old_places;  /* bytes of `places` that were there when the scan began */
	guint           own_at;      /* the place of this process begins there: it comes last */
	uint64_t        due_at;      /* it is delayed until RetainedScans.n_passed is this */
} Scan;

/* Numbers of retained messages: those above `after`, up to `last`. */
typedef struct {
	uint64_t after, last;
} Span;

/* Of more connections, the oldest ones count as one. */
#define MAX_SPANS 32

struct RetainedScans {
	GQueue      queue; /* of Scan; only the first has begun */
	GHashTable *by_filter;
	const char *client_id;
	GArray     *heard; /* of Span: what was stored during earlier connections of the client */
	uint64_t    hears_after; /* the same for the present one */
	uint64_t    n_passed;    /* messages that have left the queue before all delayed scans */
};

RetainedScans *
retained_scans_new(const char *client_id)
{
	RetainedScans *scans = g_new0(RetainedScans, 1);

	scans->by_filter = g_hash_table_new(vmq_str_hash, g_str_equal);
	scans->client_id = client_id;
	scans->heard = g_array_new(FALSE, FALSE, sizeof(Span));
	return scans;
}

static void
unref_msg(void *msg)
{
	vmq_msg_unref(msg);
}

void
retained_scans_add(RetainedScans *scans, const char *filter, const VmqGrant *grant)
{
	Scan *scan = g_new0(Scan, 1);

	g_assert(grant->n_ids <= 1);
	retained_scans_remove(scans, filter);
	scan->link.data = scan;
	scan->filter = g_strdup(filter);
	scan->newest = scan->newest_qos0 = retained_newest(core.retained);
	scan->id = grant->n_ids == 1 ? grant->ids[0] : 0;
	scan->grant = *grant;
	scan->grant.ids = &scan->id;
	scan->newest_name = journal_is_open() ? clock_stamp_new() : 0;
	scan->newest_stamp = UINT64_MAX;
	scan->places = g_byte_array_new();
	g_queue_push_tail_link(&scans->queue, &scan->link);
	g_hash_table_insert(scans->by_filter, scan->filter, scan);
}

void
retained_scans_remove(RetainedScans *scans, const char *filter)
{
	Scan *scan = g_hash_table_lookup(scans->by_filter, filter);

	if (scan == NULL)
		return;
	g_hash_table_remove(scans->by_filter, filter);
	g_queue_unlink(&scans->queue, &scan->link);
	retained_cursor_free(scan->cursor);
	g_clear_pointer(&scan->messages, g_ptr_array_unref);
	g_byte_array_unref(scan->places);
	g_free(scan->filter);
	g_free(scan);
}

bool
retained_scans_has(const RetainedScans *scans, const char *filter)
{
	return g_hash_table_contains(scans->by_filter, filter);
}

static Scan *
first(const RetainedScans *scans)
{
	return scans->queue.head != NULL ? scans->queue.head->data : NULL;
}

void
retained_scans_free(RetainedScans *scans)
{
	if (scans == NULL)
		return;
	while (first(scans) != NULL)
		retained_scans_remove(scans, first(scans)->filter);
	g_hash_table_unref(scans->by_filter);
	g_array_unref(scans->heard);
	g_free(scans);
}

/* The work to start or resume a cursor, in steps. */
#define STEPS_TO_RESUME 4

/* The most steps of a cursor at a time, so that a scan holds few messages. */
#define STEPS_AT_ONCE 500

static ScanResult
continue_scan(const RetainedScans *scans, Scan *scan)
{
	Worker *worker = worker_here();

	if (scan->cursor == NULL) {
		scan->cursor = retained_cursor_new(scan->filter, scan->newest_qos0);
		scan->messages = g_ptr_array_new_with_free_func(unref_msg);
	}
	while (scan->next == scan->messages->len) {
		unsigned most = MIN(worker_steps_left(worker), STEPS_AT_ONCE);

		if (scan->due_at > scans->n_passed)
			return SCAN_DELAYED;
		if (most == 0)
			return SCAN_POSTPONED;
		g_ptr_array_set_size(scan->messages, 0);
		scan->next = 0;

		unsigned n =
			retained_cursor_go_on(core.retained, scan->cursor, most, scan->messages);

		if (n == 0)
			return SCAN_COMPLETE;
		worker_take_steps(worker, n + STEPS_TO_RESUME);
	}
	return SCAN_FOUND;
}

ScanResult
retained_scans_continue(RetainedScans *scans)
{
	for (Scan *scan; (scan = first(scans)) != NULL;) {
		ScanResult result = continue_scan(scans, scan);

		if (result != SCAN_COMPLETE)
			return result;
		retained_scans_remove(scans, scan->filter);
	}
	return SCAN_COMPLETE;
}

static void
note_heard(RetainedScans *scans)
{
	Span span = {scans->hears_after, retained_newest(core.retained)};

	if (span.last == span.after)
		return;
	if (scans->heard->len == MAX_SPANS) {
		g_array_index(scans->heard, Span, 1).after =
			g_array_index(scans->heard, Span, 0).after;
		g_array_remove_index(scans->heard, 0);
	}
	g_array_append_val(scans->heard, span);
}

/* The scan will find the messages again that were not looked at. Accepts NULL. */
static void
release_messages(Scan *scan)
{
	if (scan == NULL || scan->cursor == NULL)
		return;
	if (scan->next < scan->messages->len)
		retained_cursor_return_to(scan->cursor,
		                          msg_topic(scan->messages->pdata[scan->next]));
	g_ptr_array_set_size(scan->messages, 0);
	scan->next = 0;
}

void
retained_scans_pause(RetainedScans *scans)
{
	note_heard(scans);
	release_messages(first(scans));
}

void
retained_scans_delay(RetainedScans *scans, const char *filter, uint64_t n)
{
	Scan *scan = g_hash_table_lookup(scans->by_filter, filter);

	if (scan != NULL)
		scan->due_at = scans->n_passed + n;
	release_messages(scan); /* continue_scan() looks at `due_at` only when it needs more */
}

bool
retained_scans_are_delayed(const RetainedScans *scans)
{
	return first(scans) != NULL && first(scans)->due_at > scans->n_passed;
}

/* Bounds the work for a message that only some scans wait for. The others then wait too long. */
#define SCANS_PER_GAP 256

void
retained_scans_note_gone(RetainedScans *scans, uint64_t place, uint64_t n)
{
	uint64_t from = scans->n_passed + place;
	uint64_t first_due = first(scans) != NULL ? MAX(first(scans)->due_at, from) : from;
	uint64_t n_before_all = place == 0 ? n : MIN(n, first_due - from);
	GList   *link = scans->queue.tail;

	scans->n_passed += n_before_all;
	from += n_before_all;
	n -= n_before_all;
	for (unsigned i = 0; n > 0 && link != NULL && i < SCANS_PER_GAP; i++, link = link->prev) {
		Scan *scan = link->data;

		if (scan->due_at <= from)
			break;
		scan->due_at -= MIN(n, scan->due_at - from);
	}
}

void
retained_scans_end_delay(RetainedScans *scans)
{
	scans->n_passed = first(scans)->due_at;
}

void
retained_scans_resume(RetainedScans *scans)
{
	uint64_t newest = retained_newest(core.retained);

	scans->hears_after = newest;
	for (GList *link = scans->queue.head; link != NULL; link = link->next) {
		Scan *scan = link->data;

		scan->newest_qos0 = newest;
		if (scan->cursor != NULL)
			retained_cursor_set_newest(scan->cursor, newest);
	}
}

/* ---- what was sent before a restart, or at another node ---- */

ScanProgress
retained_scans_progress(const RetainedScans *scans, const char *filter)
{
	const Scan *scan = g_hash_table_lookup(scans->by_filter, filter);
	bool        is_moved = scan->newest_stamp != UINT64_MAX;

	return (ScanProgress){.newest = is_moved ? scan->newest_stamp : scan->newest_name,
	                      .is_moved = is_moved,
	                      .places = {scan->places->data, scan->places->len}};
}

/* Reads a place from the start of `rest`, and removes it there. */
static bool
read_place(VmqBytes *rest, uint64_t key[2], VmqBytes *topic)
{
	const size_t key_size = 2 * sizeof(uint64_t), topic_at = key_size + sizeof(uint16_t);
	uint16_t     size;

	if (rest->size < topic_at)
		return false;
	memcpy(key, rest->data, key_size);
	memcpy(&size, rest->data + key_size, sizeof(size));
	key[0] = GUINT64_FROM_LE(key[0]);
	key[1] = GUINT64_FROM_LE(key[1]);
	*topic = (VmqBytes){rest->data + topic_at,
	                    MIN(GUINT16_FROM_LE(size), rest->size - topic_at)};
	*rest = (VmqBytes){topic->data + topic->size, rest->size - topic_at - topic->size};
	return true;
}

/* A session that has come back may have a place of this process already. The next one replaces it. */
static void
add_places(Scan *scan, VmqBytes rest)
{
	g_autoptr(GByteArray) own = g_byte_array_new();
	uint64_t key[2];
	VmqBytes place = rest, topic;

	for (; read_place(&rest, key, &topic); place = rest) {
		bool is_own = memcmp(key, hash_key, sizeof(key)) == 0;

		if (is_own)
			g_byte_array_set_size(own, 0);
		g_byte_array_append(is_own ? own : scan->places, place.data,
		                    (guint) (place.size - rest.size));
	}
	scan->own_at = scan->places->len;
	g_byte_array_append(scan->places, own->data, own->len);
	scan->old_places = scan->places->len;
}

void
retained_scans_set_progress(RetainedScans *scans, const char *filter, const ScanProgress *progress)
{
	Scan *scan = g_hash_table_lookup(scans->by_filter, filter);

	if (!progress->is_moved)
		scan->newest_name = progress->newest;
	else if (progress->newest != 0)
		scan->newest_stamp = progress->newest;
	add_places(scan, progress->places);
}

/* The message is sent now. */
static void
note_place(Scan *scan, const VmqMsg *msg)
{
	uint64_t key[] = {GUINT64_TO_LE(hash_key[0]), GUINT64_TO_LE(hash_key[1])};
	uint16_t size = GUINT16_TO_LE(msg->topic_size);

	g_byte_array_set_size(scan->places, scan->own_at);
	scan->old_places = MIN(scan->old_places, scan->own_at);
	g_byte_array_append(scan->places, (const uint8_t *) key, sizeof(key));
	g_byte_array_append(scan->places, (const uint8_t *) &size, sizeof(size));
	g_byte_array_append(scan->places, msg_topic(msg).data, msg->topic_size);
}

static bool
was_sent_before(const Scan *scan, const VmqMsg *msg)
{
	VmqBytes rest = {scan->places->data, scan->old_places}, topic;
	uint64_t key[2];

	TREE_PATH(path, msg_topic(msg));
	while (read_place(&rest, key, &topic)) {
		TREE_PATH(last, topic);
		if (!tree_is_later(key, path, last))
			return true;
	}
	return false;
}

/* ---- messages for the client ---- */

/* Whether the message is also delivered to the client directly, or queued for it. */
static bool
was_delivered(const RetainedScans *scans, const Scan *scan, const VmqMsg *msg)
{
	bool is_later = retained_is_later(msg, scan->newest);

	if (MIN(msg->qos, scan->grant.qos) > 0)
		return is_later || msg->name > scan->newest_name || msg->stamp > scan->newest_stamp;
	for (guint i = 0; is_later && i < scans->heard->len; i++) {
		const Span *span = &g_array_index(scans->heard, Span, i);

		if (retained_is_later(msg, span->after) && !retained_is_later(msg, span->last))
			return true;
	}
	return false;
}

/* limits.check_retain_source: the rules may have changed since the message was published. */
static bool
is_still_allowed(const VmqMsg *msg)
{
	VmqClient publisher;

	if (!core_limits()->check_retain_source || !hooks_has_authorize() ||
	    !msg_source(msg, &publisher))
		return true;

	VmqBytes         bytes = msg_topic(msg);
	g_autofree char *topic = g_strndup((const char *) bytes.data, bytes.size);
	bool      is_copy = core.copy_prefix != NULL && g_str_has_prefix(topic, core.copy_prefix);
	VmqAccess access = {.kind = VMQ_ACCESS_PUBLISH,
	                    .client = &publisher,
	                    .topic = is_copy ? topic + strlen(core.copy_prefix) : topic,
	                    .qos = msg->qos,
	                    .retain = !is_copy};

	if (hooks_authorize(&access) != VMQ_DENY)
		return true;
	vmq_counter_add(core.counters.retained_withheld, 1);
	vmq_info_limited(
		10000, "session",
		"retained message on topic=%s is not sent to new subscribers: client=%s, which "
		"published it, is not allowed to publish there any more "
		"(limits.check_retain_source)",
		topic, publisher.id);
	return false;
}

bool
vmq_msg_is_withheld(const VmqMsg *msg)
{
	return !is_still_allowed(msg);
}

/* Includes messages that the client published in an earlier session. */
static bool
is_own(const RetainedScans *scans, const VmqMsg *msg)
{
	VmqClient publisher;

	return msg_source(msg, &publisher) && g_str_equal(publisher.id, scans->client_id);
}

/* Returns NULL if the message is for the client. */
static const char *
why_not_sent(const RetainedScans *scans, const Scan *scan, const VmqMsg *msg)
{
	bool has_no_local = scan->grant.flags & VMQ_GRANT_NO_LOCAL; /* [MQTT-3.8.3-3] */

	if (msg_is_expired(msg, worker_now_ms(worker_here())))
		return "it has expired";
	if (has_no_local && is_own(scans, msg))
		return "the client published it, and subscribed with No Local";
	if (!retained_is_current(msg))
		return "it was replaced or deleted meanwhile";
	if (was_delivered(scans, scan, msg))
		return "it was published after the client subscribed, and is delivered directly";
	if (scan->old_places > 0 && was_sent_before(scan, msg))
		return "it was sent before a restart, or at another node";
	return is_still_allowed(msg) ? NULL : "limits.check_retain_source";
}

VmqMsg *
retained_scans_peek(RetainedScans *scans)
{
	while (retained_scans_continue(scans) == SCAN_FOUND) {
		Scan       *scan = first(scans);
		VmqMsg     *msg = scan->messages->pdata[scan->next];
		const char *why_not = why_not_sent(scans, scan, msg);

		if (why_not == NULL)
			return msg;
		scan->next++;

		VmqBytes topic = msg_topic(msg);

		vmq_debug("session", "retained message on topic=%.*s is not sent to client=%s: %s",
		          (int) topic.size, (const char *) topic.data, scans->client_id, why_not);
	}
	return NULL;
}

VmqMsg *
retained_scans_take(RetainedScans *scans, const char **filter, VmqGrant *grant)
{
	Scan   *scan = first(scans);
	VmqMsg *msg = scan->messages->pdata[scan->next++];

	*filter = scan->filter;
	*grant = scan->grant;
	if (journal_is_open())
		note_place(scan, msg);
	return msg;
}
