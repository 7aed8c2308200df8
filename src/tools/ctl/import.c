/* SPDX-License-Identifier: Apache-2.0 */
/* import.c - the command "user import" */
#include "tools/ctl/import.h"

#include "password/generate.h"
#include "password/hash.h"
#include "password/salted.h"
#include "tools/ctl/arguments.h"
#include "tools/ctl/user_rows.h"

#include <errno.h>
#include <internal/json_line.h>
#include <internal/text.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define COMMAND "user import"

/* With one more user, and in Base64, this is less than a request may have. */
#define BATCH_BYTES 32768

#define MAX_FILE_BYTES ((size_t) 512 << 20)
#define FAULTS_SHOWN   20

typedef struct {
	const ImportOptions *options;
	Hashing              hashing;
	char                *roles, *superuser_roles;
	gboolean             replaces, is_dry, has_all_topics, generates;

	UserTable  *table;
	GArray     *users;    /* of ImportedUser */
	GPtrArray  *warnings; /* each text once */
	GHashTable *stored;   /* name to hash, of the users whose plain password replaces one */
	bool        is_checking;
	unsigned    n_added, n_changed, n_unchanged;

	/* The ImportedUser of the last batch, without those that the broker has refused. */
	GPtrArray *batch;
	bool       is_batch_loaded; /* the broker has said that it has these users */
	unsigned   n_printed;       /* passwords */
} Import;

/* Takes the text. */
static void
add_warning(Import *import, char *text)
{
	if (g_ptr_array_find_with_equal_func(import->warnings, text, g_str_equal, NULL))
		g_free(text);
	else
		g_ptr_array_add(import->warnings, text);
}

static bool
fail(GError **error, const char *why)
{
	g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_FAILED, why);
	return false;
}

/* ---- the broker ---- */

static void
note_refused(Import *import, unsigned place, const char *why)
{
	user_table_fail(import->table, place, "%s", why);
	for (guint i = 0; i < import->batch->len; i++)
		if (((const ImportedUser *) import->batch->pdata[i])->place == place)
			g_ptr_array_remove_index(import->batch, i);
}

/* `error` is not NULL. */
static bool
read_answer(Import *import, GError **error)
{
	for (JsonObject *line;
	     (line = connection_read(import->options->connection, NULL, error)) != NULL;) {
		const char *type = line_text(line, "type");

		if (g_str_equal(type, "error"))
			return fail(error, line_text(line, "error"));
		if (g_str_equal(type, "warning"))
			add_warning(import, g_strdup(line_text(line, "warning")));
		if (g_str_equal(type, "hash"))
			g_hash_table_insert(import->stored, g_strdup(line_text(line, "user")),
			                    g_strdup(line_text(line, "hash")));
		if (g_str_equal(type, "refused"))
			note_refused(import, (unsigned) line_number(line, "place"),
			             line_text(line, "why"));
		import->is_batch_loaded |= g_str_equal(type, "loaded");
		import->n_added += (unsigned) line_number(line, "added");
		import->n_changed += (unsigned) line_number(line, "changed");
		import->n_unchanged += (unsigned) line_number(line, "unchanged");
	}
	return *error == NULL && (import->is_checking || import->table->faults->len == 0);
}

/* Empties the batch. */
static JsonObject *
make_request(const char *command, GString *batch)
{
	JsonObject      *request = json_object_new();
	g_autofree char *data = g_base64_encode((const guchar *) batch->str, batch->len);

	g_string_truncate(batch, 0);
	json_object_set_string_member(request, "command", command);
	json_object_set_string_member(request, "data", data);
	return request;
}

static bool
fetch_hashes(Import *import, GError **error)
{
	g_autoptr(GString) batch = g_string_new(NULL);

	for (guint i = 0; i < import->users->len; i++) {
		const ImportedUser *user = &g_array_index(import->users, ImportedUser, i);

		if (user->hash == NULL)
			g_string_append_printf(batch, "%s\n", user->name);
		if (batch->len == 0 || (batch->len < BATCH_BYTES && i + 1 < import->users->len))
			continue;

		g_autoptr(JsonObject) request = make_request("user-hashes", batch);

		if (!connection_ask(import->options->connection, request, error) ||
		    !read_answer(import, error))
			return false;
	}
	return true;
}

