/* SPDX-License-Identifier: Apache-2.0 */
/* claims_peer.c - one connection of each client in the whole cluster: claims and answers of peers */
#include "ownership/claims_priv.h"

/* So many claims are sent to a peer at a time, if there are more. */
#define BATCH_CLAIMS 500

/*
 * A frame of claims or answers ends when its strings have so many bytes. Peers skip frames of more than 16 MiB,
 * and would then answer for claims that they do not know.
 */
#define BATCH_BYTES (8 * 1024 * 1024)

static ClaimsPeer *
find_peer(const Claims *claims, unsigned id)
{
	for (guint i = 0; i < claims->peers->len; i++) {
		ClaimsPeer *peer = claims->peers->pdata[i];

		if (peer->id == id)
			return peer;
	}
	return NULL;
}

/* ---- claims of a peer ---- */

static void
add_answer(GPtrArray *answers, const ClaimKey *key, VmqStamp stamp, uint64_t number,
           FrameClaimResult result)
{
	size_t  size = strlen(key->client_id);
	Answer *answer = g_malloc(sizeof(Answer) + size);

	memcpy(answer->client_id, key->client_id, size);
	answer->answer = (FrameClaimAnswer){.number = number,
	                                    .result = (uint8_t) result,
	                                    .stamp = stamp,
	                                    .client_id = {(uint8_t *) answer->client_id, size},
	                                    .mount = vmq_bytes(key->mount)};
	g_ptr_array_add(answers, answer);
}

/* An answer about a client of which this node has no claim. */
static void
add_answer_to(GPtrArray *answers, const FrameClaim *theirs, VmqStamp stamp, FrameClaimResult result)
{
	g_autofree char *client_id =
		g_strndup((const char *) theirs->client_id.data, theirs->client_id.size);
	g_autofree char *mount = g_strndup((const char *) theirs->mount.data, theirs->mount.size);
	ClaimKey         key = {client_id, g_intern_string(mount)};

	add_answer(answers, &key, stamp, theirs->number, result);
}

static const char *
none_if_empty(const char *mount)
{
	return *mount != '\0' ? mount : NULL;
}

static void
tell_heir(const Claim *claim, const Heir *heir)
{
	ClaimsPeer *peer = find_peer(claim->claims, heir->peer);

	if (peer != NULL && peer->can_move)
		claim->claims->events->on_look_up(
			peer->data,
			&(ClaimsLookup){.number = heir->number,
		                        .client_id = claim->key.client_id,
		                        .mount = none_if_empty(claim->key.mount),
		                        .username = heir->is_other_user ? heir->username
		                                                        : claim->username,
		                        .is_clean = heir->is_clean},
			claim->claims->data);
	else if (peer != NULL)
		add_answer(peer->closed, &claim->key, claim->stamp, heir->number,
		           FRAME_CLAIM_CLOSED);
}

void
claims_tell_heirs(const Claim *claim)
{
	for (const Heir *heir = claim->heir; heir != NULL; heir = heir->next)
		if (heir->here == NULL)
			tell_heir(claim, heir);
}

/* NULL: there is none. */
static char *
dup_username(const FrameClaim *theirs)
{
	return theirs->flags & FRAME_CLAIM_HAS_USER
	               ? g_strndup((const char *) theirs->username.data, theirs->username.size)
	               : NULL;
}

static bool
has_user(const Claim *mine, const FrameClaim *theirs)
{
	g_autofree char *username = dup_username(theirs);

	return g_strcmp0(mine->username, username) == 0;
}

/* Both claims are under way, so neither node knew of the other. */
static bool
is_stronger(const ClaimsPeer *peer, const Claim *mine, const FrameClaim *theirs)
{
	bool has_session = (theirs->flags & FRAME_CLAIM_HAS_SESSION) != 0;

	if (!has_user(mine, theirs) && mine->has_session != has_session)
		return mine->has_session;
	if (mine->stamp != theirs->stamp)
		return mine->stamp > theirs->stamp;
	return strcmp(peer->claims->config.node_id, peer->name) > 0;
}

/*
 * A client of this node has connected to the peer, too. Returns whether the peer gets an answer. If not,
 * this claim has won, the peer gets it, unless it has it already, and draws the same conclusion.
 */
