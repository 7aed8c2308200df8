/* SPDX-License-Identifier: Apache-2.0 */
/*
 * webhook.c - the driver that posts each message, with the headers of Standard Webhooks
 *
 * The messages of one publisher share a lane, so they keep their order.
 */
#include "web.h"

#define SECRET_PREFIX "whsec_"

static GHmac *
begin_hmac(const char *secret)
{
	if (!g_str_has_prefix(secret, SECRET_PREFIX))
		return g_hmac_new(G_CHECKSUM_SHA256, (const guchar *) secret, strlen(secret));

	gsize              size;
	g_autofree guchar *key = g_base64_decode(secret + strlen(SECRET_PREFIX), &size);

	return g_hmac_new(G_CHECKSUM_SHA256, key, size);
}

static char *
sign(const char *secret, const char *id, gint64 now_s, const GString *body)
{
	g_autoptr(GHmac) hmac = begin_hmac(secret);
	g_autofree char *head = g_strdup_printf("%s.%" G_GINT64_FORMAT ".", id, now_s);
	guint8           digest[32];
	gsize            size = sizeof(digest);

	g_hmac_update(hmac, (const guchar *) head, -1);
	g_hmac_update(hmac, (const guchar *) body->str, (gssize) body->len);
	g_hmac_get_digest(hmac, digest, &size);

	g_autofree char *encoded = g_base64_encode(digest, size);

	return g_strconcat("webhook-signature: v1,", encoded, NULL);
}

/* Posts the first item of `queue`, if there is one. */
static void
post_next(Web *web, Lane *lane, const Settings *settings, GQueue *queue)
{
	Item *item = g_queue_peek_head(queue);

	if (item == NULL)
		return;
	item_append_event(item, settings, g_string_truncate(lane->body, 0));

	gint64           now_s = g_get_real_time() / G_USEC_PER_SEC;
	g_autofree char *id = g_strconcat("webhook-id: ", item->id, NULL);
	g_autofree char *stamp = g_strdup_printf("webhook-timestamp: %" G_GINT64_FORMAT, now_s);
	g_autofree char *signature = settings->secret != NULL
	                                     ? sign(settings->secret, item->id, now_s, lane->body)
	                                     : NULL;

	web_post(web, lane, settings, "Bearer ",
	         (const char *[]){"Content-Type: application/json", id, stamp, signature, NULL});
}

/* After a failure nothing more is posted, but the answers that are due still count. */
static SendResult
run_lanes(Web *web, Attempt *attempt, GQueue *queues)
{
	const Lane *failed = NULL;

	for (unsigned i = 0; i < web->n_lanes; i++)
		post_next(web, &web->lanes[i], attempt->settings, &queues[i]);
	while (web->n_busy > 0) {
		Lane *lane = web_await(web, attempt);

		if (lane == NULL)
			return SEND_FAILED;

		GQueue *queue = &queues[lane - web->lanes];
		Item   *item = g_queue_pop_head(queue);

		if (lane->status / 100 == 2) {
			item->fate = FATE_TAKEN;
		} else if (lane_fail(lane, attempt) == SEND_REFUSED) {
			attempt_refuse(attempt, item);
		} else if (failed == NULL || lane_fail(lane, attempt) == SEND_FAILED) {
			failed = lane;
		}
		if (failed == NULL)
			post_next(web, lane, attempt->settings, queue);
	}
	return failed != NULL ? lane_fail(failed, attempt) : SEND_TAKEN;
}

static SendResult
webhook_send(void **state, Attempt *attempt, Item **items, unsigned n)
{
	if (n == 0)
		return web_probe(attempt);
	if (*state == NULL)
		*state = web_new(attempt->settings, attempt->settings->n_connections);

	Web               *web = *state;
	g_autofree GQueue *queues = g_new0(GQueue, web->n_lanes);

	for (unsigned i = 0; i < n; i++)
		g_queue_push_tail(&queues[item_hash_key(items[i], false) % web->n_lanes], items[i]);

	SendResult result = run_lanes(web, attempt, queues);

	for (unsigned i = 0; i < web->n_lanes; i++)
		g_queue_clear(&queues[i]);
	return result;
}

static bool
webhook_check(Settings *settings, const VmqConf *conf, GError **error)
{
	const char *secret = settings->secret;

	if (secret != NULL && g_str_has_prefix(secret, SECRET_PREFIX) &&
	    (!g_regex_match_simple("^" SECRET_PREFIX "[A-Za-z0-9+/]{2,}={0,2}$", secret, 0, 0) ||
	     strlen(secret + strlen(SECRET_PREFIX)) % 4 != 0)) {
		vmq_conf_set_error(conf, error, "secret_file",
		                   "after " SECRET_PREFIX
		                   " the secret must be base64, with its padding");
		return false;
	}
	return web_check(settings, conf, error);
}

const Driver webhook_driver = {
	.name = "webhook",
	.options =
		(const char *const[]){"token_file", "headers", "secret_file", "connections", NULL},
	.batch_size = 200,
	.check = webhook_check,
	.send = webhook_send,
	.close = web_free,
};
