/* SPDX-License-Identifier: Apache-2.0 */
/* test-gossip.c - simulated clusters, and single nodes that receive datagrams by hand */
#include "gossip_setup.h"
#include "simulation.h"
#include "unit.h"

#include <stdio.h>

#define SECOND 1000

static Simulation *
settled(unsigned n, guint32 seed)
{
	Simulation *sim = sim_new(n, seed);

	sim_start_all(sim);
	ck_assert_int_ge(sim_settle(sim, 120 * SECOND), 0);
	return sim;
}

START_TEST(nodes_that_know_one_seed_find_all_others)
{
	static const unsigned sizes[] = {2, 3, 20, 50};

	for (size_t i = 0; i < G_N_ELEMENTS(sizes); i++) {
		Simulation *sim = sim_new(sizes[i], 1);
		int64_t took;

		sim_start_all(sim);
		took = sim_settle(sim, 60 * SECOND);
		ck_assert_int_ge(took, 0);
		printf("# figure: %u nodes, one seed: all know all after %.1f gossip intervals\n",
		       sizes[i], (double) took / SIM_INTERVAL_MS);
		sim_free(sim);
	}
}
END_TEST

START_TEST(lost_datagrams_only_delay_agreement)
{
	Simulation *sim = sim_new(50, 2);

	sim_set_loss(sim, 30);
	sim_start_all(sim);

	int64_t took = sim_settle(sim, 120 * SECOND);

	ck_assert_int_ge(took, 0);
	printf("# figure: 50 nodes, 30 %% of all datagrams lost: after %.1f gossip intervals\n",
	       (double) took / SIM_INTERVAL_MS);
	sim_free(sim);
}
END_TEST

START_TEST(a_changed_key_reaches_all_nodes)
{
	Simulation *sim = settled(50, 3);

	sim_set_filters(sim, 17, "[\"a/#\",\"b/+\"]");
	ck_assert(!sim_agrees(sim));

	int64_t took = sim_settle(sim, 60 * SECOND);

	ck_assert_int_ge(took, 0);
	printf("# figure: a change on one of 50 nodes is everywhere after %.1f gossip intervals\n",
	       (double) took / SIM_INTERVAL_MS);
	sim_free(sim);
}
END_TEST

START_TEST(all_nodes_see_the_death_of_one_and_of_no_other)
{
	Simulation *sim = settled(20, 4);

	sim_set_loss(sim, 10);
	sim_run(sim, 30 * SECOND);
	sim_kill(sim, 7);
	ck_assert_int_ge(sim_settle(sim, 60 * SECOND), 0);
	sim_run(sim, 300 * SECOND);
	ck_assert(sim_agrees(sim));
	ck_assert_uint_eq(sim_get_false_deaths(sim), 0);
	sim_free(sim);
}
END_TEST

START_TEST(the_cluster_goes_on_without_its_seed)
{
	Simulation *sim = settled(20, 5);

	sim_kill(sim, 0);
	sim_set_filters(sim, 3, "[\"x\"]");
	ck_assert_int_ge(sim_settle(sim, 60 * SECOND), 0);
	sim_start(sim, 0);
	ck_assert_int_ge(sim_settle(sim, 60 * SECOND), 0);
	sim_free(sim);
}
END_TEST

START_TEST(a_restarted_node_is_known_with_its_new_filters)
{
	Simulation *sim = settled(20, 6);

	sim_set_filters(sim, 5, "[\"old\"]");
	ck_assert_int_ge(sim_settle(sim, 60 * SECOND), 0);
	sim_kill(sim, 5);
	sim_set_filters(sim, 5, "[\"new\"]");
	sim_run(sim, SECOND);
	sim_start(sim, 5);

	int64_t took = sim_settle(sim, 60 * SECOND);

	ck_assert_int_ge(took, 0);
	printf("# figure: a killed node is back on all 20 after %.1f gossip intervals\n",
	       (double) took / SIM_INTERVAL_MS);
	sim_free(sim);
}
END_TEST

