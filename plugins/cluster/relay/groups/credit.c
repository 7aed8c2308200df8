/* SPDX-License-Identifier: Apache-2.0 */
/* credit.c - how many messages of each shared group a peer may be sent, and may send */
#include "relay/groups/credit.h"

#include "relay/groups/bounds.h"
#include "relay/groups/groups.h"
#include "relay/links/dialler.h"
#include "relay/outgoing/outbox.h"

#include <internal/membership.h>
#include <vibemq/client.h>
#include <vibemq/hash.h>

/* The room that a peer is assumed to have until it tells: for each member, and in all. No share is larger. */
#define GUESS_PER_MEMBER 32
#define GUESS_MOST       1024

/* What is on its way to a peer for one group: at most so much, and this part of the peer's limits. */
#define MOST_BYTES (UINT64_C(4) << 20)
#define SPOOL_PART 4

/* Beyond their room, members are sent what they take in this time, so that they never wait for a link. */
#define AHEAD_MS 100

/* Members that are behind take jobs in batches. So for a peer that is behind, a stall here has to last this long. */
#define LONG_STALL_MS 5000

/* Of a group with connected members on the peer's node. */
typedef struct {
	uint32_t n_idle, n_free;
	uint32_t shared_n,
		looked_n;   /* VmqGroupLoad.n_taken here at the last share, and the last look */
	int64_t stalled_ms; /* since that look, members here have taken nothing; 0: they have */
	bool    is_behind;  /* as the peer has last reported */
	FramePortion unreported;
	uint64_t     end; /* the spool's number behind the last of these */
	char         group[];
} Credit;

/* Of a group here for which the peer has sent messages. */
typedef struct {
	FrameRoom told;     /* `arrived` is still to be told */
	int64_t   from_ms;  /* since when the members' pace is measured, */
	uint32_t  from_n;   /* and VmqGroupLoad.n_taken then */
	uint32_t  n_ahead;  /* the last result */
	uint32_t  shared_n; /* n_taken when the peer was last given room */
	char      group[];
} Report;

struct Credits {
	Peer       *peer;
	GHashTable *credits, *reports; /* by group */
	GHashTable *open;              /* a set of the Credits with unreported messages */
	GHashTable *due;               /* a set of Reports, for `timer` */
	VmqTimer   *timer;
};

static uint64_t
less(uint64_t all, uint64_t part)
{
	return all - MIN(all, part);
}

/* `offset` is that of the name at the end of the entry. */
static void *
find_or_add(GHashTable *table, const char *group, size_t size, size_t offset)
{
	char *entry = g_hash_table_lookup(table, group);

	if (entry == NULL) {
		entry = g_malloc0(size + strlen(group) + 1);
		g_hash_table_insert(table, memcpy(entry + offset, group, strlen(group) + 1), entry);
	}
	return entry;
}

/* ---- sending ---- */

static void
offer(const Credits *credits, const Credit *credit)
{
	const Cluster *cluster = credits->peer->cluster;
	uint64_t       n = credit->unreported.messages;
	uint64_t       most = MAX(cluster->max_spool_messages / SPOOL_PART, 1);
	uint64_t     bytes = MIN(cluster->max_spool_bytes, cluster->max_unsent_bytes) / SPOOL_PART;
	VmqGroupRoom room = {.n_idle = (uint32_t) less(MIN(credit->n_idle, most), n),
	                     .n_free = (uint32_t) less(MIN(credit->n_free, most), n)};

	if (credit->stalled_ms != 0 &&
	    (!credit->is_behind || vmq_now_ms() - credit->stalled_ms >= LONG_STALL_MS))
		room.n_idle = room.n_free;
	else if (credit->is_behind) /* idle room would bring its own jobs back to it */
		room.n_idle = 0;
	if (n < most)
		room.bytes = (uint32_t) less(CLAMP(bytes, 1, MOST_BYTES), credit->unreported.bytes);
	vmq_group_set_room(peer_get_sink(credits->peer), credit->group, room);
}

void
credits_reset(Credits *credits, const char *group, uint32_t n_connected)
{
	if (n_connected == 0) {
		g_hash_table_remove(credits->open, g_hash_table_lookup(credits->credits, group));
		g_hash_table_remove(credits->credits, group);
		return;
	}

	Credit *credit =
		find_or_add(credits->credits, group, sizeof(Credit), offsetof(Credit, group));

	credit->n_idle = (uint32_t) MIN((uint64_t) n_connected * GUESS_PER_MEMBER, GUESS_MOST);
	credit->n_free = credit->n_idle;
	credit->is_behind = false;
	offer(credits, credit);
}

