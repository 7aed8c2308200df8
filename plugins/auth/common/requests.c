/* SPDX-License-Identifier: Apache-2.0 */
#include "common/requests.h"

#include "common/file.h"
#include "common/trust.h"
#include "common/wipe.h"

#include <internal/libcurl.h>
#include <vibemq/loop.h>
#include <vibemq/text.h>

#include <string.h>

/* Handshakes of TLS take no more of one turn than this: the cluster's heartbeats share the worker. */
#define MAX_TURN_US 20000

/* Reference-counted: callbacks hold a reference, because the last request may free it. */
struct Requests {
	CURLM    *multi;
	VmqTimer *timer;
	int64_t   turn_ms, spent_us; /* the latest turn, and what the sockets took of it */

	Trust *trust;      /* NULL before the first request with https */
	bool   is_loading; /* a thread of the pool has `trust`, and a reference */
	GQueue held;       /* of Request, which begin after that */
};

struct Request {
	Requests   *requests;
	CURL       *easy;
	RequestFunc done;
	void       *data;
	GByteArray *body;
	size_t      max_answer;
	bool        is_too_long;
	bool        has_lookup; /* libcurl has begun to look up the name */
	char        error[CURL_ERROR_SIZE];

	char              *members; /* of RequestContent */
	struct curl_slist *headers;
};

static void
request_free(Request *request)
{
	if (!g_queue_remove(&request->requests->held, request))
		curl_multi_remove_handle(request->requests->multi, request->easy);
	curl_easy_cleanup(request->easy);
	g_byte_array_unref(request->body);
	wipe_free(request->members);
	curl_slist_free_all(request->headers);
	g_free(request);
}

bool
request_cancel(Request *request)
{
	curl_off_t lookup_us = 0;

	curl_easy_getinfo(request->easy, CURLINFO_NAMELOOKUP_TIME_T, &lookup_us);
	if (request->has_lookup && lookup_us == 0) /* it has not ended */
		return false;
	request_free(request);
	return true;
}

bool
request_was_sent(Request *request)
{
	long size = 0;

	curl_easy_getinfo(request->easy, CURLINFO_REQUEST_SIZE, &size);
	return size > 0;
}

static void
finish(Request *request, CURLcode code)
{
	const char *error = *request->error != '\0' ? request->error : curl_easy_strerror(code);
	long        status = 0;

	if (request->is_too_long) {
		g_snprintf(request->error, sizeof(request->error),
		           "the answer is longer than %zu KiB", request->max_answer / 1024);
		error = request->error;
	} else if (code == CURLE_OK) {
		curl_easy_getinfo(request->easy, CURLINFO_RESPONSE_CODE, &status);
	}
	request->done(request->data, (unsigned) status,
	              (VmqBytes){request->body->data, request->body->len}, error);
	request_free(request);
}

/* Lets libcurl work, and ends the requests that are done. `fd` may be CURL_SOCKET_TIMEOUT. */
static void
drive(Requests *requests, int fd, int events)
{
	CURLMsg *message;
	Request *request;
	int      n;
	int64_t  began_us = g_get_monotonic_time();

	g_rc_box_acquire(requests);
	curl_multi_socket_action(requests->multi, fd, events, &n);
	while ((message = curl_multi_info_read(requests->multi, &n)) != NULL) {
		curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, (char **) &request);
		finish(request, message->data.result);
	}
	requests->spent_us += g_get_monotonic_time() - began_us;
	requests_free(requests);
}

/* ---- the event loop ---- */

static void
on_timer(void *data)
{
	drive(data, CURL_SOCKET_TIMEOUT, 0);
}

static void
on_ready(int fd, VmqIo ready, void *data)
{
	Requests *requests = data;

	if (requests->turn_ms != vmq_now_ms())
		requests->spent_us = 0;
	requests->turn_ms = vmq_now_ms();
	if (requests->spent_us >= MAX_TURN_US)
		return; /* the socket is still ready in the next turn */
	drive(requests, fd,
	      ((ready & VMQ_IO_READ) ? CURL_CSELECT_IN : 0) |
	              ((ready & VMQ_IO_WRITE) ? CURL_CSELECT_OUT : 0) |
	              ((ready & VMQ_IO_ERROR) ? CURL_CSELECT_ERR : 0));
}

