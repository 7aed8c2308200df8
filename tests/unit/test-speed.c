/* SPDX-License-Identifier: Apache-2.0 */
/* test-speed.c - which of some disks are found slow; tests/sim/slow_disks.py has whole brokers */
#include "agent/agent.h"
#include "unit.h"

#define MAX_NODES 5
#define SECONDS   INT64_C(1000)

typedef struct {
	Roster   roster;
	Speed    speed;
	int64_t  disk_ms; /* for a probe; 0: the node cannot probe */
	bool     is_idle;
	unsigned n_probes, n_changes;
	bool     was_named;
} Node;

static Node     nodes[MAX_NODES];
static unsigned n_nodes;
static Map     *map;
static int64_t  now_ms;

static void
begin(unsigned n)
{
	n_nodes = n;
	now_ms = SECONDS;
	map = map_new(1, 1);
	for (unsigned i = 0; i < n; i++) {
		char       name[] = {(char) ('a' + i), '\0'};
		MapMember *member = map_add_member(map, name, name);

		member->disk = member->process = i + 1;
		member->has_disk = true;
		nodes[i] = (Node){.disk_ms = 5};
		roster_init(&nodes[i].roster, i + 1, SECONDS, 5 * SECONDS, now_ms);
	}
	map_reindex(map);
}

static void
end(void)
{
	for (unsigned i = 0; i < n_nodes; i++)
		roster_clear(&nodes[i].roster);
	map_unref(map);
}

static void
greet(const Node *node)
{
	g_autoptr(GByteArray) out = g_byte_array_new();
	Hello hello = {.disk = node->roster.own_process, .cluster = {.id = map->cluster}};

	if (node->disk_ms != 0) {
		hello.flags = speed_get_flags(&node->speed);
		hello.probe_ms = speed_get_answer(&node->speed);
	}
	roster_put_hello(&node->roster, &hello, out);
	for (Node *other = nodes; other < nodes + n_nodes; other++)
		if (other != node)
			ck_assert(roster_take_hello(
				&other->roster, hello.disk,
				&(Reader){.rest = {out->data + 1, out->len - 1}}));
}

static void
tick(Node *node)
{
	Speed *speed = &node->speed;
	bool   was_normal = speed->verdict == SPEED_NORMAL;

	if (speed->is_probing && now_ms - speed->began_ms >= node->disk_ms)
		speed_note_probe(speed, MAX(node->disk_ms, speed->took_ms), now_ms);
	node->n_probes +=
		speed_update(speed, &node->roster, map, !node->is_idle && node->disk_ms >= 200);
	node->n_changes += was_normal != (speed->verdict == SPEED_NORMAL);
	node->was_named |= speed->verdict == SPEED_LASTING;
}

static void
run(int64_t for_ms)
{
	for (int64_t end_ms = now_ms + for_ms; now_ms < end_ms; now_ms += AGENT_TICK_MS) {
		for (Node *node = nodes; node < nodes + n_nodes; node++) {
			roster_set_time(&node->roster, now_ms);
			if (node->disk_ms != 0)
				tick(node);
			greet(node);
		}
	}
}

START_TEST(healthy_disks_are_never_probed)
{
	begin(3);
	run(60 * SECONDS);
	ck_assert_uint_eq(nodes[0].n_probes, 0);
	end();
}
END_TEST

START_TEST(a_short_stall_is_avoided_but_not_named)
{
	begin(3);
	nodes[0].disk_ms = 1500;
	run(1500);
	ck_assert_int_eq(nodes[0].speed.verdict, SPEED_SLOW);
	nodes[0].disk_ms = 5;
	run(10 * SECONDS);
	ck_assert_int_eq(nodes[0].speed.verdict, SPEED_NORMAL);
	ck_assert(!nodes[0].was_named);
	end();
}
END_TEST

START_TEST(a_disk_is_slow_only_beside_most_of_the_others)
{
	for (unsigned n = 2; n <= MAX_NODES; n++) {
		for (unsigned n_slow = 1; n_slow <= n; n_slow++) {
			begin(n);
			for (unsigned i = 0; i < n_slow; i++)
				nodes[i].disk_ms = 3 * SECONDS;
			run(120 * SECONDS);
			for (unsigned i = 0; i < n; i++) {
				ck_assert_uint_eq(nodes[i].n_changes,
				                  i < n_slow && 2 * n_slow <= n);
				ck_assert_uint_eq(nodes[i].was_named, nodes[i].n_changes);
			}
			end();
		}
	}
}
END_TEST

START_TEST(the_only_busy_one_of_slow_disks_is_not_avoided_and_is_seldom_probed)
{
	begin(3);
	nodes[0].disk_ms = 2 * SECONDS;
	nodes[1].disk_ms = nodes[2].disk_ms = 400;
	nodes[1].is_idle = nodes[2].is_idle = true;
	run(120 * SECONDS);
	ck_assert_uint_eq(nodes[0].n_changes, 0);
	ck_assert_uint_le(nodes[1].n_probes, 12);
	nodes[0].is_idle = true;
	run(5 * SECONDS);
	nodes[1].n_probes = 0;
	run(60 * SECONDS);
	ck_assert_uint_eq(nodes[1].n_probes, 0);
	end();
}
END_TEST

START_TEST(a_disk_that_is_slow_again_and_again_stays_avoided)
{
	begin(3);
	for (unsigned i = 0; i < 60; i++) {
		nodes[0].disk_ms = i % 2 == 0 ? SECONDS : 5;
		run(30 * SECONDS);
	}
	ck_assert_uint_le(nodes[0].n_changes, 7);
	run(400 * SECONDS);
	ck_assert_int_eq(nodes[0].speed.verdict, SPEED_NORMAL);
	end();
}
END_TEST

START_TEST(nodes_of_earlier_versions_are_left_out_of_the_comparison)
{
	for (unsigned n_new = 1; n_new <= 2; n_new++) {
		begin(MAX_NODES);
		for (unsigned i = n_new; i < MAX_NODES; i++)
			nodes[i].disk_ms = 0;
		nodes[0].disk_ms = SECONDS;
		run(30 * SECONDS);
		ck_assert_uint_eq(nodes[0].was_named, n_new == 2);
		ck_assert_uint_eq(nodes[0].n_probes > 0, n_new == 2);
		end();
	}
}
END_TEST

UNIT_MAIN("speed", healthy_disks_are_never_probed, a_short_stall_is_avoided_but_not_named,
          a_disk_is_slow_only_beside_most_of_the_others,
          the_only_busy_one_of_slow_disks_is_not_avoided_and_is_seldom_probed,
          a_disk_that_is_slow_again_and_again_stays_avoided,
          nodes_of_earlier_versions_are_left_out_of_the_comparison)
