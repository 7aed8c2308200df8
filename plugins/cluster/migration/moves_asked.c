/* SPDX-License-Identifier: Apache-2.0 */
/* moves_asked.c - moves whose worker has not said yet whether a session leaves */
#include "migration/moves_priv.h"

/* A set of Move; NULL: the client has none. */
static GHashTable *
find_asked(const Moves *moves, const char *client_id, const char *mount)
{
	if (g_hash_table_size(moves->asked) == 0)
		return NULL;

	g_autofree char *client = moves_name_client(client_id, mount);

	return g_hash_table_lookup(moves->asked, client);
}

void
moves_add_asked(Moves *moves, Move *move)
{
	GHashTable *asked = find_asked(moves, move->client_id, move->mount);

	if (asked == NULL) {
		asked = g_hash_table_new(NULL, NULL);
		g_hash_table_insert(moves->asked, moves_name_client(move->client_id, move->mount),
		                    asked);
	}
	g_hash_table_add(asked, move);
}

void
moves_remove_asked(Moves *moves, const Move *move)
{
	g_autofree char *client = moves_name_client(move->client_id, move->mount);
	GHashTable      *asked = g_hash_table_lookup(moves->asked, client);

	g_hash_table_remove(asked, move);
	if (g_hash_table_size(asked) == 0)
		g_hash_table_remove(moves->asked, client);
}

bool
moves_may_leave(void *data, const char *client_id, const char *mount)
{
	const Moves *moves = data;

	return moves->cluster->has_map && find_asked(moves, client_id, mount) != NULL;
}

const char *
moves_keep_session(void *data, const char *client_id, const char *mount)
{
	GHashTable    *asked = find_asked(data, client_id, mount);
	GHashTableIter iter;
	gpointer       move;

	if (asked == NULL)
		return NULL;
	g_hash_table_iter_init(&iter, asked);
	while (g_hash_table_iter_next(&iter, &move, NULL))
		if (!move_decide_right(move, RIGHT_WITHDRAWN))
			return ((const Move *) move)->other;
	return NULL;
}
