/* SPDX-License-Identifier: Apache-2.0 */
/*
 * postgresql.c - the driver that makes one row of each message
 *
 * A unique index on the identifier is what makes it exactly once. A stored position would not do: after
 * a failover, messages come again in another order, and a frozen node may still finish its COPY. When the
 * index refuses a batch, the driver asks which rows are there, and copies the others.
 */
#include "pq.h"
#include "rows.h"

/* A frozen exporter keeps its rows locked. The next one gives up, and ends it when it connects again. */
#define LOCK_TIMEOUT "SET LOCAL lock_timeout = '3s'; "
#define END_FROZEN                                                                             \
	"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = session_user " \
	"AND datname = current_database() AND wait_event = 'ClientRead' "                      \
	"AND application_name = current_setting('application_name') "                          \
	"AND xact_start < now() - interval '3s'"

/* Name and type of each column, and whether it begins a unique index that has at most `time` besides. */
#define DESCRIBE                                                                                \
	"SELECT attname, atttypid::regtype, EXISTS (SELECT FROM pg_index "                      \
	"WHERE indrelid = a.attrelid AND indisunique AND indisvalid AND indpred IS NULL "       \
	"AND indkey[0] = a.attnum AND (indnkeyatts = 1 OR indnkeyatts = 2 AND indkey[1] = "     \
	"(SELECT attnum FROM pg_attribute WHERE attrelid = a.attrelid AND attname = 'time'))) " \
	"FROM pg_attribute a WHERE attnum > 0 AND NOT attisdropped AND attrelid = to_regclass("

/* The classes of SQLSTATE that blame the server or the table, unless is_fault_of_row(). */
#define OF_THE_SERVER "^(08|2[2358]|4[02]|5|XX)"

static const struct {
	const char *name, *type;
	const char *usable; /* the types that an existing column may have, each between "|" */
} usual[SOURCE_PICK] = {
#define TEXTS "|text|character varying|"
	[SOURCE_ID] = {"id", "uuid PRIMARY KEY", "|uuid" TEXTS},
	[SOURCE_TIME] = {"time", "timestamptz NOT NULL",
                         "|timestamp with time zone|timestamp without time zone" TEXTS},
	[SOURCE_TOPIC] = {"topic", "text NOT NULL", TEXTS},
	[SOURCE_CLIENT_ID] = {"client_id", "text"},
	[SOURCE_USERNAME] = {"username", "text"},
	[SOURCE_QOS] = {"qos", "smallint"},
	[SOURCE_RETAIN] = {"retain", "boolean"},
	[SOURCE_PAYLOAD] = {"payload", "jsonb"},
	[SOURCE_RAW] = {"raw", "bytea"},
};

typedef struct {
	PGconn  *conn;
	GString *table, *copy; /* SQL */
	GArray  *columns;      /* of Column */
} Database;

/* ---- the table ---- */

static int
find_row(const PGresult *description, const char *column)
{
	for (int i = 0; i < PQntuples(description); i++)
		if (g_str_equal(PQgetvalue(description, i, 0), column))
			return i;
	return -1;
}

static PGresult *
describe(Database *db, Attempt *attempt)
{
	g_autoptr(GString) sql = g_string_new(DESCRIBE);

	pq_append_literal(sql, db->table->str);
	g_string_append_c(sql, ')');
	return pq_run(db->conn, attempt, sql->str, NULL);
}

/* It looks first, because even IF NOT EXISTS needs the right to create. */
static bool
make_missing(Database *db, Attempt *attempt)
{
	const GArray *picks = attempt->settings->picks;
	g_autoptr(PGresult) description = describe(db, attempt);
	g_autoptr(GString) sql = g_string_new(LOCK_TIMEOUT);

	if (!pq_is_ok(description))
		return false;
	if (PQntuples(description) == 0) {
		g_string_append_printf(sql, "CREATE TABLE IF NOT EXISTS %s (", db->table->str);
		for (Source i = 0; i < SOURCE_PICK; i++)
			g_string_append_printf(sql, "\"%s\" %s%s", usual[i].name, usual[i].type,
			                       i + 1 < SOURCE_PICK ? ", " : ");");
		g_string_append_printf(sql, "CREATE INDEX ON %s USING brin (time);",
		                       db->table->str);
	}
	for (guint i = 0; i < picks->len; i++) {
		const Pick *pick = &g_array_index(picks, Pick, i);

		if (find_row(description, pick->name) >= 0)
			continue;
		g_string_append_printf(sql, "ALTER TABLE %s ADD IF NOT EXISTS ", db->table->str);
		pq_append_name(sql, pick->name);
		g_string_append_printf(sql, " %s;", pick->type);
	}
	return sql->len == strlen(LOCK_TIMEOUT) || pq_do(db->conn, attempt, sql->str);
}

