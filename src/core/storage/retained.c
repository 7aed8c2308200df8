/* SPDX-License-Identifier: Apache-2.0 */
/* retained.c - the store of retained messages */
#include "core/storage/retained.h"

#include "base/clock.h"
#include "base/container.h"
#include "core/common/core.h"
#include "core/memory/memory.h"
#include "core/memory/reserve.h"
#include "route/tree.h"
#include "run/scanlock.h"
#include "run/worker.h"

#include <stdatomic.h>
#include <string.h>

#include <internal/inside.h>
#include <vibemq/hash.h>
#include <vibemq/log.h>

typedef struct {
	GList   link;     /* its data is the message */
	int64_t since_ms; /* monotonic: when the topic was cleared, as far as this node knows */
} Tombstone;

/* While new topics are refused, each client may still begin so many. Clients with the same hash share them. */
#define SPARE_TOPICS 16
#define SPARE_HASHES 4096

struct Retained {
	ScanLock    lock;
	TreeNode *root;         /* values are VmqMsg */
	unsigned  n;            /* messages, without tombstones */
	atomic_uint max_messages; /* and as many tombstones; 0: no limit */
	uint64_t  newest;       /* the number of the message that was stored last */

	const char  *origin; /* retained_set_origin(), interned; NULL: core.node_id */
	RetainedSums sums;

	uint8_t *
		n_spare_topics; /* that are begun, by hash; NULL while new topics are not refused */

	GQueue      tombstones;   /* their links, in the order in which they were stored */
	GHashTable *tombstone_of; /* message -> its Tombstone */
	size_t      tombstone_bytes;

	TurnTask        sweep;
	RetainedCursor *sweep_cursor; /* NULL: no sweep is running */
	int64_t         confirmed_ms; /* retained_set_confirmed() */
	int64_t         cutoff_ms;    /* The sweep removes what was cleared until then. */
	_Atomic int64_t forgotten_ms; /* the latest cutoff so far */
};

static void
unref_msg(void *msg)
{
	vmq_msg_unref(msg);
}

static void on_sweep(TurnTask *task);

Retained *
retained_new(unsigned max_messages)
{
	Retained *store = g_new0(Retained, 1);

	store->lock = (ScanLock) SCANLOCK_INIT;
	store->root = tree_new();
	store->max_messages = max_messages;
	store->tombstone_of = g_hash_table_new_full(NULL, NULL, NULL, g_free);
	store->sweep.run = on_sweep;
	store->confirmed_ms = INT64_MAX;
	store->forgotten_ms = INT64_MIN;
	return store;
}

void
retained_free(Retained *store)
{
	if (store == NULL)
		return;
	tree_free(store->root, unref_msg);
	g_hash_table_unref(store->tombstone_of);
	retained_cursor_free(store->sweep_cursor);
	g_free(store->sums.slices);
	g_free(store->n_spare_topics);
	g_free(store);
}

void
retained_set_max(Retained *store, unsigned max_messages)
{
	store->max_messages = max_messages;
}

unsigned
retained_get_max(Retained *store)
{
	return store->max_messages;
}

static bool
is_tombstone(const VmqMsg *msg)
{
	return msg->payload_size == 0;
}

static const char *
own_origin(const Retained *store)
{
	return store->origin != NULL ? store->origin : core.node_id;
}

static const char *
origin_of(const Retained *store, const VmqMsg *msg)
{
	const char *origin = msg_origin(msg);

	return origin != NULL ? origin : own_origin(store);
}

/*
 * Above 0: `a` is later; 0: they are the same message. If two stamps are equal, the names of the
 * nodes decide, so that all nodes choose the same message.
 */
static int
compare(const Retained *store, const VmqMsg *a, const VmqMsg *b)
{
	if (a->stamp != b->stamp)
		return a->stamp > b->stamp ? 1 : -1;
	return g_strcmp0(origin_of(store, a), origin_of(store, b));
}

static bool
has_same_content(const VmqMsg *a, const VmqMsg *b)
{
	VmqBytes one = msg_rest(a), other = msg_rest(b);

	return a->qos == b->qos && one.size == other.size &&
	       memcmp(one.data, other.data, one.size) == 0;
}

