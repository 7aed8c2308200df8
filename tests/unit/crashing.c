/* SPDX-License-Identifier: Apache-2.0 */
/* crashing.c - the nodes of crashing.h, their links, and what happens to them */
#include "crashing.h"

#include "relay/incoming/taking.h"

#define JOINER (N_NODES - 1)

/* After the last fault, all moves end within so many pauses. */
#define MAX_PAUSES 20
#define PAUSE_MS   500

/* A move without a session is remembered for less than this. */
#define LINGER_MS 61000

typedef struct {
	uint64_t      number;
	VmqInvokeFunc func;
	void         *data;
} Awaited;

/* The first one is not used. */
typedef struct {
	unsigned node, worker, topic;
	uint64_t mark;        /* 0: it is acknowledged */
	bool     is_doubtful; /* its node has crashed before that */
} Published;

static const char *const keys[N_NODES] = {"a~00000001", "b~00000002", "c~00000003", "d~00000004"};

static GRand     *dice;
static GArray    *published;
static SpoolLoad *load;
static uint64_t   n_starts;
/* a worker that does nothing for now, counted through all nodes; -1: none */
static int        stalled;
static int        slow_disk; /* the node where nothing becomes safe for now; -1: none */
static bool is_in_order; /* until the node of the session crashes: see BUGS in vibemq-cluster(7) */
static GArray *answers;  /* of ClaimsResult */

static unsigned
roll(unsigned below)
{
	return (unsigned) g_rand_int_range(dice, 0, (gint32) below);
}

/* ---- links ---- */

static void
on_for_peer(void *data, VmqMsg *msg, const VmqGrant *grant)
{
	Neighbour *peer = data;
	uint64_t   mark;

	(void) grant;
	host_get_sink(peer->sink)->accepted = msg;
	journal_put(WRITE_DROP, peer->sink, NULL, msg);
	journal_put(WRITE_DECIDED, peer->sink, NULL, msg);
	mark = vmq_journal_mark();
	g_ptr_array_add(peer->spool, vmq_msg_ref(msg));
	g_array_append_val(peer->marks, mark);
}

static const VmqSinkOps peer_ops = {.deliver = on_for_peer};

static void
route(VmqMsg *msg)
{
	g_autoptr(GArray) addrs = g_array_new(FALSE, FALSE, sizeof(VmqAddr));

	for (guint i = 0; i < here->sinks->len; i++) {
		const Sink *sink = here->sinks->pdata[i];

		if (sink != NULL && (sink->topics & 1u << (msg->topic.data[0] - 'a') ||
		                     (sink->ops == &peer_ops && msg->origin == NULL)))
			g_array_append_val(addrs, sink->addr);
	}
	host_route(msg, addrs);
}

static void
tell_received(Neighbour *peer)
{
	const Awaited *first;

	while ((first = g_queue_peek_head(&peer->awaited)) != NULL &&
	       first->number <= peer->received) {
		g_autofree Awaited *awaited = g_queue_pop_head(&peer->awaited);

		awaited->func(awaited->data);
	}
}

static void
note_received(Neighbour *peer, uint64_t number)
{
	g_autoptr(VmqMsg) note =
		vmq_msg_new(&(VmqDraft){.payload = {(const uint8_t *) &number, sizeof(number)}});

	peer->received = number;
	journal_put(WRITE_NOTE, peer->sink, NULL, note);
	tell_received(peer);
}

static void on_taken(void *data);

static void
begin_taking(Neighbour *peer)
{
	peer->is_taking = true;
	peer->taking = peer->read;
	taking_begin(&here->cluster, keys[peer->other->i], on_taken);
}

static void
on_taken(void *data)
{
	Neighbour *peer = data;

	note_received(peer, peer->taking);
	peer->is_taking = false;
	if (peer->taking != peer->read)
		begin_taking(peer);
}

/* The same link, as the other node has it. */
static Neighbour *
get_other_end(const Broker *node, const Neighbour *peer)
{
	return &peer->other->peers[node->i];
}

