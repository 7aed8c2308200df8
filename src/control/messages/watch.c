/* SPDX-License-Identifier: Apache-2.0 */
/* watch.c - the command trace, which goes on until the operator has seen enough */
#include "control/messages/watch.h"

#include "control/messages/viewer.h"
#include "core/watch/trace.h"

#include <internal/control.h>

/* A trace has one of these two. */
typedef struct {
	Watcher *watcher;
	Viewer  *viewer;
} Trace;

static void
put_event(const TraceEvent *event, void *data)
{
	VmqAnswer *answer = data;

	vmq_answer_line(answer, "trace");
	vmq_answer_number(answer, "at_ms", event->at_ms);
	vmq_answer_text(answer, "client", event->client);
	vmq_answer_text(answer, "what", event->what);
	vmq_answer_text(answer, "packet", event->packet);
	if (event->packet_id != 0)
		vmq_answer_number(answer, "packet_id", event->packet_id);
	if (event->topic.size > 0) {
		vmq_answer_bytes(answer, event->is_filter ? "filter" : "topic", event->topic);
		vmq_answer_number(answer, "qos", event->qos);
		if (!event->is_filter)
			vmq_answer_number(answer, "payload_bytes", (int64_t) event->payload_size);
	}
	vmq_answer_text(answer, "detail", event->detail);
}

static void
clear_trace(void *data)
{
	Trace *running = data;

	g_clear_pointer(&running->watcher, watcher_free);
	g_clear_pointer(&running->viewer, viewer_free);
}

static VmqAnswerState
run_trace(void *unused, const VmqRequest *request, VmqAnswer *answer,
          G_GNUC_UNUSED uint64_t *position)
{
	const char *pattern = vmq_request_get(request, "client");
	const char *filter = vmq_request_get(request, "topic");
	unsigned    n_left_out;

	(void) unused;
	if (pattern == NULL && filter == NULL) {
		vmq_answer_error(answer, "trace needs a client, a topic, or both");
		return VMQ_ANSWER_DONE;
	}
	if (filter != NULL && !vmq_filter_is_valid(filter)) {
		vmq_answer_error(answer, "\"%s\" is not a topic filter", filter);
		return VMQ_ANSWER_DONE;
	}

	Trace *running = vmq_request_get_state(request, sizeof(Trace), clear_trace);

	if (vmq_request_get(request, VMQ_ARGUMENT_VALUES) != NULL) {
		if (running->viewer == NULL)
			running->viewer = viewer_new(pattern, filter, answer);
		if (running->viewer == NULL)
			return VMQ_ANSWER_DONE;
		viewer_put_news(running->viewer, request, answer);
		return VMQ_ANSWER_LATER;
	}
	if (running->watcher == NULL)
		running->watcher = watcher_new(pattern, filter, NULL);
	n_left_out = watcher_take(running->watcher, put_event, answer);
	if (n_left_out > 0) {
		vmq_answer_line(answer, "trace");
		vmq_answer_text(answer, "what", "too much happens: events were left out");
		vmq_answer_number(answer, "events", n_left_out);
	}
	return VMQ_ANSWER_LATER;
}

static const VmqArgument arguments[] = {
	{.name = "client", .value = "PATTERN", .help = "what these clients send and get"},
	{.name = "topic", .value = "FILTER", .help = "what happens to messages of these topics"},
	{.name = VMQ_ARGUMENT_VALUES,
         .help = "instead, each published message once, with its payload"},
	{.name = NULL},
};

const VmqCommand watch_commands[] = {
	{.name = "trace",
         .help = "watches topics or clients live: their packets, or messages with payloads",
         .arguments = arguments,
         .flags = VMQ_COMMAND_LIVE | VMQ_COMMAND_STREAMS_VALUES,
         .run = run_trace},
	{.name = NULL},
};
