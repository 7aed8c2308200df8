/* SPDX-License-Identifier: Apache-2.0 */
/* cluster.c - several brokers that act as one: connects gossip, peers and the broker */
#include "relay/common/shared.h"

#include "choice.h"
#include "commands.h"
#include "departed.h"
#include "entries.h"
#include "failover/backlogs.h"
#include "failover/drain.h"
#include "failover/member.h"
#include "failover/stand_in.h"
#include "goodbye.h"
#include "gossip/seeds.h"
#include "gossip/udp.h"
#include "link/protection.h"
#include "map_commands.h"
#include "migration/borrower.h"
#include "migration/handover.h"
#include "migration/lender.h"
#include "migration/peer_moves.h"
#include "options.h"
#include "ownership/peer_claims.h"
#include "ownership/peer_presence.h"
#include "ownership/takeover.h"
#include "pending.h"
#include "readiness.h"
#include "relay/closed_filters.h"
#include "relay/confirm.h"
#include "relay/directory.h"
#include "relay/early.h"
#include "relay/groups/groups.h"
#include "relay/interest/cover.h"
#include "relay/interest/interest.h"
#include "relay/peer.h"
#include "relay/retained/tombstones.h"
#include "restart.h"
#include "store/coordinator.h"
#include "subscribers.h"

#include <internal/own_plugin.h>
#include <internal/stream.h>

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
 * The default of claim_timeout with the option `takeover`: the journal of a silent node fails over
 * after takeover_after, and then needs some seconds for its replicas and its links.
 */
#define TAKEOVER_CLAIM_TIMEOUT_MS 30000

/* ---- the addresses of this node ---- */

static void
gossip_peer_address(Cluster *cluster)
{
	char text[NODE_ADDRESS_BYTES];

	node_address_format(&cluster->peer_address.address, text);
	gossip_set(cluster->gossip, "peer_addr", text, vmq_now_ms());
	vmq_info("cluster", "node %s, peers reach it at %s", cluster->node_id, text);
}

/* Whether this node has had a link to a peer for join_timeout, but no peer has ever dialled it. */
static bool
is_unreached(Cluster *cluster)
{
	bool is_overdue = false;

	FOR_EACH_PEER (peer, cluster) {
		cluster->was_dialled |= peer_get_accepted(peer) != NULL;
		is_overdue |= peer_get_dialled(peer) != NULL &&
		              dialler_get_uptime_ms(peer->dialler) >= cluster->join_timeout_ms;
	}
	return is_overdue && !cluster->was_dialled;
}

/* `heard` is the source of gossip that was just accepted, or NULL. */
static void
update_addresses(Cluster *cluster, const NodeAddress *heard)
{
	bool unreached = cluster->names != NULL && is_unreached(cluster);

	if (own_address_update(&cluster->gossip_address, cluster->names, heard, unreached) &&
	    cluster->gossip != NULL)
		gossip_set_address(cluster->gossip, &cluster->gossip_address.address);
	if (own_address_update(&cluster->peer_address, cluster->names, heard, unreached) &&
	    cluster->gossip != NULL)
		gossip_peer_address(cluster);
}

