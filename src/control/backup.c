/* SPDX-License-Identifier: Apache-2.0 */
/* backup.c - the commands with which vibemqctl reads a backup from a node */
#include "control/backup.h"

#include "base/clock.h"
#include "control/common/answer.h"
#include "control/common/commands.h"
#include "core/common/client.h"
#include "core/common/core.h"
#include "core/storage/durable.h"
#include "core/storage/retained.h"
#include "session/storage/movers.h"
#include "session/storage/snapshot.h"

#include <internal/control.h>
#include <internal/operators.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>
#include <vibemq/metrics.h>
#include <vibemq/registry.h>

/* The most data in a line, and so in a part of the answer. */
#define LINE_BYTES (48 * 1024)

/* The steps for a session, or a node of the tree of topics. */
#define STEPS_PER_VISIT 2

#define HASHED_BYTES_PER_STEP 128

static VmqAnswerState
run_watch(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	(void) unused;
	(void) request;
	if (*position == 0) {
		*position = 1;
		movers_watch();
		vmq_info("control", "an operator takes a backup");
		vmq_answer_line(answer, "watching");
		vmq_answer_number(answer, "format", BACKUP_VERSION);
	}
	return VMQ_ANSWER_LATER;
}

static void
end_watch(void *unused, uint64_t position)
{
	(void) unused;
	if (position != 0)
		movers_unwatch();
}

/* ---- the time of the last complete backup ---- */

/* As an entry of the registry, it survives restarts and reaches all nodes. Backups leave it out. */
#define TIME_KEY "last-backup/"

static VmqCounter last_time;

static void *
parse_time(G_GNUC_UNUSED const char *name, const char *value, GError **error)
{
	g_autofree char *text = vmq_registry_get_field(value, "time_s");
	gint64           time_s;

	if (!g_ascii_string_to_signed(text != NULL ? text : "", 10, 0, INT64_MAX, &time_s, error))
		return NULL;
	return g_memdup2(&time_s, sizeof(time_s));
}

static void
on_time_changed(G_GNUC_UNUSED void *unused, const VmqEntry *entry, G_GNUC_UNUSED bool is_first)
{
	const int64_t *time_s = entry->object;

	if (time_s != NULL)
		vmq_counter_add(last_time, *time_s - vmq_counter_read(last_time));
}

static VmqAnswerState
run_done(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
         uint64_t *position)
{
	VmqSaving       *saving = vmq_request_get_state(request, sizeof(VmqSaving), NULL);
	g_autofree char *value =
		g_strdup_printf("time_s=%" G_GINT64_FORMAT "\n", clock_wall_ms() / 1000);
	g_autoptr(GError) error = NULL;

	if ((*position)++ > 0 || vmq_registry_add(TIME_KEY, value, 0, &error))
		return vmq_registry_confirm(saving, answer, "backup", "time", "recorded");
	vmq_answer_error(answer, "%s", error->message);
	return VMQ_ANSWER_DONE;
}

/* ---- reading ---- */

/* How far the answer of a worker has come. */
typedef struct {
	Buf      unsent;
	bool     has_all; /* nothing is added to `unsent` any more */
	uint64_t n_seen;  /* messages or sessions since the last line, for the progress bar */

	char           *after; /* the key of the last setting */
	RetainedCursor *cursor;
	uint64_t        slot;
	bool            has_visited; /* all slots */
	unsigned        n_keys;      /* that have been answered */
	char          **keys;
	Snapshot       *snapshot; /* of which parts are left */
	SnapshotTable  *table;    /* of the request, for all workers */

	/* Retained messages: all; those that plugins keep below $; those that bridges here have fetched. */
	int64_t n_retained, n_internal, n_bridged;
} Reading;

/* Each of these adds a little to the answer or to `unsent`, and returns false if there is no more. */
typedef bool (*ReadFunc)(Reading *reading, VmqAnswer *answer);

static bool
read_setting(Reading *reading, VmqAnswer *answer)
{
	const VmqEntry *entry =
		vmq_worker_here() == 0 ? vmq_registry_next("", reading->after) : NULL;

	(void) answer;
	if (entry == NULL)
		return false;
	g_free(reading->after);
	reading->after = g_strdup(entry->key);
	if (entry->value != NULL && !g_str_has_prefix(entry->key, VMQ_LOGIN_KEYS) &&
	    !g_str_has_prefix(entry->key, TIME_KEY))
		backup_put_setting(&reading->unsent,
		                   &(BackupSetting){entry->key, entry->value, entry->forget_ms});
	return true;
}

static bool
is_worth_keeping(const VmqMsg *msg)
{
	return msg->payload_size > 0 && !topic_is_sys(msg_topic(msg)) &&
	       !msg_is_expired(msg, vmq_now_ms());
}

