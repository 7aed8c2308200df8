/* SPDX-License-Identifier: Apache-2.0 */
/* test-agent_saves.c - what an agent saves before it acts, and how long it keeps a copy */
#include "agent/agent.h"
#include "agent/roster.h"
#include "store/builtin.h"
#include "store/map_codec.h"
#include "unit.h"

#define OTHER   9 /* the process, disk and journal of the node that the tests play */
#define LONG_MS 10000

static AgentSetup setup = {"one",
                           .has_disk = true,
                           .n_replicas = 1,
                           .ack_timeout_ms = 1000,
                           .takeover_after_ms = 2000,
                           .process = 1,
                           .disk = 2};

static Agent     *agent;
static int64_t    now_ms;
static GBytes    *saving, *saved;
static Map       *proposed;
static StreamPart last_part;
static unsigned   n_votes, n_opened, n_added, n_discarded;
static bool       is_other_running;

static bool
on_send(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t process, VmqBytes message,
        G_GNUC_UNUSED bool is_bulk)
{
	Reader   in = {.rest = message};
	uint64_t type = reader_take_le(&in, 1);

	n_votes += type == WIRE_VOTE;
	return type != WIRE_PART || stream_take_part(&in, &last_part);
}

static void
on_save(G_GNUC_UNUSED void *data, GBytes *state)
{
	saving = g_bytes_ref(state);
}

static uint64_t
on_random(G_GNUC_UNUSED void *data)
{
	static uint64_t last = 100;

	return ++last;
}

static void
on_open(G_GNUC_UNUSED void *data, G_GNUC_UNUSED const MapJournal *entry,
        G_GNUC_UNUSED bool has_copy)
{
	n_opened++;
}

static void
on_discard(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal, G_GNUC_UNUSED bool sets_aside)
{
	n_discarded++;
}

static ReplicaProgress
on_add(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal, G_GNUC_UNUSED VmqBytes units)
{
	n_added++;
	return REPLICA_COMPLETE;
}

static ReplicaExtent
get_extent(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal)
{
	return (ReplicaExtent){0};
}

static void
ignore(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal)
{
}

static void
on_log(G_GNUC_UNUSED void *data, G_GNUC_UNUSED AgentLevel level, G_GNUC_UNUSED const char *text)
{
}

static void
on_read(G_GNUC_UNUSED Store *store, G_GNUC_UNUSED uint64_t known)
{
}

static void
on_swap(G_GNUC_UNUSED Store *store, const Map *next)
{
	map_set(&proposed, next);
}

/* It never answers, so only the tests change the map. */
static Store external = {.ops = &(const StoreOps){on_read, on_swap}};

static void
finish_saving(void)
{
	while (saving != NULL) {
		g_bytes_unref(saved);
		saved = g_steal_pointer(&saving);
		agent_saved(agent, now_ms);
	}
}

/* Frees the message. */
static void
receive(GByteArray *message)
{
	ck_assert(agent_receive(agent, OTHER, wire_view_array(message), now_ms));
	g_byte_array_unref(message);
}

/* The other node greets, and confirms whatever it was sent. */
static void
play_other(uint64_t disk)
{
	const Map  *map = agent_get_map(agent);
	GByteArray *hello = g_byte_array_new(), *receipt = g_byte_array_new();
	Roster      roster;

	roster_init(&roster, OTHER, setup.ack_timeout_ms, setup.takeover_after_ms, now_ms);
	roster_put_hello(&roster,
	                 &(Hello){disk, founding_describe(map), map->version, map->version}, hello);
	roster_clear(&roster);
	receive(hello);
	stream_put_receipt(receipt, &(StreamReceipt){last_part.journal, last_part.epoch,
	                                             last_part.stream, .is_whole = true});
	receive(receipt);
}

static void
run(int64_t duration_ms)
{
	for (int64_t end_ms = now_ms + duration_ms; now_ms < end_ms; now_ms += AGENT_TICK_MS) {
		if (is_other_running)
			play_other(OTHER);
		agent_tick(agent, now_ms);
		finish_saving();
	}
}

static void
start(GBytes *state)
{
	static const AgentOps ops = {.send = on_send,
	                             .save = on_save,
	                             .random = on_random,
	                             .open = on_open,
	                             .snapshot = ignore,
	                             .discard = on_discard,
	                             .copies = {ignore, on_add, ignore, ignore},
	                             .get_extent = get_extent,
	                             .log = on_log};

	g_clear_pointer(&agent, agent_free);
	setup.state = state;
	setup.process++;
	n_opened = 0;
	is_other_running = false;
	agent = agent_new(&setup, &ops, NULL, now_ms, NULL);
	agent_set_seeds(agent, true, NULL, 0);
}

/* Takes over the draft. The agent has not saved it when this returns. */
static void
choose(Map *draft)
{
	ck_assert(map_seal(draft, NULL));
	external.on_answer(external.data, draft->version - 1, draft, NULL);
	agent_tick(agent, now_ms);
	map_unref(draft);
}

