/* SPDX-License-Identifier: Apache-2.0 */
/* gate.c - when the messages of one direction are sent */
#include "gate.h"

#include <vibemq/log.h>

/* The most retained messages with QoS 0 that are on their way. Each of them may need a trial. */
#define MAX_UNCONFIRMED       200
#define MAX_UNCONFIRMED_BYTES ((size_t) 4 * 1024 * 1024)

/* So many other messages with QoS 0 are suspects if the connection ends within this time. */
#define N_RECENT  64
#define RECENT_MS 2000

/* After this time without an answer to a message, a PINGREQ shows whether the broker has read it. */
#define ASK_AFTER_MS 5000

/* If so, it has this time to answer. */
#define ANSWER_MS 10000

/* The rate is kept with a credit. Nine tenths of it flow in evenly, and one tenth can be saved. */
#define CREDIT_PER_MESSAGE 10000
#define CREDIT_PER_MS      9
#define CREDIT_SAVED       1000

typedef enum {
	FLIGHT_SENT,     /* the broker has not answered */
	FLIGHT_RECEIVED, /* QoS 2: the sender has not released it */
	FLIGHT_RELEASED, /* QoS 2: PUBCOMP is missing */
} FlightState;

typedef struct {
	GList       link;
	FlightState state;
	Traits      traits;
	Plan        plan;
	char       *key;
	uint16_t    packet_id; /* 0: it was sent with QoS 0 */
	bool        is_own, is_overtaken;
	uint64_t    ping;             /* one that was sent later; 0: none */
	int64_t     sent_ms, read_ms; /* read_ms: when `ping` was seen to be answered; 0: not yet */
} Flight;

typedef struct {
	Traits  traits;
	int64_t until_ms;
} Recent;

struct Gate {
	Relay        *relay;
	SideName      from, to;
	Refusals     *refusals;
	GateTakenFunc on_taken;
	void         *data;
	GQueue        waiting; /* of Message */
	size_t        waiting_bytes;
	GQueue        flights;        /* of Flight with QoS 1 and 2 */
	GQueue        unconfirmed;    /* of Flight with QoS 0 */
	size_t        unconfirmed_bytes;
	unsigned      n_in_state[FLIGHT_RELEASED + 1];
	Recent        recent[N_RECENT];
	unsigned      next_recent;
	const Flight *trial;
	uint64_t      proof; /* the ping before the trial of the first message; 0: none */
	uint16_t      last_id, own_offset;
	bool          is_paused;
	bool          has_suspect; /* an answer ends the connection, and a trial is to follow soon */
	int64_t       credit, credit_ms;
};

Gate *
gate_new(Relay *relay, SideName from, GateTakenFunc on_taken, void *data)
{
	Gate *gate = g_new0(Gate, 1);

	gate->relay = relay;
	gate->from = from;
	gate->to = 1 - from;
	gate->refusals = refusals_new();
	gate->on_taken = on_taken;
	gate->data = data;
	return gate;
}

void
gate_free(Gate *gate)
{
	if (gate == NULL)
		return;
	gate_end(gate, BLAME_NONE, 0);
	refusals_free(gate->refusals);
	g_free(gate);
}

static const BrokerTerms *
terms_of(const Gate *gate)
{
	return &gate->relay->sides[gate->to].terms;
}

/* ---- messages on their way ---- */

static Flight *
find_flight(const Gate *gate, uint16_t packet_id)
{
	for (const GList *link = gate->flights.head; link != NULL; link = link->next)
		if (((Flight *) link->data)->packet_id == packet_id)
			return link->data;
	return NULL;
}

static void
advance(Gate *gate, Flight *flight, FlightState next)
{
	g_assert(next == flight->state + 1);
	gate->n_in_state[flight->state]--;
	gate->n_in_state[next]++;
	flight->state = next;
	if (gate->trial == flight)
		gate->trial = NULL;
}

static void
remove_flight(Gate *gate, Flight *flight)
{
	g_queue_unlink(flight->packet_id != 0 ? &gate->flights : &gate->unconfirmed, &flight->link);
	if (flight->packet_id == 0)
		gate->unconfirmed_bytes -= flight->traits.size;
	gate->n_in_state[flight->state]--;
	if (gate->trial == flight)
		gate->trial = NULL;
	g_free(flight->key);
	g_free(flight);
}

