/* SPDX-License-Identifier: Apache-2.0 */
/* cluster.c - several brokers that act as one: connects gossip, peers and the broker */
#include "shared.h"

#include "choice.h"
#include "commands.h"
#include "copies.h"
#include "cover.h"
#include "dead_nodes.h"
#include "early.h"
#include "fetch.h"
#include "follower.h"
#include "goodbye.h"
#include "groups.h"
#include "handover.h"
#include "interest.h"
#include "isolation.h"
#include "moves.h"
#include "options.h"
#include "peer.h"
#include "pending.h"
#include "protection.h"
#include "readiness.h"
#include "replaced.h"
#include "restart.h"
#include "seeds.h"
#include "serve.h"
#include "stand_in.h"
#include "takeover.h"
#include "udp.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

/* Parameters of gossip, with the values that VibeMQ uses (PROTOCOL.md, 3.1). */
#define PHI_THRESHOLD      8.0
#define PHI_WINDOW         1000
#define PHI_MAX_INTERVAL   10000
#define TOMBSTONE_GRACE_MS 30000
#define DELTA_BUDGET       (16 * 1024)

/* A frame may be this much larger than the MQTT packet that it carries. */
#define FRAME_OVERHEAD (128 * 1024)

/* Larger frames are accepted even if max_packet_size is small: one has all filters of a node. */
#define FRAME_LEAST_MAX (16 * 1024 * 1024)

#define LOG_INTERVAL_MS 60000

/* Nodes compare their retained messages this often, besides when a link comes up or has ended. */
#define COMPARE_INTERVAL_MS 60000

/* A peer of which gossip knows nothing is forgotten this long after its last link. */
#define UNUSED_MS 60000

/*
 * The default of claim_timeout with the option `takeover`: another node goes on with the sessions
 * of a silent one after takeover_after, and then needs some seconds for the copy and the links.
 */
#define TAKEOVER_CLAIM_TIMEOUT_MS 30000

/* The longest node_id and cluster_id: one datagram has the names of many nodes. */
#define NAME_MAX_BYTES LINK_MAX_NAME