static void
add_node(Map *draft, const char *name, uint64_t disk, uint64_t process)
{
	MapMember  *member = map_add_member(draft, name, name);
	MapJournal *journal = map_add_journal(draft, disk, name);

	member->has_disk = true;
	member->disk = journal->writer_disk = disk;
	member->process = journal->writer = process;
	journal->in_sync = (MapCopies){1, {disk}};
}

/* Each of the two nodes has a journal with the number of its disk, and no replica is listed. */
static void
start_pair(void)
{
	Map *draft = map_new(77, 1);

	setup.store = &external;
	start(NULL);
	add_node(draft, setup.name, setup.disk, setup.process);
	add_node(draft, "other", OTHER, OTHER);
	choose(draft);
	finish_saving();
	agent_link_up(agent, OTHER, now_ms);
	is_other_running = true;
}

static void
raise_epoch(bool lists_copy)
{
	Map        *draft = map_edit(agent_get_map(agent));
	MapJournal *journal = map_find_journal(draft, OTHER);

	journal->epoch++;
	journal->in_sync = (MapCopies){1 + lists_copy, {OTHER, setup.disk}};
	choose(draft);
}

static void
receive_part(uint64_t epoch)
{
	GByteArray *out = g_byte_array_new();

	stream_put_part(out, &(StreamPart){OTHER, epoch, 1, 0, 0, 1, vmq_bytes("u")});
	receive(out);
}

static void
on_request(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t process, VmqBytes message)
{
	ck_assert(agent_receive(agent, OTHER, message, now_ms));
}

/* The ballots of different processes rank as their numbers. */
static void
ask_for_promise(uint64_t process)
{
	static const BuiltinOps ops = {.send = on_request};
	Builtin                *proposer = builtin_new("other", OTHER, process, &ops, NULL);
	Store                  *store = builtin_get_store(proposer);
	g_autoptr(Map) next = map_edit(agent_get_map(agent));

	builtin_set_base(proposer, agent_get_map(agent));
	store->ops->swap(store, next);
	builtin_free(proposer);
}

START_TEST(a_vote_is_sent_when_it_is_saved_and_binds_the_next_process)
{
	start(NULL);
	run(LONG_MS);
	ask_for_promise(OTHER);
	ck_assert_uint_eq(n_votes, 0);
	finish_saving();
	ck_assert_uint_eq(n_votes, 1);

	setup.copies = &(uint64_t){agent_get_map(agent)->journals[0].id};
	setup.n_copies = 1;
	start(saved);
	agent_tick(agent, now_ms);
	finish_saving();
	ask_for_promise(OTHER - 1);
	ck_assert_msg(saving == NULL && n_votes == 2, "a lower ballot is not refused at once");
}
END_TEST

START_TEST(a_part_of_a_new_epoch_is_stored_only_when_its_map_is_saved)
{
	start_pair();
	raise_epoch(false);
	receive_part(2);
	ck_assert_uint_eq(n_added, 0);
	finish_saving();
	receive_part(2);
	ck_assert_uint_eq(n_added, 1);
}
END_TEST

START_TEST(a_copy_is_deleted_only_when_a_later_epoch_does_not_list_it)
{
	start_pair();
	receive_part(1);
	agent_synced(agent, OTHER, now_ms);
	run(LONG_MS);
	raise_epoch(true);
	run(LONG_MS);
	ck_assert_uint_eq(n_discarded, 0);
	raise_epoch(false);
	run(LONG_MS);
	ck_assert_uint_eq(n_discarded, 1);
}
END_TEST

START_TEST(a_node_that_has_proposed_a_replica_does_not_write_alone_after_a_restart)
{
	setup.takes_over = true;
	start_pair();

	g_autoptr(GBytes) before = g_bytes_ref(saved);

	run(LONG_MS);
	ck_assert_ptr_nonnull(proposed);
	ck_assert_uint_eq(map_find_journal(proposed, setup.disk)->in_sync.n, 2);
	setup.takes_over = false;
	setup.copies = &setup.disk;
	setup.n_copies = 1;
	start(saved);
	run(LONG_MS);
	ck_assert_uint_eq(n_opened, 0);
	start(before);
	run(LONG_MS);
	ck_assert_uint_eq(n_opened, 1);
}
END_TEST

START_TEST(a_process_on_a_copy_of_a_running_members_folder_gets_no_vote)
{
	start(NULL);
	run(LONG_MS);
	agent_link_up(agent, OTHER, now_ms);
	play_other(setup.disk);
	ask_for_promise(OTHER);
	finish_saving();
	ck_assert_uint_eq(n_votes, 0);
}
END_TEST

UNIT_MAIN("agent_saves", a_vote_is_sent_when_it_is_saved_and_binds_the_next_process,
          a_part_of_a_new_epoch_is_stored_only_when_its_map_is_saved,
          a_copy_is_deleted_only_when_a_later_epoch_does_not_list_it,
          a_node_that_has_proposed_a_replica_does_not_write_alone_after_a_restart,
          a_process_on_a_copy_of_a_running_members_folder_gets_no_vote)