static void
log_verdict(const Gate *gate, unsigned form)
{
	static const char *const changes[] = {
		[FORM_NO_QOS_2] = "with QoS 1 instead of 2 (max_qos: 1)",
		[FORM_NO_RETAIN] = "without the retain flag (retain: false)",
		[FORM_NO_QOS_2 | FORM_NO_RETAIN] =
			"with QoS 1 and without the retain flag (max_qos: 1, retain: false)"};

	g_free(gate->relay->problem);
	gate->relay->problem = g_strdup_printf("%s took a message only %s",
	                                       relay_side_name(gate->to), changes[form]);
	vmq_warn_limited(10000, "bridge", "%s: %s; if it always does, set that option",
	                 gate->relay->name, gate->relay->problem);
}

static void
on_accepted(Gate *gate, const Flight *flight, int64_t now_ms)
{
	unsigned verdict = refusals_accepted(gate->refusals, &flight->traits, flight->plan, now_ms);

	if (verdict != 0)
		log_verdict(gate, verdict);
	if (flight->key != NULL)
		gate->on_taken(gate->data, gate->from, flight->key, flight->traits.payload,
		               (flight->traits.forms & ~flight->plan.form & FORM_NO_RETAIN) != 0);
	if (flight->packet_id == 0)
		return;
	for (const GList *link = flight->link.prev; link != NULL; link = link->prev)
		((Flight *) link->data)->is_overtaken = true;
}

static void
report_drop(const Gate *gate, const char *key)
{
	if (key != NULL && gate->to == SIDE_LOCAL)
		gate->on_taken(gate->data, gate->from, key, 0, false);
}

/* PUBACK or PUBREC */
static void
on_first_answer(Gate *gate, Flight *flight, const MqttPacket *packet, int64_t now_ms)
{
	bool is_refused = vmq_reason_is_failure(packet->ack.reason);

	if (packet->ack.reason == VMQ_REASON_QUOTA_EXCEEDED && !flight->is_own)
		gate->has_suspect =
			refusals_deferred(gate->refusals, &flight->traits, flight->plan, now_ms);
	else if (is_refused)
		refusals_forget(gate->refusals, &flight->traits);
	else
		on_accepted(gate, flight, now_ms);
	if (is_refused)
		report_drop(gate, flight->key);
	if (is_refused && flight->is_own)
		relay_count_refusal(gate->relay, gate->to, packet->ack.reason);
	if (packet->type == MQTT_PUBREC && !is_refused && !flight->is_own)
		advance(gate, flight, FLIGHT_RECEIVED);
	else
		remove_flight(gate, flight);
}

const char *
gate_answer(Gate *gate, const MqttPacket *packet, int64_t now_ms)
{
	Flight *flight = find_flight(gate, packet->ack.packet_id);
	bool    is_first = packet->type == MQTT_PUBACK || packet->type == MQTT_PUBREC;
	bool    is_own = flight != NULL && flight->is_own && is_first;

	if (flight != NULL && flight->state == FLIGHT_SENT && is_first)
		on_first_answer(gate, flight, packet, now_ms);
	else if (flight != NULL && flight->state == FLIGHT_RECEIVED && packet->type == MQTT_PUBREL)
		advance(gate, flight, FLIGHT_RELEASED);
	else if (flight != NULL && flight->state == FLIGHT_RELEASED && packet->type == MQTT_PUBCOMP)
		remove_flight(gate, flight);
	if (is_own)
		return NULL;
	return relay_receive(gate->relay, packet->type == MQTT_PUBREL ? gate->from : gate->to,
	                     packet);
}

/* One ping for all messages with QoS 0 that have none. */
static void
ask_for_confirmation(Gate *gate)
{
	uint64_t ping = 0;

	for (const GList *link = gate->unconfirmed.head; link != NULL; link = link->next) {
		Flight *flight = link->data;

		if (flight->ping != 0)
			continue;
		if (ping == 0)
			ping = relay_ping(gate->relay, gate->to);
		flight->ping = ping;
	}
}

static void
take_confirmations(Gate *gate, int64_t now_ms)
{
	for (Flight *flight; (flight = g_queue_peek_head(&gate->unconfirmed)) != NULL;) {
		if (flight->ping == 0 || !relay_has_passed(gate->relay, gate->to, flight->ping))
			return;
		on_accepted(gate, flight, now_ms);
		remove_flight(gate, flight);
	}
}

/* ---- sending ---- */

static bool
has_credit(Gate *gate, int64_t now_ms)
{
	int64_t rate = terms_of(gate)->max_rate;
	int64_t passed_ms = CLAMP(now_ms - gate->credit_ms, 0, CREDIT_PER_MESSAGE);

	if (rate == 0)
		return true;
	gate->credit = MIN(gate->credit + passed_ms * rate * CREDIT_PER_MS,
	                   MAX(rate * CREDIT_SAVED, CREDIT_PER_MESSAGE));
	gate->credit_ms = now_ms;
	return gate->credit >= CREDIT_PER_MESSAGE;
}

