/* SPDX-License-Identifier: Apache-2.0 */
/* relay.c - what a bridge sends to each of two brokers when the other one has sent something */
#include "forward/relay.h"

#include "forward/tag.h"

#include "mqtt/encode.h"
#include "mqtt/topic.h"

#include <vibemq/log.h>

/* What is known of a packet identifier at the broker that gets messages with it. */
enum {
	ID_IS_FREE = 1,   /* no message of an earlier session has it */
	ID_ENDS_HERE = 2, /* the message has QoS 2, but was not sent with it: the bridge answers */
	ID_IS_RELEASING = 4, /* its message is held until PUBCOMP */
	ID_IS_STRAY = 8,     /* the broker has sent a PUBREC for it, and has got no PUBREL since */
};

typedef struct {
	uint16_t packet_id;
	Buf      packet;
} Held;

static void
drop_first_held(RelaySide *side)
{
	g_autofree Held *held = g_queue_pop_head(&side->held);

	buf_free(&held->packet);
}

static void
drop_all_held(RelaySide *side)
{
	while (side->held.length > 0)
		drop_first_held(side);
}

Relay *
relay_new(const char *name, const GPtrArray *topics, const VmqCounter sent[N_SIDES],
          VmqCounter dropped)
{
	Relay *relay = g_new0(Relay, 1);

	relay->name = name;
	relay->topics = topics;
	relay->topic = g_byte_array_new();
	relay->n_dropped = dropped;
	for (SideName side = 0; side < N_SIDES; side++)
		relay->sides[side].n_messages = sent[side];
	return relay;
}

void
relay_free(Relay *relay)
{
	if (relay == NULL)
		return;
	for (SideName side = 0; side < N_SIDES; side++) {
		drop_all_held(&relay->sides[side]);
		buf_free(&relay->sides[side].out);
	}
	echoes_free(relay->echoes);
	g_free(relay->problem);
	g_byte_array_unref(relay->topic);
	buf_free(&relay->properties);
	g_free(relay);
}

void
relay_forget(Relay *relay)
{
	for (SideName name = 0; name < N_SIDES; name++) {
		RelaySide *side = &relay->sides[name];

		side->was_lost = side->is_new = false;
		memset(side->ids, 0, sizeof(side->ids));
	}
}

void
relay_set_terms(Relay *relay, SideName side, const BrokerTerms *terms)
{
	relay->sides[side].terms = *terms;
	relay->sides[side].was_lost |= !terms->has_session;
}

void
relay_begin(Relay *relay)
{
	for (SideName name = 0; name < N_SIDES; name++) {
		RelaySide *side = &relay->sides[name], *other = &relay->sides[1 - name];

		buf_clear(&side->out);
		drop_all_held(side); /* these are sent again */
		for (unsigned id = 0; id <= UINT16_MAX; id++)
			side->ids[id] &= (uint8_t) ~ID_IS_RELEASING;
		side->is_new |= side->was_lost;
		side->n_pings = side->n_pongs = side->n_open = 0;
		memset(side->is_open, 0, sizeof(side->is_open));
		if (side->was_lost) /* it has nothing that could be released */
			memset(side->ids, ID_IS_FREE | ID_ENDS_HERE, sizeof(side->ids));
		else if (other->was_lost)
			memset(side->ids, 0, sizeof(side->ids));
	}
	relay->sides[SIDE_LOCAL].was_lost = relay->sides[SIDE_REMOTE].was_lost = false;
	relay->owes_answer = false;
	echoes_free(relay->echoes);
	relay->echoes = relay->sides[SIDE_REMOTE].terms.echoes ? echoes_new() : NULL;
}

void
relay_doubt(Relay *relay)
{
	for (unsigned id = 0; id <= UINT16_MAX; id++)
		relay->sides[SIDE_LOCAL].ids[id] &= (uint8_t) ~ID_IS_FREE;
}

const char *
relay_side_name(SideName side)
{
	return side == SIDE_LOCAL ? "this broker" : "the other broker";
}

