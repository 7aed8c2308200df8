/* SPDX-License-Identifier: Apache-2.0 */
/* lookup.c - asks PostgreSQL about a whole batch, in one round trip */
#include "drivers/lookup.h"

/* Each period of 13 days has one range, so a stray time does not bring in the partitions in between. */
#define PERIOD_BITS 50
#define N_PERIODS   (1u << (64 - PERIOD_BITS))

#define MAX_TRIED_ROWS 500 /* The server keeps a plan for each INSERT of a search. */

/* A cell is its index and its bytes. The assignment reads a value as COPY does. */
#define TRY_CELLS                                                                   \
	"FOREACH cell SLICE 1 IN ARRAY '{%s}'::text[] LOOP BEGIN "                  \
	"DECLARE v %s := convert_from(decode(cell[2], 'hex'), 'UTF8'); BEGIN END; " \
	"EXCEPTION WHEN data_exception OR feature_not_supported "                   \
	"THEN bad := array_append(bad, cell[1]); WHEN OTHERS THEN END; END LOOP; "

/* The lock lasts until the commit, so of two writers of a row the second sees both. */
#define REFUSE_TWINS                                                                \
	"BEGIN PERFORM pg_advisory_xact_lock(hashtext('vibemq export')); "          \
	"PERFORM FROM %s WHERE id = ANY ('{%s}') GROUP BY id HAVING count(*) > 1; " \
	"IF FOUND THEN RAISE unique_violation; END IF; END"

/* The key columns of an index that the server fills. A trigger may write to another table. */
#define FIND_UNFILLED                                                                            \
	"SELECT FROM pg_index JOIN pg_class c ON c.oid = indexrelid "                            \
	"JOIN pg_namespace n ON n.oid = relnamespace "                                           \
	"JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey[0:indnkeyatts - 1]) " \
	"WHERE (nspname, relname) = (%s) AND attgenerated = '' AND (attname NOT IN (%s) "        \
	"OR EXISTS (SELECT FROM pg_depend JOIN pg_sequence ON seqrelid = objid "                 \
	"WHERE refclassid = 'pg_class'::regclass AND refobjid = attrelid "                       \
	"AND refobjsubid = attnum))"

typedef struct {
	uint64_t first_ns, last_ns; /* 0: it is empty */
} TimeRange;

static void
add_time(TimeRange *ranges, uint64_t ns, uint64_t excepted_ns)
{
	TimeRange *range = &ranges[ns >> PERIOD_BITS];

	if (ns != 0 && ns != excepted_ns)
		*range = (TimeRange){range->last_ns != 0 ? MIN(range->first_ns, ns) : ns,
		                     MAX(range->last_ns, ns)};
}

static void
add_other_times(TimeRange *ranges, const Item *item, uint64_t own_ns)
{
	g_auto(Payload) payload = payload_read(item->payload);
	g_autoptr(GString) scratch = g_string_new(NULL);

	add_time(ranges, item->time_ns, own_ns);
	add_time(ranges, item->label_ns, own_ns);
	add_time(ranges, item_read_time_ns(item, payload.text), own_ns);
	for (JsonCursor in = json_cursor(payload.json, JSON_MAX_DEPTH, 0); json_cursor_next(&in);)
		if (in.kind == JSON_NUMBER || in.kind == JSON_STRING)
			add_time(ranges, item_read_time_ns(item, value_get_text(in.token, scratch)),
			         own_ns);
}

static void
append_second(GString *sql, uint64_t ns)
{
	g_autoptr(GDateTime) date = g_date_time_new_from_unix_utc((gint64) (ns / NS_PER_S));
	g_autofree char *text = g_date_time_format(date, "'%F %T.000000+00'");

	g_string_append(sql, text);
}

/* Constants let the planner prune, and whole seconds suit a column that rounds. False: there are none. */
static bool
append_ranges(GString *sql, const Rows *rows, LookupScope scope)
{
	g_autofree TimeRange *ranges = g_new0(TimeRange, N_PERIODS);
	unsigned              n = 0;

	for (unsigned i = 0; i < rows->n; i++) {
		uint64_t own_ns = item_get_time_ns(rows->items[i], &rows->settings->time);

		if (scope == LOOKUP_AT_OTHER_TIMES)
			add_other_times(ranges, rows->items[i], own_ns);
		else
			add_time(ranges, own_ns, 0);
	}
	for (unsigned i = 0; i < N_PERIODS; i++) {
		if (ranges[i].last_ns == 0)
			continue;
		g_string_append(sql, n++ == 0 ? " AND (" : " OR ");
		append_second(g_string_append(sql, "time BETWEEN "), ranges[i].first_ns);
		append_second(g_string_append(sql, " AND "), ranges[i].last_ns + NS_PER_S);
	}
	g_string_append_c(sql, ')');
	return n > 0;
}

