/* SPDX-License-Identifier: Apache-2.0 */
/* peer_receive.c - another node: the links that it dialled, and the messages that come over them */
#include "link/move_message.h"
#include "link/protection.h"
#include "relay/interest.h"
#include "relay/peer_priv.h"
#include "relay/taking.h"

#include <string.h>

#include <vibemq/journal.h>

/* Newer links wait this long until the oldest ends, and then this long for its answer to a Ping. */
#define OLDEST_TIMEOUT_MS 1000

/* A node that works properly does not dial more often before its oldest link has been closed. */
#define MAX_LINKS 4

/* Messages are acknowledged after this many, or after this time. */
#define ACK_MESSAGES 256
#define ACK_DELAY_MS 50

/* While sessions take so much of a peer, it waits: others must be served in between (moves.h). */
#define MAX_TAKING_BYTES (64 * 1024)

/* A node whose link has ended may have sent a retained message to only some of the others. */
#define COMPARE_AFTER_LOSS_MS 5000

/* The interval between checks for room in a journal that is full. */
#define ROOM_CHECK_MS 500

/* Once the journal has room, a peer needs about this long to dial and to send a full spool. */
#define CATCH_UP_MS 3000

#define LOG_INTERVAL_MS      10000
#define HOLD_LOG_INTERVAL_MS 60000

/* ---- acknowledgements ---- */

static Link *
get_oldest(const Peer *peer)
{
	return peer->accepted->len > 0 ? peer->accepted->pdata[0] : NULL;
}

/*
 * After the first one of a link, acknowledgements go over the link that this node dialled, not over
 * the one that the messages came over: if the peer's process has ended, the system answers a write
 * with a reset, and the messages that are still to be read there would be lost.
 */
static Link *
choose_ack_link(const Peer *peer)
{
	if (peer->oldest_waits)
		return get_oldest(peer);
	return peer->up_ms != 0 && link_get_process(peer->dialled) == peer->received_process
	               ? peer->dialled
	               : NULL;
}

static void
choose_ack(Peer *peer)
{
	peer->ack_number = peer->received_number;
	peer->ack_mark = peer->ack_number > 0 ? vmq_journal_mark() : 0;
	peer->ack_waits = true;
	peer->n_unacknowledged = 0;
}

static void
send_ack(Peer *peer, Link *link)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();

	peer->ack_waits = peer->oldest_waits = false;
	if (peer->ack_number >= peer->owed_number || peer->n_unacknowledged == 0)
		peer->owed_number = 0;
	frame_put_ack(frame, peer->ack_number);
	link_send(link, frame);
}

/*
 * The peer forgets what is acknowledged. So this node must not lose it any more when it crashes. What
 * comes after its Goodbye may not get into the journal.
 */
void
peer_send_ack(Peer *peer)
{
	Link *link = choose_ack_link(peer);

	/* A link begins with the number of the last message that this node needs not get again. */
	if (link == NULL || peer->goodbye_sent || (peer->oldest_waits && peer->is_taking))
		return;
	if (!peer->ack_waits && peer->n_unacknowledged > 0)
		choose_ack(peer);
	if (peer->ack_waits && vmq_journal_is_safe(peer->ack_mark))
		send_ack(peer, link);
	if (peer->ack_waits || peer->n_unacknowledged > 0)
		vmq_timer_set(peer->ack_timer, ACK_DELAY_MS);
}

void
peer_repeat_ack(Peer *peer)
{
	choose_ack(peer);
	peer->owed_number = peer->ack_number;
	peer_send_ack(peer);
}

static void
on_ack_timer(void *data)
{
	peer_send_ack(data);
}

/* A session has come with a message, and needs to know when that cannot come again. */
typedef struct {
	uint64_t      number;
	VmqInvokeFunc func;
	void         *data;
} Awaited;

static void
tell_received(Peer *peer, uint64_t number)
{
	const Awaited *first;

	while ((first = g_queue_peek_head(&peer->awaited)) != NULL && first->number <= number) {
		g_autofree Awaited *awaited = g_queue_pop_head(&peer->awaited);

		awaited->func(awaited->data);
	}
}

void
peer_when_received(Peer *peer, uint64_t number, VmqInvokeFunc func, void *data)
{
	Awaited awaited = {number, func, data};

	g_queue_push_tail(&peer->awaited, g_memdup2(&awaited, sizeof(awaited)));
	tell_received(peer, peer->received_number);
}

