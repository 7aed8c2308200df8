/* SPDX-License-Identifier: Apache-2.0 */
/* push.c - sends a peer the retained messages that it lacks */
#include "relay/push.h"

#include "link/move_message.h"
#include "relay/dialler.h"
#include "relay/outbox.h"

/* PUSH_LAST has begun while this journal was draining. */
typedef enum { PUSH_IDLE, PUSH_RUNNING, PUSH_LAST } PushState;

struct Push {
	Peer            *peer;
	Cluster         *cluster;
	PushState        state;
	bool             is_final;
	bool             differs[VMQ_RETAINED_PARTS]; /* parts whose checksums are not the peer's */
	VmqRetainedScan *scan;                        /* NULL: all messages have been looked at */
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
	push->next = push->n_sent = 0;
	push->after = 0;
	g_ptr_array_set_size(push->found, 0);
	g_clear_pointer(&push->scan, vmq_retained_scan_free);
	vmq_timer_stop(push->timer);
}

void
push_start(Push *push, const Frame *sums)
{
	uint64_t own_sums[VMQ_RETAINED_PARTS];
	unsigned n_differ = 0;

	if (push->state != PUSH_IDLE)
		return;
	set_state(push, push->cluster->is_draining ? PUSH_LAST : PUSH_RUNNING);
	vmq_retained_sums(push->cluster->host, own_sums);
	for (unsigned i = 0; i < VMQ_RETAINED_PARTS; i++) {
		push->differs[i] = sums == NULL || frame_get_sum(sums, i) != own_sums[i];
		n_differ += push->differs[i];
	}
	if (n_differ > 0)
		push->scan = vmq_retained_scan_new(push->cluster->host, NULL);
	vmq_debug("cluster", "peer %s: %u of %d parts of the retained messages differ",
	          push->peer->name, n_differ, VMQ_RETAINED_PARTS);
	push_continue(push);
}

static void
on_retained(VmqMsg *msg, void *data)
{
	Push *push = data;

	if (push->differs[vmq_retained_part(vmq_msg_get_topic(msg))])
		g_ptr_array_add(push->found, vmq_msg_ref(msg));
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
	set_state(push, PUSH_IDLE);
	if (link_can(link, "pushed")) {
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