START_TEST(a_node_whose_clock_was_set_back_gets_a_higher_generation)
{
	Simulation *sim = settled(20, 11);

	sim_run(sim, 100 * SECOND);
	sim_kill(sim, 5);
	sim_set_filters(sim, 5, "[\"new\"]");
	sim_set_clocks_back(sim, 3600 * SECOND);
	sim_run(sim, 30 * SECOND);
	sim_start(sim, 5);
	ck_assert_int_ge(sim_settle(sim, 60 * SECOND), 0);

	/* Again, but at once: the others still take its former generation for alive. */
	sim_kill(sim, 5);
	sim_set_clocks_back(sim, 3600 * SECOND);
	sim_start(sim, 5);
	ck_assert_int_ge(sim_settle(sim, 60 * SECOND), 0);
	sim_free(sim);
}
END_TEST

START_TEST(a_former_generation_that_is_not_gossiped_any_more_is_ignored)
{
	Simulation *sim = settled(10, 12);

	sim_kill(sim, 5);
	sim_set_clocks_back(sim, 3600 * SECOND);
	sim_run(sim, 400 * SECOND); /* more than half of the grace period */
	sim_start(sim, 5);
	ck_assert_int_ge(sim_settle(sim, 60 * SECOND), 0);
	sim_free(sim);
}
END_TEST

START_TEST(two_parts_of_a_partitioned_cluster_join_again)
{
	Simulation *sim = settled(24, 7);

	sim_partition(sim, 11);
	sim_set_filters(sim, 3, "[\"on this side\"]");
	sim_set_filters(sim, 20, "[\"on that side\"]");
	ck_assert_int_ge(sim_settle(sim, 120 * SECOND), 0);
	sim_partition(sim, 0);

	int64_t took = sim_settle(sim, 120 * SECOND);

	ck_assert_int_ge(took, 0);
	printf("# figure: 24 nodes agree again after a partition within %.1f gossip intervals\n",
	       (double) took / SIM_INTERVAL_MS);
	sim_free(sim);
}
END_TEST

START_TEST(a_node_that_leaves_has_no_filters)
{
	Simulation *sim = settled(5, 8);

	sim_set_filters(sim, 2, "[\"a\"]");
	ck_assert_int_ge(sim_settle(sim, 60 * SECOND), 0);
	sim_leave(sim, 2);
	sim_run(sim, SECOND / 2);
	for (unsigned i = 0; i < 5; i++) {
		const Node *left = i != 2 ? gossip_newest(sim_gossip(sim, i), "node2") : NULL;

		if (left != NULL)
			ck_assert_uint_eq(node_get(left, "subscriptions").size, 2);
	}
	sim_free(sim);
}
END_TEST

START_TEST(a_dead_node_is_removed_and_does_not_come_back)
{
	Simulation *sim = settled(20, 9);

	sim_kill(sim, 4);
	sim_run(sim, 700 * SECOND);
	for (unsigned i = 0; i < 20; i++)
		if (i != 4)
			ck_assert_ptr_null(gossip_newest(sim_gossip(sim, i), "node4"));
	sim_run(sim, 60 * SECOND);
	for (unsigned i = 0; i < 20; i++)
		if (i != 4)
			ck_assert_ptr_null(gossip_newest(sim_gossip(sim, i), "node4"));
	sim_free(sim);
}
END_TEST

START_TEST(the_former_generations_of_a_node_are_limited)
{
	Simulation *sim = settled(5, 13);

	for (unsigned i = 0; i < 100; i++) {
		sim_kill(sim, 4);
		sim_run(sim, 2 * SECOND);
		sim_start(sim, 4);
		sim_run(sim, 3 * SECOND);
	}
	ck_assert_int_ge(sim_settle(sim, 60 * SECOND), 0);
	for (unsigned i = 0; i < 5; i++)
		ck_assert_uint_le(state_count(gossip_state(sim_gossip(sim, i))), 4 + 32);
	sim_free(sim);
}
END_TEST

