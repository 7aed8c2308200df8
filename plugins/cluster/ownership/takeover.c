/* SPDX-License-Identifier: Apache-2.0 */
/* takeover.c - closes the older connection of a client that connects to another node */
#include "ownership/takeover.h"

#define LOG_INTERVAL_MS 10000

/* A client that has no session at another node waits so long at most. */
#define PATIENCE_MS 2000

/* The same with a map: a peer that has missed a Clean Start is told later. */
#define MAP_PATIENCE_MS 400

/* What a peer does not take at once is sent after this time. */
#define RETRY_MS 1

typedef struct {
	VmqTicket ticket;
	bool      is_granted; /* else its connection is taken over, */
	unsigned  flags;      /* with these VmqTakeoverFlags */

	/* If it is granted. The claim may be freed before the next turn. */
	char       *client_id;
	const char *mount; /* interned */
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
	bool       grants_later;            /* for the call of on_granted() that follows */
	GArray    *decisions;               /* for the next turn */
	VmqCounter  timeouts, other_users, unavailable;

	const TakeoverMover *mover;
	void                *mover_data;
};

/* ---- decisions ---- */

static void
refuse_for_now(const Takeover *takeover, VmqTicket ticket, const char *client_id, const char *node)
{
	vmq_counter_add(takeover->unavailable, 1);
	vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
	                 "client=%s is refused: its session cannot come from peer %s now. The "
	                 "session is kept, and the client can try again; ask each node with "
	                 "`vibemqctl health`: one may be silent, full or behind",
	                 client_id, node);
	vmq_ticket_answer(ticket, VMQ_DENY, VMQ_REASON_SERVER_BUSY,
	                  "its session cannot come from another node now", NULL);
}

/*
 * No answer to a claim tells of a session that a worker of this node is sending away at this moment. In that case
 * the client is refused, and the result is false.
 */
static bool
keep_session(const Takeover *takeover, VmqTicket ticket, const char *client_id, const char *mount)
{
	const char *receiver = takeover->mover->keep(takeover->mover_data, client_id, mount);

	if (receiver != NULL)
		refuse_for_now(takeover, ticket, client_id, receiver);
	return receiver == NULL;
}

static void
decision_clear(void *decision)
{
	g_free(((Decision *) decision)->client_id);
}

