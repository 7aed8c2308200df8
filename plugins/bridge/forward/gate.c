/* SPDX-License-Identifier: Apache-2.0 */
/* gate.c - when the messages of one direction are sent */
#include "forward/gate.h"

#include "forward/pace.h"
#include "forward/spacing.h"

#include <internal/rights_service.h>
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

/* The most that a PUBLISH has besides its topic, payload and forwarded properties. */
#define HEADER_BYTES 18

typedef enum {
	FLIGHT_SENT,     /* the broker has not answered */
	FLIGHT_RECEIVED, /* QoS 2: the sender has not released it */
	FLIGHT_RELEASED, /* QoS 2: PUBCOMP is missing */
} FlightState;

/* Whether the full disk of this broker has refused a message on this connection. */
typedef enum {
	ROOM_ENOUGH,
	ROOM_AWAITED, /* all with QoS 1 and 2 stay unanswered, and come again on the next one */
	ROOM_LACKING, /* clean sessions: nothing comes again, so those that are refused are dropped */
} Room;

/* What the limits of a service mean for a retained message. The last three go without the flag. */
typedef enum {
	FIT_AS_IT_IS,
	FIT_SPACED, /* as it is, and the next one of its topic must keep a distance */
	FIT_WAITS,
	FIT_REPEAT, /* the service retains this payload already */
	FIT_REPLACED,
	FIT_TOO_LARGE,
} Fit;

typedef struct {
	GList       link;
	FlightState state;
	Traits      traits;
	Plan        plan;
	Fit         fit;
	size_t      n_bytes;
	char       *key;
	char       *topic;     /* for the log; NULL if there is a `letter` */
	Message    *letter;    /* a copy, if a refusal makes a dead letter of it; else NULL */
	Message    *to_retain; /* see must_split(); else NULL */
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
	GQueue        flights;     /* of Flight with QoS 1 and 2 */
	GQueue        unconfirmed; /* of Flight with QoS 0 */
	size_t        unconfirmed_bytes;
	unsigned      n_in_state[FLIGHT_RELEASED + 1];
	Recent        recent[N_RECENT];
	unsigned      next_recent;
	const Flight *trial;
	uint64_t      proof; /* the ping before the trial of the first message; 0: none */
	uint16_t      last_id, own_offset;
	Room          room;
	bool          is_paused;
	bool    needs_ping; /* for a message with QoS 0 that may cross another (crossings.h) */
	bool    is_delayed; /* the first waiting message is counted as such */
	/* an answer ends the connection, and a trial is to follow soon */
	bool    has_suspect;
	int64_t credit, credit_ms;
	Traits  refused; /* by the last answer; else its topic is 0 */
	int64_t reconsidered_ms;

	GHashTable *postponed; /* the digests of topics, see let_other_topic_pass(); usually NULL */
	bool        may_pass;  /* the first waiting message has none of these topics */

	GateCurrentFunc is_current;
	Spacing         spacing;
	Pace            pace;
};

