/* SPDX-License-Identifier: Apache-2.0 */
/* senders.c - divides the messages of an export among its threads, and combines their reports */
#include "senders.h"

#include <vibemq/loop.h>

typedef struct {
	Senders   *all;
	Sender    *sender;
	GPtrArray *share;   /* empty outside of senders_add() */
	unsigned   n_items; /* that it has not reported as settled */

	/* What it has reported last. */
	TargetStatus target;
	int64_t      oldest_ms;
	bool         is_blocked, has_stopped, lacks_connection;
} Member;

struct Senders {
	SenderReport    on_report;
	void           *data;
	const Settings *settings; /* only compared with those of reports */
	bool            is_keyed_by_topic;
	uint64_t        n_added;
	unsigned        n;
	Member          members[];
};

static TargetStatus
choose_worse(TargetStatus a, TargetStatus b)
{
	static const int ranks[] = {
		[TARGET_WORKS] = 0, [TARGET_UNTRIED] = 1, [TARGET_FAILS] = 2, [TARGET_REFUSES] = 3};

	return ranks[a] > ranks[b] ? a : b;
}

static void
on_member_report(void *data, const Report *report)
{
	Member  *member = data;
	Senders *senders = member->all;
	Report   sum = *report;
	bool     is_current = report->settings == senders->settings;

	member->n_items -= report->settled->len;
	member->oldest_ms = report->oldest_ms;
	member->is_blocked = is_current && report->is_blocked;
	member->has_stopped = report->has_stopped;
	member->lacks_connection = report->lacks_connection;
	if (is_current && report->target != TARGET_UNTRIED)
		member->target = report->target;
	for (const Member *at = senders->members; at < senders->members + senders->n; at++) {
		sum.oldest_ms = MIN(sum.oldest_ms, at->oldest_ms);
		sum.is_blocked &= at->is_blocked || at->n_items == 0;
		sum.has_stopped &= at->has_stopped;
		sum.lacks_connection |= at->lacks_connection;
		if (report->target != TARGET_UNTRIED)
			sum.target = choose_worse(sum.target, at->target);
	}
	for (unsigned i = 0; i < senders->n; i++)
		sender_set_closes_idle(senders->members[i].sender, sum.lacks_connection);
	senders->on_report(senders->data, &sum);
}

static bool
is_interrupted(const Member *member, Interruption interruption)
{
	return interruption == INTERRUPT_ALL ||
	       (interruption == INTERRUPT_UNLESS_WORKING && member->target != TARGET_WORKS);
}

static void
configure(Senders *senders, Settings *settings, bool is_halted, Interruption interruption)
{
	TargetState *target_state = target_state_new(senders->n, settings->max_refusals, is_halted);

	g_assert(settings->n_threads == senders->n);
	senders->settings = settings;
	for (Member *at = senders->members; at < senders->members + senders->n; at++)
		sender_reload(at->sender, settings, target_state, is_interrupted(at, interruption));
	target_state_unref(target_state);
}

Senders *
senders_new(Settings *settings, bool is_halted, SenderReport on_report, void *data)
{
	Senders *senders = g_malloc0(sizeof(Senders) + settings->n_threads * sizeof(Member));

	senders->on_report = on_report;
	senders->data = data;
	senders->is_keyed_by_topic = settings->is_keyed_by_topic;
	senders->n = settings->n_threads;
	for (unsigned i = 0; i < senders->n; i++) {
		Member *member = &senders->members[i];

		*member = (Member){.all = senders,
		                   .sender = sender_new(i, on_member_report, member),
		                   .share = g_ptr_array_new(),
		                   .oldest_ms = INT64_MAX};
	}
	configure(senders, settings, is_halted, INTERRUPT_NONE);
	return senders;
}

bool
senders_divide_alike(const Settings *a, const Settings *b)
{
	return a->n_threads == b->n_threads &&
	       (a->n_threads == 1 || a->is_keyed_by_topic == b->is_keyed_by_topic);
}

/* The hash is mixed (Fibonacci hashing), because a plan chooses lanes by its remainder. */
static Member *
choose_member(Senders *senders, const Item *item)
{
	uint32_t mixed =
		item_hash_for_thread(item, senders->is_keyed_by_topic) * UINT32_C(0x9e3779b9);

	return &senders->members[((uint64_t) mixed * senders->n) >> 32];
}

static void
give(Member *member, GPtrArray *items)
{
	member->n_items += items->len;
	member->is_blocked &= items->len == 0;
	sender_add(member->sender, items);
}

void
senders_add(Senders *senders, GPtrArray *items)
{
	if (senders->n == 1) {
		give(senders->members, items);
		return;
	}

	gsize             n;
	g_autofree Item **all = (Item **) g_ptr_array_steal(items, &n);

	for (gsize i = 0; i < n; i++) {
		Member *member = choose_member(senders, all[i]);

		all[i]->place = ++senders->n_added;
		/* A thread that is still connecting does not report it. */
		member->oldest_ms = MIN(member->oldest_ms, vmq_now_ms());
		g_ptr_array_add(member->share, all[i]);
	}
	for (Member *at = senders->members; at < senders->members + senders->n; at++)
		give(at, at->share);
}

void
senders_reload(Senders *senders, Settings *settings, Interruption interruption)
{
	configure(senders, settings, false, interruption);
}

void
senders_stop(Senders *senders, Interruption interruption)
{
	for (Member *at = senders->members; at < senders->members + senders->n; at++)
		sender_stop(at->sender, is_interrupted(at, interruption));
}

void
senders_end(Senders *senders, GPtrArray *ending)
{
	for (Member *at = senders->members; at < senders->members + senders->n; at++) {
		sender_end(at->sender, ending);
		g_ptr_array_unref(at->share);
	}
	g_free(senders);
}
