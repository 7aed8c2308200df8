/* SPDX-License-Identifier: Apache-2.0 */
/* restore.c - the commands with which vibemqctl loads a backup into a node */
#include "control/restore.h"

#include "base/clock.h"
#include "control/common/commands.h"
#include "control/common/confirm.h"
#include "core/common/core.h"
#include "core/memory/memory.h"
#include "core/publish.h"
#include "core/storage/retained.h"
#include "journal/journal.h"
#include "net/listener/listener.h"
#include "run/commit.h"
#include "session/storage/snapshot.h"

#include <internal/control.h>
#include <internal/sealing.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>
#include <vibemq/registry.h>

/* A batch is dropped if its next piece does not come within this time. */
#define PIECE_MS 60000

/* About so many bytes of shared messages are kept that no queue has in memory, or this part of the limit. */
#define SHARED_BYTES   (UINT64_C(16) << 20)
#define SHARED_DIVISOR 32

/*
 * Every node is given every retained message, with the same stamp and this origin. So their stores
 * are equal, and none passes the messages on.
 */
#define ORIGIN "(backup)"

static VmqAnswerState
run_look(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	g_autofree char *stamp = g_strdup_printf("%" G_GUINT64_FORMAT, clock_stamp_new());
	ListenerInfo     listener;

	(void) unused;
	(void) request;
	(void) position;
	vmq_answer_line(answer, "target");
	vmq_answer_switch(answer, "has_listeners", listeners_get(0, &listener));
	vmq_answer_switch(answer, "has_journal", journal_outlives_broker());
	vmq_answer_number(answer, "max_retained", retained_get_max(core.retained));
	vmq_answer_number(answer, "max_settings", core_limits()->max_registry_entries);
	vmq_answer_text(answer, "stamp", stamp);
	vmq_answer_number(answer, "format", BACKUP_VERSION);
	return VMQ_ANSWER_DONE;
}

/* ---- batches ---- */

static struct {
	char       *name; /* NULL: no batch is incomplete */
	GByteArray *bytes;
	VmqTimer   *timer;
} pieces;

static void
drop_pieces(G_GNUC_UNUSED void *unused)
{
	g_clear_pointer(&pieces.name, g_free);
	g_clear_pointer(&pieces.bytes, g_byte_array_unref);
	g_clear_pointer(&pieces.timer, vmq_timer_free);
}

/* An argument that is missing is 0. */
static bool
read_number(const VmqRequest *request, const char *name, uint64_t most, guint64 *number)
{
	const char *text = vmq_request_get(request, name);

	*number = 0;
	return text == NULL || g_ascii_string_to_unsigned(text, 10, 0, most, number, NULL);
}

/* Returns the batch if this piece completes it. */
static GBytes *
add_piece(const VmqRequest *request, VmqAnswer *answer)
{
	const char *name = vmq_request_get(request, "batch");
	gsize       size;
	guchar     *data = g_base64_decode(vmq_request_get(request, "data"), &size);
	g_autoptr(GBytes) piece = g_bytes_new_take(data, size);
	guint64 offset, total;

	if (name == NULL)
		return g_steal_pointer(&piece);
	if (!read_number(request, "size", 2 * (uint64_t) BACKUP_MAX_BYTES, &total) ||
	    !read_number(request, "offset", total, &offset) || size > total - offset) {
		vmq_answer_error(answer, "the piece does not lie within its batch");
		return NULL;
	}
	if (offset == 0) {
		drop_pieces(NULL);
		pieces.name = g_strdup(name);
		pieces.bytes = g_byte_array_new();
		pieces.timer = vmq_timer_new(drop_pieces, NULL);
	}
	if (g_strcmp0(pieces.name, name) != 0 || pieces.bytes->len != offset) {
		vmq_answer_error(answer, "a piece is missing: is another restore running?");
		return NULL;
	}
	g_byte_array_append(pieces.bytes, data, (guint) size);
	vmq_timer_set(pieces.timer, PIECE_MS);
	if (pieces.bytes->len < total)
		return NULL;

	GBytes *batch = g_byte_array_free_to_bytes(g_steal_pointer(&pieces.bytes));

	drop_pieces(NULL);
	return batch;
}

/* What control leaves for all workers. */
typedef struct {
	GBytes     *entries;
	GHashTable *shared; /* the digest of each reference -> VmqMsg; NULL: there are none */
} Batch;

static void
free_batch(void *data)
{
	Batch *batch = data;

	g_clear_pointer(&batch->shared, g_hash_table_unref);
	g_bytes_unref(batch->entries);
	g_free(batch);
}

