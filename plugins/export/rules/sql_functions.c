/* SPDX-License-Identifier: Apache-2.0 */
/* sql_functions.c - the SQL functions that a query may call */
#include "rules/sql_functions.h"

#include "rules/sql_binary.h"

#define MAX_PATH_BYTES 1024

/* SQLite needs this flag from 3.45 on, even if the build had older headers. Older ones ignore it. */
#ifndef SQLITE_RESULT_SUBTYPE
#	define SQLITE_RESULT_SUBTYPE 0x1000000
#endif

typedef void (*SqlFunction)(sqlite3_context *context, int argc, sqlite3_value **argv);

bool
sql_function_is_allowed(const char *name)
{
	static const char allowed[] =
		" coalesce if ifnull iif nullif typeof"
		" abs acos acosh asin asinh atan atan2 atanh ceil ceiling cos cosh degrees exp "
		"floor"
		" ln log log10 log2 mod pi pow power radians round sign sin sinh sqrt tan tanh "
		"trunc"
		" avg count group_concat max min string_agg sum total"
		" current_date current_time current_timestamp date datetime julianday strftime time"
		" unixepoch"
		" -> ->> json json_array json_array_length json_extract json_group_array"
		" json_group_object json_insert json_object json_quote json_remove json_replace"
		" json_set json_type json_valid"
		" char concat concat_ws glob hex instr length like lower ltrim octet_length quote"
		" replace rtrim substr substring trim unicode upper"
		" base64 level number unbase64 unhex unpack ";
	g_autofree char *word = g_strconcat(" ", name, " ", NULL);

	return strstr(allowed, word) != NULL;
}

/* Returns false if an argument is NULL, so that the result is NULL, or if memory is short. */
static bool
read_bytes(sqlite3_value **argv, VmqBytes *bytes, unsigned n)
{
	for (unsigned i = 0; i < n; i++) {
		bytes[i].data = sqlite3_value_text(argv[i]);
		bytes[i].size = (size_t) sqlite3_value_bytes(argv[i]);
		if (bytes[i].data == NULL)
			return false;
	}
	return true;
}

static void
sql_level(sqlite3_context *context, G_GNUC_UNUSED int argc, sqlite3_value **argv)
{
	sqlite3_int64 n = sqlite3_value_int64(argv[1]);
	VmqBytes      topic;

	if (n < 1 || n > UINT16_MAX || !read_bytes(argv, &topic, 1))
		return;

	VmqBytes level = topic_find_level(topic, (unsigned) n);

	sqlite3_result_text(context, (const char *) level.data, (int) level.size, SQLITE_TRANSIENT);
}

/* The text is on SQLite's heap, whose size is limited. */
static void
sql_base64(sqlite3_context *context, G_GNUC_UNUSED int argc, sqlite3_value **argv)
{
	VmqBytes in;
	int      state = 0, saved = 0;

	if (!read_bytes(argv, &in, 1))
		return;

	char *text = sqlite3_malloc64((in.size / 3 + 2) * 4);

	if (text == NULL) {
		sqlite3_result_error_nomem(context);
		return;
	}

	gsize size = g_base64_encode_step(in.data, in.size, false, text, &state, &saved);

	size += g_base64_encode_close(false, text + size, &state, &saved);
	sqlite3_result_text64(context, text, size, sqlite3_free, SQLITE_UTF8);
}

/* A payload that ends with NUL is a BLOB. Returns whether the rest of it is a number. */
static bool
give_terminated_number(sqlite3_context *context, sqlite3_value *value)
{
	const char *bytes = sqlite3_value_blob(value);
	size_t      all = (size_t) sqlite3_value_bytes(value), size = all;

	while (bytes != NULL && size > 0 && bytes[size - 1] == '\0')
		size--;
	if (size == all || strspn(bytes, "0123456789+-.eE \t\r\n") != size)
		return false;

	g_autofree char *text = g_strstrip(g_strdup(bytes));
	char            *end;
	double           number = g_ascii_strtod(text, &end);
	gint64           whole;

	if (end == text || *end != '\0' || ABS(number) > G_MAXDOUBLE)
		return false;
	if (g_ascii_string_to_signed(text, 10, INT64_MIN, INT64_MAX, &whole, NULL))
		sqlite3_result_int64(context, whole);
	else
		sqlite3_result_double(context, number);
	return true;
}

static void
sql_number(sqlite3_context *context, G_GNUC_UNUSED int argc, sqlite3_value **argv)
{
	int type = sqlite3_value_numeric_type(argv[0]);

	if (type == SQLITE_INTEGER)
		sqlite3_result_int64(context, sqlite3_value_int64(argv[0]));
	else if (type == SQLITE_FLOAT && ABS(sqlite3_value_double(argv[0])) <= G_MAXDOUBLE)
		sqlite3_result_double(context, sqlite3_value_double(argv[0]));
	else if (type == SQLITE_NULL)
		((QueryNotes *) sqlite3_user_data(context))->has_null_number = true;
	else if (type != SQLITE_BLOB || !give_terminated_number(context, argv[0]))
		((QueryNotes *) sqlite3_user_data(context))->has_bad_number = true;
}