void
credits_note_sent(Credits *credits, const VmqMsg *msg)
{
	Credit *credit = vmq_msg_get_qos(msg) > 0
	                         ? g_hash_table_lookup(credits->credits, vmq_msg_get_group(msg))
	                         : NULL;

	if (credit == NULL)
		return;
	credit->unreported.messages++;
	credit->unreported.bytes += vmq_msg_get_payload(msg).size;
	credit->end = spool_next_number(peer_get_spool(credits->peer));
	g_hash_table_add(credits->open, credit);
	offer(credits, credit);
}

void
credits_take_room(Credits *credits, const FrameRoom *room)
{
	g_autofree char *group = g_strndup((const char *) room->group.data, room->group.size);
	Credit *credit = group != NULL ? g_hash_table_lookup(credits->credits, group) : NULL;

	if (credit == NULL)
		return;
	credit->unreported.messages = less(credit->unreported.messages, room->arrived.messages);
	credit->unreported.bytes = less(credit->unreported.bytes, room->arrived.bytes);
	credit->n_idle = room->n_idle;
	credit->n_free = room->n_free;
	credit->is_behind = room->is_behind;
	if (room->n_share > 0) { /* as far as the members here have done less */
		uint32_t n_taken = vmq_group_get_load(credits->peer->cluster->host, group).n_taken;

		credit->n_idle = credit->n_free =
			(uint32_t) less(room->n_share, n_taken - credit->shared_n);
		credit->shared_n = n_taken;
	}
	offer(credits, credit);
}

void
credits_look(Credits *credits)
{
	GHashTableIter iter;
	gpointer       value;

	credits_settle(credits);
	g_hash_table_iter_init(&iter, credits->credits);
	while (g_hash_table_iter_next(&iter, NULL, &value)) {
		Credit *credit = value;

		if (credit->n_idle == credit->n_free && credit->stalled_ms == 0 &&
		    !credit->is_behind)
			continue;

		VmqGroupLoad load = vmq_group_get_load(credits->peer->cluster->host, credit->group);

		if (load.n_waiting == 0 || load.n_taken != credit->looked_n)
			credit->stalled_ms = 0;
		else if (credit->stalled_ms == 0)
			credit->stalled_ms = vmq_now_ms();
		credit->looked_n = load.n_taken;
		offer(credits, credit);
	}
}

static gboolean
settle(gpointer key, G_GNUC_UNUSED gpointer value, gpointer data)
{
	const Credits *credits = data;
	Credit        *credit = key;
	uint64_t n_spooled = less(credit->end, spool_oldest_number(peer_get_spool(credits->peer)));

	credit->unreported.messages = MIN(credit->unreported.messages, n_spooled);
	if (credit->unreported.messages == 0)
		credit->unreported.bytes = 0;
	offer(credits, credit);
	return credit->unreported.messages == 0;
}

void
credits_settle(Credits *credits)
{
	g_hash_table_foreach_remove(credits->open, settle, credits);
}

/* ---- receiving ---- */

/* Members that are behind get nothing in advance: it would wait, and go back out of order if another is idle first. */
static uint32_t
measure_pace(Report *report, uint32_t n_taken, bool is_behind)
{
	int64_t passed_ms = vmq_now_ms() - report->from_ms;

	if (report->from_ms == 0 || (int32_t) (n_taken - report->from_n) < 0) /* the group is new */
		report->from_n = report->shared_n = n_taken;
	if (is_behind) {
		report->from_n = n_taken;
		report->n_ahead = 0;
	}
	if (passed_ms >= AHEAD_MS) {
		report->n_ahead =
			(uint32_t) ((int64_t) (n_taken - report->from_n) * AHEAD_MS / passed_ms);
		report->from_ms = vmq_now_ms();
		report->from_n = n_taken;
	}
	return report->n_ahead;
}