static VmqBytes
bytes_of(const Batch *batch)
{
	gsize          size;
	const uint8_t *data = g_bytes_get_data(batch->entries, &size);

	return (VmqBytes){data, size};
}

static bool
check_batch(const Batch *batch, BackupCounts *counts, VmqAnswer *answer)
{
	VmqBytes    rest = bytes_of(batch);
	BackupEntry entry;
	const char *fault = NULL;

	while (fault == NULL && rest.size > 0)
		fault = backup_cut(&rest, &entry) ? backup_check(&entry, counts)
		                                  : "its last entry is cut off";
	if (fault != NULL)
		vmq_answer_error(answer, "this node cannot read the backup: %s", fault);
	return fault == NULL;
}

/* ---- shared messages ---- */

/* The name outlasts the message, so that later queues can share the segments of earlier ones. */
typedef struct {
	BackupDigest digest; /* first, as the key of `cache.known` */
	uint64_t     name;
	VmqMsg      *msg; /* NULL: it must be sent again */
} Shared;

static struct {
	GHashTable *known;     /* a set of Shared; NULL: there is no cache */
	uint64_t    new_bytes; /* since it was last trimmed */
	VmqTimer   *timer;
} cache;

static void
free_shared(void *data)
{
	g_autofree Shared *shared = data;

	if (shared->msg != NULL)
		shared->msg->marks &= (uint8_t) ~MSG_RESTORING;
	vmq_msg_unref(shared->msg);
}

static void
drop_cache(G_GNUC_UNUSED void *unused)
{
	g_clear_pointer(&cache.known, g_hash_table_unref);
	g_clear_pointer(&cache.timer, vmq_timer_free);
}

void
restore_stop(void)
{
	drop_pieces(NULL);
	drop_cache(NULL);
}

/* A message that a queue has in memory costs nothing here. */
static void
drop_if_unused(gpointer key, G_GNUC_UNUSED gpointer value, G_GNUC_UNUSED gpointer unused)
{
	Shared *shared = key;

	if (shared->msg != NULL && g_atomic_int_get(&shared->msg->refs) == 1)
		g_clear_pointer(&shared->msg, vmq_msg_unref);
}

static void
prepare_cache(void)
{
	uint64_t limit = core_limits()->memory_limit;

	if (cache.known == NULL) {
		cache.known = g_hash_table_new_full(backup_digest_hash, backup_digest_equal,
		                                    free_shared, NULL);
		cache.timer = vmq_timer_new(drop_cache, NULL);
	}
	if (g_hash_table_size(cache.known) > 2 * BACKUP_MAX_SHARED)
		g_hash_table_remove_all(cache.known);
	if (cache.new_bytes > MIN(SHARED_BYTES, limit != 0 ? limit / SHARED_DIVISOR : UINT64_MAX) ||
	    (cache.new_bytes > 0 && memory_is_pressed())) {
		g_hash_table_foreach(cache.known, drop_if_unused, NULL);
		cache.new_bytes = 0;
	}
	vmq_timer_set(cache.timer, PIECE_MS);
}

static void
add_shared(const BackupEntry *entry)
{
	Shared *shared = g_hash_table_lookup(cache.known, entry->content.data);

	if (shared == NULL) {
		shared = g_memdup2(&(Shared){.name = clock_stamp_new()}, sizeof(Shared));
		memcpy(&shared->digest, entry->content.data, sizeof(BackupDigest));
		g_hash_table_add(cache.known, shared);
	}
	if (shared->msg == NULL) {
		shared->msg = snapshot_load_shared(entry, shared->name);
		cache.new_bytes += entry->content.size;
	}
	if (shared->msg != NULL)
		shared->msg->marks |= MSG_RESTORING;
}

/* False: the message of a reference is missing. */
static bool
find_shared(Batch *batch)
{
	VmqBytes    rest = bytes_of(batch);
	BackupEntry entry;
	Record      reference;

	prepare_cache();
	batch->shared = g_hash_table_new_full(backup_digest_hash, backup_digest_equal, NULL,
	                                      (GDestroyNotify) vmq_msg_unref);
	while (backup_cut(&rest, &entry)) {
		VmqBytes records = backup_get_records(&entry);

		if (entry.kind == BACKUP_SHARED)
			add_shared(&entry);
		while (backup_cut_reference(&records, &reference)) {
			const Shared *shared = g_hash_table_lookup(cache.known, reference.key.data);

			if (shared == NULL || shared->msg == NULL)
				return false;
			g_hash_table_insert(batch->shared, (void *) reference.key.data,
			                    vmq_msg_ref(shared->msg));
		}
	}
	return true;
}

