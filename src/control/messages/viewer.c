/* SPDX-License-Identifier: Apache-2.0 */
/* viewer.c - the message stream: the lines of "trace --values" */
#include "control/messages/viewer.h"

#include "control/common/properties.h"
#include "control/common/value.h"
#include "control/health/history.h"
#include "core/common/core.h"
#include "core/watch/trace.h"

#include <vibemq/log.h>
#include <vibemq/loop.h>

/* The line "stream" says how many messages were left out, at most this often. */
#define REPORT_MS 1000

/* That line also comes first, and after this time, so that no proxy closes a quiet stream. */
#define HEARTBEAT_MS 15000

struct Viewer {
	Watcher *watcher;
	Capture *capture; /* The watcher owns it. */
	int64_t  reported_ms;
};

Viewer *
viewer_new(const char *pattern, const char *filter, VmqAnswer *answer)
{
	uint32_t most = core_limits()->max_viewers;
	size_t   group_size;

	if (!history_has_begun()) /* in a stand-in, whose end would look like a failure */
		return NULL;
	if (most != 0 && trace_n_viewers >= most) {
		vmq_counter_add(core.counters.viewers_refused, 1);
		vmq_warn_limited(60000, "control",
		                 "a viewer of messages was refused: limits.max_viewers is reached");
		vmq_answer_error(answer, "too many viewers watch messages: close one of them, or "
		                         "raise limits.max_viewers");
		vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_UNAVAILABLE);
		return NULL;
	}
	if (filter != NULL)
		filter = vmq_filter_strip_share(filter, &group_size);

	Viewer *viewer = g_new(Viewer, 1);

	viewer->capture = capture_new();
	viewer->watcher = watcher_new(pattern, filter, viewer->capture);
	viewer->reported_ms = vmq_now_ms() - HEARTBEAT_MS;
	return viewer;
}

void
viewer_free(Viewer *viewer)
{
	watcher_free(viewer->watcher);
	g_free(viewer);
}

static void
put_message(const VmqRequest *request, VmqAnswer *answer, const CapturedMessage *message)
{
	vmq_answer_line(answer, "message");
	vmq_answer_number(answer, "at_ms", message->at_ms);
	if (message->client.size > 0)
		vmq_answer_bytes(answer, "client", message->client);
	if (message->user.size > 0)
		vmq_answer_bytes(answer, "user", message->user);
	vmq_answer_bytes(answer, "topic", message->topic);
	vmq_answer_number(answer, "qos", message->qos);
	vmq_answer_switch(answer, "retain", message->retain);
	if (message->is_will)
		vmq_answer_switch(answer, "will", true);
	if (message->expiry_s != VMQ_NO_EXPIRY)
		vmq_answer_number(answer, "expiry_s", message->expiry_s);
	properties_put(answer, message->properties);
	if (message->is_header_cut)
		vmq_answer_switch(answer, "header_is_cut", true);
	vmq_answer_number(answer, "payload_bytes", message->payload_size);
	value_put(request, answer, message->payload, message->payload_size, message->payload.size);
}

void
viewer_put_news(Viewer *viewer, const VmqRequest *request, VmqAnswer *answer)
{
	int64_t  passed_ms = vmq_now_ms() - viewer->reported_ms;
	uint64_t n_left_out = passed_ms >= REPORT_MS ? capture_take_left_out(viewer->capture) : 0;

	if (n_left_out > 0 || passed_ms >= HEARTBEAT_MS) {
		vmq_answer_line(answer, "stream");
		vmq_answer_number(answer, "left_out", (int64_t) n_left_out);
		viewer->reported_ms = vmq_now_ms();
	}
	while (!vmq_answer_is_full(answer)) {
		g_autofree CapturedMessage *message = capture_take(viewer->capture);

		if (message == NULL)
			return;
		put_message(request, answer, message);
	}
}
