/* SPDX-License-Identifier: Apache-2.0 */
/* peer_moves.c - another node: sessions move to it and come from it */
#include "migration/peer_moves.h"

#include "migration/borrower.h"
#include "migration/lender.h"
#include "ownership/peer_claims.h"
#include "ownership/takeover.h"
#include "relay/confirm.h"

/* A node that stops waits so long for a peer that is not listed, and does not say whether a session comes from there. */
#define ANSWER_MS 1000

struct PeerMoves {
	bool    is_stopping; /* it has said so: it takes no sessions */
	bool    sends_none;  /* this node stops, and no session comes from the peer any more */
	int64_t answered_ms; /* when it last said whether any does; 0: it was not asked */

	Borrower *borrower; /* NULL: the peer has lent nothing */
};

/* ---- functions for moves.h ---- */

static const char *
get_key(const void *peer)
{
	return ((const Peer *) peer)->key;
}

static ClaimsPeer *
get_claims(const void *peer)
{
	return peer_get_claims(peer);
}

static VmqAddr
get_sink(const void *peer)
{
	return peer_get_sink(peer);
}

static SpoolLoad *
get_load(const void *peer)
{
	return spool_get_load(peer_get_spool(peer));
}

static bool
publishes(const void *peer)
{
	return peer_publishes(peer);
}

/* Also one that was just started, and has only one of its two links. Its messages may be on their way. */
static bool
sets_marks(const void *data)
{
	const Peer *peer = data;

	if (peer_is_listed(peer))
		return true;
	return publishes(peer) && (peer_can_move(peer) ||
	                           (peer_get_dialled(peer) != NULL &&
	                            peer_can_move_over(peer, peer_get_dialled(peer))) ||
	                           (peer_get_accepted(peer) != NULL &&
	                            peer_can_move_over(peer, peer_get_accepted(peer))));
}

static bool
returns(const void *peer)
{
	return peer_returns(peer);
}

static bool
is_listed(const void *peer)
{
	return peer_is_listed(peer);
}

static int64_t
get_silence_ms(const void *data)
{
	const Peer *peer = data;

	if (peer->cluster->gossip == NULL) /* this is a stand-in */
		return peer_has_links(peer) ? 0 : vmq_now_ms() - peer->last_link_ms;
	return vmq_now_ms() - gossip_get_last_sign(peer->cluster->gossip, peer->name);
}

static bool
is_stopping(const void *data)
{
	const Peer *peer = data;

	return peer->moves->is_stopping || peer->entry.is_draining;
}

bool
peer_takes_sessions(const Peer *peer)
{
	return peer_can_move(peer) && publishes(peer) && peer->life != PEER_DEAD &&
	       !peer_is_full(peer) && !is_stopping(peer) && peer_has_links(peer);
}

/* As a message that is neither kept nor acknowledged. */
static GByteArray *
make_frame(const Peer *peer, const VmqMsg *msg)
{
	GByteArray  *frame = g_byte_array_new();
	FramePublish publish = {.topic = vmq_msg_get_topic(msg),
	                        .payload = vmq_msg_get_payload(msg),
	                        .origin = peer->cluster->key};
	g_autoptr(VmqMsg) translated = peer_translate_sent(peer, &publish);

	frame_put_publish(frame, &publish, NULL);
	return frame;
}

static void
tell_arrival(void *data, const VmqMsg *msg)
{
	const Peer *peer = data;
	g_autoptr(GByteArray) frame = make_frame(peer, msg);

	for (guint i = 0; i < accepted_count(peer->accepted); i++) {
		Link *link = accepted_get(peer->accepted, i);

		/* One that does not know the whole interest yet is told later. */
		if (peer_can_move_over(peer, link) && link_get_told(link) == NULL)
			link_send(link, frame);
	}
}

static void
on_groups_confirmed(Peer *peer, uint64_t first)
{
	moves_tell_members(peer->cluster->moves, peer, first);
}

static bool
knows_groups(void *data, uint64_t *change)
{
	const Peer *peer = data;

	return confirm_ask_groups(peer->cluster->confirm, peer, change, on_groups_confirmed);
}

