/* SPDX-License-Identifier: Apache-2.0 */
/* peers.c - a node with many peers: its ticks, its directory, its commands, and a new link */
#include "cost/cost.h"

#include "control/common/commands.h"
#include "cost/linked_node.h"
#include "cost/members.h"
#include "relay/groups/groups.h"

#define CAPS CLUSTER_CAPS " " CLUSTER_CAP_MAP

static void
start_linked_node(unsigned n)
{
	start_node(n, CAPS);
	for (unsigned i = 1; i < n; i++)
		link_peer(i);
}

/* ---- the map ---- */

static void
tick(unsigned n)
{
	start_linked_node(n);
	members.now_ms += MEMBERS_ACK_TIMEOUT_MS / 2;
	cost_start();
	tick_node();
	cost_stop();
	g_assert_cmpuint(members.n_sent, ==, n - 1);
	stop_node();
}

static void
apply_version(unsigned n)
{
	start_linked_node(n);

	Map *draft = map_edit(agent_get_map(members.agent));

	map_remove_journal(draft, &draft->journals[1]);

	g_autoptr(GByteArray) message = members_pack_map(draft);

	members_receive(1, message);
	cost_start();
	apply_map();
	cost_stop();
	g_assert_cmpuint(cluster.map_version, ==, 2);
	g_assert_cmpuint(g_hash_table_size(cluster.peers), ==, n - 2);
	stop_node();
}

/* ---- commands ---- */

typedef struct {
	GString *text;
	bool     is_over;
} Reply;

static void
on_lines(VmqAsk *asked, VmqBytes lines, bool is_last, void *data)
{
	Reply *reply = data;

	g_string_append_len(reply->text, (const char *) lines.data, (gssize) lines.size);
	reply->is_over = is_last;
	if (!is_last)
		vmq_ask_next(asked);
}

static VmqAsk *
begin_ask(const char *request, unsigned flags, Reply *reply)
{
	*reply = (Reply){g_string_new(NULL), false};
	return vmq_ask_new(NULL, vmq_bytes(request), flags, on_lines, reply);
}

/* Ends the measurement. The answer has these words `n` times. */
static void
finish_ask(VmqAsk *asked, Reply *reply, const char *words, unsigned n)
{
	while (!reply->is_over)
		cost_turn();
	vmq_ask_free(asked);
	cost_stop();

	g_autofree char *text = g_string_free(reply->text, FALSE);
	g_auto(GStrv) parts = g_strsplit(text, words, -1);

	g_assert_null(strstr(text, VMQ_ANSWER_ERROR));
	g_assert_cmpuint(g_strv_length(parts) - 1, ==, n);
	stop_node();
}

static void
show_cluster(unsigned n)
{
	Reply reply;

	start_linked_node(n);
	cost_start();
	finish_ask(begin_ask("{\"command\":\"cluster\"}", 0, &reply), &reply, "\"state\":", 2 * n);
}

/* Until the agent has the order; plan-failover and map-votes have the rest. */
static void
remove_member(unsigned n)
{
	Reply reply;

	start_linked_node(n);
	members_kill(2);
	cost_start();

	VmqAsk *asked = begin_ask("{\"command\":\"cluster-remove\",\"member\":\"node001\"}",
	                          VMQ_ASK_MAY_CHANGE, &reply);

	while (members.agent->removed->len == 0 && !reply.is_over)
		cost_turn();
	cost_stop();
	g_assert_cmpuint(members.agent->removed->len, ==, 1);
	vmq_ask_free(asked);
	cost_turn();
	g_string_free(reply.text, TRUE);
	stop_node();
}

static void
list_peers(unsigned n)
{
	Reply reply;

	start_linked_node(n);
	cost_start();
	finish_ask(begin_ask("{\"command\":\"peers\"}", VMQ_ASK_ONLY_HERE, &reply), &reply,
	           "\"state\":\"connected\"", n - 1);
}

static void
answer_command(Peer *peer)
{
	VmqBytes sent = wire_view_array(peer_get_dialled(peer)->sent);
	Frame    frame;

	g_assert_true(links_next_frame(&sent, FRAME_COMMAND, &frame));
	frame.command.step = FRAME_COMMAND_LAST;
	frame.command.text = vmq_bytes("{\"type\":\"client\"}\n");
	observers_give_frame(cluster.observers, peer, peer_get_accepted(peer), &frame);
}

