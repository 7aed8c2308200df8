/* SPDX-License-Identifier: Apache-2.0 */
/* sql_members.c - looks up the JSON members that a query names */
#include "rules/sql_members.h"

#define MAX_MEMBERS 64

#define COLUMN "\\b(data|payload|properties)\\s*"
#define PATH   "(?:'_*'|\\d++)"

/* As in data->>'error' IS NOT NULL */
#define TEST "(\\s*IS\\s+(NOT\\s+)?NULL\\b)?"

/* The groups are the column, the steps before the last one, the last path, a test, and its NOT. */
#define MEMBER                                                                      \
	"(?|" COLUMN "((?:->>?\\s*" PATH "\\s*)*)->>?\\s*(" PATH ")"                \
	"|\\bjson_(?:extract|type|array_length|each)\\s*[(]\\s*(?:\\w+[.])?" COLUMN \
	"(),\\s*(" PATH ")\\s*[,)])" TEST

static void
member_clear(void *data)
{
	SqlMember *member = data;

	sqlite3_finalize(member->statement);
	g_free(member->name);
}

static SqlMember *
find_named(GArray *members, const char *name)
{
	for (guint i = 0; i < members->len; i++)
		if (g_str_equal(g_array_index(members, SqlMember, i).name, name))
			return &g_array_index(members, SqlMember, i);
	return NULL;
}

GArray *
sql_members_find(sqlite3 *db, const SqlText *text)
{
	GArray *members = g_array_new(false, false, sizeof(SqlMember));
	g_autoptr(GMatchInfo) match = sql_text_search(text, MEMBER);

	g_array_set_clear_func(members, member_clear);
	for (; g_match_info_matches(match) && members->len < MAX_MEMBERS;
	     g_match_info_next(match, NULL)) {
		g_autofree char *column = sql_text_fetch(text, match, 1);
		g_autofree char *steps = sql_text_fetch(text, match, 2);
		g_autofree char *path = sql_text_fetch(text, match, 3);
		SqlMember        member = {g_strconcat(column, steps, "->", path, NULL)};
		g_autofree char *sql = g_strconcat("SELECT ", member.name, " FROM message", NULL);
		SqlMember       *known = find_named(members, member.name);

		/* The count of groups ends at the last one that has matched. */
		if (g_match_info_get_match_count(match) > 4)
			(known != NULL ? known : &member)->test =
				g_match_info_get_match_count(match) > 5 ? SQL_IS_NOT_NULL
									: SQL_IS_NULL;
		if (known == NULL &&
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
