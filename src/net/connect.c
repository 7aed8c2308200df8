/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connect.c - a client that the plugins allow to connect
 *
 * Its connection moves to the client's worker. There a plugin may first end connections of the same
 * client at other nodes. Then it is attached to the session, and sends CONNACK.
 */
#include "net/conn_priv.h"

#include "base/container.h"
#include "core/common/core.h"
#include "core/common/hooks.h"
#include "core/memory/memory.h"
#include "core/memory/reserve.h"
#include "core/sink.h"
#include "mqtt/encode.h"
#include "net/listener/mount.h"
#include "session/inspect.h"
#include "session/rights/rights.h"
#include "session/session.h"

#include <vibemq/hash.h>
#include <vibemq/log.h>

/* ---- CONNACK ---- */

/*
 * Replaces "%c" by the client identifier and "%%" by "%". NULL if the client identifier has
 * characters that are special in topics.
 */
static char *
expand_pattern(const char *pattern, const char *client_id)
{
	GString *text = g_string_new(NULL);
	bool     is_valid = true;

	for (const char *at = pattern; *at != '\0'; at++) {
		if (at[0] == '%' && at[1] == 'c') {
			g_string_append(text, client_id);
			is_valid &= strpbrk(client_id, "/+#") == NULL;
		} else {
			g_string_append_c(text, *at);
		}
		if (*at == '%')
			at++;
	}
	return g_string_free(text, !is_valid);
}

/* This is the last property, because it is left out if the packet would be too large. */
static void
append_response_info(const Conn *conn, const char *pattern, Buf *out)
{
	g_autofree char *text = expand_pattern(pattern, conn->client.id);

	if (text != NULL && strlen(text) <= MQTT_MAX_STRING &&
	    buf_size(out) + strlen(text) + PACKET_OVERHEAD <= conn->max_packet_size)
		mqtt_property_append_string(out, MQTT_PROP_RESPONSE_INFO, vmq_bytes(text));
}

/* Clients assume that a feature is available unless they are told otherwise. */
static void
append_if_unavailable(Buf *out, MqttPropertyId id, bool is_available)
{
	if (!is_available)
		mqtt_property_append_u8(out, id, 0);
}

/* Tells the client what differs from its request or from the defaults (MQTT 5.0, 3.2.2.3). */
static void
append_properties(const Conn *conn, const ConnectRequest *request, Buf *out)
{
	const char *response_info = core_limits()->response_information;
	uint32_t    expiry_s = session_get_expiry(conn->session);
	uint32_t    receive_maximum = session_get_receive_maximum(conn->session);

	if (expiry_s != request->expiry_s)
		mqtt_property_append_u32(out, MQTT_PROP_SESSION_EXPIRY, expiry_s);
	if (receive_maximum < UINT16_MAX)
		mqtt_property_append_u16(out, MQTT_PROP_RECEIVE_MAXIMUM,
		                         (uint16_t) receive_maximum);
	if (conn->max_qos < 2) /* [MQTT-3.2.2-9] */
		mqtt_property_append_u8(out, MQTT_PROP_MAXIMUM_QOS, conn->max_qos);
	append_if_unavailable(out, MQTT_PROP_RETAIN_AVAILABLE, conn->may_retain);
	append_if_unavailable(out, MQTT_PROP_WILDCARD_AVAILABLE, conn->may_use_wildcards);
	append_if_unavailable(out, MQTT_PROP_SUBSCRIPTION_ID_AVAILABLE,
	                      conn->may_use_subscription_ids);
	append_if_unavailable(out, MQTT_PROP_SHARED_AVAILABLE, conn->may_share);
	mqtt_property_append_u32(out, MQTT_PROP_MAXIMUM_PACKET_SIZE, conn->max_packet_in);
	if (request->has_assigned_id)
		mqtt_property_append_string(out, MQTT_PROP_ASSIGNED_CLIENT_ID,
		                            vmq_bytes(conn->client.id));
	if (conn->alias_maximum > 0)
		mqtt_property_append_u16(out, MQTT_PROP_TOPIC_ALIAS_MAXIMUM, conn->alias_maximum);
	if (conn->keep_alive_s != request->keep_alive_s)
		mqtt_property_append_u16(out, MQTT_PROP_SERVER_KEEP_ALIVE, conn->keep_alive_s);
	if (conn->rare->auth_method != NULL) /* [MQTT-4.12.0-5], [MQTT-4.12.0-6] */
		mqtt_property_append_string(out, MQTT_PROP_AUTH_METHOD,
		                            vmq_bytes(conn->rare->auth_method));
	if (conn->rare->auth_reply != NULL) {
		gsize          size;
		const uint8_t *data = g_bytes_get_data(conn->rare->auth_reply, &size);

		mqtt_property_append_string(out, MQTT_PROP_AUTH_DATA, (VmqBytes){data, size});
	}
	if (request->wants_response_info && response_info != NULL) /* [MQTT-3.1.2-28] */
		append_response_info(conn, response_info, out);
}

