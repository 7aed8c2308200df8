/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-claims.c - clients that connect to several nodes, in one thread with simulated time
 *
 * A *visit* is one connection of a client. A client makes a new visit without ending the last one,
 * as devices do that change their network. Frames, and messages between the threads of a node, take
 * random times, but keep their order.
 */
#include "ownership/claims.h"
#include "unit.h"

#define N_NODES     4
#define N_CLIENTS   6
#define N_MANY      1000 /* clients, in some tests */
#define TIMEOUT_MS  2000
#define PATIENCE_MS 200 /* of clients that need no session */

typedef enum {
	ON_CONNECT, /* a client connects: a = visit */
	ON_ATTACH,  /* the worker gets the decision about a = visit */
	ON_REFUSE,
	ON_EVICT,
	ON_REMOVE, /* control is told of the end */
	ON_FRAMES, /* a = from, b = to */
	ON_SEND,   /* the timers of node a */
	ON_CHECK,
	ON_DIAL, /* a = from, b = to */
	ON_ACCEPTED,
	ON_UP,
	ON_BROKEN,   /* the dialler notices that the link is down */
	ON_ABANDONED /* the acceptor does */
} EventType;

typedef struct {
	int64_t     at_us;
	uint64_t    order;
	EventType   type;
	unsigned    a, b, epoch;
	GByteArray *frames;
} Event;

typedef struct {
	unsigned client, node;
	Claim   *claim;
	bool     is_attached, has_ended;
} Visit;

/* A link that one node dials. Its epoch is another one each time. */
typedef struct {
	unsigned epoch;        /* 0: there has been none */
	bool     is_whole;     /* it passes frames on */
	unsigned up, accepted; /* the epoch that the dialler, and the acceptor, use; 0: none */
	int64_t  last_us;      /* when its last frame arrives */
} Link;

typedef struct {
	unsigned    i;
	Claims     *claims;
	ClaimsPeer *peers[N_NODES];
	int64_t     clock_ms; /* it is ahead by this */
	int64_t     to_worker_us, to_control_us;
	bool        is_sending, is_deaf;
	GQueue      unread; /* of Event: frames that have arrived while it was deaf */
	unsigned    n_late;
} Node;

static Node       nodes[N_NODES];
static Link       links[N_NODES][N_NODES]; /* by dialler and acceptor */
static bool       is_cut[N_NODES][N_NODES];
static GSequence *events;
static uint64_t   n_events;
static int64_t    now_us;
static GRand     *dice;
static GArray    *visits;
static int        latest[N_MANY]; /* the last visit of each client; -1: none */
static bool       is_clean;       /* clients need no session */
static size_t     id_size;        /* of all client identifiers at least */
static bool       is_full;        /* messages fill all links */
static bool       returns;        /* clients come back when their last visit has ended */
static unsigned   n_refused, n_closed, n_overlaps;

static unsigned
roll(unsigned below)
{
	return (unsigned) g_rand_int_range(dice, 0, (gint32) below);
}

/* The time after `least_us` to `most_us`, but not before *last_us, which it becomes. */
static int64_t
later(int64_t *last_us, unsigned least_us, unsigned most_us)
{
	int64_t at_us = now_us + least_us + roll(most_us - least_us);

	*last_us = MAX(*last_us, at_us);
	return *last_us;
}

static Visit *
get_visit(unsigned i)
{
	return &g_array_index(visits, Visit, i);
}

static gint
compare_events(gconstpointer a, gconstpointer b, gpointer unused)
{
	const Event *one = a, *other = b;

	(void) unused;
	if (one->at_us != other->at_us)
		return one->at_us < other->at_us ? -1 : 1;
	return one->order < other->order ? -1 : one->order > other->order;
}

static void
free_event(gpointer data)
{
	Event *event = data;

	if (event->frames != NULL)
		g_byte_array_unref(event->frames);
	g_free(event);
}

static Event *
add_event(int64_t at_us, EventType type, unsigned a, unsigned b)
{
	Event *event = g_new0(Event, 1);

	*event = (Event){.at_us = at_us, .order = ++n_events, .type = type, .a = a, .b = b};
	g_sequence_insert_sorted(events, event, compare_events, NULL);
	return event;
}

/* ---- what a node does after each event ---- */

static void
note_change(unsigned i)
{
	if (!nodes[i].is_sending)
		add_event(now_us + roll(300), ON_SEND, i, 0);
	nodes[i].is_sending = true;
}

