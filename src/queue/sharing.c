/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sharing.c - lets many queues share one segment, so that a broadcast is on disk only once
 *
 * A *broadcast* is a message that many queues wait for. Queues are *sealed* (written to segment
 * files) in *pieces*, which are runs of deliveries. A file is *listed* while the table below
 * records its messages. Another queue can then *join* it: refer to a range of it instead of writing
 * a copy. A *filler* is a short piece of a queue's own messages before a run of broadcasts.
 * sharing.h has the details.
 */
#include "queue/sharing.h"

#include "base/hash.h"
#include "core/storage/durable.h"
#include "queue/cache.h"
#include "queue/owner.h"
#include "run/lock.h"
#include "segment/block.h"
#include "segment/file.h"

/* A run of broadcasts gets its own piece if a copy for each queue would add up to this size. */
#define WORTH_A_CUT_BYTES (UINT64_C(1) << 20)

#define FILLER_BYTES (UINT64_C(16) << 10)

/* A search for a file to join tries at most this many of the newest files with the message. */
#define MAX_CANDIDATES 32

/*
 * The table may have one row for this many bytes of cache_get_threshold(). That limits it to about
 * an eighth of the memory budget for queues.
 */
#define BYTES_PER_ROW 128

/* A Row describes one delivery in a listed file. */
typedef struct Row {
	/* This is the message's ID. It comes first, as it is the key of `table.rows`. */
	uint64_t name;

	uint64_t        ids; /* These are the Subscription Identifiers, from digest_ids(). */
	struct Row     *older, *newer; /* These link the rows that have the same message. */
	struct Listing *listing;
	uint32_t        offset; /* The delivery's block begins at this offset in the file. */
	uint8_t         qos;
	bool            retain, ends_piece;
} Row;

typedef struct Listing {
	GList        link; /* This is the entry in `table.listings`. */
	struct File *file;
	GPtrArray   *pieces; /* Each element is the array of Row for one piece, in file order. */
	uint32_t     n_rows;

	/* This many queues waited for the file's first message. It is 1 for a file of fillers. */
	unsigned n_queues;

	int64_t shift_ms;
	bool    is_safe;
} Listing;

typedef struct File {
	VmqSegmentName name; /* The name comes first, as it is the key of `table.files`. */
	unsigned       n_holders;
	Listing       *listing; /* This is NULL if the file is not listed, and cannot be joined. */
} File;

/* The hash tables exist while there are files. */
static struct {
	Lock        lock;
	GHashTable *files;
	GHashTable *rows;     /* This maps a message's ID to its newest Row. */
	GQueue      listings; /* The oldest Listing comes first, and is evicted first. */
	uint64_t    n_rows;
} table = {.lock = LOCK_INIT};

/*
 * An interned message, which is kept for sessions to share, counts as a broadcast even with few
 * references. Sessions that move here from another node arrive one by one, so the first of them
 * would otherwise not share its file with the rest (session/moves/loan.h).
 */
unsigned
sharing_count_queues(const VmqMsg *msg)
{
	unsigned refs = (unsigned) g_atomic_int_get(&msg->refs);

	return refs >= SHARING_LEAST_REFS || msg->is_interned ? refs : 1;
}

/* ---- the table; the caller holds the lock ---- */

static File *
find_file(const VmqSegmentName *name)
{
	return table.files != NULL ? g_hash_table_lookup(table.files, name) : NULL;
}

static Row *
find_row(const VmqMsg *msg)
{
	uint64_t name = msg->name;

	return table.n_rows > 0 ? g_hash_table_lookup(table.rows, &name) : NULL;
}

static guint
hash_row(gconstpointer name)
{
	return (guint) hash_bytes((VmqBytes){name, sizeof(uint64_t)});
}

static File *
hold(const VmqSegmentName *name)
{
	File *file = find_file(name);

	if (table.files == NULL) {
		table.files =
			g_hash_table_new_full(segment_name_hash, segment_name_equal, g_free, NULL);
		table.rows = g_hash_table_new(hash_row, g_int64_equal);
	}
	if (file == NULL) {
		file = g_memdup2(&(File){.name = *name}, sizeof(File));
		g_hash_table_add(table.files, file);
	}
	file->n_holders++;
	return file;
}

