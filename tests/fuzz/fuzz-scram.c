/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-scram.c - arbitrary SCRAM messages, verifiers and names
 *
 * The input is the client-first message, a newline and the client-final message. The whole input is also
 * tried as a verifier and as a name.
 */
#include "password/saslprep.h"
#include "password/scram.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const uint8_t secret[SCRAM_KEY_BYTES];

static void
try_exchange(VmqBytes first, VmqBytes final)
{
	static const ScramVerifier model = {.iterations = 4096, .salt_size = 16};
	const char                *why;
	g_autoptr(Scram) scram = scram_new(first, &why);
	ScramVerifier verifier;

	g_assert((scram == NULL) == (why != NULL));
	if (scram == NULL)
		return;
	scram_verifier_mock(&verifier, &model, secret, scram_username(scram));
	g_assert(g_str_has_prefix(scram_challenge(scram, &verifier, "ours"), "r="));

	/* No proof is valid for a mock. */
	g_assert(scram_finish(scram, final, &why) == NULL && why != NULL);
}

/* A second SASLprep changes nothing. */
static void
try_saslprep(const char *text)
{
	g_autofree char *once = saslprep(text);
	g_autofree char *twice = once != NULL ? saslprep(once) : NULL;

	g_assert(g_strcmp0(once, twice) == 0);
}

static void
try_verifier(const char *text)
{
	ScramVerifier verifier;

	if (!scram_verifier_parse(text, &verifier))
		return;

	g_autofree char *again = scram_verifier_format(&verifier);

	g_assert(strcmp(again, text) == 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const uint8_t   *newline = size > 0 ? memchr(data, '\n', size) : NULL;
	size_t           first = newline != NULL ? (size_t) (newline - data) : size;
	size_t           skip = newline != NULL ? first + 1 : size;
	g_autofree char *text = g_strndup(size > 0 ? (const char *) data : "", size);

	try_exchange((VmqBytes){data, first}, (VmqBytes){data + skip, size - skip});
	try_saslprep(text);
	try_verifier(text);
	return 0;
}
