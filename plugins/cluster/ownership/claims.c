/* SPDX-License-Identifier: Apache-2.0 */
/* claims.c - one connection of each client in the whole cluster: the claims of this node */
#include "ownership/claims_priv.h"

#include <vibemq/hash.h>

/* As a closer: an older claim of this node, which is not settled yet. */
#define OLDER_CLAIM GUINT_TO_POINTER(0)

/* Closing a connection can take 3 s, and the answer to a peer needs time, too. */
#define SLOW_CLOSE_MS 4000

static guint
hash_key(gconstpointer data)
{
	const ClaimKey *key = data;

	return vmq_str_hash(key->client_id) + (*key->mount != '\0' ? vmq_str_hash(key->mount) : 0);
}

static gboolean
is_same_key(gconstpointer a, gconstpointer b)
{
	const ClaimKey *one = a, *other = b;

	return g_str_equal(one->client_id, other->client_id) &&
	       g_str_equal(one->mount, other->mount);
}

static guint
hash_heir(gconstpointer data)
{
	return g_int64_hash(&((const Heir *) data)->number);
}

static gboolean
is_same_heir(gconstpointer a, gconstpointer b)
{
	const Heir *one = a, *other = b;

	return one->number == other->number && one->peer == other->peer;
}

Claim *
claims_find(const Claims *claims, VmqBytes client_id, VmqBytes mount)
{
	g_autofree char *id = g_strndup((const char *) client_id.data, client_id.size);
	g_autofree char *prefix = g_strndup((const char *) mount.data, mount.size);

	return g_hash_table_lookup(claims->table, &(ClaimKey){id, prefix});
}

bool
claims_has_client(const Claims *claims, const char *client_id, const char *mount)
{
	return g_hash_table_contains(claims->table,
	                             &(ClaimKey){client_id, mount != NULL ? mount : ""});
}

/* Milliseconds × 2^16. Clients can connect to two nodes within one. */
static VmqStamp
make_stamp(int64_t wall_us)
{
	return ((VmqStamp) wall_us / 1000 << 16) + ((VmqStamp) wall_us % 1000 << 16) / 1000;
}

void
claims_note_stamp(Claims *claims, VmqStamp stamp)
{
	if (stamp <= INT64_MAX)
		claims->last_stamp = MAX(claims->last_stamp, stamp);
}

/* ---- the end of a claim ---- */

static void
wait_free(Claims *claims, Wait *wait)
{
	if (wait == NULL)
		return;
	if (wait->early != NULL)
		g_queue_delete_link(&claims->early, wait->early);
	for (Claim *parked; (parked = g_queue_pop_head(&wait->parked)) != NULL;)
		g_queue_push_tail(&claims->resumed, parked);
	g_slist_free(wait->closers);
	g_slist_free(wait->arrived);
	g_free(wait);
}

/* Removes it from the order of the claims. */
static void
unlink_claim(Claim *claim)
{
	Claims *claims = claim->claims;

	for (guint i = 0; i < claims->peers->len; i++) {
		ClaimsPeer *peer = claims->peers->pdata[i];

		if (peer->next == claim)
			peer->next = claim->next;
	}
	*(claim->prev != NULL ? &claim->prev->next : &claims->first) = claim->next;
	*(claim->next != NULL ? &claim->next->prev : &claims->last) = claim->prev;
}

static void
claim_free(Claim *claim)
{
	Claims *claims = claim->claims;

	unlink_claim(claim);
	if (g_hash_table_lookup(claims->table, &claim->key) == claim)
		g_hash_table_remove(claims->table, &claim->key);
	while (claim->heir != NULL) {
		Heir *heir = claim->heir;

		if (heir->here == NULL)
			g_hash_table_remove(claims->heirs, heir);
		claim->heir = heir->next;
		g_free(heir->username);
		g_free(heir);
	}
	wait_free(claims, claim->wait);
	g_free(claim);
}

static Claim *
successor_of(const Claim *claim)
{
	return claim->heir != NULL ? claim->heir->here : NULL;
}

/*
 * Frees the claim if its connection has ended, it is settled, and no older claim of the client is left.
 * Then checks the next one.
 */
static void
check_end(Claim *claim)
{
	while (claim != NULL && claim->has_ended && claim->wait == NULL && !claim->has_older) {
		Claim *next = successor_of(claim);

		if (next != NULL)
			next->has_older = false;
		claims_tell_heirs(claim);
		claim_free(claim);
		claim = next;
	}
}

/* ---- the queues ---- */

