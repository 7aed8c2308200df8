/* SPDX-License-Identifier: Apache-2.0 */
/* remote.c - a bridge to one other broker: its two connections, and their life */
#include "remote.h"

#include "keep_alive.h"
#include "lookup.h"
#include "report.h"
#include "retained/proof.h"
#include "setup/handshake.h"

#include <internal/losses.h>
#include <vibemq/hooks.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

/*
 * After a failure the next attempt follows after a random part of this time, but at least half of it.
 * It doubles each time that all addresses have failed. Within such a round it is the minimum.
 */
#define RETRY_MIN_MS 1000
#define RETRY_MAX_MS 30000

/* The shortest time between two CONNECT packets. AWS IoT Core allows a client one in a second. */
#define CONNECT_GAP_MS 1050

/* An attempt must succeed in this time. In a cluster, connecting here can take its claim_timeout. */
#define ATTEMPT_MS 30000

/* While it is connected, and while another node is. */
#define CHECK_MS 1000

/*
 * When so much waits to be sent to the other broker, nothing more is read from this one, which queues
 * it. In the other direction reading never stops, as both could wait for each other then. Messages
 * with QoS 0 are dropped instead; all others wait for their acknowledgement.
 */
#define UNSENT_BYTES     ((size_t) 1024 * 1024)
#define MAX_UNSENT_BYTES (16 * UNSENT_BYTES)

/* A packet from there can lose so much on its way here: its prefix, and properties of the subscription. */
#define SHRINKS_BYTES (2 * (uint32_t) UINT16_MAX)

typedef enum {
	STAGE_WAITING,     /* for the next attempt */
	STAGE_ELSEWHERE,   /* another node runs the bridge */
	STAGE_LOCAL,       /* waiting for CONNACK of this broker */
	STAGE_LOCAL_ACKS,  /* for its SUBACKs, which stay unread like all behind CONNACK */
	STAGE_DIALING,     /* for the address of the other broker, and for TCP and TLS */
	STAGE_OPEN,        /* until CONNECT may be sent (proof.h) */
	STAGE_REMOTE,      /* for its CONNACK */
	STAGE_SUBSCRIBING, /* for its SUBACKs; from now on messages pass */
	STAGE_CONNECTED,
	N_STAGES,
} Stage;

#define TO(stage) (1u << STAGE_##stage)
#define TO_IDLE   (TO(WAITING) | TO(ELSEWHERE))
#define TO_SERVED (TO(CONNECTED) | TO(ELSEWHERE))

static const struct {
	const char *name; /* for operators */
	unsigned    may_follow;
} stages[N_STAGES] = {
	[STAGE_WAITING] = {"waiting", TO(LOCAL) | TO(ELSEWHERE)},
	[STAGE_ELSEWHERE] = {"elsewhere", TO(LOCAL) | TO(ELSEWHERE)},
	[STAGE_LOCAL] = {"connecting", TO(LOCAL_ACKS) | TO_IDLE},
	[STAGE_LOCAL_ACKS] = {"connecting", TO(DIALING) | TO_IDLE},
	[STAGE_DIALING] = {"connecting", TO(OPEN) | TO_IDLE},
	[STAGE_OPEN] = {"connecting", TO(REMOTE) | TO_IDLE},
	[STAGE_REMOTE] = {"connecting", TO(SUBSCRIBING) | TO_IDLE},
	[STAGE_SUBSCRIBING] = {"subscribing", TO(CONNECTED) | TO_IDLE},
	[STAGE_CONNECTED] = {"connected", TO_IDLE},
};

typedef struct {
	Remote    *remote;
	SideName   side;
	VmqStream *stream;    /* NULL: none */
	bool       is_paused; /* it is not read from */
	size_t     n_skipped; /* the bytes of a dropped packet that are still to come */
	Pace       pace;
} End;

/* What the bridge has learned about one address. Failures at the others say nothing about it. */
typedef struct {
	Level    level;
	char    *last_ip;    /* the IP address and port of the last connection; NULL: none */
	unsigned n_attempts; /* since then; chooses among the IP addresses of its host */
	char    *last_why;   /* of the last failure, NULL: the bridge was connected since */
} AddressState;

