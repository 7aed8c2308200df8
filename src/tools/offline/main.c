/* SPDX-License-Identifier: Apache-2.0 */
/* vibemq-journal - checks, prints and makes the journal of a broker that is not running */
#include "journal/records.h"
#include "tools/offline/line.h"
#include "tools/offline/load.h"
#include "tools/offline/unpack.h"
#include "wal.h"

#include <errno.h>
#include <grp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { EXIT_USAGE = 2 };

typedef struct {
	const char *path;
	Disk       *disk;
	Image      *image;
	WalStats    stats;
	unsigned    n_damages;
	bool        is_unknown; /* a unit was not understood */
	bool        is_to_be_replaced;
	Unpacking   unpacking;
	VmqBytes    client_id; /* of the session whose records are visited */
} Journal;

/* ---- opening ---- */

static bool
fail(GError **error, const char *what)
{
	int code = errno;

	g_set_error(error, G_FILE_ERROR, (int) g_file_error_from_errno(code), "cannot %s: %s", what,
	            g_strerror(code));
	return false;
}

/*
 * Root continues as the owner of the folder. Otherwise the broker could not read new files, and its
 * user could make root write elsewhere with a symbolic link. The folder is entered first, because
 * systemd may have put it where only root finds it.
 */
static bool
enter_folder(const char *path, GError **error)
{
	struct stat status;

	if (chdir(path) != 0 || stat(".", &status) != 0)
		return fail(error, "open the folder");
	if (geteuid() != 0 || status.st_uid == 0)
		return true;
	return (setgroups(0, NULL) == 0 && setgid(status.st_gid) == 0 &&
	        setuid(status.st_uid) == 0) ||
	       fail(error, "become the owner of the folder");
}

static void
on_unit(uint64_t number, VmqBytes unit, void *data)
{
	Journal *journal = data;

	(void) number;
	journal->is_unknown = journal->is_unknown || !image_apply(journal->image, unit);
}

static void
on_damage(const WalDamage *damage, void *data)
{
	Journal         *journal = data;
	g_autofree char *where = wal_damage_describe(damage);

	if (journal->is_to_be_replaced)
		return;
	if (journal->image->keeps_all) /* it was reported when the journal was read first */
		return;
	journal->n_damages++;
	fprintf(stderr,
	        "vibemq-journal: %s: %s, and at least %" G_GUINT64_FORMAT " changes are lost\n",
	        journal->path, where, MAX(1, damage->n_units));
}

static bool
on_progress(uint64_t n_bytes, uint64_t n_all_bytes, void *data)
{
	(void) n_bytes;
	(void) n_all_bytes;
	(void) data;
	return true;
}

/* Reads the journal, if there is one. */
static bool
open_journal(Journal *journal, GError **error)
{
	static const WalEvents events = {on_unit, on_damage, on_progress};

	if (!enter_folder(journal->path, error))
		return false;
	journal->disk = disk_posix_open(".", error);
	if (g_error_matches(*error, G_FILE_ERROR, G_FILE_ERROR_AGAIN)) {
		g_clear_error(error);
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_AGAIN,
		                    "the journal is in use; stop the broker first");
	}
	if (journal->disk == NULL ||
	    !wal_inspect(journal->disk, &events, journal, &journal->stats, error))
		return false;
	if (journal->n_damages > 0 && image_start_again(&journal->image) &&
	    !wal_inspect(journal->disk, &events, journal, &journal->stats, error))
		return false;
	image_finish(journal->image);
	if (journal->is_unknown)
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		                    "the journal was written by a later version of vibemqd, and "
		                    "only that version can read it");
	return !journal->is_unknown;
}

/* ---- commands ---- */

static void
visit_record(const Record *record, void *data)
{
	Journal *journal = data;

	if (record->type == RECORD_SESSION)
		journal->client_id = record->client_id;
	if (record->type == RECORD_SEGMENT) {
		unpack_segment(&journal->unpacking, record, journal->client_id);
	} else if (journal->unpacking.prints) {
		g_autofree char *line = line_write(record, false);

		puts(line);
	}
}

static bool
is_whole(const Journal *journal)
{
	return journal->n_damages == 0 && journal->unpacking.n_faults == 0;
}

static void
print_verdict(const Journal *journal)
{
	printf("%s: no damage in %" G_GUINT64_FORMAT " KiB", journal->path,
	       journal->stats.used_bytes / 1024);
	if (journal->unpacking.n_segments > 0)
		printf(" of the journal and %u segments", journal->unpacking.n_segments);
	putchar('\n');
}

