/* SPDX-License-Identifier: Apache-2.0 */
/* outbox.c - the messages for a peer */
#include "relay/outgoing/outbox.h"

#include "link/move_message.h"
#include "relay/common/peer_names.h"
#include "relay/outgoing/flow.h"
#include "relay/outgoing/overflow.h"

#include <internal/losses.h>
#include <internal/membership.h>
#include <internal/outcome.h>
#include <internal/sink.h>
#include <vibemq/presence.h>

/* When this much waits for the link, the clients that publish most to it are throttled. */
#define THROTTLE_BYTES (UINT64_C(1) << 20)

/* So much is written to a link that stands still: it arrives even if this node ends meanwhile. */
#define SMALL_MESSAGES 256
#define SMALL_BYTES    ((size_t) 256 << 10)

/* The part of a spool for limit_guess(). */
#define GUESS_PART 4

/* See outboxes_lag_passing(). */
#define PASSING_BYTES ((size_t) 4 << 20)

#define LOG_INTERVAL_MS 10000

typedef enum {
	OUTBOX_UNLINKED,
	OUTBOX_LINKED,  /* the peer has not told yet which messages it needs again */
	OUTBOX_FREE,    /* messages leave as fast as the link takes them */
	OUTBOX_PAUSED,  /* not before the peer has asked for a portion */
	OUTBOX_PORTION, /* until that is used up, or none is left */
} OutboxState;

/* Where the messages come from. */
typedef enum { FEED_EARLY, FEED_LAST_EARLY, FEED_FILTERS } Feed;

struct Outbox {
	Peer               *peer;
	Cluster            *cluster;
	const PeerPosition *received;
	OutboxGroupFunc     to_group;
	PeerFunc            on_sent;

	Keeping  keeping;
	Feed     feed;
	VmqAddr  sink;
	bool     is_kept, is_guessing, is_full;
	Spool   *spool;        /* messages that cannot be sent yet, or are not acknowledged */
	uint64_t first_number; /* theirs are higher than all before a restart */
	uint64_t n_dropped;    /* since the log last said that it takes messages again */
	int64_t  drop_ms;      /* when the last one was */

	VmqTimer *overflow_timer;

	OutboxState  state;
	Link        *link;
	uint64_t     process;
	FramePortion portion;     /* what is left of it */
	int64_t      progress_ms; /* when the peer was last known to keep up with the spool */
	uint64_t     link_progress;
	/* when it last acknowledged a message, or had none to acknowledge */
	int64_t      confirmed_ms;
	VmqThrottle *throttle; /* by the bytes that the link has not sent */
	Flow        *flow;
	GByteArray  *frame; /* the last one that was made */
};

static void
set_state(Outbox *outbox, OutboxState next)
{
	static const unsigned may_follow[] = {
		[OUTBOX_UNLINKED] = 1u << OUTBOX_LINKED,
		[OUTBOX_LINKED] = 1u << OUTBOX_FREE,
		[OUTBOX_FREE] = 1u << OUTBOX_PAUSED,
		[OUTBOX_PAUSED] = 1u << OUTBOX_FREE | 1u << OUTBOX_PORTION,
		[OUTBOX_PORTION] = 1u << OUTBOX_FREE | 1u << OUTBOX_PAUSED,
	};

	g_assert(next == OUTBOX_UNLINKED || may_follow[outbox->state] & 1u << next);
	outbox->state = next;
	outbox->progress_ms = vmq_now_ms();
}

void
outbox_set_link(Outbox *outbox, Link *link)
{
	outbox->link = link;
	flow_set_link(outbox->flow, link);
	set_state(outbox, link != NULL ? OUTBOX_LINKED : OUTBOX_UNLINKED);
	if (link == NULL)
		vmq_throttle_release(outbox->throttle);
}

bool
outbox_can_send(const Outbox *outbox)
{
	return outbox->state >= OUTBOX_FREE;
}

