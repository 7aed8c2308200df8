/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-claims_tacit.c - clients that return to their sessions, in a simulated cluster with a map
 *
 * In each tick a node reads its links, runs its timers and sends. Links stall and break, nodes stand still, and
 * clocks differ. Whenever a client is let in without a claim, no other node may have a session or a connection of it.
 * A session moves at once; tests/sim/moves.py has the real moves.
 */
#include "ownership/claims.h"
#include "unit.h"

#define N_NODES     3
#define N_CLIENTS   1000
#define TICK_MS     10
#define TIMEOUT_MS  3000
#define PATIENCE_MS 400

typedef struct {
	bool     exists;
	VmqStamp used;
	bool     was_attached;
	Claim   *claim; /* of its connection; NULL: none */
} Session;

/* Frames, or else news about a session, which survive the link. */
typedef struct {
	GByteArray *frames;
	unsigned    client;
	VmqStamp    cleaned; /* a Clean Start; 0: the session has come, */
	uint64_t    number;  /* for this claim */
} Parcel;

/* What node `from` has for node `to`. */
typedef struct {
	unsigned    from, to;
	ClaimsPeer *peer;
	GQueue      parcels;
	bool        is_stalled, is_cut, is_full;
} Link;

typedef struct {
	Claims    *claims;
	Link       links[N_NODES];
	Session    sessions[N_CLIENTS];
	GPtrArray *ending; /* of Claim: their connections end in the next tick */
	int64_t    clock_ms;
	bool       is_frozen;
} Node;

static const char *const names[N_NODES] = {"a", "b", "c"};

static Node     nodes[N_NODES];
static GRand   *dice;
static guint32  seed;
static int64_t  now_ms;
static unsigned n_frames, n_claims, n_granted, n_tacit;

static unsigned
roll(unsigned below)
{
	return (unsigned) g_rand_int_range(dice, 0, (gint32) below);
}

static unsigned
client_of(const char *client_id)
{
	return (unsigned) strtoul(client_id, NULL, 10);
}

static void
post(Link *link, Parcel parcel)
{
	g_queue_push_tail(&link->parcels, g_memdup2(&parcel, sizeof(parcel)));
}

static void
parcel_free(void *data)
{
	Parcel *parcel = data;

	if (parcel->frames != NULL)
		g_byte_array_unref(parcel->frames);
	g_free(parcel);
}

/* ---- what claims.h asks for ---- */

static void
hang_up(Node *node, unsigned client)
{
	if (node->sessions[client].claim != NULL)
		g_ptr_array_add(node->ending, g_steal_pointer(&node->sessions[client].claim));
}

static void
on_granted(const Claim *claim, bool had_older, void *data)
{
	unsigned client = client_of(claim_get_client_id(claim));
	Node    *node = data;

	(void) had_older;
	for (unsigned i = 0; i < N_NODES && claim_is_tacit(claim); i++)
		ck_assert_msg(nodes[i].sessions[client].exists == (&nodes[i] == node),
		              "seed %u: the session at %s is overlooked", seed, names[i]);
	n_granted++;
	n_tacit += claim_is_tacit(claim);
	hang_up(node, client);
	node->sessions[client] = (Session){true, claim_get_stamp(claim), true, (Claim *) claim};
}

static void
on_refused(const Claim *claim, const char *name, ClaimsRefusal why, void *data)
{
	(void) name;
	(void) why;
	g_ptr_array_add(((Node *) data)->ending, (Claim *) claim);
}

static void
on_taken_over(Claim *claim, const char *name, unsigned flags, void *data)
{
	unsigned client = client_of(claim_get_client_id(claim));
	Node    *node = data;

	(void) name;
	if (node->sessions[client].claim != claim)
		return;
	hang_up(node, client);
	node->sessions[client].exists = !(flags & VMQ_TAKEOVER_ENDS_SESSION);
}

static void
on_late(const char *name, bool all, void *data)
{
	(void) name;
	(void) all;
	(void) data;
}

static bool
on_unanswered(void *link, const VmqSessionOwner *owner, VmqStamp stamp, void *data)
{
	(void) data;
	post(link, (Parcel){.client = client_of(owner->client_id), .cleaned = stamp});
	return true;
}

