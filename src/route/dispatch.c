/* SPDX-License-Identifier: Apache-2.0 */
/* dispatch.c - a shared group is a work queue */
#include "route/dispatch.h"

#include "base/container.h"
#include "route/choice.h"
#include "route/dispatch_priv.h"
#include "run/worker.h"

#include <internal/bounds.h>

_Thread_local uint64_t router_n_steps;

/* ---- waking those who wait for room ---- */

/* Checks on the worker of a woken group whether the member still has room for the next one. */
typedef struct {
	Router   *router;
	MemberKey capacity;
	unsigned  worker;
} Recheck;

typedef struct {
	void (*func)(const char *group);
	char   *group; /* NULL: this is a recheck */
	Recheck recheck;
} Call;

static void on_recheck(void *data);

static _Thread_local struct {
	TurnTask task;
	GArray  *calls; /* NULL: none */
} later;

static void
on_turn_end(G_GNUC_UNUSED TurnTask *task)
{
	g_autoptr(GArray) all = g_steal_pointer(&later.calls);

	for (guint i = 0; i < all->len; i++) {
		const Call *call = &g_array_index(all, Call, i);

		if (call->group != NULL)
			call->func(call->group);
		else
			vmq_invoke(call->recheck.worker, on_recheck,
			           g_memdup2(&call->recheck, sizeof(Recheck)), g_free);
	}
}

static void
call_clear(void *call)
{
	g_free(((Call *) call)->group);
}

static void
add_call(Call call)
{
	if (later.calls == NULL) {
		later.calls = g_array_new(FALSE, FALSE, sizeof(Call));
		g_array_set_clear_func(later.calls, call_clear);
		later.task.run = on_turn_end;
		worker_at_turn_end(worker_here(), TURN_POST, &later.task);
	}
	g_array_append_val(later.calls, call);
}

static void
call_later(void (*func)(const char *group), const Group *group)
{
	add_call((Call){.func = func, .group = g_strdup(group->text)});
}

void
dispatch_stop_worker(void)
{
	if (later.calls != NULL)
		worker_cancel(worker_here(), &later.task);
	g_clear_pointer(&later.calls, g_array_unref);
}

static bool
take_flag(atomic_bool *flag)
{
	return *flag && atomic_exchange(flag, false);
}

static void
wake_queue(const Router *router, Group *group)
{
	if (take_flag(&group->is_blocked))
		call_later(router->ops->wake_queue, group);
}

static void
tell_room(const Router *router, Group *group)
{
	if (take_flag(&group->is_watched))
		call_later(router->ops->tell_room, group);
}

static bool
has_awaited_room(MemberCapacity *capacity)
{
	return capacity_has_awaited(capacity, NEED_IDLE) ||
	       capacity_has_awaited(capacity, NEED_FREE) ||
	       capacity_has_awaited(capacity, NEED_BYTES);
}

/*
 * With a lock. Wakes the group that has waited longest for the member. The next one follows only if that
 * leaves room.
 */
static void
wake_groups(Router *router, MemberCapacity *capacity)
{
	Group *woken = NULL;

	if (capacity->is_rechecked || !has_awaited_room(capacity))
		return;
	for (Pool *pool; woken == NULL && (pool = pool_unpark(capacity)) != NULL;
	     router_n_steps++) {
		Group *group = container_of(pool, Group, pool);

		woken = group->is_blocked || group->is_watched ? group : NULL;
		wake_queue(router, group);
		tell_room(router, group);
	}
	if (capacity->key.group != 0) /* another node's, for which only that group can wait */
		wake_queue(router, g_hash_table_lookup(router->groups,
		                                       GUINT_TO_POINTER(capacity->key.group)));
	if (woken != NULL && has_awaited_room(capacity) &&
	    !atomic_exchange(&capacity->is_rechecked, true))
		add_call((Call){
			.recheck = {router, capacity->key, router->ops->find_worker(woken->text)}});
}