/* Returns a Batch. NULL: there is nothing to load. */
static GBytes *
take_batch(const VmqRequest *request, VmqAnswer *answer)
{
	GBytes      *entries = add_piece(request, answer);
	BackupCounts counts = {0};

	if (entries == NULL)
		return NULL;

	Batch *batch = g_memdup2(&(Batch){entries}, sizeof(Batch));
	g_autoptr(GBytes) box = g_bytes_new_with_free_func(batch, sizeof(Batch), free_batch, batch);

	if (!check_batch(batch, &counts, answer))
		return NULL;
	if (counts.references == 0 || find_shared(batch))
		return g_steal_pointer(&box);
	vmq_answer_line(answer, "missing");
	return NULL;
}

/* ---- entries: each function returns false if the answer has an error ---- */

static bool
has_room(const BackupEntry *entry, VmqAnswer *answer)
{
	if (memory_is_short())
		vmq_answer_error(answer, "limits.memory_limit is reached");
	else if (journal_is_open() && !journal_has_room(entry->content.size, false))
		vmq_answer_error(answer, "the disk of the journal is full");
	return !answer->has_error;
}

static bool
load_setting(const VmqRequest *request, const BackupEntry *entry, VmqAnswer *answer)
{
	BackupSetting setting = backup_read_setting(entry);
	g_autoptr(GError) error = NULL;

	if (setting.forget_ms != 0 && setting.forget_ms <= clock_wall_ms())
		return true;
	if (vmq_request_get(request, "merge") != NULL &&
	    vmq_registry_find(setting.key, "") != NULL) {
		if (vmq_request_get(request, "check") == NULL)
			vmq_answer_line(answer, "kept");
		return true;
	}
	if (vmq_request_get(request, "check") != NULL
	            ? vmq_registry_check(setting.key, setting.value, &error)
	            : vmq_registry_add(setting.key, setting.value, setting.forget_ms, &error))
		return true;

	g_autofree char *key = g_strescape(setting.key, NULL);

	vmq_answer_error(answer, "%s: %s", key, error->message);
	return false;
}

static VmqReason
publish_retained(const Record *record, VmqStamp stamp, uint32_t expiry_s)
{
	g_autofree char *client_id = record_dup(record->client_id);
	g_autofree char *username = record_dup(record->username);
	g_autofree char *listener = record_dup(record->listener);
	VmqClient        source = {.id = client_id,
	                           .username = username,
	                           .address = "-",
	                           .listener = listener,
	                           .has_lost_data = record->flags & RECORD_LOST_DATA};

	return publish_submit(&(VmqDraft){.topic = record->topic,
	                                  .payload = record->payload,
	                                  .properties = record->properties,
	                                  .expiry_s = expiry_s,
	                                  .qos = (uint8_t) record->qos,
	                                  .retain = true,
	                                  .repeat = VMQ_REPEAT_DELIVER,
	                                  .origin = ORIGIN,
	                                  .stamp = stamp != 0 ? stamp : record->stamp,
	                                  .client = client_id != NULL ? &source : NULL});
}

static bool
load_retained(const VmqRequest *request, const BackupEntry *entry, VmqAnswer *answer)
{
	Record   record = backup_first_record(entry);
	uint64_t now_ms = (uint64_t) clock_wall_ms(), expiry_s = VMQ_NO_EXPIRY;
	guint64  stamp;

	if (!read_number(request, "stamp", UINT64_MAX, &stamp)) {
		vmq_answer_error(answer, "stamp: this is not a number");
		return false;
	}
	if (topic_is_sys(record.topic) || (record.time_ms != 0 && record.time_ms <= now_ms))
		return true;
	if (record.time_ms != 0)
		expiry_s = MIN((record.time_ms - now_ms - 1) / 1000 + 1, VMQ_NO_EXPIRY - 1);
	if (!has_room(entry, answer))
		return false;

	VmqReason reason = publish_retained(&record, stamp, (uint32_t) expiry_s);

	if (reason == VMQ_REASON_QUOTA_EXCEEDED)
		vmq_answer_error(answer,
		                 "limits.max_retained_messages or limits.memory_limit is reached");
	else if (reason == VMQ_REASON_SERVER_BUSY)
		vmq_answer_error(answer, "the disk of the journal is full");
	else if (reason != VMQ_REASON_SUCCESS && reason != VMQ_REASON_NO_MATCHING_SUBSCRIBERS)
		vmq_answer_error(answer, "a retained message is refused with the reason 0x%02x",
		                 (unsigned) reason);
	return !answer->has_error;
}