uint64_t
outbox_get_process(const Outbox *outbox)
{
	return outbox->process;
}

/* Only vibemqd nodes tell their process number, and they acknowledge messages. */
static bool
acknowledges(const Outbox *outbox)
{
	return outbox->process != 0;
}

static bool
needs_ack(const Outbox *outbox, const VmqMsg *msg)
{
	return acknowledges(outbox) && vmq_msg_get_qos(msg) > 0;
}

static bool
has_batch(const Outbox *outbox)
{
	return link_get_unsent(outbox->link) >=
	       MIN(OUTBOX_BATCH_BYTES, outbox->cluster->max_unsent_bytes);
}

/* A peer with a full disk acknowledges nothing, and answers to its claims must not wait for that. */
static bool
is_window_full(const Outbox *outbox)
{
	return !flow_has_room(outbox->flow) && !outbox->is_full;
}

/* Whether a message waits for the peer's permission. The window is only for those that it acknowledges. */
static bool
is_held(const Outbox *outbox, bool is_qos0)
{
	return (outbox->state == OUTBOX_PAUSED || (!is_qos0 && is_window_full(outbox))) &&
	       !vmq_stop_is_requested();
}

/* Whether the spool counts for the throttle of the link. Otherwise that of flow.h holds all publishers. */
static bool
waits_for_link(const Outbox *outbox)
{
	return !is_window_full(outbox) && !spool_has_overflow(outbox->spool);
}

/* ---- backlogs ---- */

static void
ask_for_portion(Outbox *outbox)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();

	frame_put_paused(frame, outbox->state == OUTBOX_FREE);
	link_send(outbox->link, frame);
	set_state(outbox, OUTBOX_PAUSED);
}

/*
 * A small backlog goes at once. While it paused, its publishers could connect to another node, and
 * their next messages would arrive first.
 */
static void
pause_if_large(Outbox *outbox)
{
	uint64_t unsent = spool_get_unsent(outbox->spool);
	bool     is_large = unsent >= SMALL_BYTES ||
	                (unsent > 0 && spool_get_length(outbox->spool) >= SMALL_MESSAGES);

	if (is_large && link_is_vibemqd(outbox->link))
		ask_for_portion(outbox);
}

static bool
is_link_busy(const Outbox *outbox)
{
	return has_batch(outbox) ||
	       (spool_get_unsent(outbox->spool) > 0 && !is_held(outbox, false));
}

/*
 * A link may outlive an outage. What is written to it meanwhile would arrive at once, too. A link that
 * is busy and moves has no outage, although it may have brought the peer nothing to acknowledge.
 */
static void
pause_if_stuck(Outbox *outbox)
{
	unsigned n_waiting = spool_get_length(outbox->spool);

	if (n_waiting == 0) {
		outbox->progress_ms = vmq_now_ms();
		return;
	}

	uint64_t progress = link_get_progress(outbox->link);

	if (progress != outbox->link_progress && is_link_busy(outbox))
		outbox->progress_ms = vmq_now_ms();
	outbox->link_progress = progress;
	if (outbox->state != OUTBOX_FREE ||
	    vmq_now_ms() - outbox->progress_ms < outbox->cluster->stuck_timeout_ms)
		return;
	if ((n_waiting >= SMALL_MESSAGES || link_get_unsent(outbox->link) >= SMALL_BYTES) &&
	    link_is_vibemqd(outbox->link))
		ask_for_portion(outbox);
}

static void
count_portion(Outbox *outbox, size_t bytes)
{
	if (outbox->state != OUTBOX_PORTION)
		return;
	outbox->portion.messages--;
	outbox->portion.bytes -= MIN(outbox->portion.bytes, bytes);
	if (spool_get_unsent(outbox->spool) == 0)
		set_state(outbox, OUTBOX_FREE);
	else if (outbox->portion.messages == 0 || outbox->portion.bytes == 0)
		ask_for_portion(outbox);
}