struct Remote {
	VmqHost              *host;
	RemoteSettings       *settings;
	const BridgeCounters *counters;
	Relay                *relay;
	Traffic              *traffic;
	VmqTimer             *timer; /* of the stage */
	VmqTimer             *pump;  /* for traffic_pump(), and in STAGE_OPEN */
	Lookup               *lookup;
	End                   ends[N_SIDES];
	Stage                 stage;
	bool                  has_subacks; /* of this broker, since this node was chosen */
	AddressState         *states;      /* one for each of settings->addresses */
	unsigned              current; /* the index of the address in use, or to be tried next */
	int                   accepted_at; /* the index of the last successful login; -1: none */
	WillForm              will; /* for the next connection */
	unsigned              retry_ms;
	unsigned              n_failures; /* of addresses, in a row */
	int64_t               changed_ms; /* it came here, became connected, or ceased to be */
	int64_t               connect_ms; /* the last CONNECT to the other broker; 0: none */
	KeepAlive             keep_alive;
	char                 *last_error; /* a failure, a drop or a refusal; NULL: none */
	int64_t               error_ms;
	uint64_t              n_noted_drops;
};

/* ---- the state of the bridge ---- */

static const RemoteAddress *
get_address(const Remote *remote)
{
	return &remote->settings->addresses[remote->current];
}

static Level *
get_level(Remote *remote)
{
	return &remote->states[remote->current].level;
}

static void
forget_failures(Remote *remote)
{
	remote->n_failures = 0;
	for (unsigned i = 0; i < remote->settings->n_addresses; i++)
		g_clear_pointer(&remote->states[i].last_why, g_free);
}

static void
set_stage(Remote *remote, Stage stage, unsigned timeout_ms)
{
	bool was_connected = remote->stage == STAGE_CONNECTED;
	bool is_connected = stage == STAGE_CONNECTED;

	g_assert(stages[remote->stage].may_follow & 1u << stage);
	if (was_connected != is_connected ||
	    (remote->stage == STAGE_ELSEWHERE && stage == STAGE_LOCAL))
		remote->changed_ms = vmq_now_ms();
	remote->stage = stage;
	vmq_timer_set(remote->timer, timeout_ms);
	if (was_connected || stage != STAGE_ELSEWHERE)
		report_local_state(remote->traffic, is_connected);
	if (was_connected == is_connected)
		return;
	vmq_counter_add(remote->counters->connected, is_connected ? 1 : -1);
	report_state(remote->host, remote->settings->name, is_connected ? "1" : "0");
}

static bool
has_traffic(const Remote *remote)
{
	return remote->stage >= STAGE_SUBSCRIBING;
}

/* Takes the text. */
static void
set_error(Remote *remote, char *text)
{
	g_free(remote->last_error);
	remote->last_error = text;
	remote->error_ms = vmq_now_ms();
}

static void
take_problem(Remote *remote)
{
	vmq_losses_note(VMQ_LOSS_OF_SERVICE, &(VmqConsumer){"bridge", remote->relay->name, NULL},
	                remote->relay->n_own_drops - remote->n_noted_drops,
	                "\"vibemqctl bridges\" tells why");
	remote->n_noted_drops = remote->relay->n_own_drops;
	if (remote->relay->problem != NULL)
		set_error(remote, g_steal_pointer(&remote->relay->problem));
}

/* ---- sending ---- */

static void
send_all(Remote *remote)
{
	for (SideName side = 0; side < N_SIDES; side++) {
		RelaySide *to = &remote->relay->sides[side];
		VmqBytes due = pace_admit_to(&remote->ends[side].pace, remote->relay, side, vmq_now_ms());

		if (remote->ends[side].stream != NULL && due.size > 0)
			vmq_stream_write(remote->ends[side].stream, due);
		buf_consume(&to->out, due.size);
	}
}

/* The bytes of messages from this side that are not on the line yet. */
static size_t
count_unsent(const Remote *remote, SideName from)
{
	return vmq_stream_get_unsent(remote->ends[1 - from].stream) +
	       buf_size(&remote->relay->sides[1 - from].out) +
	       gate_get_waiting_bytes(remote->traffic->gates[from]);
}

