/* SPDX-License-Identifier: Apache-2.0 */
/* clients.c - the commands about clients */
#include "control/clients/clients.h"

#include "base/clock.h"
#include "control/common/commands.h"
#include "control/common/coverage.h"
#include "control/common/paging.h"
#include "control/queues/groups.h"
#include "control/queues/queue.h"
#include "core/common/client.h"
#include "core/common/client_workers.h"
#include "core/common/core.h"
#include "core/memory/memory.h"
#include "net/conn.h"
#include "net/listener/listener.h"
#include "net/listener/recent.h"
#include "net/tls/tls.h"
#include "net/transport/subnet.h"
#include "session/limits/consumer.h"
#include "session/rights/rights.h"

#include <internal/control.h>
#include <internal/service_name.h>
#include <vibemq/conf.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

/* A long filter counts as one more for each of so many bytes. */
#define LOOK_BYTES 32

static const char *
get_protocol(const VmqClient *client)
{
	return client->protocol == 5 ? "5.0" : client->protocol == 4 ? "3.1.1" : "3.1";
}

/* As sessions_next(). Most of what it returns may not match the pattern. */
static const Session *
next_like(const char *pattern, uint64_t *position)
{
	if (pattern != NULL && strpbrk(pattern, "*?") == NULL)
		return queue_next_named(pattern, position);
	/* The queues of dead letters are listed only for a pattern that names them. */
	if (pattern != NULL && g_str_has_prefix(pattern, DEAD_LETTERS_PREFIX))
		return sessions_next_with_groups(position);
	return sessions_next(position);
}

static bool
is_like(const char *text, const char *pattern)
{
	return pattern == NULL || g_pattern_match_simple(pattern, text);
}

/* Reads the argument "address". False: it is wrong, and the answer says so. */
static bool
read_network(const VmqRequest *request, VmqAnswer *answer, Subnet *network)
{
	const char *text = vmq_request_get(request, "address");
	g_autoptr(GError) error = NULL;

	if (text == NULL || subnet_parse(text, network, &error))
		return true;
	vmq_answer_error(answer, "address: %s", error->message);
	return false;
}

static bool
is_from(const SessionInfo *info, const VmqRequest *request, const Subnet *network)
{
	return vmq_request_get(request, "address") == NULL ||
	       (info->client != NULL && subnet_contains(network, info->client->address));
}

/* Reads the argument "away"; -1: it is not given. False: it is wrong, and the answer says so. */
static bool
read_away(const VmqRequest *request, VmqAnswer *answer, int64_t *away_ms)
{
	const char *text = vmq_request_get(request, "away");

	*away_ms = -1;
	if (text == NULL || (vmq_parse_duration(text, away_ms) && *away_ms > 0))
		return true;
	vmq_answer_error(answer,
	                 "away: write a duration above 0 with its unit, such as 12h or 30d");
	return false;
}

/* Exports, bridges and dead letters have sessions without a connection, too. */
static bool
is_abandoned(const SessionInfo *info, int64_t away_ms)
{
	return info->client == NULL && info->away_ms >= away_ms && !info->is_moving &&
	       !session_kind_rules[info->kind].is_inside;
}

void
clients_put(VmqAnswer *answer, const char *type, const SessionInfo *info)
{
	vmq_answer_line(answer, type);
	vmq_answer_text(answer, "client", info->owner.client_id);
	vmq_answer_text(answer, "mount_point", info->owner.mount);
	vmq_answer_text(answer, "user", info->owner.username);
	vmq_answer_switch(answer, "connected", info->client != NULL);
	if (info->client != NULL) {
		vmq_answer_text(answer, "address", info->client->address);
		vmq_answer_text(answer, "listener", info->client->listener);
		vmq_answer_text(answer, "protocol", get_protocol(info->client));
		vmq_answer_number(answer, "connected_for_s",
		                  (vmq_now_ms() - info->client->connected_ms) / 1000);
		vmq_answer_number(answer, "received", (int64_t) info->client->n_received);
		vmq_answer_number(answer, "sent", (int64_t) info->client->n_sent);
	} else {
		vmq_answer_number(answer, "away_s", info->away_ms / 1000);
	}
	vmq_answer_number(answer, "subscriptions", info->n_filters);
	vmq_answer_number(answer, "queued", info->n_queued);
	vmq_answer_number(answer, "in_flight", info->n_in_flight);
	vmq_answer_number(answer, "queue_bytes", (int64_t) info->queued_bytes);
	vmq_answer_number(answer, "dropped", (int64_t) info->n_dropped);
}

