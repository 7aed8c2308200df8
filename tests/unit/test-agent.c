/* SPDX-License-Identifier: Apache-2.0 */
/* test-agent.c - what one agent does with bad input; tests/sim has many of them together */
#include "agent/agent.h"
#include "store/map_codec.h"
#include "unit.h"

#define OTHER_PROCESS 9

static const AgentSetup first_start = {"one", .ack_timeout_ms = 1000, .process = 1, .disk = 2};

static struct {
	GBytes  *state;
	bool     is_saving;
	uint64_t random;
	unsigned n_deleted, n_set_aside;
	char     logged[400];
} host;

static void
on_save(G_GNUC_UNUSED void *data, GBytes *state)
{
	g_bytes_unref(host.state);
	host.state = g_bytes_ref(state);
	host.is_saving = true;
}

static uint64_t
on_random(G_GNUC_UNUSED void *data)
{
	return ++host.random;
}

static void
on_open(G_GNUC_UNUSED void *data, G_GNUC_UNUSED const MapJournal *entry,
        G_GNUC_UNUSED bool has_copy)
{
}

static void
on_close(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal)
{
}

static void
on_discard(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal, bool sets_aside)
{
	++*(sets_aside ? &host.n_set_aside : &host.n_deleted);
}

static void
on_log(G_GNUC_UNUSED void *data, G_GNUC_UNUSED AgentLevel level, const char *text)
{
	g_strlcpy(host.logged, text, sizeof(host.logged));
}

static const AgentOps ops = {.save = on_save,
                             .random = on_random,
                             .open = on_open,
                             .close = on_close,
                             .discard = on_discard,
                             .log = on_log};

static void
finish_saving(Agent *agent)
{
	while (host.is_saving) {
		host.is_saving = false;
		agent_saved(agent, 0);
	}
}

/* An agent that has founded a cluster, and writes its journal. */
static Agent *
found(void)
{
	Agent *agent = agent_new(&first_start, &ops, NULL, 0, NULL);

	agent_set_seeds(agent, true, NULL, 0);
	for (int i = 0; i < 2; i++) {
		agent_tick(agent, 0);
		finish_saving(agent);
	}
	ck_assert_int_eq(agent_get_phase(agent), AGENT_SERVING);
	return agent;
}

static void
assert_refused(AgentSetup setup, GQuark domain, int code, const char *words)
{
	g_autoptr(GError) error = NULL;

	ck_assert_ptr_null(agent_new(&setup, &ops, NULL, 0, &error));
	ck_assert_msg(g_error_matches(error, domain, code) && strstr(error->message, words) != NULL,
	              "%s", error->message);
}

/* Another node passes on this draft. Takes it over, and returns whether the agent has adopted it. */
static bool
tell(Agent *agent, Map *draft)
{
	g_autoptr(Map) map = draft;
	g_autoptr(GByteArray) out = g_byte_array_new();

	ck_assert(map_seal(map, NULL));
	wire_put(out, WIRE_MAP, 1);
	wire_put_numbers(out, (uint64_t[]){map->cluster, map->version}, 2);
	wire_put_bytes(out, wire_view(map->encoded));
	for (size_t size = 0; size < out->len; size++)
		ck_assert(!agent_receive(agent, OTHER_PROCESS, (VmqBytes){out->data, size}, 0));
	ck_assert(agent_receive(agent, OTHER_PROCESS, wire_view_array(out), 0));
	finish_saving(agent);
	return g_bytes_equal(agent_get_map(agent)->encoded, map->encoded);
}

START_TEST(a_state_that_is_damaged_or_of_another_node_or_store_is_refused)
{
	AgentSetup setup = first_start;

	agent_free(found());
	setup.state = host.state;

	Agent *agent = agent_new(&setup, &ops, NULL, 0, NULL);

	ck_assert_ptr_nonnull(agent);
	agent_free(agent);
	setup.store = &(Store){0};
	assert_refused(setup, AGENT_ERROR, AGENT_ERROR_OTHER_STORE, "the built-in store");
	setup.store = NULL;
	setup.name = "two";
	assert_refused(setup, AGENT_ERROR, AGENT_ERROR_OTHER_NODE,
	               "belongs to node one, not to two");
	for (size_t size = 0; size < g_bytes_get_size(host.state); size++) {
		g_autoptr(GBytes) part = g_bytes_new_from_bytes(host.state, 0, size);

		setup.state = part;
		assert_refused(setup, MAP_ERROR, MAP_ERROR_DAMAGED, "move its folder away");
	}
}
END_TEST

START_TEST(a_name_or_zone_that_cannot_be_in_a_map_is_refused)
{
	assert_refused((AgentSetup){"\xff"}, AGENT_ERROR, AGENT_ERROR_NAME, "the name of a node");
	assert_refused((AgentSetup){"one", ""}, AGENT_ERROR, AGENT_ERROR_NAME,
	               "the zone of a node");
}
END_TEST

START_TEST(a_map_of_a_later_version_or_of_another_history_is_reported_and_not_used)
{
	Agent *agent = found();
	Map   *draft = map_edit(agent_get_map(agent));

	draft->journals[0].epoch = 5;
	ck_assert(tell(agent, draft));
	draft = map_edit(agent_get_map(agent));
	draft->journals[0].epoch = 4;
	ck_assert(!tell(agent, draft));
	ck_assert_ptr_nonnull(strstr(host.logged, "contradicts"));
	draft = map_edit(agent_get_map(agent));
	draft->unknown = g_bytes_new("\x7f\0\0", 3);
	ck_assert(!tell(agent, draft));
	ck_assert_ptr_nonnull(strstr(host.logged, "upgrade this node"));
	ck_assert_int_eq(agent_get_hold(agent), HOLD_NONE);
	agent_free(agent);
}
END_TEST

START_TEST(an_only_copy_is_set_aside_if_its_journal_vanishes_from_the_map)
{
	Agent *agent = found();
	Map   *draft = map_edit(agent_get_map(agent));

	map_remove_journal(draft, &draft->journals[0]);
	ck_assert(tell(agent, draft));
	ck_assert(host.n_set_aside == 1 && host.n_deleted == 0);
	agent_free(agent);
}
END_TEST

UNIT_MAIN("agent", a_state_that_is_damaged_or_of_another_node_or_store_is_refused,
          a_name_or_zone_that_cannot_be_in_a_map_is_refused,
          a_map_of_a_later_version_or_of_another_history_is_reported_and_not_used,
          an_only_copy_is_set_aside_if_its_journal_vanishes_from_the_map)
