/* SPDX-License-Identifier: Apache-2.0 */
/* http.c - the plugin http: metrics, health checks, commands of operators and the console */
#include "access.h"
#include "api.h"
#include "collect.h"
#include "emqx.h"
#include "login.h"
#include "login_pace.h"
#include "metrics.h"
#include "page.h"
#include "schema.h"
#include "server.h"
#include "strict.h"
#include "v1.h"

#include <internal/certificates.h>
#include <internal/control.h>
#include <internal/loopback.h>
#include <internal/own_plugin.h>
#include <internal/section.h>
#include <internal/stream.h>
#include <vibemq/broker.h>
#include <vibemq/plugin.h>

#define TEXT "Content-Type: text/plain; charset=utf-8\r\n"

/* The page needs nothing from elsewhere, cannot turn text into HTML, and no other page may show it. */
#define PAGE                                                                                 \
	"Content-Type: text/html; charset=utf-8\r\n"                                         \
	"Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; " \
	"img-src data:; connect-src 'self'; base-uri 'none'; form-action 'none'; "           \
	"frame-ancestors 'none'; require-trusted-types-for 'script'\r\n"                     \
	"Referrer-Policy: no-referrer\r\n"

typedef struct {
	VmqHost *host;
	Server  *server;
	Access  *access;
	Holder   everybody;      /* without tokens */
	bool     trusts_proxies; /* without tokens: they decide themselves who may read */
	bool     has_tls;
	size_t   max_body_size;
	int64_t  login_lifetime_ms;

	EmqxSettings *emqx; /* NULL: the option emqx_api is not set */
} Http;

/* For on_check() and token_has_rights(), which get no state. NULL: the plugin has not started. */
static const Http *running;

static bool
has_tokens(const Http *http)
{
	return http->access->needs_token;
}

/*
 * Who asks without a token or a login; NULL: such a request is refused. The plugin auth keeps
 * the users of this machine out, unless one of the two options for them is set.
 */
static const Holder *
get_everybody(const Http *http)
{
	bool is_opened = http->trusts_proxies || http->everybody.rights & ACCESS_PAYLOADS;

	return !has_tokens(http) && (vmq_operators_get() == NULL || is_opened) ? &http->everybody
	                                                                       : NULL;
}

/* ---- answers that need to know how this node is ---- */

typedef struct {
	Exchange *exchange;
	Collect  *collect;
} Report;

static void
free_report(void *data)
{
	Report *report = data;

	collect_free(report->collect);
	g_free(report);
}

static void
begin_report(Exchange *exchange, const char *const *commands, CollectFunc func)
{
	Report *report = g_new0(Report, 1);

	report->exchange = exchange;
	exchange_set_work(exchange, report, NULL, free_report);
	report->collect = collect_new(commands, func, report);
}

static void
on_metrics(JsonArray *lines, void *data)
{
	const Report    *report = data;
	g_autofree char *text = metrics_print(lines);

	exchange_answer(report->exchange, "200 OK",
	                "Content-Type: text/plain; version=0.0.4; charset=utf-8\r\n",
	                vmq_bytes(text));
}

static void
answer_state(JsonArray *lines, const Report *report, bool is_drain_404)
{
	const char *state =
		json_object_get_string_member(json_array_get_object_element(lines, 0), "state");
	g_autofree char *text = g_strconcat(state, "\n", NULL);
	const char      *failure = is_drain_404 && g_str_equal(state, "draining")
	                                   ? "404 Not Found"
	                                   : "503 Service Unavailable";

	exchange_answer(report->exchange, g_str_equal(state, "ready") ? "200 OK" : failure, TEXT,
	                vmq_bytes(text));
}

static void
on_ready(JsonArray *lines, void *report)
{
	answer_state(lines, report, false);
}

/* Only 404 tells haproxy to send no new clients, and to leave the others alone. */
static void
on_ready_for_haproxy(JsonArray *lines, void *report)
{
	answer_state(lines, report, true);
}