/* Opens or closes the ports of IPv6, as the addresses need them. */
static void
update_ports(Cluster *cluster)
{
	if (own_address_update_ipv6(&cluster->gossip_address))
		udp_set_ipv6(cluster->udp, cluster->gossip_address.adds_ipv6);
	if (!own_address_update_ipv6(&cluster->peer_address))
		return;
	if (cluster->peer_address.adds_ipv6)
		vmq_acceptor_add_address(cluster->acceptor, "[::]:0");
	else
		vmq_acceptor_remove_added(cluster->acceptor);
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

/*
 * Of several nodes with one name, only the newest is the peer. Gossip says nothing about the journals of
 * the map, and a node has none only if it has told capabilities without it.
 */
static bool
is_peer(const Cluster *cluster, const Node *node)
{
	VmqBytes    caps = node_get(node, "x.caps");
	const Peer *peer = g_hash_table_lookup(cluster->peers, node->id.name);

	if (cluster->has_map && (caps.data == NULL || link_caps_have(caps, CLUSTER_CAP_MAP) ||
	                         (peer != NULL && peer_is_listed(peer))))
		return false;
	return gossip_newest(cluster->gossip, node->id.name) == node &&
	       !g_str_equal(node->id.name, cluster->node_id);
}

static bool
meets_nodes(const Cluster *cluster)
{
	return cluster->stage == CLUSTER_STARTED;
}

static void
use_key(Cluster *cluster, const Node *node, const char *key, VmqBytes value)
{
	if (g_str_equal(key, "peer_addr")) {
		g_autofree char *address = g_strndup((const char *) value.data, value.size);

		dialler_set_address(peer_find_or_add(cluster, node->id.name)->dialler, address);
	} else if (g_str_equal(key, "subscriptions")) {
		g_autoptr(GPtrArray) filters = cover_from_json(value);

		/* A value that is no list of strings changes nothing (PROTOCOL.md, 6.2). */
		if (filters != NULL)
			filters_take_gossip(peer_find_or_add(cluster, node->id.name)->filters,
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
on_newest(const Node *node, void *data)
{
	Cluster *cluster = data;

	if (!meets_nodes(cluster) || !is_peer(cluster, node))
		return;
	/* Its keys may have come while another node of this name was the newest. */
	use_keys(cluster, node);
	peer_set_alive(peer_find_or_add(cluster, node->id.name), true);
}

/* While there is no link, gossip may still tell of new subscriptions. */
static void
add_listed_filters(const Cluster *cluster, const Node *node, VmqBytes value)
{
	Peer *peer = peer_find_node(cluster, node->id.name);

	if (peer == NULL || !peer_is_listed(peer) || peer_get_private_link(peer) != NULL)
		return;

	g_autoptr(GPtrArray) filters = cover_from_json(value);

	if (filters != NULL)
		filters_take_gossip(peer->filters, filters);
}

static void
on_key(const Node *node, const char *key, VmqBytes value, void *data)
{
	Cluster *cluster = data;

	if (cluster->member != NULL &&
	    (g_str_equal(key, CLUSTER_KEY_AGENT) || g_str_equal(key, "peer_addr")))
		member_note_gossip(cluster->member, node);
	if (!meets_nodes(cluster))
		return;
	if (!is_peer(cluster, node)) {
		if (g_str_equal(key, "subscriptions"))
			add_listed_filters(cluster, node, value);
	} else if (cluster->has_map && g_str_equal(key, "x.caps") &&
	           gossip_is_present(cluster->gossip, node->id.name)) {
		on_newest(node, cluster);
	} else {
		use_key(cluster, node, key, value);
	}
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
	g_hash_table_remove(cluster->peers, node->id.name);
}

/* With a map the second process is refused, and says so itself. */
static void
on_name_conflict(const NodeId *other, void *data)
{
	const Cluster *cluster = data;
	char           text[NODE_ADDRESS_BYTES];

	if (cluster->has_map)
		return;
	node_address_format(&other->address, text);
	vmq_error_limited(LOG_INTERVAL_MS, "cluster",
	                  "another node at %s has our node_id %s, so both miss messages: each "
	                  "needs one of its own (plugins, cluster, node_id)",
	                  text, cluster->node_id);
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

/* A node with a map takes only datagrams with the secret, so it can correct its address before its first answer. */
static void
on_heard(const NodeAddress *from, bool is_verified, void *data)
{
	Cluster *cluster = data;

	if (is_verified || cluster->has_map)
		update_addresses(cluster, from);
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
	.on_heard = on_heard,
};

/* ---- the start ---- */

/* Gossip may have told of them while this node was waiting for its journal. */
static void
meet_nodes(Cluster *cluster)
{
	const State *state = gossip_state(cluster->gossip);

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
start(Cluster *cluster)
{
	cluster_set_stage(cluster, CLUSTER_STARTED);
	readiness_start(cluster->readiness);
	FOR_EACH_PEER (peer, cluster)
		dialler_dial_now(peer->dialler);
	if (cluster->gossip == NULL)
		return;
	cluster->gossips = true;
	gossip_set(cluster->gossip, "x.caps", cluster->link.caps, vmq_now_ms());
	meet_nodes(cluster);
	vmq_timer_set(cluster->gossip_timer, 0);
}

static void
on_peer_changed(Cluster *cluster)
{
	if (cluster->stage == CLUSTER_MOVING && !cluster->stopping &&
	    (!cluster->has_map || (cluster->is_released && cluster->is_listed)))
		start(cluster);
	readiness_update(cluster->readiness);
}

/* ---- datagrams ---- */

static void
on_datagram(VmqBytes datagram, const NodeAddress *from, void *data)
{
	Cluster    *cluster = data;
	bool        knew_all = gossip_knows_all(cluster->gossip);
	VmqBytes    gossip;
	NodeAddress sender;

	if (!cluster->gossips ||
	    !protection_open(cluster->protection, datagram, from, &gossip, &sender))
		return;
	if (cluster->member != NULL)
		introductions_note_sender(member_get_introductions(cluster->member), from, &sender,
		                          protection_is_own(cluster->protection, datagram));
	gossip_receive(cluster->gossip, gossip, from, &sender, vmq_now_ms());
	if (!knew_all && gossip_knows_all(cluster->gossip))
		readiness_update(cluster->readiness);
}

/* ---- once per gossip interval ---- */

static bool
is_unused(const Cluster *cluster, const char *name, const Peer *peer)
{
	return !peer_is_listed(peer) && gossip_newest(cluster->gossip, name) == NULL &&
	       peer_is_unused(peer, UNUSED_MS);
}

/* Peers of which gossip knows nothing any more, and of which nothing is kept. */
static void
forget_unused(Cluster *cluster)
{
	g_autoptr(GList) names = g_hash_table_get_keys(cluster->peers);

	for (const GList *link = names; link != NULL; link = link->next)
		if (is_unused(cluster, link->data, g_hash_table_lookup(cluster->peers, link->data)))
			g_hash_table_remove(cluster->peers, link->data);
}

static void
on_gossip_timer(void *data)
{
	Cluster       *cluster = data;
	int64_t        now_ms = vmq_now_ms();

	forget_unused(cluster);
	entries_note_gossip_round(cluster->entries);
	vmq_timer_set(cluster->gossip_timer, (unsigned) cluster->gossip_interval_ms);
	interest_gossip(cluster->interest, cluster->gossip);
	if (cluster->is_full != vmq_journal_is_full()) {
		cluster->is_full = !cluster->is_full;
		gossip_set(cluster->gossip, CLUSTER_KEY_FULL, cluster->is_full ? "1" : "0", now_ms);
	}
	if (own_address_is_lost(&cluster->peer_address))
		seeds_hurry(cluster->seeds); /* on_seeds() chooses the next one */
	update_ports(cluster);
	gossip_tick(cluster->gossip, now_ms);
	if (cluster->member != NULL)
		member_note_gossip(cluster->member, NULL);
	FOR_EACH_PEER (peer, cluster)
		peer_check_gossip(peer);
	if (tombstones_update(cluster->tombstones, cluster))
		restart_write_note(cluster);
	if (now_ms >= cluster->compare_ms) {
		cluster->compare_ms = now_ms + COMPARE_INTERVAL_MS;
		FOR_EACH_PEER (peer, cluster)
			accepted_send_sums(peer->accepted);
	}

	uint64_t n_unverified = gossip_get_unverified(cluster->gossip);

	vmq_counter_add(cluster->counters.datagrams_unverified,
	                n_unverified - cluster->n_unverified);
	cluster->n_unverified = n_unverified;
}

/* ---- the seeds ---- */

static void
on_seeds(const NodeAddress *addresses, unsigned n, void *data)
{
	Cluster *cluster = data;

	if (cluster->names != NULL)
		known_names_set_seeds(cluster->names, addresses, n);
	update_addresses(cluster, NULL);
	gossip_set_seeds(cluster->gossip, addresses, n);
	if (cluster->member != NULL)
		introductions_set_seeds(member_get_introductions(cluster->member), addresses, n,
		                        seeds_get_unknown(cluster->seeds));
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

/* docs/sizing.md has the reason. */
#define LEAST_SAFE_MIB 200

static bool
become_member(Cluster *cluster, const VmqConf *conf, char *const *seeds, GError **error)
{
	const char  *zone = vmq_conf_get_string(conf, "zone");
	const char  *name = vmq_conf_get_string(conf, "node_id");
	MemberConfig config = {
		.zone = zone != NULL && *zone != '\0' ? zone : NULL,
		.takes_over = check_takes_over(conf),
		.is_name_chosen = name != NULL && *name != '\0',
		.n_replicas = (unsigned) vmq_conf_get_int(conf, "replicas"),
		.ack_timeout_ms = MAX(vmq_conf_get_int(conf, "ack_timeout"), 4 * AGENT_TICK_MS),
		.takeover_after_ms = vmq_conf_get_int(conf, "takeover_after"),
		.stop_overtime_ms = vmq_conf_get_int(conf, "stop_overtime"),
		.get_survives = map_commands_get_survives,
		.max_backlog = (uint64_t) vmq_conf_get_int(conf, "max_copy_backlog"),
	};

	if (!coordinator_open(conf, &cluster->store, error))
		return false;
	if (vmq_memory_get_limit() != 0 && vmq_memory_get_limit() >> 20 < LEAST_SAFE_MIB)
		vmq_warn("cluster",
		         "limits.memory_limit is below %d MiB, so a failover or a rolling restart "
		         "may need more memory than that: raise it, or give the container 256 MiB",
		         LEAST_SAFE_MIB);
	config.store = cluster->store;
	cluster->coordinator = coordinator_get_name(conf);
	cluster_register_map_counters(&cluster->counters);
	cluster->member = member_new(cluster, &config);
	if (seeds[0] == NULL)
		introductions_set_seeds(member_get_introductions(cluster->member), NULL, 0, seeds);
	return true;
}

static bool
protect(Cluster *cluster, const VmqConf *conf, GError **error)
{
	cluster->protection = protection_new(conf, cluster->node_id, error);
	if (cluster->protection != NULL)
		protection_configure_links(cluster->protection, &cluster->link);
	return cluster->protection != NULL;
}

/* Other nodes reach a stand-in through the node that has started it (link/tunnel.h). */
static bool
stand_in(Cluster *cluster, GError **error)
{
	cluster->acceptor = vmq_acceptor_new("127.0.0.1:0", pending_accept, cluster, error);
	if (cluster->acceptor == NULL)
		return false;
	cluster->early = early_new(cluster, 0);
	cluster->stand_in = stand_in_new(cluster, vmq_acceptor_get_address(cluster->acceptor), error);
	return cluster->stand_in != NULL;
}

static bool
join(Cluster *cluster, const VmqConf *conf, GError **error)
{
	g_auto(GStrv) seeds = check_read_seeds(conf);
	unsigned join_timeout_ms = cluster->join_timeout_ms;
	g_autofree char *gossip =
		own_address_get_bound(conf, "gossip_addr", "gossip_advertise_addr");
	g_autofree char *peer = own_address_get_bound(conf, "peer_addr", "peer_advertise_addr");

	cluster->udp = udp_new(gossip, on_datagram, cluster, error);
	if (cluster->udp == NULL) {
		g_prefix_error(error, "gossip_addr: ");
		return false;
	}
	cluster->acceptor = vmq_acceptor_new(peer, pending_accept, cluster, error);
	if (cluster->acceptor == NULL) {
		g_prefix_error(error, "peer_addr: ");
		return false;
	}
	cluster->gossip_address.address = udp_get_address(cluster->udp);
	if (!node_address_parse(vmq_acceptor_get_address(cluster->acceptor),
	                        &cluster->peer_address.address) ||
	    !own_address_init(&cluster->gossip_address, conf, "gossip_addr",
	                      "gossip_advertise_addr", error) ||
	    !own_address_init(&cluster->peer_address, conf, "peer_addr", "peer_advertise_addr",
	                      error))
		return false;
	if (cluster->gossip_address.is_chosen || cluster->peer_address.is_chosen)
		cluster->names = known_names_new(seeds);
	update_addresses(cluster, NULL);
	update_ports(cluster);

	start_gossip(cluster, conf);
	if (cluster->has_map && !become_member(cluster, conf, seeds, error))
		return false;
	cluster->seeds = seeds_new(seeds, (unsigned) vmq_conf_get_int(conf, "seeds_refresh"), on_seeds,
	                           cluster);
	if (seeds[0] != NULL) {
		cluster->readiness = readiness_new(cluster, join_timeout_ms);
		cluster->early = early_new(cluster, join_timeout_ms);
		if (cluster->link.accept_tls != NULL) /* else sessions do not move */
			takeover_wait_for_nodes(cluster->takeover);
	} else if (cluster->has_map) {
		cluster->readiness = readiness_new(cluster, 0);
		cluster->early = early_new(cluster, 0);
	}
	return true;
}

static void
cluster_exit(void *data)
{
	Cluster *cluster = data;

	cluster->stopping = true;
	departed_stop(); /* cancelling its questions needs the peers */
	drain_free(cluster->drain);
	handover_free(cluster->handover);
	restart_clear(cluster);
	vmq_timer_free(cluster->gossip_timer);
	vmq_timer_free(cluster->goodbye_timer);
	readiness_free(cluster->readiness);
	early_free(cluster->early);
	seeds_free(cluster->seeds);
	known_names_free(cluster->names);
	vmq_acceptor_free(cluster->acceptor);
	g_ptr_array_unref(cluster->pending_links);
	g_hash_table_unref(cluster->peers);
	commands_free(cluster->commands);
	entries_free(cluster->entries);
	takeover_free(cluster->takeover);
	moves_free(cluster->moves);
	lender_stop();
	confirm_free(cluster->confirm);
	closed_filters_free(cluster->closed_filters);
	interest_free(cluster->interest);
	vmq_group_watch_bounds(NULL, NULL);
	groups_free(cluster->groups);
	coordinator_close(cluster->store);
	member_free(cluster->member);
	stand_in_free(cluster->stand_in);
	g_clear_pointer(&cluster->directory, g_array_unref);
	gossip_free(cluster->gossip);
	udp_free(cluster->udp);
	protection_free(cluster->protection);
	observers_free(cluster->observers);
	g_free(cluster->tombstones);
	g_free(cluster->node_id);
	g_free(cluster);
}

static char *
find_node_id(const VmqConf *conf)
{
	const char *node_id = g_getenv(STAND_IN_FOR);
	char        host_name[256] = "";

	if (node_id == NULL)
		node_id = vmq_conf_get_string(conf, "node_id");
	if (node_id == NULL || *node_id == '\0') {
		gethostname(host_name, sizeof(host_name) - 1);
		node_id = *host_name != '\0' ? host_name : "vibemq";
	}
	return g_strdup(node_id);
}

static bool
enable(Cluster *cluster, const VmqConf *conf, GError **error)
{
	bool is_stand_in = g_getenv(STAND_IN_FOR) != NULL;

	cluster->commands = commands_new(cluster);
	cluster->entries = entries_new(cluster);
	if (!is_stand_in)
		map_commands_add(cluster);
	cluster->takeover = takeover_new(cluster);
	cluster->moves = moves_new(cluster, &peer_moves_ops);
	lender_start(cluster, peer_tell_of_loan);
	peer_claims_observe(cluster->observers, cluster->takeover);
	peer_presence_observe(cluster);
	peer_moves_observe(cluster->observers, cluster->moves);
	cluster->interest = interest_new(cluster->host);
	cluster->confirm = confirm_new(cluster);
	cluster->closed_filters = closed_filters_new(cluster);
	cluster->groups = groups_new(cluster, subscribers_tell_group, peers_have_told_members);
	if (!is_stand_in) /* members have waited for its node already */
		vmq_group_watch_bounds(peers_take_bounds, cluster);
	if (!protect(cluster, conf, error) ||
	    !(is_stand_in ? stand_in(cluster, error) : join(cluster, conf, error)))
		return false;
	if (cluster->member == NULL && !is_stand_in)
		backlogs_do_without_member(cluster);
	vmq_set_node_id(cluster->host, is_stand_in ? cluster->key : cluster->node_id);
	vmq_retained_set_origin(cluster->key);
	vmq_retained_set_confirmed(VMQ_NEVER_CONFIRMED);
	return true;
}

/* A limit of 0 asks for no spool, so the default for the disk does not apply. */
static void
read_spool_limits(Cluster *cluster, const VmqConf *conf)
{
	cluster->max_spool_messages = (unsigned) vmq_conf_get_int(conf, "max_spool_messages");
	cluster->max_spool_bytes = (size_t) vmq_conf_get_int(conf, "max_spool_bytes");
	if (vmq_conf_has(conf, "max_spool_disk_bytes") ||
	    (cluster->max_spool_messages > 0 && cluster->max_spool_bytes > 0))
		cluster->max_spool_disk_bytes =
			(uint64_t) vmq_conf_get_int(conf, "max_spool_disk_bytes");
}

static void *
cluster_init(VmqHost *host, const VmqConf *conf, GError **error)
{
	Cluster *cluster = g_new0(Cluster, 1);
	bool     is_stand_in = g_getenv(STAND_IN_FOR) != NULL;

	cluster->host = host;
	cluster->node_id = find_node_id(conf);
	g_strlcpy(cluster->key, cluster->node_id, sizeof(cluster->key));
	restart_init(cluster);
	cluster_register_counters(&cluster->counters);
	cluster->link = (LinkConfig){
		.node_id = cluster->node_id,
		.caps = CLUSTER_CAPS,
		.reads_records = vmq_journal_format_read(),
		.writes_records = vmq_journal_format_written(),
		.process = (uint64_t) g_random_int() << 32 | g_random_int() | 1,
		.max_frame_bytes = MAX(vmq_max_packet_size(host) + FRAME_OVERHEAD, FRAME_LEAST_MAX),
		.skipped = cluster->counters.dropped_large,
		.max_silent_ms = 5 * MAX(vmq_conf_get_int(conf, "ack_timeout"), LINK_HEARTBEAT_MS),
	};
	vmq_options_derive(host, check_derive_option);
	cluster->move_sessions = is_stand_in || check_moves_sessions(conf);
	cluster->has_map = is_stand_in || check_has_map(conf);
	cluster->join_timeout_ms = (unsigned) vmq_conf_get_int(conf, "join_timeout");
	cluster->claim_timeout_ms = cluster->has_map && check_takes_over(conf) &&
	                                            !vmq_conf_has(conf, "claim_timeout")
	                                    ? TAKEOVER_CLAIM_TIMEOUT_MS
	                                    : (unsigned) vmq_conf_get_int(conf, "claim_timeout");
	cluster->max_unsent_bytes = (size_t) vmq_conf_get_int(conf, "max_unsent_bytes");
	cluster->stuck_timeout_ms = (unsigned) vmq_conf_get_int(conf, "stuck_timeout");
	cluster->catch_up_timeout_ms = (unsigned) vmq_conf_get_int(conf, "catch_up_timeout");
	read_spool_limits(cluster, conf);
	cluster->max_filter_bytes = (size_t) vmq_conf_get_int(conf, "max_filter_bytes");
	cluster->gossip_interval_ms = vmq_conf_get_int(conf, "gossip_interval");
	cluster->dead_grace_ms = vmq_conf_get_int(conf, "dead_node_grace_period");
	cluster->peers =
		g_hash_table_new_full(g_str_hash, g_str_equal, g_free, (GDestroyNotify) peer_free);
	cluster->pending_links = g_ptr_array_new_with_free_func((GDestroyNotify) link_free);
	cluster->on_peer_changed = on_peer_changed;
	cluster->observers = observers_new();
	cluster->tombstones = tombstones_new();
	if (!vmq_conf_get_bool(conf, "enabled")) {
		vmq_info("cluster", "not enabled: this node is on its own");
		return cluster;
	}
	if (!enable(cluster, conf, error))
		g_clear_pointer(&cluster, cluster_exit);
	return cluster;
}

/* ---- the broker's events ---- */

static void
on_restore(void *data, const VmqKeptSink *kept)
{
	Cluster *cluster = data;

	if (cluster->takeover == NULL)
		return;
	if (kept->client_id != NULL || g_str_equal(kept->name, MOVES_LEDGER_NAME))
		moves_restore(cluster->moves, kept);
	else if (g_str_has_prefix(kept->name, BORROWER_SINK_PREFIX))
		peer_restore_loans(peer_find_or_add(cluster, kept->name + strlen(BORROWER_SINK_PREFIX)),
		                   kept);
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
	cluster_set_stage(cluster, CLUSTER_MOVING);
	directory_apply(cluster);
	on_peer_changed(cluster);
}

/* All that the journal had is there, and clients may come. */
static void
on_started(void *data)
{
	Cluster *cluster = data;

	if (cluster->takeover == NULL)
		return;
	FOR_EACH_PEER (peer, cluster)
		outbox_restore_overflow(peer->outbox);
	cluster_set_stage(cluster, CLUSTER_RESTORED);
	if (cluster->stand_in != NULL)
		stand_in_note_start(cluster->stand_in);
	restart_remember(cluster);
	if (cluster->move_sessions)
		cluster_add_capability(cluster, CLUSTER_CAP_MOVES);
	directory_apply(cluster);
	groups_start(cluster->groups);
	early_start(cluster->early);
	moves_start(cluster->moves, on_moves_started);
}

static void
on_reload(void *data, const VmqConf *conf)
{
	Cluster *cluster = data;
	bool has_new_secret = cluster->protection != NULL &&
	                      check_allows_reload(conf, cluster->has_map) &&
	                      protection_reload(cluster->protection, conf);

	if (cluster->member != NULL)
		member_reload(cluster->member, has_new_secret);
	if (!has_new_secret)
		return;
	protection_configure_links(cluster->protection, &cluster->link);
	g_ptr_array_set_size(cluster->pending_links, 0);
	FOR_EACH_PEER (peer, cluster)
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
	.on_filter_changed = subscribers_on_filter_changed,
	.on_group_changed = subscribers_on_group_changed,
	.on_subscribed = subscribers_on_subscribed,
	.on_clients_closed = on_clients_closed,
	.on_stopping = on_stopping,
	.on_reload = on_reload,
	.on_check = check_conf,
	.on_choose_node = choice_make,
};

VMQ_OWN_PLUGIN;
VMQ_PLUGIN_DEFINE(cluster, "Gossip, relay and retained messages between nodes", cluster_options,
                  &hooks, cluster_init, cluster_exit);
