/* SPDX-License-Identifier: Apache-2.0 */
/* routes.c - finds the route of a request for EMQX's API, and checks credentials, rights and input */
#include "clients.h"
#include "login.h"
#include "publish.h"
#include "strict.h"
#include "users.h"

#include <internal/emqx_users.h>
#include <vibemq/log.h>

#define AUTHENTICATOR "password_based:built_in_database"
#define USERS         "authentication/" AUTHENTICATOR "/users"
#define RULES         "authorization/sources/built_in_database/rules/users"

#define ASKS_IN_VAIN "asks for \"%s\", which is not a supported route: see vibemq-emqx-api(7)"

/* ---- credentials ---- */

static const Holder *
find_named(const Access *access, const char *name, const char *secret)
{
	const Holder *holder = access_find(access, vmq_bytes(secret));

	return holder != NULL && g_str_equal(holder->name, name) ? holder : NULL;
}

static const Holder *
find_holder(const Access *access, const VmqHttpRequest *request)
{
	VmqBytes field = {0};

	if (access_get_token(request).size > 0 ||
	    !vmq_http_next_field(request, "Authorization", &field))
		return access_find(access, access_get_token(request));

	g_auto(GStrv) pair = input_read_basic(field);

	return pair != NULL ? find_named(access, pair[0], pair[1]) : NULL;
}

/* The name is not logged, because it may be a misplaced secret. */
static void
refuse_credentials(Call *call, CallFailure failure)
{
	vmq_info_limited(10000, "http", "%s: a request to " EMQX_ROOT " had no valid credentials",
	                 exchange_get_address(call->exchange));
	call_fail(call, failure, "give the name and the token of an item of the option tokens");
}

static void
post_login(Call *call)
{
	static const Member members[] = {
		{"username", IS_STRING, true}, {"password", IS_STRING, true}, {0}};

	JsonObject *body = call_check_body(call, members);

	if (body == NULL)
		return;

	const Holder *holder =
		find_named(call->access, line_text(body, "username"), line_text(body, "password"));
	g_autoptr(GString) json = g_string_new("{\"token\":");

	if (holder == NULL) {
		refuse_credentials(call, FAIL_BAD_LOGIN);
		return;
	}
	strict_quote(json, holder->token);
	call_answer(call, "200 OK", g_string_append_c(json, '}')->str);
}

/* ---- routes ---- */

/* Health checks search for the last line, so it has EMQX's words. */
static void
on_status(Call *call)
{
	bool is_serving = line_has(call->first_line, "state", "ready") &&
	                  !line_has(call->first_line, "health", "not serving");
	const char *node = call_get_node(call->first_line);
	g_autoptr(GString) body = g_string_new("{\"node_name\":");

	if (call->query.wants_json) {
		strict_quote(body, node);
		g_string_append_printf(body,
		                       ",\"rel_vsn\":\"v" PACKAGE_VERSION
		                       "\",\"broker_status\":\"%s\",\"app_status\":\"%s\"}",
		                       is_serving ? "started" : "stopped",
		                       is_serving ? "running" : "not_running");
	} else {
		g_string_printf(body, "Node %s is %s", node,
		                is_serving ? "started\nemqx is running" : "not ready");
	}
	exchange_answer(call->exchange, is_serving ? "200 OK" : "503 Service Unavailable",
	                call->query.wants_json ? SERVER_JSON : "Content-Type: text/plain\r\n",
	                vmq_bytes(body->str));
}

static void
get_status(Call *call)
{
	call_run_status(call, on_status);
}

static void
get_authenticators(Call *call)
{
	call_answer(call, "200 OK",
	            "[{\"id\":\"" AUTHENTICATOR "\",\"mechanism\":\"password_based\","
	            "\"backend\":\"built_in_database\",\"user_id_type\":\"username\","
	            "\"enable\":true}]");
}

typedef struct {
	const char *method, *path;
	CallFunc    answer;
	unsigned    rights; /* the token needs one of these AccessRights; 0: no token is needed */
	QueryKind   query;
	const char *change; /* see Call */
} Route;

static const Route routes[] = {
	{"GET", "status", get_status, .rights = 0, .query = QUERY_STATUS},
	{"POST", "login", post_login, .rights = 0},
	{"POST", "publish", publish_post, ACCESS_CHANGE | ACCESS_PUBLISH, .change = "publish"},
	{"GET", "authentication", get_authenticators, .rights = ACCESS_READ},
	{"GET", USERS, users_list, ACCESS_READ, .query = QUERY_PAGE},
	{"GET", USERS "/*", users_get, .rights = ACCESS_READ},
	{"POST", USERS, users_post, ACCESS_CHANGE, .change = EMQX_USER_ADD},
	{"PUT", USERS "/*", users_put, ACCESS_CHANGE, .change = EMQX_USER_PASSWD},
	{"DELETE", USERS "/*", users_delete, ACCESS_CHANGE, .change = EMQX_USER_REMOVE},
	{"GET", RULES "/*", users_get_rules, .rights = ACCESS_READ},
	{"POST", RULES, users_post_rules, ACCESS_CHANGE, .change = EMQX_ROLE_SET},
	{"PUT", RULES "/*", users_put_rules, ACCESS_CHANGE, .change = EMQX_ROLE_SET},
	{"DELETE", RULES "/*", users_delete_rules, ACCESS_CHANGE, .change = EMQX_ROLE_REMOVE},
	{"GET", "clients", clients_list, ACCESS_READ, .query = QUERY_CLIENTS},
	{"GET", "clients/*", clients_get, .rights = ACCESS_READ},
	{"DELETE", "clients/*", clients_delete, ACCESS_CHANGE, .change = "kick"},
};

