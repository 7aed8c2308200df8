/* SPDX-License-Identifier: Apache-2.0 */
/*
 * backup.c - the command backup
 *
 * 1. All nodes begin to watch which sessions move, for as long as a second connection is open.
 * 2. What the nodes had to send to each other by then has arrived.
 * 3. One node sends users, bans and retained messages, and then each node its sessions.
 * 4. Sessions that have moved, and are not in the file yet, are looked for on all nodes.
 * 5. If the file is complete and has all nodes, one node records the time.
 */
#include "tools/ctl/backup.h"

#include "tools/ctl/arguments.h"
#include "tools/ctl/nodes.h"
#include "tools/ctl/report.h"

#include <poll.h>
#include <signal.h>
#include <stdlib.h>

#define PAUSE_MS 20

/* So many keys fit into a request. */
#define KEYS_AT_ONCE 1000

/* What all nodes together have said of a session that has moved. */
typedef struct {
	int64_t n_notes;
	bool    is_moving;
} Sighting;

typedef struct {
	Sighting last, before; /* in the last two rounds */
} Mover;

typedef struct {
	Nodes          nodes;
	Connection    *watch;
	const char    *path;
	ArchiveWriter *writer;
	ArchiveSummary summary;

	const char *what;   /* is being read */
	Buf         unread; /* the beginning of an entry */
	uint64_t    n_seen, n_expected;

	GHashTable *saved;    /* a set of the keys of sessions that are in the file */
	GHashTable *movers;   /* key -> Mover; those that may be missing */
	bool        is_known; /* the session that is being read is in the file already */
} Backup;

static int64_t
find_deadline_us(void)
{
	return g_get_monotonic_time() + (int64_t) NODES_PATIENCE_S * G_USEC_PER_SEC;
}

/* ---- the beginning ---- */

static bool
begin_watch(Backup *backup, const char *socket, GError **error)
{
	g_autoptr(JsonObject) request = nodes_request("backup-watch", backup->nodes.only);
	GError *problem = NULL;

	backup->watch = connection_open(socket, error);
	if (backup->watch == NULL)
		return false;
	connection_set_timeout(backup->watch, NODES_PATIENCE_S);
	if (!connection_ask(backup->watch, request, error))
		return false;
	for (unsigned n = 0; n < backup->nodes.found->len;) {
		JsonObject *line = connection_read(backup->watch, NULL, &problem);

		if (problem != NULL) {
			g_propagate_error(error, problem);
			return false;
		}
		if (line == NULL)
			return nodes_fail(error, "a node has gone; try again");
		if (!nodes_check_line(&backup->nodes, line, error))
			return false;
		if (line_is(line, "watching") &&
		    nodes_count(&backup->nodes, line_text(line, "node")))
			n++;
	}
	return true;
}

typedef struct {
	const Nodes *nodes;
	GHashTable *goals; /* "NODE to PEER" -> how many messages the peer must have acknowledged */
	char       *behind; /* one that has not got so far; NULL: none */
} Relays;

static bool
on_relay(JsonObject *line, void *data, GError **error)
{
	Relays     *relays = data;
	const char *peer = line_text(line, "peer");
	int64_t     n_done = line_number(line, "acknowledged");
	int64_t     n_all = n_done + line_number(line, "unacknowledged");

	(void) error;
	if (!line_is(line, "peer") || !nodes_count(relays->nodes, peer) ||
	    line_has_code(line, "stopped"))
		return true;

	g_autofree char *name = g_strdup_printf("%s to %s", line_text(line, "node"), peer);

	if (!g_hash_table_contains(relays->goals, name))
		g_hash_table_insert(relays->goals, g_strdup(name),
		                    g_memdup2(&n_all, sizeof(n_all)));

	int64_t *goal = g_hash_table_lookup(relays->goals, name);

	*goal = MIN(*goal, n_all); /* a full queue drops messages */
	if (n_done < *goal && relays->behind == NULL)
		relays->behind = g_steal_pointer(&name);
	return true;
}

