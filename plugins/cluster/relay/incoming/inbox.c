/* SPDX-License-Identifier: Apache-2.0 */
/* inbox.c - the messages that come from a peer */
#include "relay/incoming/inbox.h"

#include "link/move_message.h"
#include "relay/common/peer_names.h"
#include "relay/groups/peer_groups.h"
#include "relay/incoming/taking.h"
#include "relay/links/dialler.h"

#include <string.h>

#include <internal/replicas.h>
#include <internal/sealing.h>
#include <internal/tap.h>
#include <vibemq/presence.h>

/* Messages are acknowledged after this many, this size, or this time. See also is_ack_due(). */
#define ACK_MESSAGES 256
#define ACK_BYTES    ((size_t) 256 << 10)
#define ACK_DELAY_MS 50

/* Every journal sends marks for every move, and waits for no acknowledgement of them (peer_drain.c). */
#define MARK_ACK_DELAY_MS 250

/*
 * An acknowledgement costs a commit, so QoS 0 messages for exports wait longer for it. They are too few
 * to make the peer throttle its publishers (flow.c).
 */
#define LAZY_ACK_MS        1000
#define LAZY_ACK_BYTES     ((size_t) 32 << 10)
#define LAZY_SPOOL_DIVISOR 4

/*
 * While sessions take so much of a peer, it waits: others must be served in between (moves.h). That
 * costs five turns, which are slow on a busy machine, so it must be rare. A message is as much work
 * as so many more bytes.
 */
#define MAX_TAKING_BYTES   ((size_t) 2 << 20)
#define TAKING_EXTRA_BYTES 1024

/* While the journal is behind, the link pauses after so much of repeated retained messages. */
#define REPEATED_BYTES ((size_t) 512 << 10)

/* The interval between checks for room in a journal that is full. */
#define ROOM_CHECK_MS 500

/* Once the journal has room, a peer needs about this long to dial and to send a full spool. */
#define CATCH_UP_MS 3000

#define LOG_INTERVAL_MS      10000
#define HOLD_LOG_INTERVAL_MS 60000

typedef enum {
	INBOX_OPEN,
	INBOX_TAKING,   /* sessions have not written all messages of moves yet; others wait */
	INBOX_SKIPPING, /* numbered messages of the oldest link, as the journal was full */
} InboxState;

typedef enum {
	ACK_NONE,
	ACK_CHOSEN, /* `ack_number` is sent when `ack_mark` is safe: see vmq_journal_mark() */
	ACK_FIRST,  /* likewise, and the oldest link begins with it */
} AckState;

struct Inbox {
	Peer        *peer;
	Cluster     *cluster;
	InboxState   state;
	PeerPosition received;
	GQueue       awaited;
	bool         was_pushed;
	size_t       repeated_bytes; /* since the last pause */
	GString     *origin, *group; /* of the last message */

	AckState  ack;
	uint64_t  ack_number, ack_mark;
	unsigned  n_unacknowledged; /* that came after `ack_number` was chosen */
	bool      is_asked;         /* by one of these messages */
	int64_t   lazy_until_ms;    /* these need no acknowledgement before then */
	uint64_t  owed_number;      /* see inbox_is_settled(); 0: it is acknowledged */
	VmqTimer *ack_timer;
	int64_t   ack_timer_ms; /* when it runs; 0: it is not set */

	/* Flow control (flow.h), in bytes of published messages. */
	uint64_t chosen_bytes, later_bytes; /* not acknowledged: up to `ack_number`, and after it */
	uint64_t backlog;
	uint64_t all_bytes; /* that have been chosen */
	uint64_t sealed;    /* VmqBacklog.sent when that was updated */

	uint64_t  taken_number; /* of the last message that sessions take; 0: of another process, */
	uint64_t  taking_number;    /* and of the last one that they will have written next */
	size_t    taking_bytes;     /* the size of all of them */
	bool      takes_only_marks; /* of a journal, since the inbox was last open */
	size_t    skipped_bytes;    /* the room that the first skipped message needs */
	VmqTimer *room_timer;
};

static void
set_state(Inbox *inbox, InboxState next)
{
	g_assert((inbox->state == INBOX_OPEN) != (next == INBOX_OPEN));
	inbox->state = next;
}

/* ---- acknowledgements ---- */