static void
on_recheck(void *data)
{
	g_autofree Recheck *recheck = data;

	brlock_read(recheck->router->lock, vmq_worker_here());
	MemberCapacity *capacity =
		g_hash_table_lookup(recheck->router->capacities, &recheck->capacity);

	if (capacity != NULL && take_flag(&capacity->is_rechecked))
		wake_groups(recheck->router, capacity);
	unlock(recheck->router);
}

/* ---- capacities ---- */

static guint
hash_member(gconstpointer data)
{
	const MemberKey *key = data;

	return (guint) ((key->sink + key->group) * UINT64_C(0x9e3779b97f4a7c15) >> 32);
}

static gboolean
is_same_member(gconstpointer a, gconstpointer b)
{
	const MemberKey *one = a, *other = b;

	return one->sink == other->sink && one->group == other->group;
}

GHashTable *
dispatch_new_set(void)
{
	return g_hash_table_new_full(hash_member, is_same_member, g_free, NULL);
}

static MemberCapacity *
add_capacity(Router *router, VmqAddr sink, uint32_t group, const char *name)
{
	MemberCapacity *capacity = g_new0(MemberCapacity, 1);

	capacity->key = (MemberKey){match_key(sink), group};
	capacity->name = choice_hash(vmq_bytes(name));
	capacity->lock = (Lock) LOCK_INIT;
	g_hash_table_add(router->capacities, capacity);
	return capacity;
}

MemberCapacity *
dispatch_open_capacity(Router *router, VmqAddr session, const char *name)
{
	brlock_write(router->lock);
	MemberCapacity *capacity = add_capacity(router, session, 0, name);

	brlock_write_done(router->lock);
	return capacity;
}

void
dispatch_close_capacity(Router *router, MemberCapacity *capacity)
{
	brlock_write(router->lock);
	g_hash_table_remove(router->capacities, capacity);
	brlock_write_done(router->lock);
}

/* Returns whether that is more than before. */
static bool
set_room(MemberCapacity *capacity, VmqGroupRoom room)
{
	bool is_more = room.n_idle > capacity->n_idle || room.n_free > capacity->n_free ||
	               room.bytes > capacity->bytes;

	atomic_store_explicit(&capacity->n_idle, room.n_idle, memory_order_release);
	atomic_store_explicit(&capacity->n_free, room.n_free, memory_order_release);
	if (is_more) /* before `is_awaited` is read */
		capacity->bytes = room.bytes;
	else
		atomic_store_explicit(&capacity->bytes, room.bytes, memory_order_release);
	return is_more;
}

void
dispatch_offer(Router *router, MemberCapacity *capacity, VmqGroupRoom room)
{
	if (!set_room(capacity, room) || !has_awaited_room(capacity))
		return;
	brlock_read(router->lock, vmq_worker_here());
	wake_groups(router, capacity);
	unlock(router);
}

void
dispatch_set_behind(Router *router, MemberCapacity *capacity, bool is_behind)
{
	capacity->is_behind = is_behind;
	brlock_read(router->lock, vmq_worker_here());

	g_autoptr(GSList) pools = pool_recall(capacity);

	for (const GSList *one = pools; one != NULL; one = one->next, router_n_steps++) {
		Group *group = container_of(one->data, Group, pool);

		wake_queue(router, group);
		tell_room(router, group);
	}
	unlock(router);
}

void
dispatch_offer_node(Router *router, uint32_t number, VmqAddr sink, VmqGroupRoom room)
{
	Group          *group = lock_group(router, number);
	MemberCapacity *capacity =
		group != NULL ? choice_find_capacity(router->capacities, sink, number) : NULL;

	/* Each job that is sent lowers the room. */
	if (capacity != NULL && room.n_idle >= MAX(capacity->n_idle, 1))
		choice_note_idle_node(&group->members, sink);
	if (capacity != NULL && set_room(capacity, room))
		wake_groups(router, capacity);
	unlock(router);
}

