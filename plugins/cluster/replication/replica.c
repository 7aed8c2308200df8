/* SPDX-License-Identifier: Apache-2.0 */
/* replica.c - the receiving end of replication: this node's copy of one journal */
#include "replication/replica.h"

/* After this many new bytes, a sync starts even if one is pending, so the writer sees progress. */
#define STEP_BYTES (UINT64_C(1) << 20)

typedef enum { STREAM_NONE, STREAM_BUILDING, STREAM_WHOLE } StreamState;

/* This records how far a stream had been received when a sync began. */
typedef struct {
	uint64_t stream, position;
	bool     is_whole;
} Progress;

struct Replica {
	const ReplicaHost *host;
	uint64_t           journal, epoch;
	bool               has_copy, is_witnessed;
	StreamState        state;
	uint64_t           writer, stream, received;
	GQueue             syncs; /* a Progress for each pending sync, the oldest first */
	Progress           synced;
	bool               has_told_gap;
	int64_t            fed_ms;
};

static void
set_state(Replica *replica, StreamState next)
{
	g_assert(next != STREAM_WHOLE || replica->state == STREAM_BUILDING);
	replica->state = next;
	replica->has_copy = replica->has_copy || next == STREAM_WHOLE;
	replica->is_witnessed = replica->is_witnessed || next == STREAM_WHOLE;
}

/* Tells the writer how much is synced. We must then keep the copy until the epoch has risen. */
static void
send_receipt(Replica *replica, const MapJournal *entry, bool has_gap)
{
	if (replica->state == STREAM_NONE || entry == NULL || entry->writer != replica->writer)
		return;

	StreamReceipt receipt = {replica->journal,
	                         entry->epoch,
	                         replica->stream,
	                         replica->received,
	                         replica->synced.position,
	                         replica->synced.is_whole,
	                         has_gap};

	replica->epoch = entry->epoch;
	replica->host->send(replica->host->send_data, replica->writer, &receipt);
}

static void
sync_more(Replica *replica)
{
	const Progress *last = g_queue_peek_tail(&replica->syncs);
	Progress        next = {replica->stream, replica->received, replica->state == STREAM_WHOLE};
	uint64_t        asked = last != NULL && last->stream == next.stream ? last->position
	                                                                    : replica->synced.position;

	if (replica->state == STREAM_NONE ||
	    next.position - asked < (last != NULL ? STEP_BYTES : 1))
		return;
	g_queue_push_tail(&replica->syncs, g_memdup2(&next, sizeof(next)));
	replica->host->disk->sync(replica->host->disk_data, replica->journal);
}

static void
begin_stream(Replica *replica, uint64_t process, const StreamPart *part)
{
	set_state(replica, STREAM_BUILDING);
	replica->writer = process;
	replica->stream = part->stream;
	replica->received = part->start;
	replica->synced = (Progress){part->stream, part->start, false};
	replica->has_told_gap = false;
	replica->host->disk->begin(replica->host->disk_data, replica->journal);
}

static void
add_units(Replica *replica, const StreamPart *part)
{
	const ReplicaHost *host = replica->host;
	ReplicaProgress progress = host->disk->add(host->disk_data, replica->journal, part->units);

	if (progress == REPLICA_UNREADABLE) {
		set_state(replica, STREAM_NONE);
		return;
	}
	replica->received = part->end;
	replica->has_told_gap = false;
	if (progress == REPLICA_COMPLETE && replica->state == STREAM_BUILDING) {
		set_state(replica, STREAM_WHOLE);
		host->disk->replace(host->disk_data, replica->journal);
	}
	sync_more(replica);
}

void
replica_receive(Replica *replica, const MapJournal *entry, uint64_t process, const StreamPart *part,
                int64_t now_ms)
{
	bool is_probe = part->units.size == 0;

	if (part->epoch != entry->epoch || process != entry->writer)
		return;
	if (part->stream > replica->stream)
		begin_stream(replica, process, part);
	if (part->stream != replica->stream || replica->state == STREAM_NONE)
		return;
	replica->epoch = entry->epoch;
	replica->fed_ms = now_ms;
	if (is_probe) {
		send_receipt(replica, entry, part->begin > replica->received);
	} else if (part->begin == replica->received) {
		add_units(replica, part);
	} else if (part->begin > replica->received && !replica->has_told_gap) {
		replica->has_told_gap = true;
		send_receipt(replica, entry, true);
	}
}

void
replica_synced(Replica *replica, const MapJournal *entry)
{
	g_autofree Progress *done = g_queue_pop_head(&replica->syncs);

	g_assert(done != NULL);
	if (done->stream == replica->stream) {
		replica->synced = *done;
		send_receipt(replica, entry, false);
	}
	sync_more(replica);
}

bool
replica_end_stream(Replica *replica)
{
	if (replica->state != STREAM_WHOLE || replica_is_syncing(replica))
		return false;
	set_state(replica, STREAM_NONE);
	return true;
}

/* To ask for a new stream, we send the writer a receipt with `has_gap` set and `synced` 0. */
void
replica_request_renewal(Replica *replica, const MapJournal *entry)
{
	if (replica->state != STREAM_WHOLE || entry == NULL || entry->writer != replica->writer)
		return;

	StreamReceipt receipt = {replica->journal, entry->epoch, replica->stream, replica->received,
	                         .has_gap = true};

	replica->host->send(replica->host->send_data, replica->writer, &receipt);
}

void
replica_fail(Replica *replica)
{
	g_autofree Progress *failed = g_queue_pop_head(&replica->syncs);

	g_assert(failed != NULL);
	if (failed->stream == replica->stream)
		set_state(replica, STREAM_NONE);
	sync_more(replica);
}

void
replica_take_over(Replica *replica, uint64_t epoch, int64_t now_ms)
{
	set_state(replica, STREAM_NONE);
	replica->has_copy = replica->is_witnessed = true;
	replica->epoch = epoch;
	replica->fed_ms = now_ms;
}

Replica *
replica_new(uint64_t journal, bool has_copy, uint64_t epoch, const ReplicaHost *host,
            int64_t now_ms)
{
	Replica *replica = g_new0(Replica, 1);

	replica->host = host;
	replica->journal = journal;
	replica->has_copy = has_copy;
	replica->epoch = epoch;
	replica->fed_ms = now_ms;
	return replica;
}

void
replica_free(Replica *replica)
{
	if (replica != NULL)
		g_queue_clear_full(&replica->syncs, g_free);
	g_free(replica);
}

bool
replica_is_witnessed(const Replica *replica)
{
	return replica->is_witnessed;
}

bool
replica_has_copy(const Replica *replica)
{
	return replica->has_copy;
}

bool
replica_is_syncing(const Replica *replica)
{
	return replica->syncs.length > 0;
}

uint64_t
replica_get_epoch(const Replica *replica)
{
	return replica->epoch;
}

int64_t
replica_get_fed_ms(const Replica *replica)
{
	return replica->fed_ms;
}
