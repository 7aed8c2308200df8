/* SPDX-License-Identifier: Apache-2.0 */
/* traffic.c - all that a bridge sends and receives after both brokers have accepted it */
#include "traffic.h"

#include "setup/handshake.h"

#include <internal/closed.h>
#include <internal/inside.h>
#include <vibemq/hash.h>
#include <vibemq/journal.h>

/* How often messages that wait for their rate are looked at. */
#define RATE_POLL_MS 50

/* With less room the disk counts as full. A larger message that it refuses gets trials (refusals.h). */
#define LEAST_ROOM_BYTES (UINT64_C(16) * 1024)

/* The client whose queue has refused a message can return long before memory has room for all. */
#define CLOSED_RETRY_MS 30000

static bool
is_disk_full(void)
{
	return !vmq_journal_has_room(LEAST_ROOM_BYTES);
}

static void
on_taken(void *data, SideName from, const char *key, Digest payload, bool is_retained)
{
	sync_taken(((Traffic *) data)->sync, from, key, payload, is_retained);
}

static bool
will_be_dropped(const Traffic *traffic, const VmqMsg *msg)
{
	return relay_is_too_large(traffic->relay,
	                          &(Message){.topic = vmq_msg_get_topic(msg),
	                                     .payload = vmq_msg_get_payload(msg),
	                                     .properties = vmq_msg_get_properties(msg),
	                                     .expiry_s = vmq_msg_get_expiry_s(msg),
	                                     .qos = vmq_msg_get_qos(msg)});
}

/*
 * One that has expired while it waited has no successor, and must still replace the one before it. So must
 * a clearing whose successor does not arrive.
 */
static bool
is_current(void *data, const Message *message)
{
	const Notes *notes = ((const Traffic *) data)->notes;
	g_autoptr(VmqMsg) here = notes_look_up(message->key);

	if (here == NULL)
		return message->payload.size == 0 || (message->expiry_s != VMQ_NO_EXPIRY &&
		                                      !notes_is_pending(notes, message->key, NULL));
	if (message->payload.size == 0)
		return will_be_dropped(data, here);
	return notes_digest(here) == message_digest(message->payload) &&
	       message_digest(vmq_msg_get_properties(here)) == message_digest_properties(message) &&
	       vmq_msg_get_expiry_s(here) <= (uint64_t) message->expiry_s + 1;
}

static void pass_duplicate(void *traffic, const Message *message);

Traffic *
traffic_new(VmqHost *host, const RemoteSettings *settings, Relay *relay)
{
	Traffic *traffic = g_new0(Traffic, 1);

	traffic->host = host;
	traffic->settings = settings;
	traffic->relay = relay;
	traffic->notes = notes_new(host, settings);
	traffic->overtaken = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	traffic->letters = letters_new(settings->name);
	relay->is_clean = settings->is_clean;
	relay->client_id = settings->client_id;
	relay->keep_letter = letters_keep;
	relay->letters = traffic->letters;
	relay->letter_topic = letters_get_topic(traffic->letters);
	for (SideName side = 0; side < N_SIDES; side++) {
		traffic->gates[side] = gate_new(relay, side, on_taken, is_current, traffic);
		traffic->subscriptions[side] = subscriptions_new(relay, side);
	}
	traffic->duplicates =
		(Duplicates){relay, traffic->subscriptions[SIDE_REMOTE], pass_duplicate, traffic};
	traffic->sync = sync_new(host, settings, relay, traffic->gates,
	                         traffic->subscriptions[SIDE_REMOTE]);
	return traffic;
}

void
traffic_free(Traffic *traffic)
{
	if (traffic == NULL)
		return;
	sync_free(traffic->sync);
	for (SideName side = 0; side < N_SIDES; side++) {
		gate_free(traffic->gates[side]);
		subscriptions_free(traffic->subscriptions[side]);
	}
	g_hash_table_unref(traffic->overtaken);
	letters_free(traffic->letters);
	notes_free(traffic->notes);
	g_free(traffic);
}

void
traffic_subscribe_here(Traffic *traffic, int64_t now_ms)
{
	subscriptions_renew(traffic->subscriptions[SIDE_LOCAL], now_ms);
	subscriptions_pump(traffic->subscriptions[SIDE_LOCAL], true, now_ms);
}

void
traffic_unsubscribe_here(const Traffic *traffic)
{
	g_autofree char *id = g_strconcat(LOCAL_ID_PREFIX, traffic->settings->name, NULL);

	vmq_inside_keep_filters(id, subscriptions_list(traffic->subscriptions[SIDE_LOCAL]));
}