/* So many nodes of the tree are visited with one lock. */
#define TOPICS_AT_ONCE 50

static bool
visit_retained(Reading *reading, VmqAnswer *answer, void (*visit)(Reading *reading, VmqMsg *msg))
{
	g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);

	if (vmq_worker_here() != 0)
		return false;
	if (reading->cursor == NULL)
		reading->cursor = retained_cursor_new(NULL, RETAINED_ALL);

	unsigned n = retained_cursor_go_on(core.retained, reading->cursor, TOPICS_AT_ONCE, found);

	vmq_answer_charge(answer, (size_t) n * STEPS_PER_VISIT);
	for (unsigned i = 0; i < found->len; i++)
		if (is_worth_keeping(found->pdata[i]))
			visit(reading, found->pdata[i]);
	return n > 0;
}

static void
put_retained(Reading *reading, VmqMsg *msg)
{
	Buf unit = {0};

	journal_copy_to(&unit);
	durable_write(msg);
	journal_copy_to(NULL);
	backup_put(&reading->unsent, BACKUP_RETAINED, buf_bytes(&unit));
	reading->n_seen++;
	buf_free(&unit);
}

static bool
read_retained(Reading *reading, VmqAnswer *answer)
{
	return visit_retained(reading, answer, put_retained);
}

static void
put_mover(VmqAnswer *answer, const char *key, const Mover *mover)
{
	vmq_answer_line(answer, "mover");
	vmq_answer_text(answer, "key", key);
	vmq_answer_switch(answer, "moving", mover->is_moving);
	vmq_answer_number(answer, "notes", mover->n_notes);
}

/* The list comes last, so it has all that have left before they were visited. */
static bool
read_session(Reading *reading, VmqAnswer *answer)
{
	const Session *session = reading->has_visited ? NULL : sessions_next_any(&reading->slot);

	if (session != NULL) {
		reading->n_seen++;
		if (movers_has(session))
			movers_note(session);
		else if (snapshot_is_needed(session))
			reading->snapshot = snapshot_new(session, reading->table);
		return true;
	}
	reading->has_visited = true;

	const char *key = movers_get_key(reading->n_keys++);

	if (key == NULL)
		return false;

	Mover mover = movers_find(key);

	put_mover(answer, key, &mover);
	return true;
}

static bool
read_mover(Reading *reading, VmqAnswer *answer)
{
	const char *key = reading->keys[reading->n_keys];

	if (key == NULL)
		return false;
	reading->n_keys++;

	Mover mover = movers_find(key);

	if (mover.at_rest != NULL && snapshot_is_needed(mover.at_rest))
		reading->snapshot = snapshot_new(mover.at_rest, reading->table);
	else if (mover.n_notes > 0)
		put_mover(answer, key, &mover);
	return true;
}

static void
count_retained(Reading *reading, VmqMsg *msg)
{
	VmqClient source;
	bool      has_source = msg_source(msg, &source);
	bool      is_inside = has_source && client_is_inside(&source);

	reading->n_retained++;
	if (msg_topic(msg).data[0] == '$' && (!has_source || is_inside))
		reading->n_internal++;
	else if (is_inside && msg_origin(msg) == NULL)
		reading->n_bridged++;
}

static bool
read_key(Reading *reading, VmqAnswer *answer)
{
	const Session *session = sessions_next_any(&reading->slot);

	if (session != NULL && snapshot_is_needed(session)) {
		BackupKey key = snapshot_get_key(session);

		vmq_answer_line(answer, "session");
		vmq_answer_text(answer, "key", key.text);
		vmq_answer_switch(answer, "own", snapshot_is_own(session));
		vmq_answer_switch(answer, "connected", snapshot_is_connected(session));
	}
	if (session != NULL || visit_retained(reading, answer, count_retained))
		return true;
	if (reading->n_retained > 0) {
		vmq_answer_line(answer, "retained");
		vmq_answer_number(answer, "messages", reading->n_retained - reading->n_internal);
		vmq_answer_number(answer, "bridged", reading->n_bridged);
	}
	return false;
}

static const struct {
	const char *what;
	ReadFunc    read;
	bool        needs_watch;
} readers[] = {
	{"settings", read_setting, false},  {"retained", read_retained, false},
	{"sessions-2", read_session, true}, {"movers-2", read_mover, true},
	{"keys", read_key, false},
};