/* NULL: none can be read now. */
static VmqMsg *
peek_message(const Broker *node, const Neighbour *peer)
{
	const Neighbour *sender = get_other_end(node, peer);
	VmqMsg *msg = peer->read < sender->spool->len ? sender->spool->pdata[peer->read] : NULL;

	if (msg == NULL ||
	    g_array_index(sender->marks, uint64_t, peer->read) > peer->other->journal.n_safe[0])
		return NULL;
	return peer->is_taking && !move_message_is(msg->topic) ? NULL : msg;
}

static void
read_message(Neighbour *peer)
{
	const VmqMsg *sent = peek_message(here, peer);

	peer->read++;
	host_trace(keys[peer->other->i], sent);
	if (move_message_is(sent->topic)) {
		host_check_mark(peer, sent->payload);
		moves_receive(here->cluster.moves, peer, peer->read, sent->payload);
		if (!peer->is_taking)
			begin_taking(peer);
		return;
	}

	g_autoptr(VmqMsg) msg = vmq_msg_new(&(VmqDraft){.topic = sent->topic,
	                                                .payload = sent->payload,
	                                                .origin = keys[peer->other->i],
	                                                .publisher = sent->publisher});

	route(msg);
	note_received(peer, peer->read);
}

/* ---- functions for the plugin ---- */

static const char *
get_key(const void *peer)
{
	return keys[((const Neighbour *) peer)->other->i];
}

static ClaimsPeer *
get_claims(const void *peer)
{
	(void) peer;
	return NULL;
}

static VmqAddr
get_sink(const void *peer)
{
	return ((const Neighbour *) peer)->sink;
}

static SpoolLoad *
get_load(const void *peer)
{
	(void) peer;
	return g_atomic_rc_box_acquire(load);
}

static bool
always(const void *peer)
{
	return peer != NULL;
}

static bool
never(const void *peer)
{
	return peer == NULL;
}

static void
tell_arrival(void *data, const VmqMsg *msg)
{
	Neighbour *peer = data;

	if (peer->is_linked)
		g_queue_push_tail(&peer->arrivals, vmq_msg_ref((VmqMsg *) msg));
}

static void
when_received(void *peer, uint64_t number, VmqInvokeFunc func, void *data)
{
	Awaited awaited = {number, func, data};

	g_queue_push_tail(&((Neighbour *) peer)->awaited, g_memdup2(&awaited, sizeof(awaited)));
	tell_received(peer);
}

static void
on_answers(Cluster *cluster)
{
	(void) cluster;
}

static const MovesOps moves_ops = {
	.get_key = get_key,
	.get_claims = get_claims,
	.get_sink = get_sink,
	.get_load = get_load,
	.sets_marks = always,
	.publishes = always,
	.returns = always,
	.is_listed = always,
	.is_stopping = never,
	.tell_arrival = tell_arrival,
	.when_received = when_received,
	.on_answers = on_answers,
};

void
on_warning(const char *text)
{
	g_error("%s", text);
}

void
takeover_set_mover(Takeover *takeover, const TakeoverMover *mover, void *data)
{
	(void) takeover;
	(void) data;
	here->mover = mover;
}

void
claims_looked_up(ClaimsPeer *peer, const ClaimsLookup *lookup, ClaimsResult result)
{
	(void) peer;
	(void) lookup;
	if (result != CLAIMS_SESSION_MOVES) /* the client waits */
		g_array_append_val(answers, result);
}

/* ---- nodes ---- */

/* The sink of a peer has the number of that node as its slot. */
static void
add_peer(unsigned i)
{
	Neighbour       *peer = &here->peers[i];
	const GPtrArray *all = here->journal.stored;
	const Stored    *stored = i < all->len ? all->pdata[i] : NULL;
	Sink            *sink = host_add_sink(i);

	sink->ops = &peer_ops;
	sink->data = peer;
	*peer = (Neighbour){.other = &brokers[i],
	                    .sink = sink->addr,
	                    .spool = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref),
	                    .marks = g_array_new(FALSE, TRUE, sizeof(uint64_t))};
	g_hash_table_insert(here->cluster.peers, (char *) keys[i], peer);
	journal_put(WRITE_STATE, peer->sink, "cluster/peer", NULL);
	if (stored != NULL && stored->note != NULL)
		memcpy(&peer->received, g_bytes_get_data(stored->note, NULL), sizeof(uint64_t));
	peer->read = peer->received;
	for (guint j = 0; stored != NULL && j < stored->items->len; j++) {
		const Item *item = &g_array_index(stored->items, Item, j);

		if (!item->is_decided) {
			on_for_peer(peer, item->msg, NULL);
			continue;
		}
		g_ptr_array_add(peer->spool, vmq_msg_ref(item->msg));
		g_array_set_size(peer->marks, peer->spool->len);
	}
	here->knows[i] = true;
}

