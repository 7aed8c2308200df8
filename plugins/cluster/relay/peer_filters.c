/* SPDX-License-Identifier: Apache-2.0 */
/* peer_filters.c - another node: the filters that its clients have subscribed to */
#include "relay/peer_priv.h"

#include <string.h>

#include <vibemq/hash.h>

/* So many filters are added or removed in a turn. Each takes a few microseconds. */
#define FILTERS_AT_ONCE 256

/* Gossip has caught up with a link that has broken after this time. */
#define GOSSIP_LAG_MS (5 * 60 * 1000)

/* Memory for a filter besides three copies of its text: two here, and one in the router. */
#define FILTER_OVERHEAD_BYTES 450

/*
 * So many filters of a vibemqd node are kept as text, and the journal has exactly these. Of further
 * ones there are only hashes (vmq_bulk_subscribe()), which end with the sink: the next link tells
 * them again.
 */
#define TEXT_FILTERS 64

/* The part of a spool for peer_limit_guess(). */
#define GUESS_PART 4

#define LOG_INTERVAL_MS 10000

static const VmqGrant relay_grant = {.qos = 2,
                                     .flags = VMQ_GRANT_RELAY | VMQ_GRANT_RETAIN_AS_PUBLISHED};

typedef struct {
	GList    link; /* in Peer.by_list */
	uint64_t list; /* the last one that has named it */
	char     text[];
} Filter;

/* ---- one filter ---- */

static size_t
size_of_filter(const char *filter)
{
	return FILTER_OVERHEAD_BYTES + 3 * strlen(filter);
}

static void
count_bytes(Peer *peer, const char *filter, int step)
{
	size_t bytes = step > 0 ? size_of_filter(filter) : -size_of_filter(filter);

	peer->filter_bytes += bytes;
	peer->cluster->filter_bytes += bytes;
}

/* VibeMQ nodes write "$share/group/filter" and mean the filter (PROTOCOL.md, 6.12). */
static const char *
strip_share(const char *filter)
{
	size_t group_size;

	return vmq_filter_strip_share(filter, &group_size);
}

static void
grant(Peer *peer, const char *plain)
{
	guint n = GPOINTER_TO_UINT(g_hash_table_lookup(peer->grants, plain));

	g_hash_table_insert(peer->grants, g_strdup(plain), GUINT_TO_POINTER(n + 1));
	if (n == 0 && !vmq_addr_is_none(peer->sink))
		vmq_subscribe(peer->sink, plain, &relay_grant);
}

static void
withdraw(Peer *peer, const char *plain)
{
	guint n = GPOINTER_TO_UINT(g_hash_table_lookup(peer->grants, plain));

	if (n > 1) {
		g_hash_table_insert(peer->grants, g_strdup(plain), GUINT_TO_POINTER(n - 1));
		return;
	}
	if (!vmq_addr_is_none(peer->sink))
		vmq_unsubscribe(peer->sink, plain);
	g_hash_table_remove(peer->grants, plain);
}

static void
remove_filter(Peer *peer, Filter *filter)
{
	count_bytes(peer, filter->text, -1);
	withdraw(peer, strip_share(filter->text));
	g_queue_unlink(&peer->by_list, &filter->link);
	g_hash_table_remove(peer->filters, filter->text);
}

static Filter *
make_filter(Peer *peer, const char *text)
{
	size_t  size = strlen(text) + 1;
	Filter *filter = g_malloc0(sizeof(Filter) + size);

	memcpy(filter->text, text, size);
	filter->link.data = filter;
	g_hash_table_insert(peer->filters, filter->text, filter);
	g_queue_push_tail_link(&peer->by_list, &filter->link);
	count_bytes(peer, text, 1);
	grant(peer, strip_share(text));
	return filter;
}

