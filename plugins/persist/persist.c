/* SPDX-License-Identifier: Apache-2.0 */
/*
 * persist.c - keeps the journal of the broker in a write-ahead log on disk
 *
 * After init() only the thread that commits uses the log, until exit().
 */
#include "commit.h"
#include "permissions.h"
#include "repair.h"
#include "vault.h"
#include "wal.h"
#include "watchdog.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include <internal/damage.h>
#include <internal/full_disk.h>
#include <internal/own_plugin.h>
#include <internal/section.h>
#include <internal/segment.h>
#include <internal/timeline.h>
#include <vibemq/journal.h>
#include <vibemq/plugin.h>
#include <vibemq/segment.h>

#define DEFAULT_PATH "/var/lib/vibemq"

#define READ_ONLY_REMEDY                                                                     \
	"under systemd, add the folder to ReadWritePaths= with \"systemctl edit vibemqd\"; " \
	"otherwise mount it for writing"

/* Reading the log may take minutes. It is logged this often how far it has come. */
#define PROGRESS_US (5 * G_USEC_PER_SEC)

/* While the disk is nearly full, the journal is cleaned again after so many times as long as it took. */
#define PAUSES_PER_ROUND 4
#define MIN_PAUSE_US     (G_USEC_PER_SEC / 10)

#define MIB (1024 * 1024)

/* Replicas leave the journal so many times its reserve, which is room for two more files. */
#define LEFT_RESERVES 4

/*
 * The environment of a process that stands in for a dead node has the name of that node here. The
 * folder of its journal is in that of the node which has started it, with this prefix.
 */
#define STAND_IN        "VMQ_STAND_IN"
#define STAND_IN_PREFIX "stand-in-"

/* Such a process ends soon after the one that has started it. Nobody waits longer for one that hangs. */
#define OTHER_END_MS 15000

/* The name of a folder has 255 bytes at most. For a longer one this file in the folder has the node's name. */
#define LONGEST_NAME 255
#define NODE_FILE    "node"

/* So many commits of one block, with at most this gap, show that a client waits for each sync. */
#define SERIES_COMMITS 32
#define SERIES_GAP_US  2000

typedef struct {
	VmqCounter commits, bytes, rounds, file_bytes, damages, disk_full;
} Counters;

typedef struct {
	VmqHost  *host;
	char     *path;
	Disk     *disk;
	Wal      *wal;
	Watchdog *watchdog;
	Repair   *repair; /* NULL: the log is that of a stand-in, and is only read */
	Counters  counters;
	uint64_t  n_counted_bytes; /* of files, as the counter has it */
	bool      is_full;         /* what needs room is refused */
	bool      is_stuck;        /* not even acknowledgements can be written */
	bool      was_stuck;       /* since it is full */
	uint64_t  n_copied;        /* bytes that are known to the log: see vmq_journal_copied() */
	uint64_t  n_in_series;     /* see SERIES_COMMITS */
	int64_t   committed_us;    /* when the last commit ended */
	WalConfig config;

	_Atomic uint64_t *leave_bytes; /* as in VaultSetup */

	struct {
		int64_t  began_us;
		int64_t  next_us;   /* not before this time another one begins to find free space */
		uint64_t first_unit; /* the one with which the last round before the start began */
		uint64_t next_unit; /* the first one that was written after the last round */
		bool     is_repeated; /* nothing was written between the last two rounds */
	} round;

	/* While the log is read. */
	int64_t began_us, logged_us;
	bool    is_unknown; /* the broker did not understand a unit */
	bool    is_damaged; /* some units are lost */
	bool    has_units;
	bool    is_read_again;
	VmqJournalCopy *other;      /* that of a stand-in; NULL: the log is the broker's own */
} Store;

/* ---- options ---- */

/* The journal is synced before each acknowledgement, or once a second. */
static const char *const sync_choices[] = {"always", "1s", NULL};

