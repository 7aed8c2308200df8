/* SPDX-License-Identifier: Apache-2.0 */
/* closed_filters.c - a node that is short of memory lets its peers refuse what it has no room for */
#include "relay/closed_filters.h"

#include "relay/common/observers.h"
#include "relay/links/dialler.h"

#include <internal/closed.h>
#include <vibemq/hash.h>

/* The memory of a filter that cannot be kept as a hash, besides two copies of its text. */
#define TEXT_FILTER_BYTES 450

struct ClosedFilters {
	Cluster    *cluster;
	GHashTable *own;      /* filter -> how many closed queues of this node have it */
	GHashTable *of_peers; /* Peer -> Refused */
};

/* A closed sink that is subscribed to the closed filters of one peer. */
typedef struct {
	VmqAddr sink;
	size_t  text_bytes;
} Refused;

/* ---- telling ---- */

static void
send_to(const Peer *peer, FrameClosedStep step, const char *filter)
{
	Link *link = peer_get_dialled(peer);

	if (link == NULL || !link_is_vibemqd(link))
		return;

	g_autoptr(GByteArray) frame = g_byte_array_new();

	frame_put_closed(frame, step, filter);
	link_send(link, frame);
}

static void
on_own_change(const char *filter, int step, void *data)
{
	ClosedFilters *closed = data;
	int            n = GPOINTER_TO_INT(g_hash_table_lookup(closed->own, filter)) + step;

	g_assert(n >= 0);
	if (n > 0)
		g_hash_table_insert(closed->own, g_strdup(filter), GINT_TO_POINTER(n));
	else
		g_hash_table_remove(closed->own, filter);
	if (n > 1 || (n == 1 && step < 0))
		return;
	FOR_EACH_PEER (peer, closed->cluster)
		if (g_hash_table_size(closed->own) == 0)
			send_to(peer, FRAME_CLOSED_NONE, "");
		else
			send_to(peer, n > 0 ? FRAME_CLOSED_ADD : FRAME_CLOSED_REMOVE, filter);
}

static void
on_dialled(Peer *peer, void *data)
{
	const ClosedFilters *closed = data;
	GHashTableIter       iter;
	gpointer             filter;

	send_to(peer, FRAME_CLOSED_NONE, "");
	g_hash_table_iter_init(&iter, closed->own);
	while (g_hash_table_iter_next(&iter, &filter, NULL))
		send_to(peer, FRAME_CLOSED_ADD, filter);
}

/* ---- refusing ---- */

/* What is not refused goes to the peer's own sink. */
static void
ignore(G_GNUC_UNUSED void *data, G_GNUC_UNUSED VmqMsg *msg, G_GNUC_UNUSED const VmqGrant *grant)
{
}

static Refused *
refused_new(void)
{
	static const VmqSinkOps ops = {.deliver = ignore};
	Refused                *refused = g_new0(Refused, 1);

	refused->sink = vmq_sink_open(&ops, refused);
	vmq_sink_set_closed(refused->sink, true);
	return refused;
}

static void
refused_free(void *data)
{
	Refused *refused = data;

	vmq_sink_set_closed(refused->sink, false);
	vmq_sink_close(refused->sink);
	g_free(refused);
}

static void
change(Refused *refused, const char *filter, bool is_added, size_t max_bytes)
{
	size_t n_hashed = vmq_bulk_count(refused->sink);
	size_t bytes = TEXT_FILTER_BYTES + 2 * strlen(filter);

	if (!is_added) {
		vmq_bulk_unsubscribe(refused->sink, filter);
		vmq_unsubscribe(refused->sink, filter);
		if (vmq_bulk_count(refused->sink) == n_hashed)
			refused->text_bytes -= MIN(refused->text_bytes, bytes);
	} else if (refused->text_bytes + n_hashed * VMQ_BULK_FILTER_BYTES >= max_bytes) {
		vmq_warn_limited(
			60000, "cluster",
			"a peer has more closed queues than max_filter_bytes allows: it may "
			"have to drop messages that this node does not refuse");
	} else if (!vmq_bulk_subscribe(refused->sink, filter)) {
		vmq_subscribe(refused->sink, filter,
		              &(VmqGrant){.qos = 2, .flags = VMQ_GRANT_RELAY});
		refused->text_bytes += bytes;
	}
}

static void
forget(Peer *peer, void *data)
{
	g_hash_table_remove(((ClosedFilters *) data)->of_peers, peer);
}

static void
on_frame(Peer *peer, G_GNUC_UNUSED Link *link, const Frame *frame, void *data)
{
	ClosedFilters   *closed = data;
	Refused         *refused = g_hash_table_lookup(closed->of_peers, peer);
	g_autofree char *filter = g_strndup((const char *) frame->topic.data, frame->topic.size);
	bool             is_added = frame->number == FRAME_CLOSED_ADD;

	if (frame->number == FRAME_CLOSED_NONE)
		forget(peer, closed);
	if (!(is_added || (frame->number == FRAME_CLOSED_REMOVE && refused != NULL)) ||
	    filter == NULL || !vmq_filter_is_valid(filter) || g_str_has_prefix(filter, "$share/"))
		return;
	if (refused == NULL) {
		refused = refused_new();
		g_hash_table_insert(closed->of_peers, peer, refused);
	}
	change(refused, filter, is_added, closed->cluster->max_filter_bytes);
}

/* ---- life ---- */

ClosedFilters *
closed_filters_new(Cluster *cluster)
{
	ClosedFilters *closed = g_new(ClosedFilters, 1);

	*closed = (ClosedFilters){cluster,
	                          g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL),
	                          g_hash_table_new_full(NULL, NULL, NULL, refused_free)};
	observers_add(cluster->observers, PEER_EVENT_DIALLED, on_dialled, closed);
	observers_add(cluster->observers, PEER_EVENT_ENDED, forget, closed);
	observers_add(cluster->observers, PEER_EVENT_FREED, forget, closed);
	observers_handle_frames(cluster->observers, FRAME_CLOSED, PEER_ANY_LINK, on_frame, closed);
	vmq_closed_watch(on_own_change, closed);
	return closed;
}

void
closed_filters_free(ClosedFilters *closed)
{
	if (closed == NULL)
		return;
	vmq_closed_watch(NULL, NULL);
	g_hash_table_unref(closed->own);
	g_hash_table_unref(closed->of_peers);
	g_free(closed);
}
