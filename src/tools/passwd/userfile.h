/* SPDX-License-Identifier: Apache-2.0 */
/*
 * userfile.h - changes a password file
 *
 * Comments, the order of the lines, and lines that are not understood stay as they are. userfile_save()
 * writes a new file in UTF-8 into the same folder, with the mode and owner of the old one, and renames it over the
 * old one. So a reader sees either the old or the new file, also after a crash.
 *
 * The folder stays locked until userfile_free(): a second program that changes a file in it waits.
 *
 * Symbolic links are followed only if they belong to root or to the caller.
 */
#pragma once

#include <glib.h>
#include <stdbool.h>

typedef struct UserFile UserFile;

UserFile *userfile_open(const char *path, GError **error);
UserFile *userfile_create(const char *path, GError **error); /* fails if the file exists */
bool      userfile_save(UserFile *file, GError **error);
void      userfile_free(UserFile *file); /* accepts NULL; discards what was not saved */

/* Whether only root will be able to read the file. */
bool userfile_is_for_root(const UserFile *file);

/* The line that begins with this text, without spaces around it, to be freed; or NULL. */
char *userfile_find_line(const UserFile *file, const char *prefix);
void  userfile_add_line(UserFile *file, const char *line);
void  userfile_remove_lines(UserFile *file, const char *prefix);

/* What follows the colon in the user's last line, to be freed; or NULL. */
char *userfile_get(const UserFile *file, const char *user);

void userfile_set(UserFile *file, const char *user, const char *hash);
bool userfile_remove(UserFile *file, const char *user); /* false: no such user */

/* Returns the hash of a password, or NULL with `error`. */
typedef char *(*UserFileHash)(const char *user, const char *password, const void *data,
                              GError **error);

typedef struct {
	UserFileHash make;
	const void  *data;

	/* What is no known hash is a password. Otherwise what may be a hash stays, and is reported. */
	bool is_certain;
	void (*on_doubt)(const char *path, unsigned line);

	unsigned n_converted, n_hashes, n_doubtful; /* results */
} UserFileConversion;

/* Replaces every plain password by its hash. False with `error` if a line is invalid, or `make` fails. */
bool userfile_convert(UserFile *file, UserFileConversion *conversion, GError **error);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(UserFile, userfile_free)