/* clang-format off */
static const VmqOption options[] = {
	{.key = "path", .type = VMQ_OPTION_STRING,
	 .help = "the folder of the journal; default: $STATE_DIRECTORY, or " DEFAULT_PATH},
	{.key = "sync", .type = VMQ_OPTION_ENUM, .fallback = "always", .choices = sync_choices,
	 .help = "when the journal is written: always before an acknowledgement, or every second"},
	{.key = "file_size", .type = VMQ_OPTION_SIZE, .fallback = "16MiB",
	 .min = 64 * 1024, .max = 1024 * MIB,
	 .help = "the size up to which the files grow"},
	{.key = "clean_after", .type = VMQ_OPTION_SIZE, .fallback = "32MiB",
	 .min = 64 * 1024, .max = INT64_C(1024) * 1024 * MIB,
	 .help = "the journal is cleaned after so many bytes, and as many as it needs afterwards"},
	{.key = "max_segment_bytes", .type = VMQ_OPTION_SIZE,
	 .min = 64 * 1024, .max = INT64_C(1000000) * 1024 * MIB,
	 .help = "the disk space for all long queues; default: half of the room on the disk"},
	{.key = "hang_timeout", .type = VMQ_OPTION_DURATION, .fallback = "20s",
	 .min = 0, .max = 3600000,
	 .help = "how long the disk may take to answer before the broker is not ready; 0: for ever"},
	VMQ_OPTIONS_END,
};
/* clang-format on */

/* For g_path_get_dirname(), "/a/b/" is in "/a/b". */
static char *
copy_without_slash(const char *path, size_t length)
{
	while (length > 1 && path[length - 1] == '/')
		length--;
	return g_strndup(path, length);
}

/* systemd sets $STATE_DIRECTORY to the folders that belong to its service, separated by colons. */
static char *
get_own_path(const VmqConf *conf)
{
	const char *path = vmq_conf_get_string(conf, "path");
	const char *state = g_getenv("STATE_DIRECTORY");

	if (path != NULL && *path != '\0')
		return copy_without_slash(path, strlen(path));
	if (state != NULL && *state != '\0')
		return copy_without_slash(state, strcspn(state, ":"));
	return g_strdup(DEFAULT_PATH);
}

static char *
name_folder(const char *node, bool *is_hash)
{
	g_autofree char *escaped = g_uri_escape_string(node, NULL, FALSE);
	g_autofree char *hash = g_compute_checksum_for_string(G_CHECKSUM_SHA256, node, -1);

	*is_hash = strlen(STAND_IN_PREFIX) + strlen(escaped) > LONGEST_NAME;
	return g_strconcat(STAND_IN_PREFIX, *is_hash ? hash : escaped, NULL);
}

static char *
get_other_path(const char *path, const char *node)
{
	bool             is_hash;
	g_autofree char *name = name_folder(node, &is_hash);

	return g_build_filename(path, name, NULL);
}

/* The node for which the journal in the folder was written; NULL: in none. */
static char *
get_other_node(const char *path, const char *name)
{
	g_autofree char *file = g_build_filename(path, name, NODE_FILE, NULL);
	char            *node = NULL;

	if (!g_str_has_prefix(name, STAND_IN_PREFIX))
		return NULL;
	return g_file_get_contents(file, &node, NULL, NULL)
	               ? node
	               : g_uri_unescape_string(name + strlen(STAND_IN_PREFIX), NULL);
}

static bool
write_node(const char *path, GError **error)
{
	const char      *node = g_getenv(STAND_IN);
	bool             is_hash = false;
	g_autofree char *name = node != NULL ? name_folder(node, &is_hash) : NULL;
	g_autofree char *file = g_build_filename(path, NODE_FILE, NULL);

	return !is_hash ||
	       g_file_set_contents_full(file, node, -1, G_FILE_SET_CONTENTS_DURABLE, 0600, error);
}

