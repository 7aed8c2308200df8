/* SPDX-License-Identifier: Apache-2.0 */
/* options.c - the table of options, and checks of what it cannot describe */
#include "options.h"

#include "agent/agent.h"
#include "gossip/node_id.h"
#include "gossip/own_address.h"
#include "gossip/seeds.h"
#include "link/protection.h"
#include "store/coordinator.h"

#include <internal/control.h>
#include <internal/section.h>
#include <internal/stream.h>
#include <vibemq/broker.h>
#include <vibemq/log.h>

/* The longest node_id and cluster_id: one datagram has the names of many nodes. */
#define NAME_MAX_BYTES LINK_MAX_NAME

/* clang-format off */
const VmqOption cluster_options[] = {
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
	{.key = "secret_file", .type = VMQ_OPTION_STRING, .secret_file = true, .restricts = true, .reload = true,
	 .help = "the file of the secret that all nodes share, which encrypts gossip and links"},
	{.key = "secret_mode", .type = VMQ_OPTION_ENUM, .fallback = "enforce",
	 .choices = protection_modes, .reload = true,
	 .help = "what is encrypted, for introducing a secret while the nodes run; none: any machine may join"},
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
	/* The marks of sessions that move wait, too, and must come within END_MS of move.c. */
	{.key = "catch_up_timeout", .type = VMQ_OPTION_DURATION, .fallback = "30s",
	 .min = 0, .max = 50000,
	 .help = "how long the messages that a peer has kept may be slowed down for subscribers here"},
	{.key = "max_spool_messages", .type = VMQ_OPTION_INT, .fallback = "100000",
	 .min = 0, .max = 100000000,
	 .help = "messages kept for a peer until it has acknowledged them"},
	{.key = "max_spool_bytes", .type = VMQ_OPTION_SIZE, .fallback = "64MiB",
	 .min = 0, .max = INT64_C(17179869184),
	 .help = "the memory that these messages may take"},
	{.key = "max_spool_disk_bytes", .type = VMQ_OPTION_SIZE, .fallback = "1GiB",
	 .min = 1024 * 1024, .max = INT64_C(1) << 40,
	 .help = "further messages kept on disk"},
	{.key = "max_filter_bytes", .type = VMQ_OPTION_SIZE, .fallback = "512MiB",
	 .min = 65536, .max = INT64_C(17179869184),
	 .help = "memory for the filters of all peers; beyond it the peer with most is sent everything"},
	{.key = "copy", .type = VMQ_OPTION_BOOL,
	 .help = "whether there is a cluster map, and journals have replicas; default: true if there "
		 "is a secret"},
	{.key = "replicas", .type = VMQ_OPTION_INT, .fallback = "1", .min = 1, .max = AGENT_MAX_REPLICAS,
	 .help = "how many other nodes have a copy of the journal of this one"},
	{.key = "zone", .type = VMQ_OPTION_STRING, .max = NAME_MAX_BYTES,
	 .help = "nodes of one zone may fail together, so replicas go to others; default: node_id"},
	{.key = "ack_timeout", .type = VMQ_OPTION_DURATION, .fallback = "1s",
	 .min = 10, .max = 60000,
	 .help = "how long a replica may be silent before it is replaced"},
	{.key = "max_copy_backlog", .type = VMQ_OPTION_SIZE, .fallback = "256MiB",
	 .min = 16 * 1024 * 1024, .max = INT64_C(17179869184),
	 .help = "bytes kept for a replica, before it begins anew"},
	{.key = "takeover", .type = VMQ_OPTION_BOOL,
	 .help = "whether the journal of a dead node fails over; default: true with copy and "
		 "move_sessions"},
	{.key = "takeover_after", .type = VMQ_OPTION_DURATION, .fallback = "5s",
	 .min = 1000, .max = 3600000,
	 .help = "how long a node is silent before it counts as dead"},
	{.key = "stop_overtime", .type = VMQ_OPTION_DURATION, .fallback = "15s",
	 .min = 0, .max = 600000,
	 .help = "what is added to drain_timeout if the nodes that stay still depend on this one"},
	COORDINATOR_OPTIONS,
	VMQ_OPTIONS_END,
};
/* clang-format on */