static void
leave_queue(Claim *claim)
{
	if (claim->wait->place != NULL)
		g_queue_delete_link(&claim->claims->queues[claim->wait->stage],
		                    g_steal_pointer(&claim->wait->place));
}

static void
wait_for(Claim *claim, WaitStage stage)
{
	leave_queue(claim);
	claim->wait->stage = stage;
	g_queue_push_tail(&claim->claims->queues[stage], claim);
	claim->wait->place = claim->claims->queues[stage].tail;
}

void
claim_wait_anew(Claim *claim)
{
	leave_queue(claim);
	claim->wait->stage = WAIT_ANSWERS;
	g_queue_push_head(&claim->claims->queues[WAIT_ANSWERS], claim);
	claim->wait->place = claim->claims->queues[WAIT_ANSWERS].head;
}

/* The client has its session, or is not let in anyway. Returns whether claims_settle() must be called. */
static bool
stop_awaiting_silent(Claim *claim)
{
	if (claim->wait == NULL || claim->wait->stage != WAIT_SILENT)
		return false;
	claim_wait_anew(claim);
	return true;
}

/* A peer may have read the claim, or may still do so, without having answered. */
static bool
is_under_way(const Claim *claim)
{
	for (guint i = 0; i < claim->claims->peers->len; i++) {
		const ClaimsPeer *peer = claim->claims->peers->pdata[i];

		if (peer->answered < claim->number && claim->number <= peer->sent)
			return true;
	}
	return false;
}

/* Behind all others, in all lists. */
static void
append(Claims *claims, Claim *claim)
{
	claim->number = ++claims->n_claims;
	claim->prev = claims->last;
	claim->next = NULL;
	*(claims->last != NULL ? &claims->last->next : &claims->first) = claim;
	claims->last = claim;
	for (guint i = 0; i < claims->peers->len; i++) {
		ClaimsPeer *peer = claims->peers->pdata[i];

		if (peer->is_connected && peer->next == NULL && !claim->is_tacit)
			peer->next = claim;
	}
	if (!claim->is_replaced)
		g_hash_table_add(claims->table, &claim->key);
	g_hash_table_insert(claims->unsettled, &claim->number, claim);
	wait_for(claim, WAIT_ANSWERS);
}

/* As a new claim, which all peers get. */
static void
ask_again(Claim *claim)
{
	Claims *claims = claim->claims;

	g_hash_table_remove(claims->unsettled, &claim->number);
	unlink_claim(claim);
	claim->wait->asks_again = claim->wait->is_doubted = false;
	claim->stamp = ++claims->last_stamp;
	append(claims, claim);
}

static bool
is_free(const Claim *claim)
{
	return claim->wait->closers == NULL && claim->wait->receiver == NULL;
}

static bool
can_settle(const Claim *claim)
{
	return claim->wait->stage == WAIT_CLOSERS && is_free(claim);
}

static void
grant(Claim *claim)
{
	Claims *claims = claim->claims;

	if (claim->is_replaced || claim->has_ended || claim->was_granted)
		return;
	claim->was_granted = true;
	claim->granted = ++claims->last_stamp;
	claim_note_gaps(claim);
	claim_end_old_sessions(claim);
	claims->events->on_granted(claim, claim->had_older, claims->data);
}

static void
settle_one(Claim *claim)
{
	Claims *claims = claim->claims;
	Wait   *wait = claim->wait;

	if ((wait->asks_again || wait->is_doubted) && wait->arrived == NULL &&
	    !claim->is_replaced && !claim->has_ended && !claim->was_granted) {
		ask_again(claim);
		return;
	}
	/*
	 * The claim gets a stamp above that of the older connection. It keeps its own if a peer may still
	 * compare that.
	 */
	if (wait->stage == WAIT_CLOSERS && !is_under_way(claim))
		claim->stamp = ++claims->last_stamp;
	leave_queue(claim);
	g_hash_table_remove(claims->unsettled, &claim->number);
	for (const GList *link = wait->parked.head; link != NULL; link = link->next)
		if (wait->arrived != NULL || claim->has_session)
			((Claim *) link->data)->step = CLAIM_OUTRANKED;
	grant(claim);
	claim->wait = NULL;
	wait_free(claims, wait);
}

void
claim_settle(Claim *claim)
{
	while (claim != NULL) {
		Claim *next = successor_of(claim);

		settle_one(claim);
		if (next != NULL && next->wait == NULL) /* its time was over first */
			next = NULL;
		if (next != NULL)
			next->wait->closers = g_slist_remove(next->wait->closers, OLDER_CLAIM);
		check_end(claim);
		claim = next != NULL && can_settle(next) ? next : NULL;
	}
}

