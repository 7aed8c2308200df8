/* SPDX-License-Identifier: Apache-2.0 */
/* user_table.c - reads the rows of a file of users for EMQX */
#include "tools/ctl/user_table.h"

#include "common/json.h"

#include <string.h>

#define SEPARATORS  ",;\t|"
#define MAX_IGNORED 20

static const char *const column_names[N_COLUMNS] = {"user_id",  "password_hash", "salt",
                                                    "password", "is_superuser",  "namespace"};

/* The first of these that a file has is its user_id. SQL tables and EMQX 4 have the others. */
static const char *const user_names[] = {"user_id", "username", "login"};

bool
user_table_fail(UserTable *table, unsigned place, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);

	g_autofree char *why = g_strdup_vprintf(format, arguments);

	va_end(arguments);
	g_ptr_array_add(
		table->faults,
		g_strdup_printf("%s %u: %s", table->is_json ? "entry" : "line", place, why));
	return false;
}

static void
row_clear(void *data)
{
	UserRow *row = data;

	for (unsigned i = 0; i < N_COLUMNS; i++)
		g_free(row->cells[i]);
}

static void
end_row(UserTable *table, UserRow *row, bool is_good)
{
	table->has_hashes |= row->cells[COLUMN_HASH] != NULL;
	if (is_good)
		g_array_append_val(table->rows, *row);
	else
		row_clear(row);
}

/* "User ID" is user_id. N_COLUMNS: the name is unknown. `user` is what this file calls user_id. */
static UserColumn
find_column(const char *name, const char *user)
{
	g_autofree char *plain = g_strdelimit(g_strstrip(g_ascii_strdown(name, -1)), " -", '_');
	UserColumn       column = COLUMN_USER;

	if (g_str_equal(plain, user))
		return COLUMN_USER;
	while (column < N_COLUMNS && !g_str_equal(plain, column_names[column]))
		column++;
	return column;
}

static void
note_ignored(UserTable *table, const char *name)
{
	if (*name != '\0' && table->ignored->len < MAX_IGNORED &&
	    !g_ptr_array_find_with_equal_func(table->ignored, name, g_str_equal, NULL))
		g_ptr_array_add(table->ignored, g_strdup(name));
}

/* ---- CSV ---- */

typedef struct {
	const char *at;
	unsigned    line;
	char        separator;
} Csv;

typedef struct {
	char      *text;
	bool       was_padded; /* with spaces, and without quotes */
	bool       was_quoted;
	UserColumn column; /* in the header */
} Cell;

static void
cell_clear(void *cell)
{
	g_free(((Cell *) cell)->text);
}

/* NULL: the closing quote is missing. */
static char *
read_quoted(Csv *csv)
{
	GString *text = g_string_new(NULL);

	for (csv->at++; *csv->at != '\0'; csv->at++) {
		if (*csv->at == '"' && *++csv->at != '"')
			return g_string_free(text, FALSE);
		csv->line += *csv->at == '\n';
		g_string_append_c(text, *csv->at);
	}
	return g_string_free(text, TRUE);
}

/* The cells of the next row. NULL: its quotes are wrong. */
static GArray *
read_cells(Csv *csv)
{
	const char ends[] = {csv->separator, '\n', '\0'};
	g_autoptr(GArray) cells = g_array_new(FALSE, FALSE, sizeof(Cell));

	g_array_set_clear_func(cells, cell_clear);
	for (char end = csv->separator; end == csv->separator; csv->at += end != '\0') {
		size_t size = strcspn(csv->at, ends), n_spaces = strspn(csv->at, " ");
		Cell   cell = {0};

		if (csv->at[n_spaces] == '"') {
			csv->at += n_spaces;
			cell.text = read_quoted(csv);
			cell.was_quoted = true;
			csv->at += strspn(csv->at, " ");
		} else {
			cell.text = g_strstrip(g_strndup(csv->at, size));
			cell.was_padded = strlen(cell.text) != size;
			csv->at += size;
		}
		g_array_append_val(cells, cell);
		end = *csv->at;
		if (cell.text == NULL || strchr(ends, end) == NULL)
			return NULL;
	}
	csv->line++;
	return g_steal_pointer(&cells);
}

