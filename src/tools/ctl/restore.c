/* SPDX-License-Identifier: Apache-2.0 */
/*
 * restore.c - the command restore
 *
 * Nothing changes before the file and the nodes have been checked. Then one node gets the users and
 * bans, and passes them on; every node gets the retained messages; and each session goes to one.
 */
#include "tools/ctl/backup.h"

#include "tools/ctl/arguments.h"
#include "tools/ctl/nodes.h"
#include "tools/ctl/report.h"

#include <vibemq/broker.h>

#include <signal.h>
#include <stdlib.h>
#include <vibemq/tap.h>

/* A request for another node has 64 KiB at most, and these bytes are in base64 there. */
#define PIECE_BYTES (44 * 1024)

/* A node loads a batch in one turn. */
#define BATCH_ENTRIES 200

/*
 * Unless a batch has only one part, these limit its shared messages, and the copies that a node
 * may have to make of them.
 */
#define BATCH_SHARED_BYTES (1024 * 1024)
#define BATCH_COPIED_BYTES (4 * 1024 * 1024)

typedef enum {
	PART_USERS = 1, /* with roles and bans */
	PART_RETAINED = 2,
	PART_SESSIONS = 4,
	PART_ALL = PART_USERS | PART_RETAINED | PART_SESSIONS,
} Parts;

typedef enum { BY_USER, BY_ROLE, BY_TOPIC, BY_CLIENT, N_SELECTORS } Selector;

static const struct {
	const char *option, *what;
	const char *prefix; /* of the keys in the registry */
	Parts       part;
} selectors[N_SELECTORS] = {
	[BY_USER] = {"user", "user", "user/", PART_USERS},
	[BY_ROLE] = {"role", "role", "role/", PART_USERS},
	[BY_TOPIC] = {"topic", "retained message", NULL, PART_RETAINED},
	[BY_CLIENT] = {"client", "session", NULL, PART_SESSIONS},
};

/* The value of an option such as --user. */
typedef struct {
	Selector    by;
	const char *text;
	bool        has_matched;
} Pattern;

typedef struct {
	const char *node; /* interned; NULL: all */
	Buf         entries;
	unsigned    n;
	GArray     *places; /* of ArchivePlace, for its references; NULL: there are none */
	uint64_t    shared_bytes, copied_bytes;
} Batch;

typedef enum {
	RESTORE_CHECKING, /* nothing has changed yet */
	RESTORE_LOADING,
	RESTORE_LOADING_PUBLISHERS,
} RestoreState;

typedef struct {
	Nodes          nodes;
	FILE          *file;
	ArchiveSummary summary; /* counts only the selected entries */
	Parts          parts;
	GArray        *patterns; /* of Pattern; if there are none, the whole parts are selected */
	bool           merges;
	RestoreState   state;

	uint64_t    stamp;      /* later than all that the nodes knew */
	GArray     *homes;      /* of Batch: for the nodes that take sessions */
	GHashTable *existing;   /* the key of each session that is there -> its node, interned */
	Batch       common;     /* what is not a session */
	BackupKind  kind;       /* of the entries there */
	GHashTable *skipped;    /* a set of the clients whose sessions were left out */
	uint64_t    n_kept;     /* users, roles and bans that a merge has not restored */
	bool        is_missing; /* a node has not loaded a batch, as it lacks a shared message */
	bool        is_only_in_memory;
	bool        has_publishers; /* whose queues are left for RESTORE_LOADING_PUBLISHERS */

	unsigned n_open_homes; /* the first ones, which accept clients */

	/* What the broker has already, without the sessions and notes of bridges and exports. */
	unsigned n_sessions;
	int64_t  n_retained, n_bridged; /* the second are among the first */
	bool     has_retained;          /* of any kind: they stay if they are newer */
} Restore;

/* ---- which entries are selected ---- */

