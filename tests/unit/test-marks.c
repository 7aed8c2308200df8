/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-marks.c - a session that moves between nodes while everybody publishes
 *
 * Whatever is sent waits in a queue: between two workers of a node, or between two nodes. The test
 * takes from these queues at random, and cuts links for a while. At the end the client must have got
 * each message once, and those of each source in their order.
 *
 * The session is at one *place* after the other. It is at the old one, too, until all marks have
 * come.
 */
#include "migration/marks.h"
#include "unit.h"

#define N_NODES    4
#define N_WORKERS  3
#define CONTROL    0 /* the worker with the links */
#define HOME       1 /* the worker with the session */
#define MAX_PLACES 1000
#define MAX_STEPS  100000 /* without a rule, the session may wait for ever */
#define TOPICS     3 /* a set of two; the session has subscribed to both */

/* Rules of the protocol that can be broken, to see that the test notices it. */
typedef enum {
	RULE_NONE,
	RULE_PASS_ON,  /* the old node passes on what still arrives */
	RULE_WORKERS,  /* each worker sets a mark of its own */
	RULE_PLACE,    /* the mark is at the same place on the way to both nodes */
	RULE_HOLD,     /* the new node holds what follows a mark */
	RULE_INTEREST, /* marks are set when the interest of the new node is known */
	RULE_COMPLETE, /* the session moves on only when it has arrived completely */
	RULE_END,      /* the old node keeps its interest until the new one has all marks */
	N_RULES,
} Rule;

typedef struct {
	unsigned node, worker, topic, number;
} Message;

typedef struct {
	bool     is_here, is_old;
	unsigned node;
	int      from, to; /* places; -1: none */
	Marks   *marks;    /* NULL: the session has arrived completely, and has not left */
	GArray  *queue;    /* of Message */
} Place;

/* Something under way. `run` is called where it arrives; `then` is for the last step. */
typedef struct Item Item;
typedef void (*Step)(unsigned node, const Item *item);
struct Item {
	Step     run, then;
	Message  message; /* of a mark: its source */
	unsigned place, topics;
	unsigned to; /* a node */
};

static Rule     broken;
static GRand   *dice;
static Place    places[MAX_PLACES];
static unsigned n_places, place_now, n_published;
static bool     is_moving;
static unsigned others[N_NODES];            /* topics to which somebody else has subscribed */
static unsigned interest[N_NODES][N_NODES]; /* of the second node, as the first one knows it */
static bool     is_cut[N_NODES][N_NODES];

/* Calls and messages between workers overtake each other. Interest does not go with messages. */
static GQueue calls[N_NODES][N_WORKERS][N_WORKERS], batches[N_NODES][N_WORKERS][N_WORKERS];
static GQueue streams[N_NODES][N_NODES], back[N_NODES][N_NODES];

static unsigned
roll(unsigned below)
{
	return (unsigned) g_rand_int_range(dice, 0, (gint32) below);
}

static const char *
name_of(unsigned node)
{
	static const char *const names[N_NODES] = {"a", "b", "c", "d"};

	return names[node];
}

/* ---- ways ---- */

static void
push(GQueue *queue, Step run, const Item *item)
{
	Item *copy = g_memdup2(item, sizeof(*item));

	copy->run = run;
	g_queue_push_tail(queue, copy);
}

/* With the messages; a worker delivers to itself at once. */
static void
send(unsigned node, unsigned from, unsigned to, Step run, const Item *item)
{
	if (from == to)
		run(node, item);
	else
		push(&batches[node][from][to], run, item);
}

static void
call_home(unsigned node, const Item *item)
{
	push(&calls[node][CONTROL][HOME], item->then, item);
}

static void
send_home(unsigned node, const Item *item)
{
	send(node, CONTROL, HOME, item->then, item);
}

static void
to_stream(unsigned node, const Item *item)
{
	push(&streams[node][item->to], call_home, item);
}

static void
to_stream_with_messages(unsigned node, const Item *item)
{
	push(&streams[node][item->to], send_home, item);
}

/* From the session's worker at one place to that at another one. */
static void
pass(const Place *from, unsigned to, Step then, Message message)
{
	Item item = {.then = then, .message = message, .place = to, .to = places[to].node};

	send(from->node, HOME, CONTROL, to_stream, &item);
}