/* The claims up to this number have been answered by all peers that such clients wait for, but silent ones. */
static uint64_t
get_answered(const Claims *claims, bool needs_session)
{
	uint64_t answered = UINT64_MAX;

	for (guint i = 0; i < claims->peers->len; i++) {
		const ClaimsPeer *peer = claims->peers->pdata[i];

		if (claims_peer_is_awaited(peer) && !claims_peer_is_silent(peer) &&
		    (needs_session || !peer->is_slow))
			answered = MIN(answered, peer->answered);
	}
	return answered;
}

/* An older connection is closed before, if it is known. */
void
claim_let_in_early(Claim *claim)
{
	g_queue_delete_link(&claim->claims->early, claim->wait->early);
	claim->wait->early = NULL;
	if (is_free(claim) && !claim_needs_session(claim))
		grant(claim);
}

void
claims_settle(Claims *claims)
{
	uint64_t answered = get_answered(claims, true);
	Claim   *claim;

	while ((claim = g_queue_peek_head(&claims->queues[WAIT_ANSWERS])) != NULL &&
	       claim->number <= answered) {
		if (claim_find_missing(claim) != NULL)
			wait_for(claim, WAIT_SILENT);
		else if (is_free(claim))
			claim_settle(claim);
		else
			wait_for(claim, WAIT_CLOSERS);
	}
	answered = get_answered(claims, false);
	while ((claim = g_queue_peek_head(&claims->early)) != NULL && claim->number <= answered)
		claim_let_in_early(claim);
}

void
claim_add_closer(Claim *claim, unsigned peer)
{
	gpointer id = GUINT_TO_POINTER(peer);

	claim->had_older = true;
	if (g_slist_find(claim->wait->closers, id) == NULL &&
	    g_slist_find(claim->wait->arrived, id) == NULL)
		claim->wait->closers = g_slist_prepend(claim->wait->closers, id);
}

void
claim_remove_closer(Claim *claim, unsigned peer, bool has_arrived)
{
	gpointer id = GUINT_TO_POINTER(peer);

	if (has_arrived) { /* perhaps before the answer */
		claim->had_older = true;
		claim->wait->arrived = g_slist_prepend(claim->wait->arrived, id);
		claim->wait->receiver = NULL;
	}
	claim->wait->closers = g_slist_remove(claim->wait->closers, id);
	if (has_arrived && stop_awaiting_silent(claim))
		claims_settle(claim->claims);
	else if (can_settle(claim))
		claim_settle(claim);
}

/* ---- a session that is on its way from here to a peer ---- */

static Claim *
find_unsettled(const Claims *claims, const char *client_id, const char *mount)
{
	Claim *claim = g_hash_table_lookup(claims->table,
	                                   &(ClaimKey){client_id, mount != NULL ? mount : ""});

	return claim != NULL && claim->wait != NULL ? claim : NULL;
}

void
claims_session_leaves(ClaimsPeer *peer, const char *client_id, const char *mount)
{
	Claim *claim = find_unsettled(peer->claims, client_id, mount);

	if (claim == NULL || claim->is_replaced || claim->wait->arrived != NULL ||
	    !claims_peer_is_awaited(peer))
		return;
	claim->wait->receiver = peer;
	claim->may_leave |= peer->is_listed;
}

void
claims_session_has_left(ClaimsPeer *peer, const char *client_id, const char *mount)
{
	Claim *claim = find_unsettled(peer->claims, client_id, mount);

	if (claim == NULL || claim->wait->receiver != peer)
		return;
	claim->wait->receiver = NULL;
	claim->wait->asks_again = true;
	if (can_settle(claim))
		claim_settle(claim);
}

/* The newer claim that has replaced this one waits for that itself. */
static void
stop_awaiting_receiver(Claim *claim)
{
	if (claim->wait == NULL || claim->wait->receiver == NULL)
		return;
	claim->wait->receiver = NULL;
	if (claim->wait->stage == WAIT_CLOSERS)
		claim_wait_anew(claim);
}

/* ---- clients of this node ---- */