/* So one client's loop does not keep a new device from retaining its state. A loop also reconnects. */
static bool
take_spare_topic(Retained *store, const VmqMsg *msg)
{
	const char *id = vmq_msg_get_client_id(msg);

	if (store->n_spare_topics == NULL)
		store->n_spare_topics = g_malloc0(SPARE_HASHES);

	uint8_t *n = &store->n_spare_topics[vmq_str_hash(id != NULL ? id : "") % SPARE_HASHES];

	if (*n == SPARE_TOPICS ||
	    growth_get_allowance() <= MAX(msg_bytes(msg), GROWTH_LEAST_ALLOWANCE))
		return false;
	++*n;
	return true;
}

/* Returns RETAINED_CHANGED if there is room for the message. */
static RetainedResult
check_room(Retained *store, const VmqMsg *msg, const VmqMsg *old)
{
	bool is_additional = old == NULL || is_tombstone(old);

	if (is_tombstone(msg) || topic_is_sys(msg_topic(msg)))
		return RETAINED_CHANGED;
	if (is_additional && store->max_messages != 0 && store->n >= store->max_messages)
		return RETAINED_FULL;
	/* A stand-in may bring the last copy, so its own memory must not be the reason to refuse that. */
	if ((msg_origin(msg) != NULL ? memory_is_exhausted() : memory_is_short()) &&
	    (is_additional || msg_bytes(msg) > msg_bytes(old)))
		return RETAINED_NO_MEMORY;
	if (msg_origin(msg) != NULL)
		return RETAINED_CHANGED;
	if (!is_additional)
		return growth_is_stopped(GROWTH_RETAINED) && msg_bytes(msg) > msg_bytes(old) &&
		                       memory_refuses(GROWTH_RETAINED,
		                                      msg_bytes(msg) - msg_bytes(old))
		               ? RETAINED_NO_MEMORY
		               : RETAINED_CHANGED;
	if ((reserve_level == RESERVE_OVER && !msg->is_will) ||
	    memory_stops_growth(GROWTH_RETAINED))
		return take_spare_topic(store, msg) ? RETAINED_CHANGED : RETAINED_NO_MEMORY;
	if (reserve_level != RESERVE_OVER)
		g_clear_pointer(&store->n_spare_topics, g_free);
	return RETAINED_CHANGED;
}

/* The number is read without the lock, so a reader may see a change a little late. */
static void
set_number(VmqMsg *msg, uint64_t number)
{
	atomic_store_explicit(&msg->retained_as, number, memory_order_relaxed);
}

static uint64_t
number_of(const VmqMsg *msg)
{
	return atomic_load_explicit(&msg->retained_as, memory_order_relaxed);
}

/* ---- storing and removing, with the lock held for writing ---- */

/*
 * The time at which a topic was cleared. For a new tombstone this is the present time of our own
 * clock, because the clocks of nodes may differ by days. For one that another node sends again it
 * is the time in the stamp: otherwise the tombstone would seem new each time, and would never be
 * removed. The tombstone of an expired message counts from the expiry.
 */
static int64_t
cleared_ms(const VmqMsg *msg)
{
	if (msg_is_expired(msg, clock_monotonic_ms()))
		return msg->expires_ms;

	int64_t age_ms =
		msg->repeat != VMQ_REPEAT_NO ? clock_wall_ms() - (int64_t) (msg->stamp >> 16) : 0;

	return clock_monotonic_ms() - MAX(age_ms, 0);
}

static void
add_tombstone(Retained *store, VmqMsg *msg)
{
	Tombstone *tombstone = g_new0(Tombstone, 1);

	tombstone->link.data = msg;
	tombstone->since_ms = cleared_ms(msg);
	g_queue_push_tail_link(&store->tombstones, &tombstone->link);
	g_hash_table_insert(store->tombstone_of, msg, tombstone);
	store->tombstone_bytes += msg_bytes(msg);
}