/* A message may have been acknowledged to its publisher, and still be on its way to a session. */
static bool
await_relays(const Nodes *nodes, GError **error)
{
	g_autoptr(GHashTable) goals =
		g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
	int64_t deadline_us = find_deadline_us();

	while (nodes->found->len > 1) {
		Relays relays = {.nodes = nodes, .goals = goals};
		bool   is_answered =
			nodes_ask(nodes, nodes_request("peers", NULL), on_relay, &relays, error);
		g_autofree char *behind = relays.behind;

		if (!is_answered || behind == NULL)
			return is_answered;
		if (g_get_monotonic_time() > deadline_us)
			return nodes_fail(error,
			                  "messages from %s have been under way for %d seconds; "
			                  "\"vibemqctl peers\" shows how many",
			                  behind, NODES_PATIENCE_S);
		poll(NULL, 0, PAUSE_MS);
	}
	return true;
}

/* ---- reading ---- */

static bool
write_bytes(Backup *backup, VmqBytes bytes, GError **error)
{
	backup->summary.size += bytes.size;
	if (archive_write(backup->writer, bytes, error))
		return true;
	g_prefix_error(error, "%s: ", backup->path);
	return false;
}

/*
 * A session that has moved may come from two nodes, and is taken once. Two that have not moved are
 * different ones, which a restore merges: the queues of a shared group, or those of a client that
 * has visited both sides of a partition.
 */
static bool
take_entry(Backup *backup, const BackupEntry *entry, GError **error)
{
	BackupCounts counts = backup->summary.counts;
	const char  *fault = backup_check(entry, &counts);

	if (fault != NULL)
		return nodes_fail(error, "a node has sent what this vibemqctl cannot read: %s",
		                  fault);
	if (entry->kind == BACKUP_SESSION) {
		Record    first = backup_first_record(entry);
		BackupKey key = backup_key(first.client_id, first.mount);

		backup->is_known = !g_hash_table_add(backup->saved, g_strdup(key.text)) &&
		                   g_str_equal(backup->what, "movers");
		g_hash_table_remove(backup->movers, key.text);
	}
	if (backup->is_known && entry->kind != BACKUP_SHARED) /* later sessions may need that */
		return true;
	backup->summary.counts = counts;
	return write_bytes(backup,
	                   (VmqBytes){entry->content.data - BACKUP_HEAD_BYTES,
	                              entry->content.size + BACKUP_HEAD_BYTES},
	                   error);
}

static bool
take_data(Backup *backup, JsonObject *line, GError **error)
{
	gsize              size;
	g_autofree guchar *data = g_base64_decode(line_text(line, "data"), &size);
	BackupEntry        entry;

	buf_append(&backup->unread, data, size);

	VmqBytes rest = buf_bytes(&backup->unread);

	while (backup_cut(&rest, &entry))
		if (!take_entry(backup, &entry, error))
			return false;
	buf_consume(&backup->unread, buf_size(&backup->unread) - rest.size);
	backup->n_seen += (uint64_t) line_number(line, "seen");
	report_progress("saving", backup->n_seen, backup->n_expected, backup->summary.size);
	return true;
}

static void
take_mover(Backup *backup, JsonObject *line)
{
	const char *key = line_text(line, "key");
	Mover      *mover = g_hash_table_lookup(backup->movers, key);

	if (g_hash_table_contains(backup->saved, key))
		return;
	if (mover == NULL) {
		mover = g_new0(Mover, 1);
		mover->last.is_moving = true; /* what the first visit has seen proves nothing */
		g_hash_table_insert(backup->movers, g_strdup(key), mover);
	}
	mover->last.n_notes += line_number(line, "notes");
	mover->last.is_moving |= line_switch(line, "moving");
}

static bool
on_line(JsonObject *line, void *data, GError **error)
{
	if (line_is(line, "mover"))
		take_mover(data, line);
	return !line_is(line, "data") || take_data(data, line, error);
}