/* If the password stays the same, so does its hash, unless ours is stronger. */
static void
hash_password(const Import *import, ImportedUser *user)
{
	const char *stored = g_hash_table_lookup(import->stored, user->name);

	if (stored != NULL && !hash_is_of(stored, user->password)) {
		g_hash_table_remove(import->stored, user->name);
		stored = NULL;
	}
	user->hash = stored != NULL && hash_get_cost(stored).n_rounds >= SALTED_NEW_ITERATIONS
	                     ? g_strdup(stored)
	                     : salted_make(user->password);
}

/* Prints the passwords of the batch, and empties it, unless the output fails. */
static bool
print_passwords(Import *import)
{
	g_autoptr(GString) out = g_string_new(NULL);

	for (guint i = 0; i < import->batch->len; i++) {
		const ImportedUser *user = import->batch->pdata[i];

		if (!import->options->is_json) {
			g_string_append_printf(out, "%s,%s\n", user->name, user->password);
			continue;
		}

		g_autoptr(JsonNode) name = json_node_init_string(json_node_alloc(), user->name);
		g_autofree char *quoted = json_to_string(name, FALSE);

		g_string_append_printf(out,
		                       "{\"type\":\"password\",\"user\":%s,\"password\":\"%s\"}\n",
		                       quoted, user->password);
	}
	if (fputs(out->str, stdout) == EOF || fflush(stdout) != 0)
		return false;
	import->n_printed += import->batch->len;
	g_ptr_array_set_size(import->batch, 0);
	return true;
}

/*
 * Stores a batch with new passwords, and prints those that the broker has set, also if an error follows.
 * A signal takes effect only after that, because a password that is set and not printed is lost.
 */
static bool
store_passwords(Import *import, JsonObject *request, GError **error)
{
	sigset_t signals, before;

	sigemptyset(&signals);
	sigaddset(&signals, SIGINT);
	sigaddset(&signals, SIGTERM);
	sigaddset(&signals, SIGHUP);
	signal(SIGPIPE, SIG_IGN); /* there is an error for that */
	sigprocmask(SIG_BLOCK, &signals, &before);
	import->is_batch_loaded = false;

	bool is_good = connection_ask(import->options->connection, request, error) &&
	               read_answer(import, error);

	if (import->is_batch_loaded && !print_passwords(import)) {
		g_autofree char *why =
			g_strconcat("cannot write the passwords: ", g_strerror(errno), NULL);

		g_clear_error(error);
		is_good = fail(error, why);
	}
	sigprocmask(SIG_SETMASK, &before, NULL);
	return is_good;
}

static bool
send_batch(Import *import, GString *batch, const char *roles, GError **error)
{
	g_autoptr(JsonObject) request = make_request("user-load", batch);

	if (import->options->node != NULL)
		json_object_set_string_member(request, "node", import->options->node);
	if (roles != NULL)
		json_object_set_string_member(request, "roles", roles);
	else if (import->has_all_topics)
		json_object_set_boolean_member(request, "all_topics", TRUE);
	if (import->replaces)
		json_object_set_boolean_member(request, "replace", TRUE);
	if (import->is_checking)
		json_object_set_boolean_member(request, "check", TRUE);
	else if (import->generates)
		return store_passwords(import, request, error);
	return connection_ask(import->options->connection, request, error) &&
	       read_answer(import, error);
}

