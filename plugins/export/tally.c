/* SPDX-License-Identifier: Apache-2.0 */
/* tally.c - counts what the rule of an export does */
#include "tally.h"

#include <internal/timeline.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>
#include <vibemq/metrics.h>
#include <vibemq/tap.h>

#define SUSPICIOUS_SKIPS 1000

/* A query is reported if it has skipped its first so many messages, and all were suspicious. */
#define MAX_MISSES 10

#define TRY_ADVICE "`vibemqctl export try %s --topic TOPIC --payload PAYLOAD`"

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
tally_add_item(Tally *tally, Item *item)
{
	tally->n_suspicious += item->is_suspicious;
	if (item->fate == FATE_SKIPPED && item->is_suspicious)
		tally->n_misses++;
	else if (item->fate == FATE_SKIPPED)
		tally->fit = FIT_SOME;
	if (item->suspicion != NULL) {
		g_free(tally->suspicion);
		g_free(tally->suspicious_topic);
		tally->suspicion = g_steal_pointer(&item->suspicion);
		tally->suspicious_topic =
			g_strndup((const char *) item->topic.data, item->topic.size);
		tally->suspicious_ms = vmq_now_ms();
	}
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

static void
review_fit(Tally *tally, const char *name)
{
	if (tally->has_selected)
		tally->fit = FIT_SOME;
	if (tally->fit != FIT_UNKNOWN || tally->n_misses < MAX_MISSES)
		return;

	g_autofree char *queue = g_strconcat(VMQ_TAP_PREFIX, name, NULL);

	tally->fit = FIT_NONE;
	vmq_timeline_add(VMQ_EVENT_HEALTH, VMQ_LOG_WARN, queue, 0,
	                 "the export %s has skipped its first messages, because none had what its "
	                 "query reads; unless that member is rare, see why with " TRY_ADVICE,
	                 name, name);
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
	review_fit(tally, settings->name);
	if (!has_warned && tally->n_skipped_first >= SUSPICIOUS_SKIPS)
		vmq_warn("export",
		         "%s: the query has skipped all of its first %d messages; if that is not "
		         "intended, look for a misspelt member with " TRY_ADVICE,
		         settings->name, SUSPICIOUS_SKIPS, settings->name);
}

void
tally_forget_query(Tally *tally)
{
	g_clear_pointer(&tally->suspicion, g_free);
	g_clear_pointer(&tally->suspicious_topic, g_free);
	tally->n_skipped_first = 0;
	tally->has_selected = false;
	tally->fit = FIT_UNKNOWN;
	tally->n_misses = 0;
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

void
tally_describe_suspicion(const Tally *tally, VmqAnswer *answer)
{
	vmq_answer_number(answer, "suspicious", tally->n_suspicious);
	if (!tally->has_selected && tally->n_skipped_first >= SUSPICIOUS_SKIPS)
		vmq_answer_switch(answer, "skips_all", true);
	if (tally->suspicion == NULL)
		return;
	vmq_answer_number(answer, "suspicious_ago_s", (vmq_now_ms() - tally->suspicious_ms) / 1000);
	vmq_answer_text(answer, "suspicious_topic", tally->suspicious_topic);
	vmq_answer_text(answer, "suspicious_cause", tally->suspicion);
}
