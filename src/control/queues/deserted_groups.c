/* SPDX-License-Identifier: Apache-2.0 */
/*
 * deserted_groups.c - warns in the log and the timeline when a shared group loses its last member
 *
 * Some programs make a new group at each start. So that they do not hide a real pool, only groups of a similar
 * size and age share a token bucket for warnings. Of the groups beyond it, the log names the largest in each minute.
 */
#include "control/queues/deserted_groups.h"

#include "core/common/core.h"
#include "core/watch/losses.h"
#include "route/desertion.h"

#include <internal/bucket.h>
#include <internal/timeline.h>
#include <vibemq/loop.h>

/* Each bucket allows a burst of warnings, and then one in each interval. */
#define INTERVAL_MS INT64_C(1800000)
#define BURST_MS    (8 * INTERVAL_MS)

/* The first class of groups has had a member for less than a second, and each further one four times as long. */
#define N_CLASSES 12

#define SUMMARY_MS 60000

typedef struct {
	uint64_t member_ms;
	char     group[];
} Desertion;

static struct {
	VmqTimer  *timer;   /* runs while there is a `largest`; NULL: stopped */
	Desertion *largest; /* of those that have had no warning; NULL: none */
	unsigned   n_others;

	TokenBucket buckets[N_CLASSES], summary_bucket;
} deserted;

static void
warn(const char *group, unsigned n_others, bool is_for_timeline)
{
	char        others[64] = "";
	const char *remedy =
		limits_is_group_durable(core_limits(), group)
			? "From then on it is durable"
			: "To keep them, set durable_groups: true for it in limits.groups";

	if (n_others > 0)
		g_snprintf(others, sizeof(others), " (%u more groups have lost theirs)", n_others);
	vmq_warn(
		"session",
		"group=%s has lost its last member%s, and misses all jobs until one subscribes. %s",
		group, others, remedy);
	if (!is_for_timeline)
		return;

	g_autofree char *name = consumer_describe((VmqConsumer){"group", group, NULL});

	vmq_timeline_add(
		VMQ_EVENT_LOSS, VMQ_LOG_WARN, group, 0,
		"%s has lost its last member%s, and misses all jobs until one subscribes. %s", name,
		others, remedy);
}

static void
on_summary(G_GNUC_UNUSED void *unused)
{
	g_autofree Desertion *largest = g_steal_pointer(&deserted.largest);

	warn(largest->group, deserted.n_others,
	     bucket_take(&deserted.summary_bucket, vmq_now_ms(), INTERVAL_MS, BURST_MS));
	deserted.n_others = 0;
}

static void
take(void *data)
{
	g_autofree Desertion *one = data;
	unsigned              rank = 0;

	for (uint64_t s = one->member_ms / 1000; s > 0 && rank < N_CLASSES - 1; s /= 4)
		rank++;
	if (deserted.timer == NULL)
		return;
	if (bucket_take(&deserted.buckets[rank], vmq_now_ms(), INTERVAL_MS, BURST_MS)) {
		warn(one->group, 0, true);
		return;
	}
	if (deserted.largest == NULL)
		vmq_timer_set(deserted.timer, SUMMARY_MS);
	else
		deserted.n_others++;
	if (deserted.largest == NULL || one->member_ms > deserted.largest->member_ms) {
		g_free(deserted.largest);
		deserted.largest = g_steal_pointer(&one);
	}
}

/* On any worker. A single broker that stops takes no more jobs. */
static void
on_desertion(const char *group, uint64_t member_ms)
{
	if (core.is_stopping && core.node_id == NULL)
		return;

	size_t     size = strlen(group) + 1;
	Desertion *one = g_malloc(sizeof(*one) + size);

	one->member_ms = member_ms;
	memcpy(one->group, group, size);
	vmq_invoke(0, take, one, g_free);
}

void
deserted_groups_start(void)
{
	deserted.timer = vmq_timer_new(on_summary, NULL);
	desertions_watch(core.router, on_desertion);
}

void
deserted_groups_stop(void)
{
	if (deserted.timer == NULL)
		return;
	desertions_watch(core.router, NULL);
	g_clear_pointer(&deserted.timer, vmq_timer_free);
	g_clear_pointer(&deserted.largest, g_free);
}
