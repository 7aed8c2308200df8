/* SPDX-License-Identifier: Apache-2.0 */
/* audience.c - applies the rights and limits of a group's members to its queue */
#include "session/audience.h"

#include "core/core.h"
#include "route/dispatch.h"
#include "run/worker.h"
#include "session/access.h"

/* Where connected members are in the queue. */
typedef struct {
	const RosterEntry *entry; /* NULL: all of them, as they may read everything */
	uint64_t           n_skipped;
	bool               is_busy;
} Cursor;

struct Audience {
	uint32_t    group;
	const char *filter;
	uint32_t    roster_version, n_reloads; /* these three say how old the rest is */
	uint16_t    epoch;

	GPtrArray          *members; /* of RosterEntry; NULL: they are ordinary */
	bool                reads_all;
	Cursor             *cursors;
	const RosterEntry **takers;
	uint8_t            *rules; /* of limits_find_rule() */
	unsigned            n_cursors, n_rules;
};

Audience *
audience_new(uint32_t group, const char *filter)
{
	Audience *audience = g_new(Audience, 1);

	*audience = (Audience){group, filter, .reads_all = true, .cursors = g_new0(Cursor, 1),
	                       .n_cursors = 1};
	return audience;
}

void
audience_free(Audience *audience)
{
	g_clear_pointer(&audience->members, g_ptr_array_unref);
	g_free(audience->cursors);
	g_free(audience->takers);
	g_free(audience->rules);
	g_free(audience);
}

/* ---- limits ---- */

/* 0 is no limit, and wraps around. */
static bool
restricts_queue(const ClientLimits *own, const ClientLimits *usual)
{
	return own->max_queued_messages - 1 < usual->max_queued_messages - 1 ||
	       own->max_queued_bytes - 1 < usual->max_queued_bytes - 1;
}

/* The rule for the group applies, unless an earlier one restricts the member, who has chosen the group's name. */
static void
find_rules(Audience *audience)
{
	const Limits *limits = core_limits();
	unsigned      of_group = limits_find_rule(limits, audience->filter, NULL, false);

	audience->rules = g_realloc(audience->rules, audience->members->len);
	audience->n_rules = 0;
	for (guint i = 0; i < audience->members->len; i++) {
		const RosterEntry *entry = audience->members->pdata[i];
		unsigned           rule = 0;

		if (entry->client_id != NULL)
			rule = limits_find_rule(limits, entry->client_id, entry->username, true);
		if (of_group != 0 && (rule > of_group ||
		                      !restricts_queue(limits_of_rule(limits, rule), &limits->of_others)))
			rule = of_group;
		if (entry->reach != REACH_NONE &&
		    memchr(audience->rules, (int) rule, audience->n_rules) == NULL)
			audience->rules[audience->n_rules++] = (uint8_t) rule;
	}
	if (audience->n_rules == 1 && audience->rules[0] == of_group)
		audience->n_rules = 0;
}

const ClientLimits *
audience_get_limits(const Audience *audience, unsigned i)
{
	const Limits *limits = core_limits();

	if (i >= audience->n_rules || audience->n_reloads != limits->n_reloads)
		return NULL;
	return limits_of_rule(limits, audience->rules[i]);
}

/* ---- rights ---- */

static void
find_cursors(Audience *audience)
{
	bool is_selective = false;

	audience->cursors = g_renew(Cursor, audience->cursors, audience->members->len);
	audience->takers = g_renew(const RosterEntry *, audience->takers, audience->members->len);
	audience->n_cursors = 0;
	audience->reads_all = false;
	for (guint i = 0; i < audience->members->len; i++) {
		RosterEntry *entry = audience->members->pdata[i];

		if (entry->reach == REACH_FORMER)
			entry->reach = access_find_reach(entry, audience->filter);
		else if (entry->reach == REACH_PART && !vmq_addr_is_none(entry->source) &&
		         access_find_reach(entry, audience->filter) != REACH_PART)
			entry->reach = REACH_UNKNOWN; /* its node has other rules */
		audience->reads_all |= entry->reach == REACH_ALL;
		if (entry->n_connected == 0)
			continue;
		audience->cursors[audience->n_cursors++] = (Cursor){.entry = entry};
		is_selective |= entry->reach != REACH_ALL;
	}
	if (!is_selective) {
		audience->cursors[0] = (Cursor){0};
		audience->n_cursors = 1;
	}
}

