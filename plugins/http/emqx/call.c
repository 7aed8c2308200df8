/* SPDX-License-Identifier: Apache-2.0 */
/* call.c - one request for EMQX's API: runs commands for it, and answers in EMQX's format */
#include "call.h"

#include "strict.h"

#include <internal/control.h>
#include <internal/emqx_users.h>
#include <vibemq/log.h>

#define ASK_FOR_BEARER "WWW-Authenticate: Bearer\r\n"
#define ASK_FOR_BASIC  "WWW-Authenticate: Basic realm=\"vibemq\"\r\n"

static const struct {
	const char *status, *code, *fields;
} failures[] = {
	[FAIL_BAD_REQUEST] = {"400 Bad Request", "BAD_REQUEST", ""},
	[FAIL_BAD_LOGIN] = {"401 Unauthorized", "BAD_USERNAME_OR_PWD", ASK_FOR_BEARER},
	[FAIL_BAD_KEY] = {"401 Unauthorized", "BAD_API_KEY_OR_SECRET", ASK_FOR_BASIC},
	[FAIL_BAD_TOKEN] = {"401 Unauthorized", "BAD_TOKEN", ASK_FOR_BEARER},
	[FAIL_FORBIDDEN] = {"403 Forbidden", "UNAUTHORIZED_ROLE", ""},
	[FAIL_NOT_FOUND] = {"404 Not Found", "NOT_FOUND", ""},
	[FAIL_NO_CLIENT] = {"404 Not Found", "CLIENTID_NOT_FOUND", ""},
	[FAIL_EXISTS] = {"409 Conflict", "ALREADY_EXISTS", ""},
	[FAIL_TOO_LARGE] = {"413 Content Too Large", "BAD_REQUEST", ""},
	[FAIL_NOT_JSON] = {"415 Unsupported Media Type", "UNSUPPORTED_MEDIA_TYPE", ""},
	[FAIL_UNAVAILABLE] = {"503 Service Unavailable", "SERVICE_UNAVAILABLE", ""},
};

static void
end_command(Call *call)
{
	g_clear_pointer(&call->survey, survey_free);
	g_clear_pointer(&call->first_line, json_object_unref);
	g_clear_pointer(&call->error, json_object_unref);
}

void
call_free(void *data)
{
	Call *call = data;

	end_command(call);
	if (call->state != NULL && call->free_state != NULL)
		call->free_state(call->state);
	emqx_settings_unref(call->settings);
	input_clear_query(&call->query);
	g_clear_pointer(&call->body, json_node_unref);
	g_string_free(call->request, TRUE);
	g_free(call->name);
	g_free(call->error_prefix);
	g_free(call->who);
	g_strfreev(call->topics);
	g_free(call);
}

Call *
call_new(Exchange *exchange, EmqxSettings *settings)
{
	Call *call = g_new0(Call, 1);

	call->exchange = exchange;
	call->settings = settings != NULL ? g_rc_box_acquire(settings) : NULL;
	call->request = g_string_new(NULL);
	exchange_set_work(exchange, call, NULL, call_free);
	/* This is for exchange_refuse_if_busy(). */
	exchange_set_error_code(exchange, failures[FAIL_UNAVAILABLE].code);
	return call;
}

Call *
call_new_subcall(const Call *parent, CallFailFunc on_failed)
{
	return g_memdup2(&(Call){.on_failed = on_failed,
	                         .settings = g_rc_box_acquire(parent->settings),
	                         .who = g_strdup(parent->who),
	                         .change = parent->change,
	                         .request = g_string_new(NULL),
	                         .flags = parent->flags},
	                 sizeof(Call));
}

/* ---- answers ---- */

void
call_answer(Call *call, const char *status, const char *json)
{
	exchange_answer(call->exchange, status, SERVER_JSON, vmq_bytes(json));
}

void
call_answer_empty(Call *call)
{
	exchange_answer_empty(call->exchange);
}

void
call_answer_page(Call *call, const char *items, guint64 count)
{
	const Query     *query = &call->query;
	g_autofree char *json = g_strdup_printf(
		"{\"data\":[%s],\"meta\":{\"page\":%u,\"limit\":%u,\"count\":%" G_GUINT64_FORMAT
		",\"hasnext\":%s}}",
		items, (unsigned) query->page, (unsigned) query->limit, count,
		count > query->page * query->limit ? "true" : "false");

	call_answer(call, "200 OK", json);
}