/*
 * After the first one of a link, acknowledgements go over the link that this node dialled, not over
 * the one that the messages came over: if the peer's process has ended, the system answers a write
 * with a reset, and the messages that are still to be read there would be lost.
 */
static Link *
choose_ack_link(const Inbox *inbox)
{
	Link *link = peer_get_dialled(inbox->peer);

	if (inbox->ack == ACK_FIRST)
		return peer_get_accepted(inbox->peer);
	return link != NULL && link_get_process(link) == inbox->received.process ? link : NULL;
}

static void
choose_ack(Inbox *inbox)
{
	inbox->ack_number = inbox->received.number;
	inbox->ack_mark = inbox->ack_number > 0 ? vmq_journal_mark() : 0;
	if (inbox->ack == ACK_NONE)
		inbox->ack = ACK_CHOSEN;
	inbox->n_unacknowledged = 0;
	inbox->is_asked = false;
	inbox->chosen_bytes += inbox->later_bytes;
	inbox->all_bytes += inbox->later_bytes;
	inbox->later_bytes = 0;
}

/* Moves and jobs of shared groups have windows of their own, for which the peer does not ask. */
static bool
is_ack_due(const Inbox *inbox)
{
	if (inbox->is_asked || inbox->owed_number == 0)
		return inbox->is_asked;
	return inbox->n_unacknowledged >= ACK_MESSAGES || inbox->later_bytes >= ACK_BYTES;
}

static bool
can_ack_wait(const Inbox *inbox)
{
	return inbox->ack == ACK_NONE && inbox->n_unacknowledged > 0 &&
	       vmq_now_ms() < inbox->lazy_until_ms && inbox->later_bytes < LAZY_ACK_BYTES &&
	       inbox->n_unacknowledged < inbox->cluster->max_spool_messages / LAZY_SPOOL_DIVISOR;
}

/*
 * While memory is short, the peers together may replace half of what sealing frees. So the shortage ends. They also
 * wait while this node lags in passing their messages on: a peer may have far more on its disk than fits here.
 */
static void
update_backlog(Inbox *inbox, uint64_t added)
{
	VmqBacklog sealing = vmq_sealing_get_backlog();
	unsigned   n_peers = g_hash_table_size(inbox->cluster->peers);
	uint64_t   share = (sealing.sent - inbox->sealed) / 2 / MAX(n_peers, 1);

	inbox->sealed = sealing.sent;
	if (sealing.unsent < sealing.threshold && !outboxes_lag_passing(inbox->cluster))
		inbox->backlog = 0;
	else
		inbox->backlog = inbox->backlog - MIN(inbox->backlog, share) + added;
}

static void
send_ack(Inbox *inbox, Link *link)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();

	inbox->ack = ACK_NONE;
	if (inbox->ack_number >= inbox->owed_number || inbox->n_unacknowledged == 0)
		inbox->owed_number = 0;
	update_backlog(inbox, inbox->chosen_bytes);
	inbox->chosen_bytes = 0;
	frame_put_ack(frame, inbox->ack_number, inbox->backlog);
	link_send(link, frame);
}

/* The peer's publishers wait for a node that is slow, but not for one that lacks disk space or its cluster. */
static void
send_busy(Inbox *inbox)
{
	Link *link = choose_ack_link(inbox);
	bool  is_slow = (inbox->ack == ACK_CHOSEN || can_ack_wait(inbox)) &&
	               inbox->cluster->awaited == NULL && !vmq_journal_is_full();

	if (link == NULL || inbox->ack == ACK_FIRST || inbox->peer->farewell != FAREWELL_NONE ||
	    (!is_slow && inbox->backlog == 0))
		return;

	g_autoptr(GByteArray) frame = g_byte_array_new();

	update_backlog(inbox, 0);
	frame_put_ack(frame, 0, inbox->backlog);
	link_send(link, frame);
}

/* Further messages must not put it off. */
static void
set_ack_timer(Inbox *inbox, unsigned within_ms)
{
	if (inbox->ack_timer_ms != 0 && inbox->ack_timer_ms <= vmq_now_ms() + within_ms)
		return;
	inbox->ack_timer_ms = vmq_now_ms() + within_ms;
	vmq_timer_set(inbox->ack_timer, within_ms);
}

/*
 * The peer forgets what is acknowledged. So this node must not lose it any more when it crashes. What
 * comes after its Goodbye may not get into the journal.
 */
