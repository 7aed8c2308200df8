/* SPDX-License-Identifier: Apache-2.0 */
/* selection.c - applies the rights and limits of a group's members to its queue */
#include "group/selection.h"

#include "core/access.h"
#include "core/core.h"
#include "core/deliver.h"
#include "group/key_index.h"
#include "group/retry.h"
#include "run/worker.h"

#include <vibemq/log.h>
#include <vibemq/presence.h>

/* Of a keyed group. To take a job from among them costs time in proportion. */
#define MOST_SKIPPED 16000

#define LOG_INTERVAL_MS 60000

/* Where connected members are in the queue. In a keyed group all stay at 0, and are busy together. */
typedef struct {
	const MembershipEntry *entry; /* NULL: all of them, as they may read everything */
	uint64_t               n_skipped;
	bool                   is_busy;
} Cursor;

struct Audience {
	uint32_t    group;
	const char *filter;
	uint32_t    membership_version, n_reloads; /* these three say how old the rest is */
	uint16_t    epoch;

	GPtrArray              *members; /* of MembershipEntry; NULL: they are ordinary */
	bool                    reads_all;
	Cursor                 *cursors;
	const MembershipEntry **takers;
	uint8_t                *rules; /* of limits_find_rule() */
	unsigned                n_cursors, n_rules;

	Skipped *skipped;                       /* NULL: the group is not keyed */
	uint32_t owners_version, rules_version; /* by which `skipped` was made */
	Retries *retries;                       /* NULL: the queue has had no suspect */
};

#define FOR_EACH_CURSOR(audience_)                  \
	for (Cursor *cursor = (audience_)->cursors; \
	     cursor < (audience_)->cursors + (audience_)->n_cursors; cursor++)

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
	g_clear_pointer(&audience->skipped, skipped_free);
	g_clear_pointer(&audience->retries, retries_free);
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

static bool
has_same_size(const ClientLimits *own, const ClientLimits *usual)
{
	return own->max_queued_messages == usual->max_queued_messages &&
	       own->max_queued_bytes == usual->max_queued_bytes &&
	       own->is_queue_default == usual->is_queue_default &&
	       own->is_queue_bytes_default == usual->is_queue_bytes_default;
}

/* A size for the group applies, unless an earlier rule restricts the member, who has chosen the group's name. */
static unsigned
choose_rule(const MembershipEntry *member, unsigned of_group)
{
	const Limits       *limits = core_limits();
	const ClientLimits *usual = &limits->of_others;
	unsigned            own = 0;

	if (member->client_id != NULL)
		own = limits_find_rule(limits, member->client_id, member->username, true);
	if (has_same_size(limits_of_rule(limits, own), usual))
		return of_group;
	if (has_same_size(limits_of_rule(limits, of_group), usual))
		return own;
	return own < of_group && restricts_queue(limits_of_rule(limits, own), usual) ? own
	                                                                             : of_group;
}