static FrameRoom
find_room(const Credits *credits, Report *report)
{
	const Cluster      *cluster = credits->peer->cluster;
	VmqGroupLoad        load = vmq_group_get_load(cluster->host, report->group);
	unsigned            n_peers = MAX(g_hash_table_size(cluster->peers), 1);
	uint64_t            most = MAX(vmq_clients_get_room(0).messages / n_peers, 1);
	const VmqNodeBound *bound = bounds_find_credit(credits->peer, report->group);

	/* Jobs that come in advance must not take the quota from those that are published here. */
	most = MAX(less(most, load.n_waiting / n_peers), MIN(most, GUESS_PER_MEMBER));
	if (bound != NULL) {
		load.n_waiting = bound->n_older;
		most = MIN(most, less(bound->n_most, bound->n_older));
	}

	bool     is_behind = vmq_group_is_behind(report->group);
	uint64_t n_ahead = measure_pace(report, load.n_taken, is_behind);
	uint64_t n_free = less(load.n_free + n_ahead, load.n_waiting);
	uint32_t n_share = 0;

	/* Else a backlog here would keep the messages of a node without working members waiting for ever. */
	if (n_free == 0 && bound == NULL && report->from_ms == vmq_now_ms() &&
	    (!is_behind || load.n_waiting > 0))
		n_share = (uint32_t) MIN((load.n_taken - report->shared_n) / (n_peers + 1),
		                         MIN(most, GUESS_MOST));
	if (n_free + n_share > 0)
		report->shared_n = load.n_taken;
	n_free = MIN(MIN(n_free, most), UINT32_MAX);
	return (FrameRoom){.group = vmq_bytes(report->group),
	                   .arrived = report->told.arrived,
	                   .n_idle = (uint32_t) MIN(less(load.n_idle, load.n_waiting), n_free),
	                   .n_free = (uint32_t) n_free,
	                   .n_share = n_share,
	                   .is_behind = is_behind};
}

static gboolean
send_report(gpointer key, G_GNUC_UNUSED gpointer value, gpointer data)
{
	Credits  *credits = data;
	Report   *report = key;
	Link     *link = peer_get_dialled(credits->peer);
	FrameRoom room = find_room(credits, report);

	if (room.arrived.messages == 0 && room.n_idle + room.n_share == 0 &&
	    room.n_free <= report->told.n_free && room.is_behind == report->told.is_behind)
		return TRUE;
	if (link != NULL && link_is_vibemqd(link)) { /* else the next link makes the peer guess */
		g_autoptr(GByteArray) frame = g_byte_array_new();

		frame_put_room(frame, &room);
		link_send(link, frame);
	}
	report->told = (FrameRoom){
		.n_idle = room.n_idle, .n_free = room.n_free, .is_behind = room.is_behind};
	return TRUE;
}

static void
on_timer(void *data)
{
	g_hash_table_foreach_remove(((Credits *) data)->due, send_report, data);
}

static void
report_soon(Credits *credits, Report *report)
{
	if (g_hash_table_size(credits->due) == 0)
		vmq_timer_set(credits->timer, 0);
	g_hash_table_add(credits->due, report);
}

void
credits_note_received(Credits *credits, const VmqDraft *draft)
{
	if (draft->qos == 0)
		return;

	Report       *report = find_or_add(credits->reports, draft->group, sizeof(Report),
	                                   offsetof(Report, group));
	VmqNodeBound *bound = bounds_find_credit(credits->peer, draft->group);

	if (bound != NULL) /* until the queue has seen the job */
		bound->n_older++;
	report->told.arrived.messages++;
	report->told.arrived.bytes += draft->payload.size;
	report_soon(credits, report);
}

void
credits_note_change(Credits *credits, const char *group)
{
	Report *report = g_hash_table_lookup(credits->reports, group);

	if (report == NULL)
		return;
	if (!groups_has_told(credits->peer->cluster->groups, group)) {
		g_hash_table_remove(credits->due, report);
		g_hash_table_remove(credits->reports, group);
	} else if (report->told.n_idle == 0) {
		report_soon(credits, report);
	}
}

/* ---- life ---- */

Credits *
credits_new(Peer *peer)
{
	Credits *credits = g_new(Credits, 1);

	*credits =
		(Credits){.peer = peer,
	                  .credits = g_hash_table_new_full(vmq_str_hash, g_str_equal, NULL, g_free),
	                  .reports = g_hash_table_new_full(vmq_str_hash, g_str_equal, NULL, g_free),
	                  .open = g_hash_table_new(NULL, NULL),
	                  .due = g_hash_table_new(NULL, NULL),
	                  .timer = vmq_timer_new(on_timer, credits)};
	return credits;
}

void
credits_free(Credits *credits)
{
	vmq_timer_free(credits->timer);
	g_hash_table_unref(credits->open);
	g_hash_table_unref(credits->due);
	g_hash_table_unref(credits->credits);
	g_hash_table_unref(credits->reports);
	g_free(credits);
}
