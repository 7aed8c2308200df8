/* SPDX-License-Identifier: Apache-2.0 */
/* delayed.c - the commands delayed and delayed-cancel */
#include "control/messages/delayed.h"

#include "base/clock.h"
#include "control/common/commands.h"
#include "control/common/value.h"
#include "session/delayed/delayed.h"
#include "session/delayed/schedule.h"
#include "session/delayed/tokens.h"

#include <internal/control.h>
#include <vibemq/broker.h>
#include <vibemq/loop.h>

/* The steps for looking at a message. */
#define STEPS_PER_MESSAGE 2

/* ---- choosing messages ---- */

/* Returns false if the filter is wrong. The answer then has the error. */
static bool
check_filter(const VmqRequest *request, VmqAnswer *answer)
{
	const char *filter = vmq_request_get(request, "filter");

	if (filter == NULL)
		return true;
	if (!vmq_filter_is_valid(filter))
		vmq_answer_error(answer, "filter: \"%s\" is not a topic filter", filter);
	else if (*filter == '$')
		vmq_answer_error(answer, "filter: it is compared with the topic behind "
		                         "$delayed/SECONDS/, which never begins with $");
	return !answer->has_error;
}

static bool
has_name(const VmqRequest *request, const char *argument, VmqBytes name)
{
	const char *wanted = vmq_request_get(request, argument);

	return wanted == NULL || (name.size > 0 && strlen(wanted) == name.size &&
	                          memcmp(wanted, name.data, name.size) == 0);
}

static bool
is_chosen(const VmqRequest *request, const Delayed *message)
{
	const char *filter = vmq_request_get(request, "filter");

	return (filter == NULL || vmq_filter_matches(filter, message->draft.topic)) &&
	       has_name(request, "user", message->username) &&
	       has_name(request, "client", message->client_id) &&
	       has_name(request, "token", delayed_get_token_name(message->operator_name)) &&
	       has_name(request, "mount_point", message->mount);
}

/* Tenants may use the same client identifiers, so the request has to say whose messages it deletes. */
static bool
is_of_other_tenant(const VmqRequest *request, const Delayed *message)
{
	return message->mount.size > 0 && vmq_request_get(request, "client") != NULL &&
	       vmq_request_get(request, "mount_point") == NULL &&
	       vmq_request_get(request, "user") == NULL;
}

#define INCOMPLETE                                                                              \
	"some delayed messages are moving between nodes, or are being read from the disk: try " \
	"again"

/* ---- delayed ---- */

static void
put_name(VmqAnswer *answer, const char *key, VmqBytes name)
{
	if (name.size > 0)
		vmq_answer_bytes(answer, key, name);
}

static void
put_message(const VmqRequest *request, VmqAnswer *answer, const Scheduled *found,
            const Delayed *message)
{
	DelayedId id = found->id;
	VmqBytes  token = delayed_get_token_name(message->operator_name);
	char      text[DELAYED_ID_DIGITS + 1];

	delayed_print_id(id, text);
	vmq_answer_line(answer, "delayed");
	vmq_answer_text(answer, "id", text);
	vmq_answer_bytes(answer, "topic", message->draft.topic);
	if (id.due_ms == DELAYED_ID_MAX)
		vmq_answer_text(answer, "state", "damaged");
	else
		vmq_answer_number(answer, "due_in_s",
		                  (MAX(found->due_ms - clock_wall_ms(), 0) + 999) / 1000);
	vmq_answer_number(answer, "qos", message->draft.qos);
	vmq_answer_switch(answer, "retained", message->draft.retain);
	vmq_answer_number(answer, "payload_bytes", (int64_t) message->draft.payload.size);
	put_name(answer, "client", message->client_id);
	put_name(answer, "mount_point", message->mount);
	put_name(answer, "user", message->username);
	put_name(answer, "token", token);
	if (token.size == 0)
		put_name(answer, "operator", message->operator_name);
	value_put(request, answer, message->draft.payload, message->draft.payload.size,
	          VALUE_MAX_BYTES);
}

static VmqAnswerState
run_list(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	DelayedId    *next = vmq_request_get_state(request, sizeof(DelayedId), NULL);
	ScheduleState state = schedule_update();

	if (!check_filter(request, answer))
		return VMQ_ANSWER_DONE;
	if (state == SCHEDULE_LOADING)
		return VMQ_ANSWER_MORE;
	for (; !vmq_answer_is_full(answer); vmq_answer_charge(answer, STEPS_PER_MESSAGE)) {
		const Scheduled *found = schedule_find(*next);
		Delayed          message;

		if (found == NULL && state == SCHEDULE_INCOMPLETE)
			answer_warn(answer, INCOMPLETE);
		if (found == NULL)
			return VMQ_ANSWER_DONE;
		*next = schedule_id_after(found->id);
		delayed_unpack(found->stored, &message);
		if (is_chosen(request, &message))
			put_message(request, answer, found, &message);
	}
	return VMQ_ANSWER_MORE;
}

/* ---- delayed cancel ---- */

/* The state on one worker. */
typedef struct {
	enum { CANCEL_BEGINS, CANCEL_SEARCHES, CANCEL_ENDS } stage;
	DelayedId next;
} Cancelling;

/* The result of all workers. An error ends the node's answer, so only the last one reports it. */
typedef struct {
	int64_t n_cancelled;
	bool    is_incomplete; /* a queue could not be searched */
	bool    has_left_out;  /* see is_of_other_tenant() */
} CancelResult;

