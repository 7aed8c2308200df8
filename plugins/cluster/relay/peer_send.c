/* SPDX-License-Identifier: Apache-2.0 */
/* peer_send.c - another node: the messages that are sent to it */
#include "link/move_message.h"
#include "relay/peer_priv.h"

#include <string.h>

#include <vibemq/hash.h>

/* Messages from the spool, and retained ones, are written until this much waits in the link. */
#define BATCH_BYTES (256 * 1024)

/* Messages are kept this long for a node without any sign of life. */
#define SILENCE_MS (5 * 60 * 1000)

/* A node that refuses connections for this long has probably ended. */
#define REFUSAL_MS 5000

/* When this much waits for a peer, the clients that publish most to it are throttled. */
#define THROTTLE_BYTES (1024 * 1024)

/* The weight of a message in spool_throttle: large, as shares are as small as a thousandth. */
#define MESSAGE_WEIGHT 1024

#define LOG_INTERVAL_MS 10000

/* ---- messages ---- */

/* Messages may be sent once the peer has told which of the earlier ones it needs again. */
static bool
can_send(const Peer *peer)
{
	return peer->up_ms != 0 && peer->is_resumed;
}

/* Only vibemqd nodes tell their process number, and they acknowledge messages. */
static bool
acknowledges(const Peer *peer)
{
	return peer->sent_process != 0;
}

static void
count_drops(Peer *peer, uint64_t n, const char *why)
{
	vmq_counter_add(peer->cluster->counters.dropped_full, (int64_t) n);
	if (n > 0 && peer->n_dropped == 0)
		vmq_warn("cluster", "peer %s: messages are dropped: %s", peer->name, why);
	peer->n_dropped += n;
	if (n > 0)
		peer->drop_ms = vmq_now_ms();
}

/* A peer that is nearly too slow takes a message, loses the next one, and so on. */
static void
report_drops(Peer *peer)
{
	if (peer->n_dropped == 0 || vmq_now_ms() - peer->drop_ms < LOG_INTERVAL_MS)
		return;
	vmq_warn("cluster",
	         "peer %s takes messages again; %" G_GUINT64_FORMAT " were dropped and are lost",
	         peer->name, peer->n_dropped);
	peer->n_dropped = 0;
}

void
peer_describe(const Cluster *cluster, const VmqMsg *msg, FramePublish *publish, Trailer *trailer)
{
	const char *origin = vmq_msg_get_origin(msg), *group = vmq_msg_get_group(msg);

	*publish = (FramePublish){.topic = vmq_msg_get_topic(msg),
	                          .payload = vmq_msg_get_payload(msg),
	                          .qos = vmq_msg_get_qos(msg),
	                          .retain = vmq_msg_get_retain(msg),
	                          .origin = origin != NULL ? origin : cluster->key};
	*trailer = (Trailer){.properties = vmq_msg_get_properties(msg),
	                     .expiry_s = vmq_msg_get_expiry_s(msg),
	                     .stamp = vmq_msg_get_stamp(msg),
	                     .flags = vmq_msg_is_will(msg) ? TRAILER_WILL : 0,
	                     .group = vmq_bytes(group != NULL ? group : ""),
	                     .refusals = vmq_msg_get_refusals(msg)};
	if (origin == NULL)
		trailer->worker = vmq_msg_get_publisher(msg).worker;
}

/* Makes peer->frame. `number` is 0 if no acknowledgement is needed. False: it is too large. */
static bool
make_frame(Peer *peer, const VmqMsg *msg, uint64_t flags, uint64_t number)
{
	size_t       max_bytes = link_get_max_frame(peer->dialled);
	FramePublish publish;
	Trailer      trailer;

	peer_describe(peer->cluster, msg, &publish, &trailer);

	g_autoptr(VmqMsg) translated = peer_translate_sent(peer, &publish);

	trailer.flags |= flags;
	trailer.number = number;
	peer->frame->len = 0;
	frame_put_publish(peer->frame, &publish, peer->is_vibemqd ? &trailer : NULL);
	if (peer->frame->len - FRAME_HEAD_BYTES <= max_bytes)
		return true;
	vmq_counter_add(peer->cluster->counters.dropped_large, 1);
	vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
	                 "peer %s: a message of %u bytes was not sent and is lost there: the peer "
	                 "takes %zu at most",
	                 peer->name, peer->frame->len, max_bytes + FRAME_HEAD_BYTES);
	return false;
}

