/* SPDX-License-Identifier: Apache-2.0 */
/* test-builtin.c - the rules of Paxos in the built-in store; the tests deliver each message */
#include "store/builtin.h"
#include "store/map_codec.h"
#include "unit.h"

#define CLUSTER 77

/* The number of a node is also its disk. */
enum { A = 1, B, C, D, E, END };

static const char *const names[END] = {NULL, "a", "b", "c", "d", "e"};

typedef struct {
	Builtin    *builtin;
	GByteArray *disk;   /* what the node had asked to save when it sent its last message */
	GByteArray *saving; /* what it has asked to save */
	GBytes     *sent;
	uint64_t    chosen; /* `founded_ms` of the chosen map, which tells the proposals apart */
} Node;

static Node       nodes[END];
static Map       *base;
static GPtrArray *messages;

static void
on_changed(void *data)
{
	Node *node = data;

	builtin_pack(node->builtin, g_byte_array_set_size(node->saving, 0));
}

static void
on_send(void *data, G_GNUC_UNUSED uint64_t process, VmqBytes message)
{
	Node *node = data;

	g_byte_array_append(g_byte_array_set_size(node->disk, 0), node->saving->data,
	                    node->saving->len);
	node->sent = g_bytes_new(message.data + 1, message.size - 1);
	g_ptr_array_add(messages, node->sent);
}

static void
on_answer(void *node, G_GNUC_UNUSED uint64_t known, const Map *map,
          G_GNUC_UNUSED const GError *error)
{
	((Node *) node)->chosen = map->founded_ms;
}

static void
restart(unsigned i, uint64_t disk)
{
	static const BuiltinOps ops = {on_changed, on_send};
	static uint64_t         process;
	Node                   *node = &nodes[i];

	builtin_free(node->builtin);
	node->builtin = builtin_new(names[i], disk, ++process, &ops, node);
	builtin_get_store(node->builtin)->on_answer = on_answer;
	builtin_get_store(node->builtin)->data = node;
	builtin_set_base(node->builtin, base);
	if (disk == i && node->disk->len > 0)
		ck_assert(builtin_unpack(node->builtin, wire_view_array(node->disk), NULL));
}

static Map *
make_base(uint64_t cluster, unsigned last_voter, uint64_t tiebreaker)
{
	Map *map = map_new(cluster, 1);

	for (unsigned i = A; i < END; i++) {
		MapMember *member = map_add_member(map, names[i], "zone");

		member->disk = member->process = i;
		member->votes = i <= last_voter;
	}
	map->tiebreaker = tiebreaker;
	ck_assert(map_seal(map, NULL));
	return map;
}

static void
set_up(unsigned last_voter, uint64_t tiebreaker)
{
	base = make_base(CLUSTER, last_voter, tiebreaker);
	messages = g_ptr_array_new();
	for (unsigned i = A; i < END; i++) {
		nodes[i] = (Node){.disk = g_byte_array_new(), .saving = g_byte_array_new()};
		restart(i, i);
	}
}

static Map *
make_next(const Map *parent, uint64_t value)
{
	Map *next = map_edit(parent);

	next->founded_ms = value;
	map_set_parent(next, parent);
	ck_assert(map_seal(next, NULL));
	return next;
}

/* Begins a round in which the node proposes its own number. Returns the request for promises. */
static GBytes *
prepare(unsigned i)
{
	g_autoptr(Map) next = make_next(base, i);
	Store *store = builtin_get_store(nodes[i].builtin);

	store->ops->swap(store, next);
	return nodes[i].sent;
}

/* Returns what the node sends because of the message, or NULL. */
static GBytes *
tell(unsigned i, GBytes *message)
{
	ck_assert_ptr_nonnull(message);
	nodes[i].sent = NULL;
	ck_assert(builtin_receive(nodes[i].builtin, 1, &(Reader){.rest = wire_view(message)}));
	return nodes[i].sent;
}

/* The nodes with these names answer a request. Returns the proposer's next request, or NULL. */
static GBytes *
ask(unsigned proposer, GBytes *request, const char *asked)
{
	GBytes *next = NULL;

	for (; *asked != '\0'; asked++) {
		ck_assert_msg(next == NULL, "there is a quorum without %s", asked);
		next = tell(proposer, tell(A + (unsigned) (*asked - 'a'), request));
	}
	return next;
}

static uint64_t
choose(unsigned proposer, const char *asked)
{
	ask(proposer, ask(proposer, prepare(proposer), asked), asked);
	return nodes[proposer].chosen;
}