/* ---- the interest of a node ---- */

static void
on_interest(unsigned node, const Item *item)
{
	interest[node][item->to] = item->topics;
}

static void
tell_interest(unsigned node, const Item *unused)
{
	Item item = {.to = node, .topics = others[node]};

	(void) unused;
	for (unsigned i = 0; i < n_places; i++)
		if (places[i].is_here && places[i].node == node)
			item.topics = TOPICS;
	for (unsigned peer = 0; peer < N_NODES; peer++)
		push(&back[node][peer], on_interest, &item);
}

/* ---- the session gets messages and marks ---- */

static void
take(Place *place, const Message *message)
{
	g_array_append_val(place->queue, *message);
}

static void
on_passed_message(unsigned node, const Item *item)
{
	(void) node;
	take(&places[item->place], &item->message);
}

static void
on_message(unsigned node, const Item *item)
{
	Place          *place = &places[item->place];
	const Message  *message = &item->message;
	const char     *source = name_of(message->node);
	MarksPlace      at = MARKS_AFTER;

	(void) node;
	if (!place->is_here)
		return;
	if (place->marks != NULL)
		at = marks_place(place->marks, source, message->worker);
	if (place->is_old) {
		if (at == MARKS_BEFORE && broken != RULE_PASS_ON)
			pass(place, (unsigned) place->to, on_passed_message, *message);
	} else if (at == MARKS_AFTER || (at == MARKS_HOLD && broken == RULE_HOLD)) {
		take(place, message);
	} else if (at == MARKS_HOLD) {
		marks_hold(place->marks, source, message->worker,
		           g_memdup2(message, sizeof(*message)));
	}
}

static void
on_end(unsigned node, const Item *item)
{
	Place *place = &places[item->place];

	place->is_here = false;
	g_clear_pointer(&place->marks, marks_free);
	push(&calls[node][HOME][CONTROL], tell_interest, item);
}

static void
check_complete(Place *place)
{
	if (place->marks == NULL || !marks_are_complete(place->marks, NULL))
		return;
	g_clear_pointer(&place->marks, marks_free);
	pass(place, (unsigned) place->from, on_end, (Message){0});
}

static void
on_passed_mark(unsigned node, const Item *item)
{
	Place *place = &places[item->place];

	(void) node;
	if (place->marks == NULL)
		return;

	g_autoptr(GPtrArray) held =
		marks_pass(place->marks, name_of(item->message.node), item->message.worker);

	for (guint i = 0; held != NULL && i < held->len; i++)
		take(place, held->pdata[i]);
	check_complete(place);
}

static void
on_mark(unsigned node, const Item *item)
{
	Place *place = &places[item->place];

	(void) node;
	if (place->marks == NULL ||
	    !marks_set(place->marks, name_of(item->message.node), item->message.worker))
		return;
	if (place->is_old)
		pass(place, (unsigned) place->to, on_passed_mark, item->message);
	else
		check_complete(place);
}

/* ---- publishing ---- */

/* To the places at this node. `from` is the worker that has the message. */
static void
deliver(unsigned node, unsigned from, const Message *message)
{
	for (unsigned i = 0; i < n_places; i++) {
		Item item = {.message = *message, .place = i};

		if (places[i].is_here && places[i].node == node)
			send(node, from, HOME, on_message, &item);
	}
}

static void
on_message_of_peer(unsigned node, const Item *item)
{
	deliver(node, CONTROL, &item->message);
}

static void
to_peer(unsigned node, const Item *item)
{
	push(&streams[node][item->to], on_message_of_peer, item);
}

static void
publish(unsigned node, unsigned worker)
{
	Item item = {.message = {node, worker, 1u << roll(2), ++n_published}};

	for (item.to = 0; item.to < N_NODES; item.to++)
		if (item.to != node && interest[node][item.to] & item.message.topic)
			send(node, worker, CONTROL, to_peer, &item);
	deliver(node, worker, &item.message);
}

/* ---- setting marks ---- */

static void
set_mark(unsigned node, unsigned worker, unsigned source, unsigned place)
{
	Item item = {.then = on_mark, .message = {node, source, 0, 0}, .place = place};

	item.to = places[place].node;
	if (item.to == node)
		send(node, worker, HOME, on_mark, &item);
	else
		send(node, worker, CONTROL, to_stream_with_messages, &item);
}