Gate *
gate_new(Relay *relay, SideName from, GateTakenFunc on_taken, GateCurrentFunc is_current,
         void *data)
{
	Gate *gate = g_new0(Gate, 1);

	gate->relay = relay;
	gate->from = from;
	gate->to = 1 - from;
	gate->refusals = refusals_new();
	gate->on_taken = on_taken;
	gate->is_current = is_current;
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
	g_free(flight->to_retain);
	g_free(flight->letter);
	g_free(flight->key);
	g_free(flight->topic);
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
on_accepted(Gate *gate, Flight *flight, int64_t now_ms)
{
	unsigned verdict = refusals_accepted(gate->refusals, &flight->traits, flight->plan, now_ms);
	bool     has_flag = flight->traits.forms & ~flight->plan.form & FORM_NO_RETAIN;

	if (verdict != 0)
		log_verdict(gate, verdict);
	if (flight->to_retain != NULL) {
		gate->waiting_bytes += message_size(flight->to_retain);
		g_queue_push_head(&gate->waiting, g_steal_pointer(&flight->to_retain));
	} else if (flight->key != NULL) {
		gate->on_taken(gate->data, gate->from, flight->key, flight->traits.payload,
		               has_flag || flight->fit == FIT_REPEAT);
	}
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

/* PUBACK or PUBREC. Returns whether the sender still needs this answer. */
static bool
on_first_answer(Gate *gate, Flight *flight, const MqttPacket *packet, int64_t now_ms)
{
	bool is_refused = vmq_reason_is_failure(packet->ack.reason);
	bool comes_again = packet->ack.reason == VMQ_REASON_QUOTA_EXCEEDED && !flight->is_own;
	bool is_letter = is_refused && !comes_again && flight->letter != NULL;

	gate->refused = is_refused && !comes_again ? flight->traits : (Traits){0};
	if (comes_again)
		gate->has_suspect =
			refusals_deferred(gate->refusals, &flight->traits, flight->plan, now_ms);
	else if (is_refused)
		refusals_forget(gate->refusals, &flight->traits);
	else
		on_accepted(gate, flight, now_ms);
	if (is_refused)
		report_drop(gate, flight->key);
	else
		relay_count_sent(&gate->relay->sides[gate->to]);
	if (is_letter)
		relay_give_up(gate->relay, gate->from, flight->letter,
		              vmq_reason_name(packet->ack.reason));
	else if (is_refused && !comes_again)
		relay_count_refusal(gate->relay, gate->to, packet->ack.reason, flight->topic);
	if (packet->type == MQTT_PUBREC && !is_refused && !flight->is_own)
		advance(gate, flight, FLIGHT_RECEIVED);
	else
		remove_flight(gate, flight);
	return !is_letter;
}

static bool
is_for_lack_of_room(const Gate *gate, VmqReason reason)
{
	return gate->to == SIDE_LOCAL && reason == VMQ_REASON_QUOTA_EXCEEDED &&
	       (gate->relay->is_disk_full || gate->relay->has_closed_queues);
}

static void
set_room(Gate *gate, Room next)
{
	g_assert(next == ROOM_ENOUGH || next == gate->room ||
	         (gate->room == ROOM_ENOUGH && gate->to == SIDE_LOCAL));
	gate->room = next;
}

static void
await_room(Gate *gate, Flight *refused, MqttPacket answer)
{
	set_room(gate, gate->relay->is_clean ? ROOM_LACKING : ROOM_AWAITED);
	if (gate->room == ROOM_LACKING) {
		report_drop(gate, refused->key);
		relay_count_refusal(gate->relay, gate->to, answer.ack.reason, refused->topic);
		remove_flight(gate, refused);
		answer.ack.reason = VMQ_REASON_IMPLEMENTATION_SPECIFIC; /* which is final */
		relay_receive(gate->relay, gate->to, &answer);
		return;
	}
	remove_flight(gate, refused);
	g_free(gate->relay->problem);
	gate->relay->problem = g_strdup_printf(
		"%s, so messages with QoS 1 and 2 wait at the other broker",
		gate->relay->is_disk_full ? "the disk here is full"
					  : "the memory here has no room for absent clients");
	vmq_warn_limited(10000, "bridge", "%s: %s. See \"vibemqctl health\"", gate->relay->name,
	                 gate->relay->problem);
}

/* The code alone means a final refusal, also at a vibemq. */
static bool
is_for_service_outage(const MqttAck *ack)
{
	VmqBytes text = ack->properties.reason_string;

	return ack->reason == VMQ_REASON_UNSPECIFIED &&
	       mqtt_has(&ack->properties, MQTT_PROP_REASON_STRING) &&
	       text.size == strlen(RULING_FAILED_TEXT) &&
	       memcmp(text.data, RULING_FAILED_TEXT, text.size) == 0;
}

static const char no_ruling[] = "its HTTP service has not said whether a message is allowed";

/*
 * A vibemq gives up a bad topic only when its service allows another one. So the oldest message of
 * a topic that was not postponed on this connection goes ahead, alone, which keeps the order within
 * each topic. gate_check() ends the connection after its answer. False: there is no such message.
 */
static bool
let_other_topic_pass(Gate *gate, Digest topic)
{
	if (gate->postponed == NULL)
		gate->postponed = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
	g_hash_table_add(gate->postponed, g_memdup2(&topic, sizeof(topic)));
	for (GList *link = gate->waiting.head; link != NULL && !gate->may_pass; link = link->next) {
		const Message *message = link->data;
		Digest         own = message_digest(message->topic);

		if (message->qos == 0 || g_hash_table_contains(gate->postponed, &own))
			continue;
		g_queue_unlink(&gate->waiting, link);
		g_queue_push_head_link(&gate->waiting, link);
		gate->may_pass = true;
	}
	return gate->may_pass;
}

/* Returns why the connection has to end, or NULL. */
static const char *
postpone(Gate *gate, Flight *flight, int64_t now_ms)
{
	Traits traits = flight->traits;

	remove_flight(gate, flight);
	if (gate->postponed == NULL)
		gate->has_suspect = refusals_postponed(gate->refusals, &traits, now_ms);
	if (gate->has_suspect || gate->n_in_state[FLIGHT_SENT] > 0 || gate->to == SIDE_LOCAL)
		return no_ruling;
	return let_other_topic_pass(gate, traits.topic) ? NULL : no_ruling;
}

/* For PUBACK and PUBREC. The sender would take any other for the answer to its message with that identifier. */
static bool
is_awaited(const Gate *gate, const Flight *flight, MqttType type)
{
	return flight != NULL && flight->state == FLIGHT_SENT &&
	       (type == MQTT_PUBACK ||
	        (flight->traits.forms & ~flight->plan.form & FORM_NO_QOS_2 &&
	         !relay_is_releasing(gate->relay, gate->to, flight->packet_id)));
}

const char *
gate_answer(Gate *gate, const MqttPacket *packet, int64_t now_ms)
{
	Flight *flight = find_flight(gate, packet->ack.packet_id);
	bool    is_first = packet->type == MQTT_PUBACK || packet->type == MQTT_PUBREC;
	bool    is_own = flight != NULL && flight->is_own && is_first;
	bool    is_relayed = true;

	if (is_first && !is_awaited(gate, flight, packet->type)) {
		if (packet->type == MQTT_PUBREC && !vmq_reason_is_failure(packet->ack.reason))
			relay_receive_stray(gate->relay, gate->to, packet->ack.packet_id);
		return NULL;
	}
	if (is_first && !is_own && is_for_lack_of_room(gate, packet->ack.reason)) {
		await_room(gate, flight, *packet);
		return NULL;
	}
	if (is_first && is_for_service_outage(&packet->ack))
		return postpone(gate, flight, now_ms);
	if (is_first)
		is_relayed = on_first_answer(gate, flight, packet, now_ms);
	else if (flight != NULL && flight->state == FLIGHT_RECEIVED && packet->type == MQTT_PUBREL)
		advance(gate, flight, FLIGHT_RELEASED);
	else if (flight != NULL && flight->state == FLIGHT_RELEASED && packet->type == MQTT_PUBCOMP)
		remove_flight(gate, flight);
	if (is_own || !is_relayed)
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
 * relay. It would then replace a later one with a lower QoS. So would the copy of must_split().
 */
static bool
would_overtake(const Gate *gate, const Message *message, uint8_t qos)
{
	if (message->key == NULL)
		return false;
	for (const GList *link = gate->flights.head; link != NULL; link = link->next) {
		const Flight *flight = link->data;
		bool          is_held = qos < 2 && flight->state != FLIGHT_RELEASED &&
		               flight->traits.forms & ~flight->plan.form & FORM_NO_QOS_2;

		if ((is_held || flight->to_retain != NULL) &&
		    g_strcmp0(flight->key, message->key) == 0)
			return true;
	}
	return false;
}

static void
count_delay(Gate *gate, const Message *message, const char *limit)
{
	if (gate->is_delayed)
		return;
	gate->is_delayed = true;
	vmq_counter_add(gate->relay->n_delayed, 1);
	vmq_info_limited(600000, "bridge",
	                 "%s: messages wait, as the other broker limits %s (topic=%.*s)",
	                 gate->relay->name, limit, (int) message->topic.size,
	                 (const char *) message->topic.data);
}

/* The topic has no prefix yet, so the longest one stands for it. */
static size_t
count_bytes(const Gate *gate, const Message *message)
{
	return HEADER_BYTES + terms_of(gate)->max_topic_size + message->properties.size +
	       message->payload.size;
}

static bool
is_within_rates(Gate *gate, const Message *message, int64_t now_ms)
{
	if (!has_credit(gate, now_ms))
		count_delay(gate, message, "them to max_rate");
	else if (!pace_has_room(&gate->pace, terms_of(gate), count_bytes(gate, message), now_ms))
		count_delay(gate, message, "the bytes per second");
	else
		return true;
	return false;
}

/* A message that the broker has read but does not answer must not keep out those that would show this. */
static bool
has_room_for_bytes(Gate *gate, const Message *message)
{
	size_t n_bytes = 0, most = terms_of(gate)->max_inflight_bytes;

	if (most == 0)
		return true;
	for (const GList *link = gate->flights.head; link != NULL; link = link->next)
		if (((const Flight *) link->data)->read_ms == 0)
			n_bytes += ((const Flight *) link->data)->n_bytes;
	if (n_bytes == 0 || n_bytes + count_bytes(gate, message) <= most)
		return true;
	count_delay(gate, message, "the bytes in flight");
	return false;
}

static bool
has_room(Gate *gate, const Message *message, uint8_t qos)
{
	if (qos > 0)
		return gate->flights.length < terms_of(gate)->receive_maximum &&
		       (message->is_own || find_flight(gate, message->packet_id) == NULL) &&
		       has_room_for_bytes(gate, message);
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
	if (gate->n_in_state[FLIGHT_SENT] > 0) {
		ask_for_confirmation(gate);
		return false;
	}
	if (gate->proof == 0)
		gate->proof = relay_ping(gate->relay, gate->to);
	return relay_has_passed(gate->relay, gate->to, gate->proof);
}

static void
add_flight(Gate *gate, const Flight *model, const Message *message)
{
	Flight *flight = g_memdup2(model, sizeof(*model));

	flight->link.data = flight;
	flight->n_bytes = count_bytes(gate, message);
	flight->key = g_strdup(message->key);
	if (flight->letter == NULL)
		flight->topic = g_strndup((const char *) message->topic.data, message->topic.size);
	g_queue_push_tail_link(flight->packet_id != 0 ? &gate->flights : &gate->unconfirmed,
	                       &flight->link);
	if (flight->packet_id == 0)
		gate->unconfirmed_bytes += flight->traits.size;
	gate->n_in_state[FLIGHT_SENT]++;
	if (flight->plan.is_trial)
		gate->trial = flight;
	gate->needs_ping |=
		flight->packet_id == 0 && gate->to == SIDE_REMOTE && message->stamp != 0;
}

/* A message with QoS 0 that is not retained never comes again. Others of its topic and size stand for it. */
static Traits
read_traits(const Message *message, uint8_t qos, bool retain)
{
	bool is_fleeting = qos == 0 && !message->retain && message->key == NULL;

	return (Traits){.topic = message_digest(message->topic),
	                .payload = is_fleeting ? g_bit_storage(message->payload.size)
	                                       : message_digest(message->payload),
	                .size = message->payload.size,
	                .forms = (qos == 2 ? FORM_NO_QOS_2 : 0u) | (retain ? FORM_NO_RETAIN : 0u)};
}

/*
 * With a full disk this broker retains only QoS 0. So a message goes without its flag, which is still
 * refused if a session would have to keep it. When it is taken, a copy with QoS 0 is retained.
 * Subscribers get both, which QoS 2 does not allow.
 */
static bool
must_split(const Gate *gate, const Message *message, uint8_t qos)
{
	return gate->to == SIDE_LOCAL && gate->relay->is_disk_full && qos == 1 &&
	       message->key != NULL && message->payload.size > 0;
}

static Message *
copy_with_qos_0(const Message *message)
{
	Message *copy = message_copy(message);

	copy->qos = 0;
	copy->packet_id = 0;
	copy->dup = false;
	return copy;
}

static Fit
fit_retained(Gate *gate, const Message *message, int64_t now_ms)
{
	const RetainedLimits *limits = &terms_of(gate)->retained;

	if (limits->payload_size != 0 && message->payload.size > limits->payload_size)
		return FIT_TOO_LARGE;
	if (!limits->is_spaced || message->key == NULL)
		return FIT_AS_IT_IS;
	if (!gate->is_current(gate->data, message) &&
	    spacing_pass_over(&gate->spacing, message->key, now_ms))
		return FIT_REPLACED;

	SpacingVerdict verdict = spacing_judge(&gate->spacing, message, now_ms);

	if (verdict != SPACING_TOO_SOON)
		return verdict == SPACING_FREE ? FIT_SPACED : FIT_REPEAT;
	count_delay(gate, message, "retained messages per topic and second");
	return FIT_WAITS;
}

/* The message was sent. */
static void
use_limits(Gate *gate, const Flight *flight, const Message *message, int64_t now_ms)
{
	if (terms_of(gate)->max_rate != 0)
		gate->credit -= CREDIT_PER_MESSAGE;
	if (flight->fit == FIT_SPACED && !(flight->plan.form & FORM_NO_RETAIN))
		spacing_add(&gate->spacing, message, now_ms);
	else if (flight->fit == FIT_TOO_LARGE)
		relay_count_adapted(
			gate->relay, message,
			"without its retain flag, as it is larger than that broker retains");
	else if (flight->fit == FIT_REPLACED || flight->fit == FIT_REPEAT)
		relay_count_adapted(gate->relay, message,
		                    "without its retain flag, as that broker retains one per topic "
		                    "and second");
}

/* False: it was given up. */
static bool
forward(Gate *gate, const Message *message, unsigned form)
{
	const Buf *out = &gate->relay->sides[gate->to].out;
	size_t     size_before = buf_size(out);

	if (!relay_forward(gate->relay, gate->from, message, form)) {
		report_drop(gate, message->key);
		return false;
	}
	if (terms_of(gate)->max_byte_rate != 0)
		pace_add(&gate->pace, buf_size(out) - size_before);
	return true;
}

/* False: it has to wait. */
static bool
try_to_send(Gate *gate, const Message *original, int64_t now_ms)
{
	Message message = *original;
	uint8_t qos = MIN(message.qos, terms_of(gate)->max_qos);
	bool    retain = message.retain && terms_of(gate)->may_retain;
	bool    is_split = retain && must_split(gate, &message, qos);
	Flight  flight = {.is_own = message.is_own, .sent_ms = now_ms};

	if (gate->room == ROOM_AWAITED && message.qos > 0 && !message.is_own)
		return true;
	if (gate->is_paused || gate->trial != NULL || !has_room(gate, &message, qos) ||
	    would_overtake(gate, &message, qos) || (gate->postponed != NULL && !gate->may_pass))
		return false;
	if (!is_within_rates(gate, &message, now_ms))
		return false;
	flight.fit = retain ? fit_retained(gate, &message, now_ms) : FIT_AS_IT_IS;
	if (flight.fit == FIT_WAITS)
		return false;
	if (flight.fit == FIT_TOO_LARGE && message.is_own)
		return true; /* subscribers there would get it on each connection */
	if (is_split || flight.fit >= FIT_REPEAT)
		message.retain = retain = false;
	if (flight.fit == FIT_REPLACED || flight.fit == FIT_TOO_LARGE)
		message.key = NULL; /* or the brokers would seem to agree on it */
	flight.traits = read_traits(&message, qos, retain);
	flight.plan = refusals_plan(gate->refusals, &flight.traits, now_ms);
	if (flight.plan.form & FORM_DROPPED) {
		refusals_forget(gate->refusals, &flight.traits);
		relay_give_up(gate->relay, gate->from, original,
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
	if (!forward(gate, &message, flight.plan.form))
		return true;
	use_limits(gate, &flight, &message, now_ms);
	flight.to_retain = is_split ? copy_with_qos_0(original) : NULL;
	if (qos > 0 && relay_would_keep(gate->relay, gate->from, original))
		flight.letter = message_copy(original);
	flight.packet_id = qos > 0 ? message.packet_id : 0;
	if (qos > 0 || message.retain || message.key != NULL || flight.plan.is_trial)
		add_flight(gate, &flight, &message);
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
	gate->is_delayed = gate->may_pass = false;
}

void
gate_note_change(Gate *gate, VmqBytes key)
{
	if (terms_of(gate)->retained.is_spaced)
		spacing_doubt(&gate->spacing, key);
}

void
gate_reconsider(Gate *gate, int64_t letter_ms, int64_t now_ms)
{
	if (letter_ms < gate->reconsidered_ms && gate->reconsidered_ms != 0)
		return;
	gate->reconsidered_ms = now_ms + 1;
	refusals_reconsider(gate->refusals);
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
	if (gate->needs_ping || (gate->trial != NULL && gate->trial->packet_id == 0))
		ask_for_confirmation(gate);
	gate->needs_ping = false;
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
	if (gate->postponed != NULL && gate->n_in_state[FLIGHT_SENT] == 0) {
		gate->has_suspect = !gate->may_pass;
		return no_ruling;
	}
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

	if (gate->refused.topic != 0 && blame == BLAME_CLOSED && gate->trial == NULL) {
		refusals_refused_and_closed(gate->refusals, &gate->refused, now_ms);
		has_suspect = true;
	}
	gate->refused = (Traits){0};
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
	g_clear_pointer(&gate->postponed, g_hash_table_unref);
	spacing_end(&gate->spacing);
	gate->is_paused = gate->has_suspect = false;
	set_room(gate, ROOM_ENOUGH);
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
	return gate->n_in_state[FLIGHT_SENT] == 0 && gate->postponed == NULL;
}

bool
gate_awaits_room(const Gate *gate)
{
	return gate->room != ROOM_ENOUGH;
}

bool
gate_awaits_pubrel(const Gate *gate)
{
	return gate->n_in_state[FLIGHT_RECEIVED] > 0;
}
