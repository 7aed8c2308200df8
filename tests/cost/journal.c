/* SPDX-License-Identifier: Apache-2.0 */
/* journal.c - what a node with a replica, and a node that is started again, read of many sessions */
#include "cost/cost.h"

#include "journal/copy.h"
#include "journal/records.h"

#define WORKERS 2

/* The names of messages that are published a millisecond after each other. */
#define MESSAGE_NAME(i_) ((UINT64_C(1767225600000) + (i_)) << 16)

static void
add(GByteArray *units, Record record)
{
	Buf unit = {0};

	buf_append_u8(&unit, RECORD_VERSION);
	record_encode(&unit, &record);
	copy_pack_unit(units, buf_bytes(&unit));
	buf_free(&unit);
}

/* As the workers give them out: only the slots differ much. */
static uint64_t
address(unsigned i)
{
	return record_addr((VmqAddr){.worker = i % WORKERS, .generation = 1, .slot = i / WORKERS});
}

/* What one process writes. */
static void
add_sessions(GByteArray *units, unsigned n, RecordFlags start)
{
	g_autoptr(GPtrArray) names = cost_names("device", n, "");

	add(units, (Record){.type = RECORD_START, .flags = start});
	for (unsigned i = 0; i < n; i++) {
		VmqBytes name = vmq_bytes(names->pdata[i]);

		add(units,
		    (Record){.type = RECORD_SESSION, .session = address(i), .client_id = name});
		add(units,
		    (Record){.type = RECORD_SUBSCRIBE, .session = address(i), .filter = name});
	}
}

static VmqJournalCopy *
read_units(const GByteArray *units)
{
	VmqJournalCopy *copy = vmq_journal_copy_new();

	g_assert_true(vmq_journal_copy_add(copy, (VmqBytes){units->data, units->len}));
	return copy;
}

static void
measure_replica(const GByteArray *units, unsigned n_sessions)
{
	cost_start();

	VmqJournalCopy *copy = read_units(units);

	cost_stop();
	g_assert_cmpuint(vmq_journal_copy_count_sessions(copy), ==, n_sessions);
	vmq_journal_copy_free(copy);
}

static void
replicate_sessions(unsigned n)
{
	g_autoptr(GByteArray) units = g_byte_array_new();

	add_sessions(units, n, RECORD_FIRST);
	measure_replica(units, n);
}

static void
replicate_deliveries(unsigned n)
{
	g_autoptr(GByteArray) units = g_byte_array_new();

	add_sessions(units, n, RECORD_FIRST);
	for (unsigned i = 0; i < 4 * n; i++)
		add(units, (Record){.type = RECORD_RECEIVER,
		                    .session = address(i % n),
		                    .message = MESSAGE_NAME(i / n),
		                    .qos = 1});
	measure_replica(units, n);
}

static void
restart(unsigned n)
{
	g_autoptr(GByteArray) units = g_byte_array_new();

	add_sessions(units, n, RECORD_FIRST);
	add_sessions(units, n, 0);
	cost_start();

	Image *image = copy_take_image(read_units(units));

	image_finish(image);
	image_set_clock(image, 1000, 0);
	cost_stop();
	g_assert_cmpuint(g_hash_table_size(image->sessions), ==, n);
	image_free(image);
}

static void
on_record(const Record *record, void *n_sessions)
{
	*(unsigned *) n_sessions += record->type == RECORD_SESSION;
}

static void
write_image(unsigned n)
{
	g_autoptr(GByteArray) units = g_byte_array_new();
	unsigned n_sessions = 0;

	add_sessions(units, n, RECORD_FIRST);

	Image *image = copy_take_image(read_units(units));

	image_finish(image);
	cost_start();
	records_foreach(image, on_record, &n_sessions);
	cost_stop();
	g_assert_cmpuint(n_sessions, ==, n);
	image_free(image);
}

const Cost cost_journal[] = {
	{"replica-sessions", 1000, replicate_sessions, "a replica reads n sessions"},
	{"replica-deliveries", 1000, replicate_deliveries,
         "a replica reads n sessions, each with four messages"},
	{"restart-sessions", 1000, restart,
         "a node reads n sessions, which got new addresses at an earlier start"},
	{"rewrite-sessions", 1000, write_image, "a journal of n sessions is written anew"},
	{NULL},
};