static bool
send_users(Import *import, bool are_superusers, GError **error)
{
	g_autoptr(GString) batch = g_string_new(NULL);
	const char *roles = are_superusers && import->superuser_roles != NULL
	                            ? import->superuser_roles
	                            : import->roles;

	for (guint i = 0; i < import->users->len; i++) {
		ImportedUser *user = &g_array_index(import->users, ImportedUser, i);

		if (user->is_superuser != are_superusers)
			continue;
		if (user->hash == NULL)
			hash_password(import, user);
		if (user->hash == NULL)
			return fail(error, "OpenSSL cannot hash a password");

		const char *stored = g_hash_table_lookup(import->stored, user->name);

		if (batch->len == 0)
			g_ptr_array_set_size(import->batch, 0);
		g_ptr_array_add(import->batch, user);
		g_string_append_printf(batch, "%u\t%s\t%s", user->place, user->name, user->hash);
		if (stored != NULL && !g_str_equal(stored, user->hash))
			g_string_append_printf(batch, "\t%s", stored);
		g_string_append_c(batch, '\n');
		if (batch->len >= BATCH_BYTES && !send_batch(import, batch, roles, error))
			return false;
	}
	return batch->len == 0 || send_batch(import, batch, roles, error);
}

static bool
send_all(Import *import, GError **error)
{
	import->n_added = import->n_changed = import->n_unchanged = 0;
	return send_users(import, false, error) && send_users(import, true, error) &&
	       import->table->faults->len == 0;
}

/* ---- the file ---- */

static void
warn_of_file(Import *import)
{
	bool has_superuser = false, has_guess = false, has_hash_as_password = false;
	bool has_password_as_hash = false;

	for (guint i = 0; i < import->table->omitted->len; i++)
		add_warning(import, g_strdup_printf("the %s of this export are not imported",
		                                    (char *) import->table->omitted->pdata[i]));
	for (guint i = 0; i < import->table->ignored->len; i++) {
		g_autofree char *name = g_strescape(import->table->ignored->pdata[i], NULL);

		add_warning(import, g_strdup_printf("the column \"%s\" is ignored", name));
	}
	for (guint i = 0; i < import->users->len; i++) {
		const ImportedUser *user = &g_array_index(import->users, ImportedUser, i);
		const char         *artifact = vmq_text_find_artifact(user->name);

		if (artifact != NULL && import->warnings->len < FAULTS_SHOWN)
			add_warning(import,
			            g_strdup_printf("%s %u: " VMQ_TEXT_ARTIFACT,
			                            import->table->is_json ? "entry" : "line",
			                            user->place, "user_id", artifact));
		has_hash_as_password |=
			user->hash == NULL && user_rows_looks_hashed(user->password);
		has_password_as_hash |= user->may_be_plain;
		has_superuser |= user->is_superuser;
		has_guess |= user->hash != NULL && g_str_has_prefix(user->hash, SALTED_PREFIX);
	}
	if (has_hash_as_password)
		add_warning(import, g_strdup("some plain passwords look like hashes; if they are, "
		                             "repeat this with their --algorithm and --replace"));
	if (has_password_as_hash)
		add_warning(import,
		            g_strdup("some values of the column password are taken for hashes; "
		                     "if they are the passwords themselves, repeat this with "
		                     "--algorithm plain and --replace"));
	if (has_superuser && import->superuser_roles == NULL)
		add_warning(import, g_strdup("superusers have no more rights than the others; "
		                             "--superuser-roles gives them roles of their own"));
	if (has_guess && import->hashing.algorithm == NULL && !import->table->is_export)
		add_warning(import, g_strdup("the length of each hash has chosen its algorithm; if "
		                             "EMQX has pbkdf2, add --algorithm and --replace"));
}

static VmqText *
load_text(const char *path, GError **error)
{
	g_autoptr(VmqText) file =
		g_str_equal(path, "-")
			? vmq_text_read(STDIN_FILENO, path, VMQ_TEXT_OR_BYTES, MAX_FILE_BYTES,
	                                error)
			: vmq_text_load(path, VMQ_TEXT_OR_BYTES, MAX_FILE_BYTES, error);

	if (file == NULL)
		return NULL;

	VmqBytes raw = vmq_text_get_raw(file);

	/* gzip, or the archive or a table that was in it */
	if (g_str_has_prefix((const char *) raw.data, "\x1f\x8b") ||
	    (memchr(raw.data, 0, raw.size) != NULL &&
	     memmem(raw.data, raw.size, "emqx", 4) != NULL))
		fail(error, "this is compressed or binary, like the export of EMQX 5, which only "
		            "EMQX can read; " USER_TABLE_ADVICE);
	else if (g_str_has_prefix((const char *) raw.data, "PK\3\4"))
		fail(error, "this is a workbook or a ZIP archive: save the users as \"CSV UTF-8\"");
	else
		return vmq_text_new(raw, path, VMQ_TEXT_PLAIN, error);
	return NULL;
}