static int
on_timeout_change(G_GNUC_UNUSED CURLM *multi, long timeout_ms, void *data)
{
	const Requests *requests = data;

	if (timeout_ms < 0)
		vmq_timer_stop(requests->timer);
	else
		vmq_timer_set(requests->timer, (unsigned) timeout_ms);
	return 0;
}

static int
on_socket_change(G_GNUC_UNUSED CURL *easy, curl_socket_t fd, int what, void *data, void *watch)
{
	Requests *requests = data;
	VmqIo     wanted = ((what & CURL_POLL_IN) ? VMQ_IO_READ : 0) |
	               ((what & CURL_POLL_OUT) ? VMQ_IO_WRITE : 0);

	if (what == CURL_POLL_REMOVE)
		vmq_watch_free(watch);
	else if (watch != NULL)
		vmq_watch_set(watch, wanted);
	else
		curl_multi_assign(requests->multi, fd,
		                  vmq_watch_new(fd, wanted, on_ready, requests));
	return 0;
}

Requests *
requests_new(void)
{
	Requests *requests = g_rc_box_new0(Requests);

	curl_global_init(CURL_GLOBAL_DEFAULT);
	requests->timer = vmq_timer_new(on_timer, requests);
	requests->multi = curl_multi_init();
	curl_multi_setopt(requests->multi, CURLMOPT_SOCKETFUNCTION, on_socket_change);
	curl_multi_setopt(requests->multi, CURLMOPT_SOCKETDATA, requests);
	curl_multi_setopt(requests->multi, CURLMOPT_TIMERFUNCTION, on_timeout_change);
	curl_multi_setopt(requests->multi, CURLMOPT_TIMERDATA, requests);
	return requests;
}

static void
clear(void *data)
{
	Requests *requests = data;

	curl_multi_cleanup(requests->multi);
	g_clear_pointer(&requests->trust, trust_free);
	vmq_timer_free(requests->timer);
	curl_global_cleanup();
}

void
requests_free(Requests *requests)
{
	if (requests != NULL)
		g_rc_box_release_full(requests, clear);
}

/* ---- requests ---- */

static size_t
on_body(char *bytes, G_GNUC_UNUSED size_t one, size_t size, void *data)
{
	Request *request = data;

	request->is_too_long = size > request->max_answer - request->body->len;
	if (request->is_too_long)
		return 0; /* ends the request */
	g_byte_array_append(request->body, (const uint8_t *) bytes, (guint) size);
	return size;
}

static void
load_trust(void *data)
{
	const Requests *requests = data;

	trust_load(requests->trust);
}

static void
on_trust_loaded(void *data)
{
	Requests *requests = data;

	requests->is_loading = false;
	for (const Request *request; (request = g_queue_pop_head(&requests->held)) != NULL;)
		curl_multi_add_handle(requests->multi, request->easy);
	requests_free(requests);
}

static bool
is_https(const RequestTarget *target)
{
	return g_ascii_strncasecmp(target->url, "https:", 6) == 0;
}

static void
begin(Request *request, const RequestTarget *target)
{
	Requests *requests = request->requests;

	if (requests->trust == NULL && is_https(target)) {
		requests->trust = trust_new(target->ca);
		requests->is_loading = true;
		vmq_offload(load_trust, on_trust_loaded, g_rc_box_acquire(requests));
	}
	if (requests->trust != NULL)
		trust_apply(requests->trust, request->easy);
	if (requests->is_loading)
		g_queue_push_tail(&requests->held, request);
	else
		curl_multi_add_handle(requests->multi, request->easy);
}

static int
on_lookup(G_GNUC_UNUSED void *resolver, G_GNUC_UNUSED void *reserved, void *data)
{
	Request *request = data;

	request->has_lookup = true;
	return 0;
}

static void
set_content(Request *request, const char *url, const RequestContent *content)
{
	request->members = content->members;
	for (char **line = content->headers; *line != NULL; line++)
		request->headers = curl_slist_append(request->headers, *line);
	curl_easy_setopt(request->easy, CURLOPT_HTTPHEADER, request->headers);
	if (!content->is_query) {
		curl_easy_setopt(request->easy, CURLOPT_POSTFIELDS, request->members);
		return;
	}

	int   size = (int) strcspn(url, "#");
	char *whole = g_strdup_printf("%.*s%c%s", size, url,
	                              memchr(url, '?', (size_t) size) != NULL ? '&' : '?',
	                              request->members);

	curl_easy_setopt(request->easy, CURLOPT_URL, whole);
	wipe_free(whole);
}

