/* SPDX-License-Identifier: Apache-2.0 */
/* introductions.c - tells the failover agent which other nodes gossip has discovered */
#include "failover/introductions.h"

#include "gossip/udp.h"
#include "relay/peer.h"

/*
 * A node that has no seed but itself waits this long before it founds a cluster. It may be a member
 * that has lost its disk, and the other members need time to dial it.
 */
#define LISTEN_MS 700

/* A node that runs without a map prevents all failovers, until it has been silent this long. */
#define MAPLESS_SILENT_MS 60000

typedef enum {
	SEED_OTHER,
	SEED_SELF,
	SEED_TWIN, /* another node, which advertises the address of this one */
} SeedKind;

typedef struct {
	NodeAddress address, sender; /* `sender` is what the node at `address` advertises */
	SeedKind    kind;
} Seed;

struct Introductions {
	Cluster *cluster;
	GArray  *seeds;
	char   **unknown; /* the seeds' unresolved host names; NULL before the first lookup */
	int64_t  began_ms;
};

static Seed *
find_seed(const GArray *seeds, const NodeAddress *address)
{
	for (guint i = 0; i < seeds->len; i++)
		if (node_address_equal(&g_array_index(seeds, Seed, i).address, address))
			return &g_array_index(seeds, Seed, i);
	return NULL;
}

/*
 * Returns whether a seed is this node under a loopback address. Debian resolves the host's own name to 127.0.1.1, where nothing
 * answers. So any loopback address with our port counts as this node, unless we are bound to loopback.
 */
static bool
is_own_loopback(const Cluster *cluster, const NodeAddress *address)
{
	NodeAddress bound = udp_get_address(cluster->udp);

	return address->port == bound.port && node_address_is_loopback(address) &&
	       !node_address_is_loopback(&bound);
}

/*
 * Replaces the list of seeds. If any seed has this node's IP version, seeds of the other version are
 * ignored, because a node with both an IPv4 and an IPv6 address answers at only one of them. Our own
 * loopback address does not count for that, or we would ignore all other seeds and found a cluster alone.
 */
void
introductions_set_seeds(Introductions *introductions, const NodeAddress *seeds, unsigned n,
                        char *const *unknown)
{
	g_autoptr(GArray) former = introductions->seeds;
	const Cluster *cluster = introductions->cluster;
	uint8_t        version = cluster->gossip_address.address.ip_version;
	bool           has_version = false;

	introductions->seeds = g_array_new(FALSE, FALSE, sizeof(Seed));
	for (unsigned i = 0; i < n; i++)
		has_version |=
			seeds[i].ip_version == version && !is_own_loopback(cluster, &seeds[i]);
	for (unsigned i = 0; i < n; i++) {
		const Seed *known = find_seed(former, &seeds[i]);
		Seed        seed = known != NULL ? *known : (Seed){seeds[i], seeds[i], SEED_OTHER};

		if (is_own_loopback(cluster, &seeds[i]) ||
		    node_address_equal(&seeds[i], &cluster->gossip_address.address))
			seed.kind = SEED_SELF;
		if ((seeds[i].ip_version == version || !has_version) &&
		    find_seed(introductions->seeds, &seeds[i]) == NULL)
			g_array_append_val(introductions->seeds, seed);
	}
	g_strfreev(introductions->unknown);
	introductions->unknown = g_strdupv((char **) unknown);
}

void
introductions_note_sender(Introductions *introductions, const NodeAddress *from,
                          const NodeAddress *sender, bool is_own)
{
	Seed *seed = find_seed(introductions->seeds, from);
	bool  is_twin = !is_own &&
	               node_address_equal(sender, &introductions->cluster->gossip_address.address);
	char text[NODE_ADDRESS_BYTES];

	if (seed != NULL)
		*seed = (Seed){*from, *sender,
		               is_own    ? SEED_SELF
		               : is_twin ? SEED_TWIN
		                         : SEED_OTHER};
	if (!is_twin)
		return;
	node_address_format(sender, text);
	vmq_warn_limited(
		60000, "cluster",
		"another node advertises %s, as this one does, so they cannot be one cluster: "
		"set gossip_advertise_addr and peer_advertise_addr on each",
		text);
}

static uint64_t
get_process(const Node *node)
{
	VmqBytes         value = node_get(node, CLUSTER_KEY_AGENT);
	g_autofree char *text = g_strndup((const char *) value.data, value.size);
	guint64          process = 0;

	if (text != NULL)
		g_ascii_string_to_unsigned(text, 16, 1, UINT64_MAX, &process, NULL);
	return process;
}

static bool
is_mapless(const Node *node)
{
	VmqBytes caps = node_get(node, "x.caps");

	return caps.data != NULL && !link_caps_have(caps, CLUSTER_CAP_MAP);
}

/* A machine with several addresses may answer from another one than that of the seed. */
static const Node *
find_latest_at(const State *state, const Seed *seed)
{
	const Node *latest = NULL;

	for (unsigned i = 1; i < state_count(state); i++) {
		const Node *node = state_at(state, i);

		if ((node_address_equal(&node->id.address, &seed->sender) ||
		     node_address_equal(&node->alias, &seed->address)) &&
		    (latest == NULL || node->id.generation > latest->id.generation))
			latest = node;
	}
	return latest;
}

/*
 * Returns the seed's address as shown to operators: its gossip address ("/udp") until gossip tells
 * us its link address ("/tcp"). `node` is the seed's gossip entry, or NULL.
 */