/* Gives each name of the list a random password, and the fast hash that suffices for it. */
static void
read_names(Import *import, VmqText *text)
{
	import->table = user_table_read_names(text);
	for (guint i = 0; i < import->table->rows->len; i++)
		g_array_index(import->table->rows, UserRow, i).cells[COLUMN_PASSWORD] =
			generate_password();
	import->users = user_rows_convert(import->table, &(Hashing){.algorithm = (char[]) {
						  "plain"
					  }});
	for (guint i = 0; i < import->users->len; i++) {
		ImportedUser *user = &g_array_index(import->users, ImportedUser, i);

		user->hash = generate_hash(user->password);
	}
}

/* False without an error: the table has faults. */
static bool
import_file(Import *import, const char *path, GError **error)
{
	g_autoptr(VmqText) text = load_text(path, error);

	if (text == NULL)
		return false;
	if (import->generates) {
		read_names(import, text);
	} else {
		import->table = user_table_read((const char *) vmq_text_get(text).data);
		import->users = user_rows_convert(import->table, &import->hashing);
	}
	if (import->table->faults->len > 0)
		return false;
	if (import->users->len == 0 && import->table->is_export)
		return fail(error, "this export of EMQX 4 has no logins by user name, and those by "
		                   "client identifier are not supported; " USER_TABLE_ADVICE);
	if (import->users->len == 0)
		return fail(error, "the file has no users");
	warn_of_file(import);
	if ((import->replaces && !fetch_hashes(import, error)) || !send_all(import, error))
		return false;
	import->is_checking = false;
	return import->is_dry || send_all(import, error);
}

/* ---- the command ---- */

/* Repeating the whole list with --replace would also replace the passwords that were printed. */
static void
print_unfinished_list(const Import *import)
{
	const GPtrArray *batch = import->batch;

	if (batch->len > 0)
		fprintf(stderr,
		        "vibemqctl: the users in lines %u to %u may have new passwords that were "
		        "not "
		        "printed\n",
		        ((const ImportedUser *) batch->pdata[0])->place,
		        ((const ImportedUser *) batch->pdata[batch->len - 1])->place);
	fprintf(stderr,
	        "vibemqctl: the import has stopped after %u passwords: keep those, and repeat it "
	        "for the other names%s\n",
	        import->n_printed, batch->len > 0 ? " with --replace" : "");
}

static void
print_failure(const Import *import, const char *path, const GError *error)
{
	guint n = import->table != NULL ? import->table->faults->len : 0;

	for (guint i = 0; i < MIN(n, FAULTS_SHOWN); i++)
		fprintf(stderr, "vibemqctl: %s: %s\n", path,
		        (const char *) import->table->faults->pdata[i]);
	if (n > FAULTS_SHOWN)
		fprintf(stderr, "vibemqctl: %s: and %u more faults\n", path, n - FAULTS_SHOWN);
	if (error != NULL)
		fprintf(stderr, "vibemqctl: %s\n", error->message);
	if (import->is_checking)
		fputs("vibemqctl: nothing was changed\n", stderr);
	else if (import->generates)
		print_unfinished_list(import);
	else
		fprintf(stderr,
		        "vibemqctl: the import has stopped after %u users: repeat it with "
		        "--replace\n",
		        import->n_added + import->n_changed + import->n_unchanged);
}