/* NULL: the answer has an error. */
static ReadFunc
choose_reader(const char *what, VmqAnswer *answer)
{
	for (size_t i = 0; i < G_N_ELEMENTS(readers); i++) {
		if (!g_str_equal(readers[i].what, what))
			continue;
		if (!readers[i].needs_watch || (movers_are_watched() && !movers_are_too_many()))
			return readers[i].read;
		if (movers_are_watched())
			vmq_answer_error(
				answer,
				"more sessions have moved during the backup than "
				"limits.max_backup_moves; try again when the cluster is calmer");
		else
			vmq_answer_error(answer, "this node was restarted or disconnected during "
			                         "the backup; try again");
		return NULL;
	}
	vmq_answer_error(answer, "what: there is no \"%s\" in a backup of this version", what);
	return NULL;
}

static void
put_data(Reading *reading, VmqAnswer *answer)
{
	VmqBytes bytes = buf_bytes(&reading->unsent);
	size_t   size = MIN(bytes.size, LINE_BYTES);

	if (size == 0)
		return;

	g_autofree char *text = g_base64_encode(bytes.data, size);

	vmq_answer_line(answer, "data");
	vmq_answer_text(answer, "data", text);
	vmq_answer_number(answer, "seen", (int64_t) reading->n_seen);
	reading->n_seen = 0;
	buf_consume(&reading->unsent, size);
}

static void
clear_reading(void *data)
{
	Reading *reading = data;

	buf_free(&reading->unsent);
	g_free(reading->after);
	retained_cursor_free(reading->cursor);
	g_strfreev(reading->keys);
	snapshot_free(reading->snapshot);
}

static SnapshotTable *
need_table(VmqRequest *request)
{
	if (request->carried == NULL) {
		SnapshotTable *table = snapshot_table_new();

		request->carried = g_bytes_new_with_free_func(table, 1, snapshot_table_free, table);
	}
	return (SnapshotTable *) g_bytes_get_data(request->carried, NULL);
}

static VmqAnswerState
run_read(void *unused, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	ReadFunc read = choose_reader(vmq_request_get(request, "what"), answer);

	(void) unused;
	if (read == NULL)
		return VMQ_ANSWER_DONE;

	Reading     *reading = vmq_request_get_state(request, sizeof(Reading), clear_reading);
	SnapshotStep step = SNAPSHOT_MORE;

	if (reading->keys == NULL)
		reading->keys = g_strsplit(request_get_or(request, "keys", ""), ",", -1);
	reading->table = need_table((VmqRequest *) request);
	while (!reading->has_all && buf_size(&reading->unsent) < LINE_BYTES &&
	       !vmq_answer_is_full(answer)) {
		if (reading->snapshot == NULL)
			reading->has_all = !read(reading, answer);
		else if ((step = snapshot_put_part(reading->snapshot, &reading->unsent)) ==
		         SNAPSHOT_DONE)
			g_clear_pointer(&reading->snapshot, snapshot_free);
		else if (step != SNAPSHOT_MORE)
			break;
		vmq_answer_charge(answer,
		                  STEPS_PER_VISIT + snapshot_table_take_work(reading->table) /
		                                            HASHED_BYTES_PER_STEP);
	}
	if (step == SNAPSHOT_FAILED) {
		vmq_answer_error(answer, "%s", snapshot_get_failure(reading->snapshot));
		return VMQ_ANSWER_DONE;
	}
	put_data(reading, answer);
	answer->awaits_disk = step == SNAPSHOT_WAITS;
	if (answer->awaits_disk)
		return VMQ_ANSWER_LATER;
	return reading->has_all && buf_size(&reading->unsent) == 0 ? VMQ_ANSWER_DONE
	                                                           : VMQ_ANSWER_MORE;
}

static const VmqArgument arguments_of_read[] = {
	{.name = "what", .value = "WHAT", .is_required = true, .help = "what is to be read"},
	{.name = "keys", .value = "KEYS", .help = "the keys of sessions, with commas between them"},
	{.name = NULL},
};

static const VmqCommand commands[] = {
	{.name = "backup-watch",
         .help = "notes which sessions move, until it is cancelled",
         .flags = VMQ_COMMAND_INTERNAL | VMQ_COMMAND_LIVE,
         .run = run_watch,
         .end = end_watch},
	{.name = "backup-read",
         .help = "reads a part of a backup",
         .arguments = arguments_of_read,
         .flags = VMQ_COMMAND_INTERNAL | VMQ_COMMAND_EACH_WORKER,
         .run = run_read},
	{.name = "backup-done",
         .help = "records that a complete backup was made",
         .flags = VMQ_COMMAND_INTERNAL,
         .run = run_done},
	{.name = NULL},
};

void
backup_start(void)
{
	static const VmqRegistryKind kind = {TIME_KEY, parse_time, g_free, on_time_changed};

	last_time = vmq_counter_register(
		"vibemq_last_backup_timestamp_seconds",
		"When the last complete backup ended, in seconds since 1970; 0 if none is known");
	vmq_registry_add_kind(&kind, NULL);
	vmq_commands_add(NULL, commands, NULL);
}
