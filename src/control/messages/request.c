/* SPDX-License-Identifier: Apache-2.0 */
/* request.c - the command "request": publishes a message, and answers with the reply */
#include "control/messages/request.h"

#include "base/buf.h"
#include "base/clock.h"
#include "control/common/ask.h"
#include "control/common/commands.h"
#include "control/messages/compose.h"
#include "control/messages/publishing.h"
#include "core/common/core.h"
#include "core/common/hooks.h"
#include "core/confirmation.h"
#include "core/flow/throttle.h"
#include "core/message/deadline.h"
#include "core/message/message.h"
#include "mqtt/topic.h"

#include <vibemq/property.h>
#include <vibemq/sink.h>

#define DEFAULT_TIMEOUT_S "10"

/* As JSON it can have six times this size, which still fits into a frame between nodes. */
#define MAX_REPLY_BYTES (1024 * 1024)

/* Nothing announces the end of an outage, so a call that cannot publish tries again this often. */
#define RETRY_MS 100

/* A payload could contain a shorter identifier by chance. */
#define MIN_ID_BYTES 8

typedef enum { CALL_NEW, CALL_SUBSCRIBED, CALL_PUBLISHED, CALL_REPLIED } CallState;

typedef struct {
	CallState         state;
	const VmqRequest *request;
	int64_t           deadline_ms;
	Composed         *message;
	VmqBytes          correlation; /* points into `message` */
	VmqAddr           sink;
	Confirmation     *confirmation;
	VmqMsg           *reply;
	bool              has_ignored; /* a message without Correlation Data */
	GList             link;        /* in `calls` */
} Call;

/* All calls that have subscribed. */
static GQueue calls;

static void
advance(Call *call, CallState next)
{
	g_assert(next == call->state + 1);
	call->state = next;
}

static VmqAnswerState
fail(VmqAnswer *answer, const char *code, const char *why)
{
	vmq_answer_error(answer, "%s", why);
	vmq_answer_text(answer, VMQ_ERROR_CODE, code);
	return VMQ_ANSWER_DONE;
}

/* ---- the message ---- */

static bool
read_seconds(const char *name, const char *text, guint64 most, guint64 *seconds, VmqAnswer *answer)
{
	if (g_ascii_string_to_unsigned(text, 10, 1, most, seconds, NULL))
		return true;
	vmq_answer_error(answer, "%s: write a number from 1 to %" G_GUINT64_FORMAT, name, most);
	return false;
}

/* Returns what is wrong with the topics of a request, or NULL. */
static const char *
check_topics(const char *topic, const char *response_topic, const char *mount)
{
	if (*response_topic == '$' || g_str_equal(response_topic, topic))
		return "response_topic: it may not begin with $, and must differ from the topic";
	if (!vmq_topic_is_valid(vmq_bytes(response_topic)))
		return "response_topic: a topic name may not be empty, nor have + or #";
	if (mqtt_topic_levels(vmq_bytes(response_topic)) > core_limits()->max_topic_levels)
		return "response_topic: it has more levels than limits.max_topic_levels";
	if (*mount != '\0' && !(g_str_has_suffix(mount, "/") && g_str_has_prefix(topic, mount) &&
	                        g_str_has_prefix(response_topic, mount)))
		return "mount_point: it must end with a slash, and both topics must begin with it";
	return NULL;
}