uint64_t
relay_ping(Relay *relay, SideName to)
{
	mqtt_encode_pingreq(&relay->sides[to].out);
	return ++relay->sides[to].n_pings;
}

bool
relay_has_passed(const Relay *relay, SideName side, uint64_t ping)
{
	return relay->sides[side].n_pongs >= ping;
}

static void
set_open(RelaySide *side, uint16_t packet_id, bool is_open)
{
	side->n_open += (unsigned) is_open - (unsigned) side->is_open[packet_id];
	side->is_open[packet_id] = is_open;
}

void
relay_open(Relay *relay, SideName from, const Message *message)
{
	if (message->qos > 0)
		set_open(&relay->sides[from], message->packet_id, true);
}

/* With MQTT 5, the broker learns of a failure, so that it does not report the message as delivered. */
static void
send_answer(RelaySide *to, MqttType type, uint16_t packet_id, bool has_failed)
{
	MqttAck ack = {.packet_id = packet_id};

	if (has_failed && to->terms.protocol == MQTT_V5)
		ack.reason = VMQ_REASON_IMPLEMENTATION_SPECIFIC;
	if (type == MQTT_PUBACK || type == MQTT_PUBCOMP || vmq_reason_is_failure(ack.reason))
		set_open(to, packet_id, false);
	if (type == MQTT_PUBREL)
		to->ids[packet_id] &= (uint8_t) ~ID_IS_STRAY;
	mqtt_encode_ack(&to->out, to->terms.protocol, type, &ack);
}

static void
send_ack(RelaySide *to, MqttType type, uint16_t packet_id)
{
	send_answer(to, type, packet_id, false);
}

/* The PUBCOMP is then for the bridge. */
static void
release(RelaySide *to, uint16_t packet_id)
{
	if (!(to->ids[packet_id] & ID_IS_RELEASING))
		send_ack(to, MQTT_PUBREL, packet_id);
	to->ids[packet_id] |= ID_IS_RELEASING;
}

bool
relay_is_releasing(const Relay *relay, SideName to, uint16_t packet_id)
{
	return relay->sides[to].ids[packet_id] & ID_IS_RELEASING;
}

/* ---- PUBLISH ---- */

/* The message is not sent with QoS 2 now. If it was before, the broker may still know its identifier. */
static void
end_here(RelaySide *to, const Message *message)
{
	to->ids[message->packet_id] |= ID_ENDS_HERE;
	if (message->dup)
		to->ids[message->packet_id] &= (uint8_t) ~ID_IS_FREE;
}

static void
answer_here(Relay *relay, SideName from, const Message *message, bool has_failed)
{
	if (message->is_own || message->qos == 0)
		return;
	if (message->qos == 2)
		end_here(&relay->sides[1 - from], message);
	send_answer(&relay->sides[from], message->qos == 1 ? MQTT_PUBACK : MQTT_PUBREC,
	            message->packet_id, has_failed);
}

void
relay_skip(Relay *relay, SideName from, const Message *message)
{
	answer_here(relay, from, message, false);
}

static void
count_drop(Relay *relay, SideName to, const char *why)
{
	vmq_counter_add(relay->n_dropped, 1);
	relay->n_own_drops++;
	g_free(relay->problem);
	relay->problem =
		g_strdup_printf("a message for %s was dropped: %s", relay_side_name(to), why);
}

void
relay_drop(Relay *relay, SideName from, const Message *message, const char *why)
{
	count_drop(relay, 1 - from, why);
	vmq_warn_limited(10000, "bridge", "%s: a message was dropped: %s (for %s, topic=%.*s)",
	                 relay->name, why, relay_side_name(1 - from), (int) message->topic.size,
	                 (const char *) message->topic.data);
	answer_here(relay, from, message, true);
}

bool
relay_would_keep(const Relay *relay, SideName from, const Message *message)
{
	return from == SIDE_LOCAL && message->qos > 0 && !message->is_own &&
	       relay->keep_letter != NULL;
}

