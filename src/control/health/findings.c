/* SPDX-License-Identifier: Apache-2.0 */
/* findings.c - what the verdict remembers about messages: late consumers, losses and refusals */
#include "control/health/findings.h"

#include "control/health/damage.h"
#include "control/health/health_events.h"
#include "core/common/core.h"
#include "session/kind.h"

#include <vibemq/loop.h>

#define FINDINGS_KEPT 32 /* of each kind */
#define CLEAN_SWEEPS  6  /* after which a consumer has recovered */

/* A node that refuses so many connections within health_window is full, and has not only met a peak. */
#define MANY_REFUSALS 10

/* Fewer show the same if they go on for so long, as when one device keeps trying. */
#define LASTING_REFUSALS    3
#define LASTING_REFUSALS_MS 60000

#define AWAY_REMEDY                                                                             \
	"the client is away: start it, or fix its connection; `vibemqctl client ID` tells why " \
	"it left; if it is gone for good, run `vibemqctl kick ID --end-session`"
#define DENIED_REMEDY                                                                       \
	"restore the read rights, or drop the messages with `vibemqctl queue purge NAME`; " \
	"`vibemqctl kick ID --end-session` also drops those that a client has in flight"
#define LOSS_REMEDY                                                                          \
	"`vibemqctl timeline` tells how many; make the consumer faster, or raise the limit " \
	"that was reached"
#define PUBLISHER_REMEDY "correct what that client publishes; `vibemqctl timeline` tells how many"
#define RESEND_REMEDY \
	"`vibemqctl dead-letters` shows why; fix that, and run `vibemqctl dead-letters resend"
#define FULL_REMEDY                                                                         \
	"make the consumer faster, or raise max_queued_messages and max_queued_bytes; see " \
	"`vibemqctl queues --by full`"
#define TARGET_REMEDY "check the target with `vibemqctl exports`"
#define EXPORT_REMEDY                                                \
	TARGET_REMEDY "; if it answers, raise the export's threads " \
		      "(not with republish or out_key), or for a webhook first its connections; "

static const struct {
	const char *cause, *remedy;
} kinds[N_FINDING_KINDS] = {
	[FINDING_REFUSAL] = {"no_room", "raise that limit, or remove what nobody needs"},
	[FINDING_SEGMENT_LOSS] = {"messages_lost",
                                  "`vibemqctl timeline` tells how many; check the disk"},
	[FINDING_SERVICE_LOSS] = {"messages_lost", LOSS_REMEDY
                                  "; durable_groups in limits.groups lets a group outlive its "
                                  "members"},
	[FINDING_CLIENT_LOSS] = {"messages_lost", LOSS_REMEDY
                                 "; if its session has ended, let it connect without Clean Start, "
                                 "and with a longer Session Expiry Interval"},
	[FINDING_LETTER_LOSS] =
		{"messages_lost",
                 "`vibemqctl timeline` tells how many; resend or discard the others, "
                 "which `vibemqctl dead-letters` lists"},
	[FINDING_PUBLISHER_LOSS] = {"messages_lost", PUBLISHER_REMEDY},
	[FINDING_PUBLISHER_WARNING] = {FINDING_WARNING_CODE, PUBLISHER_REMEDY},
	[FINDING_DEAD_LETTERS] = {"dead_letters", RESEND_REMEDY " NAME`"},
	[FINDING_HELD_JOB] =
		{"messages_late",
                 "if it hangs or is gone, `vibemqctl kick ID --end-session` returns its "
                 "jobs to the group; if the whole group is behind, add members"},
	[FINDING_DENIED_LATE] = {"messages_late", DENIED_REMEDY},
	[FINDING_DENIED_FULL] = {"queue_filling", DENIED_REMEDY},
	[FINDING_NO_MEMBER] = {"messages_late", "start its members, or end an abandoned group with "
                                                "`vibemqctl kick GROUP --end-session`"},
	[FINDING_EXPORT_LATE] = {"messages_late", EXPORT_REMEDY
                                 "`vibemqctl queues --by oldest` tells whether it catches up"},
	[FINDING_SERVICE_LATE] =
		{"messages_late",
                 "check the target of a bridge; give a group more members, or "
                 "max_deliveries if one job keeps failing; `vibemqctl queues --by oldest` tells "
                 "whether it catches up"},
	[FINDING_EXPORT_FULL] = {"queue_filling", EXPORT_REMEDY
                                 "for more room, raise max_queued_messages and max_queued_bytes"},
	[FINDING_SERVICE_FULL] = {"queue_filling", FULL_REMEDY},
	[FINDING_AWAY_LATE] = {"messages_late", AWAY_REMEDY},
	[FINDING_AWAY_FULL] = {"queue_filling", AWAY_REMEDY},
	[FINDING_CLIENT_LATE] = {"messages_late", "restart it if it hangs, or share its work in a "
                                                  "group; see `vibemqctl queues --by oldest`"},
	[FINDING_CLIENT_FULL] = {"queue_filling", FULL_REMEDY},
};

