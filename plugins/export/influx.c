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

static bool
complains_of(const Lane *lane, const char *words)
{
	return lane->status == 400 && strstr(lane->answer->str, words) != NULL;
}

/* At a wrong path, InfluxDB 2 answers 200 with a page. Some versions refuse a write without points. */
static SendResult
read_answer(const Lane *lane, Attempt *attempt, unsigned n)
{
	if ((lane->status / 100 == 2 && lane->answer->len == 0) ||
	    (n == 0 && (complains_of(lane, " points") || complains_of(lane, " empty"))))
		return SEND_TAKEN;

	SendResult result = lane_fail(lane, attempt);

	return complains_of(lane, "partial write") || complains_of(lane, "unable to parse '")
	               ? SEND_REFUSED
	               : result;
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
	return web_await(web, attempt) != NULL ? read_answer(lane, attempt, n) : SEND_FAILED;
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
