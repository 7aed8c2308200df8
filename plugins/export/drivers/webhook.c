/* SPDX-License-Identifier: Apache-2.0 */
/* webhook.c - the driver that posts messages, with the headers of Standard Webhooks */
#include "common/payload.h"
#include "drivers/web.h"

#include <vibemq/log.h>

#define SECRET_PREFIX "whsec_"

/* ---- signatures ---- */

static void
append_signature(GString *out, VmqBytes key, const char *head, const GString *body)
{
	g_autoptr(GHmac) hmac = g_hmac_new(G_CHECKSUM_SHA256, key.data, key.size);
	guint8 digest[32];
	gsize  size = sizeof(digest);

	g_hmac_update(hmac, (const guchar *) head, -1);
	g_hmac_update(hmac, (const guchar *) body->str, (gssize) body->len);
	g_hmac_get_digest(hmac, digest, &size);

	g_autofree char *encoded = g_base64_encode(digest, size);

	g_string_append_printf(out, "%sv1,%s", out->len > 0 ? " " : "", encoded);
}

/* As a lenient verifier does it: other characters are skipped, and the padding may be missing. */
static guchar *
decode_secret(const char *secret, gsize *size)
{
	g_autoptr(GString) digits = g_string_new(NULL);

	for (; *secret != '\0'; secret++)
		if (g_ascii_isalnum(*secret) || *secret == '+' || *secret == '/')
			g_string_append_c(digits, *secret);
	while (digits->len % 4 > 1)
		g_string_append_c(digits, '=');
	return g_base64_decode(digits->str, size);
}

/* Without the prefix, one verifier takes the secret as it is and another as base64. */
static void
sign(Request *request, const char *id, const char *stamp)
{
	const char *secret = request->attempt->settings->secret;
	size_t      skip = g_str_has_prefix(secret, SECRET_PREFIX) ? strlen(SECRET_PREFIX) : 0;
	gsize       size;
	g_autofree guchar *key = decode_secret(secret + skip, &size);
	g_autofree char   *head = g_strconcat(id, ".", stamp, ".", NULL);
	g_autoptr(GString) signatures = g_string_new(NULL);

	if (skip == 0)
		append_signature(signatures, vmq_bytes(secret), head, request->body);
	if (size > 0 && (skip > 0 || request->signing == SIGNING_TWICE))
		append_signature(signatures, (VmqBytes){key, size}, head, request->body);
	request_add_header(request, "webhook-signature", signatures->str);
}

/* A service skips a known identifier, so an array with other messages must have another. */
static void
identify(Request *request, const Batch *batch)
{
	g_autofree char *stamp =
		g_strdup_printf("%" G_GINT64_FORMAT, g_get_real_time() / G_USEC_PER_SEC);
	char id[VMQ_TAP_ID_SIZE + 1];

	g_strlcpy(id, batch->items[0]->id, sizeof(id));
	if (batch->n > 1) {
		g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);

		for (unsigned i = 0; i < batch->n; i++)
			if (batch->items[i]->fate == FATE_OPEN)
				g_checksum_update(sum, (const guchar *) batch->items[i]->id, -1);
		g_strlcpy(id, g_checksum_get_string(sum), sizeof(id));
	}
	request_add_header(request, "webhook-id", id);
	request_add_header(request, "webhook-timestamp", stamp);
	if (batch->attempt.settings->secret != NULL)
		sign(request, id, stamp);
}

/* ---- bodies ---- */

static bool
is_json(VmqBytes text)
{
	JsonCursor cursor = json_cursor(text, JSON_MAX_DEPTH, 0);

	return json_cursor_finish(&cursor);
}

static void
add_escaped(Request *request, const char *name, VmqBytes value, const char *allowed)
{
	g_autofree char *escaped = g_uri_escape_bytes(value.data, value.size, allowed);

	request_add_header(request, name, escaped);
}

static VmqBytes
find_content_type(const Item *item)
{
	MqttProperty one;

	for (VmqBytes rest = item->properties; mqtt_property_next(&rest, &one);)
		if (one.id == MQTT_PROP_CONTENT_TYPE && one.value.size > 0 &&
		    memchr(one.value.data, '/', one.value.size) != NULL)
			return one.value;
	if (!text_is_valid(item->payload))
		return vmq_bytes("application/octet-stream");
	return vmq_bytes(is_json(item->payload) ? "application/json" : "text/plain; charset=utf-8");
}