/* ---- paths ---- */

typedef struct {
	Http                 *http;
	Exchange             *exchange;
	const VmqHttpRequest *request;
	VmqBytes              rest; /* of the path and what follows */
	const Holder         *holder; /* NULL: the request has no valid token */
} Asked;

static void
answer_page(const Asked *asked)
{
	exchange_answer(asked->exchange, "200 OK", PAGE, page_files[0].content);
}

static void
answer_file(const Asked *asked)
{
	for (const PageFile *file = &page_files[1]; file->name != NULL; file++) {
		if (!vmq_http_equals(asked->rest, file->name))
			continue;
		exchange_answer(asked->exchange, "200 OK",
		                g_str_has_suffix(file->name, ".css")
		                        ? "Content-Type: text/css; charset=utf-8\r\n"
		                        : "Content-Type: text/javascript; charset=utf-8\r\n",
		                file->content);
		return;
	}
	exchange_refuse(asked->exchange, "404 Not Found", "",
	                "the console has no such file; it begins at /");
}

static void
answer_live(const Asked *asked)
{
	exchange_answer(asked->exchange, "200 OK", TEXT, vmq_bytes("alive\n"));
}

static void
answer_ready(const Asked *asked)
{
	static const char *const commands[] = {"status", NULL};
	g_autofree char *query = g_strndup((const char *) asked->rest.data, asked->rest.size);
	g_auto(GStrv) parameters = g_strsplit_set(query, "?&", -1);

	begin_report(asked->exchange, commands,
	             g_strv_contains((const char *const *) parameters, "draining=404")
	                     ? on_ready_for_haproxy
	                     : on_ready);
}

static void
answer_metrics(const Asked *asked)
{
	begin_report(asked->exchange, metrics_commands, on_metrics);
}

static void
refuse_change(const Asked *asked)
{
	const char *why = access_explain(asked->holder);

	/* The arguments may be passwords. */
	g_autofree char *command =
		g_strndup((const char *) asked->rest.data, MIN(asked->rest.size, 32));

	command[strspn(command, G_CSET_a_2_z "-_")] = '\0';
	vmq_info_limited(1000, "audit", "%s at %s: %s: refused: %s", asked->holder->name,
	                 exchange_get_address(asked->exchange), command, why);
	exchange_refuse(asked->exchange, "403 Forbidden", "", why);
}

static bool
is_privileged(const Asked *asked)
{
	g_autofree char *name = g_strndup((const char *) asked->rest.data, asked->rest.size);

	name[strcspn(name, "?")] = '\0';

	const VmqCommand *command = schema_find_command(asked->http->host, name);

	return command != NULL && command->flags & VMQ_COMMAND_PRIVILEGED;
}

static void
answer_api(const Asked *asked)
{
	const Holder *holder = asked->holder;
	bool          may_change = vmq_http_equals(asked->request->method, "POST");

	if (!(holder->rights &
	      (may_change || is_privileged(asked) ? ACCESS_CHANGE : ACCESS_READ)) &&
	    !(may_change && api_is_allowed_publish(asked->exchange, asked->rest, holder)))
		refuse_change(asked);
	else
		api_answer(asked->http->host, asked->exchange, asked->rest, holder->name,
		           (may_change ? VMQ_ASK_MAY_CHANGE : 0) | access_get_ask_flags(holder),
		           may_change ? holder->topics : NULL);
}

static void
answer_v1(const Asked *asked)
{
	v1_answer(asked->http->host, asked->exchange, asked->request, asked->rest, asked->holder);
}

static void
answer_emqx(const Asked *asked)
{
	emqx_answer(asked->http->emqx, asked->http->access, asked->exchange, asked->request);
}