/* `keys` may be NULL. */
static bool
read_node(Backup *backup, const char *node, const char *what, const char *keys, GError **error)
{
	JsonObject      *request = nodes_request("backup-read", node);
	bool             shares = g_str_equal(what, "sessions") || g_str_equal(what, "movers");
	g_autofree char *asked = g_strconcat(what, shares ? "-2" : "", NULL);

	json_object_set_string_member(request, "what", asked);
	if (keys != NULL)
		json_object_set_string_member(request, "keys", keys);
	backup->what = what;
	return nodes_ask(&backup->nodes, request, on_line, backup, error) &&
	       (buf_size(&backup->unread) == 0 ||
	        nodes_fail(error, "the answer of a node ends within an entry"));
}

static bool
read_all_nodes(Backup *backup, const char *what, const char *keys, GError **error)
{
	for (unsigned i = 0; i < backup->nodes.found->len; i++)
		if (!read_node(backup, nodes_get(&backup->nodes, i)->name, what, keys, error))
			return false;
	return true;
}

/* ---- sessions that have moved ---- */

static bool
ask_for_movers(Backup *backup, GError **error)
{
	g_autoptr(GPtrArray) batches = g_ptr_array_new_with_free_func(g_free);
	g_autoptr(GString) keys = g_string_new(NULL);
	GHashTableIter iter;
	gpointer       key, value;

	g_hash_table_iter_init(&iter, backup->movers);
	for (unsigned n = 1; g_hash_table_iter_next(&iter, &key, &value); n++) {
		Mover *mover = value;

		*mover = (Mover){.before = mover->last};
		g_string_append_printf(keys, "%s%s", keys->len > 0 ? "," : "", (char *) key);
		if (n % KEYS_AT_ONCE == 0 || n == g_hash_table_size(backup->movers)) {
			g_ptr_array_add(batches, g_strdup(keys->str));
			g_string_truncate(keys, 0);
		}
	}
	for (unsigned i = 0; i < batches->len; i++)
		if (!read_all_nodes(backup, "movers", batches->pdata[i], error))
			return false;
	return true;
}

/*
 * Nodes are asked one after the other, so a session can slip through a round. But then some node
 * has noted a move since the round before.
 */
static gboolean
has_ended(gpointer key, gpointer value, gpointer unused)
{
	const Mover *mover = value;

	(void) key;
	(void) unused;
	return !mover->last.is_moving && !mover->before.is_moving &&
	       mover->last.n_notes == mover->before.n_notes;
}

static bool
read_movers(Backup *backup, GError **error)
{
	int64_t deadline_us = find_deadline_us();

	for (unsigned n; (n = g_hash_table_size(backup->movers)) > 0;) {
		if (!ask_for_movers(backup, error))
			return false;
		g_hash_table_foreach_remove(backup->movers, has_ended, NULL);
		if (g_hash_table_size(backup->movers) < n)
			deadline_us = find_deadline_us();
		else if (g_get_monotonic_time() < deadline_us)
			poll(NULL, 0, PAUSE_MS);
		else
			return nodes_fail(error,
			                  "%u sessions have been moving between nodes for %d "
			                  "seconds; try again when all nodes are connected",
			                  n, NODES_PATIENCE_S);
	}
	return true;
}

/* ---- all of it ---- */

/* A node that has joined was not watching, and sessions may have moved there. */
static bool
has_same_nodes(const Nodes *before, GError **error)
{
	Nodes now = *before;

	now.found = NULL;

	bool is_found = nodes_find(&now, error);
	bool is_same = is_found && now.found->len == before->found->len;

	for (unsigned i = 0; is_same && i < now.found->len; i++)
		is_same = g_str_equal(nodes_get(&now, i)->name, nodes_get(before, i)->name);
	nodes_clear(&now);
	return is_same ||
	       (is_found && nodes_fail(error, "a node has joined or left meanwhile; try again"));
}

static bool
read_everything(Backup *backup, GError **error)
{
	const Nodes      *nodes = &backup->nodes;
	const NodeStatus *source = nodes->nearest; /* of what every node has */

	for (unsigned i = 0; i < nodes->found->len; i++)
		backup->n_expected += (uint64_t) nodes_get(nodes, i)->n_sessions;
	backup->n_expected += (uint64_t) source->n_retained;
	report_progress("waiting for messages between nodes", 0, 1, 0);
	return await_relays(nodes, error) &&
	       read_node(backup, source->name, "settings", NULL, error) &&
	       read_node(backup, source->name, "retained", NULL, error) &&
	       read_all_nodes(backup, "sessions", NULL, error) && read_movers(backup, error) &&
	       has_same_nodes(nodes, error);
}

