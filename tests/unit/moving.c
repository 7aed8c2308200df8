/* SPDX-License-Identifier: Apache-2.0 */
/* moving.c - clients that roam between the nodes of a small cluster */
#include "moving.h"

/* Timers that are later than this are not awaited: they are for peers that do not answer. */
#define IDLE_MS 20000

typedef struct {
	unsigned   client, node;
	VmqClient *about;
	VmqClaim   claim;
	bool       is_attached, has_ended, has_hung_up;
} Visit;

typedef struct {
	int     latest;          /* visit */
	GArray *published, *got; /* numbers of messages */
} Client;

typedef enum { FRAMES, MESSAGE, UP, RESUME, INTEREST, ARRIVED } ParcelType;

typedef struct {
	ParcelType  type;
	GByteArray *frames;
	VmqMsg     *msg;
	unsigned    client;
	bool        is_wanted;
	bool        was_sent; /* MESSAGE */
} Parcel;

/* That one node dials. */
typedef struct {
	bool     is_whole;
	bool     is_up, is_resumed, is_accepted; /* as the dialler and the acceptor know it */
	GQueue   wire, back;             /* of Parcel: from the dialler, from the acceptor */
	GQueue   spool;                  /* messages that are not on the wire */
	unsigned wire_waits, back_waits; /* so often the next parcel is not taken */
} Line;

typedef struct {
	Broker     *node;
	unsigned    other;
	ClaimsPeer *claims;
} Neighbour;

static const char *const names[N_NODES + 1] = {"a", "b", "c", "absent"};

static GRand     *dice;
static Line       links[N_NODES][N_NODES];
static Neighbour  neighbours[N_NODES][N_NODES];
static Neighbour  absent = {.other = N_NODES};
static Client     clients[N_CLIENTS];
static GArray    *visits;
static char      *fault;
static SpoolLoad *load;        /* of all peers */
static bool       is_stopping; /* the first node */
static bool       has_slow_links, has_map, had_absent;

unsigned
moving_roll(unsigned below)
{
	return (unsigned) g_rand_int_range(dice, 0, (gint32) below);
}

static void
run_on(unsigned node, unsigned worker)
{
	here = &brokers[node];
	worker_now = worker;
}

static void G_GNUC_PRINTF(1, 2) note_fault(const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	if (fault == NULL)
		fault = g_strdup_vprintf(format, arguments);
	va_end(arguments);
}

void
on_warning(const char *text)
{
	if (had_absent && (strstr(text, "has not ended") != NULL || strstr(text, "is refused") != NULL))
		return;
	note_fault("%s", text);
}

/* ---- clients ---- */

static Visit *
get_visit(int i)
{
	return &g_array_index(visits, Visit, i);
}

static void
end_visit(Visit *visit)
{
	Sink *session = host_find_session(visit->client);

	if (visit->has_ended)
		return;
	if (session != NULL && session->visit >= 0 && get_visit(session->visit) == visit)
		session->visit = -1;
	visit->is_attached = false;
	visit->has_ended = true;
	visit->claim.free_data(visit->claim.data);
}

void
on_take_over(unsigned i)
{
	end_visit(get_visit((int) i));
}

void
on_ticket(unsigned i, bool is_allowed)
{
	Visit *visit = get_visit((int) i);
	Sink  *session = host_find_session(visit->client);

	if (visit->has_ended)
		return;
	if (!is_allowed) {
		end_visit(visit);
		return;
	}
	if (session != NULL && session->visit >= 0)
		end_visit(get_visit(session->visit));
	if (session == NULL && clients[visit->client].latest == (int) i && i >= N_CLIENTS)
		note_fault("client %u has lost its session", visit->client);
	if (session == NULL)
		session = host_add_session(visit->client);
	host_attach(session, i, &visit->claim);
	visit->is_attached = true;
}