static void
when_received(void *peer, uint64_t number, VmqInvokeFunc func, void *data)
{
	inbox_when_received(((Peer *) peer)->inbox, number, func, data);
}

static void *
find_former(const Cluster *cluster, const char *key)
{
	return peer_find_former(cluster, key);
}

/* A session that was on its way to a node without a map. */
typedef struct {
	uint64_t   number;
	char      *name;
	GPtrArray *msgs;    /* of VmqMsg: what the spool has of it */
	GArray    *records; /* of VmqBytes, in these */
} Returning;

static void
returning_free(void *data)
{
	Returning *returning = data;

	g_ptr_array_unref(returning->msgs);
	g_array_unref(returning->records);
	g_free(returning->name);
	g_free(returning);
}

static void
collect_records(VmqMsg *msg, uint64_t number, bool is_sent, void *data)
{
	const Returning *returning = data;
	MoveMessage      message;

	(void) number;
	(void) is_sent;
	if (!move_message_is(vmq_msg_get_topic(msg)) ||
	    !move_message_read(vmq_msg_get_payload(msg), &message) ||
	    message.number != returning->number || message.records.size == 0 ||
	    (message.type != MOVE_STATE && message.type != MOVE_MESSAGE))
		return;
	g_ptr_array_add(returning->msgs, vmq_msg_ref(msg));
	g_array_append_val(returning->records, message.records);
}

static void
return_session(void *data)
{
	const Returning *returning = data;

	vmq_session_return(returning->name, (const VmqBytes *) (void *) returning->records->data,
	                   returning->records->len);
	returning_free(data);
}

/* The peer may have the session, too. Then the two are merged when its client connects. */
static bool
take_back(const void *data, uint64_t number, const char *name, const char *client_id)
{
	const Peer *peer = data;

	if (!peer_is_out_of_reach(peer))
		return false;

	Returning *returning = g_new(Returning, 1);

	*returning = (Returning){number, g_strdup(name),
	                         g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref),
	                         g_array_new(FALSE, FALSE, sizeof(VmqBytes))};
	spool_foreach(peer_get_spool(peer), false, collect_records, returning);
	vmq_invoke(vmq_client_worker(client_id), return_session, returning, returning_free);
	return true;
}

static bool
is_stand_in(const void *peer)
{
	return peer_is_listed(peer) && peer_is_stand_in(peer);
}

static bool
takes_loans(const void *peer)
{
	return lender_serves(peer);
}

static void
on_answers(Cluster *cluster)
{
	takeover_schedule(cluster->takeover);
}

const MovesOps peer_moves_ops = {
	.get_key = get_key,
	.get_claims = get_claims,
	.get_sink = get_sink,
	.get_load = get_load,
	.sets_marks = sets_marks,
	.publishes = publishes,
	.returns = returns,
	.is_listed = is_listed,
	.get_silence_ms = get_silence_ms,
	.is_stopping = is_stopping,
	.tell_arrival = tell_arrival,
	.knows_groups = knows_groups,
	.when_received = when_received,
	.find_former = find_former,
	.take_back = take_back,
	.is_stand_in = is_stand_in,
	.lend = lender_lend,
	.takes_loans = takes_loans,
	.on_answers = on_answers,
};

/* ---- a node that stops ---- */

static void
tell(const Peer *peer, const MoveMessage *message)
{
	g_autoptr(VmqMsg) msg = move_message_new(message);
	g_autoptr(GByteArray) frame = make_frame(peer, msg);

	link_send(peer_get_dialled(peer), frame);
}

bool
peer_may_send_sessions(Peer *peer)
{
	if (!peer_has_links(peer))
		return peer->rules->is_awaited;
	if (peer->moves->sends_none || !peer_can_move(peer))
		return false;
	if (peer->moves->answered_ms == 0)
		peer->moves->answered_ms = vmq_now_ms();
	if (link_get_other_unsent(peer_get_dialled(peer)) < peer->cluster->max_unsent_bytes)
		tell(peer, &(MoveMessage){.type = MOVE_STOPPING});
	return peer->rules->is_awaited || vmq_now_ms() - peer->moves->answered_ms < ANSWER_MS;
}

