/* SPDX-License-Identifier: Apache-2.0 */
/* router.c - finds the subscribers of a topic */
#include "route/router.h"

#include "route/router_priv.h"
#include "run/worker.h"

#include <stdatomic.h>
#include <string.h>

#include <vibemq/broker.h>
#include <vibemq/hash.h>

static bool
is_local(const Match *grant)
{
	return !(grant->flags & VMQ_GRANT_RELAY);
}

/* ---- shared groups ---- */

static Group *
find_group(const Router *router, const char *text)
{
	return g_hash_table_lookup(router->groups_by_name, text);
}

/* Returns the group "$share/NAME/FILTER", and adds it to `filter` if there is none. */
static Group *
add_group(Router *router, Filter *filter, const char *text)
{
	Group *group = find_group(router, text);

	if (group != NULL)
		return group;
	group = g_malloc0(sizeof(Group) + strlen(text) + 1);
	do
		group->number = ++router->last_group;
	while (group->number == 0 || group->number == ROUTER_GONE_GROUP ||
	       g_hash_table_contains(router->groups, GUINT_TO_POINTER(group->number)));
	memcpy(group->text, text, strlen(text) + 1);
	g_hash_table_insert(router->groups, GUINT_TO_POINTER(group->number), group);
	g_hash_table_insert(router->groups_by_name, group->text, group);
	group->next = filter->groups;
	if (group->next != NULL)
		group->next->prev = group;
	filter->groups = group;
	return group;
}

static void
group_free(Group *group)
{
	members_free(&group->members);
	pool_clear(&group->pool);
	membership_clear(&group->membership);
	g_free(group);
}

static void
remove_group(Router *router, Filter *filter, Group *group)
{
	if (group->prev != NULL)
		group->prev->next = group->next;
	else
		filter->groups = group->next;
	if (group->next != NULL)
		group->next->prev = group->prev;
	g_hash_table_remove(router->groups, GUINT_TO_POINTER(group->number));
	g_hash_table_remove(router->groups_by_name, group->text);
	if (router->all.n > 0)
		pasts_add(&router->pasts, group->text, group->number, ++router->last_group);
	desertion_note_end(router, group);
	group_free(group);
}

/* ---- changes ---- */

static void
begin_change(Router *router)
{
	brlock_write(router->lock);
}

/* A search that finds the change also sees the new generation. */
static void
end_change(Router *router)
{
	atomic_fetch_add_explicit(&router->generation, 1, memory_order_release);
	brlock_write_done(router->lock);
	desertion_report(router);
}

uint32_t
router_generation(const Router *router)
{
	return atomic_load_explicit(&router->generation, memory_order_acquire);
}

/* "$share/group/filter" or "filter". */
typedef struct {
	VmqBytes plain;
	const char *group; /* the whole text; NULL: it is not shared */
} FilterName;

static FilterName
parse(const char *filter)
{
	size_t      name_size;
	const char *plain = vmq_filter_strip_share(filter, &name_size);

	return (FilterName){vmq_bytes(plain), name_size > 0 ? filter : NULL};
}

/*
 * Counts one grant that changes. Returns whether local interest has begun or ended with it, or that
 * of plain subscriptions.
 */
static bool
count_local(Filter *filter, bool is_shared, bool was_local, bool is_local_now)
{
	uint32_t step = (uint32_t) is_local_now - (uint32_t) was_local;
	bool     had_interest = filter->n_local > 0, had_plain = filter->n_plain > 0;

	filter->n_local += step;
	filter->n_plain += is_shared ? 0 : step;
	return had_interest != (filter->n_local > 0) || had_plain != (filter->n_plain > 0);
}

static Filter *
add_filter(Router *router, const TreePath *path)
{
	TreeNode *node = tree_insert(router->root, path);

	if (node->value == NULL)
		node->value = g_new0(Filter, 1);
	return node->value;
}

