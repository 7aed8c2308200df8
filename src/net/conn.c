/* SPDX-License-Identifier: Apache-2.0 */
/* conn.c - a connection: states, pauses, the timer, closing */
#include "net/conn_priv.h"

#include "base/container.h"
#include "core/common/client.h"
#include "core/common/core.h"
#include "core/common/hooks.h"
#include "core/flow/throttle.h"
#include "core/memory/memory.h"
#include "core/storage/retained.h"
#include "core/watch/denial_stats.h"
#include "mqtt/reason.h"
#include "net/listener/admission.h"
#include "net/listener/bans.h"
#include "net/listener/mount.h"
#include "net/listener/recent.h"
#include "net/transport/address.h"
#include "session/groups/release.h"
#include "session/session.h"

#include <stdatomic.h>

#include <internal/logins.h>
#include <internal/service_name.h>
#include <vibemq/log.h>

/* ---- the connections of this worker ---- */

static _Thread_local Conn     *first_conn, *last_conn; /* from the newest to the oldest */
static _Thread_local VmqReason stop_reason; /* VMQ_REASON_SUCCESS: the broker is not stopping */
static atomic_bool             is_cut_off;
static atomic_uint             n_outside; /* see conns_count_outside() */

void
conn_list_add(Conn *conn)
{
	conn->prev = NULL;
	conn->next = first_conn;
	if (first_conn != NULL)
		first_conn->prev = conn;
	else
		last_conn = conn;
	first_conn = conn;
}

void
conn_list_remove(Conn *conn)
{
	if (conn->prev != NULL)
		conn->prev->next = conn->next;
	else
		first_conn = conn->next;
	if (conn->next != NULL)
		conn->next->prev = conn->prev;
	else
		last_conn = conn->prev;
}

Conn *
conn_list_newest(void)
{
	return first_conn;
}

Conn *
conn_list_oldest(void)
{
	return last_conn;
}

static bool
is_outside(const Conn *conn)
{
	return !client_is_inside(&conn->client);
}

unsigned
conns_count_outside(void)
{
	return n_outside;
}

void
conns_stop_reading(VmqReason reason)
{
	stop_reason = reason;
	for (Conn *conn = first_conn, *next; conn != NULL; conn = next) {
		next = conn->next;
		if (conn->state == CONN_ACTIVE && is_outside(conn))
			stream_read_now(conn->stream); /* it may have disconnected in order */
		if (conn->state == CONN_ACTIVE)
			conn_pause(conn, PAUSE_STOP);
	}
}

void
conns_close_all(VmqReason reason)
{
	stop_reason = reason;
	for (Conn *conn = first_conn, *next; conn != NULL; conn = next) {
		next = conn->next;
		conn_set_outage(conn, OUTAGE_STOP);
		conn_close(conn, is_outside(conn) ? reason : VMQ_REASON_SERVER_SHUTTING_DOWN,
		           "the broker is stopping");
	}
}

/*
 * Closes up to `n` of the oldest connections that `is_wanted` accepts, and returns how many. A member that
 * its shared group needs counts as the newest connection from then on, so that all others come before it.
 */
static unsigned
close_oldest(unsigned n, bool (*is_wanted)(const Conn *conn), OutageCause cause, VmqReason reason,
             const char *why)
{
	const Conn *first_kept = NULL;
	unsigned    n_closed = 0;

	for (Conn *conn = last_conn, *prev; conn != NULL && conn != first_kept && n_closed < n;
	     conn = prev) {
		prev = conn->prev;
		if (!is_wanted(conn) || conn_closes_after_reading(conn))
			continue;
		if (session_release_from_groups(conn->session)) {
			conn_close_after_reading(conn, cause, reason, why);
			n_closed++;
			continue;
		}
		conn_list_remove(conn);
		conn_list_add(conn);
		first_kept = first_kept != NULL ? first_kept : conn;
		if (worker_steps_left(worker_here()) == 0)
			break;
	}
	return n_closed;
}

