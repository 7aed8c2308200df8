/* SPDX-License-Identifier: Apache-2.0 */
/*
 * trace.c - what happens to a client or to a topic, for an operator who watches
 *
 * Workers read a list of watchers that never changes; control replaces it as a whole. An event is sent
 * to control once for each watcher that wants it.
 */
#include "core/watch/trace.h"

#include "base/clock.h"
#include "base/quote.h"
#include "mqtt/property.h"
#include "mqtt/utf8.h"

#include <vibemq/broker.h>
#include <vibemq/loop.h>
#include <vibemq/tap.h>

/* The most events that wait for one watcher. Others are left out, and counted. */
#define MAX_WAITING 5000

/* Longer names of clients and topics are cut, so that those events take little memory. */
#define MAX_TEXT 256

struct Watcher {
	char            *pattern, *filter; /* NULL: all */
	GPtrArray       *events;           /* of Event; control only */
	_Atomic unsigned n_waiting, n_left_out;
	Capture         *capture; /* not NULL: it gets messages, and no events */
};

/* What a worker sends to control. */
typedef struct {
	Watcher   *watcher; /* it may be gone: see is_there() */
	TraceEvent event;
	char       text[]; /* the client, the detail and the topic */
} Event;

_Atomic unsigned trace_n_watchers, trace_n_viewers;

static _Atomic(GPtrArray *) watchers; /* NULL: nobody watches */

/* ---- on any worker ---- */

static bool
wants(const Watcher *watcher, const TraceEvent *event)
{
	if (watcher->pattern != NULL &&
	    (event->client == NULL || !g_pattern_match_simple(watcher->pattern, event->client)))
		return false;
	return watcher->filter == NULL ||
	       (event->topic.size > 0 && vmq_filter_matches(watcher->filter, event->topic));
}

static bool
is_there(const Watcher *watcher)
{
	GPtrArray *all = atomic_load(&watchers);

	return all != NULL && g_ptr_array_find(all, watcher, NULL);
}

static void
on_event(void *data)
{
	Event *event = data;

	if (is_there(event->watcher))
		g_ptr_array_add(event->watcher->events, event);
	else
		g_free(event);
}

/* `text` may be NULL. */
static VmqBytes
cut(const char *text)
{
	VmqBytes bytes = text != NULL ? vmq_bytes(text) : (VmqBytes){0};

	return mqtt_utf8_cut(bytes, MAX_TEXT);
}

/* Returns where the next text begins. */
static char *
put_text(char *at, VmqBytes text)
{
	if (text.size > 0)
		memcpy(at, text.data, text.size);
	at[text.size] = '\0';
	return at + text.size + 1;
}

static void
send_event(Watcher *watcher, const TraceEvent *event)
{
	g_autofree char *shown = quote_hide_tokens(event->client);
	VmqBytes client = cut(shown != NULL ? shown : event->client), detail = cut(event->detail),
		 topic = event->topic;
	Event   *sent;
	char    *at;

	topic = mqtt_utf8_cut(topic, MAX_TEXT);
	sent = g_malloc(sizeof(Event) + client.size + 1 + detail.size + 1 + topic.size);
	sent->watcher = watcher;
	sent->event = *event;
	at = put_text(sent->text, client);
	if (event->client != NULL)
		sent->event.client = sent->text;
	if (event->detail != NULL)
		sent->event.detail = at;
	at = put_text(at, detail);
	if (topic.size > 0)
		memcpy(at, topic.data, topic.size);
	sent->event.topic = (VmqBytes){(const uint8_t *) at, topic.size};
	sent->event.at_ms = clock_wall_ms();
	vmq_invoke(0, on_event, sent, g_free);
}

void
trace(const TraceEvent *event)
{
	const GPtrArray *all = atomic_load(&watchers);

	for (unsigned i = 0; all != NULL && i < all->len; i++) {
		Watcher *watcher = all->pdata[i];

		if (watcher->capture != NULL || !wants(watcher, event))
			continue;
		if (atomic_fetch_add(&watcher->n_waiting, 1) < MAX_WAITING) {
			send_event(watcher, event);
			continue;
		}
		atomic_fetch_sub(&watcher->n_waiting, 1);
		atomic_fetch_add(&watcher->n_left_out, 1);
	}
}