void
dispatch_set_max_packet(Router *router, uint32_t number, VmqAddr sink, uint32_t limit)
{
	const Group    *group = lock_group(router, number);
	MemberCapacity *capacity =
		group != NULL ? choice_find_capacity(router->capacities, sink, number) : NULL;

	if (capacity != NULL)
		capacity->max_packet = limit;
	unlock(router);
}

static void
update_pool(Router *router, Group *group, VmqAddr sink)
{
	MemberKey       key = {match_key(sink), group->number};
	PoolMember     *member = g_hash_table_lookup(router->pool_members, &key);
	const Match    *grant = grants_find(&group->members.connected, sink);
	MemberCapacity *capacity = choice_find_capacity(router->capacities, sink, 0);

	if (member != NULL) {
		pool_remove(member);
		g_hash_table_remove(router->pool_members, member);
	}
	if (grant == NULL)
		return;
	member = g_new(PoolMember, 1);
	*member = (PoolMember){key, .capacity = capacity, .grant = *grant,
	                       .name = capacity != NULL ? capacity->name : sink.slot};
	pool_add(&group->pool, member);
	g_hash_table_add(router->pool_members, member);
}

/* A member that moves can count on two nodes until the news of both has arrived. */
static void
note_several(Group *group)
{
	const Members *members = &group->members;

	if (members->connected.n > 1 ||
	    (group->several_ms != 0 && vmq_now_ms() - group->several_ms >= GROUP_NEWS_MS))
		group->has_had_several = true;
	if (members->connected.n + members_count_elsewhere(members, true) < 2)
		group->several_ms = 0;
	else if (group->several_ms == 0)
		group->several_ms = vmq_now_ms();
}

/* When keys get other owners, the bounds for these have so long to arrive. */
#define SETTLE_MS 250

/* Members that come and go all the time stop the others for at most half of the time. */
static void
unsettle(Group *group)
{
	uint64_t n = group->members.connected.n + members_count_elsewhere(&group->members, true);

	if ((group->pool.n == 0 && group->members.connected.n > 0) ||
	    (n != group->n_connected && (group->n_waiting > 0 || group->is_bounded) &&
	     vmq_now_ms() > group->settled_ms + SETTLE_MS))
		group->settled_ms = vmq_now_ms() + SETTLE_MS;
	group->n_connected = n;
}

void
dispatch_note_change(Router *router, Group *group, VmqAddr sink, const char *node)
{
	bool     is_member = grants_find(members_find(&group->members, sink), sink) != NULL;
	uint64_t n = count_members(&group->members);

	unsettle(group);
	update_pool(router, group, sink);
	desertion_note_change(router, group, sink);
	note_several(group);
	if (!is_member)
		g_hash_table_remove(router->capacities,
		                    &(MemberKey){match_key(sink), group->number});
	else if (node != NULL &&
	         choice_find_capacity(router->capacities, sink, group->number) == NULL)
		add_capacity(router, sink, group->number, node);
	group->most_members = (uint32_t) CLAMP(n, group->most_members, UINT32_MAX);
	membership_update(&group->membership, &group->members, sink);
	group->n_changes++;
	if ((n == 0 || group->membership.version > 0 || group->n_waiting > 0 ||
	     group->is_bounded) &&
	    !vmq_addr_is_none(group->queue))
		group->is_blocked = true;
	wake_queue(router, group);
}

/* ---- the way of a job ---- */

static bool
has_member_that_queues(const Members *members)
{
	if (members->connected.n > 0 || members_find_lasting_keeper(members) != NULL)
		return true;
	for (uint32_t i = 0; i < members->disconnected.n; i++, router_n_steps++)
		if (grants_at(&members->disconnected, i)->qos > 0)
			return true;
	return false;
}

/*
 * If all members are away, a new job waits where it was published, which keeps its order wherever they
 * return. But a node without a journal passes it to their node, which may have one.
 */