void
call_refuse(Call *call, CallFailure failure, const char *why)
{
	g_autoptr(GString) text = g_string_new(call->error_prefix);

	g_string_append(text, why);
	if (g_str_has_prefix(why, "payload_base64:")) /* the command's name for the member */
		g_string_replace(text, "payload_base64", "payload", 1);
	if (call->exchange == NULL) {
		call->on_failed(call, failure, text->str);
		return;
	}
	exchange_set_error_code(call->exchange, failures[failure].code);
	exchange_refuse(call->exchange, failures[failure].status, failures[failure].fields,
	                text->str);
}

void
call_fail(Call *call, CallFailure failure, const char *why)
{
	g_autofree char *escaped = server_escape_for_log(why);

	if (call->change != NULL)
		vmq_info_limited(1000, "audit", "%s: %s: refused: %s", call->who, call->change,
		                 escaped);
	call_refuse(call, failure, why);
}

JsonObject *
call_check_body(Call *call, const Member *members)
{
	g_autofree char *why = NULL;

	if (input_check_object(call->body, members, &why))
		return json_node_get_object(call->body);
	call_fail(call, FAIL_BAD_REQUEST, why);
	return NULL;
}

/* ---- commands ---- */

const char *
call_get_node(JsonObject *line)
{
	return json_object_get_string_member_with_default(line, "node", g_get_host_name());
}

void
call_add(Call *call, const char *argument, const char *value)
{
	if (value == NULL)
		return;
	strict_put_name(call->request, argument);
	strict_quote(call->request, value);
}

void
call_add_number(Call *call, const char *argument, guint64 value)
{
	g_autofree char *text = g_strdup_printf("%" G_GUINT64_FORMAT, value);

	call_add(call, argument, text);
}

void
call_begin(Call *call, const char *command)
{
	g_string_assign(call->request, "{");
	call_add(call, "command", command);
}

static void
on_command_line(JsonObject *line, void *data)
{
	Call        *call = data;
	JsonObject **kept = line_is(line, "error") ? &call->error : &call->first_line;

	if (*kept == NULL)
		*kept = json_object_ref(line);
	if (call->error == NULL && call->on_line != NULL)
		call->on_line(call, line);
}

/* The command has written its own result into the audit log. */
static void
on_command_end(void *data)
{
	Call       *call = data;
	JsonObject *error = call->error;

	if (error == NULL) {
		call->on_done(call);
		return;
	}

	const char      *why = line_text(error, "error");
	g_autofree char *at_node = g_strdup_printf("%s: %s", call_get_node(error), why);

	if (json_object_has_member(error, "outcome") ||
	    line_has(error, VMQ_ERROR_CODE, VMQ_ERROR_UNAVAILABLE))
		call_refuse(call, FAIL_UNAVAILABLE, at_node);
	else if (line_has(error, VMQ_ERROR_CODE, "unknown_command"))
		call_refuse(call, FAIL_BAD_REQUEST, "users and rules need the auth plugin");
	else if (line_has(error, VMQ_ERROR_CODE, VMQ_ERROR_NOT_FOUND))
		call_refuse(call, FAIL_NOT_FOUND, why);
	else if (line_has(error, VMQ_ERROR_CODE, VMQ_ERROR_CONFLICT))
		call_refuse(call, FAIL_EXISTS, why);
	else if (line_has(error, VMQ_ERROR_CODE, EMQX_ERROR_FORBIDDEN))
		call_refuse(call, FAIL_FORBIDDEN, why);
	else
		call_refuse(call, FAIL_BAD_REQUEST, why);
}

void
call_run(Call *call, CallLineFunc on_line, CallFunc on_done)
{
	g_autofree char *closed = g_strconcat(call->request->str, "}", NULL);
	g_autofree char *request = vmq_request_limit_topics(closed, call->topics);

	call->on_line = on_line;
	call->on_done = on_done;
	end_command(call);
	call->survey = survey_new_by(call->who, call->flags, request);
	survey_set_callbacks(call->survey, on_command_line, on_command_end, call);
}

void
call_run_status(Call *call, CallFunc on_done)
{
	unsigned flags = call->flags;

	call->flags = VMQ_ASK_ONLY_HERE;
	call_begin(call, "status");
	call_run(call, NULL, on_done);
	call->flags = flags;
}

void
call_run_for_users(Call *call, CallLineFunc on_line, CallFunc on_done)
{
	call->flags |= VMQ_ASK_INTERNAL;
	call_run(call, on_line, on_done);
}
