/* SPDX-License-Identifier: Apache-2.0 */
/* nodes.c - what a node does with all that it has: for a new link, a failover, a round and a start */
#include "cost/cost.h"

#include "core/common/core.h"
#include "core/common/registry.h"
#include "core/sink.h"
#include "core/storage/durable.h"
#include "fake/commits.h"
#include "journal/copy.h"
#include "journal/journal.h"
#include "ownership/claims.h"
#include "session/session_priv.h"
#include "session/storage/restore.h"
#include "session/storage/round.h"

/* ---- claims ---- */

typedef struct {
	Claims     *claims;
	ClaimsPeer *peer;
	GQueue      frames; /* of GByteArray, from the other node */
} Node;

static unsigned n_granted;

static void
on_granted(G_GNUC_UNUSED const Claim *claim, G_GNUC_UNUSED bool had_older, G_GNUC_UNUSED void *data)
{
	n_granted++;
}

static void
on_look_up(G_GNUC_UNUSED void *other, const ClaimsLookup *lookup, void *node)
{
	claims_looked_up(((Node *) node)->peer, lookup, CLAIMS_NO_SESSION);
}

static void
send_frames(void *other, const GByteArray *frames)
{
	g_queue_push_tail(&((Node *) other)->frames,
	                  g_byte_array_append(g_byte_array_new(), frames->data, frames->len));
}

static bool
has_messages(G_GNUC_UNUSED void *peer, uint64_t *end)
{
	*end = 1;
	return true;
}

static bool
always(G_GNUC_UNUSED void *other)
{
	return true;
}

static void
exchange(Node *node)
{
	for (GByteArray *bytes; (bytes = g_queue_pop_head(&node->frames)) != NULL;) {
		VmqBytes    body = {bytes->data + FRAME_HEAD_BYTES, bytes->len - FRAME_HEAD_BYTES};
		const char *why;
		Frame       frame;

		if (!frame_decode(body, &frame, &why))
			g_error("%s", why);
		claims_receive(node->peer, true, true, &frame);
		g_byte_array_unref(bytes);
	}
	claims_send(node->claims, 0);
}

static void
fail_over(unsigned n)
{
	static const ClaimsEvents  events = {.on_granted = on_granted, .on_look_up = on_look_up};
	static const ClaimsPeerOps ops = {send_frames, always, has_messages};
	g_autoptr(GPtrArray) ids = cost_equal_hashes("device", n);
	g_autoptr(GPtrArray) claims = g_ptr_array_new_with_free_func((GDestroyNotify) claim_end);
	Node        nodes[2] = {0};
	ClaimsPeer *dead;

	for (unsigned i = 0; i < 2; i++) {
		nodes[i].claims = claims_new(&(ClaimsConfig){"node", 0, 30000, 400, true}, &events,
		                             &nodes[i]);
		nodes[i].peer = claims_peer_new(nodes[i].claims, "other", &ops, &nodes[1 - i]);
		claims_peer_list(nodes[i].peer);
	}
	dead = claims_peer_new(nodes[0].claims, "dead", NULL, NULL);
	claims_peer_list(dead);
	n_granted = 0;
	cost_start();
	for (unsigned i = 0; i < n; i++) {
		g_ptr_array_add(claims, claim_new(nodes[0].claims, ids->pdata[i], NULL, NULL, false,
		                                  false, (VmqTicket){0}));
		claim_begin(claims->pdata[i], 0, 1);
	}
	claims_peer_connect(nodes[0].peer, true);
	claims_peer_connect(nodes[1].peer, true);
	claims_peer_free(dead);
	for (unsigned i = 0; n_granted < n; i++)
		exchange(&nodes[i % 2]);
	g_ptr_array_set_size(claims, 0);
	cost_stop();
	for (unsigned i = 0; i < 2; i++) {
		g_queue_clear_full(&nodes[i].frames, (GDestroyNotify) g_byte_array_unref);
		claims_free(nodes[i].claims);
	}
}

/* ---- sessions that are handed over ---- */

static bool
has_room(G_GNUC_UNUSED void *data, G_GNUC_UNUSED size_t bytes)
{
	return true;
}

static void
on_end(G_GNUC_UNUSED void *data)
{
}

static void
keep_records(VmqBytes records, void *kept)
{
	g_byte_array_append(kept, records.data, (guint) records.size);
}