static char *
get_path(const VmqConf *conf)
{
	g_autofree char *path = get_own_path(conf);
	const char      *node = g_getenv(STAND_IN);

	return node != NULL ? get_other_path(path, node) : g_steal_pointer(&path);
}

/*
 * systemd makes the folder of the service when that starts, and keeps it in /var/lib/private, where only
 * the service can see it.
 */
static bool
is_left_to_service(const char *path, const char *parent)
{
	struct stat status;

	return (g_str_equal(path, DEFAULT_PATH) || g_str_equal(parent, DEFAULT_PATH)) &&
	       vmq_checks_all() && stat(DEFAULT_PATH, &status) != 0;
}

static bool
syncs_late(const VmqConf *conf)
{
	return !g_str_equal(vmq_conf_get_string(conf, "sync"), "always");
}

/* The folder itself may be missing. */
static bool
on_check(const VmqConf *conf, GError **error)
{
	g_autofree char *path = get_path(conf);
	g_autofree char *parent = g_path_get_dirname(path);
	struct stat      status;
	const char      *wrong = NULL;

	if (syncs_late(conf) && !vmq_check_late_sync(conf, error))
		return false;
	if (is_left_to_service(path, parent))
		return true;
	if (stat(path, &status) == 0)
		wrong = S_ISDIR(status.st_mode) ? NULL : path;
	else if (errno == ENOENT && (stat(parent, &status) != 0 || !S_ISDIR(status.st_mode)))
		wrong = parent;
	if (wrong != NULL) {
		vmq_conf_set_error(conf, error, "path", "there is no folder %s", wrong);
		return false;
	}
	wrong = stat(path, &status) == 0 ? path : parent;
	if (stat(wrong, &status) == 0 && access(wrong, W_OK | X_OK) != 0) {
		int              code = errno;
		g_autofree char *remedy = permissions_advise(path, wrong);

		vmq_conf_set_error(conf, error, "path", "cannot write into %s: %s; %s", wrong,
		                   g_strerror(code), code == EROFS ? READ_ONLY_REMEDY : remedy);
		return false;
	}
	return true;
}

/* ---- reading ---- */

static void
on_unit(uint64_t number, VmqBytes unit, void *data)
{
	Store *store = data;

	store->has_units = true;
	if (vmq_journal_begins_round(unit))
		store->round.first_unit = number;
	if (vmq_journal_begins_anew(unit))
		store->is_damaged = false;
	if (!store->is_unknown)
		store->is_unknown = store->other != NULL
		                            ? !vmq_journal_copy_add_unit(store->other, unit)
		                            : !vmq_journal_replay(store->host, unit);
}

static void
on_damage(const WalDamage *damage, void *data)
{
	Store           *store = data;
	g_autofree char *where = wal_damage_describe(damage);

	if (store->is_read_again)
		return;
	store->is_damaged = true;
	if (store->repair != NULL)
		repair_note_damage(store->repair, damage);
	/* A unit has one change or more. The number is not known if the oldest ones are lost. */
	vmq_counter_add(store->counters.damages, 1);
	vmq_error("persist",
	          "%s: %s, and at least %" G_GUINT64_FORMAT " changes are lost: messages, "
	          "subscriptions or sessions may be missing, and messages may be delivered again; "
	          "check the disk",
	          store->path, where, MAX(1, damage->n_units));
}

static bool
on_progress(uint64_t n_bytes, uint64_t n_all_bytes, void *data)
{
	Store  *store = data;
	int64_t now_us = g_get_monotonic_time();

	/* The log is written to as soon as it has been read to its end. */
	if (store->is_unknown || vmq_stop_is_requested())
		return false;
	if (now_us < store->logged_us + PROGRESS_US)
		return true;
	store->logged_us = now_us;
	vmq_info("persist", "%s: read %" G_GUINT64_FORMAT " of %" G_GUINT64_FORMAT " MiB",
	         store->path, n_bytes / MIB, n_all_bytes / MIB);
	return true;
}