/* Whether node `i` has the keys of all others, without which it cannot connect to them. */
static bool
has_keys_of_all(Simulation *sim, unsigned i, unsigned n)
{
	for (unsigned j = 0; j < n; j++) {
		g_autofree char *name = g_strdup_printf("node%u", j);
		const Node      *node = j != i ? gossip_newest(sim_gossip(sim, i), name) : NULL;

		if (j != i && (node == NULL || node->max_version == 0))
			return false;
	}
	return true;
}

START_TEST(the_first_synack_names_all_nodes_however_often_one_was_restarted)
{
	Simulation *sim = settled(3, 14);

	for (unsigned i = 0; i < 20; i++) {
		sim_kill(sim, 2);
		sim_run(sim, 20 * SECOND);
		sim_start(sim, 2);
		sim_run(sim, SECOND / 2); /* before its second tick */
		ck_assert_msg(has_keys_of_all(sim, 2, 3), "start %u", i);
		ck_assert_msg(gossip_knows_all(sim_gossip(sim, 2)), "start %u", i);
	}
	sim_free(sim);
}
END_TEST

static char *
make_filters(gsize size)
{
	g_autofree char *filter = g_strnfill(size, 'x');

	return g_strdup_printf("[\"%s\"]", filter);
}

START_TEST(a_node_knows_all_only_after_a_synack_that_had_room_for_all)
{
	enum { N = 30 };
	Simulation      *sim = settled(N, 15);
	g_autofree char *filters = make_filters(2000);
	unsigned         n_early = 0;

	for (unsigned i = 0; i < N; i++)
		sim_set_filters(sim, i, filters);
	ck_assert_int_ge(sim_settle(sim, 120 * SECOND), 0);
	sim_kill(sim, 7);
	sim_start(sim, 7);
	for (int64_t end_ms = sim_now_ms(sim) + 60 * SECOND; !gossip_knows_all(sim_gossip(sim, 7));
	     sim_run(sim, 1)) {
		ck_assert_int_lt(sim_now_ms(sim), end_ms);
		n_early += gossip_newest(sim_gossip(sim, 7), "node0") != NULL;
	}
	ck_assert(has_keys_of_all(sim, 7, N));
	ck_assert_uint_gt(n_early, 0); /* the first SynAck was too small */
	sim_free(sim);
}
END_TEST

/*
 * A node was dead, and a process with its name went on for it, and has died, too. When the node starts, it
 * has to learn of that process even if the other nodes have many filters.
 */
START_TEST(a_node_knows_all_only_if_it_knows_who_has_gone_on_for_it)
{
	for (guint32 seed = 0; seed < 5; seed++) {
		Simulation      *sim = sim_new(4, seed);
		g_autofree char *few = make_filters(4000), *many = make_filters(8000);
		const Node      *other;

		for (unsigned i = 0; i < 4; i++)
			sim_set_filters(sim, i, i == 3 ? many : few);
		for (unsigned i = 0; i < 3; i++)
			sim_start(sim, i);
		sim_run(sim, 20 * SECOND);
		sim_kill(sim, 2);
		sim_set_name(sim, 3, "node2");
		sim_start(sim, 3);
		sim_run(sim, 20 * SECOND);
		sim_kill(sim, 3);
		sim_kill(sim, 1);
		sim_run(sim, 20 * SECOND);
		sim_start(sim, 2);
		for (unsigned ms = 0; !gossip_knows_all(sim_gossip(sim, 2)); ms++) {
			ck_assert_uint_lt(ms, 60 * SECOND);
			sim_run(sim, 1);
		}
		other = gossip_newest(sim_gossip(sim, 2), "node2");
		ck_assert_msg(other != NULL && node_get(other, "peer_addr").data != NULL, "seed %u",
		              seed);
		sim_free(sim);
	}
}
END_TEST