static void
set_paused(End *end, bool is_paused)
{
	if (end->is_paused != is_paused)
		vmq_stream_set_reading(end->stream, !is_paused);
	end->is_paused = is_paused;
}

/* A PUBREL of this broker makes room for the messages that wait, so it has to be read. */
static bool
is_congested(const Remote *remote)
{
	return vmq_stream_get_unsent(remote->ends[SIDE_REMOTE].stream) > UNSENT_BYTES ||
	       (count_unsent(remote, SIDE_LOCAL) > UNSENT_BYTES &&
	        !gate_awaits_pubrel(remote->traffic->gates[SIDE_LOCAL]));
}

static void
on_connected(Remote *remote)
{
	AddressState *state = &remote->states[remote->current];

	g_free(state->last_ip);
	state->last_ip = g_strdup(vmq_stream_get_address(remote->ends[SIDE_REMOTE].stream));
	state->n_attempts = 0;
	vmq_info("bridge", "%s: connected to %s at %s", remote->settings->name,
	         get_address(remote)->url, state->last_ip);
	forget_failures(remote);
	set_stage(remote, STAGE_CONNECTED, CHECK_MS);
	traffic_announce(remote->traffic, remote->will.retain, vmq_now_ms());
	remote->will = handshake_will(remote->settings); /* the broker may take more next time */
}

static void
send_connect(Remote *remote)
{
	if (!sync_may_connect(remote->traffic->sync, vmq_now_ms())) {
		vmq_timer_set(remote->pump, NOTES_POLL_MS);
		return;
	}
	handshake_choose_level(get_level(remote), remote->settings, vmq_now_ms());
	handshake_connect_there(&remote->relay->sides[SIDE_REMOTE].out, remote->settings,
	                        get_level(remote), remote->will,
	                        &remote->relay->sides[SIDE_LOCAL].terms);
	remote->connect_ms = vmq_now_ms();
	set_stage(remote, STAGE_REMOTE, ATTEMPT_MS);
	send_all(remote);
}

/* After each event while messages pass. */
static void
pump(void *data)
{
	Remote *remote = data;

	if (remote->stage == STAGE_OPEN)
		send_connect(remote);
	if (!has_traffic(remote))
		return;

	int next_ms = traffic_pump(remote->traffic, vmq_now_ms());

	if (next_ms >= 0)
		vmq_timer_set(remote->pump, (unsigned) next_ms);
	if (remote->stage == STAGE_SUBSCRIBING && remote->traffic->has_subscribed)
		on_connected(remote);
	take_problem(remote);
	send_all(remote);
	set_paused(&remote->ends[SIDE_LOCAL], is_congested(remote));
}

/* ---- the end of the connections ---- */

static void
close_stream(VmqStream *stream, bool says_goodbye)
{
	static const uint8_t disconnect[] = {MQTT_DISCONNECT << 4, 0};

	if (stream == NULL)
		return;
	if (says_goodbye)
		vmq_stream_write(stream, (VmqBytes){disconnect, sizeof(disconnect)});
	vmq_stream_flush(stream);
	vmq_stream_free(stream);
}

/* `side` has ended its connection. Returns whether a message or a subscription may be the reason. */
static bool
close_ends(Remote *remote, SideName side, Blame blame)
{
	Buf *held = &remote->relay->sides[SIDE_REMOTE].out;

	if (side == SIDE_LOCAL)
		sync_withdraw(remote->traffic->sync);
	send_all(remote);
	pace_keep_endings(held);
	if (remote->ends[SIDE_REMOTE].stream != NULL && buf_size(held) > 0)
		vmq_stream_write(remote->ends[SIDE_REMOTE].stream, buf_bytes(held));
	take_problem(remote);
	lookup_cancel(g_steal_pointer(&remote->lookup));
	close_stream(g_steal_pointer(&remote->ends[SIDE_LOCAL].stream), true);
	/* Without DISCONNECT, the will sets the state topic. */
	close_stream(g_steal_pointer(&remote->ends[SIDE_REMOTE].stream),
	             remote->stage >= STAGE_REMOTE && remote->settings->state_topic == NULL);
	remote->ends[SIDE_LOCAL].is_paused = false;
	remote->ends[SIDE_LOCAL].n_skipped = remote->ends[SIDE_REMOTE].n_skipped = 0;
	return traffic_end(remote->traffic, side, blame, vmq_now_ms());
}