static GArray *
try_header(const char *line, char separator, const char *user)
{
	g_autoptr(GArray) cells = read_cells(&(Csv){line, 0, separator});
	bool has_user = false;

	for (guint i = 0; cells != NULL && i < cells->len; i++) {
		Cell *cell = &g_array_index(cells, Cell, i);

		cell->column = find_column(cell->text, user);
		has_user |= cell->column == COLUMN_USER;
	}
	return has_user ? g_steal_pointer(&cells) : NULL;
}

/* Reads up to the end of the header. NULL: there is none. */
static GArray *
find_header(Csv *csv, const char *user)
{
	GArray *header = NULL;

	for (; header == NULL && *csv->at != '\0'; csv->line++) {
		g_autofree char *line = g_strndup(csv->at, strcspn(csv->at, "\n"));

		for (const char *one = SEPARATORS; header == NULL && *one != '\0'; one++) {
			csv->separator = *one;
			header = try_header(line, *one, user);
		}
		csv->at += strlen(line);
		csv->at += *csv->at == '\n';
	}
	return header;
}

static bool
check_header(UserTable *table, const GArray *header, unsigned line)
{
	bool has[N_COLUMNS + 1] = {false};

	for (guint i = 0; i < header->len; i++) {
		const Cell *name = &g_array_index(header, Cell, i);

		if (name->column == N_COLUMNS)
			note_ignored(table, name->text);
		else if (has[name->column])
			return user_table_fail(table, line, "there are two columns %s: remove one",
			                       column_names[name->column]);
		has[name->column] = true;
	}
	return has[COLUMN_HASH] || has[COLUMN_PASSWORD] ||
	       user_table_fail(table, line, "the header needs a column password_hash or password");
}

/* What a spreadsheet makes of a long row of digits, such as an IMEI. */
static bool
is_rounded(const char *text)
{
	return strstr(text, "E+") != NULL &&
	       g_regex_match_simple("^[0-9]([.,][0-9]+)?E\\+[0-9]+$", text, 0, 0);
}

static const char *
find_cell_fault(const Cell *cell, UserColumn column)
{
	if (cell == NULL)
		return column < COLUMN_SUPERUSER ? "is missing: the row is too short" : NULL;
	if (!g_utf8_validate(cell->text, -1, NULL))
		return "is not UTF-8: save the file as \"CSV UTF-8\"";
	if (is_rounded(cell->text))
		return "was rounded by a spreadsheet: open the original with this column as text";
	if (column == COLUMN_PASSWORD && cell->was_padded && *cell->text != '\0')
		return "begins or ends with a space: remove that, or put the password in quotes";
	return NULL;
}

/* How the clients of SQL databases write that there is no value. */
static bool
is_null(const Cell *cell, UserColumn column)
{
	if (column == COLUMN_USER || (column == COLUMN_PASSWORD && cell->was_quoted))
		return false;
	return g_str_equal(cell->text, "\\N") || g_ascii_strcasecmp(cell->text, "NULL") == 0 ||
	       g_ascii_strcasecmp(cell->text, "(NULL)") == 0;
}

static bool
fill_row(UserTable *table, UserRow *row, const GArray *header, const GArray *cells)
{
	for (guint i = 0; i < MAX(header->len, cells->len); i++) {
		const Cell *name = i < header->len ? &g_array_index(header, Cell, i) : NULL;
		const Cell *cell = i < cells->len ? &g_array_index(cells, Cell, i) : NULL;
		bool        has_text = cell != NULL && *cell->text != '\0';

		/* A first column without a name numbers the rows. */
		if (has_text && (name == NULL || (i > 0 && *name->text == '\0')))
			return user_table_fail(table, row->place,
			                       "the row is longer than the header: put quotes "
			                       "around a value that contains the separator");
		if (name == NULL || name->column == N_COLUMNS)
			continue;

		const char *fault = find_cell_fault(cell, name->column);

		if (fault != NULL)
			return user_table_fail(table, row->place, "%s %s",
			                       column_names[name->column], fault);
		if (has_text && !is_null(cell, name->column))
			row->cells[name->column] = g_strdup(cell->text);
	}
	return true;
}

/* An empty row, or the header again, as where two files were joined. */
static bool
is_filler(const GArray *header, const GArray *cells)
{
	bool is_empty = true, is_header = header->len == cells->len;

	for (guint i = 0; i < cells->len; i++) {
		const char *text = g_array_index(cells, Cell, i).text;

		is_empty = is_empty && *text == '\0';
		is_header = is_header && g_str_equal(text, g_array_index(header, Cell, i).text);
	}
	return is_empty || is_header;
}

