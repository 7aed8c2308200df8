/* SPDX-License-Identifier: Apache-2.0 */
/* copies.c - this node has copies of the journals of other nodes */
#include "copies.h"

#include "peer.h"

#define LOG_INTERVAL_MS 60000

/* If clocks differ by so much, there is a warning. */
#define CLOCK_DIFFERENCE_S 5

/* What this node has of one peer. */
typedef struct {
	VmqJournalCopy *whole;  /* the last copy that was complete, or NULL */
	GBytes         *packed; /* the same when the peer has asked for it, else NULL */
	bool            is_packing;
	uint64_t        version; /* of `packed` */
	VmqJournalCopy *next; /* it is not complete yet; NULL: `whole` grows */
	uint64_t        stream, end;
	bool            must_answer;
	bool            is_broken;   /* the rest of this stream is ignored */
	bool            is_outdated; /* another node has a later copy */
} Copy;

typedef struct Packing Packing;

struct Copies {
	Cluster    *cluster;
	GHashTable *of_peers; /* name -> Copy */
	GPtrArray  *packings;
	bool        will_answer;
	VmqCounter  n_whole;
};

static bool
has_whole(const Copy *copy)
{
	return copy != NULL && (copy->whole != NULL || copy->packed != NULL || copy->is_packing);
}

static void
free_now(void *data)
{
	vmq_journal_copy_free(data);
}

static void
ignore(void *data)
{
	(void) data;
}

/* That may take seconds. */
static void
free_later(VmqJournalCopy *copy)
{
	if (copy != NULL)
		vmq_offload(free_now, ignore, copy);
}

static void
free_whole(Copy *copy)
{
	free_later(g_steal_pointer(&copy->whole));
	g_clear_pointer(&copy->packed, g_bytes_unref);
}

static void
copy_free(void *data)
{
	Copy *copy = data;

	free_whole(copy);
	free_later(copy->next);
	g_free(copy);
}

/* ---- answers: one for all that has arrived in a turn ---- */

static void
answer(const Copies *copies, const char *name, const Copy *copy)
{
	const Peer *peer = g_hash_table_lookup(copies->cluster->peers, name);
	Link       *link = peer != NULL ? peer_get_private_link(peer) : NULL;
	g_autoptr(GByteArray) frame = g_byte_array_new();

	if (link == NULL)
		return;
	frame_put_copy_state(frame, &(FrameCopy){.stream = copy->stream,
	                                         .end = copy->end,
	                                         .is_complete = copy->next == NULL});
	link_send(link, frame);
}

static void
on_answer(void *data)
{
	Copies        *copies = data;
	GHashTableIter iter;
	gpointer       name, copy;

	copies->will_answer = false;
	g_hash_table_iter_init(&iter, copies->of_peers);
	while (g_hash_table_iter_next(&iter, &name, &copy))
		if (((Copy *) copy)->must_answer) {
			((Copy *) copy)->must_answer = false;
			answer(copies, name, copy);
		}
}

static void
answer_later(Copies *copies, Copy *copy)
{
	copy->must_answer = true;
	if (!copies->will_answer)
		vmq_invoke(0, on_answer, copies, NULL);
	copies->will_answer = true;
}

/* ---- units ---- */

static Copy *
find_or_add(Copies *copies, const char *peer)
{
	Copy *copy = g_hash_table_lookup(copies->of_peers, peer);

	if (copy == NULL) {
		copy = g_new0(Copy, 1);
		g_hash_table_insert(copies->of_peers, g_strdup(peer), copy);
	}
	return copy;
}

/*
 * The number of a stream is the time at which it has begun, on the clock of the peer. The times in journals and in
 * sessions that move are those of the node that has written them.
 */
static void
check_clock(const char *peer, uint64_t stream)
{
	int64_t ahead_s = ((int64_t) stream - g_get_real_time()) / G_USEC_PER_SEC;

	if (ABS(ahead_s) >= CLOCK_DIFFERENCE_S)
		vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
		                 "the clock of peer %s is %" G_GINT64_FORMAT
		                 " s %s that of this node: sessions and messages that change "
		                 "nodes can expire at the wrong time, and so can delays of wills",
		                 peer, ABS(ahead_s), ahead_s > 0 ? "ahead of" : "behind");
}

static void
begin_stream(Copy *copy, uint64_t stream)
{
	free_later(copy->next);
	copy->next = vmq_journal_copy_new();
	copy->stream = stream;
	copy->end = 0;
	copy->is_broken = false;
}

static void
set_whole(Copies *copies, Copy *copy, VmqJournalCopy *whole)
{
	if (!has_whole(copy))
		vmq_counter_add(copies->n_whole, 1);
	free_whole(copy);
	copy->is_packing = copy->is_outdated = false;
	copy->whole = whole;
}

static void
check_complete(Copies *copies, const char *peer, Copy *copy)
{
	if (copy->next == NULL || !vmq_journal_copy_is_complete(copy->next))
		return;
	set_whole(copies, copy, g_steal_pointer(&copy->next));
	vmq_info("cluster", "the journal of peer %s is copied: %u sessions", peer,
	         vmq_journal_copy_count_sessions(copy->whole));
}