static bool
can_be_sent_away(const Conn *conn)
{
	return conn->state == CONN_ACTIVE && is_outside(conn);
}

unsigned
conns_close_oldest(unsigned n, VmqReason reason)
{
	return close_oldest(n, can_be_sent_away, OUTAGE_STOP, reason, "the broker will stop soon");
}

static bool
can_go_elsewhere(const Conn *conn)
{
	return can_be_sent_away(conn) && !conn_holds_connack(conn) &&
	       address_unix_name(conn->client.address) == NULL;
}

unsigned
conns_send_elsewhere(unsigned n)
{
	return close_oldest(n, can_go_elsewhere, OUTAGE_REBALANCE, VMQ_REASON_USE_ANOTHER_SERVER,
	                    "an operator rebalances the cluster");
}

/* Whether its session may be older than the connection, or outlive it. */
static bool
has_persistent_session(const Conn *conn)
{
	if (conn->state == CONN_ACTIVE)
		return session_get_expiry(conn->session) > 0;
	return conn->request->expiry_s > 0 || !conn->request->clean_start;
}

bool
conns_are_cut_off(void)
{
	return is_cut_off;
}

bool
conn_close_if_cut_off(Conn *conn)
{
	if (!is_cut_off || !has_persistent_session(conn))
		return false;
	conn->normal_end = true; /* without its will: the client has not failed, and goes elsewhere */
	conn_set_outage(conn, OUTAGE_CUT_OFF);
	conn_deny(conn,
	          conn->state == CONN_ACTIVE ? VMQ_REASON_USE_ANOTHER_SERVER
	                                     : VMQ_REASON_SERVER_UNAVAILABLE,
	          "this node is cut off from the others, which may go on with its sessions");
	return true;
}

static void
close_persistent(void *unused)
{
	(void) unused;
	for (Conn *conn = first_conn, *next; conn != NULL; conn = next) {
		next = conn->next;
		if (conn->state == CONN_ACTIVE || conn->state == CONN_CLAIMING)
			conn_close_if_cut_off(conn);
	}
}

void
conns_set_cut_off(bool now)
{
	is_cut_off = now;
	for (unsigned i = 0; now && i < vmq_workers(); i++)
		vmq_invoke(i, close_persistent, NULL, NULL);
}

bool
conn_close_if_banned(Conn *conn, const char *mount)
{
	const char *why = bans_check(&conn->client, mount);

	if (why == NULL)
		return false;
	vmq_counter_add(core.counters.banned, 1);
	conn_deny(conn, VMQ_REASON_BANNED, why);
	return true;
}

static bool
has_credential(const Conn *conn)
{
	return stream_get_credential(conn->stream) != NULL || stream_get_user(conn->stream) != NULL;
}

/* An authentication method may provide the user name, but too late for the client identifier. */
static const char *
check_anonymous(const Conn *conn)
{
	if (conn->client.username == NULL &&
	    listener_options(conn->listener)->username_as_client_id)
		return "no user name, and username_as_client_id of its listener is on";
	if (conn->client.username != NULL || conn->rare->auth_method != NULL)
		return NULL;
	if (listener_options(conn->listener)->anonymous == ANONYMOUS_REFUSED)
		return "no user name, and allow_anonymous of its listener is off";
	if (listener_is_withdrawn(conn->listener) && !has_credential(conn))
		return "no user name, and its listener was removed";
	return NULL;
}

/* A plugin may have extended the client's mount point, so any one below that of the listener will do. */
static const char *
check_mount(const Conn *conn)
{
	const ListenerOptions *options = listener_options(conn->listener);

	if (options->mount == NULL || options->mount == conn->mount)
		return NULL;

	g_autofree char *own = options->literal_mount_point
	                               ? g_strdup(options->mount)
	                               : mount_for_claim(options->mount, conn->client.username);

	return conn->mount != NULL && g_str_has_prefix(conn->mount, own)
	               ? NULL
	               : "its listener has got another mount_point, so it must connect again";
}

