/* SPDX-License-Identifier: Apache-2.0 */
/* push.c - sends a peer the retained messages that it lacks */
#include "relay/retained/push.h"

#include "link/move_message.h"
#include "relay/links/accepted.h"
#include "relay/links/dialler.h"
#include "relay/outgoing/outbox.h"

/* What was under way during the first question has usually arrived before the second answer. */
#define MAX_QUESTIONS 2

#define PART_BYTES (VMQ_PART_SLICES * sizeof(uint64_t)) /* in an answer */

/* PUSH_LAST has begun while this journal was draining. */
typedef enum { PUSH_IDLE, PUSH_RUNNING, PUSH_LAST } PushState;

struct Push {
	Peer     *peer;
	Cluster  *cluster;
	PushState state;
	bool      is_final;

	/*
	 * A push is confirmed when the next one over the same link is complete. The peer has asked for
	 * that, usually a minute later, so it has not ended before it could store the first.
	 */
	int64_t started_ms,
		last_started_ms; /* the latter is of the last complete one over this link */
	int64_t confirmed_ms;

	/* A bit for each slice that is not known to be the same at the peer. */
	uint8_t  differs[VMQ_RETAINED_PARTS][VMQ_PART_SLICES / 8];
	uint8_t  doubted[VMQ_RETAINED_PARTS]; /* the parts in the next question, or the open one */
	unsigned n_doubted;                   /* 0: the comparison is over */
	unsigned n_answers;
	bool     awaits_slices;

	VmqRetainedScan *scan;  /* NULL: all messages have been looked at */
	GPtrArray       *found; /* messages to send, from the last step of the scan */
	guint            next;  /* index into `found` */
	uint64_t         after; /* these must not overtake their originals: see spool_has_sent() */
	unsigned         n_sent;
	VmqTimer        *timer;
};

static void
set_state(Push *push, PushState next)
{
	g_assert(push->state == PUSH_IDLE || next == PUSH_IDLE);
	push->state = next;
	push->next = push->n_sent = push->n_doubted = push->n_answers = 0;
	push->awaits_slices = false;
	push->after = 0;
	g_ptr_array_set_size(push->found, 0);
	g_clear_pointer(&push->scan, vmq_retained_scan_free);
	vmq_timer_stop(push->timer);
}

/* ---- comparing ---- */

static bool
part_differs(const Push *push, unsigned part)
{
	static const uint8_t none[sizeof(*push->differs)];

	return memcmp(push->differs[part], none, sizeof(none)) != 0;
}

static void
end_comparison(Push *push)
{
	unsigned n_differ = 0;

	for (unsigned i = 0; i < VMQ_RETAINED_PARTS; i++)
		n_differ += part_differs(push, i);
	if (n_differ > 0)
		push->scan = vmq_retained_scan_new(push->cluster->host, NULL);
	vmq_debug("cluster", "peer %s: %u of %d parts of the retained messages differ",
	          push->peer->name, n_differ, VMQ_RETAINED_PARTS);
}

void
push_start(Push *push, const Frame *sums)
{
	uint64_t own_sums[VMQ_RETAINED_PARTS];

	if (push->state != PUSH_IDLE)
		return;
	set_state(push, push->cluster->is_draining ? PUSH_LAST : PUSH_RUNNING);
	push->started_ms = vmq_now_ms();
	vmq_retained_slice_totals(own_sums);
	for (unsigned i = 0; i < VMQ_RETAINED_PARTS; i++) {
		uint64_t sum = sums != NULL ? frame_get_sum(sums, i) : 0;
		bool     differs = sums == NULL || sum != own_sums[i];

		memset(push->differs[i], differs ? 0xff : 0, sizeof(*push->differs));
		/* Slices save nothing if the part is empty at either node. */
		if (differs && sum != 0 && own_sums[i] != 0)
			push->doubted[push->n_doubted++] = (uint8_t) i;
	}
	if (push->n_doubted == 0)
		end_comparison(push);
	push_continue(push);
}

static void
send_slices(Link *link, VmqBytes bytes)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();

	frame_put_slices(frame, bytes);
	link_send(link, frame);
}

static void
get_slices(unsigned part, uint64_t little_endian[VMQ_PART_SLICES])
{
	vmq_retained_slice_sums(part, little_endian);
	for (unsigned i = 0; i < VMQ_PART_SLICES; i++)
		little_endian[i] = GUINT64_TO_LE(little_endian[i]);
}

/* A peer that does not read gets an empty answer, so that its questions cannot fill the memory. */
void
push_answer_slices(const Cluster *cluster, Link *link, VmqBytes parts)
{
	if (parts.size > VMQ_RETAINED_PARTS || link_get_unsent(link) >= cluster->max_unsent_bytes)
		parts.size = 0;

	g_autofree uint64_t *sums = g_malloc(parts.size * PART_BYTES);

	for (size_t i = 0; i < parts.size; i++)
		get_slices(parts.data[i], sums + i * VMQ_PART_SLICES);
	send_slices(link, (VmqBytes){(const uint8_t *) sums, parts.size * PART_BYTES});
}

