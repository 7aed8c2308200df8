/* SPDX-License-Identifier: Apache-2.0 */
/* members.c - the agent of a node in a cluster of many */
#include "cost/members.h"

#include "store/map_codec.h"
#include "store/voters.h"

#define CLUSTER 7

Members members;

static bool
on_send(G_GNUC_UNUSED void *data, uint64_t process, VmqBytes message, bool is_bulk)
{
	bool is_sent = members.send == NULL || members.send(process, message);

	members.n_sent += is_sent && !is_bulk;
	return is_sent;
}

static void
on_save(G_GNUC_UNUSED void *data, G_GNUC_UNUSED GBytes *state)
{
	members.is_saving = true;
}

static uint64_t
on_random(G_GNUC_UNUSED void *data)
{
	return JOURNAL(MAP_MAX_JOURNALS);
}

static void
on_open(G_GNUC_UNUSED void *data, G_GNUC_UNUSED const MapJournal *entry,
        G_GNUC_UNUSED bool has_copy)
{
}

static void
on_journal(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal)
{
}

static void
on_release(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal,
           G_GNUC_UNUSED uint64_t position)
{
}

static void
on_log(G_GNUC_UNUSED void *data, G_GNUC_UNUSED AgentLevel level, G_GNUC_UNUSED const char *text)
{
	members.n_logged++;
}

static const AgentOps ops = {.send = on_send,
                             .save = on_save,
                             .random = on_random,
                             .open = on_open,
                             .drain = on_journal,
                             .snapshot = on_journal,
                             .release = on_release,
                             .copies = {.begin = on_journal, .sync = on_journal},
                             .log = on_log};

Map *
members_draft(unsigned n)
{
	Map *draft = map_new(CLUSTER, 1);

	draft->was_shared = true;
	for (unsigned i = 0; i < n; i++) {
		g_autofree char *name = g_strdup_printf("node%03u", i);
		MapMember       *member = map_add_member(draft, name, name);
		MapJournal      *journal = map_add_journal(draft, JOURNAL(i), name);

		member->disk = journal->writer_disk = DISK(i);
		member->process = journal->writer = PROCESS(i);
		member->has_disk = true;
		member->votes = i + VOTERS_MAX >= n;
		journal->in_sync = (MapCopies){2, {DISK(i), DISK((i + 1) % n)}};
	}
	return draft;
}

GByteArray *
members_pack_map(Map *draft)
{
	g_autoptr(Map) map = draft;
	GByteArray *out = g_byte_array_new();

	g_assert_true(map_seal(map, NULL));
	wire_put(out, WIRE_MAP, 1);
	wire_put_numbers(out, (uint64_t[]){map->cluster, map->version}, 2);
	wire_put_bytes(out, wire_view(map->encoded));
	return out;
}

GByteArray *
members_pack_hello(unsigned i, unsigned first_heard, HelloFlags flags)
{
	GByteArray *out = g_byte_array_new();
	uint64_t    version = agent_get_map(members.agent)->version;

	wire_put(out, WIRE_HELLO, 1);
	wire_put_numbers(out, (uint64_t[]){DISK(i), CLUSTER, 1, true, version, version, flags}, 7);
	wire_put(out, members.n - first_heard, 8);
	for (unsigned k = first_heard; k < members.n; k++)
		wire_put(out, PROCESS(k), 8);
	wire_put(out, 0, 8);
	return out;
}

void
members_finish_saving(void)
{
	while (members.is_saving) {
		members.is_saving = false;
		agent_saved(members.agent, members.now_ms);
	}
}

void
members_receive(unsigned i, const GByteArray *message)
{
	g_assert_true(
		agent_receive(members.agent, PROCESS(i), wire_view_array(message), members.now_ms));
	members_finish_saving();
}

/* The hellos name nobody, which saves time. */
static void
hear_from(unsigned first)
{
	for (unsigned i = first; i < members.n; i++) {
		g_autoptr(GByteArray) hello = members_pack_hello(i, members.n, 0);

		members_receive(i, hello);
	}
}

void
members_start(Map *draft)
{
	static const AgentSetup setup = {"node000",
	                                 .has_disk = true,
	                                 .takes_over = true,
	                                 .n_replicas = 1,
	                                 .ack_timeout_ms = MEMBERS_ACK_TIMEOUT_MS,
	                                 .takeover_after_ms = 5 * MEMBERS_ACK_TIMEOUT_MS,
	                                 .process = PROCESS(0),
	                                 .disk = DISK(0)};

	members = (Members){agent_new(&setup, &ops, NULL, 1, NULL), draft->n_members, .now_ms = 1};

	g_autoptr(GByteArray) map = members_pack_map(draft);

	members_receive(1, map);
	for (unsigned i = 1; i < members.n; i++)
		agent_link_up(members.agent, PROCESS(i), members.now_ms);
	hear_from(1);
	members.n_sent = members.n_logged = 0;
}

void
members_kill(unsigned end)
{
	for (unsigned i = 1; i < end; i++)
		agent_link_down(members.agent, PROCESS(i), true, members.now_ms);
	members.now_ms += MEMBERS_ACK_TIMEOUT_MS;
	hear_from(end);
}

void
members_stop(void)
{
	g_clear_pointer(&members.agent, agent_free);
}