/* Holder.name needs no escapes. */
static void
answer_whoami(const Asked *asked)
{
	const Holder *holder = asked->holder;
	g_autoptr(GString) text = g_string_new(NULL);

	g_string_printf(text, "{\"name\":\"%s\",\"has_token\":%s,\"rights\":[\"read\"%s%s%s]",
	                holder->name, holder->token != NULL ? "true" : "false",
	                holder->rights & ACCESS_CHANGE ? ",\"change\"" : "",
	                holder->rights & ACCESS_PAYLOADS ? ",\"payloads\"" : "",
	                holder->rights & ACCESS_PUBLISH ? ",\"publish\"" : "");
	if (holder->user != NULL) {
		strict_put_name(text, "user");
		strict_quote(text, holder->user);
	}
	g_string_append(text, "}\n");
	exchange_answer(asked->exchange, "200 OK", SERVER_JSON, vmq_bytes(text->str));
}

static bool
check_post(const Asked *asked)
{
	if (vmq_http_equals(asked->request->method, "POST"))
		return true;
	exchange_refuse(asked->exchange, "405 Method Not Allowed", "Allow: POST\r\n",
	                "this route takes only POST");
	return false;
}

static void
answer_login(const Asked *asked)
{
	if (check_post(asked))
		login_begin(asked->exchange, asked->request, asked->holder,
		            asked->http->login_lifetime_ms);
}

static void
answer_logout(const Asked *asked)
{
	if (check_post(asked))
		login_end(asked->exchange, asked->holder);
}

static void
answer_password(const Asked *asked)
{
	if (check_post(asked))
		login_change_password(asked->http->host, asked->exchange, asked->request,
		                      asked->holder);
}

/* "OPTIONS /" is haproxy's default health check. The page would call every node healthy. */
static void
answer_root(const Asked *asked)
{
	if (vmq_http_equals(asked->request->method, "OPTIONS"))
		answer_ready(asked);
	else
		answer_page(asked);
}

typedef struct {
	const char *path;
	bool        is_folder; /* the path may go on */
	bool        is_public; /* it needs no token */
	bool        is_api;    /* answer() checks the rights; otherwise it needs ACCESS_READ */
	bool        is_json;   /* answer() also checks the method and the body */
	const char *method;    /* besides GET and HEAD; may be NULL */
	void (*answer)(const Asked *asked);
} Route;

static const Route routes[] = {
	/* The busiest one comes first. */
	{.path = "/api/v1/",
         .is_folder = true,
         .is_api = true,
         .is_json = true,
         .answer = answer_v1},

	{.path = "/", .is_public = true, .method = "OPTIONS", .answer = answer_root},
	{.path = "/console/", .is_folder = true, .is_public = true, .answer = answer_file},
	{.path = "/health/live", .is_public = true, .method = "OPTIONS", .answer = answer_live},
	{.path = "/health/ready", .is_public = true, .method = "OPTIONS", .answer = answer_ready},
	/* The health checks of VibeMQ. */
	{.path = "/health", .is_public = true, .method = "OPTIONS", .answer = answer_live},
	{.path = "/healthz", .is_public = true, .method = "OPTIONS", .answer = answer_live},
	{.path = "/ready", .is_public = true, .method = "OPTIONS", .answer = answer_ready},
	{.path = "/readyz", .is_public = true, .method = "OPTIONS", .answer = answer_ready},

	{.path = "/metrics", .answer = answer_metrics},
	{.path = "/whoami", .answer = answer_whoami},
	{.path = "/login", .is_public = true, .is_json = true, .answer = answer_login},
	{.path = "/logout", .is_json = true, .answer = answer_logout},
	{.path = "/password", .is_json = true, .answer = answer_password},
	/* These four check their own credentials. */
	{.path = EMQX_4_ROOT, .is_public = true, .is_json = true, .answer = answer_emqx},
	{.path = EMQX_4_ROOT "/",
         .is_folder = true,
         .is_public = true,
         .is_json = true,
         .answer = answer_emqx},
	{.path = "/status", .is_public = true, .is_json = true, .answer = answer_emqx},
	{.path = EMQX_ROOT,
         .is_folder = true,
         .is_public = true,
         .is_json = true,
         .answer = answer_emqx},

	{.path = "/api/",
         .is_folder = true,
         .is_api = true,
         .method = "POST",
         .answer = answer_api},
};

