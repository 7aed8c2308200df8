/* SPDX-License-Identifier: Apache-2.0 */
/* groups.c - shared groups that have members on several nodes */
#include "relay/groups/groups.h"

#include "relay/outgoing/spool.h"

#include <internal/bounds.h>
#include <internal/losses.h>
#include <internal/membership.h>
#include <internal/outcome.h>
#include <vibemq/hash.h>
#include <vibemq/log.h>
#include <vibemq/presence.h>

/* Messages without a member are tried again after this time, VMQ_MAX_REFUSALS times at most. */
#define RETRY_MS 100

/* While a journal is absent they are tried without end, and each try writes them again. */
#define ABSENT_RETRY_MS 1000

/* The first frame replaces what the peer knew, and has this many bytes of names at most. */
#define FIRST_BYTES (8 * 1024 * 1024)

/* The frames after it add the other groups. */
#define NEXT_BYTES (32 * 1024)

#define LOG_INTERVAL_MS 10000

struct Groups {
	Cluster    *cluster;
	GroupsTellFunc tell;
	GroupsKnowFunc knows_all_members;
	GHashTable *told;    /* name -> GroupState: what the peers know */
	Spool      *waiting; /* messages without a member */
	VmqAddr sink; /* gets no messages; the journal keeps those that are waiting as its own */
	VmqTimer   *timer;   /* runs while there are any */
};

/* ---- the members on this node ---- */

void
group_state_free(void *state)
{
	g_bytes_unref(((GroupState *) state)->membership);
	g_free(state);
}

static bool
needs_trailer(const GroupState *state)
{
	return state->membership != NULL || state->max_packet != 0;
}

static GByteArray *
describe(const char *name, const GroupState *state)
{
	GByteArray *frame = g_byte_array_new();
	Trailer     trailer = TRAILER_INIT;

	trailer.max_frame = state->max_packet;
	if (state->membership != NULL)
		trailer.membership.data =
			g_bytes_get_data(state->membership, &trailer.membership.size);
	frame_put_group(frame, &(FrameGroup){vmq_bytes(name), state->members},
	                needs_trailer(state) ? &trailer : NULL);
	return frame;
}

static void
send_membership(void *name, void *state, void *link)
{
	if (!needs_trailer(state))
		return;

	g_autoptr(GByteArray) frame = describe(name, state);

	link_send(link, frame);
}

static void
send_part(Link *link, bool is_first, GArray *part)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();

	frame_put_groups(frame, is_first, (const FrameGroup *) part->data, part->len);
	link_send(link, frame);
	g_array_set_size(part, 0);
}

void
groups_send_all(const Groups *groups, Link *link)
{
	g_autoptr(GArray) part = g_array_new(FALSE, FALSE, sizeof(FrameGroup));
	size_t         bytes = 0;
	bool           is_first = true;
	GHashTableIter iter;
	gpointer       name, members;

	if (!link_is_vibemqd(link))
		return;
	g_hash_table_iter_init(&iter, groups->told);
	while (g_hash_table_iter_next(&iter, &name, &members)) {
		FrameGroup group = {vmq_bytes(name), ((const GroupState *) members)->members};

		g_array_append_val(part, group);
		bytes += group.name.size;
		if (bytes >= (is_first ? FIRST_BYTES : NEXT_BYTES)) {
			send_part(link, is_first, part);
			is_first = false;
			bytes = 0;
		}
	}
	if (is_first || part->len > 0)
		send_part(link, is_first, part);
	g_hash_table_foreach(groups->told, send_membership, link);
}

void
groups_update(Groups *groups, const char *name)
{
	static const GroupState none;
	g_autoptr(GBytes) membership = vmq_group_get_membership(name);
	GroupState        now = {vmq_group_count(groups->cluster->host, name), membership,
	                         vmq_group_get_max_packet(name)};
	const GroupState *before = g_hash_table_lookup(groups->told, name);

	if (before == NULL)
		before = &none;

	bool are_alike = membership != NULL && before->membership != NULL
	                         ? g_bytes_equal(membership, before->membership)
	                         : membership == before->membership;

	are_alike &= now.max_packet == before->max_packet;

	bool is_joined = before == &none || (now.members.n_connected > 0 &&
	                                     (before->members.n_connected == 0 || !are_alike));

	if (are_alike && before->members.n_connected == now.members.n_connected &&
	    before->members.n_away == now.members.n_away)
		return;

	g_autoptr(GByteArray) frame = describe(name, &now);

	if (now.members.n_connected + now.members.n_away > 0) {
		now.membership = g_steal_pointer(&membership);
		g_hash_table_insert(groups->told, g_strdup(name), g_memdup2(&now, sizeof(now)));
	} else {
		g_hash_table_remove(groups->told, name);
	}
	groups->tell(groups->cluster, frame, is_joined ? name : NULL);
}

bool
groups_has_told(const Groups *groups, const char *group)
{
	return g_hash_table_contains(groups->told, group);
}

/* ---- messages ---- */