/*
 * A lower number than the last one is accepted, too. Each link begins with an acknowledgement,
 * after which the peer sends only new messages. If numbers had to ascend from link to link,
 * somebody else who used the peer's name once, with a very high number, would shut out all later
 * messages of the peer.
 */
static void
note_received(Peer *peer, uint64_t number, unsigned qos, bool is_optional, bool is_owed)
{
	if (number == 0)
		return;
	peer->received_number = number;
	if (is_owed)
		peer->owed_number = number;
	if (qos == 2) /* others may arrive twice after a crash */
		peer_write_note(peer, is_optional);
	tell_received(peer, number);
	peer->n_unacknowledged++;
	if (peer->n_unacknowledged == 1)
		vmq_timer_set(peer->ack_timer, ACK_DELAY_MS);
	else if (peer->n_unacknowledged % ACK_MESSAGES == 0)
		peer_send_ack(peer);
}

static void on_taken(void *peer);

static void
begin_taking(Peer *peer)
{
	peer->is_taking = true;
	peer->taking_number = peer->taken_number;
	taking_begin(peer->cluster, peer->key, on_taken);
}

static void
on_taken(void *data)
{
	Peer *peer = data;

	if (!peer->is_taking) /* it was forgotten since, and is new */
		return;
	peer->taking_bytes = 0;
	note_received(peer, peer->taking_number, 2, false, true);
	peer->is_taking = false;
	if (peer->taking_number != peer->taken_number) /* more have come */
		begin_taking(peer);
	else if (peer->oldest_waits)
		peer_repeat_ack(peer);
	if (get_oldest(peer) != NULL)
		link_set_reading(get_oldest(peer), true);
}

/*
 * What a session gets in a move is written by its worker, and the number of the message by this one. If
 * this node crashes in between, it must get the message again.
 */
static void
receive_move(Peer *peer, const Link *link, const Frame *frame, uint64_t number)
{
	VmqBytes payload = frame->payload;
	g_autoptr(VmqMsg) translated = peer_translate_received(peer, frame->topic, &payload);

	if (link == peer->dialled)
		number = 0;

	bool is_forward = peer_take_forward(peer, payload);

	if (!is_forward)
		observers_give_move(peer->cluster->observers, peer, number, payload);
	if (number == 0 || !vmq_journal_exists() || (is_forward && !peer->is_taking)) {
		note_received(peer, number, frame->qos, true, true);
		return;
	}
	peer->taken_number = number;
	peer->taking_bytes += frame->payload.size;
	if (!peer->is_taking)
		begin_taking(peer);
}

/* ---- messages ---- */

/* Topics below $SYS describe the node that publishes them. */
static bool
is_sys(VmqBytes topic)
{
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
	return publisher == NULL || vmq_addr_is_none(publisher->sink) || publisher->seems_ended
	               ? VMQ_REPEAT_DELIVER
	               : VMQ_REPEAT_STORE;
}

/* A message needs at most so much more room than its frame. */
#define MESSAGE_EXTRA_BYTES 1024

static void
await_room(Peer *peer)
{
	peer->is_skipping = true;
	peer->cluster->no_moves_until_ms = vmq_now_ms() + CATCH_UP_MS;
	vmq_timer_set(peer->room_timer, ROOM_CHECK_MS);
}

/*
 * The journal of this node is full, so it cannot keep the message for its subscribers. The peer keeps
 * it, and those that follow, as they are not acknowledged. They are skipped, because claims, copies and
 * commands must not wait behind them. A VibeMQ node keeps nothing, so its messages stay in the link.
 */
static void
leave_at_peer(Peer *peer, Link *link)
{
	if (link != peer->dialled && link_can(link, "ack"))
		await_room(peer);
	else
		link_hold(link);
	vmq_warn_limited(HOLD_LOG_INTERVAL_MS, "cluster",
	                 "peer %s: its messages wait, because this node cannot keep them: the disk "
	                 "of its journal is full",
	                 peer->name);
}