static void
remove_tombstone(Retained *store, VmqMsg *msg)
{
	Tombstone *tombstone = g_hash_table_lookup(store->tombstone_of, msg);

	g_queue_unlink(&store->tombstones, &tombstone->link);
	g_hash_table_remove(store->tombstone_of, msg);
	store->tombstone_bytes -= msg_bytes(msg);
}

/* Other topics seldom share the levels beyond the first few. Each is a node with an edge. */
#define SHARED_LEVELS 8

/* The store has got the topic (1), or has lost it (-1). */
static void
count_levels(const TreePath *path, int sign)
{
	if (path->n <= SHARED_LEVELS)
		return;

	size_t bytes = (size_t) (path->n - SHARED_LEVELS) * 2 * sizeof(TreeNode);

	growth_count(GROWTH_RETAINED, true, sign * (int64_t) bytes);
	if (sign > 0)
		memory_allocated(bytes);
}

/* The tree has the topic once more, and a node for it. */
static int64_t
weigh(const VmqMsg *msg)
{
	return (int64_t) (msg_bytes(msg) + msg_topic(msg).size + 2 * sizeof(TreeNode));
}

static void
store_msg(Retained *store, TreeNode *node, VmqMsg *msg)
{
	node->value = vmq_msg_ref(msg);
	set_number(msg, ++store->newest);
	reserve_count_retained(1, msg->payload_size);
	growth_count(GROWTH_RETAINED, true, weigh(msg));
	retained_sums_count(&store->sums, msg, origin_of(store, msg), 1);
	if (is_tombstone(msg)) {
		add_tombstone(store, msg);
	} else if (!topic_is_sys(msg_topic(msg))) {
		store->n++;
	}
}

/* Returns the message that was stored there, with the store's reference; NULL: none. */
static VmqMsg *
remove_msg(Retained *store, TreeNode *node)
{
	VmqMsg *msg = g_steal_pointer(&node->value);

	if (msg == NULL)
		return NULL;
	set_number(msg, 0);
	reserve_count_retained(-1, msg->payload_size);
	growth_count(GROWTH_RETAINED, true, -weigh(msg));
	retained_sums_count(&store->sums, msg, origin_of(store, msg), -1);
	if (is_tombstone(msg)) {
		remove_tombstone(store, msg);
	} else if (!topic_is_sys(msg_topic(msg))) {
		store->n--;
	}
	return msg;
}

/* The most that the tombstones of a single broker may use. */
#define SINGLE_TOMBSTONE_BYTES ((size_t) 128 * 1024)

static void
limit_tombstones(Retained *store)
{
	while ((store->max_messages != 0 && store->tombstones.length > store->max_messages) ||
	       (core.node_id == NULL && store->tombstone_bytes > SINGLE_TOMBSTONE_BYTES)) {
		TREE_PATH(path, msg_topic(store->tombstones.head->data));
		TreeNode *node = tree_find(store->root, path);

		count_levels(path, -1);
		vmq_msg_unref(remove_msg(store, node));
		tree_prune(node);
		/* After a reload, a node may be far above its limit. That is too much work for one call. */
		if (core.node_id != NULL)
			break;
	}
}

/*
 * A tombstone keeps out older messages, which only other nodes can have. It is also needed if no
 * message was retained here, because the one that was cleared may still arrive.
 * A single broker needs one only to repeat a clearing that has overtaken a message of another worker.
 */
static bool
needs_tombstone(const VmqMsg *msg, const VmqMsg *old)
{
	if (core.node_id == NULL)
		return old != NULL && is_tombstone(msg) && msg->qos == 1 && vmq_workers() > 1;
	return !topic_is_sys(msg_topic(msg)) && (old != NULL || !memory_is_short());
}

/*
 * Nodes sweep at different times. If they took back the tombstones that they have forgotten, they
 * would hand them to each other for ever.
 */
static bool
is_overdue(const Retained *store, const VmqMsg *tombstone)
{
	return tombstone->repeat != VMQ_REPEAT_NO && cleared_ms(tombstone) <= store->forgotten_ms;
}

typedef enum { MSG_NEW, MSG_STAMPED, MSG_RESTORED, MSG_WILL } MsgKind;