static void
tell_worker(const Claim *claim, EventType type)
{
	unsigned visit = (unsigned) claim_get_ticket(claim).serial;
	Node    *node = &nodes[get_visit(visit)->node];

	add_event(later(&node->to_worker_us, 0, 500), type, visit, 0);
}

static void
on_granted(const Claim *claim, bool had_older, void *data)
{
	(void) had_older;
	(void) data;
	tell_worker(claim, ON_ATTACH);
}

static void
on_refused(const Claim *claim, G_GNUC_UNUSED const char *node, G_GNUC_UNUSED ClaimsRefusal why,
           G_GNUC_UNUSED void *data)
{
	tell_worker(claim, ON_REFUSE);
}

static void
on_taken_over(Claim *claim, const char *node, unsigned flags, G_GNUC_UNUSED void *data)
{
	ck_assert_int_eq((flags & VMQ_TAKEOVER_SOON) != 0, node != NULL);
	tell_worker(claim, ON_EVICT);
}

static void
on_late(G_GNUC_UNUSED const char *node, G_GNUC_UNUSED bool all, void *data)
{
	((Node *) data)->n_late++;
}

static void
send_frames(void *peer, const GByteArray *frames)
{
	Link  *link = peer;
	size_t index = (size_t) (link - &links[0][0]);
	Event *event;

	if (!link->is_whole)
		return;
	event = add_event(later(&link->last_us, 50, 1000), ON_FRAMES, (unsigned) (index / N_NODES),
	                  (unsigned) (index % N_NODES));
	event->epoch = link->epoch;
	event->frames = g_byte_array_append(g_byte_array_new(), frames->data, frames->len);
}

static bool
has_room(G_GNUC_UNUSED void *peer)
{
	return !is_full;
}

static bool
has_messages(G_GNUC_UNUSED void *peer, uint64_t *end)
{
	*end = 1;
	return !is_full;
}

static const ClaimsEvents claims_events = {
	.on_granted = on_granted,
	.on_refused = on_refused,
	.on_taken_over = on_taken_over,
	.on_late = on_late,
};

static const ClaimsPeerOps peer_ops = {
	.send = send_frames,
	.has_room = has_room,
	.has_messages = has_messages,
};

/* ---- clients ---- */

static unsigned
connect_to(unsigned client, unsigned node, int64_t in_us)
{
	Visit visit = {.client = client, .node = node};

	g_array_append_val(visits, visit);
	add_event(now_us + in_us, ON_CONNECT, visits->len - 1, 0);
	return visits->len - 1;
}

static void
end_visit(unsigned i)
{
	Visit *visit = get_visit(i);
	Node  *node = &nodes[visit->node];

	if (visit->has_ended)
		return;
	visit->has_ended = true;
	visit->is_attached = false;
	add_event(later(&node->to_control_us, 0, 500), ON_REMOVE, i, 0);
	if (returns && latest[visit->client] == (int) i)
		connect_to(visit->client, roll(N_NODES), 1000 + roll(50000));
}

static void
attach(unsigned i)
{
	Visit *visit = get_visit(i);

	if (visit->has_ended)
		return;
	for (guint j = 0; j < visits->len; j++)
		n_overlaps += get_visit(j)->is_attached && get_visit(j)->client == visit->client;
	visit->is_attached = true;
}

static void
begin_visit(unsigned i)
{
	Visit           *visit = get_visit(i);
	Node            *node = &nodes[visit->node];
	g_autofree char *id = g_strdup_printf("c%0*u", (int) id_size, visit->client);

	latest[visit->client] = (int) i;
	visit->claim =
		claim_new(node->claims, id, NULL, NULL, is_clean, false, (VmqTicket){.serial = i});
	claim_begin(visit->claim, now_us / 1000, now_us + node->clock_ms * 1000);
	add_event(now_us + TIMEOUT_MS * 1000, ON_CHECK, visit->node, 0);
	if (is_clean)
		add_event(now_us + PATIENCE_MS * 1000, ON_CHECK, visit->node, 0);
	note_change(visit->node);
}

/* ---- nodes and links ---- */