/* Sets the rest of `asked`. */
static const Route *
find_route(Asked *asked)
{
	VmqBytes target = asked->request->target;

	for (unsigned i = 0; i < G_N_ELEMENTS(routes); i++) {
		const char *path = routes[i].path;
		size_t      size = 0;

		while (path[size] != '\0' && size < target.size && target.data[size] == path[size])
			size++;
		if (path[size] != '\0')
			continue;
		asked->rest = (VmqBytes){target.data + size, target.size - size};
		if (routes[i].is_folder || asked->rest.size == 0 || asked->rest.data[0] == '?')
			return &routes[i];
	}
	return NULL;
}

static bool
is_method(const Route *route, VmqBytes method)
{
	return vmq_http_equals(method, "GET") || vmq_http_equals(method, "HEAD") ||
	       (route->method != NULL && vmq_http_equals(method, route->method));
}

static void
refuse_method(Exchange *exchange, const Route *route)
{
	g_autofree char *methods = g_strjoin(", ", "GET", "HEAD", route->method, NULL);
	g_autofree char *field = g_strdup_printf("Allow: %s\r\n", methods);

	exchange_refuse(exchange, "405 Method Not Allowed", field,
	                "this method is not allowed here");
}

/*
 * A page on the Internet can have a name that leads to this machine, and a browser would let it read what is
 * answered to this name.
 */
static bool
is_for_this_machine(const VmqHttpRequest *request)
{
	VmqBytes host = {0};

	return !vmq_http_get_host(request, &host) || access_is_loopback(host);
}

/*
 * The requests of nginx can look like those of any program on this machine. But it obeys this field, which
 * others ignore: it discards the answer, finds no such location, and writes the name into its log.
 */
#define NOT_THROUGH_NGINX "X-Accel-Redirect: @vibemq-needs-token_file-or-trust_proxies\r\n"

/* Without tokens, all that protects the answers is that they do not leave this machine. */
static void
answer_locally(const Asked *asked, const Route *route)
{
	if (!vmq_http_is_forwarded(asked->request)) {
		exchange_add_fields(asked->exchange, NOT_THROUGH_NGINX);
		route->answer(asked);
		return;
	}
	vmq_warn_limited(
		60000, "http",
		"a request through a proxy was refused, because everybody could read what "
		"clients do: set token_file, or trust_proxies if the proxy asks who it is");
	exchange_refuse(asked->exchange, "403 Forbidden", "",
	                "without the option token_file or require_login, requests through a proxy "
	                "are not answered");
}

/* NULL: the request has no valid token. The holder of a login is put into `login`. */
static const Holder *
find_holder(const Http *http, const Route *route, const VmqHttpRequest *request, Holder *login)
{
	const Holder *holder = access_find(http->access, access_get_token(request));

	if (holder != NULL)
		return holder;

	LoginState state = login_find(request, login);

	if (state == LOGIN_VALID)
		return login;
	if (state == LOGIN_ENDED)
		return NULL;
	/* A Prometheus on this machine cannot log in. */
	if (route != NULL && route->answer == answer_metrics && !has_tokens(http))
		return &http->everybody;
	return get_everybody(http);
}

/*
 * The guard for the token of a file; NULL stands for everybody on this machine. An answer that
 * requires no rights outlasts its token, so that tokens can be replaced under running programs.
 */
static bool
token_has_rights(const char *token, unsigned rights)
{
	const Holder *holder = token != NULL ? access_find(running->access, vmq_bytes(token))
	                                     : get_everybody(running);

	return ((holder != NULL ? holder->rights : 0) & rights) == rights;
}