/* ---- SQLite's own versions of these take quadratic time ---- */

static void
sql_instr(sqlite3_context *context, G_GNUC_UNUSED int argc, sqlite3_value **argv)
{
	bool counts_bytes = sqlite3_value_type(argv[0]) == SQLITE_BLOB &&
	                    sqlite3_value_type(argv[1]) == SQLITE_BLOB;
	VmqBytes in[2];

	if (!read_bytes(argv, in, 2))
		return;

	const uint8_t *found = memmem(in[0].data, in[0].size, in[1].data, in[1].size);
	int            position = found != NULL;

	for (const uint8_t *at = in[0].data; found != NULL && at < found; at++)
		position += counts_bytes || (*at & 0xc0) != 0x80;
	sqlite3_result_int(context, position);
}

static void
sql_replace(sqlite3_context *context, G_GNUC_UNUSED int argc, sqlite3_value **argv)
{
	VmqBytes in[3];

	if (!read_bytes(argv, in, 3))
		return;

	sqlite3_str   *out = sqlite3_str_new(sqlite3_context_db_handle(context));
	const uint8_t *at = in[0].data, *end = at + in[0].size, *found;

	while (in[1].size > 0 && sqlite3_str_errcode(out) == SQLITE_OK &&
	       (found = memmem(at, (size_t) (end - at), in[1].data, in[1].size)) != NULL) {
		sqlite3_str_append(out, (const char *) at, (int) (found - at));
		sqlite3_str_append(out, (const char *) in[2].data, (int) in[2].size);
		at = found + in[1].size;
	}
	sqlite3_str_append(out, (const char *) at, (int) (end - at));
	if (sqlite3_str_errcode(out) == SQLITE_NOMEM)
		sqlite3_result_error_nomem(context);
	else if (sqlite3_str_errcode(out) != SQLITE_OK)
		sqlite3_result_error_toobig(context);
	else
		sqlite3_result_text(context,
		                    sqlite3_str_length(out) > 0 ? sqlite3_str_value(out) : "",
		                    sqlite3_str_length(out), SQLITE_TRANSIENT);
	sqlite3_free(sqlite3_str_finish(out));
}

static void
sql_trim(sqlite3_context *context, G_GNUC_UNUSED int argc, G_GNUC_UNUSED sqlite3_value **argv)
{
	sqlite3_result_error(context, SQL_NO_TRIM, -1);
}

/* ---- json_set(), json_insert() and json_valid() ---- */

/* A statement on a second connection, where SQLite's own functions are not replaced. */
typedef struct {
	const char   *sql;
	sqlite3      *db;
	sqlite3_stmt *statement;
} Builtin;

static void
builtin_free(void *data)
{
	Builtin *builtin = data;

	sqlite3_finalize(builtin->statement);
	sqlite3_close(builtin->db);
	g_free(builtin);
}

static bool
builtin_prepare(Builtin *builtin)
{
	if (builtin->db == NULL &&
	    sqlite3_open_v2(":memory:", &builtin->db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX,
	                    NULL) != SQLITE_OK)
		g_clear_pointer(&builtin->db, sqlite3_close);
	if (builtin->db != NULL && builtin->statement == NULL)
		sqlite3_prepare_v2(builtin->db, builtin->sql, -1, &builtin->statement, NULL);
	return builtin->statement != NULL;
}

/* Applies one path and its value. Returns the new document, or NULL after setting the error. */
static sqlite3_value *
set_member(Builtin *builtin, sqlite3_context *context, sqlite3_value *json, sqlite3_value **pair)
{
	sqlite3_stmt  *statement = builtin->statement;
	sqlite3_value *result = NULL;
	int            code = SQLITE_NOMEM;

	if (sqlite3_value_bytes(pair[0]) > MAX_PATH_BYTES) {
		sqlite3_result_error(
			context, "a JSON path has over " G_STRINGIFY(MAX_PATH_BYTES) " bytes", -1);
		return NULL;
	}
	sqlite3_bind_int(statement, 4, sqlite3_value_subtype(pair[1]) == SQL_JSON_SUBTYPE);
	if (sqlite3_bind_value(statement, 1, json) == SQLITE_OK &&
	    sqlite3_bind_value(statement, 2, pair[0]) == SQLITE_OK &&
	    sqlite3_bind_value(statement, 3, pair[1]) == SQLITE_OK)
		code = sqlite3_step(statement);
	if (code == SQLITE_ROW)
		result = sqlite3_value_dup(sqlite3_column_value(statement, 0));
	if (code != SQLITE_ROW && code != SQLITE_NOMEM)
		sqlite3_result_error(context, sqlite3_errmsg(builtin->db), -1);
	else if (result == NULL)
		sqlite3_result_error_nomem(context);
	sqlite3_reset(statement);
	sqlite3_clear_bindings(statement);
	return result;
}