static void
remove_row(const Row *row)
{
	if (row->older != NULL)
		row->older->newer = row->newer;
	if (row->newer != NULL)
		row->newer->older = row->older;
	else if (row->older != NULL)
		g_hash_table_add(table.rows, row->older);
	else
		g_hash_table_remove(table.rows, row);
}

static void
unlist(File *file)
{
	Listing *listing = g_steal_pointer(&file->listing);

	for (guint i = 0; i < listing->pieces->len; i++) {
		const Row *row = listing->pieces->pdata[i];

		do
			remove_row(row);
		while (!row++->ends_piece);
	}
	table.n_rows -= listing->n_rows;
	g_queue_unlink(&table.listings, &listing->link);
	g_ptr_array_unref(listing->pieces);
	g_free(listing);
}

static void
list_file(File *file, unsigned n_queues, int64_t shift_ms)
{
	Listing *listing = file->listing = g_new(Listing, 1);

	while (table.n_rows > cache_get_threshold() / BYTES_PER_ROW)
		unlist(((Listing *) table.listings.head->data)->file);
	*listing = (Listing){.link.data = listing,
	                     .file = file,
	                     .pieces = g_ptr_array_new_with_free_func(g_free),
	                     .n_queues = n_queues,
	                     .shift_ms = shift_ms};
	g_queue_push_tail_link(&table.listings, &listing->link);
}

/* ---- comparing a queue with the table; the caller holds the lock ---- */

/* Returns the index of the first sealable delivery from `i` on, or else the end index. */
static uint32_t
skip(const Tail *tail, uint32_t i)
{
	while (i < tail->resident->n && !seal_accepts(resident_at(tail->resident, i), false))
		i++;
	return i;
}

/*
 * Returns the Subscription Identifier, or 0 if there is none. For several, returns their hash with
 * the top bit set.
 */
static uint64_t
digest_ids(const Delivery *delivery)
{
	VmqBytes ids = {(const uint8_t *) delivery_ids(delivery),
	                delivery->n_ids * sizeof(uint32_t)};

	if (delivery->n_ids > 1)
		return hash_bytes(ids) | UINT64_C(1) << 63;
	return delivery->n_ids == 1 ? delivery->id : 0;
}

static void
list_piece(Listing *listing, const Tail *tail, const Piece *piece)
{
	Row *rows = g_new(Row, piece->end - piece->first), *row = rows;

	for (uint32_t i = piece->first; i < piece->end; i = skip(tail, i + 1), row++) {
		const Delivery *delivery = resident_at(tail->resident, i);

		*row = (Row){.name = durable_name(delivery->msg),
		             .ids = digest_ids(delivery),
		             .listing = listing,
		             .qos = delivery->qos,
		             .retain = delivery->retain};
		row->older = g_hash_table_lookup(table.rows, row);
		if (row->older != NULL)
			row->older->newer = row;
		g_hash_table_add(table.rows, row);
		listing->n_rows++;
		table.n_rows++;
	}
	row[-1].ends_piece = true;
	g_ptr_array_add(listing->pieces, rows);
}

/*
 * Estimates how many queues share a message. Each queue that joins a file drops its reference, so
 * the count from when the file was listed is used if it is higher.
 */
static unsigned
count_queues(const VmqMsg *msg)
{
	const Row *row = find_row(msg);

	return MAX(sharing_count_queues(msg), row != NULL ? row->listing->n_queues : 1);
}

/* A Range is a run of deliveries that a queue has in common with a file. */
typedef struct {
	const Row *row; /* This is the first matching row, or NULL if nothing matches. */
	uint32_t   end; /* This is the index in the queue just after the run. */
	uint32_t   own_id;
	uint64_t   bytes;
	bool       ends_piece;
} Range;

static Range
compare(const Tail *tail, uint32_t i, const Row *row)
{
	uint64_t ids = digest_ids(resident_at(tail->resident, i));
	Range    range = {row, i,
	                  .own_id = ids != row->ids && ids < UINT32_MAX ? (uint32_t) ids + 1 : 0};

	for (; range.end < tail->resident->n && !range.ends_piece; row++) {
		const Delivery *delivery = resident_at(tail->resident, range.end);

		if (delivery->msg->name != row->name || delivery->qos != row->qos ||
		    delivery->retain != row->retain ||
		    digest_ids(delivery) != (range.own_id != 0 ? ids : row->ids))
			break;
		range.bytes += delivery_bytes(delivery);
		range.ends_piece = row->ends_piece;
		range.end = skip(tail, range.end + 1);
	}
	return range;
}

