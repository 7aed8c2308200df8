/* SPDX-License-Identifier: Apache-2.0 */
/* web.c - POST requests to the target of an export */
#include "web.h"

#define MAX_ANSWER_BYTES  4096
#define MAX_RETRY_AFTER_S 300
#define MIN_SECRET_SIZE   6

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
	GString *answer = data;

	g_string_append_len(answer, bytes, (gssize) MIN(size * n, MAX_ANSWER_BYTES - answer->len));
	return size * n;
}

static void
open_lane(Lane *lane, const Settings *settings)
{
	CURL *easy = lane->easy = curl_easy_init();

	lane->body = g_string_new(NULL);
	lane->answer = g_string_new(NULL);
	curl_easy_setopt(easy, CURLOPT_URL, settings->target);
	curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
	curl_easy_setopt(easy, CURLOPT_PROXY, ""); /* not one of the environment */
	curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(easy, CURLOPT_TCP_KEEPALIVE, 1L);
	curl_easy_setopt(easy, CURLOPT_USERAGENT, "vibemq");
	curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_answer);
	curl_easy_setopt(easy, CURLOPT_WRITEDATA, lane->answer);
	curl_easy_setopt(easy, CURLOPT_USERNAME, settings->username);
	curl_easy_setopt(easy, CURLOPT_PASSWORD, settings->password);
	curl_easy_setopt(easy, CURLOPT_SSLCERT, settings->cert);
	curl_easy_setopt(easy, CURLOPT_SSLKEY, settings->key);
	if (settings->ca_file != NULL) {
		curl_easy_setopt(easy, CURLOPT_CAINFO, settings->ca_file);
		curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
	}
}

Web *
web_new(const Settings *settings, unsigned n_lanes)
{
	Web *web = g_malloc0(sizeof(Web) + n_lanes * sizeof(Lane));

	web->multi = curl_multi_init();
	web->n_lanes = n_lanes;
	curl_multi_setopt(web->multi, CURLMOPT_MAXCONNECTS, (long) n_lanes);
	for (unsigned i = 0; i < n_lanes; i++)
		open_lane(&web->lanes[i], settings);
	return web;
}

void
web_free(void *state)
{
	Web *web = state;

	for (Lane *lane = web->lanes; lane < web->lanes + web->n_lanes; lane++) {
		curl_multi_remove_handle(web->multi, lane->easy);
		curl_easy_cleanup(lane->easy);
		curl_slist_free_all(lane->headers);
		g_string_free(lane->body, true);
		g_string_free(lane->answer, true);
	}
	curl_multi_cleanup(web->multi);
	g_free(web);
}

static bool
is_replaced(const Settings *settings, const char *header)
{
	for (char **extra = settings->extras; *extra != NULL; extra++)
		if (g_ascii_strncasecmp(*extra, header, strcspn(header, ":") + 1) == 0)
			return true;
	return false;
}

void
web_post(Web *web, Lane *lane, const Settings *settings, const char *scheme,
         const char *const *headers)
{
	curl_slist_free_all(lane->headers);
	lane->headers = curl_slist_append(NULL, "Expect:");
	for (; *headers != NULL; headers++)
		if (!is_replaced(settings, *headers))
			lane->headers = curl_slist_append(lane->headers, *headers);
	for (char **extra = settings->extras; *extra != NULL; extra++)
		lane->headers = curl_slist_append(lane->headers, *extra);
	if (settings->token != NULL) {
		g_autofree char *header =
			g_strconcat("Authorization: ", strchr(settings->token, ' ') ? "" : scheme,
		                    settings->token, NULL);

		lane->headers = curl_slist_append(lane->headers, header);
	}
	g_string_truncate(lane->answer, 0);
	curl_easy_setopt(lane->easy, CURLOPT_HTTPHEADER, lane->headers);
	curl_easy_setopt(lane->easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t) lane->body->len);
	curl_easy_setopt(lane->easy, CURLOPT_POSTFIELDS, lane->body->str);
	curl_multi_add_handle(web->multi, lane->easy);
	web->n_busy++;
}

/* A server may close the connection behind an early 413, so a status counts even then. */
static Lane *
end_request(Web *web, const CURLMsg *message)
{
	Lane *lane = web->lanes;

	while (lane->easy != message->easy_handle)
		lane++;
	lane->code = message->data.result;
	curl_easy_getinfo(lane->easy, CURLINFO_RESPONSE_CODE, &lane->status);
	curl_multi_remove_handle(web->multi, lane->easy);
	web->n_busy--;
	return lane;
}

static curl_off_t
count_uploaded(const Web *web)
{
	curl_off_t sum = 0;

	for (unsigned i = 0; i < web->n_lanes; i++) {
		curl_off_t size = 0;

		curl_easy_getinfo(web->lanes[i].easy, CURLINFO_SIZE_UPLOAD_T, &size);
		sum += size;
	}
	return sum;
}

Lane *
web_await(Web *web, Attempt *attempt)
{
	attempt_extend(attempt);
	while (!attempt_is_over(attempt)) {
		int        unused;
		curl_off_t uploaded = count_uploaded(web);

		curl_multi_perform(web->multi, &unused);

		const CURLMsg *message = curl_multi_info_read(web->multi, &unused);

		if (message != NULL)
			return end_request(web, message);
		if (count_uploaded(web) != uploaded)
			attempt_extend(attempt);
		curl_multi_poll(web->multi, NULL, 0, ATTEMPT_POLL_MS, NULL);
	}
	return NULL;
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
	return SEND_DOUBTED;
}

SendResult
lane_fail(const Lane *lane, Attempt *attempt)
{
	curl_off_t after_s = 0;

	if (lane->status == 0)
		return attempt_fail(attempt, "%s", curl_easy_strerror(lane->code));
	curl_easy_getinfo(lane->easy, CURLINFO_RETRY_AFTER, &after_s);
	after_s = CLAMP(after_s, 0, MAX_RETRY_AFTER_S);
	attempt->retry_after_ms = MAX(attempt->retry_after_ms, (unsigned) after_s * 1000);
	attempt_fail(attempt, "HTTP status %ld%s", lane->status, advise(lane->status));
	attempt_quote(attempt, lane->answer->str);
	return after_s > 0 ? SEND_FAILED : blame(lane->status);
}

SendResult
web_probe(Attempt *attempt)
{
	Web       *web = web_new(attempt->settings, 1);
	SendResult result = SEND_FAILED;

	curl_easy_setopt(web->lanes->easy, CURLOPT_CONNECT_ONLY, 1L);
	web_post(web, web->lanes, attempt->settings, "", (const char *[]){NULL});
	if (web_await(web, attempt) != NULL)
		result = web->lanes->code == CURLE_OK ? SEND_TAKEN : lane_fail(web->lanes, attempt);
	web_free(web);
	return result;
}