/* See retained_set_will(). */
static bool
may_be_of_client(const Retained *store, const VmqMsg *present, const VmqMsg *will, uint64_t newest)
{
	return present->stamp > will->stamp &&
	       g_strcmp0(origin_of(store, present), own_origin(store)) != 0 &&
	       (number_of(present) > newest || present->repeat != VMQ_REPEAT_NO);
}

/* `newest` is for MSG_WILL only. */
static RetainedResult
replace(Retained *store, VmqMsg *msg, MsgKind kind, uint64_t newest, const TreePath *path,
        VmqMsg **old)
{
	TreeNode     *node = tree_find(store->root, path);
	const VmqMsg *present = node != NULL ? node->value : NULL;

	/* A single broker may have no tombstone, but its journal and its sessions compare the stamps. */
	if ((kind == MSG_WILL || (kind == MSG_NEW && present == NULL)) && core.node_id == NULL)
		msg->stamp = clock_stamp_new();
	if (present != NULL &&
	    (kind == MSG_NEW ||
	     (kind == MSG_WILL && !may_be_of_client(store, present, msg, newest))))
		msg->stamp = MAX(msg->stamp, present->stamp + 1);

	/* The tombstones of a single broker keep nothing out, not even a message from a backup. */
	bool has_rival = present != NULL && (core.node_id != NULL || !is_tombstone(present));
	int  order = has_rival ? compare(store, msg, present) : 1;

	if (order <= 0)
		return RETAINED_STALE;

	RetainedResult refusal =
		kind != MSG_RESTORED ? check_room(store, msg, present) : RETAINED_CHANGED;

	if (refusal != RETAINED_CHANGED)
		return refusal;

	/* A message that is sent again is delivered only if its content is new. */
	if (msg->repeat == VMQ_REPEAT_DELIVER &&
	    (present != NULL ? has_same_content(msg, present) : is_tombstone(msg)))
		msg->repeat = VMQ_REPEAT_STORE;

	if (kind == MSG_NEW && present != NULL)
		msg->is_change = true;

	bool is_kept = !is_tombstone(msg) || (needs_tombstone(msg, present) &&
	                                      (present != NULL || !is_overdue(store, msg)));

	if (is_kept != (present != NULL))
		count_levels(path, is_kept ? 1 : -1);
	if (is_kept && node == NULL)
		node = tree_insert(store->root, path);
	if (node != NULL)
		*old = remove_msg(store, node);
	if (is_kept)
		store_msg(store, node, msg);
	else if (node != NULL)
		tree_prune(node);
	limit_tombstones(store);
	return RETAINED_CHANGED;
}

/* A tombstone needs no properties. */
static VmqMsg *
make_tombstone(const VmqMsg *msg)
{
	VmqDraft draft = VMQ_DRAFT_INIT;

	draft.topic = msg_topic(msg);
	draft.retain = true;
	draft.qos = is_tombstone(msg) ? msg->qos : 0;
	draft.publisher.worker = msg->publisher.worker;
	draft.origin = msg_origin(msg);
	draft.stamp = msg->stamp;
	draft.repeat = msg->repeat;
	return msg_freeze(&draft, 0);
}

static RetainedResult
set(Retained *store, VmqMsg *msg, MsgKind kind, uint64_t newest)
{
	VmqMsg *old = NULL;
	VmqMsg *kept = is_tombstone(msg) && msg->properties_size > 0 ? make_tombstone(msg)
	                                                             : vmq_msg_ref(msg);

	TREE_PATH(path, msg_topic(msg));
	scanlock_write(&store->lock);
	RetainedResult result = replace(store, kept, kind, newest, path, &old);

	scanlock_done(&store->lock);
	if (kept != msg) { /* only then: other threads may already read a stored `msg` */
		msg->stamp = kept->stamp;
		msg->repeat = kept->repeat;
	}
	vmq_msg_unref(old);
	vmq_msg_unref(kept);
	return result;
}

RetainedResult
retained_set(Retained *store, VmqMsg *msg, bool is_new)
{
	return set(store, msg, is_new ? MSG_NEW : MSG_STAMPED, 0);
}

