/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-map.c - decodes a cluster map, a node's saved state, and messages between agents
 *
 * The input gets a checksum, so that the fuzzer reaches what is behind that check.
 */
#include "agent/agent.h"
#include "store/map_codec.h"

#define OTHER_PROCESS 2

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

typedef struct {
	bool     is_saving;
	uint64_t random;
} Host;

/* What was decoded can be changed and written, and is read again. */
static void
read_map(VmqBytes bytes)
{
	g_autoptr(GError) error = NULL;
	g_autoptr(Map) map = map_decode(bytes, &error);

	g_assert((map == NULL) == (error != NULL));
	if (map == NULL)
		return;

	g_autoptr(Map) next = map_edit(map);

	next->version = map->version;
	g_assert_true(map_seal(next, NULL));

	g_autoptr(Map) again = map_decode(wire_view(next->encoded), NULL);

	g_assert(again != NULL && again->n_members == map->n_members &&
	         again->n_journals == map->n_journals);
}

static bool
on_send(void *data, uint64_t process, VmqBytes message, bool is_bulk)
{
	(void) data, (void) process, (void) is_bulk;
	g_assert(message.size > 0);
	return true;
}

static void
on_save(void *data, GBytes *state)
{
	(void) state;
	((Host *) data)->is_saving = true;
}

static uint64_t
on_random(void *data)
{
	return ++((Host *) data)->random;
}

static void
on_open(void *data, const MapJournal *entry, bool has_copy)
{
	(void) data, (void) entry, (void) has_copy;
}

/* The agent has founded a cluster and writes a journal. Each message has a length of two bytes. */
static void
read_messages(AgentSetup *setup, VmqBytes bytes)
{
	static const AgentOps ops = {
		.send = on_send, .save = on_save, .random = on_random, .open = on_open};
	Host   host = {0};
	Agent *agent = agent_new(setup, &ops, &host, 0, NULL);
	Reader in = {.rest = bytes};

	agent_set_seeds(agent, true, NULL, 0);
	for (int64_t now_ms = 0; agent_get_journal(agent) == 0; now_ms += AGENT_TICK_MS) {
		agent_tick(agent, now_ms);
		g_assert(host.is_saving);
		host.is_saving = false;
		agent_saved(agent, now_ms);
	}
	agent_link_up(agent, OTHER_PROCESS, 1000);
	while (in.rest.size > 0)
		agent_receive(agent, OTHER_PROCESS, reader_take(&in, reader_take_le(&in, 2)), 1000);
	agent_free(agent);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	AgentSetup setup = {"node0", .ack_timeout_ms = 1000, .process = 1, .disk = 3};
	g_autoptr(GByteArray) summed = g_byte_array_new();

	read_messages(&setup, (VmqBytes){data, size});
	g_byte_array_append(summed, data, (unsigned) size);
	wire_put_checksum(summed);
	read_map(wire_view_array(summed));

	g_autoptr(GBytes) state = g_bytes_new(summed->data, summed->len);

	setup.state = state;
	agent_free(agent_new(&setup, &(AgentOps){0}, NULL, 0, NULL));
	return 0;
}