/* Builds the message from the arguments of the command publish, with the defaults of a request. */
static Composed *
compose_request(const Call *call, const char *expiry_s, const char *mount, VmqAnswer *answer)
{
	const VmqRequest *given = call->request;
	const char       *properties = request_get_or(given, "user_properties", "");
	int64_t           wall_ms = clock_wall_ms();
	g_autofree char  *id = g_uuid_string_random();
	g_autofree char  *all_properties =
		g_strdup_printf(DEADLINE_PROPERTY "=%" G_GINT64_FORMAT "%s%s",
	                        wall_ms + call->deadline_ms - clock_monotonic_ms(),
	                        *properties != '\0' ? "," : "", properties);
	g_autofree RequestValue *values =
		g_new(RequestValue, given->n_values + 5); /* with those set below */
	VmqRequest publish = {.values = values};

	request_set(&publish, "qos", core_limits()->max_qos > 0 ? "1" : "0");
	if (vmq_request_get(given, "correlation_data_base64") == NULL)
		request_set(&publish, "correlation_data", id);
	for (const VmqArgument *at = compose_arguments; at->name != NULL; at++)
		if (vmq_request_get(given, at->name) != NULL)
			request_set(&publish, at->name, vmq_request_get(given, at->name));
	request_set(&publish, "expiry_s", expiry_s);
	request_set(&publish, "user_properties", all_properties);
	request_set(&publish, "response_topic",
	            vmq_request_get(given, "response_topic") + strlen(mount));
	return compose_new(&publish, answer);
}

/* Reads the arguments into the call. Returns false after writing an error. */
static bool
read_call(Call *call, VmqAnswer *answer)
{
	const VmqRequest *request = call->request;
	const char       *timeout = request_get_or(request, "timeout_s", DEFAULT_TIMEOUT_S);
	const char       *expiry = request_get_or(request, "expiry_s", timeout);
	const char       *mount = request_get_or(request, "mount_point", "");
	const char       *mistake = check_topics(vmq_request_get(request, "topic"),
	                                         vmq_request_get(request, "response_topic"), mount);
	guint64           timeout_s, expiry_s;
	VmqProperty       correlation;

	if (mistake != NULL) {
		vmq_answer_error(answer, "%s", mistake);
		return false;
	}
	if (!read_seconds("timeout_s", timeout, VMQ_MAX_TIMEOUT_S, &timeout_s, answer) ||
	    !read_seconds("expiry_s, which may not exceed timeout_s", expiry, timeout_s, &expiry_s,
	                  answer))
		return false;
	call->deadline_ms = clock_monotonic_ms() + (int64_t) timeout_s * 1000;
	call->message = compose_request(call, expiry, mount, answer);
	if (call->message == NULL)
		return false;
	call->message->draft.publisher = THROTTLE_COMMANDS;
	if (vmq_property_find(call->message->draft.properties, VMQ_PROPERTY_CORRELATION_DATA,
	                      &correlation))
		call->correlation = correlation.value;
	return true;
}

/* ---- the reply ---- */

/* "order-12" does not contain the identifier "order-1". */
static bool
contains_id(VmqBytes payload, VmqBytes id)
{
	const uint8_t *end = payload.data + payload.size;
	bool           is_text = g_utf8_validate_len((const char *) id.data, id.size, NULL);
	bool           begins_with_digit = is_text && g_ascii_isdigit(id.data[0]);
	bool           ends_with_digit = is_text && g_ascii_isdigit(id.data[id.size - 1]);

	for (const uint8_t *at = payload.data;
	     (at = memmem(at, (size_t) (end - at), id.data, id.size)) != NULL; at++)
		if (!(begins_with_digit && at > payload.data && g_ascii_isdigit(at[-1])) &&
		    !(ends_with_digit && at + id.size < end && g_ascii_isdigit(at[id.size])))
			return true;
	return false;
}

static bool
is_reply(Call *call, const VmqMsg *msg)
{
	VmqProperty found;

	/* A will answers nothing, nor does an old retained message that another node repeats. */
	if (msg->is_will || msg->repeat != VMQ_REPEAT_NO)
		return false;
	/* This is a request itself, such as ours after a plugin has changed its topic. */
	if (vmq_addr_equal(msg->publisher, THROTTLE_COMMANDS) &&
	    vmq_property_find(msg_properties(msg), VMQ_PROPERTY_RESPONSE_TOPIC, &found))
		return false;
	if (vmq_property_find(msg_properties(msg), VMQ_PROPERTY_CORRELATION_DATA, &found))
		return bytes_equal(found.value, call->correlation);
	/* A device with MQTT 3 cannot send Correlation Data. An empty value asks for any message. */
	if (call->correlation.size == 0 || (call->correlation.size >= MIN_ID_BYTES &&
	                                    contains_id(msg_payload(msg), call->correlation)))
		return true;
	call->has_ignored = true;
	return false;
}