bool
router_add(Router *router, const char *filter, VmqAddr sink, const VmqGrant *grant)
{
	FilterName name = parse(filter);
	Match      item = {.addr = sink,
	                   .qos = grant->qos,
	                   .flags = grant->flags,
	                   .n_ids = grant->n_ids,
	                   .id = grant->n_ids == 1 ? grant->ids[0] : 0};

	g_assert(grant->n_ids <= 1);
	TREE_PATH(path, name.plain);
	begin_change(router);
	Filter    *subscribed = add_filter(router, path);
	GrantList *list = &subscribed->grants;
	Group     *group = NULL;

	if (name.group != NULL) {
		group = add_group(router, subscribed, filter);
		list = grant->flags & MATCH_KEEPER ? &group->members.keeper
		                                   : members_find(&group->members, sink);
	}

	Match *existing = grants_find(list, sink);
	bool   changed = count_local(subscribed, group != NULL,
	                             existing != NULL && is_local(existing), is_local(&item));

	if (group != NULL)
		members_count_durable(&group->members, existing, &item);
	if (existing != NULL) {
		*existing = item; /* [MQTT-3.8.4-3] */
	} else {
		grants_add(list, &item);
		router->n_grants++;
	}
	if (group != NULL)
		dispatch_note_change(router, group, sink, NULL);
	end_change(router);
	return changed;
}

static bool
remove_grant(Router *router, Filter *filter, const char *group_name, VmqAddr sink)
{
	Group     *group = NULL;
	GrantList *list = &filter->grants;

	if (group_name != NULL) {
		group = find_group(router, group_name);
		if (group == NULL)
			return false;
		list = members_find(&group->members, sink);
	}

	const Match *existing = grants_find(list, sink);
	bool         has_ended =
		existing != NULL && count_local(filter, group != NULL, is_local(existing), false);

	if (existing != NULL) {
		if (group != NULL)
			members_count_durable(&group->members, existing, NULL);
		grants_remove(list, sink);
		router->n_grants--;
	}
	if (group != NULL)
		dispatch_note_change(router, group, sink, NULL);
	if (group != NULL && members_are_none(&group->members) &&
	    group->n_waiting + group->n_older == 0)
		remove_group(router, filter, group);
	return has_ended;
}

bool
router_remove(Router *router, const char *filter, VmqAddr sink)
{
	FilterName name = parse(filter);
	bool       has_ended = false;

	TREE_PATH(path, name.plain);
	begin_change(router);
	TreeNode *node = tree_find(router->root, path);

	if (node != NULL && node->value != NULL) {
		Filter *subscribed = node->value;

		has_ended = remove_grant(router, subscribed, name.group, sink);
		if (subscribed->grants.n == 0 && subscribed->groups == NULL) {
			g_clear_pointer(&node->value, g_free);
			tree_prune(node);
		}
	}
	end_change(router);
	return has_ended;
}

void
router_set_connected(Router *router, const char *filter, VmqAddr sink, bool is_connected)
{
	begin_change(router);
	Group *group = find_group(router, filter);

	if (group != NULL) {
		members_set_connected(&group->members, sink, is_connected);
		dispatch_note_change(router, group, sink, NULL);
	}
	end_change(router);
}

void
router_set_suspended(Router *router, const char *filter, VmqAddr sink, bool is_suspended)
{
	FilterName name = parse(filter);

	TREE_PATH(path, name.plain);
	begin_change(router);
	Group *group = is_suspended ? add_group(router, add_filter(router, path), filter)
	                            : find_group(router, filter);

	if (group != NULL &&
	    is_suspended != (grants_find(&group->members.suspended, sink) != NULL)) {
		if (is_suspended)
			grants_add(&group->members.suspended, &(Match){.addr = sink});
		else
			grants_remove(&group->members.suspended, sink);
		dispatch_note_change(router, group, sink, NULL);
	}
	end_change(router);
	if (!is_suspended)
		router_prune_group(router, filter);
}

void
router_prune_group(Router *router, const char *filter)
{
	router_remove(router, filter, VMQ_ADDR_NONE);
}

bool
router_has_members(Router *router, const char *filter)
{
	unsigned worker = vmq_worker_here();

	brlock_read(router->lock, worker);
	const Group *group = find_group(router, filter);
	bool         has_members =
		group != NULL && group->members.connected.n + group->members.disconnected.n > 0;

	brlock_read_done(router->lock, worker);
	return has_members;
}