static unsigned
keep_gap(const Remote *remote, unsigned wait_ms)
{
	int64_t gap_ms = remote->connect_ms + CONNECT_GAP_MS -
	                 proof_get_delay_ms(remote->settings) - vmq_now_ms();

	return remote->connect_ms != 0 && gap_ms > wait_ms ? (unsigned) gap_ms : wait_ms;
}

/* The bridges of several nodes, or to several brokers, should not all come back at the same moment. */
static void
wait_for_retry(Remote *remote, bool is_soon)
{
	if (is_soon || remote->retry_ms == 0)
		remote->retry_ms = RETRY_MIN_MS;

	bool     is_round_over = remote->n_failures % remote->settings->n_addresses == 0;
	unsigned most_ms = is_round_over ? remote->retry_ms : RETRY_MIN_MS;
	unsigned wait_ms = most_ms / 2 + (unsigned) g_random_int_range(0, (gint32) most_ms / 2 + 1);

	set_stage(remote, STAGE_WAITING, keep_gap(remote, wait_ms));
	if (is_round_over)
		remote->retry_ms = MIN(remote->retry_ms * 2, RETRY_MAX_MS);
}

static void
fail_at(Remote *remote, SideName side, Blame blame, const char *why)
{
	bool was_connected = remote->stage == STAGE_CONNECTED;
	bool was_stable = was_connected && vmq_now_ms() - remote->changed_ms > remote->retry_ms;
	bool moves_on = remote->settings->n_addresses > 1 && side == SIDE_REMOTE &&
	                remote->stage >= STAGE_DIALING;
	AddressState *state = &remote->states[remote->current];

	if (was_connected || g_strcmp0(why, state->last_why) != 0)
		vmq_warn("bridge", "%s: %s %s: %s; until it is connected, messages are %s",
		         remote->settings->name,
		         was_connected ? "lost the connection to" : "cannot connect to",
		         get_address(remote)->url, why,
		         remote->settings->is_clean ? "lost (clean_session)" : "queued");
	else
		vmq_debug("bridge", "%s: still not connected: %s", remote->settings->name, why);
	g_free(state->last_why);
	state->last_why = g_strdup(why);
	vmq_counter_add(remote->counters->failures, 1);

	bool has_suspect = close_ends(remote, side, blame);

	if (moves_on) {
		set_error(remote,
		          g_strconcat(get_address(remote)->url, ": ", state->last_why, NULL));
		remote->current = (remote->current + 1) % remote->settings->n_addresses;
		remote->n_failures++;
	} else {
		set_error(remote, g_strdup(state->last_why));
		remote->n_failures = 0;
	}
	take_problem(remote); /* a refusal that this end has proved says more */
	wait_for_retry(remote, was_stable || has_suspect);
}

/* The bridge gives up the attempt, or the connections. */
static void
fail(Remote *remote, const char *why)
{
	fail_at(remote, SIDE_REMOTE, BLAME_NONE, why);
}

/* One of the brokers has closed its connection. */
static void
on_end(End *end, Blame blame, const char *why)
{
	g_autofree char *text =
		g_strconcat("this broker closed the connection inside: ", why, NULL);

	fail_at(end->remote, end->side, blame, end->side == SIDE_LOCAL ? text : why);
}

/* ---- packets ---- */

static void connect_remote(Remote *remote);

/* Nodes of one broker share the session, so its absence can reveal a wrong list of addresses. */
static void
check_session(Remote *remote, bool is_present)
{
	const RemoteSettings *settings = remote->settings;

	if (!is_present && !settings->is_clean && remote->accepted_at >= 0 &&
	    remote->accepted_at != (int) remote->current)
		vmq_warn("bridge",
		         "%s: %s lacks the session from %s, so messages that waited there do not "
		         "arrive; the broker has lost it, or the addresses are not nodes of one "
		         "broker",
		         settings->name, get_address(remote)->url,
		         settings->addresses[remote->accepted_at].url);
	remote->accepted_at = (int) remote->current;
}