static bool
waits_here(const Router *router, const Group *group, const Choice *choice)
{
	const Members *members = &group->members;

	if (has_member_that_queues(members))
		return true;
	/* The absent members here have QoS 0, and would drop a job that those elsewhere may want. */
	if (members->disconnected.n > 0 && members->nodes.n > 0)
		return choice->elsewhere || choice->job->is_forwarded;
	if (!choice->elsewhere)
		return false;
	if (members->nodes.n == 0) /* the group queue outlives the last member for a while */
		return choice->job->kind == JOB_RETURNED ||
		       (router->keeps_members && group->n_waiting > 0);
	return router->keeps_members || choice->job->kind == JOB_RETURNED || group->n_waiting > 0 ||
	       members_count_elsewhere(members, true) > 0;
}

/* No sink has the last slot. The worker makes a group queue when the job arrives. */
static Match
address_queue(const Router *router, const Group *group)
{
	Match match = {.addr = group->queue, .qos = 2};

	if (vmq_addr_is_none(match.addr))
		match.addr =
			(VmqAddr){(uint8_t) router->ops->find_worker(group->text), 1, UINT32_MAX};
	return match;
}

static bool
must_queue_wait(const Group *group)
{
	return group->n_older > 0 || group->is_paused;
}

/* Returns whether another node may have older jobs for the members here. */
static bool
must_merge(const Group *group, const Choice *choice)
{
	return choice->own_name != 0 && choice->here &&
	       (group->is_bounded || (choice->has_keys && group->settled_ms > vmq_now_ms()));
}

/* QoS 0 needs no room. In a keyed group it waits behind a backlog, but not for a member to connect. */
static Way
find_way_with_qos0(const Router *router, const Group *group, Choice *choice)
{
	if (choice->job->kind == JOB_RELEASED) {
		/* A reload may have changed the strategy. The owner of a key needs no room. */
		if (!group_strategy_is_keyed(choice->strategy))
			choice->strategy = GROUP_BY_PUBLISHER;
		return choice_make(choice) ? WAY_RELEASED : WAY_NONE;
	}
	if (!group_strategy_is_keyed(choice->strategy))
		return choice_make(choice) ? WAY_UNCOUNTED : WAY_NONE;
	if ((group->n_waiting > 0 || must_merge(group, choice)) && choice->job->kind == JOB_NEW &&
	    dispatch_is_open(router) &&
	    (choice->here ||
	     (choice->elsewhere && members_count_elsewhere(&group->members, true) > 0))) {
		choice->chosen = address_queue(router, group);
		return WAY_TO_QUEUE;
	}
	return choice_make(choice) ? WAY_AT_ONCE : WAY_NONE;
}

static Way
find_way(const Router *router, Group *group, Choice *choice)
{
	const Job *job = choice->job;

	if (job->kind == JOB_QUEUED) {
		bool is_keyed = group_strategy_is_keyed(choice->strategy);

		choice->reserves = true;
		group->is_blocked = true; /* first, so that no room goes unnoticed */
		if (is_keyed && job->owners_version != get_owners_version(router, group))
			return WAY_NONE; /* the new owner of its key may have older jobs to get */
		if (must_queue_wait(group) || !choice_make(choice))
			return WAY_NONE;
		/* Otherwise an earlier job may still wait. */
		if (job->n_takers == 0 && job->below_limit == 0 && !is_keyed)
			atomic_store_explicit(&group->is_blocked, false, memory_order_relaxed);
		return WAY_FROM_QUEUE;
	}
	if (job->qos == 0)
		return find_way_with_qos0(router, group, choice);
	if (!dispatch_is_open(router) && vmq_addr_is_none(group->queue))
		return choice_make(choice) ? WAY_UNCOUNTED : WAY_NONE;
	choice->reserves = true;
	if (group->n_waiting == 0 && !group->membership.is_selective && !job->is_failing &&
	    !must_merge(group, choice) && choice_make(choice))
		return WAY_DIRECT;
	if (!waits_here(router, group, choice))
		return WAY_NONE;
	choice->chosen = address_queue(router, group);
	return job->kind == JOB_RETURNED ? WAY_TO_FRONT : WAY_TO_QUEUE;
}

