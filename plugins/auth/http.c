/* SPDX-License-Identifier: Apache-2.0 */
#include "http.h"

#include "approvals.h"
#include "file.h"
#include "http_rights.h"
#include "wall_clock.h"
#include "wipe.h"

#include <vibemq/plugin.h>

#include <string.h>

#define MAX_ANSWER 65536u

/* Reference-counted: the source holds one reference, and every check holds one. */
typedef struct {
	RequestTarget target;
	RequestTarget superuser; /* its url is NULL if there is none */
	Form         *form;
	bool          has_rights_url;
	VmqLogLimit   log_limit;

	/* Worker 0 only. */
	Requests  *requests; /* NULL before the first request */
	Approvals *approvals, *superusers;
} Service;

typedef struct {
	Source      source;
	Service    *service;
	Checks     *checks;
	HttpRights *rights; /* NULL: there is no rights_url */
} Http;

typedef struct {
	Service *service;
	Question question; /* its strings are those of the Check */
	char    *identity; /* of the login, for the cache */
	Request *request;
} HttpCheck;

static VmqCounter failures;

void
http_start(void)
{
	failures = vmq_counter_register("vibemq_auth_http_failures_total",
	                                "Requests to which the HTTP service gave no useful answer");
}

char *
http_note_failure(const Verdict *verdict, unsigned status, const char *error)
{
	vmq_counter_add(failures, 1);
	if (verdict->doubt != NULL || status == 0)
		return g_strdup(status != 0 ? verdict->doubt : error);
	return g_strdup_printf("it answered with status %u%s", status,
	                       status == 204 ? "; set allow_204 if that means yes" : "");
}

/* ---- one client, on worker 0 ---- */

static void start(Check *check);

static const RequestTarget *
get_target(const HttpCheck *mine)
{
	return mine->question.kind == ASK_LOGIN ? &mine->service->target
	                                        : &mine->service->superuser;
}

/* The body is never logged: it may repeat the password. */
static void
fail(Check *check, const Verdict *verdict, unsigned status, const char *error)
{
	const HttpCheck *mine = check->data;
	g_autofree char *why = http_note_failure(verdict, status, error);

	vmq_log_limited(&mine->service->log_limit, 10000, VMQ_LOG_WARN, "auth",
	                "the HTTP service at %s does not say whether a client %s, so the "
	                "client is refused: %s",
	                get_target(mine)->host,
	                mine->question.kind == ASK_LOGIN ? "may connect" : "is a superuser", why);
	check_finish(check, VMQ_REASON_SERVER_UNAVAILABLE,
	             "no useful answer from the HTTP service");
}

/* The cache has no room for rules, and does not know when a yes ends. */
static void
let_in(Check *check, bool is_superuser)
{
	const HttpCheck *mine = check->data;
	const Service   *service = mine->service;

	if (check->client_data == NULL && check->valid_ms == 0)
		approvals_add(is_superuser ? service->superusers : service->approvals,
		              mine->identity, vmq_now_ms());
	if (is_superuser)
		check->client_data = login_rights_make_superuser(check->client_data);
	check_finish(check, VMQ_REASON_SUCCESS, NULL);
}

static void
obey_yes(Check *check, const Verdict *verdict, int64_t now_s)
{
	HttpCheck *mine = check->data;
	bool       is_superuser = verdict->is_superuser && mine->service->has_rights_url;

	check->client_data = verdict->rights;
	if (verdict->expires_s != 0)
		check->valid_ms = MIN(verdict->expires_s - now_s, (int64_t) INT32_MAX) * 1000;
	if (verdict->expires_s != 0 && !wall_clock_is_set(now_s)) {
		check_finish(check, VMQ_REASON_SERVER_UNAVAILABLE, WALL_CLOCK_UNSET);
	} else if (mine->service->superuser.url != NULL) {
		mine->question.kind = ASK_SUPERUSER;
		start(check);
	} else {
		let_in(check, is_superuser);
	}
}

static void
on_answer(void *data, unsigned status, VmqBytes body, const char *error)
{
	Check           *check = data;
	const HttpCheck *mine = check->data;
	int64_t          now_s = g_get_real_time() / G_USEC_PER_SEC;
	Verdict verdict = form_read(mine->service->form, &mine->question, status, body, now_s);

	if (verdict.kind == VERDICT_UNCLEAR) {
		fail(check, &verdict, status, error);
	} else if (mine->question.kind == ASK_SUPERUSER) {
		bool is_superuser = verdict.kind == VERDICT_YES && verdict.rights == NULL;

		login_rights_free(verdict.rights);
		let_in(check, is_superuser);
	} else if (verdict.kind == VERDICT_NO) {
		check_finish(check, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD,
		             "the HTTP service says no");
	} else {
		obey_yes(check, &verdict, now_s);
	}
}