const char *
conn_check_without_plugin(const Conn *conn)
{
	const ListenerOptions *options = listener_options(conn->listener);

	if (stream_is_foreign_page(conn->stream))
		return VMQ_FOREIGN_PAGE;
	if (has_credential(conn))
		return NULL;
	if (listener_is_withdrawn(conn->listener))
		return "no plugin has admitted it, and its listener was removed";
	if (options->anonymous == ANONYMOUS_ALLOWED)
		return NULL;
	if (options->is_open && stream_may_be_remote(conn->stream))
		return "it may come through a proxy, and no plugin has admitted it: add the plugin "
		       "auth, or allow_anonymous: true to its listener";
	if (options->is_open)
		return NULL;
	return "no plugin has admitted it: add the plugin auth, or allow_anonymous: true to its "
	       "listener";
}

bool
conn_close_if_shut_out(Conn *conn)
{
	const TlsCredential *credential = stream_get_credential(conn->stream);
	const char          *why =
                credential != NULL ? listener_find_revocation(conn->listener, credential) : NULL;

	if (why == NULL)
		why = check_anonymous(conn);
	if (why == NULL)
		why = check_mount(conn);
	if (why == NULL && conn->state >= CONN_MOVING && conn->client.admitted_by == 0)
		why = conn_check_without_plugin(conn);
	if (why == NULL)
		return false;
	conn->normal_end = true; /* without its will */
	conn_deny(conn, VMQ_REASON_NOT_AUTHORIZED, why);
	return true;
}

static void
close_shut_out(G_GNUC_UNUSED void *unused)
{
	for (Conn *conn = first_conn, *next; conn != NULL; conn = next) {
		next = conn->next;
		if (conn->state == CONN_ACTIVE || conn->state == CONN_CLAIMING)
			conn_close_if_shut_out(conn);
		if (conn->state == CONN_ACTIVE) /* the reload may have widened its window */
			session_pump(conn->session);
	}
}

void
conns_check_listeners(void)
{
	for (unsigned i = 0; i < vmq_workers(); i++)
		vmq_invoke(i, close_shut_out, NULL, NULL);
}

VmqReason
conn_stop_reason(void)
{
	return stop_reason;
}

/* ---- states and pauses ---- */

void
conn_set_state(Conn *conn, ConnState next)
{
	static const char *const names[CONN_N_STATES] = {
		[CONN_AWAITING_CONNECT] = "awaiting CONNECT",
		[CONN_AWAITING_PLUGIN] = "awaiting a plugin",
		[CONN_AWAITING_AUTH] = "awaiting AUTH",
		[CONN_MOVING] = "moving",
		[CONN_CLAIMING] = "claiming its session",
		[CONN_ACTIVE] = "active",
		[CONN_CLOSING] = "closing",
	};

	if (next == conn->state)
		return;
	/* During authentication, client and plugin may have to answer several times. */
	g_assert(next > conn->state ||
	         (conn->state == CONN_AWAITING_AUTH && next == CONN_AWAITING_PLUGIN));
	vmq_debug("conn", "%s: %s -> %s", conn->client.address, names[conn->state], names[next]);
	if (can_be_sent_away(conn))
		n_outside--;
	conn->state = (uint8_t) next;
	if (can_be_sent_away(conn))
		n_outside++;
	if (next != CONN_CLOSING)
		vmq_stream_set_reading(conn->stream, next != CONN_AWAITING_PLUGIN &&
		                                             next != CONN_MOVING &&
		                                             next != CONN_CLAIMING);
}

static void
on_resume(void *conn, PauseReason reason)
{
	conn_resume(conn, reason);
}

static void
on_ping(void *conn)
{
	conn_send_pingresp(conn);
}

static const char *
get_throttle_name(void *conn)
{
	return throttle_find_name(session_addr(((Conn *) conn)->session));
}