/* The node that they come to is the same one. */
static void
move_sessions(unsigned n)
{
	static const VmqMoveOps ops = {.has_room = has_room, .on_end = on_end};
	g_autoptr(GPtrArray) ids = cost_names("device", n, "");
	g_autofree VmqAddr *addrs = g_new(VmqAddr, 2 * n);

	cost_leave_sessions(n);
	cost_start();
	for (unsigned i = 0; i < n; i++) {
		g_autoptr(GByteArray) records = g_byte_array_new();

		if (vmq_session_leave(&(VmqSessionOwner){.client_id = ids->pdata[i]}, ids->pdata[i],
		                      &ops, records, keep_records, &addrs[i]) != VMQ_LEAVE_DONE ||
		    !vmq_session_arrive((VmqBytes){records->data, records->len}, &ops, NULL,
		                        &addrs[n + i]))
			g_assert_not_reached();
	}
	for (unsigned i = 0; i < 2 * n; i++)
		vmq_session_end_move(addrs[i]);
	for (unsigned i = 0; i < n / 16; i++) /* they are forgotten in parts */
		cost_turn();
	cost_stop();
	g_assert_cmpuint(sessions_count(), ==, n);
}

/* ---- users, and publishers that wait for a peer ---- */

static void
pack_entry(const VmqEntry *entry, void *packed)
{
	vmq_registry_pack(entry, packed);
}

static void
copy_users(unsigned n)
{
	g_autoptr(GByteArray) packed = g_byte_array_new();

	cost_add_users(n);
	cost_start();
	for (unsigned part = 0; part < VMQ_REGISTRY_PARTS; part++)
		vmq_registry_foreach(part, pack_entry, packed);
	registry_stop();
	registry_start(1);
	vmq_registry_merge((VmqBytes){packed->data, packed->len});
	cost_stop();
	g_assert_cmpuint(registry_count(), ==, n);
}

static VmqBacklog
get_backlog(G_GNUC_UNUSED void *sink)
{
	return (VmqBacklog){.unsent = 1, .threshold = 1};
}

static void
throttle_publishers(unsigned n)
{
	VmqThrottle *throttle = vmq_throttle_new(get_backlog, NULL, 0);

	cost_start();
	for (unsigned i = 0; i < n; i++)
		if (!vmq_throttle_added(throttle, (VmqAddr){.generation = 1, .slot = i}, 1 << 30))
			g_assert_not_reached();
	vmq_throttle_free(throttle);
	cost_turn();
	cost_stop();
}

/* ---- the journal of a running broker ---- */

static struct {
	GPtrArray *units; /* of GBytes */
	bool       is_due, is_done;
} disk;

static bool
on_commit(G_GNUC_UNUSED void *store, const VmqBytes *units, size_t *n)
{
	for (size_t i = 0; i < *n; i++)
		g_ptr_array_add(disk.units, g_bytes_new(units[i].data, units[i].size));
	return true;
}

static bool
is_round_due(G_GNUC_UNUSED void *store)
{
	return disk.is_due;
}

static void
on_round_begin(G_GNUC_UNUSED void *store)
{
	disk.is_due = false;
}

static void
on_done(void)
{
	disk.is_done = true;
}

static void
on_round_end(G_GNUC_UNUSED void *store)
{
	on_done();
}

static void
commit_until_done(void)
{
	do {
		cost_turn();
		fake_commits_sync(fake_commits_pending()->len);
		fake_commits_maintain();
	} while (!disk.is_done);
	disk.is_done = false;
}

static void
open_journal(void)
{
	static const VmqJournalOps ops = {on_commit, is_round_due, on_round_begin, on_round_end};

	if (!vmq_journal_open(NULL, &ops, NULL, 0))
		g_assert_not_reached();
}

static void
close_journal(void)
{
	journal_stop();
	round_abandon();
	cost_turn();
	fake_commits_lose();
	journal_close();
	round_stop();
}

static void
make_durable(Session *session)
{
	session->is_durable = true;
}

static VmqMsg *
get_no_message(G_GNUC_UNUSED void *sink, G_GNUC_UNUSED unsigned i, G_GNUC_UNUSED uint64_t *number)
{
	return NULL;
}