bool
peer_sends_no_sessions(const Peer *peer)
{
	return peer->moves->sends_none || !peer_can_move(peer) || !peer->rules->survives;
}

static void
find_part(VmqMsg *msg, uint64_t number, bool is_sent, void *is_found)
{
	MoveMessage message;

	(void) number;
	(void) is_sent;
	if (move_message_is(vmq_msg_get_topic(msg)) &&
	    move_message_read(vmq_msg_get_payload(msg), &message) &&
	    (message.type == MOVE_STATE || message.type == MOVE_MESSAGE ||
	     message.type == MOVE_CLEAN || message.type == MOVE_FORWARD))
		*(bool *) is_found = true;
}

/* What was passed on may wait in the spool after the end of its move. It would be lost if the journal retired. */
static bool
sends_sessions(const Peer *peer)
{
	bool is_found = moves_go_to(peer->cluster->moves, peer->key) ||
	                spool_has_overflow(peer_get_spool(peer));

	if (!is_found && peer_is_listed(peer))
		spool_foreach(peer_get_spool(peer), false, find_part, &is_found);
	return is_found;
}

/* The answer does not stay in order with messages. Returns false if this is another message. */
static bool
hear_of_stop(Peer *peer, VmqBytes payload)
{
	MoveMessage message;

	if (!move_message_read(payload, &message))
		return false;
	if (message.type == MOVE_STOPPING) {
		peer->moves->is_stopping = true;
		if (peer_get_dialled(peer) != NULL)
			tell(peer, &(MoveMessage){.type = MOVE_COMING,
			                          .flags = sends_sessions(peer) ? 0 : MOVE_NONE});
		return true;
	}
	if (message.type != MOVE_COMING)
		return false;
	peer->moves->answered_ms = vmq_now_ms();
	peer->moves->sends_none = message.flags & MOVE_NONE;
	return true;
}

/* ---- loans ---- */

void
peer_tell_of_loan(const Peer *peer, const MoveMessage *message)
{
	Link *link = peer_get_dialled(peer);

	if (link != NULL && peer_is_listed(peer) &&
	    link_get_other_unsent(link) < peer->cluster->max_unsent_bytes)
		tell(peer, message);
}

static void
tell_loans(const Peer *peer, MoveType type, const uint64_t *numbers, unsigned n)
{
	g_autoptr(VmqMsg) msg = move_message_new_batch(&(MoveMessage){.type = type}, numbers, n);
	MoveMessage batch;

	if (move_message_read(vmq_msg_get_payload(msg), &batch))
		peer_tell_of_loan(peer, &batch);
}

static void
ask_lender(void *peer, const uint64_t *numbers, unsigned n)
{
	tell_loans(peer, MOVE_HOLDING, numbers, n);
}

static Borrower *
get_borrower(Peer *peer)
{
	if (peer->moves->borrower == NULL)
		peer->moves->borrower = borrower_new(peer->key, ask_lender, peer);
	return peer->moves->borrower;
}

void
peer_restore_loans(Peer *peer, const VmqKeptSink *kept)
{
	borrower_restore(get_borrower(peer), kept);
}

/* A session that is on its way may name a loan that the lender has forgotten since. */
static void
answer_borrower(const Peer *peer, const MoveMessage *holding)
{
	g_autoptr(GArray) numbers = move_message_get_numbers(holding);

	for (guint i = numbers->len; i-- > 0;)
		if (lender_uses(g_array_index(numbers, uint64_t, i)))
			g_array_remove_index_fast(numbers, i);
	if (numbers->len > 0 && !sends_sessions(peer))
		tell_loans(peer, MOVE_RELEASE, &g_array_index(numbers, uint64_t, 0),
		           MIN(numbers->len, MOVE_MAX_BATCH));
}

static void
answer_offer(Peer *peer, const MoveMessage *offer)
{
	OfferResult result = borrower_consider(get_borrower(peer), offer);

	if (result != OFFER_PENDING)
		peer_tell_of_loan(peer,
		                  &(MoveMessage){.type = MOVE_FOUND,
		                                 .flags = result == OFFER_HELD ? 0 : MOVE_NONE,
		                                 .number = offer->number});
}