RetainedResult
retained_set_will(Retained *store, VmqMsg *msg, uint64_t newest)
{
	return set(store, msg, MSG_WILL, newest);
}

/* `tombstone` takes the place and the number of the message; NULL: nothing stays. */
static void
remove_if_current(Retained *store, const VmqMsg *msg, VmqMsg *tombstone)
{
	VmqMsg *old = NULL;

	TREE_PATH(path, msg_topic(msg));
	scanlock_write(&store->lock);
	TreeNode *node = tree_find(store->root, path);
	uint64_t  number = number_of(msg);

	if (node != NULL && node->value == msg) {
		old = remove_msg(store, node);
		if (tombstone != NULL) {
			store_msg(store, node, tombstone);
			set_number(tombstone, number);
			limit_tombstones(store);
		} else {
			count_levels(path, -1);
			tree_prune(node);
		}
	}
	scanlock_done(&store->lock);
	vmq_msg_unref(old);
}

/*
 * The tombstone has the stamp and origin of the message, and so its checksum. Therefore a node that
 * still has the message sees no difference. The journal needs no record, as it has the time of expiry.
 */
static void
remove_if_expired(Retained *store, const VmqMsg *msg, int64_t now_ms)
{
	/* While the journal lacks the message, it has an older one that a restart would bring back. */
	if (!msg_is_expired(msg, now_ms) || is_tombstone(msg) || msg->round == ROUND_UNWRITTEN)
		return;

	g_autoptr(VmqMsg) tombstone = needs_tombstone(msg, msg) ? make_tombstone(msg) : NULL;

	if (tombstone != NULL)
		tombstone->expires_ms = msg->expires_ms;
	remove_if_current(store, msg, tombstone);
}

void
retained_restore(Retained *store, VmqMsg *msg)
{
	set(store, msg, MSG_RESTORED, 0);
	remove_if_expired(store, msg, clock_monotonic_ms());
}

uint64_t
retained_newest(Retained *store)
{
	scanlock_read(&store->lock);
	uint64_t newest = store->newest;

	scanlock_done(&store->lock);
	return newest;
}

bool
retained_is_later(const VmqMsg *msg, uint64_t number)
{
	return number_of(msg) > number;
}

bool
retained_is_current(const VmqMsg *msg)
{
	return number_of(msg) != 0;
}

/* ---- finding ---- */

VmqMsg *
retained_find(Retained *store, VmqBytes topic)
{
	TREE_PATH(path, topic);
	scanlock_read(&store->lock);
	const TreeNode *node = tree_find(store->root, path);
	VmqMsg         *msg = node != NULL && node->value != NULL ? vmq_msg_ref(node->value) : NULL;

	scanlock_done(&store->lock);
	return msg;
}

VmqMsg *
vmq_retained_find(VmqBytes topic)
{
	VmqMsg *msg = retained_find(core.retained, topic);

	if (msg != NULL && (is_tombstone(msg) || msg_is_expired(msg, clock_monotonic_ms())))
		g_clear_pointer(&msg, vmq_msg_unref);
	return msg;
}

struct RetainedCursor {
	TreePath *filter;
	char     *text;    /* of the filter; its levels point into it */
	char     *last;    /* the topic that was visited last; NULL: none */
	unsigned  n_plain; /* levels of the filter without a "#" at its end */
	uint64_t  newest;
	bool      has_hash_sign;
	bool      is_repeated; /* visit `last` once more */
	bool      finds_all;   /* tombstones and expired messages, too */
	bool      is_over;
};

/* A node of the tree, and how many levels lead to it. */
typedef struct {
	const TreeNode *node;
	unsigned        depth;
} Place;

static bool
is_wildcard(const TreeLevel *level, char sign)
{
	return level->text.size == 1 && level->text.data[0] == (uint8_t) sign;
}

