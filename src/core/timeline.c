/* SPDX-License-Identifier: Apache-2.0 */
/* timeline.c - the events that this node remembers */
#include "core/timeline.h"

#include "base/clock.h"
#include "run/lock.h"

/* After so many commands with one subject and no pause, one event stands for all further ones. */
#define SERIES_LENGTH   10
#define SERIES_PAUSE_MS (5 * 60 * 1000)

/* If its kind is full, a subject with so many events pushes out only its own. */
#define PER_SUBJECT (TIMELINE_PER_KIND / 5)

const char *const timeline_kinds[] = {"run",    "node",   "failover", "health", "loss",
                                      "reload", "change", "login",    NULL};
const char *const timeline_levels[] = {"error", "warn", "info", NULL};

G_STATIC_ASSERT(G_N_ELEMENTS(timeline_kinds) == VMQ_N_EVENT_KINDS + 1);

static struct {
	Lock     lock;
	GQueue   events;
	unsigned n_of_kind[VMQ_N_EVENT_KINDS];
	unsigned news;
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

/* The last event of the long series that `event` continues; NULL: there is none. */
static GList *
find_series(const TimelineEvent *event)
{
	GList   *last = NULL;
	uint64_t n = 0;
	int64_t  next_ms = event->at_ms;

	for (GList *link = timeline.events.tail; link != NULL; link = link->prev) {
		const TimelineEvent *old = link->data;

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
find_evicted(const TimelineEvent *event)
{
	GList   *of_kind = NULL, *of_subject = NULL;
	unsigned n = 0;

	for (GList *link = timeline.events.tail; link != NULL; link = link->prev) {
		const TimelineEvent *old = link->data;

		if (old->kind != event->kind)
			continue;
		of_kind = link;
		if (g_str_equal(old->subject, event->subject)) {
			of_subject = link;
			n++;
		}
	}
	return n >= PER_SUBJECT ? of_subject : of_kind;
}

static void
append(TimelineEvent *event)
{
	bool   is_summed = event->kind == VMQ_EVENT_CHANGE || event->kind == VMQ_EVENT_LOGIN;
	GList *replaced = is_summed ? find_series(event) : NULL;

	if (replaced != NULL) {
		event->count += ((const TimelineEvent *) replaced->data)->count;
	} else {
		timeline.news |= 1u << event->kind;
		if (timeline.n_of_kind[event->kind] == TIMELINE_PER_KIND)
			replaced = find_evicted(event);
	}
	if (replaced != NULL) {
		g_free(replaced->data);
		g_queue_delete_link(&timeline.events, replaced);
	} else {
		timeline.n_of_kind[event->kind]++;
	}
	g_queue_push_tail(&timeline.events, event);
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
	lock_take(&timeline.lock);
	event->at_ms = clock_monotonic_ms();
	append(event);
	lock_release(&timeline.lock);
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
