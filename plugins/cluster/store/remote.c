/* SPDX-License-Identifier: Apache-2.0 */
/* remote.c - a store behind HTTP: the order of requests, endpoints, and one exchange */
#include "store/map_codec.h"
#include "store/remote_priv.h"
#include "store/wire.h"

#include <internal/json_tree.h>
#include <internal/libcurl.h>

/* Room for any value that these servers take, so that one which is too large is named as that. */
#define MAX_ANSWER_BYTES (4 * 1024 * 1024)

#define MAX_QUOTED_BYTES 300

typedef struct {
	bool     exists;
	uint64_t known;
	Map     *next; /* NULL: it is a read */
	bool     is_restore;
} Request;

struct Remote {
	Store            store;
	const RemoteOps *ops;
	void (*offload)(void (*work)(void *), void (*done)(void *), void *data);
	Request running, waiting;
	bool    is_freed;

	/* While a request runs, only its thread uses these. */
	void    *data;
	CURL    *curl;
	char   **endpoints;
	unsigned endpoint; /* the last one that has worked */
	Map     *answer;
	bool has_swapped; /* then the request's map is the answer; its references are not atomic */
	GError *error;
	char   *refusal; /* for remote_get_refusal() */
	char    detail[CURL_ERROR_SIZE];
};

GQuark
remote_error_quark(void)
{
	return g_quark_from_static_string("vibemq-remote-error");
}

/* ---- JSON ---- */

JsonNode *
remote_get_member(JsonNode *node, const char *name)
{
	if (node == NULL || !JSON_NODE_HOLDS_OBJECT(node))
		return NULL;
	return json_object_get_member(json_node_get_object(node), name);
}

JsonNode *
remote_get_value(JsonNode *node, const char *name, GType type)
{
	JsonNode *member = remote_get_member(node, name);

	if (member == NULL || !JSON_NODE_HOLDS_VALUE(member))
		return NULL;
	return json_node_get_value_type(member) == type ? member : NULL;
}

const char *
remote_get_string(JsonNode *node, const char *name)
{
	JsonNode *value = remote_get_value(node, name, G_TYPE_STRING);

	return value != NULL ? json_node_get_string(value) : NULL;
}

/* ---- one exchange ---- */

void
remote_fail(Remote *remote, RemoteError code, const char *why, const char *remedy)
{
	g_autofree char *short_why = g_strndup(why, MAX_QUOTED_BYTES);
	g_autofree char *printable = g_strescape(short_why, "\"");

	g_set_error(&remote->error, REMOTE_ERROR, (int) code, "%s at %s: %s; %s", remote->ops->name,
	            remote->endpoints[remote->endpoint], printable,
	            remedy != NULL ? remedy : remote->ops->remedies[code]);
}

const GError *
remote_get_error(const Remote *remote)
{
	return remote->error;
}

void
remote_clear_error(Remote *remote)
{
	g_clear_error(&remote->error);
}

static size_t
on_body(char *bytes, size_t size, size_t n, void *data)
{
	GString *body = data;

	if (body->len + size * n > MAX_ANSWER_BYTES)
		return 0;
	g_string_append_len(body, bytes, (gssize) (size * n));
	return size * n;
}

const char *
remote_get_refusal(const Remote *remote)
{
	return remote->refusal;
}

/* Gateways and proxies refuse in plain text. */
static char *
read_refusal(long status, JsonNode *answer, const char *body)
{
	int length = (int) MIN(strcspn(body, "<{\r\n"), MAX_QUOTED_BYTES / 2);

	if (remote_get_string(answer, "message") != NULL)
		return g_strdup(remote_get_string(answer, "message"));
	if (status < 400 || length == 0)
		return g_strdup_printf("an unexpected answer with status %ld", status);
	return g_strdup_printf("the answer \"%.*s\" with status %ld", length, body, status);
}

/* Other details have times in them, and each would be logged as a new problem. */
static void
fail_to_reach(Remote *remote, CURLcode code)
{
	const char *detail = strstr(remote->detail, "certificate") != NULL ? remote->detail : NULL;
	g_autofree char *why = g_strjoin(": ", curl_easy_strerror(code), detail, NULL);

	remote_fail(remote, REMOTE_ERROR_UNREACHABLE, why, NULL);
}