static void
set_marks(unsigned node, const Item *item)
{
	unsigned worker = item->message.worker;

	if (broken != RULE_PLACE)
		set_mark(node, worker, worker, (unsigned) places[item->place].from);
	set_mark(node, worker, worker, item->place);
}

static void
on_moved(unsigned node, const Item *item)
{
	Item next = *item;

	for (unsigned worker = 0; worker < N_WORKERS; worker++) {
		if (broken == RULE_PLACE)
			set_mark(node, CONTROL, worker, (unsigned) places[item->place].from);
		if (broken == RULE_WORKERS) {
			set_mark(node, CONTROL, worker, (unsigned) places[item->place].from);
			set_mark(node, CONTROL, worker, item->place);
			continue;
		}
		next.message.worker = worker;
		push(&calls[node][CONTROL][worker], set_marks, &next);
	}
}

/* ---- moving ---- */

static void
tell_move(unsigned node, const Item *item)
{
	if (broken != RULE_INTEREST)
		tell_interest(node, item);
	for (unsigned peer = 0; peer < N_NODES; peer++)
		push(&back[node][peer], on_moved, item);
	if (broken == RULE_INTEREST)
		tell_interest(node, item);
}

static void
on_arrival(unsigned node, const Item *item)
{
	Place *place = &places[item->place];

	place->is_here = true;
	place->marks = marks_new(g_free);
	for (unsigned i = 0; i < N_NODES; i++)
		marks_expect(place->marks, name_of(i), N_WORKERS);
	place_now = item->place;
	is_moving = false;
	push(&calls[node][HOME][CONTROL], tell_move, item);
}

static void
leave(unsigned node, const Item *item)
{
	Place *old = &places[place_now], *new = &places[n_places];

	if (old->marks != NULL && broken != RULE_COMPLETE) {
		push(&calls[node][CONTROL][HOME], leave, item);
		return;
	}
	*new = (Place){.node = item->to, .from = (int) place_now, .to = -1};
	new->queue = g_steal_pointer(&old->queue);
	old->queue = g_array_new(FALSE, FALSE, sizeof(Message));
	old->is_old = true;
	old->to = (int) n_places++;
	marks_free(old->marks);
	old->marks = marks_new(g_free);
	pass(old, (unsigned) old->to, on_arrival, (Message){0});
	if (broken == RULE_END)
		on_end(node, &(Item){.place = place_now});
}

static void
move(void)
{
	Item item = {.to = roll(N_NODES)};

	if (is_moving || item.to == places[place_now].node || n_places == MAX_PLACES)
		return;
	is_moving = true;
	push(&calls[places[place_now].node][CONTROL][HOME], leave, &item);
}

/* ---- the run ---- */

/* Takes something from a queue that is chosen at random. False: all are empty, or cannot pass. */
static bool
step(void)
{
	struct {
		GQueue  *queue;
		unsigned node;
	} ready[2 * N_NODES * (N_WORKERS * N_WORKERS + N_NODES)];
	unsigned n = 0;

	for (unsigned i = 0; i < N_NODES; i++) {
		for (unsigned j = 0; j < N_WORKERS * N_WORKERS; j++) {
			GQueue *two[] = {&calls[i][0][0] + j, &batches[i][0][0] + j};

			for (unsigned k = 0; k < 2; k++)
				if (two[k]->length > 0)
					ready[n].queue = two[k], ready[n++].node = i;
		}
		for (unsigned j = 0; j < N_NODES; j++) {
			if (streams[i][j].length > 0 && !is_cut[i][j])
				ready[n].queue = &streams[i][j], ready[n++].node = j;
			if (back[i][j].length > 0 && !is_cut[j][i])
				ready[n].queue = &back[i][j], ready[n++].node = j;
		}
	}
	if (n == 0)
		return false;

	unsigned         chosen = roll(n);
	g_autofree Item *item = g_queue_pop_head(ready[chosen].queue);

	item->run(ready[chosen].node, item);
	return true;
}