static void
on_request(void *data, Exchange *exchange, const VmqHttpRequest *request)
{
	g_auto(Holder) login = {0};
	Http        *http = data;
	Asked        asked = {http, exchange, request, {0}, NULL};
	const Route *route = find_route(&asked);

	asked.holder = find_holder(http, route, request, &login);
	/* A change of the password ends its own token, and must still be answered. */
	if (asked.holder == &login && route != NULL && route->answer != answer_password)
		exchange_set_guard(exchange, login_is_valid, login.token);
	else if (asked.holder != NULL && route != NULL && route->is_api)
		exchange_set_guard(exchange, token_has_rights, asked.holder->token);

	/* What needs no login is only for this machine. */
	bool is_local_only = get_everybody(http) != NULL || asked.holder == &http->everybody;

	if (is_local_only && !is_for_this_machine(request))
		exchange_refuse(exchange, "403 Forbidden", "",
		                "without the option token_file or require_login, only localhost "
		                "and loopback addresses "
		                "are answered");
	else if (route == NULL)
		exchange_refuse(
			exchange, "404 Not Found", "",
			"there are /, /metrics, /health/live, /health/ready, /whoami, "
			"/login, /logout, /password, /api/v1/openapi.json and /api/COMMAND");
	else if (!route->is_json && !is_method(route, request->method))
		refuse_method(exchange, route);
	else if (!route->is_public && asked.holder == NULL &&
	         login_find(request, &login) == LOGIN_ENDED)
		login_refuse(exchange, access_get_refusal(request), LOGIN_HAS_ENDED);
	else if (!route->is_public && asked.holder == NULL)
		exchange_refuse(
			exchange, access_get_refusal(request), "WWW-Authenticate: Bearer\r\n",
			"this needs \"Authorization: Bearer TOKEN\", with a token of the "
			"option token_file or tokens, or of /login; \"vibemqctl user console "
			"NAME --rights read\" lets a user log in");
	else if (!route->is_public && !route->is_api && !(asked.holder->rights & ACCESS_READ))
		exchange_refuse(exchange, "403 Forbidden", "", access_explain(asked.holder));
	else if (is_local_only && (!route->is_public || route->answer == answer_login) &&
	         !http->trusts_proxies)
		answer_locally(&asked, route);
	else
		route->answer(&asked);
}

/* A request without a valid token gets its 401 before its body takes any memory. */
static size_t
get_json_limit(void *data, const VmqHttpRequest *request)
{
	const Http  *http = data;
	const Route *route = find_route(&(Asked){.request = request});
	g_auto(Holder) login = {0};

	if (route == NULL || !route->is_json)
		return 0;
	if (route->answer == answer_emqx)
		return emqx_get_body_limit(http->access, request, http->max_body_size);
	if (route->answer == answer_login || route->answer == answer_password)
		return LOGIN_BODY_BYTES;
	if (find_holder(http, route, request, &login) == NULL)
		return 1;
	return http->max_body_size;
}

/* ---- start, reload and end ---- */

static const VmqOption tls_options[] = {
	{.key = "cert",
         .type = VMQ_OPTION_STRING,
         .required = true,
         .help = "a PEM file with the certificate and its chain",
         .reload = true},
	{.key = "key",
         .type = VMQ_OPTION_STRING,
         .secret_file = true,
         .required = true,
         .help = "a PEM file with its private key",
         .reload = true},
	VMQ_OPTIONS_END,
};