int
lookup_stored(PGconn *conn, Attempt *attempt, const char *table, const Rows *rows,
              LookupScope scope)
{
	g_autoptr(GString) sql = g_string_new(NULL);
	g_autoptr(GHashTable) stored = g_hash_table_new(g_str_hash, g_str_equal);
	int n = 0;

	g_string_printf(sql, "SELECT replace(id::text, '-', '') FROM %s WHERE id = ANY ('{", table);
	for (unsigned i = 0; i < rows->n; i++)
		g_string_append_printf(sql, "%s%s", rows->items[i]->id,
		                       i + 1 < rows->n ? "," : "}')");
	if (scope != LOOKUP_ANYWHERE && !append_ranges(sql, rows, scope))
		return 0;

	g_autoptr(PGresult) result = pq_run(conn, attempt, sql->str, NULL);

	for (int i = 0; i < PQntuples(result); i++)
		g_hash_table_add(stored, PQgetvalue(result, i, 0));
	for (unsigned i = 0; i < rows->n; i++) {
		if (g_hash_table_contains(stored, rows->items[i]->id)) {
			rows->items[i]->fate = FATE_TAKEN;
			n++;
		}
	}
	return pq_is_ok(result) ? n : -1;
}

static bool
is_sure(const Column *column, const char *cell)
{
	return g_str_equal(cell, "\\N") ||
	       (column->source == SOURCE_RAW && column->form == FORM_BYTES) ||
	       ((column->source < SOURCE_PAYLOAD || column->form == FORM_JSON) &&
	        g_str_is_ascii(cell) && strstr(cell, "\\u") == NULL);
}

/* It takes the cells from the text of the COPY, so that the server judges just what it would get. */
static void
append_trials(GString *program, const Rows *rows)
{
	g_autoptr(GString) text = g_string_new(NULL);
	g_autoptr(GString) cells = g_string_new(NULL);
	g_autofree char **rests = g_new0(char *, rows->n);

	rows_append(text, rows, 0, rows->n);

	char *rest = text->str;

	for (unsigned i = 0; i < rows->n; i++)
		rests[i] = rows->losses[i] == NULL ? strsep(&rest, "\n") : NULL;
	for (guint k = 0; k < rows->columns->len; k++) {
		const Column *column = &g_array_index(rows->columns, Column, k);

		g_string_truncate(cells, 0);
		for (unsigned i = 0; i < rows->n; i++) {
			const char *cell = strsep(&rests[i], "\t");

			if (cell == NULL || is_sure(column, cell))
				continue;

			g_autofree char *value = g_strcompress(cell);

			g_string_append_printf(cells, ",{%u,\"", i * rows->columns->len + k);
			rows_append_hex(cells, vmq_bytes(value));
			g_string_append(cells, "\"}");
		}
		if (cells->len > 0)
			g_string_append_printf(program, TRY_CELLS, cells->str + 1, column->type);
	}
}

int
lookup_rejected(PGconn *conn, Attempt *attempt, const Rows *rows)
{
	g_autoptr(GString) program =
		g_string_new("DECLARE cell text[]; bad text[] := '{}'; BEGIN ");
	g_autoptr(GString) sql = g_string_new("DO ");
	int n = 0;

	append_trials(program, rows);
	g_string_append(program, "PERFORM set_config('vibemq.bad', bad::text, true); END");
	pq_append_literal(sql, program->str);
	g_string_append(sql, "; SELECT unnest(current_setting('vibemq.bad')::int[])");

	g_autoptr(PGresult) result = pq_run(conn, attempt, sql->str, NULL);
	const char *code = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	for (int i = 0; i < PQntuples(result); i++) {
		guint64 at = g_ascii_strtoull(PQgetvalue(result, i, 0), NULL, 10);

		if (at < (guint64) rows->n * rows->columns->len && !rows->rejected[at]) {
			rows->rejected[at] = true;
			n++;
		}
	}
	/* Without the right to PL/pgSQL none is found, and the row becomes a dead letter. */
	return pq_is_ok(result) || (code != NULL && g_str_has_prefix(code, "42")) ? n : -1;
}

static bool
has_null_in_key(const Rows *rows, unsigned row, GString *scratch)
{
	char *rest = NULL;

	for (guint k = 0, n_read = 0; k < rows->columns->len; k++) {
		const char *cell = NULL;

		if (!g_array_index(rows->columns, Column, k).is_nullable_key)
			continue;
		if (n_read == 0) {
			rows_append(g_string_truncate(scratch, 0), rows, row, 1);
			rest = scratch->str;
		}
		for (; n_read <= k; n_read++)
			cell = strsep(&rest, "\t\n");
		if (g_strcmp0(cell, "\\N") == 0)
			return true;
	}
	return false;
}