static void
note_if_one(const VmqRequest *request, const char *pattern)
{
	((VmqRequest *) request)->means_one = pattern != NULL && strpbrk(pattern, "*?") == NULL;
}

static VmqAnswerState
run_clients(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	const char *pattern = vmq_request_get(request, "client"),
		   *queued = vmq_request_get(request, "queued");
	const char *user = vmq_request_get(request, "user");
	guint64     least = 0;
	Subnet      network;
	int64_t     away_ms;

	(void) unused;
	note_if_one(request, pattern);
	if (!read_network(request, answer, &network) || !read_away(request, answer, &away_ms))
		return VMQ_ANSWER_DONE;
	if (queued != NULL &&
	    !g_ascii_string_to_unsigned(queued, 10, 0, UINT32_MAX, &least, NULL)) {
		vmq_answer_error(answer, "queued: \"%s\" is not a number of messages", queued);
		return VMQ_ANSWER_DONE;
	}
	for (; !vmq_answer_is_full(answer); vmq_answer_charge(answer, 1)) {
		const Session *session = next_like(pattern, position);

		if (session == NULL)
			return VMQ_ANSWER_DONE;
		if (!queue_name_matches(session, pattern))
			continue;

		SessionInfo info = session_inspect(session);

		if (info.n_queued >= least &&
		    (user == NULL ||
		     (info.owner.username != NULL && is_like(info.owner.username, user))) &&
		    is_from(&info, request, &network) &&
		    (away_ms < 0 || is_abandoned(&info, away_ms))) {
			clients_put(answer, "client", &info);
			if (info.n_queued > 0 || info.n_in_flight > 0)
				vmq_answer_number(answer, "oldest_s",
				                  consumer_measure(session, 0).oldest_s);
		}
	}
	return VMQ_ANSWER_MORE;
}

/* ---- subscriptions ---- */

/* How far an answer with subscriptions has come on a worker. A client may have any number of them. */
typedef struct {
	uint64_t position; /* of the session, as for sessions_next() */
	VmqAddr  session;  /* the one that was there */
	char    *filter;   /* its last subscription that was looked at; NULL: none */
} Progress;

static void
clear_progress(void *data)
{
	g_free(((Progress *) data)->filter);
}

static Progress *
go_on(const VmqRequest *request)
{
	return vmq_request_get_state(request, sizeof(Progress), clear_progress);
}

static void
put_subscription(VmqAnswer *answer, const char *client_id, const SubscribeRequest *subscription)
{
	vmq_answer_line(answer, "subscription");
	vmq_answer_text(answer, "client", client_id);
	vmq_answer_text(answer, "filter", subscription->filter);
	vmq_answer_number(answer, "qos", subscription->qos);
	if (subscription->id != 0)
		vmq_answer_number(answer, "id", subscription->id);
	if (subscription->flags & VMQ_GRANT_NO_LOCAL)
		vmq_answer_switch(answer, "no_local", true);
	if (subscription->flags & VMQ_GRANT_RETAIN_AS_PUBLISHED)
		vmq_answer_switch(answer, "retain_as_published", true);
}

/* Returns whether there is a new session at this position. */
static bool
begin_session(Progress *progress, const Session *session)
{
	if (vmq_addr_equal(progress->session, session_addr(session)))
		return false;
	progress->session = session_addr(session);
	g_clear_pointer(&progress->filter, g_free);
	return true;
}