void
conn_pause(Conn *conn, PauseReason reason)
{
	static const PauseOps ops = {on_resume, on_ping, get_throttle_name};

	if (conn->state == CONN_CLOSING)
		return;
	if (conn->rare->watch == NULL && pause_needs_watch(reason))
		conn_change_rare(conn)->watch = pause_watch_new(&conn->paused, conn->stream,
		                                                conn->keep_alive_s, &ops, conn);
	pause_begin(&conn->paused, conn->stream, conn->rare->watch, reason);
}

void
conn_resume(Conn *conn, PauseReason reason)
{
	if (pause_end(&conn->paused, conn->stream, conn->rare->watch, reason))
		conn->last_seen_ms = vmq_now_ms();
}

ConnInfo
conn_inspect(const VmqClient *client)
{
	const Conn *conn = container_of((VmqClient *) client, Conn, client);

	return (ConnInfo){.is_slowed = pause_is_slowed(conn->rare->watch),
	                  .paused_by = pause_get_cause(conn->paused, conn->rare->watch),
	                  .refusals = conn->rare->refusals,
	                  .certificate = stream_get_certificate(conn->stream),
	                  .keep_alive_s = conn->keep_alive_s};
}

/* ---- the timer ---- */

/* How often a connection with PAUSE_MEMORY checks whether memory is still short. */
#define MEMORY_CHECK_MS 100

static int64_t
get_alive_ms(const Conn *conn)
{
	return MAX(conn->last_seen_ms, conn->rare->progress.alive_ms);
}

/* The keep alive must notice a client that has died while it waited in an outage. */
static int64_t
get_heard_ms(const Conn *conn)
{
	if (!pause_stops_keep_alive(conn->paused))
		return get_alive_ms(conn);
	return vmq_now_ms() -
	       (conn_waits_in_outage(conn) ? stream_get_silence_ms(conn->stream) : 0);
}

/* When an active client has to be checked next; INT64_MAX: never. */
static int64_t
next_due_ms(const Conn *conn)
{
	int64_t now_ms = vmq_now_ms(), due_ms = INT64_MAX;

	if (conn->keep_alive_s != 0) /* one and a half times the interval [MQTT-3.1.2-22] */
		due_ms = get_heard_ms(conn) + conn->keep_alive_s * 1500LL;
	if (conn->exchange != NULL)
		due_ms = MIN(due_ms, conn->exchange->due_ms);
	if (conn->expires_ms != 0)
		due_ms = MIN(due_ms, conn->expires_ms);
	if (pause_has(conn->paused, PAUSE_MEMORY))
		due_ms = MIN(due_ms, now_ms + MEMORY_CHECK_MS);
	return due_ms;
}

void
conn_set_timer(Conn *conn)
{
	int64_t due_ms = next_due_ms(conn);

	if (due_ms == INT64_MAX)
		worker_stop_timer(worker_here(), &conn->timer);
	else
		worker_set_timer(worker_here(), &conn->timer, due_ms);
}

/* Authentication took too long. If that is because of a plugin, the log names it. */
static void
log_silent_plugin(const Conn *conn)
{
	if (conn->exchange == NULL || conn->exchange->serial == 0)
		return;
	vmq_counter_add(core.counters.unanswered, 1);
	vmq_warn_limited(10000, "plugin",
	                 "%s has not answered within limits.connect_timeout: client=%s at %s",
	                 hooks_plugin(conn->asked), conn->client.id, conn->client.address);
}

/*
 * A client cannot ping within a packet that it sends, and many cannot within one that they receive.
 * Small packets for it are no excuse, unless the broker does not read its pings because of them.
 */
static void
update_progress(Conn *conn)
{
	VmqProgress *progress = &conn_change_rare(conn)->progress;
	bool         counts_output = conn->is_downloading || pause_has(conn->paused, PAUSE_UNREAD);

	progress->alive_ms = get_alive_ms(conn);
	vmq_stream_update_progress(conn->stream, progress, counts_output);
	conn->is_downloading &= progress->has_backlog || buf_size(&conn->held) > 0;
}