/* Adds the headers that a rule has set. Returns whether Content-Type is among them. */
static bool
add_headers_of_rule(Request *request, const Item *item)
{
	MqttProperty one;
	bool         has_type = false;

	for (VmqBytes rest = item_get_headers(item); mqtt_property_next(&rest, &one);) {
		g_autofree char *name = g_strndup((const char *) one.name.data, one.name.size);
		g_autofree char *value = g_strndup((const char *) one.value.data, one.value.size);
		/* libcurl leaves out "Name:", and sends "Name;" as an empty header. */
		g_autofree char *header =
			g_strconcat(name, *g_strstrip(value) != '\0' ? ": " : ";", value, NULL);

		request->headers = curl_slist_append(request->headers, header);
		has_type |= g_ascii_strcasecmp(name, "Content-Type") == 0;
	}
	return has_type;
}

static void
fill_bare(Request *request, const Item *item, bool has_type)
{
	g_autoptr(GString) scratch = g_string_new(NULL);

	text_append(request->body, item->payload);
	if (!has_type)
		add_escaped(request, "Content-Type", find_content_type(item), "/+;= \"");
	add_escaped(request, "mqtt-topic", item->topic, "/$:");
	add_escaped(request, "mqtt-client-id", item_get_client_name(item, NAME_CLIENT_ID, scratch),
	            "/$:");
}

/* False: it is binary. JSON is only mended where no value changes. */
static bool
append_payload(GString *out, VmqBytes bytes)
{
	g_auto(Payload) payload = payload_read(bytes);

	if (payload.json.size > 0 && payload.kind != PAYLOAD_GUESSED && payload.n_bad_values == 0)
		text_append(out, payload.json);
	else if (text_is_valid(bytes))
		json_quote(out, bytes, 0);
	else if (payload.kind == PAYLOAD_TEXT)
		json_quote(out, payload.text, 0);
	else
		return false;
	return true;
}

/* False: it has refused all items. */
static bool
fill_array(GString *body, const Batch *batch)
{
	const Settings *settings = batch->attempt.settings;

	for (unsigned i = 0; i < batch->n; i++) {
		Item *item = batch->items[i];

		if (item->fate != FATE_OPEN)
			continue;
		g_string_append_c(body, body->len == 0 ? '[' : ',');
		if (!settings->sends_bare_payload) {
			item_append_event(item, &settings->time, body);
		} else if (!append_payload(body, item->payload)) {
			g_string_truncate(body, body->len - 1);
			item_refuse(item,
			            "an array cannot hold a binary payload; use format: event");
		}
	}
	return g_string_append_c(body, ']')->len > 1;
}

/* ---- the driver ---- */

/* Returns the running request, or NULL if all items are refused. */
static Request *
post(Web *web, Batch *batch, Signing signing)
{
	const Settings *settings = batch->attempt.settings;
	g_autoptr(Request) request = request_new(&batch->attempt);
	bool has_type = add_headers_of_rule(request, batch->items[0]);

	if (settings->sends_bare_payload && !settings->sends_arrays) {
		fill_bare(request, batch->items[0], has_type);
	} else {
		if (!has_type)
			request_add_header(request, "Content-Type", "application/json");
		if (!settings->sends_arrays)
			item_append_event(batch->items[0], &settings->time, request->body);
		else if (!fill_array(request->body, batch))
			return NULL;
	}
	request->batch = batch;
	request->signing = signing;
	identify(request, batch);
	curl_easy_setopt(request->easy, CURLOPT_CUSTOMREQUEST, settings->method);
	web_post(web, request, "Bearer ");
	return g_steal_pointer(&request);
}

static bool
webhook_start(void **state, Batch *batch)
{
	const Settings        *settings = batch->attempt.settings;
	const _Atomic Signing *taken = settings->taken_signing;
	bool is_twice = taken != NULL ? *taken == SIGNING_TWICE : settings->signs_twice;

	if (*state == NULL)
		*state = web_new();
	batch->result = SEND_TAKEN;
	return post(*state, batch, is_twice ? SIGNING_TWICE : SIGNING_ONCE) != NULL;
}

