/* SPDX-License-Identifier: Apache-2.0 */
/*
 * passwd.h - the password file
 *
 * Each line is "user:hash" (hash.h). Empty lines, lines that begin with #, and spaces around name and hash
 * are ignored. One invalid line makes the whole file invalid: if it were skipped, a user could not log in,
 * and nobody would know why. Of several lines of a user the last one counts, as in mosquitto 2.0.
 *
 * Threads: any, since a Passwd does not change after loading.
 * Memory:  strings live as long as the Passwd.
 */
#pragma once

#include "password/decoys.h"
#include "password/scram.h"

#include <vibemq/text.h>
#include <vibemq/types.h>

typedef struct Passwd Passwd;

/*
 * The salts for SCRAM are made from a secret, see scram_make_salt(), and the secret from the line of the file that
 * begins with this text. vibemq-passwd writes it. So all nodes with the same file have the same salts, and these stay
 * the same when users change.
 */
#define PASSWD_SECRET_LINE "# Keep this line: the salts of SCRAM depend on it. "
void passwd_read_secret(const char *line, size_t length, uint8_t secret[SCRAM_KEY_BYTES]);

/*
 * vibemq-passwd writes such a line when it gives a user another hash of the same password. The text is
 * followed by "USER:FIRST:PRESENT", with the hash_digest() of the first and the present hash in hexadecimal.
 * A line that does not fit the user's hash is only a comment.
 */
#define PASSWD_REHASH_LINE "# Same password with a new hash: "

/* The digest of the first hash with the password of `hash`. `line` is that user's, or NULL. */
uint32_t passwd_read_first_digest(const char *line, const char *hash);

/*
 * NULL with file and line in `error`. The message never quotes what follows the colon, because it might
 * be a password.
 */
Passwd *passwd_read(VmqText *text, GError **error);
Passwd *passwd_parse(VmqBytes content, const char *path, GError **error);
void    passwd_free(Passwd *passwd); /* accepts NULL */

/* Why no line can have this user name, to be freed; or NULL. */
char *passwd_find_name_fault(const char *user);

unsigned passwd_count(const Passwd *passwd);

/* A digest of the users and their hashes. Comments and the order of lines make no difference. */
uint64_t passwd_digest_users(const Passwd *passwd);

/* A warning about the first line that repeats a user, with file and line; or NULL. */
const char *passwd_get_doubt(const Passwd *passwd);

/* The user's hash; NULL: there is no such user. */
const char *passwd_find(const Passwd *passwd, const char *user);

/* passwd_read_first_digest() for a user; 0: there is no such user. */
uint32_t passwd_find_digest(const Passwd *passwd, const char *user);

void passwd_add_decoys(const Passwd *passwd, Decoys *decoys);

/*
 * The user's SCRAM verifier. False: the user has none or does not exist, and `verifier` is a mock
 * (scram.h). Call it only if some user has a verifier, which passwd_has_scram() tells.
 *
 * In a file without PASSWD_SECRET_LINE the secret behind the mocks is the hash of the first two verifiers. It does not
 * change when users are appended, and no single user can compute it.
 */
bool passwd_has_scram(const Passwd *passwd);
bool passwd_find_scram(const Passwd *passwd, const char *user, ScramVerifier *verifier);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Passwd, passwd_free)