/* False if CONNACK is too large for the client. */
static bool
send_connack(Conn *conn, const ConnectRequest *request, bool session_present)
{
	MqttConnack connack = {.reason = VMQ_REASON_SUCCESS, .session_present = session_present};
	Buf         packet = worker_take_buf(worker_here()), properties = {0};

	if (conn->client.protocol == MQTT_V5)
		append_properties(conn, request, &properties);
	connack.properties.raw = buf_bytes(&properties);
	mqtt_encode_connack(&packet, conn->client.protocol, &connack);
	buf_free(&properties);
	if (conn->rare->auth_reply != NULL)
		g_clear_pointer(&conn_change_rare(conn)->auth_reply, g_bytes_unref);
	return conn_send_connack(conn, &packet, !session_present);
}

/* ---- the session ---- */

static SessionOwner
get_owner(const Conn *conn)
{
	const char *mount = client_is_inside(&conn->client) ? g_intern_static_string(INSIDE_MOUNT)
	                                                    : conn->mount;

	return (SessionOwner){conn->client.id, mount, conn->client.username};
}

/* Some answers to the client may leave now. The first one is CONNACK. */
static void
on_safe(JournalWait *wait)
{
	Conn *conn = container_of(wait, Conn, wait);

	if (!conn_release_held(conn))
		return;
	if (pause_has(conn->paused, PAUSE_HELD))
		conn_resume(conn, PAUSE_HELD);
	if (pause_has(conn->paused, PAUSE_JOURNAL)) {
		conn_resume(conn, PAUSE_JOURNAL);
		session_resume(conn->session);
	} else {
		session_pump(conn->session);
	}
}

static bool
is_held_up(void *data)
{
	const Conn *conn = data;

	return pause_stops_keep_alive(conn->paused) || pause_has_just_ended(conn->rare->watch) ||
	       buf_bytes(&conn->held).size > 0;
}

static int64_t
get_silence_ms(void *data)
{
	const Conn *conn = data;

	return conn->keep_alive_s != 0 ? vmq_now_ms() - conn->last_seen_ms : 0;
}

static void
on_set_throttled(void *conn, bool is_throttled)
{
	if (is_throttled)
		conn_pause(conn, PAUSE_THROTTLED);
	else
		conn_resume(conn, PAUSE_THROTTLED);
}

static void
on_close(void *conn, VmqReason reason, const char *why)
{
	conn_close_later(conn, reason, why);
}

/*
 * Two devices with one client identifier close each other's connection for ever. Each worker remembers how often
 * that has lately happened to a client; another one at the same place of the table begins the count anew.
 */
#define RIVALS_TIMES 5
#define RIVALS_MS    300000

static _Thread_local struct {
	guint    hash; /* of the client identifier */
	unsigned n;
	int64_t  first_ms;
} evicted[64];

static void
warn_of_rivals(const VmqClient *client)
{
	guint    hash = vmq_str_hash(client->id);
	unsigned i = hash % G_N_ELEMENTS(evicted);

	if (evicted[i].hash != hash || vmq_now_ms() - evicted[i].first_ms > RIVALS_MS) {
		evicted[i].hash = hash;
		evicted[i].n = 0;
		evicted[i].first_ms = vmq_now_ms();
	}
	if (++evicted[i].n == RIVALS_TIMES)
		vmq_warn(
			"conn",
			"client=%s has connected again %d times in five minutes, and each time its "
			"older connection was closed, the last one from %s: two devices may have "
			"the same client identifier, or its network fails",
			client->id, RIVALS_TIMES, client->address);
}

