/* SPDX-License-Identifier: Apache-2.0 */
/* selection.c - which members may get each waiting job, and how far each has got in the queue */
#include "group/selection.h"

#include "core/common/core.h"
#include "core/deliver.h"
#include "core/plugins/access.h"
#include "group/merge.h"
#include "group/retry.h"
#include "run/worker.h"

#include <vibemq/log.h>
#include <vibemq/presence.h>

#define LOG_INTERVAL_MS 60000

/* Which of a cursor's members are being served in this pass. */
typedef enum { SERVES_ALL, SERVES_SMALL, SERVES_NONE } CursorState;

/*
 * Where connected members are in the queue. In a keyed group all stay at 0, and are busy together.
 *
 * While a job waits for a member with a high Maximum Packet Size, the *small* members go on behind it. They
 * have a place of their own for as long as that is ahead of `n_skipped`.
 */
typedef struct {
	const MembershipEntry *entry; /* NULL: all of them, as they may read everything */
	uint64_t               n_skipped, n_skipped_by_small;
	uint32_t               small_below; /* small members have a lower limit than this */
	CursorState            state;
} Cursor;

struct MemberSelection {
	uint32_t    group;
	const char *filter;
	uint32_t    membership_version, n_reloads; /* these three say how old the rest is */
	uint16_t    epoch;

	GPtrArray              *members; /* of MembershipEntry; NULL: they are ordinary */
	bool                    reads_all, lacks_rights;
	Cursor                 *cursors;
	const MembershipEntry **takers;
	uint8_t                *rules; /* of limits_find_rule() */
	unsigned                n_cursors, n_rules;

	KeyIndex *keys;                          /* NULL: the group is not keyed */
	uint32_t  owners_version, rules_version; /* by which `keys` was made */
	Retries  *retries;                       /* NULL: the queue has had no failing job */

	VmqStamp limit;      /* see selection_set_limit() */
	bool     has_held;   /* a job, since the limit was set */
	bool     is_blocked; /* in this pass */

	/* A held job whose member had room when it was seen. The stamp is 0 if there is none. */
	VmqStamp held_stamp;
	VmqAddr  held_member;
};

#define FOR_EACH_CURSOR(selection_)                  \
	for (Cursor *cursor = (selection_)->cursors; \
	     cursor < (selection_)->cursors + (selection_)->n_cursors; cursor++)

static uint64_t *
get_place(Cursor *cursor)
{
	return cursor->state == SERVES_SMALL ? &cursor->n_skipped_by_small : &cursor->n_skipped;
}

static bool
has_small_ahead(const Cursor *cursor)
{
	return cursor->n_skipped_by_small > cursor->n_skipped;
}

MemberSelection *
selection_new(uint32_t group, const char *filter)
{
	MemberSelection *selection = g_new(MemberSelection, 1);

	*selection = (MemberSelection){group,
	                               filter,
	                               .reads_all = true,
	                               .limit = UINT64_MAX,
	                               .cursors = g_new0(Cursor, 1),
	                               .n_cursors = 1};
	return selection;
}