/* Unlike `data`, other text may have the member that was set a second time. */
static const char *
find_forgery(sqlite3_value *given, sqlite3_value *result)
{
	VmqBytes text;

	if (sqlite3_value_subtype(given) == SQL_JSON_SUBTYPE || !read_bytes(&result, &text, 1))
		return NULL;

	g_autoptr(GString) unused = g_string_new(NULL);

	return json_disambiguate(unused, text);
}

/*
 * SQLite recurses for each level of a path that json_set() or json_insert() creates, so a long path
 * from a payload would overflow the stack. This version checks the path first.
 */
static void
sql_set(sqlite3_context *context, int argc, sqlite3_value **argv)
{
	Builtin       *builtin = sqlite3_user_data(context);
	sqlite3_value *json = NULL;

	if (argc < 3 || argc % 2 == 0) {
		sqlite3_result_error(context,
		                     "json_set() and json_insert() need a path and a value", -1);
		return;
	}
	if (!builtin_prepare(builtin)) {
		sqlite3_result_error_nomem(context);
		return;
	}
	for (int i = 1; i < argc; i += 2) {
		sqlite3_value *next =
			set_member(builtin, context, i == 1 ? argv[0] : json, argv + i);

		sqlite3_value_free(json);
		if ((json = next) == NULL)
			return;
	}

	const char      *fault = find_forgery(argv[0], json);
	g_autofree char *why = fault != NULL ? g_strconcat("the changed JSON ", fault, NULL) : NULL;

	if (why != NULL) {
		sqlite3_result_error(context, why, -1);
	} else {
		sqlite3_result_value(context, json);
		sqlite3_result_subtype(context, SQL_JSON_SUBTYPE);
	}
	sqlite3_value_free(json);
}

/*
 * Before 3.42, SQLite's json_valid() returns 0 if it runs out of memory. This version calls
 * json_type(), which has different errors for that and for invalid JSON.
 */
static void
sql_json_valid(sqlite3_context *context, G_GNUC_UNUSED int argc, sqlite3_value **argv)
{
	Builtin *builtin = sqlite3_user_data(context);

	if (!builtin_prepare(builtin)) {
		sqlite3_result_error_nomem(context);
		return;
	}

	sqlite3_stmt *statement = builtin->statement;
	int           code = sqlite3_bind_value(statement, 1, argv[0]);

	if (code == SQLITE_OK)
		code = sqlite3_step(statement);
	if (code == SQLITE_NOMEM)
		sqlite3_result_error_nomem(context);
	else
		sqlite3_result_int(context, code == SQLITE_ROW && sqlite3_column_int(statement, 0));
	sqlite3_reset(statement);
	sqlite3_clear_bindings(statement);
}

static bool
replace_builtin(sqlite3 *db, const char *name, int n_arguments, SqlFunction run, const char *sql)
{
	Builtin *builtin = g_new(Builtin, 1);

	*builtin = (Builtin){.sql = sql};
	return sqlite3_create_function_v2(db, name, n_arguments,
	                                  SQLITE_UTF8 | SQLITE_SUBTYPE | SQLITE_RESULT_SUBTYPE,
	                                  builtin, run, NULL, NULL, builtin_free) == SQLITE_OK;
}

bool
sql_functions_add(sqlite3 *db, QueryNotes *notes)
{
	static const struct {
		const char *name;
		int         n_arguments;
		SqlFunction run;
	} functions[] = {
		{"level", 2, sql_level},     {"base64", 1, sql_base64},
		{"number", 1, sql_number},   {"instr", 2, sql_instr},
		{"replace", 3, sql_replace}, {"trim", 2, sql_trim},
		{"ltrim", 2, sql_trim},      {"rtrim", 2, sql_trim},
		{"unhex", 1, sql_unhex},     {"unbase64", 1, sql_unbase64},
		{"unhex", 2, sql_unhex},     {"unpack", 3, sql_unpack},
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(functions); i++)
		if (sqlite3_create_function(db, functions[i].name, functions[i].n_arguments,
		                            SQLITE_UTF8, notes, functions[i].run, NULL,
		                            NULL) != SQLITE_OK)
			return false;
	return replace_builtin(db, "json_set", -1, sql_set,
	                       "SELECT json_set(?1, ?2, iif(?4, json(?3), ?3))") &&
	       replace_builtin(db, "json_insert", -1, sql_set,
	                       "SELECT json_insert(?1, ?2, iif(?4, json(?3), ?3))") &&
	       (sqlite3_libversion_number() >= 3042000 ||
	        replace_builtin(db, "json_valid", 1, sql_json_valid,
	                        "SELECT json_type(?1) IS NOT NULL"));
}
