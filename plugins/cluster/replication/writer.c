/* SPDX-License-Identifier: Apache-2.0 */
/* writer.c - sends a journal to its replicas, and says how much of it may be acknowledged */
#include "replication/writer.h"

/* A replica has caught up when it lags by at most this much, a few milliseconds of traffic. */
#define CAUGHT_UP_BYTES (256 * 1024)

/*
 * Units stay in memory until every replica has confirmed them. Suppose that replica A is unreachable, and we
 * send a snapshot to a new replica B. The whole snapshot would stay in memory for A. So we detach A once B
 * has confirmed OVERTAKEN_BYTES more than A. But then A needs a new snapshot if it returns, which takes long
 * on a thin link. So the allowed lead grows by OVERTAKEN_BYTES for each second of A's silence, for up to
 * OVERTAKEN_S seconds.
 */
#define OVERTAKEN_BYTES (UINT64_C(4) * 1024 * 1024)
#define OVERTAKEN_S     3

/* Ask for a missing receipt this many times per ack_timeout, as data may have been lost. */
#define PROBES 10

/* Ask an idle replica this often per ack_timeout, so it does not delete its copy as unused. */
#define IDLE_PROBES 2

/*
 * If no feed answers, a silent one still sets the pace of snapshots, as its link may only be slow. That ends
 * after this many ack_timeouts without progress.
 */
#define AWAITED_FOR 5

typedef enum { FEED_DETACHED, FEED_COPYING, FEED_FOLLOWING } FeedState;

typedef struct {
	uint64_t begin, end;
	size_t   size;
	uint8_t  units[];
} Chunk;

typedef struct {
	FeedState state;
	uint64_t  disk, process;
	uint64_t  proposed_for; /* the pending map version that would list `disk`, or 0 */
	uint64_t  stream, start;
	uint64_t  sent, confirmed; /* positions; the replica has synced up to `confirmed` */
	uint64_t  confirmed_in;    /* the epoch of the last receipt */
	int64_t   moved_ms;        /* when progress was last made, or the wait for it began */
	int64_t   probed_ms;
} Feed;

struct Writer {
	WriterConfig     config;
	const WriterOps *ops;
	void            *data;
	uint64_t         journal, epoch, own_disk;
	MapCopies        listed;
	uint64_t         last_stream;
	uint64_t         end, released;
	GArray          *feeds;   /* of Feed */
	GPtrArray       *backlog; /* of Chunk: the journal's tail, which replicas may still need */
};

static Feed *
get_feed(const Writer *writer, unsigned i)
{
	return &g_array_index(writer->feeds, Feed, i);
}

static Feed *
find_feed(const Writer *writer, uint64_t disk)
{
	for (unsigned i = 0; i < writer->feeds->len; i++)
		if (get_feed(writer, i)->disk == disk)
			return get_feed(writer, i);
	return NULL;
}

static void
set_state(Feed *feed, FeedState next)
{
	g_assert(next != FEED_FOLLOWING || feed->state == FEED_COPYING);
	g_assert(next != FEED_COPYING || feed->state == FEED_DETACHED);
	feed->state = next;
}

static bool
is_required(const Writer *writer, const Feed *feed)
{
	return feed->proposed_for != 0 || map_copies_has(&writer->listed, feed->disk);
}

static bool
owes_receipt(const Writer *writer, const Feed *feed)
{
	return feed->state != FEED_FOLLOWING || feed->confirmed < writer->end ||
	       feed->confirmed_in != writer->epoch;
}

/* Restarts the timeouts of up-to-date replicas. Call it before giving them more to confirm. */
static void
start_clocks(Writer *writer, int64_t now_ms)
{
	for (unsigned i = 0; i < writer->feeds->len; i++)
		if (!owes_receipt(writer, get_feed(writer, i)))
			get_feed(writer, i)->moved_ms = now_ms;
}

static void
add_feeds(Writer *writer, const MapCopies *copies, int64_t now_ms)
{
	for (unsigned i = 0; i < copies->n; i++) {
		Feed feed = {.disk = copies->disks[i], .moved_ms = now_ms};

		if (feed.disk != writer->own_disk && find_feed(writer, feed.disk) == NULL)
			g_array_append_val(writer->feeds, feed);
	}
}

