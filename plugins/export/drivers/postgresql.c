/* SPDX-License-Identifier: Apache-2.0 */
/*
 * postgresql.c - the driver that makes one row of each message
 *
 * A unique index on the identifier is what makes it exactly once. A stored position would not do: after
 * a failover, messages come again in another order, and a frozen node may still finish its COPY. When the
 * index refuses a batch, the driver asks which rows are there, and copies the others. With the option
 * allow_duplicates, a table may lack that index, and the driver then never reads its rows.
 *
 * Nothing outlasts a transaction in the server, so a pooler may stand in between.
 */
#include "drivers/lookup.h"

/* A frozen exporter keeps its rows locked. The next one gives up, and ends it. */
#define LOCK_TIMEOUT_MS 3000u
#define PREAMBLE                                                                               \
	"SET LOCAL lock_timeout = %u; SELECT set_config('synchronous_commit', 'local', true) " \
	"WHERE current_setting('synchronous_commit') = 'off'; "

#define MAX_SKEW_NS (60 * NS_PER_S) /* between the clocks of nodes */

/* These three are about the table t. Its version changes with its columns and unique indexes. */
#define ATTRIBUTES "pg_attribute WHERE attrelid = t AND attnum > 0 AND NOT attisdropped"
#define IS_KEY     "indrelid = t AND indisunique AND indisvalid AND indpred IS NULL"
#define TABLE_VERSION                                                                     \
	"concat((SELECT sum(hashtext((attname, atttypid, atttypmod, attnotnull)::text)) " \
	"FROM " ATTRIBUTES "), "                                                          \
	"'/', (SELECT sum(indexrelid::bigint) FROM pg_index WHERE " IS_KEY "))"

enum { ABOUT_NAME, ABOUT_TYPE, ABOUT_FULL_TYPE, ABOUT_READABLE, ABOUT_VERSION };
#define DESCRIBE                                                                \
	"SELECT attname, atttypid::regtype, format_type(atttypid, atttypmod), " \
	"has_column_privilege(t, attnum, 'SELECT'), " TABLE_VERSION " FROM %s, " ATTRIBUTES

/*
 * A key recognises a repetition if it has `id`, and only columns that the export fills. This chooses the one
 * with the fewest columns in which NULL would hide a duplicate, and has a row for each of these.
 */
enum { KEY_HAS_TIME, KEY_HAS_MORE, KEY_NULLABLE };
#define IS_NEVER_NULL                                                         \
	"(attnotnull OR attname IN ('id', 'time', 'topic', 'qos', 'retain') " \
	"OR (to_jsonb(i)->>'indnullsnotdistinct')::bool IS TRUE)"
#define FIND_KEY                                                                           \
	"SELECT 'time' = ANY (names), NOT names <@ '{id,time}', nullable FROM ("           \
	"SELECT names, nullables FROM %s, pg_index i, LATERAL ("                           \
	"SELECT array_agg(attname::text) AS names, "                                       \
	"array_agg(attname) FILTER (WHERE NOT " IS_NEVER_NULL ") AS nullables "            \
	"FROM " ATTRIBUTES " AND attnum = ANY (indkey[0:indnkeyatts - 1])) a "             \
	"WHERE " IS_KEY " AND cardinality(names) = indnkeyatts "                           \
	"AND 'id' = ANY (names) AND names <@ ARRAY['id'%s] "                               \
	"ORDER BY cardinality(nullables) NULLS FIRST, 'time' = ANY (names) LIMIT 1) best " \
	"LEFT JOIN unnest(nullables) nullable ON true"

/* It follows the COPY, which holds the table's lock, and undoes rows that were made for other columns. */
#define GUARD                                                                         \
	"SELECT ('vibemq repeats a batch for the altered table ' || t)::int FROM %s " \
	"WHERE " TABLE_VERSION " <> '%s'"

/* The classes of SQLSTATE that blame the server or the table, unless is_fault_of_row(). */
#define OF_THE_SERVER "^(08|2[2358]|4[02]|5|XX)"
#define OF_A_VALUE    "^(22|0A)"

