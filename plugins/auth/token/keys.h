/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keys.h - the keys that verify signed tokens
 *
 * A key is used only for the algorithms of its kind (signature.h), whatever a token claims. If a
 * JSON Web Key names an algorithm, it is used only for that one.
 *
 * Threads: any, since Keys do not change after loading.
 */
#pragma once

#include <vibemq/types.h>

typedef struct Keys Keys;

/* They are reference-counted. */
Keys *keys_new(void);
Keys *keys_ref(Keys *keys);
void  keys_free(Keys *keys); /* accepts NULL */

/*
 * Adds the key of a PEM file, or those of a JSON Web Key Set (RFC 7517). Keys of a set that cannot be
 * used are left out; it is an error if no other is there. `error` names the file.
 */
bool keys_add_file(Keys *keys, const char *path, GError **error);

/* Adds the content of a file as a secret. Spaces and newlines around it may or may not count. */
bool keys_add_secret_file(Keys *keys, const char *path, GError **error);

/* Adds a set that everybody can fetch: secrets are left out, and no key need be there. */
bool keys_add_public_set(Keys *keys, VmqBytes content, const char *name, GError **error);

unsigned keys_count(const Keys *keys);

/* Whether the key with this result of keys_verify() is among them. */
bool keys_have(const Keys *keys, uint32_t digest);

/* Warnings for the log about what was added or left out, as strings. */
const GPtrArray *keys_get_doubts(const Keys *keys);

/*
 * Verifies a signature of `text` by the algorithm `name`, with a key that has this `kid`, or with the only
 * one that can be meant. Returns a digest of the key; or 0, and sets *why to a static string.
 */
uint32_t keys_verify(const Keys *keys, const char *name, const char *kid, VmqBytes text,
                     VmqBytes signature, const char **why);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Keys, keys_free)