static const VmqOption options[] = {
	{.key = "address",
         .type = VMQ_OPTION_ADDRESS,
         .fallback = "127.0.0.1:9883",
         .help = "where HTTP requests are accepted"},
	{.key = "token_file",
         .type = VMQ_OPTION_STRING,
         .secret_file = true,
         .restricts = true,
         .help = "a file with a token in each line",
         .reload = true},
	{.key = "tokens",
         .type = VMQ_OPTION_SECTIONS,
         .section = access_options,
         .help = "tokens with names and rights",
         .reload = true},
	{.key = "require_login",
         .type = VMQ_OPTION_BOOL,
         .restricts = true,
         .fallback = "false",
         .help = "without tokens: only users who have logged in are answered, also from elsewhere",
         .reload = true},
	{.key = "login_lifetime",
         .type = VMQ_OPTION_DURATION,
         .fallback = "12h",
         .min = 1000,
         .max = INT64_C(2592000000),
         .help = "after this time a user has to log in again",
         .reload = true},
	{.key = "failed_login_delay",
         .type = VMQ_OPTION_DURATION,
         .fallback = "2s",
         .max = 3600000,
         .help = "after some wrong passwords, one is checked in this time; 0: no limit",
         .reload = true},
	{.key = "tls",
         .type = VMQ_OPTION_SECTION,
         .section = tls_options,
         .help = "with this, only HTTPS is answered",
         .reload = true},
	{.key = "max_body_size",
         .type = VMQ_OPTION_SIZE,
         .fallback = "2MiB",
         .min = 1024,
         .max = 512 << 20,
         .help = "the largest body of a request to /api/v1 or /api/v5",
         .reload = true},
	{.key = "emqx_api",
         .type = VMQ_OPTION_SECTION,
         .section = emqx_options,
         .help = "with this, the common routes of EMQX's REST API are answered",
         .reload = true},
	{.key = "show_payloads",
         .type = VMQ_OPTION_BOOL,
         .fallback = "false",
         .help = "without tokens: whether everybody on this machine may see payloads",
         .reload = true},
	{.key = "trust_proxies",
         .type = VMQ_OPTION_BOOL,
         .fallback = "false",
         .help = "without token_file: whether proxies on this machine may pass answers on",
         .reload = true},
	VMQ_OPTIONS_END,
};

/* Returns whether the configuration is right. *tls is NULL if it has no such option. */
static bool
read_tls(const VmqConf *conf, VmqTls **tls, GError **error)
{
	const VmqConf *section = vmq_conf_get(conf, "tls");
	g_autoptr(GError) cause = NULL;

	*tls = section == NULL
	               ? NULL
	               : vmq_tls_new_with_certificate(vmq_conf_get_string(section, "cert"),
	                                              vmq_conf_get_string(section, "key"), &cause);
	if (cause != NULL)
		vmq_conf_set_error(conf, error, "tls", "%s", cause->message);
	return cause == NULL;
}

static bool
on_check(const VmqConf *conf, GError **error)
{
	const char *address = vmq_conf_get_string(conf, "address");
	g_autoptr(Access) access =
		access_read(conf, running != NULL ? running->access : NULL, error);
	VmqTls *tls = NULL;

	if (access == NULL || !emqx_settings_check(conf, error) || !read_tls(conf, &tls, error))
		return false;
	if (vmq_checks_all()) {
		vmq_check_address(conf, "address", address, SOCK_STREAM);
		vmq_certificates_add("console", address, tls);
	}
	vmq_tls_free(tls);
	if ((access->holders->len > 0 || access->requires_login) &&
	    vmq_conf_get_bool(conf, "show_payloads")) {
		vmq_conf_set_error(
			conf, error, "show_payloads",
			"this is for a broker without tokens; give the right payloads to "
			"an item of tokens, or to a user, instead");
		return false;
	}

	/* Such an address implies require_login, which is of use only with the plugin auth. */
	bool is_implied = access->requires_login && !vmq_conf_has(conf, "require_login");

	if (is_implied ? vmq_lists_plugin("auth") || (running != NULL && has_tokens(running))
	               : access->needs_token || access_is_loopback(vmq_bytes(address)))
		return true;
	vmq_conf_set_error(
		conf, error, "address",
		"%s is not only for this machine, so everybody could read what clients do: %s, "
		"or a token_file",
		address, is_implied ? "add the plugin auth" : "set require_login");
	return false;
}