static bool
send_message(Peer *peer, const VmqMsg *msg, uint64_t number)
{
	if (!make_frame(peer, msg, 0, number))
		return false;
	link_send(peer->dialled, peer->frame);
	vmq_counter_add(peer->cluster->counters.frames_out, 1);
	return true;
}

static void
send_now(Peer *peer, VmqMsg *msg, const VmqGrant *grant)
{
	VmqAddr publisher = vmq_msg_get_publisher(msg);
	size_t  max_bytes = peer->cluster->max_unsent_bytes;
	bool    needs_ack = acknowledges(peer) && vmq_msg_get_qos(msg) > 0;

	if (link_get_unsent(peer->dialled) >= max_bytes &&
	    !vmq_throttle_may_exceed(peer->throttle, publisher, max_bytes)) {
		count_drops(peer, 1, "it does not read (max_unsent_bytes)");
		return;
	}
	report_drops(peer);
	if (!send_message(peer, msg, needs_ack ? spool_next_number(peer->spool) : 0))
		return;
	if (needs_ack) {
		spool_add_sent(peer->spool, msg, grant);
		vmq_throttle_added(peer->spool_throttle, publisher, MESSAGE_WEIGHT);
	}
	vmq_throttle_added(peer->throttle, publisher, peer->frame->len);
}

/* False if there is none that may be sent. */
static bool
send_next(Peer *peer)
{
	uint64_t      number;
	const VmqMsg *msg = spool_send(peer->spool, &number);

	if (msg == NULL) {
		report_drops(peer);
		return false;
	}
	if (vmq_msg_get_expiry_s(msg) == 0 ||
	    !send_message(peer, msg, acknowledges(peer) ? number : 0))
		spool_skip(peer->spool);
	else
		peer_pace_count(peer, peer->frame->len);
	if (!acknowledges(peer))
		spool_acknowledge(peer->spool, number);
	return true;
}

/* What is dropped here is lost for all subscribers, not only for those that the peer waits for. */
static void
make_room(Peer *peer, const VmqMsg *msg)
{
	while (peer->pace != PACE_FREE && !spool_has_room(peer->spool, msg) &&
	       link_get_unsent(peer->dialled) < peer->cluster->max_unsent_bytes)
		if (!send_next(peer))
			return;
}

/* `grant` is that of spool_add(). */
static void
send_later(Peer *peer, VmqMsg *msg, const VmqGrant *grant)
{
	VmqAddr publisher = vmq_msg_get_publisher(msg);

	make_room(peer, msg);
	count_drops(peer, spool_add(peer->spool, msg, grant),
	            "too many wait for its link (max_spool_messages, max_spool_bytes)");
	peer_limit_guess(peer);
	vmq_throttle_added(peer->spool_throttle, publisher, MESSAGE_WEIGHT);
	if (peer->up_ms != 0)
		vmq_throttle_added(peer->throttle, publisher,
		                   vmq_msg_get_topic(msg).size + vmq_msg_get_payload(msg).size);
}

void
peer_send_spool(Peer *peer)
{
	while (can_send(peer) && peer_pace_allows(peer) &&
	       (!peer->cluster->is_delivering || spool_sends_restored(peer->spool)) &&
	       link_get_unsent(peer->dialled) < BATCH_BYTES)
		if (!send_next(peer))
			return;
}

void
peer_resume(Peer *peer, uint64_t number)
{
	uint64_t process = link_get_process(peer->dialled);

	if (peer->is_resumed)
		return;
	if (process == 0 || process != peer->sent_process) {
		/*
		 * The subscribers of a process that has ended are gone, too. If it had a journal, sessions that were on
		 * their way to it may be only here.
		 */
		if (!peer->has_journal)
			peer_drop_messages(peer, true);
		peer->sent_process = process;
		peer_write_note(peer, false);
	}
	peer->is_resumed = true;
	count_drops(peer, spool_resume(peer->spool, number),
	            "its link broke, and too many were not acknowledged (max_spool_messages, "
	            "max_spool_bytes)");
	peer_pace_resume(peer);
	peer_send_spool(peer);
	peer_continue_push(peer);
}