void
inbox_send_ack(Inbox *inbox)
{
	Link *link = choose_ack_link(inbox);

	/* A link begins with the number of the last message that this node needs not get again. */
	if (link == NULL || inbox->peer->farewell != FAREWELL_NONE ||
	    (inbox->ack == ACK_FIRST && inbox->state == INBOX_TAKING))
		return;
	if (inbox->ack == ACK_NONE && inbox->n_unacknowledged > 0)
		choose_ack(inbox);
	if (inbox->ack != ACK_NONE && vmq_journal_is_safe(inbox->ack_mark))
		send_ack(inbox, link);
	if (inbox->ack == ACK_NONE && is_ack_due(inbox))
		set_ack_timer(inbox, 0);
	else if (inbox->ack != ACK_NONE || inbox->n_unacknowledged > 0 || inbox->backlog > 0)
		set_ack_timer(inbox, ACK_DELAY_MS);
}

void
inbox_repeat_ack(Inbox *inbox)
{
	choose_ack(inbox);
	inbox->owed_number = inbox->ack_number;
	inbox_send_ack(inbox);
}

static void
on_ack_timer(void *data)
{
	Inbox *inbox = data;

	inbox->ack_timer_ms = 0;
	send_busy(inbox);
	if (can_ack_wait(inbox))
		set_ack_timer(inbox, ACK_DELAY_MS);
	else
		inbox_send_ack(inbox);
}

void
inbox_on_safe(Inbox *inbox)
{
	if (inbox->ack != ACK_NONE)
		inbox_send_ack(inbox);
}

bool
inbox_is_settled(const Inbox *inbox, bool only_owed)
{
	if (inbox->state == INBOX_TAKING)
		return false;
	return only_owed ? inbox->owed_number == 0
	                 : inbox->ack == ACK_NONE && inbox->n_unacknowledged == 0;
}

uint64_t
inboxes_count_bytes(const Cluster *cluster)
{
	uint64_t bytes = 0;

	FOR_EACH_PEER (peer, cluster)
		bytes += peer->inbox->all_bytes + peer->inbox->later_bytes;
	return bytes;
}

/* A session has come with a message, and needs to know when that cannot come again. */
typedef struct {
	uint64_t      number;
	VmqInvokeFunc func;
	void         *data;
} Awaited;

static void
tell_received(Inbox *inbox, uint64_t number)
{
	const Awaited *first;

	while ((first = g_queue_peek_head(&inbox->awaited)) != NULL && first->number <= number) {
		g_autofree Awaited *awaited = g_queue_pop_head(&inbox->awaited);

		awaited->func(awaited->data);
	}
}

void
inbox_when_received(Inbox *inbox, uint64_t number, VmqInvokeFunc func, void *data)
{
	Awaited awaited = {number, func, data};

	g_queue_push_tail(&inbox->awaited, g_memdup2(&awaited, sizeof(awaited)));
	tell_received(inbox, inbox->received.number);
}

/*
 * A lower number than the last one is accepted, too. Each link begins with an acknowledgement,
 * after which the peer sends only new messages. If numbers had to ascend from link to link,
 * somebody else who used the peer's name once, with a very high number, would shut out all later
 * messages of the peer.
 */
static void
note_received(Inbox *inbox, uint64_t number, unsigned qos, bool is_optional, bool is_owed)
{
	if (number == 0)
		return;
	inbox->received.number = number;
	if (is_owed)
		inbox->owed_number = number;
	if (qos == 2) /* others may arrive twice after a crash */
		outbox_write_note(inbox->peer->outbox, is_optional);
	tell_received(inbox, number);
	inbox->n_unacknowledged++;
	inbox->lazy_until_ms = 0;
	set_ack_timer(inbox, inbox->state == INBOX_TAKING && inbox->takes_only_marks
	                             ? MARK_ACK_DELAY_MS
	                             : ACK_DELAY_MS);
	if (inbox->ack == ACK_NONE && is_ack_due(inbox))
		inbox_send_ack(inbox);
}