static CancelResult *
get_result(const VmqRequest *request)
{
	if (request->carried == NULL)
		((VmqRequest *) request)->carried =
			g_bytes_new_take(g_new0(CancelResult, 1), sizeof(CancelResult));
	return (CancelResult *) g_bytes_get_data(request->carried, NULL);
}

static bool
begin_cancel(Cancelling *self, const VmqRequest *request, VmqAnswer *answer)
{
	const char *id = vmq_request_get(request, "id");

	((VmqRequest *) request)->means_one = id != NULL;
	self->stage = CANCEL_SEARCHES;
	if (id != NULL && !delayed_parse_id(vmq_bytes(id), &self->next))
		vmq_answer_error(answer,
		                 "id: \"%s\" is not an identifier that \"delayed\" shows; "
		                 "topics are chosen with --filter",
		                 id);
	else if (id == NULL && vmq_request_get(request, "filter") == NULL &&
	         vmq_request_get(request, "user") == NULL &&
	         vmq_request_get(request, "client") == NULL &&
	         vmq_request_get(request, "token") == NULL)
		vmq_answer_error(answer,
		                 "give an identifier, --filter, --user, --client or --token; "
		                 "the filter \"#\" stands for all messages");
	return !answer->has_error && check_filter(request, answer);
}

static void
cancel_some(Cancelling *self, const VmqRequest *request, VmqAnswer *answer)
{
	bool      has_id = vmq_request_get(request, "id") != NULL;
	DelayedId id = self->next;
	g_autoptr(GPtrArray) chosen = g_ptr_array_new();

	for (; !vmq_answer_is_full(answer); vmq_answer_charge(answer, STEPS_PER_MESSAGE)) {
		Scheduled *found = schedule_find(self->next);
		Delayed    message;

		if (found == NULL ||
		    (has_id && (found->id.due_ms != id.due_ms || found->id.serial != id.serial))) {
			self->stage = CANCEL_ENDS;
			break;
		}
		self->next = schedule_id_after(found->id);
		delayed_unpack(found->stored, &message);
		if (!is_chosen(request, &message))
			continue;
		if (is_of_other_tenant(request, &message))
			get_result(request)->has_left_out = true;
		else
			g_ptr_array_add(chosen, found);
	}
	get_result(request)->n_cancelled += chosen->len;
	delayed_cancel(chosen);
}

/* The answer for an unknown identifier is empty, which vibemqctl and HTTP report as a failure. */
static void
put_result(const VmqRequest *request, VmqAnswer *answer)
{
	const CancelResult *result = get_result(request);

	if (result->n_cancelled > 0 || vmq_request_get(request, "id") == NULL) {
		vmq_answer_line(answer, "cancelled");
		vmq_answer_number(answer, "cancelled", result->n_cancelled);
	}
	if (result->has_left_out)
		answer_warn(
			answer,
			"messages of a client with this identifier were left out, because it has "
			"to be chosen with --mount-point; \"delayed\" shows its mount point");
	if (result->is_incomplete) {
		vmq_answer_error(answer, INCOMPLETE);
		vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_UNAVAILABLE);
	}
}

/* The result has a part of its own, because a part with an error would not wait for the journal. */
static VmqAnswerState
run_cancel(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
           G_GNUC_UNUSED uint64_t *position)
{
	Cancelling *self = vmq_request_get_state(request, sizeof(Cancelling), NULL);

	if (self->stage == CANCEL_ENDS) {
		if (vmq_worker_here() + 1 == vmq_workers())
			put_result(request, answer);
		return VMQ_ANSWER_DONE;
	}
	if (self->stage == CANCEL_BEGINS && !begin_cancel(self, request, answer))
		return VMQ_ANSWER_DONE;

	ScheduleState state = schedule_update();

	get_result(request)->is_incomplete |= state == SCHEDULE_INCOMPLETE;
	if (state != SCHEDULE_LOADING)
		cancel_some(self, request, answer);
	return VMQ_ANSWER_MORE;
}

/* ---- the table ---- */

/* clang-format off */
#define SENDER_ARGUMENTS \
	{.name = "user", .value = "NAME", .help = "only those that this user has sent"}, \
	{.name = "client", .value = "CLIENT", .help = "only those that this client has sent"}, \
	{.name = "mount_point", .value = "PREFIX", .help = "only those of clients at this mount point"}, \
	{.name = "token", .value = "NAME", .help = "only those that were sent with this token over HTTP"}
/* clang-format on */

static const VmqArgument arguments_of_list[] = {
	{.name = "filter",
         .value = "FILTER",
         .is_first = true,
         .help = "only those whose topic matches"},
	SENDER_ARGUMENTS,
	VALUE_ARGUMENT,
	{.name = NULL},
};

static const VmqArgument arguments_of_cancel[] = {
	{.name = "id",
         .value = "DELAYED_ID",
         .is_first = true,
         .help = "the message with this identifier"},
	{.name = "filter", .value = "FILTER", .help = "only those whose topic matches"},
	SENDER_ARGUMENTS,
	{.name = NULL},
};

const VmqCommand delayed_commands[] = {
	{.name = "delayed",
         .help = "lists the delayed messages that wait for their time",
         .arguments = arguments_of_list,
         .flags = VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_list},
	{.name = "delayed-cancel",
         .help = "deletes delayed messages, so that they are never published",
         .arguments = arguments_of_cancel,
         .flags = VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_CHANGES | VMQ_COMMAND_DURABLE |
                  VMQ_COMMAND_MUST_FIND | VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_cancel},
	{.name = NULL},
};
