/* SPDX-License-Identifier: Apache-2.0 */
/* builtin.c - single-decree Paxos for each version of the map */
#include "store/builtin.h"

#include "store/map_codec.h"
#include "store/voters.h"

typedef enum { ROUND_IDLE, ROUND_PREPARING, ROUND_PROPOSING } RoundState;
typedef enum { VOTE_PREPARE = 1, VOTE_PROMISE, VOTE_PROPOSE, VOTE_ACCEPTED, VOTE_REFUSED } VoteKind;

/* Who has answered for a member in this phase. A later one counts for more. */
typedef enum { BY_NOBODY, BY_ITS_NAME, BY_ITSELF } Answered;

/* No process is ever started twice, so no ballot is used twice. */
typedef struct {
	uint64_t round, process;
} Ballot;

typedef struct {
	uint64_t kind;
	uint64_t cluster, version; /* of the base */
	uint64_t disk;             /* of the sender */
	Ballot   ballot;
	Ballot   other; /* PROMISE: that of `map`; REFUSED: the higher one */
	VmqBytes name;  /* of the sender */
	VmqBytes map;   /* PROPOSE; PROMISE if one was accepted */
} Vote;

struct Builtin {
	Store             store;
	const BuiltinOps *ops;
	void             *data;
	char             *name;
	uint64_t          disk, process;
	Map              *base;
	unsigned          n_voters; /* of the base */
	const GArray     *gone;

	/* as an acceptor; on the disk */
	Ballot promised, accepted_in;
	Map   *accepted;

	/* as a proposer */
	RoundState state;
	uint64_t   highest_round;
	Ballot     ballot;
	Ballot     value_in; /* in which somebody has accepted `value`; 0: it is this node's own */
	Map       *value;
	Answered   answered[MAP_MAX_MEMBERS];
	unsigned   n_answered, n_votes; /* members that have; voters that have done so themselves */
	bool       has_tiebreaker_answered;
};

static void
set_state(Builtin *builtin, RoundState next)
{
	g_assert(next != ROUND_PROPOSING || builtin->state == ROUND_PREPARING);
	g_assert(next == ROUND_IDLE || builtin->value != NULL);
	builtin->state = next;
	memset(builtin->answered, 0, sizeof(builtin->answered));
	builtin->n_answered = builtin->n_votes = 0;
	builtin->has_tiebreaker_answered = false;
	if (next == ROUND_IDLE)
		map_set(&builtin->value, NULL);
}

static bool
is_below(Ballot a, Ballot b)
{
	return a.round != b.round ? a.round < b.round : a.process < b.process;
}

static void
send_vote(Builtin *builtin, uint64_t to, VoteKind kind, Ballot ballot, Ballot other, const Map *map)
{
	g_autoptr(GByteArray) out = g_byte_array_sized_new(128);
	uint64_t numbers[] = {kind,          builtin->base->cluster, builtin->base->version,
	                      builtin->disk, ballot.round,           ballot.process,
	                      other.round,   other.process};

	wire_put(out, WIRE_VOTE, 1);
	wire_put_numbers(out, numbers, G_N_ELEMENTS(numbers));
	wire_put_bytes(out, vmq_bytes(builtin->name));
	wire_put_bytes(out, wire_view(map != NULL ? map->encoded : NULL));
	builtin->ops->send(builtin->data, to, wire_view_array(out));
}

static bool
follows_base(const Builtin *builtin, const Map *map)
{
	return map != NULL && builtin->base != NULL && map->cluster == builtin->base->cluster &&
	       map->version == builtin->base->version + 1;
}

/* ---- the acceptor ---- */

static bool
on_request(Builtin *builtin, uint64_t from, const Vote *vote)
{
	g_autoptr(Map) map = NULL;

	if (is_below(vote->ballot, builtin->promised)) {
		send_vote(builtin, from, VOTE_REFUSED, vote->ballot, builtin->promised, NULL);
		return true;
	}
	if (vote->kind == VOTE_PROPOSE) {
		map = map_decode(vote->map, NULL);
		if (!follows_base(builtin, map))
			return false;
		if (map_is_of_other_history(map, builtin->base))
			return true;
		map_set(&builtin->accepted, map);
		builtin->accepted_in = vote->ballot;
	}

	/* Late answers of nodes that have lost their memory since must not end an older round. */
	if (is_below(builtin->ballot, vote->ballot))
		set_state(builtin, ROUND_IDLE);
	builtin->promised = vote->ballot;
	builtin->ops->changed(builtin->data);
	if (vote->kind == VOTE_PROPOSE)
		send_vote(builtin, from, VOTE_ACCEPTED, vote->ballot, (Ballot){0}, NULL);
	else
		send_vote(builtin, from, VOTE_PROMISE, vote->ballot, builtin->accepted_in,
		          builtin->accepted);
	return true;
}