bool
traffic_finds_subacks(const Traffic *traffic, VmqBytes unread)
{
	unsigned   n_missing = subscriptions_count(traffic->subscriptions[SIDE_LOCAL]);
	MqttPacket packet;
	size_t     used;
	VmqReason  reason;

	while (n_missing > 0 && unread.size > 0) {
		MqttDecodeStatus status =
			mqtt_decode_from_server(unread, MQTT_V5, 0, &packet, &used, &reason);

		if (status != MQTT_DECODED) /* a bad packet is dealt with when it is read */
			return status == MQTT_BAD;
		n_missing -= packet.type == MQTT_SUBACK;
		unread = (VmqBytes){unread.data + used, unread.size - used};
	}
	return n_missing == 0;
}

/* Both brokers may have a keep alive, and the shorter one suits both. The other one always has. */
int64_t
traffic_get_ping_ms(const Traffic *traffic)
{
	int64_t here_s = traffic->relay->sides[SIDE_LOCAL].terms.keep_alive_s;
	int64_t there_s = traffic->relay->sides[SIDE_REMOTE].terms.keep_alive_s;

	return 1000 * (here_s != 0 ? MIN(here_s, there_s) : there_s);
}

void
traffic_begin(Traffic *traffic, int64_t now_ms)
{
	bool has_session = !traffic->relay->sides[SIDE_REMOTE].was_lost;

	relay_begin(traffic->relay);
	notes_read_ahead(traffic->notes, traffic->overtaken);
	if (sync_begin(traffic->sync, has_session, now_ms))
		return;
	traffic->has_subscribed = false;
	if (has_session)
		relay_doubt(traffic->relay);
}

void
traffic_announce(Traffic *traffic, bool retain, int64_t now_ms)
{
	if (traffic->settings->state_topic != NULL)
		gate_put(traffic->gates[SIDE_LOCAL],
		         &(Message){.topic = vmq_bytes(traffic->settings->state_topic),
		                    .payload = vmq_bytes("1"),
		                    .expiry_s = VMQ_NO_EXPIRY,
		                    .qos = 1,
		                    .retain = retain,
		                    .is_own = true},
		         now_ms);
}

/* A copy of the state here would get old, and then overwrite the state there. */
static bool
is_own_state(const Traffic *traffic, SideName from, VmqBytes topic)
{
	const char *state = traffic->settings->state_topic;

	return from == SIDE_REMOTE && state != NULL && strlen(state) == topic.size &&
	       memcmp(state, topic.data, topic.size) == 0;
}

/* What has waited there for room must not undo a later change here. The list decides such a topic. */
static void
check_overtaking(Traffic *traffic, SideName from, Message *message)
{
	bool has_waited = message->qos > 0 && (message->dup || !sync_has_subscribed(traffic->sync));

	if (from == SIDE_LOCAL && gate_awaits_room(traffic->gates[SIDE_REMOTE])) {
		if (!notes_only_goes_out(traffic->notes, message->key))
			notes_add_ahead(traffic->notes, traffic->overtaken, message->key);
	} else if (from == SIDE_REMOTE && has_waited &&
	           g_hash_table_contains(traffic->overtaken, message->key)) {
		message->retain = false;
		message->key = NULL;
	}
}

static void
pass(Traffic *traffic, SideName from, Message message, int64_t now_ms)
{
	Relay           *relay = traffic->relay;
	g_autofree char *key = NULL;

	if (is_own_state(traffic, from, message.topic)) {
		relay_skip(relay, from, &message);
		return;
	}
	if (!relay_wants(relay, from, &message)) {
		relay_decline(relay, from, &message);
		return;
	}
	if (from == SIDE_REMOTE)
		gate_note_change(traffic->gates[SIDE_LOCAL],
		                 (VmqBytes){relay->topic->data, relay->topic->len});
	if (message.retain && from == SIDE_LOCAL)
		key = g_strndup((const char *) message.topic.data, message.topic.size);
	else if (message.retain)
		key = g_strndup((const char *) relay->topic->data, relay->topic->len);
	message.key = key;
	if (key != NULL)
		check_overtaking(traffic, from, &message);
	if (sync_pass(traffic->sync, from, &message, now_ms))
		gate_put(traffic->gates[from], &message, now_ms);
	else
		relay_skip(relay, from, &message);
}

static void
pass_duplicate(void *traffic, const Message *message)
{
	pass(traffic, SIDE_REMOTE, *message, vmq_now_ms());
}

void
traffic_take(Traffic *traffic, SideName from, Message message, int64_t now_ms)
{
	sync_count(traffic->sync, from, &message);
	if (from == SIDE_REMOTE) {
		duplicates_put(&traffic->duplicates, &message,
		               message.retain && sync_is_listing(traffic->sync));
		return;
	}

	int64_t letter_age_ms = letters_unwrap(traffic->letters, &message);

	if (letter_age_ms >= 0 && message.expiry_s == 0) {
		relay_drop(traffic->relay, from, &message, "it has expired as a dead letter");
		return;
	}
	if (letter_age_ms >= 0)
		gate_reconsider(traffic->gates[from], now_ms - letter_age_ms, now_ms);
	pass(traffic, from, message, now_ms);
}

