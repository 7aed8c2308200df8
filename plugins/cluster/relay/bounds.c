/* SPDX-License-Identifier: Apache-2.0 */
/* bounds.c - carries the bounds of keyed groups between this node and a peer */
#include "relay/bounds.h"

#include "relay/dialler.h"
#include "relay/outbox.h"

#include <vibemq/hash.h>

/* A group has this until the peer was sent VMQ_JOBS_NONE. */
typedef struct {
	VmqStamp sent, latest;
	bool     is_due; /* `latest` is still to be sent. */
	VmqStamp next;   /* This is sent when the spool has sent all before the number `end`. */
	uint64_t end;    /* 0: there is no `next`. */
} Telling;

struct Bounds {
	Peer       *peer;
	GHashTable *tellings; /* by group */
	GHashTable *heard;    /* For each group with a bound, the uint32_t count of its jobs. */
	bool        has_unsent;
};

/* Spares the jobs of groups without a key the hashing. */
static void *
find(GHashTable *table, const char *group)
{
	return g_hash_table_size(table) > 0 ? g_hash_table_lookup(table, group) : NULL;
}

/* ---- sending ---- */

static void
send_bound(const Bounds *bounds, const char *group, Telling *telling, VmqStamp bound)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();

	frame_put_bound(frame, group, bound);
	link_send(peer_get_dialled(bounds->peer), frame);
	vmq_counter_add(bounds->peer->cluster->counters.bounds_out, 1);
	telling->sent = bound;
	telling->end = 0;
}

/* Returns whether the group needs its Telling no more. */
static gboolean
flush_group(gpointer group, gpointer value, gpointer data)
{
	Bounds     *bounds = data;
	Telling    *telling = value;
	const Peer *peer = bounds->peer;
	const Link *link = peer_get_dialled(peer);

	if (link == NULL || !link_can(link, CLUSTER_CAP_BOUNDS))
		return TRUE;
	while ((telling->is_due || telling->end != 0) &&
	       link_get_unsent(link) < peer->cluster->max_unsent_bytes) {
		if (telling->end == 0 || telling->latest < telling->next) {
			telling->next = telling->latest;
			telling->is_due = false;
		}
		if (spool_has_sent(peer_get_spool(peer), &telling->end)) {
			send_bound(bounds, group, telling, telling->next);
		} else if (telling->next < telling->sent && telling->sent > VMQ_JOBS_UNASSIGNED) {
			/* The peer has to stop now, and the spool may have even older jobs. */
			send_bound(bounds, group, telling, VMQ_JOBS_UNASSIGNED);
			telling->is_due = true;
		} else {
			break;
		}
	}
	bounds->has_unsent |= telling->is_due || telling->end != 0;
	return telling->sent == VMQ_JOBS_NONE && telling->latest == VMQ_JOBS_NONE;
}

void
peer_flush_bounds(Peer *peer)
{
	Bounds *bounds = peer->bounds;

	if (!bounds->has_unsent)
		return;
	bounds->has_unsent = false;
	g_hash_table_foreach_remove(bounds->tellings, flush_group, bounds);
}

void
bounds_update(Bounds *bounds, const VmqGroupBounds *state)
{
	Telling     *telling = g_hash_table_lookup(bounds->tellings, state->group);
	VmqToldBound told = {.bound = state->for_others};

	for (guint i = 0; i < state->told->len; i++)
		if (vmq_addr_equal(g_array_index(state->told, VmqToldBound, i).sink,
		                   peer_get_sink(bounds->peer)))
			told = g_array_index(state->told, VmqToldBound, i);
	if (telling == NULL && told.bound == VMQ_JOBS_NONE)
		return;
	if (telling == NULL) {
		telling = g_memdup2(&(Telling){VMQ_JOBS_NONE, VMQ_JOBS_NONE}, sizeof(Telling));
		g_hash_table_insert(bounds->tellings, g_strdup(state->group), telling);
	}
	telling->is_due |= told.is_repeated || told.bound != telling->latest;
	telling->latest = told.bound;
	if (flush_group(state->group, telling, bounds))
		g_hash_table_remove(bounds->tellings, state->group);
}

static void
update_group(G_GNUC_UNUSED gpointer group, gpointer state, gpointer bounds)
{
	bounds_update(bounds, state);
}

void
bounds_restart(Bounds *bounds)
{
	g_hash_table_remove_all(bounds->tellings);
	g_hash_table_foreach(bounds->peer->cluster->bounds, update_group, bounds);
}

void
bounds_note_sent(Bounds *bounds, const char *group)
{
	Telling *telling = find(bounds->tellings, group);

	if (telling != NULL)
		telling->is_due = bounds->has_unsent = true;
}

/* ---- receiving ---- */

void
bounds_take(Bounds *bounds, const Frame *frame)
{
	g_autofree char *group = g_strndup((const char *) frame->topic.data, frame->topic.size);

	if (group == NULL || !g_str_has_prefix(group, "$share/") || !vmq_filter_is_valid(group))
		return;

	uint32_t     *n = find(bounds->heard, group);
	VmqHeardBound heard = {bounds, frame->number, n != NULL ? *n : 0};

	if (!vmq_group_hear_bound(group, bounds->peer->name, heard) || heard.bound == VMQ_JOBS_NONE)
		g_hash_table_remove(bounds->heard, group);
	else if (n == NULL)
		g_hash_table_insert(bounds->heard, g_steal_pointer(&group), g_new0(uint32_t, 1));
}

void
bounds_note_received(Bounds *bounds, const char *group)
{
	uint32_t *n = find(bounds->heard, group);

	if (n != NULL)
		(*n)++;
}

static gboolean
forget_group(gpointer group, G_GNUC_UNUSED gpointer n, gpointer bounds)
{
	vmq_group_hear_bound(group, "", (VmqHeardBound){bounds, VMQ_JOBS_NONE});
	return TRUE;
}

void
bounds_forget(Bounds *bounds)
{
	g_hash_table_foreach_remove(bounds->heard, forget_group, bounds);
}

/* The jobs that have come since the bound which the queue has seen count, too. */
bool
bounds_get_credit(const Bounds *bounds, const char *group, VmqHeardBound *credit)
{
	const VmqGroupBounds *state = find(bounds->peer->cluster->bounds, group);
	const uint32_t       *n = find(bounds->heard, group);

	for (guint i = 0; state != NULL && n != NULL && i < state->heard->len; i++) {
		*credit = g_array_index(state->heard, VmqHeardBound, i);
		credit->n_older += *n - credit->n_received;
		if (credit->node == bounds)
			return true;
	}
	return false;
}

/* ---- life ---- */

Bounds *
bounds_new(Peer *peer)
{
	Bounds bounds = {peer, g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free),
	                 g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free)};

	return g_memdup2(&bounds, sizeof(bounds));
}

void
bounds_free(Bounds *bounds)
{
	if (!vmq_stop_is_requested())
		bounds_forget(bounds);
	g_hash_table_unref(bounds->tellings);
	g_hash_table_unref(bounds->heard);
	g_free(bounds);
}
