/* SPDX-License-Identifier: Apache-2.0 */
/* restart.c - with a journal, this node remains the same for its peers when it is started again */
#include "restart.h"

#include "relay/early.h"
#include "relay/groups/groups.h"
#include "relay/retained/tombstones.h"

#include <string.h>

#include <internal/journal_identity.h>

#define SELF_NAME "cluster/self"

/*
 * What the journal notes about this node. Little endian; a stored note may have fewer members.
 * The result of tombstones_get_bytes() follows.
 */
typedef struct {
	uint64_t process, first_number;
} Note;

static void
on_safe(void *data)
{
	Cluster *cluster = data;

	FOR_EACH_PEER (peer, cluster) {
		outbox_send_spool(peer->outbox);
		inbox_on_safe(peer->inbox);
	}
}

void
restart_restore(Cluster *cluster, const VmqKeptSink *kept)
{
	Note note = {0};

	if (g_str_equal(kept->name, EARLY_NAME)) {
		early_restore(cluster->early, kept);
	} else if (g_str_equal(kept->name, GROUPS_NAME)) {
		groups_restore(cluster->groups, kept);
	} else if (g_str_equal(kept->name, SELF_NAME) && kept->note.size >= sizeof(note.process)) {
		memcpy(&note, kept->note.data, MIN(kept->note.size, sizeof(note)));
		cluster->link.process = GUINT64_FROM_LE(note.process);
		cluster->first_number = cluster_number_after(GUINT64_FROM_LE(note.first_number),
		                                             cluster->first_number);
		if (kept->note.size > sizeof(note))
			tombstones_restore(cluster->tombstones,
			                   (VmqBytes){kept->note.data + sizeof(note),
			                              kept->note.size - sizeof(note)});
	}
}

/* It gets no messages. The journal keeps it for its note. */
static const VmqSinkOps self_ops = {0};

void
restart_write_note(const Cluster *cluster)
{
	Note note = {.process = GUINT64_TO_LE(cluster->link.process),
	             .first_number = GUINT64_TO_LE(cluster->first_number)};

	if (vmq_addr_is_none(cluster->self))
		return;

	g_autoptr(GByteArray) bytes = g_byte_array_new();
	VmqBytes given_up = tombstones_get_bytes(cluster->tombstones);

	g_byte_array_append(bytes, (const uint8_t *) &note, sizeof(note));
	g_byte_array_append(bytes, given_up.data, (guint) given_up.size);
	vmq_sink_note(cluster->self, (VmqBytes){bytes->data, bytes->len}, false);
}

void
restart_remember(Cluster *cluster)
{
	if (!vmq_journal_exists())
		return;
	cluster_add_capability(cluster, CLUSTER_CAP_JOURNAL);
	cluster->self = vmq_sink_open(&self_ops, cluster);
	vmq_sink_keep(cluster->self, SELF_NAME);
	restart_write_note(cluster);
	cluster->journal_watch = vmq_journal_watch_new(on_safe, cluster);
	vmq_journal_identity_add((JournalIdentity){.id = cluster->journal});
}

void
restart_init(Cluster *cluster)
{
	cluster->self = VMQ_ADDR_NONE;
	cluster->first_number = (uint64_t) g_get_real_time();
}

void
restart_clear(Cluster *cluster)
{
	vmq_journal_watch_free(cluster->journal_watch);
	if (!vmq_addr_is_none(cluster->self))
		vmq_sink_close(cluster->self);
}