#define TAKEN_OVER "its client connected again"

static void
on_evict(void *data)
{
	Conn *conn = data;

	warn_of_rivals(&conn->client);
	conn_close_unread(conn, VMQ_REASON_SESSION_TAKEN_OVER, TAKEN_OVER);
}

static void
on_review(void *data)
{
	Conn *conn = data;

	if (conn->session != NULL) /* else it is being closed */
		inquiry_revalidate(conn_get_inquiry(conn), conn->session);
}

static uint32_t
get_max_packet(void *data)
{
	const Conn *conn = data;

	return conn->max_packet_size != UINT32_MAX ? conn->max_packet_size : 0;
}

static const SessionOutlet outlet = {
	.publish = conn_send_publish,
	.pubrel = conn_send_pubrel,
	.has_room = conn_has_room,
	.is_nearly_empty = conn_is_nearly_empty,
	.get_unread = conn_get_unread,
	.get_waiting = conn_get_waiting,
	.set_throttled = on_set_throttled,
	.is_held_up = is_held_up,
	.get_max_packet = get_max_packet,
	.get_silence_ms = get_silence_ms,
	.close = on_close,
	.hook_publish = conn_hook_publish,
	.review = on_review,
	.evict = on_evict,
};

/* The other broker has accepted the message already. This still fits into a frame between nodes. */
#define BRIDGE_PACKET_BYTES (15 * 1024 * 1024)

/* Copies limits that stay the same for this connection: a reload changes them for later ones. */
static void
set_limits(Conn *conn, const ConnectRequest *request)
{
	const Limits          *limits = core_limits();
	const ListenerOptions *options = listener_options(conn->listener);
	uint32_t               keep_alive_s = request->keep_alive_s;
	uint32_t alias_maximum_out = MIN(request->alias_maximum, options->topic_alias_maximum_out);

	/* Some clients refuse a Maximum Packet Size above the largest Remaining Length. */
	conn->max_packet_in = MIN(limits->max_packet_size, MQTT_MAX_REMAINING);
	if (limits->is_packet_default && client_is_inside(&conn->client) && !conn_is_export(conn))
		conn->max_packet_in = BRIDGE_PACKET_BYTES;
	conn->alias_maximum =
		(uint16_t) MIN(options->topic_alias_maximum, limits->topic_alias_maximum);
	conn->alias_maximum_out = (uint16_t) MIN(alias_maximum_out, limits->topic_alias_maximum);
	conn->max_qos = MIN(options->max_qos, limits->max_qos);
	if (conn_is_export(conn))
		conn->max_qos = 1;
	conn->may_retain = limits->retained_available;
	conn->may_use_wildcards = limits->wildcard_available;
	conn->may_share = limits->shared_available;
	conn->may_use_subscription_ids = limits->subscription_id_available;
	/* Only MQTT 5 can tell a client to use another keep alive. 0 is the longest: none. */
	if (conn->client.protocol == MQTT_V5 && limits->keep_alive_max_s != 0 &&
	    (keep_alive_s == 0 || keep_alive_s > limits->keep_alive_max_s))
		keep_alive_s = MIN(limits->keep_alive_max_s, UINT16_MAX);
	conn->keep_alive_s = (uint16_t) keep_alive_s;
	if (keep_alive_s == 0)
		stream_use_tcp_keepalive(conn->stream);
}

/* Whether the client can have a session; else it is denied. */
static bool
check_session(Conn *conn, const SessionOwner *owner)
{
	/* The connection was moving here when this worker closed all others. */
	if (conn_stop_reason() != VMQ_REASON_SUCCESS) {
		conn_set_outage(conn, OUTAGE_STOP);
		conn_deny(conn, conn_stop_reason(), "the broker is stopping");
		return false;
	}
	if (conn_close_if_cut_off(conn) || conn_close_if_shut_out(conn) ||
	    conn_close_if_banned(conn, conn->mount))
		return false;
	if (journal_is_full() &&
	    session_needs_disk(owner, conn->request->clean_start, conn->request->expiry_s)) {
		conn_set_outage(conn, OUTAGE_DISK);
		conn_deny(conn, VMQ_REASON_QUOTA_EXCEEDED,
		          "the disk is full, and its session would have to be written");
		return false;
	}
	return true;
}