static void
start_node(unsigned i)
{
	static const char *const names[N_NODES] = {"a", "b", "c", "d"};
	static unsigned          n_starts;
	Node                    *node = &nodes[i];
	ClaimsConfig config = {names[i], (uint64_t) ++n_starts << 32, TIMEOUT_MS, PATIENCE_MS, false};

	node->i = i;
	node->claims = claims_new(&config, &claims_events, node);
	for (unsigned j = 0; j < N_NODES; j++)
		if (j != i)
			node->peers[j] =
				claims_peer_new(node->claims, names[j], &peer_ops, &links[i][j]);
}

/* Node i has noticed a change of a link between it and node j. */
static void
update_peer(unsigned i, unsigned j)
{
	if (links[i][j].up != 0 && links[j][i].accepted != 0)
		claims_peer_connect(nodes[i].peers[j], false);
	else
		claims_peer_disconnect(nodes[i].peers[j], false);
	note_change(i);
}

static void
dial(unsigned i, unsigned j)
{
	Link *link = &links[i][j];

	if (is_cut[i][j]) {
		add_event(now_us + 10000 + roll(50000), ON_DIAL, i, j);
		return;
	}
	link->epoch++;
	link->is_whole = true;
	link->last_us = now_us + roll(1000);
	add_event(link->last_us, ON_ACCEPTED, i, j)->epoch = link->epoch;
	add_event(link->last_us + roll(1000), ON_UP, i, j)->epoch = link->epoch;
}

/* Frames that are under way get lost. */
static void
break_link(unsigned i, unsigned j)
{
	if (!links[i][j].is_whole)
		return;
	links[i][j].is_whole = false;
	add_event(now_us + 1000 + roll(30000), ON_BROKEN, i, j)->epoch = links[i][j].epoch;
	add_event(now_us + 1000 + roll(30000), ON_ABANDONED, i, j)->epoch = links[i][j].epoch;
}

/* `lasts`: until is_cut is set to false; else the dialler makes a new link soon. */
static void
cut(unsigned i, unsigned j, bool lasts)
{
	is_cut[i][j] = lasts;
	break_link(i, j);
}

static void
stop_node(unsigned i)
{
	for (guint v = 0; v < visits->len; v++) {
		Visit *visit = get_visit(v);

		if (visit->node != i || visit->claim == NULL)
			continue;
		claim_end(visit->claim);
		visit->claim = NULL;
		end_visit(v);
	}
	claims_free(nodes[i].claims);
}

/* Its connections end, and it comes back without memory. */
static void
restart_node(unsigned i)
{
	for (unsigned j = 0; j < N_NODES; j++) {
		break_link(i, j);
		break_link(j, i);
		links[i][j].up = links[j][i].accepted = 0;
	}
	stop_node(i);
	start_node(i);
}

static void
take_frames(const Event *event)
{
	VmqBytes    rest = {event->frames->data, event->frames->len}, body;
	size_t      used;
	Frame       frame;
	const char *why;

	while (frame_cut(rest, 16 << 20, &body, &used) == FRAME_WHOLE) {
		ck_assert(frame_decode(body, &frame, &why));
		claims_receive(nodes[event->b].peers[event->a], true, false, &frame);
		rest = (VmqBytes){rest.data + used, rest.size - used};
	}
	note_change(event->b);
}

static void
set_deaf(unsigned i, bool is_deaf)
{
	Event *event;

	nodes[i].is_deaf = is_deaf;
	while (!is_deaf && (event = g_queue_pop_head(&nodes[i].unread)) != NULL)
		g_sequence_insert_sorted(events, event, compare_events, NULL);
}

/* ---- time ---- */

static void
handle_link(const Event *event)
{
	Link *link = &links[event->a][event->b];

	if (event->type == ON_FRAMES && link->is_whole && link->epoch == event->epoch) {
		take_frames(event);
	} else if (event->type == ON_DIAL) {
		dial(event->a, event->b);
	} else if (event->type == ON_ACCEPTED && link->epoch == event->epoch) {
		link->accepted = event->epoch;
		update_peer(event->b, event->a);
	} else if (event->type == ON_UP && link->epoch == event->epoch) {
		link->up = event->epoch;
		update_peer(event->a, event->b);
	} else if (event->type == ON_BROKEN) {
		link->up = 0;
		update_peer(event->a, event->b);
		add_event(now_us + roll(50000), ON_DIAL, event->a, event->b);
	} else if (event->type == ON_ABANDONED && link->accepted == event->epoch) {
		link->accepted = 0;
		update_peer(event->b, event->a);
	}
}