static uint64_t
count_needed(uint64_t large, void *data)
{
	Store *store = data;

	return vmq_journal_count_needed(store->host, large);
}

static const WalEvents events = {on_unit, on_damage, on_progress, count_needed};

/* If units are lost, the broker may need the others twice to find out what they say. */
static bool
read_again(Store *store, GError **error)
{
	WalStats stats;

	if (!store->is_damaged || !store->has_units || !vmq_journal_replay_again(store->host))
		return true;
	store->is_read_again = true;
	return wal_inspect(store->disk, &events, store, &stats, error);
}

/* Reading has ended with an error. */
static void
explain_unknown(const Store *store, GError **error)
{
	if (!store->is_unknown)
		return;
	g_clear_error(error);
	g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
	            "%s was written by a later version of vibemqd, which is needed to read it",
	            store->path);
}

static bool
open_log(Store *store, GError **error)
{
	WalStats stats;

	permissions_report(store->path);
	store->disk = disk_posix_open(store->path, error);
	if (store->disk == NULL || !write_node(store->path, error))
		return false;
	store->began_us = store->logged_us = g_get_monotonic_time();
	store->wal = wal_open(store->disk, &store->config, &events, store, error);
	if (store->wal == NULL || !read_again(store, error)) {
		explain_unknown(store, error);
		return false;
	}
	wal_get_stats(store->wal, &stats);
	vmq_info("persist", "%s: read %" G_GUINT64_FORMAT " KiB in %" G_GINT64_FORMAT " ms",
	         store->path, stats.used_bytes / 1024,
	         (g_get_monotonic_time() - store->began_us) / 1000);
	return true;
}

/* ---- writing ---- */

static void
count_files(Store *store)
{
	WalStats stats;

	wal_get_stats(store->wal, &stats);
	vmq_counter_add(store->counters.file_bytes,
	                (int64_t) stats.file_bytes - (int64_t) store->n_counted_bytes);
	store->n_counted_bytes = stats.file_bytes;
	vmq_journal_set_file_bytes(stats.file_bytes);
}

static void
set_full(Store *store, bool is_full)
{
	if (is_full == store->is_full)
		return;
	store->is_full = is_full;
	store->was_stuck &= is_full;
	vmq_journal_set_full(store->host, is_full);
	if (is_full) {
		vmq_counter_add(store->counters.disk_full, 1);
		vmq_error("persist",
		          "%s: the disk is nearly full: messages and subscriptions that would have "
		          "to be kept are refused. %s",
		          store->path, vmq_shelf_explain_full(store->path));
	} else {
		vmq_info("persist", "%s: the disk has enough space again", store->path);
	}
}

/* Without room for another round the files could never be used again. */
static void
check_space(Store *store)
{
	WalSpace space = wal_get_space(store->wal);

	vmq_journal_set_room(store->host, wal_get_room(store->wal), wal_get_reserve(store->wal));
	*store->leave_bytes = LEFT_RESERVES * wal_get_reserve(store->wal);
	vmq_shelf_set_leave(store->host, 2 * *store->leave_bytes); /* replicas come first, too */
	set_full(store, space == WAL_FULL || wal_lacks_blocks(store->wal) ||
	                        (store->is_full && space != WAL_ROOMY));
}

/* Any worker. */
static uint64_t
get_more_room(void *data)
{
	Disk *disk = ((const Store *) data)->disk;

	return disk->get_free_bytes(disk) / WAL_ROOM_PER_BYTE;
}

/*
 * There is normally room for acknowledgements also when the disk is full. But a journal may have been
 * started without it, or clients may have sent much just when it became full. With sync: 1s they would go
 * on, and would be told that it is kept.
 */