static bool
compare(ClaimsPeer *peer, Claim *mine, const FrameClaim *theirs)
{
	bool     is_under_way = !claim_is_answered(mine, peer);
	bool     has_won = is_under_way && is_stronger(peer, mine, theirs);
	unsigned flags = 0;
	Heir     heir = {.peer = peer->id,
	                 .number = theirs->number,
	                 .is_other_user = !has_user(mine, theirs),
	                 .may_move = has_user(mine, theirs),
	                 .is_clean = (theirs->flags & FRAME_CLAIM_CLEAN_START) != 0};

	if (has_won && !heir.is_other_user)
		return false;
	if (heir.is_other_user && !mine->is_replaced &&
	    (has_won || (!is_under_way && !mine->is_unchecked))) {
		add_answer(peer->answers, &mine->key, mine->stamp, theirs->number,
		           FRAME_CLAIM_OTHER_USER);
		return true;
	}
	if (peer->is_authentic && heir.is_clean && !heir.is_other_user)
		flags |= VMQ_TAKEOVER_ENDS_SESSION;
	if (theirs->flags & FRAME_CLAIM_CONNECTED)
		flags |= VMQ_TAKEOVER_LATE;
	add_answer(peer->answers, &mine->key, mine->stamp, theirs->number, FRAME_CLAIM_CLOSING);
	if (heir.is_other_user)
		heir.username = dup_username(theirs);
	claim_replace(mine, peer->name, &heir, flags);
	return true;
}

static void
look_up(ClaimsPeer *peer, const FrameClaim *theirs, uint64_t batch, bool is_repeated, bool is_over)
{
	g_autofree char *client_id =
		g_strndup((const char *) theirs->client_id.data, theirs->client_id.size);
	g_autofree char *mount = g_strndup((const char *) theirs->mount.data, theirs->mount.size);
	g_autofree char *username = dup_username(theirs);

	lookups_add(&peer->lookups);
	peer->claims->events->on_look_up(
		peer->data,
		&(ClaimsLookup){.batch = batch,
	                        .number = theirs->number,
	                        .client_id = client_id,
	                        .mount = none_if_empty(mount),
	                        .username = username,
	                        .is_repeated = is_repeated,
	                        .is_over = is_over,
	                        .stamp = peer->is_listed ? theirs->stamp : 0,
	                        .is_clean = (theirs->flags & FRAME_CLAIM_CLEAN_START) != 0},
		peer->claims->data);
}

static void
answer_batches(ClaimsPeer *peer)
{
	while (lookups_take(&peer->lookups, &peer->received))
		peer->needs_answer = true;
}

/* `is_repeated`: the peer may have got an answer already, which was not the last one. */
static void
take_claim(ClaimsPeer *peer, const FrameClaim *theirs, uint64_t batch, bool is_repeated)
{
	Claims      *claims = peer->claims;
	const Heir   heir = {.peer = peer->id, .number = theirs->number};
	const Claim *replaced = g_hash_table_lookup(claims->heirs, &heir);
	bool         is_over = (theirs->flags & FRAME_CLAIM_OVER) != 0;
	Claim       *mine = is_over ? NULL : claims_find(claims, theirs->client_id, theirs->mount);
	VmqStamp     cleaned =
		claims_find_clean(claims, theirs->client_id, theirs->mount, theirs->username);

	if (cleaned != 0 && !(theirs->flags & FRAME_CLAIM_CLEAN_START))
		add_answer_to(peer->answers, theirs, cleaned, FRAME_CLAIM_CLEANED);
	if (replaced != NULL)
		add_answer(peer->answers, &replaced->key, replaced->stamp, theirs->number,
		           FRAME_CLAIM_CLOSING);
	else if (mine != NULL && (compare(peer, mine, theirs) || !is_repeated))
		return;
	else if (peer->can_move) /* if the peer has lost, its session may still be on its way */
		look_up(peer, theirs, batch, is_repeated, is_over || mine != NULL);
	else if (is_repeated) /* it may have been answered otherwise before */
		add_answer_to(peer->closed, theirs, 0, FRAME_CLAIM_CLOSED);
}