static bool
is_approved(Check *check)
{
	HttpCheck *mine = check->data;

	if (mine->identity == NULL) {
		mine->question.client_id = check->client_id;
		mine->question.username = check->username;
		mine->question.password = check->password;
		mine->question.address = check->address;
		mine->identity = form_identify(mine->service->form, &mine->question);
	}
	if (approvals_have(mine->service->approvals, mine->identity, vmq_now_ms()))
		return true;
	if (!approvals_have(mine->service->superusers, mine->identity, vmq_now_ms()))
		return false;
	check->client_data = login_rights_make_superuser(NULL);
	return true;
}

static void
start(Check *check)
{
	HttpCheck     *mine = check->data;
	Service       *service = mine->service;
	RequestContent content = form_write(service->form, &mine->question);

	if (service->requests == NULL)
		service->requests = requests_new();
	mine->request =
		requests_post(service->requests, get_target(mine), &content, on_answer, check);
}

static bool
cancel(Check *check)
{
	const HttpCheck *mine = check->data;

	return request_cancel(mine->request);
}

static void
clear_service(void *data)
{
	Service *service = data;

	requests_free(service->requests);
	approvals_free(service->approvals);
	approvals_free(service->superusers);
	request_target_clear(&service->target);
	request_target_clear(&service->superuser);
	form_unref(service->form);
}

static void
http_check_free(void *data)
{
	HttpCheck *mine = data;

	wipe_free(mine->identity);
	g_atomic_rc_box_release_full(mine->service, clear_service);
	g_free(mine);
}

/* ---- the source ---- */

static const char *
find_password_fault(const VmqBytes *password)
{
	if (password->data == NULL)
		return "user name without a password";
	if (!g_utf8_validate_len((const char *) password->data, password->size, NULL))
		return "a password for the HTTP service must be UTF-8 without NUL";
	return NULL;
}

static VmqVerdict
on_connect(Source *source, VmqConnect *connect, VmqTicket ticket)
{
	const Http *http = (const Http *) source;
	const char *fault = find_password_fault(&connect->password);

	if (vmq_client_get_username(connect->client) == NULL)
		return VMQ_NEXT;
	if (checks_use_permit(connect, ticket) == VMQ_ALLOW)
		return VMQ_ALLOW;
	if (fault != NULL)
		return source_deny(connect, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD, fault);

	HttpCheck *mine = g_new0(HttpCheck, 1);

	mine->service = g_atomic_rc_box_acquire(http->service);
	mine->question = (Question){.kind = ASK_LOGIN,
	                            .is_clean_start = vmq_client_is_clean_start(connect->client)};
	return checks_add(http->checks,
	                  &(Check){.is_approved = is_approved,
	                           .start = start,
	                           .cancel = cancel,
	                           .data = mine,
	                           .free_data = http_check_free,
	                           .free_client_data = login_rights_free},
	                  connect, ticket);
}

static void
on_free(Source *source)
{
	Http *http = (Http *) source;

	checks_free(http->checks);
	g_atomic_rc_box_release_full(http->service, clear_service);
	g_clear_pointer(&http->rights, http_rights_unref);
	g_free(http);
}

HttpRights *
http_get_rights(const Source *source)
{
	g_assert(source->connect == on_connect);
	return ((const Http *) source)->rights;
}

Checks *
http_get_checks(const Source *source)
{
	g_assert(source->connect == on_connect);
	return ((const Http *) source)->checks;
}

/* ---- options ---- */

const VmqOption http_options[] = {
	{.key = "url",
         .type = VMQ_OPTION_STRING,
         .required = true,
         .help = "where the service is asked: https://auth.example.org/mqtt"},
	{.key = "rights_url",
         .type = VMQ_OPTION_STRING,
         .help = "where it is asked whether a client may publish or subscribe to a topic"},
	{.key = "subscribe_url",
         .type = VMQ_OPTION_STRING,
         .help = "where it is asked about subscriptions, if not at rights_url"},
	{.key = "superuser_url",
         .type = VMQ_OPTION_STRING,
         .help = "where a service of go-auth or EMQX 4 is asked whether a user is a superuser"},
	{.key = "form",
         .type = VMQ_OPTION_ENUM,
         .fallback = "vibemq",
         .choices = form_names,
         .help = "the broker for which the service was written"},
	{.key = "encoding",
         .type = VMQ_OPTION_ENUM,
         .choices = form_encodings,
         .help = "how the members are sent, if not as that broker does by default"},
	{.key = "members",
         .type = VMQ_OPTION_SECTIONS,
         .section = form_member_options,
         .help = "members of the requests that are renamed, left out or added"},
	{.key = "headers",
         .type = VMQ_OPTION_SECTIONS,
         .section = form_header_options,
         .help = "further headers of the requests"},
	{.key = "ca",
         .type = VMQ_OPTION_STRING,
         .help = "file with the authorities that the service's certificate needs"},
	{.key = "timeout",
         .type = VMQ_OPTION_DURATION,
         .fallback = "2s",
         .min = 10,
         .max = 60000,
         .help = "how long the broker waits for an answer"},
	{.key = "cache",
         .type = VMQ_OPTION_DURATION,
         .fallback = "30s",
         .max = 86400000,
         .help = "how long a client that was let in may connect again without a question"},
	{.key = "rights_cache",
         .type = VMQ_OPTION_DURATION,
         .fallback = "1m",
         .max = 86400000,
         .help = "how long an answer about a topic holds"},
	{.key = "rights_cache_size",
         .type = VMQ_OPTION_INT,
         .fallback = "256",
         .min = 1,
         .max = 100000,
         .help = "answers about topics that are remembered for each client"},
	{.key = "rights_rate",
         .type = VMQ_OPTION_INT,
         .fallback = "100",
         .max = 1000000,
         .help = "questions about topics a second for each client; further ones wait"},
	{.key = "max_connections",
         .type = VMQ_OPTION_INT,
         .fallback = "32",
         .min = 1,
         .max = 1000,
         .help = "questions at the same time; others wait"},
	{.key = "allow_204",
         .type = VMQ_OPTION_BOOL,
         .fallback = "false",
         .help = "status 204 lets a client in, as it does at EMQX"},
	{.key = "verdict_member",
         .type = VMQ_OPTION_STRING,
         .help = "the member of the body that has the verdict, such as data.allow"},
	{.key = "verdict_value",
         .type = VMQ_OPTION_STRING,
         .help = "the value of that member, or else of the whole body, that lets a client in"},
	{.key = "ignore_body",
         .type = VMQ_OPTION_BOOL,
         .fallback = "false",
         .help = "status 200 lets a client in, whatever the body says"},
	VMQ_OPTIONS_END,
};

