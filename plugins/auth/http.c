/* SPDX-License-Identifier: Apache-2.0 */
#include "http.h"

#include "approvals.h"
#include "requests.h"
#include "verdict.h"
#include "wall_clock.h"
#include "wipe.h"

#include <vibemq/plugin.h>

#include <json-glib/json-glib.h>
#include <string.h>

#define MAX_ANSWER 65536u

/* Reference-counted: the source holds one reference, and every check holds one. */
typedef struct {
	RequestTarget target;
	VerdictRule   rule;
	bool          ignores_body, allows_204;
	VmqLogLimit   log_limit;

	/* Worker 0 only. */
	Requests  *requests; /* NULL before the first request */
	Approvals *approvals;
} Service;

typedef struct {
	Source   source;
	Service *service;
	Checks  *checks;
} Http;

typedef struct {
	Service *service;
	char    *json;
	Request *request;
} HttpCheck;

static VmqCounter failures;

void
http_start(void)
{
	failures = vmq_counter_register("vibemq_auth_http_failures_total",
	                                "Requests to which the HTTP service gave no useful answer");
}

/* ---- one client, on worker 0 ---- */

/* json-glib escapes all other control characters. */
static char *
escape_1f(char *json)
{
	GString *escaped = g_string_new(json);

	g_string_replace(escaped, "\x1f", "\\u001f", 0);
	wipe_free(json);
	return g_string_free(escaped, FALSE);
}

/* Without the port, which is another one for each connection, and as inet_pton() reads it. */
static char *
strip_address(const char *address)
{
	if (*address != '[')
		return g_strndup(address, strcspn(address, ":"));
	address++;
	if (g_str_has_prefix(address, "::ffff:") && strchr(address, '.') != NULL)
		address += strlen("::ffff:"); /* IPv4 at a socket of IPv6 */
	return g_strndup(address, strcspn(address, "%]"));
}

static char *
describe_client(const Check *check)
{
	g_autofree char  *address = strip_address(check->address);
	const char *const members[][2] = {{"client_id", check->client_id},
	                                  {"username", check->username},
	                                  {"password", check->password},
	                                  {"address", address}};
	g_autoptr(JsonObject) object = json_object_new();
	g_autoptr(JsonNode) node = json_node_init_object(json_node_alloc(), object);

	for (unsigned i = 0; i < G_N_ELEMENTS(members); i++)
		json_object_set_string_member(object, members[i][0], members[i][1]);
	return escape_1f(json_to_string(node, FALSE));
}

static void
fail(Check *check, const char *why)
{
	Service *service = ((HttpCheck *) check->data)->service;

	vmq_counter_add(failures, 1);
	vmq_log_limited(&service->log_limit, 10000, VMQ_LOG_WARN, "auth",
	                "the HTTP service at %s does not say whether a client may connect, so the "
	                "client is refused: %s",
	                service->target.host, why);
	check_finish(check, VMQ_REASON_SERVER_UNAVAILABLE,
	             "no useful answer from the HTTP service");
}

static void
refuse(Check *check)
{
	check_finish(check, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD, "the HTTP service says no");
}

/* The body is never logged: it may repeat the password. */
static void
obey(Check *check, unsigned status, VmqBytes body)
{
	const HttpCheck *mine = check->data;
	int64_t          now_s = g_get_real_time() / G_USEC_PER_SEC;
	Verdict          verdict = status == 204 || mine->service->ignores_body
	                                   ? (Verdict){.kind = VERDICT_YES}
	                                   : verdict_read(body, &mine->service->rule, now_s);

	if (verdict.kind == VERDICT_NO) {
		refuse(check);
	} else if (verdict.kind == VERDICT_UNCLEAR) {
		fail(check, verdict.doubt);
	} else if (verdict.expires_s != 0 && !wall_clock_is_set(now_s)) {
		check_finish(check, VMQ_REASON_SERVER_UNAVAILABLE, WALL_CLOCK_UNSET);
	} else if (verdict.expires_s != 0) {
		check_allow_for(check, MIN(verdict.expires_s - now_s, (int64_t) INT32_MAX) * 1000);
	} else {
		approvals_add(mine->service->approvals, mine->json, vmq_now_ms());
		check_finish(check, VMQ_REASON_SUCCESS, NULL);
	}
}