static void
end_before(Session *session, VmqStamp stamp)
{
	if (session->claim == NULL && session->used < stamp)
		*session = (Session){0};
}

static void
on_outdated(const VmqSessionOwner *owner, VmqStamp stamp, void *data)
{
	end_before(&((Node *) data)->sessions[client_of(owner->client_id)], stamp);
}

static ClaimsResult
give_away(Link *link, ClaimsLookup *lookup)
{
	unsigned client = client_of(lookup->client_id);
	Session *session = &nodes[link->from].sessions[client];
	Session *other = &nodes[link->to].sessions[client];

	if (!session->exists || session->claim != NULL || lookup->is_over)
		return CLAIMS_NO_SESSION;
	if (lookup->is_clean && lookup->stamp != 0 && session->used >= lookup->stamp) {
		lookup->stamp = session->used;
		return CLAIMS_NEWER;
	}
	if (!lookup->is_clean &&
	    !claims_has_client(nodes[link->to].claims, lookup->client_id, NULL))
		return CLAIMS_SESSION_STAYS;
	if (!lookup->is_clean) {
		*other = (Session){true, MAX(session->used, other->used), false, other->claim};
		post(link, (Parcel){.client = client, .number = lookup->number});
	}
	*session = (Session){0};
	return lookup->is_clean ? CLAIMS_SESSION_ENDED : CLAIMS_SESSION_MOVES;
}

static void
on_look_up(void *link, const ClaimsLookup *lookup, void *data)
{
	ClaimsLookup copy = *lookup;
	ClaimsResult result = give_away(link, &copy);

	(void) data;
	claims_looked_up(((Link *) link)->peer, &copy, result);
}

static void
send_frames(void *link, const GByteArray *frames)
{
	post(link, (Parcel){.frames = g_byte_array_append(g_byte_array_new(), frames->data,
	                                                  frames->len)});
}

static bool
has_messages(G_GNUC_UNUSED void *peer, uint64_t *end)
{
	*end = 1;
	return true;
}

static bool
has_room(void *link)
{
	return !((Link *) link)->is_full;
}

/* ---- time ---- */

static void
take_parcel(const Link *link, const Parcel *parcel)
{
	ClaimsPeer      *peer = nodes[link->to].links[link->from].peer;
	g_autofree char *id = g_strdup_printf("%u", parcel->client);
	const char      *why;
	Frame            frame;

	if (parcel->cleaned != 0) {
		end_before(&nodes[link->to].sessions[parcel->client], parcel->cleaned);
	} else if (parcel->frames == NULL) {
		claims_looked_up(peer, &(ClaimsLookup){.number = parcel->number, .client_id = id},
		                 CLAIMS_SESSION_ARRIVED);
	} else {
		ck_assert(frame_decode((VmqBytes){parcel->frames->data + FRAME_HEAD_BYTES,
		                                  parcel->frames->len - FRAME_HEAD_BYTES},
		                       &frame, &why));
		n_frames++;
		n_claims += frame.type == FRAME_CLAIMS ? frame.claims.n : 0;
		claims_receive(peer, true, true, &frame);
	}
}

static void
end_connections(Node *node)
{
	while (node->ending->len > 0)
		claim_end(g_ptr_array_steal_index(node->ending, 0));
}

static void
run_node(unsigned i)
{
	for (unsigned j = 0; j < N_NODES; j++) {
		Link *link = &nodes[j].links[i];

		while (!link->is_stalled && !link->is_cut && link->parcels.length > 0) {
			Parcel *parcel = g_queue_pop_head(&link->parcels);

			take_parcel(link, parcel);
			parcel_free(parcel);
		}
	}
	end_connections(&nodes[i]);
	claims_check(nodes[i].claims, now_ms);
	claims_send(nodes[i].claims, now_ms);
}

static void
pass(int64_t ms)
{
	for (; ms > 0; ms -= TICK_MS) {
		now_ms += TICK_MS;
		for (unsigned i = 0; i < N_NODES; i++)
			if (!nodes[i].is_frozen)
				run_node(i);
	}
}