VmqMsg *
groups_copy(const VmqMsg *msg, const char *group, unsigned n_refusals)
{
	VmqDraft draft = {.topic = vmq_msg_get_topic(msg),
	                  .payload = vmq_msg_get_payload(msg),
	                  .properties = vmq_msg_get_properties(msg),
	                  .expiry_s = vmq_msg_get_expiry_s(msg),
	                  .qos = vmq_msg_get_qos(msg),
	                  .retain = vmq_msg_get_retain(msg),
	                  .group = group,
	                  .n_refusals = (uint8_t) MIN(n_refusals, VMQ_MAX_REFUSALS),
	                  .publisher = vmq_msg_get_publisher(msg)};

	VmqMsg *copy = vmq_msg_new_copy(&draft, msg);

	vmq_group_set_returns(group, copy, vmq_group_get_returns(group, msg));
	return copy;
}

static void
count_lost(const Cluster *cluster, const char *group, unsigned n)
{
	vmq_counter_add(cluster->counters.dropped_without_member, n);
	vmq_losses_note(VMQ_LOSS_ROUTINE, &(VmqConsumer){"group", group, NULL}, n,
	                "its last member had left");
	vmq_info_limited(LOG_INTERVAL_MS, "cluster",
	                 "%u messages for group=%s are lost: its last member has left", n, group);
}

void
groups_choose_again(Groups *groups, VmqMsg *msg)
{
	const char *group = vmq_msg_get_group(msg);
	unsigned    n_refusals = vmq_msg_get_refusals(msg), n_dropped;

	if (vmq_msg_get_expiry_s(msg) == 0) {
		vmq_outcome_report(msg, VMQ_OUTCOME_EXPIRED, group, "it had expired");
		return;
	}
	if (n_refusals == VMQ_MAX_REFUSALS) {
		vmq_outcome_report(msg, VMQ_OUTCOME_SESSION_ENDED, group,
		                   "its group has no member left");
		count_lost(groups->cluster, group, 1);
		return;
	}
	if (vmq_group_deliver(groups->cluster->host, group, msg))
		return;

	bool is_sure = groups->knows_all_members(groups->cluster);
	g_autoptr(VmqMsg) later = groups_copy(msg, group, n_refusals + is_sure);

	if (!groups_are_waiting(groups))
		vmq_timer_set(groups->timer, is_sure ? RETRY_MS : ABSENT_RETRY_MS);
	n_dropped = spool_add(groups->waiting, later, NULL);
	if (n_dropped > 0)
		count_lost(groups->cluster, group, n_dropped);
}

static Spool *
new_spool(const Groups *groups)
{
	Spool *spool =
		spool_new(groups->cluster->max_spool_messages, groups->cluster->max_spool_bytes);

	spool_keep(spool, groups->sink, 0);
	return spool;
}

static void
on_timer(void *data)
{
	Groups  *groups = data;
	Spool   *waiting = groups->waiting;
	VmqMsg  *msg;
	uint64_t number;

	groups->waiting = new_spool(groups);
	while ((msg = spool_send(waiting, &number)) != NULL)
		groups_choose_again(groups, msg);
	spool_clear(waiting);
	spool_free(waiting);
}

bool
groups_are_waiting(const Groups *groups)
{
	return spool_get_length(groups->waiting) > 0;
}

/* ---- the journal ---- */

static VmqMsg *
on_get_message(void *data, unsigned i, uint64_t *number)
{
	return spool_get_message(((const Groups *) data)->waiting, i, number);
}

static const VmqSinkOps sink_ops = {.get_message = on_get_message};

void
groups_restore(Groups *groups, const VmqKeptSink *kept)
{
	for (unsigned i = 0; i < kept->n_messages; i++)
		spool_restore(groups->waiting, kept->messages[i], 0);
}

void
groups_start(Groups *groups)
{
	groups->sink = vmq_sink_open(&sink_ops, groups);
	vmq_sink_keep(groups->sink, GROUPS_NAME);
	spool_keep(groups->waiting, groups->sink, 0);
	if (groups_are_waiting(groups))
		vmq_timer_set(groups->timer, RETRY_MS);
}

/* ---- life ---- */

Groups *
groups_new(Cluster *cluster, GroupsTellFunc tell, GroupsKnowFunc knows_all_members)
{
	Groups *groups = g_new0(Groups, 1);

	groups->cluster = cluster;
	cluster->bounds =
		g_hash_table_new_full(vmq_str_hash, g_str_equal, NULL, vmq_group_bounds_free);
	groups->tell = tell;
	groups->knows_all_members = knows_all_members;
	groups->told = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, group_state_free);
	groups->sink = VMQ_ADDR_NONE;
	groups->waiting = new_spool(groups);
	groups->timer = vmq_timer_new(on_timer, groups);
	return groups;
}

void
groups_free(Groups *groups)
{
	if (groups == NULL)
		return;
	vmq_timer_free(groups->timer);
	spool_free(groups->waiting);
	if (!vmq_addr_is_none(groups->sink))
		vmq_sink_close(groups->sink);
	g_hash_table_unref(groups->told);
	g_hash_table_unref(groups->cluster->bounds);
	g_free(groups);
}
