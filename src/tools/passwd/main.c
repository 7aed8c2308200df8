/* SPDX-License-Identifier: Apache-2.0 */
/* vibemq-passwd - creates and changes the password file of the auth plugin */

#include "tools/passwd/prompt.h"
#include "tools/passwd/userfile.h"

#include "password/generate.h"
#include "password/hash.h"
#include "password/passwd.h"
#include "password/saslprep.h"
#include "password/scram.h"
#include "common/wipe.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#define DEFAULT_ITERATIONS 100000
#define SALT_BYTES         16

enum { EXIT_USAGE = 2, EXIT_DOUBTFUL = 3 };

typedef struct {
	gboolean create, remove, convert, batch, generate, scram, plain, version;
	int      iterations;
	uint8_t  secret[SCRAM_KEY_BYTES]; /* of the file, for the salts of SCRAM */
} Options;

static bool
refuse(GError **error, const char *why)
{
	g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, why);
	return false;
}

/* ---- hashes ---- */

/* A yescrypt hash, with the default cost of the system's libcrypt. */
/* Reads the secret of the file, which gets one if it has none. */
static bool
read_secret(UserFile *file, Options *options, GError **error)
{
	uint8_t          random[SCRAM_KEY_BYTES];
	g_autofree char *line = userfile_find_line(file, PASSWD_SECRET_LINE);

	if (line == NULL) {
		if (getrandom(random, sizeof random, 0) != (ssize_t) sizeof random) {
			g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_FAILED,
			            "cannot create a secret: %s", g_strerror(errno));
			return false;
		}

		g_autofree char *text = g_base64_encode(random, sizeof random);

		line = g_strconcat(PASSWD_SECRET_LINE, text, NULL);
		userfile_add_line(file, line);
	}
	passwd_read_secret(line, strlen(line), options->secret);
	return true;
}

static char *
make_scram_verifier(const Options *options, const char *user, const char *password, GError **error)
{
	uint8_t       salt[SCRAM_MAX_SALT];
	ScramVerifier verifier;

	scram_make_salt(options->secret, user, salt);
	if (!scram_verifier_make(&verifier, password, (VmqBytes){salt, SALT_BYTES},
	                         (unsigned) options->iterations)) {
		refuse(error, "the password is not UTF-8, or contains a character that SCRAM does "
		              "not allow");
		return NULL;
	}
	return scram_verifier_format(&verifier);
}

static char *
make_hash(const Options *options, const char *user, const char *password, GError **error)
{
	if (password[0] == '\0') {
		refuse(error, "the password is empty");
		return NULL;
	}
	if (strlen(password) >= HASH_MAX_PASSWORD) {
		refuse(error, "the password is longer than 511 bytes");
		return NULL;
	}
	if (options->generate && !options->scram)
		return generate_hash(password);
	return options->scram ? make_scram_verifier(options, user, password, error)
	                      : hash_make(password, error);
}

/* SCRAM clients send a user name after SASLprep, so the file must contain it in that form. */
static bool
check_scram_user(const char *user, GError **error)
{
	g_autofree char *prepared = saslprep(user);

	if (prepared == NULL)
		return refuse(error,
		              "the user name contains a character that SCRAM does not allow");
	if (strcmp(prepared, user) == 0)
		return true;
	g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
	            "SCRAM clients write this user name as \"%s\"", prepared);
	return false;
}

/* ---- commands ---- */

/* Whether the broker will find a user of this name in the file. */
static bool
check_user(const char *user, GError **error)
{
	if (user[0] == '\0')
		return refuse(error, "the user name is empty");
	if (user[0] == '#')
		return refuse(error, "a user name cannot begin with #, which begins a comment");
	if (strchr(user, ':') != NULL)
		return refuse(error, "a user name cannot contain a colon");
	if (!g_utf8_validate(user, -1, NULL))
		return refuse(error, "the user name is not UTF-8");
	for (const char *at = user; *at != '\0'; at++) {
		if (g_ascii_iscntrl(*at))
			return refuse(error, "a user name cannot contain control characters");
	}

	g_autofree char *fault = passwd_find_name_fault(user);

	return fault == NULL || refuse(error, fault);
}

/* Removes the user's PASSWD_REHASH_LINE, and returns it, to be freed; or NULL. */
static char *
take_rehash_line(UserFile *file, const char *user)
{
	g_autofree char *prefix = g_strconcat(PASSWD_REHASH_LINE, user, ":", NULL);
	char            *line = userfile_find_line(file, prefix);

	userfile_remove_lines(file, prefix);
	return line;
}