static bool
is_older(Way way)
{
	return way == WAY_AT_ONCE || way == WAY_DIRECT || way == WAY_TO_FRONT;
}

static inline __attribute__((always_inline)) Choice
prepare_choice(const Router *router, Group *group, RouteFlags flags, const Job *job)
{
	Choice choice = {.members = &group->members,
	                 .pool = &group->pool,
	                 .membership = &group->membership,
	                 .capacities = router->capacities,
	                 .group = group->number,
	                 .job = job,
	                 .here = !router->is_closing && group->members.connected.n > 0,
	                 .elsewhere = !(flags & ROUTE_LOCAL_ONLY)};

	if (job != NULL && job->get_strategy != NULL)
		choice.strategy = job->get_strategy(group->text);
	if (job == NULL || job->node == NULL)
		return choice;
	choice.has_keys = group_strategy_is_keyed(choice.strategy);
	/* In a cluster, a single member is served as if it owned all keys of a keyed group. */
	if (!choice.has_keys && group->n_connected <= 1 &&
	    (job->qos > 0 || job->kind == JOB_QUEUED))
		choice.strategy = GROUP_BY_PUBLISHER;
	if (group_strategy_is_keyed(choice.strategy))
		choice.own_name = choice_hash(vmq_bytes(job->node));
	return choice;
}

static void
assign(Router *router, Group *group, Choice *choice, Matches *matches)
{
	const Job *job = choice->job;
	Way        way = WAY_NONE;

	if (job != NULL)
		way = find_way(router, group, choice);
	if (way == WAY_NONE && (job == NULL || job->kind < JOB_QUEUED) &&
	    members_choose(&group->members, choice->elsewhere, router->is_closing,
	                   &choice->chosen)) {
		way = WAY_UNCOUNTED;
		if (job != NULL)
			choice_avoid_too_small(choice);
	}
	if (way == WAY_NONE) {
		matches->needed_limit = job != NULL ? MIN(job->bytes, choice->highest_limit) : 0;
		return;
	}
	if (!group->presence.has_had_jobs && job != NULL && job->qos > 0)
		group->presence.has_had_jobs = true;
	if (choice->own_name != 0 || (job != NULL && job->node != NULL && job->qos > 0))
		matches->need_stamp = true;
	if (is_older(way))
		group->n_older++;
	if (way > WAY_DIRECT && group->n_waiting++ == 0)
		group->members.backlog_since_ms = vmq_now_ms();
	if (!(choice->chosen.flags & VMQ_GRANT_RELAY) &&
	    (router->keeps_members || group->members.n_durable > 0))
		choice->chosen.flags |= MATCH_DURABLE;
	matches_add_member(matches, &choice->chosen, group->number, way);
}

void
dispatch_assign(Router *router, RouteFlags flags, const Job *job, Matches *matches)
{
	unsigned first = matches->n;

	matches->need_stamp = false;
	brlock_read(router->lock, vmq_worker_here());
	for (unsigned i = 0; i < matches->n_groups; i++) {
		Group *group =
			g_hash_table_lookup(router->groups, GUINT_TO_POINTER(matches->groups[i]));

		if (group == NULL)
			continue;

		Choice choice = prepare_choice(router, group, flags, job);

		assign(router, group, &choice, matches);
		router_n_steps += MAX(choice.n_steps, 1);
	}
	unlock(router);
	matches->n_groups = 0;
	matches_sort(matches, first);
}

