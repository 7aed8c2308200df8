/* SPDX-License-Identifier: Apache-2.0 */
/* map.c - what an agent does for each version of the cluster map, each hello and each tick */
#include "cost/cost.h"

#include "cost/members.h"
#include "store/map_codec.h"
#include "store/voters.h"

/* ---- versions ---- */

static void
seal_and_decode(unsigned n)
{
	g_autoptr(Map) draft = members_draft(n);

	cost_start();
	g_assert_true(map_seal(draft, NULL));

	g_autoptr(Map) map = map_decode(wire_view(draft->encoded), NULL);

	cost_stop();
	g_assert_cmpuint(map->n_members, ==, n);
	g_assert_cmpuint(map->n_journals, ==, n);
}

static void
learn_version(unsigned n)
{
	members_start(members_draft(n));

	Map *draft = map_edit(agent_get_map(members.agent));

	map_remove_journal(draft, &draft->journals[1]);

	g_autoptr(GByteArray) message = members_pack_map(draft);

	cost_start();
	members_receive(1, message);
	cost_stop();
	g_assert_cmpuint(agent_get_map(members.agent)->n_journals, ==, n - 1);
	g_assert_cmpuint(members.n_logged, ==, 1);
	members_stop();
}

/* As builtin.c numbers them. */
enum { PROMISE = 2, ACCEPTED = 4 };

static void
answer_all(uint64_t kind)
{
	const Map *map = agent_get_map(members.agent);
	uint64_t   numbers[] = {kind, map->cluster, map->version, 0, 1, PROCESS(0), 0, 0};
	g_autoptr(Map) base = map_ref(map);
	g_autoptr(GByteArray) vote = g_byte_array_new();

	for (unsigned i = 1; i < members.n; i++) {
		numbers[3] = DISK(i);
		g_byte_array_set_size(vote, 0);
		wire_put(vote, WIRE_VOTE, 1);
		wire_put_numbers(vote, numbers, G_N_ELEMENTS(numbers));
		wire_put_bytes(vote, vmq_bytes(base->members[i].name));
		wire_put_bytes(vote, (VmqBytes){0});
		members_receive(i, vote);
	}
}

/* The map lacks a voter, so the agent proposes one. */
static void
choose_version(unsigned n)
{
	Map *draft = members_draft(n);

	draft->members[n - 1].votes = false;
	members_start(draft);
	agent_tick(members.agent, members.now_ms);
	members_finish_saving();
	cost_start();
	answer_all(PROMISE);
	answer_all(ACCEPTED);
	cost_stop();
	g_assert_cmpuint(agent_get_map(members.agent)->version, ==, 2);
	members_stop();
}

/* ---- hellos and ticks ---- */

static void
take_hello(unsigned n)
{
	members_start(members_draft(n));

	g_autoptr(GByteArray) hello = members_pack_hello(1, 0, 0);

	members.now_ms++;
	cost_start();
	members_receive(1, hello);
	cost_stop();
	for (unsigned i = 1; i < n; i++)
		g_assert_cmpint(roster_find(&members.agent->roster, PROCESS(i))->vouched_ms, ==,
		                members.now_ms);
	members_stop();
}

/* It greets all others, and has nothing to propose. */
static void
measure_tick(void)
{
	members.now_ms += MEMBERS_ACK_TIMEOUT_MS / 2;
	members.n_sent = 0;
	cost_start();
	agent_tick(members.agent, members.now_ms);
	cost_stop();
	g_assert_cmpuint(members.n_sent, ==, members.n - 1);
	g_assert_cmpuint(members.agent->n_swaps, ==, 0);
	g_assert_cmpuint(agent_get_journal(members.agent), ==, JOURNAL(0));
	members_stop();
}

static void
tick(unsigned n)
{
	members_start(members_draft(n));
	measure_tick();
}

/* That happens to a node which is alone in its zone, if all others share one. */
static void
tick_with_replicas(unsigned n)
{
	Map *draft = members_draft(n);

	for (unsigned i = 1; i < n; i++)
		draft->journals[i].in_sync.disks[1] = DISK(0);
	members_start(draft);
	for (unsigned i = 1; i < n; i++) {
		g_autoptr(GByteArray) part = g_byte_array_new();

		stream_put_part(part, &(StreamPart){JOURNAL(i), .epoch = 1, .stream = 1});
		members_receive(i, part);
	}
	g_assert_cmpuint(members.agent->holdings->len, ==, n);
	measure_tick();
}