static void
note_published(Inbox *inbox, const Frame *frame, const Trailer *trailer)
{
	if (trailer->number == 0)
		return;

	int64_t lazy_until_ms =
		inbox->n_unacknowledged == 0 ? vmq_now_ms() + LAZY_ACK_MS : inbox->lazy_until_ms;

	inbox->later_bytes += SPOOL_OVERHEAD_BYTES + frame->topic.size + trailer->properties.size +
	                      frame->payload.size;
	inbox->is_asked |= (trailer->flags & TRAILER_ASKS) != 0;
	note_received(inbox, trailer->number, frame->qos, true, trailer->group.size > 0);
	if (vmq_tap_is_of_qos0(frame->topic, trailer->properties))
		inbox->lazy_until_ms = lazy_until_ms;
}

static void on_taken(void *peer);

static void
begin_taking(Inbox *inbox)
{
	set_state(inbox, INBOX_TAKING);
	inbox->taking_number = inbox->taken_number;
	taking_begin(inbox->cluster, inbox->peer->key, on_taken);
}

static void
on_taken(void *peer)
{
	Inbox *inbox = ((Peer *) peer)->inbox;

	if (inbox->state != INBOX_TAKING) /* it was forgotten since, and is new */
		return;
	inbox->taking_bytes = 0;
	note_received(inbox, inbox->taking_number, 2, false, true);
	set_state(inbox, INBOX_OPEN);
	if (inbox->taking_number != inbox->taken_number) /* more have come */
		begin_taking(inbox);
	else if (inbox->ack == ACK_FIRST)
		inbox_repeat_ack(inbox);
	if (peer_get_accepted(inbox->peer) != NULL)
		link_set_reading(peer_get_accepted(inbox->peer), true);
}

static bool
is_mark(VmqBytes payload)
{
	MoveMessage message;

	return move_message_read(payload, &message) && message.type == MOVE_MARK;
}

/*
 * What a session gets in a move is written by its worker, and the number of the message by this one. If
 * this node crashes in between, it must get the message again.
 */
static void
receive_move(Inbox *inbox, const Link *link, const Frame *frame, uint64_t number)
{
	VmqBytes payload = frame->payload;
	g_autoptr(VmqMsg) translated = peer_translate_received(inbox->peer, frame->topic, &payload);

	if (link == peer_get_dialled(inbox->peer))
		number = 0;

	bool is_forward = observers_give_forward(inbox->cluster->observers, inbox->peer, payload);

	if (!is_forward)
		observers_give_move(inbox->cluster->observers, inbox->peer, number, payload);
	if (number == 0 || !vmq_journal_exists() || (is_forward && inbox->state != INBOX_TAKING)) {
		note_received(inbox, number, frame->qos, true, true);
		return;
	}
	inbox->takes_only_marks = (inbox->state != INBOX_TAKING || inbox->takes_only_marks) &&
	                          peer_is_listed(inbox->peer) && is_mark(payload);
	inbox->taken_number = number;
	inbox->taking_bytes += frame->payload.size + TAKING_EXTRA_BYTES;
	if (inbox->state != INBOX_TAKING)
		begin_taking(inbox);
}

/* ---- messages ---- */

/* Topics below $SYS describe the node that publishes them. Clients of VibeMQ could forge events. */
static bool
is_local(VmqBytes topic, const Link *link)
{
	if (vmq_topic_is_client_event(topic))
		return !link_is_vibemqd(link);
	return topic.size >= 4 && memcmp(topic.data, "$SYS", 4) == 0 &&
	       (topic.size == 4 || topic.data[4] == '/');
}

/*
 * Decides whether subscribers get a retained message that a peer repeats. Normally they do not,
 * because the node that it was published to sends it to all nodes, or keeps it for them. The
 * repetition is the only copy if that node is gone, or if this node was started after the message
 * had been published. A node that this one has known since before its start has kept the message.
 */
static VmqRepeat
choose_repeat(const Cluster *cluster, const char *origin)
{
	const Peer *publisher = g_hash_table_lookup(cluster->peers, origin);

	/* A journal of the map delivers all its messages itself before it retires. */
	if (cluster->has_map && directory_has_tag(origin))
		return cluster->is_ready || cluster->was_restored ? VMQ_REPEAT_STORE
		                                                  : VMQ_REPEAT_DELIVER;
	if (!cluster->is_ready && (publisher == NULL || !publisher->is_restored))
		return VMQ_REPEAT_DELIVER;
	if (g_str_equal(origin, cluster->key))
		return VMQ_REPEAT_STORE;
	return publisher == NULL || outbox_get_keeping(publisher->outbox) != KEEPING_MESSAGES
	               ? VMQ_REPEAT_DELIVER
	               : VMQ_REPEAT_STORE;
}