static void
begin(unsigned seed)
{
	dice = g_rand_new_with_seed(seed);
	n_published = place_now = 0;
	n_places = 1;
	is_moving = false;
	places[0] = (Place){.is_here = true, .from = -1, .to = -1};
	places[0].queue = g_array_new(FALSE, FALSE, sizeof(Message));
	for (unsigned i = 0; i < N_NODES; i++)
		others[i] = roll(4);
	for (unsigned i = 0; i < N_NODES; i++)
		for (unsigned j = 0; j < N_NODES; j++) {
			interest[i][j] = j == 0 ? TOPICS : others[j];
			is_cut[i][j] = false;
		}
}

/* How many messages the client has missed, got twice or got too early. */
static unsigned
count_faults(void)
{
	const GArray        *got = places[place_now].queue;
	g_autofree unsigned *times = g_new0(unsigned, n_published + 1);
	unsigned last[N_NODES][N_WORKERS] = {0}, n_faults = 0;

	for (guint i = 0; i < got->len; i++) {
		const Message *message = &g_array_index(got, Message, i);

		n_faults += message->number < last[message->node][message->worker];
		last[message->node][message->worker] = message->number;
		times[message->number]++;
	}
	for (unsigned i = 1; i <= n_published; i++)
		n_faults += times[i] != 1;
	return n_faults;
}

static unsigned
run(unsigned seed, unsigned moves_percent, unsigned cuts_percent)
{
	unsigned n_faults;

	begin(seed);
	for (unsigned n = 100u << roll(4); n > 0; n--) {
		unsigned what = roll(100), i = roll(N_NODES), j = roll(N_NODES);

		if (what < 20)
			publish(i, roll(N_WORKERS));
		else if (what < 20 + moves_percent)
			move();
		else if (what < 20 + moves_percent + cuts_percent)
			is_cut[i][j] = i != j && !is_cut[i][j] && roll(2) == 0;
		else
			step();
	}
	memset(is_cut, 0, sizeof(is_cut));
	for (unsigned n = 0; n < MAX_STEPS && step(); n++)
		;
	n_faults = count_faults();
	for (unsigned i = 0; i < n_places; i++) {
		n_faults += places[i].is_here != (i == place_now);
		marks_free(places[i].marks);
		g_array_unref(places[i].queue);
	}
	g_rand_free(dice);
	return n_faults;
}

START_TEST(a_client_that_roams_gets_each_message_once_and_in_order)
{
	broken = RULE_NONE;
	for (unsigned seed = unit_seed(), end = seed + unit_rounds(3000); seed != end; seed++)
		ck_assert_msg(run(seed, seed % 3 * 3 + 1, seed % 2 * 5) == 0, "seed %u", seed);
}
END_TEST

START_TEST(each_rule_is_needed)
{
	for (broken = RULE_NONE + 1; broken < N_RULES; broken++) {
		unsigned n_faults = 0;

		for (unsigned seed = 0; seed < 1000 && n_faults == 0; seed++)
			n_faults = run(seed, seed % 3 * 3 + 1, seed % 2 * 5);
		ck_assert_msg(n_faults > 0, "rule %u", broken);
	}
}
END_TEST

static Marks *
with_held(char *message)
{
	Marks *marks = marks_new(NULL);

	marks_expect(marks, "a", 1);
	marks_expect(marks, "b", 1);
	marks_set(marks, "a", 0);
	ck_assert_int_eq(marks_place(marks, "a", 0), MARKS_HOLD);
	marks_hold(marks, "a", 0, message);
	return marks;
}

START_TEST(nothing_is_held_after_the_old_node_was_given_up)
{
	char   message[] = "m";
	Marks *marks = with_held(message);
	g_autoptr(GPtrArray) held = marks_release(marks);

	ck_assert(held->len == 1 && held->pdata[0] == message);
	ck_assert_int_eq(marks_place(marks, "a", 0), MARKS_AFTER);
	ck_assert_int_eq(marks_place(marks, "b", 0), MARKS_BEFORE);
	ck_assert(!marks_are_complete(marks, NULL));
	marks_free(marks);
}
END_TEST