START_TEST(a_seed_that_returns_is_found_within_one_interval)
{
	enum { N = 8 };

	for (guint32 seed = 0; seed < 5; seed++) {
		Simulation *sim = settled(N, seed);

		for (unsigned i = 0; i < N - 2; i++)
			sim_kill(sim, i);
		sim_run(sim, 20 * SECOND);
		sim_start(sim, 0);
		sim_run(sim, SIM_INTERVAL_MS + SECOND / 10);
		ck_assert_msg(gossip_newest(sim_gossip(sim, 0), "node7") != NULL, "seed %u", seed);
		sim_free(sim);
	}
}
END_TEST

/* Only a Syn names the cluster, but other datagrams must not mix two clusters either. */
START_TEST(two_clusters_with_one_seed_stay_apart)
{
	Simulation *sim = sim_new(6, 11);

	for (unsigned i = 3; i < 6; i++)
		sim_set_cluster(sim, i, "another");
	sim_start_all(sim);
	sim_run(sim, 60 * SECOND);
	for (unsigned i = 0; i < 6; i++) {
		for (unsigned j = 0; j < 6; j++) {
			g_autofree char *name = g_strdup_printf("node%u", j);

			if (i / 3 != j / 3)
				ck_assert_ptr_null(gossip_newest(sim_gossip(sim, i), name));
			else if (i < 3 && i != j)
				ck_assert_ptr_nonnull(gossip_newest(sim_gossip(sim, i), name));
		}
	}
	sim_free(sim);
}
END_TEST

/* ---- a single node ---- */

typedef struct {
	uint8_t  newest;  /* last byte of the address in the last on_newest */
	uint8_t  sent_to; /* last byte of the address of the last datagram */
	unsigned n_sent, n_conflicts;
	uint64_t generation; /* of the last on_new_generation */
	uint64_t heartbeat;  /* in the last digest that was sent */
} Seen;

static void
on_sent(VmqBytes datagram, const NodeAddress *to, void *data)
{
	Seen       *seen = data;
	const char *why;
	g_autoptr(GossipMsg) msg = datagram_decode(datagram, &why);

	ck_assert_ptr_nonnull(msg);
	if (msg->digest != NULL)
		seen->heartbeat = g_array_index(msg->digest, DigestEntry, 0).heartbeat;
	seen->sent_to = to->ip[3];
	seen->n_sent++;
}

static void
on_newest(const Node *node, void *data)
{
	((Seen *) data)->newest = node->id.address.ip[3];
}

static void
on_name_conflict(const NodeId *other, void *data)
{
	(void) other;
	((Seen *) data)->n_conflicts++;
}

static void
on_new_generation(uint64_t former, uint64_t generation, void *data)
{
	(void) former;
	((Seen *) data)->generation = generation;
}

static NodeAddress
at(uint8_t last_byte)
{
	return (NodeAddress){.ip_version = 4, .ip = {10, 0, 0, last_byte}, .port = 7946};
}

static Gossip *
new_gossip(Seen *seen)
{
	GossipConfig config = default_gossip_config;
	GossipEvents events = ignored_gossip_events;

	config.self = (NodeId){"self", 1, at(99)};
	events.send = on_sent;
	events.on_newest = on_newest;
	events.on_name_conflict = on_name_conflict;
	events.on_new_generation = on_new_generation;
	return gossip_new(&config, &events, seen);
}

static void
send_syn(Gossip *gossip, const GArray *digest, NodeAddress from, int64_t now_ms)
{
	g_autoptr(GByteArray) syn = make_syn(digest, "vibemq");

	gossip_receive(gossip, (VmqBytes){syn->data, syn->len}, &from, &from, now_ms);
}