static void
note_equal_slices(Push *push, unsigned part, const uint8_t *sums)
{
	uint64_t own[VMQ_PART_SLICES];

	get_slices(part, own);
	for (unsigned i = 0; i < VMQ_PART_SLICES; i++)
		if (memcmp(&own[i], sums + i * sizeof(*own), sizeof(*own)) == 0)
			push->differs[part][i / 8] &= (uint8_t) ~(1u << i % 8);
}

void
push_take_slices(Push *push, VmqBytes sums)
{
	unsigned n_asked = push->n_doubted;

	if (!push->awaits_slices)
		return;
	push->awaits_slices = false;
	push->n_answers++;
	push->n_doubted = 0;
	for (unsigned i = 0; i < n_asked && sums.size == n_asked * PART_BYTES; i++) {
		uint8_t part = push->doubted[i];

		note_equal_slices(push, part, sums.data + i * PART_BYTES);
		if (push->n_answers < MAX_QUESTIONS && part_differs(push, part))
			push->doubted[push->n_doubted++] = part;
	}
	if (push->n_doubted == 0)
		end_comparison(push);
	push_continue(push);
}

/* ---- sending ---- */

/*
 * A peer that has never had an expired message would differ until this node forgets it. A tombstone with
 * the same stamp and origin has the same checksum, and keeps older messages out as well.
 */
static VmqMsg *
make_tombstone(const VmqMsg *expired)
{
	VmqDraft draft = VMQ_DRAFT_INIT;

	draft.topic = vmq_msg_get_topic(expired);
	draft.retain = true;
	draft.origin = vmq_msg_get_origin(expired);
	draft.stamp = vmq_msg_get_stamp(expired);
	return vmq_msg_new(&draft);
}

static void
on_retained(VmqMsg *msg, void *data)
{
	Push    *push = data;
	unsigned slice = vmq_retained_slice(vmq_msg_get_topic(msg));

	if (push->differs[slice / VMQ_PART_SLICES][slice % VMQ_PART_SLICES / 8] & 1u << slice % 8)
		g_ptr_array_add(push->found, vmq_msg_get_expiry_s(msg) != 0 ? vmq_msg_ref(msg)
		                                                            : make_tombstone(msg));
}

/* The peer acknowledges this message when all that came before it is safe. */
static void
confirm_push(Push *push)
{
	g_autoptr(VmqMsg) msg = move_message_new(&(MoveMessage){.type = MOVE_STOPPING});

	vmq_sink_send(peer_get_sink(push->peer), msg);
	push->is_final = true;
}

void
push_continue(Push *push)
{
	Link *link = peer_get_dialled(push->peer);

	if (push->state == PUSH_IDLE || !outbox_can_send(push->peer->outbox) ||
	    !spool_has_sent(peer_get_spool(push->peer), &push->after))
		return;
	if (push->n_doubted > 0) {
		if (!push->awaits_slices)
			send_slices(link, (VmqBytes){push->doubted, push->n_doubted});
		push->awaits_slices = true;
		return;
	}
	for (; push->next < push->found->len; push->next++) {
		const VmqMsg *msg = push->found->pdata[push->next];

		if (link_get_unsent(link) >= OUTBOX_BATCH_BYTES)
			return;
		if (vmq_msg_get_expiry_s(msg) != 0 && outbox_repeat(push->peer->outbox, msg))
			push->n_sent++;
	}
	if (push->scan != NULL) {
		g_ptr_array_set_size(push->found, 0);
		push->next = 0;
		if (!vmq_retained_scan_part(push->scan, on_retained, push))
			g_clear_pointer(&push->scan, vmq_retained_scan_free);
		if (push->found->len > 0)
			push->after = 0;
		vmq_timer_set(push->timer, 1);
		return;
	}
	vmq_debug("cluster", "peer %s was sent %u retained messages", push->peer->name,
	          push->n_sent);
	if (push->state == PUSH_LAST && peer_is_listed(push->peer))
		confirm_push(push);
	push->confirmed_ms = MAX(push->confirmed_ms, push->last_started_ms);
	push->last_started_ms = push->started_ms;
	set_state(push, PUSH_IDLE);
	if (link_is_vibemqd(link)) {
		g_autoptr(GByteArray) frame = g_byte_array_new();

		frame_put_empty(frame, FRAME_PUSHED);
		link_send(link, frame);
	}
}

static void
on_push_timer(void *data)
{
	push_continue(data);
}

void
push_reset(Push *push)
{
	set_state(push, PUSH_IDLE);
	push->is_final = false;
	push->last_started_ms = VMQ_NEVER_CONFIRMED;
}

int64_t
push_get_confirmed_ms(const Push *push)
{
	return push->confirmed_ms;
}

bool
push_is_running(const Push *push)
{
	return push->state != PUSH_IDLE;
}

bool
push_is_final(const Push *push)
{
	return push->is_final;
}

Push *
push_new(Peer *peer)
{
	Push *push = g_new(Push, 1);

	*push = (Push){peer, peer->cluster, .timer = vmq_timer_new(on_push_timer, push)};
	push->confirmed_ms = push->last_started_ms = VMQ_NEVER_CONFIRMED;
	push->found = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);
	return push;
}

void
push_free(Push *push)
{
	push_reset(push);
	vmq_timer_free(push->timer);
	g_ptr_array_unref(push->found);
	g_free(push);
}
