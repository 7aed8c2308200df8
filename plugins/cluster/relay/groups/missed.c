/* SPDX-License-Identifier: Apache-2.0 */
/* missed.c - gives a shared group the kept messages from times without a known member */
#include "relay/groups/missed.h"

#include <vibemq/group.h>
#include <vibemq/hash.h>
#include <vibemq/loop.h>

/* A walk takes about a tenth of the pause that follows it. */
#define MESSAGES_PER_PAUSE_MS 100
#define BYTES_PER_MESSAGE     1024

/* A position counts the messages that the spool has ever had before one. */
typedef struct {
	uint64_t served;      /* it has all messages before this position */
	bool     has_members; /* on the peer that has told of it last */
} Known;

struct Missed {
	VmqHost     *host;
	const Spool *kept;
	size_t       max_messages, max_bytes; /* for one walk */
	VmqAddr      sink;
	uint64_t     end;   /* the position of the next message; 0 until missed_start() */
	GHashTable  *known; /* name -> Known */
	GHashTable  *due;   /* a set of Known, for missed_give() */
	int64_t      rested_ms;
};

typedef struct {
	Missed  *missed;
	VmqMsg  *msg;
	uint64_t position;
	size_t   n_messages, n_bytes; /* given in this walk */
} Offer;

static void
write_name(const Missed *missed, const char *group)
{
	VmqGrant grant = {.qos = 2, .flags = VMQ_GRANT_RELAY | VMQ_GRANT_RETAIN_AS_PUBLISHED};

	if (!vmq_addr_is_none(missed->sink))
		vmq_subscribe(missed->sink, group + 1, &grant);
}

static Known *
know(Missed *missed, const char *group)
{
	Known *known = g_hash_table_lookup(missed->known, group);

	if (known == NULL) {
		known = g_new0(Known, 1);
		g_hash_table_insert(missed->known, g_strdup(group), known);
		write_name(missed, group);
	}
	return known;
}

void
missed_note_local(Missed *missed, const char *group)
{
	if (missed != NULL)
		know(missed, group);
}

void
missed_note_remote(Missed *missed, const char *group, bool has_members)
{
	if (missed == NULL)
		return;

	Known *known = know(missed, group);

	known->has_members = has_members;
	if (has_members && known->served < missed->end)
		g_hash_table_add(missed->due, known);
}

/* A group that is due gets it behind the older ones. */
static bool
takes_latest(const char *group, void *data)
{
	Missed *missed = data;
	Known  *known = know(missed, group);

	if (g_hash_table_contains(missed->due, known))
		return false;
	known->served = missed->end;
	return true;
}

void
missed_offer(Missed *missed, VmqMsg *msg)
{
	vmq_group_deliver_new_if(missed->host, msg, takes_latest, missed);
}

static bool
takes_kept(const char *group, void *data)
{
	Offer *offer = data;
	Known *known = know(offer->missed, group);

	if (offer->position < known->served)
		return false;
	known->served = offer->position + 1;
	offer->n_messages++;
	offer->n_bytes += vmq_msg_get_payload(offer->msg).size;
	return true;
}

void
missed_give(Missed *missed)
{
	if (missed == NULL || g_hash_table_size(missed->due) == 0)
		return;

	g_autofree Known **due = (Known **) g_hash_table_get_keys_as_array(missed->due, NULL);
	uint64_t first = missed->end - spool_get_length(missed->kept), from = missed->end, number;

	for (unsigned i = 0; due[i] != NULL; i++)
		from = MIN(from, due[i]->served);
	from = MAX(from, first);

	Offer offer = {.missed = missed, .position = from};

	for (; offer.position < missed->end && offer.n_messages <= missed->max_messages &&
	       offer.n_bytes <= missed->max_bytes;
	     offer.position++) {
		offer.msg = spool_get_message(missed->kept, (unsigned) (offer.position - first),
		                              &number);
		vmq_group_deliver_new_if(missed->host, offer.msg, takes_kept, &offer);
	}
	for (unsigned i = 0; due[i] != NULL; i++)
		if (due[i]->has_members) /* else it may have been offered nothing */
			due[i]->served = MAX(due[i]->served, offer.position);
	if (offer.position == missed->end)
		g_hash_table_remove_all(missed->due);

	uint64_t work =
		offer.position - from + offer.n_messages + offer.n_bytes / BYTES_PER_MESSAGE;

	missed->rested_ms = vmq_now_ms() + (int64_t) (work / MESSAGES_PER_PAUSE_MS);
}

bool
missed_is_due(const Missed *missed)
{
	return g_hash_table_size(missed->due) > 0;
}

void
missed_give_if_rested(Missed *missed)
{
	if (missed != NULL && vmq_now_ms() >= missed->rested_ms)
		missed_give(missed);
}

void
missed_count(Missed *missed)
{
	missed->end++;
}

void
missed_restore(Missed *missed, const char *filter)
{
	g_autofree char *group = g_strconcat("$", filter, NULL);

	if (g_str_has_prefix(group, "$share/"))
		know(missed, group);
}

void
missed_start(Missed *missed, VmqAddr sink)
{
	GHashTableIter iter;
	gpointer       group, known;

	missed->end = spool_get_length(missed->kept);
	missed->sink = sink;
	g_hash_table_iter_init(&iter, missed->known);
	while (g_hash_table_iter_next(&iter, &group, &known)) {
		((Known *) known)->served = missed->end;
		write_name(missed, group);
	}
}

Missed *
missed_new(const Cluster *cluster, const Spool *kept)
{
	Missed *missed = g_new0(Missed, 1);

	missed->host = cluster->host;
	missed->max_messages = cluster->max_spool_messages;
	missed->max_bytes = cluster->max_spool_bytes;
	missed->kept = kept;
	missed->known = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
	missed->due = g_hash_table_new(NULL, NULL);
	return missed;
}

void
missed_free(Missed *missed)
{
	g_hash_table_unref(missed->known);
	g_hash_table_unref(missed->due);
	g_free(missed);
}