/* A number alone is a port, and a comma or space hints at a list: seeds_find_bad() refuses those. */
static char *
add_default_port(const char *seed)
{
	bool lacks_port = g_str_has_suffix(seed, "]") ||
	                  (strpbrk(seed, ":, ") == NULL && seed[strspn(seed, "0123456789")] != '\0');

	return g_strconcat(seed, lacks_port ? ":7946" : "", NULL);
}

char **
check_read_seeds(const VmqConf *conf)
{
	const VmqConf *list = vmq_conf_get(conf, "seeds");
	GPtrArray     *names = g_ptr_array_new();

	for (unsigned i = 0; i < vmq_conf_length(list); i++)
		g_ptr_array_add(names, add_default_port(vmq_conf_scalar(vmq_conf_at(list, i))));
	g_ptr_array_add(names, NULL);
	return (char **) g_ptr_array_free(names, FALSE);
}

static bool
is_on(const VmqConf *conf, const char *key, bool fallback)
{
	return vmq_conf_has(conf, key) ? vmq_conf_get_bool(conf, key) : fallback;
}

static bool
has_secret(const VmqConf *conf)
{
	return vmq_conf_get_string(conf, "secret_file") != NULL;
}

bool
check_moves_sessions(const VmqConf *conf)
{
	return is_on(conf, "move_sessions", has_secret(conf));
}

static bool
check_makes_copies(const VmqConf *conf)
{
	return is_on(conf, "copy", has_secret(conf));
}

static bool
is_enforced(const VmqConf *conf)
{
	return g_strcmp0(vmq_conf_get_string(conf, "secret_mode"), "enforce") == 0;
}

/* A journal can retire only if its sessions move, and only encrypted links show who writes it. */
bool
check_has_map(const VmqConf *conf)
{
	return has_secret(conf) && is_enforced(conf) && check_makes_copies(conf) &&
	       check_moves_sessions(conf);
}

bool
check_takes_over(const VmqConf *conf)
{
	return is_enforced(conf) &&
	       is_on(conf, "takeover", check_moves_sessions(conf) && check_makes_copies(conf));
}

const char *
check_derive_option(const VmqConf *conf, const char *key)
{
	if (g_str_equal(key, "move_sessions"))
		return check_moves_sessions(conf) ? "true" : "false";
	if (g_str_equal(key, "copy"))
		return check_has_map(conf) ? "true" : "false";
	if (g_str_equal(key, "takeover"))
		return check_has_map(conf) && check_takes_over(conf) ? "true" : "false";
	return NULL;
}

bool
check_allows_reload(const VmqConf *conf, bool has_map)
{
	bool is_open = !has_secret(conf) || !is_enforced(conf);

	if (has_map && is_open) {
		vmq_option_keep("secret_file");
		vmq_option_keep("secret_mode");
		vmq_warn("cluster",
		         "a node with a cluster map needs secret_file and secret_mode: enforce, so "
		         "these stay as they are: this needs a restart");
	} else if (!has_map && check_has_map(conf)) {
		vmq_warn("cluster",
		         "secret_file was added, which turns on move_sessions, copy and takeover: this "
		         "needs a restart; until then nothing else changes than the encryption");
	}
	return !has_map || !is_open;
}

static void
warn_of_unknown_seeds(const VmqConf *conf, char *const *seeds)
{
	g_autoptr(GArray) addresses = g_array_new(FALSE, FALSE, sizeof(NodeAddress));

	for (; *seeds != NULL; seeds++) {
		g_autoptr(GError) warning = NULL;

		if (seeds_resolve_now(*seeds, addresses))
			continue;
		vmq_conf_set_error(conf, &warning, "seeds", "%s does not resolve%s", *seeds,
		                   strchr(*seeds, ',') != NULL ? ": " SEEDS_COMMA
		                                               : " on this machine now");
		vmq_warn("cluster", "%s", warning->message);
	}
}