static void
print_sizes(const Journal *journal)
{
	const Image   *image = journal->image;
	uint64_t n_filters = 0, n_waiting = 0, n_in_flight = 0, n_retained = 0, n_for_plugins = 0;
	uint64_t n_sealed = 0;
	unsigned n_sinks = 0, n_segments = 0;
	GHashTableIter iter;
	gpointer       item;

	g_hash_table_iter_init(&iter, image->sessions);
	while (g_hash_table_iter_next(&iter, &item, NULL)) {
		const ImageSession *session = item;

		if (session->is_sink) {
			n_sinks++;
			n_for_plugins += session->waiting.length + session->in_flight.length;
			for (const GList *link = session->segments.head; link != NULL;
			     link = link->next)
				n_for_plugins += image_read(link->data).count;
			continue;
		}
		n_waiting += session->waiting.length;
		n_segments += session->segments.length;
		for (const GList *link = session->segments.head; link != NULL; link = link->next)
			n_sealed += image_read(link->data).count;
		if (g_strcmp0(session->mount, "$share") == 0) { /* the queue of a shared group */
			n_sinks++;
			continue;
		}
		n_filters += session->filters != NULL ? g_hash_table_size(session->filters) : 0;
		n_in_flight += session->in_flight.length;
	}
	g_hash_table_iter_init(&iter, image->retained);
	while (g_hash_table_iter_next(&iter, NULL, &item)) {
		const ImageMessage *message = item;

		n_retained += image_read(message->record).payload.size > 0;
	}
	printf("sessions: %u\n", g_hash_table_size(image->sessions) - n_sinks);
	printf("subscriptions: %" G_GUINT64_FORMAT "\n", n_filters);
	printf("queued messages: %" G_GUINT64_FORMAT "\n", n_waiting + n_sealed);
	printf("messages in flight: %" G_GUINT64_FORMAT "\n", n_in_flight);
	printf("messages for other nodes: %" G_GUINT64_FORMAT "\n", n_for_plugins);
	printf("retained messages: %" G_GUINT64_FORMAT "\n", n_retained);
	printf("bytes in use: %" G_GUINT64_FORMAT "\n", journal->stats.used_bytes);
	printf("bytes of all files: %" G_GUINT64_FORMAT "\n", journal->stats.file_bytes);
	if (n_segments > 0)
		printf("segments: %u\nqueued messages in segments: %" G_GUINT64_FORMAT "\n",
		       n_segments, n_sealed);
}

static bool
load(Journal *journal, GError **error)
{
	if (journal->stats.file_bytes > 0) {
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_EXIST,
		                    "there is a journal already; to replace it, remove its files");
		return false;
	}
	image_free(journal->image);

	Repacking *repacking = repack_new();

	journal->image = load_read(stdin, repacking, error);

	bool is_written = journal->image != NULL && repack_write(repacking, error) &&
	                  load_write(journal->image, journal->disk, error);

	repack_free(repacking);
	return is_written;
}

static bool
run(Journal *journal, const char *command, GError **error)
{
	journal->is_to_be_replaced = strcmp(command, "load") == 0;
	if (!open_journal(journal, error))
		return false;
	if (journal->is_to_be_replaced)
		return load(journal, error);

	bool only_counts = strcmp(command, "stat") == 0;

	journal->unpacking = (Unpacking){journal->path, .prints = strcmp(command, "dump") == 0};
	if (journal->stats.file_bytes == 0 && !only_counts &&
	    !unpack_folder(&journal->unpacking, error))
		return false;
	if (journal->stats.file_bytes == 0 && journal->unpacking.n_segments == 0) {
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_NOENT, "there is no journal");
		return false;
	}
	if (only_counts)
		print_sizes(journal);
	else
		records_foreach(journal->image, visit_record, journal);
	if (strcmp(command, "check") == 0 && is_whole(journal))
		print_verdict(journal);
	if (fflush(stdout) != 0 || ferror(stdout))
		return fail(error, "write to standard output");
	return true;
}

/* ---- */

static int
stop(int status, const char *what, const char *why)
{
	fprintf(stderr, "vibemq-journal: %s: %s\n", what, why);
	return status;
}

int
main(int argc, char **argv)
{
	static const char *const commands[] = {"check", "dump", "load", "stat", NULL};

	gboolean           is_version = FALSE;
	const GOptionEntry entries[] = {
		{"version", 'V', 0, G_OPTION_ARG_NONE, &is_version, "Show the version", NULL},
		{NULL},
	};
	g_autoptr(GOptionContext) context = g_option_context_new("check|dump|load|stat FOLDER");
	g_autoptr(GError) error = NULL;

	g_option_context_set_summary(
		context, "Checks, prints or makes the journal of a broker that is not running.");
	g_option_context_add_main_entries(context, entries, NULL);
	if (!g_option_context_parse(context, &argc, &argv, &error))
		return stop(EXIT_USAGE, error->message, "--help shows the usage");
	if (is_version) {
		printf("vibemq-journal %s\n", PACKAGE_VERSION);
		return EXIT_SUCCESS;
	}
	if (argc != 3 || !g_strv_contains(commands, argv[1]))
		return stop(EXIT_USAGE, "a command and a folder are required",
		            "--help shows the usage");

	Journal journal = {.path = argv[2], .image = image_new()};
	bool    is_done = run(&journal, argv[1], &error);

	image_free(journal.image);
	if (journal.disk != NULL)
		journal.disk->free(journal.disk);
	if (!is_done)
		return stop(EXIT_FAILURE, argv[2], error->message);
	return is_whole(&journal) ? EXIT_SUCCESS : EXIT_FAILURE;
}