static void
wait_for_space(Store *store, const GError *error)
{
	if (!store->was_stuck)
		vmq_error("persist",
		          "%s; until there is some space, nothing is acknowledged that has to be "
		          "kept. What was acknowledged is safe. %s",
		          error->message, vmq_shelf_explain_full(store->path));
	store->is_stuck = store->was_stuck = true;
	set_full(store, true);
}

static bool
on_commit(void *data, const VmqBytes *units, size_t *n)
{
	Store   *store = data;
	int64_t  n_bytes = 0;
	uint64_t n_copied = vmq_journal_copied(store->host);
	bool     is_soon = g_get_monotonic_time() - store->committed_us <= SERIES_GAP_US;
	g_autoptr(GError) error = NULL;

	*n = wal_fit(store->wal, units, *n);
	/* Another program may take the space again, so all files are created that will be needed. */
	if ((store->is_stuck && !wal_maintain(store->wal, &(bool){false}, &error)) ||
	    !wal_commit(store->wal, units, *n, &error)) {
		if (g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_NOSPC)) {
			wait_for_space(store, error);
			*n = 0;
			return true;
		}
		vmq_error("persist",
		          "%s; the broker stops, because it could not keep what it acknowledges. "
		          "What it has acknowledged is safe. Check the disk and its free space",
		          error->message);
		return false;
	}
	store->is_stuck = false;
	wal_round_copied(store->wal, n_copied - store->n_copied);
	store->n_copied = n_copied;
	for (size_t i = 0; i < *n; i++)
		n_bytes += (int64_t) units[i].size;
	vmq_counter_add(store->counters.commits, 1);
	vmq_counter_add(store->counters.bytes, n_bytes);
	store->n_in_series = is_soon && n_bytes < COMMIT_BLOCK_BYTES ? store->n_in_series + 1 : 0;
	store->committed_us = g_get_monotonic_time();
	wal_want_fast_syncs(store->wal, store->n_in_series >= SERIES_COMMITS);
	return true;
}

static bool
on_maintain(void *data)
{
	Store *store = data;
	g_autoptr(GError) error = NULL;
	bool is_done = true;

	wal_want_room(store->wal, vmq_journal_get_wanted_room(store->host));
	if (!wal_maintain(store->wal, &is_done, &error)) {
		vmq_error("persist", "%s; the broker stops when it has to write something",
		          error->message);
		return false;
	}
	wal_note_end(store->wal, false);
	repair_update(store->repair, store->wal);
	count_files(store);
	check_space(store);
	return !is_done;
}

/* Whether anything was written since the last round. */
static bool
has_news(const Store *store)
{
	return wal_get_next_unit(store->wal) > store->round.next_unit;
}

/*
 * While the disk is full, too little is written to make a round due. But clients may have taken many
 * messages since the last one, so another one may find that most of the journal is not needed. What
 * they took during a round does not show, so one more follows each round.
 */
static bool
on_round_is_due(void *data)
{
	Store *store = data;

	if (wal_repair_is_due(store->wal))
		return true;
	if (has_news(store) && (wal_round_is_due(store->wal) || wal_round_keeps_room(store->wal)))
		return true;
	return wal_get_space(store->wal) != WAL_ROOMY &&
	       (has_news(store) || !store->round.is_repeated) &&
	       g_get_monotonic_time() >= store->round.next_us;
}

static void
on_round_begin(void *data)
{
	Store *store = data;

	store->round.began_us = g_get_monotonic_time();
	store->round.is_repeated = !has_news(store);
	if (wal_repair_is_due(store->wal))
		wal_round_begin_anew(store->wal);
	else
		wal_round_begin(store->wal);
}

static bool
on_start(void *data)
{
	Store *store = data;

	if (!wal_is_draft(store->wal))
		return false;
	on_round_begin(store);
	return true;
}

static void
on_round_resume(void *data)
{
	Store *store = data;

	store->round.began_us = g_get_monotonic_time();
	wal_round_resume(store->wal, store->round.first_unit);
}