/* The sinks of other nodes, each with a filter. */
static VmqAddr *
keep_peers(unsigned n)
{
	static const VmqSinkOps ops = {.get_message = get_no_message};
	g_autoptr(GPtrArray) names = cost_names("cluster/node/", n, "");
	VmqAddr *sinks = g_new(VmqAddr, n);

	for (unsigned i = 0; i < n; i++) {
		sinks[i] = vmq_sink_open(&ops, NULL);
		vmq_sink_keep(sinks[i], names->pdata[i]);
		vmq_subscribe(sinks[i], names->pdata[i], &(VmqGrant){.qos = 1});
	}
	return sinks;
}

/* The clients do not wait for the journal, as it is opened last. */
static void
write_round(unsigned n, bool is_measured)
{
	disk.units = g_ptr_array_new_with_free_func((GDestroyNotify) g_bytes_unref);
	cost_leave_sessions(n);
	cost_retain(n);
	cost_add_users(n);
	sessions_foreach(make_durable);
	open_journal();

	g_autofree VmqAddr *peers = keep_peers(n);

	journal_settle(round_begin, on_done);
	commit_until_done();
	journal_set_round(round_begin);
	disk.is_due = true;
	if (is_measured)
		cost_start();
	commit_until_done();
	if (is_measured)
		cost_stop();
	close_journal();
	for (unsigned i = 0; i < n; i++)
		vmq_sink_close(peers[i]);
	g_assert_cmpuint(disk.units->len, >, 0);
}

static void
clean_journal(unsigned n)
{
	write_round(n, true);
	g_ptr_array_unref(disk.units);
}

static void
start_again(unsigned n)
{
	Image *image;

	write_round(n, false);
	cost_restart();
	cost_start();
	for (guint i = 0; i < disk.units->len; i++) {
		GBytes *unit = disk.units->pdata[i];

		vmq_journal_replay(
			NULL, (VmqBytes){g_bytes_get_data(unit, NULL), g_bytes_get_size(unit)});
	}
	open_journal();
	image = journal_take_image();
	g_assert_cmpuint(g_hash_table_size(image->sessions), ==, 2 * n);
	durable_restore(image);
	sinks_restore(image);
	sessions_restore(image);
	sessions_restore_messages(image);
	durable_release(image);
	image_free(image);
	sessions_restore_timers();
	sinks_end_restore();
	cost_stop();
	g_assert_cmpuint(sessions_count(), ==, n);
	g_assert_cmpuint(registry_count(), ==, n);
	close_journal();
	g_ptr_array_unref(disk.units);
}

static void
replicate_round(unsigned n)
{
	VmqJournalCopy *copy = vmq_journal_copy_new();

	write_round(n, false);
	cost_start();
	for (guint i = 0; i < disk.units->len; i++) {
		GBytes *unit = disk.units->pdata[i];

		g_assert_true(vmq_journal_copy_add_unit(
			copy, (VmqBytes){g_bytes_get_data(unit, NULL), g_bytes_get_size(unit)}));
	}

	g_autoptr(GBytes) packed = vmq_journal_copy_pack(copy);

	cost_stop();
	vmq_journal_copy_free(copy);
	copy = vmq_journal_copy_new();
	g_assert_true(vmq_journal_copy_add(
		copy, (VmqBytes){g_bytes_get_data(packed, NULL), g_bytes_get_size(packed)}));

	Image *image = copy_take_image(copy);

	g_assert_cmpuint(g_hash_table_size(image->sessions), ==, 2 * n);
	g_assert_cmpuint(g_hash_table_size(image->retained), ==, n);
	g_assert_cmpuint(g_hash_table_size(image->entries), ==, n);
	image_free(image);
	g_ptr_array_unref(disk.units);
}

const Cost cost_nodes[] = {
	{"failover-claims", 2048, fail_over,
         "n clients wait for a new link, and for a dead journal that retires"},
	{"failover-sessions", 1000, move_sessions, "n sessions leave, arrive, and are forgotten"},
	{"link-users", 1000, copy_users, "n users are sent to a new node"},
	{"throttle-publishers", 1000, throttle_publishers, "n publishers fill the queue of a sink"},
	{"journal-round", 1000, clean_journal,
         "a round with n sessions and their queues, n retained messages, n users and n peers"},
	{"journal-start", 1000, start_again, "a start with the same"},
	{"replica-round", 1000, replicate_round, "a replica reads the same, and is packed"},
	{NULL},
};