void
peer_read_draft(const Frame *frame, const Trailer *trailer, VmqDraft *draft)
{
	draft->publisher.worker = trailer->worker;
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

void
peer_receive(Peer *peer, Link *link, const Frame *frame)
{
	g_autofree char *origin = g_strndup((const char *) frame->origin.data, frame->origin.size);
	g_autofree char *group = NULL;
	VmqDraft         draft = VMQ_DRAFT_INIT;
	VmqReason        reason = VMQ_REASON_TOPIC_NAME_INVALID;
	Trailer          trailer;

	trailer_decode(frame->trailer, &trailer);
	if ((peer->is_skipping || peer->cluster->is_drained) && trailer.number != 0)
		return;
	/*
	 * After its Goodbye this node can return nothing. The peer keeps the message and all behind
	 * it, or chooses another member.
	 */
	if (peer->goodbye_sent && trailer.group.size > 0) {
		link_hold(link);
		return;
	}
	if (move_message_is(frame->topic) && link_is_authentic(link)) {
		if (peer->taking_bytes >= MAX_TAKING_BYTES && link != peer->dialled) {
			link_hold(link);
			return;
		}
		receive_move(peer, link, frame, trailer.number);
		return;
	}
	if (peer->is_taking) {
		link_hold(link);
		return;
	}
	peer_read_draft(frame, &trailer, &draft);
	draft.origin = *origin != '\0' ? peer_to_key(peer, origin) : peer->key;
	if (trailer.group.data != NULL)
		group = g_strndup((const char *) trailer.group.data, trailer.group.size);
	draft.group = group;
	if (trailer.flags & TRAILER_REPEATED)
		draft.repeat = choose_repeat(peer->cluster, draft.origin);
	if (!is_sys(frame->topic) && frame->origin.size <= LINK_MAX_NAME)
		reason = trailer.group.size > 0 ? peer_publish_to_group(peer, &draft)
		                                : vmq_publish(peer->cluster->host, &draft);
	if (reason == VMQ_REASON_SERVER_BUSY) {
		peer->skipped_bytes = frame->topic.size + frame->payload.size +
		                      frame->trailer.size + MESSAGE_EXTRA_BYTES;
		leave_at_peer(peer, link);
		return;
	}
	vmq_counter_add(peer->cluster->counters.frames_in, 1);
	if (reason == VMQ_REASON_TOPIC_NAME_INVALID || reason == VMQ_REASON_MALFORMED_PACKET ||
	    reason == VMQ_REASON_PROTOCOL_ERROR) {
		vmq_counter_add(peer->cluster->counters.refused_topics, 1);
		vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
		                 "peer %s: a message was refused and is lost: its topic, "
		                 "origin or properties are not allowed",
		                 peer->name);
	}
	if (link != peer->dialled)
		note_received(peer, trailer.number, frame->qos, true, trailer.group.size > 0);
}

/* ---- the order of links ---- */

static void
await_end_of_oldest(Peer *peer)
{
	peer->is_probing = false;
	vmq_timer_set(peer->oldest_timer, OLDEST_TIMEOUT_MS);
}

static void
read_oldest(Peer *peer)
{
	Link *link = get_oldest(peer);

	peer->is_skipping = peer->wants_portion = false;
	vmq_timer_stop(peer->room_timer);
	peer_tell(peer, PEER_EVENT_LINKS_CHANGED);
	if (peer->accepted->len > 1)
		await_end_of_oldest(peer);
	if (link == NULL)
		return;
	/* Each process of the peer numbers its messages from the beginning. */
	if (link_get_process(link) != 0 && link_get_process(link) != peer->received_process) {
		peer->received_process = link_get_process(link);
		peer->received_number = peer->taken_number = peer->taking_number = 0;
		tell_received(peer, UINT64_MAX);
		peer_write_note(peer, false);
	}
	link_set_reading(link, true);
	peer->oldest_waits = link_can(link, "ack");
	if (peer->oldest_waits)
		peer_repeat_ack(peer);
}

static void
remove_link(Peer *peer, Link *link)
{
	Cluster *cluster = peer->cluster;
	bool     was_oldest = link == get_oldest(peer);

	if (cluster->gossip != NULL)
		gossip_reintroduce(cluster->gossip, peer->name);
	g_ptr_array_remove(peer->accepted, link);
	peer->last_link_ms = vmq_now_ms();
	cluster->compare_ms = MIN(cluster->compare_ms, peer->last_link_ms + COMPARE_AFTER_LOSS_MS);
	if (peer->accepted->len == 0 && peer->is_dead)
		peer_tell(peer, PEER_EVENT_ENDED);
	if (was_oldest)
		read_oldest(peer);
	peer_tell(peer, PEER_EVENT_HUNG_UP);
	peer_check_lost(peer);
	cluster->on_peer_changed(cluster);
}

