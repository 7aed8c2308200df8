/* SPDX-License-Identifier: Apache-2.0 */
/* web.c - POST requests to the target of an export */
#include "drivers/web.h"

#include <internal/libcurl.h>

#define MAX_ANSWER_BYTES  4096
#define MAX_RETRY_AFTER_S 300
#define MIN_SECRET_SIZE   6

struct Web {
	CURLM     *multi; /* it has the connections */
	GPtrArray *running;
};

/* A server may repeat the header Authorization in its answer. */
static void
hide_login(Settings *settings, const char *user, const char *password)
{
	if (user == NULL)
		return;

	g_autofree char *pair = g_strconcat(user, ":", password, NULL);
	g_autofree char *encoded = g_base64_encode((const guchar *) pair, strlen(pair));

	attempt_hide(settings, encoded);
}

static const char *
find_fault(Settings *settings)
{
	g_autoptr(GUri) uri = g_uri_parse(
		settings->target, G_URI_FLAGS_HAS_PASSWORD | G_URI_FLAGS_ENCODED_QUERY, NULL);
	const char *scheme = uri != NULL ? g_uri_get_scheme(uri) : "";

	if ((!g_str_equal(scheme, "http") && !g_str_equal(scheme, "https")) ||
	    g_uri_get_host(uri) == NULL || *g_uri_get_host(uri) == '\0' ||
	    strpbrk(settings->target, " \t\r\n") != NULL)
		return "write a URL like https://HOST:PORT/PATH, without spaces";
	if (settings->has_tls && g_str_equal(scheme, "http"))
		return "with ca_file or cert, the URL must begin with https://";
	if (settings->password != NULL && settings->username == NULL)
		settings->username = g_strdup(g_uri_get_user(uri));
	if (settings->password != NULL && settings->username == NULL)
		return "password_file needs a username";
	if (settings->password != NULL && settings->token != NULL)
		return "set either password_file or token_file";
	hide_login(settings, settings->username, settings->password);
	hide_login(settings, g_uri_get_user(uri), g_uri_get_password(uri));
	attempt_hide(settings, g_uri_get_password(uri));
	attempt_hide(settings, g_uri_get_query(uri));
	return NULL;
}

bool
web_check(Settings *settings, const VmqConf *conf, GError **error)
{
	const char *fault = find_fault(settings);

	if (fault != NULL) {
		vmq_conf_set_error(conf, error, settings->driver->name, "%s", fault);
		return false;
	}
	for (char **header = settings->extras; *header != NULL; header++) {
		if (!g_regex_match_simple("\\A[A-Za-z0-9_-]+: [ -~]+\\z", *header, 0, 0)) {
			vmq_conf_set_error(conf, error, "headers",
			                   "write each as \"Name: value\", in one line of ASCII");
			return false;
		}
		attempt_hide(settings, *header);

		g_auto(GStrv) words = g_strsplit(*header, " ", -1);

		for (char **word = words + 1; *word != NULL; word++)
			if (strlen(*word) >= MIN_SECRET_SIZE)
				attempt_hide(settings, *word);
	}
	return true;
}

static size_t
on_answer(char *bytes, size_t size, size_t n, void *data)
{
	Request *request = data;
	size_t   room = request->max_answer - request->answer->len;

	g_string_append_len(request->answer, bytes, (gssize) MIN(size * n, room));
	return size * n;
}

Request *
request_new(Attempt *attempt)
{
	const Settings *settings = attempt->settings;
	Request        *request = g_new0(Request, 1);
	CURL           *easy = request->easy = curl_easy_init();

	request->attempt = attempt;
	request->body = g_string_new(NULL);
	request->answer = g_string_new(NULL);
	request->max_answer = MAX_ANSWER_BYTES;
	request->headers = curl_slist_append(NULL, "Expect:");
	curl_easy_setopt(easy, CURLOPT_URL, settings->target);
	libcurl_set_defaults(easy);
	curl_easy_setopt(easy, CURLOPT_PROXY, ""); /* not one of the environment */
	curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(easy, CURLOPT_TCP_KEEPALIVE, 1L);
	curl_easy_setopt(easy, CURLOPT_USERAGENT, "vibemq");
	curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_answer);
	curl_easy_setopt(easy, CURLOPT_WRITEDATA, request);
	curl_easy_setopt(easy, CURLOPT_USERNAME, settings->username);
	curl_easy_setopt(easy, CURLOPT_PASSWORD, settings->password);
	curl_easy_setopt(easy, CURLOPT_SSLCERT, settings->cert);
	curl_easy_setopt(easy, CURLOPT_SSLKEY, settings->key);
	if (settings->ca_file != NULL) {
		curl_easy_setopt(easy, CURLOPT_CAINFO, settings->ca_file);
		curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
	}
	return request;
}

void
request_free(Request *request)
{
	curl_easy_cleanup(request->easy);
	curl_slist_free_all(request->headers);
	g_string_free(request->body, true);
	g_string_free(request->answer, true);
	g_free(request);
}

void
request_add_header(Request *request, const char *name, const char *value)
{
	g_autofree char *header = g_strconcat(name, ": ", value, NULL);

	for (char **extra = request->attempt->settings->extras; *extra != NULL; extra++)
		if (g_ascii_strncasecmp(*extra, header, strlen(name) + 1) == 0)
			return;
	request->headers = curl_slist_append(request->headers, header);
}