bool
outbox_take_portion(Outbox *outbox, FramePortion portion)
{
	bool is_limited = portion.messages > 0 && spool_get_unsent(outbox->spool) > 0;

	if (outbox->state != OUTBOX_PAUSED)
		return false;
	outbox->portion = portion;
	set_state(outbox, is_limited ? OUTBOX_PORTION : OUTBOX_FREE);
	outbox_send_spool(outbox);
	return true;
}

void
outbox_set_guessing(Outbox *outbox, bool is_guessing)
{
	outbox->is_guessing = is_guessing;
}

/* What the peer may want must not push out of its spool what it is known to want. */
static void
limit_guess(Outbox *outbox)
{
	const Cluster *cluster = outbox->cluster;

	if (!outbox->is_guessing ||
	    (spool_get_length(outbox->spool) < cluster->max_spool_messages / GUESS_PART &&
	     spool_get_unsent(outbox->spool) < cluster->max_spool_bytes / GUESS_PART))
		return;
	outbox->is_guessing = false;
	vmq_sink_want_all(outbox->sink, false);
	vmq_counter_add(cluster->counters.spool_narrowed, 1);
	vmq_warn("cluster",
	         "peer %s: its spool is a quarter full (max_spool_messages, max_spool_bytes), so "
	         "subscriptions that it has not told yet miss messages from now on",
	         outbox->peer->name);
}

/* ---- messages ---- */

static void
note_loss(const Outbox *outbox, uint64_t n, const char *why)
{
	if (n > 0)
		vmq_losses_note(VMQ_LOSS_OF_SERVICE,
		                &(VmqConsumer){"node", outbox->peer->name, NULL}, n, why);
}

static void
count_drops(Outbox *outbox, uint64_t n, const char *why)
{
	vmq_counter_add(outbox->cluster->counters.dropped_full, (int64_t) n);
	note_loss(outbox, n, why);
	if (n > 0 && outbox->n_dropped == 0)
		vmq_warn("cluster", "peer %s: messages are dropped: %s", outbox->peer->name, why);
	outbox->n_dropped += n;
	if (n > 0)
		outbox->drop_ms = vmq_now_ms();
}

/* A peer that is nearly too slow takes a message, loses the next one, and so on. */
static void
report_drops(Outbox *outbox)
{
	if (outbox->n_dropped == 0 || vmq_now_ms() - outbox->drop_ms < LOG_INTERVAL_MS)
		return;
	vmq_warn("cluster",
	         "peer %s takes messages again; %" G_GUINT64_FORMAT " were dropped and are lost",
	         outbox->peer->name, outbox->n_dropped);
	outbox->n_dropped = 0;
}

void
outbox_describe(const Cluster *cluster, const VmqMsg *msg, FramePublish *publish, Trailer *trailer)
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
	if (trailer->flags & TRAILER_WILL)
		trailer->connection = vmq_msg_get_connection(msg);
	if (group != NULL) {
		trailer->sender = vmq_msg_get_sender(msg);
		trailer->returns = vmq_group_get_returns(group, msg);
	}
	if (origin == NULL)
		trailer->worker = vmq_msg_get_publisher(msg).worker;
}