void
relay_give_up(Relay *relay, SideName from, const Message *message, const char *why)
{
	if (!relay_would_keep(relay, from, message)) {
		relay_drop(relay, from, message, why);
		return;
	}
	if (relay->keep_letter(relay->letters, message, why)) {
		g_free(relay->problem);
		relay->problem =
			g_strconcat("a message for the other broker is a dead letter: ", why, NULL);
		answer_here(relay, from, message, true);
	} else if (relay->is_clean) {
		relay_drop(relay, from, message, why);
	} else {
		relay->owes_answer = true;
	}
}

void
relay_decline(Relay *relay, SideName from, const Message *message)
{
	Translation translation = topics_explain(relay->topics, from, message->topic, relay->topic);

	if (translation == TRANSLATION_INVALID)
		relay_give_up(relay, from, message,
		              "with the other prefix, its topic would be empty or too long");
	else if (translation == TRANSLATION_UNMATCHED && from == SIDE_LOCAL)
		relay_give_up(relay, from, message, "the bridge no longer forwards its topic");
	else
		relay_skip(relay, from, message);
}

void
relay_count_refusal(Relay *relay, SideName by, VmqReason reason, const char *topic)
{
	count_drop(relay, by, vmq_reason_name(reason));
	vmq_warn_limited(10000, "bridge", "%s: a message was dropped: %s (says %s, topic=%s)",
	                 relay->name, vmq_reason_name(reason), relay_side_name(by), topic);
}

void
relay_count_adapted(Relay *relay, const Message *message, const char *how)
{
	vmq_counter_add(relay->n_adapted, 1);
	vmq_warn_limited(60000, "bridge", "%s: a message was sent %s (service, topic=%.*s)",
	                 relay->name, how, (int) message->topic.size,
	                 (const char *) message->topic.data);
}

void
relay_count_sent(RelaySide *to)
{
	vmq_counter_add(to->n_messages, 1);
	to->n_sent++;
}

static void
send_message(RelaySide *to, const MqttPublishHead *head, bool must_release)
{
	if (head->qos == 0)
		relay_count_sent(to);
	if (!must_release && (head->qos < 2 || to->held.length == 0)) {
		mqtt_encode_publish(&to->out, head);
		return;
	}

	Held *held = g_new0(Held, 1);

	held->packet_id = head->packet_id;
	mqtt_encode_publish(&held->packet, head);
	g_queue_push_tail(&to->held, held);
	if (must_release)
		release(to, head->packet_id);
}

/* AWS IoT Core does not count the beginning of a topic for one of its rules: "$aws/rules/NAME/". */
static VmqBytes
without_rule(VmqBytes topic)
{
	static const char rules[] = "$aws/rules/";
	const size_t      size = sizeof(rules) - 1;
	const uint8_t    *end = topic.size > size && memcmp(topic.data, rules, size) == 0
	                                ? memchr(topic.data + size, '/', topic.size - size)
	                                : NULL;

	return end == NULL ? topic
	                   : (VmqBytes){end + 1, topic.size - (size_t) (end + 1 - topic.data)};
}

static bool
exceeds(size_t size, uint32_t limit)
{
	return limit != 0 && size > limit;
}

static bool
has_large_property(const PropertyLimits *limits, VmqBytes rest)
{
	size_t user_size = 0;

	for (MqttProperty one; mqtt_property_next(&rest, &one);) {
		if (one.id == MQTT_PROP_USER)
			user_size += one.name.size + one.value.size;
		if (one.id == MQTT_PROP_CORRELATION_DATA &&
		    exceeds(one.value.size, limits->correlation))
			return true;
		if (mqtt_property_form(one.id) == MQTT_FORM_STRING &&
		    exceeds(one.value.size, limits->text))
			return true;
	}
	return exceeds(user_size, limits->user);
}

static const char too_large[] = "it is larger than that broker accepts";