RetainedCursor *
retained_cursor_new(const char *filter, uint64_t newest)
{
	RetainedCursor *cursor = g_new0(RetainedCursor, 1);

	cursor->text = g_strdup(filter != NULL ? filter : "#");
	cursor->filter = g_malloc(tree_path_bytes(tree_count_levels(vmq_bytes(cursor->text))));
	tree_path_cut(cursor->filter, vmq_bytes(cursor->text));
	cursor->has_hash_sign = is_wildcard(&cursor->filter->levels[cursor->filter->n - 1], '#');
	cursor->n_plain = cursor->filter->n - cursor->has_hash_sign;
	cursor->newest = newest;
	cursor->finds_all = filter == NULL;
	return cursor;
}

void
retained_cursor_free(RetainedCursor *cursor)
{
	if (cursor == NULL)
		return;
	g_free(cursor->filter);
	g_free(cursor->text);
	g_free(cursor->last);
	g_free(cursor);
}

/*
 * A wildcard at the first level does not match topics that begin with $ [MQTT-4.7.2-1]. There may
 * be very many of them, so the cursor still visits their first levels, and counts each as a step.
 */
static bool
is_hidden(const RetainedCursor *cursor, const Place *place)
{
	const TreeLevel *first = &cursor->filter->levels[0];

	return !cursor->finds_all && place->depth == 1 && place->node->level_size > 0 &&
	       place->node->level[0] == '$' && (is_wildcard(first, '+') || is_wildcard(first, '#'));
}

void
retained_cursor_set_newest(RetainedCursor *cursor, uint64_t newest)
{
	cursor->newest = newest;
}

void
retained_cursor_return_to(RetainedCursor *cursor, VmqBytes topic)
{
	g_free(cursor->last);
	cursor->last = g_strndup((const char *) topic.data, topic.size);
	cursor->is_repeated = true;
	cursor->is_over = false;
}

/* Adds the message of a node if the cursor is to find it. Returns its size, or 0. */
static size_t
take(const RetainedCursor *cursor, const Place *place, int64_t now_ms, GPtrArray *found)
{
	VmqMsg *msg = place->node->value;

	/* "a/#" matches "a" too [MQTT-4.7.1-2]. */
	if (msg == NULL || is_hidden(cursor, place) ||
	    (cursor->has_hash_sign ? place->depth < cursor->n_plain
	                           : place->depth != cursor->n_plain))
		return 0;
	if (number_of(msg) > cursor->newest || (is_tombstone(msg) && core.node_id == NULL))
		return 0;
	if (!cursor->finds_all && (is_tombstone(msg) || msg_is_expired(msg, now_ms)))
		return 0;
	g_ptr_array_add(found, vmq_msg_ref(msg));
	return msg_bytes(msg);
}

/*
 * Moves `place` to its next child after `level` that the filter allows, or to the first one if
 * `level` is NULL. Returns false if there is none.
 */
static bool
go_to_child(const RetainedCursor *cursor, Place *place, const TreeLevel *level)
{
	const TreeLevel *wanted =
		place->depth < cursor->n_plain ? &cursor->filter->levels[place->depth] : NULL;
	const TreeNode *child;

	if ((wanted == NULL && !cursor->has_hash_sign) || is_hidden(cursor, place))
		return false;
	if (wanted != NULL && !is_wildcard(wanted, '+'))
		child = level == NULL ? tree_child(place->node, wanted) : NULL;
	else
		child = tree_child_after(place->node, level);
	if (child == NULL)
		return false;
	*place = (Place){child, place->depth + 1};
	return true;
}

/* Moves `place` to the next node that is not below it. Returns false at the end. */
static bool
leave_branch(const RetainedCursor *cursor, Place *place)
{
	while (place->node->parent != NULL) {
		TreeLevel level = tree_level(place->node);

		*place = (Place){place->node->parent, place->depth - 1};
		if (go_to_child(cursor, place, &level))
			return true;
	}
	return false;
}

/*
 * Finds the node after the topic that was visited last, which may no longer exist. Returns false at
 * the end.
 */