void
claim_replace(Claim *claim, const char *node, const Heir *heir, unsigned flags)
{
	Claims *claims = claim->claims;

	Heir  *copy = g_memdup2(heir, sizeof(*heir));
	Heir **place = &claim->heir;
	bool   was_replaced = claim->is_replaced;

	for (; *place != NULL; place = &(*place)->next)
		copy->may_move &= (*place)->is_other_user;
	*place = copy;
	if (copy->here == NULL)
		g_hash_table_insert(claims->heirs, copy, claim);
	claim->is_replaced = true;
	stop_awaiting_receiver(claim);
	stop_awaiting_silent(claim);
	if (claim->has_ended || was_replaced)
		return;
	if (heir->here != NULL ? g_strcmp0(heir->here->username, claim->username) != 0
	                       : heir->is_other_user)
		flags |= VMQ_TAKEOVER_OTHER_USER;
	if (heir->here == NULL && claims->config.timeout_ms < SLOW_CLOSE_MS)
		flags |= VMQ_TAKEOVER_SOON;
	if (claim->was_granted)
		claims->events->on_taken_over(claim, node, flags, claims->data);
	else
		claims->events->on_refused(claim, node, CLAIMS_REFUSED_REPLACED, claims->data);
}

void
claim_refuse(Claim *claim, const char *node)
{
	Claims *claims = claim->claims;

	claim->is_replaced = true;
	stop_awaiting_silent(claim);
	if (claim->has_ended && claim->was_granted && !claim->has_session)
		claims->events->on_left_over(&(VmqSessionOwner){.client_id = claim->key.client_id,
		                                                .mount = *claim->key.mount != '\0'
		                                                                 ? claim->key.mount
		                                                                 : NULL,
		                                                .username = claim->username},
		                             claims->data);
	if (claim->has_ended)
		return;
	if (claim->was_granted)
		claims->events->on_taken_over(claim, node,
		                              claim->has_session ? 0 : VMQ_TAKEOVER_ENDS_SESSION,
		                              claims->data);
	else
		claims->events->on_refused(claim, node, CLAIMS_REFUSED_OTHER_USER, claims->data);
}

bool
claim_refuse_for_now(Claim *claim, const char *node)
{
	const Claims *claims = claim->claims;

	if (claim->is_replaced || claim->has_ended || claim->was_granted ||
	    !claim_needs_session(claim))
		return false;
	claim->is_replaced = true;
	stop_awaiting_silent(claim);
	claims->events->on_refused(claim, node, CLAIMS_REFUSED_BUSY, claims->data);
	return true;
}

Claim *
claim_new(Claims *claims, const char *client_id, const char *mount, const char *username,
          bool clean_start, bool has_session, VmqTicket ticket)
{
	size_t id_size = strlen(client_id) + 1;
	size_t user_size = username != NULL ? strlen(username) + 1 : 0;
	Claim *claim = g_malloc0(sizeof(Claim) + id_size + user_size);

	memcpy(claim->text, client_id, id_size);
	if (username != NULL)
		claim->username = memcpy(claim->text + id_size, username, user_size);
	claim->claims = claims;
	claim->key = (ClaimKey){claim->text, mount != NULL ? g_intern_string(mount) : ""};
	claim->clean_start = clean_start;
	claim->has_session = has_session;
	claim->ticket = ticket;
	return claim;
}

void
claim_set_unchecked(Claim *claim, bool is_unchecked)
{
	claim->is_unchecked = is_unchecked;
}

void
claim_doubt_session(Claim *claim)
{
	claim->may_leave = true;
}

void
claim_set_last_stamp(Claim *claim, VmqStamp stamp)
{
	claim->granted = stamp;
}

bool
claim_is_tacit(const Claim *claim)
{
	return claim->is_tacit;
}

VmqStamp
claim_get_stamp(const Claim *claim)
{
	return claim->granted;
}

VmqTicket
claim_get_ticket(const Claim *claim)
{
	return claim->ticket;
}

const char *
claim_get_client_id(const Claim *claim)
{
	return claim->key.client_id;
}

_Atomic uint64_t *
claim_get_left(Claim *claim)
{
	return &claim->left;
}

const char *
claim_get_mount(const Claim *claim)
{
	return claim->key.mount;
}

Claims *
claim_get_claims(const Claim *claim)
{
	return claim->claims;
}

/* That user is connected, or may be let in, or its session may still be on its way. */
static bool
is_in_the_way(const Claim *older, const Claim *claim)
{
	return older != NULL && !older->is_unchecked &&
	       g_strcmp0(older->username, claim->username) != 0 &&
	       (!older->is_replaced || older->wait != NULL);
}