/* A message needs at most so much more room than its frame. */
#define MESSAGE_EXTRA_BYTES 1024

static void
await_room(Inbox *inbox)
{
	if (inbox->state != INBOX_SKIPPING)
		set_state(inbox, INBOX_SKIPPING);
	inbox->cluster->no_moves_until_ms = vmq_now_ms() + CATCH_UP_MS;
	vmq_timer_set(inbox->room_timer, ROOM_CHECK_MS);
}

/*
 * The journal of this node is full, so it cannot keep the message for its subscribers. The peer keeps
 * it, and those that follow, as they are not acknowledged. They are skipped, because claims, copies and
 * commands must not wait behind them. A VibeMQ node keeps nothing, so its messages stay in the link.
 */
static void
leave_at_peer(Inbox *inbox, Link *link)
{
	if (link != peer_get_dialled(inbox->peer) && link_is_vibemqd(link))
		await_room(inbox);
	else
		link_hold(link);
	vmq_warn_limited(HOLD_LOG_INTERVAL_MS, "cluster",
	                 "peer %s: its messages wait, because this node cannot keep them: the disk "
	                 "of its journal is full",
	                 inbox->peer->name);
}

void
inbox_read_draft(const Frame *frame, const Trailer *trailer, VmqDraft *draft)
{
	draft->publisher.worker = trailer->worker;
	draft->publisher.slot = trailer->sender;
	draft->topic = frame->topic;
	draft->payload = frame->payload;
	draft->qos = MIN(frame->qos, 2);
	draft->retain = frame->retain;
	draft->is_will = trailer->flags & TRAILER_WILL;
	draft->properties = trailer->properties;
	draft->expiry_s = trailer->expiry_s;
	draft->stamp = trailer->stamp;
	draft->n_refusals = (uint8_t) MIN(trailer->refusals, VMQ_MAX_REFUSALS);
}

/* No window limits repeated messages. The link only slows down, as claims may wait behind them. */
static bool
pauses_for_journal(Inbox *inbox, const Frame *frame, const Trailer *trailer)
{
	if (!(trailer->flags & TRAILER_REPEATED))
		return false;
	if (inbox->repeated_bytes >= REPEATED_BYTES && vmq_journal_is_behind()) {
		inbox->repeated_bytes = 0;
		return true;
	}
	inbox->repeated_bytes += frame->topic.size + frame->payload.size + frame->trailer.size;
	return false;
}

/* Consecutive messages mostly have the same origin and group, so the last copy is kept. */
static const char *
to_string(GString *last, VmqBytes text)
{
	if (last->len != text.size ||
	    (text.size > 0 && memcmp(last->str, text.data, text.size) != 0))
		g_string_append_len(g_string_truncate(last, 0), (const char *) text.data,
		                    (gssize) text.size);
	return last->str;
}

void
inbox_receive(Inbox *inbox, Link *link, const Frame *frame)
{
	const char *origin = to_string(inbox->origin, frame->origin);
	VmqDraft    draft = VMQ_DRAFT_INIT;
	VmqReason   reason = VMQ_REASON_TOPIC_NAME_INVALID;
	Trailer     trailer;

	trailer_decode(frame->trailer, &trailer);
	if ((inbox->state == INBOX_SKIPPING || inbox->cluster->is_drained) && trailer.number != 0)
		return;
	/*
	 * After its Goodbye this node can return nothing. The peer keeps the message and all behind
	 * it, or chooses another member.
	 */
	if (inbox->peer->farewell != FAREWELL_NONE && trailer.group.size > 0) {
		link_hold(link);
		return;
	}
	if (move_message_is(frame->topic) && link_is_authentic(link)) {
		if (inbox->taking_bytes >= MAX_TAKING_BYTES &&
		    link != peer_get_dialled(inbox->peer)) {
			link_hold(link);
			return;
		}
		receive_move(inbox, link, frame, trailer.number);
		return;
	}
	if (inbox->state == INBOX_TAKING || pauses_for_journal(inbox, frame, &trailer)) {
		link_hold(link);
		return;
	}
	inbox_read_draft(frame, &trailer, &draft);
	draft.origin = *origin != '\0' ? peer_to_key(inbox->peer, origin) : inbox->peer->key;
	if (trailer.group.data != NULL)
		draft.group = to_string(inbox->group, trailer.group);
	if (trailer.flags & TRAILER_REPEATED)
		draft.repeat = choose_repeat(inbox->cluster, draft.origin);
	if (draft.is_will)
		vmq_presence_set_connection(trailer.connection);
	if (!is_local(frame->topic, link) && frame->origin.size <= LINK_MAX_NAME)
		reason = trailer.group.size > 0
		                 ? peer_publish_to_group(inbox->peer, &draft, trailer.returns)
		                 : vmq_publish(inbox->cluster->host, &draft);
	if (draft.is_will)
		vmq_presence_set_connection((VmqBytes){0});
	if (reason == VMQ_REASON_SERVER_BUSY) {
		inbox->skipped_bytes = frame->topic.size + frame->payload.size +
		                       frame->trailer.size + MESSAGE_EXTRA_BYTES;
		leave_at_peer(inbox, link);
		return;
	}
	vmq_counter_add(inbox->cluster->counters.frames_in, 1);
	if (reason == VMQ_REASON_TOPIC_NAME_INVALID || reason == VMQ_REASON_MALFORMED_PACKET ||
	    reason == VMQ_REASON_PROTOCOL_ERROR) {
		vmq_counter_add(inbox->cluster->counters.refused_topics, 1);
		vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
		                 "peer %s: a message was refused and is lost: its topic, "
		                 "origin or properties are not allowed",
		                 inbox->peer->name);
	}
	if (link != peer_get_dialled(inbox->peer))
		note_published(inbox, frame, &trailer);
}