static void
wake(void *call)
{
	vmq_request_wake(((const Call *) call)->request);
}

static void
on_message(void *data, VmqMsg *msg, G_GNUC_UNUSED const VmqGrant *grant)
{
	Call *call = data;

	if (call->state != CALL_PUBLISHED || !is_reply(call, msg))
		return;
	call->reply = vmq_msg_ref(msg);
	advance(call, CALL_REPLIED);
	wake(call);
}

static VmqAnswerState
put_reply(const Call *call, VmqAnswer *answer)
{
	const VmqMsg *reply = call->reply;
	VmqBytes      payload = msg_payload(reply);

	vmq_answer_line(answer, "reply");
	vmq_answer_bytes(answer, "topic", msg_topic(reply));
	vmq_answer_number(answer, "size_bytes", (int64_t) payload.size);
	if (payload.size > MAX_REPLY_BYTES)
		return fail(answer, VMQ_ERROR_TOO_LARGE,
		            "the reply has come, but its payload has more than 1 MiB: read such "
		            "replies with an MQTT client");
	if (g_utf8_validate_len((const char *) payload.data, payload.size, NULL)) {
		vmq_answer_bytes(answer, "payload", payload);
	} else {
		g_autofree char *encoded = g_base64_encode(payload.data, payload.size);

		vmq_answer_text(answer, "payload_base64", encoded);
	}
	return VMQ_ANSWER_DONE;
}

/* ---- the steps of a call ---- */

static void
subscribe(Call *call)
{
	static const VmqSinkOps ops = {.deliver = on_message};

	const char *response_topic = vmq_request_get(call->request, "response_topic");

	advance(call, CALL_SUBSCRIBED);
	call->link.data = call;
	g_queue_push_tail_link(&calls, &call->link);
	call->sink = vmq_sink_open(&ops, call);
	vmq_subscribe(call->sink, response_topic, &(VmqGrant){.qos = 1});
	call->confirmation = confirmation_new(response_topic, wake, call);
}

/* Returns why the message cannot be published now, or NULL. */
static const char *
explain_outage(void)
{
	if (core.is_stopping)
		return "this node is stopping: try another one";
	/* It may not know the subscribers of the other nodes yet. */
	if (!hooks_were_ready())
		return "this node is starting: try again, or at another node";
	return publishing_explain_wait();
}

static VmqAnswerState
try_to_publish(Call *call, VmqAnswer *answer)
{
	const char *outage = explain_outage();
	int64_t     now_ms = clock_monotonic_ms();

	if (core.is_stopping || now_ms >= call->deadline_ms) {
		g_autofree char *why = g_strconcat(
			"nothing was published: ",
			outage != NULL ? outage : "this node was not ready in time: try again",
			NULL);

		return fail(answer, VMQ_ERROR_UNAVAILABLE, why);
	}
	if (outage != NULL)
		return ask_sleep(call->request, MIN(now_ms + RETRY_MS, call->deadline_ms));
	if (!confirmation_is_complete(call->confirmation))
		return ask_sleep(call->request, call->deadline_ms);

	/* A plugin may reply while the message is published. */
	advance(call, CALL_PUBLISHED);

	PublishResult result = publishing_submit(call->message, call->request, answer);

	if (result == PUBLISH_NO_SUBSCRIBERS && call->state != CALL_REPLIED)
		return fail(
			answer, VMQ_ERROR_NOT_FOUND,
			"nobody subscribes to the topic: check it, and whether the device has a "
			"session");
	return result == PUBLISH_REFUSED ? VMQ_ANSWER_DONE : VMQ_ANSWER_MORE;
}