/* Makes outbox->frame. `number` is 0 if no acknowledgement is needed. False: the peer refuses it. */
static bool
make_frame(Outbox *outbox, const VmqMsg *msg, uint64_t flags, uint64_t number)
{
	size_t       max_bytes = link_get_max_frame(outbox->link);
	FramePublish publish;
	Trailer      trailer;

	if (vmq_topic_is_client_event(vmq_msg_get_topic(msg)) && !link_is_vibemqd(outbox->link))
		return false;
	outbox_describe(outbox->cluster, msg, &publish, &trailer);

	g_autoptr(VmqMsg) translated = peer_translate_sent(outbox->peer, &publish);

	trailer.flags |= flags;
	trailer.number = number;
	if (flags & TRAILER_REPEATED) /* also of another origin: session/retained/last_value.h */
		trailer.worker = vmq_msg_get_publisher(msg).worker;
	outbox->frame->len = 0;
	frame_put_publish(outbox->frame, &publish,
	                  outbox->peer->rules->is_extended ? &trailer : NULL);
	if (outbox->frame->len - FRAME_HEAD_BYTES <= max_bytes)
		return true;
	vmq_counter_add(outbox->cluster->counters.dropped_large, 1);
	note_loss(outbox, 1, "larger than its limits.max_packet_size");
	vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
	                 "peer %s: a message of %u bytes was not sent and is lost there: the peer "
	                 "takes %zu at most",
	                 outbox->peer->name, outbox->frame->len, max_bytes + FRAME_HEAD_BYTES);
	return false;
}

static bool
send_message(Outbox *outbox, const VmqMsg *msg, uint64_t number)
{
	bool asks = number != 0 && flow_asks_for_ack(outbox->flow, msg);

	if (!make_frame(outbox, msg, asks ? TRAILER_ASKS : 0, number))
		return false;
	link_send_message(outbox->link, outbox->frame);
	vmq_counter_add(outbox->cluster->counters.frames_out, 1);
	return true;
}

bool
outbox_repeat(Outbox *outbox, const VmqMsg *retained)
{
	if (!make_frame(outbox, retained, TRAILER_REPEATED, 0))
		return false;
	link_send_message(outbox->link, outbox->frame);
	vmq_counter_add(outbox->cluster->counters.retained_out, 1);
	return true;
}

/* Call this before a message is added to the spool. */
static void
begin_waiting(Outbox *outbox)
{
	if (spool_get_awaited(outbox->spool) == 0)
		outbox->confirmed_ms = vmq_now_ms();
}

/* Whether the link takes more than its batch, so that no message is dropped for this one. */
static bool
may_spill(const Outbox *outbox, const VmqMsg *msg)
{
	size_t max_bytes = outbox->cluster->max_unsent_bytes;

	return link_get_unsent(outbox->link) < max_bytes ||
	       vmq_throttle_may_exceed(outbox->throttle, vmq_msg_get_publisher(msg), max_bytes);
}

static void
send_now(Outbox *outbox, VmqMsg *msg, const VmqGrant *grant)
{
	bool is_numbered = needs_ack(outbox, msg);

	if (!may_spill(outbox, msg)) {
		count_drops(outbox, 1, "it is too far behind (max_unsent_bytes)");
		return;
	}
	report_drops(outbox);
	if (!send_message(outbox, msg, is_numbered ? spool_next_number(outbox->spool) : 0))
		return;
	if (is_numbered) {
		begin_waiting(outbox);
		spool_add_sent(outbox->spool, msg, grant);
		flow_count(outbox->flow, msg);
	}
	vmq_throttle_added(outbox->throttle, vmq_msg_get_publisher(msg), outbox->frame->len);
}

/* A retained message goes to all nodes, also to those without a subscriber. */
static bool
drop_if_expired(const VmqMsg *msg)
{
	if (vmq_msg_get_expiry_s(msg) != 0)
		return false;
	if (!vmq_msg_get_retain(msg) && !move_message_is(vmq_msg_get_topic(msg)))
		vmq_outcome_report(msg, VMQ_OUTCOME_EXPIRED, vmq_msg_get_group(msg),
		                   "it had expired on its way to another node");
	return true;
}

/* False if there is none that may be sent. */
static bool
send_next(Outbox *outbox)
{
	uint64_t      number;
	const VmqMsg *msg = spool_send(outbox->spool, &number);

	if (msg == NULL) {
		report_drops(outbox);
		return false;
	}

	bool is_numbered = needs_ack(outbox, msg);
	bool is_sent = !drop_if_expired(msg) && send_message(outbox, msg, is_numbered ? number : 0);

	if (!is_sent || !is_numbered)
		spool_remove_last_sent(outbox->spool);
	if (is_sent)
		count_portion(outbox, outbox->frame->len);
	return true;
}

