/* SPDX-License-Identifier: Apache-2.0 */
/* messages.c - the command that lists and clears retained messages */
#include "control/messages/messages.h"

#include "base/clock.h"
#include "control/common/answer.h"
#include "control/common/value.h"
#include "core/common/core.h"
#include "core/publish.h"
#include "core/storage/retained.h"
#include "journal/journal.h"

#include <internal/control.h>
#include <vibemq/loop.h>

static VmqReason
clear(const VmqMsg *msg)
{
	VmqDraft draft = VMQ_DRAFT_INIT;

	draft.topic = msg_topic(msg);
	draft.retain = true;
	return publish_submit(&draft);
}

/*
 * In a cluster, a last will has the stamp of its CONNECT, so its age counts from its arrival at this
 * node. The name in the journal keeps that time over a restart. The arrival of a copy from another
 * node's store says nothing.
 */
static int64_t
get_age_ms(const VmqMsg *msg)
{
	if (!msg->is_will || (msg_origin(msg) != NULL && msg->repeat != VMQ_REPEAT_NO))
		return clock_wall_ms() - (int64_t) (msg->stamp >> 16);
	if (msg->repeat == VMQ_REPEAT_NO)
		return (clock_monotonic_ns() - msg_made_ns(msg)) / 1000000;
	return clock_wall_ms() - (int64_t) (MAX(msg->name, msg->stamp) >> 16);
}

void
messages_put(const VmqRequest *request, VmqAnswer *answer, const VmqMsg *msg, size_t value_bytes)
{
	vmq_answer_number(answer, "qos", msg->qos);
	vmq_answer_number(answer, "payload_bytes", msg->payload_size);
	if (msg->expires_ms != 0)
		vmq_answer_number(answer, "expires_after_s", msg_interval_s(msg, vmq_now_ms()));
	vmq_answer_number(answer, "ago_s", MAX(0, get_age_ms(msg)) / 1000);
	value_put(request, answer, msg_payload(msg), msg->payload_size, value_bytes);
}

static VmqAnswerState
run_retained(void *unused, const VmqRequest *request, VmqAnswer *answer,
             G_GNUC_UNUSED uint64_t *position)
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

	void **cursor = vmq_request_get_slot(request, (GDestroyNotify) retained_cursor_free);

	if (*cursor == NULL)
		*cursor = retained_cursor_new(filter != NULL ? filter : "#", RETAINED_ALL);
	if (retained_cursor_go_on(core.retained, *cursor, ANSWER_STEPS, found) == 0)
		return VMQ_ANSWER_DONE;
	for (unsigned i = 0; i < found->len; i++) {
		VmqReason reason = clears ? clear(found->pdata[i]) : VMQ_REASON_SUCCESS;

		if (vmq_reason_is_failure(reason)) {
			vmq_answer_error(answer, "not all messages were cleared: %s",
			                 journal_is_full() ? DISK_IS_FULL
			                                   : vmq_reason_name(reason));
			vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_UNAVAILABLE);
			return VMQ_ANSWER_DONE;
		}
		vmq_answer_line(answer, "retained");
		vmq_answer_bytes(answer, "topic", msg_topic(found->pdata[i]));
		messages_put(request, answer, found->pdata[i], VALUE_MAX_BYTES);
	}
	return VMQ_ANSWER_MORE;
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

const VmqCommand messages_commands[] = {
	{.name = "retained",
         .help = "lists retained messages, or clears them",
         .arguments = arguments,
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_DURABLE,
         .run = run_retained},
	{.name = NULL},
};