/* NULL: the client may begin a session. */
static const char *
explain_no_session(const Conn *conn)
{
	if (memory_is_tight())
		return "this node takes no new sessions, because it uses 90 % of "
		       "limits.memory_limit: add nodes, or raise the limit";
	if (conn->request->expiry_s == 0)
		return NULL;
	if (reserve_level == RESERVE_OVER)
		return "this node takes no new persistent sessions, because it uses " RESERVE_NAME
		       ": add nodes, or raise the limit";
	if (memory_stops_growth(GROWTH_SESSIONS))
		return "this node takes no new persistent sessions, because it is near "
		       "limits.memory_limit: \"vibemqctl health\" says what takes the memory";
	return NULL;
}

/* A node that is nearly full serves only the sessions that there are. */
static bool
deny_if_full(Conn *conn, const SessionOwner *owner)
{
	const char *why = explain_no_session(conn);
	bool        has_session;

	if (why == NULL || client_is_inside(&conn->client) ||
	    !session_is_claimable(owner, &has_session) || has_session)
		return false;
	vmq_counter_add(core.counters.refused_memory, 1);
	conn_set_outage(conn, OUTAGE_MEMORY);
	conn_deny(conn, VMQ_REASON_QUOTA_EXCEEDED, why);
	return true;
}

static void
deny_other_user(Conn *conn)
{
	conn_deny(conn, VMQ_REASON_CLIENT_ID_NOT_VALID,
	          "the session with its client identifier belongs to another user name; "
	          "\"vibemqctl kick ID --end-session\" ends it; for users of tokens or an "
	          "HTTP service, see replace_idle_sessions in vibemq-auth(7)");
}

/*
 * Ends the session if its client comes by another listener and may not have all subscriptions there. Otherwise
 * anybody who knows the client identifier could read messages. Returns whether the session is still present.
 */
static bool
end_forbidden(Conn *conn, const SessionOwner *owner)
{
	/* The listener is not the cause if the client may read nothing at its former one either. */
	if (session_find_forbidden(conn->session, &conn->client) == NULL ||
	    rights_holds_messages(conn->session))
		return true;
	session_leave_forbidden(conn->session, &conn->client);

	const char *filter = session_find_forbidden(conn->session, &conn->client);
	bool        present = true;

	if (filter == NULL)
		return true;
	vmq_warn_limited(
		1000, "conn",
		"client=%s: its session ends, and %u messages that waited are lost, because the "
		"client may not subscribe to filter=%s at listener %s, and the session is from "
		"another one",
		conn->client.id, session_inspect(conn->session).n_queued, filter,
		conn->client.listener);
	conn->session = session_claim(owner, true, &present);
	return present;
}

/*
 * MQTT 3 cannot tell how many messages a client takes. A bridge of mosquitto takes 20 with QoS 2 by
 * default, and discards further ones. It does not always say that it is a bridge.
 */
#define MQTT3_QOS2_MAXIMUM 20

static uint16_t
get_qos2_maximum(const Conn *conn)
{
	bool is_limited = conn->is_bridge || session_limits(conn->session)->is_inflight_default;

	return conn->client.protocol < MQTT_V5 && is_limited ? MQTT3_QOS2_MAXIMUM : 0;
}

