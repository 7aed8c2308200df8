/* SPDX-License-Identifier: Apache-2.0 */
/* takeover.c - closes the older connection of a client that connects to another node */
#include "takeover.h"

#include "moves.h"

#define LOG_INTERVAL_MS 10000

/* A client that has no session at another node waits so long at most. */
#define PATIENCE_MS 2000

/* What a peer does not take at once is sent after this time. */
#define RETRY_MS 1

typedef struct {
	VmqTicket ticket;
	bool      is_granted; /* else its connection is taken over, */
	unsigned  flags;      /* with these VmqTakeoverFlags */
} Decision;

struct Takeover {
	Cluster   *cluster;
	Claims     *claims;
	ClaimsPeer *unknown; /* stands for all nodes that this one has not joined yet; NULL: none */
	unsigned   timeout_ms, patience_ms;
	VmqTimer  *send_timer, *check_timer;
	bool       is_sending, is_checking; /* these timers are set */
	int64_t     checked_ms;              /* when the second one was, or has been, due */
	int64_t     joining_ms;              /* how long clients have waited for `unknown` */
	GArray    *decisions;               /* for the next turn */
	VmqCounter  timeouts, other_users, unavailable;
};

/* ---- decisions ---- */

static void
carry_out(void *data)
{
	Takeover *takeover = data;

	for (guint i = 0; i < takeover->decisions->len; i++) {
		const Decision *decision = &g_array_index(takeover->decisions, Decision, i);

		if (decision->is_granted)
			vmq_ticket_answer(decision->ticket, VMQ_ALLOW, VMQ_REASON_SUCCESS, NULL,
			                  NULL);
		else
			vmq_ticket_take_over(decision->ticket, decision->flags);
	}
	g_array_set_size(takeover->decisions, 0);
}

static void
decide_later(Takeover *takeover, Decision decision)
{
	g_array_append_val(takeover->decisions, decision);
	if (takeover->decisions->len == 1)
		vmq_invoke(0, carry_out, takeover, NULL);
}

/*
 * The will of an older connection may have come from its peer in this turn. It is sent to the other
 * workers at the end of the turn, and CONNACK must not overtake it. Nor must a takeover overtake such
 * a CONNACK.
 */
static void
on_granted(const Claim *claim, bool had_older, void *data)
{
	VmqTicket ticket = claim_get_ticket(claim);

	if (had_older)
		decide_later(data, (Decision){ticket, .is_granted = true});
	else
		vmq_ticket_answer(ticket, VMQ_ALLOW, VMQ_REASON_SUCCESS, NULL, NULL);
}

static void
on_refused(const Claim *claim, const char *node, ClaimsRefusal why, void *data)
{
	const Takeover *takeover = data;
	VmqTicket       ticket = claim_get_ticket(claim);

	if (why == CLAIMS_REFUSED_REPLACED) {
		vmq_ticket_answer(ticket, VMQ_DENY, VMQ_REASON_SERVER_UNAVAILABLE,
		                  "its client has connected again since", NULL);
		return;
	}
	if (why == CLAIMS_REFUSED_BUSY) {
		vmq_counter_add(takeover->unavailable, 1);
		vmq_warn_limited(
			LOG_INTERVAL_MS, "cluster",
			"client=%s is refused: its session cannot come from peer %s now. The "
			"session is kept, and the client can try again; look for a node that "
			"is silent, or whose disk is full",
			claim_get_client_id(claim), node);
		vmq_ticket_answer(ticket, VMQ_DENY, VMQ_REASON_SERVER_BUSY,
		                  "its session cannot come from another node now", NULL);
		return;
	}
	vmq_counter_add(takeover->other_users, 1);
	vmq_info_limited(1000, "cluster",
	                 "client=%s is refused: at peer %s another user name is connected with "
	                 "this client identifier",
	                 claim_get_client_id(claim), node);
	vmq_ticket_answer(ticket, VMQ_DENY, VMQ_REASON_CLIENT_ID_NOT_VALID,
	                  "another user name is connected with its client identifier", NULL);
}