static void
carry_out(void *data)
{
	Takeover *takeover = data;

	for (guint i = 0; i < takeover->decisions->len; i++) {
		const Decision *decision = &g_array_index(takeover->decisions, Decision, i);

		if (!decision->is_granted)
			vmq_ticket_take_over(decision->ticket, decision->flags);
		else if (keep_session(takeover, decision->ticket, decision->client_id,
		                      decision->mount)) /* a move may have begun since */
			vmq_ticket_answer(decision->ticket, VMQ_ALLOW, VMQ_REASON_SUCCESS, NULL,
			                  NULL);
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
	Takeover   *takeover = data;
	VmqTicket   ticket = claim_get_ticket(claim);
	const char *client_id = claim_get_client_id(claim), *mount = claim_get_mount(claim);
	bool        is_later = had_older || takeover->grants_later;

	takeover->grants_later = false;
	if (!keep_session(takeover, ticket, client_id, mount))
		return;
	if (claim_is_tacit(claim))
		vmq_debug("cluster", "client=%s returns to its session: no peer is asked",
		          client_id);
	if (is_later)
		decide_later(data, (Decision){ticket, .is_granted = true,
		                              .client_id = g_strdup(client_id), .mount = mount});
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
		refuse_for_now(takeover, ticket, claim_get_client_id(claim), node);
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

/* A session that ends. */
typedef struct {
	VmqSessionOwner owner;
	VmqStamp        stamp; /* unless it was used since then; 0: in any case */
} Ending;

static void
ending_free(void *data)
{
	Ending *ending = data;

	g_free((char *) ending->owner.client_id);
	g_free((char *) ending->owner.username);
	g_free(ending);
}

/* On the worker of the client. */
static void
end_session(void *data)
{
	Ending  *ending = data;
	VmqStamp newer;

	if (ending->stamp != 0)
		vmq_session_end_before(&ending->owner, ending->stamp, &newer);
	else
		vmq_session_end(&ending->owner);
	ending_free(ending);
}

static void
end_session_later(const VmqSessionOwner *owner, VmqStamp stamp)
{
	Ending *ending = g_new(Ending, 1);

	*ending = (Ending){.owner = {.client_id = g_strdup(owner->client_id),
	                             .mount = owner->mount,
	                             .username = g_strdup(owner->username)},
	                   .stamp = stamp};
	vmq_invoke(vmq_client_worker(owner->client_id), end_session, ending, ending_free);
}

static void
on_left_over(const VmqSessionOwner *owner, void *data)
{
	(void) data;
	end_session_later(owner, 0);
}

static void
on_outdated(const VmqSessionOwner *owner, VmqStamp stamp, void *data)
{
	end_session_later(owner, stamp);
	((Takeover *) data)->grants_later = true;
}

/* The journal gets the message at the end of the turn, so before the client gets its CONNACK. */
static bool
on_unanswered(void *peer, const VmqSessionOwner *owner, VmqStamp stamp, void *data)
{
	Takeover *takeover = data;

	takeover->grants_later = true;
	return takeover->mover->end_session(takeover->mover_data, peer, owner, stamp);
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
	const Takeover *takeover = data;

	takeover->mover->look_up(takeover->mover_data, peer, lookup);
}

static const ClaimsEvents events = {
	.on_look_up = on_look_up,
	.on_granted = on_granted,
	.on_refused = on_refused,
	.on_taken_over = on_taken_over,
	.on_left_over = on_left_over,
	.on_late = on_late,
	.on_unanswered = on_unanswered,
	.on_outdated = on_outdated,
};

/* ---- claims that begin ---- */

static void
begin(Takeover *takeover, Claim *claim)
{
	const char *client_id = claim_get_client_id(claim), *mount = claim_get_mount(claim);

	if (takeover->mover->may_leave(takeover->mover_data, client_id, mount))
		claim_doubt_session(claim);
	if (claim_begin(claim, vmq_now_ms(), g_get_real_time()))
		takeover->mover->await(takeover->mover_data, client_id, mount);
	takeover_schedule(takeover);
}

static void
begin_resumed(Takeover *takeover)
{
	for (Claim *claim; (claim = claims_take_resumed(takeover->claims)) != NULL;)
		begin(takeover, claim);
}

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

	begin_resumed(takeover);
	takeover->is_sending = claims_send(takeover->claims, vmq_now_ms());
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

	if (is_joining(takeover, now_ms - takeover->checked_ms))
		claims_postpone(takeover->claims, now_ms - takeover->checked_ms);
	takeover->checked_ms = now_ms;
	next_ms = takeover->cluster->doubts_until_ms;
	if (now_ms >= next_ms)
		next_ms = claims_check(takeover->claims, now_ms);
	takeover->is_checking = next_ms != INT64_MAX;
	if (takeover->is_checking) /* claims that come meanwhile may be due earlier */
		vmq_timer_set(takeover->check_timer,
		              (unsigned) MIN(next_ms - now_ms, takeover->patience_ms));
	begin_resumed(takeover);
}

/* ---- clients of this node ---- */

static void
on_begin(void *data)
{
	Takeover *takeover = claims_get_data(claim_get_claims(data));

	begin_resumed(takeover); /* these have connected earlier */
	begin(takeover, data);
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

/* On the worker of the client. */
static VmqStamp
get_stamp(void *claim)
{
	return claim_get_stamp(claim);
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
	claim_set_unchecked(claim->data, claim->is_unchecked);
	claim_set_last_stamp(claim->data, claim->last_stamp);
	claim->free_data = on_connection_ended;
	claim->get_left = get_left;
	claim->get_stamp = takeover->cluster->has_map ? get_stamp : NULL;
	vmq_invoke(0, on_begin, claim->data, NULL);
	return VMQ_PENDING;
}

/* ---- the start ---- */

void
takeover_wait_for_nodes(Takeover *takeover)
{
	takeover->unknown = claims_peer_new(takeover->claims, "(not known yet)", NULL, NULL);
	claims_peer_disconnect(takeover->unknown, true);
	if (takeover->cluster->has_map && takeover->cluster->move_sessions)
		claims_peer_list(takeover->unknown);
}

void
takeover_has_joined(Takeover *takeover)
{
	if (takeover->cluster->move_sessions)
		claims_doubt_answers(takeover->claims, NULL);
	g_clear_pointer(&takeover->unknown, claims_peer_free);
	takeover_schedule(
		takeover); /* claims that waited for these nodes may have to be sent again */
}

/* ---- life ---- */

void
takeover_set_mover(Takeover *takeover, const TakeoverMover *mover, void *data)
{
	takeover->mover = mover;
	takeover->mover_data = data;
}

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

	config.has_map = cluster->has_map;
	takeover->cluster = cluster;
	config.timeout_ms = takeover->timeout_ms = cluster->claim_timeout_ms;
	config.patience_ms = takeover->patience_ms =
		MIN(takeover->timeout_ms, cluster->has_map ? MAP_PATIENCE_MS : PATIENCE_MS);
	takeover->claims = claims_new(&config, &events, takeover);
	takeover->send_timer = vmq_timer_new(on_send_timer, takeover);
	takeover->check_timer = vmq_timer_new(on_check_timer, takeover);
	takeover->decisions = g_array_new(FALSE, FALSE, sizeof(Decision));
	g_array_set_clear_func(takeover->decisions, decision_clear);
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