static void
on_round_end(void *data)
{
	Store   *store = data;
	int64_t  now_us = g_get_monotonic_time();
	WalStats stats;

	wal_round_end(store->wal);
	repair_update(store->repair, store->wal);
	wal_get_stats(store->wal, &stats);
	store->round.next_unit = wal_get_next_unit(store->wal);
	store->round.next_us =
		now_us + MAX(PAUSES_PER_ROUND * (now_us - store->round.began_us), MIN_PAUSE_US);
	vmq_counter_add(store->counters.rounds, 1);
	vmq_debug("persist", "cleaned: %" G_GUINT64_FORMAT " KiB are needed",
	          stats.round_bytes / 1024);
}

/* ---- the journals of processes that stand in for dead nodes ---- */

static void
read_other(const Store *store, const char *node, VmqJournalOtherFunc func, void *data)
{
	Store other = {.host = store->host, .counters = store->counters};
	g_autoptr(GError) error = NULL;
	WalStats stats;

	other.path = get_other_path(store->path, node);
	other.other = vmq_journal_copy_new();
	disk_posix_wait(other.path, OTHER_END_MS);
	other.disk = disk_posix_open(other.path, &error);
	if (other.disk == NULL || !wal_inspect(other.disk, &events, &other, &stats, &error)) {
		explain_unknown(&other, &error);
		vmq_error("persist", "what was done for node %s is not available: %s", node,
		          error->message);
	} else {
		func(node, g_steal_pointer(&other.other), data);
	}
	vmq_journal_copy_free(other.other);
	if (other.disk != NULL)
		other.disk->free(other.disk);
	g_free(other.path);
}

static void
on_read_others(void *data, const char *wanted, VmqJournalOtherFunc func, void *func_data)
{
	const Store *store = data;
	g_autoptr(GDir) dir = g_dir_open(store->path, 0, NULL);

	for (const char *name; dir != NULL && (name = g_dir_read_name(dir)) != NULL;) {
		g_autofree char *node = get_other_node(store->path, name);

		if (node != NULL && (wanted == NULL || g_str_equal(node, wanted)))
			read_other(store, node, func, func_data);
	}
}

static void
on_remove_other(void *data, const char *node)
{
	g_autofree char *path = get_other_path(((const Store *) data)->path, node);
	g_autoptr(GDir) dir = g_dir_open(path, 0, NULL);

	for (const char *name; dir != NULL && (name = g_dir_read_name(dir)) != NULL;) {
		g_autofree char *file = g_build_filename(path, name, NULL);

		unlink(file);
	}
	if (dir != NULL && rmdir(path) != 0)
		vmq_warn("persist", "cannot remove the folder %s: %s", path, g_strerror(errno));
}

static const VmqJournalOps ops = {
	.commit = on_commit,
	.round_is_due = on_round_is_due,
	.round_begin = on_round_begin,
	.round_end = on_round_end,
	.round_resume = on_round_resume,
	.starts_with_round = on_start,
	.maintain = on_maintain,
	.read_others = on_read_others,
	.remove_other = on_remove_other,
};

/* ---- replicas of other journals ---- */

static void *
on_open_replicas(void *data, VmqReplicasFound *found, GError **error)
{
	const Store *store = data;
	VaultSetup   setup = {.path = store->path,
	                      .folders = disk_posix_folders(store->path),
	                      .most = store->config,
	                      .leave_bytes = store->leave_bytes,
	                      .scrubber = repair_scrub_replicas(store->repair)};

	return vault_open(&setup, found, error);
}

static const VmqReplicasOps replicas_ops = VAULT_OPS(on_open_replicas);

/* ---- start and end ---- */

static void
free_store(void *data)
{
	Store *store = data;

	watchdog_free(store->watchdog);
	vmq_replicas_offer(store->host, NULL, NULL);
	g_atomic_rc_box_release((void *) store->leave_bytes);
	repair_free(store->repair);
	if (store->wal != NULL && !vmq_disk_is_hung())
		wal_note_end(store->wal, true);
	wal_close(store->wal);
	if (store->disk != NULL)
		store->disk->free(store->disk);
	g_free(store->path);
	g_free(store);
}