static bool
matches(const Pattern *pattern, const BackupEntry *entry)
{
	const char *prefix = selectors[pattern->by].prefix;

	if (prefix != NULL) {
		const char *key = backup_read_setting(entry).key;

		return g_str_has_prefix(key, prefix) && g_utf8_validate(key, -1, NULL) &&
		       g_pattern_match_simple(pattern->text, key + strlen(prefix));
	}

	Record           first = backup_first_record(entry);
	g_autofree char *client_id = record_dup(first.client_id);

	if (pattern->by == BY_TOPIC)
		return vmq_filter_matches(pattern->text, first.topic);
	/* The queues of groups, exports and bridges have a mount point that begins with $. */
	return client_id != NULL && (first.mount.size == 0 || first.mount.data[0] != '$') &&
	       g_pattern_match_simple(pattern->text, client_id);
}

/* Also marks the patterns that match the entry. */
static bool
select_entry(Restore *restore, const BackupEntry *entry)
{
	Parts part = entry->kind == BACKUP_SETTING    ? PART_USERS
	             : entry->kind == BACKUP_RETAINED ? PART_RETAINED
	                                              : PART_SESSIONS;
	bool  is_selected = restore->patterns->len == 0;

	if (entry->kind == BACKUP_TIMES || entry->kind == BACKUP_SHARED || !(restore->parts & part))
		return false;
	for (unsigned i = 0; i < restore->patterns->len; i++) {
		Pattern *pattern = &g_array_index(restore->patterns, Pattern, i);

		if (selectors[pattern->by].part == part && matches(pattern, entry))
			is_selected = pattern->has_matched = true;
	}
	return is_selected;
}

static bool
on_count(const BackupEntry *entry, G_GNUC_UNUSED uint64_t offset,
         G_GNUC_UNUSED const GArray *shared, void *data, G_GNUC_UNUSED GError **error)
{
	Restore *restore = data;

	if (select_entry(restore, entry))
		backup_check(entry, &restore->summary.counts);
	return true;
}

/* Fails if a pattern matches nothing. */
static bool
count_selected(Restore *restore, GError **error)
{
	if (restore->parts == PART_ALL && restore->patterns->len == 0)
		return true;
	restore->summary.counts = (BackupCounts){0};
	if (!archive_foreach(restore->file, on_count, restore, error))
		return false;
	for (unsigned i = 0; i < restore->patterns->len; i++) {
		const Pattern *pattern = &g_array_index(restore->patterns, Pattern, i);

		if (!pattern->has_matched)
			return nodes_fail(error, "it has no %s that matches --%s \"%s\"",
			                  selectors[pattern->by].what,
			                  selectors[pattern->by].option, pattern->text);
	}
	return true;
}

/* ---- the nodes ---- */

static uint64_t
count_settings(const Restore *restore)
{
	const BackupCounts *counts = &restore->summary.counts;

	return counts->users + counts->roles + counts->bans;
}

/* `key` is the member of the line that has the value of the option. */
static bool
fits(JsonObject *line, const char *key, const char *option, uint64_t n, GError **error)
{
	const char *node = line_text(line, "node");
	uint64_t    most = (uint64_t) line_number(line, key);

	return most == 0 || n <= most ||
	       nodes_fail(error,
	                  "%s%s%s is %" G_GUINT64_FORMAT
	                  ", and the backup needs %" G_GUINT64_FORMAT,
	                  option, *node != '\0' ? " of " : "", node, most, n);
}

static bool
on_target(JsonObject *line, void *data, GError **error)
{
	Restore    *restore = data;
	const char *node = line_text(line, "node");
	uint64_t    stamp = g_ascii_strtoull(line_text(line, "stamp"), NULL, 10);
	uint64_t    n_retained = restore->summary.counts.retained;

	if (!fits(line, "max_retained", "limits.max_retained_messages", n_retained, error) ||
	    !fits(line, "max_settings", "limits.max_registry_entries", count_settings(restore),
	          error))
		return false;
	restore->stamp = MAX(restore->stamp, stamp);
	restore->is_only_in_memory &= !line_switch(line, "has_journal");
	if (line_switch(line, "has_listeners"))
		g_array_append_val(restore->homes, ((Batch){.node = g_intern_string(node)}));
	return true;
}