#define OR_ALLOW_DUPLICATES ", or set allow_duplicates: true"

static const struct {
	const char *name, *type;
	const char *usable; /* the types that an existing column may have, each between "|" */
} usual[SOURCE_PICK] = {
#define TEXTS "|text|character varying|"
	[SOURCE_ID] = {"id", "uuid", "|uuid" TEXTS},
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
	GString *table, *as_t, *copy; /* SQL */
	char    *version;             /* of the table, as `columns` have it */
	bool     is_keyed;            /* by a unique index that recognises a repeated message */
	bool     is_keyed_by_time;    /* and the user may read that column */
	bool     is_keyed_by_more;    /* than the identifier and the time */
	bool     expects_rejects;     /* the last batch had values that the server cannot read */
	uint64_t opened_ns;
	GArray  *columns; /* of Column */

	atomic_int *protection; /* see pq_protect() */
} Database;

/* ---- the table ---- */

static int
find_row(const PGresult *description, const char *column)
{
	for (int i = 0; i < PQntuples(description); i++)
		if (g_str_equal(PQgetvalue(description, i, ABOUT_NAME), column))
			return i;
	return -1;
}

static PGresult *
describe(Database *db, Attempt *attempt)
{
	g_autofree char *sql = g_strdup_printf(DESCRIBE, db->as_t->str);

	return pq_run(db->conn, attempt, sql, NULL);
}

static GString *
begin_sql(const Settings *settings)
{
	GString *sql = g_string_new(NULL);

	g_string_printf(sql, PREAMBLE, MIN(LOCK_TIMEOUT_MS, settings->timeout_ms / 2));
	return sql;
}

/*
 * Returns whether the statement has timed out. If so, ends the database sessions of frozen nodes,
 * which may hold the lock.
 */
static bool
has_waited_in_vain(Database *db, const Attempt *attempt, const PGresult *result)
{
	const char *code = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	if (code == NULL || (!g_str_equal(code, "55P03") && !attempt->was_too_much))
		return false;
	pq_end_frozen(db->conn, attempt);
	return true;
}