static void
handle(const Event *event)
{
	Node  *node = &nodes[event->a % N_NODES];
	Visit *visit = event->type <= ON_REMOVE ? get_visit(event->a) : NULL;

	if (event->type == ON_CONNECT) {
		begin_visit(event->a);
	} else if (event->type == ON_ATTACH) {
		attach(event->a);
	} else if (event->type == ON_REFUSE || event->type == ON_EVICT) {
		n_refused += event->type == ON_REFUSE && latest[visit->client] == (int) event->a;
		n_closed += event->type == ON_EVICT && latest[visit->client] == (int) event->a;
		end_visit(event->a);
	} else if (event->type == ON_REMOVE) {
		if (visit->claim != NULL)
			claim_end(visit->claim);
		visit->claim = NULL;
		note_change(visit->node);
	} else if (event->type == ON_SEND) {
		node->is_sending = false;
		if (claims_send(node->claims, now_us / 1000))
			note_change(event->a);
	} else if (event->type == ON_CHECK) {
		claims_check(node->claims, now_us / 1000);
	} else {
		handle_link(event);
	}
}

static void
run_for(int64_t us)
{
	int64_t end_us = now_us + us;

	while (!g_sequence_is_empty(events)) {
		GSequenceIter *first = g_sequence_get_begin_iter(events);
		Event         *event = g_sequence_get(first);

		if (event->at_us > end_us)
			break;
		now_us = MAX(now_us, event->at_us);
		event = g_memdup2(event, sizeof(*event));
		((Event *) g_sequence_get(first))->frames = NULL;
		g_sequence_remove(first);
		if (event->type == ON_FRAMES && nodes[event->b].is_deaf) {
			g_queue_push_tail(&nodes[event->b].unread, event);
			continue;
		}
		handle(event);
		free_event(event);
	}
	now_us = end_us;
}

static void
setup(guint32 seed)
{
	dice = g_rand_new_with_seed(seed);
	events = g_sequence_new(free_event);
	visits = g_array_new(FALSE, FALSE, sizeof(Visit));
	now_us = G_GINT64_CONSTANT(1700000000000000);
	n_events = 0;
	n_refused = n_closed = n_overlaps = 0;
	returns = is_clean = is_full = false;
	id_size = 0;
	memset(nodes, 0, sizeof(nodes));
	memset(links, 0, sizeof(links));
	memset(is_cut, 0, sizeof(is_cut));
	for (unsigned i = 0; i < N_CLIENTS; i++)
		latest[i] = -1;
	for (unsigned i = 0; i < N_NODES; i++)
		start_node(i);
	for (unsigned i = 0; i < N_NODES; i++)
		for (unsigned j = 0; j < N_NODES; j++)
			if (i != j)
				dial(i, j);
	run_for(10000);
}

static void
teardown(void)
{
	returns = false;
	for (unsigned i = 0; i < N_NODES; i++) {
		set_deaf(i, false);
		stop_node(i);
	}
	g_sequence_free(events);
	g_array_unref(visits);
	g_rand_free(dice);
}

/* The number of the client's connections; `is_latest` tells whether its latest is one of them. */
static unsigned
count_attached(unsigned client, bool *is_latest)
{
	unsigned n = 0;

	for (guint i = 0; i < visits->len; i++)
		n += get_visit(i)->client == client && get_visit(i)->is_attached;
	*is_latest = latest[client] >= 0 && get_visit((unsigned) latest[client])->is_attached;
	return n;
}

static void
check_one_each(guint32 seed)
{
	for (unsigned client = 0; client < N_CLIENTS; client++) {
		bool     is_latest;
		unsigned n = latest[client] < 0 ? 1 : count_attached(client, &is_latest);

		ck_assert_msg(n == 1, "seed %u: client %u has %u connections", seed, client, n);
		ck_assert_msg(latest[client] < 0 || is_latest,
		              "seed %u: an older connection of client %u is left", seed, client);
	}
}

/* ---- tests ---- */

START_TEST(the_older_connection_ends_before_the_newer_one_begins)
{
	for (guint32 seed = unit_seed(), end = seed + unit_rounds(100); seed != end; seed++) {
		setup(seed);
		for (unsigned i = 0; i < 100; i++) {
			connect_to(roll(N_CLIENTS), roll(N_NODES), 0);
			run_for(20000);
			ck_assert_uint_eq(n_overlaps, 0);
			check_one_each(seed);
		}
		ck_assert_uint_eq(n_refused + n_closed, 0);
		teardown();
	}
}
END_TEST