static void
receive_claims(ClaimsPeer *peer, uint64_t series, FrameClaims list)
{
	uint64_t   last = peer->last;
	FrameClaim theirs;

	/* A new series begins with all claims about which the peer does not know enough. */
	if (series != peer->their_series) {
		lookups_drop(&peer->lookups);
		g_ptr_array_set_size(peer->answers, 0);
		g_ptr_array_set_size(peer->closed, 0);
		peer->n_due = 0;
		peer->needs_answer = false;
		peer->received = 0; /* it may not have got the answers up to that number */
	}
	peer->their_series = series;

	uint64_t batch = lookups_begin(&peer->lookups);

	while (frame_next_claim(&list, &theirs)) {
		claims_note_stamp(peer->claims, theirs.stamp);
		peer->last = MAX(peer->last, theirs.number);
		lookups_set_last(&peer->lookups, theirs.number);
		take_claim(peer, &theirs, batch,
		           theirs.number <= last || theirs.flags & FRAME_CLAIM_OPEN);
	}
	lookups_done(&peer->lookups, batch);
	answer_batches(peer);
	claims_settle(peer->claims); /* some may have been replaced */
}

/* The peer waits for nothing more after this answer. */
static void
add_refusal(ClaimsPeer *peer, const ClaimsLookup *lookup, const ClaimKey *key,
            FrameClaimResult result)
{
	VmqStamp stamp = result == FRAME_CLAIM_ASK_AGAIN ? lookup->stamp : 0;

	if (lookup->batch == 0) {
		add_answer(peer->closed, key, stamp, lookup->number, result);
	} else if (lookups_done(&peer->lookups, lookup->batch)) {
		add_answer(peer->answers, key, stamp, lookup->number, result);
		answer_batches(peer);
	}
}

void
claims_looked_up(ClaimsPeer *peer, const ClaimsLookup *lookup, ClaimsResult result)
{
	const char *mount = lookup->mount != NULL ? lookup->mount : "";
	ClaimKey    key = {lookup->client_id, g_intern_string(mount)};

	if (result == CLAIMS_SESSION_ARRIVED) {
		Claim *mine = g_hash_table_lookup(peer->claims->unsettled, &lookup->number);

		if (mine != NULL)
			claim_remove_closer(mine, peer->id, true);
		return;
	}
	if (result == CLAIMS_ASK_AGAIN) {
		add_answer(peer->closed, &key, 0, lookup->number, FRAME_CLAIM_ASK_AGAIN);
		return;
	}
	if (result == CLAIMS_END_UNSAFE) {
		add_refusal(peer, lookup, &key, FRAME_CLAIM_UNSAFE);
		return;
	}
	if (result == CLAIMS_NEWER) { /* a client that still waits is claimed with a higher stamp */
		claims_doubt_sessions(peer->claims); /* one that does not has a second session */
		add_refusal(peer, lookup, &key, FRAME_CLAIM_ASK_AGAIN);
		return;
	}
	if (result == CLAIMS_OTHER_USER || result == CLAIMS_SESSION_STAYS) {
		add_refusal(peer, lookup, &key,
		            result == CLAIMS_OTHER_USER ? FRAME_CLAIM_OTHER_USER
		                                        : FRAME_CLAIM_STAYS);
		return;
	}
	if (result == CLAIMS_SESSION_ENDED ||
	    (result != CLAIMS_SESSION_MOVES && (lookup->batch == 0 || lookup->is_repeated)))
		add_answer(peer->closed, &key, 0, lookup->number, FRAME_CLAIM_CLOSED);
	/* Else the peer knows that the connection was being closed. */
	if (lookup->batch == 0 || !lookups_done(&peer->lookups, lookup->batch))
		return;
	if (result != CLAIMS_NO_SESSION)
		add_answer(peer->answers, &key, 0, lookup->number, FRAME_CLAIM_CLOSING);
	answer_batches(peer);
}

/* ---- answers of a peer ---- */