/* What is dropped here is lost for all subscribers, not only for those that the peer waits for. */
static void
make_room(Outbox *outbox, const VmqMsg *msg)
{
	while (outbox_can_send(outbox) && acknowledges(outbox) &&
	       !spool_has_room(outbox->spool, msg) && may_spill(outbox, msg))
		if (!send_next(outbox))
			return;
}

static bool
is_taking(const Outbox *outbox)
{
	return outbox_can_send(outbox) &&
	       vmq_now_ms() - outbox->progress_ms < outbox->cluster->stuck_timeout_ms;
}

/* `grant` is that of spool_add(). */
static void
send_later(Outbox *outbox, VmqMsg *msg, const VmqGrant *grant)
{
	VmqAddr publisher = vmq_msg_get_publisher(msg);

	begin_waiting(outbox);
	if (!outbox->is_kept ||
	    !overflow_take(outbox->peer, outbox->spool, msg, grant, outbox->overflow_timer)) {
		make_room(outbox, msg);
		count_drops(
			outbox, spool_add(outbox->spool, msg, grant),
			spool_has_overflow(outbox->spool)
				? "too many wait for it, also on disk (max_spool_disk_bytes, or "
				  "max_segment_bytes of persist)"
				: "too many wait for its link (max_spool_messages, "
				  "max_spool_bytes)");
	}
	if (!is_taking(outbox) && !spool_has_marks(outbox->spool))
		spool_forgive(outbox->spool);
	limit_guess(outbox);
	if (vmq_msg_get_qos(msg) > 0 || !waits_for_link(outbox))
		flow_count(outbox->flow, msg);
	if (outbox->link != NULL)
		vmq_throttle_added(outbox->throttle, publisher,
		                   vmq_msg_get_topic(msg).size + vmq_msg_get_payload(msg).size);
}

void
outbox_send_spool(Outbox *outbox)
{
	while (outbox_can_send(outbox) && !has_batch(outbox) &&
	       !is_held(outbox, spool_sends_qos0(outbox->spool)) &&
	       (!outbox->cluster->is_delivering || spool_sends_restored(outbox->spool)))
		if (!send_next(outbox))
			break;
	outbox->on_sent(outbox->peer);
}

void
outbox_resume(Outbox *outbox, uint64_t number)
{
	uint64_t process = link_get_process(outbox->link);

	if (process == 0 || process != outbox->process) {
		outbox->process = process;
		outbox->confirmed_ms = vmq_now_ms();
		outbox_write_note(outbox, false);
	}
	set_state(outbox, OUTBOX_FREE);
	count_drops(outbox, spool_resume(outbox->spool, number),
	            "its link broke, and too many were not acknowledged (max_spool_messages, "
	            "max_spool_bytes)");
	pause_if_large(outbox);
	outbox_send_spool(outbox);
}

void
outbox_take_ack(Outbox *outbox, const Link *accepted, const Frame *ack)
{
	Trailer trailer;

	if (link_get_process(accepted) != outbox->process)
		return;
	trailer_decode(ack->trailer, &trailer);
	outbox->progress_ms = vmq_now_ms();
	if (ack->number >= spool_oldest_number(outbox->spool))
		outbox->confirmed_ms = vmq_now_ms();
	spool_acknowledge(outbox->spool, ack->number);
	flow_take_ack(outbox->flow, trailer.number);
	outbox_send_spool(outbox);
}

void
outbox_set_full(Outbox *outbox, bool is_full)
{
	if (is_full && !outbox->is_full)
		vmq_warn("cluster",
		         "the disk of peer %s is full: messages for it are kept here, within "
		         "max_spool_messages and max_spool_bytes. Free some space there",
		         outbox->peer->name);
	outbox->is_full = is_full;
	if (!is_full)
		return;
	count_drops(outbox, spool_take_dropped(outbox->spool),
	            "its disk is full, and too many wait (max_spool_messages, max_spool_bytes)");
	outbox_send_spool(outbox);
}

