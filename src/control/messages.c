/* SPDX-License-Identifier: Apache-2.0 */
/* messages.c - the commands that list, clear and publish messages */
#include "control/messages.h"

#include "base/clock.h"
#include "control/value.h"
#include "core/core.h"
#include "core/publish.h"
#include "core/retained.h"
#include "journal/journal.h"
#include "mqtt/topic.h"
#include "mqtt/utf8.h"

#include <vibemq/loop.h>

/* The most nodes of the tree of topics that one part visits: about a millisecond. */
#define STEPS_AT_ONCE 5000

#define DISK_IS_FULL "the disk of the journal is full: free some space"

static VmqReason
clear(const VmqMsg *msg)
{
	VmqDraft draft = VMQ_DRAFT_INIT;

	draft.topic = msg_topic(msg);
	draft.retain = true;
	return publish_submit(&draft);
}

void
messages_put(const VmqRequest *request, VmqAnswer *answer, const VmqMsg *msg, size_t value_bytes)
{
	int64_t at_ms = (int64_t) (msg->stamp >> 16);

	vmq_answer_number(answer, "qos", msg->qos);
	vmq_answer_number(answer, "payload_bytes", msg->payload_size);
	if (msg->expires_ms != 0)
		vmq_answer_number(answer, "expires_after_s", msg_interval_s(msg, vmq_now_ms()));
	vmq_answer_number(answer, "ago_s", MAX(0, clock_wall_ms() - at_ms) / 1000);
	value_put(request, answer, msg_payload(msg), msg->payload_size, value_bytes);
}

static VmqAnswerState
run_retained(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	const char *filter = vmq_request_get(request, "filter");
	bool        clears = vmq_request_get(request, "clear") != NULL;
	g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);

	(void) unused;
	if (filter == NULL && clears) {
		vmq_answer_error(answer, "--clear needs a filter; \"#\" stands for all messages");
		return VMQ_ANSWER_DONE;
	}
	if (filter != NULL && !vmq_filter_is_valid(filter)) {
		vmq_answer_error(answer, "\"%s\" is not a topic filter", filter);
		return VMQ_ANSWER_DONE;
	}
	if (*position == 0)
		*position = (uintptr_t) retained_cursor_new(filter != NULL ? filter : "#",
		                                            RETAINED_ALL);
	if (retained_cursor_go_on(core.retained, (RetainedCursor *) (uintptr_t) *position,
	                          STEPS_AT_ONCE, found) == 0)
		return VMQ_ANSWER_DONE;
	for (unsigned i = 0; i < found->len; i++) {
		VmqReason reason = clears ? clear(found->pdata[i]) : VMQ_REASON_SUCCESS;

		if (vmq_reason_is_failure(reason)) {
			vmq_answer_error(answer, "not all messages were cleared: %s",
			                 journal_is_full() ? DISK_IS_FULL
			                                   : vmq_reason_name(reason));
			return VMQ_ANSWER_DONE;
		}
		vmq_answer_line(answer, "retained");
		vmq_answer_bytes(answer, "topic", msg_topic(found->pdata[i]));
		messages_put(request, answer, found->pdata[i], VALUE_MAX_BYTES);
	}
	return VMQ_ANSWER_MORE;
}

static void
end_retained(void *unused, uint64_t position)
{
	(void) unused;
	retained_cursor_free((RetainedCursor *) (uintptr_t) position);
}

static const VmqArgument arguments[] = {
	{.name = "filter",
         .value = "FILTER",
         .is_first = true,
         .help = "only topics that match this filter, such as \"a/#\""},
	{.name = "clear", .changes = true, .help = "clear these messages on all nodes"},
	VALUE_ARGUMENT,
	{.name = NULL},
};

/* ---- publish ---- */