static bool
find_place(const Retained *store, const RetainedCursor *cursor, Place *place)
{
	*place = (Place){store->root, 0};
	if (cursor->last == NULL)
		return go_to_child(cursor, place, NULL);

	TREE_PATH(last, vmq_bytes(cursor->last));
	for (unsigned i = 0; i < last->n; i++) {
		const TreeNode *child = tree_child(place->node, &last->levels[i]);

		if (child == NULL)
			return go_to_child(cursor, place, &last->levels[i]) ||
			       leave_branch(cursor, place);
		*place = (Place){child, place->depth + 1};
	}
	return cursor->is_repeated || go_to_child(cursor, place, NULL) ||
	       leave_branch(cursor, place);
}

/*
 * A call stops when it has found this much. Otherwise a client that reads slowly would keep many
 * large messages in memory that have since been replaced.
 */
#define BYTES_AT_ONCE (256 * 1024)

unsigned
retained_cursor_go_on(Retained *store, RetainedCursor *cursor, unsigned most, GPtrArray *found)
{
	unsigned n = 0;
	size_t   n_bytes = 0;
	int64_t  now_ms = clock_monotonic_ms();
	Place    place;

	if (cursor->is_over)
		return 0;
	scanlock_scan(&store->lock);
	cursor->is_over = !find_place(store, cursor, &place);
	cursor->is_repeated = false;
	while (!cursor->is_over) {
		n_bytes += take(cursor, &place, now_ms, found);
		if (++n == most || n_bytes >= BYTES_AT_ONCE)
			break;
		cursor->is_over =
			!go_to_child(cursor, &place, NULL) && !leave_branch(cursor, &place);
	}
	g_free(cursor->last);
	cursor->last = cursor->is_over ? NULL : tree_text(place.node);
	scanlock_scan_done(&store->lock);
	return MAX(n, 1);
}

/* The most steps while holding the lock, so that other threads can store messages in between. */
#define STEPS_AT_ONCE 1000

GPtrArray *
retained_collect(Retained *store, const char *filter, uint64_t newest)
{
	GPtrArray      *found = g_ptr_array_new_with_free_func(unref_msg);
	RetainedCursor *cursor = retained_cursor_new(filter, newest);

	while (retained_cursor_go_on(store, cursor, STEPS_AT_ONCE, found) > 0)
		;
	retained_cursor_free(cursor);
	return found;
}

/* ---- sweeping ---- */

/* The time at which the topic was cleared or the message expires; INT64_MAX: neither. */
static int64_t
dead_since(Retained *store, const VmqMsg *msg)
{
	if (!is_tombstone(msg))
		return msg->expires_ms != 0 ? msg->expires_ms : INT64_MAX;
	scanlock_read(&store->lock);
	const Tombstone *tombstone = g_hash_table_lookup(store->tombstone_of, msg);
	int64_t          since_ms = tombstone != NULL ? tombstone->since_ms : INT64_MAX;

	scanlock_done(&store->lock);
	return since_ms;
}

#define SWEEP_STEPS  500 /* the most that are taken at a time */
#define REMOVE_STEPS 4   /* for removing one message */

/* False: the sweep is complete. */
static bool
sweep_some(Retained *store)
{
	g_autoptr(GPtrArray) some = g_ptr_array_new_with_free_func(unref_msg);
	unsigned most = MIN(worker_steps_left(worker_here()), SWEEP_STEPS);
	unsigned n = retained_cursor_go_on(store, store->sweep_cursor, most, some);
	int64_t  now_ms = clock_monotonic_ms();

	worker_take_steps(worker_here(), n);
	for (guint i = 0; i < some->len; i++) {
		const VmqMsg *msg = some->pdata[i];

		if (dead_since(store, msg) <= store->cutoff_ms)
			remove_if_current(store, msg, NULL);
		else
			remove_if_expired(store, msg, now_ms);
		if (!retained_is_current(msg))
			worker_take_steps(worker_here(), REMOVE_STEPS);
	}
	return n > 0;
}

static void
on_sweep(TurnTask *task)
{
	Retained *store = container_of(task, Retained, sweep);

	while (worker_steps_left(worker_here()) > 0)
		if (!sweep_some(store)) {
			g_clear_pointer(&store->sweep_cursor, retained_cursor_free);
			return;
		}
	worker_at_turn_end(worker_here(), TURN_WORK, task);
}