START_TEST(a_promise_is_saved_before_it_is_given)
{
	set_up(C, 0);

	GBytes *older = ask(D, prepare(D), "ab");

	tell(B, prepare(E));
	restart(B, B);
	ask(D, older, "ab");
	ck_assert(builtin_has_accepted(nodes[A].builtin));
	ck_assert(!builtin_has_accepted(nodes[B].builtin));
	ck_assert_uint_eq(nodes[D].chosen, 0);
}
END_TEST

START_TEST(an_accepted_map_is_saved_before_it_is_confirmed)
{
	set_up(C, 0);
	ck_assert_uint_eq(choose(D, "ab"), D);
	restart(B, B);
	ck_assert_uint_eq(choose(E, "bc"), D);
}
END_TEST

START_TEST(a_proposer_takes_the_map_of_the_highest_ballot)
{
	set_up(C, 0);
	tell(A, ask(D, prepare(D), "ab"));
	ck_assert_uint_eq(choose(E, "bc"), E);
	ck_assert_uint_eq(choose(C, "ba"), E);
}
END_TEST

START_TEST(a_ballot_keeps_its_rank_over_a_restart)
{
	set_up(C, 0);
	tell(A, ask(D, prepare(D), "ab"));
	ck_assert_uint_eq(choose(E, "bc"), E);
	restart(B, B);
	ck_assert_uint_eq(choose(C, "ab"), E);
}
END_TEST

START_TEST(both_phases_need_more_than_half_of_the_voters_and_each_counts_once)
{
	set_up(D, 0);

	GBytes *proposal = ask(A, prepare(A), "aabec");

	ask(A, proposal, "aabe");
	ck_assert_uint_eq(nodes[A].chosen, 0);
	ask(A, proposal, "d");
	ck_assert_uint_eq(nodes[A].chosen, A);
}
END_TEST

START_TEST(only_the_tiebreaker_counts_as_a_third_voter)
{
	set_up(B, E);
	ck_assert_uint_eq(choose(A, "ace"), A);
}
END_TEST

START_TEST(voters_with_new_disks_are_a_quorum_only_with_all_members)
{
	set_up(C, 0);
	restart(B, END + B);
	restart(C, END + C);
	ck_assert_uint_eq(choose(A, "abcde"), A);
}
END_TEST

START_TEST(the_quorum_of_all_does_only_without_those_that_are_declared_gone)
{
	g_autoptr(GArray) gone = g_array_new(false, false, sizeof(uint64_t));

	set_up(C, 0);
	restart(B, END + B);
	builtin_do_without(nodes[A].builtin, g_array_append_vals(gone, (uint64_t[]){C, D}, 2));
	ck_assert_uint_eq(choose(A, "abde"), A);
}
END_TEST

START_TEST(answers_count_only_in_their_own_round_and_phase)
{
	set_up(C, 0);

	GBytes *of_old_round = tell(B, prepare(A)), *request = prepare(A);

	tell(A, of_old_round);
	ask(A, ask(A, request, "ac"), "a");
	ck_assert_ptr_null(ask(A, request, "b"));
	ck_assert_uint_eq(nodes[A].chosen, 0);
}
END_TEST

START_TEST(a_proposer_gives_up_its_round_when_it_promises_a_higher_one)
{
	set_up(C, 0);

	GBytes *request = prepare(A);

	tell(A, prepare(E));
	ck_assert_ptr_null(ask(A, request, "bc"));
}
END_TEST

START_TEST(a_node_votes_only_on_what_follows_its_base)
{
	set_up(C, 0);

	g_autoptr(Map) later = make_next(base, A);
	g_autoptr(Map) foreign = make_base(CLUSTER + 1, C, 0);
	g_autoptr(Map) of_other_history = make_base(CLUSTER, E, 0);
	GBytes *request = prepare(A);

	builtin_set_base(nodes[D].builtin, later);
	ck_assert_ptr_null(tell(D, request));
	builtin_set_base(nodes[E].builtin, foreign);
	ck_assert_ptr_null(tell(E, request));
	builtin_set_base(nodes[E].builtin, of_other_history);
	ck_assert_ptr_null(tell(E, ask(A, request, "ab")));
}
END_TEST

UNIT_MAIN("builtin", a_promise_is_saved_before_it_is_given,
          an_accepted_map_is_saved_before_it_is_confirmed,
          a_proposer_takes_the_map_of_the_highest_ballot, a_ballot_keeps_its_rank_over_a_restart,
          both_phases_need_more_than_half_of_the_voters_and_each_counts_once,
          only_the_tiebreaker_counts_as_a_third_voter,
          voters_with_new_disks_are_a_quorum_only_with_all_members,
          the_quorum_of_all_does_only_without_those_that_are_declared_gone,
          answers_count_only_in_their_own_round_and_phase,
          a_proposer_gives_up_its_round_when_it_promises_a_higher_one,
          a_node_votes_only_on_what_follows_its_base)