/* Over its next link the peer sends all that was skipped, and retained messages are compared. */
static void
on_room_timer(void *data)
{
	Peer *peer = data;

	await_room(peer); /* also if there is room: sessions stay until the peer has caught up */
	if (!vmq_journal_has_room(peer->skipped_bytes))
		return;
	vmq_info("cluster",
	         "peer %s: the journal has room for its messages again; closing the link, so "
	         "that the peer sends them again",
	         peer->name);
	remove_link(peer, get_oldest(peer));
}

/* The oldest link has not ended by itself. If it answers a Ping, two nodes have the same name. */
static void
on_oldest_timer(void *data)
{
	Peer *peer = data;
	Link *link = get_oldest(peer);

	if (peer->accepted->len < 2)
		return;
	if (!peer->is_probing) {
		peer->is_probing = true;
		link_probe(link);
		vmq_timer_set(peer->oldest_timer, OLDEST_TIMEOUT_MS);
	} else if (link_has_answered(link)) {
		vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
		                 "peer %s is at %s; a link from %s whose node has the same "
		                 "name was closed: each node needs a node_id of its own",
		                 peer->name, link_get_address(link),
		                 link_get_address(peer->accepted->pdata[1]));
		g_ptr_array_set_size(peer->accepted, 1);
	} else {
		vmq_info("cluster",
		         "peer %s: the link from %s does not answer; a newer one replaces it",
		         peer->name, link_get_address(link));
		remove_link(peer, link);
	}
}

/*
 * A node that dials again does not need its older link. But if it was started again in between,
 * that link may still have messages of its former process, which were sent before all that comes
 * over the new one. So the new link is read when the older one has ended.
 */
static void
add_link(Peer *peer, Link *link)
{
	const Link *oldest = get_oldest(peer);
	uint64_t    process = link_get_process(link);

	/*
	 * Older links of the same process: unacknowledged messages will be sent again. Without a map, a
	 * process that stands in for a node has the same number, and if the node still lives, the one
	 * that has a link keeps it.
	 */
	for (guint i = peer->accepted->len; i > 0 && process != 0; i--) {
		const Link *old = peer->accepted->pdata[i - 1];

		if (peer->journal != 0 ||
		    (link_get_process(old) == process &&
		     link_can(old, CLUSTER_CAP_STAND_IN) == link_can(link, CLUSTER_CAP_STAND_IN)))
			g_ptr_array_remove_index(peer->accepted, i - 1);
	}
	if (peer->accepted->len == MAX_LINKS)
		g_ptr_array_remove_index(peer->accepted, MAX_LINKS - 1);
	g_ptr_array_add(peer->accepted, link);
	link_set_reading(link, false);
	if (get_oldest(peer) != oldest)
		read_oldest(peer);
	else if (peer->accepted->len == 2)
		await_end_of_oldest(peer);
}

/* ---- events of the links ---- */

void
peer_close_accepted(Peer *peer, Link *link, const char *why)
{
	vmq_debug("cluster", "peer %s: its link from %s is down: %s", peer->name,
	          link_get_address(link), why);
	remove_link(peer, link);
}

static void
on_accepted_down(Link *link, const char *why, void *data)
{
	peer_close_accepted(data, link, why);
}

static void
on_accepted_frame(Link *link, const Frame *frame, void *data)
{
	Peer *peer = data;

	if (frame->type == FRAME_PUBLISH) {
		peer_receive(peer, link, frame);
	} else if (frame->type == FRAME_ACK) {
		peer_take_ack(peer, link, frame->number);
	} else if (frame->type == FRAME_VERSION) {
		peer_take_version(peer, link, frame->number);
	} else if (frame->type == FRAME_PAUSED) {
		peer_take_pause(peer, frame->is_first);
	} else if (frame->type == FRAME_GROUPS) {
		peer_take_groups(peer, frame);
	} else if (frame->type == FRAME_PUSHED) {
		peer->retained_received = true;
		peer->cluster->on_peer_changed(peer->cluster);
	} else if (frame->type == FRAME_GOODBYE) {
		/*
		 * Over one of several links it ends only that link: the node may have been started
		 * again since it sent the Goodbye, or somebody else may use its name.
		 */
		peer->said_goodbye = peer->accepted->len == 1;
		if (peer->said_goodbye) {
			vmq_info("cluster", "peer %s says goodbye: it stops", peer->name);
			peer_tell(peer, PEER_EVENT_ENDED);
		} else {
			vmq_debug("cluster", "peer %s: Goodbye over one of its links, from %s",
			          peer->name, link_get_address(link));
		}
		remove_link(peer, link);
	} else {
		observers_give_frame(peer->cluster->observers, peer, link, frame);
	}
}