static void
connect_to(unsigned i, unsigned client, bool is_clean)
{
	g_autofree char *id = g_strdup_printf("%u", client);
	const Session   *session = &nodes[i].sessions[client];
	Claim *claim = claim_new(nodes[i].claims, id, NULL, NULL, is_clean, session->exists,
	                         (VmqTicket){0});

	claim_set_last_stamp(claim, session->was_attached ? session->used : 0);
	ck_assert(claim_begin(claim, now_ms, (now_ms + nodes[i].clock_ms) * 1000));
}

/* Only node i notices. What it has sent is lost, and so may be the answers of the other node. */
static void
set_cut(unsigned i, unsigned j, bool is_cut)
{
	Link *link = &nodes[i].links[j];

	link->is_cut = is_cut;
	for (guint n = link->parcels.length; n > 0; n--) {
		Parcel *parcel = g_queue_pop_head(&link->parcels);

		if (parcel->frames != NULL)
			parcel_free(parcel);
		else
			g_queue_push_tail(&link->parcels, parcel);
	}
	if (is_cut || nodes[j].links[i].is_cut) {
		claims_peer_disconnect(link->peer, true);
		return;
	}
	claims_peer_connect(link->peer, true);
	claims_peer_connect(nodes[j].links[i].peer, true);
}

/* The first `n_listed` nodes are in the map. */
static void
setup(unsigned n_listed)
{
	static const ClaimsEvents  events = {.on_granted = on_granted,
	                                     .on_refused = on_refused,
	                                     .on_taken_over = on_taken_over,
	                                     .on_late = on_late,
	                                     .on_unanswered = on_unanswered,
	                                     .on_outdated = on_outdated,
	                                     .on_look_up = on_look_up};
	static const ClaimsPeerOps ops = {send_frames, has_room, has_messages};

	memset(nodes, 0, sizeof(nodes));
	dice = g_rand_new_with_seed(seed);
	now_ms = 1000000;
	n_frames = n_claims = n_granted = n_tacit = 0;
	for (unsigned i = 0; i < N_NODES; i++) {
		ClaimsConfig config = {names[i], 0, TIMEOUT_MS, PATIENCE_MS, i < n_listed};

		nodes[i].claims = claims_new(&config, &events, &nodes[i]);
		nodes[i].ending = g_ptr_array_new();
		for (unsigned j = 0; j < N_NODES; j++) {
			Link *link = &nodes[i].links[j];

			if (i == j)
				continue;
			*link = (Link){i, j,
			               claims_peer_new(nodes[i].claims, names[j], &ops, link)};
			if (i < n_listed && j < n_listed)
				claims_peer_list(link->peer);
			claims_peer_connect(link->peer, true);
		}
	}
}

static void
heal(void)
{
	for (unsigned i = 0; i < N_NODES; i++) {
		nodes[i].is_frozen = false;
		for (unsigned j = 0; j < N_NODES; j++) {
			nodes[i].links[j].is_stalled = false;
			if (nodes[i].links[j].is_cut)
				set_cut(i, j, false);
		}
	}
	pass(TIMEOUT_MS + PATIENCE_MS);
}

static void
teardown(void)
{
	heal();
	for (unsigned i = 0; i < N_NODES; i++) {
		for (unsigned client = 0; client < N_CLIENTS; client++)
			hang_up(&nodes[i], client);
		end_connections(&nodes[i]);
	}
	for (unsigned i = 0; i < N_NODES; i++) {
		claims_free(nodes[i].claims);
		g_ptr_array_unref(nodes[i].ending);
		for (unsigned j = 0; j < N_NODES; j++)
			g_queue_clear_full(&nodes[i].links[j].parcels, parcel_free);
	}
	g_rand_free(dice);
}

static unsigned
count_connections(unsigned client)
{
	unsigned n = 0;

	for (unsigned i = 0; i < N_NODES; i++)
		n += nodes[i].sessions[client].claim != NULL;
	return n;
}

/* Client 0 has a session at the first node, which has just got promises. */
static void
leave_session(void)
{
	connect_to(0, 0, false);
	pass(3 * TICK_MS);
	hang_up(&nodes[0], 0);
	pass(TICK_MS);
}

