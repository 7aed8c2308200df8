/* SPDX-License-Identifier: Apache-2.0 */
/* health_events.c - writes losses and changes of the verdict into the timeline, without flooding it */
#include "control/health/health_events.h"

#include "control/health/history_copies.h"
#include "core/watch/timeline.h"

#include <internal/bucket.h>
#include <vibemq/loop.h>

/* After a burst of events, each source may add one in EVENT_MS: 144 in a day. */
#define EVENT_MS      INT64_C(600000)
#define LOSS_BURST    6
#define VERDICT_BURST 40

typedef struct {
	uint64_t id, n; /* of an event */
} Written;

/* While its bucket is empty, a sum goes on growing, and so do its events. */
static struct {
	Losses      sum;
	Written     written[LOSSES_NAMED + 1];
	int64_t     since_ms;
	TokenBucket bucket;
} sums[VMQ_N_LOSS_KINDS];

void
health_events_add_losses(VmqLossKind kind, const Losses *losses)
{
	if (sums[kind].sum.n_named == 0)
		sums[kind].since_ms = vmq_now_ms();
	losses_merge(&sums[kind].sum, losses);
}

/* Writes a part of the sum if it has grown. Its event keeps its id, and so is replaced. */
static void
write_loss(VmqLossKind kind, unsigned part, const char *queue, const char *who, uint64_t n,
           const char *why)
{
	int64_t     minutes = (vmq_now_ms() - sums[kind].since_ms + 30000) / 60000;
	const char *fate = n == 1 ? "was dropped" : "were dropped";
	char        span[48] = "";
	Written    *written = &sums[kind].written[part];

	if (n == written->n)
		return;
	if (kind == VMQ_LOSS_DEAD_LETTER)
		fate = n == 1 ? "became a dead letter" : "became dead letters";
	if (minutes > 0)
		g_snprintf(span, sizeof(span), " in the last %" G_GINT64_FORMAT " min", minutes);

	g_autofree char *text = g_strdup_printf("%" G_GUINT64_FORMAT " message%s for %s %s%s: %s",
	                                        n, n == 1 ? "" : "s", who, fate, span, why);
	TimelineEvent   *event = timeline_event_new(queue, text);

	event->kind = VMQ_EVENT_LOSS;
	event->level = kind <= VMQ_LOSS_OF_CLIENT ? VMQ_LOG_ERROR : VMQ_LOG_WARN;
	event->count = n;
	event->id = written->id;
	*written = (Written){timeline_add(event), n};
}

void
health_events_write_losses(void)
{
	for (VmqLossKind kind = 0; kind < VMQ_N_LOSS_KINDS; kind++) {
		Losses *sum = &sums[kind].sum;

		for (unsigned i = 0; i < sum->n_named; i++) {
			const Loss      *loss = &sum->named[i];
			g_autofree char *who = consumer_describe(loss_get_consumer(loss));

			write_loss(kind, i, loss->name, who, loss->n, loss->why);
		}
		write_loss(kind, LOSSES_NAMED, "", "further queues", sum->n_other,
		           "they are too many to be named");
		if (bucket_has(&sums[kind].bucket, vmq_now_ms(), EVENT_MS, LOSS_BURST * EVENT_MS)) {
			bucket_charge(&sums[kind].bucket, vmq_now_ms(),
			              (sum->n_named + (sum->n_other > 0)) * EVENT_MS);
			*sum = (Losses){0};
			memset(sums[kind].written, 0, sizeof(sums[kind].written));
		}
	}
	history_copies_send();
}

bool
health_events_write_verdict(VmqHealthLevel level, const char *cause, const char *text)
{
	static const VmqLogLevel levels[] = {VMQ_LOG_INFO, VMQ_LOG_WARN, VMQ_LOG_ERROR};
	static TokenBucket       bucket;

	if (!bucket_take(&bucket, vmq_now_ms(), EVENT_MS, VERDICT_BURST * EVENT_MS))
		return false;
	vmq_timeline_add(VMQ_EVENT_HEALTH, levels[level], cause, 0, "%s", text);
	history_copies_send();
	if (level == VMQ_HEALTHY)
		vmq_info("health", "%s", text);
	else
		vmq_warn("health", "%s; \"vibemqctl health\" has the remedy", text);
	return true;
}