void
peer_take_ack(Peer *peer, const Link *link, uint64_t number)
{
	if (link_get_process(link) != peer->sent_process)
		return;
	peer->progress_ms = vmq_now_ms();
	spool_acknowledge(peer->spool, number);
	vmq_throttle_update(peer->spool_throttle);
}

void
peer_set_full(Peer *peer, bool is_full)
{
	if (is_full && !peer->is_full)
		vmq_warn("cluster",
		         "the disk of peer %s is full: messages for it are kept here, within "
		         "max_spool_messages and max_spool_bytes. Free some space there",
		         peer->name);
	peer->is_full = is_full;
	if (peer->is_full)
		count_drops(peer, spool_take_dropped(peer->spool),
		            "its disk is full, and too many wait (max_spool_messages, "
		            "max_spool_bytes)");
}

void
peer_check_full(Peer *peer)
{
	const Node *node = gossip_newest(peer->cluster->gossip, peer->name);
	VmqBytes    value = node != NULL ? node_get(node, CLUSTER_KEY_FULL) : (VmqBytes){0};

	peer_set_full(peer,
	              peer->journal != 0 ? peer->is_full : value.size == 1 && value.data[0] == '1');
}

bool
peer_has_everything(const Peer *peer)
{
	return peer->push == NULL && spool_get_length(peer->spool) == 0 &&
	       (peer->dialled == NULL || link_get_unsent(peer->dialled) == 0);
}

/* ---- messages that are published before this node knows the peer's interest ---- */

void
peer_take_early(Peer *peer, VmqMsg *msg)
{
	if (!peer->needs_early || vmq_addr_is_none(peer->sink))
		return;
	send_later(peer, msg, NULL);
	peer_send_spool(peer);
}

bool
peer_leave_early(Peer *peer, bool must_leave)
{
	bool was_ready = peer->was_ready;

	/*
	 * Workers may still have sent messages without regard to the peer's filters just before
	 * these came. They have arrived at the next call.
	 */
	peer->was_ready = can_send(peer) && (peer->interest_received || !peer->is_vibemqd) &&
	                  (peer->groups_received || !peer->knows_groups);
	if (must_leave || (was_ready && peer->was_ready))
		peer->needs_early = false;
	return !peer->needs_early ||
	       (peer->up_ms == 0 && peer_get_join_step(peer) == PEER_JOIN_DONE);
}

/* ---- the sink ---- */

/* `grant` is that of spool_add(). */
static void
send_now_or_later(Peer *peer, VmqMsg *msg, const VmqGrant *grant)
{
	if (can_send(peer))
		peer_pace_check(peer);
	if (can_send(peer) && spool_can_pass(peer->spool, msg) &&
	    (peer->pace == PACE_FREE || !spool_has_room(peer->spool, msg))) {
		send_now(peer, msg, grant);
		return;
	}
	send_later(peer, msg, grant);
	peer_send_spool(peer);
}

void
peer_send(Peer *peer, VmqMsg *msg)
{
	send_now_or_later(peer, msg, NULL);
}

static void
on_deliver(void *data, VmqMsg *msg, const VmqGrant *granted)
{
	Peer *peer = data;

	if (move_message_is(vmq_msg_get_topic(msg))) {
		send_later(peer, msg, granted);
		peer_send_spool(peer);
		return;
	}
	if (granted->group != 0)
		peer_send_to_group(peer, msg, granted->group);
	else if (!peer->needs_early) /* else early.c passes it on */
		send_now_or_later(peer, msg, granted);
}

static VmqMsg *
on_get_message(void *data, unsigned i, uint64_t *number)
{
	return spool_get_message(((const Peer *) data)->spool, i, number);
}

static const VmqSinkOps sink_ops = {.deliver = on_deliver, .get_message = on_get_message};

