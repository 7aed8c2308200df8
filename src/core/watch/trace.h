/* SPDX-License-Identifier: Apache-2.0 */
/*
 * trace.h - what happens to a client or to a topic, for an operator who watches
 *
 * While nobody watches, this costs one comparison for each packet.
 *
 * Threads: the functions trace*() on any worker, all else on control.
 */
#pragma once

#include "core/watch/capture.h"

#include <stdatomic.h>

/* The watchers of events, and the *viewers*, which are watchers of messages. */
extern _Atomic unsigned trace_n_watchers, trace_n_viewers;

static inline bool
trace_is_on(void)
{
	return G_UNLIKELY(atomic_load_explicit(&trace_n_watchers, memory_order_relaxed) > 0);
}

/* Members that do not apply are 0 or NULL. */
typedef struct {
	const char *client; /* its identifier */
	const char *what;   /* "received", "sent" or "dropped", for example: a static string */
	const char *packet; /* "PUBLISH", for example; also static */
	VmqBytes    topic;
	bool        is_filter; /* `topic` is a topic filter, perhaps with wildcards */
	const char *detail;
	uint16_t    packet_id;
	uint8_t     qos;
	size_t      payload_size;
	int64_t     at_ms; /* since the Unix epoch; trace() sets it */
} TraceEvent;

/* To be called only if trace_is_on(). */
void trace(const TraceEvent *event);

/* The topic on which a message was published. The copy for an export has another one itself. */
VmqBytes trace_get_topic(const VmqMsg *msg);

/* trace() for what happens to a message. `client` and `detail` may be NULL. */
void trace_decision(const char *client, const char *what, const VmqMsg *msg, uint8_t qos,
                    const char *detail);

/* The client of an event that a command has caused. */
#define TRACE_OPERATOR "$operator"

static inline bool
trace_has_viewers(void)
{
	return G_UNLIKELY(atomic_load_explicit(&trace_n_viewers, memory_order_relaxed) > 0);
}

/* Shows a message that was published at this node to its viewers. `publisher` may be NULL. */
void trace_message(const VmqMsg *msg, const VmqClient *publisher);

/* ---- watching ---- */

typedef struct Watcher Watcher;

/*
 * Watches the clients whose identifier matches `pattern`, or topics that match `filter`, or both.
 * With a `capture`, which it takes over, the watcher is a viewer.
 */
Watcher *watcher_new(const char *pattern, const char *filter, Capture *capture);
void     watcher_free(Watcher *watcher);

/* Passes all events to `each` that have come since the last call. Returns how many were left out. */
unsigned watcher_take(Watcher *watcher, void (*each)(const TraceEvent *event, void *data),
                      void    *data);