/* Clients can subscribe to very many filters, so the link takes some of them before more are sent. */
static void
on_accepted_drained(Link *link, void *data)
{
	Peer *peer = data;

	if (link_get_told(link) != NULL && interest_send_part(peer->cluster->interest, link))
		peer_tell(peer, PEER_EVENT_INTEREST_TOLD);
}

static const LinkEvents accepted_events = {
	.on_frame = on_accepted_frame,
	.on_drained = on_accepted_drained,
	.on_down = on_accepted_down,
};

/* ---- information for the peer, over the links that it dialled ---- */

static void
send_retained_sums(Peer *peer, Link *link)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();
	uint64_t sums[VMQ_RETAINED_PARTS];

	if (!link_can(link, "sums"))
		return;
	vmq_retained_sums(peer->cluster->host, sums);
	frame_put_retained_sums(frame, sums);
	link_send(link, frame);
}

void
peer_send_retained_sums(Peer *peer)
{
	Link *link = get_oldest(peer);

	/* A peer that does not read gets them at the next comparison. */
	if (link != NULL && link_get_unsent(link) < peer->cluster->max_unsent_bytes)
		send_retained_sums(peer, link);
}

void
peer_send_interest_change(Peer *peer, const char *filter)
{
	for (guint i = 0; i < peer->accepted->len; i++) {
		Link *link = peer->accepted->pdata[i];

		if (!link_is_vibemqd(link))
			continue;
		if (link_get_unsent(link) < peer->cluster->max_unsent_bytes) {
			interest_send_change(peer->cluster->interest, link, filter);
			continue;
		}
		if (link_get_told(link) == NULL)
			vmq_info("cluster",
			         "peer %s does not read changes of subscriptions "
			         "(max_unsent_bytes): it is told all filters when it reads again",
			         peer->name);
		link_set_told(link, "");
	}
}

void
peer_close_refused(Peer *peer)
{
	for (guint i = peer->accepted->len; i > 0; i--) {
		Link *link = peer->accepted->pdata[i - 1];

		if (!protection_allows(peer->cluster->protection, link, false))
			peer_close_accepted(peer, link, "its key is not accepted any more");
	}
}

void
peer_accept_link(Peer *peer, Link *link)
{
	vmq_debug("cluster", "peer %s dialled us from %s", peer->name, link_get_address(link));
	link_set_events(link, &accepted_events, peer);
	peer_send_version(peer, link);
	/* Messages may come before this node can dial the peer. The journal has to know their numbers. */
	if (link_is_vibemqd(link)) {
		peer->is_vibemqd = true;
		peer->has_journal = link_can(link, "journal");
		peer_open_sink(peer, link);
		link_set_told(link, "");
	}
	add_link(peer, link);
	peer->said_goodbye = peer->is_stopping = peer->had_no_filters = false;
	on_accepted_drained(link, peer);
	send_retained_sums(peer, link);
	peer_dial_now(peer);
	if (!link_is_vibemqd(link)) /* nothing more comes from it that readiness waits for */
		peer->cluster->on_peer_changed(peer->cluster);
}

/* ---- life ---- */

void
peer_receive_init(Peer *peer)
{
	peer->accepted = g_ptr_array_new_with_free_func((GDestroyNotify) link_free);
	peer->oldest_timer = vmq_timer_new(on_oldest_timer, peer);
	peer->ack_timer = vmq_timer_new(on_ack_timer, peer);
	peer->room_timer = vmq_timer_new(on_room_timer, peer);
}

void
peer_receive_clear(Peer *peer)
{
	Awaited *awaited;

	vmq_timer_free(peer->oldest_timer);
	vmq_timer_free(peer->ack_timer);
	vmq_timer_free(peer->room_timer);
	g_ptr_array_unref(peer->accepted);
	while ((awaited = g_queue_pop_head(&peer->awaited)) != NULL) {
		g_free(awaited->data);
		g_free(awaited);
	}
}