START_TEST(of_simultaneous_connections_one_is_left)
{
	for (guint32 seed = unit_seed(), end = seed + unit_rounds(1000); seed != end; seed++) {
		setup(seed);
		for (unsigned i = 0; i < 20; i++) {
			bool is_latest;

			for (unsigned n = roll(4) + 2; n > 0; n--)
				connect_to(0, roll(N_NODES), roll(3000));
			run_for(50000);
			ck_assert_msg(count_attached(0, &is_latest) == 1, "seed %u, round %u", seed,
			              i);
		}
		teardown();
	}
}
END_TEST

/* Clients come back when their last connection was closed, as devices do. */
START_TEST(after_any_faults_each_client_has_its_latest_connection)
{
	unsigned n_visits = 0, n_lost = 0;

	for (guint32 seed = unit_seed(), end = seed + unit_rounds(2000); seed != end; seed++) {
		setup(seed);
		returns = true;
		for (unsigned i = 0; i < N_NODES; i++)
			nodes[i].clock_ms = roll(3) == 0 ? (int64_t) roll(100000000) : 0;
		for (unsigned i = 0; i < 60; i++) {
			unsigned one = roll(N_NODES), other = roll(N_NODES);

			if (roll(10) < 6)
				connect_to(roll(N_CLIENTS), one, roll(2000));
			else if (roll(10) == 0)
				restart_node(one);
			else if (roll(3) == 0)
				set_deaf(one, !nodes[one].is_deaf);
			else if (one != other)
				cut(one, other, roll(2) == 0);
			run_for(roll(roll(10) == 0 ? 4000000 : 40000));
		}
		for (unsigned i = 0; i < N_NODES; i++)
			set_deaf(i, false);
		memset(is_cut, 0, sizeof(is_cut));
		run_for(20000000);
		check_one_each(seed);
		n_visits += visits->len;
		n_lost += n_refused + n_closed;
		teardown();
	}
	ck_assert_msg(n_lost < n_visits / 10, "%u of %u connections were refused or closed", n_lost,
	              n_visits);
}
END_TEST

START_TEST(a_clock_that_ran_ahead_shuts_no_client_out)
{
	for (guint32 seed = unit_seed(), end = seed + unit_rounds(100); seed != end; seed++) {
		setup(seed);
		nodes[0].clock_ms = 86400000;
		connect_to(0, 0, 0);
		connect_to(1, 0, 0);
		run_for(100000);
		connect_to(0, 1, 0);
		run_for(100000);
		check_one_each(seed);
		restart_node(2); /* it knows no stamps */
		run_for(200000);
		connect_to(0, 2, 0);
		connect_to(1, 2, 0);
		run_for(100000);
		check_one_each(seed);
		ck_assert_uint_eq(n_refused + n_closed, 0);
		teardown();
	}
}
END_TEST

START_TEST(only_the_first_client_waits_for_a_peer_that_does_not_answer)
{
	setup(1);
	set_deaf(3, true);
	connect_to(0, 0, 0);
	run_for(TIMEOUT_MS * 1000 - 10000);
	ck_assert(!get_visit(0)->is_attached);
	run_for(20000);
	ck_assert(get_visit(0)->is_attached);
	ck_assert_uint_eq(nodes[0].n_late, 1);
	connect_to(1, 0, 0);
	run_for(10000);
	ck_assert(get_visit(1)->is_attached);

	set_deaf(3, false);
	run_for(200000);
	set_deaf(3, true);
	connect_to(2, 0, 0);
	run_for(10000);
	ck_assert(!get_visit(2)->is_attached);
	run_for(TIMEOUT_MS * 1000);
	check_one_each(1);
	teardown();
}
END_TEST

START_TEST(clients_wait_longer_while_this_node_could_let_nobody_in)
{
	setup(1);
	set_deaf(3, true);
	connect_to(0, 0, 0);
	run_for(TIMEOUT_MS * 1000 - 10000);
	claims_postpone(nodes[0].claims, 100);
	run_for(20000);
	ck_assert(!get_visit(0)->is_attached);
	ck_assert_int_gt(claims_check(nodes[0].claims, now_us / 1000), now_us / 1000);
	run_for(100000);
	claims_check(nodes[0].claims, now_us / 1000);
	run_for(10000);
	ck_assert(get_visit(0)->is_attached);
	teardown();
}
END_TEST