static bool
begin_file(Backup *backup, GError **error)
{
	if (archive_begin(backup->writer, error))
		return true;
	g_prefix_error(error, "%s: ", backup->path);
	return false;
}

static bool
finish(Backup *backup, GError **error)
{
	Buf times = {0};

	backup->summary.ended_ms = g_get_real_time() / 1000;
	backup_put_times(&times, backup->summary.began_ms, backup->summary.ended_ms);

	bool is_written = write_bytes(backup, buf_bytes(&times), error);

	buf_free(&times);
	if (!is_written)
		return false;
	backup->summary.size += ARCHIVE_FRAME_BYTES;
	if (archive_commit(backup->writer, error))
		return true;
	g_prefix_error(error, "%s: ", backup->path);
	return false;
}

static bool
take(Backup *backup, const char *socket, GError **error)
{
	backup->summary.began_ms = g_get_real_time() / 1000;
	backup->nodes.connection = connection_open(socket, error);
	if (backup->nodes.connection == NULL)
		return false;
	connection_set_timeout(backup->nodes.connection, NODES_PATIENCE_S);
	if (!nodes_find(&backup->nodes, error) || !nodes_check_without(&backup->nodes, error))
		return false;
	backup->writer = archive_create(backup->path, error);
	if (backup->writer == NULL) {
		g_prefix_error(error, "%s: ", backup->path);
		return false;
	}
	return begin_watch(backup, socket, error) && begin_file(backup, error) &&
	       read_everything(backup, error) && finish(backup, error);
}

/* The backup is good even if this fails, as it does with a full disk. */
static void
record_time(const Nodes *nodes)
{
	g_autoptr(GError) error = NULL;

	if (!nodes_ask(nodes, nodes_request("backup-done", nodes->nearest->name), NULL, NULL,
	               &error))
		fprintf(stderr,
		        "vibemqctl: the backup is complete, but "
		        "vibemq_last_backup_timestamp_seconds may not show it: %s\n",
		        error->message);
}

int
backup_run(const BackupOptions *options, char **words)
{
	g_auto(GStrv) without = NULL;
	const GOptionEntry entries[] = {
		{"without", 0, 0, G_OPTION_ARG_STRING_ARRAY, &without,
	         "leave out this node and its sessions; may be repeated", "NODE"},
		{NULL},
	};
	int              status;
	g_autofree char *path = arguments_read("backup", BACKUP_HELP, words, entries, &status);
	g_autoptr(GError) error = NULL;

	if (path == NULL)
		return status;
	if (without != NULL && options->node != NULL)
		return arguments_refuse("backup", "--node and --without exclude each other");

	Backup backup = {
		.nodes = {.only = options->node, .without = without},
		.path = path,
		.saved = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL),
		.movers = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free),
	};

	signal(SIGPIPE, SIG_IGN); /* there is an error for that, and a file to remove */
	status = take(&backup, options->socket, &error) ? EXIT_SUCCESS : EXIT_FAILURE;
	report_end_progress();
	if (status == EXIT_SUCCESS) {
		nodes_end_audit(&backup.nodes, NULL);
		report_summary(g_str_equal(path, "-") ? stderr : stdout, "Saved", "backup",
		               &backup.summary, 0, options->is_json);
	} else {
		fprintf(stderr, "vibemqctl: no backup was made: %s\n", error->message);
	}
	if (status == EXIT_SUCCESS && without == NULL && options->node == NULL)
		record_time(&backup.nodes);
	archive_close(backup.writer);
	connection_close(backup.watch);
	connection_close(backup.nodes.connection);
	nodes_clear(&backup.nodes);
	buf_free(&backup.unread);
	g_hash_table_unref(backup.saved);
	g_hash_table_unref(backup.movers);
	return status;
}