/* "#" stands for filters that are not known, and must not widen what the journal keeps of the others. */
static bool
add_hash(const Peer *peer, const char *text)
{
	return peer->is_vibemqd && !g_str_equal(text, "#") &&
	       (g_hash_table_size(peer->filters) >= TEXT_FILTERS || vmq_bulk_count(peer->sink) > 0) &&
	       vmq_bulk_subscribe(peer->sink, text);
}

void
peer_add_filter(Peer *peer, const char *text)
{
	Filter *filter = g_hash_table_lookup(peer->filters, text);

	if (filter == NULL && (!vmq_filter_is_valid(text) || add_hash(peer, text)))
		return;
	if (filter == NULL)
		filter = make_filter(peer, text);
	if (filter->list == peer->list)
		return;
	filter->list = peer->list;
	g_queue_unlink(&peer->by_list, &filter->link);
	g_queue_push_tail_link(&peer->by_list, &filter->link);
}

void
peer_subscribe(const Peer *peer)
{
	GHashTableIter iter;
	gpointer       plain;

	g_hash_table_iter_init(&iter, peer->grants);
	while (g_hash_table_iter_next(&iter, &plain, NULL))
		vmq_subscribe(peer->sink, plain, &relay_grant);
}

bool
peer_has_filters(const Peer *peer)
{
	return g_hash_table_size(peer->filters) > 0 || vmq_bulk_count(peer->sink) > 0;
}

/* ---- lists, which replace all filters ---- */

static void
begin_list(Peer *peer)
{
	vmq_bulk_begin_list(peer->sink);
	peer->list++;
	peer->gets_everything = false;
}

/* Removes filters that the last whole list does not name. Returns false if there may be more. */
static bool
remove_old(Peer *peer, unsigned most)
{
	for (; most > 0; most--) {
		Filter *oldest = g_queue_peek_head(&peer->by_list);

		if (oldest == NULL || oldest->list >= peer->whole_list)
			return true;
		remove_filter(peer, oldest);
	}
	return false;
}

/* Until the old filters are removed, the peer gets messages that it does not need, but misses none. */
static void
end_list(Peer *peer)
{
	vmq_bulk_end_list(peer->sink);
	peer->whole_list = peer->list;
	vmq_timer_set(peer->filter_timer, 0);
}

static void
on_timer(void *data)
{
	Peer *peer = data;

	if (!remove_old(peer, FILTERS_AT_ONCE))
		vmq_timer_set(peer->filter_timer, 0);
	if (peer->dialled != NULL)
		link_set_reading(peer->dialled, true);
}

/* ---- too many filters ---- */

static void
send_everything(Peer *peer)
{
	vmq_counter_add(peer->cluster->counters.too_many_filters, 1);
	vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
	                 "peer %s is sent every message from now on: its %zu filters take too much "
	                 "memory (max_filter_bytes)",
	                 peer->name, g_hash_table_size(peer->filters) + vmq_bulk_count(peer->sink));
	begin_list(peer);
	peer_add_filter(peer, "#");
	end_list(peer);
	remove_old(peer, UINT_MAX);
	peer->gets_everything = true;
}

static size_t
size_of_hashes(const Peer *peer)
{
	return vmq_bulk_count(peer->sink) * VMQ_BULK_FILTER_BYTES;
}

/* When filters take too much memory, the peer with most of them is sent everything instead. */
static void
limit_filters(Cluster *cluster)
{
	for (;;) {
		Peer          *largest = NULL;
		size_t         bytes = cluster->filter_bytes, most = 0;
		GHashTableIter iter;
		gpointer       value;

		g_hash_table_iter_init(&iter, cluster->peers);
		while (g_hash_table_iter_next(&iter, NULL, &value)) {
			Peer  *peer = value;
			size_t hashes = size_of_hashes(peer);

			bytes += hashes;
			if (!peer->gets_everything && peer->filter_bytes + hashes > most) {
				largest = peer;
				most = peer->filter_bytes + hashes;
			}
		}
		if (bytes <= cluster->max_filter_bytes || largest == NULL)
			return;
		send_everything(largest);
	}
}

/* ---- what the peer tells ---- */