/* Returns the index of the first chunk in the backlog that ends after `position`. */
static unsigned
find_chunk(const Writer *writer, uint64_t position)
{
	unsigned low = 0, high = writer->backlog->len;

	while (low < high) {
		unsigned     middle = low + (high - low) / 2;
		const Chunk *chunk = writer->backlog->pdata[middle];

		if (chunk->end <= position)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static void
advance(Writer *writer)
{
	uint64_t safe = writer->end, needed = writer->end;

	for (unsigned i = 0; i < writer->feeds->len; i++) {
		const Feed *feed = get_feed(writer, i);

		if (feed->state == FEED_FOLLOWING)
			safe = MIN(safe, feed->confirmed);
		else if (is_required(writer, feed))
			safe = 0;
		if (feed->state != FEED_DETACHED)
			needed = MIN(needed, feed->confirmed);
	}

	unsigned n_done = find_chunk(writer, needed);

	if (n_done > 0)
		g_ptr_array_remove_range(writer->backlog, 0, n_done);
	if (safe > writer->released) {
		writer->released = safe;
		writer->ops->release(writer->data, writer->journal, safe);
	}
}

/* Sends a chunk. If `chunk` is NULL, sends an empty part, which asks for a receipt. */
static bool
send_part(Writer *writer, Feed *feed, const Chunk *chunk)
{
	StreamPart part = {writer->journal, writer->epoch, feed->stream,
	                   feed->start,     feed->sent,    feed->sent};

	if (chunk != NULL) {
		part.begin = chunk->begin;
		part.end = chunk->end;
		part.units = (VmqBytes){chunk->units, chunk->size};
	}
	if (!writer->ops->send(writer->data, feed->process, &part))
		return false;
	feed->sent = part.end;
	return true;
}

static void
send_more(Writer *writer, Feed *feed)
{
	if (feed->state == FEED_DETACHED)
		return;
	for (unsigned i = find_chunk(writer, feed->sent); i < writer->backlog->len; i++)
		if (!send_part(writer, feed, writer->backlog->pdata[i]))
			break;
}

Writer *
writer_new(const MapJournal *entry, const WriterConfig *config, const WriterOps *ops, void *data)
{
	Writer *writer = g_new0(Writer, 1);

	writer->config = *config;
	writer->ops = ops;
	writer->data = data;
	writer->journal = entry->id;
	writer->own_disk = entry->writer_disk;
	writer->feeds = g_array_new(false, false, sizeof(Feed));
	writer->backlog = g_ptr_array_new_with_free_func(g_free);
	writer->epoch = entry->epoch;
	writer->listed = entry->in_sync;
	return writer;
}

void
writer_free(Writer *writer)
{
	if (writer == NULL)
		return;
	g_array_unref(writer->feeds);
	g_ptr_array_unref(writer->backlog);
	g_free(writer);
}

void
writer_set_entry(Writer *writer, const MapJournal *entry, uint64_t version, int64_t now_ms)
{
	bool is_new_epoch = entry->epoch != writer->epoch;

	g_assert(entry->id == writer->journal && entry->writer_disk == writer->own_disk);
	g_assert(entry->epoch >= writer->epoch);
	start_clocks(writer, now_ms);
	writer->epoch = entry->epoch;
	writer->listed = entry->in_sync;
	add_feeds(writer, &writer->listed, now_ms);
	for (unsigned i = 0; i < writer->feeds->len; i++) {
		Feed *feed = get_feed(writer, i);

		if (feed->proposed_for <= version)
			feed->proposed_for = 0;
		if (is_new_epoch && feed->state != FEED_DETACHED)
			send_part(writer, feed, NULL);
	}
	advance(writer);
}

void
writer_expect(Writer *writer, const MapCopies *copies, uint64_t version)
{
	for (unsigned i = 0; i < copies->n; i++) {
		if (map_copies_has(&writer->listed, copies->disks[i]))
			continue;
		g_assert(writer_may_list(writer, copies->disks[i]));
		find_feed(writer, copies->disks[i])->proposed_for = version;
	}
}

void
writer_set_feeds(Writer *writer, const MapCopies *wanted, int64_t now_ms)
{
	for (unsigned i = writer->feeds->len; i-- > 0;) {
		const Feed *feed = get_feed(writer, i);

		if (!is_required(writer, feed) && !map_copies_has(wanted, feed->disk))
			g_array_remove_index(writer->feeds, i);
	}
	add_feeds(writer, wanted, now_ms);
}

static bool
is_overtaken(const Writer *writer, const Feed *feed, int64_t now_ms)
{
	uint64_t waited_s = (uint64_t) (now_ms - feed->moved_ms) / 1000;
	uint64_t lead = OVERTAKEN_BYTES * (1 + MIN(waited_s, OVERTAKEN_S));

	for (unsigned i = 0; i < writer->feeds->len; i++) {
		const Feed *other = get_feed(writer, i);

		if (other->state == FEED_COPYING &&
		    other->confirmed > MAX(feed->confirmed, other->start) + lead)
			return true;
	}
	return false;
}

void
writer_tick(Writer *writer, WriterFindFunc find, void *data, int64_t now_ms)
{
	bool needs_snapshot = false;

	for (unsigned i = 0; i < writer->feeds->len; i++) {
		Feed    *feed = get_feed(writer, i);
		uint64_t process = find(data, feed->disk);

		if (process == 0 && is_overtaken(writer, feed, now_ms))
			set_state(feed, FEED_DETACHED);
		if (process != 0 && (feed->state == FEED_DETACHED || process != feed->process)) {
			/* The timeout restarts only for a new process, not for each stream. */
			if (process != feed->process)
				feed->moved_ms = now_ms;
			set_state(feed, FEED_DETACHED);
			set_state(feed, FEED_COPYING);
			writer->last_stream = MAX(writer->last_stream, writer->epoch << 32) + 1;
			feed->stream = writer->last_stream;
			feed->process = process;
			feed->start = feed->sent = feed->confirmed = writer->end;
			feed->probed_ms = now_ms;
			needs_snapshot = true;
		}
		send_more(writer, feed);
		if (feed->state != FEED_DETACHED &&
		    now_ms - MAX(feed->probed_ms, feed->moved_ms) >=
		            writer->config.ack_timeout_ms /
		                    (owes_receipt(writer, feed) ? PROBES : IDLE_PROBES)) {
			feed->probed_ms = now_ms;
			send_part(writer, feed, NULL);
		}
	}
	advance(writer);
	if (needs_snapshot)
		writer->ops->snapshot(writer->data, writer->journal);
}

void
writer_append(Writer *writer, VmqBytes units, uint64_t end, int64_t now_ms)
{
	Chunk *chunk = g_malloc(sizeof(Chunk) + units.size);

	g_assert(end > writer->end && units.size > 0);
	chunk->begin = writer->end;
	chunk->end = end;
	chunk->size = units.size;
	memcpy(chunk->units, units.data, units.size);
	g_ptr_array_add(writer->backlog, chunk);
	start_clocks(writer, now_ms);
	writer->end = end;
	for (unsigned i = 0; i < writer->feeds->len; i++) {
		Feed *feed = get_feed(writer, i);

		/* The new chunk does not count as lag, so it may be larger than max_backlog. */
		if (feed->state != FEED_DETACHED && writer->config.max_backlog > 0 &&
		    chunk->begin - feed->confirmed > writer->config.max_backlog) {
			set_state(feed, FEED_DETACHED);
			writer->ops->on_overflow(writer->data, feed->disk);
		}
		send_more(writer, feed);
	}
	advance(writer);
}

static void
take_receipt(Writer *writer, Feed *feed, const StreamReceipt *receipt, int64_t now_ms)
{
	/* A receipt that goes backwards is stale or, with `has_gap`, asks for a new stream. */
	if (receipt->synced < feed->confirmed) {
		if (receipt->has_gap)
			set_state(feed, FEED_DETACHED);
		return;
	}
	if (receipt->synced > feed->confirmed || receipt->synced == writer->end)
		feed->moved_ms = now_ms;
	feed->confirmed = receipt->synced;
	feed->confirmed_in = receipt->epoch;
	if (feed->state == FEED_COPYING && receipt->is_whole &&
	    (is_required(writer, feed) || writer->end - feed->confirmed <= CAUGHT_UP_BYTES))
		set_state(feed, FEED_FOLLOWING);
	feed->sent = receipt->has_gap ? receipt->received : MAX(feed->sent, receipt->received);
	send_more(writer, feed);
}

void
writer_receive(Writer *writer, uint64_t process, const StreamReceipt *receipt, int64_t now_ms)
{
	if (receipt->epoch != writer->epoch || receipt->received > writer->end)
		return;
	for (unsigned i = 0; i < writer->feeds->len; i++) {
		Feed *feed = get_feed(writer, i);

		if (feed->state != FEED_DETACHED && feed->process == process &&
		    feed->stream == receipt->stream)
			take_receipt(writer, feed, receipt, now_ms);
	}
	advance(writer);
}

void
writer_continue(Writer *writer, uint64_t process)
{
	for (unsigned i = 0; i < writer->feeds->len; i++)
		if (get_feed(writer, i)->process == process)
			send_more(writer, get_feed(writer, i));
}

void
writer_rewind(Writer *writer, uint64_t process)
{
	for (unsigned i = 0; i < writer->feeds->len; i++)
		if (get_feed(writer, i)->process == process)
			get_feed(writer, i)->sent = get_feed(writer, i)->confirmed;
}

void
writer_renew(Writer *writer, int64_t now_ms)
{
	start_clocks(writer, now_ms);
	for (unsigned i = 0; i < writer->feeds->len; i++)
		set_state(get_feed(writer, i), FEED_DETACHED);
}

static bool
is_silent(const Writer *writer, const Feed *feed, int64_t now_ms)
{
	return owes_receipt(writer, feed) &&
	       now_ms - feed->moved_ms >= writer->config.ack_timeout_ms;
}

uint64_t
writer_get_lag(const Writer *writer, int64_t now_ms)
{
	uint64_t lag[FEED_FOLLOWING + 1] = {0}, silent_lag = 0;
	bool     answers[FEED_FOLLOWING + 1] = {false};

	for (unsigned i = 0; i < writer->feeds->len; i++) {
		const Feed *feed = get_feed(writer, i);

		if (!is_silent(writer, feed, now_ms)) {
			answers[feed->state] = true;
			lag[feed->state] = MAX(lag[feed->state], writer->end - feed->confirmed);
		} else if (feed->state != FEED_DETACHED &&
		           now_ms - feed->moved_ms < AWAITED_FOR * writer->config.ack_timeout_ms) {
			silent_lag = MAX(silent_lag, writer->end - feed->confirmed);
		}
	}
	if (answers[FEED_COPYING])
		return lag[FEED_COPYING];
	return answers[FEED_FOLLOWING] ? lag[FEED_FOLLOWING] : silent_lag;
}

unsigned
writer_count_following(const Writer *writer, int64_t now_ms)
{
	unsigned n = 0;

	for (unsigned i = 0; i < writer->feeds->len; i++)
		n += get_feed(writer, i)->state == FEED_FOLLOWING &&
		     !is_silent(writer, get_feed(writer, i), now_ms);
	return n;
}

bool
writer_has_feed(const Writer *writer, uint64_t disk)
{
	return find_feed(writer, disk) != NULL;
}

bool
writer_may_list(const Writer *writer, uint64_t disk)
{
	const Feed *feed = find_feed(writer, disk);

	return feed != NULL && feed->state == FEED_FOLLOWING &&
	       feed->confirmed >= writer->released && feed->confirmed_in == writer->epoch;
}

int64_t
writer_get_silence_ms(const Writer *writer, uint64_t disk, int64_t now_ms)
{
	const Feed *feed = find_feed(writer, disk);

	return feed != NULL && owes_receipt(writer, feed) ? now_ms - feed->moved_ms : 0;
}

uint64_t
writer_get_obstacle(const Writer *writer, int64_t now_ms)
{
	uint64_t incomplete = 0;

	for (unsigned i = 0; i < writer->feeds->len; i++) {
		const Feed *feed = get_feed(writer, i);

		if (!is_required(writer, feed))
			continue;
		if (writer_get_silence_ms(writer, feed->disk, now_ms) >=
		    writer->config.ack_timeout_ms)
			return feed->disk;
		if (feed->state != FEED_FOLLOWING)
			incomplete = feed->disk;
	}
	return incomplete;
}