/* clang-format off */
static const VmqOption options[] = {
	{.key = "enabled", .type = VMQ_OPTION_BOOL, .fallback = "true",
	 .help = "false: the plugin does nothing"},
	{.key = "node_id", .type = VMQ_OPTION_STRING, .max = NAME_MAX_BYTES,
	 .help = "the name of this node, unique in the cluster; default: the host name"},
	{.key = "cluster_id", .type = VMQ_OPTION_STRING, .fallback = "vibemq", .max = NAME_MAX_BYTES,
	 .help = "the name of the cluster; nodes of other clusters are ignored"},
	{.key = "gossip_addr", .type = VMQ_OPTION_ADDRESS, .fallback = "0.0.0.0:7946",
	 .help = "the UDP address for gossip"},
	{.key = "gossip_advertise_addr", .type = VMQ_OPTION_ADDRESS,
	 .help = "the address at which other nodes reach gossip_addr"},
	{.key = "peer_addr", .type = VMQ_OPTION_ADDRESS, .fallback = "0.0.0.0:7947",
	 .help = "the TCP address for links from other nodes"},
	{.key = "peer_advertise_addr", .type = VMQ_OPTION_ADDRESS,
	 .help = "the address at which other nodes reach peer_addr"},
	{.key = "secret_file", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "the file of the secret that all nodes share, which encrypts gossip and links"},
	{.key = "secret_mode", .type = VMQ_OPTION_ENUM, .fallback = "enforce",
	 .choices = protection_modes, .reload = true,
	 .help = "what is encrypted, for introducing a secret while the nodes run"},
	{.key = "seeds", .type = VMQ_OPTION_LIST,
	 .help = "host:port of nodes to contact first; the node itself may be among them"},
	{.key = "seeds_refresh", .type = VMQ_OPTION_DURATION, .fallback = "60s",
	 .min = 100, .max = 86400000,
	 .help = "how often the names of the seeds are resolved again"},
	{.key = "join_timeout", .type = VMQ_OPTION_DURATION, .fallback = "5s",
	 .min = 100, .max = 3600000,
	 .help = "how long a node that was just started waits for others before it is ready"},
	{.key = "gossip_interval", .type = VMQ_OPTION_DURATION, .fallback = "1s",
	 .min = 50, .max = 10000,
	 .help = "the time between two rounds of gossip"},
	{.key = "dead_node_grace_period", .type = VMQ_OPTION_DURATION, .fallback = "24h",
	 .min = 1000, .max = INT64_C(31536000000),
	 .help = "how long a dead node is remembered"},
	{.key = "claim_timeout", .type = VMQ_OPTION_DURATION, .fallback = "2s",
	 .min = 10, .max = 60000,
	 .help = "how long a client that connects waits until peers have closed its older connection"},
	{.key = "move_sessions", .type = VMQ_OPTION_BOOL,
	 .help = "whether sessions move with clients that connect to another node; default: true if "
		 "there is a secret"},
	{.key = "max_unsent_bytes", .type = VMQ_OPTION_SIZE, .fallback = "16MiB",
	 .min = 65536, .max = INT64_C(17179869184),
	 .help = "bytes kept for a connected peer that does not read"},
	/* TCP itself pauses for 200 ms and more when a packet is lost: the default is longer. */
	{.key = "stuck_timeout", .type = VMQ_OPTION_DURATION, .fallback = "500ms",
	 .min = 100, .max = 60000,
	 .help = "how long clients are throttled for a peer that reads nothing at all"},
	{.key = "max_spool_messages", .type = VMQ_OPTION_INT, .fallback = "100000",
	 .min = 0, .max = 100000000,
	 .help = "messages kept for a peer until it has acknowledged them"},
	{.key = "max_spool_bytes", .type = VMQ_OPTION_SIZE, .fallback = "64MiB",
	 .min = 0, .max = INT64_C(17179869184),
	 .help = "the memory that these messages may take"},
	{.key = "max_filter_bytes", .type = VMQ_OPTION_SIZE, .fallback = "512MiB",
	 .min = 65536, .max = INT64_C(17179869184),
	 .help = "memory for the filters of all peers; beyond it the peer with most is sent everything"},
	{.key = "copy", .type = VMQ_OPTION_BOOL,
	 .help = "whether another node has a copy of all sessions and messages of this one; default: "
		 "true if there is a secret"},
	{.key = "ack_timeout", .type = VMQ_OPTION_DURATION, .fallback = "1s",
	 .min = 10, .max = 60000,
	 .help = "how long clients wait for acknowledgements when the node with the copy is silent"},
	{.key = "max_copy_backlog", .type = VMQ_OPTION_SIZE, .fallback = "256MiB",
	 .min = 16 * 1024 * 1024, .max = INT64_C(17179869184),
	 .help = "bytes kept for the node with the copy, before the copy begins anew"},
	{.key = "takeover", .type = VMQ_OPTION_BOOL,
	 .help = "whether another node goes on with the sessions of one that is dead; default: true "
		 "with copy and move_sessions"},
	{.key = "takeover_after", .type = VMQ_OPTION_DURATION, .fallback = "10s",
	 .min = 1000, .max = 3600000,
	 .help = "how long a node is silent before it counts as dead"},
	{.key = "takeover_port", .type = VMQ_OPTION_INT, .fallback = "0", .min = 0, .max = 65000,
	 .help = "the first port, UDP and TCP, for dead nodes; 0: free ones"},
	VMQ_OPTIONS_END,
};
/* clang-format on */

/* ---- peers ---- */

static void
on_peer_changed(Cluster *cluster)
{
	follower_update(cluster->follower);
	readiness_update(cluster->readiness);
}

static void
on_peer_drained(Cluster *cluster)
{
	follower_continue(cluster->follower);
}

/* ---- gossip's events ---- */

static void
send_datagram(VmqBytes datagram, const NodeAddress *to, void *data)
{
	Cluster *cluster = data;

	udp_send(cluster->udp,
	         protection_seal(cluster->protection, &cluster->gossip_address.address, datagram),
	         to);
}

/* Of several nodes with one name, only the newest is the peer. */
static bool
is_peer(const Cluster *cluster, const Node *node)
{
	return gossip_newest(cluster->gossip, node->id.name) == node &&
	       !g_str_equal(node->id.name, cluster->node_id);
}

static bool
meets_nodes(const Cluster *cluster)
{
	return cluster->is_started && !cluster->is_unknown;
}