static void
on_connack(End *end, const MqttConnack *connack)
{
	Remote     *remote = end->remote;
	bool        is_local = end->side == SIDE_LOCAL;
	BrokerTerms terms;

	if (remote->stage != (is_local ? STAGE_LOCAL : STAGE_REMOTE)) {
		fail(remote, "a second CONNACK");
		return;
	}

	bool is_accepted = !vmq_reason_is_failure(connack->reason);
	bool is_unused = !is_local && handshake_answered(get_level(remote), remote->settings,
	                                                 connack->reason, vmq_now_ms());

	if (!is_local)
		sync_answered(remote->traffic->sync, is_accepted && !connack->session_present);
	if (!is_local && is_accepted)
		check_session(remote, connack->session_present);
	if (is_accepted) { /* even if the connection is not used, it tells of a lost session */
		terms = is_local ? handshake_terms_here(connack)
		                 : handshake_terms_there(connack, remote->settings,
		                                         get_level(remote));
		relay_set_terms(remote->relay, end->side, &terms);
	}
	if (!is_local && handshake_adapt_will(&remote->will, connack->reason)) {
		vmq_warn("bridge",
		         "%s: the will for state_topic is refused: %s; trying without that",
		         remote->settings->name, vmq_reason_name(connack->reason));
		is_unused = true;
	}
	if (is_unused) {
		close_ends(remote, SIDE_REMOTE, BLAME_NONE);
		wait_for_retry(remote, true);
	} else if (!is_accepted) {
		g_autofree char *why =
			g_strconcat(is_local ? "this broker refuses the bridge: " : "",
		                    vmq_reason_name(connack->reason), NULL);

		fail(remote, why);
	} else if (is_local) {
		set_stage(remote, STAGE_LOCAL_ACKS, ATTEMPT_MS);
	} else {
		keep_alive_begin(&remote->keep_alive);
		traffic_begin(remote->traffic, vmq_now_ms());
		set_stage(remote, STAGE_SUBSCRIBING, CHECK_MS);
		pump(remote);
	}
}

static void
leave_to_other_node(Remote *remote)
{
	if (remote->stage >= STAGE_LOCAL)
		vmq_info("bridge", "%s: another node connects to %s from now on",
		         remote->settings->name, get_address(remote)->url);
	close_ends(remote, SIDE_LOCAL, BLAME_NONE);
	sync_forget(remote->traffic->sync);
	remote->has_subacks = false;
	set_stage(remote, STAGE_ELSEWHERE, CHECK_MS);
}

static void
on_disconnect(End *end, VmqReason reason)
{
	if (end->side == SIDE_LOCAL && reason == VMQ_REASON_SERVER_SHUTTING_DOWN) {
		close_ends(end->remote, SIDE_LOCAL, BLAME_NONE);
		set_stage(end->remote, STAGE_WAITING, RETRY_MAX_MS);
	} else if (end->side == SIDE_LOCAL && reason == VMQ_REASON_SESSION_TAKEN_OVER &&
	           vmq_choose_node(end->remote->settings->name) != VMQ_NEXT) {
		leave_to_other_node(end->remote); /* which may die before the next check */
	} else {
		on_end(end, handshake_blame(reason), vmq_reason_name(reason));
	}
}

static void
on_packet(End *end, const MqttPacket *packet)
{
	Remote     *remote = end->remote;
	const char *why = NULL;

	if (packet->type == MQTT_CONNACK) {
		on_connack(end, &packet->connack);
	} else if (packet->type == MQTT_DISCONNECT) {
		on_disconnect(end, packet->disconnect.reason);
	} else if (!has_traffic(remote)) {
		why = "a packet before CONNACK";
	} else if (packet->type == MQTT_PUBLISH && packet->publish.qos == 0 &&
	           count_unsent(remote, end->side) > MAX_UNSENT_BYTES) {
		Message message = message_from_publish(&packet->publish);

		relay_drop(remote->relay, end->side, &message, "it has QoS 0, and too many wait");
	} else {
		why = traffic_receive(remote->traffic, end->side, packet, vmq_now_ms());
	}
	if (why != NULL)
		fail(remote, why);
}

/*
 * Handles the first packet, and returns its size; 0: it is incomplete. A message that breaks the rules of
 * MQTT would come again on each connection, so it is acknowledged if that is possible. Of one that is too
 * large only the beginning is read, so the size can exceed that of `bytes`.
 */
