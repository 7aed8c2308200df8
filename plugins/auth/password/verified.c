/* SPDX-License-Identifier: Apache-2.0 */
#include "password/verified.h"

#include <stdatomic.h>
#include <string.h>
#include <sys/random.h>

#define N_ROWS   16384u
#define ROW_SIZE 8u

/* A reader may see the halves of two logins. That only costs a check, as the proof covers the user. */
typedef struct {
	_Atomic uint64_t user, proof; /* proof 0: the entry is free */
} Entry;

static Entry   table[N_ROWS][ROW_SIZE];
static uint8_t key[32];

void
verified_start(void)
{
	if (getrandom(key, sizeof(key), 0) != sizeof(key))
		g_error("getrandom failed");
}

/* Frees `hmac`. Never 0. */
static uint64_t
finish(GHmac *hmac)
{
	uint64_t words[4];
	gsize    size = sizeof(words);

	g_hmac_get_digest(hmac, (uint8_t *) words, &size);
	g_hmac_unref(hmac);
	return MAX(words[0], 1);
}

LoginDigest
verified_digest(const char *username, const char *hash, VmqBytes password)
{
	GHmac      *hmac = g_hmac_new(G_CHECKSUM_SHA256, key, sizeof(key));
	LoginDigest login;

	g_hmac_update(hmac, (const uint8_t *) username, (gssize) strlen(username) + 1);
	g_hmac_update(hmac, (const uint8_t *) hash, (gssize) strlen(hash) + 1);
	login.user = finish(g_hmac_copy(hmac));
	g_hmac_update(hmac, password.data, (gssize) password.size);
	login.proof = finish(hmac);
	return login;
}

static Entry *
find(uint64_t user)
{
	Entry *row = table[user % N_ROWS];

	for (unsigned i = 0; i < ROW_SIZE; i++)
		if (row[i].user == user)
			return &row[i];
	return NULL;
}

void
verified_add(LoginDigest login)
{
	static atomic_uint n_replaced;
	Entry             *row = table[login.user % N_ROWS], *entry = find(login.user);

	for (unsigned i = 0; entry == NULL && i < ROW_SIZE; i++)
		if (row[i].proof == 0)
			entry = &row[i];
	if (entry == NULL)
		entry = &row[n_replaced++ % ROW_SIZE];
	entry->user = login.user;
	entry->proof = login.proof;
}

bool
verified_try(LoginDigest login)
{
	Entry *entry = find(login.user);

	if (entry == NULL)
		return false;
	if (entry->proof == login.proof)
		return true;
	entry->proof = 0;
	return false;
}