static void
restore(unsigned slot, const Stored *stored)
{
	g_autoptr(GPtrArray) messages = g_ptr_array_new();
	VmqKeptSink kept = {.name = stored->name, .n_messages = stored->items->len};

	for (guint i = 0; i < stored->items->len; i++)
		g_ptr_array_add(messages, g_array_index(stored->items, Item, i).msg);
	kept.messages = (VmqMsg *const *) messages->pdata;
	if (stored->note != NULL)
		kept.note.data = g_bytes_get_data(stored->note, &kept.note.size);
	if (!stored->is_sink) {
		kept.client_id = CLIENT;
		sessions_restore(slot, stored);
	}
	if (stored->name != NULL || stored->note != NULL)
		moves_restore(here->cluster.moves, &kept);
}

static void
on_started(void *cluster)
{
	(void) cluster;
	here->is_started = true;
}

static void
start(Broker *node, unsigned n_workers)
{
	const GPtrArray *all = node->journal.stored;

	node->n_workers = n_workers;
	node->is_up = true;
	host_run_on(node, 0);
	node->cluster = (Cluster){.has_map = true,
	                          .move_sessions = true,
	                          .claim_timeout_ms = 30000,
	                          .first_number = ++n_starts << 16,
	                          .peers = g_hash_table_new(g_str_hash, g_str_equal)};
	g_strlcpy(node->cluster.key, keys[node->i], sizeof(node->cluster.key));
	host_trace("starts", NULL);
	node->cluster.moves = moves_new(&node->cluster, &moves_ops);
	for (unsigned i = 0; i < N_NODES; i++)
		if (i != node->i && (i != JOINER || node->knows[i]))
			add_peer(i);
	for (guint i = N_NODES; i < all->len; i++)
		if (all->pdata[i] != NULL)
			restore(i, all->pdata[i]);
	is_in_order &= sessions_find() == NULL;
	moves_start(node->cluster.moves, on_started);
	host_end_turn();
}

static void
cut_link(Neighbour *peer)
{
	peer->is_linked = false;
	g_queue_clear_full(&peer->arrivals, (GDestroyNotify) vmq_msg_unref);
}

static void
awaited_free(void *awaited)
{
	g_free(((Awaited *) awaited)->data);
	g_free(awaited);
}

static void
note_acknowledged(const Broker *node, bool has_crashed)
{
	for (guint i = 1; i < published->len; i++) {
		Published *one = &g_array_index(published, Published, i);

		if (one->node != node->i || one->mark == 0)
			continue;
		one->is_doubtful = has_crashed && one->mark > node->journal.n_safe[one->worker];
		one->mark = 0;
	}
}

/* The moves are freed as at a stop, but the journal gets nothing of that. */
static void
crash(Broker *node, unsigned n_kept)
{
	note_acknowledged(node, true);
	host_run_on(node, vmq_client_worker(CLIENT));
	moves_free(node->cluster.moves);
	sessions_stop();
	host_drop_all();
	journal_crash(n_kept);
	g_ptr_array_set_size(node->journal.watches, 0);
	for (unsigned i = 0; i < N_NODES; i++) {
		cut_link(&node->peers[i]);
		cut_link(&brokers[i].peers[node->i]);
		g_clear_pointer(&node->peers[i].spool, g_ptr_array_unref);
		g_clear_pointer(&node->peers[i].marks, g_array_unref);
		g_queue_clear_full(&node->peers[i].awaited, awaited_free);
	}
	g_hash_table_unref(node->cluster.peers);
	node->is_up = node->is_started = false;
}

/* ---- events ---- */

typedef enum { MAIL, END_TURN, COMMIT, LEARN, LINK, READ, ARRIVAL } EventType;

typedef struct {
	EventType type;
	Broker   *node;
	unsigned  i; /* a worker, or another node */
} Event;