static bool
read_csv(UserTable *table, const char *text)
{
	Csv  csv;
	bool has_user_id = false;
	g_autoptr(GArray) header = NULL;

	for (size_t i = 0; header == NULL && i < G_N_ELEMENTS(user_names); i++) {
		csv = (Csv){.at = text, .line = 1};
		header = find_header(&csv, user_names[i]);
		has_user_id = i == 0;
	}
	if (header == NULL)
		return user_table_fail(
			table, 1,
			"the file needs a header such as "
			"user_id,password_hash,salt,is_superuser; " USER_TABLE_ADVICE);
	if (!check_header(table, header, csv.line - 1))
		return false;
	while (*csv.at != '\0') {
		UserRow row = {.place = csv.line, .has_user_id = has_user_id};
		g_autoptr(GArray) cells = read_cells(&csv);

		if (cells == NULL)
			return user_table_fail(table, row.place,
			                       "a quote is not closed, or text follows it: write "
			                       "\"\" for a quote within quotes");
		if (!is_filler(header, cells))
			end_row(table, &row, fill_row(table, &row, header, cells));
	}
	return true;
}

/* ---- JSON ---- */

static const char *
find_user_name(JsonObject *entry)
{
	g_autoptr(GList) members = json_object_get_members(entry);

	for (size_t i = 0; i < G_N_ELEMENTS(user_names); i++)
		for (const GList *member = members; member != NULL; member = member->next)
			if (find_column(member->data, user_names[i]) == COLUMN_USER)
				return user_names[i];
	return user_names[0];
}

static void
note_omitted(UserTable *table, const char *what)
{
	if (!g_ptr_array_find_with_equal_func(table->omitted, what, g_str_equal, NULL))
		g_ptr_array_add(table->omitted, (char *) what);
}

#define CLIENT_LOGINS "logins by client identifier"

static bool
fill_entry(UserTable *table, UserRow *row, JsonNode *entry)
{
	JsonObjectIter iter;
	const char    *name;
	JsonNode      *value;

	if (!JSON_NODE_HOLDS_OBJECT(entry))
		return user_table_fail(table, row->place, "it is not an object");

	const char *user = find_user_name(json_node_get_object(entry));

	row->has_user_id = user == user_names[0];
	json_object_iter_init(&iter, json_node_get_object(entry));
	while (json_object_iter_next(&iter, &name, &value)) {
		UserColumn column = find_column(name, user);
		bool       is_text = json_node_get_value_type(value) == G_TYPE_STRING;

		if (is_text && g_str_equal(user, "login") && g_str_equal(name, "type") &&
		    !g_str_equal(json_node_get_string(value), "username")) {
			note_omitted(table, CLIENT_LOGINS);
			return false;
		}
		if (column == N_COLUMNS && !table->is_export)
			note_ignored(table, name);
		if (column == N_COLUMNS || JSON_NODE_HOLDS_NULL(value))
			continue;
		if (row->cells[column] != NULL)
			return user_table_fail(table, row->place, "it has %s twice",
			                       column_names[column]);
		if (!is_text && column == COLUMN_SUPERUSER && JSON_NODE_HOLDS_VALUE(value))
			row->cells[column] = json_to_string(value, FALSE);
		else if (!is_text || !g_utf8_validate(json_node_get_string(value), -1, NULL))
			return user_table_fail(table, row->place, "%s must be text in quotes",
			                       column_names[column]);
		else if (*json_node_get_string(value) != '\0')
			row->cells[column] = json_node_dup_string(value);
	}
	return true;
}

static guint
count_entries(JsonNode *list)
{
	return list != NULL && JSON_NODE_HOLDS_ARRAY(list)
	               ? json_array_get_length(json_node_get_array(list))
	               : 0;
}

static void
read_entries(UserTable *table, JsonNode *list, unsigned n_before)
{
	table->is_json = true;
	for (guint i = 0; i < count_entries(list); i++) {
		UserRow   row = {.place = n_before + i + 1};
		JsonNode *entry = json_array_get_element(json_node_get_array(list), i);

		end_row(table, &row, fill_entry(table, &row, entry));
	}
}

