/* SPDX-License-Identifier: Apache-2.0 */
/* letters.c - the commands about dead letters */
#include "control/queues/letters.h"

#include "control/common/answer.h"
#include "control/common/properties.h"
#include "control/common/value.h"
#include "control/queues/resend.h"
#include "core/plugins/tap.h"
#include "session/limits/waiting.h"

#include <internal/control.h>
#include <internal/dead_letters.h>
#include <vibemq/loop.h>

#define SHOWN_DEFAULT 50

typedef struct {
	GString     *last; /* the name of the owner or the queue at which it is */
	QueueReader *reader;
	Survey      *survey;
} Progress;

static void
clear_progress(void *data)
{
	Progress *progress = data;

	g_string_free(progress->last, TRUE);
	g_clear_pointer(&progress->reader, queue_reader_free);
	survey_free(progress->survey);
}

static Progress *
get_progress(const VmqRequest *request)
{
	Progress *progress = vmq_request_get_state(request, sizeof(Progress), clear_progress);

	if (progress->last == NULL)
		progress->last = g_string_new("");
	return progress;
}

/* The next queue of this worker. NULL: there is none, or `answer` has an error. */
static Session *
next_queue(const VmqRequest *request, VmqAnswer *answer, Progress *progress)
{
	const char *owner = vmq_request_get(request, "of");
	Session    *queue = dead_letters_next(owner, progress->last->str);

	if (!tap_owns(vmq_bytes(owner)) && !g_str_has_prefix(owner, "$share/") &&
	    !g_str_has_prefix(owner, BRIDGE_PREFIX)) {
		vmq_answer_error(answer,
		                 "of: \"%s\" is neither $export/NAME nor $share/GROUP/FILTER nor "
		                 "bridge.NAME; in a shell, put the name in single quotes",
		                 owner);
		return NULL;
	}
	if (queue != NULL && (queue->move != NULL || queue->note != NULL)) {
		vmq_answer_error(answer, "some dead letters are moving between nodes: try again");
		vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_UNAVAILABLE);
		return NULL;
	}
	if (queue != NULL)
		g_string_assign(progress->last, queue->id);
	return queue;
}

static void
put_count(VmqAnswer *answer, const char *type, const char *owner, const char *key, uint64_t n)
{
	vmq_answer_line(answer, type);
	vmq_answer_text(answer, "of", owner);
	vmq_answer_number(answer, key, (int64_t) n);
}

static VmqAnswerState
run_list(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	GString *last = get_progress(request)->last;

	while (!vmq_answer_is_full(answer)) {
		DeadLetterSum sum = dead_letters_sum_next(last->str);

		if (sum.owner == NULL)
			return VMQ_ANSWER_DONE;
		if (sum.n > 0) {
			put_count(answer, "dead_letters", sum.owner, "letters", sum.n);
			vmq_answer_number(answer, "resending", (int64_t) sum.n_due);
			if (sum.expires_ms != 0)
				vmq_answer_number(answer, "expires_after_s",
				                  MAX(sum.expires_ms - vmq_now_ms(), 0) / 1000);
		}
		g_string_assign(last, sum.owner);
		g_free(sum.owner);
	}
	return VMQ_ANSWER_MORE;
}

static void
put_letter(const VmqRequest *request, VmqAnswer *answer, const VmqMsg *msg)
{
	DeadLetter letter = dead_letter_read(msg);
	bool       has_values = vmq_request_get(request, VMQ_ARGUMENT_VALUES) != NULL;

	vmq_answer_line(answer, "dead_letter");
	vmq_answer_number(answer, "since_s", letter.time_ms / 1000);
	vmq_answer_bytes(answer, "id", letter.id);
	vmq_answer_bytes(answer, "topic", letter.topic);
	vmq_answer_number(answer, "payload_bytes", msg->payload_size);
	if (msg->expires_ms != 0)
		vmq_answer_number(answer, "expires_after_s", msg_interval_s(msg, vmq_now_ms()));
	vmq_answer_bytes(answer, "reason", has_values ? letter.reason : letter.censored);
	if (tap_owns(msg_topic(msg)))
		properties_put_original(request, answer, letter.properties);
	value_put(request, answer, msg_payload(msg), msg->payload_size, VALUE_MAX_BYTES);
}