static Batch *
find_home(const Restore *restore, const char *node)
{
	for (unsigned i = 0; i < restore->homes->len; i++)
		if (g_array_index(restore->homes, Batch, i).node == node)
			return &g_array_index(restore->homes, Batch, i);
	return NULL;
}

static bool
on_existing(JsonObject *line, void *data, G_GNUC_UNUSED GError **error)
{
	Restore    *restore = data;
	const char *key = line_text(line, "key"), *node = g_intern_string(line_text(line, "node"));

	/* Every node has all retained messages, but only a bridge's node knows what it has fetched. */
	if (line_is(line, "retained")) {
		restore->has_retained = true;
		restore->n_retained = MAX(restore->n_retained, line_number(line, "messages"));
		restore->n_bridged += line_number(line, "bridged");
		return true;
	}

	bool is_new = !g_hash_table_contains(restore->existing, key);
	bool is_connected = line_switch(line, "connected");

	restore->n_sessions += is_new && !line_switch(line, "own");
	if (is_new || is_connected)
		g_hash_table_insert(restore->existing, g_strdup(key), (char *) node);
	if (is_connected && find_home(restore, node) == NULL) /* an export needs no listener */
		g_array_append_val(restore->homes, ((Batch){.node = node}));
	return true;
}

static bool
check_nodes(Restore *restore, GError **error)
{
	Nodes      *nodes = &restore->nodes;
	JsonObject *request;

	if (!nodes_find(nodes, error) ||
	    !nodes_ask(nodes, nodes_request("restore-look", NULL), on_target, restore, error))
		return false;
	if (!(restore->parts & PART_SESSIONS))
		return true;
	restore->n_open_homes = restore->homes->len;
	if (restore->n_open_homes == 0)
		return nodes_fail(error, "no node accepts clients, so none can take sessions");
	request = nodes_request("backup-read", NULL);
	json_object_set_string_member(request, "what", "keys");
	if (!nodes_ask(nodes, request, on_existing, restore, error))
		return false;
	if (restore->patterns->len > 0) { /* The broker is in use, and --topic overwrites. */
		restore->has_retained = false;
		return true;
	}

	int64_t n_retained = MAX(restore->n_retained - restore->n_bridged, 0);

	if (restore->merges || (n_retained == 0 && restore->n_sessions == 0))
		return true;
	return nodes_fail(error,
	                  "the broker is not empty (sessions: %u, retained messages: "
	                  "%" G_GINT64_FORMAT "); use --only retained, --only users, or --merge",
	                  restore->n_sessions, n_retained);
}

/* ---- batches ---- */

/* Clients choose their identifiers, which must not steer the terminal. */
static bool
on_written(JsonObject *line, void *data, GError **error)
{
	Restore *restore = data;

	(void) error;
	restore->n_kept += line_is(line, "kept");
	restore->is_missing |= line_is(line, "missing");
	if (!line_is(line, "skipped") ||
	    !g_hash_table_add(restore->skipped, g_strdup(line_text(line, "client"))))
		return true;

	g_autofree char *client = g_strescape(line_text(line, "client"), NULL);

	report_end_progress();
	fprintf(stderr, "vibemqctl: the session of \"%s\" is left out: %s\n", client,
	        line_text(line, "why"));
	return true;
}

static JsonObject *
new_write(const Restore *restore, const Batch *batch, VmqBytes piece)
{
	JsonObject      *request = nodes_request("restore-write", batch->node);
	g_autofree char *data = g_base64_encode(piece.data, piece.size);
	g_autofree char *stamp = g_strdup_printf("%" G_GUINT64_FORMAT, restore->stamp);

	json_object_set_string_member(request, "data", data);
	if (restore->merges)
		json_object_set_boolean_member(request, "merge", TRUE);
	else if (!restore->has_retained)
		json_object_set_string_member(request, "stamp", stamp);
	if (restore->state == RESTORE_CHECKING)
		json_object_set_boolean_member(request, "check", TRUE);
	return request;
}