static bool
is_asked_for(const VmqRequest *request, const char *filter)
{
	const char *topic = vmq_request_get(request, "topic");
	size_t      group_size;

	return is_like(filter, vmq_request_get(request, "filter")) &&
	       (topic == NULL ||
	        vmq_filter_matches(vmq_filter_strip_share(filter, &group_size), vmq_bytes(topic)));
}

/* Returns false if there are more than this part may have. */
static bool
put_subscriptions(VmqAnswer *answer, const Session *session, const VmqRequest *request,
                  Progress *progress)
{
	const char      *client_id = session_inspect(session).owner.client_id;
	SubscribeRequest subscription;

	for (; !vmq_answer_is_full(answer); vmq_answer_charge(answer, 1)) {
		if (!session_next_filter(session, progress->filter, &subscription))
			return true;
		g_free(progress->filter);
		progress->filter = g_strdup(subscription.filter);
		vmq_answer_charge(answer, strlen(subscription.filter) / LOOK_BYTES);
		if (is_asked_for(request, subscription.filter))
			put_subscription(answer, client_id, &subscription);
	}
	return false;
}

static VmqAnswerState
run_subscriptions(void *unused, const VmqRequest *request, VmqAnswer *answer,
                  G_GNUC_UNUSED uint64_t *position)
{
	const char *client = vmq_request_get(request, "client");
	const char *topic = vmq_request_get(request, "topic");
	Progress   *progress = go_on(request);

	(void) unused;
	note_if_one(request, client);
	if (topic != NULL && !vmq_topic_is_valid(vmq_bytes(topic))) {
		vmq_answer_error(answer, "\"%s\" is not a topic name", topic);
		return VMQ_ANSWER_DONE;
	}
	for (; !vmq_answer_is_full(answer); vmq_answer_charge(answer, 1)) {
		uint64_t       next = progress->position;
		const Session *session = next_like(client, &next);

		if (session == NULL)
			return VMQ_ANSWER_DONE;
		begin_session(progress, session);
		if (is_like(session_inspect(session).owner.client_id, client) &&
		    !put_subscriptions(answer, session, request, progress))
			break;
		progress->position = next;
	}
	return VMQ_ANSWER_MORE;
}

/* ---- one client ---- */

static void
put_drops(VmqAnswer *answer, const Session *session)
{
	const SessionDrop *drop;

	for (unsigned i = 0; (drop = session_get_drop(session, i)) != NULL; i++) {
		vmq_answer_line(answer, "dropped");
		vmq_answer_text(answer, "topic", drop->topic);
		vmq_answer_text(answer, "why", drop->why);
		vmq_answer_number(answer, "ago_s", (vmq_now_ms() - drop->at_ms) / 1000);
	}
}

static const char *const outcomes[] = {
	[OUTCOME_DELAYED] = "delayed", [OUTCOME_PUBLISHED] = "published",
	[OUTCOME_DENIED] = "denied",   [OUTCOME_DISCARDED] = "discarded",
	[OUTCOME_MOVED] = "moved",
};

static void
put_connections(VmqAnswer *answer, const char *client_id)
{
	g_autoptr(GPtrArray) ends = g_ptr_array_new();

	recent_collect(client_id, ends);
	for (unsigned i = 0; i < ends->len; i++) {
		const RecentEnd *end = ends->pdata[i];

		vmq_answer_line(answer, "connection");
		vmq_answer_number(answer, "ago_s", (vmq_now_ms() - end->at_ms) / 1000);
		if (end->lasted_ms >= 0)
			vmq_answer_number(answer, "lasted_s", end->lasted_ms / 1000);
		if (end->n_refused > 0)
			vmq_answer_number(answer, "refused", end->n_refused);
		vmq_answer_text(answer, "address", end->address);
		vmq_answer_text(answer, "mount_point", end->mount);
		vmq_answer_text(answer, "user", end->username);
		vmq_answer_text(answer, "why", end->why);
		if (end->lasted_ms >= 0)
			vmq_answer_text(answer, "will",
			                end->will != NULL ? outcomes[*end->will] : "none");
	}
}