static void
take_answer(ClaimsPeer *peer, const FrameClaimAnswer *answer)
{
	Claims *claims = peer->claims;
	Claim  *claim = g_hash_table_lookup(claims->unsettled, &answer->number);

	claims_note_stamp(claims, answer->stamp);
	if (answer->result == FRAME_CLAIM_OTHER_USER) {
		Claim *last = claims_find(claims, answer->client_id, answer->mount);

		if (last != NULL && last->number == answer->number && !last->is_replaced)
			claim_refuse(last, peer->name);
		if (claim != NULL)
			claim_remove_closer(claim, peer->id, false);
	} else if (claim != NULL && answer->result == FRAME_CLAIM_CLOSING) {
		claim_add_closer(claim, peer->id);
	} else if (claim != NULL && answer->result == FRAME_CLAIM_ASK_AGAIN) {
		claim->wait->asks_again = true;
		claim_remove_closer(claim, peer->id, false);
	} else if (claim != NULL && answer->result == FRAME_CLAIM_STAYS && peer->can_move) {
		claims_doubt_sessions(claims);
		claim_refuse_for_now(claim, peer->name);
		claim_remove_closer(claim, peer->id, false);
	} else if (claim != NULL && answer->result == FRAME_CLAIM_CLEANED && peer->is_listed) {
		claim->wait->cleaned = MAX(claim->wait->cleaned, answer->stamp);
	} else if (claim != NULL && answer->result == FRAME_CLAIM_UNSAFE) {
		claim->wait->is_unsafe = true;
		claim_remove_closer(claim, peer->id, false);
	} else if (claim != NULL && answer->result == FRAME_CLAIM_CLOSED) {
		claim_remove_closer(claim, peer->id, false);
	}
}

static void
receive_answers(ClaimsPeer *peer, const Frame *frame)
{
	Claims          *claims = peer->claims;
	FrameClaims      list = frame->claims;
	FrameClaimAnswer answer;

	if (frame->series != peer->series || frame->number > claims->n_claims)
		return;
	while (frame_next_claim_answer(&list, &answer))
		if (answer.result == FRAME_CLAIM_PROMISE)
			claims_take_promise(peer, &answer, frame->number);
		else
			take_answer(peer, &answer);
	peer->answered = MAX(peer->answered, frame->number);
	if (peer->answered >= peer->late_until)
		peer->is_late = false;
	if (claims_peer_is_silent(peer))
		claims_review_silent(claims);
	peer->is_slow = false;
	claims_settle(claims);
}

void
claims_receive(ClaimsPeer *peer, bool is_authentic, bool can_move, const Frame *frame)
{
	peer->is_authentic = is_authentic;
	peer->can_move = can_move;
	if (peer->absent != NULL)
		claims_peer_set_absent(peer, NULL);
	if (frame->type == FRAME_CLAIMS)
		receive_claims(peer, frame->series, frame->claims);
	else if (frame->type == FRAME_CLAIM_ANSWERS)
		receive_answers(peer, frame);
}

/* ---- sending ---- */

static void
send_claims(ClaimsPeer *peer)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();
	FrameClaim claims[BATCH_CLAIMS];
	unsigned   n = 0;
	size_t     bytes = 0;

	for (; peer->next != NULL && n < BATCH_CLAIMS && bytes < BATCH_BYTES;
	     peer->next = peer->next->next) {
		const Claim *claim = peer->next;

		if (claim_is_answered(claim, peer) && !claim_has_closer(claim, peer))
			continue;
		claims[n] = (FrameClaim){.number = claim->number,
		                         .stamp = claim->stamp,
		                         .client_id = vmq_bytes(claim->key.client_id),
		                         .mount = vmq_bytes(claim->key.mount)};
		if (claim->clean_start)
			claims[n].flags |= FRAME_CLAIM_CLEAN_START;
		if (claim->is_replaced)
			claims[n].flags |= FRAME_CLAIM_OVER;
		if (claim->was_granted)
			claims[n].flags |= FRAME_CLAIM_CONNECTED;
		if (claim->has_session)
			claims[n].flags |= FRAME_CLAIM_HAS_SESSION;
		if (claim_has_closer(claim, peer))
			claims[n].flags |= FRAME_CLAIM_OPEN;
		if (claim->username != NULL) {
			claims[n].flags |= FRAME_CLAIM_HAS_USER;
			claims[n].username = vmq_bytes(claim->username);
		}
		bytes += claims[n].client_id.size + claims[n].mount.size + claims[n].username.size;
		n++;
	}
	if (n == 0)
		return;
	peer->sent_now = claims[n - 1].number;
	peer->sent = MAX(peer->sent, peer->sent_now);
	frame_put_claims(frame, peer->series, claims, n);
	peer->ops->send(peer->data, frame);
}