/* NULL: the broker accepts it. */
static const char *
find_excess(const BrokerTerms *terms, const MqttPublishHead *head)
{
	if (mqtt_publish_size(head) > terms->max_packet_size ||
	    exceeds(head->payload.size, terms->max_payload_size))
		return too_large;
	if (terms->max_topic_size != 0 && without_rule(head->topic).size > terms->max_topic_size)
		return "its topic is longer than that broker accepts";
	if (terms->max_topic_levels != 0 &&
	    mqtt_topic_levels(without_rule(head->topic)) > terms->max_topic_levels)
		return "its topic has more levels than that broker accepts";
	if (terms->protocol == MQTT_V5 && has_large_property(&terms->properties, head->properties))
		return "its properties are larger than that broker accepts";
	return NULL;
}

bool
relay_wants(Relay *relay, SideName from, const Message *message)
{
	/* The broker may still have a subscription of an earlier configuration. */
	if (!topics_translate(relay->topics, from, message->topic, relay->topic))
		return false;
	/* An echo has no retain flag, as only the answer to a subscription has one there. */
	return from == SIDE_LOCAL || relay->echoes == NULL || message->retain ||
	       !echoes_take(relay->echoes, message->topic, message->payload);
}

static void
send_head(Relay *relay, SideName name, const Message *message, const MqttPublishHead *head)
{
	RelaySide *from = &relay->sides[name], *to = &relay->sides[1 - name];
	uint8_t   *id = &to->ids[message->packet_id];

	if (name == SIDE_LOCAL && relay->echoes != NULL &&
	    topics_match(relay->topics, SIDE_REMOTE, head->topic))
		echoes_expect(relay->echoes, head->topic, head->payload);
	if (!message->is_own)
		*id &= (uint8_t) ~ID_ENDS_HERE; /* of an earlier message */
	if (message->qos == 2 && head->qos < 2)
		end_here(to, message);

	/* A repeated message may be known there already. */
	bool may_be_taken = message->dup ? from->is_new && !(*id & ID_IS_FREE)
	                                 : !(*id & ID_IS_FREE) || *id & ID_IS_STRAY;

	send_message(to, head, head->qos == 2 && may_be_taken);
	if (head->qos == 0)
		relay_skip(relay, name, message);
}

uint32_t
relay_get_max_expiry_s(const BrokerTerms *terms, bool is_retained)
{
	return is_retained && terms->retained.expiry_s != 0 ? terms->retained.expiry_s
	                                                    : terms->properties.expiry_s;
}

static void
limit_expiry(Relay *relay, const BrokerTerms *terms, const Message *message, MqttPublishHead *head)
{
	uint32_t most_s = relay_get_max_expiry_s(terms, head->retain);

	if (head->retain && head->expiry_s == 0 && terms == &relay->sides[SIDE_REMOTE].terms)
		head->expiry_s = 1; /* mosquitto would retain it for ever */
	if (terms->protocol < MQTT_V5 || message->expiry_s == VMQ_NO_EXPIRY ||
	    !exceeds(message->expiry_s, most_s))
		return;
	head->expiry_s = most_s;
	relay_count_adapted(relay, message,
	                    "with the longest expiry that the other broker accepts");
}

/* Gives the Response Topic the name under which a reply comes back. The result may point into `relay`. */
static VmqBytes
translate_properties(Relay *relay, SideName from, VmqBytes properties)
{
	VmqBytes     rest = properties;
	MqttProperty one;

	for (const uint8_t *at = rest.data; mqtt_property_next(&rest, &one); at = rest.data) {
		if (one.id != MQTT_PROP_RESPONSE_TOPIC)
			continue;

		g_autoptr(GByteArray) name = g_byte_array_new();

		if (!topics_translate_response(relay->topics, from, one.value, name))
			break;
		buf_clear(&relay->properties);
		buf_append(&relay->properties, properties.data, (size_t) (at - properties.data));
		mqtt_property_append_string(&relay->properties, MQTT_PROP_RESPONSE_TOPIC,
		                            (VmqBytes){name->data, name->len});
		buf_append_bytes(&relay->properties, rest);
		return buf_bytes(&relay->properties);
	}
	return properties;
}