void
retained_set_confirmed(Retained *store, int64_t until_ms)
{
	store->confirmed_ms = until_ms;
}

/* The tombstones that wait for another node may take this part of limits.memory_limit. */
#define WAITING_DIVISOR 16

/* The same without a limit. */
#define WAITING_BYTES ((uint64_t) 64 * 1024 * 1024)

/* Returns the time up to which the age of tombstones counts. */
static int64_t
find_end_of_ageing(Retained *store, int64_t ttl_ms)
{
	int64_t now_ms = clock_monotonic_ms();

	if (store->confirmed_ms >= now_ms)
		return now_ms;

	uint64_t limit = core_limits()->memory_limit;
	uint64_t most = limit != 0 ? limit / WAITING_DIVISOR : WAITING_BYTES;

	scanlock_read(&store->lock);
	const Tombstone *oldest = store->tombstones.head != NULL
	                                  ? container_of(store->tombstones.head, Tombstone, link)
	                                  : NULL;
	bool             is_full = store->tombstone_bytes > most;
	bool             has_old = oldest != NULL && oldest->since_ms <= now_ms - ttl_ms;

	scanlock_done(&store->lock);
	if (!is_full)
		return store->confirmed_ms;
	if (has_old && store->confirmed_ms < now_ms - ttl_ms)
		vmq_warn_limited(
			3600000, "retained",
			"the records of cleared topics take over %" G_GUINT64_FORMAT " KiB, so "
			"those older than retained_tombstone_ttl are dropped, although a node "
			"may have missed them. When it returns, it can bring cleared retained "
			"messages back: start it soon, or raise limits.memory_limit",
			most / 1024);
	return now_ms;
}

void
retained_sweep(Retained *store, int64_t ttl_ms)
{
	if (store->sweep_cursor != NULL)
		return;
	store->sweep_cursor = retained_cursor_new(NULL, RETAINED_ALL);
	store->cutoff_ms = find_end_of_ageing(store, ttl_ms) - ttl_ms;
	store->forgotten_ms = MAX(store->forgotten_ms, store->cutoff_ms);
	on_sweep(&store->sweep);
}

unsigned
retained_count(Retained *store)
{
	scanlock_read(&store->lock);
	unsigned n = store->n;

	scanlock_done(&store->lock);
	return n;
}

/* ---- checksums ---- */

void
retained_set_origin(Retained *store, const char *origin)
{
	RetainedCursor *all = retained_cursor_new(NULL, RETAINED_ALL);
	Place           place = {store->root, 0};

	scanlock_write(&store->lock);
	store->origin = g_intern_string(origin);
	g_free(store->sums.slices);
	store->sums = (RetainedSums){
		.slices = g_malloc0_n(VMQ_RETAINED_PARTS, sizeof(*store->sums.slices))};
	while (go_to_child(all, &place, NULL) || leave_branch(all, &place)) {
		const VmqMsg *msg = place.node->value;

		if (msg != NULL)
			retained_sums_count(&store->sums, msg, origin_of(store, msg), 1);
	}
	scanlock_done(&store->lock);
	retained_cursor_free(all);
}

static void
copy_sums(Retained *store, uint64_t *to, const uint64_t *from, size_t n)
{
	scanlock_read(&store->lock);
	memcpy(to, from, n * sizeof(*to));
	scanlock_done(&store->lock);
}

void
retained_sums(Retained *store, uint64_t sums[VMQ_RETAINED_PARTS])
{
	copy_sums(store, sums, store->sums.parts, VMQ_RETAINED_PARTS);
}

void
retained_slice_sums(Retained *store, unsigned part, uint64_t sums[VMQ_PART_SLICES])
{
	g_assert(part < VMQ_RETAINED_PARTS && store->sums.slices != NULL);
	copy_sums(store, sums, store->sums.slices[part], VMQ_PART_SLICES);
}

void
retained_slice_totals(Retained *store, uint64_t totals[VMQ_RETAINED_PARTS])
{
	copy_sums(store, totals, store->sums.totals, VMQ_RETAINED_PARTS);
}