static const Route *
find_route(VmqBytes method, char *const *segments, const char **name)
{
	if (vmq_http_equals(method, "HEAD"))
		method = vmq_bytes("GET");
	for (const Route *route = routes; route < routes + G_N_ELEMENTS(routes); route++)
		if (vmq_http_equals(method, route->method) &&
		    input_match_path(segments, route->path, name))
			return route;
	return NULL;
}

/*
 * Strangers have a rate limit of their own, so that they cannot hide what an application needs. `path`
 * lacks the query, which may hold a secret.
 */
static void
refuse_route(Call *call, const VmqHttpRequest *request, const char *path)
{
	const Holder    *holder = find_holder(call->access, request);
	const char      *address = exchange_get_address(call->exchange);
	g_autofree char *route = g_strdup_printf("%.*s %.200s", (int) MIN(request->method.size, 16),
	                                         (const char *) request->method.data, path);
	g_autofree char *escaped = server_escape_for_log(route);

	if (holder != NULL)
		vmq_warn_limited(10000, "http", "%s at %s " ASKS_IN_VAIN, holder->name, address,
		                 escaped);
	else
		vmq_info_limited(10000, "http", "%s, without valid credentials, " ASKS_IN_VAIN,
		                 address, escaped);
	call_fail(call, FAIL_NOT_FOUND,
	          "vibemq does not have this route of EMQX; docs/switching.md and "
	          "vibemq-emqx-api(7) list those that it has");
}

/* If this function or the next one returns false, it has answered. */
static bool
authorize(Call *call, const Route *route, const VmqHttpRequest *request)
{
	call->holder = find_holder(call->access, request);
	if (call->holder == NULL) {
		refuse_credentials(call, access_get_token(request).size > 0 ? FAIL_BAD_TOKEN
		                                                            : FAIL_BAD_KEY);
		return false;
	}
	call->who = g_strdup_printf("%s at %s", call->holder->name,
	                            exchange_get_address(call->exchange));
	call->change = route->change;
	call->flags = route->change != NULL ? VMQ_ASK_MAY_CHANGE : 0;
	if (call->holder->rights & route->rights)
		return !exchange_refuse_if_busy(call->exchange);
	call_fail(call, FAIL_FORBIDDEN, access_explain(call->holder));
	return false;
}

static bool
read_body(Call *call, const VmqHttpRequest *request)
{
	size_t           limit = exchange_get_exceeded_limit(call->exchange);
	g_autofree char *why = NULL;

	if (limit != 0) {
		why = g_strdup_printf("the body has more than %zu bytes%s", limit,
		                      call->holder != NULL ? " (max_body_size)" : "");
		vmq_warn_limited(10000, "http", "%s: a request was refused, because %s",
		                 exchange_get_address(call->exchange), why);
		call_fail(call, FAIL_TOO_LARGE, why);
	} else if (!server_has_type(request, "application/json")) {
		call_fail(call, FAIL_NOT_JSON, "send JSON with \"Content-Type: application/json\"");
	} else {
		call->body = strict_parse(exchange_get_form(call->exchange), &why);
		if (call->body != NULL)
			return true;
		call_fail(call, FAIL_BAD_REQUEST, why);
	}
	return false;
}

size_t
emqx_get_body_limit(const Access *access, const VmqHttpRequest *request, size_t max_size)
{
	return find_holder(access, request) != NULL ? max_size : LOGIN_BODY_BYTES;
}

void
emqx_answer(EmqxSettings *settings, const Access *access, Exchange *exchange,
            const VmqHttpRequest *request)
{
	g_autofree char *target =
		g_strndup((const char *) request->target.data, request->target.size);
	g_auto(GStrv) parts = g_strsplit(target, "?", 2);
	g_auto(GStrv) segments = input_split_path(
		parts[0] + strlen(g_str_has_prefix(target, EMQX_ROOT) ? EMQX_ROOT : "/"));
	const char  *name = NULL;
	const Route *route = segments != NULL ? find_route(request->method, segments, &name) : NULL;
	bool         has_body =
		vmq_http_equals(request->method, "POST") || vmq_http_equals(request->method, "PUT");
	g_autofree char *why = NULL;
	Call            *call = call_new(exchange, settings);

	call->access = access;
	call->name = g_strdup(name);
	if (settings == NULL && !g_str_has_prefix(target, EMQX_4_ROOT))
		call_fail(call, FAIL_NOT_FOUND,
		          "EMQX's routes need the option emqx_api of the http plugin; see "
		          "docs/switching.md");
	else if (segments == NULL)
		call_fail(call, FAIL_BAD_REQUEST,
		          "the path must be UTF-8, with escapes such as %2F");
	else if (route == NULL)
		refuse_route(call, request, parts[0]);
	else if (route->rights != 0 && !authorize(call, route, request))
		return;
	else if (!input_read_query(parts[1] != NULL ? parts[1] : "", route->query, &call->query,
	                           &why))
		call_fail(call, FAIL_BAD_REQUEST, why);
	else if (!has_body || read_body(call, request))
		route->answer(call);
}