static void
use_key(Cluster *cluster, const Node *node, const char *key, VmqBytes value)
{
	if (g_str_equal(key, "peer_addr")) {
		g_autofree char *address = g_strndup((const char *) value.data, value.size);

		peer_set_address(peer_find_or_add(cluster, node->id.name), address);
	} else if (g_str_equal(key, "subscriptions")) {
		g_autoptr(GPtrArray) filters = cover_from_json(value);

		/* A value that is no list of strings changes nothing (PROTOCOL.md, 6.2). */
		if (filters != NULL)
			peer_set_gossiped_filters(peer_find_or_add(cluster, node->id.name),
			                          filters);
	} else if (g_str_equal(key, "x.caps")) {
		peer_set_gossiped_caps(peer_find_or_add(cluster, node->id.name), value);
	}
}

static void
use_keys(Cluster *cluster, const Node *node)
{
	static const char *const keys[] = {"peer_addr", "subscriptions", "x.caps"};

	for (size_t i = 0; i < G_N_ELEMENTS(keys); i++) {
		VmqBytes value = node_get(node, keys[i]);

		if (value.data != NULL)
			use_key(cluster, node, keys[i], value);
	}
}

static void
on_key(const Node *node, const char *key, VmqBytes value, void *data)
{
	Cluster *cluster = data;

	if (g_str_equal(node->id.name, cluster->node_id))
		replaced_check(cluster);
	else if (meets_nodes(cluster) && is_peer(cluster, node))
		use_key(cluster, node, key, value);
}

static void
on_newest(const Node *node, void *data)
{
	Cluster *cluster = data;

	if (!meets_nodes(cluster) || g_str_equal(node->id.name, cluster->node_id))
		return;
	/* Its keys may have come while another node of this name was the newest. */
	use_keys(cluster, node);
	peer_set_alive(peer_find_or_add(cluster, node->id.name), true);
}

static void
on_live(const Node *node, void *data)
{
	vmq_debug("cluster", "node %s is alive", node->id.name);
	if (is_peer(data, node))
		on_newest(node, data);
}

static void
on_dead(const Node *node, void *data)
{
	if (meets_nodes(data) && is_peer(data, node))
		peer_set_alive(peer_find_or_add(data, node->id.name), false);
}

static void
forget_peer(Cluster *cluster, const char *name)
{
	copies_forget(cluster->copies, name);
	g_hash_table_remove(cluster->peers, name);
}

/*
 * Gossip forgets dead nodes early when there are many. What is kept for them has limits of its own, so
 * the peer stays; see forget_unused().
 */
static void
on_removed(const Node *node, void *data)
{
	Cluster *cluster = data;

	if (!is_peer(cluster, node))
		return;
	vmq_debug("cluster", "gossip has forgotten node %s", node->id.name);
	if (g_hash_table_size(cluster->peers) <= STATE_MAX_NODES)
		return;
	vmq_warn_limited(
		LOG_INTERVAL_MS, "cluster",
		"there are more than %d peers: what was kept for dead ones, such as %s, is "
		"lost",
		STATE_MAX_NODES, node->id.name);
	forget_peer(cluster, node->id.name);
}

/* Another process may have stood in for this node. That is known when gossip has told its capabilities. */
static void
check_namesake(Cluster *cluster)
{
	char text[NODE_ADDRESS_BYTES];

	if (replaced_check(cluster) || !cluster->has_namesake)
		return;
	cluster->has_namesake = false;
	node_address_format(&cluster->namesake, text);
	vmq_error_limited(LOG_INTERVAL_MS, "cluster",
	                  "another node at %s has our node_id %s, so both miss messages: each "
	                  "needs one of its own (plugins, cluster, node_id)",
	                  text, cluster->node_id);
}

static void
on_name_conflict(const NodeId *other, void *data)
{
	Cluster *cluster = data;

	if (cluster->starter != NULL) /* the node is back */
		return;
	cluster->has_namesake = true;
	cluster->namesake = other->address;
	check_namesake(cluster);
}

static void
on_new_generation(uint64_t former, uint64_t generation, void *data)
{
	(void) data;
	vmq_warn("cluster",
	         "other nodes know a later start of this node than this one: its clock was set "
	         "back, or somebody forges gossip. They knew generation %" G_GUINT64_FORMAT
	         ", and it continues as %" G_GUINT64_FORMAT,
	         former, generation);
}

