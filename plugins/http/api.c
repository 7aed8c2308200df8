/* SPDX-License-Identifier: Apache-2.0 */
/* api.c - runs a command of operators */
#include "api.h"

#include "form.h"
#include "schema.h"

#include <internal/control.h>
#include <internal/json_tree.h>

#define TYPE "Content-Type: application/x-ndjson\r\n"

typedef struct {
	Exchange *exchange;
	VmqAsk   *ask;
	bool      has_begun;
} Call;

static bool
are_errors(VmqBytes lines)
{
	for (size_t at = 0; at < lines.size;) {
		const uint8_t *end = memchr(lines.data + at, '\n', lines.size - at);

		if (end == NULL || lines.size - at < strlen(VMQ_ANSWER_ERROR) ||
		    memcmp(lines.data + at, VMQ_ANSWER_ERROR, strlen(VMQ_ANSWER_ERROR)) != 0)
			return false;
		at = (size_t) (end + 1 - lines.data);
	}
	return lines.size > 0;
}

static bool
contains(VmqBytes lines, const char *text)
{
	return lines.size > 0 && memmem(lines.data, lines.size, text, strlen(text)) != NULL;
}

static const char *
choose_status(VmqBytes lines, bool is_last)
{
	if (contains(lines, VMQ_ANSWER_ERROR) && contains(lines, VMQ_ANSWER_OUTCOME))
		return "503 Service Unavailable";
	return is_last && are_errors(lines) ? "400 Bad Request" : "200 OK";
}

static void
on_lines(VmqAsk *ask, VmqBytes lines, bool is_last, void *data)
{
	Call *call = data;

	if (is_last && !exchange_unpark(call->exchange))
		return;
	if (!call->has_begun)
		exchange_begin(call->exchange, choose_status(lines, is_last), TYPE);
	call->has_begun = true;

	bool has_room = exchange_write(call->exchange, lines);

	if (is_last) {
		exchange_write(call->exchange, vmq_bytes(VMQ_ANSWER_END));
		exchange_end(call->exchange);
	} else if (has_room) {
		vmq_ask_next(ask);
	}
}

static void
go_on(void *data)
{
	const Call *call = data;

	vmq_ask_next(call->ask);
}

static void
free_call(void *data)
{
	Call *call = data;

	vmq_ask_free(call->ask);
	g_free(call);
}

bool
api_is_allowed_publish(const Exchange *exchange, VmqBytes command, const Holder *holder)
{
	g_autofree char *text = form_read(command, exchange_get_form(exchange));
	g_autoptr(JsonNode) node = text != NULL ? json_tree_read(vmq_bytes(text), NULL) : NULL;
	JsonObject *request = node != NULL ? json_node_get_object(node) : NULL;

	return request != NULL &&
	       g_str_equal(json_object_get_string_member(request, "command"), "publish") &&
	       access_may_publish(holder,
	                          json_object_get_string_member_with_default(request, "topic", ""));
}

bool
api_admit(Exchange *exchange, const VmqCommand *command, unsigned flags)
{
	if (exchange_refuse_if_busy(exchange))
		return false;
	/* Without the right, a command that waits is refused at once. */
	if (command == NULL || !(command->flags & VMQ_COMMAND_WAITS) || !(flags & VMQ_ASK_PAYLOADS))
		return true;
	exchange_require_rights(exchange, ACCESS_PAYLOADS);
	return exchange_park(exchange);
}

/* `request` is a result of form_read(). Returns NULL for an unknown command. */
static const VmqCommand *
find_command(VmqHost *host, const char *request)
{
	g_autoptr(JsonNode) node = json_tree_read(vmq_bytes(request), NULL);
	JsonObject *object = node != NULL ? json_node_get_object(node) : NULL;

	return object != NULL
	               ? schema_find_command(host, json_object_get_string_member(object, "command"))
	               : NULL;
}

void
api_answer(VmqHost *host, Exchange *exchange, VmqBytes command, const char *name, unsigned flags,
           char *const *topics)
{
	g_autofree char *request = form_read(command, exchange_get_form(exchange));
	g_autofree char *who = g_strdup_printf("%s at %s", name, exchange_get_address(exchange));

	if (request == NULL) {
		exchange_refuse(
			exchange, "400 Bad Request", "",
			"an argument comes twice, or is not UTF-8 with escapes such as %23");
		return;
	}
	if (!api_admit(exchange, find_command(host, request), flags))
		return;

	g_autofree char *limited = vmq_request_limit_topics(request, topics);
	Call            *call = g_new0(Call, 1);

	call->exchange = exchange;
	call->ask = vmq_ask_new_by(host, who, vmq_bytes(limited), flags, on_lines, call);
	if (vmq_ask_streams_payloads(call->ask))
		exchange_require_rights(exchange, ACCESS_PAYLOADS);
	exchange_set_work(exchange, call, go_on, free_call);
}