bool
claim_begin(Claim *claim, int64_t now_ms, int64_t wall_us)
{
	Claims *claims = claim->claims;
	Claim  *older = g_hash_table_lookup(claims->table, &claim->key);

	g_assert(claim->step != CLAIM_BEGUN);
	/* Only once, or the other user could keep it waiting by trying again and again. */
	if (claim->step == CLAIM_FRESH && is_in_the_way(older, claim) && older->is_replaced) {
		claim->step = CLAIM_PARKED;
		claim->has_session = false; /* it may move away meanwhile */
		g_queue_push_tail(&older->wait->parked, claim);
		return false;
	}
	if (claim->step == CLAIM_OUTRANKED || is_in_the_way(older, claim)) {
		claim_refuse(claim, claims->config.node_id);
		older = NULL;
	}
	claim->step = CLAIM_BEGUN;
	if (older != NULL && claims->config.has_map)
		claim->may_leave |= older->heir != NULL || (older->wait != NULL && older->may_leave);
	claim->is_tacit = claim_may_be_tacit(claim, older, now_ms);
	if (older != NULL && older->is_replaced) /* by a peer's claim, which gets this one */
		older = NULL;
	claim->wait = g_new0(Wait, 1);
	claim->has_older = older != NULL;
	if (older != NULL && older->wait != NULL) /* perhaps it should not have got the session */
		claim->has_session &= older->has_session;
	if (older != NULL)
		claim_replace(older, NULL, &(Heir){.here = claim},
		              claim->clean_start ? VMQ_TAKEOVER_ENDS_SESSION : 0);
	/* If it is settled, the worker gets the decisions about both connections in their order. */
	if (older != NULL && older->wait != NULL)
		claim->wait->closers = g_slist_prepend(NULL, OLDER_CLAIM);
	claim->wait->cleaned =
		claims_find_clean(claims, vmq_bytes(claim->key.client_id), vmq_bytes(claim->key.mount),
	                          vmq_bytes(claim->username != NULL ? claim->username : ""));
	claims->last_stamp = MAX(claims->last_stamp + 1, make_stamp(wall_us));
	claim->stamp = claims->last_stamp;
	claim->wait->begin_ms = now_ms;
	claim->wait->due_ms = now_ms + claims->config.timeout_ms - claims->postponed_ms;
	if ((claims->config.has_map || !claim_needs_session(claim)) &&
	    claims->config.patience_ms < claims->config.timeout_ms) {
		claim->wait->early_ms = now_ms + claims->config.patience_ms;
		g_queue_push_tail(&claims->early, claim);
		claim->wait->early = claims->early.tail;
	}
	append(claims, claim);
	if (claim->is_tacit)
		claim_settle(claim);
	claims_settle(claims);
	return true;
}

Claim *
claims_take_resumed(Claims *claims)
{
	Claim *claim;

	while ((claim = g_queue_pop_head(&claims->resumed)) != NULL && claim->has_ended)
		g_free(claim);
	return claim;
}

void
claim_end(Claim *claim)
{
	claim->has_ended = true;
	if (stop_awaiting_silent(claim))
		claims_settle(claim->claims);
	else if (claim->step == CLAIM_BEGUN) /* else claims_take_resumed() frees it */
		check_end(claim);
}

/* ---- life ---- */

Claims *
claims_new(const ClaimsConfig *config, const ClaimsEvents *events, void *data)
{
	Claims *claims = g_new0(Claims, 1);

	claims->config = *config;
	claims->n_claims = claims->n_series = config->first_number;
	claims->events = events;
	claims->data = data;
	claims->table = g_hash_table_new(hash_key, is_same_key);
	claims->unsettled = g_hash_table_new(g_int64_hash, g_int64_equal);
	claims->heirs = g_hash_table_new(hash_heir, is_same_heir);
	claims->peers = g_ptr_array_new();
	return claims;
}

void *
claims_get_data(const Claims *claims)
{
	return claims->data;
}

void
claims_free(Claims *claims)
{
	if (claims == NULL)
		return;
	while (claims->peers->len > 0)
		claims_peer_free(claims->peers->pdata[0]);
	while (claims->first != NULL)
		claim_free(claims->first);
	g_ptr_array_unref(claims->peers);
	for (unsigned i = 0; i < WAIT_N_STAGES; i++)
		g_queue_clear(&claims->queues[i]);
	g_queue_clear(&claims->early);
	g_queue_clear_full(&claims->resumed, g_free);
	g_hash_table_unref(claims->table);
	g_hash_table_unref(claims->unsettled);
	g_hash_table_unref(claims->heirs);
	g_free(claims);
}