static void
check_keep_alive(Conn *conn)
{
	if (conn->is_downloading || next_due_ms(conn) <= vmq_now_ms())
		update_progress(conn);
	if (next_due_ms(conn) > vmq_now_ms()) {
		conn_set_timer(conn);
	} else if (!pause_has_any(conn->paused) && stream_has_unread(conn->stream)) {
		/* The broker is late, not the client. */
		worker_set_timer(worker_here(), &conn->timer,
		                 vmq_now_ms() + FINAL_READ_INTERVAL_MS);
	} else if (conn->rare->progress.moved_ms > get_alive_ms(conn) &&
	           !conn_waits_in_outage(conn)) {
		vmq_counter_add(core.counters.slow_transfers, 1);
		conn_close(conn, VMQ_REASON_KEEP_ALIVE_TIMEOUT,
		           "keep alive exceeded: a packet is slower than limits.min_transfer_rate");
	} else {
		conn_close(conn, VMQ_REASON_KEEP_ALIVE_TIMEOUT, "keep alive exceeded");
	}
}

/* A connection that has sent nothing may be a health check, and is not listed as refused. */
static void
end_slow_handshake(Conn *conn)
{
	const char *why = "the handshake took longer than limits.connect_timeout";

	vmq_counter_add(core.counters.connect_timeouts, 1);
	log_silent_plugin(conn);
	if (conn->state == CONN_AWAITING_CONNECT &&
	    (stream_is_in_handshake(conn->stream) || stream_get_incomplete(conn->stream) > 0))
		recent_note_failed_handshake(conn->client.address, why);
	conn_close(conn, VMQ_REASON_SUCCESS, why);
}

static void
on_timer(Timer *timer)
{
	Conn *conn = container_of(timer, Conn, timer);

	if (pause_has(conn->paused, PAUSE_MEMORY) && !memory_is_short())
		conn_resume(conn, PAUSE_MEMORY);
	if (conn->state != CONN_ACTIVE) {
		end_slow_handshake(conn);
	} else if (conn->exchange != NULL && conn->exchange->due_ms <= vmq_now_ms()) {
		log_silent_plugin(conn);
		conn_set_outage(conn, conn->exchange->serial != 0 ? OUTAGE_LOGIN : OUTAGE_NONE);
		conn_close(conn, VMQ_REASON_NOT_AUTHORIZED, "re-authentication took too long");
	} else if (conn->expires_ms != 0 && conn->expires_ms <= vmq_now_ms()) {
		conn_close(conn, VMQ_REASON_MAXIMUM_CONNECT_TIME,
		           "the time is over for which a plugin has let it in");
	} else {
		check_keep_alive(conn);
	}
}

/* ---- closing, and new connections ---- */

void
conn_free_plugin_data(Exchange *exchange)
{
	if (exchange->plugin_data != NULL && exchange->free_plugin_data != NULL)
		exchange->free_plugin_data(exchange->plugin_data);
	exchange->plugin_data = NULL;
	exchange->free_plugin_data = NULL;
}

void
conn_end_exchange(Conn *conn)
{
	Exchange *exchange = g_steal_pointer(&conn->exchange);

	if (exchange == NULL)
		return;
	slots_remove(worker_slots(worker_here()), exchange->addr);
	conn_free_plugin_data(exchange);
	g_free(exchange);
}

void
conn_end_claim(Conn *conn)
{
	ClaimTicket *ticket = g_steal_pointer(&conn->claim);

	if (ticket == NULL)
		return;
	slots_remove(worker_slots(worker_here()), ticket->addr);
	if (ticket->claim.data != NULL && ticket->claim.free_data != NULL)
		ticket->claim.free_data(ticket->claim.data);
	for (GSList *at = ticket->others; at != NULL; at = at->next) {
		const VmqClaim *other = at->data;

		other->free_data(other->data);
	}
	g_slist_free_full(ticket->others, g_free);
	g_free(ticket);
}