static Counters
register_counters(void)
{
	return (Counters){
		.commits = vmq_counter_register("vibemq_persist_commits_total",
	                                        "Times that the journal was written and synced"),
		.bytes = vmq_counter_register("vibemq_persist_written_bytes_total",
	                                      "Bytes written to the journal"),
		.rounds = vmq_counter_register("vibemq_persist_cleaned_total",
	                                       "Times that the journal was compacted"),
		.file_bytes = vmq_counter_register("vibemq_persist_file_bytes",
	                                           "Bytes of all files of the journal"),
		.damages = vmq_counter_register("vibemq_persist_damages_total",
	                                        "Damaged parts found in the journal or a replica"),
		.disk_full =
			vmq_counter_register("vibemq_persist_disk_full_total",
	                                     "Times that the disk of the journal was nearly full"),
	};
}

/* A stand-in passes on the names of segments, and has none itself. */
static bool
open_shelf(const Store *store, const VmqConf *conf, GError **error)
{
	g_autofree char *catalog = g_build_filename(store->path, CATALOG_FOLDER, NULL);
	VmqShelfKind     kind = VMQ_SHELF_OWN;

	if (g_file_test(catalog, G_FILE_TEST_EXISTS))
		kind = VMQ_SHELF_SHARED;
	else if (store->is_damaged || !store->has_units)
		kind = VMQ_SHELF_DOUBTFUL;
	if (kind == VMQ_SHELF_SHARED && store->is_damaged)
		vault_keep_segments(store->path);
	return g_getenv(STAND_IN) != NULL ||
	       vmq_shelf_open(store->host, store->path, kind,
	                      (uint64_t) vmq_conf_get_int(conf, "max_segment_bytes"), error);
}

static void *
init(VmqHost *host, const VmqConf *conf, GError **error)
{
	bool   is_lazy = syncs_late(conf);
	Store *store = g_new(Store, 1);

	*store = (Store){
		.host = host,
		.path = get_path(conf),
		.counters = register_counters(),
		.config = {.segment_bytes = (uint64_t) vmq_conf_get_int(conf, "file_size"),
	                   .round_bytes = (uint64_t) vmq_conf_get_int(conf, "clean_after"),
	                   .first_segment_bytes = wal_default_config.first_segment_bytes},
		.leave_bytes = g_atomic_rc_box_alloc0(sizeof(*store->leave_bytes)),
	};
	store->repair = repair_new(host, store->path, store->counters.damages);
	if (open_log(store, error) && wal_maintain(store->wal, &(bool){false}, error) &&
	    open_shelf(store, conf, error)) {
		check_space(store);
		wal_note_end(store->wal, false);
		store->watchdog = watchdog_new(store->path,
		                               (unsigned) vmq_conf_get_int(conf, "hang_timeout"));
		vmq_journal_set_more_room(host, get_more_room);
		vmq_replicas_offer(host, &replicas_ops, store);
		if (vmq_journal_open(host, &ops, store, is_lazy ? 1000 : 0)) {
			if (g_getenv(STAND_IN) == NULL)
				vmq_history_open(store->path);
			return store;
		}
		vmq_conf_set_error(conf, error, NULL, "another plugin keeps the journal already");
	}
	free_store(store);
	return NULL;
}

/* Only now is it known whether a cluster had a whole copy of a damaged journal. */
static void
on_started(void *data)
{
	Store *store = data;

	repair_start(store->repair, store->is_damaged && !vmq_journal_is_replaced());
}

static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_started = on_started, .on_check = on_check};

VMQ_OWN_PLUGIN;
VMQ_PLUGIN_DEFINE(persist, "Sessions and messages survive a restart", options, &hooks, init,
                  free_store);
