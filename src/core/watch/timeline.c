/* SPDX-License-Identifier: Apache-2.0 */
/* timeline.c - the events that this node remembers */
#include "core/watch/timeline.h"

#include "base/clock.h"
#include "run/lock.h"

#include <vibemq/hash.h>

/* After so many counted events with one subject and no pause, one event stands for all further ones. */
#define SERIES_LENGTH   10
#define SERIES_PAUSE_MS (5 * 60 * 1000)

/* If its kind is full, a subject with so many events pushes out only its own. */
#define PER_SUBJECT (TIMELINE_PER_KIND / 5)

/* An id has so many bits more than 32, which the numbers of the file "history" can hold. */
#define ID_EXTRA_BITS 14

const char *const timeline_kinds[] = {"run",    "node",   "failover", "health", "loss",
                                      "reload", "change", "login",    "denial", NULL};
const char *const timeline_levels[] = {"error", "warn", "info", NULL};

G_STATIC_ASSERT(G_N_ELEMENTS(timeline_kinds) == VMQ_N_EVENT_KINDS + 1);

static struct {
	Lock     lock;
	GQueue   events;
	unsigned n_of_kind[VMQ_N_EVENT_KINDS];
	unsigned news;
	uint64_t serial, serial_of_kind[VMQ_N_EVENT_KINDS];
} timeline = {.lock = LOCK_INIT};

static char *
cut_text(const char *text, size_t most)
{
	char *valid = g_utf8_make_valid(text, (gssize) strnlen(text, most + 1));

	if (strlen(valid) > most)
		memcpy(g_utf8_prev_char(valid + most - 2), "...", sizeof("..."));
	for (char *at = valid; *at != '\0'; at++)
		if (g_ascii_iscntrl(*at))
			*at = '?';
	return valid;
}

TimelineEvent *
timeline_event_new(const char *subject, const char *text)
{
	g_autofree char *short_subject = cut_text(subject, TIMELINE_SUBJECT_BYTES);
	g_autofree char *short_text = cut_text(text, TIMELINE_TEXT_BYTES);
	size_t           size = strlen(short_text) + 1;
	TimelineEvent   *event = g_malloc0(sizeof(*event) + size);

	g_strlcpy(event->subject, short_subject, sizeof(event->subject));
	memcpy(event->text, short_text, size);
	return event;
}

void
timeline_event_set_origin(TimelineEvent *event, const char *node)
{
	g_autofree char *clean = cut_text(node, TIMELINE_ORIGIN_BYTES);

	g_strlcpy(event->origin, clean, sizeof(event->origin));
}

/* The last event of the long series that `event` continues; NULL: there is none. */
static GList *
find_series(const TimelineEvent *event)
{
	GList   *last = NULL;
	uint64_t n = 0;
	int64_t  next_ms = event->at_ms;

	for (GList *link = timeline.events.tail; link != NULL; link = link->prev) {
		const TimelineEvent *old = link->data;

		if (old->origin[0] != '\0')
			continue;
		if (old->is_restored || next_ms - old->at_ms > SERIES_PAUSE_MS)
			break;
		if (old->kind != event->kind || old->level != event->level ||
		    !g_str_equal(old->subject, event->subject))
			continue;
		last = last != NULL ? last : link;
		next_ms = old->at_ms;
		if (old->count > 1 || ++n == SERIES_LENGTH)
			return last;
	}
	return NULL;
}

static GList *
find_version(const TimelineEvent *event)
{
	for (GList *link = timeline.events.tail; link != NULL; link = link->prev) {
		const TimelineEvent *old = link->data;

		if (old->id == event->id && old->kind == event->kind &&
		    g_str_equal(old->origin, event->origin))
			return link;
	}
	return NULL;
}

/* Whose event makes room in a full kind: the node with most copies if copies have half of it, or else this one. */
static const char *
choose_origin(VmqEventKind kind)
{
	g_autoptr(GHashTable) counts = g_hash_table_new(vmq_str_hash, g_str_equal);
	const char *largest = "";
	unsigned    most = 0, n_copies = 0;

	for (GList *link = timeline.events.tail; link != NULL; link = link->prev) {
		TimelineEvent *old = link->data;

		if (old->kind != kind || old->origin[0] == '\0')
			continue;

		unsigned n = GPOINTER_TO_UINT(g_hash_table_lookup(counts, old->origin)) + 1;

		g_hash_table_insert(counts, old->origin, GUINT_TO_POINTER(n));
		largest = n >= most ? old->origin : largest;
		most = MAX(most, n);
		n_copies++;
	}
	return n_copies > TIMELINE_PER_KIND / 2 ? largest : "";
}