typedef struct {
	Event    all[N_NODES * (2 * MAX_WORKERS + 3 * N_NODES + 2)];
	unsigned n;
} Events;

static void
add_event(Events *events, EventType type, Broker *node, unsigned i)
{
	unsigned worker = type == MAIL || type == END_TURN ? i : 0;

	if (type == COMMIT || (int) (node->i * MAX_WORKERS + worker) != stalled)
		events->all[events->n++] = (Event){type, node, i};
}

/* A link is not read by a node with an older map. */
static void
add_link_events(Events *events, Broker *node, unsigned i)
{
	const Broker    *other = &brokers[i];
	const Neighbour *peer = &node->peers[i];

	if (!other->is_started || !node->knows[i] || !other->knows[node->i] ||
	    (other->knows[JOINER] && !node->knows[JOINER] && node->i != JOINER))
		return;
	if (!peer->is_linked)
		add_event(events, LINK, node, i);
	else if (peek_message(node, peer) != NULL)
		add_event(events, READ, node, i);
	if (get_other_end(node, peer)->arrivals.length > 0)
		add_event(events, ARRIVAL, node, i);
}

static void
add_events(Events *events, Broker *node, bool may_learn)
{
	for (unsigned i = 0; i < node->n_workers; i++) {
		if (node->mail[i].length > 0)
			add_event(events, MAIL, node, i);
		if (node->is_in_turn[i])
			add_event(events, END_TURN, node, i);
	}
	if (node->journal.unsafe.length > 0 && (int) node->i != slow_disk)
		add_event(events, COMMIT, node, 0);
	if (!node->is_started)
		return;
	if (may_learn && brokers[JOINER].is_up && node->i != JOINER && !node->knows[JOINER])
		add_event(events, LEARN, node, JOINER);
	for (unsigned i = 0; i < N_NODES; i++)
		add_link_events(events, node, i);
}

static void
handle_link(EventType type, Neighbour *peer)
{
	if (type == LINK) {
		peer->is_linked = true;
		moves_tell_arrivals(here->cluster.moves, peer);
	} else if (type == READ) {
		read_message(peer);
	} else {
		g_autoptr(VmqMsg) msg = g_queue_pop_head(&get_other_end(here, peer)->arrivals);

		moves_receive(here->cluster.moves, peer, 0, msg->payload);
	}
}

static void
handle(const Event *event)
{
	here = event->node;
	if (event->type == COMMIT) {
		journal_commit();
		return;
	}
	host_run_on(here, event->type == MAIL || event->type == END_TURN ? event->i : 0);
	if (event->type == MAIL) {
		host_open_mail();
	} else if (event->type == END_TURN) {
		host_end_turn();
	} else if (event->type == LEARN) {
		add_peer(JOINER);
		moves_expect(here->cluster.moves, &here->peers[JOINER]);
		host_end_turn(); /* no session goes to it before it has links */
	} else {
		handle_link(event->type, &here->peers[event->i]);
	}
}

/* False: nothing happens until time passes. */
static bool
step(bool may_learn)
{
	Events events;

	events.n = 0;
	for (unsigned i = 0; i < N_NODES; i++) {
		here = &brokers[i];
		if (here->is_up && stalled < 0 && host_run_timer())
			return true;
		if (here->is_up)
			add_events(&events, here, may_learn);
	}
	if (events.n > 0)
		handle(&events.all[roll(events.n)]);
	return events.n > 0;
}

static void
publish(Broker *node, unsigned topic)
{
	unsigned  number = published->len;
	Published one = {.node = node->i, .worker = roll(node->n_workers), .topic = topic};
	g_autoptr(VmqMsg) msg =
		vmq_msg_new(&(VmqDraft){.topic = {(const uint8_t *) &"abc"[topic], 1},
	                                .payload = {(const uint8_t *) &number, sizeof(number)},
	                                .publisher = {.worker = one.worker}});

	host_run_on(node, one.worker);
	host_trace("publishes", msg);
	route(msg);
	one.mark = vmq_journal_mark();
	g_array_append_val(published, one);
}

static void
move_session(Broker *node, unsigned to)
{
	here = node;
	if (!node->knows[to] || !brokers[to].is_up || sessions_find() == NULL ||
	    moves_count_leaving(node->cluster.moves) > 1)
		return;
	host_run_on(node, 0);
	moves_hand_over(node->cluster.moves, &node->peers[to], CLIENT, NULL, false);
}