static bool
send_entries(Restore *restore, const Batch *batch, VmqBytes all, GError **error)
{
	g_autofree char *name = g_uuid_string_random();

	restore->is_missing = false;
	for (size_t offset = 0; offset < all.size; offset += PIECE_BYTES) {
		VmqBytes    piece = {all.data + offset, MIN(all.size - offset, PIECE_BYTES)};
		JsonObject *request = new_write(restore, batch, piece);

		if (piece.size < all.size) {
			json_object_set_string_member(request, "batch", name);
			json_object_set_int_member(request, "size", (gint64) all.size);
			json_object_set_int_member(request, "offset", (gint64) offset);
		}
		if (!nodes_ask(&restore->nodes, request, on_written, restore, error))
			return false;
	}
	return true;
}

static bool
send_with_shared(Restore *restore, const Batch *batch, GError **error)
{
	Buf  all = {0};
	bool is_read = archive_read_shared(restore->file, batch->places, &all, error);

	g_assert(batch->entries.data != NULL);
	buf_append_bytes(&all, buf_bytes(&batch->entries));

	bool is_sent = is_read && send_entries(restore, batch, buf_bytes(&all), error);

	buf_free(&all);
	return is_sent;
}

static bool
send_batch(Restore *restore, Batch *batch, GError **error)
{
	if (!send_entries(restore, batch, buf_bytes(&batch->entries), error) ||
	    (restore->is_missing && batch->places != NULL &&
	     !send_with_shared(restore, batch, error)))
		return false;
	buf_clear(&batch->entries);
	g_clear_pointer(&batch->places, g_array_unref);
	batch->n = 0;
	batch->shared_bytes = batch->copied_bytes = 0;
	return !restore->is_missing || nodes_fail(error, "a node cannot read a shared message");
}

static bool
add_entry(Restore *restore, Batch *batch, const BackupEntry *entry, GError **error)
{
	size_t size = buf_size(&batch->entries) + BACKUP_HEAD_BYTES + entry->content.size;

	if ((size > PIECE_BYTES || batch->n == BATCH_ENTRIES) && !send_batch(restore, batch, error))
		return false;
	backup_put(&batch->entries, entry->kind, entry->content);
	batch->n++;
	return true;
}

/* The places of a batch are sorted. Returns the index at which this one belongs; -1: it is there. */
static int
find_gap(const GArray *places, ArchivePlace place)
{
	unsigned first = 0, end = places != NULL ? places->len : 0;

	while (first < end) {
		unsigned middle = (first + end) / 2;
		uint64_t offset = g_array_index(places, ArchivePlace, middle).offset;

		if (offset == place.offset)
			return -1;
		if (offset < place.offset)
			first = middle + 1;
		else
			end = middle;
	}
	return (int) first;
}

static bool
add_part(Restore *restore, Batch *batch, const BackupEntry *part, const GArray *places,
         GError **error)
{
	uint64_t new_bytes = 0, all_bytes = 0;

	if (places->len == 0)
		return add_entry(restore, batch, part, error);
	for (unsigned i = 0; i < places->len; i++) {
		ArchivePlace place = g_array_index(places, ArchivePlace, i);

		new_bytes += find_gap(batch->places, place) >= 0 ? place.size : 0;
		all_bytes += place.size;
	}

	bool is_full = (new_bytes > 0 && batch->shared_bytes + new_bytes > BATCH_SHARED_BYTES) ||
	               batch->copied_bytes + all_bytes > BATCH_COPIED_BYTES;

	if ((is_full && !send_batch(restore, batch, error)) ||
	    !add_entry(restore, batch, part, error))
		return false;
	if (batch->places == NULL)
		batch->places = g_array_new(FALSE, FALSE, sizeof(ArchivePlace));
	for (unsigned i = 0; i < places->len; i++) {
		ArchivePlace place = g_array_index(places, ArchivePlace, i);
		int          gap = find_gap(batch->places, place);

		if (gap >= 0) {
			g_array_insert_val(batch->places, (unsigned) gap, place);
			batch->shared_bytes += place.size;
		}
	}
	batch->copied_bytes += all_bytes;
	return true;
}

