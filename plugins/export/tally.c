/* SPDX-License-Identifier: Apache-2.0 */
/* tally.c - counts what the rule of an export does */
#include "tally.h"

#include <vibemq/log.h>
#include <vibemq/metrics.h>

#define SUSPICIOUS_SKIPS 1000

static VmqCounter skipped, expired, failed;

void
tally_register_counters(void)
{
	skipped = vmq_counter_register("vibemq_export_skipped_total",
	                               "Messages that the rule of an export has skipped");
	expired =
		vmq_counter_register("vibemq_export_expired_total",
	                             "Messages that expired before an export could republish them");
	failed =
		vmq_counter_register("vibemq_export_query_failures_total",
	                             "Messages that became dead letters because their rule failed");
}

void
tally_add_item(Tally *tally, const Item *item)
{
	if (item->fate == FATE_SKIPPED || item->fate == FATE_EXPIRED) {
		tally->n_skipped++;
		vmq_counter_add(skipped, 1);
	}
	if (item->fate == FATE_EXPIRED) {
		tally->n_expired++;
		vmq_counter_add(expired, 1);
	} else if (item->fate == FATE_FAILED) {
		tally->n_failed++;
		vmq_counter_add(failed, 1);
	}
}

void
tally_add_work(Tally *tally, const Report *report, const Settings *settings)
{
	bool has_warned = tally->n_skipped_first >= SUSPICIOUS_SKIPS;

	tally->query_us += report->work.time_us;
	if (tally->has_selected || g_strcmp0(report->settings->select, settings->select) != 0)
		return;
	tally->n_skipped_first += report->work.n_skipped_first;
	tally->has_selected = report->work.has_selected;
	if (!has_warned && tally->n_skipped_first >= SUSPICIOUS_SKIPS)
		vmq_warn("export",
		         "%s: the query has skipped all of its first %d messages; if that is not "
		         "intended, look for a misspelt member with \"vibemqctl export try\"",
		         settings->name, SUSPICIOUS_SKIPS);
}

void
tally_note_new_query(Tally *tally)
{
	tally->n_skipped_first = 0;
	tally->has_selected = false;
}

void
tally_describe(const Tally *tally, VmqAnswer *answer)
{
	vmq_answer_number(answer, "skipped", tally->n_skipped);
	if (tally->n_expired > 0)
		vmq_answer_number(answer, "expired", tally->n_expired);
	vmq_answer_number(answer, "query_failures", tally->n_failed);
	vmq_answer_number(answer, "query_ms", tally->query_us / 1000);
}
