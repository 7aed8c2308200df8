/* SPDX-License-Identifier: Apache-2.0 */
/* journal_identity.c - stores each fact as a *mark*: an empty sink whose name holds the fact */
#include "core/journal_identity.h"

#include "core/sink.h"
#include "journal/follow.h"

#include <inttypes.h>

#include <internal/journal_identity.h>

/* These names are a stored format. All sinks of the cluster plugin have the prefix. */
#define PREFIX    "cluster/"
#define JOURNAL   PREFIX "journal/"   /* followed by the ID, in hexadecimal */
#define MEMBER_OF PREFIX "member-of/" /* followed by the ID, in hexadecimal */
#define STOPPED   PREFIX "stopped/"   /* followed by "ROUND UNITS", in decimal */
#define RETIRED   PREFIX "retired"
#define ALONE     PREFIX "alone"

/* The VmqAddr of each open mark, by its kind. A compaction copies only open sinks. */
static GData *marks;

static void
read_mark(const char *name, void *data)
{
	JournalIdentity *identity = data;

	identity->is_retired |= g_str_equal(name, RETIRED);
	identity->was_alone |= g_str_equal(name, ALONE);
	if (g_str_has_prefix(name, JOURNAL))
		identity->id = g_ascii_strtoull(name + strlen(JOURNAL), NULL, 16);
	if (g_str_has_prefix(name, MEMBER_OF))
		identity->cluster = g_ascii_strtoull(name + strlen(MEMBER_OF), NULL, 16);
	if (!g_str_has_prefix(name, STOPPED))
		return;

	/* The mark of an earlier stop remains until the next compaction, so the furthest counts. */
	VmqJournalExtent *best = &identity->stopped_at;
	char             *rest;
	uint64_t          round = g_ascii_strtoull(name + strlen(STOPPED), &rest, 10);
	uint64_t          n_units = g_ascii_strtoull(rest, NULL, 10);

	if (round != best->round ? round > best->round : n_units > best->n_units)
		*best = (VmqJournalExtent){.round = round, .n_units = n_units};
}

JournalIdentity
vmq_journal_identity_read(VmqHost *host)
{
	JournalIdentity identity = {0};

	vmq_journal_list_sinks(host, read_mark, &identity);
	return identity;
}

static void
close_mark(void *sink)
{
	vmq_sink_close(*(VmqAddr *) sink);
	g_free(sink);
}

/* Closes the previous mark of this kind, which deletes it from the journal. Frees `name`. */
static void
open_mark(const char *kind, char *name)
{
	static const VmqSinkOps no_messages = {0};
	VmqAddr                 sink = vmq_sink_open(&no_messages, NULL);

	vmq_sink_keep(sink, name);
	g_datalist_set_data_full(&marks, kind, g_memdup2(&sink, sizeof(sink)), close_mark);
	g_free(name);
}

void
vmq_journal_identity_add(JournalIdentity facts)
{
	if (facts.id != 0)
		open_mark(JOURNAL, g_strdup_printf(JOURNAL "%016" PRIx64, facts.id));
	if (facts.cluster != 0)
		open_mark(MEMBER_OF, g_strdup_printf(MEMBER_OF "%016" PRIx64, facts.cluster));
	if (facts.stopped_at.round != 0)
		open_mark(STOPPED,
		          g_strdup_printf(STOPPED "%" PRIu64 " %" PRIu64, facts.stopped_at.round,
		                          facts.stopped_at.n_units));
	if (facts.is_retired)
		open_mark(RETIRED, g_strdup(RETIRED));
	if (facts.was_alone)
		open_mark(ALONE, g_strdup(ALONE));
}

void
journal_identity_detach(void)
{
	g_autoptr(GList) names = sinks_list_unclaimed(PREFIX);
	JournalIdentity old = {0};

	if (names == NULL || !journal_is_open() || follow_exists())
		return;
	for (const GList *name = names; name != NULL; name = name->next)
		read_mark(name->data, &old);
	if (old.is_retired) {
		for (const GList *name = names; name != NULL; name = name->next)
			open_mark(PREFIX, g_strdup(name->data));
		journal_identity_close();
		return;
	}
	/*
	 * Drop the ID if the cluster is unknown. Otherwise any cluster that was founded before this
	 * journal was written would set it aside as a retired one of its own.
	 */
	vmq_journal_identity_add((JournalIdentity){
		.id = old.cluster != 0 ? old.id : 0, .cluster = old.cluster, .was_alone = true});
}

void
journal_identity_close(void)
{
	g_datalist_clear(&marks);
}