/* ---- the proposer ---- */

static bool
is_gone(const Builtin *builtin, uint64_t disk)
{
	for (unsigned i = 0; builtin->gone != NULL && i < builtin->gone->len; i++)
		if (g_array_index(builtin->gone, uint64_t, i) == disk)
			return true;
	return false;
}

static void
note_answer(Builtin *builtin, const MapMember *member, Answered by)
{
	Answered *answered =
		member != NULL ? &builtin->answered[member - builtin->base->members] : NULL;

	if (answered == NULL || *answered >= by)
		return;
	builtin->n_answered += *answered == BY_NOBODY;
	builtin->n_votes += by == BY_ITSELF && member->votes;
	*answered = by;
}

static bool
is_one_missing(const Builtin *builtin)
{
	const Map *base = builtin->base;

	if (base->n_members - builtin->n_answered >
	    (builtin->gone != NULL ? builtin->gone->len : 0))
		return true;
	for (unsigned i = 0; i < base->n_members; i++)
		if (builtin->answered[i] == BY_NOBODY && !is_gone(builtin, base->members[i].disk))
			return true;
	return false;
}

/* Notes an answer, and tells whether there is a quorum now. */
static bool
count_answer(Builtin *builtin, const Vote *vote)
{
	g_autofree char *name = g_strndup((const char *) vote->name.data, vote->name.size);

	note_answer(builtin, map_find_disk(builtin->base, vote->disk), BY_ITSELF);
	if (strlen(name) == vote->name.size)
		note_answer(builtin, map_find_name(builtin->base, name), BY_ITS_NAME);
	builtin->has_tiebreaker_answered |=
		vote->disk != 0 && vote->disk == voters_get_tiebreaker(builtin->base);
	return builtin->n_votes + builtin->has_tiebreaker_answered > builtin->n_voters / 2 ||
	       !is_one_missing(builtin);
}

static bool
on_promise(Builtin *builtin, const Vote *vote)
{
	if (is_below(builtin->value_in, vote->other)) {
		g_autoptr(Map) map = map_decode(vote->map, NULL);

		if (!follows_base(builtin, map))
			return false;
		if (map_is_of_other_history(map, builtin->base))
			return true;
		map_set(&builtin->value, map);
		builtin->value_in = vote->other;
	}
	if (count_answer(builtin, vote)) {
		set_state(builtin, ROUND_PROPOSING);
		send_vote(builtin, 0, VOTE_PROPOSE, builtin->ballot, (Ballot){0}, builtin->value);
	}
	return true;
}

static void
on_accepted(Builtin *builtin, const Vote *vote)
{
	if (!count_answer(builtin, vote))
		return;

	g_autoptr(Map) chosen = map_ref(builtin->value);

	set_state(builtin, ROUND_IDLE);
	builtin->store.on_answer(builtin->store.data, builtin->base->version, chosen, NULL);
}

static void
on_swap(Store *store, const Map *next)
{
	Builtin *builtin = (Builtin *) store;

	if (!follows_base(builtin, next))
		return;
	builtin->highest_round = MAX(builtin->highest_round, builtin->promised.round) + 1;
	builtin->ballot = (Ballot){builtin->highest_round, builtin->process};
	builtin->value_in = (Ballot){0};
	map_set(&builtin->value, next);
	set_state(builtin, ROUND_PREPARING);
	send_vote(builtin, 0, VOTE_PREPARE, builtin->ballot, (Ballot){0}, NULL);
}

static void
on_read(Store *store, uint64_t known)
{
	(void) store;
	(void) known;
}

/* ---- the interface ---- */