static void
release_loans(const Peer *peer, const MoveMessage *release)
{
	g_autoptr(GArray) numbers = move_message_get_numbers(release);

	if (peer->moves->borrower == NULL)
		return;
	for (guint i = 0; i < numbers->len; i++)
		borrower_release(peer->moves->borrower, g_array_index(numbers, uint64_t, i));
	if (borrower_is_empty(peer->moves->borrower))
		g_clear_pointer(&peer->moves->borrower, borrower_free);
}

/* Returns false if this is another message. */
static bool
hear_of_loans(Peer *peer, VmqBytes payload)
{
	MoveMessage message;

	if (!move_message_read(payload, &message))
		return false;
	if (message.type == MOVE_LOAN)
		borrower_take(get_borrower(peer), message.number, message.records);
	else if (message.type == MOVE_OFFER)
		answer_offer(peer, &message);
	else if (message.type == MOVE_FOUND)
		lender_take_answer(&message);
	else if (message.type == MOVE_HOLDING)
		answer_borrower(peer, &message);
	else if (message.type == MOVE_RELEASE)
		release_loans(peer, &message);
	else
		return false;
	return true;
}

/* ---- events of peers ---- */

static void
on_added(Peer *peer, G_GNUC_UNUSED void *moves)
{
	peer->moves = g_new0(struct PeerMoves, 1);
}

static void
on_accepted(Peer *peer, G_GNUC_UNUSED void *moves)
{
	peer->moves->is_stopping = false;
}

static void
on_dial_ended(Peer *peer, G_GNUC_UNUSED void *moves)
{
	peer->moves->sends_none = false;
	lender_forget(peer); /* it may return with less than it has acknowledged */
}

static void
on_move(Peer *peer, uint64_t number, VmqBytes payload, void *moves)
{
	if (!hear_of_stop(peer, payload) && !hear_of_loans(peer, payload))
		moves_receive(moves, peer, number, payload);
}

static void
on_interest_told(Peer *peer, void *moves)
{
	moves_tell_arrivals(moves, peer);
}

static void
on_ended(Peer *peer, void *moves)
{
	if (peer_is_out_of_reach(peer))
		moves_forget(moves, peer);
	else
		moves_give_up(moves, peer);
}

static void
on_expected(Peer *peer, void *moves)
{
	if (peer_is_listed(peer))
		moves_expect(moves, peer);
}

/* All peers are freed at the end of the process, and then the moves must stay in the journal. */
static void
on_freed(Peer *peer, void *moves)
{
	lender_forget(peer);
	g_clear_pointer(&peer->moves->borrower, borrower_free);
	if (peer->cluster->has_map && !peer->cluster->stopping)
		moves_forget(moves, peer);
}

void
peer_moves_observe(Observers *observers, Moves *moves)
{
	observers_handle_moves(observers, peer_take_forward, on_move, moves);
	observers_add(observers, PEER_EVENT_ADDED, on_added, moves);
	observers_add(observers, PEER_EVENT_ACCEPTED, on_accepted, moves);
	observers_add(observers, PEER_EVENT_DIAL_ENDED, on_dial_ended, moves);
	observers_add(observers, PEER_EVENT_INTEREST_TOLD, on_interest_told, moves);
	observers_add(observers, PEER_EVENT_ENDED, on_ended, moves);
	observers_add(observers, PEER_EVENT_EXPECTED, on_expected, moves);
	observers_add(observers, PEER_EVENT_FREED, on_freed, moves);
}

bool
peers_keep_forgotten_session(const Cluster *cluster)
{
	FOR_EACH_PEER (peer, cluster) {
		const Spool  *spool = peer_get_spool(peer);
		const VmqMsg *msg;
		uint64_t      number;

		for (unsigned i = 0;
		     peer_is_listed(peer) && (msg = spool_get_message(spool, i, &number)) != NULL;
		     i++) {
			MoveMessage message;

			if (move_message_is(vmq_msg_get_topic(msg)) &&
			    move_message_read(vmq_msg_get_payload(msg), &message) &&
			    message.type == MOVE_STATE &&
			    !moves_is_leaving(cluster->moves, message.number))
				return true;
		}
	}
	return false;
}