void
dispatch_note_arrival(Router *router, uint32_t number, VmqAddr receiver, Way way, uint32_t bytes)
{
	Group          *group = lock_group(router, number);
	MemberCapacity *capacity = NULL;

	if (way == WAY_DIRECT || way == WAY_FROM_QUEUE) {
		capacity = choice_find_capacity(router->capacities, receiver, 0);
		if (capacity == NULL) {
			capacity = choice_find_capacity(router->capacities, receiver, number);
			if (capacity != NULL && !capacity->has_had_jobs)
				capacity->has_had_jobs = true;
		} else if (group != NULL) {
			group->n_taken++;
		}
	}
	if (capacity != NULL) {
		capacity_give_back(capacity, bytes);
		wake_groups(router, capacity);
	}
	if (group != NULL && is_older(way) && --group->n_older == 0)
		wake_queue(router, group);
	if (group != NULL && way > WAY_DIRECT)
		group->n_waiting--;
	if (group != NULL && way != WAY_TO_QUEUE && way != WAY_AT_ONCE)
		tell_room(router, group);
	if (group != NULL && members_are_none(&group->members) &&
	    group->n_waiting + group->n_older == 0)
		call_later(router->ops->prune, group);
	unlock(router);
}

/* ---- the group queue ---- */

void
dispatch_set_queue(Router *router, uint32_t number, VmqAddr queue)
{
	brlock_write(router->lock);
	Group *group = g_hash_table_lookup(router->groups, GUINT_TO_POINTER(number));

	group->queue = queue;
	group->is_paused &= vmq_addr_is_none(queue);
	brlock_write_done(router->lock);
}

bool
dispatch_pause_queue(Router *router, uint32_t number)
{
	bool have_arrived = true;

	brlock_write(router->lock);
	Group *group = g_hash_table_lookup(router->groups, GUINT_TO_POINTER(number));

	if (group != NULL)
		group->is_paused = true;
	for (uint32_t i = 0; group != NULL && i < group->members.nodes.n; i++) {
		const MemberCapacity *capacity = choice_find_capacity(
			router->capacities, grants_at(&group->members.nodes, i)->addr, number);

		have_arrived &= capacity == NULL || capacity->n_coming == 0;
	}
	brlock_write_done(router->lock);
	return have_arrived;
}

void
dispatch_count_queued(Router *router, uint32_t number, int32_t n, uint32_t n_skipped)
{
	Group *group = lock_group(router, number);

	group->n_waiting += (uint32_t) n;
	if (atomic_exchange(&group->n_skipped, n_skipped) < n_skipped || n < 0)
		tell_room(router, group);
	unlock(router);
}

void
dispatch_wake_queue(Router *router, uint32_t number)
{
	const Group *group = lock_group(router, number);

	if (group != NULL && !vmq_addr_is_none(group->queue))
		call_later(router->ops->wake_queue, group);
	unlock(router);
}

KeyOwner
dispatch_find_owner(Router *router, uint32_t number, RouteFlags flags, const Job *job)
{
	Choice   choice = prepare_choice(router, lock_group(router, number), flags, job);
	KeyOwner owner = choice_find_owner(&choice);

	router_n_steps += choice.n_steps;
	unlock(router);
	return owner;
}

bool
dispatch_has_room(Router *router, uint32_t number, const KeyOwner *owner)
{
	Group       *group = lock_group(router, number);
	Choice       choice = prepare_choice(router, group, 0, &(Job){.kind = JOB_QUEUED});
	PoolMember  *member = NULL;
	const Match *node = NULL;

	if (owner != NULL && vmq_addr_is_none(owner->addr)) {
		choice.here &= owner->kind == KEY_OWNER_MEMBER;
		choice.elsewhere = owner->kind == KEY_OWNER_NODE;
		owner = NULL;
	}
	if (owner != NULL && owner->kind == KEY_OWNER_MEMBER)
		member = g_hash_table_lookup(router->pool_members,
		                             &(MemberKey){match_key(owner->addr), number});
	else if (owner != NULL && owner->kind == KEY_OWNER_NODE)
		node = grants_find(&group->members.nodes, owner->addr);
	group->is_blocked = true;

	bool has_room = !must_queue_wait(group) &&
	                (owner == NULL || member != NULL || node != NULL) &&
	                choice_has_room(&choice, member, node);

	router_n_steps += choice.n_steps;
	unlock(router);
	return has_room;
}

bool
dispatch_has_room_for(Router *router, uint32_t number, RouteFlags flags, const Job *job)
{
	Choice choice = prepare_choice(router, lock_group(router, number), flags, job);
	bool   has_room = choice_has_room(&choice, NULL, NULL);

	router_n_steps += choice.n_steps;
	unlock(router);
	return has_room;
}

