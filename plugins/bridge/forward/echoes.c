/* SPDX-License-Identifier: Apache-2.0 */
/* echoes.c - messages that the other broker will send back */
#include "forward/echoes.h"

/* An echo is expected for at least this time, and at most for twice as long. */
#define GENERATION_MS 10000

struct Echoes {
	GHashTable *older, *newer; /* key_of() -> how many are expected */
	int64_t     newer_ms;      /* when that generation began */
};

static GHashTable *
new_generation(void)
{
	return g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
}

Echoes *
echoes_new(void)
{
	Echoes *echoes = g_new0(Echoes, 1);

	echoes->older = new_generation();
	echoes->newer = new_generation();
	return echoes;
}

void
echoes_free(Echoes *echoes)
{
	if (echoes == NULL)
		return;
	g_hash_table_unref(echoes->older);
	g_hash_table_unref(echoes->newer);
	g_free(echoes);
}

static uint64_t
key_of(VmqBytes topic, VmqBytes payload)
{
	return message_digest(topic) << 32 ^ message_digest(payload);
}

static unsigned
get_count(GHashTable *generation, uint64_t key)
{
	return GPOINTER_TO_UINT(g_hash_table_lookup(generation, &key));
}

static void
set_count(GHashTable *generation, uint64_t key, unsigned n)
{
	if (n == 0)
		g_hash_table_remove(generation, &key);
	else
		g_hash_table_insert(generation, g_memdup2(&key, sizeof(key)), GUINT_TO_POINTER(n));
}

void
echoes_expect(Echoes *echoes, VmqBytes topic, VmqBytes payload)
{
	uint64_t key = key_of(topic, payload);

	set_count(echoes->newer, key, get_count(echoes->newer, key) + 1);
}

bool
echoes_take(Echoes *echoes, VmqBytes topic, VmqBytes payload)
{
	uint64_t    key = key_of(topic, payload);
	GHashTable *generation = get_count(echoes->older, key) > 0 ? echoes->older : echoes->newer;
	unsigned    n = get_count(generation, key);

	if (n > 0)
		set_count(generation, key, n - 1);
	return n > 0;
}

void
echoes_age(Echoes *echoes, int64_t now_ms)
{
	if (now_ms - echoes->newer_ms < GENERATION_MS)
		return;
	g_hash_table_unref(echoes->older);
	echoes->older = echoes->newer;
	echoes->newer = new_generation();
	echoes->newer_ms = now_ms;
}