static void
take_filters(Peer *peer, const Frame *frame)
{
	FrameStrings removed = frame->removed, added = frame->added;
	VmqBytes     string;

	while (!peer->gets_everything && frame_next_string(&removed, &string)) {
		g_autofree char *text = g_strndup((const char *) string.data, string.size);
		Filter          *filter = g_hash_table_lookup(peer->filters, text);

		if (filter != NULL)
			remove_filter(peer, filter);
		if (vmq_filter_is_valid(text))
			vmq_bulk_unsubscribe(peer->sink, text);
	}
	while (!peer->gets_everything && frame_next_string(&added, &string)) {
		g_autofree char *text = g_strndup((const char *) string.data, string.size);

		peer_add_filter(peer, text);
		if (peer->cluster->filter_bytes > peer->cluster->max_filter_bytes)
			limit_filters(peer->cluster); /* a frame can have very many */
	}
	limit_filters(peer->cluster);
}

static void
trust_filters(Peer *peer)
{
	peer->is_guessed = false;
	vmq_sink_want_all(peer->sink, false);
}

void
peer_limit_guess(Peer *peer)
{
	const Cluster *cluster = peer->cluster;

	if (!peer->is_guessed ||
	    (spool_get_length(peer->spool) < cluster->max_spool_messages / GUESS_PART &&
	     spool_get_unsent(peer->spool) < cluster->max_spool_bytes / GUESS_PART))
		return;
	trust_filters(peer);
	vmq_counter_add(cluster->counters.spool_narrowed, 1);
	vmq_warn("cluster",
	         "peer %s: its spool is a quarter full (max_spool_messages, max_spool_bytes), so "
	         "subscriptions that it has not told yet miss messages from now on",
	         peer->name);
}

void
peer_take_end_of_filters(Peer *peer)
{
	end_list(peer);
	trust_filters(peer);
	peer->interest_received = true;
	peer->cluster->on_peer_changed(peer->cluster);
}

void
peer_take_filters(Peer *peer, Link *link, const Frame *frame)
{
	if (frame->type == FRAME_SUBSCRIPTION_SYNC)
		begin_list(peer);
	take_filters(peer, frame);
	if (frame->type == FRAME_SUBSCRIPTION_SYNC && !link_can(link, "parts"))
		peer_take_end_of_filters(
			peer); /* the first versions did not say when they had no more */
	peer->n_new_filters += frame->added.n + frame->removed.n;
	if (peer->n_new_filters >= FILTERS_AT_ONCE) {
		peer->n_new_filters = 0;
		link_set_reading(link, false);
		vmq_timer_set(peer->filter_timer, 0);
	}
}

void
peer_set_gossiped_filters(Peer *peer, const GPtrArray *filters)
{
	/*
	 * A link tells of a subscription sooner than gossip does. After the link has broken, gossip
	 * may be older than what the link told, and must not take a filter away until it has caught
	 * up.
	 */
	bool may_be_old = peer->journal != 0 ||
	                  (peer->is_vibemqd && vmq_now_ms() - peer->last_link_ms < GOSSIP_LAG_MS);

	if (peer->is_vibemqd && peer->up_ms != 0)
		return;
	if (!may_be_old)
		begin_list(peer);
	for (guint i = 0; i < filters->len; i++)
		peer_add_filter(peer, filters->pdata[i]);
	if (!may_be_old)
		end_list(peer);
	limit_filters(peer->cluster);
}

/* ---- life ---- */

void
peer_filters_init(Peer *peer)
{
	peer->filters = g_hash_table_new_full(vmq_str_hash, g_str_equal, NULL, g_free);
	peer->grants = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	peer->filter_timer = vmq_timer_new(on_timer, peer);
}

void
peer_filters_clear(Peer *peer)
{
	peer->cluster->filter_bytes -= peer->filter_bytes;
	vmq_timer_free(peer->filter_timer);
	g_hash_table_unref(peer->filters);
	g_hash_table_unref(peer->grants);
}