/* Most brokers count upwards, so the opposite half of the circle is free. Otherwise has_room() waits. */
static uint16_t
choose_own_id(Gate *gate)
{
	uint16_t id;

	do {
		gate->own_offset = (gate->own_offset + 1) % (UINT16_MAX / 4);
		id = (uint16_t) (gate->last_id + UINT16_MAX / 2 + gate->own_offset);
	} while (id == 0 || find_flight(gate, id) != NULL);
	return id;
}

/*
 * A retained message with QoS 2 may be stored only when it is released, as in mosquitto, or be held in the
 * relay. It would then replace a later one with a lower QoS.
 */
static bool
would_overtake(const Gate *gate, const Message *message, uint8_t qos)
{
	if (message->key == NULL || qos == 2)
		return false;
	for (const GList *link = gate->flights.head; link != NULL; link = link->next) {
		const Flight *flight = link->data;

		if (flight->traits.forms & ~flight->plan.form & FORM_NO_QOS_2 &&
		    flight->state != FLIGHT_RELEASED && g_strcmp0(flight->key, message->key) == 0)
			return true;
	}
	return false;
}

static bool
has_room(Gate *gate, const Message *message, uint8_t qos)
{
	if (qos > 0)
		return gate->flights.length < terms_of(gate)->receive_maximum &&
		       (message->is_own || find_flight(gate, message->packet_id) == NULL);
	if (!message->retain || (gate->unconfirmed.length < MAX_UNCONFIRMED &&
	                         gate->unconfirmed_bytes < MAX_UNCONFIRMED_BYTES))
		return true;
	ask_for_confirmation(gate);
	return false;
}

/* Nothing else is on its way, and the line has worked since. */
static bool
is_ready_for_trial(Gate *gate)
{
	if (!gate_is_answered(gate)) {
		ask_for_confirmation(gate);
		return false;
	}
	if (gate->proof == 0)
		gate->proof = relay_ping(gate->relay, gate->to);
	return relay_has_passed(gate->relay, gate->to, gate->proof);
}

static void
add_flight(Gate *gate, const Flight *model, const char *key)
{
	Flight *flight = g_memdup2(model, sizeof(*model));

	flight->link.data = flight;
	flight->key = g_strdup(key);
	g_queue_push_tail_link(flight->packet_id != 0 ? &gate->flights : &gate->unconfirmed,
	                       &flight->link);
	if (flight->packet_id == 0)
		gate->unconfirmed_bytes += flight->traits.size;
	gate->n_in_state[FLIGHT_SENT]++;
	if (flight->plan.is_trial)
		gate->trial = flight;
}

/* A message with QoS 0 that is not retained never comes again. Others of its topic and size stand for it. */
static Traits
read_traits(const Message *message, uint8_t qos, bool retain)
{
	bool is_fleeting = qos == 0 && !message->retain;

	return (Traits){.topic = message_digest(message->topic),
	                .payload = is_fleeting ? g_bit_storage(message->payload.size)
	                                       : message_digest(message->payload),
	                .size = message->payload.size,
	                .forms = (qos == 2 ? FORM_NO_QOS_2 : 0u) | (retain ? FORM_NO_RETAIN : 0u)};
}

/* False: it has to wait. */
static bool
try_to_send(Gate *gate, const Message *original, int64_t now_ms)
{
	Message message = *original;
	uint8_t qos = MIN(message.qos, terms_of(gate)->max_qos);
	bool    retain = message.retain && terms_of(gate)->may_retain;
	Flight  flight = {.is_own = message.is_own, .sent_ms = now_ms};

	if (gate->is_paused || gate->trial != NULL || !has_room(gate, &message, qos) ||
	    would_overtake(gate, &message, qos) || !has_credit(gate, now_ms))
		return false;
	flight.traits = read_traits(&message, qos, retain);
	flight.plan = refusals_plan(gate->refusals, &flight.traits, now_ms);
	if (flight.plan.form & FORM_DROPPED) {
		refusals_forget(gate->refusals, &flight.traits);
		relay_drop(gate->relay, gate->from, &message,
		           "the broker closes the connection for it, or does not answer it");
		report_drop(gate, message.key);
		gate->proof = 0;
		return true;
	}
	if (flight.plan.is_trial && !is_ready_for_trial(gate))
		return false;
	gate->proof = 0;
	if (message.is_own && qos > 0)
		message.packet_id = choose_own_id(gate);
	if (!relay_forward(gate->relay, gate->from, &message, flight.plan.form)) {
		report_drop(gate, message.key);
		return true;
	}
	if (terms_of(gate)->max_rate != 0)
		gate->credit -= CREDIT_PER_MESSAGE;
	flight.packet_id = qos > 0 ? message.packet_id : 0;
	if (qos > 0 || message.retain || flight.plan.is_trial)
		add_flight(gate, &flight, message.key);
	else
		gate->recent[gate->next_recent++ % N_RECENT] =
			(Recent){flight.traits, now_ms + RECENT_MS};
	return true;
}