Request *
requests_post(Requests *requests, const RequestTarget *target, const RequestContent *content,
              RequestFunc done, void *data)
{
	Request *request = g_new0(Request, 1);
	CURL    *easy = curl_easy_init();

	request->requests = requests;
	request->easy = easy;
	request->done = done;
	request->data = data;
	request->body = g_byte_array_new();
	request->max_answer = target->max_answer;
	curl_easy_setopt(easy, CURLOPT_PRIVATE, request);
	curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, request->error);
	curl_easy_setopt(easy, CURLOPT_URL, target->url);
	libcurl_set_defaults(easy);
	curl_easy_setopt(easy, CURLOPT_PROXY, ""); /* not even that of the environment */
	curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long) CURL_HTTP_VERSION_1_1);
	curl_easy_setopt(easy, CURLOPT_USERAGENT, "vibemqd"); /* web firewalls ask for one */
	if (content != NULL)
		set_content(request, target->url, content);
	curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
	curl_easy_setopt(easy, CURLOPT_WRITEDATA, request);
	curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, (long) target->timeout_ms);
	curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(easy, CURLOPT_RESOLVER_START_FUNCTION, on_lookup);
	curl_easy_setopt(easy, CURLOPT_RESOLVER_START_DATA, request);
#if CURL_AT_LEAST_VERSION(7, 87, 0)
	/* When a request ends, libcurl must not wait for the thread that looks up the name. */
	curl_easy_setopt(easy, CURLOPT_QUICK_EXIT, 1L);
#endif
	begin(request, target);
	return request;
}

/* ---- targets ---- */

/* NULL with `error` if the option is no URL of HTTP. */
static char *
read_host(const VmqConf *conf, const char *key, GError **error)
{
	CURLU    *url = curl_url();
	char     *scheme = NULL, *host = NULL, *copy = NULL;
	CURLUcode code = curl_url_set(url, CURLUPART_URL, vmq_conf_get_string(conf, key), 0);

	if (code == CURLUE_OK)
		code = curl_url_get(url, CURLUPART_SCHEME, &scheme, 0);
	if (code == CURLUE_OK && !g_str_has_prefix(scheme, "http"))
		vmq_conf_set_error(conf, error, key, "it must begin with https:// or http://");
	else if (code == CURLUE_OK &&
	         (code = curl_url_get(url, CURLUPART_HOST, &host, 0)) == CURLUE_OK)
		copy = g_strdup(host);
	else
		vmq_conf_set_error(conf, error, key,
		                   "it is not a URL: write it like https://host:8443/path");
	curl_free(scheme);
	curl_free(host);
	curl_url_cleanup(url);
	return copy;
}

/* libcurl would only find an error when it connects. */
static GBytes *
read_ca(const VmqConf *conf, GError **error)
{
	const char *path = vmq_conf_get_string(conf, "ca");
	g_autoptr(GError) fault = NULL;

	if (!file_check(conf, "ca", "it is a PEM file with certificates", error))
		return NULL;

	g_autoptr(VmqText) text = vmq_text_load_pem(path, &fault);

	if (text != NULL && trust_has_certificate(vmq_text_get(text)))
		return g_bytes_new(vmq_text_get(text).data, vmq_text_get(text).size);
	vmq_conf_set_error(conf, error, "ca", "\"%s\" has no certificate in PEM%s%s", path,
	                   fault != NULL ? ": " : "", fault != NULL ? fault->message : "");
	return NULL;
}

bool
request_target_read(RequestTarget *target, const VmqConf *conf, const char *url_key, GError **error)
{
	target->url = g_strdup(vmq_conf_get_string(conf, url_key));
	target->host = read_host(conf, url_key, error);
	if (target->host == NULL || !vmq_conf_has(conf, "ca"))
		return target->host != NULL;
	target->ca = read_ca(conf, error);
	return target->ca != NULL;
}

void
request_target_clear(RequestTarget *target)
{
	wipe_free(g_steal_pointer(&target->url));
	g_clear_pointer(&target->host, g_free);
	g_clear_pointer(&target->ca, g_bytes_unref);
}

bool
request_target_is_private(const RequestTarget *target)
{
	const char *host = target->host;

	return is_https(target) || strcmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0 ||
	       (g_str_has_prefix(host, "127.") && g_hostname_is_ip_address(host));
}