static void
on_refused(const NodeAddress *from, const char *why, void *data)
{
	Cluster *cluster = data;
	char     text[NODE_ADDRESS_BYTES];

	vmq_counter_add(cluster->counters.datagrams_refused, 1);
	node_address_format(from, text);
	vmq_warn_limited(LOG_INTERVAL_MS, "cluster", "a datagram from %s was refused: %s", text,
	                 why);
}

static const GossipEvents gossip_events = {
	.send = send_datagram,
	.on_key = on_key,
	.on_live = on_live,
	.on_newest = on_newest,
	.on_dead = on_dead,
	.on_removed = on_removed,
	.on_name_conflict = on_name_conflict,
	.on_new_generation = on_new_generation,
	.on_refused = on_refused,
};

/* ---- the start ---- */

/*
 * Gossip may have told of them while this node was looking for its journal. Dead ones are peers,
 * too: this node may have to go on for them.
 */
static void
meet_nodes(Cluster *cluster)
{
	const State *state = gossip_state(cluster->gossip);

	g_clear_pointer(&cluster->fetch, fetch_free);
	for (unsigned i = 1; i < state_count(state); i++) {
		const Node *node = state_at(state, i);

		if (!is_peer(cluster, node))
			continue;
		if (gossip_is_present(cluster->gossip, node->id.name))
			on_newest(node, cluster);
		else
			use_keys(cluster, node);
	}
}

static void
announce(Cluster *cluster)
{
	cluster->is_unknown = false;
	gossip_set(cluster->gossip, "x.caps", cluster->link.caps, vmq_now_ms());
	meet_nodes(cluster);
	vmq_timer_set(cluster->gossip_timer, 0);
}

/*
 * Announces this node, unless a process may stand in for it. The other nodes would then send messages here
 * instead of to that process, and these would be lost when this node restarts.
 */
static void
check_news(Cluster *cluster)
{
	if (cluster->is_unknown && gossip_knows_all(cluster->gossip) && !replaced_check(cluster))
		announce(cluster);
}

/* ---- datagrams ---- */

static void
on_datagram(VmqBytes datagram, const NodeAddress *from, void *data)
{
	Cluster    *cluster = data;
	bool        knew_all = gossip_knows_all(cluster->gossip);
	VmqBytes    gossip;
	NodeAddress sender;

	if ((!cluster->is_started && cluster->fetch == NULL) ||
	    !protection_open(cluster->protection, datagram, from, &gossip, &sender))
		return;
	gossip_receive(cluster->gossip, gossip, from, &sender, vmq_now_ms());
	check_news(cluster);
	if (!knew_all && gossip_knows_all(cluster->gossip))
		readiness_update(cluster->readiness);
}

/* ---- once per gossip interval ---- */

static bool
is_unused(const Cluster *cluster, const char *name, const Peer *peer)
{
	bool has_copy = copies_get_state(cluster->copies, name).is_complete;

	return gossip_newest(cluster->gossip, name) == NULL &&
	       peer_is_unused(peer, has_copy ? MAX(cluster->dead_grace_ms, UNUSED_MS) : UNUSED_MS);
}

/* Peers of which gossip knows nothing any more, and of which nothing is kept. */
static void
forget_unused(Cluster *cluster)
{
	g_autoptr(GList) names = g_hash_table_get_keys(cluster->peers);

	for (const GList *link = names; link != NULL; link = link->next)
		if (is_unused(cluster, link->data, g_hash_table_lookup(cluster->peers, link->data)))
			forget_peer(cluster, link->data);
}

static void
on_gossip_timer(void *data)
{
	Cluster       *cluster = data;
	int64_t        now_ms = vmq_now_ms();
	GHashTableIter iter;
	gpointer       peer;

	forget_unused(cluster);
	vmq_timer_set(cluster->gossip_timer, (unsigned) cluster->gossip_interval_ms);
	interest_gossip(cluster->interest, cluster->gossip);
	if (cluster->is_full != vmq_journal_is_full()) {
		cluster->is_full = !cluster->is_full;
		gossip_set(cluster->gossip, CLUSTER_KEY_FULL, cluster->is_full ? "1" : "0", now_ms);
	}
	gossip_tick(cluster->gossip, now_ms);
	check_namesake(cluster);
	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer)) {
		peer_check_alive(peer);
		peer_check_full(peer);
	}
	if (now_ms >= cluster->compare_ms) {
		cluster->compare_ms = now_ms + COMPARE_INTERVAL_MS;
		g_hash_table_iter_init(&iter, cluster->peers);
		while (g_hash_table_iter_next(&iter, NULL, &peer))
			peer_send_retained_sums(peer);
	}

	uint64_t n_unverified = gossip_get_unverified(cluster->gossip);

	vmq_counter_add(cluster->counters.datagrams_unverified,
	                n_unverified - cluster->n_unverified);
	cluster->n_unverified = n_unverified;
}