/* Sessions of one client come to the same node, which merges them. */
static Batch *
choose_home(const Restore *restore, const BackupEntry *entry)
{
	Record    first = backup_first_record(entry);
	BackupKey key = backup_key(first.client_id, first.mount);
	Batch    *home = find_home(restore, g_hash_table_lookup(restore->existing, key.text));

	g_assert(restore->n_open_homes > 0);
	if (home != NULL)
		return home;
	return &g_array_index(restore->homes, Batch, g_str_hash(key.text) % restore->n_open_homes);
}

/* A saved session is added to the one that its client has now, which can queue messages twice. */
static bool
check_session(const Restore *restore, const BackupEntry *entry, GError **error)
{
	Record    first = backup_first_record(entry);
	BackupKey key = backup_key(first.client_id, first.mount);

	if (restore->merges || restore->patterns->len == 0 ||
	    !g_hash_table_contains(restore->existing, key.text))
		return true;

	g_autofree char *client_id = record_dup(first.client_id);
	g_autofree char *escaped = g_strescape(client_id, NULL);

	return nodes_fail(error, "the client \"%s\" has a session; end it, or use --merge",
	                  escaped);
}

static bool
publishes_its_queue(const BackupEntry *entry)
{
	static const char *const prefixes[] = {VMQ_TAP_PREFIX, "$delayed/", "$remains/"};

	if (entry->kind != BACKUP_SESSION && entry->kind != BACKUP_MORE)
		return false;

	Record first = backup_first_record(entry);

	if (first.mount.size == 0 || first.mount.data[0] != '$')
		return false;
	for (size_t i = 0; i < G_N_ELEMENTS(prefixes); i++)
		if (first.client_id.size > strlen(prefixes[i]) &&
		    memcmp(first.client_id.data, prefixes[i], strlen(prefixes[i])) == 0)
			return true;
	return false;
}

/*
 * Retained messages are stored before there are sessions, which would get them as new ones. The queues
 * of exports, delayed messages and due receipts come last, or they would be published before their
 * subscribers exist.
 */
static bool
on_entry(const BackupEntry *entry, uint64_t offset, const GArray *shared, void *data,
         GError **error)
{
	Restore *restore = data;

	if (restore->state != RESTORE_CHECKING &&
	    publishes_its_queue(entry) != (restore->state == RESTORE_LOADING_PUBLISHERS)) {
		restore->has_publishers |= restore->state == RESTORE_LOADING;
		return true;
	}
	report_progress(restore->state == RESTORE_CHECKING ? "checking" : "restoring", offset,
	                restore->summary.size, offset);
	if (entry->kind != restore->kind && !send_batch(restore, &restore->common, error))
		return false;
	restore->kind = entry->kind;
	if (!select_entry(restore, entry))
		return true;
	if (restore->state == RESTORE_CHECKING && entry->kind != BACKUP_SETTING)
		return entry->kind != BACKUP_SESSION || check_session(restore, entry, error);
	if (entry->kind == BACKUP_SESSION || entry->kind == BACKUP_MORE)
		return add_part(restore, choose_home(restore, entry), entry, shared, error);
	restore->common.node = entry->kind == BACKUP_SETTING ? restore->nodes.nearest->name : NULL;
	return add_entry(restore, &restore->common, entry, error);
}

/* ---- all of it ---- */