static size_t
read_packet(End *end, VmqBytes bytes)
{
	Remote          *remote = end->remote;
	uint8_t          protocol = end->side == SIDE_LOCAL ? MQTT_V5 : remote->settings->protocol;
	MqttPacket       packet;
	Message          message;
	size_t           used;
	VmqReason        reason;
	uint32_t         most = remote->relay->sides[SIDE_LOCAL].terms.max_packet_size;
	MqttDecodeStatus status = mqtt_decode_from_server(
		bytes, protocol, end->side == SIDE_REMOTE ? most + SHRINKS_BYTES : 0, &packet,
		&used, &reason);

	if (status == MQTT_DECODED) {
		on_packet(end, &packet);
		return used;
	}
	if (status == MQTT_BAD && packet.type == MQTT_PUBLISH && has_traffic(remote))
		status = message_salvage(bytes, &message, &used);
	if (status == MQTT_NEED_MORE)
		return 0;
	if (status == MQTT_DECODED && reason == VMQ_REASON_PACKET_TOO_LARGE &&
	    vmq_topic_is_valid(message.topic)) {
		message.is_too_large = true;
		message.payload = vmq_bytes("(too large)");
		traffic_take(remote->traffic, end->side, message, vmq_now_ms());
		return used;
	}

	g_autofree char *why = g_strdup_printf(
		"bad %s packet: its %s %s%s", mqtt_type_name(packet.type), packet.fault.part,
		packet.fault.problem,
		remote->stage == STAGE_REMOTE ? handshake_advise(packet.type, protocol) : "");

	if (status == MQTT_DECODED) {
		sync_count(remote->traffic->sync, end->side, &message);
		relay_drop(remote->relay, end->side, &message, why);
		return used;
	}
	fail(remote, why);
	return bytes.size;
}

/* From this broker nothing but CONNACK is read before the other one is ready. */
static bool
may_read(const End *end)
{
	return end->stream != NULL &&
	       (end->side == SIDE_REMOTE || end->remote->stage == STAGE_LOCAL ||
	        has_traffic(end->remote));
}

static size_t
on_bytes(void *data, VmqBytes bytes)
{
	End   *end = data;
	size_t at = end->n_skipped, used = 1;

	while (used > 0 && at < bytes.size && may_read(end)) {
		used = read_packet(end, (VmqBytes){bytes.data + at, bytes.size - at});
		at += used;
	}
	end->n_skipped = at - MIN(at, bytes.size);
	at -= end->n_skipped;
	if (at > 0 && end->side == SIDE_REMOTE)
		keep_alive_note_packet(&end->remote->keep_alive);
	if (end->remote->stage == STAGE_LOCAL_ACKS &&
	    traffic_finds_subacks(end->remote->traffic,
	                          (VmqBytes){bytes.data + at, bytes.size - at}))
		connect_remote(end->remote);
	pump(end->remote);
	return at;
}

static void
on_closed(void *data, const char *why)
{
	End             *end = data;
	Remote          *remote = end->remote;
	bool             is_unanswered = end->side == SIDE_REMOTE && remote->stage == STAGE_REMOTE;
	g_autofree char *text =
		g_strconcat(why, is_unanswered ? handshake_advise_will(remote->will) : "", NULL);

	if (is_unanswered)
		handshake_closed(get_level(remote), remote->settings);
	on_end(end, end->side == SIDE_REMOTE ? BLAME_CLOSED : BLAME_NONE, text);
}

static void
on_open(void *data)
{
	Remote *remote = ((End *) data)->remote;

	set_stage(remote, STAGE_OPEN, ATTEMPT_MS);
	send_connect(remote);
}

static void
on_drained(void *data)
{
	const End *end = data;

	if (end->remote->ends[SIDE_LOCAL].is_paused)
		pump(end->remote);
}

static const VmqStreamEvents events = {
	.on_bytes = on_bytes,
	.on_connected = on_open,
	.on_closed = on_closed,
	.on_drained = on_drained,
};

/* ---- connecting ---- */