static bool
load_session(const Batch *batch, const BackupEntry *entry, VmqAnswer *answer)
{
	g_autofree char *client_id = record_dup(backup_first_record(entry).client_id);

	if (session_worker_for(client_id) != vmq_worker_here())
		return true;
	if (!has_room(entry, answer))
		return false;

	const char *why = snapshot_load(entry, batch->shared);

	if (why != NULL) {
		vmq_answer_line(answer, "skipped");
		vmq_answer_text(answer, "client", client_id);
		vmq_answer_text(answer, "why", why);
	}
	return true;
}

static void
load_batch(const VmqRequest *request, const Batch *batch, VmqAnswer *answer)
{
	VmqBytes    rest = bytes_of(batch);
	bool        is_control = vmq_worker_here() == 0, goes_on = true;
	BackupEntry entry;

	if (is_control && vmq_request_get(request, "check") == NULL)
		vmq_info_limited(60000, "control", "an operator restores a backup");
	while (goes_on && backup_cut(&rest, &entry)) {
		if (entry.kind == BACKUP_SETTING && is_control)
			goes_on = load_setting(request, &entry, answer);
		else if (vmq_request_get(request, "check") != NULL)
			continue;
		else if (entry.kind == BACKUP_RETAINED && is_control)
			goes_on = load_retained(request, &entry, answer);
		else if (entry.kind == BACKUP_SESSION || entry.kind == BACKUP_MORE)
			goes_on = load_session(batch, &entry, answer);
	}
}

static bool
awaits_segment(const Batch *batch)
{
	VmqBytes    rest = bytes_of(batch);
	BackupEntry entry;

	while (backup_cut(&rest, &entry))
		if (entry.kind == BACKUP_MORE && snapshot_load_is_behind(&entry))
			return true;

	VmqBacklog backlog = vmq_sealing_get_backlog();

	return backlog.unsent >= backlog.threshold;
}

/* The next batch waits while the disk is behind, as publishers do. */
static VmqAnswerState
run_write(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	uint64_t most = memory_get_max_unsafe_bytes();

	(void) unused;
	if (*position == 0 && vmq_worker_here() == 0)
		((VmqRequest *) request)->carried = take_batch(request, answer);

	const Batch *batch =
		request->carried != NULL ? g_bytes_get_data(request->carried, NULL) : NULL;

	if (*position == 0 && batch != NULL)
		load_batch(request, batch, answer);
	*position = 1;
	if (batch != NULL && awaits_segment(batch))
		return VMQ_ANSWER_LATER;
	return journal_is_open() && most != 0 && commit_unsafe_bytes() > most ? VMQ_ANSWER_LATER
	                                                                      : VMQ_ANSWER_DONE;
}

static VmqAnswerState
run_sync(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	if (vmq_worker_here() == 0)
		drop_cache(NULL);
	return confirm_await_journal(vmq_request_get_state(request, sizeof(VmqSaving), NULL),
	                             answer);
}

static const VmqArgument arguments_of_write[] = {
	{.name = "data", .value = "BASE64", .is_required = true, .help = "a batch, or a piece"},
	{.name = "batch", .value = "NAME", .help = "the same for all pieces of a batch"},
	{.name = "size", .value = "BYTES", .help = "the size of that batch"},
	{.name = "offset", .value = "BYTES", .help = "where the piece begins in it"},
	{.name = "stamp", .value = "STAMP", .help = "for retained messages, instead of their own"},
	{.name = "merge", .help = "users, roles and bans that exist, or were removed, stay so"},
	{.name = "check", .help = "only check the batch"},
	{.name = NULL},
};

const VmqCommand restore_commands[] = {
	{.name = "restore-look",
         .help = "tells what a node can take",
         .flags = VMQ_COMMAND_INTERNAL,
         .run = run_look},
	{.name = "restore-write",
         .help = "loads a part of a backup",
         .arguments = arguments_of_write,
         .flags = VMQ_COMMAND_INTERNAL | VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_CHANGES |
                  VMQ_COMMAND_DURABLE,
         .run = run_write},
	{.name = "restore-sync",
         .help = "waits until the journal is safe",
         .flags = VMQ_COMMAND_INTERNAL | VMQ_COMMAND_EACH_WORKER,
         .run = run_sync},
	{.name = NULL},
};