bool
dispatch_lacks_work(Router *router, uint32_t number, VmqAddr member)
{
	if (!dispatch_has_room(router, number, &(KeyOwner){KEY_OWNER_MEMBER, member}))
		return false;
	brlock_read(router->lock, vmq_worker_here());

	const MemberCapacity *capacity = choice_find_capacity(router->capacities, member, 0);
	bool lacks_work = capacity == NULL || 4 * (capacity->n_in_flight + capacity->n_coming) <=
	                                              capacity->n_in_flight + capacity->n_free;

	unlock(router);
	return lacks_work;
}

void
dispatch_set_bounded(Router *router, uint32_t number, bool is_bounded)
{
	Group *group = lock_group(router, number);

	if (group != NULL)
		group->is_bounded = is_bounded;
	unlock(router);
}

void
dispatch_list_nodes(Router *router, uint32_t number, GArray *bounds)
{
	const GrantList *nodes = &lock_group(router, number)->members.nodes;

	for (uint32_t i = 0; i < nodes->n; i++)
		if (members_count_on(grants_at(nodes, i), true) > 0)
			g_array_append_vals(bounds, &(VmqNodeBound){grants_at(nodes, i)->addr}, 1);
	unlock(router);
}

/* ---- questions ---- */

/* What a member counts for that takes any number of messages. */
#define UNLIMITED 1024

static uint32_t
count_room(const Choice *choice, PoolMember *member, CapacityNeed need)
{
	if (member->capacity == NULL)
		return UNLIMITED;
	if (choice_passes_over(choice, member, need))
		return 0;
	return pool_count_room(member, need) * (member->grant.qos == 0 ? UNLIMITED : 1);
}

VmqGroupLoad
dispatch_get_load(Router *router, uint32_t number)
{
	Group       *group = lock_group(router, number);
	VmqGroupLoad load = {0};

	if (group != NULL) {
		const Pool *pool = &group->pool;
		Choice      choice = prepare_choice(router, group, 0, NULL);

		group->is_watched = true;
		load.n_waiting = minus_or_zero(group->n_waiting, group->n_skipped);
		load.n_taken = group->n_taken;
		for (uint32_t i = pool_next(pool, NEED_FREE, 0);
		     !router->is_closing && i < pool->n && load.n_idle < 4 * UNLIMITED;
		     i = pool_next(pool, NEED_FREE, i + 1)) {
			load.n_idle += count_room(&choice, pool->members[i], NEED_IDLE);
			load.n_free += count_room(&choice, pool->members[i], NEED_FREE);
		}
	}
	unlock(router);
	return load;
}

bool
dispatch_is_behind(Router *router, uint32_t number)
{
	const Group *group = lock_group(router, number);
	bool         is_behind = group != NULL && group->pool.n > 0;

	for (uint32_t i = 0; is_behind && i < group->pool.n; i++) {
		const MemberCapacity *capacity = group->pool.members[i]->capacity;

		is_behind = capacity != NULL && capacity->is_behind;
	}
	unlock(router);
	return is_behind;
}

uint32_t
dispatch_get_max_packet(Router *router, uint32_t number)
{
	Group   *group = lock_group(router, number);
	uint32_t limit = 0;

	if (group != NULL) {
		Choice choice = prepare_choice(router, group, ROUTE_LOCAL_ONLY, &(Job){0});

		limit = choice_find_highest_limit(&choice);
	}
	unlock(router);
	return limit != UINT32_MAX ? limit : 0;
}

bool
dispatch_is_open(const Router *router)
{
	return router->ops != NULL && !router->is_closed;
}

bool
dispatch_awaits_members(const Router *router)
{
	return router->keeps_members;
}

void
dispatch_close(Router *router)
{
	router->is_closed = true;
}

void
dispatch_start(Router *router, const DispatchOps *ops)
{
	router->ops = ops;
}