static void
ask_peers(unsigned n)
{
	Reply reply;

	start_linked_node(n);
	for (unsigned i = 1; i < n; i++)
		g_byte_array_set_size(peer_get_dialled(get_peer(i))->sent, 0);
	cost_start();

	VmqAsk *asked = begin_ask("{\"command\":\"denials\"}", 0, &reply);

	for (unsigned i = 1; i < n; i++)
		answer_command(get_peer(i));
	finish_ask(asked, &reply, "\"type\":\"client\"", n - 1);
}

/* ---- a new link ---- */

#define NEW_LINK_MEMBERS 6

static unsigned
count_frames(const Link *link, FrameType type)
{
	VmqBytes rest = wire_view_array(link->sent);
	unsigned n = 0;

	for (Frame frame; links_next_frame(&rest, type, &frame);)
		n++;
	return n;
}

/* The peer has received no message so far, takes a backlog at once, and has no retained messages. */
static void
answer_link(Link *dialled)
{
	static const uint64_t sums[VMQ_RETAINED_PARTS];
	g_autoptr(GByteArray) frames = g_byte_array_new();

	frame_put_ack(frames, 0, 0);
	frame_put_portion(frames, (FramePortion){0});
	frame_put_retained_sums(frames, sums);

	VmqBytes rest = wire_view_array(frames);

	for (Frame frame; links_take_frame(&rest, &frame);)
		dialled->events->on_frame(dialled, &frame, dialled->data);
}

static Peer *
measure_link(void)
{
	Peer *peer = get_peer(1);

	cost_start();
	link_peer(1);
	answer_link(peer_get_dialled(peer));

	Link *accepted = peer_get_accepted(peer);

	while (link_get_told(accepted) != NULL)
		accepted->events->on_drained(accepted, accepted->data);
	while (push_is_running(peer->push))
		peer_get_dialled(peer)->events->on_drained(peer_get_dialled(peer), peer);
	cost_stop();
	return peer;
}

static void
link_with_filters(unsigned n)
{
	cost_leave_sessions(n);
	start_node(NEW_LINK_MEMBERS, CAPS);

	const Link *link = peer_get_accepted(measure_link());

	g_assert_cmpuint(link->sent->len, >, n * strlen("device0"));
	g_assert_cmpuint(count_frames(link, FRAME_PUSHED), ==, 1);
	stop_node();
}

static void
link_with_retained(unsigned n)
{
	cost_retain(n);
	start_node(NEW_LINK_MEMBERS, CAPS);
	g_assert_cmpuint(count_frames(peer_get_dialled(measure_link()), FRAME_PUBLISH), ==, n);
	stop_node();
}

static void
link_with_groups(unsigned n)
{
	g_autoptr(GPtrArray) groups = cost_names("$share/group", n, "/a");
	Buf    packets = {0};
	Client client;

	client_login(&client, &(Login){.client_id = "member"});
	packet_subscribe(&packets, groups, 0, 0);
	client_send(&client, &packets);
	start_node(NEW_LINK_MEMBERS, CAPS);
	for (unsigned i = 0; i < n; i++)
		groups_update(cluster.groups, groups->pdata[i]);
	g_assert_cmpuint(peer_get_dialled(measure_link())->sent->len, >,
	                 n * strlen(groups->pdata[0]));
	stop_node();
	client_close(&client);
}

/* A peer that has told no filters yet is kept all messages. */
static void
link_with_backlog(unsigned n)
{
	start_node(NEW_LINK_MEMBERS, CAPS);
	cost_leave_sessions(n);
	g_assert_cmpuint(spool_get_length(peer_get_spool(get_peer(1))), ==, n);
	g_assert_cmpuint(count_frames(peer_get_dialled(measure_link()), FRAME_PUBLISH), ==, n);
	stop_node();
}

const Cost cost_peers[] = {
	{"member-tick", FEW_MEMBERS, tick, "a tick of a node with links to n members"},
	{"member-version", FEW_MEMBERS, apply_version, "a new map is applied to n peers"},
	{"command-cluster", FEW_MEMBERS, show_cluster, "cluster, with n members and journals"},
	{"command-remove", FEW_MEMBERS, remove_member, "cluster remove, for one of n members"},
	{"command-peers", FEW_MEMBERS, list_peers, "peers, on one of n nodes"},
	{"command-links", FEW_MEMBERS, ask_peers, "a command goes over the links to n peers"},
	{"link-filters", 1000, link_with_filters, "a new link is told the filters of n sessions"},
	{"link-retained", 1000, link_with_retained, "a new link is sent n retained messages"},
	{"link-groups", 1000, link_with_groups, "a new link is told n shared groups"},
	{"link-backlog", 1000, link_with_backlog, "a new link is sent n messages that were kept"},
	{NULL},
};