/* A VibeMQ node acknowledges nothing, so the journal could not know what it still needs. */
static void
open_sink(Peer *peer)
{
	g_autofree char *name = g_strconcat(
		PEER_SINK_PREFIX, peer->former_key != NULL ? peer->former_key : peer->key, NULL);

	peer->sink = vmq_sink_open(&sink_ops, peer);
	peer->is_kept = peer->is_vibemqd && vmq_journal_exists() &&
	                peer_find_former(peer->cluster, peer->key) == NULL; /* that has the name */
	if (peer->is_kept) {
		vmq_sink_keep(peer->sink, name);
		spool_keep(peer->spool, peer->sink, peer->first_number);
	}
	vmq_sink_want_retained(peer->sink, true);
}

static void
close_sink(Peer *peer)
{
	if (!vmq_addr_is_none(peer->sink))
		vmq_sink_close(peer->sink);
	peer->sink = VMQ_ADDR_NONE;
	peer->is_kept = false;
}

void
peer_open_sink(Peer *peer, const Link *link)
{
	/* Their subscribers have ended with the peer's old process. */
	if (peer->seems_ended && link_get_process(link) != peer->sent_process)
		peer_drop_messages(peer, false);
	peer->seems_ended = false;
	if (!vmq_addr_is_none(peer->sink))
		return;
	open_sink(peer);
	peer_subscribe(peer);
	peer_tell(peer, PEER_EVENT_SINK_OPENED);
}

/* ---- the journal ---- */

/* All numbers are little endian. */
typedef struct {
	uint64_t sent_process, received_process, received_number, has_journal, first_number, journal;
} Note;

void
peer_write_note(const Peer *peer, bool is_optional)
{
	Note note = {.sent_process = GUINT64_TO_LE(peer->sent_process),
	             .received_process = GUINT64_TO_LE(peer->received_process),
	             .received_number = GUINT64_TO_LE(peer->received_number),
	             .has_journal = GUINT64_TO_LE(peer->has_journal),
	             .first_number = GUINT64_TO_LE(peer->first_number),
	             .journal = GUINT64_TO_LE(peer->journal)};

	if (peer->is_kept)
		vmq_sink_note(peer->sink, (VmqBytes){(const uint8_t *) &note, sizeof(note)},
		              is_optional);
}

void
peer_restore(Peer *peer, const VmqKeptSink *kept)
{
	Note note = {0};

	if (kept->note.size > 0) /* else this node crashed before it had talked to the peer */
		memcpy(&note, kept->note.data, MIN(kept->note.size, sizeof(note)));
	peer->sent_process = GUINT64_FROM_LE(note.sent_process);
	peer->received_process = GUINT64_FROM_LE(note.received_process);
	peer->received_number = GUINT64_FROM_LE(note.received_number);
	peer->journal = peer->cluster->has_map ? GUINT64_FROM_LE(note.journal) : 0;
	if (!directory_is_named(peer->journal) && !directory_has_tag(peer->key))
		peer_give_key(peer, peer->journal);
	/* Without a map, the key of a journal means nothing. */
	peer->has_journal = peer->journal != 0 ||
	                    (note.has_journal != 0 && directory_is_named(GUINT64_FROM_LE(note.journal)));
	peer->first_number =
		cluster_number_after(GUINT64_FROM_LE(note.first_number), peer->first_number);
	peer->is_vibemqd = peer->is_restored = true;
	peer->last_link_ms = vmq_now_ms();
	peer_tell(peer, PEER_EVENT_EXPECTED);
	open_sink(peer);
	peer_write_note(peer, false);
	for (unsigned i = 0; i < kept->n_messages; i++)
		spool_restore(peer->spool, kept->messages[i], kept->numbers[i]);
	for (unsigned i = 0; kept->filters[i] != NULL; i++)
		if (g_str_has_prefix(kept->filters[i], "$share/"))
			peer_restore_group(peer, kept->filters[i]);
		else
			peer_add_filter(peer, kept->filters[i]);
	if (kept->n_messages > 0)
		vmq_info("cluster", "peer %s: %u messages were kept for it", peer->name,
		         kept->n_messages);
}

void
peer_on_safe(Peer *peer)
{
	peer_send_spool(peer);
	if (peer->ack_waits)
		peer_send_ack(peer);
}