/* ---- the addresses of this node ---- */

static void
gossip_peer_address(Cluster *cluster)
{
	char text[NODE_ADDRESS_BYTES];

	node_address_format(&cluster->peer_address.address, text);
	gossip_set(cluster->gossip, "peer_addr", text, vmq_now_ms());
	vmq_info("cluster", "node %s, peers reach it at %s", cluster->node_id, text);
}

static void
on_seeds(const NodeAddress *addresses, unsigned n, void *data)
{
	Cluster *cluster = data;

	if (own_address_update(&cluster->gossip_address, addresses, n))
		gossip_set_address(cluster->gossip, &cluster->gossip_address.address);
	if (own_address_update(&cluster->peer_address, addresses, n))
		gossip_peer_address(cluster);
	gossip_set_seeds(cluster->gossip, addresses, n);
	/* A node that knows no others asks the seeds at once, not after an interval. */
	if (state_count(gossip_state(cluster->gossip)) == 1)
		vmq_timer_set(cluster->gossip_timer, 0);
}

/* ---- start ---- */

static void
start_gossip(Cluster *cluster, const VmqConf *conf)
{
	GossipConfig config = {
		/* The start time tells a restarted node from the old one (PROTOCOL.md, 3.12). */
		.self = {cluster->node_id, (uint64_t) (g_get_real_time() / 1000),
	                 cluster->gossip_address.address},
		.cluster_id = vmq_conf_get_string(conf, "cluster_id"),
		.failure = {PHI_THRESHOLD, PHI_WINDOW, PHI_MAX_INTERVAL,
	                    cluster->gossip_interval_ms},
		.dead_grace_ms = cluster->dead_grace_ms,
		.tombstone_grace_ms = TOMBSTONE_GRACE_MS,
		.delta_budget = DELTA_BUDGET,
		.seed = g_random_int(),
	};

	if (getentropy(config.secret, sizeof(config.secret)) != 0)
		g_error("the system has no random numbers: %s", g_strerror(errno));
	cluster->gossip = gossip_new(&config, &gossip_events, cluster);
	/* In this order, as the last keys may be left out of a datagram (PROTOCOL.md, 3.14). */
	gossip_peer_address(cluster);
	interest_gossip(cluster->interest, cluster->gossip);
	cluster->gossip_timer = vmq_timer_new(on_gossip_timer, cluster);
}

static bool
join(Cluster *cluster, const VmqConf *conf, GError **error)
{
	g_auto(GStrv) seeds = check_read_seeds(conf);
	unsigned join_timeout_ms = cluster->join_timeout_ms =
		(unsigned) vmq_conf_get_int(conf, "join_timeout");

	cluster->protection = protection_new(conf, cluster->node_id, error);
	if (cluster->protection == NULL)
		return false;
	protection_configure_links(cluster->protection, &cluster->link);
	cluster->udp = udp_new(vmq_conf_get_string(conf, "gossip_addr"), on_datagram, cluster, error);
	if (cluster->udp == NULL) {
		g_prefix_error(error, "gossip_addr: ");
		return false;
	}
	cluster->acceptor = vmq_acceptor_new(vmq_conf_get_string(conf, "peer_addr"), pending_accept,
	                                     cluster, error);
	if (cluster->acceptor == NULL) {
		g_prefix_error(error, "peer_addr: ");
		return false;
	}
	cluster->gossip_address.address = udp_get_address(cluster->udp);
	if (!node_address_parse(vmq_acceptor_get_address(cluster->acceptor),
	                        &cluster->peer_address.address) ||
	    !own_address_choose(conf, "gossip_advertise_addr", &cluster->gossip_address, seeds,
	                        error) ||
	    !own_address_choose(conf, "peer_advertise_addr", &cluster->peer_address, seeds, error))
		return false;

	cluster->interest = interest_new(cluster->host);
	cluster->groups = groups_new(cluster);
	cluster->follower = follower_new(cluster, conf);
	cluster->copies = copies_new(cluster);
	cluster->serve = serve_new(cluster->copies);
	cluster->dead_nodes = dead_nodes_new(cluster, conf);
	cluster->isolation = isolation_new(cluster, conf);
	start_gossip(cluster, conf);
	cluster->seeds = seeds_new(seeds, (unsigned) vmq_conf_get_int(conf, "seeds_refresh"), on_seeds,
	                           cluster);
	if (seeds[0] != NULL) {
		cluster->readiness = readiness_new(cluster, join_timeout_ms);
		cluster->early = early_new(cluster, join_timeout_ms);
		if (cluster->link.accept_tls != NULL) /* else sessions do not move */
			takeover_wait_for_nodes(cluster->takeover);
	}
	return true;
}

