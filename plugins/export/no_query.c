/* SPDX-License-Identifier: Apache-2.0 */
/* no_query.c - replaces query.c in a build without SQLite, where no query compiles */
#include "query.h"

Query *
query_new(G_GNUC_UNUSED const char *sql, char **why)
{
	*why = g_strdup("vibemq was built without SQLite; install the development files of "
	                "libsqlite3, and build it again after ./configure --with-sqlite");
	return NULL;
}

void
query_free(G_GNUC_UNUSED Query *query)
{
}

const char *
query_get_name(G_GNUC_UNUSED const Query *query, G_GNUC_UNUSED unsigned column)
{
	return NULL;
}

QueryResult
query_run(G_GNUC_UNUSED Query *query, G_GNUC_UNUSED const Item *item,
          G_GNUC_UNUSED Attempt *attempt, G_GNUC_UNUSED const Value **row)
{
	g_assert_not_reached();
}