Web *
web_new(void)
{
	Web *web = g_new(Web, 1);

	*web = (Web){curl_multi_init(), g_ptr_array_new()};
	return web;
}

void
web_free(void *state)
{
	Web *web = state;

	g_assert(web->running->len == 0);
	g_ptr_array_unref(web->running);
	curl_multi_cleanup(web->multi);
	g_free(web);
}

void
web_post(Web *web, Request *request, const char *scheme)
{
	const Settings *settings = request->attempt->settings;
	CURL           *easy = request->easy;

	for (char **extra = settings->extras; *extra != NULL; extra++)
		request->headers = curl_slist_append(request->headers, *extra);
	if (settings->token != NULL) {
		g_autofree char *header =
			g_strconcat("Authorization: ", strchr(settings->token, ' ') ? "" : scheme,
		                    settings->token, NULL);

		request->headers = curl_slist_append(request->headers, header);
	}
	curl_easy_setopt(easy, CURLOPT_HTTPHEADER, request->headers);
	curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t) request->body->len);
	curl_easy_setopt(easy, CURLOPT_POSTFIELDS, request->body->str);
	curl_multi_setopt(web->multi, CURLMOPT_MAXCONNECTS, (long) settings->n_connections);
	curl_multi_add_handle(web->multi, easy);
	g_ptr_array_add(web->running, request);
	attempt_extend(request->attempt);
}

/* A server may close the connection behind an early 413, so a status counts even then. */
static Request *
end_request(Web *web, guint index, CURLcode code)
{
	Request *request = g_ptr_array_steal_index_fast(web->running, index);

	request->code = code;
	if (code != CURLE_ABORTED_BY_CALLBACK)
		curl_easy_getinfo(request->easy, CURLINFO_RESPONSE_CODE, &request->status);
	curl_multi_remove_handle(web->multi, request->easy);
	return request;
}

static Request *
take_ended(Web *web)
{
	int            unused;
	const CURLMsg *message = curl_multi_info_read(web->multi, &unused);

	for (guint i = 0; message != NULL && i < web->running->len; i++)
		if (((Request *) web->running->pdata[i])->easy == message->easy_handle)
			return end_request(web, i, message->data.result);
	return NULL;
}

static Request *
take_silent(Web *web)
{
	for (guint i = 0; i < web->running->len; i++) {
		Request   *request = web->running->pdata[i];
		curl_off_t before = request->uploaded;

		curl_easy_getinfo(request->easy, CURLINFO_SIZE_UPLOAD_T, &request->uploaded);
		if (request->uploaded != before)
			attempt_extend(request->attempt);
		if (attempt_is_over(request->attempt))
			return end_request(web, i, CURLE_ABORTED_BY_CALLBACK);
	}
	return NULL;
}

Request *
web_await(Web *web, int bell, int most_ms)
{
	Request *request = take_ended(web);
	int      unused;

	if (request == NULL)
		request = take_silent(web);
	if (request != NULL)
		return request;
	curl_multi_poll(web->multi, &(struct curl_waitfd){bell, CURL_WAIT_POLLIN}, bell >= 0,
	                MIN(most_ms, ATTEMPT_POLL_MS), NULL);
	curl_multi_perform(web->multi, &unused);
	return take_ended(web);
}

void
web_run(Web *web, Request *request, const char *scheme)
{
	web_post(web, request, scheme);
	while (web->running->len > 0)
		web_await(web, -1, ATTEMPT_POLL_MS);
}

static const char *
advise(long status)
{
	if (status / 100 == 3)
		return " (redirects are not followed, so write the new URL)";
	if (status == 401 || status == 403)
		return " (check the password, token or secret)";
	return status == 404 || status / 100 == 2 ? " (check the URL)" : "";
}

static SendResult
blame(long status)
{
	if (status == 409 || status == 413 || status == 422)
		return SEND_REFUSED;
	if (status < 400 || status > 500 || status == 401 || status == 408 || status == 429)
		return SEND_FAILED;
	return SEND_UNCLEAR;
}

/* A proxy may also just cut a request that is too large or too slow for it. */
static bool
may_be_too_much(const Request *request)
{
	return request->status == 408 || request->status == 413 || request->status == 504 ||
	       request->code == CURLE_SEND_ERROR || request->code == CURLE_RECV_ERROR ||
	       request->code == CURLE_GOT_NOTHING;
}

SendResult
request_fail(const Request *request)
{
	Attempt   *attempt = request->attempt;
	curl_off_t after_s = 0;

	if (request->code == CURLE_ABORTED_BY_CALLBACK) /* by attempt_is_over() */
		return SEND_FAILED;
	attempt->was_too_much = may_be_too_much(request);
	if (request->status == 0)
		return attempt_fail(attempt, "%s", curl_easy_strerror(request->code));
	curl_easy_getinfo(request->easy, CURLINFO_RETRY_AFTER, &after_s);
	attempt->retry_after_ms = (unsigned) CLAMP(after_s, 0, MAX_RETRY_AFTER_S) * 1000;
	attempt_fail(attempt, "HTTP status %ld%s", request->status, advise(request->status));
	attempt_quote(attempt, request->answer->str);
	return after_s > 0 ? SEND_FAILED : blame(request->status);
}