/* Over its next link the peer sends all that was skipped, and retained messages are compared. */
static void
on_room_timer(void *data)
{
	Inbox *inbox = data;

	await_room(inbox); /* also if there is room: sessions stay until the peer has caught up */
	if (!vmq_journal_has_room(inbox->skipped_bytes))
		return;
	vmq_info("cluster",
	         "peer %s: the journal has room for its messages again; closing the link, so "
	         "that the peer sends them again",
	         inbox->peer->name);
	accepted_remove(inbox->peer->accepted, peer_get_accepted(inbox->peer));
}

void
inbox_read_link(Inbox *inbox, Link *link)
{
	if (inbox->state == INBOX_SKIPPING)
		set_state(inbox, INBOX_OPEN);
	vmq_timer_stop(inbox->room_timer);
	if (link == NULL)
		return;
	/* Each process of the peer numbers its messages from the beginning. */
	if (link_get_process(link) != 0 && link_get_process(link) != inbox->received.process) {
		inbox->received.process = link_get_process(link);
		inbox->received.number = inbox->taken_number = inbox->taking_number = 0;
		tell_received(inbox, UINT64_MAX);
		outbox_write_note(inbox->peer->outbox, false);
	}
	link_set_reading(link, true);
	if (link_is_vibemqd(link)) {
		inbox->ack = ACK_FIRST;
		inbox_repeat_ack(inbox);
	} else if (inbox->ack == ACK_FIRST) {
		inbox->ack = ACK_CHOSEN;
	}
}

void
inbox_note_pushed(Inbox *inbox)
{
	inbox->was_pushed = true;
	peer_note_change(inbox->peer);
}

bool
inbox_was_pushed(const Inbox *inbox)
{
	return inbox->was_pushed;
}

/* ---- life ---- */

const PeerPosition *
inbox_get_position(const Inbox *inbox)
{
	return &inbox->received;
}

void
inbox_restore(Inbox *inbox, PeerPosition position)
{
	inbox->received = position;
}

Inbox *
inbox_new(Peer *peer)
{
	Inbox *inbox = g_new(Inbox, 1);

	*inbox = (Inbox){peer, peer->cluster, .ack_timer = vmq_timer_new(on_ack_timer, inbox),
	                 .room_timer = vmq_timer_new(on_room_timer, inbox)};
	inbox->origin = g_string_new(NULL);
	inbox->group = g_string_new(NULL);
	return inbox;
}

void
inbox_free(Inbox *inbox)
{
	Awaited *awaited;

	vmq_timer_free(inbox->ack_timer);
	vmq_timer_free(inbox->room_timer);
	g_string_free(inbox->origin, TRUE);
	g_string_free(inbox->group, TRUE);
	while ((awaited = g_queue_pop_head(&inbox->awaited)) != NULL) {
		g_free(awaited->data);
		g_free(awaited);
	}
	g_free(inbox);
}