/* ---- tests ---- */

START_TEST(new_clients_are_claimed_in_batches_and_those_that_return_hardly_at_all)
{
	setup(N_NODES);
	for (unsigned client = 0; client < N_CLIENTS; client++)
		connect_to(0, client, false);
	pass(1000);
	ck_assert_uint_eq(n_granted, N_CLIENTS);
	ck_assert_uint_eq(n_claims, (N_NODES - 1) * N_CLIENTS);
	ck_assert_uint_le(n_frames, (N_NODES - 1) * 4);

	/* For ten seconds. Five times in each, a client or two have to ask. */
	n_claims = n_frames = 0;
	for (unsigned client = 0; client < N_CLIENTS; client++) {
		if (client % 2 == 0)
			hang_up(&nodes[0], client);
		pass(TICK_MS);
		connect_to(0, client, false);
	}
	pass(1000);
	ck_assert_uint_eq(n_granted, 2 * N_CLIENTS);
	ck_assert_uint_ge(n_tacit, N_CLIENTS - 100);
	ck_assert_uint_eq(n_claims, (N_NODES - 1) * (N_CLIENTS - n_tacit));
	ck_assert_uint_le(n_frames, 2 * n_claims);
	teardown();
}
END_TEST

START_TEST(all_are_asked_if_a_node_is_outside_the_map)
{
	for (unsigned n_listed = 0; n_listed <= N_NODES; n_listed++) {
		setup(n_listed);
		leave_session();
		connect_to(0, 0, false);
		ck_assert_uint_eq(n_tacit, n_listed == N_NODES);
		teardown();
	}
}
END_TEST

START_TEST(a_node_that_comes_later_is_told_of_a_client_that_has_asked_nobody)
{
	setup(2);
	for (unsigned i = 0; i < 2; i++) {
		claims_peer_disconnect(nodes[i].links[2].peer, false);
		claims_peer_disconnect(nodes[2].links[i].peer, false);
	}
	connect_to(2, 0, false);
	leave_session();
	n_tacit = 0;
	nodes[2].sessions[0].exists = false; /* nobody can know of it */
	connect_to(0, 0, false);
	nodes[2].sessions[0].exists = true;
	ck_assert_uint_eq(n_tacit, 1);
	set_cut(0, 2, false);
	pass(100);
	ck_assert_ptr_nonnull(nodes[0].sessions[0].claim);
	ck_assert_uint_eq(count_connections(0), 1);
	teardown();
}
END_TEST

START_TEST(a_clock_that_is_ahead_does_not_keep_the_client_from_going_on)
{
	for (unsigned is_clean = 0; is_clean < 2; is_clean++) {
		setup(N_NODES);
		nodes[0].clock_ms = 86400000;
		leave_session();
		connect_to(0, 0, false);
		ck_assert_uint_eq(n_tacit, 1);
		connect_to(1, 0, is_clean);
		pass(100);
		ck_assert_ptr_nonnull(nodes[1].sessions[0].claim);
		ck_assert(!nodes[0].sessions[0].exists);
		teardown();
	}
}
END_TEST

START_TEST(a_clean_start_that_has_not_waited_for_this_node_is_found)
{
	setup(N_NODES);
	leave_session();
	nodes[1].links[0].is_stalled = true;
	connect_to(1, 0, true);
	pass(PATIENCE_MS);
	ck_assert_uint_eq(n_granted, 2);
	connect_to(0, 0, false);
	ck_assert_uint_eq(n_granted, 2);
	heal();
	ck_assert_ptr_nonnull(nodes[0].sessions[0].claim);
	ck_assert(!nodes[1].sessions[0].exists);
	teardown();
}
END_TEST

/*
 * The first node's clock is ahead, so its session outlasts the Clean Start at the second one. Full links hold
 * the claim back, and the client has left before it is sent.
 */