static void
cluster_exit(void *data)
{
	Cluster *cluster = data;

	cluster->stopping = true;
	handover_free(cluster->handover);
	restart_clear(cluster);
	vmq_timer_free(cluster->gossip_timer);
	vmq_timer_free(cluster->goodbye_timer);
	readiness_free(cluster->readiness);
	early_free(cluster->early);
	seeds_free(cluster->seeds);
	vmq_acceptor_free(cluster->acceptor);
	g_ptr_array_unref(cluster->pending_links);
	g_hash_table_unref(cluster->peers);
	commands_free(cluster->commands);
	takeover_free(cluster->takeover);
	moves_free(cluster->moves);
	interest_free(cluster->interest);
	groups_free(cluster->groups);
	follower_free(cluster->follower);
	fetch_free(cluster->fetch);
	dead_nodes_free(cluster->dead_nodes);
	isolation_free(cluster->isolation);
	stand_in_free(cluster->stand_in);
	serve_free(cluster->serve);
	copies_free(cluster->copies);
	gossip_free(cluster->gossip);
	udp_free(cluster->udp);
	protection_free(cluster->protection);
	g_free(cluster->node_id);
	g_free(cluster);
}

static void *
cluster_init(VmqHost *host, const VmqConf *conf, GError **error)
{
	Cluster    *cluster = g_new0(Cluster, 1);
	const char *node_id = vmq_conf_get_string(conf, "node_id");
	char        host_name[256] = "";

	if (node_id == NULL || *node_id == '\0') {
		gethostname(host_name, sizeof(host_name) - 1);
		node_id = *host_name != '\0' ? host_name : "vibemq";
	}
	cluster->host = host;
	cluster->node_id = g_strdup(node_id);
	restart_init(cluster);
	cluster_register_counters(&cluster->counters);
	cluster->link = (LinkConfig){
		.node_id = cluster->node_id,
		.caps = CLUSTER_CAPS,
		.process = (uint64_t) g_random_int() << 32 | g_random_int() | 1,
		.max_frame_bytes = MAX(vmq_max_packet_size(host) + FRAME_OVERHEAD, FRAME_LEAST_MAX),
		.skipped = cluster->counters.dropped_large,
	};
	cluster->move_sessions = check_moves_sessions(conf);
	cluster->takes_over = check_takes_over(conf);
	cluster->claim_timeout_ms = cluster->takes_over && !vmq_conf_has(conf, "claim_timeout")
	                                    ? TAKEOVER_CLAIM_TIMEOUT_MS
	                                    : (unsigned) vmq_conf_get_int(conf, "claim_timeout");
	cluster->max_unsent_bytes = (size_t) vmq_conf_get_int(conf, "max_unsent_bytes");
	cluster->stuck_timeout_ms = (unsigned) vmq_conf_get_int(conf, "stuck_timeout");
	cluster->max_spool_messages = (unsigned) vmq_conf_get_int(conf, "max_spool_messages");
	cluster->max_spool_bytes = (size_t) vmq_conf_get_int(conf, "max_spool_bytes");
	cluster->max_filter_bytes = (size_t) vmq_conf_get_int(conf, "max_filter_bytes");
	cluster->gossip_interval_ms = vmq_conf_get_int(conf, "gossip_interval");
	cluster->dead_grace_ms = vmq_conf_get_int(conf, "dead_node_grace_period");
	cluster->peers =
		g_hash_table_new_full(g_str_hash, g_str_equal, g_free, (GDestroyNotify) peer_free);
	cluster->pending_links = g_ptr_array_new_with_free_func((GDestroyNotify) link_free);
	cluster->on_peer_changed = on_peer_changed;
	cluster->on_peer_drained = on_peer_drained;
	if (!vmq_conf_get_bool(conf, "enabled")) {
		vmq_info("cluster", "not enabled: this node is on its own");
		return cluster;
	}
	vmq_set_node_id(host, cluster->node_id);
	cluster->commands = commands_new(cluster);
	cluster->stand_in = stand_in_new(cluster);
	cluster->takeover = takeover_new(cluster);
	cluster->moves = moves_new(cluster, &peer_moves_ops);
	if (!join(cluster, conf, error))
		g_clear_pointer(&cluster, cluster_exit);
	return cluster;
}