void
selection_free(MemberSelection *selection)
{
	g_clear_pointer(&selection->members, g_ptr_array_unref);
	g_free(selection->cursors);
	g_free(selection->takers);
	g_free(selection->rules);
	g_clear_pointer(&selection->keys, key_index_free);
	g_clear_pointer(&selection->retries, retries_free);
	g_free(selection);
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
find_rules(MemberSelection *selection)
{
	unsigned of_group = limits_find_rule(core_limits(), selection->filter, NULL, false);

	selection->rules = g_realloc(selection->rules, selection->members->len);
	selection->n_rules = 0;
	for (guint i = 0; i < selection->members->len; i++) {
		const MembershipEntry *entry = selection->members->pdata[i];
		unsigned               rule = choose_rule(entry, of_group);

		if (entry->reach != REACH_NONE &&
		    memchr(selection->rules, (int) rule, selection->n_rules) == NULL)
			selection->rules[selection->n_rules++] = (uint8_t) rule;
	}
	if (selection->n_rules == 1 && selection->rules[0] == of_group)
		selection->n_rules = 0;
}

const ClientLimits *
selection_get_limits(const MemberSelection *selection, unsigned i)
{
	const Limits *limits = core_limits();

	if (i >= selection->n_rules || selection->n_reloads != limits->n_reloads)
		return NULL;
	return limits_of_rule(limits, selection->rules[i]);
}

/* ---- rights ---- */

/* If nobody may read anything, a durable group keeps all: its members may come back as another user. */
static void
find_reaches(MemberSelection *selection)
{
	MembershipEntry *former = NULL;
	bool             reads_any = false;

	selection->reads_all = selection->lacks_rights = false;
	for (guint i = 0; i < selection->members->len; i++) {
		MembershipEntry *entry = selection->members->pdata[i];

		selection->lacks_rights |= entry->reach == REACH_NONE;
		if (entry->reach == REACH_FORMER) {
			former = entry;
			entry->reach = access_find_reach(entry, selection->filter);
		} else if (entry->reach == REACH_PART && !vmq_addr_is_none(entry->source) &&
		           access_find_reach(entry, selection->filter) != REACH_PART) {
			entry->reach = REACH_UNKNOWN; /* its node has other rules */
		}
		selection->reads_all |= entry->reach == REACH_ALL;
		reads_any |= entry->reach != REACH_NONE;
	}
	if (former != NULL && !reads_any) {
		former->reach = REACH_ALL;
		selection->reads_all = selection->lacks_rights = true;
	}
}

/* How far the member had got, if that is at least `least`. */
static uint64_t
find_skipped(const MemberSelection *selection, const MembershipEntry *entry, uint64_t least)
{
	FOR_EACH_CURSOR (selection)
		if (cursor->n_skipped >= least && cursor->entry != NULL &&
		    cursor->entry->reach == entry->reach &&
		    membership_is_same_client(cursor->entry, entry))
			return cursor->n_skipped;
	return 0;
}

static void
find_cursors(MemberSelection *selection, uint64_t least_kept)
{
	Cursor  *cursors = g_new0(Cursor, selection->members->len);
	unsigned n = 0;
	bool     is_selective = false;

	for (guint i = 0; i < selection->members->len; i++) {
		const MembershipEntry *entry = selection->members->pdata[i];

		if (entry->n_connected == 0)
			continue;
		cursors[n++] =
			(Cursor){entry, .n_skipped = find_skipped(selection, entry, least_kept)};
		is_selective |= entry->reach != REACH_ALL;
	}
	if (!is_selective)
		cursors[0] = (Cursor){0};
	g_free(selection->cursors);
	selection->cursors = cursors;
	selection->n_cursors = is_selective ? n : 1;
	selection->takers = g_renew(const MembershipEntry *, selection->takers, n);
}

static void
update_keys(MemberSelection *selection, const GroupCensus *census)
{
	const Limits *limits = core_limits();
	uint32_t      owners_version = census->owners_version;
	uint32_t      rules_version = limits->n_reloads + access_get_epoch();

	if (!group_strategy_is_keyed(limits_get_group_strategy(limits, selection->filter)) &&
	    (core.node_id == NULL || census->has_several)) {
		if (selection->keys != NULL)
			selection_rewind(selection);
		g_clear_pointer(&selection->keys, key_index_free);
		return;
	}
	if (selection->keys == NULL)
		selection->keys = key_index_new();
	else if (owners_version == selection->owners_version &&
	         rules_version == selection->rules_version)
		return;
	selection->owners_version = owners_version;
	selection->rules_version = rules_version;
	selection_rewind(selection);
}

void
selection_update(MemberSelection *selection, uint64_t n_in_memory)
{
	GroupCensus census = dispatch_take_census(core.router, selection->group);
	uint32_t    version = census.membership_version;

	update_keys(selection, &census);
	if (selection->retries != NULL && retries_update(selection->retries))
		selection_rewind(selection);
	if (version == 0 ||
	    (version == selection->membership_version && selection->epoch == access_get_epoch() &&
	     selection->n_reloads == core_limits()->n_reloads))
		return;

	GPtrArray *members = dispatch_list_members(core.router, selection->group, true);
	bool       is_deserted = members->len == 0; /* it keeps the limits of its last members */

	if (is_deserted)
		g_ptr_array_add(members, g_new0(MembershipEntry, 1));

	G_GNUC_UNUSED g_autoptr(GPtrArray) of_old_cursors = selection->members;
	uint16_t      epoch = access_get_epoch();

	selection->members = members;
	selection->membership_version = version;
	find_reaches(selection);
	find_cursors(selection, epoch == selection->epoch ? 1 : n_in_memory + 1);
	selection->epoch = epoch;
	if (is_deserted && selection->n_reloads == core_limits()->n_reloads)
		return;
	selection->n_reloads = core_limits()->n_reloads;
	find_rules(selection);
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
selection_may_read(const MemberSelection *selection, const VmqMsg *msg, bool is_new)
{
	const MembershipEntry *asked = NULL;

	for (guint i = 0; !selection->reads_all && i < selection->members->len; i++) {
		const MembershipEntry *entry = selection->members->pdata[i];

		if (may_read(entry, msg))
			return true;
		asked = entry->reach == REACH_PART ? entry : asked;
	}
	if (asked != NULL && is_new) /* so that the plugin counts one denial */
		access_member_may_read(asked, msg_topic(msg), true);
	return selection->reads_all;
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
find_owner(const MemberSelection *selection, const VmqMsg *msg, Job *job)
{
	job->owners_version = selection->owners_version;
	job->takers = selection->takers;
	FOR_EACH_CURSOR (selection)
		if (cursor->entry != NULL && may_read(cursor->entry, msg))
			job->takers[job->n_takers++] = cursor->entry;
	if (selection_is_selective(selection) && job->n_takers == 0)
		return (KeyOwner){0};
	return dispatch_find_owner(core.router, selection->group, get_route(job), job);
}

/* Skipped jobs come before further ones. The first job is always looked at, as it may have expired. */
static uint64_t
find_next_by_key(MemberSelection *selection)
{
	KeyIndex *keys = selection->keys;

	for (const KeyOwner *owner; (owner = key_index_get_visited(keys)) != NULL;
	     key_index_visit_next(keys)) {
		uint64_t place = key_index_find(keys, *owner);

		if (place == 0 || dispatch_has_room(core.router, selection->group, owner))
			return place;
	}
	return selection->cursors[0].state == SERVES_NONE ? SELECTION_BUSY : key_index_count(keys);
}

/* A job that was skipped for a busy owner is older than any postponed one of its key. */
static bool
postpone(MemberSelection *selection, uint64_t place, VmqMsg *msg)
{
	if (selection->retries == NULL && returns_is_failing(msg, selection->group))
		selection->retries = retries_new(selection->group, selection->filter);
	return selection->retries != NULL &&
	       retries_postpone(selection->retries, msg,
	                        selection_is_keyed(selection) &&
	                                place >= key_index_count(selection->keys));
}

static bool
assign(const MemberSelection *selection, VmqMsg *msg, const Job *job, Matches *matches)
{
	matches_clear(matches);
	matches_add_group(matches, selection->group);
	dispatch_assign(core.router, get_route(job), job, matches);
	if (selection->retries != NULL && matches->n > 0 &&
	    !(matches->items[0].flags & VMQ_GRANT_RELAY))
		retries_note_given(selection->retries, msg);
	return matches->n > 0;
}

bool
selection_has_held_for_idle(const MemberSelection *selection)
{
	return selection->held_stamp != 0 &&
	       dispatch_lacks_work(core.router, selection->group, selection->held_member);
}

static void
note_held(MemberSelection *selection, const VmqMsg *msg, KeyOwner owner)
{
	if (owner.kind == KEY_OWNER_MEMBER && !selection_has_held_for_idle(selection) &&
	    dispatch_has_room(core.router, selection->group, &owner)) {
		selection->held_stamp = msg->stamp;
		selection->held_member = owner.addr;
	}
}

void
selection_note_arrival(MemberSelection *selection, const VmqMsg *msg)
{
	if (!selection_is_keyed(selection) || msg->stamp <= selection->limit)
		return;

	Job job = deliver_describe(msg, JOB_QUEUED);

	note_held(selection, msg, find_owner(selection, msg, &job));
}

static bool
assign_by_key(MemberSelection *selection, uint64_t place, VmqMsg *msg, Matches *matches)
{
	Job      job = deliver_describe(msg, JOB_QUEUED);
	KeyOwner owner = find_owner(selection, msg, &job);

	/* A job is postponed at the node of its owner, where the later ones of its key arrive. */
	if (owner.kind != KEY_OWNER_NODE && postpone(selection, place, msg)) {
		owner = (KeyOwner){0};
		if (place < key_index_count(selection->keys) &&
		    key_index_find(selection->keys, owner) != place) {
			/* It was skipped for its owner, but a batch of retries has begun since. */
			selection_rewind(selection);
			return false;
		}
	}

	bool is_held = owner.kind == KEY_OWNER_MEMBER && msg->stamp > selection->limit &&
	               !msg_is_expired(msg, vmq_now_ms() + MERGE_PATIENCE_MS);

	if (owner.kind != KEY_OWNER_NONE && !is_held &&
	    key_index_find(selection->keys, owner) >= place &&
	    assign(selection, msg, &job, matches)) {
		if (msg->stamp == selection->held_stamp) /* it was about to expire */
			selection->held_stamp = 0;
		return true;
	}
	selection->has_held |= is_held;
	if (is_held)
		note_held(selection, msg, owner);

	/* Behind a job that is beyond the limit, only other nodes can get any. */
	if (place < key_index_count(selection->keys) ||
	    !dispatch_has_room(core.router, selection->group,
	                       is_held ? &(KeyOwner){KEY_OWNER_NODE} : NULL)) {
		selection_set_busy(selection, place);
	} else if (place < MOST_SKIPPED) {
		key_index_insert(selection->keys, place, owner);
	} else {
		selection_set_blocked(selection, place);
		selection_set_busy(selection, place);
	}
	return false;
}

/*
 * Nothing is skipped if jobs wait for each member here. A queue that waits for another node takes all that is
 * offered for an idle member: that node may be waiting for this one, too.
 */
static uint64_t
count_skipped_by_key(const MemberSelection *selection)
{
	const KeyIndex *keys = selection->keys;

	if (key_index_count_owners(keys, KEY_OWNER_MEMBER) >=
	    dispatch_take_census(core.router, selection->group).n_connected_here)
		return 0;
	return key_index_count_owners(keys, KEY_OWNER_NODE) > 0 ? UINT64_MAX
	                                                        : key_index_count(keys);
}

void
selection_set_limit(MemberSelection *selection, VmqStamp limit)
{
	selection->limit = limit;
	selection->has_held = false;
	if (selection->held_stamp <= limit)
		selection->held_stamp = 0;
}

bool
selection_has_held(const MemberSelection *selection)
{
	return selection->has_held;
}

const KeyIndex *
selection_get_keys(const MemberSelection *selection)
{
	return selection->keys;
}

void
selection_note_insertion(MemberSelection *selection, uint64_t place, VmqMsg *msg)
{
	if (place >= key_index_count(selection->keys))
		return;

	Job      job = deliver_describe(msg, JOB_QUEUED);
	KeyOwner owner = find_owner(selection, msg, &job);

	if (owner.kind != KEY_OWNER_NODE && postpone(selection, UINT64_MAX, msg))
		owner = (KeyOwner){0};
	key_index_insert(selection->keys, place, owner);
	key_index_remove(selection->keys, MOST_SKIPPED, 1);
}

/* ---- a pass through the queue ---- */

void
selection_begin_pass(MemberSelection *selection)
{
	FOR_EACH_CURSOR (selection)
		cursor->state = SERVES_ALL;
	selection->is_blocked = false;
	if (selection_is_keyed(selection))
		key_index_begin_pass(selection->keys);
}

uint64_t
selection_next(MemberSelection *selection)
{
	uint64_t place = SELECTION_BUSY;

	if (selection_is_keyed(selection))
		return find_next_by_key(selection);
	FOR_EACH_CURSOR (selection)
		if (cursor->state != SERVES_NONE)
			place = MIN(place, *get_place(cursor));
	return place;
}

/*
 * Members that are further behind are takers, too. They cannot get the job before an older one of its topic, because
 * whoever may read it has not skipped that. False: none of those that have reached the job may read it.
 */
static bool
select_takers(MemberSelection *selection, uint64_t place, const VmqMsg *msg, Job *job)
{
	bool is_due = false;

	if (!selection_is_selective(selection))
		return true;
	job->takers = selection->takers;
	FOR_EACH_CURSOR (selection) {
		if (cursor->n_skipped > place)
			continue;
		if (may_read(cursor->entry, msg)) {
			job->takers[job->n_takers++] = cursor->entry;
			is_due |= *get_place(cursor) == place;
		} else if (*get_place(cursor) == place) {
			++*get_place(cursor);
		}
	}
	return is_due;
}

/* Returns Job.below_limit. A member must not get this job while it could get an older one instead. */
static uint32_t
find_below_limit(const MemberSelection *selection, uint64_t place)
{
	uint32_t below = 0;

	FOR_EACH_CURSOR (selection) {
		if (cursor->state == SERVES_NONE || *get_place(cursor) != place)
			continue;
		if (cursor->state == SERVES_ALL)
			return 0;
		below = MAX(below, cursor->small_below);
	}
	return below;
}

/*
 * Lets the members skip the job that have room, but a lower limit than it needs. Their place begins anew if
 * they are not the small members so far, because they may be able to take what those have skipped.
 */
static void
let_small_skip(MemberSelection *selection, Cursor *cursor, Job job, uint32_t needed_limit)
{
	uint64_t place = *get_place(cursor);
	bool     is_small = cursor->state == SERVES_SMALL;

	job.bytes = 0;
	job.takers = &cursor->entry;
	job.n_takers = cursor->entry != NULL;
	job.least_limit = !is_small && has_small_ahead(cursor) ? cursor->small_below : 0;
	job.below_limit = is_small ? MIN(needed_limit, cursor->small_below) : needed_limit;
	if (job.least_limit >= job.below_limit ||
	    !dispatch_has_room_for(core.router, selection->group, get_route(&job), &job))
		return;
	cursor->n_skipped_by_small = place + 1;
	cursor->small_below = job.below_limit;
}

bool
selection_assign(MemberSelection *selection, uint64_t place, VmqMsg *msg, Matches *matches)
{
	if (selection_is_keyed(selection))
		return assign_by_key(selection, place, msg, matches);

	Job job = deliver_describe(msg, JOB_QUEUED);

	if (postpone(selection, place, msg)) {
		FOR_EACH_CURSOR (selection)
			*get_place(cursor) += *get_place(cursor) == place;
		return false;
	}
	if (!select_takers(selection, place, msg, &job))
		return false;
	job.below_limit = find_below_limit(selection, place);
	if (assign(selection, msg, &job, matches))
		return true;
	FOR_EACH_CURSOR (selection)
		if (matches->needed_limit != 0 && cursor->state != SERVES_NONE &&
		    *get_place(cursor) == place)
			let_small_skip(selection, cursor, job, matches->needed_limit);
	selection_set_busy(selection, place); /* the router wakes the queue when there is room */
	return false;
}

bool
selection_assign_released(const MemberSelection *selection, VmqMsg *msg, Matches *matches)
{
	Job job = deliver_describe(msg, JOB_RELEASED);

	return assign(selection, msg, &job, matches);
}

void
selection_set_busy(MemberSelection *selection, uint64_t place)
{
	if (selection_is_keyed(selection) && place < key_index_count(selection->keys)) {
		key_index_visit_next(selection->keys);
		return;
	}
	FOR_EACH_CURSOR (selection)
		if (selection_is_keyed(selection))
			cursor->state = SERVES_NONE;
		else if (*get_place(cursor) == place)
			cursor->state = cursor->state == SERVES_ALL && has_small_ahead(cursor)
			                        ? SERVES_SMALL
			                        : SERVES_NONE;
}

void
selection_note_removal(MemberSelection *selection, uint64_t place, uint64_t n)
{
	FOR_EACH_CURSOR (selection) {
		if (cursor->n_skipped > place)
			cursor->n_skipped -= MIN(n, cursor->n_skipped - place);
		if (cursor->n_skipped_by_small > place)
			cursor->n_skipped_by_small -= MIN(n, cursor->n_skipped_by_small - place);
	}
	if (selection_is_keyed(selection))
		key_index_remove(selection->keys, place, n);
}

void
selection_rewind(MemberSelection *selection)
{
	selection_note_removal(selection, 0, UINT64_MAX);
	if (selection->retries != NULL)
		retries_rewind(selection->retries);
	selection_begin_pass(selection);
}

uint64_t
selection_count_skipped(const MemberSelection *selection)
{
	uint64_t n = 0;

	if (selection_is_keyed(selection))
		return count_skipped_by_key(selection);
	FOR_EACH_CURSOR (selection)
		if (cursor->entry == NULL || vmq_addr_is_none(cursor->entry->source))
			n = MAX(n, MAX(cursor->n_skipped, cursor->n_skipped_by_small));
	return n;
}

QueueSize
selection_count_postponed(const MemberSelection *selection)
{
	return retries_count(selection->retries);
}

bool
selection_is_denied_here(const MemberSelection *selection, uint64_t place, const VmqMsg *msg)
{
	FOR_EACH_CURSOR (selection)
		if (cursor->entry != NULL && vmq_addr_is_none(cursor->entry->source) &&
		    (selection_is_keyed(selection) ? !may_read(cursor->entry, msg)
		                                   : cursor->n_skipped > place))
			return true;
	return false;
}

bool
selection_has_taker_behind(const MemberSelection *selection, uint64_t place, const VmqMsg *msg)
{
	if (selection->retries != NULL && retries_hold_key(selection->retries, msg))
		return false;
	if (selection_is_keyed(selection) && key_index_count(selection->keys) > place) {
		Job      job = deliver_describe(msg, JOB_QUEUED);
		KeyOwner owner = find_owner(selection, msg, &job);

		return owner.kind != KEY_OWNER_NONE &&
		       key_index_find(selection->keys, owner) > place;
	}
	FOR_EACH_CURSOR (selection)
		if ((cursor->n_skipped > place || (cursor->n_skipped_by_small > place &&
		                                   msg_bytes(msg) < cursor->small_below)) &&
		    (cursor->entry == NULL || may_read(cursor->entry, msg)))
			return true;
	return false;
}

bool
selection_is_selective(const MemberSelection *selection)
{
	return selection->cursors[0].entry != NULL;
}

bool
selection_is_keyed(const MemberSelection *selection)
{
	return selection->keys != NULL;
}

bool
selection_lacks_rights(const MemberSelection *selection)
{
	return selection->lacks_rights;
}

bool
selection_is_blocked(const MemberSelection *selection)
{
	return selection->is_blocked;
}

void
selection_set_blocked(MemberSelection *selection, uint64_t n_skipped)
{
	selection->is_blocked = true;
	if (selection->has_held) /* members wait for another node, too */
		return;
	if (selection_count_postponed(selection).n > n_skipped / 2)
		vmq_warn_limited(LOG_INTERVAL_MS, "session",
		                 "members of group=%s wait behind %u postponed jobs. Fix the "
		                 "workers, or set "
		                 "max_deliveries in limits.groups",
		                 selection->filter,
		                 (unsigned) selection_count_postponed(selection).n);
	else if (selection_is_keyed(selection) &&
	         (!selection_is_selective(selection) ||
	          key_index_count_owners(selection->keys, KEY_OWNER_NONE) == 0))
		vmq_info_limited(LOG_INTERVAL_MS, "session",
		                 "members of group=%s wait behind %" G_GUINT64_FORMAT
		                 " messages whose "
		                 "publishers or topics belong to busy members. Disconnect a member "
		                 "that hangs",
		                 selection->filter, n_skipped);
	else
		vmq_warn_limited(
			LOG_INTERVAL_MS, "session",
			"members of group=%s wait behind %" G_GUINT64_FORMAT " messages that they "
			"may not read, or that are too large for them. Start a member that can "
			"take these, or give members with different rights or limits different "
			"groups",
			selection->filter, n_skipped);
}