long
remote_call(Remote *remote, const char *method, const char *path, const char *authorization,
            const char *json, JsonNode **answer)
{
	g_autofree char *url = g_strconcat(remote->endpoints[remote->endpoint], path, NULL);
	g_autofree char *credentials = g_strconcat("Authorization: ", authorization, NULL);
	g_autoptr(GString) body = g_string_new(NULL);
	struct curl_slist *headers = curl_slist_append(NULL, "Content-Type: application/json");
	long               status = 0;

	if (authorization != NULL)
		headers = curl_slist_append(headers, credentials);
	curl_easy_setopt(remote->curl, CURLOPT_URL, url);
	curl_easy_setopt(remote->curl, CURLOPT_HTTPHEADER, headers);
	curl_easy_setopt(remote->curl, CURLOPT_POSTFIELDS, json);
	if (json == NULL)
		curl_easy_setopt(remote->curl, CURLOPT_HTTPGET, 1L);
	curl_easy_setopt(remote->curl, CURLOPT_CUSTOMREQUEST, method);
	curl_easy_setopt(remote->curl, CURLOPT_WRITEDATA, body);
	curl_easy_setopt(remote->curl, CURLOPT_ERRORBUFFER, remote->detail);

	CURLcode code = curl_easy_perform(remote->curl);

	curl_slist_free_all(headers);
	*answer = NULL;
	if (code == CURLE_WRITE_ERROR) {
		remote_fail(remote, REMOTE_ERROR_ANSWER, "the answer is too long", NULL);
	} else if (code != CURLE_OK) {
		fail_to_reach(remote, code);
	} else {
		curl_easy_getinfo(remote->curl, CURLINFO_RESPONSE_CODE, &status);
		if (status == 0)
			remote_fail(remote, REMOTE_ERROR_ANSWER, "the answer has no status", NULL);
		else
			*answer = json_tree_read(vmq_bytes(body->str), NULL);
	}
	g_free(remote->refusal);
	remote->refusal = read_refusal(status, *answer, body->str);
	return status;
}

/* ---- one request, on a thread that may block ---- */

void
remote_take_map(Remote *remote, const char *base64)
{
	gsize               size;
	g_autofree uint8_t *bytes = g_base64_decode(base64, &size);

	g_assert(remote->answer == NULL);
	remote->answer = map_decode((VmqBytes){bytes, size}, &remote->error);
}

static bool
read_map(Remote *remote)
{
	g_clear_pointer(&remote->answer, map_unref);
	remote->ops->read(remote, remote->data);
	return remote->error == NULL;
}

static bool
follows(const Map *next, const Map *stored)
{
	if (stored == NULL)
		return next->version == 1;
	return next->cluster == stored->cluster && next->version == stored->version + 1;
}

/* Reads, and tells whether the map of the request is to be written over what is there. */
static bool
should_write(Remote *remote)
{
	const Map *next = remote->running.next;
	bool       is_read = read_map(remote);

	if (!remote->running.is_restore)
		return is_read && next != NULL && follows(next, remote->answer);
	if (g_error_matches(remote->error, MAP_ERROR, MAP_ERROR_DAMAGED))
		g_clear_error(&remote->error);
	return remote->error == NULL &&
	       (remote->answer == NULL || (remote->answer->cluster == next->cluster &&
	                                   remote->answer->version < next->version));
}

static void
try_endpoint(Remote *remote)
{
	const Map *next = remote->running.next;

	if (!should_write(remote)) {
		/* A refusal should be known before a failover needs the write, but must hide no news. */
		if (next == NULL && remote->answer != NULL &&
		    remote->answer->version == remote->running.known)
			remote->ops->rehearse(remote, remote->data);
		return;
	}

	VmqBytes         bytes = wire_view(next->encoded);
	g_autofree char *base64 = g_base64_encode(bytes.data, bytes.size);

	remote->has_swapped = remote->ops->write(remote, remote->data, base64);
	if (!remote->has_swapped && remote->error == NULL)
		read_map(remote);
}

static void
work(void *data)
{
	Remote  *remote = data;
	unsigned n = g_strv_length(remote->endpoints);

	for (unsigned i = 0; i < n; i++) {
		g_clear_error(&remote->error);
		try_endpoint(remote);
		if (remote->error == NULL || remote->error->domain != REMOTE_ERROR ||
		    remote->error->code == REMOTE_ERROR_DENIED)
			return;
		remote->endpoint = (remote->endpoint + 1) % n;
	}
}