/* The rules are those for a client. Returns why the message breaks one; NULL: it does not. */
static const char *
check_draft(const VmqDraft *draft)
{
	const Limits *limits = core_limits();

	if (!vmq_topic_is_valid(draft->topic))
		return "this is not a topic name: it may not be empty, nor have + or #";
	if (topic_is_sys(draft->topic))
		return "only the broker publishes below $SYS";
	if (!limits->allow_control_characters && mqtt_utf8_has_control(draft->topic))
		return "the topic has a control character (limits.allow_control_characters)";
	if (mqtt_topic_levels(draft->topic) > limits->max_topic_levels)
		return "the topic has more levels than limits.max_topic_levels";
	if (draft->qos > limits->max_qos)
		return "the QoS is higher than limits.max_qos";
	if (draft->retain && !limits->retained_available)
		return "no message can be retained (limits.retained_available)";
	if (draft->topic.size + draft->payload.size > limits->max_packet_size)
		return "the message is larger than limits.max_packet_size";
	/* With QoS 0 it would be retained now, and written only when there is room. */
	if (draft->retain && draft->payload.size > 0 && journal_is_open() &&
	    !journal_has_room(sizeof(VmqMsg) + draft->topic.size + draft->payload.size, true))
		return DISK_IS_FULL;
	return NULL;
}

static VmqAnswerState
run_publish(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
            G_GNUC_UNUSED uint64_t *position)
{
	const char *payload = vmq_request_get(request, "payload");
	VmqDraft    draft = VMQ_DRAFT_INIT;
	int         qos = messages_read_qos(request, answer, 0);

	if (qos < 0)
		return VMQ_ANSWER_DONE;
	draft.topic = vmq_bytes(vmq_request_get(request, "topic"));
	draft.payload = vmq_bytes(payload != NULL ? payload : "");
	draft.qos = (uint8_t) qos;
	draft.retain = vmq_request_get(request, "retain") != NULL;

	const char *mistake = check_draft(&draft);
	VmqReason   reason = mistake == NULL ? publish_submit(&draft) : VMQ_REASON_SUCCESS;

	if (mistake != NULL || vmq_reason_is_failure(reason)) {
		vmq_answer_error(answer, "nothing was published: %s",
		                 mistake != NULL ? mistake : vmq_reason_name(reason));
		return VMQ_ANSWER_DONE;
	}
	vmq_answer_line(answer, "published");
	vmq_answer_bytes(answer, "topic", draft.topic);
	vmq_answer_number(answer, "qos", draft.qos);
	vmq_answer_switch(answer, "retained", draft.retain);
	vmq_answer_number(answer, "payload_bytes", (int64_t) draft.payload.size);
	if (!draft.retain || core.node_id == NULL) /* other nodes take all retained messages */
		vmq_answer_switch(answer, "has_subscribers", reason == VMQ_REASON_SUCCESS);
	return VMQ_ANSWER_DONE;
}

int
messages_read_qos(const VmqRequest *request, VmqAnswer *answer, int fallback)
{
	const char *text = vmq_request_get(request, "qos");
	guint64     qos = 0;

	if (text == NULL)
		return fallback;
	if (g_ascii_string_to_unsigned(text, 10, 0, 2, &qos, NULL))
		return (int) qos;
	vmq_answer_error(answer, "qos: \"%s\" is not 0, 1 or 2", text);
	return -1;
}

static const VmqArgument arguments_of_publish[] = {
	{.name = "topic",
         .value = "TOPIC",
         .is_first = true,
         .is_required = true,
         .help = "the topic of the message"},
	{.name = "payload", .value = "PAYLOAD", .help = "its text; default: none"},
	{.name = "qos", .value = "N", .help = "0, 1 or 2; default: 0"},
	{.name = "retain", .help = "keep it for later subscribers"},
	{.name = NULL},
};

const VmqCommand messages_commands[] = {
	{.name = "publish",
         .help = "publishes a message",
         .arguments = arguments_of_publish,
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_CHANGES | VMQ_COMMAND_DURABLE,
         .run = run_publish},
	{.name = "retained",
         .help = "lists retained messages",
         .arguments = arguments,
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_DURABLE,
         .run = run_retained,
         .end = end_retained},
	{.name = NULL},
};