/* On the worker of the client. */
static void
attach_session(Conn *conn)
{
	SessionOwner owner = get_owner(conn);
	bool         present;

	if (!check_session(conn, &owner))
		return;
	/* The claim has shown whether another node had a session. Clean Start is refused before it. */
	if (!conn->request->clean_start && deny_if_full(conn, &owner))
		return;
	conn->session = session_claim(&owner, conn->request->clean_start, &present);
	if (conn->session == NULL) {
		deny_other_user(conn);
		return;
	}

	if (conn->request->ends_durable)
		session_await_journal(conn->session);
	if (present)
		present = end_forbidden(conn, &owner);

	g_autoptr(ConnectRequest) request = g_steal_pointer(&conn->request);
	SessionTerms terms = {.client = &conn->client,
	                      .expiry_s = request->expiry_s,
	                      .receive_maximum = request->receive_maximum,
	                      .has_receive_maximum = request->has_receive_maximum,
	                      .qos2_maximum = get_qos2_maximum(conn),
	                      .will = g_steal_pointer(&request->will)};

	if (conn->claim != NULL && conn->claim->claim.get_stamp != NULL)
		terms.stamp = conn->claim->claim.get_stamp(conn->claim->claim.data);
	terms.is_clean = request->clean_start;
	conn->wait.on_safe = on_safe;
	set_limits(conn, request);
	session_attach(conn->session, conn, &outlet, &terms);
	stream_set_max_read(conn->stream, SIZE_MAX);
	stream_forget_address(conn->stream);
	conn_set_state(conn, CONN_ACTIVE);
	if (!send_connack(conn, request, present)) {
		conn_close(conn, VMQ_REASON_SUCCESS,
		           "its Maximum Packet Size is smaller than CONNACK");
		return;
	}
	conn->last_seen_ms = conn->client.connected_ms = vmq_now_ms();
	conn_set_timer(conn);
	vmq_counter_add(core.counters.connects, 1);
	conn_log_connected(conn, present);
	if (trace_is_on())
		conn_trace_connected(conn, present);
	hooks_client_online(&conn->client);
	if (buf_size(&conn->held) > 0)
		conn_pause(conn, PAUSE_JOURNAL);
	else
		session_resume(conn->session);
	if (request->for_event != NULL)
		conn_events_begin(conn, request);
}

/* ---- a former connection of the same client at this node ---- */

static void replace_former(Conn *conn, const Conn *already_read);

static void
on_former_read(FinalReadWait *wait, void *former)
{
	replace_former(container_of(wait, ConnRare, final_wait)->conn, former);
}

/*
 * Attaches the session when the former connection has been read. Another client with this identifier may
 * have come first, so there can be a new former connection by then.
 */
static void
replace_former(Conn *conn, const Conn *already_read)
{
	SessionOwner     owner = get_owner(conn);
	const VmqClient *client = session_find_client(&owner);
	Conn *former = client != NULL ? container_of((VmqClient *) client, Conn, client) : NULL;

	if (former == NULL || former == already_read || !stream_has_unread(former->stream)) {
		attach_session(conn);
		return;
	}
	conn_set_state(conn, CONN_CLAIMING);
	worker_stop_timer(worker_here(), &conn->timer);
	conn_await_input(conn, former, on_former_read);
}

/* ---- connections of the same client at other nodes ---- */

/* The Slot.kind of a connection with a ClaimTicket. */
static const VmqSinkOps claim_kind = {.deliver = sink_refuse_message};

static Conn *
find_claiming(VmqTicket ticket)
{
	const Slot *slot = slots_find(worker_slots(worker_here()), ticket.conn);

	return slot != NULL && slot->kind == &claim_kind ? slot->owner : NULL;
}

/* Asks the plugins that are left, until one will answer its ticket. Returns whether one will. */
static bool
ask_for_claim(Conn *conn, const VmqClaim *question)
{
	ClaimTicket *ticket = conn->claim;
	bool         is_pending = false;

	if (ticket == NULL) {
		ticket = conn->claim = g_new0(ClaimTicket, 1);
		ticket->addr = slots_add(worker_slots(worker_here()), conn, &claim_kind);
	}
	while (!is_pending && ticket->n_asked < hooks_count_claim()) {
		VmqClaim earlier = ticket->claim;

		ticket->claim = *question;
		is_pending =
			hooks_claim(&ticket->claim, (VmqTicket){ticket->addr, ticket->n_asked++});

		const VmqClaim *other = is_pending ? &earlier : &ticket->claim;

		if (other->data != NULL && other->free_data != NULL)
			ticket->others =
				g_slist_prepend(ticket->others, g_memdup2(other, sizeof(*other)));
		if (!is_pending)
			ticket->claim = earlier;
	}
	return is_pending;
}

/*
 * On the worker of the client. A client that will be denied must not end other connections, so that
 * is checked first, and again later, as it can change.
 */