static const ConnRare no_rare;

ConnRare *
conn_change_rare(Conn *conn)
{
	if (conn->rare == &no_rare)
		conn->rare = g_memdup2(&(ConnRare){.conn = conn}, sizeof(ConnRare));
	return (ConnRare *) conn->rare;
}

static void
rare_free(ConnRare *rare)
{
	for (unsigned i = 0; i < rare->n_aliases; i++)
		g_free(rare->aliases[i]);
	g_free(rare->aliases);
	if (rare->subscribing != NULL) {
		subscribing_clear(rare->subscribing);
		g_free(rare->subscribing);
	}
	g_clear_pointer(&rare->auth_reply, g_bytes_unref);
	g_free(rare->auth_method);
	if (rare->name_token != NULL)
		explicit_bzero(rare->name_token, strlen(rare->name_token));
	g_free(rare->name_token);
	g_free(rare->for_event);
	pause_watch_free(rare->watch);
	final_read_free(rare->final_read);
	g_free(rare->rate);
	g_free(rare->refusals);
	publish_hook_free(rare->hooked.message);
	g_free(rare);
}

/* Messages of this turn, such as a will, are on their way to other workers. */
static void
on_free(TurnTask *task)
{
	Conn *conn = container_of(task, Conn, later);

	conn_end_claim(conn);
	if (conn->rare != &no_rare)
		rare_free(conn_change_rare(conn));
	buf_free(&conn->held);
	g_clear_pointer(&conn->aliases_out, g_hash_table_unref);
	connect_request_free(conn->request);
	if (conn->client.data != NULL && conn->client.free_data != NULL)
		conn->client.free_data(conn->client.data);
	if (conn->client.login != NULL)
		conn->client.login->free(conn->client.login);
	g_free((char *) conn->client.id);
	g_free((char *) conn->client.username);
	g_free((char *) conn->client.address);
	g_free(conn);
}

/* Whether a Reason String may tell the client the cause, and adds something to the reason code. */
static bool
is_worth_telling(VmqReason reason, const char *why)
{
	switch ((unsigned) reason) {
	case VMQ_REASON_NOT_AUTHORIZED:
	case VMQ_REASON_BAD_USER_NAME_OR_PASSWORD: /* the cause could help an attacker */
	case VMQ_REASON_SERVER_SHUTTING_DOWN:
	case VMQ_REASON_USE_ANOTHER_SERVER:
	case VMQ_REASON_SERVER_MOVED: /* the reason code is clear enough */
		return false;
	default:
		return !g_str_equal(why, vmq_reason_name(reason));
	}
}

static void
send_last_packet(Conn *conn, VmqReason reason, const char *why)
{
	bool has_sent_connect = conn->client.protocol != 0;

	if (reason == VMQ_REASON_SUCCESS)
		return;
	if (conn->state != CONN_ACTIVE && has_sent_connect)
		conn_send_refusal(conn, reason);
	else if (conn->state == CONN_ACTIVE && conn->client.protocol == MQTT_V5 &&
	         !conn_holds_connack(conn)) /* [MQTT-3.2.0-1] */
		conn_send_disconnect(conn, reason, is_worth_telling(reason, why) ? why : NULL);
}

/*
 * A finishing stream waits until the client closes its side, and needs a descriptor meanwhile. So
 * their number is limited, but not when the broker stops.
 */
static void
limit_lingering(void)
{
	unsigned n = stop_reason == VMQ_REASON_SUCCESS ? streams_cut(STREAM_LINGER_MOST) : 0;

	if (n == 0)
		return;
	vmq_counter_add(core.counters.lingering_cut, n);
	vmq_info_limited(10000, "conn",
	                 "a connection was closed before its client closed it, because %d others "
	                 "were waiting for their clients",
	                 STREAM_LINGER_MOST);
}

/*
 * The last retained message that was stored here before the client can have published at another node.
 * That must be read first: the plugin learns of the newer connection before its messages come.
 */