static void
on_taken_over(Claim *claim, const char *node, unsigned flags, void *data)
{
	vmq_info_limited(1000, "cluster",
	                 "taken over: client=%s has connected %s%s, its older connection is closed",
	                 claim_get_client_id(claim), node != NULL ? "to peer " : "again",
	                 node != NULL ? node : "");
	*claim_get_left(claim) = vmq_retained_newest();
	decide_later(data, (Decision){claim_get_ticket(claim), .flags = flags});
}

static void
free_owner(void *data)
{
	VmqSessionOwner *owner = data;

	g_free((char *) owner->client_id);
	g_free((char *) owner->username);
	g_free(owner);
}

/* On the worker of the client. */
static void
end_session(void *owner)
{
	vmq_session_end(owner);
	free_owner(owner);
}

static void
on_left_over(const VmqSessionOwner *owner, void *data)
{
	VmqSessionOwner *copy = g_new0(VmqSessionOwner, 1);

	(void) data;
	copy->client_id = g_strdup(owner->client_id);
	copy->mount = owner->mount;
	copy->username = g_strdup(owner->username);
	vmq_invoke(vmq_client_worker(copy->client_id), end_session, copy, free_owner);
}

static void
on_late(const char *node, bool all, void *data)
{
	Takeover *takeover = data;

	if (!all) {
		vmq_info_limited(
			LOG_INTERVAL_MS, "cluster",
			"peer %s has not answered for %u ms whether clients are connected there: "
			"only those that may have a session there wait for it until it answers",
			node, takeover->patience_ms);
		return;
	}
	vmq_counter_add(takeover->timeouts, 1);
	vmq_warn_limited(
		LOG_INTERVAL_MS, "cluster",
		"peer %s has not answered for %u ms (claim_timeout) whether clients are "
		"connected there: they are let in, and do not wait for it until it answers",
		node, takeover->timeout_ms);
}

static void
on_look_up(void *peer, const ClaimsLookup *lookup, void *data)
{
	moves_look_up(((const Takeover *) data)->cluster->moves, peer, lookup);
}

static const ClaimsEvents events = {
	.on_look_up = on_look_up,
	.on_granted = on_granted,
	.on_refused = on_refused,
	.on_taken_over = on_taken_over,
	.on_left_over = on_left_over,
	.on_late = on_late,
};

/* ---- timers ---- */

void
takeover_schedule(Takeover *takeover)
{
	if (!takeover->is_sending)
		vmq_timer_set(takeover->send_timer, 0);
	if (!takeover->is_checking) {
		vmq_timer_set(takeover->check_timer, takeover->patience_ms);
		takeover->checked_ms = vmq_now_ms();
	}
	takeover->is_sending = takeover->is_checking = true;
}

static void
on_send_timer(void *data)
{
	Takeover *takeover = data;

	takeover->is_sending = claims_send(takeover->claims);
	if (takeover->is_sending)
		vmq_timer_set(takeover->send_timer, RETRY_MS);
}

/* This node does not know the others yet, which may have the session. That takes join_timeout at most. */
static bool
is_joining(Takeover *takeover, int64_t passed_ms)
{
	if (takeover->unknown == NULL || takeover->joining_ms >= takeover->cluster->join_timeout_ms)
		return false;
	takeover->joining_ms += passed_ms;
	return true;
}

static void
on_check_timer(void *data)
{
	Takeover *takeover = data;
	int64_t   now_ms = vmq_now_ms(), next_ms;

	if (takeover->cluster->is_held || is_joining(takeover, now_ms - takeover->checked_ms))
		claims_postpone(takeover->claims, now_ms - takeover->checked_ms);
	takeover->checked_ms = now_ms;
	next_ms = claims_check(takeover->claims, now_ms);
	takeover->is_checking = next_ms != INT64_MAX;
	if (takeover->is_checking) /* claims that come meanwhile may be due earlier */
		vmq_timer_set(takeover->check_timer,
		              (unsigned) MIN(next_ms - now_ms, takeover->patience_ms));
}