/* ---- peers that are gone ---- */

/*
 * Connections are refused when the process has ended, but also when a firewall rejects them while
 * the node is alive. Gossip needs two signs of life before it calls a node alive or dead.
 */
static bool
refuses_connections(const Peer *peer)
{
	return peer->dial_refused && !peer->is_alive && peer->up_ms == 0 &&
	       peer->accepted->len == 0 &&
	       (peer->is_dead || vmq_now_ms() - peer->last_link_ms >= REFUSAL_MS);
}

static bool
is_lost(const Peer *peer)
{
	if (peer->up_ms != 0 || peer->accepted->len > 0)
		return false;
	if (peer->has_journal) /* sessions wait there for the messages */
		return vmq_now_ms() - peer->last_link_ms >= peer->cluster->dead_grace_ms;
	if (peer->said_goodbye || peer->is_alive)
		return peer->said_goodbye;
	/* A VibeMQ node could not tell later whether it is still the same process. */
	if (peer->address_taken || (refuses_connections(peer) && !acknowledges(peer)))
		return true;
	return vmq_now_ms() - peer->last_link_ms >= SILENCE_MS;
}

void
peer_check_lost(Peer *peer)
{
	if (peer->journal != 0 || peer->cluster->gossip == NULL)
		return;
	peer_check_left(peer);
	if (vmq_addr_is_none(peer->sink))
		return;
	if (is_lost(peer)) {
		vmq_log(peer_loss_level(peer), "cluster",
		        "peer %s is gone: messages for it are no longer kept", peer->name);
		peer_forget_groups(peer);
		peer_drop_messages(peer, false);
		close_sink(peer);
		peer->n_dropped = 0;
	} else if (!peer->has_journal && !peer->seems_ended && refuses_connections(peer)) {
		peer->seems_ended = true;
		vmq_info("cluster",
		         "peer %s refuses connections: it has ended, or a firewall rejects them; "
		         "messages are kept for it for %d minutes",
		         peer->name, SILENCE_MS / 60000);
		peer_move_messages(peer);
	}
}

/* ---- retained messages ---- */

struct RetainedPush {
	bool             differs[VMQ_RETAINED_PARTS]; /* parts whose checksums are not the peer's */
	VmqRetainedScan *scan;                        /* NULL: all messages have been looked at */
	GPtrArray       *found; /* messages to send, from the last step of the scan */
	guint            next;  /* index into `found` */
	unsigned         n_sent;
	bool             is_last; /* it has begun while this journal was draining */
};

void
peer_start_push(Peer *peer, const Frame *sums)
{
	uint64_t      own_sums[VMQ_RETAINED_PARTS];
	unsigned      n_differ = 0;
	RetainedPush *push;

	if (peer->push != NULL)
		return;
	push = peer->push = g_new0(RetainedPush, 1);
	push->is_last = peer->cluster->is_draining;
	push->found = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);
	vmq_retained_sums(peer->cluster->host, own_sums);
	for (unsigned i = 0; i < VMQ_RETAINED_PARTS; i++) {
		push->differs[i] = sums == NULL || frame_get_sum(sums, i) != own_sums[i];
		n_differ += push->differs[i];
	}
	if (n_differ > 0)
		push->scan = vmq_retained_scan_new(peer->cluster->host, NULL);
	vmq_debug("cluster", "peer %s: %u of %d parts of the retained messages differ", peer->name,
	          n_differ, VMQ_RETAINED_PARTS);
	peer_continue_push(peer);
}

void
peer_stop_push(Peer *peer)
{
	vmq_timer_stop(peer->push_timer);
	if (peer->push == NULL)
		return;
	vmq_retained_scan_free(peer->push->scan);
	g_ptr_array_unref(peer->push->found);
	g_clear_pointer(&peer->push, g_free);
}

static void
on_retained(VmqMsg *msg, void *data)
{
	RetainedPush *push = data;

	if (push->differs[vmq_retained_part(vmq_msg_get_topic(msg))])
		g_ptr_array_add(push->found, vmq_msg_ref(msg));
}