static Form
find_form(const char *marked_type)
{
	static const char *const types[FORM_OTHER] = {
		[FORM_TEXT] = TEXTS,
		[FORM_JSON] = "|json|jsonb|",
		[FORM_BYTES] = "|bytea|",
		[FORM_NUMBER] = "|double precision|real|numeric|",
		[FORM_INTEGER] = "|bigint|integer|smallint|",
		[FORM_BOOLEAN] = "|boolean|",
		[FORM_TIME] = "|timestamp with time zone|timestamp without time zone|",
	};
	Form form = 0;

	while (form < FORM_OTHER && strstr(types[form], marked_type) == NULL)
		form++;
	return form;
}

/* A column whose type fits no message must not turn all of them into dead letters. */
static bool
use_column(Database *db, Attempt *attempt, const PGresult *description, Column column)
{
	int row = find_row(description, column.name);

	if (row < 0)
		return true;

	const char      *type = PQgetvalue(description, row, 1);
	const char      *usable = column.source < SOURCE_PICK ? usual[column.source].usable : NULL;
	g_autofree char *marked = g_strconcat("|", type, "|", NULL);

	if (usable != NULL && strstr(usable, marked) == NULL) {
		attempt_fail(attempt, "the column %s of the table %s has the type %s; make it %s",
		             column.name, db->table->str, type, usual[column.source].type);
		return false;
	}
	column.form = find_form(marked);
	g_string_append(db->copy, db->columns->len > 0 ? ", " : " (");
	pq_append_name(db->copy, column.name);
	g_array_append_val(db->columns, column);
	return true;
}

static bool
choose_columns(Database *db, Attempt *attempt)
{
	const GArray *picks = attempt->settings->picks;
	g_autoptr(PGresult) description = describe(db, attempt);
	int id = find_row(description, "id");

	if (!pq_is_ok(description))
		return false;
	if (id < 0 || *PQgetvalue(description, id, 2) != 't') {
		attempt_fail(attempt,
		             "the table %s could get a message twice; give it a column \"id uuid\" "
		             "with a unique index on (id) or (id, time)",
		             db->table->str);
		return false;
	}
	g_string_printf(db->copy, LOCK_TIMEOUT "COPY %s", db->table->str);
	for (Source i = 0; i < SOURCE_PICK; i++)
		if (!use_column(db, attempt, description, (Column){usual[i].name, i}))
			return false;
	for (guint i = 0; i < picks->len; i++) {
		const Pick *pick = &g_array_index(picks, Pick, i);

		use_column(db, attempt, description,
		           (Column){pick->name, SOURCE_PICK, .pick = pick});
	}
	if (g_array_index(db->columns, Column, db->columns->len - 1).source < SOURCE_PAYLOAD) {
		attempt_fail(attempt,
		             "the table %s would keep nothing of the payloads; give it a column "
		             "\"payload\", or set columns",
		             db->table->str);
		return false;
	}
	g_string_append(db->copy, ") FROM STDIN");
	return true;
}

static bool
open_database(Database *db, Attempt *attempt)
{
	g_auto(GStrv) parts = g_strsplit(attempt->settings->destination, ".", 2);

	db->table = g_string_new(NULL);
	db->copy = g_string_new(NULL);
	db->columns = g_array_new(false, false, sizeof(Column));
	pq_append_name(db->table, parts[0]);
	if (parts[1] != NULL)
		pq_append_name(g_string_append_c(db->table, '.'), parts[1]);
	db->conn = pq_connect(attempt);
	if (db->conn == NULL)
		return false;

	g_autoptr(PGresult) ended =
		pq_run(db->conn, attempt, END_FROZEN, NULL); /* may be forbidden */

	return ended != NULL && make_missing(db, attempt) && choose_columns(db, attempt);
}

static void
postgresql_close(void *state)
{
	Database *db = state;

	PQfinish(db->conn);
	g_string_free(db->table, true);
	g_string_free(db->copy, true);
	g_array_unref(db->columns);
	g_free(db);
}

/* ---- batches ---- */

/* If none is there, the batch has a message twice, or another unique index refuses one. */
static SendResult
skip_stored(Database *db, Attempt *attempt, Item **items, unsigned n)
{
	g_autoptr(GString) sql = g_string_new(NULL);
	g_autoptr(GHashTable) stored = g_hash_table_new(g_str_hash, g_str_equal);
	SendResult verdict = SEND_REFUSED;

	g_string_printf(sql, "SELECT replace(id::text, '-', '') FROM %s WHERE id = ANY ('{",
	                db->table->str);
	for (unsigned i = 0; i < n; i++)
		g_string_append_printf(sql, "%s%s", items[i]->id, i + 1 < n ? "," : "}')");

	g_autoptr(PGresult) result = pq_run(db->conn, attempt, sql->str, NULL);

	if (!pq_is_ok(result))
		return SEND_FAILED;
	for (int i = 0; i < PQntuples(result); i++)
		g_hash_table_add(stored, PQgetvalue(result, i, 0));
	for (unsigned i = 0; i < n; i++) {
		if (items[i]->fate == FATE_OPEN && g_hash_table_contains(stored, items[i]->id)) {
			items[i]->fate = FATE_TAKEN;
			verdict = SEND_AGAIN;
		}
	}
	return verdict;
}

