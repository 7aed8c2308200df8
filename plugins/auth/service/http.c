/* SPDX-License-Identifier: Apache-2.0 */
#include "service/http.h"

#include "service/http_options.h"

#include <vibemq/plugin.h>

#define MAX_ANSWER 65536u

typedef struct {
	Backend       backend;
	RequestTarget targets[N_ASK_KINDS]; /* a url is NULL if that is not asked */
	bool          is_check_written;     /* the configuration has check_certified */

	/* Worker 0 only. */
	Form     *form;
	Requests *requests; /* NULL before the first request */
} Http;

/* One request. */
typedef struct {
	const Http     *http;
	const Question *question;
	Request        *request;
	ReplyFunc       done;
	void           *data;
} Call;

static VmqCounter failures;

void
http_start(void)
{
	failures = vmq_counter_register("vibemq_auth_http_failures_total",
	                                "Requests to the HTTP service that have failed");
}

/* ---- requests, on worker 0 ---- */

/* The body is never logged: it may repeat the password. */
static void
on_response(void *data, unsigned status, VmqBytes body, const char *error)
{
	g_autofree Call *call = data;
	g_autofree char *answer = NULL;
	Reply reply = {.verdict = form_read(call->http->form, call->question, status, body)};

	if (reply.verdict.kind == VERDICT_UNCLEAR) {
		answer = g_strdup_printf("it answered with status %u%s", status,
		                         status == 204 ? "; set allow_204 if that means yes" : "");
		reply.error = status != 0 ? answer : error;
		reply.was_sent = request_was_sent(call->request);
	}
	call->done(call->data, &reply);
}

static void *
send_request(Backend *backend, const Question *question, ReplyFunc done, void *data)
{
	Http          *http = (Http *) backend;
	Call          *call = g_new(Call, 1);
	RequestContent content = form_write(http->form, question, true);

	if (http->requests == NULL)
		http->requests = requests_new();
	*call = (Call){.http = http, .question = question, .done = done, .data = data};
	call->request = requests_post(http->requests, &http->targets[question->kind], &content,
	                              on_response, call);
	return call;
}

static bool
cancel_request(void *data)
{
	Call *call = data;

	if (!request_cancel(call->request))
		return false;
	g_free(call);
	return true;
}

static char *
identify(const Backend *backend, const Question *question)
{
	return form_write(((const Http *) backend)->form, question, false).members;
}

static const char *
find_password_fault(const Backend *backend, const VmqBytes *password)
{
	if (password->data == NULL)
		return backend->checks_passwordless ? NULL : "user name without a password";
	if (!g_utf8_validate_len((const char *) password->data, password->size, NULL))
		return "a password for the HTTP service must be UTF-8 without NUL";
	return NULL;
}

static void
free_http(Backend *backend)
{
	Http *http = (Http *) backend;

	requests_free(http->requests);
	for (unsigned kind = 0; kind < N_ASK_KINDS; kind++)
		request_target_clear(&http->targets[kind]);
	form_free(http->form);
	g_free(http);
}

static const BackendType http_type = {
	.texts = HTTP_TEXTS,
	.failures = &failures,
	.send = send_request,
	.cancel = cancel_request,
	.identify = identify,
	.find_password_fault = find_password_fault,
	.free = free_http,
};

/* ---- options ---- */

static bool
read_target(Http *http, const VmqConf *conf, AskKind kind, GError **error)
{
	bool        is_own = kind <= ASK_PUBLISH || vmq_conf_has(conf, http_url_keys[kind]);
	const char *key = is_own ? http_url_keys[kind] : "rights_url";

	http->targets[kind].timeout_ms = http->backend.timeout_ms;
	http->targets[kind].max_answer = MAX_ANSWER;
	if (!vmq_conf_has(conf, key))
		return true;
	if (kind != ASK_LOGIN && !vmq_conf_has(conf, "rights_url"))
		vmq_conf_set_error(conf, error, key, "it has no effect: add rights_url");
	else if (kind == ASK_SUPERUSER && !form_has(http->form, kind))
		vmq_conf_set_error(conf, error, key, "it needs a form of go-auth, or emqx4");
	else
		return request_target_read(&http->targets[kind], conf, key, error);
	return false;
}