/*
 * Limits of the node, not those of one client or address. A full disk has its own cause.
 * tests/rules/refusals.py compares this table with all counters.
 */
static struct {
	const VmqCounter *counter;
	const char       *what;
	int64_t           n_seen;
} refusals[] = {
	{&core.counters.refused_memory, "refused new sessions (limits.memory_limit)", 0},
	{&core.counters.refused_full, "refused connections (max_connections)", 0},
	{&core.counters.connections_shed, "closed connections (limits.memory_limit)", 0},
	{&core.counters.reserve_refused, "refused messages (limits.memory_limit)", 0},
	{&core.counters.retained_refused,
         "refused retained messages (limits.max_retained_messages or memory_limit)", 0},
	{&core.counters.entries_refused,
         "refused users, roles or bans (limits.max_registry_entries)", 0},
	{&core.counters.subscribes_refused_memory, "refused subscriptions (limits.memory_limit)",
         0},
	{&core.counters.delayed_refused,
         "refused delayed messages (limits.max_delayed_bytes, max_delayed_messages or "
         "memory_limit)",
         0},
	{&core.counters.viewers_refused, "refused viewers of messages (limits.max_viewers)", 0},
};

typedef struct {
	char    *reason; /* NULL: the place is free */
	int64_t  at_ms;  /* when it was last confirmed; before that, when it was made */
	uint64_t sweep;
	uint64_t n; /* occurrences since `at_ms` */
	bool     is_confirmed;

	const char *remedy; /* An interned string that replaces the remedy of the kind, or NULL. */
} Finding;

static Finding  findings[N_FINDING_KINDS][FINDINGS_KEPT];
static uint64_t n_sweeps;

/* Returns this reason's slot, or else reuses an unconfirmed one. NULL if all are confirmed. */
static Finding *
find_place(FindingKind kind, const char *reason)
{
	Finding *place = NULL;

	for (Finding *at = findings[kind]; at < findings[kind] + FINDINGS_KEPT; at++) {
		if (g_strcmp0(at->reason, reason) == 0)
			return at;
		if (!at->is_confirmed && (place == NULL || at->n < place->n))
			place = at;
	}
	if (place != NULL) {
		g_free(place->reason);
		*place = (Finding){g_strdup(reason), .at_ms = vmq_now_ms()};
	}
	return place;
}

/* Each `n_needed` occurrences confirm a finding. */
static Finding *
count(FindingKind kind, char *reason, uint64_t n, uint64_t n_needed)
{
	Finding *finding = find_place(kind, reason);

	if (finding != NULL && kind == FINDING_REFUSAL &&
	    vmq_now_ms() - finding->at_ms >= LASTING_REFUSALS_MS)
		n_needed = MIN(n_needed, LASTING_REFUSALS);
	if (finding != NULL && (finding->n += n) >= n_needed)
		*finding = (Finding){finding->reason, vmq_now_ms(), n_sweeps, .is_confirmed = true};
	g_free(reason);
	return finding;
}

void
findings_add(FindingKind kind, char *reason)
{
	count(kind, reason, 1, 1);
}

void
findings_end_sweep(void)
{
	n_sweeps++;
}

static void
add_dead_letters(const Loss *loss, const char *who)
{
	VmqConsumer consumer = loss_get_consumer(loss);
	Finding    *finding =
		count(FINDING_DEAD_LETTERS,
	              g_strdup_printf("many messages of %s have lately become dead letters", who),
	              loss->n, core_limits()->health_dead_letters);

	if (finding == NULL || g_str_equal(consumer.kind, "group"))
		return;

	g_autofree char *owner =
		g_strconcat(g_str_equal(consumer.kind, "export") ? "$export/" : BRIDGE_PREFIX,
	                    consumer.name, NULL);
	g_autofree char *quoted = g_shell_quote(owner);
	g_autofree char *remedy = g_strdup_printf(RESEND_REMEDY " %s`", quoted);

	finding->remedy = g_intern_string(remedy);
}