bool
peer_is_full(const Peer *peer)
{
	return peer->outbox->is_full;
}

int64_t
outbox_get_stall_ms(const Outbox *outbox)
{
	return spool_get_awaited(outbox->spool) > 0 ? vmq_now_ms() - outbox->confirmed_ms : 0;
}

/* A spool that stands still does not count, so two nodes that pass messages to each other cannot wait for ever. */
bool
outboxes_lag_passing(const Cluster *cluster)
{
	FOR_EACH_PEER (peer, cluster)
		if (spool_get_passed(peer->outbox->spool) >
		            MIN(PASSING_BYTES, cluster->max_spool_bytes / 4) &&
		    vmq_now_ms() - peer->outbox->confirmed_ms < cluster->stuck_timeout_ms)
			return true;
	return false;
}

void
outbox_on_drained(Outbox *outbox)
{
	outbox_send_spool(outbox);
	vmq_throttle_update(outbox->throttle);
}

/* ---- messages that are published before this node knows the peer's interest ---- */

void
outbox_take_early(Outbox *outbox, VmqMsg *msg)
{
	if (outbox->feed == FEED_FILTERS || vmq_addr_is_none(outbox->sink))
		return;
	send_later(outbox, msg, NULL);
	outbox_send_spool(outbox);
}

/*
 * Workers may still have sent messages without regard to the peer's filters just before these came.
 * They have arrived at the next call.
 */
bool
outbox_leave_early(Outbox *outbox, bool is_ready)
{
	if (outbox->feed != FEED_FILTERS)
		outbox->feed = is_ready ? outbox->feed + 1 : FEED_EARLY;
	return outbox->feed == FEED_FILTERS;
}

void
outbox_end_early(Outbox *outbox)
{
	outbox->feed = FEED_FILTERS;
}

/* ---- the sink ---- */

static bool
should_wait(const Outbox *outbox, const VmqMsg *msg)
{
	if (outbox->state != OUTBOX_FREE)
		return true;
	return acknowledges(outbox) &&
	       (has_batch(outbox) || is_held(outbox, vmq_msg_get_qos(msg) == 0));
}

/* Whether the message goes to the link without having waited in the spool. */
static bool
passes(Outbox *outbox, const VmqMsg *msg)
{
	if (spool_can_pass(outbox->spool, msg) && !should_wait(outbox, msg))
		return true;
	if (spool_has_room(outbox->spool, msg))
		return false;
	if (vmq_msg_get_qos(msg) == 0) /* others may go to disk instead */
		make_room(outbox, msg);
	return spool_can_pass(outbox->spool, msg) && !spool_has_room(outbox->spool, msg);
}

/* QoS 0 for a peer that reads too slowly takes this part of limits.memory_limit, or max_unsent_bytes. */
#define QOS0_DIVISOR 16

static bool
has_too_much_qos0(const Outbox *outbox, const VmqMsg *msg)
{
	size_t bytes = spool_get_expendable_bytes(outbox->spool);

	if (bytes == 0 || vmq_msg_get_qos(msg) > 0 || vmq_memory_get_limit() == 0 ||
	    move_message_must_arrive(msg))
		return false;

	size_t most = MAX(outbox->cluster->max_unsent_bytes,
	                  (size_t) MIN(vmq_memory_get_limit() / QOS0_DIVISOR, SIZE_MAX));

	return bytes + link_get_unsent(outbox->link) >= most &&
	       !vmq_throttle_may_exceed(outbox->throttle, vmq_msg_get_publisher(msg), most);
}