static uint64_t
last_before_leaving(const Conn *conn)
{
	uint64_t        newest = retained_newest(core.retained);
	const VmqClaim *claim = conn->claim != NULL ? &conn->claim->claim : NULL;
	uint64_t        noted =
                claim != NULL && claim->get_left != NULL ? claim->get_left(claim->data) : 0;

	return noted != 0 ? noted : newest;
}

/* Limits, outages and bans are no mistake in a client's login. */
static void
note_refusal(const Conn *conn, VmqReason reason, const char *why)
{
	recent_note_refusal(&conn->client, conn->mount, why);
	if (reason == VMQ_REASON_BAD_USER_NAME_OR_PASSWORD || reason == VMQ_REASON_NOT_AUTHORIZED ||
	    reason == VMQ_REASON_BAD_AUTHENTICATION_METHOD ||
	    reason == VMQ_REASON_CLIENT_ID_NOT_VALID)
		denial_stats_add(DENIED_LOGIN, &conn->client, vmq_bytes(why));
}

void
conn_close(Conn *conn, VmqReason reason, const char *why)
{
	if (conn->state == CONN_CLOSING)
		return;

	Session *session = g_steal_pointer(&conn->session);

	if (conn->rare->is_taken_over) { /* also if the client has ended the connection since */
		session_prepare_takeover(session, conn->rare->takeover_flags);
		conn->normal_end |= (conn->rare->takeover_flags & VMQ_TAKEOVER_LATE) != 0;
	}
	worker_cancel(worker_here(), &conn->later);
	if (conn->rare != &no_rare) {
		worker_cancel(worker_here(), &conn_change_rare(conn)->close_later);
		worker_cancel(worker_here(), &conn_change_rare(conn)->next_turn);
		worker_cancel(worker_here(), &conn_change_rare(conn)->ahead.task);
		worker_stop_timer(worker_here(), &conn_change_rare(conn)->rate_timer);
		worker_stop_timer(worker_here(), &conn_change_rare(conn)->taps_timer);
		final_read_cancel(&conn_change_rare(conn)->final_wait);
		final_read_stop(conn->rare->final_read);
		pause_watch_stop(conn->rare->watch);
		g_clear_pointer(&conn_change_rare(conn)->gate, gate_ticket_free);
		g_clear_pointer(&conn_change_rare(conn)->disk_wait, disk_wait_free);
	}
	journal_wait_stop(&conn->wait);
	g_clear_pointer(&conn->subacks, subacks_free);
	conn_end_inquiry(conn);
	send_last_packet(conn, reason, why);
	why = service_name_correct(why);
	conn_log_end(conn, reason, why);
	if (conn->state == CONN_ACTIVE && conn->client.connected_ms != 0)
		recent_note_end(&conn->client, conn->mount, reason, why,
		                conn->rare->refusals != NULL ? conn->rare->refusals->n : 0,
		                outage_is_hidden(conn->outage, &conn->client), session);
	else if (conn->client.id != NULL)
		note_refusal(conn, reason, why);
	else if (reason != VMQ_REASON_SUCCESS && !core.is_stopping)
		recent_note_failed_handshake(conn->client.address, why);
	if (trace_is_on())
		conn_trace_closed(conn, why);
	conn_set_state(conn, CONN_CLOSING);
	worker_stop_timer(worker_here(), &conn->timer);
	conn_end_exchange(conn);
	conn_list_remove(conn);
	admission_release(conn->listener, conn->client.address);
	if (session != NULL) {
		Announcement *announcement = events_take(session);

		vmq_counter_add(core.counters.disconnects, 1);
		conn_return_held(conn, session);
		session_detach(session, conn->normal_end ? WILL_DROPPED : WILL_DUE,
		               last_before_leaving(conn));
		/* After session_detach(), as a plugin may publish a message for this session. */
		hooks_client_offline(&conn->client, reason);
		if (announcement != NULL)
			conn_events_end(conn, announcement, reason);
	}
	/* When the client sees the end, its session gets no more messages if it ends, too. */
	stream_finish(g_steal_pointer(&conn->stream));
	limit_lingering();
	conn->later.run = on_free;
	worker_at_turn_end(worker_here(), TURN_FREE, &conn->later);
}