static void
connect_client(unsigned client)
{
	Visit visit = {.client = client,
	               .node = is_stopping ? 1 + moving_roll(N_NODES - 1) : moving_roll(N_NODES),
	               .about = host_client_new(client)};
	int   i = (int) visits->len;

	if (clients[client].latest >= 0)
		get_visit(clients[client].latest)->has_hung_up = moving_roll(2) == 0;
	clients[client].latest = i;
	g_array_append_val(visits, visit);
	run_on(visit.node, vmq_client_worker(vmq_client_get_id(visit.about)));
	get_visit(i)->claim = host_make_claim(visit.about, client);
	takeover_ask(here->cluster.takeover, &get_visit(i)->claim,
	             (VmqTicket){.conn = {.worker = worker_now}, .serial = (uint64_t) i});
	host_end_turn();
}

static void
take_message(unsigned client)
{
	const Visit *visit = get_visit(clients[client].latest);

	run_on(visit->node, vmq_client_worker(vmq_client_get_id(visit->about)));

	Sink *session = host_find_session(client);

	g_array_append_val(clients[client].got, g_array_index(session->queue, unsigned, 0));
	g_array_remove_index(session->queue, 0);
}

static void
publish(void)
{
	static unsigned n;
	unsigned        client = moving_roll(N_CLIENTS);
	unsigned        number = ++n * N_CLIENTS + client;

	run_on(moving_roll(N_NODES), moving_roll(N_WORKERS));
	g_array_append_val(clients[client].published, number);
	host_publish(client, number, NULL, worker_now);
	host_end_turn();
}

/* ---- links ---- */

static void
push(GQueue *queue, Parcel parcel)
{
	g_queue_push_tail(queue, g_memdup2(&parcel, sizeof(parcel)));
}

static void
parcel_free(gpointer data)
{
	Parcel *parcel = data;

	if (parcel->frames != NULL)
		g_byte_array_unref(parcel->frames);
	vmq_msg_unref(parcel->msg);
	g_free(parcel);
}

void
on_for_peer(unsigned peer, VmqMsg *msg)
{
	Line  *link = &links[here->i][peer];
	bool   can_send = link->is_up && link->is_resumed;
	Parcel parcel = {MESSAGE, .msg = vmq_msg_ref(msg), .was_sent = can_send};

	push(can_send && link->is_whole ? &link->wire : &link->spool, parcel);
}

static void
send_interest(Line *link, unsigned client)
{
	push(&link->back,
	     (Parcel){INTEREST, .client = client, .is_wanted = host_has_interest(here, client)});
}

void
on_interest(unsigned client)
{
	for (unsigned i = 0; i < N_NODES; i++)
		if (links[i][here->i].is_accepted && links[i][here->i].is_whole)
			send_interest(&links[i][here->i], client);
}

/* A link between this node and the other one has come or ended. */
static void
update(unsigned other)
{
	ClaimsPeer *claims = neighbours[here->i][other].claims;

	if (links[here->i][other].is_up && links[other][here->i].is_accepted)
		claims_peer_connect(claims, true);
	else
		claims_peer_disconnect(claims, true);
	takeover_schedule(here->cluster.takeover);
}

static void
break_link(Line *link)
{
	Parcel *parcel;

	link->is_whole = false;
	while ((parcel = g_queue_pop_tail(&link->wire)) != NULL) {
		if (parcel->type == MESSAGE)
			g_queue_push_head(&link->spool, parcel);
		else
			parcel_free(parcel);
	}
	g_queue_clear_full(&link->back, parcel_free);
}

/* On the acceptor. */
static void
accept_link(unsigned from)
{
	Line *link = &links[from][here->i];

	link->is_whole = link->is_accepted = true;
	update(from);
	push(&link->back, (Parcel){UP});
	push(&link->back, (Parcel){RESUME});
	for (unsigned client = 0; client < N_CLIENTS; client++)
		send_interest(link, client);
	moves_tell_arrivals(here->cluster.moves, &neighbours[here->i][from]);
}

static void
resume(Line *link)
{
	Parcel *parcel;

	link->is_resumed = true;
	while ((parcel = g_queue_pop_head(&link->spool)) != NULL) {
		parcel->was_sent = true;
		g_queue_push_tail(&link->wire, parcel);
	}
}