static bool
load_entries(Restore *restore, RestoreState state, GError **error)
{
	restore->state = state;
	if (!archive_foreach(restore->file, on_entry, restore, error))
		return false;
	for (unsigned i = 0; i < restore->homes->len; i++)
		if (!send_batch(restore, &g_array_index(restore->homes, Batch, i), error))
			return false;
	return nodes_ask(&restore->nodes, nodes_request("restore-sync", NULL), NULL, NULL, error);
}

static bool
load(Restore *restore, const char *socket, GError **error)
{
	restore->nodes.connection = connection_open(socket, error);
	if (restore->nodes.connection == NULL)
		return false;
	connection_set_timeout(restore->nodes.connection, NODES_PATIENCE_S);
	if (!check_nodes(restore, error))
		return false;
	/* Only the broker knows which users, roles and bans it accepts. */
	if ((count_settings(restore) > 0 || restore->patterns->len > 0) &&
	    !archive_foreach(restore->file, on_entry, restore, error))
		return false;
	return load_entries(restore, RESTORE_LOADING, error) &&
	       (!restore->has_publishers ||
	        load_entries(restore, RESTORE_LOADING_PUBLISHERS, error));
}

static void
report(const Restore *restore, bool is_json)
{
	report_summary(stdout, restore->merges ? "Merged" : "Restored from", "restored",
	               &restore->summary, restore->n_kept, is_json);
	if (!is_json)
		printf("These figures count what was read from the file, not what has changed.%s\n",
		       restore->merges ? " Newer data in the broker stays." : "");
	if (!is_json && restore->n_kept > 0)
		printf("Of these users, roles and bans, %" G_GUINT64_FORMAT
		       " were not restored: the broker has them, or has removed them. To bring "
		       "one back, name it with --user or --role, and leave out --merge.\n",
		       restore->n_kept);
	fflush(stdout);
	if (restore->is_only_in_memory)
		fputs("vibemqctl: the broker has no journal, so all this is lost when it ends; see "
		      "vibemq-persist(7)\n",
		      stderr);
	if (g_hash_table_size(restore->skipped) > 0)
		fprintf(stderr, "vibemqctl: of these sessions, %u were left out\n",
		        g_hash_table_size(restore->skipped));
}

static void
clear_batch(void *data)
{
	Batch *batch = data;

	buf_free(&batch->entries);
	g_clear_pointer(&batch->places, g_array_unref);
}

