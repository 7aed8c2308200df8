/* SPDX-License-Identifier: Apache-2.0 */
/*
 * influx.c - the driver for line protocol
 *
 * A server may store a part of a batch that it refuses. Sending that part again does no harm, because
 * its points have the same series and time.
 */
#include "line.h"
#include "web.h"

#define MAX_BODY_BYTES ((size_t) 8 * 1024 * 1024)

/* 400 is also the answer to a URL without a database. */
static bool
blames_lines(const Lane *lane)
{
	static const char *const words[] = {"partial write", "pars", "conflict", "line"};

	for (unsigned i = 0; lane->status == 400 && i < G_N_ELEMENTS(words); i++)
		if (lane_mentions(lane, words[i]))
			return true;
	return lane->status == 413 || lane->status == 422;
}

static SendResult
influx_send(void **state, Attempt *attempt, Item **items, unsigned n)
{
	if (*state == NULL)
		*state = web_new(attempt->settings, 1);

	Web  *web = *state;
	Lane *lane = web->lanes;

	g_string_truncate(lane->body, 0);
	for (unsigned i = 0; i < n; i++) {
		if (lane->body->len > MAX_BODY_BYTES)
			return SEND_REFUSED;

		const char *fault = line_append(lane->body, attempt->settings, items[i]);

		if (fault != NULL)
			item_refuse(items[i], fault);
	}
	if (n > 0 && lane->body->len == 0)
		return SEND_TAKEN;
	web_post(web, lane, attempt->settings, "Token ",
	         (const char *[]){"Content-Type: text/plain; charset=utf-8", NULL});
	if (web_await(web, attempt) == NULL)
		return SEND_FAILED;
	if (lane->status / 100 == 2 || (n == 0 && lane->status == 400)) /* it may want a point */
		return SEND_TAKEN;
	return blames_lines(lane) ? lane_refuse(lane, attempt) : lane_fail(lane, attempt);
}

static bool
is_plain(const char *name)
{
	return g_regex_match_simple("\\A[^#_\\\\\"=[:cntrl:]][^\\\\\"=[:cntrl:]]*\\z", name, 0, 0);
}

#define PLAIN_NAME "begin with neither # nor _, and have no backslash, quotation mark or ="

static bool
influx_check(Settings *settings, const VmqConf *conf, GError **error)
{
	if (g_regex_match_simple("[?&]precision=(?!(n|ns|nanosecond)(&|$))", settings->target, 0,
	                         0)) {
		vmq_conf_set_error(conf, error, "influx",
		                   "times are sent in nanoseconds; remove precision from the URL");
		return false;
	}
	if (!is_plain(settings->destination)) {
		vmq_conf_set_error(conf, error, NULL, "the measurement must " PLAIN_NAME);
		return false;
	}
	for (guint i = 0; i < settings->picks->len; i++) {
		const char *name = g_array_index(settings->picks, Pick, i).name;

		if (!is_plain(name) || g_str_equal(name, "topic") || g_str_equal(name, "time")) {
			vmq_conf_set_error(conf, error, "tags",
			                   "a name cannot be topic or time, and must " PLAIN_NAME);
			return false;
		}
	}
	return web_check(settings, conf, error);
}

const Driver influx_driver = {
	.name = "influx",
	.options = (const char *const[]){"measurement", "tags", "strings", "token_file", "headers",
                                         NULL},
	.batch_size = 2000,
	.check = influx_check,
	.send = influx_send,
	.close = web_free,
};