static void
receive_frames(unsigned from, const GByteArray *frames)
{
	VmqBytes    rest = {frames->data, frames->len}, body;
	size_t      used;
	Frame       frame;
	const char *why;

	while (frame_cut(rest, 1 << 20, &body, &used) == FRAME_WHOLE) {
		frame_decode(body, &frame, &why);
		claims_receive(neighbours[here->i][from].claims, true, true, &frame);
		rest = (VmqBytes){rest.data + used, rest.size - used};
	}
	takeover_schedule(here->cluster.takeover);
}

static void
receive(unsigned from, GQueue *queue)
{
	Parcel    *parcel = g_queue_pop_head(queue);
	Line      *dialled = &links[here->i][from];
	Neighbour *peer = &neighbours[here->i][from];

	if (parcel->type == FRAMES) {
		receive_frames(from, parcel->frames);
	} else if (parcel->type == UP) {
		dialled->is_up = true;
		update(from);
	} else if (parcel->type == RESUME) {
		resume(dialled);
	} else if (parcel->type == INTEREST) {
		here->interest[from][parcel->client] = parcel->is_wanted;
	} else if (move_message_is(vmq_msg_get_topic(parcel->msg))) {
		moves_receive(here->cluster.moves, peer, 0, vmq_msg_get_payload(parcel->msg));
	} else {
		unsigned number;

		memcpy(&number, vmq_msg_get_payload(parcel->msg).data, sizeof(number));
		host_publish(number % N_CLIENTS, number, names[from],
		             vmq_msg_get_publisher(parcel->msg).worker);
	}
	parcel_free(parcel);
}

/* ---- functions for the plugin ---- */

static const char *
get_name(const void *peer)
{
	return names[((const Neighbour *) peer)->other];
}

static ClaimsPeer *
get_claims(const void *peer)
{
	return ((const Neighbour *) peer)->claims;
}

static VmqAddr
get_peer_sink(const void *peer)
{
	return (VmqAddr){.generation = 1, .slot = ((const Neighbour *) peer)->other};
}

static SpoolLoad *
get_load(const void *peer)
{
	(void) peer;
	return g_atomic_rc_box_acquire(load);
}

static bool
is_there(const void *peer)
{
	(void) peer;
	return true;
}

static void
tell_arrival(void *data, const VmqMsg *msg)
{
	const Neighbour *peer = data;
	Line            *link = peer != &absent ? &links[peer->other][here->i] : NULL;

	if (link != NULL && link->is_accepted && link->is_whole)
		push(&link->back, (Parcel){ARRIVED, .msg = vmq_msg_ref((VmqMsg *) msg)});
}

static bool
never(const void *peer)
{
	(void) peer;
	return false;
}

static bool
is_listed(const void *peer)
{
	(void) peer;
	return has_map;
}

static const MovesOps moves_ops = {
	.get_key = get_name,
	.get_claims = get_claims,
	.get_sink = get_peer_sink,
	.get_load = get_load,
	.sets_marks = is_there,
	.publishes = is_there,
	.is_stopping = never,
	.is_listed = is_listed,
	.tell_arrival = tell_arrival,
	.when_received = host_when_received,
	.on_answers = host_on_answers,
};

static void
send_frames(void *data, const GByteArray *frames)
{
	const Neighbour *peer = data;
	Line            *link = &links[here->i][peer->other];

	if (link->is_whole)
		push(&link->wire,
		     (Parcel){FRAMES, .frames = g_byte_array_append(g_byte_array_new(),
		                                                    frames->data, frames->len)});
}

static bool
has_room(void *peer)
{
	(void) peer;
	return true;
}

static bool
has_messages(void *data)
{
	const Neighbour *peer = data;
	const Parcel    *last = g_queue_peek_tail(&links[here->i][peer->other].spool);

	return last == NULL || last->was_sent;
}

static const ClaimsPeerOps claims_ops = {
	.send = send_frames,
	.has_room = has_room,
	.has_messages = has_messages,
};

/* ---- events ---- */