const char *
traffic_receive(Traffic *traffic, SideName from, const MqttPacket *packet, int64_t now_ms)
{
	traffic->relay->is_disk_full = is_disk_full();
	traffic->relay->has_closed_queues = vmq_closed_exist();
	switch (packet->type) {
	case MQTT_PUBLISH:
		traffic_take(traffic, from, message_from_publish(&packet->publish), now_ms);
		return NULL;
	case MQTT_PUBREL:
		return gate_answer(traffic->gates[from], packet, now_ms);
	case MQTT_PUBACK:
	case MQTT_PUBREC:
	case MQTT_PUBCOMP:
		return gate_answer(traffic->gates[1 - from], packet, now_ms);
	case MQTT_SUBACK:
	case MQTT_UNSUBACK:
		if (packet->type == MQTT_SUBACK)
			subscriptions_answer(traffic->subscriptions[from], &packet->suback, now_ms);
		if (from == SIDE_REMOTE)
			sync_answer(traffic->sync, packet, now_ms);
		return NULL;
	default:
		return relay_receive(traffic->relay, from, packet);
	}
}

/* No message is sent while a SUBSCRIBE is open, so it is clear which of them ends a connection. */
static void
pump_subscriptions(Traffic *traffic, int64_t now_ms)
{
	Subscriptions *there = traffic->subscriptions[SIDE_REMOTE];
	Gate          *out = traffic->gates[SIDE_LOCAL];

	subscriptions_pump(traffic->subscriptions[SIDE_LOCAL], true, now_ms);
	subscriptions_pump(there, gate_is_answered(out), now_ms);
	gate_pause(out, subscriptions_are_busy(there) || sync_needs_line(traffic->sync));
	traffic->has_subscribed |=
		sync_has_subscribed(traffic->sync) && !subscriptions_are_busy(there);
}

int
traffic_pump(Traffic *traffic, int64_t now_ms)
{
	duplicates_pump(&traffic->duplicates);
	pump_subscriptions(traffic, now_ms);
	for (SideName side = 0; side < N_SIDES; side++)
		gate_pump(traffic->gates[side], now_ms);

	int next_ms = sync_step(traffic->sync, now_ms);

	pump_subscriptions(traffic, now_ms);

	const RelaySide *there = &traffic->relay->sides[SIDE_REMOTE];

	if (next_ms != 0 && pace_applies(&there->terms) && buf_size(&there->out) > 0)
		return RATE_POLL_MS;
	if (next_ms != 0 &&
	    (there->terms.max_rate != 0 || there->terms.max_byte_rate != 0 ||
	     there->terms.retained.is_spaced) &&
	    gate_get_waiting_bytes(traffic->gates[SIDE_LOCAL]) > 0)
		return RATE_POLL_MS;
	return next_ms;
}

const char *
traffic_check(Traffic *traffic, int64_t now_ms)
{
	if (traffic->relay->echoes != NULL)
		echoes_age(traffic->relay->echoes, now_ms);
	gate_check(traffic->gates[SIDE_REMOTE], now_ms);
	if (traffic->relay->owes_answer)
		return "it refuses a message, and this broker has no room for a dead letter";
	if (!gate_awaits_room(traffic->gates[SIDE_REMOTE]) || traffic->retry_ms == 0)
		traffic->retry_ms = now_ms + CLOSED_RETRY_MS;
	if (gate_awaits_room(traffic->gates[SIDE_REMOTE]) && !is_disk_full() &&
	    (!vmq_closed_exist() || (!traffic->relay->is_clean && now_ms >= traffic->retry_ms)))
		return "there may be room again, and a new connection brings what has waited";
	if (!gate_awaits_room(traffic->gates[SIDE_REMOTE]) && sync_is_done(traffic->sync))
		notes_drop_ahead(traffic->notes, traffic->overtaken);
	overflow_check(&traffic->overflow, traffic->settings->name);
	if (traffic->overflow.has_dropped && sync_repeat(traffic->sync, now_ms))
		traffic->overflow.has_dropped = false;
	return gate_check(traffic->gates[SIDE_LOCAL], now_ms);
}

bool
traffic_end(Traffic *traffic, SideName side, Blame blame, int64_t now_ms)
{
	bool is_closed_there = side == SIDE_REMOTE && blame != BLAME_NONE;
	bool has_suspect =
		subscriptions_end(traffic->subscriptions[SIDE_REMOTE], is_closed_there, now_ms);

	subscriptions_end(traffic->subscriptions[SIDE_LOCAL], false, now_ms);
	overflow_end(&traffic->overflow);
	duplicates_end(&traffic->duplicates);
	has_suspect |= gate_end(traffic->gates[1 - side], blame, now_ms);
	has_suspect |= gate_end(traffic->gates[side], BLAME_NONE, now_ms);
	has_suspect |= sync_end(traffic->sync, is_closed_there);
	for (SideName name = 0; name < N_SIDES; name++)
		buf_clear(&traffic->relay->sides[name].out);
	return has_suspect;
}