static GList *
find_evicted(const TimelineEvent *event)
{
	const char *origin = choose_origin(event->kind);
	GList      *of_kind = NULL, *of_subject = NULL;
	unsigned    n = 0;

	for (GList *link = timeline.events.tail; link != NULL; link = link->prev) {
		const TimelineEvent *old = link->data;

		if (old->kind != event->kind || !g_str_equal(old->origin, origin))
			continue;
		of_kind = link;
		if (g_str_equal(old->subject, event->subject)) {
			of_subject = link;
			n++;
		}
	}
	return n > PER_SUBJECT ? of_subject : of_kind;
}

static void
drop(GList *link)
{
	timeline.n_of_kind[((const TimelineEvent *) link->data)->kind]--;
	g_free(link->data);
	g_queue_delete_link(&timeline.events, link);
}

/* An own event continues a series as its later version, or else gets a new id. */
static void
identify(TimelineEvent *event)
{
	const GList *series =
		event->kind != VMQ_EVENT_LOSS && event->count > 0 ? find_series(event) : NULL;

	if (series != NULL) {
		event->count += ((const TimelineEvent *) series->data)->count;
		event->id = ((const TimelineEvent *) series->data)->id;
	} else {
		event->id = ((uint64_t) g_random_int() << ID_EXTRA_BITS ^ g_random_int()) + 1;
	}
}

uint64_t
timeline_add(TimelineEvent *event)
{
	lock_take(&timeline.lock);
	if (event->origin[0] == '\0') {
		event->at_ms = clock_monotonic_ms();
		event->serial = timeline.serial_of_kind[event->kind] = ++timeline.serial;
	}
	if (event->id == 0)
		identify(event);

	uint64_t id = event->id;
	GList   *version = find_version(event);

	if (version != NULL && ((const TimelineEvent *) version->data)->count >= event->count) {
		g_free(event);
	} else {
		if (version != NULL)
			drop(version);
		else
			timeline.news |= 1u << event->kind;
		g_queue_push_tail(&timeline.events, event);
		if (++timeline.n_of_kind[event->kind] > TIMELINE_PER_KIND)
			drop(find_evicted(event));
	}
	lock_release(&timeline.lock);
	return id;
}

void
vmq_timeline_add(VmqEventKind kind, VmqLogLevel level, const char *subject, uint64_t count,
                 const char *format, ...)
{
	g_autofree char *text = NULL;
	va_list          arguments;

	g_assert(kind < VMQ_N_EVENT_KINDS);
	g_assert(level == VMQ_LOG_INFO || level == VMQ_LOG_WARN || level == VMQ_LOG_ERROR);
	va_start(arguments, format);
	text = g_strdup_vprintf(format, arguments);
	va_end(arguments);

	TimelineEvent *event = timeline_event_new(subject != NULL ? subject : "", text);

	event->kind = kind;
	event->level = level;
	event->count = count;
	timeline_add(event);
}

uint64_t
timeline_get_serial(unsigned kinds)
{
	uint64_t serial = 0;

	lock_take(&timeline.lock);
	for (unsigned i = 0; i < VMQ_N_EVENT_KINDS; i++)
		if (kinds & 1u << i)
			serial = MAX(serial, timeline.serial_of_kind[i]);
	lock_release(&timeline.lock);
	return serial;
}

void
timeline_prepend(TimelineEvent *event)
{
	lock_take(&timeline.lock);
	if (timeline.n_of_kind[event->kind] < TIMELINE_PER_KIND) {
		timeline.n_of_kind[event->kind]++;
		g_queue_push_head(&timeline.events, event);
	} else {
		g_free(event);
	}
	lock_release(&timeline.lock);
}

GPtrArray *
timeline_copy(void)
{
	GPtrArray *events = g_ptr_array_new_with_free_func(g_free);

	lock_take(&timeline.lock);
	for (const GList *link = timeline.events.head; link != NULL; link = link->next) {
		const TimelineEvent *event = link->data;

		g_ptr_array_add(events, g_memdup2(event, sizeof(*event) + strlen(event->text) + 1));
	}
	lock_release(&timeline.lock);
	return events;
}

unsigned
timeline_take_news(void)
{
	lock_take(&timeline.lock);

	unsigned news = timeline.news;

	timeline.news = 0;
	lock_release(&timeline.lock);
	return news;
}

void
timeline_clear(void)
{
	lock_take(&timeline.lock);
	g_queue_clear_full(&timeline.events, g_free);
	memset(timeline.n_of_kind, 0, sizeof(timeline.n_of_kind));
	timeline.news = 0;
	lock_release(&timeline.lock);
}