void
copies_receive(Copies *copies, const char *peer, const FrameCopy *part)
{
	Copy *copy = find_or_add(copies, peer);

	if (part->units.size == 0) { /* this stream goes to another node */
		copy->is_outdated |= part->stream > copy->stream;
		return;
	}
	/* If the peer's clock was set back, it learns of its later stream by the answer. */
	answer_later(copies, copy);
	if (part->stream < copy->stream)
		return;
	if (part->stream > copy->stream) {
		check_clock(peer, part->stream);
		begin_stream(copy, part->stream);
	}
	if (copy->is_broken || (copy->next == NULL && copy->whole == NULL))
		return;
	if (!vmq_journal_copy_add(copy->next != NULL ? copy->next : copy->whole, part->units)) {
		copy->is_broken = true;
		vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
		                 "the journal of peer %s cannot be copied: it has a later version "
		                 "of vibemqd than this node",
		                 peer);
		return;
	}
	check_complete(copies, peer, copy);
	copy->end = part->end;
}

void
copies_answer_again(Copies *copies, const char *peer)
{
	Copy *copy = g_hash_table_lookup(copies->of_peers, peer);

	if (copy != NULL && copy->stream != 0)
		answer_later(copies, copy);
}

void
copies_add(Copies *copies, const char *node, VmqJournalCopy *whole)
{
	Copy *copy = find_or_add(copies, node);

	if (has_whole(copy) &&
	    vmq_journal_copy_get_version(whole) <= copies_get_state(copies, node).end) {
		free_later(whole);
		return;
	}
	set_whole(copies, copy, whole);
	copy->is_broken = true; /* the rest of an older stream does not belong to it */
}

void
copies_empty(Copies *copies, const char *node)
{
	Copy *copy = find_or_add(copies, node);

	if (has_whole(copy) && !copy->is_outdated && copy->end > 0)
		return; /* the stand-in has already sent a newer copy */
	set_whole(copies, copy, vmq_journal_copy_new_empty());
}

void
copies_forget(Copies *copies, const char *peer)
{
	const Copy *copy = g_hash_table_lookup(copies->of_peers, peer);

	if (has_whole(copy))
		vmq_counter_add(copies->n_whole, -1);
	g_hash_table_remove(copies->of_peers, peer);
}

/* ---- a node asks for its copy ---- */

FrameCopy
copies_get_state(const Copies *copies, const char *node)
{
	const Copy *copy = g_hash_table_lookup(copies->of_peers, node);

	if (!has_whole(copy))
		return (FrameCopy){0};
	return (FrameCopy){.stream = copy->is_outdated,
	                   .end = copy->whole != NULL ? vmq_journal_copy_get_version(copy->whole)
	                                              : copy->version,
	                   .is_complete = true};
}

struct Packing {
	Copies          *copies; /* NULL: this node stops */
	char            *node;
	uint64_t         version;
	VmqJournalCopy  *copy;
	GBytes          *units;
	CopiesPackedFunc func;
	void            *data;
};

/* On another thread. */
static void
pack(void *data)
{
	Packing *packing = data;

	packing->units = vmq_journal_copy_pack(packing->copy);
	vmq_journal_copy_free(packing->copy);
}

static void
on_packed(void *data)
{
	Packing *packing = data;
	Copies  *copies = packing->copies;
	Copy *copy = copies != NULL ? g_hash_table_lookup(copies->of_peers, packing->node) : NULL;

	if (copies != NULL)
		g_ptr_array_remove_fast(copies->packings, packing);

	if (copy != NULL && copy->is_packing && copy->version == packing->version) {
		copy->is_packing = false;
		copy->packed = g_bytes_ref(packing->units);
		packing->func(packing->node, packing->units, packing->data);
	}
	g_bytes_unref(packing->units);
	g_free(packing->node);
	g_free(packing);
}

void
copies_pack(Copies *copies, const char *node, CopiesPackedFunc func, void *data)
{
	Copy    *copy = g_hash_table_lookup(copies->of_peers, node);
	Packing *packing;

	if (copy != NULL && copy->packed != NULL)
		func(node, copy->packed, data);
	if (copy == NULL || copy->whole == NULL)
		return;
	copy->version = vmq_journal_copy_get_version(copy->whole);
	packing = g_new0(Packing, 1);
	*packing = (Packing){.copies = copies,
	                     .node = g_strdup(node),
	                     .version = copy->version,
	                     .copy = g_steal_pointer(&copy->whole),
	                     .func = func,
	                     .data = data};
	copy->is_packing = true;
	g_ptr_array_add(copies->packings, packing);
	vmq_offload(pack, on_packed, packing);
}

/* ---- life ---- */

Copies *
copies_new(Cluster *cluster)
{
	Copies *copies = g_new0(Copies, 1);

	copies->cluster = cluster;
	copies->packings = g_ptr_array_new();
	copies->of_peers = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, copy_free);
	copies->n_whole = vmq_counter_register("vibemq_cluster_copies",
	                                       "Nodes of whose journals this node has a copy");
	return copies;
}

void
copies_free(Copies *copies)
{
	if (copies == NULL)
		return;
	for (guint i = 0; i < copies->packings->len; i++)
		((Packing *) copies->packings->pdata[i])->copies = NULL;
	g_ptr_array_unref(copies->packings);
	g_hash_table_unref(copies->of_peers);
	g_free(copies);
}