typedef enum { MAIL, WIRE, BACK, DOWN, ABANDONED, DIAL, TAKE, HANG_UP, RETURN } EventType;

typedef struct {
	EventType type;
	unsigned  node, worker; /* where it happens */
	unsigned  other;        /* another worker, node or client, or a visit */
} Event;

static void
add_event(GArray *events, EventType type, unsigned node, unsigned worker, unsigned other)
{
	Event event = {type, node, worker, other};

	g_array_append_val(events, event);
}

static void
add_link_events(GArray *events, unsigned i, unsigned j)
{
	const Line *link = &links[i][j];

	if (link->is_accepted && link->is_whole && link->wire.length > 0)
		add_event(events, WIRE, j, 0, i);
	if (link->is_whole && link->back.length > 0)
		add_event(events, BACK, i, 0, j);
	if (!link->is_whole && link->is_up)
		add_event(events, DOWN, i, 0, j);
	if (!link->is_whole && link->is_accepted)
		add_event(events, ABANDONED, j, 0, i);
	if (!link->is_whole && !link->is_up)
		add_event(events, DIAL, j, 0, i);
}

static void
add_client_events(GArray *events, unsigned client)
{
	const Visit *latest = get_visit(clients[client].latest);
	unsigned     worker = vmq_client_worker(vmq_client_get_id(latest->about));
	const Sink  *session;

	run_on(latest->node, worker);
	session = host_find_session(client);
	if (latest->is_attached && session->queue->len > 0)
		add_event(events, TAKE, latest->node, worker, client);
	if (latest->has_ended)
		add_event(events, RETURN, latest->node, worker, client);
	for (guint i = 0; i < visits->len; i++) {
		const Visit *visit = get_visit((int) i);

		if (visit->client == client && visit->has_hung_up && !visit->has_ended)
			add_event(events, HANG_UP, visit->node, worker, i);
	}
}

static GArray *
find_events(void)
{
	GArray *events = g_array_new(FALSE, FALSE, sizeof(Event));

	for (unsigned i = 0; i < N_NODES; i++) {
		for (unsigned from = 0; from < N_WORKERS; from++)
			for (unsigned to = 0; to < N_WORKERS; to++)
				if (brokers[i].mail[from][to].length > 0)
					add_event(events, MAIL, i, to, from);
		for (unsigned j = 0; j < N_NODES; j++)
			if (i != j)
				add_link_events(events, i, j);
	}
	for (unsigned client = 0; client < N_CLIENTS; client++)
		add_client_events(events, client);
	return events;
}

static void
handle(const Event *event)
{
	unsigned other = event->other;

	run_on(event->node, event->worker);
	if (event->type == MAIL) {
		host_open_mail(other);
	} else if (event->type == WIRE) {
		receive(other, &links[other][event->node].wire);
	} else if (event->type == BACK) {
		receive(other, &links[event->node][other].back);
	} else if (event->type == DOWN) {
		links[event->node][other].is_up = links[event->node][other].is_resumed = false;
		update(other);
	} else if (event->type == ABANDONED) {
		links[other][event->node].is_accepted = false;
		update(other);
	} else if (event->type == DIAL) {
		accept_link(other);
	} else if (event->type == TAKE) {
		take_message(other);
	} else if (event->type == HANG_UP) {
		end_visit(get_visit((int) other));
	} else {
		connect_client(other);
	}
}

/* With slow links, some parcels take long. */
static bool
is_on_its_way(const Event *event)
{
	unsigned *waits = event->type == WIRE   ? &links[event->other][event->node].wire_waits
	                  : event->type == BACK ? &links[event->node][event->other].back_waits
	                                        : NULL;

	if (!has_slow_links || waits == NULL)
		return false;
	if (*waits > 0) {
		--*waits;
		return true;
	}
	*waits = moving_roll(5) == 0 ? moving_roll(200) : 0;
	return false;
}