static char *
name_awaited_port(const Seed *seed, const Node *node)
{
	VmqBytes link = node != NULL ? node_get(node, "peer_addr") : (VmqBytes){0};
	char     text[NODE_ADDRESS_BYTES];

	node_address_format(&seed->address, text);
	if (seed->kind == SEED_TWIN)
		return g_strdup(text);
	if (link.size == 0)
		return g_strconcat(text, "/udp", NULL);
	return g_strdup_printf("%.*s/tcp", (int) link.size, (const char *) link.data);
}

void
introductions_tell_seeds(const Introductions *introductions, Agent *agent)
{
	const Cluster *cluster = introductions->cluster;
	g_autoptr(GArray) seeds = g_array_new(FALSE, TRUE, sizeof(AgentSeed));
	g_autoptr(GPtrArray) texts = g_ptr_array_new_with_free_func(g_free);

	for (guint i = 0; i < introductions->seeds->len; i++) {
		const Seed *seed = &g_array_index(introductions->seeds, Seed, i);
		const Node *node = find_latest_at(gossip_state(cluster->gossip), seed);

		if (seed->kind == SEED_SELF)
			continue;
		g_ptr_array_add(texts, name_awaited_port(seed, node));

		AgentSeed told = {texts->pdata[texts->len - 1],
		                  node != NULL ? get_process(node) : 0,
		                  node != NULL && is_mapless(node) && node->received_ms != 0,
		                  seed->kind == SEED_TWIN, false};

		g_array_append_val(seeds, told);
	}

	/* A host name that does not resolve yet counts as a seed that does not answer. */
	for (char **name = introductions->unknown; name != NULL && *name != NULL; name++) {
		AgentSeed told = {.address = *name, .is_unresolved = true};

		g_array_append_val(seeds, told);
	}

	bool are_resolved = introductions->unknown != NULL &&
	                    (introductions->seeds->len > 0 || seeds->len == 0) &&
	                    (seeds->len > 0 || vmq_now_ms() - introductions->began_ms >= LISTEN_MS);

	agent_set_seeds(agent, are_resolved, (const AgentSeed *) (void *) seeds->data, seeds->len);
}

void
introductions_meet(const Node *node, Contacts *contacts)
{
	VmqBytes value = node_get(node, "peer_addr");
	uint64_t process = get_process(node);

	if (process == 0 || value.data == NULL)
		return;

	g_autofree char *address = g_strndup((const char *) value.data, value.size);

	contacts_meet(contacts, process, node->id.name, address);
}

void
introductions_meet_all(const Introductions *introductions, Contacts *contacts)
{
	const Cluster *cluster = introductions->cluster;
	const State   *state = gossip_state(cluster->gossip);

	for (unsigned i = 1; i < state_count(state); i++) {
		const Node *node = state_at(state, i);

		if (node->is_live ||
		    (node->received_ms != 0 &&
		     vmq_now_ms() - node->received_ms < 2 * cluster->gossip_interval_ms))
			introductions_meet(node, contacts);
	}
}

bool
introductions_list(const Introductions *introductions, GArray *processes)
{
	const Cluster *cluster = introductions->cluster;
	const State   *state = gossip_state(cluster->gossip);

	for (unsigned i = 1; i < state_count(state); i++) {
		const Node *node = state_at(state, i);
		uint64_t    process = get_process(node);

		if (process != 0 && !gossip_has_later(cluster->gossip, node, false) &&
		    !g_str_equal(node->id.name, cluster->node_id) && !node_has_left(node))
			g_array_append_val(processes, process);
	}
	for (guint i = 0; i < introductions->seeds->len; i++) {
		const Seed *seed = &g_array_index(introductions->seeds, Seed, i);
		const Node *node = find_latest_at(state, seed);

		if (seed->kind != SEED_SELF &&
		    (node == NULL || (get_process(node) == 0 && !is_mapless(node))))
			return false;
	}
	return introductions->unknown != NULL && introductions->unknown[0] == NULL;
}

const char *
introductions_find_mapless(const Introductions *introductions)
{
	const Gossip *gossip = introductions->cluster->gossip;
	const State  *state = gossip_state(gossip);

	for (unsigned i = 1; i < state_count(state); i++) {
		const Node *node = state_at(state, i);
		const char *name = node->id.name;

		if (!is_mapless(node) || gossip_has_later(gossip, node, false) ||
		    g_str_equal(name, introductions->cluster->node_id) || node_has_left(node))
			continue;
		/* Several live processes can have one name. Only the newest of them counts. */
		if (gossip_is_present(gossip, name)
		            ? gossip_newest(gossip, name) == node
		            : node->received_ms != 0 &&
		                      vmq_now_ms() - node->received_ms < MAPLESS_SILENT_MS)
			return name;
	}
	return NULL;
}

Introductions *
introductions_new(Cluster *cluster)
{
	Introductions *introductions = g_new0(Introductions, 1);

	introductions->cluster = cluster;
	introductions->seeds = g_array_new(FALSE, FALSE, sizeof(Seed));
	introductions->began_ms = vmq_now_ms();
	return introductions;
}

void
introductions_free(Introductions *introductions)
{
	if (introductions == NULL)
		return;
	g_array_unref(introductions->seeds);
	g_strfreev(introductions->unknown);
	g_free(introductions);
}