START_TEST(two_sessions_that_a_stall_has_left_are_found_by_either_node)
{
	for (unsigned home = 0; home < 2; home++) {
		setup(N_NODES);
		nodes[0].clock_ms = 86400000;
		leave_session();
		connect_to(0, 0, false);
		hang_up(&nodes[0], 0);
		nodes[1].links[0].is_stalled = nodes[1].links[0].is_full = true;
		connect_to(1, 1, true);
		pass(TICK_MS);
		connect_to(1, 0, true);
		pass(PATIENCE_MS);
		hang_up(&nodes[1], 0);
		pass(TICK_MS);
		heal();
		ck_assert(nodes[0].sessions[0].exists && nodes[1].sessions[0].exists);
		connect_to(home, 2, false); /* for the promises */
		pass(3 * TICK_MS);
		connect_to(home, 0, false);
		pass(100);
		ck_assert(!nodes[1 - home].sessions[0].exists);
		teardown();
	}
}
END_TEST

START_TEST(a_node_promises_nothing_for_the_time_after_its_patience)
{
	for (int64_t ms = PATIENCE_MS - 50; ms <= PATIENCE_MS + 50; ms += 100) {
		setup(N_NODES);
		leave_session();
		nodes[1].links[0].is_stalled = true;
		connect_to(1, 1, false);
		pass(ms);
		connect_to(0, 2, false);
		pass(TICK_MS);
		nodes[0].links[1].is_stalled = true;
		nodes[1].links[0].is_stalled = false;
		pass(TICK_MS);
		nodes[1].links[0].is_stalled = true;
		pass(50);
		connect_to(1, 0, true);
		pass(3 * TICK_MS);
		ck_assert_ptr_nonnull(nodes[1].sessions[0].claim);
		connect_to(0, 0, false);
		ck_assert_uint_eq(n_tacit, 0);
		teardown();
	}
}
END_TEST

#define N_ROAMING 4

static void
disturb(void)
{
	unsigned i = roll(N_NODES), j = (i + 1 + roll(N_NODES - 1)) % N_NODES, what = roll(8);

	if (what == 0)
		nodes[i].is_frozen = true;
	else if (what == 1)
		set_cut(i, j, true);
	else if (what < 5)
		nodes[i].links[j].is_stalled = true;
	else
		heal();
}

static void
act(void)
{
	unsigned client = roll(N_ROAMING), i = roll(8) == 0 ? roll(N_NODES) : client % N_NODES;

	if (roll(60) == 0)
		disturb();
	else if (!nodes[i].is_frozen && roll(3) == 0)
		hang_up(&nodes[i], client);
	else if (!nodes[i].is_frozen)
		connect_to(i, client, i != client % N_NODES && roll(2) == 0);
	pass((int64_t) roll(5) * TICK_MS);
}

START_TEST(after_any_faults_nobody_overlooks_a_session_or_a_connection)
{
	unsigned n_all = 0, n_all_tacit = 0;

	for (unsigned round = 0; round < unit_rounds(500); round++) {
		seed = unit_seed() + round;
		setup(N_NODES);
		for (unsigned i = 0; i < N_NODES; i++)
			nodes[i].clock_ms = roll(2) == 0 ? roll(100000) : 0;
		for (unsigned i = 0; i < 1000; i++)
			act();
		heal();
		for (unsigned client = 0; client < N_ROAMING; client++) {
			connect_to(client % N_NODES, client, false);
			pass(100);
			ck_assert_msg(count_connections(client) == 1, "seed %u: client %u", seed,
			              client);
		}
		n_all += n_granted;
		n_all_tacit += n_tacit;
		teardown();
	}
	ck_assert_uint_gt(n_all_tacit, n_all / 20);
}
END_TEST

UNIT_MAIN("claims_tacit", new_clients_are_claimed_in_batches_and_those_that_return_hardly_at_all,
          all_are_asked_if_a_node_is_outside_the_map,
          a_node_that_comes_later_is_told_of_a_client_that_has_asked_nobody,
          a_clock_that_is_ahead_does_not_keep_the_client_from_going_on,
          a_clean_start_that_has_not_waited_for_this_node_is_found,
          two_sessions_that_a_stall_has_left_are_found_by_either_node,
          a_node_promises_nothing_for_the_time_after_its_patience,
          after_any_faults_nobody_overlooks_a_session_or_a_connection)