/* Returns an interned digest of the URL up to its path. Accepts NULL. */
static const char *
name_server(const char *url)
{
	const char *slashes = url != NULL ? strstr(url, "//") : NULL;

	if (slashes == NULL)
		return g_intern_string(url);

	const char      *end = slashes + 2 + strcspn(slashes + 2, "/?#");
	g_autofree char *digest = g_compute_checksum_for_string(G_CHECKSUM_SHA256, url, end - url);

	return g_intern_string(digest);
}

/* Without url, no login is asked about, and so no answer brings a superuser or a mount point. */
static bool
check_without_url(const VmqConf *conf, GError **error)
{
	static const char *const of_logins[] = {"superuser_url", "mount_point_attribute"};

	if (!vmq_conf_has(conf, "rights_url")) {
		vmq_conf_set_error(conf, error, NULL,
		                   "http: set \"url\" to ask about logins, \"rights_url\" to ask "
		                   "about topics, or both");
		return false;
	}
	for (size_t i = 0; i < G_N_ELEMENTS(of_logins); i++) {
		if (vmq_conf_has(conf, of_logins[i])) {
			vmq_conf_set_error(conf, error, of_logins[i], "it has no effect: add url");
			return false;
		}
	}
	return true;
}

/* Either value of these options lets somebody in at a service that expects the other one. */
static bool
check_choices(const VmqConf *conf, GError **error)
{
	const FormTraits *traits = form_get_traits(conf);
	const char       *fault = NULL;

	if (traits->asks_all_logins && vmq_conf_has(conf, "url") &&
	    !vmq_conf_has(conf, "check_passwordless"))
		fault = "a service that does not expect clients without a password can admit "
			"strangers: write check_passwordless: false not to ask about them, or true "
			"to let the service decide";
	else if (traits->sends_group && vmq_conf_has(conf, "rights_url") &&
	         !vmq_conf_has(conf, "send_group"))
		fault = "a service that does not expect filters with $share/GROUP/ can miss a "
			"forbidden topic: write send_group: false to omit the group, or true to "
			"send it";
	if (fault != NULL)
		vmq_conf_set_error(conf, error, "form", "%s", fault);
	return fault == NULL;
}

Source *
http_new(const VmqConf *conf, const CheckLimits *limits, GError **error)
{
	bool  has_url = vmq_conf_has(conf, "url");
	Form *form = has_url || check_without_url(conf, error) ? form_new(conf, error) : NULL;

	if (form == NULL)
		return NULL;
	if (!check_choices(conf, error)) {
		form_free(form);
		return NULL;
	}

	Http             *http = g_new0(Http, 1);
	const FormTraits *traits = form_get_traits(conf);
	bool              asks_all = has_url && traits->asks_all_logins;

	http->form = form;
	http->is_check_written = vmq_conf_has(conf, "check_certified");
	http->backend = (Backend){
		.type = &http_type,
		.traits = traits,
		.timeout_ms = !vmq_conf_has(conf, "timeout") && traits->timeout_ms != 0
	                              ? traits->timeout_ms
	                              : (unsigned) vmq_conf_get_int(conf, "timeout"),
		.login_cache_ms = (unsigned) vmq_conf_get_int(conf, "cache"),
		.asks_reads = form_has(form, ASK_READ),
		.gives_mounts = form_gives_mounts(form),
		.sends_certificate = vmq_conf_get_bool(conf, "send_certificate"),
		.ignores_groups = !vmq_conf_get_bool(conf, "send_group"),
		.checks_certified = asks_all && vmq_conf_get_bool(conf, "check_certified"),
		.checks_passwordless = asks_all && vmq_conf_get_bool(conf, "check_passwordless"),
	};
	for (AskKind kind = 0; kind < N_ASK_KINDS; kind++) {
		if (!read_target(http, conf, kind, error)) {
			free_http(&http->backend);
			return NULL;
		}
		http->backend.routes[kind] = http->targets[kind].url;
		http->backend.hosts[kind] = http->targets[kind].host;
		http->backend.servers[kind] = name_server(http->targets[kind].url);
	}
	return service_new(&http->backend, conf, limits);
}

void
http_warn_of_certified(const Source *source, const char *listener)
{
	const Backend *backend = service_get_backend(source);

	if (backend->type == &http_type && backend->checks_certified &&
	    !((const Http *) backend)->is_check_written)
		vmq_warn("auth",
		         "the HTTP service can refuse clients that a certificate or pre-shared key "
		         "identifies at listener %s: write check_certified: false to let them in "
		         "without a question, or true to let them in only if the "
		         "service allows or ignores them",
		         listener);
}