static void
find_rules(Audience *audience)
{
	unsigned of_group = limits_find_rule(core_limits(), audience->filter, NULL, false);

	audience->rules = g_realloc(audience->rules, audience->members->len);
	audience->n_rules = 0;
	for (guint i = 0; i < audience->members->len; i++) {
		const MembershipEntry *entry = audience->members->pdata[i];
		unsigned               rule = choose_rule(entry, of_group);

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

/* If nobody may read anything, a durable group keeps all: its workers may come back as another user. */
static void
find_reaches(Audience *audience)
{
	MembershipEntry *former = NULL;
	bool             reads_any = false;

	audience->reads_all = false;
	for (guint i = 0; i < audience->members->len; i++) {
		MembershipEntry *entry = audience->members->pdata[i];

		if (entry->reach == REACH_FORMER) {
			former = entry;
			entry->reach = access_find_reach(entry, audience->filter);
		} else if (entry->reach == REACH_PART && !vmq_addr_is_none(entry->source) &&
		           access_find_reach(entry, audience->filter) != REACH_PART) {
			entry->reach = REACH_UNKNOWN; /* its node has other rules */
		}
		audience->reads_all |= entry->reach == REACH_ALL;
		reads_any |= entry->reach != REACH_NONE;
	}
	if (former != NULL && !reads_any) {
		former->reach = REACH_ALL;
		audience->reads_all = true;
	}
}

/* How far the member had got, if that is at least `least`. */
static uint64_t
find_skipped(const Audience *audience, const MembershipEntry *entry, uint64_t least)
{
	FOR_EACH_CURSOR (audience)
		if (cursor->n_skipped >= least && cursor->entry != NULL &&
		    cursor->entry->reach == entry->reach &&
		    membership_is_same_client(cursor->entry, entry))
			return cursor->n_skipped;
	return 0;
}

static void
find_cursors(Audience *audience, uint64_t least_kept)
{
	Cursor  *cursors = g_new0(Cursor, audience->members->len);
	unsigned n = 0;
	bool     is_selective = false;

	for (guint i = 0; i < audience->members->len; i++) {
		const MembershipEntry *entry = audience->members->pdata[i];

		if (entry->n_connected == 0)
			continue;
		cursors[n++] = (Cursor){entry, find_skipped(audience, entry, least_kept), false};
		is_selective |= entry->reach != REACH_ALL;
	}
	if (!is_selective)
		cursors[0] = (Cursor){0};
	g_free(audience->cursors);
	audience->cursors = cursors;
	audience->n_cursors = is_selective ? n : 1;
	audience->takers = g_renew(const MembershipEntry *, audience->takers, n);
}

static void
update_keys(Audience *audience, uint32_t owners_version)
{
	const Limits *limits = core_limits();
	uint32_t      rules_version = limits->n_reloads + access_get_epoch();

	if (!group_strategy_is_keyed(limits_get_group_strategy(limits, audience->filter))) {
		g_clear_pointer(&audience->skipped, skipped_free);
		return;
	}
	if (audience->skipped == NULL)
		audience->skipped = skipped_new();
	else if (owners_version == audience->owners_version &&
	         rules_version == audience->rules_version)
		return;
	audience->owners_version = owners_version;
	audience->rules_version = rules_version;
	audience_rewind(audience);
}

void
audience_update(Audience *audience, uint64_t n_in_memory)
{
	GroupCensus census = dispatch_take_census(core.router, audience->group);
	uint32_t    version = census.membership_version;

	update_keys(audience, census.owners_version);
	if (audience->retries != NULL && retries_update(audience->retries))
		audience_rewind(audience);
	if (version == 0 ||
	    (version == audience->membership_version && audience->epoch == access_get_epoch() &&
	     audience->n_reloads == core_limits()->n_reloads))
		return;

	GPtrArray *members = dispatch_list_members(core.router, audience->group, true);
	bool       is_deserted = members->len == 0; /* it keeps the limits of its last members */

	if (is_deserted)
		g_ptr_array_add(members, g_new0(MembershipEntry, 1));

	G_GNUC_UNUSED g_autoptr(GPtrArray) of_old_cursors = audience->members;
	uint16_t      epoch = access_get_epoch();

	audience->members = members;
	audience->membership_version = version;
	find_reaches(audience);
	find_cursors(audience, epoch == audience->epoch ? 1 : n_in_memory + 1);
	audience->epoch = epoch;
	if (is_deserted && audience->n_reloads == core_limits()->n_reloads)
		return;
	audience->n_reloads = core_limits()->n_reloads;
	find_rules(audience);
}

/* The last tries of a job that sessions have refused are left to the members whose rights are known best. */
static bool
may_read(const MembershipEntry *entry, const VmqMsg *msg)
{
	unsigned n_tries = VMQ_MAX_REFUSALS - vmq_msg_get_refusals(msg);

	if (entry->reach != REACH_PART)
		return entry->reach == REACH_ALL || (entry->reach == REACH_UNKNOWN && n_tries > 2);
	worker_take_steps(worker_here(), ACCESS_STEPS);
	return n_tries > 1 && access_member_may_read(entry, msg_topic(msg), false);
}

bool
audience_may_read(const Audience *audience, const VmqMsg *msg, bool is_new)
{
	const MembershipEntry *asked = NULL;

	for (guint i = 0; !audience->reads_all && i < audience->members->len; i++) {
		const MembershipEntry *entry = audience->members->pdata[i];

		if (may_read(entry, msg))
			return true;
		asked = entry->reach == REACH_PART ? entry : asked;
	}
	if (asked != NULL && is_new) /* so that the plugin counts one denial */
		access_member_may_read(asked, msg_topic(msg), true);
	return audience->reads_all;
}

/* ---- keys ---- */

static RouteFlags
get_route(const Job *job)
{
	return topic_is_sys(job->topic) && !vmq_topic_is_client_event(job->topic) ? ROUTE_LOCAL_ONLY
	                                                                          : 0;
}

/* Among the connected members that may read the job, which become its takers. */
static KeyOwner
find_owner(const Audience *audience, const VmqMsg *msg, Job *job)
{
	job->owners_version = audience->owners_version;
	job->takers = audience->takers;
	FOR_EACH_CURSOR (audience)
		if (cursor->entry != NULL && may_read(cursor->entry, msg))
			job->takers[job->n_takers++] = cursor->entry;
	if (audience_is_selective(audience) && job->n_takers == 0)
		return (KeyOwner){0};
	return dispatch_find_owner(core.router, audience->group, get_route(job), job);
}

/* Skipped jobs come before further ones. The first job is always looked at, as it may have expired. */
static uint64_t
find_next_by_key(Audience *audience)
{
	Skipped *skipped = audience->skipped;

	for (const KeyOwner *owner; (owner = skipped_get_visited(skipped)) != NULL;
	     skipped_visit_next(skipped)) {
		uint64_t place = skipped_find(skipped, *owner);

		if (place == 0 || dispatch_has_room(core.router, audience->group, owner))
			return place;
	}
	return audience->cursors[0].is_busy ? AUDIENCE_BUSY : skipped_count(skipped);
}

/* A job that was skipped for a busy owner is older than any postponed one of its key. */
static bool
postpone(Audience *audience, uint64_t place, VmqMsg *msg)
{
	if (audience->retries == NULL && returns_is_suspect(msg, audience->group))
		audience->retries = retries_new(audience->group, audience->filter);
	return audience->retries != NULL &&
	       retries_postpone(audience->retries, msg,
	                        audience_is_keyed(audience) &&
	                                place >= skipped_count(audience->skipped));
}

static bool
assign(const Audience *audience, VmqMsg *msg, const Job *job, Matches *matches)
{
	matches_clear(matches);
	matches_add_group(matches, audience->group);
	dispatch_assign(core.router, get_route(job), job, matches);
	if (audience->retries != NULL && matches->n > 0 &&
	    !(matches->items[0].flags & VMQ_GRANT_RELAY))
		retries_note_given(audience->retries, msg);
	return matches->n > 0;
}

static bool
assign_by_key(Audience *audience, uint64_t place, VmqMsg *msg, Matches *matches)
{
	Job      job = deliver_describe(msg, JOB_QUEUED);
	KeyOwner owner = find_owner(audience, msg, &job);

	/* A job is postponed at the node of its owner, where the later ones of its key arrive. */
	if (owner.kind != KEY_OWNER_NODE && postpone(audience, place, msg)) {
		owner = (KeyOwner){0};
		if (place < skipped_count(audience->skipped) &&
		    skipped_find(audience->skipped, owner) != place) {
			audience_rewind(
				audience); /* it has waited for its owner, and a trial has begun */
			return false;
		}
	}
	if (owner.kind != KEY_OWNER_NONE && skipped_find(audience->skipped, owner) >= place &&
	    assign(audience, msg, &job, matches))
		return true;
	if (place < skipped_count(audience->skipped) ||
	    !dispatch_has_room(core.router, audience->group, NULL)) {
		audience_set_busy(audience, place);
	} else if (place < MOST_SKIPPED) {
		skipped_append(audience->skipped, owner);
	} else {
		audience_log_wait(audience, place);
		audience_set_busy(audience, place);
	}
	return false;
}

/*
 * Nothing is skipped if jobs wait for each member here. A queue that waits for another node takes all that is
 * offered for an idle member: that node may be waiting for this one, too.
 */
static uint64_t
count_skipped_by_key(const Audience *audience)
{
	const Skipped *skipped = audience->skipped;

	if (skipped_count_owners(skipped, KEY_OWNER_MEMBER) >=
	    dispatch_take_census(core.router, audience->group).n_connected_here)
		return 0;
	return skipped_count_owners(skipped, KEY_OWNER_NODE) > 0 ? UINT64_MAX
	                                                         : skipped_count(skipped);
}

/* ---- a pass through the queue ---- */

void
audience_begin_pass(Audience *audience)
{
	FOR_EACH_CURSOR (audience)
		cursor->is_busy = false;
	if (audience_is_keyed(audience))
		skipped_begin_pass(audience->skipped);
}

uint64_t
audience_next(Audience *audience)
{
	uint64_t place = AUDIENCE_BUSY;

	if (audience_is_keyed(audience))
		return find_next_by_key(audience);
	FOR_EACH_CURSOR (audience)
		if (!cursor->is_busy)
			place = MIN(place, cursor->n_skipped);
	return place;
}

/*
 * Members that are further behind are takers, too. They cannot get the job before an older one of its topic, because
 * whoever may read it has not skipped that. False: none of those that have reached the job may read it.
 */
static bool
select_takers(Audience *audience, uint64_t place, const VmqMsg *msg, Job *job)
{
	bool is_due = false;

	if (!audience_is_selective(audience))
		return true;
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

bool
audience_assign(Audience *audience, uint64_t place, VmqMsg *msg, Matches *matches)
{
	if (audience_is_keyed(audience))
		return assign_by_key(audience, place, msg, matches);

	Job job = deliver_describe(msg, JOB_QUEUED);

	if (postpone(audience, place, msg)) {
		FOR_EACH_CURSOR (audience)
			cursor->n_skipped += cursor->n_skipped == place;
		return false;
	}
	if (!select_takers(audience, place, msg, &job))
		return false;
	if (assign(audience, msg, &job, matches))
		return true;
	audience_set_busy(audience, place); /* the router wakes the queue when there is room */
	return false;
}

void
audience_set_busy(Audience *audience, uint64_t place)
{
	if (audience_is_keyed(audience) && place < skipped_count(audience->skipped)) {
		skipped_visit_next(audience->skipped);
		return;
	}
	FOR_EACH_CURSOR (audience)
		cursor->is_busy |= cursor->n_skipped == place || audience_is_keyed(audience);
}

void
audience_note_removal(Audience *audience, uint64_t place, uint64_t n)
{
	FOR_EACH_CURSOR (audience)
		if (cursor->n_skipped > place)
			cursor->n_skipped -= MIN(n, cursor->n_skipped - place);
	if (audience_is_keyed(audience))
		skipped_remove(audience->skipped, place, n);
}

void
audience_rewind(Audience *audience)
{
	audience_note_removal(audience, 0, UINT64_MAX);
	if (audience->retries != NULL)
		retries_rewind(audience->retries);
	audience_begin_pass(audience);
}

uint64_t
audience_count_skipped(const Audience *audience)
{
	uint64_t n = 0;

	if (audience_is_keyed(audience))
		return count_skipped_by_key(audience);
	FOR_EACH_CURSOR (audience)
		if (cursor->n_skipped > n &&
		    (cursor->entry == NULL || vmq_addr_is_none(cursor->entry->source)))
			n = cursor->n_skipped;
	return n;
}

QueueSize
audience_count_postponed(const Audience *audience)
{
	return retries_count(audience->retries);
}

bool
audience_is_denied_here(const Audience *audience, uint64_t place, const VmqMsg *msg)
{
	FOR_EACH_CURSOR (audience)
		if (cursor->entry != NULL && vmq_addr_is_none(cursor->entry->source) &&
		    (audience_is_keyed(audience) ? !may_read(cursor->entry, msg)
		                                 : cursor->n_skipped > place))
			return true;
	return false;
}

bool
audience_has_taker_behind(const Audience *audience, uint64_t place, const VmqMsg *msg)
{
	if (audience->retries != NULL && retries_hold_key(audience->retries, msg))
		return false;
	if (audience_is_keyed(audience) && skipped_count(audience->skipped) > place) {
		Job      job = deliver_describe(msg, JOB_QUEUED);
		KeyOwner owner = find_owner(audience, msg, &job);

		return owner.kind != KEY_OWNER_NONE &&
		       skipped_find(audience->skipped, owner) > place;
	}
	FOR_EACH_CURSOR (audience)
		if (cursor->n_skipped > place &&
		    (cursor->entry == NULL || may_read(cursor->entry, msg)))
			return true;
	return false;
}

bool
audience_is_selective(const Audience *audience)
{
	return audience->cursors[0].entry != NULL;
}

bool
audience_is_keyed(const Audience *audience)
{
	return audience->skipped != NULL;
}

void
audience_log_wait(const Audience *audience, uint64_t n_skipped)
{
	if (audience_count_postponed(audience).n > n_skipped / 2)
		vmq_warn_limited(LOG_INTERVAL_MS, "session",
		                 "members of group=%s wait behind %u postponed jobs. Mend the "
		                 "workers, or set "
		                 "max_deliveries in limits.groups",
		                 audience->filter, (unsigned) audience_count_postponed(audience).n);
	else if (audience_is_keyed(audience) &&
	         skipped_count_owners(audience->skipped, KEY_OWNER_NONE) == 0)
		vmq_info_limited(LOG_INTERVAL_MS, "session",
		                 "members of group=%s wait behind %" G_GUINT64_FORMAT
		                 " messages whose "
		                 "publishers or topics belong to busy members. Disconnect a member "
		                 "that hangs",
		                 audience->filter, n_skipped);
	else
		vmq_warn_limited(
			LOG_INTERVAL_MS, "session",
			"members of group=%s wait behind %" G_GUINT64_FORMAT " messages that they "
			"may not read. Start a member that may, or give members with different "
			"rights different groups",
			audience->filter, n_skipped);
}