void
outbox_send(Outbox *outbox, VmqMsg *msg, const VmqGrant *grant)
{
	if (outbox_can_send(outbox))
		pause_if_stuck(outbox);
	if (outbox_can_send(outbox) && has_too_much_qos0(outbox, msg)) {
		count_drops(outbox, 1, "it is too far behind (max_unsent_bytes)");
		return;
	}
	if (outbox_can_send(outbox) && passes(outbox, msg)) {
		send_now(outbox, msg, grant);
		return;
	}
	send_later(outbox, msg, grant);
	outbox_send_spool(outbox);
}

static void
on_deliver(void *data, VmqMsg *msg, const VmqGrant *granted)
{
	Outbox *outbox = data;

	if (move_message_is(vmq_msg_get_topic(msg))) {
		send_later(outbox, msg, granted);
		outbox_send_spool(outbox);
		return;
	}
	if (granted->group != 0)
		outbox->to_group(outbox->peer, msg, granted);
	else if (outbox->feed == FEED_FILTERS) /* else early.c passes it on */
		outbox_send(outbox, msg, granted);
}

static VmqMsg *
on_get_message(void *data, unsigned i, uint64_t *number)
{
	return spool_get_message(((const Outbox *) data)->spool, i, number);
}

static const VmqSinkOps sink_ops = {.deliver = on_deliver, .get_message = on_get_message};

/* A VibeMQ node acknowledges nothing, so the journal could not know what it still needs. */
static void
make_sink(Outbox *outbox)
{
	const Peer      *peer = outbox->peer;
	const char      *key = peer->former_key != NULL ? peer->former_key : peer->key;
	g_autofree char *name = g_strconcat(PEER_SINK_PREFIX, key, NULL);

	outbox->sink = vmq_sink_open(&sink_ops, outbox);
	outbox->is_kept = peer->rules->is_extended && vmq_journal_exists() &&
	                  peer_find_former(peer->cluster, peer->key) == NULL; /* has the name */
	if (outbox->is_kept) {
		vmq_sink_keep(outbox->sink, name);
		spool_keep(outbox->spool, outbox->sink, outbox->first_number);
	}
	vmq_sink_want_retained(outbox->sink, true);
}

void
outbox_set_keeping(Outbox *outbox, Keeping next)
{
	Keeping former = outbox->keeping;

	g_assert(next != KEEPING_IN_DOUBT || former == KEEPING_MESSAGES);
	outbox->keeping = next;
	if (former == KEEPING_NOTHING && next != former) {
		make_sink(outbox);
	} else if (next == KEEPING_NOTHING && next != former) {
		vmq_sink_close(outbox->sink);
		outbox->sink = VMQ_ADDR_NONE;
		outbox->is_kept = false;
		outbox->n_dropped = 0;
	}
}

Keeping
outbox_get_keeping(const Outbox *outbox)
{
	return outbox->keeping;
}

bool
outbox_is_kept(const Outbox *outbox)
{
	return outbox->is_kept;
}

bool
peer_has_sink(const Peer *peer)
{
	return peer->outbox->keeping != KEEPING_NOTHING;
}

VmqAddr
peer_get_sink(const Peer *peer)
{
	return peer->outbox->sink;
}

Spool *
peer_get_spool(const Peer *peer)
{
	return peer->outbox->spool;
}

/* ---- the journal ---- */

/* All numbers are little endian. */
typedef struct {
	uint64_t sent_process, received_process, received_number, has_journal, first_number,
		journal;
} Note;

void
outbox_write_note(const Outbox *outbox, bool is_optional)
{
	Note note = {.sent_process = GUINT64_TO_LE(outbox->process),
	             .received_process = GUINT64_TO_LE(outbox->received->process),
	             .received_number = GUINT64_TO_LE(outbox->received->number),
	             .has_journal = GUINT64_TO_LE(outbox->peer->rules->survives),
	             .first_number = GUINT64_TO_LE(outbox->first_number),
	             .journal = GUINT64_TO_LE(outbox->peer->entry.journal)};

	if (outbox->is_kept)
		vmq_sink_note(outbox->sink, (VmqBytes){(const uint8_t *) &note, sizeof(note)},
		              is_optional);
}