/* ---- the broker's events ---- */

static void
on_restore(void *data, const VmqKeptSink *kept)
{
	Cluster *cluster = data;

	if (cluster->gossip == NULL)
		return;
	if (kept->client_id != NULL)
		moves_restore(cluster->moves, kept);
	else if (g_str_has_prefix(kept->name, PEER_SINK_PREFIX))
		peer_restore(peer_find_or_add(cluster, kept->name + strlen(PEER_SINK_PREFIX)),
		             kept);
	else
		restart_restore(cluster, kept);
}

static void
on_moves_started(void *data)
{
	Cluster *cluster = data;

	if (cluster->stopping)
		return;
	cluster->is_started = true;
	cluster->is_unknown = cluster->began_alone;
	if (!cluster->is_unknown)
		announce(cluster);
}

/* All that the journal had is there, and clients may come. */
static void
on_started(void *data)
{
	Cluster *cluster = data;

	if (cluster->gossip == NULL)
		return;
	restart_remember(cluster);
	if (cluster->move_sessions)
		cluster_add_capability(cluster, CLUSTER_CAP_MOVES);
	if (cluster->stand_in != NULL)
		cluster_add_capability(cluster, CLUSTER_CAP_STAND_IN);
	else if (cluster->follower != NULL)
		cluster_add_capability(cluster, CLUSTER_CAP_COPIES);
	readiness_start(cluster->readiness);
	groups_start(cluster->groups);
	early_start(cluster->early);
	moves_start(cluster->moves, on_moves_started);
}

static void
on_filter_changed(void *data, const char *filter)
{
	Cluster       *cluster = data;
	GHashTableIter iter;
	gpointer       peer;

	if (cluster->interest == NULL || cluster->stopping ||
	    !interest_update(cluster->interest, filter))
		return;
	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		peer_send_interest_change(peer, filter);
}

static void
on_group_changed(void *data, const char *group)
{
	const Cluster *cluster = data;

	if (cluster->groups != NULL)
		groups_update(cluster->groups, group);
}

static void
on_reload(void *data, const VmqConf *conf)
{
	Cluster       *cluster = data;
	GHashTableIter iter;
	gpointer       peer;

	dead_nodes_reload(cluster->dead_nodes);
	if (cluster->gossip != NULL)
		check_log_reload(conf, cluster->follower != NULL);
	if (cluster->protection == NULL || !protection_reload(cluster->protection, conf))
		return;
	protection_configure_links(cluster->protection, &cluster->link);
	g_ptr_array_set_size(cluster->pending_links, 0);
	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		peer_renew_links(peer);
}

static void
on_clients_closed(void *data)
{
	goodbye_hand_over(data);
}

static void
on_stopping(void *data)
{
	goodbye_begin(data);
}

static VmqVerdict
on_claim(void *data, VmqClaim *claim, VmqTicket ticket)
{
	const Cluster *cluster = data;

	return cluster->takeover != NULL ? takeover_ask(cluster->takeover, claim, ticket)
	                                 : VMQ_NEXT;
}

static const VmqHooks hooks = {
	VMQ_HOOKS_INIT,
	.on_restore = on_restore,
	.on_started = on_started,
	.on_claim = on_claim,
	.on_filter_changed = on_filter_changed,
	.on_group_changed = on_group_changed,
	.on_clients_closed = on_clients_closed,
	.on_stopping = on_stopping,
	.on_reload = on_reload,
	.on_check = check_conf,
	.on_choose_node = choice_make,
};

VMQ_PLUGIN_DEFINE(cluster, "Gossip, relay and retained messages between nodes", options, &hooks,
                  cluster_init, cluster_exit);