/* The file has been checked. Returns the exit status. */
static int
restore_file(Restore *restore, const BackupOptions *options)
{
	g_autoptr(GError) error = NULL;

	restore->is_only_in_memory = true;
	restore->homes = g_array_new(FALSE, FALSE, sizeof(Batch));
	g_array_set_clear_func(restore->homes, clear_batch);
	restore->existing = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
	restore->skipped = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
	signal(SIGPIPE, SIG_IGN); /* there is an error for that */

	bool is_loaded = load(restore, options->socket, &error);
	bool is_whole = is_loaded && g_hash_table_size(restore->skipped) == 0;

	report_end_progress();
	if (is_loaded)
		nodes_end_audit(&restore->nodes, is_whole ? NULL : "some sessions were left out");
	if (is_loaded)
		report(restore, options->is_json);
	else if (restore->state == RESTORE_CHECKING)
		fprintf(stderr, "vibemqctl: nothing was restored: %s\n", error->message);
	else
		fprintf(stderr, "vibemqctl: only a part was restored: %s\n", error->message);
	connection_close(restore->nodes.connection);
	nodes_clear(&restore->nodes);
	clear_batch(&restore->common);
	g_array_unref(restore->homes);
	g_hash_table_unref(restore->existing);
	g_hash_table_unref(restore->skipped);
	return is_whole ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* 0: a word is wrong. */
static Parts
read_parts(char *const *only)
{
	unsigned parts = only == NULL ? PART_ALL : 0;

	for (; only != NULL && *only != NULL; only++) {
		if (!g_str_equal(*only, "retained") && !g_str_equal(*only, "users"))
			return 0;
		parts |= g_str_equal(*only, "users") ? PART_USERS : PART_RETAINED;
	}
	return (Parts) parts;
}

/* Sets the patterns and their parts. Returns what is wrong, or NULL. */
static const char *
read_patterns(Restore *restore, GStrv values[N_SELECTORS])
{
	unsigned parts = 0;

	for (Selector by = 0; by < N_SELECTORS; by++) {
		for (char **text = values[by]; text != NULL && *text != NULL; text++) {
			if (!g_utf8_validate(*text, -1, NULL))
				return "a pattern is not UTF-8";
			if (by == BY_TOPIC && !vmq_filter_is_valid(*text))
				return "--topic takes a topic filter, such as \"a/#\"";
			g_array_append_val(restore->patterns, ((Pattern){.by = by, .text = *text}));
			parts |= selectors[by].part;
		}
	}
	if (parts == 0)
		return NULL;
	if (restore->parts != PART_ALL && restore->parts != parts)
		return "--only names other parts than the patterns do; leave it out";
	restore->parts = (Parts) parts;
	return NULL;
}

int
restore_run(const BackupOptions *options, char **words)
{
	g_auto(GStrv) only = NULL, users = NULL, roles = NULL, topics = NULL, clients = NULL;
	g_autoptr(GArray) patterns = g_array_new(FALSE, FALSE, sizeof(Pattern));
	gboolean           merges = FALSE, only_checks = FALSE;
	const GOptionEntry entries[] = {
		{"only", 0, 0, G_OPTION_ARG_STRING_ARRAY, &only,
	         "only \"retained\" messages, or \"users\" with roles and bans", "PART"},
		/* As file names, the patterns are not converted from the locale. */
		{"user", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &users,
	         "only these users; * stands for any text", "PATTERN"},
		{"role", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &roles, "only these roles", "PATTERN"},
		{"topic", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &topics,
	         "only these retained messages, such as \"a/#\"", "FILTER"},
		{"client", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &clients,
	         "only the sessions of these clients", "PATTERN"},
		{"merge", 0, 0, G_OPTION_ARG_NONE, &merges,
	         "into a broker that is in use: keep what it has, and merge sessions", NULL},
		{"check", 0, 0, G_OPTION_ARG_NONE, &only_checks,
	         "only check the file, and tell what it holds", NULL},
		{NULL},
	};
	int              status;
	g_autofree char *path = arguments_read("restore", RESTORE_HELP, words, entries, &status);
	Restore restore = {.parts = read_parts(only), .patterns = patterns, .merges = merges};
	g_autoptr(GError) error = NULL;

	if (path == NULL)
		return status;
	if (restore.parts == 0)
		return arguments_refuse("restore", "--only takes \"retained\" or \"users\"");

	const char *fault = read_patterns(&restore, (GStrv[]){users, roles, topics, clients});

	if (fault != NULL)
		return arguments_refuse("restore", fault);
	if (only_checks && patterns->len == 0)
		restore.parts = PART_ALL;
	if (options->node != NULL)
		return arguments_refuse("restore", "it concerns all nodes, and takes no --node");
	restore.file = archive_open(path, &error);
	if (restore.file == NULL || !archive_check(restore.file, &restore.summary, &error) ||
	    !count_selected(&restore, &error)) {
		fprintf(stderr, "vibemqctl: %s%s: %s\n",
		        only_checks ? "" : "nothing was restored: ", path, error->message);
		status = EXIT_FAILURE;
	} else if (only_checks) {
		report_summary(stdout, "Checked", "backup", &restore.summary, 0, options->is_json);
		if (patterns->len > 0 && !options->is_json)
			puts("These figures count only what matches.");
	} else {
		status = restore_file(&restore, options);
	}
	if (restore.file != NULL)
		fclose(restore.file);
	return status;
}