/* ---- clients of this node ---- */

static void
on_begin(void *data)
{
	Takeover *takeover = claims_get_data(claim_get_claims(data));

	claim_begin(data, vmq_now_ms(), g_get_real_time());
	moves_await(takeover->cluster->moves, claim_get_client_id(data), claim_get_mount(data));
	takeover_schedule(takeover);
}

static void
on_end(void *data)
{
	Takeover *takeover = claims_get_data(claim_get_claims(data));

	claim_end(data);
	takeover_schedule(takeover);
}

/* On the worker of the client. */
static uint64_t
get_left(void *claim)
{
	return *claim_get_left(claim);
}

/* On the worker of the client. Its message follows that of takeover_ask(). */
static void
on_connection_ended(void *data)
{
	vmq_invoke(0, on_end, data, NULL);
}

VmqVerdict
takeover_ask(Takeover *takeover, VmqClaim *claim, VmqTicket ticket)
{
	const VmqClient *client = claim->client;

	claim->data = claim_new(takeover->claims, vmq_client_get_id(client), claim->mount,
	                        vmq_client_get_username(client), vmq_client_is_clean_start(client),
	                        claim->has_session, ticket);
	claim->free_data = on_connection_ended;
	claim->get_left = get_left;
	vmq_invoke(0, on_begin, claim->data, NULL);
	return VMQ_PENDING;
}

/* ---- the start ---- */

void
takeover_wait_for_nodes(Takeover *takeover)
{
	takeover->unknown = claims_peer_new(takeover->claims, "(not known yet)", NULL, NULL);
	claims_peer_disconnect(takeover->unknown, true);
}

void
takeover_has_joined(Takeover *takeover)
{
	if (takeover->cluster->move_sessions)
		claims_doubt_answers(takeover->claims, 0);
	g_clear_pointer(&takeover->unknown, claims_peer_free);
	takeover_schedule(
		takeover); /* claims that waited for these nodes may have to be sent again */
}

/* ---- life ---- */

Claims *
takeover_get_claims(Takeover *takeover)
{
	return takeover->claims;
}

Takeover *
takeover_new(Cluster *cluster)
{
	Takeover    *takeover = g_new0(Takeover, 1);
	ClaimsConfig config = {.node_id = cluster->node_id, .first_number = cluster->first_number};

	takeover->cluster = cluster;
	config.timeout_ms = takeover->timeout_ms = cluster->claim_timeout_ms;
	config.patience_ms = takeover->patience_ms = MIN(takeover->timeout_ms, PATIENCE_MS);
	takeover->claims = claims_new(&config, &events, takeover);
	takeover->send_timer = vmq_timer_new(on_send_timer, takeover);
	takeover->check_timer = vmq_timer_new(on_check_timer, takeover);
	takeover->decisions = g_array_new(FALSE, FALSE, sizeof(Decision));
	takeover->timeouts = vmq_counter_register(
		"vibemq_cluster_claim_timeouts_total",
		"Times that clients were let in because a peer had not answered about them");
	takeover->other_users = vmq_counter_register(
		"vibemq_cluster_other_users_refused_total",
		"Clients refused because another user name had their client identifier at a peer");
	takeover->unavailable = vmq_counter_register(
		"vibemq_cluster_sessions_unavailable_total",
		"Clients refused because their session could not come from a peer");
	return takeover;
}

void
takeover_free(Takeover *takeover)
{
	if (takeover == NULL)
		return;
	claims_free(takeover->claims);
	vmq_timer_free(takeover->send_timer);
	vmq_timer_free(takeover->check_timer);
	g_array_unref(takeover->decisions);
	g_free(takeover);
}