VmqMembers
router_count_members(Router *router, const char *filter)
{
	unsigned   worker = vmq_worker_here();
	VmqMembers members = {0};

	brlock_read(router->lock, worker);
	const Group *group = find_group(router, filter);

	if (group != NULL)
		members = members_count(&group->members);
	brlock_read_done(router->lock, worker);
	return members;
}

uint64_t
router_count_connected_elsewhere(Router *router, const char *filter)
{
	unsigned worker = vmq_worker_here();

	brlock_read(router->lock, worker);
	const Group *group = find_group(router, filter);
	uint64_t     n = group != NULL ? members_count_elsewhere(&group->members, true) : 0;

	brlock_read_done(router->lock, worker);
	return n;
}

void
router_set_node(Router *router, const char *filter, VmqAddr sink, VmqMembers members,
                bool is_durable, const char *node)
{
	FilterName name = parse(filter);

	if (members.n_connected == 0 && members.n_away == 0) {
		router_remove(router, filter, sink);
		return;
	}
	TREE_PATH(path, name.plain);
	begin_change(router);
	Group *group = add_group(router, add_filter(router, path), filter);
	bool   is_new = members_set_node(&group->members, sink, members, is_durable);

	dispatch_note_change(router, group, sink, node);
	if (is_new) {
		router->n_grants++;
		end_change(router);
	} else {
		brlock_write_done(router->lock); /* the results of earlier searches stay valid */
	}
}

uint32_t
router_find_group(Router *router, const char *filter)
{
	unsigned worker = vmq_worker_here();

	brlock_read(router->lock, worker);
	const Group *group = find_group(router, filter);
	uint32_t     number = group != NULL ? group->number : 0;

	brlock_read_done(router->lock, worker);
	return number;
}

char *
router_name_group(Router *router, uint32_t number)
{
	unsigned worker = vmq_worker_here();

	brlock_read(router->lock, worker);
	const Group *group = g_hash_table_lookup(router->groups, GUINT_TO_POINTER(number));
	char        *filter = group != NULL ? g_strdup(group->text) : NULL;

	brlock_read_done(router->lock, worker);
	return filter;
}

static bool
set_wanted(Router *router, GrantList *list, VmqAddr sink, uint8_t flags, bool is_wanted)
{
	Match grant = {.addr = sink,
	               .qos = 2,
	               .flags = flags | VMQ_GRANT_RELAY | VMQ_GRANT_RETAIN_AS_PUBLISHED};

	begin_change(router);
	bool was_wanted = grants_find(list, sink) != NULL;

	if (is_wanted && !was_wanted)
		grants_add(list, &grant);
	else if (!is_wanted && was_wanted)
		grants_remove(list, sink);
	if (router->all.n == 0)
		pasts_clear(&router->pasts);
	end_change(router);
	return is_wanted != was_wanted;
}

void
router_want_retained(Router *router, VmqAddr sink, bool is_durable, bool is_wanted)
{
	set_wanted(router, &router->retained, sink, is_durable ? MATCH_DURABLE : 0, is_wanted);
}

bool
router_want_all(Router *router, VmqAddr sink, bool is_durable, bool is_wanted)
{
	return set_wanted(router, &router->all, sink, is_durable ? MATCH_DURABLE : 0, is_wanted);
}

/* ---- hashed filters ---- */

Hashed *
router_open_hashed(Router *router, const Match *grant)
{
	HashedGrants grants = {hashed_new(), *grant};

	g_assert(!is_local(grant));
	begin_change(router);
	g_array_append_val(router->hashed, grants);
	end_change(router);
	return grants.set;
}

void
router_close_hashed(Router *router, Hashed *set)
{
	begin_change(router);
	for (guint i = router->hashed->len; i-- > 0;)
		if (g_array_index(router->hashed, HashedGrants, i).set == set)
			g_array_remove_index_fast(router->hashed, i);
	end_change(router);
	hashed_free(set);
}

void
router_add_hashed(Router *router, Hashed *set, HashedFilter filter)
{
	begin_change(router);
	hashed_add(set, filter);
	end_change(router);
}