/* It looks first, because even IF NOT EXISTS needs the right to create. */
static bool
make_missing(Database *db, Attempt *attempt)
{
	const GArray *picks = attempt->settings->picks;
	g_autoptr(PGresult) description = describe(db, attempt);
	g_autoptr(GString) sql = begin_sql(attempt->settings);
	size_t empty_size = sql->len;

	if (!pq_is_ok(description))
		return false;
	if (PQntuples(description) == 0) {
		g_string_append_printf(sql, "CREATE TABLE IF NOT EXISTS %s (", db->table->str);
		for (Source i = 0; i < SOURCE_PICK; i++)
			g_string_append_printf(sql, "\"%s\" %s, ", usual[i].name, usual[i].type);
		g_string_append_printf(sql, "PRIMARY KEY (id%s));",
		                       attempt->settings->has_time_in_key ? ", time" : "");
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
	if (sql->len == empty_size)
		return true;

	g_autoptr(PGresult) result = pq_run(db->conn, attempt, sql->str, NULL);

	return !has_waited_in_vain(db, attempt, result) && pq_is_ok(result);
}

/* A column whose type fits no message must not turn all of them into dead letters. */
static bool
use_column(Database *db, Attempt *attempt, const PGresult *description, Column column)
{
	int row = find_row(description, column.name);

	if (row < 0)
		return true;

	const char      *type = PQgetvalue(description, row, ABOUT_TYPE);
	const char      *usable = column.source < SOURCE_PICK ? usual[column.source].usable : NULL;
	g_autofree char *marked = g_strconcat("|", type, "|", NULL);

	if (usable != NULL && strstr(usable, marked) == NULL) {
		bool is_id = column.source == SOURCE_ID;

		if (is_id && attempt->settings->allows_duplicates)
			return true; /* The table has its own identifiers, such as serial numbers. */
		attempt_fail(attempt, "the column %s of the table %s has the type %s; make it %s%s",
		             column.name, db->table->str, type, usual[column.source].type,
		             is_id ? OR_ALLOW_DUPLICATES : "");
		return false;
	}
	column.name = g_intern_string(column.name);
	column.type = g_intern_string(PQgetvalue(description, row, ABOUT_FULL_TYPE));
	column.form = rows_find_form(type);
	g_string_append(db->copy, db->columns->len > 0 ? ", " : " (");
	pq_append_name(db->copy, column.name);
	g_array_append_val(db->columns, column);
	return true;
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
check_key(Database *db, Attempt *attempt, const PGresult *description)
{
	g_autoptr(GString) filled = g_string_new(NULL);
	int time = find_row(description, "time");

	for (guint i = 0; i < db->columns->len; i++)
		pq_append_literal(g_string_append_c(filled, ','),
		                  g_array_index(db->columns, Column, i).name);

	g_autofree char *sql = g_strdup_printf(FIND_KEY, db->as_t->str, filled->str);
	g_autoptr(PGresult) key = pq_run(db->conn, attempt, sql, NULL);

	if (!pq_is_ok(key))
		return false;
	db->is_keyed = PQntuples(key) > 0 && fills(db, "id");
	if (!db->is_keyed && attempt->settings->allows_duplicates)
		return true;
	if (!db->is_keyed) {
		attempt_fail(
			attempt,
			"the table %s could get a message twice; give it a column \"id uuid\", "
			"and a unique index with id and otherwise only columns that the export "
			"fills" OR_ALLOW_DUPLICATES,
			db->table->str);
		return false;
	}
	db->is_keyed_by_time = *PQgetvalue(key, 0, KEY_HAS_TIME) == 't' &&
	                       *PQgetvalue(description, time, ABOUT_READABLE) == 't';
	db->is_keyed_by_more = *PQgetvalue(key, 0, KEY_HAS_MORE) == 't';
	for (guint i = 0; i < db->columns->len; i++) {
		Column *column = &g_array_index(db->columns, Column, i);

		for (int k = 0; k < PQntuples(key); k++)
			column->is_nullable_key |=
				g_str_equal(PQgetvalue(key, k, KEY_NULLABLE), column->name);
	}
	return true;
}

static bool
choose_columns(Database *db, Attempt *attempt)
{
	const GArray *picks = attempt->settings->picks;
	g_autoptr(PGresult) description = describe(db, attempt);

	if (!pq_is_ok(description))
		return false;
	g_string_append_printf(db->copy, "COPY %s", db->table->str);
	for (Source i = 0; i < SOURCE_PICK; i++)
		if (!use_column(db, attempt, description, (Column){usual[i].name, i}))
			return false;
	for (guint i = 0; i < picks->len; i++) {
		const Pick *pick = &g_array_index(picks, Pick, i);

		use_column(db, attempt, description,
		           (Column){pick->name, SOURCE_PICK, .pick = pick});
	}
	if (!check_key(db, attempt, description))
		return false;
	if (db->columns->len == 0 ||
	    g_array_index(db->columns, Column, db->columns->len - 1).source < SOURCE_PAYLOAD) {
		attempt_fail(attempt,
		             "the table %s would keep nothing of the payloads; give it a column "
		             "\"payload\", or set columns",
		             db->table->str);
		return false;
	}
	db->version = g_strdup(PQgetvalue(description, 0, ABOUT_VERSION));
	g_string_append_printf(db->copy, ") FROM STDIN; " GUARD "; ", db->as_t->str, db->version);
	return true;
}

static bool
open_database(Database *db, Attempt *attempt)
{
	g_auto(GStrv) parts = g_strsplit(attempt->settings->destination, ".", 2);

	db->table = g_string_new(NULL);
	db->as_t = g_string_new("to_regclass(");
	db->copy = begin_sql(attempt->settings);
	db->opened_ns = (uint64_t) g_get_real_time() * 1000;
	db->columns = g_array_new(false, false, sizeof(Column));
	pq_append_name(db->table, parts[0]);
	if (parts[1] != NULL)
		pq_append_name(g_string_append_c(db->table, '.'), parts[1]);
	pq_append_literal(db->as_t, db->table->str);
	g_string_append(db->as_t, ") t");
	db->conn = pq_connect(attempt);
	if (db->conn == NULL)
		return false;
	db->protection = pq_protect(db->conn, attempt->settings);
	pq_lock_schema(attempt->settings);

	bool is_complete = make_missing(db, attempt);

	pq_unlock_schema(attempt->settings);
	/* A full pooler accepts the connection, but leaves its first query unanswered. */
	attempt->lacks_connection = !is_complete && attempt->settings->n_threads > 1;
	return is_complete && choose_columns(db, attempt);
}

static void
postgresql_close(void *state)
{
	Database *db = state;

	if (db->protection != NULL)
		*db->protection = 0;
	PQfinish(db->conn);
	g_string_free(db->table, true);
	g_string_free(db->copy, true);
	g_array_unref(db->columns);
	g_string_free(db->as_t, true);
	g_free(db->version);
	g_free(db);
}

/* ---- batches ---- */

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

/* If none is there, the batch has a message twice, or another unique index refuses one. */
static SendResult
skip_stored(Database *db, Attempt *attempt, const Rows *rows)
{
	int n = lookup_stored(db->conn, attempt, db->table->str, rows,
	                      db->is_keyed_by_time ? LOOKUP_AT_THEIR_TIMES : LOOKUP_ANYWHERE);

	if (n == 0 && rows->n == 1 && db->is_keyed_by_time) /* a trigger may set the time */
		n = lookup_stored(db->conn, attempt, db->table->str, rows, LOOKUP_ANYWHERE);
	return n < 0 ? SEND_FAILED : n > 0 ? SEND_AGAIN : SEND_REFUSED;
}

/* Halving a repeated batch would take several round trips for each of its rows. */
static SendResult
refuse_conflicts(Database *db, Attempt *attempt, const Rows *rows)
{
	if (rows->n == 1 || !attempt->is_conflict)
		return SEND_REFUSED;

	int n = lookup_conflicts(db->conn, attempt, db->table->str, rows);

	return n < 0 ? SEND_FAILED : n > 0 ? SEND_AGAIN : SEND_REFUSED;
}

static SendResult
blame(Database *db, Attempt *attempt, const Rows *rows, const PGresult *result)
{
	const char *code = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	/* Without a key, a row that conflicts may be another message's, so it must not be skipped. */
	if (g_str_equal(code, "23505")) {
		attempt->is_conflict = attempt->settings->allows_duplicates &&
		                       lookup_is_key_of_message(db->conn, attempt, rows, result);
		return db->is_keyed ? skip_stored(db, attempt, rows)
		                    : refuse_conflicts(db, attempt, rows);
	}
	/* A database that has run out of transaction numbers answers with class 54, too. */
	if (g_str_has_prefix(code, "54") && !pq_do(db->conn, attempt, "SELECT txid_current()"))
		return SEND_FAILED;
	if (is_fault_of_row(db, result, code))
		return SEND_REFUSED;
	/* A device with a wrong clock or topic must not stop the others for want of a partition. */
	if (g_str_equal(code, "23514") &&
	    (attempt->settings->time.name != NULL || db->is_keyed_by_more || !db->is_keyed))
		return SEND_UNCLEAR;
	/* A trigger can raise any code. */
	return g_regex_match_simple(OF_THE_SERVER, code, 0, 0) ? SEND_FAILED : SEND_UNCLEAR;
}

/* If no row fits, the table may be at fault, so max_refusals has to see them. */
static SendResult
refuse_losses(Attempt *attempt, const Rows *rows)
{
	bool has_taken = false;

	for (unsigned i = 0; i < rows->n; i++)
		has_taken |= rows->losses[i] == NULL;
	for (unsigned i = 0; i < rows->n; i++) {
		if (rows->losses[i] == NULL)
			continue;
		attempt_fail(attempt,
		             "the payload does not fit the column %s (%s) or the database's "
		             "encoding, and the table has no column \"raw\" of type bytea",
		             rows->losses[i]->name, rows->losses[i]->type);
		if (!has_taken)
			return SEND_REFUSED;
		item_refuse(rows->items[i], attempt->error);
	}
	return SEND_TAKEN;
}

/*
 * Each further round has more rejected values, except that a single row is repeated once after a unique
 * violation. Its trigger may have inserted the same row as another thread's, and will now find that row.
 * Without BEGIN, PgBouncer takes the server away at an error, while rows are on their way.
 */
static SendResult
copy_rows(void **state, Attempt *attempt, const Rows *rows)
{
	Database *db = *state;
	int       n_rejected = db->expects_rejects ? lookup_rejected(db->conn, attempt, rows) : 0;
	bool      may_repeat = rows->n == 1 && attempt->settings->n_threads > 1;

	while (n_rejected >= 0) {
		g_autofree char *check = lookup_make_null_check(db->table->str, rows);
		g_autofree char *sql = g_strconcat(
			*check != '\0' ? "BEGIN ISOLATION LEVEL READ COMMITTED; " : "BEGIN; ",
			db->copy->str, check, "COMMIT", NULL);
		g_autoptr(PGresult) result = pq_run(db->conn, attempt, sql, rows);
		const char *code = PQresultErrorField(result, PG_DIAG_SQLSTATE);

		db->expects_rejects = n_rejected > 0;
		if (pq_is_ok(result))
			return refuse_losses(attempt, rows);
		if (code == NULL || PQstatus(db->conn) != CONNECTION_OK ||
		    !pq_do(db->conn, attempt, "ROLLBACK") ||
		    has_waited_in_vain(db, attempt, result))
			break;

		g_autoptr(PGresult) now = describe(db, attempt);

		if (!pq_is_ok(now) || rows->n == 0)
			break;
		if (g_strcmp0(PQgetvalue(now, 0, ABOUT_VERSION), db->version) != 0) {
			g_clear_pointer(state, postgresql_close);
			return SEND_AGAIN;
		}
		if (may_repeat && g_str_equal(code, "23505")) {
			may_repeat = false;
			continue;
		}
		/* These are a foreign key violation and a deadlock. */
		attempt->suspects_threads =
			g_str_equal(code, "23503") || g_str_equal(code, "40P01");
		n_rejected = g_regex_match_simple(OF_A_VALUE, code, 0, 0)
		                     ? lookup_rejected(db->conn, attempt, rows)
		                     : 0;
		if (n_rejected == 0)
			return blame(db, attempt, rows, result);
	}
	return SEND_FAILED;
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

	g_autofree bool          *rejected = g_new0(bool, (size_t) n * db->columns->len);
	g_autofree const Column **losses = g_new0(const Column *, n);
	Rows     rows = {attempt->settings, db->columns, items, n, rejected, losses};
	uint64_t oldest_ns = UINT64_MAX;
	int      n_stored = 0;

	/* An earlier connection may have had another time_member or clock, and then the key refuses nothing. */
	for (unsigned i = 0; i < n; i++)
		oldest_ns = MIN(oldest_ns,
		                items[i]->time_ns == items[i]->label_ns ? items[i]->time_ns : 0);
	if (db->is_keyed_by_time && oldest_ns < db->opened_ns + MAX_SKEW_NS)
		n_stored = lookup_stored(db->conn, attempt, db->table->str, &rows,
		                         LOOKUP_AT_OTHER_TIMES);
	return n_stored < 0   ? SEND_FAILED
	       : n_stored > 0 ? SEND_AGAIN
	                      : copy_rows(state, attempt, &rows);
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
	settings->allows_duplicates = vmq_conf_get_bool(conf, "allow_duplicates");
	settings->pq_shared = pq_shared_new();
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
