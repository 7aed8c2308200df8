/* SPDX-License-Identifier: Apache-2.0 */
/* decoys.c - one password hash for each algorithm and cost that users have */
#include "password/decoys.h"

#include <string.h>

/* The length of what stands before the salt: the algorithm and its parameters. */
static size_t
measure_parameters(const char *hash)
{
	size_t   size = strlen(hash);
	unsigned n_fields = g_str_has_prefix(hash, "$scram") ? 3 : 2; /* the salt and the digests */

	/* In bcrypt and scrypt, the salt is no field of its own. */
	if (g_str_has_prefix(hash, "$2"))
		return strlen("$2b$10");
	if (g_str_has_prefix(hash, "$7$") && !g_str_has_suffix(hash, "="))
		return strlen("$7$Nrrrrrppppp");
	while (size > 0 && n_fields > 0)
		n_fields -= hash[--size] == '$';
	return size + 1;
}

/* The length of the digest tells the two kinds of $6$ apart, and a longer one takes PBKDF2 longer. */
static bool
costs_the_same(const char *a, const char *b)
{
	size_t size = measure_parameters(a);

	return size == measure_parameters(b) && strncmp(a, b, size) == 0 &&
	       strlen(strrchr(a, '$')) == strlen(strrchr(b, '$'));
}

void
decoys_add(Decoys *decoys, const char *hash)
{
	unsigned n = atomic_load(&decoys->n);

	if (n == DECOYS_MAX)
		return;
	for (unsigned i = 0; i < n; i++)
		if (costs_the_same(decoys->hashes[i], hash))
			return;
	decoys->hashes[n] = g_strdup(hash);
	atomic_store(&decoys->n, n + 1);
}

void
decoys_add_all(Decoys *decoys, const Decoys *others)
{
	for (unsigned i = 0; i < others->n; i++)
		decoys_add(decoys, others->hashes[i]);
}

void
decoys_clear(Decoys *decoys)
{
	for (unsigned n = atomic_exchange(&decoys->n, 0); n > 0; n--)
		g_free(decoys->hashes[n - 1]);
}