static void
put_publishing(VmqAnswer *answer, const SessionInfo *info)
{
	ConnInfo conn = conn_inspect(info->client);

	vmq_answer_switch(answer, "throttled", info->is_throttled || conn.is_slowed);
	vmq_answer_text(answer, "paused_by", conn.paused_by);
	if (g_strcmp0(conn.paused_by, "rights") == 0)
		vmq_answer_text(answer, "service", vmq_rights_service_get_name());
	vmq_answer_number(answer, "refused", conn.refusals != NULL ? conn.refusals->n : 0);
	if (conn.refusals == NULL)
		return;
	vmq_answer_text(answer, "refused_topic", conn.refusals->topic);
	vmq_answer_text(answer, "refused_why",
	                conn.refusals->why != NULL ? conn.refusals->why
	                                           : vmq_reason_name(conn.refusals->reason));
}

static void
put_certificate(VmqAnswer *answer, const Certificate *certificate)
{
	CertificateText text;

	if (certificate == NULL)
		return;
	tls_describe(certificate, &text);
	vmq_answer_text(answer, "certificate_subject", text.subject);
	vmq_answer_text(answer, "certificate_issuer", text.issuer);
	vmq_answer_number(answer, "certificate_expires_s", text.end_s - clock_wall_ms() / 1000);
}

static void
put_details(VmqAnswer *answer, const Session *session)
{
	const ClientLimits *limits = session_limits(session);
	SessionInfo         info = session_inspect(session);

	clients_put(answer, "client", &info);
	if (info.expiry_s != UINT32_MAX)
		vmq_answer_number(answer, "expires_after_s", info.expiry_s);
	vmq_answer_switch(answer, "survives_restart", info.is_durable);
	vmq_answer_switch(answer, "has_will", info.has_will);
	if (info.client != NULL) {
		vmq_answer_number(answer, "in_flight_max", session_get_max_in_flight(session));
		vmq_answer_number(answer, "keep_alive_s", conn_inspect(info.client).keep_alive_s);
		vmq_answer_number(answer, "payload_in_bytes",
		                  (int64_t) info.client->received_bytes);
		vmq_answer_number(answer, "payload_out_bytes", (int64_t) info.client->sent_bytes);
		vmq_answer_switch(answer, "reads", info.is_reading);
		if (rights_awaits_service(session))
			vmq_answer_text(
				answer, "held",
				service_name_insert("until ", " has confirmed its subscriptions"));
		put_publishing(answer, &info);
		put_certificate(answer, conn_inspect(info.client).certificate);
	}
	vmq_answer_number(answer, "queued_max", session_get_max_queued(session));
	if (limits->max_publish_rate != 0)
		vmq_answer_number(answer, "publish_rate_max", limits->max_publish_rate);
	if (limits->max_publish_bytes_rate != 0)
		vmq_answer_number(answer, "publish_bytes_rate_max", limits->max_publish_bytes_rate);
}

static VmqAnswerState
run_client(void *unused, const VmqRequest *request, VmqAnswer *answer,
           G_GNUC_UNUSED uint64_t *position)
{
	Progress      *progress = go_on(request);
	uint64_t       next = progress->position;
	const Session *session = queue_next_named(vmq_request_get(request, "client"), &next);

	(void) unused;
	((VmqRequest *) request)->means_one = true;
	if (session == NULL) {
		put_connections(answer, vmq_request_get(request, "client"));
		return coverage_end_search(request, answer, vmq_request_get(request, "client"));
	}
	if (begin_session(progress, session))
		put_details(answer, session);
	if (put_subscriptions(answer, session, request, progress)) {
		put_drops(answer, session);
		progress->position = next;
	}
	return VMQ_ANSWER_MORE;
}