/* Sends a Syn that names one node, and then another from the same sender, which is verified now. */
static void
syn_of(Gossip *gossip, const Seen *seen, NodeId id, NodeAddress from, uint64_t heartbeat,
       int64_t now_ms)
{
	DigestEntry entry = {.id = id, .heartbeat = heartbeat, .max_version = 2};
	g_autoptr(GArray) digest = g_array_new(FALSE, FALSE, sizeof(DigestEntry));

	g_array_append_val(digest, entry);
	send_syn(gossip, digest, from, now_ms);
	entry = (DigestEntry){.id = state_self((State *) gossip_state(gossip))->id,
	                      .heartbeat = seen->heartbeat};
	g_array_append_val(digest, entry);
	send_syn(gossip, digest, from, now_ms);
}

/* From node "v", which has generation 0 after every start, as nodes of VibeMQ have. */
static void
syn(Gossip *gossip, const Seen *seen, uint8_t last_byte, uint64_t heartbeat, int64_t now_ms)
{
	syn_of(gossip, seen, (NodeId){"v", 0, at(last_byte)}, at(last_byte), heartbeat, now_ms);
}

START_TEST(a_node_that_knows_no_others_contacts_all_seeds_at_once)
{
	Seen        seen = {0};
	Gossip     *gossip = new_gossip(&seen);
	NodeAddress seeds[] = {at(1), at(2), at(3), at(4)};

	gossip_set_seeds(gossip, seeds, G_N_ELEMENTS(seeds));
	gossip_tick(gossip, SECOND);
	ck_assert_uint_eq(seen.n_sent, 2 * G_N_ELEMENTS(seeds)); /* its keys, and a Syn */
	gossip_free(gossip);
}
END_TEST

START_TEST(of_two_nodes_with_generation_0_the_one_heard_last_is_the_newest)
{
	Seen    seen = {0};
	Gossip *gossip = new_gossip(&seen);

	for (unsigned i = 0; i < 100; i++)
		syn(gossip, &seen, 1, 100 + i, (i + 1) * SECOND);
	ck_assert_uint_eq(gossip_newest(gossip, "v")->id.address.ip[3], 1);
	syn(gossip, &seen, 2, 1, 101 * SECOND);
	ck_assert_uint_eq(gossip_newest(gossip, "v")->id.address.ip[3], 2);
	ck_assert_uint_eq(seen.newest, 2);
	syn(gossip, &seen, 1, 1, 102 * SECOND); /* restarted: its heartbeat is lower than before */
	ck_assert_uint_eq(gossip_newest(gossip, "v")->id.address.ip[3], 1);
	ck_assert_uint_eq(seen.newest, 1);
	gossip_free(gossip);
}
END_TEST

START_TEST(a_node_is_the_newest_again_when_another_with_its_name_falls_silent)
{
	Seen     seen = {0};
	Gossip  *gossip = new_gossip(&seen);
	NodeId   node = {"v", 5, at(1)}, impostor = {"v", 6, at(2)};
	uint64_t n = 1;

	for (; n < 20; n++) {
		gossip_tick(gossip, (int64_t) n * SECOND);
		syn_of(gossip, &seen, node, node.address, n, (int64_t) n * SECOND);
		if (n >= 10)
			syn_of(gossip, &seen, impostor, impostor.address, n, (int64_t) n * SECOND);
	}
	ck_assert_uint_eq(seen.newest, 2);
	for (; n < 60; n++) {
		gossip_tick(gossip, (int64_t) n * SECOND);
		syn_of(gossip, &seen, node, node.address, n, (int64_t) n * SECOND);
	}
	ck_assert_uint_eq(gossip_newest(gossip, "v")->id.address.ip[3], 1);
	ck_assert_uint_eq(seen.newest, 1);
	gossip_free(gossip);
}
END_TEST