static void
read_switches(Http *http, const VmqConf *conf)
{
	EmqxSettings *old = http->emqx;

	http->trusts_proxies = vmq_conf_get_bool(conf, "trust_proxies");
	http->everybody.rights =
		ACCESS_READ | (vmq_conf_get_bool(conf, "show_payloads") ? ACCESS_PAYLOADS : 0);
	http->max_body_size = (size_t) vmq_conf_get_int(conf, "max_body_size");
	http->login_lifetime_ms = vmq_conf_get_int(conf, "login_lifetime");
	http->emqx = emqx_settings_new(conf, old);
	emqx_settings_unref(old);
	login_pace_set_delay((unsigned) vmq_conf_get_int(conf, "failed_login_delay"));
}

static void
reload_tokens(Http *http, const VmqConf *conf)
{
	g_autoptr(GError) error = NULL;
	Access *access = access_read(conf, http->access, &error);

	if (access == NULL) {
		vmq_error("http", "reload failed, the old tokens stay valid: %s", error->message);
		return;
	}
	access_free(http->access);
	http->access = access;
	access_warn(access);
	access_announce(access);
	if (access->needs_token && !access->requires_login && access->holders->len == 0)
		vmq_option_keep("require_login");
}

static void
set_tls(Http *http, VmqTls *tls)
{
	vmq_certificates_remove("console");
	vmq_certificates_add("console", server_get_address(http->server), tls);
	server_set_tls(http->server, tls);
}

/* Tokens must not begin to cross the network in the clear because a line was lost. */
static void
reload_tls(Http *http, const VmqConf *conf)
{
	VmqTls *tls = NULL;

	if (!read_tls(conf, &tls, NULL))
		return;
	if ((tls != NULL) == http->has_tls) {
		set_tls(http, tls);
		return;
	}
	vmq_warn("http", "only a restart can add or remove tls, so it stays as it is");
	vmq_option_keep("tls");
	vmq_tls_free(tls);
}

static void
on_reload(void *state, const VmqConf *conf)
{
	read_switches(state, conf);
	reload_tokens(state, conf);
	reload_tls(state, conf);
}

static void
http_exit(void *state)
{
	Http *http = state;

	server_free(http->server);
	login_pace_stop();
	access_free(http->access);
	emqx_settings_unref(http->emqx);
	vmq_tokens_set(NULL);
	running = NULL;
	g_free(http);
}

static void *
http_init(VmqHost *host, const VmqConf *conf, GError **error)
{
	static char everybody[] = "everybody";

	Http   *http = g_new0(Http, 1);
	VmqTls *tls = NULL;
	g_autoptr(GError) cause = NULL;

	http->host = host;
	http->everybody.name = everybody;
	login_pace_start();
	read_switches(http, conf);
	http->access = access_read(conf, NULL, error);
	if (http->access != NULL && read_tls(conf, &tls, error))
		http->server = server_new(vmq_conf_get_string(conf, "address"), on_request,
		                          get_json_limit, http, &cause);
	if (cause != NULL)
		g_propagate_prefixed_error(error, g_steal_pointer(&cause), "address: ");
	if (http->server == NULL) {
		vmq_tls_free(tls);
		http_exit(http);
		return NULL;
	}
	if (!vmq_conf_has(conf, "address"))
		server_add_address(http->server, "[::1]:0");
	http->has_tls = tls != NULL;
	set_tls(http, tls);
	running = http;
	access_warn(http->access);
	access_announce(http->access);
	vmq_info("http", "http%s://%s", http->has_tls ? "s" : "", server_get_address(http->server));
	return http;
}

/* The plugin auth may start after this one. */
static void
on_started(void *state)
{
	if (get_everybody(state) != NULL)
		vmq_info("http", "everybody on this machine may read; for changes, set token_file");
	else if (!has_tokens(state))
		vmq_info("http",
		         "the console and the API need a login: \"vibemqctl user console NAME "
		         "--rights read\" allows it for a user");
}

static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_check = on_check, .on_started = on_started,
                               .on_reload = on_reload};

VMQ_OWN_PLUGIN;
VMQ_PLUGIN_DEFINE(http, "metrics, health checks, commands and a console over HTTP", options,
                  &hooks, http_init, http_exit);