char *
lookup_make_null_check(const char *table, const Rows *rows)
{
	g_autoptr(GString) ids = g_string_new(NULL);
	g_autoptr(GString) scratch = g_string_new(NULL);

	for (unsigned i = 0; i < rows->n; i++)
		if (has_null_in_key(rows, i, scratch))
			g_string_append_printf(ids, ",%s", rows->items[i]->id);
	if (ids->len == 0)
		return g_strdup("");

	g_autofree char *program = g_strdup_printf(REFUSE_TWINS, table, ids->str + 1);

	pq_append_literal(g_string_truncate(scratch, 0), program);
	return g_strconcat("DO ", scratch->str, "; ", NULL);
}

bool
lookup_is_key_of_message(PGconn *conn, Attempt *attempt, const Rows *rows,
                         const PGresult *violation)
{
	const char *schema = PQresultErrorField(violation, PG_DIAG_SCHEMA_NAME);
	const char *name = PQresultErrorField(violation, PG_DIAG_CONSTRAINT_NAME);
	g_autoptr(GString) index = g_string_new(NULL);
	g_autoptr(GString) filled = g_string_new(NULL);

	if (schema == NULL || name == NULL)
		return false;
	pq_append_literal(index, schema);
	pq_append_literal(g_string_append_c(index, ','), name);
	for (guint i = 0; i < rows->columns->len; i++)
		pq_append_literal(g_string_append_c(filled, ','),
		                  g_array_index(rows->columns, Column, i).name);

	g_autofree char *sql = g_strdup_printf(FIND_UNFILLED, index->str, filled->str + 1);
	g_autoptr(PGresult) result = pq_run(conn, attempt, sql, NULL);

	return pq_is_ok(result) && PQntuples(result) == 0;
}

/* `line` is a row of the COPY. RAISE undoes an INSERT that succeeds. */
static void
append_insert(GString *program, const char *table, const GArray *columns, char *line, unsigned row)
{
	g_string_append_printf(program, "BEGIN INSERT INTO %s ", table);
	for (guint k = 0; k < columns->len; k++)
		pq_append_name(g_string_append(program, k == 0 ? "(" : ","),
		               g_array_index(columns, Column, k).name);
	for (guint k = 0; k < columns->len; k++) {
		const char      *cell = strsep(&line, "\t\n");
		g_autofree char *value = g_strcompress(cell);

		g_string_append(program, k == 0 ? ") VALUES (" : ",");
		if (g_strcmp0(cell, "\\N") == 0)
			g_string_append(program, "NULL");
		else
			pq_append_literal(program, value);
	}
	g_string_append_printf(program,
	                       "); RAISE 'undo'; EXCEPTION WHEN unique_violation THEN "
	                       "bad := array_append(bad, '%u ' || SQLERRM); WHEN OTHERS THEN END; ",
	                       row);
}

int
lookup_conflicts(PGconn *conn, Attempt *attempt, const char *table, const Rows *rows)
{
	g_autoptr(GString) program = g_string_new("DECLARE bad text[] := '{}'; BEGIN ");
	g_autoptr(GString) sql = g_string_new("DO ");
	g_autoptr(GString) line = g_string_new(NULL);
	int n = 0;

	for (unsigned i = 0; i < MIN(rows->n, MAX_TRIED_ROWS); i++) {
		rows_append(g_string_truncate(line, 0), rows, i, 1);
		if (rows->losses[i] == NULL)
			append_insert(program, table, rows->columns, line->str, i);
	}
	g_string_append(program, "PERFORM set_config('vibemq.bad', bad::text, true); END");
	pq_append_literal(sql, program->str);
	g_string_append(sql, "; SELECT unnest(current_setting('vibemq.bad')::text[])");

	g_autoptr(PGresult) result = pq_run(conn, attempt, sql->str, NULL);

	for (int i = 0; i < PQntuples(result); i++) {
		char   *reason;
		guint64 row = g_ascii_strtoull(PQgetvalue(result, i, 0), &reason, 10);

		if (row >= rows->n || rows->items[row]->fate != FATE_OPEN)
			continue;
		attempt_fail(attempt, "the row conflicts with a stored one (SQLSTATE 23505)");
		attempt_quote(attempt, reason);
		attempt_refuse(attempt, rows->items[row]);
		n++;
	}
	/* If the server refuses the search, none is found, and the batch is halved instead. */
	return pq_is_ok(result) || PQresultErrorField(result, PG_DIAG_SQLSTATE) != NULL ? n : -1;
}