void
gate_put(Gate *gate, const Message *message, int64_t now_ms)
{
	if (!message->is_own && message->qos > 0) {
		const Flight *same = message->dup ? find_flight(gate, message->packet_id) : NULL;

		/* Old brokers repeat a message on the same connection. One answer is enough. */
		if (same != NULL && !same->is_own)
			return;
		gate->last_id = message->packet_id;
	}
	if (gate->waiting.length == 0 && try_to_send(gate, message, now_ms))
		return;
	g_queue_push_tail(&gate->waiting, message_copy(message));
	gate->waiting_bytes += message_size(message);
}

static void
remove_first(Gate *gate)
{
	g_autofree Message *message = g_queue_pop_head(&gate->waiting);

	gate->waiting_bytes -= message_size(message);
}

void
gate_pause(Gate *gate, bool is_paused)
{
	gate->is_paused = is_paused;
	if (is_paused)
		gate->proof = 0;
}

void
gate_pump(Gate *gate, int64_t now_ms)
{
	take_confirmations(gate, now_ms);
	while (gate->waiting.length > 0 &&
	       try_to_send(gate, g_queue_peek_head(&gate->waiting), now_ms))
		remove_first(gate);
	/* A message with QoS 0 has no answer of its own. */
	if (gate->trial != NULL && gate->trial->packet_id == 0)
		ask_for_confirmation(gate);
}

/* ---- messages that are not answered ---- */

static bool
is_ignored(Gate *gate, Flight *flight, uint64_t *ping, int64_t now_ms)
{
	if (flight->state != FLIGHT_SENT || now_ms - flight->sent_ms < ASK_AFTER_MS)
		return false;
	if (flight->ping == 0) {
		if (*ping == 0)
			*ping = relay_ping(gate->relay, gate->to);
		flight->ping = *ping;
	}
	if (flight->read_ms == 0 && relay_has_passed(gate->relay, gate->to, flight->ping))
		flight->read_ms = now_ms;
	return flight->read_ms != 0 && now_ms - flight->read_ms >= ANSWER_MS;
}

const char *
gate_check(Gate *gate, int64_t now_ms)
{
	uint64_t ping = 0;
	bool     has_ignored = false;

	refusals_age(gate->refusals, now_ms);
	ask_for_confirmation(gate);
	if (gate->to == SIDE_LOCAL) /* this broker may wait for its disk, but ignores nothing */
		return NULL;
	for (const GList *link = gate->flights.head; link != NULL; link = link->next) {
		Flight *flight = link->data;

		if (!is_ignored(gate, flight, &ping, now_ms))
			continue;
		refusals_ignored(gate->refusals, &flight->traits, flight->is_overtaken,
		                 terms_of(gate)->protocol < MQTT_V5, now_ms);
		has_ignored = true;
	}
	return has_ignored ? "it does not acknowledge a message" : NULL;
}

bool
gate_end(Gate *gate, Blame blame, int64_t now_ms)
{
	GQueue *const queues[] = {&gate->flights, &gate->unconfirmed};
	bool          has_suspect = gate->has_suspect;

	for (unsigned i = 0; i < N_RECENT; i++) {
		if (gate->trial == NULL && now_ms < gate->recent[i].until_ms)
			has_suspect |= refusals_ended(gate->refusals, &gate->recent[i].traits,
			                              (Plan){0}, blame, now_ms);
		gate->recent[i].until_ms = 0;
	}
	for (unsigned i = 0; i < G_N_ELEMENTS(queues); i++) {
		for (Flight *flight; (flight = g_queue_peek_head(queues[i])) != NULL;) {
			if (flight->state == FLIGHT_SENT)
				has_suspect |= refusals_ended(gate->refusals, &flight->traits,
				                              flight->plan, blame, now_ms);
			remove_flight(gate, flight);
		}
	}
	while (gate->waiting.length > 0)
		remove_first(gate);
	gate->proof = 0;
	gate->is_paused = gate->has_suspect = false;
	return has_suspect;
}

/* ---- questions ---- */

size_t
gate_get_waiting_bytes(const Gate *gate)
{
	return gate->waiting_bytes;
}

bool
gate_is_answered(const Gate *gate)
{
	return gate->n_in_state[FLIGHT_SENT] == 0;
}

bool
gate_awaits_pubrel(const Gate *gate)
{
	return gate->n_in_state[FLIGHT_RECEIVED] > 0;
}