static void
retire_absent(Broker *node)
{
	host_run_on(node, 0);
	if (g_hash_table_remove(node->cluster.peers, keys[JOINER]))
		moves_forget(node->cluster.moves, &node->peers[JOINER]);
}

static bool
happens(unsigned of_thousand)
{
	return roll(1000) < of_thousand;
}

/* At the old node only. */
static bool
is_move_ending(void)
{
	int n = 0;

	for (unsigned i = 1; i < JOINER; i++)
		n += moves_count_arrivals(brokers[i].cluster.moves) > 0 &&
		     !moves_are_arriving(brokers[i].cluster.moves);
	return n > 0 && !moves_have_left(brokers[0].cluster.moves);
}

static void
act(const Chances *chances)
{
	Broker *node = here = &brokers[roll(N_NODES)];

	now_ms += roll(10) == 0;
	if (happens(20))
		stalled = roll(2) == 0 ? (int) roll(N_NODES * MAX_WORKERS) : -1;
	if (happens(10))
		slow_disk = (int) roll(2 * N_NODES) - N_NODES;
	if (!node->is_up && happens(chances->join * (is_move_ending() ? 100 : 1))) {
		start(node, node->n_workers);
		publish(node, 0);
	} else if (node->is_started && happens(chances->publish)) {
		publish(node, roll(chances->n_sessions));
	} else if (node->is_started && happens(chances->move)) {
		move_session(node, roll(N_NODES));
	} else if (node->is_started && chances->retire > 0 && happens(chances->retire)) {
		retire_absent(node);
	} else if (node->is_up && happens(chances->crash)) {
		crash(node, roll(node->journal.unsafe.length + 1));
		start(node, chances->changes_workers ? 1 + roll(MAX_WORKERS) : node->n_workers);
	} else {
		step(happens(300));
	}
}

/* ---- a run ---- */

static void
settle(void)
{
	stalled = slow_disk = -1;
	while (step(true))
		;
}

static void
begin(guint32 seed, unsigned n_sessions)
{
	dice = g_rand_new_with_seed(seed);
	published = g_array_set_size(g_array_new(FALSE, TRUE, sizeof(Published)), 1);
	answers = g_array_new(FALSE, FALSE, sizeof(ClaimsResult));
	load = g_atomic_rc_box_new0(SpoolLoad);
	slow_disk = -1;
	is_in_order = true;
	for (unsigned i = 0; i < N_NODES; i++) {
		Broker *node = &brokers[i];

		*node = (Broker){.i = i,
		                 .n_workers = 1 + roll(MAX_WORKERS),
		                 .sinks = g_ptr_array_new(),
		                 .timers = g_ptr_array_new_with_free_func(g_free)};
		g_ptr_array_set_size(node->sinks, N_NODES);
		journal_init(&node->journal);
		if (i != JOINER)
			start(node, node->n_workers);
		host_run_on(node, 0);
		if (i < n_sessions)
			sessions_add(1u << i);
	}
	settle();
}

static void
end(void)
{
	for (unsigned i = 0; i < N_NODES; i++) {
		here = &brokers[i];
		if (here->is_up)
			crash(here, 0);
		journal_clear(&here->journal);
		g_ptr_array_unref(here->sinks);
		g_ptr_array_unref(here->timers);
	}
	g_array_unref(published);
	g_array_unref(answers);
	g_atomic_rc_box_release(load);
	g_rand_free(dice);
}

/* NULL: all have ended. */
static const char *
find_open_move(void)
{
	for (unsigned i = 0; i < N_NODES; i++) {
		const Moves *moves = brokers[i].cluster.moves;

		if (brokers[i].is_up && (!moves_have_left(moves) || moves_are_arriving(moves)))
			return keys[i];
	}
	return NULL;
}