START_TEST(only_the_first_client_that_needs_no_session_waits_for_its_patience)
{
	setup(1);
	set_deaf(3, true);
	is_clean = true;
	connect_to(0, 0, 0);
	run_for(PATIENCE_MS * 1000 - 10000);
	ck_assert(!get_visit(0)->is_attached);
	run_for(20000);
	ck_assert(get_visit(0)->is_attached);
	connect_to(1, 0, 0);
	run_for(10000);
	ck_assert(get_visit(1)->is_attached);
	is_clean = false;
	connect_to(2, 0, 0);
	run_for(PATIENCE_MS * 1000);
	ck_assert(!get_visit(2)->is_attached);
	set_deaf(3, false);
	run_for(200000);
	ck_assert(get_visit(2)->is_attached);
	set_deaf(3, true);
	is_clean = true;
	connect_to(3, 0, 0);
	run_for(10000);
	ck_assert(!get_visit(3)->is_attached);
	run_for(TIMEOUT_MS * 1000);
	check_one_each(1);
	teardown();
}
END_TEST

START_TEST(no_client_waits_while_a_peer_is_told_of_very_many)
{
	for (unsigned n = 1; n <= N_MANY; n += N_MANY - 2) {
		setup(1);
		cut(0, 3, true);
		run_for(100000);
		for (unsigned i = 0; i < n; i++)
			connect_to(i, 0, roll(10000));
		run_for(100000);
		set_deaf(3, true);
		is_cut[0][3] = false;
		run_for(200000);
		connect_to(N_MANY - 1, 0, 0);
		run_for(10000);
		ck_assert(get_visit(n)->is_attached == (n > 1));
		teardown();
	}
}
END_TEST

START_TEST(clients_are_let_in_while_messages_fill_the_links)
{
	setup(1);
	is_full = true;
	for (unsigned i = 0; i < N_MANY; i++)
		connect_to(i, roll(2), roll(10000));
	run_for(50000);
	check_one_each(N_MANY);
	teardown();
}
END_TEST

START_TEST(a_client_waits_while_its_node_sends_the_session_to_a_peer)
{
	setup(1);
	connect_to(0, 0, 0);
	run_for(0);
	claims_session_leaves(nodes[0].peers[1], "c0", NULL);
	run_for(100000);
	ck_assert(!get_visit(0)->is_attached);
	claims_session_has_left(nodes[0].peers[1], "c0", NULL);
	ck_assert(!get_visit(0)->is_attached); /* all peers are asked again */
	note_change(0);
	run_for(100000);
	check_one_each(1);

	/* A peer that does not return has no session any more. */
	connect_to(1, 0, 0);
	run_for(0);
	claims_session_leaves(nodes[0].peers[1], "c1", NULL);
	run_for(100000);
	ck_assert(!get_visit(1)->is_attached);
	cut(0, 1, true);
	run_for(100000);
	check_one_each(1);
	teardown();
}
END_TEST

START_TEST(claims_and_answers_with_long_names_are_sent_in_parts)
{
	bool is_latest;

	setup(1);
	id_size = 65000;
	for (unsigned node = 0; node < 2; node++) {
		for (unsigned i = 0; i < 300; i++)
			connect_to(i, node, 0);
		run_for(100000);
		for (unsigned i = 0; i < 300; i++)
			ck_assert(count_attached(i, &is_latest) == 1 && is_latest);
	}
	ck_assert_uint_eq(n_overlaps, 0);
	teardown();
}
END_TEST

UNIT_MAIN("claims", the_older_connection_ends_before_the_newer_one_begins,
          of_simultaneous_connections_one_is_left,
          after_any_faults_each_client_has_its_latest_connection,
          a_clock_that_ran_ahead_shuts_no_client_out,
          only_the_first_client_waits_for_a_peer_that_does_not_answer,
          clients_wait_longer_while_this_node_could_let_nobody_in,
          only_the_first_client_that_needs_no_session_waits_for_its_patience,
          clients_are_let_in_while_messages_fill_the_links,
          a_client_waits_while_its_node_sends_the_session_to_a_peer,
          no_client_waits_while_a_peer_is_told_of_very_many,
          claims_and_answers_with_long_names_are_sent_in_parts)