/*
 * Returns the longest range that begins at index `i`, among the files that the queue does not refer
 * to yet.
 */
static Range
find_range(const Tail *tail, uint32_t i)
{
	const Row *row = find_row(resident_at(tail->resident, i)->msg);
	Range      best = {.end = i};

	for (unsigned n = 0; row != NULL && n < MAX_CANDIDATES; row = row->older, n++) {
		if (tail->names != NULL &&
		    g_hash_table_contains(tail->names, &row->listing->file->name))
			continue;

		Range range = compare(tail, i, row);

		if (range.bytes > best.bytes)
			best = range;
	}
	return best;
}

static bool
is_worth_a_cut(uint64_t bytes, uint64_t bytes_of_all)
{
	return bytes >= QUEUE_SEAL_LEAST_BYTES && bytes_of_all >= WORTH_A_CUT_BYTES;
}

/*
 * Returns whether the current piece should end, so that the broadcast at `i` begins a new one. That
 * takes a long enough run of broadcasts from `i` on. If the current piece has only broadcasts, too
 * (`is_behind_broadcasts`), the run must also be in a file that can be joined. After false, `*next`
 * is the next index that is worth testing.
 */
static bool
begins_piece(const Tail *tail, uint32_t i, bool is_behind_broadcasts, uint32_t *next)
{
	uint64_t bytes = 0, bytes_of_all = 0;

	if (is_behind_broadcasts) {
		Range range = find_range(tail, i);

		*next = range.end;
		return range.row != NULL &&
		       is_worth_a_cut(range.bytes, range.bytes * range.row->listing->n_queues);
	}
	for (*next = i; *next < tail->resident->n && !is_worth_a_cut(bytes, bytes_of_all);
	     *next = skip(tail, *next + 1)) {
		const Delivery *delivery = resident_at(tail->resident, *next);
		uint64_t        n_queues = count_queues(delivery->msg);

		if (n_queues == 1)
			break;
		bytes += delivery_bytes(delivery);
		bytes_of_all += n_queues * delivery_bytes(delivery);
	}
	return is_worth_a_cut(bytes, bytes_of_all);
}

static Piece
plan_file(const Tail *tail, uint32_t first, uint64_t most_bytes)
{
	Piece    piece = {PIECE_BROADCAST, first, first};
	uint32_t next = first + 1;

	for (; piece.end < tail->resident->n && piece.bytes < most_bytes;
	     piece.end = skip(tail, piece.end + 1)) {
		const Delivery *delivery = resident_at(tail->resident, piece.end);
		bool            is_broadcast = count_queues(delivery->msg) > 1;
		bool            has_only_broadcasts = piece.kind == PIECE_BROADCAST;

		if (!is_broadcast && has_only_broadcasts && piece.bytes >= QUEUE_SEAL_LEAST_BYTES)
			break;
		if (is_broadcast && piece.end >= next &&
		    begins_piece(tail, piece.end, has_only_broadcasts, &next)) {
			if (!has_only_broadcasts && piece.bytes < FILLER_BYTES)
				piece.kind = PIECE_FILLER;
			break;
		}
		if (is_broadcast) {
			piece.broadcast_bytes += delivery_bytes(delivery);
		} else {
			piece.kind = PIECE_OWN;
			next = 0;
		}
		piece.bytes += delivery_bytes(delivery);
	}
	return piece;
}

/* Returns how many deliveries precede this row in its block. A reader has to skip them. */
static uint32_t
count_skipped(const Row *row)
{
	const GPtrArray *pieces = row->listing->pieces;
	uint32_t         n = 0;

	for (guint i = 0;; i++)
		for (const Row *other = pieces->pdata[i];; other++) {
			if (other == row)
				return n;
			n += other->offset == row->offset;
			if (other->ends_piece)
				break;
		}
}

/*
 * Referring to a short range costs more than writing it again. So a range is joined only if it is
 * long enough, or reaches the end of its piece in the file.
 */
static bool
is_worth_joining(const Range *range)
{
	return range->ends_piece || range->bytes >= QUEUE_SEAL_LEAST_BYTES;
}