void
router_remove_hashed(Router *router, Hashed *set, HashedFilter filter)
{
	begin_change(router);
	hashed_remove(set, filter);
	end_change(router);
}

void
router_sweep_hashed(Router *router, Hashed *set)
{
	begin_change(router);
	hashed_sweep(set);
	end_change(router);
}

/* ---- searches ---- */

uint64_t
router_steps(void)
{
	return router_n_steps;
}

typedef struct {
	const TreePath *path;
	Matches        *out;
	RouteFlags      flags;
	const VmqAddr  *own;     /* find only the grants of this sink that do not have No Local */
	unsigned        n_lists; /* lists of grants of which something was taken */
} Search;

static void
take_grants(Search *search, const GrantList *list)
{
	unsigned          n_before = search->out->n;
	const GrantChunk *chunk;

	if (search->own != NULL) {
		const Match *grant = grants_find(list, *search->own);

		if (grant != NULL && !(grant->flags & VMQ_GRANT_NO_LOCAL))
			*matches_extend(search->out, 1) = *grant;
	} else if (search->flags & ROUTE_LOCAL_ONLY) {
		for (uint32_t i = 0; (chunk = grants_chunk(list, i)) != NULL; i++)
			for (uint32_t k = 0; k < chunk->n; k++)
				if (is_local(&chunk->items[k]))
					*matches_extend(search->out, 1) = chunk->items[k];
	} else if (list->n > 0) {
		Match *to = matches_extend(search->out, list->n);

		for (uint32_t i = 0; (chunk = grants_chunk(list, i)) != NULL; to += chunk->n, i++)
			memcpy(to, chunk->items, chunk->n * sizeof(Match));
	}
	search->n_lists += search->out->n > n_before;
}

static void
take_filter(Search *search, const Filter *filter)
{
	if (filter == NULL)
		return;
	take_grants(search, &filter->grants);
	if (search->own != NULL || search->flags & ROUTE_PLAIN_ONLY)
		return;
	for (const Group *group = filter->groups; group != NULL; group = group->next)
		matches_add_group(search->out, group->number);
}

/* A node of the tree that the first `depth` levels of the topic match. */
typedef struct {
	const TreeNode *node;
	unsigned        depth;
} Step;

/*
 * Depth first. Each step leads to two nodes at most, "+" and the level of the topic, and both are
 * one level deeper. So the stack never holds more steps than the topic has levels, plus one.
 */
static void
search_tree(const TreeNode *root, Search *search)
{
	const TreePath  *path = search->path;
	Step             small[TREE_PATH_STACK_LEVELS + 1];
	g_autofree Step *large = path->n > TREE_PATH_STACK_LEVELS ? g_new(Step, path->n + 1) : NULL;
	Step            *stack = large != NULL ? large : small;
	unsigned         n = 0;

	stack[n++] = (Step){root, 0};
	while (n > 0) {
		Step step = stack[--n];

		/* Wildcards at the first level do not match "$…" [MQTT-4.7.2-1]. */
		bool has_wildcards = step.depth > 0 || path->levels[0].text.size == 0 ||
		                     path->levels[0].text.data[0] != '$';

		router_n_steps++;
		if (step.node->hash_sign != NULL && has_wildcards)
			take_filter(search, step.node->hash_sign->value);
		if (step.depth == path->n) {
			take_filter(search, step.node->value);
			continue;
		}
		if (step.node->plus != NULL && has_wildcards)
			stack[n++] = (Step){step.node->plus, step.depth + 1};

		const TreeNode *child = tree_child(step.node, &path->levels[step.depth]);

		if (child != NULL)
			stack[n++] = (Step){child, step.depth + 1};
	}
}

static void
search_hashed(const GArray *all, VmqBytes text, Search *search)
{
	HashedTopic topic;

	hashed_read_topic(text, &topic);
	for (guint i = 0; i < all->len; i++) {
		const HashedGrants *grants = &g_array_index(all, HashedGrants, i);

		if (!hashed_matches(grants->set, &topic))
			continue;
		*matches_extend(search->out, 1) = grants->grant;
		search->n_lists++;
	}
	router_n_steps += all->len;
}