/* If the password stays the same, the hash does, or a line tells the broker that clients may stay. */
static void
set_hash(UserFile *file, const char *user, const char *password, const char *hash)
{
	g_autofree char *line = take_rehash_line(file, user);
	char            *old = userfile_get(file, user); /* may be a plain password */

	if (old != NULL && hash_is_known(old) && hash_is_of(old, password)) {
		uint32_t first = passwd_read_first_digest(line, old);

		if (hash_is_current(old) && hash_is_current(hash))
			hash = old;

		g_autofree char *note = g_strdup_printf(PASSWD_REHASH_LINE "%s:%08x:%08x", user,
		                                        first, hash_digest(hash));

		if (first != hash_digest(hash))
			userfile_add_line(file, note);
	}
	userfile_set(file, user, hash);
	wipe_free(old);
}

static bool
set_password(Options *options, const char *path, const char *user, const char *password,
             GError **error)
{
	g_autoptr(UserFile) file =
		options->create ? userfile_create(path, error) : userfile_open(path, error);

	if (file == NULL) {
		if (!options->create &&
		    g_error_matches(*error, G_FILE_ERROR, G_FILE_ERROR_NOENT))
			g_prefix_error(error, "use -c to create the file: ");
		return false;
	}
	if (options->scram && !read_secret(file, options, error))
		return false;

	g_autofree char *hash = make_hash(options, user, password, error);

	if (hash == NULL)
		return false;
	set_hash(file, user, password, hash);
	if (!userfile_save(file, error))
		return false;
	if (options->create && userfile_is_for_root(file))
		fprintf(stderr,
		        "vibemq-passwd: note: only root can read %s; if the broker runs as another "
		        "user, give the file the broker's group: chgrp vibemq %s\n",
		        path, path);
	return true;
}

static bool
set_user(Options *options, char **argv, GError **error)
{
	const char *path = argv[0], *user = argv[1];
	char       *password;

	if (!check_user(user, error) || (options->scram && !check_scram_user(user, error)))
		return false;
	if (options->batch) {
		fprintf(stderr,
		        "vibemq-passwd: warning: with -b, other users of this machine can see the "
		        "password in the list of processes\n");
		password = g_strdup(argv[2]);
		explicit_bzero(argv[2], strlen(argv[2]));
	} else if (options->generate) {
		password = generate_password();
	} else {
		password = prompt_password(user, error);
	}

	bool is_done = password != NULL && set_password(options, path, user, password, error);

	if (is_done && options->generate && (puts(password) < 0 || fflush(stdout) != 0))
		is_done =
			refuse(error, "the password was set, but cannot be written to the standard "
		                      "output: generate another one");
	wipe_free(password);
	return is_done;
}

static bool
remove_user(const char *path, const char *user, GError **error)
{
	g_autoptr(UserFile) file = userfile_open(path, error);

	if (file == NULL)
		return false;
	if (!userfile_remove(file, user)) {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		            "there is no user \"%s\" in %s", user, path);
		return false;
	}
	g_free(take_rehash_line(file, user));
	return userfile_save(file, error);
}

static char *
on_convert(const char *user, const char *password, const void *data, GError **error)
{
	const Options *options = data;

	if (options->scram && !check_scram_user(user, error))
		return NULL;
	return make_hash(options, user, password, error);
}

static void
on_doubt(const char *path, unsigned line)
{
	fprintf(stderr,
	        "vibemq-passwd: warning: %s:%u: this may be a hash that the broker cannot read, so "
	        "it stays: set the password of this user again, or give --plain if it is one\n",
	        path, line);
}

static bool
convert(Options *options, const char *path, bool *has_doubts, GError **error)
{
	g_autoptr(UserFile) file = userfile_open(path, error);
	UserFileConversion conversion = {on_convert, options, options->plain, on_doubt};

	if (file == NULL || (options->scram && !read_secret(file, options, error)) ||
	    !userfile_convert(file, &conversion, error) ||
	    ((conversion.n_converted > 0 || options->scram) && !userfile_save(file, error)))
		return false;
	printf("%u converted, %u were hashes already", conversion.n_converted, conversion.n_hashes);
	*has_doubts = conversion.n_doubtful > 0;
	if (*has_doubts)
		printf(", %u are doubtful and may still be plain passwords", conversion.n_doubtful);
	putchar('\n');
	return true;
}

