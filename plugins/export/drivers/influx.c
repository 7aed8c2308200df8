/* SPDX-License-Identifier: Apache-2.0 */
/*
 * influx.c - the driver for line protocol
 *
 * A server may store a part of a batch that it refuses. Sending that part again does no harm, because
 * its points have the same series and time. InfluxDB 3 takes a second for each write that stores something,
 * so halving would be slow there: its answer tells which lines are bad.
 */
#include "drivers/influx_errors.h"
#include "drivers/line.h"
#include "drivers/web.h"

#define MAX_BODY_BYTES   ((size_t) 8 * 1024 * 1024)
#define MAX_ANSWER_BYTES ((size_t) 1024 * 1024)
#define MAX_LISTED       100 /* a list of so many bad lines may have been cut */

/* InfluxDB 3 answers 422 if a line exceeds a limit of the schema, such as 500 columns. */
static bool
error_mentions(const Request *request, const char *words)
{
	return (request->status == 400 || request->status == 422) &&
	       strstr(request->answer->str, words) != NULL;
}

static void
refuse_line(const Request *request, Item *item, const char *why)
{
	attempt_fail(request->attempt, "HTTP status %ld", request->status);
	attempt_quote(request->attempt, why);
	attempt_refuse(request->attempt, item);
}

/* If all lines are bad, the target may be to blame, which is for the plan to decide. */
static SendResult
refuse_bad_lines(const Request *request, const GPtrArray *sent)
{
	g_autoptr(GPtrArray) faults = g_ptr_array_new_with_free_func(g_free);
	bool has_stored = error_mentions(request, "partial write of line protocol");

	g_ptr_array_set_size(faults, (int) sent->len);

	unsigned n =
		has_stored ? influx_errors_read_list(request->answer, faults)
			   : influx_errors_find_field(request->answer, request->body->str, faults);

	if (n == 0 || n >= sent->len)
		return SEND_REFUSED;
	for (guint i = 0; i < sent->len; i++)
		if (faults->pdata[i] != NULL)
			refuse_line(request, sent->pdata[i], faults->pdata[i]);
	return has_stored && n < MAX_LISTED ? SEND_TAKEN : SEND_AGAIN;
}

/* At a wrong path, InfluxDB 2 answers 200 with a page. Some versions refuse a write without points. */
static SendResult
read_answer(const Request *request, const GPtrArray *sent)
{
	static const char *const of_lines[] = {"partial write", "unable to parse '",
	                                       "line protocol pars", "parsing failed"};

	if ((request->status / 100 == 2 && request->answer->len == 0) ||
	    (sent->len == 0 &&
	     (error_mentions(request, " points") || error_mentions(request, " empty"))))
		return SEND_TAKEN;

	SendResult result = request_fail(request);

	for (unsigned i = 0; i < G_N_ELEMENTS(of_lines); i++)
		if (error_mentions(request, of_lines[i]))
			return sent->len > 1 ? refuse_bad_lines(request, sent) : SEND_REFUSED;
	return result;
}

static SendResult
influx_send(void **state, Attempt *attempt, Item **items, unsigned n)
{
	g_autoptr(Request) request = request_new(attempt);
	g_autoptr(GPtrArray) sent = g_ptr_array_sized_new(n);

	for (unsigned i = 0; i < n; i++) {
		if (request->body->len > MAX_BODY_BYTES)
			return SEND_REFUSED;

		const char *fault = line_append(request->body, attempt->settings, items[i]);

		if (fault != NULL)
			item_refuse(items[i], fault);
		else
			g_ptr_array_add(sent, items[i]);
	}
	if (n > 0 && sent->len == 0)
		return SEND_TAKEN;
	if (*state == NULL)
		*state = web_new();
	request->max_answer = MAX_ANSWER_BYTES;
	request_add_header(request, "Content-Type", "text/plain; charset=utf-8");
	web_run(*state, request, "Token ");
	return read_answer(request, sent);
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