bool
http_read_target(RequestTarget *target, const VmqConf *conf, const char *key, GError **error)
{
	bool may_be_literal = strcmp(key, "url") == 0 && !vmq_conf_has(conf, "form");

	target->timeout_ms = (unsigned) vmq_conf_get_int(conf, "timeout");
	target->max_answer = MAX_ANSWER;
	if (may_be_literal || strstr(vmq_conf_get_string(conf, key), "${") == NULL)
		return request_target_read(target, conf, key, error);
	vmq_conf_set_error(conf, error, key,
	                   "placeholders are not replaced: for members in the query, remove them "
	                   "and set \"encoding: query\"");
	return false;
}

static bool
read_urls(Http *http, const VmqConf *conf, GError **error)
{
	Service    *service = http->service;
	bool        asks_superuser = vmq_conf_has(conf, "superuser_url");
	const char *extra = asks_superuser ? "superuser_url" : "subscribe_url";

	service->has_rights_url = vmq_conf_has(conf, "rights_url");
	if (!service->has_rights_url && vmq_conf_has(conf, extra)) {
		vmq_conf_set_error(conf, error, extra,
		                   "it has no effect without rights_url: add that");
		return false;
	}
	if (asks_superuser && !form_has(service->form, ASK_SUPERUSER)) {
		vmq_conf_set_error(conf, error, "superuser_url",
		                   "only the forms of go-auth and emqx4 have this question");
		return false;
	}
	if (!http_read_target(&service->target, conf, "url", error) ||
	    (asks_superuser &&
	     !http_read_target(&service->superuser, conf, "superuser_url", error)))
		return false;
	if (service->has_rights_url)
		http->rights = http_rights_new(conf, service->form, error);
	return http->rights != NULL || !service->has_rights_url;
}

Source *
http_new(const VmqConf *conf, const CheckLimits *limits, GError **error)
{
	Http    *http = g_new0(Http, 1);
	Service *service = g_atomic_rc_box_new0(Service);

	service->form = form_new(conf, error);
	service->approvals = approvals_new((unsigned) vmq_conf_get_int(conf, "cache"));
	service->superusers = approvals_new((unsigned) vmq_conf_get_int(conf, "cache"));
	http->source = (Source){.connect = on_connect, .free = on_free};
	http->service = service;
	http->checks = checks_new((unsigned) vmq_conf_get_int(conf, "max_connections"), limits);
	if (service->form != NULL && read_urls(http, conf, error))
		return &http->source;
	on_free(&http->source);
	return NULL;
}

static void
warn_if_unencrypted(const VmqConf *conf, const char *key, const char *what)
{
	RequestTarget target = {0};

	if (vmq_conf_has(conf, key) && request_target_read(&target, conf, key, NULL) &&
	    !request_target_is_private(&target))
		vmq_warn("auth",
		         "%s travel to %s unencrypted: use https in the %s of the HTTP service",
		         what, target.host, key);
	request_target_clear(&target);
}

static void
warn_of_secrets(const VmqConf *list)
{
	for (unsigned i = 0; list != NULL && i < vmq_conf_length(list); i++)
		if (vmq_conf_has(vmq_conf_at(list, i), "value_file"))
			file_warn_if_public(
				vmq_conf_get_string(vmq_conf_at(list, i), "value_file"));
}

void
http_warn(const VmqConf *conf)
{
	warn_if_unencrypted(conf, "url", "passwords");
	warn_if_unencrypted(conf, "rights_url", "questions about rights");
	warn_if_unencrypted(conf, "subscribe_url", "questions about rights");
	warn_if_unencrypted(conf, "superuser_url", "questions about rights");
	warn_of_secrets(vmq_conf_get(conf, "headers"));
	warn_of_secrets(vmq_conf_get(conf, "members"));
}