PeerPosition
outbox_read_note(Outbox *outbox, VmqBytes bytes)
{
	Peer *peer = outbox->peer;
	Note  note = {0};

	if (bytes.size > 0) /* else this node crashed before it had talked to the peer */
		memcpy(&note, bytes.data, MIN(bytes.size, sizeof(note)));
	outbox->process = GUINT64_FROM_LE(note.sent_process);
	outbox->first_number =
		cluster_number_after(GUINT64_FROM_LE(note.first_number), outbox->first_number);
	/* Without a map, the key of a journal means nothing. */
	peer->entry.journal = peer->cluster->has_map ? GUINT64_FROM_LE(note.journal) : 0;
	peer_set_kind(peer, true,
	              note.has_journal != 0 && directory_is_named(GUINT64_FROM_LE(note.journal)));
	return (PeerPosition){GUINT64_FROM_LE(note.received_process),
	                      GUINT64_FROM_LE(note.received_number)};
}

/* ---- life ---- */

/* By the bytes that wait for the link. */
static VmqBacklog
get_unsent_bytes(void *data)
{
	const Outbox *outbox = data;
	VmqBacklog    backlog = {.threshold = THROTTLE_BYTES};

	if (outbox->link != NULL) {
		backlog.sent = link_get_progress(outbox->link);
		backlog.unsent = link_get_unsent(outbox->link);
		if (waits_for_link(outbox))
			backlog.unsent += spool_get_unsent(outbox->spool);
	}
	return backlog;
}

static void
on_overflow_timer(void *data)
{
	Outbox *outbox = data;

	if (!spool_has_overflow(outbox->spool))
		spool_set_queue(outbox->spool, NULL);
	outbox_send_spool(outbox);
}

void
outbox_restore_overflow(Outbox *outbox)
{
	if (outbox->is_kept)
		overflow_restore(outbox->peer, outbox->spool, outbox->overflow_timer);
}

void
outbox_drop_overflow(Outbox *outbox)
{
	count_drops(outbox, vmq_sink_queue_get_length(spool_get_queue(outbox->spool)),
	            "it has left the cluster without those that waited on disk");
	spool_set_queue(outbox->spool, NULL);
}

Outbox *
outbox_new(Peer *peer, const PeerPosition *received, OutboxGroupFunc to_group, PeerFunc on_sent)
{
	Outbox  *outbox = g_new(Outbox, 1);
	Cluster *cluster = peer->cluster;

	*outbox = (Outbox){peer, cluster, received, to_group, on_sent, .sink = VMQ_ADDR_NONE};
	outbox->feed = cluster->is_early ? FEED_EARLY : FEED_FILTERS;
	outbox->first_number = MAX((uint64_t) g_get_real_time(), cluster->next_number);
	outbox->confirmed_ms = vmq_now_ms();
	outbox->frame = g_byte_array_new();
	outbox->spool = spool_new(cluster->max_spool_messages, cluster->max_spool_bytes);
	spool_number_from(outbox->spool, cluster->next_number);
	outbox->overflow_timer = vmq_timer_new(on_overflow_timer, outbox);
	outbox->throttle = vmq_throttle_new(get_unsent_bytes, outbox, cluster->stuck_timeout_ms);
	vmq_throttle_set_name(outbox->throttle, "link");
	outbox->flow = flow_new(peer, outbox->spool);
	return outbox;
}

void
outbox_free(Outbox *outbox)
{
	outbox_set_keeping(outbox, KEEPING_NOTHING);
	vmq_throttle_free(outbox->throttle);
	flow_free(outbox->flow);
	outbox->cluster->next_number =
		MAX(outbox->cluster->next_number, spool_next_number(outbox->spool));
	spool_free(outbox->spool);
	vmq_timer_free(outbox->overflow_timer);
	g_byte_array_unref(outbox->frame);
	g_free(outbox);
}
