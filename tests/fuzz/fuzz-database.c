/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-database.c - arbitrary queries of an operator, and arbitrary rows from PostgreSQL */
#include "password/hash.h"
#include "postgresql/pg_query.h"
#include "postgresql/pg_rows.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A query without parameters stays as it is. */
static void
parse_query(const char *text)
{
	PgQuery query;

	if (pg_query_parse(&query, text) == NULL) {
		g_assert((query.names->len == 0) == g_str_equal(query.sql, text));
		for (unsigned i = 0; i < query.names->len; i++)
			g_assert(query.names->data[i] < PG_N_NAMES);
	}
	pg_query_clear(&query);
}

static void
read_hashes(const PgRows *rows)
{
	static const PgHashing kinds[] = {
		{"auto", "suffix", 0, false},          {"auto", "suffix", 0, true},
		{"plain", "suffix", 0, false},         {"sha256", "prefix", 0, false},
		{PG_PBKDF2 "sha", "suffix", 2, false},
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(kinds); i++) {
		g_autofree char *hash = pg_rows_read_hash(rows, &kinds[i]);

		if (hash != NULL && hash_get_cost(hash).n_rounds <= 10)
			g_assert(!hash_verify(hash, "a password that is\tin no row"));
	}
}

static void
read_rights(const PgRows *rows)
{
	const FilterNames names = {.client_id = "c", .username = "u"};
	const VmqAccess   access = {.kind = VMQ_ACCESS_PUBLISH, .topic = "a/u"};
	LoginRights      *rights;

	if (pg_rows_read_rights(rows, &rights))
		login_rights_decide(rights, &access, &names);
	else
		g_free(pg_rows_explain_invalid(rows));
	g_assert(!login_rights_is_superuser(rights));
	login_rights_free(rights);
}

/* The input is a query. It is also the cells of some rows, with tabs between them, and "~" for NULL. */
int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	g_autofree char *text = g_strndup(size > 0 ? (const char *) data : "", size);
	g_auto(GStrv) parts = g_strsplit(text, "\t", -1);
	g_autoptr(GPtrArray) cells = g_ptr_array_new();
	PgRows rows = {.cells = cells};

	parse_query(text);
	for (char **part = parts; *part != NULL; part++)
		g_ptr_array_add(cells, g_str_equal(*part, "~") ? NULL : *part);
	while (cells->len == 0 || cells->len % PG_N_COLUMNS != 0)
		g_ptr_array_add(cells, NULL);
	rows.n_named[PG_PUBLISH_ACL] = cells->pdata[PG_PUBLISH_ACL] != NULL;
	read_hashes(&rows);
	read_rights(&rows);
	return 0;
}
