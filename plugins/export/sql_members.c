/* SPDX-License-Identifier: Apache-2.0 */
/* sql_members.c - looks up the JSON members that a query names */
#include "sql_members.h"

#define MAX_MEMBERS 64

#define COLUMN "\\b(data|payload|properties)\\s*"
#define PATH   "(?:'_*'|\\d++)"

/* The groups are the column, the steps before the last one, and the last path. */
#define MEMBER                                                                      \
	"(?|" COLUMN "((?:->>?\\s*" PATH "\\s*)*)->>?\\s*(" PATH ")"                \
	"|\\bjson_(?:extract|type|array_length|each)\\s*[(]\\s*(?:\\w+[.])?" COLUMN \
	"(),\\s*(" PATH ")\\s*[,)])"

static void
member_clear(void *data)
{
	SqlMember *member = data;

	sqlite3_finalize(member->statement);
	g_free(member->name);
}

GArray *
sql_members_find(sqlite3 *db, const SqlText *text)
{
	GArray *members = g_array_new(false, false, sizeof(SqlMember));
	g_autoptr(GMatchInfo) match = sql_text_search(text, MEMBER);
	g_autoptr(GHashTable) known = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);

	g_array_set_clear_func(members, member_clear);
	for (; g_match_info_matches(match) && members->len < MAX_MEMBERS;
	     g_match_info_next(match, NULL)) {
		g_autofree char *column = sql_text_fetch(text, match, 1);
		g_autofree char *steps = sql_text_fetch(text, match, 2);
		g_autofree char *path = sql_text_fetch(text, match, 3);
		SqlMember        member = {g_strconcat(column, steps, "->", path, NULL)};
		g_autofree char *sql = g_strconcat("SELECT ", member.name, " FROM message", NULL);

		if (g_hash_table_add(known, g_strdup(member.name)) &&
		    sqlite3_prepare_v2(db, sql, -1, &member.statement, NULL) == SQLITE_OK)
			g_array_append_val(members, member);
		else
			member_clear(&member);
	}
	return members;
}

/* SQLITE_ERROR means that the column is not JSON, so it has no members. */
bool
sql_member_read(const SqlMember *member, char **json)
{
	int code = sqlite3_step(member->statement);

	*json = code == SQLITE_ROW
	                ? g_strdup((const char *) sqlite3_column_text(member->statement, 0))
	                : NULL;
	code = sqlite3_reset(member->statement);
	return code == SQLITE_OK || code == SQLITE_ERROR;
}