/* Its member "users" has the accounts of the dashboard, which must not become those of MQTT. */
static bool
read_export(UserTable *table, JsonObject *export)
{
	static const char *const others[][2] = {{"auth_clientid", CLIENT_LOGINS},
	                                        {"acl_mnesia", "ACL rules"},
	                                        {"blacklist", "bans"}};

	JsonNode *users = json_object_get_member(export, "auth_mnesia");
	JsonNode *older = json_object_get_member(export, "auth_username"); /* before 4.3 */

	if (users == NULL && older == NULL)
		return user_table_fail(table, 1,
		                       "this is neither an array of users nor an export of EMQX 4, "
		                       "and EMQX's REST API lists no hashes; " USER_TABLE_ADVICE);
	table->is_export = true;
	read_entries(table, users, 0);
	read_entries(table, older, count_entries(users));
	for (size_t i = 0; i < G_N_ELEMENTS(others); i++)
		if (count_entries(json_object_get_member(export, others[i][0])) > 0)
			note_omitted(table, others[i][1]);
	return true;
}

static bool
read_json(UserTable *table, const char *text)
{
	g_autofree char *wrapped = g_strconcat("{\"users\":", text, "}", NULL);
	g_autoptr(JsonObject) object = json_read_object(vmq_bytes(wrapped));

	if (object == NULL) {
		unsigned         line;
		g_autofree char *why = json_explain(wrapped, &line);

		return user_table_fail(table, line, "%s", why);
	}

	JsonNode *users = json_object_get_member(object, "users");

	if (json_object_get_size(object) != 1 || json_repeats_a_name(wrapped))
		return user_table_fail(table, 1,
		                       "the JSON must be an array of users, each of which has "
		                       "user_id and its other members once");
	if (JSON_NODE_HOLDS_OBJECT(users))
		return read_export(table, json_node_get_object(users));
	read_entries(table, users, 0);
	return true;
}

/* ---- a list of names ---- */

/* Such as "username", "Device ID", "serial_number" or "IMEI". A bare "device", "user" or "sensor" may be a real name. */
#define HEADER_OF_NAMES                                                                       \
	"^((user|login|account|client|device|thing|sensor|gateway|node|serial|mac)[ _-]?"     \
	"(ids?|names?|no|number|address|eui)|ids?|names?|users|devices|clients|login|serial|" \
	"sn|imei|iccid|mac|uuid|dev[ _-]?eui)$"

/* A table, a header or a comment must not become users. The broker checks the rest of a name. */
static const char *
find_name_fault(const char *name, bool is_first)
{
	if (strpbrk(name, ",;\t\"") != NULL)
		return "has a comma, a semicolon, a tab or a quote: the list takes one name on "
		       "each "
		       "line, and \"user add\" takes any name";
	if (*name == '#')
		return "begins with #, but the list has no comments: remove the line";
	if (is_first &&
	    g_regex_match_simple(HEADER_OF_NAMES, name, G_REGEX_CASELESS | G_REGEX_RAW, 0))
		return "looks like a header, but the list has none: remove the line";
	if (!g_utf8_validate(name, -1, NULL))
		return "is not UTF-8: save the file as UTF-8";
	return find_cell_fault(&(Cell){.text = (char *) name}, COLUMN_USER);
}

/* ---- any file ---- */

static UserTable *
new_table(void)
{
	UserTable *table = g_new0(UserTable, 1);

	table->rows = g_array_new(FALSE, FALSE, sizeof(UserRow));
	table->faults = g_ptr_array_new_with_free_func(g_free);
	table->ignored = g_ptr_array_new_with_free_func(g_free);
	table->omitted = g_ptr_array_new();
	g_array_set_clear_func(table->rows, row_clear);
	return table;
}

UserTable *
user_table_read_names(VmqText *text)
{
	UserTable *table = new_table();

	for (VmqTextLine line; vmq_text_next(text, &line);) {
		UserRow     row = {.place = line.number, .cells[COLUMN_USER] = g_strdup(line.text)};
		const char *fault =
			find_name_fault(line.text, table->rows->len + table->faults->len == 0);

		end_row(table, &row,
		        fault == NULL || user_table_fail(table, row.place, "the name %s", fault));
	}
	return table;
}

UserTable *
user_table_read(const char *text)
{
	UserTable *table = new_table();
	char       first = text[strspn(text, " \t\n")];

	if (first == '[' || first == '{')
		read_json(table, text);
	else
		read_csv(table, text);
	return table;
}

void
user_table_free(UserTable *table)
{
	g_array_unref(table->rows);
	g_ptr_array_unref(table->faults);
	g_ptr_array_unref(table->ignored);
	g_ptr_array_unref(table->omitted);
	g_free(table);
}