static void
claim_session(Conn *conn)
{
	SessionOwner owner = get_owner(conn);
	bool         has_session;

	if (!hooks_has_claim()) {
		/* At the limit it was admitted only because it might have a session. */
		if (!(conn->request->clean_start && deny_if_full(conn, &owner)))
			replace_former(conn, NULL);
		return;
	}
	if (!check_session(conn, &owner) ||
	    (conn->request->clean_start && deny_if_full(conn, &owner)))
		return;
	if (!session_is_claimable(&owner, &has_session)) {
		deny_other_user(conn);
		return;
	}
	if (journal_is_full() && !has_session && !conn->request->clean_start) {
		conn_set_outage(conn, OUTAGE_DISK);
		conn_deny(conn, VMQ_REASON_QUOTA_EXCEEDED,
		          "the disk is full, and its session may have to come from another node");
		return;
	}
	conn->request->ends_durable = conn->request->clean_start && session_has_durable(&owner);

	VmqClaim claim = {.client = &conn->client,
	                  .mount = owner.mount,
	                  .has_session = has_session,
	                  .last_stamp = session_get_last_stamp(&owner),
	                  .is_unchecked = rights_is_unchecked(&conn->client)};

	if (ask_for_claim(conn, &claim)) {
		worker_stop_timer(worker_here(), &conn->timer);
		conn_set_state(conn, CONN_CLAIMING);
		return;
	}
	if (conn->claim->claim.client == NULL) /* no plugin has taken a ticket */
		conn_end_claim(conn);
	replace_former(conn, NULL);
}

/* A plugin has decided, so no other one is asked. But the cluster still has to fetch the session. */
static void
follow_allowed_claim(Conn *conn)
{
	if (conn->claim->n_asked == hooks_count_claim() || !hooks_has_cluster_claim()) {
		replace_former(conn, NULL);
	} else if (stream_is_at_end(conn->stream)) { /* see begin_claim() */
		conn_close(conn, VMQ_REASON_SUCCESS, "end of stream");
	} else {
		conn->claim->n_asked = hooks_count_claim() - 1;
		claim_session(conn);
	}
}

void
conn_answer_claim(VmqTicket ticket, VmqVerdict verdict, VmqReason reason, const char *why)
{
	Conn *conn = find_claiming(ticket);

	if (conn == NULL || conn->state != CONN_CLAIMING ||
	    ticket.serial + 1 != conn->claim->n_asked || conn_awaits_former(conn))
		return;
	if (verdict == VMQ_ALLOW) {
		follow_allowed_claim(conn);
		return;
	}
	conn_set_outage(conn, outage_from_plugin(reason, OUTAGE_SESSION));
	conn_deny(conn, reason, why);
}

typedef struct {
	VmqTicket ticket;
	unsigned  flags;
} Takeover;

static void
on_take_over(void *data)
{
	g_autofree Takeover *takeover = data;
	Conn                *conn = find_claiming(takeover->ticket);

	if (conn != NULL && conn->state == CONN_CLAIMING &&
	    (takeover->ticket.serial + 1 < conn->claim->n_asked || conn_awaits_former(conn))) {
		conn_deny(conn, VMQ_REASON_SERVER_BUSY, "its client has connected again");
		return;
	}
	if (conn == NULL || conn->state != CONN_ACTIVE || conn->rare->is_taken_over)
		return;
	conn_change_rare(conn)->is_taken_over = true;
	conn_change_rare(conn)->takeover_flags = (uint8_t) takeover->flags;
	vmq_counter_add(core.counters.takeovers, 1);
	if (!stream_is_half_closed(conn->stream))
		warn_of_rivals(&conn->client);
	conn_close_after_reading(conn, OUTAGE_NONE, VMQ_REASON_SESSION_TAKEN_OVER, TAKEN_OVER);
	if (takeover->flags & VMQ_TAKEOVER_SOON)
		final_read_hurry(conn->rare->final_read);
}

void
vmq_ticket_take_over(VmqTicket ticket, unsigned flags)
{
	Takeover *takeover = g_new(Takeover, 1);

	*takeover = (Takeover){ticket, flags};
	vmq_invoke(ticket.conn.worker, on_take_over, takeover, g_free);
}