static bool
fills(const Database *db, const char *name)
{
	for (guint i = 0; i < db->columns->len; i++)
		if (g_str_equal(g_array_index(db->columns, Column, i).name, name))
			return true;
	return false;
}

static bool
is_fault_of_row(const Database *db, const PGresult *result, const char *code)
{
	const char *column = PQresultErrorField(result, PG_DIAG_COLUMN_NAME);

	if (g_str_equal(code, "23502")) /* NOT NULL */
		return column == NULL || fills(db, column);
	if (g_str_equal(code, "23514")) /* CHECK, or a partition is missing */
		return PQresultErrorField(result, PG_DIAG_CONSTRAINT_NAME) != NULL;
	if (g_str_equal(code, "2200H")) /* a sequence has run out */
		return false;
	return g_str_has_prefix(code, "22") || g_str_has_prefix(code, "23") ||
	       g_str_has_prefix(code, "54");
}

static SendResult
postgresql_send(void **state, Attempt *attempt, Item **items, unsigned n)
{
	Database *db = *state;

	if (db == NULL) {
		*state = db = g_new0(Database, 1);
		if (!open_database(db, attempt))
			return SEND_FAILED;
	}

	Rows rows = {db->columns, items, n};
	g_autoptr(PGresult) result = pq_run(db->conn, attempt, db->copy->str, &rows);
	const char *code = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	if (pq_is_ok(result))
		return SEND_TAKEN;
	if (code == NULL || n == 0 || (n == 1 && items[0]->fate != FATE_OPEN))
		return SEND_FAILED;
	if (g_str_equal(code, "23505"))
		return skip_stored(db, attempt, items, n);
	/* A database that has run out of transaction numbers answers with class 54, too. */
	if (g_str_has_prefix(code, "54") && !pq_do(db->conn, attempt, "SELECT txid_current()"))
		return SEND_FAILED;
	if (!is_fault_of_row(db, result, code)) /* a trigger can raise any code */
		return g_regex_match_simple(OF_THE_SERVER, code, 0, 0) ? SEND_FAILED : SEND_DOUBTED;
	if (n > 1 || !g_str_has_prefix(code, "22") || items[0]->omits_typed)
		return SEND_REFUSED;
	items[0]->omits_typed = true;
	return SEND_AGAIN;
}

/* ---- settings ---- */

/* libpq's own message would quote the password. One with a bare "@" or "/" ends up in other parts. */
static bool
check_url(Settings *settings)
{
	PQconninfoOption *parts = PQconninfoParse(settings->target, NULL);
	bool              is_good = parts != NULL;

	for (const PQconninfoOption *part = parts; is_good && part->keyword != NULL; part++) {
		if (part->val == NULL || *part->val == '\0')
			continue;
		if (*part->dispchar == '*')
			attempt_hide(settings, part->val);
		else if (g_str_equal(part->keyword, "host") || g_str_equal(part->keyword, "dbname"))
			is_good = strchr(part->val + 1, '@') == NULL;
		else if (g_str_equal(part->keyword, "port"))
			is_good = part->val[strspn(part->val, "0123456789,")] == '\0';
	}
	PQconninfoFree(parts);
	return is_good;
}

static bool
postgresql_check(Settings *settings, const VmqConf *conf, GError **error)
{
	if (!check_url(settings)) {
		vmq_conf_set_error(
			conf, error, "postgresql",
			"write postgresql://USER@HOST:PORT/DATABASE, with only parameters "
			"that libpq knows, and put the password into password_file");
		return false;
	}
	if (!g_regex_match_simple("^([^.]{1,63}[.])?[^.]{1,63}$", settings->destination, 0, 0)) {
		vmq_conf_set_error(conf, error, "table",
		                   "write TABLE or SCHEMA.TABLE, each of at most 63 characters");
		return false;
	}
	for (guint i = 0; i < settings->picks->len; i++) {
		for (Source k = 0; k < SOURCE_PICK; k++) {
			if (!g_str_equal(g_array_index(settings->picks, Pick, i).name,
			                 usual[k].name))
				continue;
			vmq_conf_set_error(conf, error, "columns",
			                   "every table has a column %s; choose another name",
			                   usual[k].name);
			return false;
		}
	}
	return true;
}

const Driver postgresql_driver = {
	.name = "postgresql",
	.options = POSTGRESQL_OPTIONS,
	.batch_size = 5000,
	.check = postgresql_check,
	.send = postgresql_send,
	.close = postgresql_close,
};