static void
on_found(const GPtrArray *addresses, const char *why, void *data)
{
	Remote *remote = data;
	End    *end = &remote->ends[SIDE_REMOTE];
	g_autoptr(GError) error = NULL;

	remote->lookup = NULL;
	if (addresses->len == 0) {
		fail(remote, why);
		return;
	}

	AddressState *state = &remote->states[remote->current];
	unsigned      turn = 0;

	for (unsigned i = 0; i < addresses->len; i++)
		if (g_strcmp0(addresses->pdata[i], state->last_ip) == 0)
			turn = i;
	turn = (turn + state->n_attempts++) % addresses->len;

	end->stream = vmq_stream_connect(addresses->pdata[turn], &events, end, &error);
	if (end->stream == NULL) {
		fail(remote, error->message);
	} else if (get_address(remote)->tls != NULL) {
		vmq_stream_start_tls(end->stream, get_address(remote)->tls, VMQ_TLS_CONNECT);
		vmq_stream_set_handshake_timeout(end->stream, ATTEMPT_MS);
	}
}

static void
connect_remote(Remote *remote)
{
	remote->has_subacks = true;
	traffic_unsubscribe_here(remote->traffic);
	set_paused(&remote->ends[SIDE_LOCAL], true);
	set_stage(remote, STAGE_DIALING, ATTEMPT_MS);
	remote->lookup =
		lookup_new(get_address(remote)->host, get_address(remote)->port, on_found, remote);
}

static void
begin_attempt(Remote *remote)
{
	End *end = &remote->ends[SIDE_LOCAL];
	g_autoptr(GError) error = NULL;

	set_stage(remote, STAGE_LOCAL, ATTEMPT_MS);
	end->stream = vmq_stream_connect_inside(&events, end, &error);
	if (end->stream == NULL) {
		fail(remote, error->message);
		return;
	}
	handshake_connect_here(&remote->relay->sides[SIDE_LOCAL].out, remote->settings->name,
	                       remote->settings->is_clean);
	traffic_subscribe_here(remote->traffic, vmq_now_ms());
	send_all(remote);
}

/* ---- while it is connected ---- */

/* Returns NULL, or why the connections must be closed. */
static const char *
check_connection(Remote *remote)
{
	const char *why = keep_alive_check(&remote->keep_alive, remote->ends[SIDE_REMOTE].stream,
	                                   remote->traffic);

	return why != NULL ? why : traffic_check(remote->traffic, vmq_now_ms());
}

static void
on_timer(void *data)
{
	Remote     *remote = data;
	const char *why;

	if (vmq_choose_node(remote->settings->name) == VMQ_DENY) {
		leave_to_other_node(remote);
	} else if (remote->stage < STAGE_LOCAL) {
		if (remote->stage == STAGE_ELSEWHERE) { /* the other node has run it until now */
			sync_forget(remote->traffic->sync);
			relay_forget(remote->relay);
		}
		begin_attempt(remote);
	} else if (!has_traffic(remote)) {
		fail(remote, remote->stage < STAGE_DIALING ? "this broker does not answer"
		                                           : "it does not answer");
	} else if ((why = check_connection(remote)) != NULL) {
		fail(remote, why);
	} else {
		vmq_timer_set(remote->timer, CHECK_MS);
		report_local_state(remote->traffic, remote->stage == STAGE_CONNECTED);
		pump(remote);
	}
}

void
remote_choose_again(Remote *remote)
{
	if (remote->stage == STAGE_ELSEWHERE)
		on_timer(remote);
}

Queueing
remote_get_queueing(const Remote *remote)
{
	if (subscriptions_are_none(remote->traffic->subscriptions[SIDE_LOCAL]))
		return QUEUEING_NEEDLESS;
	if (remote->has_subacks)
		return QUEUEING_HERE;
	return vmq_choose_node(remote_name(remote)) == VMQ_DENY ? QUEUEING_ELSEWHERE
	                                                        : QUEUEING_SOON;
}

/* ---- creating ---- */