static VmqAnswerState
run_show(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	Progress   *progress = get_progress(request);
	const char *count = vmq_request_get(request, "count");
	guint64     n = SHOWN_DEFAULT;
	Delivery    delivery;
	ReadResult  result;

	if (count != NULL && !g_ascii_string_to_unsigned(count, 10, 1, INT64_MAX, &n, NULL)) {
		vmq_answer_error(answer, "count: \"%s\" is not a number above 0", count);
		return VMQ_ANSWER_DONE;
	}
	if (progress->reader == NULL) {
		const Session *queue = next_queue(request, answer, progress);

		if (queue == NULL)
			return VMQ_ANSWER_DONE;
		progress->reader = waiting_read(queue, n);
	}
	while ((result = queue_reader_next(progress->reader, &delivery)) < READ_WAITS) {
		put_letter(request, answer, delivery.msg);
		delivery_clear(&delivery);
		if (vmq_answer_is_full(answer))
			return VMQ_ANSWER_MORE;
	}
	answer->awaits_disk = true;
	if (result == READ_WAITS)
		return VMQ_ANSWER_LATER;
	if (result == READ_FAILED) {
		vmq_answer_error(answer, "%s", queue_reader_get_failure(progress->reader));
		vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_UNAVAILABLE);
	}
	g_clear_pointer(&progress->reader, queue_reader_free);
	return VMQ_ANSWER_MORE;
}

static VmqAnswerState
run_resend(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
           G_GNUC_UNUSED uint64_t *position)
{
	Progress   *progress = get_progress(request);
	const char *owner = vmq_request_get(request, "of");

	if (vmq_worker_here() == 0 && progress->survey == NULL && vmq_dead_letters_count(owner) > 0)
		progress->survey = resend_ask_for_room(owner);
	if (progress->survey != NULL && survey_get_lines(progress->survey) == NULL)
		return VMQ_ANSWER_LATER;
	if (progress->survey != NULL && resend_find_room(progress->survey) == NULL) {
		vmq_answer_error(
			answer, "the dead letters stay, because %s, and try again",
			tap_owns(vmq_bytes(owner)) ? "no node runs this export: configure it"
			: g_str_has_prefix(owner, BRIDGE_PREFIX)
				? "no node runs this bridge with outgoing topics: configure it"
				: "this group has no member: start one");
		vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_NOT_FOUND);
		return VMQ_ANSWER_DONE;
	}
	for (Session *queue; (queue = next_queue(request, answer, progress)) != NULL;) {
		put_count(answer, "resending", owner, "resending", waiting_count(queue));
		resend_all(queue, vmq_request_get(request, "retain") != NULL);
	}
	return VMQ_ANSWER_DONE;
}

static VmqAnswerState
run_discard(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
            G_GNUC_UNUSED uint64_t *position)
{
	for (Session *queue;
	     (queue = next_queue(request, answer, get_progress(request))) != NULL;) {
		put_count(answer, "discarded", vmq_request_get(request, "of"), "discarded",
		          waiting_count(queue));
		waiting_purge(queue);
		session_end(queue);
	}
	return VMQ_ANSWER_DONE;
}

/* clang-format off */
#define OWNER_ARGUMENT \
	{.name = "of", .value = "NAME", .is_first = true, .is_required = true, \
	 .help = "$export/NAME, bridge.NAME or $share/GROUP/FILTER, as \"dead-letters\" shows it"}
/* clang-format on */

static const VmqArgument arguments_of_show[] = {
	OWNER_ARGUMENT,
	{.name = "count", .value = "NUMBER", .help = "how many of each queue; default: 50"},
	VALUE_ARGUMENT,
	{.name = NULL},
};

static const VmqArgument arguments_of_resend[] = {
	OWNER_ARGUMENT,
	{.name = "retain", .help = "let a rule retain its results, which may replace newer ones"},
	{.name = NULL},
};

static const VmqArgument arguments[] = {OWNER_ARGUMENT, {.name = NULL}};

#define CHANGES                                                                \
	(VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_CHANGES | VMQ_COMMAND_DURABLE | \
	 VMQ_COMMAND_NEEDS_ALL_NODES)

const VmqCommand letters_commands[] = {
	{"dead-letters", "counts the messages that exports, bridges and groups have given up", NULL,
         VMQ_COMMAND_NEEDS_ALL_NODES, run_list, NULL},
	{"dead-letters-show", "lists the oldest dead letters with their reasons", arguments_of_show,
         VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_NEEDS_ALL_NODES, run_show, NULL},
	{"dead-letters-resend", "gives dead letters back to their export, bridge or group",
         arguments_of_resend, CHANGES, run_resend, NULL},
	{"dead-letters-discard", "deletes the dead letters of an export, a bridge or a group",
         arguments, CHANGES, run_discard, NULL},
	{.name = NULL},
};