/* ---- the interface ---- */

static void
destroy(Remote *remote)
{
	curl_easy_cleanup(remote->curl);
	curl_global_cleanup();
	map_unref(remote->waiting.next);
	g_free(remote->refusal);
	g_strfreev(remote->endpoints);
	remote->ops->free(remote->data);
	g_free(remote);
}

static void on_done(void *data);

static void
run_next(Remote *remote)
{
	if (remote->running.exists || !remote->waiting.exists)
		return;
	remote->running = remote->waiting;
	remote->waiting = (Request){0};
	remote->offload(work, on_done, remote);
}

static void
on_done(void *data)
{
	Remote *remote = data;
	g_autoptr(Map) map = g_steal_pointer(&remote->answer);
	g_autoptr(GError) error = g_steal_pointer(&remote->error);

	if (remote->has_swapped)
		map_set(&map, remote->running.next);
	remote->has_swapped = false;
	if (!remote->is_freed)
		remote->store.on_answer(remote->store.data, remote->running.known,
		                        error == NULL ? map : NULL, error);
	map_unref(remote->running.next);
	remote->running = (Request){0};
	if (remote->is_freed)
		destroy(remote);
	else
		run_next(remote);
}

static void
on_read(Store *store, uint64_t known)
{
	Remote *remote = (Remote *) store;

	if (remote->waiting.next == NULL)
		remote->waiting = (Request){true, known};
	run_next(remote);
}

static void
on_swap(Store *store, const Map *next)
{
	Remote *remote = (Remote *) store;

	if (remote->waiting.is_restore)
		return;
	map_unref(remote->waiting.next);
	remote->waiting = (Request){true, next->version - 1, map_ref(next)};
	run_next(remote);
}

static void
on_restore(Store *store, const Map *latest)
{
	Remote *remote = (Remote *) store;

	map_unref(remote->waiting.next);
	remote->waiting = (Request){true, latest->version, map_ref(latest), .is_restore = true};
	run_next(remote);
}

static CURL *
make_curl(const RemoteConfig *config)
{
	CURL *curl = curl_easy_init();

	g_assert(curl != NULL);
	libcurl_set_defaults(curl);
	curl_easy_setopt(curl, CURLOPT_PROXY, ""); /* not even that of the environment */
	curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long) CURL_HTTP_VERSION_1_1);
	curl_easy_setopt(curl, CURLOPT_USERAGENT, "vibemqd");
	curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long) config->timeout_ms);
	curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_body);
	curl_easy_setopt(curl, CURLOPT_SSLCERT, config->cert_file);
	curl_easy_setopt(curl, CURLOPT_SSLKEY, config->key_file);
	if (config->ca_file != NULL) {
		/* libcurl is built with a folder of authorities, and would trust them as well. */
		curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
		curl_easy_setopt(curl, CURLOPT_CAINFO, config->ca_file);
#if CURL_AT_LEAST_VERSION(7, 87, 0) /* earlier versions have no such cache */
		/* Each new connection reads the file, which may have been renewed. */
		curl_easy_setopt(curl, CURLOPT_CA_CACHE_TIMEOUT, 0L);
#endif
	}
	return curl;
}

Store *
remote_new(const RemoteConfig *config, const RemoteOps *ops, void *data)
{
	static const StoreOps store_ops = {.read = on_read, .swap = on_swap, .restore = on_restore};
	Remote               *remote = g_new0(Remote, 1);

	g_assert(config->endpoints[0] != NULL);
	curl_global_init(CURL_GLOBAL_DEFAULT);
	remote->store.ops = &store_ops;
	remote->ops = ops;
	remote->data = data;
	remote->offload = config->offload;
	remote->curl = make_curl(config);
	remote->endpoints = g_strdupv((char **) config->endpoints);
	for (char **endpoint = remote->endpoints; *endpoint != NULL; endpoint++)
		if (g_str_has_suffix(*endpoint, "/"))
			(*endpoint)[strlen(*endpoint) - 1] = '\0';
	return &remote->store;
}

void
remote_free(Store *store)
{
	Remote *remote = (Remote *) store;

	if (remote == NULL)
		return;
	remote->is_freed = true;
	if (!remote->running.exists)
		destroy(remote);
}