static void
print_success(const Import *import)
{
	if (import->options->is_json)
		printf("{\"type\":\"%s\",\"added\":%u,\"changed\":%u,\"unchanged\":%u}\n",
		       import->is_dry ? "checked" : "imported", import->n_added, import->n_changed,
		       import->n_unchanged);
	else
		fprintf(import->generates ? stderr : stdout,
		        "%s: %u added, %u changed, %u unchanged\n",
		        import->is_dry ? "Would import" : "Imported", import->n_added,
		        import->n_changed, import->n_unchanged);
	for (guint i = 0; i < import->warnings->len; i++)
		fprintf(stderr, "vibemqctl: warning: %s\n",
		        (const char *) import->warnings->pdata[i]);
}

static void
import_clear(Import *import)
{
	g_clear_pointer(&import->users, g_array_unref);
	g_clear_pointer(&import->table, user_table_free);
	g_ptr_array_unref(import->warnings);
	g_ptr_array_unref(import->batch);
	g_hash_table_unref(import->stored);
	g_free(import->hashing.algorithm);
	g_free(import->hashing.salt_position);
	g_free(import->hashing.mac_fun);
	g_free(import->roles);
	g_free(import->superuser_roles);
}

int
import_run(const ImportOptions *options, char **words)
{
	Import             import = {.options = options, .is_checking = true};
	const GOptionEntry entries[] = {
		{"algorithm", 0, 0, G_OPTION_ARG_STRING, &import.hashing.algorithm,
	         "plain, md5, sha, sha256, sha512, bcrypt or pbkdf2", "NAME"},
		{"salt-position", 0, 0, G_OPTION_ARG_STRING, &import.hashing.salt_position,
	         "prefix, suffix or disable; by default a login tries the first two", "WORD"},
		{"mac-fun", 0, 0, G_OPTION_ARG_STRING, &import.hashing.mac_fun,
	         "the digest of pbkdf2, such as sha256", "NAME"},
		{"iterations", 0, 0, G_OPTION_ARG_INT, &import.hashing.iterations,
	         "those of pbkdf2", "N"},
		{"roles", 0, 0, G_OPTION_ARG_STRING, &import.roles, "the roles of the users",
	         "LIST"},
		{"superuser-roles", 0, 0, G_OPTION_ARG_STRING, &import.superuser_roles,
	         "instead of these, for users with is_superuser", "LIST"},
		{"all-topics", 0, 0, G_OPTION_ARG_NONE, &import.has_all_topics,
	         "instead of --roles: new users may use every topic", NULL},
		{"replace", 0, 0, G_OPTION_ARG_NONE, &import.replaces, "change users that exist",
	         NULL},
		{"generate", 0, 0, G_OPTION_ARG_NONE, &import.generates,
	         "the file has a name on each line: make random passwords, and print them once",
	         NULL},
		{"dry-run", 0, 0, G_OPTION_ARG_NONE, &import.is_dry, "only check the file", NULL},
		{NULL},
	};
	g_autoptr(GError) error = NULL;
	int              status;
	g_autofree char *path = arguments_read(COMMAND, IMPORT_HELP, words, entries, &status);
	const char      *mistake = user_rows_check_hashing(&import.hashing);

	if (import.replaces && import.superuser_roles != NULL && import.roles == NULL)
		mistake = "--replace with --superuser-roles needs --roles, too: otherwise a former "
			  "superuser would keep its roles";
	if (import.has_all_topics && import.roles != NULL)
		mistake = "roles limit the topics: give either --roles or --all-topics";
	if (import.generates &&
	    (import.hashing.algorithm != NULL || import.superuser_roles != NULL ||
	     import.hashing.salt_position != NULL))
		mistake = "--generate takes a list of names, which has no hashes and no superusers";
	import.batch = g_ptr_array_new();
	import.stored = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
	import.warnings = g_ptr_array_new_with_free_func(g_free);
	if (path != NULL && mistake != NULL) {
		status = arguments_refuse(COMMAND, mistake);
	} else if (path != NULL && import_file(&import, path, &error)) {
		print_success(&import);
	} else if (path != NULL) {
		print_failure(&import, path, error);
		status = EXIT_FAILURE;
	}
	import_clear(&import);
	return status;
}