static void
on_close_later(TurnTask *task)
{
	const ConnRare *rare = container_of(task, ConnRare, close_later);

	conn_close(rare->conn, rare->conn->close_reason, rare->close_why);
}

void
conn_close_later(Conn *conn, VmqReason reason, const char *why)
{
	if (conn->state == CONN_CLOSING)
		return;

	ConnRare *rare = conn_change_rare(conn);

	final_read_cancel(&rare->final_wait);
	conn->close_reason = (uint8_t) reason;
	rare->close_why = why;
	rare->close_later.run = on_close_later;
	worker_at_turn_end(worker_here(), TURN_POST, &rare->close_later);
}

/* Other pauses usually end soon. A lack of memory can last, and the unfinished packet adds to it. */
static bool
on_left(void *data)
{
	const Conn *conn = data;

	pause_check_gone(conn->rare->watch);
	return !pause_has(conn->paused, PAUSE_MEMORY);
}

void
conn_await_input(Conn *conn, Conn *former, void (*on_done)(FinalReadWait *wait, void *former))
{
	if (former->rare->final_read == NULL)
		conn_change_rare(former)->final_read =
			final_read_new(former->stream, on_left, former);
	final_read_await(former->rare->final_read, &conn_change_rare(conn)->final_wait, on_done);
}

void
conn_close_unread(Conn *conn, VmqReason reason, const char *why)
{
	if (stream_has_unread(conn->stream))
		vmq_counter_add(core.counters.closed_unread, 1);
	conn_close(conn, reason, why);
}

static void
on_input_read(G_GNUC_UNUSED FinalReadWait *wait, void *data)
{
	Conn *conn = data;

	conn_set_outage(conn, conn->rare->close_outage);
	conn_close_unread(conn, conn->close_reason, conn->rare->close_why);
}

void
conn_close_after_reading(Conn *conn, OutageCause cause, VmqReason reason, const char *why)
{
	if (conn_closes_after_reading(conn) || conn->rare->close_later.run != NULL)
		return;
	if (!stream_has_unread(conn->stream)) {
		conn_set_outage(conn, cause);
		conn_close(conn, reason, why);
		return;
	}
	conn->close_reason = (uint8_t) reason;
	conn_change_rare(conn)->close_why = why;
	conn_change_rare(conn)->close_outage = (uint8_t) cause;
	conn_await_input(conn, conn, on_input_read);
}

Conn *
conn_new(VmqStream *stream, Listener *listener)
{
	Conn *conn = g_new0(Conn, 1);

	conn->stream = stream;
	conn->listener = listener;
	conn->client.listener = listener_address(listener);
	conn->client.address = g_strdup(vmq_stream_get_address(stream));
	conn->max_packet_size = UINT32_MAX;
	conn->timer.func = on_timer;
	conn->rare = &no_rare;
	worker_set_timer(worker_here(), &conn->timer,
	                 vmq_now_ms() + core_limits()->connect_timeout_ms);
	conn_list_add(conn);
	return conn;
}

void
conn_deny(Conn *conn, VmqReason reason, const char *why)
{
	MqttType type = conn->state == CONN_ACTIVE ? MQTT_DISCONNECT : MQTT_CONNACK;
	/* conn_send_refusal() has another reason code for this one. */
	bool     is_legal = reason == VMQ_REASON_SERVER_SHUTTING_DOWN ||
	                mqtt_reason_is_legal_from_server(type, (uint8_t) reason);

	/* A plugin may give any reason, and a success code would let the client in. */
	if (!vmq_reason_is_failure(reason) || !is_legal)
		reason = VMQ_REASON_NOT_AUTHORIZED;
	conn_close(conn, reason, why != NULL ? why : "refused by a plugin");
}