/* On the worker of the client. */
static void
begin_claim(Conn *conn)
{
	/*
	 * After a stall of this node, the client may have given up and connected to another one.
	 * A claim would end that connection.
	 */
	if (hooks_has_claim() && stream_is_at_end(conn->stream))
		conn_close(conn, VMQ_REASON_SUCCESS, "end of stream");
	else
		claim_session(conn);
}

/* ---- the move to the worker of the client ---- */

typedef struct {
	Mail  mail;
	Conn *conn;
} Move;

static void
on_arrival(Mail *mail)
{
	Conn *conn = ((Move *) mail)->conn;

	g_free(mail);
	conn_list_add(conn);
	stream_arrive(conn->stream);
	begin_claim(conn);
}

/* The broker is stopping, and the other worker has ended. */
static void
on_undeliverable(Mail *mail)
{
	Conn *conn = ((Move *) mail)->conn;

	g_free(mail);
	conn_list_add(conn);
	stream_arrive(conn->stream);
	conn_set_outage(conn, OUTAGE_STOP);
	conn_close(conn, VMQ_REASON_SERVER_SHUTTING_DOWN, "the broker is stopping");
}

/* Runs at the end of the turn, when no function on this worker uses the stream any more. */
static void
on_leave(TurnTask *task)
{
	Conn *conn = container_of(task, Conn, later);
	Move *move = g_new0(Move, 1);

	worker_stop_timer(worker_here(), &conn->timer);
	conn_list_remove(conn);
	stream_leave(conn->stream);
	move->mail = (Mail){.open = on_arrival, .drop = on_undeliverable};
	move->conn = conn;
	worker_post(session_worker_for(conn->client.id), &move->mail);
}

/* False: the topic is too long at the mount point `to`. */
static bool
remount_will(ConnectRequest *request, const char *from, const char *to)
{
	Will    *old = request->will;
	VmqDraft draft = *will_draft(old);

	mount_strip(from, &draft.topic);
	g_free(request->will_topic);
	request->will_topic = g_strdup_printf("%s%.*s", to, (int) draft.topic.size,
	                                      (const char *) draft.topic.data);
	draft.topic = vmq_bytes(request->will_topic);
	request->will = will_new(&draft, will_delay_s(old));
	will_free(old);
	return draft.topic.size <= MQTT_MAX_STRING;
}

/* The user is known only now, since a token or AUTH may name it. False: the client is denied. */
static bool
mount_user(Conn *conn)
{
	const ConnectRequest *request = conn->request;
	const char           *own = conn->mount;

	if (!request->mounts_user && request->added_mount == NULL)
		return true;
	if (request->mounts_user && (own = mount_for_user(own, conn->client.username)) == NULL) {
		conn_deny(conn, VMQ_REASON_NOT_AUTHORIZED,
		          "the mount_point of its listener needs a user name that is one topic "
		          "level, without wildcards, control characters or a leading $");
		return false;
	}
	if (request->added_mount != NULL && (own = mount_join(own, request->added_mount)) == NULL) {
		conn_deny(conn, VMQ_REASON_NOT_AUTHORIZED, "its mount point is too long");
		return false;
	}
	if (conn->request->will != NULL && !remount_will(conn->request, conn->mount, own)) {
		conn_deny(conn, VMQ_REASON_TOPIC_NAME_INVALID, "its will topic is too long");
		return false;
	}
	conn->mount = conn->client.mount = own;
	return true;
}

static VmqAccess
describe_will(const Conn *conn)
{
	return (VmqAccess){.kind = VMQ_ACCESS_PUBLISH,
	                   .client = &conn->client,
	                   .topic = conn->request->will_topic,
	                   .qos = conn->request->will_qos,
	                   .retain = conn->request->will_retain};
}

static void
go_to_session(Conn *conn)
{
	/* A claim always waits for on_arrival(), which knows whether more has followed CONNECT. */
	if (session_worker_for(conn->client.id) == vmq_worker_here() && !hooks_has_claim()) {
		begin_claim(conn);
		return;
	}
	conn_set_state(conn, CONN_MOVING);
	conn->later.run = on_leave;
	worker_at_turn_end(worker_here(), TURN_POST, &conn->later);
}