static void
on_answer(void *data, unsigned status, VmqBytes body, const char *error)
{
	Check           *check = data;
	const HttpCheck *mine = check->data;

	if (status == 200 || (status == 204 && mine->service->allows_204)) {
		obey(check, status, body);
	} else if (status == 401 || status == 403) {
		refuse(check);
	} else {
		g_autofree char *answer =
			g_strdup_printf("it answered with status %u%s", status,
		                        status == 204 ? "; set allow_204 if that means yes" : "");

		fail(check, status != 0 ? answer : error);
	}
}

static bool
is_approved(Check *check)
{
	HttpCheck *mine = check->data;

	if (mine->json == NULL)
		mine->json = describe_client(check);
	return approvals_have(mine->service->approvals, mine->json, vmq_now_ms());
}

static void
start(Check *check)
{
	HttpCheck *mine = check->data;
	Service   *service = mine->service;

	if (service->requests == NULL)
		service->requests = requests_new();
	mine->request =
		requests_post(service->requests, &service->target, mine->json, on_answer, check);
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
	request_target_clear(&service->target);
	g_free(service->rule.member);
	g_free(service->rule.value);
}

static void
http_check_free(void *data)
{
	HttpCheck *mine = data;

	wipe_free(mine->json);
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
	return checks_add(http->checks,
	                  &(Check){.is_approved = is_approved,
	                           .start = start,
	                           .cancel = cancel,
	                           .data = mine,
	                           .free_data = http_check_free},
	                  connect, ticket);
}

static void
on_free(Source *source)
{
	Http *http = (Http *) source;

	checks_free(http->checks);
	g_atomic_rc_box_release_full(http->service, clear_service);
	g_free(http);
}

/* ---- options ---- */

const VmqOption http_options[] = {
	{.key = "url",
         .type = VMQ_OPTION_STRING,
         .required = true,
         .help = "where the service is asked: https://auth.example.org/mqtt"},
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

static bool
check_rule(const VmqConf *conf, GError **error)
{
	bool has_value = vmq_conf_has(conf, "verdict_value");

	if (!has_value && vmq_conf_has(conf, "verdict_member"))
		vmq_conf_set_error(conf, error, "verdict_member",
		                   "add verdict_value, the value that lets a client in");
	else if (has_value && vmq_conf_get_bool(conf, "ignore_body"))
		vmq_conf_set_error(conf, error, "ignore_body",
		                   "verdict_value would not be looked at: remove one of the two");
	else
		return true;
	return false;
}

Source *
http_new(const VmqConf *conf, const CheckLimits *limits, GError **error)
{
	RequestTarget target = {.timeout_ms = (unsigned) vmq_conf_get_int(conf, "timeout"),
	                        .max_answer = MAX_ANSWER};

	if (!check_rule(conf, error) || !request_target_read(&target, conf, "url", error)) {
		request_target_clear(&target);
		return NULL;
	}

	Http    *http = g_new0(Http, 1);
	Service *service = g_atomic_rc_box_new0(Service);

	service->target = target;
	service->rule.member = g_strdup(vmq_conf_get_string(conf, "verdict_member"));
	service->rule.value = g_strdup(vmq_conf_get_string(conf, "verdict_value"));
	service->ignores_body = vmq_conf_get_bool(conf, "ignore_body");
	service->allows_204 = vmq_conf_get_bool(conf, "allow_204");
	service->approvals = approvals_new((unsigned) vmq_conf_get_int(conf, "cache"));
	http->source = (Source){.connect = on_connect, .free = on_free};
	http->service = service;
	http->checks = checks_new((unsigned) vmq_conf_get_int(conf, "max_connections"), limits);
	return &http->source;
}

void
http_warn(const VmqConf *conf)
{
	RequestTarget target = {0};

	if (request_target_read(&target, conf, "url", NULL) && !request_target_is_private(&target))
		vmq_warn("auth",
		         "passwords travel to %s unencrypted: use https in the url of the HTTP "
		         "service",
		         target.host);
	request_target_clear(&target);
}