/* How likely the answer is about the signature, from 0 to 3. A 400 to a form that was taken is about the message. */
static int
rate_signature_fault(const Request *request, Signing taken)
{
	if (request->status == 400)
		return request->signing != taken;
	return request->status == 401 ? 3 : request->status == 403 ? 2 : 0;
}

/* Both forms have failed. Returns the request whose signature was more likely the right one. */
static const Request *
choose_failure(const Request *first, const Request *second, Signing taken)
{
	if (second->code == CURLE_ABORTED_BY_CALLBACK || second->signing == taken)
		return second;
	if (first->signing == taken)
		return first;
	return rate_signature_fault(second, taken) < rate_signature_fault(first, taken) ? second
	                                                                                : first;
}

static Batch *
webhook_await(void *state, int bell, int most_ms)
{
	g_autoptr(Request) request = web_await(state, bell, most_ms);

	if (request == NULL)
		return NULL;

	g_autoptr(Request) refused = request->refused;
	Batch           *batch = request->batch;
	_Atomic Signing *taken = batch->attempt.settings->taken_signing;

	if (request->status / 100 == 2) {
		if (taken != NULL)
			*taken = request->signing;
	} else if (refused != NULL) {
		batch->result = request_fail(choose_failure(refused, request, *taken));
	} else if (taken != NULL && rate_signature_fault(request, *taken) > 0) {
		Request *other =
			post(state, batch,
		             request->signing == SIGNING_ONCE ? SIGNING_TWICE : SIGNING_ONCE);

		g_assert(other != NULL);
		other->refused = g_steal_pointer(&request);
		return NULL;
	} else {
		batch->result = request_fail(request);
	}
	return batch;
}

/* Connects, and sends no request. */
static SendResult
webhook_test(G_GNUC_UNUSED void **state, Attempt *attempt, G_GNUC_UNUSED Item **items, unsigned n)
{
	Web *web = web_new();
	g_autoptr(Request) request = request_new(attempt);

	g_assert(n == 0);
	curl_easy_setopt(request->easy, CURLOPT_CONNECT_ONLY, 1L);
	web_run(web, request, "");
	web_free(web);
	return request->code == CURLE_OK ? SEND_TAKEN : request_fail(request);
}

static bool
webhook_check(Settings *settings, const VmqConf *conf, GError **error)
{
	const char *secret = settings->secret;

	settings->method = g_intern_string(vmq_conf_get_string(conf, "method"));
	if (settings->n_threads > settings->n_connections) {
		vmq_conf_set_error(conf, error, "threads",
		                   "each thread needs one of the %u connections; raise "
		                   "connections, or lower threads",
		                   settings->n_connections);
		return false;
	}
	if (secret != NULL && g_str_has_prefix(secret, SECRET_PREFIX) &&
	    (!g_regex_match_simple("^" SECRET_PREFIX "[A-Za-z0-9+/]{2,}={0,2}$", secret, 0, 0) ||
	     strcspn(secret + strlen(SECRET_PREFIX), "=") % 4 == 1)) {
		vmq_conf_set_error(conf, error, "secret_file",
		                   "after " SECRET_PREFIX " the secret must be base64");
		return false;
	}
	if (secret != NULL && !g_str_has_prefix(secret, SECRET_PREFIX) &&
	    !vmq_conf_has(conf, "second_signature")) {
		settings->taken_signing = g_malloc0(sizeof(*settings->taken_signing));
		vmq_warn("export",
		         "%s: the secret lacks " SECRET_PREFIX ", so it signs as plain text; set "
		         "second_signature: true if the service reads it as base64, or else false",
		         settings->name);
	}
	return web_check(settings, conf, error);
}

const Driver webhook_driver = {
	.name = "webhook",
	.options = (const char *const[]){"token_file", "headers", "secret_file", "connections",
                                         "partition_by", "format", "batch", "second_signature",
                                         "method", NULL},
	.batch_size = 200,
	.retry_for_ms = 30000,
	.own_headers = (const char *const[]){"webhook-id", "webhook-timestamp", "webhook-signature",
                                             "mqtt-topic", "mqtt-client-id", "Authorization",
                                             "Host", "Content-Length", "Transfer-Encoding",
                                             "Connection", "Expect", "Upgrade", "User-Agent", NULL},
	.check = webhook_check,
	.send = webhook_test,
	.close = web_free,
	.start = webhook_start,
	.await = webhook_await,
};