Remote *
remote_new(VmqHost *host, RemoteSettings *settings, const BridgeCounters *counters)
{
	Remote *remote = g_new0(Remote, 1);

	remote->host = host;
	remote->settings = settings;
	remote->states = g_new0(AddressState, settings->n_addresses);
	remote->accepted_at = -1;
	remote->will = handshake_will(settings);
	remote->counters = counters;
	remote->relay =
		relay_new(settings->name, settings->topics, counters->sent, counters->dropped);
	remote->relay->n_undeferred = counters->undeferred;
	remote->relay->n_adapted = counters->adapted;
	remote->relay->n_delayed = counters->delayed;
	remote->traffic = traffic_new(host, settings, remote->relay);
	for (SideName side = 0; side < N_SIDES; side++)
		remote->ends[side] = (End){.remote = remote, .side = side};
	remote->timer = vmq_timer_new(on_timer, remote);
	remote->pump = vmq_timer_new(pump, remote);
	remote->changed_ms = vmq_now_ms();
	if (settings->password_doubt != NULL)
		vmq_warn("bridge", "%s: %s", settings->name, settings->password_doubt);
	report_state(host, settings->name, "0");
	if (vmq_choose_node(settings->name) != VMQ_DENY) /* a crash may have left "1" */
		report_local_state(remote->traffic, false);
	vmq_timer_set(remote->timer, 0);
	return remote;
}

/* With a new password, say, it is still known which broker has changed a retained message. */
static Remote *
replace(Remote *old, RemoteSettings *settings)
{
	Remote *remote = remote_new(old->host, settings, old->counters);

	for (unsigned i = 0; i < settings->n_addresses && has_traffic(old); i++)
		if (g_str_equal(settings->addresses[i].url, get_address(old)->url))
			remote->current = i;
	remote->states[remote->current].last_ip = g_strdup(old->states[old->current].last_ip);
	close_ends(old, SIDE_LOCAL, BLAME_NONE);
	if (g_str_equal(settings->route_checksum, old->settings->route_checksum))
		sync_inherit(remote->traffic->sync, old->traffic->sync);
	remote->connect_ms = old->connect_ms;
	vmq_timer_set(remote->timer, keep_gap(remote, 0));
	remote_free(old);
	return remote;
}

Remote *
remote_reload(Remote *remote, RemoteSettings *settings)
{
	RemoteAddress *old_addresses = remote->settings->addresses;

	if (!g_str_equal(settings->checksum, remote->settings->checksum))
		return replace(remote, settings);
	/* The addresses are the same, but the authorities of the system may have changed. */
	remote->settings->addresses = settings->addresses;
	settings->addresses = old_addresses;
	remote_settings_free(settings);
	for (SideName side = 0; side < N_SIDES; side++)
		subscriptions_retry_now(remote->traffic->subscriptions[side]);
	if (remote->stage == STAGE_WAITING) {
		remote->retry_ms = 0;
		vmq_timer_set(remote->timer, keep_gap(remote, 0));
	}
	return remote;
}

void
remote_free(Remote *remote)
{
	if (remote == NULL)
		return;
	close_ends(remote, SIDE_LOCAL, BLAME_NONE);
	if (remote->stage == STAGE_CONNECTED)
		set_stage(remote, STAGE_WAITING, 0);
	vmq_timer_free(remote->timer);
	vmq_timer_free(remote->pump);
	traffic_free(remote->traffic);
	relay_free(remote->relay);
	forget_failures(remote);
	for (unsigned i = 0; i < remote->settings->n_addresses; i++)
		g_free(remote->states[i].last_ip);
	g_free(remote->states);
	remote_settings_free(remote->settings);
	g_free(remote->last_error);
	g_free(remote);
}

/* ---- for operators ---- */

const char *
remote_name(const Remote *remote)
{
	return remote->settings->name;
}

int64_t
remote_get_outage_ms(const Remote *remote)
{
	return 1u << remote->stage & TO_SERVED ? 0 : vmq_now_ms() - remote->changed_ms;
}

void
remote_describe(const Remote *remote, int64_t backlog, VmqAnswer *answer)
{
	report_line(remote->traffic, get_address(remote), stages[remote->stage].name,
	            vmq_now_ms() - remote->changed_ms, backlog, answer);
	if (remote->last_error == NULL)
		return;
	vmq_answer_number(answer, "error_ago_s", (vmq_now_ms() - remote->error_ms) / 1000);
	vmq_answer_text(answer, "last_error", remote->last_error);
}
