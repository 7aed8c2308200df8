/* SPDX-License-Identifier: Apache-2.0 */
/*
 * scram.h - the server's side of SCRAM-SHA-256 (RFC 5802, RFC 7677)
 *
 *     client-first ->  n,,n=user,r=NONCE
 *     server-first <-  r=NONCEnonce,s=SALT,i=COUNT
 *     client-final ->  c=biws,r=NONCEnonce,p=PROOF
 *     server-final <-  v=SIGNATURE
 *
 * The client never sends the password, and the server does not store it. The server stores a verifier
 * for each user, with salt and keys in Base64:
 *
 *     $scram-sha-256$i=COUNT$SALT$STOREDKEY$SERVERKEY
 *
 * Channel binding is not supported. A client that requires it ("p=") is refused. A client that supports
 * it, but believes that the server does not ("y"), is accepted.
 *
 * Random numbers come from the caller.
 *
 * Threads: any, but scram_verifier_make() and scram_verifier_matches() are slow on purpose.
 * Memory:  a Scram copies its input.
 * Fails:   with `why`, a static string for the log.
 */
#pragma once

#include <vibemq/types.h>

#define SCRAM_METHOD "SCRAM-SHA-256"
#define SCRAM_KEY_BYTES 32u
#define SCRAM_MAX_SALT 64u
#define SCRAM_MIN_ITERATIONS 4096u /* RFC 7677, 4 */
#define SCRAM_MAX_ITERATIONS 10000000u
#define SCRAM_MAX_MESSAGE    4096u /* bytes in a message of the client */

/* ---- verifiers ---- */

typedef struct {
	unsigned iterations;
	size_t   salt_size;
	uint8_t  salt[SCRAM_MAX_SALT];
	uint8_t  stored_key[SCRAM_KEY_BYTES], server_key[SCRAM_KEY_BYTES];
} ScramVerifier;

bool  scram_verifier_parse(const char *text, ScramVerifier *verifier);
char *scram_verifier_format(const ScramVerifier *verifier);

/*
 * The salt for a user name, whether or not the user exists: the same name and secret always give the same salt. So
 * clients, who can ask for the salt of any name, do not learn who exists, or has a new password.
 */
void scram_make_salt(const uint8_t secret[SCRAM_KEY_BYTES], const char *username,
                     uint8_t salt[SCRAM_MAX_SALT]);

/* Computes the verifier of a password; false if SASLprep refuses the password (saslprep.h). */
bool scram_verifier_make(ScramVerifier *verifier, const char *password, VmqBytes salt,
                         unsigned iterations);

/* Takes the same time for right and wrong passwords. */
bool scram_verifier_matches(const ScramVerifier *verifier, const char *password);

/*
 * Makes a verifier for a user name that does not exist, so that its challenge looks like that of a real
 * user: the iteration count and the salt size are those of `model`, and scram_make_salt() gives the salt.
 * No client can prove a password against it.
 */
void scram_verifier_mock(ScramVerifier *mock, const ScramVerifier *model,
                         const uint8_t secret[SCRAM_KEY_BYTES], const char *username);

/* ---- one exchange ---- */

typedef struct Scram Scram;

/* Reads the client-first message; NULL with `why` if it is refused. */
Scram *scram_new(VmqBytes message, const char **why);
void   scram_free(Scram *scram); /* accepts NULL */

/* The user name that the client claims, after SASLprep. */
const char *scram_username(const Scram *scram);

/* Returns the server-first message. `nonce` is printable, has no comma, and is never used twice. */
const char *scram_challenge(Scram *scram, const ScramVerifier *verifier, const char *nonce);

/*
 * Reads the client-final message. Returns the server-final message if the client has proved that it knows
 * the password, or NULL with `why`.
 */
char *scram_finish(Scram *scram, VmqBytes message, const char **why);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Scram, scram_free)