/* Only for --check-config. */
static void
check_port(const VmqConf *conf, const char *key, const char *advertise_key, int type)
{
	g_autofree char *bound = own_address_get_bound(conf, key, advertise_key);
	const char      *advertised = vmq_conf_get_string(conf, advertise_key);
	g_autoptr(GArray) addresses = g_array_new(FALSE, FALSE, sizeof(NodeAddress));
	g_autoptr(GError) warning = NULL;

	vmq_check_address(conf, key, bound, type);
	if (advertised == NULL || seeds_resolve_now(advertised, addresses))
		return;
	vmq_conf_set_error(conf, &warning, advertise_key,
	                   "%s does not resolve on this machine now, so a start would fail",
	                   advertised);
	vmq_warn("cluster", "%s", warning->message);
}

static void
warn_of_empty_spools(const VmqConf *conf, const char *key)
{
	g_autoptr(GError) warning = NULL;

	if (vmq_conf_get_int(conf, key) != 0)
		return;
	vmq_conf_set_error(conf, &warning, key,
	                   "0 does not mean \"no limit\" here: no message is kept for a node whose link "
	                   "is down. Write a large number, or remove the option");
	vmq_warn("cluster", "%s", warning->message);
}

bool
check_conf(const VmqConf *conf, GError **error)
{
	g_auto(GStrv) seeds = check_read_seeds(conf);
	const char *bad = seeds_find_bad(seeds);
	const char *gossip = vmq_conf_get_string(conf, "gossip_addr");
	NodeAddress address;

	if (!vmq_conf_get_bool(conf, "enabled"))
		return true;
	if (bad != NULL) {
		vmq_conf_set_error(conf, error, "seeds",
		                   "\"%s\" is not a seed: write host:port, and several as a list: "
		                   "[node1:7946, node2:7946]",
		                   bad);
		return false;
	}
	if (!node_address_parse(gossip, &address)) {
		vmq_conf_set_error(conf, error, "gossip_addr",
		                   "\"%s\" is not a numeric address: write one like 0.0.0.0:7946 "
		                   "or [::]:7946",
		                   gossip);
		return false;
	}
	if (check_makes_copies(conf) && !has_secret(conf)) {
		vmq_conf_set_error(conf, error, "copy",
		                   "a copy needs a secret: others could read the messages; set "
		                   "secret_file");
		return false;
	}
	if (check_takes_over(conf) && !(check_makes_copies(conf) && check_moves_sessions(conf))) {
		vmq_conf_set_error(
			conf, error, "takeover",
			"another node needs a copy of the sessions, and they have to move "
			"to their clients: set copy and move_sessions, too");
		return false;
	}
	if (check_moves_sessions(conf) && !vmq_check_moving_sessions(error))
		return false;
	if (has_secret(conf) && is_on(conf, "copy", false) && !check_has_map(conf))
		vmq_warn("cluster", "there are no replicas, because `copy` needs move_sessions and "
		                    "secret_mode: enforce");
	warn_of_empty_spools(conf, "max_spool_messages");
	warn_of_empty_spools(conf, "max_spool_bytes");
	if (vmq_checks_all()) {
		warn_of_unknown_seeds(conf, seeds);
		check_port(conf, "gossip_addr", "gossip_advertise_addr", SOCK_DGRAM);
		check_port(conf, "peer_addr", "peer_advertise_addr", SOCK_STREAM);
	}
	return own_address_check(conf, "gossip_advertise_addr", error) &&
	       own_address_check(conf, "peer_advertise_addr", error) &&
	       protection_check(conf, error) && coordinator_check(conf, error);
}