void
audience_update(Audience *audience)
{
	uint32_t version = dispatch_take_census(core.router, audience->group).roster_version;

	if (version == 0 || (version == audience->roster_version && audience->epoch == access_get_epoch() &&
	                     audience->n_reloads == core_limits()->n_reloads))
		return;

	GPtrArray *members = dispatch_list_members(core.router, audience->group, true);
	bool       is_deserted = members->len == 0; /* it keeps the limits of its last members */

	if (is_deserted)
		g_ptr_array_add(members, g_new0(RosterEntry, 1));
	g_clear_pointer(&audience->members, g_ptr_array_unref);
	audience->members = members;
	audience->roster_version = version;
	audience->epoch = access_get_epoch();
	find_cursors(audience);
	if (is_deserted && audience->n_reloads == core_limits()->n_reloads)
		return;
	audience->n_reloads = core_limits()->n_reloads;
	find_rules(audience);
}

/* The last tries of a job that sessions have refused are left to the members whose rights are known best. */
static bool
may_read(const RosterEntry *entry, const VmqMsg *msg)
{
	unsigned n_tries = VMQ_MAX_REFUSALS - vmq_msg_get_refusals(msg);

	if (entry->reach != REACH_PART)
		return entry->reach == REACH_ALL || (entry->reach == REACH_UNKNOWN && n_tries > 2);
	worker_take_steps(worker_here(), ACCESS_STEPS);
	return n_tries > 1 && access_member_may_read(entry, msg_topic(msg), false);
}

bool
audience_may_read(const Audience *audience, const VmqMsg *msg)
{
	const RosterEntry *asked = NULL;

	for (guint i = 0; !audience->reads_all && i < audience->members->len; i++) {
		const RosterEntry *entry = audience->members->pdata[i];

		if (may_read(entry, msg))
			return true;
		asked = entry->reach == REACH_PART ? entry : asked;
	}
	if (asked != NULL) /* so that the plugin counts one denial */
		access_member_may_read(asked, msg_topic(msg), true);
	return audience->reads_all;
}

/* ---- a pass through the queue ---- */

#define FOR_EACH_CURSOR(audience_) \
	for (Cursor *cursor = (audience_)->cursors; \
	     cursor < (audience_)->cursors + (audience_)->n_cursors; cursor++)

void
audience_begin_pass(Audience *audience)
{
	FOR_EACH_CURSOR (audience)
		cursor->is_busy = false;
}

uint64_t
audience_next(const Audience *audience)
{
	uint64_t place = AUDIENCE_BUSY;

	FOR_EACH_CURSOR (audience)
		if (!cursor->is_busy)
			place = MIN(place, cursor->n_skipped);
	return place;
}

/*
 * Members that are further behind are takers, too, so that a key always has the same owner. They cannot get the
 * job before an older one of its topic, because whoever may read it has not skipped that.
 */
bool
audience_select(Audience *audience, uint64_t place, const VmqMsg *msg, Job *job)
{
	bool is_due = false;

	if (audience->cursors[0].entry == NULL)
		return place == 0;
	job->takers = audience->takers;
	FOR_EACH_CURSOR (audience) {
		if (cursor->n_skipped > place)
			continue;
		if (may_read(cursor->entry, msg)) {
			job->takers[job->n_takers++] = cursor->entry;
			is_due |= cursor->n_skipped == place;
		} else if (cursor->n_skipped == place) {
			cursor->n_skipped++;
		}
	}
	return is_due;
}

void
audience_set_busy(Audience *audience, uint64_t place)
{
	FOR_EACH_CURSOR (audience)
		cursor->is_busy |= cursor->n_skipped == place;
}

void
audience_note_removal(Audience *audience, uint64_t place, uint64_t n)
{
	FOR_EACH_CURSOR (audience)
		if (cursor->n_skipped > place)
			cursor->n_skipped -= MIN(n, cursor->n_skipped - place);
}

void
audience_rewind(Audience *audience)
{
	audience_note_removal(audience, 0, UINT64_MAX);
}

uint64_t
audience_count_skipped(const Audience *audience, bool elsewhere)
{
	uint64_t n = 0;

	FOR_EACH_CURSOR (audience)
		if (cursor->n_skipped > n && (elsewhere || vmq_addr_is_none(cursor->entry->source)))
			n = cursor->n_skipped;
	return n;
}