/* ---- kick ---- */

static void
kick(VmqAnswer *answer, Session *session, bool ends)
{
	SessionInfo info = session_inspect(session);

	vmq_answer_line(answer, "kicked");
	vmq_answer_text(answer, "client", info.owner.client_id);
	vmq_answer_text(answer, "mount_point", info.owner.mount);
	vmq_answer_switch(answer, "connection_closed", info.client != NULL);
	vmq_answer_switch(answer, "session_ended", ends);
	vmq_info("control", "client=%s: an operator has closed its connection%s",
	         info.owner.client_id, ends ? " and ended its session" : "");
	session_kick(session, ends);
}

/* Closing a connection costs as much as looking at so many. */
#define LOOKS_PER_KICK 20

static bool
is_owned_as_asked(const SessionInfo *info, const VmqRequest *request)
{
	const char *user = vmq_request_get(request, "user");
	const char *mount = vmq_request_get(request, "mount_point");

	return (user == NULL || g_strcmp0(info->owner.username, user) == 0) &&
	       (mount == NULL || g_strcmp0(info->owner.mount, *mount != '\0' ? mount : NULL) == 0);
}

static VmqAnswerState
end_abandoned(const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	const char *pattern = vmq_request_get(request, "client");
	int64_t     away_ms;

	if (!read_away(request, answer, &away_ms))
		return VMQ_ANSWER_DONE;
	if (pattern == NULL || strlen(pattern) > MAX_PATTERN ||
	    vmq_request_get(request, "end_session") == NULL ||
	    vmq_request_get(request, "address") != NULL) {
		vmq_answer_error(
			answer,
			"away needs end_session and a pattern of at most %d bytes, and takes no "
			"address: kick 'sensor-*' --away 30d --end-session",
			MAX_PATTERN);
		return VMQ_ANSWER_DONE;
	}
	for (; !vmq_answer_is_full(answer); vmq_answer_charge(answer, 1)) {
		Session *session = sessions_next(position);

		if (session == NULL)
			return VMQ_ANSWER_DONE;

		SessionInfo info = session_inspect(session);

		vmq_answer_charge(answer, strlen(info.owner.client_id) / LOOK_BYTES);
		if (is_abandoned(&info, away_ms) && is_owned_as_asked(&info, request) &&
		    is_like(info.owner.client_id, pattern)) {
			kick(answer, session, true);
			vmq_answer_charge(answer, LOOKS_PER_KICK + info.n_queued + info.n_filters);
		}
	}
	return VMQ_ANSWER_MORE;
}