START_TEST(a_node_that_has_ended_needs_no_marks)
{
	char        message[] = "m";
	Marks      *marks = with_held(message);
	const char *missing = NULL;

	ck_assert(marks_set(marks, "a", MARKS_ALL));
	ck_assert(!marks_set(marks, "a", 1)); /* of a later process */
	ck_assert_int_eq(marks_place(marks, "a", 1), MARKS_HOLD);

	g_autoptr(GPtrArray) held = marks_pass(marks, "a", MARKS_ALL);

	ck_assert(held->len == 1 && held->pdata[0] == message);
	ck_assert_int_eq(marks_place(marks, "a", 0), MARKS_AFTER);
	ck_assert(!marks_are_complete(marks, &missing));
	ck_assert_str_eq(missing, "b");
	marks_set(marks, "b", MARKS_ALL);
	ck_assert(!marks_are_complete(marks, NULL));
	g_ptr_array_unref(marks_pass(marks, "b", MARKS_ALL));
	ck_assert(marks_are_complete(marks, NULL));
	marks_free(marks);
}
END_TEST

START_TEST(marks_are_the_same_after_they_were_packed)
{
	Marks *marks = marks_new(NULL), *other = marks_new(NULL);
	g_autoptr(GByteArray) packed = g_byte_array_new();
	const char *missing;

	marks_expect(marks, "a", 2);
	marks_set(marks, "a", 1);
	marks_pass(marks, "a", 1);
	marks_set(marks, "a", 0);
	marks_set(marks, "b", MARKS_ALL);
	marks_pack(marks, packed);
	ck_assert(marks_unpack(other, (VmqBytes){packed->data, packed->len}));
	ck_assert_int_eq(marks_place(other, "a", 0), MARKS_HOLD);
	ck_assert_int_eq(marks_place(other, "a", 1), MARKS_AFTER);
	ck_assert_int_eq(marks_place(other, "a", 2), MARKS_BEFORE);
	ck_assert_int_eq(marks_place(other, "b", 5), MARKS_HOLD);
	g_ptr_array_unref(marks_pass(other, "b", MARKS_ALL));
	ck_assert(!marks_are_complete(other, &missing));
	ck_assert_str_eq(missing, "a");
	for (guint size = 1; size < packed->len; size++) /* it may end behind a node */
		marks_unpack(other, (VmqBytes){packed->data, size});
	ck_assert(!marks_unpack(other, (VmqBytes){packed->data, packed->len - 1}));
	marks_free(other);
	marks_free(marks);
}
END_TEST

START_TEST(a_mark_stands_for_the_workers_that_its_node_does_not_have)
{
	char   message[] = "m";
	Marks *first = marks_new(NULL), *marks = marks_new(NULL);
	g_autoptr(GByteArray) packed = g_byte_array_new();

	/* Of four workers, one has set its mark. Then there are two. */
	marks_expect(first, "a", 4);
	marks_set(first, "a", 0);
	marks_set_rest(first, "a", 4);
	ck_assert(marks_pass(first, "a", 0) == NULL);
	ck_assert(marks_pass_rest(first, "a", 4) == NULL);
	ck_assert_int_eq(marks_place(first, "a", 3), MARKS_BEFORE);
	marks_set(first, "a", 1);
	marks_set_rest(first, "a", 2);
	marks_pack(first, packed);
	ck_assert(marks_unpack(marks, (VmqBytes){packed->data, packed->len}));
	ck_assert_int_eq(marks_place(marks, "a", 2), MARKS_HOLD);
	ck_assert_int_eq(marks_place(marks, "a", 4), MARKS_AFTER);
	marks_hold(marks, "a", 3, message);
	ck_assert(marks_pass(marks, "a", 1) == NULL);
	ck_assert(!marks_are_complete(marks, NULL));

	g_autoptr(GPtrArray) held = marks_pass_rest(marks, "a", 2);

	ck_assert(held->len == 1 && held->pdata[0] == message);
	ck_assert(marks_are_complete(marks, NULL));
	marks_free(first);
	marks_free(marks);
}
END_TEST

UNIT_MAIN("marks", a_mark_stands_for_the_workers_that_its_node_does_not_have,
          marks_are_the_same_after_they_were_packed,
          a_client_that_roams_gets_each_message_once_and_in_order, each_rule_is_needed,
          nothing_is_held_after_the_old_node_was_given_up, a_node_that_has_ended_needs_no_marks)