/* Only the last frame says up to which number the claims are answered. */
static void
send_answers(ClaimsPeer *peer, GPtrArray *answers, guint n_answers, int64_t now_ms)
{
	g_autoptr(GByteArray) frames = g_byte_array_new();
	g_autofree FrameClaimAnswer *list = g_new(FrameClaimAnswer, n_answers + 1);
	size_t                       bytes = 0;
	unsigned                     n = 0;

	for (guint i = 0; i < n_answers; i++) {
		if (bytes >= BATCH_BYTES) {
			frame_put_claim_answers(frames, peer->their_series, 0, list, n);
			n = bytes = 0;
		}
		list[n] = ((const Answer *) answers->pdata[i])->answer;
		bytes += list[n].client_id.size + list[n].mount.size;
		n++;
	}
	n += claims_make_promise(peer, now_ms, &list[n]);
	frame_put_claim_answers(frames, peer->their_series, peer->received, list, n);
	peer->ops->send(peer->data, frames);
	if (n_answers > 0)
		g_ptr_array_remove_range(answers, 0, n_answers);
}

/* They wait only for earlier messages: under steady traffic, there are always some that are not sent yet. */
static void
send_closed(ClaimsPeer *peer, int64_t now_ms)
{
	while (peer->closed->len > 0) {
		if (peer->n_due == 0) {
			peer->n_due = peer->closed->len;
			peer->due_after = 0;
		}
		if (!peer->ops->has_messages(peer->data, &peer->due_after))
			return;
		send_answers(peer, peer->closed, peer->n_due, now_ms);
		peer->n_due = 0;
	}
}

/* Claims wait for room only while an answer is due, as nothing else would send them later. */
static bool
may_send_claims(const ClaimsPeer *peer)
{
	return peer->next != NULL &&
	       (peer->answered >= peer->sent_now || peer->ops->has_room(peer->data));
}

void
claims_precede_marks(ClaimsPeer *peer)
{
	if (!peer->is_listed || !peer->is_connected) /* claims_peer_connect() doubts them */
		return;
	if (may_send_claims(peer))
		send_claims(peer);
	for (const Claim *claim = peer->claims->last;
	     peer->next != NULL && claim != NULL && claim->number >= peer->next->number &&
	     claim->number > peer->doubted;
	     claim = claim->prev)
		if (claim->wait != NULL)
			claim->wait->is_doubted = true;
	if (peer->next != NULL)
		peer->doubted = peer->claims->n_claims;
}

bool
claims_send(Claims *claims, int64_t now_ms)
{
	bool is_rest = false;

	for (guint i = 0; i < claims->peers->len; i++) {
		ClaimsPeer *peer = claims->peers->pdata[i];

		if (!peer->is_connected)
			continue;
		if (may_send_claims(peer))
			send_claims(peer);
		if (peer->needs_answer)
			send_answers(peer, peer->answers, peer->answers->len, now_ms);
		peer->needs_answer = false;
		/* CLOSED must not overtake CLOSING, which may wait for other claims. */
		if (peer->answers->len == 0)
			send_closed(peer, now_ms);
		is_rest |= peer->next != NULL || peer->closed->len > 0;
	}
	return is_rest;
}

/* ---- peers ---- */

/* Its answers may have been lost with a link: about these claims it is asked again. */
static Claim *
find_first(const ClaimsPeer *peer)
{
	const GQueue *queues = peer->claims->queues;
	Claim        *first = NULL;

	for (unsigned i = 0; i < WAIT_N_STAGES; i++)
		for (const GList *link = queues[i].head; link != NULL; link = link->next)
			if (claim_has_closer(link->data, peer) &&
			    (first == NULL || ((Claim *) link->data)->number < first->number))
				first = link->data;
	return first;
}