static VmqAnswerState
run_kick(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	const char *client = vmq_request_get(request, "client");
	const char *user = vmq_request_get(request, "user");
	const char *mount = vmq_request_get(request, "mount_point");
	bool        is_narrowed = user != NULL || vmq_request_get(request, "address") != NULL;
	bool        ends = vmq_request_get(request, "end_session") != NULL;
	Subnet      network;

	(void) unused;
	if (vmq_request_get(request, "away") != NULL)
		return end_abandoned(request, answer, position);
	if (client == NULL && !is_narrowed) {
		vmq_answer_error(answer, "kick needs the argument client, user or address");
		return VMQ_ANSWER_DONE;
	}
	if (!read_network(request, answer, &network))
		return VMQ_ANSWER_DONE;
	((VmqRequest *) request)->means_one =
		client != NULL && queue_name_is_unique(client) && (!is_narrowed || mount != NULL);

	Tenants tenants = is_narrowed || mount != NULL
	                          ? TENANTS_ONE
	                          : queue_count_tenants((VmqRequest *) request, client);
	bool    may_be_letters = tenants == TENANTS_NONE || mount != NULL;

	if (tenants == TENANTS_PENDING)
		return VMQ_ANSWER_LATER;
	if (tenants == TENANTS_SEVERAL) {
		vmq_answer_error(answer,
		                 "clients at several mount points have this identifier: choose one "
		                 "with --mount-point or --user; \"clients\" lists them");
		return VMQ_ANSWER_DONE;
	}
	if (ends && !is_narrowed && g_str_has_prefix(client, "$share/")) {
		if (tenants == TENANTS_NONE || g_strcmp0(mount, GROUP_QUEUE_MOUNT) == 0)
			return groups_end(client, answer, position);
		if (mount == NULL && groups_have(client)) {
			vmq_answer_error(answer, "a group and a client have this name: add "
			                         "--mount-point '" GROUP_QUEUE_MOUNT
			                         "' for the group, or the "
			                         "client's mount point, which may be ''");
			return VMQ_ANSWER_DONE;
		}
	}
	for (; !vmq_answer_is_full(answer); vmq_answer_charge(answer, 1)) {
		Session *session = client == NULL   ? sessions_next(position)
		                   : may_be_letters ? queue_next_named(client, position)
		                                    : sessions_next_of(client, position);

		if (session == NULL)
			return coverage_end_search(request, answer,
			                           client != NULL ? client
			                           : ends         ? user
			                                          : NULL);

		SessionInfo info = session_inspect(session);

		if (!is_owned_as_asked(&info, request) || !is_from(&info, request, &network) ||
		    (client == NULL && info.client == NULL && !ends))
			continue;
		kick(answer, session, ends);
		vmq_answer_charge(answer, LOOKS_PER_KICK);
	}
	return VMQ_ANSWER_MORE;
}

/* ---- clients that connect again and again ---- */

static void
put_flapping(const Flapping *flapping, void *answer)
{
	if (vmq_answer_is_full(answer))
		return;
	vmq_answer_line(answer, "flapping");
	vmq_answer_text(answer, "client", flapping->client_id);
	vmq_answer_text(answer, "mount_point", flapping->last->mount);
	vmq_answer_text(answer, "address", flapping->address);
	vmq_answer_number(answer, "connects", flapping->n_connects);
	vmq_answer_number(answer, "window_s", core_limits()->flapping_window_ms / 1000);
	vmq_answer_text(answer, "why", flapping->last->why);
}

void
clients_put_flapping(VmqAnswer *answer)
{
	recent_foreach_flapping(put_flapping, answer);
}

static VmqAnswerState
run_flapping(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	(void) unused;
	(void) request;
	(void) position;
	clients_put_flapping(answer);
	return VMQ_ANSWER_DONE;
}

/* ---- clients that were refused ---- */

/* Of each worker. Anybody can be refused, so there may be many. */
#define REFUSALS_MOST 50

typedef struct {
	VmqAnswer  *answer;
	const char *text;
	unsigned    n;
} Refusals;

static bool
put_refusal(const char *client_id, const RecentEnd *end, void *data)
{
	Refusals  *found = data;
	VmqAnswer *answer = found->answer;

	if (!paging_matches(client_id, found->text) &&
	    !paging_matches(end->username, found->text) &&
	    !paging_matches(end->address, found->text))
		return true;
	if (++found->n > REFUSALS_MOST) {
		answer_warn(answer, "older refusals are left out; search for a text");
		return false;
	}
	vmq_answer_line(answer, "refused");
	vmq_answer_text(answer, "client", client_id);
	vmq_answer_text(answer, "mount_point", end->mount);
	vmq_answer_text(answer, "user", end->username);
	vmq_answer_text(answer, "address", end->address);
	vmq_answer_number(answer, "ago_s", (vmq_now_ms() - end->at_ms) / 1000);
	vmq_answer_text(answer, "why", end->why);
	return true;
}