/* A node that was just started learns from others how often a third one was started. */
START_TEST(of_very_many_starts_of_a_node_the_last_one_is_kept)
{
	Seen    seen = {0};
	Gossip *gossip = new_gossip(&seen);
	g_autoptr(GArray) digest = g_array_new(FALSE, FALSE, sizeof(DigestEntry));

	syn_of(gossip, &seen, (NodeId){"other", 1, at(1)}, at(1), 1, SECOND);
	for (uint64_t generation = 100; generation > 0; generation--) {
		DigestEntry entry = {.id = {"v", generation, at(2)}, .heartbeat = 1, .max_version = 2};

		g_array_append_val(digest, entry);
	}
	DigestEntry own = {.id = state_self((State *) gossip_state(gossip))->id,
	                   .heartbeat = seen.heartbeat};
	g_array_append_val(digest, own);
	send_syn(gossip, digest, at(1), 2 * SECOND);
	ck_assert_uint_eq(gossip_newest(gossip, "v")->id.generation, 100);
	gossip_free(gossip);
}
END_TEST

START_TEST(a_node_sends_nothing_to_its_own_address)
{
	Seen        seen = {0};
	Gossip     *gossip = new_gossip(&seen);
	NodeAddress seed = at(1);
	NodeId      former = {"self", 0, at(99)};

	state_add((State *) gossip_state(gossip), &former, 1, SECOND);
	gossip_set_seeds(gossip, &seed, 1);
	for (unsigned i = 1; i <= 20; i++) {
		seen.n_sent = 0;
		gossip_tick(gossip, i * SECOND);
		ck_assert_uint_eq(seen.n_sent, 2); /* an Ack and a Syn to the seed */
	}
	gossip_free(gossip);
}
END_TEST

/* Sends a digest that names "self" with this generation. Returns the node's generation then. */
static uint64_t
name_self(Gossip *gossip, const Seen *seen, uint64_t generation, uint8_t last_byte)
{
	syn_of(gossip, seen, (NodeId){"self", generation, at(last_byte)}, at(1), 1, SECOND);
	return state_self((State *) gossip_state(gossip))->id.generation;
}

START_TEST(only_a_node_with_the_same_address_was_the_same_node)
{
	Seen    seen = {0};
	Gossip *gossip = new_gossip(&seen);

	ck_assert_uint_eq(name_self(gossip, &seen, 0, 99), 1); /* an earlier start */
	ck_assert_uint_eq(name_self(gossip, &seen, 7, 2), 1);
	ck_assert_uint_eq(seen.n_conflicts, 1);
	ck_assert_uint_eq(seen.generation, 0);
	ck_assert_uint_eq(name_self(gossip, &seen, 7, 99), 8);
	ck_assert_uint_eq(seen.generation, 8);
	ck_assert_uint_eq(name_self(gossip, &seen, 7, 99), 8);
	ck_assert_uint_eq(seen.n_conflicts, 1);
	gossip_free(gossip);
}
END_TEST

START_TEST(another_node_with_the_same_address_cannot_raise_the_generation_for_ever)
{
	Seen    seen = {0};
	Gossip *gossip = new_gossip(&seen);

	ck_assert_uint_eq(name_self(gossip, &seen, UINT64_MAX, 99),
	                  1); /* no generation is higher */
	ck_assert_uint_eq(seen.n_conflicts, 1);
	for (uint64_t generation = 100; generation <= 300; generation += 100)
		ck_assert_uint_eq(name_self(gossip, &seen, generation, 99), generation + 1);
	ck_assert_uint_eq(seen.n_conflicts, 1);
	ck_assert_uint_eq(name_self(gossip, &seen, 400, 99), 301);
	ck_assert_uint_eq(seen.n_conflicts, 2);
	gossip_free(gossip);
}
END_TEST

START_TEST(a_node_that_advertises_no_address_is_reached_at_the_source_of_its_datagrams)
{
	Seen        seen = {0};
	Gossip     *gossip = new_gossip(&seen);
	NodeAddress nowhere = {.ip_version = 4, .port = 7946};

	syn_of(gossip, &seen, (NodeId){"v", 0, nowhere}, at(5), 1, SECOND);
	seen.sent_to = 0;
	gossip_tick(gossip, SECOND);
	ck_assert_uint_eq(seen.sent_to, 5);
	gossip_free(gossip);
}
END_TEST

