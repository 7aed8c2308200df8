/* SPDX-License-Identifier: Apache-2.0 */
/* republish.c - the options of the target `republish`; outbox.c does the publishing */
#include "common/fence.h"
#include "mqtt/utf8.h"

#include <vibemq/broker.h>
#include <vibemq/log.h>

/* The target is this broker, so there is nothing to test. */
static SendResult
republish_test(G_GNUC_UNUSED void **state, G_GNUC_UNUSED Attempt *attempt,
               G_GNUC_UNUSED Item **items, unsigned n)
{
	g_assert(n == 0);
	return SEND_TAKEN;
}

static bool
republish_check(Settings *settings, const VmqConf *conf, GError **error)
{
	static const char *const useless[] = {"username", "password_file", "ca_file",
	                                      "cert",     "time_member",   NULL};
	const char              *filter = settings->target;

	if (!vmq_filter_is_valid(filter) || *filter == '$' || *filter == '#' ||
	    mqtt_utf8_has_control(vmq_bytes(filter))) {
		vmq_conf_set_error(
			conf, error, "republish",
			"write the topic or topic filter of the new messages, such as "
			"alarms/#; it must not begin with $ or #, nor have a control character");
		return false;
	}
	for (const char *const *key = useless; *key != NULL; key++) {
		if (vmq_conf_has(conf, *key)) {
			vmq_conf_set_error(conf, error, *key,
			                   "this is not for republish; remove it");
			return false;
		}
	}
	if (settings->n_threads > 1) {
		vmq_conf_set_error(conf, error, "threads",
		                   "republish publishes all results in order through one "
		                   "connection, so more threads would not help; remove it");
		return false;
	}

	unsigned level = fence_find_fixed_level(settings);

	settings->publishes_below = fence_reads_parent(settings);
	if (g_regex_match_simple("(^|/)%[cu](/|$)|[$][{]", filter, 0, 0))
		vmq_warn("export",
		         "%s: republish has no placeholders, so %s is used as it is written; end "
		         "it with #, and compute the topic in the query, as out_topic",
		         settings->name, filter);
	if (level != 0)
		vmq_warn("export",
		         "%s: the + in level %u of republish stands for the same level of the "
		         "message's topic, where no filter of topics has a wildcard; to let the "
		         "query "
		         "choose that level, end the filter with # instead",
		         settings->name, level);
	return true;
}

const Driver republish_driver = {
	.name = "republish",
	.options = (const char *const[]){NULL},
	.own_headers = (const char *const[]){ID_PROPERTY, HOPS_PROPERTY, NULL},
	.batch_size = 1000,
	.republishes = true,
	.check = republish_check,
	.send = republish_test,
};