bool
builtin_receive(Builtin *builtin, uint64_t process, Reader *in)
{
	Vote      vote;
	uint64_t *numbers[] = {&vote.kind,        &vote.cluster,      &vote.version,
	                       &vote.disk,        &vote.ballot.round, &vote.ballot.process,
	                       &vote.other.round, &vote.other.process};

	for (size_t i = 0; i < G_N_ELEMENTS(numbers); i++)
		*numbers[i] = wire_take(in);
	vote.name = wire_take_bytes(in);
	vote.map = wire_take_bytes(in);
	if (in->why != NULL || vote.name.size == 0 || vote.ballot.round == 0)
		return false;
	if (builtin->base == NULL || vote.cluster != builtin->base->cluster ||
	    vote.version != builtin->base->version)
		return true;
	if (vote.kind == VOTE_PREPARE || vote.kind == VOTE_PROPOSE)
		return on_request(builtin, process, &vote);
	if (vote.ballot.round != builtin->ballot.round || vote.ballot.process != builtin->process)
		return true;
	if (vote.kind == VOTE_PROMISE && builtin->state == ROUND_PREPARING)
		return on_promise(builtin, &vote);
	if (vote.kind == VOTE_ACCEPTED && builtin->state == ROUND_PROPOSING)
		on_accepted(builtin, &vote);
	else if (vote.kind == VOTE_REFUSED)
		builtin->highest_round = MAX(builtin->highest_round, vote.other.round);
	return true;
}

Builtin *
builtin_new(const char *name, uint64_t disk, uint64_t process, const BuiltinOps *ops, void *data)
{
	static const StoreOps store_ops = {.read = on_read, .swap = on_swap};
	Builtin              *builtin = g_new0(Builtin, 1);

	builtin->store.ops = &store_ops;
	builtin->ops = ops;
	builtin->data = data;
	builtin->name = g_strdup(name);
	builtin->disk = disk;
	builtin->process = process;
	return builtin;
}

void
builtin_free(Builtin *builtin)
{
	if (builtin == NULL)
		return;
	map_unref(builtin->base);
	map_unref(builtin->accepted);
	map_unref(builtin->value);
	g_free(builtin->name);
	g_free(builtin);
}

Store *
builtin_get_store(Builtin *builtin)
{
	return &builtin->store;
}

void
builtin_set_base(Builtin *builtin, const Map *base)
{
	g_assert(builtin->base == NULL || builtin->base->cluster != base->cluster ||
	         builtin->base->version < base->version);
	map_set(&builtin->base, base);
	builtin->n_voters = voters_count(base);
	map_set(&builtin->accepted, NULL);
	builtin->promised = builtin->accepted_in = builtin->ballot = (Ballot){0};
	set_state(builtin, ROUND_IDLE);
}

void
builtin_withdraw(Builtin *builtin)
{
	if (builtin->state == ROUND_PREPARING)
		set_state(builtin, ROUND_IDLE);
}

bool
builtin_has_accepted(const Builtin *builtin)
{
	return builtin->accepted != NULL;
}

void
builtin_do_without(Builtin *builtin, const GArray *disks)
{
	builtin->gone = disks;
}

void
builtin_pack(const Builtin *builtin, GByteArray *out)
{
	uint64_t numbers[] = {builtin->promised.round, builtin->promised.process,
	                      builtin->accepted_in.round, builtin->accepted_in.process};

	wire_put_numbers(out, numbers, G_N_ELEMENTS(numbers));
	wire_put_bytes(out,
	               wire_view(builtin->accepted != NULL ? builtin->accepted->encoded : NULL));
}

bool
builtin_unpack(Builtin *builtin, VmqBytes packed, GError **error)
{
	Reader in = {.rest = packed};

	builtin->promised.round = wire_take(&in);
	builtin->promised.process = wire_take(&in);
	builtin->accepted_in.round = wire_take(&in);
	builtin->accepted_in.process = wire_take(&in);

	VmqBytes accepted = wire_take_bytes(&in);

	if (accepted.size > 0 && (builtin->accepted = map_decode(accepted, error)) == NULL)
		return false;
	if (in.why == NULL && (accepted.size == 0 || follows_base(builtin, builtin->accepted)))
		return true;
	g_set_error_literal(error, MAP_ERROR, MAP_ERROR_DAMAGED,
	                    "the vote of this node is damaged: move its folder away, so that it "
	                    "joins as a new node");
	return false;
}