/* A turn of a worker, with one event or more. */
bool
moving_step(void)
{
	Event first = {0};
	bool  is_first = true;

	now_ms += moving_roll(10) == 0;
	load->n_here = now_ms % 70 < 7 ? G_MAXINT / 2 : 0; /* full for a while */
	if (host_run_timer(now_ms))
		return true;
	do {
		g_autoptr(GArray) events = find_events();
		Event event;

		if (events->len == 0)
			break;
		do
			event = g_array_index(events, Event, moving_roll(events->len));
		while (is_on_its_way(&event));
		if (is_first)
			first = event;
		if (event.node != first.node || event.worker != first.worker)
			break;
		handle(&event);
		is_first = false;
	} while (moving_roll(2) == 0);
	if (!is_first) {
		run_on(first.node, first.worker);
		host_end_turn();
	}
	return !is_first || host_run_timer(now_ms + IDLE_MS);
}

/* The first node stops: its clients have to connect elsewhere, and it hands over what they leave. */
static void
hand_over(void)
{
	unsigned         client = moving_roll(N_CLIENTS);
	g_autofree char *client_id = g_strdup_printf("c%u", client);

	for (guint i = 0; i < visits->len && !is_stopping; i++) {
		run_on(get_visit((int) i)->node,
		       vmq_client_worker(vmq_client_get_id(get_visit((int) i)->about)));
		if (here->i == 0)
			end_visit(get_visit((int) i));
		host_end_turn();
	}
	is_stopping = true;
	run_on(0, 0);
	if (!claims_has_client(takeover_get_claims(here->cluster.takeover), client_id, NULL))
		moves_hand_over(here->cluster.moves, &neighbours[0][1 + moving_roll(N_NODES - 1)],
		                client_id, NULL);
	host_end_turn();
}

/* Not all nodes have heard of it. */
void
moving_add_absent(void)
{
	had_absent = true;
	for (unsigned i = 0; i < N_NODES; i++)
		if (moving_roll(4) > 0)
			g_hash_table_insert(brokers[i].cluster.peers, (char *) names[N_NODES], &absent);
}

static void
retire(unsigned node)
{
	run_on(node, 0);
	if (g_hash_table_remove(here->cluster.peers, names[N_NODES]))
		moves_forget(here->cluster.moves, &absent);
	host_end_turn();
}

void
moving_act(const Chances *chances)
{
	unsigned what = moving_roll(1000);

	if (what < chances->connect) {
		unsigned client = moving_roll(N_CLIENTS);

		connect_client(client);
		if (has_slow_links && moving_roll(2) == 0) { /* and again at once */
			for (unsigned n = moving_roll(25); n > 0; n--)
				moving_step();
			connect_client(client);
		}
	} else if (what < chances->connect + chances->publish) {
		publish();
	} else if (what < chances->connect + chances->publish + chances->cut) {
		unsigned i = moving_roll(N_NODES), j = moving_roll(N_NODES);

		if (i != j && links[i][j].is_whole)
			break_link(&links[i][j]);
	} else if (what < chances->connect + chances->publish + chances->cut + chances->hand_over) {
		hand_over();
	} else if (what >= 1000 - chances->retire) {
		retire(moving_roll(N_NODES));
	} else {
		moving_step();
	}
}

/* ---- life ---- */

static void
start_node(unsigned i)
{
	Broker *node = &brokers[i];

	node->i = i;
	host_begin(node);
	node->cluster = (Cluster){.node_id = (char *) names[i],
	                          .gossip_interval_ms = 1000,
	                          .claim_timeout_ms = CLAIM_TIMEOUT_MS};
	g_strlcpy(node->cluster.key, names[i], sizeof(node->cluster.key));
	node->cluster.has_map = has_map;
	node->cluster.link.process = i + 1;
	node->cluster.peers = g_hash_table_new(g_str_hash, g_str_equal);
	node->cluster.takeover = takeover_new(&node->cluster);
	node->cluster.moves = moves_new(&node->cluster, &moves_ops);
	for (unsigned j = 0; j < N_NODES; j++) {
		Neighbour *peer = &neighbours[i][j];

		if (i == j)
			continue;
		*peer = (Neighbour){node, j, NULL};
		peer->claims = claims_peer_new(takeover_get_claims(node->cluster.takeover),
		                               names[j], &claims_ops, peer);
		if (has_map)
			claims_peer_list(peer->claims);
		g_hash_table_insert(node->cluster.peers, (char *) names[j], peer);
	}
}