/* Sessions that were merged may have messages twice, and in any order. */
static char *
check_session(const Sink *session, bool is_only_one)
{
	g_autofree unsigned *times = g_new0(unsigned, published->len);
	unsigned             last[N_NODES][MAX_WORKERS] = {0};

	for (guint i = 0; i < session->queue->len; i++) {
		unsigned number;

		memcpy(&number, g_array_index(session->queue, Item, i).msg->payload.data,
		       sizeof(number));

		const Published *one = &g_array_index(published, Published, number);

		if (is_only_one && ++times[number] > 1)
			return g_strdup_printf("message %u of %s has come twice", number,
			                       keys[one->node]);
		if (is_only_one && is_in_order && number < last[one->node][one->worker])
			return g_strdup_printf("message %u of %s is late", number, keys[one->node]);
		times[number] = 1;
		last[one->node][one->worker] = number;
	}
	for (guint i = 1; i < published->len; i++) {
		const Published *one = &g_array_index(published, Published, i);

		if (times[i] == 0 && !one->is_doubtful && session->topics & 1u << one->topic)
			return g_strdup_printf("message %u of %s is lost", i, keys[one->node]);
	}
	return NULL;
}

static char *
find_fault(unsigned most_sessions)
{
	unsigned n_sessions = 0, topics = 0;
	char    *fault = NULL;

	if (find_open_move() != NULL)
		return g_strdup_printf("a move stays open at %s", find_open_move());
	for (unsigned i = 0; i < N_NODES && fault == NULL; i++) {
		const GPtrArray *all = brokers[i].journal.stored;

		here = &brokers[i];
		if (here->n_known != 0)
			return g_strdup_printf("a move is still counted at %s", keys[i]);
		for (guint j = N_NODES; j < all->len; j++) {
			const Stored *stored = all->pdata[j];

			if (stored != NULL &&
			    (stored->is_sink ? stored->items->len > 0
			                     : stored->name != NULL || stored->note != NULL))
				return g_strdup_printf("a move stays in the journal of %s",
				                       keys[i]);
		}
		if (sessions_find() == NULL)
			continue;
		n_sessions++;
		topics |= sessions_find()->topics;
		fault = check_session(sessions_find(), most_sessions == 1);
	}
	if (fault == NULL && (topics != (1u << most_sessions) - 1 || n_sessions > most_sessions))
		return g_strdup_printf("there are %u sessions, with topics %u", n_sessions, topics);
	return fault;
}

char *
crashing_play(guint32 seed, const Chances *chances)
{
	char *fault;

	begin(seed, chances->n_sessions);
	for (unsigned i = 0; i < JOINER && chances->retire > 0; i++)
		handle(&(Event){LEARN, &brokers[i], JOINER});
	for (unsigned n = 400u << roll(3); n > 0; n--)
		act(chances);
	for (unsigned i = 0; i < JOINER && chances->retire > 0; i++)
		retire_absent(&brokers[i]);
	settle();
	for (unsigned n = 0; n < MAX_PAUSES && find_open_move() != NULL; n++) {
		now_ms += PAUSE_MS;
		settle();
	}
	if (find_open_move() == NULL)
		now_ms += LINGER_MS;
	settle();
	fault = find_fault(chances->n_sessions);
	end();
	return fault;
}

/* A second claim may follow, which finds no session. */
char *
crashing_play_clean_start(guint32 seed, bool has_failing_disk)
{
	Broker      *node = &brokers[0];
	ClaimsLookup lookup = {.batch = 1, .client_id = CLIENT, .is_clean = true, .stamp = 1};
	char        *fault = NULL;

	begin(seed, 1);
	slow_disk = has_failing_disk ? 0 : -1;
	for (unsigned n = 1 + roll(2); n > 0 && answers->len == 0; n--) {
		host_run_on(node, 0);
		lookup.number++;
		node->mover->look_up(node->cluster.moves, &node->peers[1], &lookup);
		for (unsigned i = roll(10); i > 0 && answers->len == 0; i--)
			step(true);
	}
	for (unsigned n = 0; answers->len == 0 && n < MAX_PAUSES;)
		if (!step(true))
			now_ms += PAUSE_MS, n++;
	here = node;
	crash(node, 0);
	start(node, node->n_workers);
	if (answers->len == 0)
		fault = g_strdup("there is no answer");
	else if ((sessions_find() != NULL) !=
	         (g_array_index(answers, ClaimsResult, 0) == CLAIMS_END_UNSAFE))
		fault = g_strdup("the answer does not say whether the session can come back");
	end();
	return fault;
}