void
claims_peer_connect(ClaimsPeer *peer, bool can_move)
{
	if (peer->absent != NULL)
		claims_peer_set_absent(peer, NULL);

	Claim   *last = peer->claims->last, *first = find_first(peer);
	unsigned n = 0;

	if (can_move && (!peer->is_connected || peer->is_listed))
		claims_doubt_answers(peer->claims, peer);
	claims_forget_promise(peer);
	peer->series = ++peer->claims->n_series;
	peer->sent_now = 0;
	peer->is_connected = true;
	peer->is_returning = false;
	peer->can_move = can_move;
	peer->next = NULL;
	for (; last != NULL && last->number > peer->answered; last = last->prev) {
		peer->next = last;
		n += last->was_granted && !claim_is_answered(last, peer);
	}
	if (first != NULL && (peer->next == NULL || first->number < peer->next->number))
		peer->next = first;
	/* The claims of all clients may have to be sent first; others should not wait for that. */
	peer->is_late = !peer->is_listed && n > BATCH_CLAIMS;
	peer->late_until = peer->claims->n_claims;
	/* A listed peer that was silent remains so until it answers. */
	peer->is_slow = peer->is_listed && (peer->is_slow || n > BATCH_CLAIMS);
}

/* Nobody can tell any more what the peer had of these clients. */
static void
stop_closers(const ClaimsPeer *peer)
{
	const Claims *claims = peer->claims;
	g_autoptr(GArray) numbers = g_array_new(FALSE, FALSE, sizeof(uint64_t));
	GHashTableIter iter;
	gpointer       claim;

	g_hash_table_iter_init(&iter, claims->unsettled);
	while (g_hash_table_iter_next(&iter, NULL, &claim))
		if (claim_has_closer(claim, peer) || ((Claim *) claim)->wait->receiver == peer)
			g_array_append_val(numbers, ((Claim *) claim)->number);
	for (guint i = 0; i < numbers->len; i++) {
		Claim *found = g_hash_table_lookup(claims->unsettled,
		                                   &g_array_index(numbers, uint64_t, i));

		if (found == NULL)
			continue;
		if (found->wait->receiver == peer)
			found->wait->receiver = NULL;
		claim_remove_closer(found, peer->id, false);
	}
}

void
claims_peer_disconnect(ClaimsPeer *peer, bool returns)
{
	Claims *claims = peer->claims;

	returns |= peer->is_listed;
	if (!peer->is_connected && peer->is_returning == returns)
		return;
	claims_forget_promise(peer);
	if (peer->can_move)
		claims_doubt_answers(claims, peer);
	if (peer->is_connected || !returns)
		peer->is_late = false;
	peer->is_connected = false;
	peer->is_returning = returns;
	peer->next = NULL;
	if (!returns)
		stop_closers(peer);
	claims_settle(claims);
}

void
claims_peer_list(ClaimsPeer *peer)
{
	g_assert(peer->claims->config.has_map);
	if (peer->is_listed)
		return;
	peer->is_listed = true;
	peer->is_late = false;
	peer->is_returning = !peer->is_connected;
}

void
claims_peer_set_absent(ClaimsPeer *peer, GHashTable *ids)
{
	G_GNUC_UNUSED g_autoptr(GHashTable) former = peer->absent;

	claims_forget_promise(peer);
	peer->absent = ids != NULL ? g_hash_table_ref(ids) : NULL;
	claims_review_silent(peer->claims);
	claims_settle(peer->claims);
}

ClaimsPeer *
claims_peer_new(Claims *claims, const char *name, const ClaimsPeerOps *ops, void *data)
{
	ClaimsPeer *peer = g_new0(ClaimsPeer, 1);

	peer->claims = claims;
	peer->name = g_strdup(name);
	peer->ops = ops;
	peer->data = data;
	peer->id = ++claims->n_peers;
	peer->tacit_after = UINT64_MAX;
	peer->answers = g_ptr_array_new_with_free_func(g_free);
	peer->closed = g_ptr_array_new_with_free_func(g_free);
	g_ptr_array_add(claims->peers, peer);
	return peer;
}

void
claims_peer_free(ClaimsPeer *peer)
{
	if (peer == NULL)
		return;
	/* First, as claims that settle now would answer the peer. */
	g_ptr_array_remove(peer->claims->peers, peer);
	if (peer->is_listed) {
		claims_doubt_answers(peer->claims, NULL);
		claims_review_silent(peer->claims);
		peer->is_listed = false;
	}
	claims_peer_disconnect(peer, false);
	g_clear_pointer(&peer->absent, g_hash_table_unref);
	claims_peer_forget_cleans(peer);
	lookups_drop(&peer->lookups);
	g_ptr_array_unref(peer->answers);
	g_ptr_array_unref(peer->closed);
	g_free(peer->name);
	g_free(peer);
}