/* The peer acknowledges this message when all that came before it is safe. */
static void
confirm_push(Peer *peer)
{
	g_autoptr(VmqMsg) msg = move_message_new(&(MoveMessage){.type = MOVE_STOPPING});

	vmq_sink_send(peer->sink, msg);
	peer->has_retained = true;
}

void
peer_continue_push(Peer *peer)
{
	RetainedPush *push = peer->push;

	if (push == NULL || !can_send(peer) || spool_get_unsent(peer->spool) > 0)
		return;
	for (; push->next < push->found->len; push->next++) {
		const VmqMsg *msg = push->found->pdata[push->next];

		if (link_get_unsent(peer->dialled) >= BATCH_BYTES)
			return;
		if (vmq_msg_get_expiry_s(msg) == 0 || !make_frame(peer, msg, TRAILER_REPEATED, 0))
			continue;
		link_send(peer->dialled, peer->frame);
		vmq_counter_add(peer->cluster->counters.retained_out, 1);
		push->n_sent++;
	}
	if (push->scan != NULL) {
		g_ptr_array_set_size(push->found, 0);
		push->next = 0;
		if (!vmq_retained_scan_part(push->scan, on_retained, push))
			g_clear_pointer(&push->scan, vmq_retained_scan_free);
		vmq_timer_set(peer->push_timer, 1);
		return;
	}
	vmq_debug("cluster", "peer %s was sent %u retained messages", peer->name, push->n_sent);
	if (push->is_last && peer->journal != 0)
		confirm_push(peer);
	peer_stop_push(peer);
	if (link_can(peer->dialled, "pushed")) {
		peer->frame->len = 0;
		frame_put_empty(peer->frame, FRAME_PUSHED);
		link_send(peer->dialled, peer->frame);
	}
}

static void
on_push_timer(void *data)
{
	peer_continue_push(data);
}

/* ---- life ---- */

/* By the bytes that wait for the link. */
static VmqBacklog
get_unsent_bytes(void *data)
{
	const Peer *peer = data;
	VmqBacklog  backlog = {.threshold = THROTTLE_BYTES};

	if (peer->dialled != NULL) {
		backlog.sent = link_get_sent(peer->dialled);
		backlog.unsent = link_get_unsent(peer->dialled) + spool_get_unsent(peer->spool);
	}
	return backlog;
}

/*
 * By the messages in the spool; publishers are throttled from half of max_spool_messages on. The
 * network takes many small messages before bytes wait for the link, and if the link breaks, all
 * messages that the peer has not acknowledged must still be in the spool.
 */
static VmqBacklog
get_spooled_messages(void *data)
{
	const Peer *peer = data;
	uint64_t    max_messages = MAX(peer->cluster->max_spool_messages, 1);

	return (VmqBacklog){.threshold = max_messages * MESSAGE_WEIGHT / 2,
	                    .sent = spool_get_acknowledged(peer->spool) * MESSAGE_WEIGHT,
	                    .unsent = (uint64_t) spool_get_length(peer->spool) * MESSAGE_WEIGHT};
}

void
peer_send_init(Peer *peer)
{
	Cluster *cluster = peer->cluster;

	peer->first_number = MAX((uint64_t) g_get_real_time(), cluster->next_number);
	peer->frame = g_byte_array_new();
	peer->push_timer = vmq_timer_new(on_push_timer, peer);
	peer->spool = spool_new(cluster->max_spool_messages, cluster->max_spool_bytes);
	spool_number_from(peer->spool, cluster->next_number);
	peer->throttle = vmq_throttle_new(get_unsent_bytes, peer, cluster->stuck_timeout_ms);
	peer->spool_throttle =
		vmq_throttle_new(get_spooled_messages, peer, cluster->stuck_timeout_ms);
}

void
peer_send_clear(Peer *peer)
{
	close_sink(peer);
	vmq_throttle_free(peer->throttle);
	vmq_throttle_free(peer->spool_throttle);
	peer->cluster->next_number =
		MAX(peer->cluster->next_number, spool_next_number(peer->spool));
	spool_free(peer->spool);
	peer_stop_push(peer);
	vmq_timer_free(peer->push_timer);
	g_byte_array_unref(peer->frame);
}