/* The result may point into `scratch` and `relay`. */
static MqttPublishHead
make_head(Relay *relay, SideName from, const Message *message, unsigned form, Buf *scratch)
{
	const BrokerTerms *terms = &relay->sides[1 - from].terms;
	VmqBytes           topic = message->topic;
	uint8_t            max_qos = MIN(terms->max_qos, form & FORM_NO_QOS_2 ? 1 : 2);

	if (!message->is_own && topics_translate(relay->topics, from, topic, relay->topic))
		topic = (VmqBytes){relay->topic->data, relay->topic->len};
	return (MqttPublishHead){
		.protocol = terms->protocol,
		.qos = MIN(message->qos, max_qos),
		.retain = message->retain && terms->may_retain && !(form & FORM_NO_RETAIN),
		.dup = message->dup && max_qos > 0,
		.packet_id = message->packet_id,
		.topic = topic,
		.payload = message->payload,
		.properties = translate_properties(
			relay, from, mqtt_properties_forwardable(message->properties, scratch)),
		.has_expiry = message->has_longest_expiry,
		.expiry_s = message->has_longest_expiry ? UINT32_MAX : message->expiry_s,
	};
}

bool
relay_is_too_large(Relay *relay, const Message *message)
{
	Buf             scratch = {0};
	MqttPublishHead head = make_head(relay, SIDE_LOCAL, message, 0, &scratch);
	const char     *excess = find_excess(&relay->sides[SIDE_REMOTE].terms, &head);

	buf_free(&scratch);
	return excess != NULL;
}

/* A service does not go back to an older state. Afterwards `head` may point into `tagged`. */
static void
add_tag(const Relay *relay, const Message *message, MqttPublishHead *head, Buf *tagged)
{
	const BrokerTerms *terms = &relay->sides[SIDE_REMOTE].terms;
	MqttPublishHead    larger = *head;

	if (terms->protocol < MQTT_V5 || !terms->lists_retained || !head->retain)
		return;
	buf_append_bytes(tagged, head->properties);
	tag_append(tagged, relay->client_id, head->topic, message);
	larger.properties = buf_bytes(tagged);
	if (find_excess(terms, &larger) == NULL)
		*head = larger;
}

bool
relay_forward(Relay *relay, SideName from, const Message *message, unsigned form)
{
	const BrokerTerms *terms = &relay->sides[1 - from].terms;
	Buf                scratch = {0}, tagged = {0};
	MqttPublishHead    head = make_head(relay, from, message, form, &scratch);
	const char        *excess = message->is_too_large ? too_large : find_excess(terms, &head);

	if (excess != NULL) {
		relay_give_up(relay, from, message, excess);
	} else {
		limit_expiry(relay, terms, message, &head);
		if (from == SIDE_LOCAL && message->stamp != 0)
			add_tag(relay, message, &head, &tagged);
		send_head(relay, from, message, &head);
	}
	buf_free(&tagged);
	buf_free(&scratch);
	return excess == NULL;
}

static void
on_publish(Relay *relay, SideName from, const MqttPublish *publish)
{
	Message message = message_from_publish(publish);

	if (relay_wants(relay, from, &message))
		relay_forward(relay, from, &message, 0);
	else
		relay_decline(relay, from, &message);
}

/* ---- acknowledgements ---- */

/*
 * The answer to a message. A failure means that the broker will never take it, but a quota may have
 * room later.
 */
static const char *
check_answer(SideName name, const MqttAck *ack)
{
	if (ack->reason == VMQ_REASON_QUOTA_EXCEEDED)
		return name == SIDE_LOCAL ? "this broker has no room for a message (Quota exceeded)"
		                          : "it has no room for a message (Quota exceeded)";
	return NULL;
}