VmqBytes
trace_get_topic(const VmqMsg *msg)
{
	VmqBytes     topic = msg_topic(msg), properties = msg_properties(msg);
	MqttProperty first;
	bool         is_copy = topic.size >= strlen(VMQ_TAP_PREFIX) &&
	               memcmp(topic.data, VMQ_TAP_PREFIX, strlen(VMQ_TAP_PREFIX)) == 0 &&
	               mqtt_property_next(&properties, &first) && first.id == MQTT_PROP_USER;

	return is_copy ? first.value : topic;
}

void
trace_decision(const char *client, const char *what, const VmqMsg *msg, uint8_t qos,
               const char *detail)
{
	trace(&(TraceEvent){.client = client,
	                    .what = what,
	                    .topic = trace_get_topic(msg),
	                    .qos = qos,
	                    .payload_size = msg->payload_size,
	                    .detail = detail});
}

void
trace_message(const VmqMsg *msg, const VmqClient *publisher)
{
	const GPtrArray *all = atomic_load(&watchers);
	TraceEvent       event = {.client = publisher != NULL ? publisher->id : NULL,
	                          .topic = msg_topic(msg)};

	for (unsigned i = 0; all != NULL && i < all->len; i++) {
		const Watcher *watcher = all->pdata[i];

		if (watcher->capture != NULL && wants(watcher, &event))
			capture_add(watcher->capture, msg, publisher);
	}
}

/* ---- on control ---- */

/* Workers may be reading the old list, and the watcher that is not in the new one. */
static void
replace(GPtrArray *next)
{
	GPtrArray *old = atomic_exchange(&watchers, next->len > 0 ? next : NULL);

	atomic_store(&trace_n_watchers, next->len - trace_n_viewers);
	if (next->len == 0)
		g_ptr_array_unref(next);
	if (old != NULL)
		vmq_retire(old, (GDestroyNotify) g_ptr_array_unref);
}

static GPtrArray *
copy_list(const Watcher *without)
{
	GPtrArray       *next = g_ptr_array_new();
	const GPtrArray *all = atomic_load(&watchers);

	for (unsigned i = 0; all != NULL && i < all->len; i++)
		if (all->pdata[i] != without)
			g_ptr_array_add(next, all->pdata[i]);
	return next;
}

Watcher *
watcher_new(const char *pattern, const char *filter, Capture *capture)
{
	Watcher   *watcher = g_new0(Watcher, 1);
	GPtrArray *next = copy_list(NULL);

	watcher->pattern = g_strdup(pattern);
	watcher->filter = g_strdup(filter);
	watcher->events = g_ptr_array_new_with_free_func(g_free);
	watcher->capture = capture;
	trace_n_viewers += capture != NULL;
	g_ptr_array_add(next, watcher);
	replace(next);
	return watcher;
}

static void
destroy(void *data)
{
	Watcher *watcher = data;

	g_ptr_array_unref(watcher->events);
	g_clear_pointer(&watcher->capture, capture_free);
	g_free(watcher->pattern);
	g_free(watcher->filter);
	g_free(watcher);
}

void
watcher_free(Watcher *watcher)
{
	trace_n_viewers -= watcher->capture != NULL;
	replace(copy_list(watcher));
	vmq_retire(watcher, destroy);
}

unsigned
watcher_take(Watcher *watcher, void (*each)(const TraceEvent *event, void *data), void *data)
{
	unsigned n = watcher->events->len;

	for (unsigned i = 0; i < n; i++)
		each(&((const Event *) watcher->events->pdata[i])->event, data);
	g_ptr_array_set_size(watcher->events, 0);
	atomic_fetch_sub(&watcher->n_waiting, n);
	return atomic_exchange(&watcher->n_left_out, 0);
}