/* ---- plans ---- */

static void
place_replicas(unsigned n)
{
	members_start(members_draft(n));

	const Map *map = agent_get_map(members.agent);
	Viewpoint  self = members.agent->self;

	self.n_replicas = AGENT_MAX_REPLICAS;
	cost_start();

	MapCopies chosen = placement_choose(&self, map, &map->journals[0], NULL);

	cost_stop();
	g_assert_cmpuint(chosen.n, ==, AGENT_MAX_REPLICAS);
	g_assert_cmpuint(chosen.disks[0], ==, DISK(1));
	members_stop();
}

/* Returns the draft, and stops the agent. */
static Map *
measure_plan(void)
{
	Agent    *agent = members.agent;
	PlanInput input = {&agent->self,
	                   agent->map,
	                   agent->by_journal,
	                   .fresh_id = JOURNAL(members.n),
	                   .removed = agent->removed,
	                   .forced = agent->forced};

	cost_start();

	Map *next = plan_next(&input);

	cost_stop();
	members_stop();
	return next;
}

static void
plan_joining(unsigned n)
{
	Map *draft = members_draft(n);

	draft->members[0].process = PROCESS(n);
	map_remove_journal(draft, &draft->journals[0]);
	members_start(draft);

	g_autoptr(Map) next = measure_plan();

	g_assert_cmpuint(next->members[0].process, ==, PROCESS(0));
	g_assert_cmpuint(map_find_journal(next, JOURNAL(n))->in_sync.n, ==, 2);
}

/* The journals of half of the dead have retired, and this node has a replica of each of the others. */
static void
plan_failover(unsigned n)
{
	Map *draft = members_draft(n);

	for (unsigned i = n / 4; i < n / 2; i++)
		draft->journals[i].in_sync.disks[1] = DISK(0);
	draft->journals[0].in_sync.disks[1] = DISK(n / 2);
	for (unsigned i = 1; i < n / 4; i++)
		map_remove_journal(draft, &draft->journals[1]);
	members_start(draft);
	members_kill(n / 2);

	g_autoptr(Map) next = measure_plan();

	g_assert_cmpuint(next->n_members, ==, n - (n / 4 - 1));
	for (unsigned i = n / 4; i < n / 2; i++)
		g_assert_cmpuint(map_find_journal(next, JOURNAL(i))->writer, ==, PROCESS(0));
}

/* This node is the only one that stays, and gets the only vote. */
static void
plan_leaving(unsigned n)
{
	Map     *draft = members_draft(n);
	unsigned n_voters = 0;

	for (unsigned i = 1; i < n / 2; i++)
		draft->members[i].is_leaving = true;
	members_start(draft);
	for (unsigned i = 1; i < n; i++) {
		g_autoptr(GByteArray) hello = members_pack_hello(i, n, HELLO_STOPPING);

		members_receive(i, hello);
	}

	g_autoptr(Map) next = measure_plan();

	for (unsigned i = 0; i < n; i++)
		n_voters += next->members[i].votes;
	g_assert_cmpuint(n_voters, ==, 1);
	g_assert_true(next->members[0].votes);
}

const Cost cost_map[] = {
	{"map-codec", FEW_MEMBERS, seal_and_decode, "a map of n members is written and read"},
	{"map-version", FEW_MEMBERS, learn_version, "its next version comes, and is followed"},
	{"map-votes", FEW_MEMBERS, choose_version, "n members answer a proposal, in both phases"},
	{"map-hello", FEW_MEMBERS, take_hello, "one hello, which names n members"},
	{"map-tick", FEW_MEMBERS, tick, "a tick of an agent among n members"},
	{"map-tick-replicas", FEW_MEMBERS, tick_with_replicas, "the same, with a replica of each"},
	{"map-placement", FEW_MEMBERS, place_replicas,
         "the replicas of one journal are chosen among n members"},
	{"plan-join", FEW_MEMBERS, plan_joining, "a process enters a map of n members"},
	{"plan-failover", FEW_MEMBERS, plan_failover, "half of n members are dead"},
	{"plan-leave", FEW_MEMBERS, plan_leaving, "all other members stop"},
	{NULL},
};