static const char *
on_puback(Relay *relay, SideName name, const MqttAck *ack)
{
	RelaySide  *from = &relay->sides[name], *to = &relay->sides[1 - name];
	const char *why = check_answer(name, ack);
	bool        has_qos_2 = from->ids[ack->packet_id] & ID_ENDS_HERE;

	if (why == NULL)
		send_answer(to, has_qos_2 ? MQTT_PUBREC : MQTT_PUBACK, ack->packet_id,
		            vmq_reason_is_failure(ack->reason));
	return why;
}

static const char *
on_pubrec(Relay *relay, SideName name, const MqttAck *ack)
{
	const char *why = check_answer(name, ack);

	if (why != NULL)
		return why;
	if (vmq_reason_is_failure(ack->reason)) /* this broker knows nothing of it [MQTT-4.3.3-4] */
		relay->sides[name].ids[ack->packet_id] |= ID_ENDS_HERE;
	send_answer(&relay->sides[1 - name], MQTT_PUBREC, ack->packet_id,
	            vmq_reason_is_failure(ack->reason));
	return NULL;
}

static void
on_pubrel(Relay *relay, SideName name, const MqttAck *ack)
{
	RelaySide *from = &relay->sides[name], *to = &relay->sides[1 - name];

	set_open(from, ack->packet_id, true); /* its PUBLISH may be of an earlier connection */
	if (to->ids[ack->packet_id] & ID_ENDS_HERE || to->terms.max_qos < 2)
		send_ack(from, MQTT_PUBCOMP, ack->packet_id);
	else
		send_ack(to, MQTT_PUBREL, ack->packet_id);
}

static void
on_pubcomp(Relay *relay, SideName name, const MqttAck *ack)
{
	RelaySide *from = &relay->sides[name];
	uint8_t   *id = &from->ids[ack->packet_id];

	if (!(*id & ID_IS_RELEASING))
		send_ack(&relay->sides[1 - name], MQTT_PUBCOMP, ack->packet_id);
	*id = (uint8_t) ((*id | ID_IS_FREE) & ~ID_IS_RELEASING);
	for (const Held *held; (held = g_queue_peek_head(&from->held)) != NULL &&
	                       !(from->ids[held->packet_id] & ID_IS_RELEASING);) {
		buf_append_bytes(&from->out, buf_bytes(&held->packet));
		drop_first_held(from);
	}
}

void
relay_receive_stray(Relay *relay, SideName from, uint16_t packet_id)
{
	RelaySide *side = &relay->sides[from];

	if (relay_is_releasing(relay, from, packet_id))
		return;
	side->ids[packet_id] |= ID_IS_STRAY;
	side->has_strays = true;
	relay_ping(relay, 1 - from);
}

/* An identifier that is in use gets the PUBREL of its message, or waits for a later ping. */
static void
release_strays(RelaySide *to, const RelaySide *sender)
{
	to->has_strays = false;
	for (unsigned id = 1; id <= UINT16_MAX; id++) {
		if (to->ids[id] & ID_IS_STRAY && sender->is_open[id])
			to->has_strays = true;
		else if (to->ids[id] & ID_IS_STRAY)
			release(to, (uint16_t) id);
	}
}

const char *
relay_receive(Relay *relay, SideName from, const MqttPacket *packet)
{
	switch (packet->type) {
	case MQTT_PUBLISH:
		on_publish(relay, from, &packet->publish);
		return NULL;
	case MQTT_PUBACK:
		return on_puback(relay, from, &packet->ack);
	case MQTT_PUBREC:
		return on_pubrec(relay, from, &packet->ack);
	case MQTT_PUBREL:
		on_pubrel(relay, from, &packet->ack);
		return NULL;
	case MQTT_PUBCOMP:
		on_pubcomp(relay, from, &packet->ack);
		return NULL;
	case MQTT_PINGRESP:
		if (relay->sides[from].n_pongs < relay->sides[from].n_pings)
			relay->sides[from].n_pongs++;
		if (relay->sides[1 - from].has_strays)
			release_strays(&relay->sides[1 - from], &relay->sides[from]);
		return NULL;
	default:
		return "a packet that no broker sends now";
	}
}