void
moving_begin(guint32 seed, bool is_slow, bool is_agreed)
{
	has_map = is_agreed;
	had_absent = false;
	dice = g_rand_new_with_seed(seed);
	load = g_atomic_rc_box_new0(SpoolLoad);
	is_stopping = false;
	has_slow_links = is_slow;
	visits = g_array_new(FALSE, TRUE, sizeof(Visit));
	now_ms = 1000;
	for (unsigned i = 0; i < N_NODES; i++)
		start_node(i);
	for (unsigned client = 0; client < N_CLIENTS; client++) {
		clients[client] = (Client){.latest = -1,
		                           .published = g_array_new(FALSE, FALSE, sizeof(unsigned)),
		                           .got = g_array_new(FALSE, FALSE, sizeof(unsigned))};
		connect_client(client);
	}
	while (moving_step())
		;
}

void
moving_heal(void)
{
	for (unsigned i = 0; i < N_NODES; i++)
		retire(i);
	/* Links break only in moving_act(). */
	for (unsigned client = 0; client < N_CLIENTS; client++)
		for (guint i = 0; i < visits->len; i++)
			get_visit((int) i)->has_hung_up |= get_visit((int) i)->client == client &&
			                                   (int) i != clients[client].latest;
}

static void
check_messages(unsigned client)
{
	const GArray *published = clients[client].published, *got = clients[client].got;

	for (guint i = 0; i < published->len; i++) {
		unsigned number = g_array_index(published, unsigned, i), n = 0;

		for (guint j = 0; j < got->len; j++)
			n += g_array_index(got, unsigned, j) == number;
		if (n != 1)
			note_fault("client %u got message %u of %u %u times", client, i + 1,
			           published->len, n);
	}
}

char *
moving_find_fault(void)
{
	for (unsigned client = 0; client < N_CLIENTS; client++) {
		unsigned n_sessions = 0;

		check_messages(client);
		for (unsigned i = 0; i < N_NODES; i++)
			for (guint j = N_NODES; j < brokers[i].sinks->len; j++) {
				const Sink *sink = brokers[i].sinks->pdata[j];

				n_sessions += sink->client == (int) client && !sink->is_closed;
			}
		if (n_sessions != 1 || !get_visit(clients[client].latest)->is_attached)
			note_fault("client %u has %u sessions", client, n_sessions);
	}
	return g_steal_pointer(&fault);
}

void
moving_end(void)
{
	load->n_here = 0;
	while (host_run_timer(INT64_MAX) ||
	       moving_step()) /* moves that have ended are remembered */
		;
	for (guint i = 0; i < visits->len; i++) {
		run_on(get_visit((int) i)->node,
		       vmq_client_worker(vmq_client_get_id(get_visit((int) i)->about)));
		end_visit(get_visit((int) i));
		host_end_turn();
	}
	for (unsigned i = 0; i < N_NODES; i++) {
		host_finish(&brokers[i]);
		takeover_free(brokers[i].cluster.takeover);
		moves_free(brokers[i].cluster.moves);
		g_hash_table_unref(brokers[i].cluster.peers);
		host_end(&brokers[i]);
		for (unsigned j = 0; j < N_NODES; j++) {
			g_queue_clear_full(&links[i][j].wire, parcel_free);
			g_queue_clear_full(&links[i][j].back, parcel_free);
			g_queue_clear_full(&links[i][j].spool, parcel_free);
		}
	}
	for (guint i = 0; i < visits->len; i++)
		g_free(get_visit((int) i)->about);
	for (unsigned client = 0; client < N_CLIENTS; client++) {
		g_array_unref(clients[client].published);
		g_array_unref(clients[client].got);
	}
	memset(brokers, 0, sizeof(brokers));
	memset(links, 0, sizeof(links));
	g_array_unref(visits);
	g_rand_free(dice);
	g_atomic_rc_box_release(load);
}