static void
disturb(Simulation *sim, unsigned n)
{
	unsigned i = sim_random(sim, n);

	switch (sim_random(sim, 7)) {
	case 6:
		sim_set_clocks_back(sim, sim_random(sim, 100 * SECOND));
		break;
	case 0:
		if (sim_is_running(sim, i))
			sim_kill(sim, i);
		break;
	case 1:
		if (sim_is_running(sim, i))
			sim_leave(sim, i);
		break;
	case 2:
	case 3:
		if (!sim_is_running(sim, i))
			sim_start(sim, i);
		break;
	case 4: {
		g_autofree char *filters = g_strdup_printf("[\"f/%u\"]", sim_random(sim, 1000));

		sim_set_filters(sim, i, filters);
		break;
	}
	default:
		sim_set_loss(sim, sim_random(sim, 40));
		sim_partition(sim, sim_random(sim, 3) == 0 ? sim_random(sim, n) : 0);
	}
}

START_TEST(after_random_disturbances_all_nodes_agree_again)
{
	unsigned n = 20;

	for (guint32 seed = unit_seed(), end = seed + unit_rounds(10); seed != end; seed++) {
		Simulation *sim = settled(n, seed);

		for (unsigned i = 0; i < 40; i++) {
			disturb(sim, n);
			sim_run(sim, sim_random(sim, 5000));
		}
		sim_partition(sim, 0);
		sim_set_loss(sim, 5);
		if (!sim_is_running(sim, 0))
			sim_start(sim, 0);
		ck_assert_msg(sim_settle(sim, 300 * SECOND) >= 0, "seed %u", seed);
		sim_free(sim);
	}
}
END_TEST

START_TEST(the_same_seed_gives_the_same_simulation)
{
	uint64_t sent[2];

	for (unsigned i = 0; i < 2; i++) {
		Simulation *sim = settled(20, 10);

		sim_set_loss(sim, 20);
		sim_run(sim, 20 * SECOND);
		sent[i] = sim_sent(sim);
		sim_free(sim);
	}
	ck_assert_uint_eq(sent[0], sent[1]);
}
END_TEST

UNIT_MAIN("gossip", nodes_that_know_one_seed_find_all_others, lost_datagrams_only_delay_agreement,
          a_changed_key_reaches_all_nodes, all_nodes_see_the_death_of_one_and_of_no_other,
          the_cluster_goes_on_without_its_seed, a_restarted_node_is_known_with_its_new_filters,
          a_node_whose_clock_was_set_back_gets_a_higher_generation,
          a_former_generation_that_is_not_gossiped_any_more_is_ignored,
          two_parts_of_a_partitioned_cluster_join_again, a_node_that_leaves_has_no_filters,
          a_dead_node_is_removed_and_does_not_come_back,
          the_former_generations_of_a_node_are_limited,
          the_first_synack_names_all_nodes_however_often_one_was_restarted,
          a_node_knows_all_only_after_a_synack_that_had_room_for_all,
          a_node_knows_all_only_if_it_knows_who_has_gone_on_for_it,
          a_seed_that_returns_is_found_within_one_interval, two_clusters_with_one_seed_stay_apart,
          a_node_that_knows_no_others_contacts_all_seeds_at_once,
          of_two_nodes_with_generation_0_the_one_heard_last_is_the_newest,
          a_node_is_the_newest_again_when_another_with_its_name_falls_silent,
          of_very_many_starts_of_a_node_the_last_one_is_kept,
          a_node_sends_nothing_to_its_own_address,
          only_a_node_with_the_same_address_was_the_same_node,
          another_node_with_the_same_address_cannot_raise_the_generation_for_ever,
          a_node_that_advertises_no_address_is_reached_at_the_source_of_its_datagrams,
          after_random_disturbances_all_nodes_agree_again, the_same_seed_gives_the_same_simulation)