static VmqAnswerState
await_reply(const Call *call, VmqAnswer *answer)
{
	static const char no_reply[] =
		"no reply has come within timeout_s; the device may have got "
		"the request, but will not be sent it any more";
	static const char no_match[] =
		"a reply without Correlation Data was ignored, and no other has come within "
		"timeout_s; the device may have acted. Pass as correlation_data an identifier of "
		"at "
		"least " G_STRINGIFY(MIN_ID_BYTES) " bytes that the device repeats in its payload, "
						   "or an empty value to take the next message, "
						   "whatever it answers";

	if (clock_monotonic_ms() >= call->deadline_ms)
		return fail(answer, VMQ_ERROR_TIMEOUT, call->has_ignored ? no_match : no_reply);
	if (!core.is_stopping)
		return ask_sleep(call->request, call->deadline_ms);
	vmq_answer_error(answer, "this node is stopping; the request was published, and the device "
	                         "may get it until timeout_s has passed");
	vmq_answer_text(answer, "outcome", "unknown");
	return VMQ_ANSWER_DONE;
}

static void
clear_call(void *data)
{
	Call *call = data;

	if (call->state != CALL_NEW) {
		g_queue_unlink(&calls, &call->link);
		vmq_sink_close(call->sink);
	}
	confirmation_free(call->confirmation);
	g_clear_pointer(&call->message, vmq_compose_free);
	vmq_msg_unref(call->reply);
}

static VmqAnswerState
run_request(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
            G_GNUC_UNUSED uint64_t *position)
{
	Call *call = vmq_request_get_state(request, sizeof(Call), clear_call);

	if (call->state == CALL_NEW) {
		call->request = request;
		if (!read_call(call, answer))
			return VMQ_ANSWER_DONE;
		if (calls.length >= VMQ_MAX_WAITING)
			return fail(answer, VMQ_ERROR_UNAVAILABLE, VMQ_TOO_MANY_WAITING);
		subscribe(call);
	}
	if (call->state == CALL_SUBSCRIBED)
		return try_to_publish(call, answer);
	return call->state == CALL_PUBLISHED ? await_reply(call, answer) : put_reply(call, answer);
}

void
request_end_calls(void)
{
	for (const GList *link = calls.head; link != NULL; link = link->next)
		wake(link->data);
}

static const VmqArgument arguments[] = {
	{.name = "topic",
         .value = "TOPIC",
         .is_first = true,
         .is_required = true,
         .help = "the topic of the request"},
	{.name = "response_topic",
         .value = "TOPIC",
         .is_required = true,
         .help = "the topic on which the device replies"},
	{.name = "payload", .value = "PAYLOAD", .help = "its text; default: none"},
	{.name = "payload_base64", .value = "BASE64", .help = "instead, any bytes"},
	{.name = "timeout_s",
         .value = "N",
         .help = "how many seconds to wait for the reply; default: " DEFAULT_TIMEOUT_S},
	{.name = "qos", .value = "N", .help = "0, 1 or 2; default: 1"},
	{.name = "expiry_s",
         .value = "N",
         .help = "its Message Expiry Interval; default and maximum: the timeout"},
	{.name = "utf8", .help = "set its Payload Format Indicator"},
	{.name = "content_type", .value = "TEXT", .help = "its Content Type"},
	{.name = "correlation_data",
         .value = "DATA",
         .help = "what identifies the reply; empty: take the next message; default: random"},
	{.name = "correlation_data_base64", .value = "BASE64", .help = "instead, any bytes"},
	{.name = "user_properties", .value = "NAME=VALUE,...", .help = "its User Properties"},
	{.name = "mount_point",
         .value = "PREFIX",
         .help = "the device's mount point, with which both topics begin"},
	{.name = NULL},
};

const VmqCommand request_commands[] = {
	{.name = "request",
         .help = "publishes a message, and waits for the reply",
         .arguments = arguments,
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_CHANGES | VMQ_COMMAND_SHOWS_PAYLOADS |
                  VMQ_COMMAND_WAITS,
         .run = run_request},
	{.name = NULL},
};