static void
match(Router *router, VmqBytes topic, Search *search)
{
	unsigned worker = vmq_worker_here();

	matches_clear(search->out);
	TREE_PATH(path, topic);
	search->path = path;
	brlock_read(router->lock, worker);
	search->out->last_group = router_last_group(router);
	search_tree(router->root, search);
	if (router->hashed->len > 0 && search->own == NULL && !(search->flags & ROUTE_LOCAL_ONLY))
		search_hashed(router->hashed, topic, search);
	if (search->flags & ROUTE_RETAINED && !(search->flags & ROUTE_LOCAL_ONLY))
		take_grants(search, &router->retained);
	if (router->all.n > 0)
		take_grants(search, &router->all);
	brlock_read_done(router->lock, worker);
	if (search->n_lists > 1)
		matches_merge(search->out);
}

void
router_match(Router *router, VmqBytes topic, RouteFlags flags, Matches *out)
{
	match(router, topic, &(Search){.out = out, .flags = flags});
}

void
router_match_own(Router *router, VmqBytes topic, VmqAddr sink, Matches *out)
{
	match(router, topic, &(Search){.out = out, .own = &sink});
}

/* ---- choosing members of shared groups ---- */

void
router_close_members(Router *router)
{
	router->is_closing = true;
}

void
router_keep_members(Router *router)
{
	router->keeps_members = true;
}

uint32_t
router_last_group(const Router *router)
{
	return atomic_load_explicit(&router->last_group, memory_order_relaxed);
}

void
router_keep_new_groups(Router *router, uint32_t last_group, Matches *matches)
{
	unsigned worker = vmq_worker_here(), n = 0;

	brlock_read(router->lock, worker);
	for (unsigned i = 0; i < matches->n_groups; i++) {
		uint32_t     number = matches->groups[i];
		const Group *group = g_hash_table_lookup(router->groups, GUINT_TO_POINTER(number));
		bool         is_new = (int32_t) (number - last_group) > 0; /* numbers wrap around */

		if (group != NULL && is_new && group->members.nodes.n > 0 &&
		    !pasts_have(&router->pasts, group->text, last_group))
			matches->groups[n++] = number;
	}
	brlock_read_done(router->lock, worker);
	matches->n_groups = n;
}

unsigned
router_count(Router *router)
{
	unsigned worker = vmq_worker_here();

	brlock_read(router->lock, worker);
	size_t n = router->n_grants;

	for (guint i = 0; i < router->hashed->len; i++)
		n += hashed_count(g_array_index(router->hashed, HashedGrants, i).set);
	brlock_read_done(router->lock, worker);
	return (unsigned) n;
}

/* ---- creating and freeing ---- */

Router *
router_new(unsigned n_workers)
{
	Router *router = g_new0(Router, 1);

	router->lock = brlock_new(n_workers);
	router->root = tree_new();
	router->hashed = g_array_new(FALSE, FALSE, sizeof(HashedGrants));
	router->groups = g_hash_table_new(NULL, NULL);
	router->groups_by_name = g_hash_table_new(vmq_str_hash, g_str_equal);
	router->capacities = dispatch_new_set();
	router->pool_members = dispatch_new_set();
	return router;
}

static void
filter_free(void *data)
{
	Filter *filter = data;

	for (Group *group = filter->groups, *next; group != NULL; group = next) {
		next = group->next;
		group_free(group);
	}
	grants_free(&filter->grants);
	g_free(filter);
}

void
router_free(Router *router)
{
	if (router == NULL)
		return;
	tree_free(router->root, filter_free);
	g_hash_table_unref(router->groups);
	g_hash_table_unref(router->groups_by_name);
	g_hash_table_unref(router->capacities);
	g_hash_table_unref(router->pool_members);
	g_array_unref(router->hashed);
	for (unsigned i = 0; i < N_ENDED_GROUPS; i++)
		g_free(router->ended[i].text);
	grants_free(&router->retained);
	grants_free(&router->all);
	pasts_clear(&router->pasts);
	brlock_free(router->lock);
	g_free(router);
}
