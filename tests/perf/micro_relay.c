/* SPDX-License-Identifier: Apache-2.0 */
/*
 * micro_relay.c - messages between two nodes with journals, from PUBLISH to the last acknowledgement
 *
 * One broker does the work of both nodes, because its peer is a mirror: each frame comes back as one
 * of the peer, with THERE and HERE exchanged. Sockets, TLS, the disk and replicas are not counted.
 */
#include "micro.h"

#include "base/log.h"
#include "core_fixture.h"
#include "cost/linked_node.h"
#include "fake/commits.h"
#include "journal/journal.h"
#include "micro_client.h"
#include "relay/groups/groups.h"
#include "session/session_priv.h"
#include "session/storage/round.h"
#include "store/wire.h"

/* The peer subscribes to THERE, and a client of this node to HERE. They differ in their last bit. */
#define THERE MICRO_TOPIC "0"
#define HERE  MICRO_TOPIC "1"
#define SHARE "$share/group/"

/* So many messages share a turn, a commit and an acknowledgement of the peer. It divides each n. */
#define BURST 20

static uint64_t journal_size;

static bool
on_commit(G_GNUC_UNUSED void *store, const VmqBytes *units, size_t *n)
{
	for (size_t i = 0; i < *n; i++)
		journal_size += units[i].size;
	return true;
}

static void
commit(void)
{
	turn_once();
	fake_commits_sync(fake_commits_pending()->len);
	turn_once();
}

/* ---- the peer ---- */

static void
exchange_topic(VmqBytes bytes)
{
	for (size_t i = 0; i + strlen(HERE) <= bytes.size; i++)
		if (bytes.data[i] == MICRO_TOPIC[0] &&
		    memcmp(bytes.data + i, MICRO_TOPIC, strlen(MICRO_TOPIC)) == 0)
			((uint8_t *) bytes.data)[i + strlen(MICRO_TOPIC)] ^= 1;
}

static void
reflect(const Peer *peer, Link *from, Link *to)
{
	g_autoptr(GByteArray) sent = from->sent;
	VmqBytes rest = wire_view_array(sent);

	from->sent = g_byte_array_sized_new(sent->len);
	for (Frame frame; links_take_frame(&rest, &frame);) {
		if (frame.type == FRAME_PUBLISH) {
			frame.origin = vmq_bytes(peer->key);
			exchange_topic(frame.topic);
			exchange_topic(frame.trailer);
		} else if (frame.type == FRAME_ROOM) {
			exchange_topic(frame.room.group);
		}
		to->events->on_frame(to, &frame, to->data);
	}
}

static Peer *
meet_peer(const char *filter)
{
	Peer *peer = get_peer(1);

	if (g_str_has_prefix(filter, SHARE))
		groups_update(cluster.groups, filter);
	link_peer(1);
	commit();
	exchange_topic(wire_view_array(peer_get_accepted(peer)->sent));
	exchange_topic(wire_view_array(peer_get_dialled(peer)->sent));
	reflect(peer, peer_get_accepted(peer), peer_get_dialled(peer));
	reflect(peer, peer_get_dialled(peer), peer_get_accepted(peer));
	commit();
	return peer;
}

/* ---- messages ---- */

/* Returns the number of messages that the subscriber has acknowledged. */
static unsigned
relay_burst(Peer *peer, const Client *publisher, const Client *subscriber, bool retain)
{
	VmqDraft draft = micro_draft(1);
	uint16_t packet_id = subscriber->packet_id;
	unsigned results = 0;

	draft.topic = vmq_bytes(THERE);
	draft.retain = retain;
	draft.publisher = session_addr(publisher->session);
	for (unsigned i = 0; i < BURST; i++)
		g_assert_cmpint(session_recv_publish(publisher->session, &draft, 1), ==,
		                VMQ_REASON_SUCCESS);
	commit();
	g_assert_cmpuint(spool_get_length(peer_get_spool(peer)), ==, BURST);
	reflect(peer, peer_get_dialled(peer), peer_get_accepted(peer));
	commit();
	inbox_on_safe(peer->inbox);
	inbox_send_ack(peer->inbox);
	while (packet_id != subscriber->packet_id)
		results += session_recv_puback(subscriber->session, ++packet_id,
		                               VMQ_REASON_SUCCESS) == VMQ_REASON_SUCCESS;
	reflect(peer, peer_get_dialled(peer), peer_get_accepted(peer));
	g_assert_cmpuint(spool_get_length(peer_get_spool(peer)), ==, 0);
	return results;
}

static uint64_t
relay(const char *filter, bool retain, unsigned n)
{
	static const VmqJournalOps ops = {.commit = on_commit};
	Limits                     limits = fixture_limits();
	Client                     publisher, subscriber;
	uint64_t                   results = 0;

	log_set_level(VMQ_LOG_WARN);
	fixture_start(1);
	limits.max_journal_bytes = limits.max_traffic_bytes = 1 << 30;
	limits.max_inflight = limits.max_queued_messages = 10 * BURST;
	fixture_set_limits(&limits);
	g_assert_true(vmq_journal_open(NULL, &ops, NULL, 0));
	journal_set_round(round_begin);
	connect_client(&publisher, "publisher");
	connect_lasting_client(&subscriber, "subscriber", UINT32_MAX);
	subscribe(&subscriber, filter, 1);
	start_node(2, CLUSTER_CAPS " " CLUSTER_CAP_JOURNAL " " CLUSTER_CAP_MAP);

	Peer *peer = meet_peer(filter);

	session_pump(subscriber.session); /* as its connection does when SUBACK is safe */
	journal_size = 0;
	for (unsigned i = 0; i < n / BURST; i++)
		results += relay_burst(peer, &publisher, &subscriber, retain);
	g_assert_true(outbox_is_kept(peer->outbox) && subscriber.session->is_durable);
	g_assert_cmpuint(journal_size, >, 2 * subscriber.n_bytes);
	disconnect_client(&subscriber);
	disconnect_client(&publisher);
	journal_stop();
	commit();
	journal_close();
	stop_node();
	fixture_stop();
	return results;
}

static uint64_t
relay_kept(unsigned n)
{
	return relay(HERE, false, n);
}

static uint64_t
relay_job(unsigned n)
{
	return relay(SHARE HERE, false, n);
}

static uint64_t
relay_retained(unsigned n)
{
	return relay(HERE, true, n);
}

const Micro micro_relay[] = {
	{"relay-kept", relay_kept, 1, 2000,
         "a QoS 1 message for a persistent session at another node, with both journals"},
	{"relay-job", relay_job, 1, 2000, "the same for a shared group"},
	{"relay-retained", relay_retained, 1, 2000, "the same for a session, and retained"},
	{NULL},
};