static void
add_loss(VmqLossKind kind, const Loss *loss)
{
	g_autofree char *who = consumer_describe(loss_get_consumer(loss));
	FindingKind      finding =
                kind == VMQ_LOSS_OF_SERVICE ? FINDING_SERVICE_LOSS : FINDING_CLIENT_LOSS;

	if (g_str_equal(loss->kind, LOSS_OF_LETTERS))
		finding = FINDING_LETTER_LOSS;
	if (g_str_equal(loss->why, LOSS_OF_SEGMENT))
		finding = FINDING_SEGMENT_LOSS;
	if (g_str_equal(loss->kind, LOSS_OF_PUBLISHER))
		finding = kind == VMQ_LOSS_ROUTINE ? FINDING_PUBLISHER_WARNING
		                                   : FINDING_PUBLISHER_LOSS;
	if (kind == VMQ_LOSS_OF_SERVICE || kind == VMQ_LOSS_OF_CLIENT ||
	    finding == FINDING_PUBLISHER_WARNING)
		findings_add(finding, g_strdup_printf("messages for %s were lately dropped: %s",
		                                      who, loss->why));
	else if (kind == VMQ_LOSS_DEAD_LETTER && core_limits()->health_dead_letters != 0)
		add_dead_letters(loss, who);
}

/* The counter also has the losses of queues that are too many to be named. */
static void
report_lost_segments(void)
{
	static int64_t n_seen;
	int64_t        n = vmq_counter_read(core.counters.dropped_with_segment);

	if (n > n_seen)
		vmq_damage_report(
			NULL, "queued messages are lost, as their segment is damaged or missing");
	n_seen = n;
}

static bool
is_over(FindingKind kind, const Finding *finding)
{
	/* Once it is back, it is not away, and another finding tells whether it is still late. */
	if (kind == FINDING_AWAY_LATE || kind == FINDING_AWAY_FULL)
		return n_sweeps - finding->sweep > 1;
	if (kind >= FINDING_HELD_JOB)
		return n_sweeps - finding->sweep > CLEAN_SWEEPS;
	return vmq_now_ms() - finding->at_ms >= core_limits()->health_window_ms;
}

static void
forget(bool forgets_all)
{
	for (FindingKind kind = 0; kind < N_FINDING_KINDS; kind++) {
		for (Finding *at = findings[kind]; at < findings[kind] + FINDINGS_KEPT; at++) {
			if (at->reason == NULL || !(forgets_all || is_over(kind, at)))
				continue;
			g_free(at->reason);
			*at = (Finding){0};
		}
	}
}

void
findings_update(void)
{
	for (VmqLossKind kind = 0; kind < VMQ_N_LOSS_KINDS; kind++) {
		Losses losses = losses_take(kind);

		health_events_add_losses(kind, &losses);
		for (unsigned i = 0; i < losses.n_named; i++)
			add_loss(kind, &losses.named[i]);
	}
	for (size_t i = 0; i < G_N_ELEMENTS(refusals); i++) {
		int64_t n = vmq_counter_read(*refusals[i].counter);

		if (n > refusals[i].n_seen)
			count(FINDING_REFUSAL,
			      g_strconcat("the node has lately ", refusals[i].what, NULL),
			      (uint64_t) (n - refusals[i].n_seen),
			      refusals[i].counter == &core.counters.refused_full ? MANY_REFUSALS
			                                                         : 1);
		refusals[i].n_seen = n;
	}
	forget(false);
	report_lost_segments();
	damage_save();
}

void
findings_foreach(bool advises_threads, FindingFunc func, void *data)
{
	unsigned n_damages = damage_foreach(func, data);

	for (FindingKind kind = 0; kind < N_FINDING_KINDS; kind++) {
		bool is_of_export = kind == FINDING_EXPORT_LATE || kind == FINDING_EXPORT_FULL;
		const char *remedy =
			is_of_export && !advises_threads ? TARGET_REMEDY : kinds[kind].remedy;
		unsigned n = 0;

		if (kind == FINDING_SEGMENT_LOSS && n_damages == 0)
			continue;
		for (const Finding *at = findings[kind]; at < findings[kind] + FINDINGS_KEPT; at++)
			if (at->is_confirmed && n++ < FINDINGS_SHOWN)
				func(data, kinds[kind].cause, at->reason,
				     at->remedy != NULL ? at->remedy : remedy);
	}
}

void
findings_clear(void)
{
	forget(true);
}
