/* SPDX-License-Identifier: Apache-2.0 */
/* health_events.c - writes losses and changes of the verdict into the timeline, without flooding it */
#include "control/health_events.h"

#include <internal/timeline.h>
#include <vibemq/loop.h>

/* After a burst of events, each source may add one in EVENT_MS: 144 in a day. */
#define EVENT_MS      INT64_C(600000)
#define LOSS_BURST    12
#define VERDICT_BURST 40

typedef struct {
	int64_t refilled_ms; /* when it has a whole burst again */
} Allowance;

static struct {
	Losses    sum;
	int64_t   since_ms;
	Allowance allowance;
} unwritten[VMQ_N_LOSS_KINDS];

static bool
take_allowance(Allowance *allowance, unsigned burst, unsigned n_events)
{
	if (allowance->refilled_ms > vmq_now_ms() + (burst - 1) * EVENT_MS)
		return false;
	allowance->refilled_ms = MAX(allowance->refilled_ms, vmq_now_ms()) + n_events * EVENT_MS;
	return true;
}

void
health_events_add_losses(VmqLossKind kind, const Losses *losses)
{
	if (unwritten[kind].sum.n_named == 0)
		unwritten[kind].since_ms = vmq_now_ms();
	losses_merge(&unwritten[kind].sum, losses);
}

static void
write_loss(VmqLossKind kind, const char *queue, const char *who, uint64_t n, const char *why)
{
	int64_t     minutes = (vmq_now_ms() - unwritten[kind].since_ms + 30000) / 60000;
	const char *fate = n == 1 ? "was dropped" : "were dropped";
	char        span[48] = "";

	if (kind == VMQ_LOSS_DEAD_LETTER)
		fate = n == 1 ? "became a dead letter" : "became dead letters";
	if (minutes > 0)
		g_snprintf(span, sizeof(span), " in the last %" G_GINT64_FORMAT " min", minutes);
	vmq_timeline_add(VMQ_EVENT_LOSS, kind <= VMQ_LOSS_OF_CLIENT ? VMQ_LOG_ERROR : VMQ_LOG_WARN,
	                 queue, n, "%" G_GUINT64_FORMAT " message%s for %s %s%s: %s", n,
	                 n == 1 ? "" : "s", who, fate, span, why);
}

void
health_events_write_losses(bool is_last)
{
	for (VmqLossKind kind = 0; kind < VMQ_N_LOSS_KINDS; kind++) {
		Losses *sum = &unwritten[kind].sum;

		if (!is_last && !take_allowance(&unwritten[kind].allowance, LOSS_BURST,
		                                sum->n_named + (sum->n_other > 0)))
			continue;
		for (const Loss *loss = sum->named; loss < sum->named + sum->n_named; loss++) {
			g_autofree char *who = consumer_describe(loss_get_consumer(loss));
			g_autofree char *queue = g_utf8_make_valid(loss->name, -1);

			write_loss(kind, queue, who, loss->n, loss->why);
		}
		if (sum->n_other > 0)
			write_loss(kind, NULL, "further queues", sum->n_other,
			           "they are too many to be named");
		*sum = (Losses){0};
	}
}

bool
health_events_write_verdict(VmqHealthLevel level, const char *cause, const char *text)
{
	static const VmqLogLevel levels[] = {VMQ_LOG_INFO, VMQ_LOG_WARN, VMQ_LOG_ERROR};
	static Allowance         allowance;

	if (!take_allowance(&allowance, VERDICT_BURST, 1))
		return false;
	vmq_timeline_add(VMQ_EVENT_HEALTH, levels[level], cause, 0, "%s", text);
	if (level == VMQ_HEALTHY)
		vmq_info("health", "%s", text);
	else
		vmq_warn("health", "%s; \"vibemqctl health\" has the remedy", text);
	return true;
}