static Piece
plan_join(uint32_t first, const Range *range)
{
	const Listing *listing = range->row->listing;

	if (!listing->is_safe)
		return (Piece){PIECE_COMING};
	return (Piece){PIECE_WRITTEN,
	               first,
	               range->end,
	               range->bytes,
	               listing->n_queues > 1 ? range->bytes : 0,
	               {.name = hold(&listing->file->name)->name,
	                .offset = range->row->offset,
	                .n_skipped = count_skipped(range->row),
	                .shift_ms = listing->shift_ms,
	                .own_id = range->own_id}};
}

/*
 * Chooses a piece of a shared subscription group's queue. Such a file is never shared, because each
 * of its records contains the group's name.
 */
static Piece
plan_jobs(const Tail *tail, uint64_t most_bytes)
{
	Piece piece = {PIECE_OWN};

	for (; piece.end < tail->resident->n && piece.bytes < most_bytes; piece.end++)
		if (seal_accepts(resident_at(tail->resident, piece.end), true))
			piece.bytes += delivery_bytes(resident_at(tail->resident, piece.end));
	return piece;
}

/* ---- these take the lock ---- */

Piece
sharing_plan(const Tail *tail, uint64_t most_bytes, int64_t shift_ms)
{
	uint32_t first = tail->is_of_group ? 0 : skip(tail, 0);
	Piece    piece;

	lock_take(&table.lock);

	Range range = tail->is_of_group ? (Range){0} : find_range(tail, first);

	if (is_worth_joining(&range)) {
		piece = plan_join(first, &range);
	} else {
		piece = tail->is_of_group ? plan_jobs(tail, most_bytes)
		                          : plan_file(tail, first, most_bytes);
		piece.place.name = segment_name_new();
		piece.place.shift_ms = shift_ms;

		File    *file = hold(&piece.place.name);
		unsigned n_queues = count_queues(resident_at(tail->resident, first)->msg);

		if (piece.kind != PIECE_OWN) {
			list_file(file, piece.kind == PIECE_BROADCAST ? MAX(n_queues, 2) : 1,
			          shift_ms);
			list_piece(file->listing, tail, &piece);
		}
	}
	lock_release(&table.lock);
	return piece;
}

bool
sharing_add_filler(const VmqSegmentName *name, const Tail *tail, uint64_t most_bytes,
                   uint32_t *n_steps, Piece *filler)
{
	*filler = (Piece){PIECE_BROADCAST, .end = skip(tail, 0)};
	lock_take(&table.lock);

	Listing *listing = find_file(name)->listing;

	while (filler->kind == PIECE_BROADCAST && filler->end<tail->resident->n && * n_steps> 0) {
		uint32_t first = filler->end;
		Range    range = find_range(tail, first);

		if (is_worth_joining(&range))
			filler->end = range.end;
		else
			*filler = plan_file(tail, first, most_bytes);
		*n_steps -= MIN(*n_steps, filler->end - first);
	}

	bool is_added = listing != NULL && filler->kind == PIECE_FILLER;

	if (is_added)
		list_piece(listing, tail, filler);
	lock_release(&table.lock);
	return is_added;
}

void
sharing_finish(const VmqSegmentName *name, const uint32_t *offsets)
{
	lock_take(&table.lock);

	File *file = find_file(name);

	if (file->listing != NULL && offsets == NULL)
		unlist(file);
	for (guint i = 0; file->listing != NULL && i < file->listing->pieces->len; i++) {
		Row *row = file->listing->pieces->pdata[i];

		do
			row->offset = *offsets++;
		while (!row++->ends_piece);
		file->listing->is_safe = true;
	}
	lock_release(&table.lock);
}

void
sharing_hold(const VmqSegmentName *name)
{
	lock_take(&table.lock);
	hold(name);
	lock_release(&table.lock);
}

void
sharing_drop(const VmqSegmentName *name)
{
	lock_take(&table.lock);

	File *file = find_file(name);

	if (--file->n_holders == 0) {
		if (file->listing != NULL)
			unlist(file);
		g_hash_table_remove(table.files, file);
	}
	if (g_hash_table_size(table.files) == 0) {
		g_clear_pointer(&table.files, g_hash_table_unref);
		g_clear_pointer(&table.rows, g_hash_table_unref);
	}
	lock_release(&table.lock);
}

unsigned
sharing_count_holders(const VmqSegmentName *name)
{
	lock_take(&table.lock);
	unsigned n = find_file(name)->n_holders;

	lock_release(&table.lock);
	return n;
}