/* What is wrong with the options and the `n` arguments, or NULL. */
static const char *
find_fault(const Options *options, int n)
{
	if (options->create + options->remove + options->convert > 1)
		return "only one of -c, -D and -U may be given";
	if (options->remove && options->scram)
		return "-s cannot be used with -D";
	if (options->iterations != DEFAULT_ITERATIONS && !options->scram)
		return "-i requires -s";
	if (options->iterations < (int) SCRAM_MIN_ITERATIONS ||
	    options->iterations > (int) SCRAM_MAX_ITERATIONS)
		return "-i takes a number from 4096 to 10000000";
	if (options->batch && (options->remove || options->convert))
		return "-b cannot be used with -D or -U";
	if (options->generate && (options->batch || options->remove || options->convert))
		return "-g cannot be used with -b, -D or -U";
	if (options->generate && n != 2)
		return "-g takes a file and a user";
	if (options->plain && !options->convert)
		return "--plain requires -U";
	if (options->convert)
		return n == 1 ? NULL : "-U takes a file";
	if (options->batch)
		return n == 3 ? NULL : "-b takes a file, a user and a password";
	if (n == 3)
		return "a password on the command line requires -b";
	return n == 2 ? NULL : "a file and a user are required";
}

static int
fail(int status, const char *why, const char *hint)
{
	fprintf(stderr, "vibemq-passwd: %s%s\n", why, hint);
	return status;
}

int
main(int argc, char **argv)
{
	Options            options = {.iterations = DEFAULT_ITERATIONS};
	const GOptionEntry entries[] = {
		{"create", 'c', 0, G_OPTION_ARG_NONE, &options.create,
	         "Create the file, with this user", NULL},
		{"delete", 'D', 0, G_OPTION_ARG_NONE, &options.remove, "Delete the user", NULL},
		{"convert", 'U', 0, G_OPTION_ARG_NONE, &options.convert,
	         "Replace plain passwords in the file by hashes", NULL},
		{"plain", 0, 0, G_OPTION_ARG_NONE, &options.plain,
	         "With -U: all that is not a known hash is a password, exactly as written", NULL},
		{"batch", 'b', 0, G_OPTION_ARG_NONE, &options.batch,
	         "Take the password from the command line, where others can see it", NULL},
		{"generate", 'g', 0, G_OPTION_ARG_NONE, &options.generate,
	         "Make a random password, print it, and store a fast hash", NULL},
		{"scram", 's', 0, G_OPTION_ARG_NONE, &options.scram,
	         "Store a verifier for SCRAM-SHA-256", NULL},
		{"iterations", 'i', 0, G_OPTION_ARG_INT, &options.iterations,
	         "Number of hash iterations of a SCRAM verifier (100000)", "N"},
		{"version", 'V', 0, G_OPTION_ARG_NONE, &options.version, "Show the version", NULL},
		{NULL},
	};
	g_autoptr(GOptionContext) context = g_option_context_new("FILE [USER [PASSWORD]]");
	g_autoptr(GError) error = NULL;

	g_option_context_set_summary(context,
	                             "Sets a user's password in a password file of vibemqd.");
	g_option_context_add_main_entries(context, entries, NULL);
	if (!g_option_context_parse(context, &argc, &argv, &error))
		return fail(EXIT_USAGE, error->message, "; --help shows the usage");
	if (options.version) {
		printf("vibemq-passwd %s\n", PACKAGE_VERSION);
		return EXIT_SUCCESS;
	}

	/* GOption does not remove a "--" that ends the options. */
	int         first = argc > 1 && strcmp(argv[1], "--") == 0 ? 2 : 1;
	const char *fault = find_fault(&options, argc - first);
	bool        is_done, has_doubts = false;

	if (fault != NULL)
		return fail(EXIT_USAGE, fault, "; --help shows the usage");
	argv += first;
	if (options.convert)
		is_done = convert(&options, argv[0], &has_doubts, &error);
	else if (options.remove)
		is_done = remove_user(argv[0], argv[1], &error);
	else
		is_done = set_user(&options, argv, &error);
	if (!is_done)
		return fail(EXIT_FAILURE, error->message, "");
	return has_doubts ? EXIT_DOUBTFUL : EXIT_SUCCESS;
}