static VmqAnswerState
run_refused(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
            G_GNUC_UNUSED uint64_t *position)
{
	if (memory_is_short() && vmq_worker_here() == client_workers_first())
		answer_warn(answer,
		            "%s refuses clients without listing them, because limits.memory_limit "
		            "is reached",
		            core.node_id != NULL ? core.node_id : "the broker");
	recent_foreach_refused(put_refusal,
	                       &(Refusals){answer, vmq_request_get(request, "text"), 0});
	return VMQ_ANSWER_DONE;
}

/* ---- the table ---- */

static const VmqArgument arguments_of_refused[] = {
	{.name = "text",
         .value = "TEXT",
         .is_first = true,
         .help = "only clients whose identifier, user or address has this text"},
	{.name = NULL},
};

static const VmqArgument arguments_of_clients[] = {
	{.name = "client",
         .value = "PATTERN",
         .is_first = true,
         .help = "only clients whose identifier is like this: * stands for any text, ? for a "
                 "character"},
	{.name = "away",
         .value = "DURATION",
         .help = "only clients that have been away for so long"},
	{.name = "queued",
         .value = "NUMBER",
         .help = "only clients for which at least this many messages are queued"},
	{.name = "user", .value = "PATTERN", .help = "only clients whose user name is like this"},
	{.name = "address",
         .value = "NETWORK",
         .help = "only clients that are connected from this IP address, or a network like "
                 "10.0.0.0/8"},
	{.name = NULL},
};

static const VmqArgument arguments_of_client[] = {
	{.name = "client",
         .value = "ID",
         .is_first = true,
         .is_required = true,
         .help = "the client identifier"},
	{.name = NULL},
};

static const VmqArgument arguments_of_kick[] = {
	{.name = "client",
         .value = "ID",
         .is_first = true,
         .help = "the client identifier; with end_session also a group, $share/NAME/FILTER"},
	{.name = "user", .value = "NAME", .help = "all clients with this user name"},
	{.name = "address",
         .value = "NETWORK",
         .help = "all clients from this IP address, or a network like 10.0.0.0/8"},
	{.name = "mount_point",
         .value = "PREFIX",
         .help = "only clients at this mount point; if it is empty, those at none"},
	{.name = "away",
         .value = "DURATION",
         .help = "only clients that have been away for so long; the identifier is then a pattern"},
	{.name = "end_session",
         .changes = true,
         .help = "end the session, too: its subscriptions and messages are lost"},
	{.name = NULL},
};

static const VmqArgument arguments_of_subscriptions[] = {
	{.name = "filter",
         .value = "PATTERN",
         .is_first = true,
         .help = "only filters that are like this: * stands for any text, ? for a character"},
	{.name = "client", .value = "PATTERN", .help = "only those of clients that are like this"},
	{.name = "topic", .value = "TOPIC", .help = "only filters that match this topic"},
	{.name = NULL},
};

const VmqCommand clients_commands[] = {
	{.name = "clients",
         .help = "lists the clients that are connected or have a session",
         .arguments = arguments_of_clients,
         .flags = VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_clients},
	{.name = "client",
         .help = "tells everything about one client: its last connections, and what it did not get",
         .arguments = arguments_of_client,
         .flags = VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_RECORD | VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_client},
	{.name = "kick",
         .help = "disconnects a client, or all clients of a user or a network",
         .arguments = arguments_of_kick,
         .flags = VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_CHANGES | VMQ_COMMAND_DURABLE |
                  VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_kick},
	{.name = "flapping",
         .help = "lists the clients that connect again and again",
         .flags = VMQ_COMMAND_EACH_WORKER,
         .run = run_flapping},
	{.name = "refused",
         .help = "lists the clients that were refused last, and why",
         .arguments = arguments_of_refused,
         .flags = VMQ_COMMAND_EACH_WORKER,
         .run = run_refused},
	{.name = "subscriptions",
         .help = "lists the subscriptions and their clients",
         .arguments = arguments_of_subscriptions,
         .flags = VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_subscriptions},
	{.name = NULL},
};