static void
drop_will(Conn *conn)
{
	vmq_counter_add(core.counters.publishes_refused, 1);
	g_clear_pointer(&conn->request->will, will_free);
}

/* The client has not chosen a will that a plugin has changed, so it connects without that. */
static void
drop_changed_will(Conn *conn)
{
	vmq_warn_limited(
		10000, "conn",
		"a will is discarded, because the client may not publish it as a plugin has "
		"changed it: client=%s topic=%s",
		conn->client.id, conn->request->will_topic);
	drop_will(conn);
}

/* Passes the will to on_publish, and stores the result. Returns whether that has to be authorized. */
static bool
hook_will(Conn *conn)
{
	ConnectRequest *request = conn->request;
	Will           *old = request->will;

	if (old == NULL || !hooks_has_publish() || request->is_will_hooked || conn_is_export(conn))
		return false;

	VmqDraft draft = *will_draft(old);

	draft.client = &conn->client;
	draft.is_will = true;

	g_autoptr(HookedMessage) message = publish_hook_run(&draft);
	bool is_passed = message->outcome == HOOKED_PASSED;
	bool needs_rights = is_passed && publish_hook_needs_rights(message);

	draft = message->draft;
	draft.is_will = false; /* as in a will that was never changed */
	request->is_will_hooked = true;
	request->will = is_passed ? will_new(&draft, will_delay_s(old)) : NULL;
	if (needs_rights) {
		g_free(request->will_topic);
		request->will_topic = g_strndup((const char *) draft.topic.data, draft.topic.size);
		request->will_retain = draft.retain;
	}
	will_free(old);
	return needs_rights;
}

static void authorize_will(Conn *conn);

static void
accept_will(Conn *conn)
{
	if (hook_will(conn))
		authorize_will(conn);
	else
		go_to_session(conn);
}

static void
ask_service_about_will(void *data)
{
	Conn     *conn = data;
	VmqAccess access = describe_will(conn);
	VmqRuling ruling = inquiry_decide(conn_get_inquiry(conn), &access, VMQ_ASK_FOR_PACKET,
	                                  ask_service_about_will);

	if (ruling == VMQ_RULING_UNKNOWN) {
		conn_set_state(conn, CONN_AWAITING_PLUGIN);
		return;
	}
	conn_end_inquiry(conn);
	if (ruling == VMQ_RULING_DENY && conn->request->is_will_hooked)
		drop_changed_will(conn);
	else if (ruling == VMQ_RULING_DENY && hooks_get_terms(&conn->client).drops_will)
		drop_will(conn);
	if (ruling == VMQ_RULING_ALLOW || conn->request->will == NULL) {
		accept_will(conn);
		return;
	}

	bool             is_denied = ruling == VMQ_RULING_DENY;
	g_autofree char *why = g_strconcat(is_denied ? "it may not publish its will"
	                                             : "its will could not be checked",
	                                   access.why != NULL ? ": " : NULL, access.why, NULL);

	conn_set_outage(conn, ruling == VMQ_RULING_FAILED ? OUTAGE_SERVICE : OUTAGE_NONE);
	conn_deny(conn, is_denied ? VMQ_REASON_NOT_AUTHORIZED : VMQ_REASON_SERVER_UNAVAILABLE, why);
}

/* Runs for the will of CONNECT, and a second time if a plugin has changed its topic or RETAIN flag. */
static void
authorize_will(Conn *conn)
{
	VmqAccess access = describe_will(conn);

	if (conn->request->will != NULL && hooks_authorize(&access) == VMQ_DENY) {
		if (conn->request->is_will_hooked) {
			drop_changed_will(conn);
		} else if (access.is_tolerated) {
			drop_will(conn);
		} else {
			conn_deny(conn, VMQ_REASON_NOT_AUTHORIZED, "it may not publish its will");
			return;
		}
	}
	if (conn->request->will != NULL && hooks_get_service() != NULL)
		ask_service_about_will(conn);
	else
		accept_will(conn);
}

void
conn_allow(Conn *conn, GBytes *reply)
{
	stream_set_rationed(conn->stream, false);
	if (reply != NULL)
		conn_change_rare(conn)->auth_reply = reply;
	if (mount_user(conn))
		authorize_will(conn);
}
