/* SPDX-License-Identifier: Apache-2.0 */
/* rows.c - messages in the text format of PostgreSQL's COPY */
#include "drivers/rows.h"

#define MAX_UNIX_S 1e10 /* a larger time has a smaller unit */
#define MAX_EXACT  9e15 /* of integers in a double */

/* What a row has of its payload so far. */
typedef enum { KEPT_NOTHING, KEPT_VALUES, KEPT_ALL } Kept;

typedef struct {
	GString *out, *scratch;
	uint64_t second; /* of `date` */
	char    *date;
	Payload  payload; /* this and the next one are about the present item */
	Kept     kept;
} Writer;

static const VmqBytes null;

static void
append_text(GString *out, VmqBytes text)
{
	static const char escapes[256] = {['\\'] = '\\', ['\t'] = 't', ['\n'] = 'n', ['\r'] = 'r'};
	size_t            first = 0;

	if (text.data == NULL) {
		g_string_append(out, "\\N");
		return;
	}
	for (size_t i = 0; i < text.size; i++) {
		if (escapes[text.data[i]] == '\0')
			continue;
		text_append(out, (VmqBytes){text.data + first, i - first});
		g_string_append_c(out, '\\');
		g_string_append_c(out, escapes[text.data[i]]);
		first = i + 1;
	}
	text_append(out, (VmqBytes){text.data + first, text.size - first});
}

void
rows_append_hex(GString *out, VmqBytes bytes)
{
	for (size_t i = 0; i < bytes.size; i++) {
		g_string_append_c(out, "0123456789abcdef"[bytes.data[i] >> 4]);
		g_string_append_c(out, "0123456789abcdef"[bytes.data[i] & 15]);
	}
}

static void
append_time(Writer *writer, uint64_t time_ns)
{
	if (writer->date == NULL || writer->second != time_ns / NS_PER_S) {
		writer->second = time_ns / NS_PER_S;

		g_autoptr(GDateTime) date = g_date_time_new_from_unix_utc((gint64) writer->second);

		g_free(writer->date);
		writer->date = g_date_time_format(date, "%Y-%m-%d %H:%M:%S.000000+00");
	}
	g_string_append(writer->out, writer->date);

	char *digit = writer->out->str + writer->out->len - strlen("+00");

	for (uint64_t us = time_ns % NS_PER_S / 1000; us > 0; us /= 10)
		*--digit = (char) ('0' + us % 10);
}

static bool
append_payload(Writer *writer, Form form, VmqBytes bytes)
{
	PayloadKind kind = writer->payload.kind;

	if (writer->kept == KEPT_ALL ||
	    (form == FORM_JSON ? kind < PAYLOAD_CLEANED
	                       : form != FORM_BYTES && !text_is_valid(bytes)))
		return false;
	if (form == FORM_JSON && (kind != PAYLOAD_JSON || bytes.data[0] == 0xef))
		bytes = writer->payload.json;
	else if (form == FORM_JSON) /* the type json keeps spaces */
		bytes.size -= bytes.data[bytes.size - 1] == '\0';
	if (form == FORM_BYTES)
		rows_append_hex(g_string_append(writer->out, "\\\\x"), bytes);
	else
		append_text(writer->out, bytes);
	writer->kept = form == FORM_JSON && kind != PAYLOAD_JSON ? KEPT_VALUES : KEPT_ALL;
	return true;
}

static VmqBytes
get_name(const Item *item, ClientName which, GString *scratch)
{
	VmqBytes name = item_get_client_name(item, which, scratch);

	return name.size > 0 ? name : null;
}

static VmqBytes
get_text(const Column *column, const Item *item, GString *scratch)
{
	switch (column->source) {
	case SOURCE_ID:
		return vmq_bytes(item->id);
	case SOURCE_TOPIC:
		return item->topic;
	case SOURCE_CLIENT_ID:
		return get_name(item, NAME_CLIENT_ID, scratch);
	case SOURCE_USERNAME:
		return get_name(item, NAME_USER, scratch);
	case SOURCE_QOS:
		return (VmqBytes){(const uint8_t *) &"0123"[item->qos], 1};
	default:
		g_assert(column->source == SOURCE_RETAIN);
		return vmq_bytes(item->retain ? "1" : "0");
	}
}

/* For a database whose encoding lacks one of the characters. */
static void
append_as_ascii(GString *out, VmqBytes text)
{
	for (size_t i = 0; i < text.size; i++)
		if (text.data[i] >= 0x80 || text.data[i] == '%')
			g_string_append_printf(out, "%%%02X", text.data[i]);
		else
			append_text(out, (VmqBytes){text.data + i, 1});
}

static bool
read_number(const char *text, double *number)
{
	char *end;

	*number = g_ascii_strtod(text, &end);
	return end != text && *end == '\0';
}

static bool
append_unix_time(Writer *writer, double count)
{
	double us = count * G_USEC_PER_SEC;

	if (!(count >= 0 && count < MAX_UNIX_S * NS_PER_S))
		return false;
	while (us >= MAX_UNIX_S * G_USEC_PER_SEC)
		us /= 1000;
	append_time(writer, ((uint64_t) (2 * us) + 1) / 2 * 1000);
	return true;
}

/* False: the type has no such value. What is not sure is left to the server. */
static bool
append_converted(Writer *writer, Form form, VmqBytes value)
{
	static const char *const flags[] = {"true", "false", "t",   "f", "yes", "no", "y",
	                                    "n",    "on",    "off", "1", "0",   NULL};
	g_autofree char *text = g_ascii_strdown((const char *) value.data, (gssize) value.size);
	double           number;
	bool             is_number = read_number(g_strstrip(text), &number);

	if (form == FORM_TIME && is_number)
		return append_unix_time(writer, number);
	if (form == FORM_INTEGER && is_number && ABS(number) < MAX_EXACT) {
		gint64 whole = (gint64) number;

		if (ABS(number - (double) whole) > 0)
			return false;
		g_string_append_printf(writer->out, "%" G_GINT64_FORMAT, whole);
		return true;
	}
	if (((form == FORM_NUMBER || form == FORM_INTEGER) && !is_number) ||
	    (form == FORM_BOOLEAN && !g_strv_contains(flags, text)) ||
	    (form == FORM_TIME && strpbrk(text, "0123456789") == NULL))
		return false;
	append_text(writer->out, value);
	return true;
}

/* False: the value does not fit, and nothing is appended. */
static bool
append_pick(Writer *writer, const Column *column, const Item *item)
{
	const Payload *payload = &writer->payload;
	const Pick    *pick = column->pick;
	bool           is_plain = pick->level == 0 && pick->path == NULL && payload->json.size == 0;
	VmqBytes       value = column->form == FORM_JSON && pick->level == 0 && !is_plain
	                               ? value_find(payload->json, pick->path, writer->scratch)
	                               : item_pick(item, payload, pick, writer->scratch);

	if (is_plain && column->form == FORM_BYTES) {
		rows_append_hex(g_string_append(writer->out, "\\\\x"), item->payload);
		return true;
	}
	if (is_plain && (payload->kind == PAYLOAD_BINARY ||
	                 (column->form == FORM_NUMBER && text_is_nan(value))))
		return false;
	if (value.data != NULL && column->form > FORM_JSON)
		return append_converted(writer, column->form, value);
	if (value.data != NULL && column->form == FORM_JSON && payload_as_json(value).size == 0) {
		json_quote(g_string_truncate(writer->scratch, 0), value, 0);
		value = text_of(writer->scratch);
	}
	append_text(writer->out, value);
	return true;
}

/* A payload without members needs a column that takes it whole. Returns one that looks for a member. */
static const Column *
find_unserved(const Payload *payload, const GArray *columns)
{
	const Column *found = NULL;

	for (guint i = 0; i < columns->len && !value_has_children(payload->json); i++) {
		const Column *column = &g_array_index(columns, Column, i);

		if (column->source != SOURCE_PICK || column->pick->level != 0)
			continue;
		if (column->pick->path == NULL)
			return NULL;
		found = column;
	}
	return found;
}

/* Returns its loss, or NULL. */
static const Column *
append_row(Writer *writer, const Rows *rows, Item *item, const bool *rejected)
{
	const Column *loss = NULL;

	for (guint i = 0; i < rows->columns->len; i++) {
		const Column *column = &g_array_index(rows->columns, Column, i);
		bool          fits = true;

		if (column->source == SOURCE_TIME)
			append_time(writer, item_get_time_ns(item, &rows->settings->time));
		else if (column->source == SOURCE_PICK)
			fits = !rejected[i] && append_pick(writer, column, item);
		else if (column->source >= SOURCE_PAYLOAD)
			fits = !rejected[i] && append_payload(writer, column->form, item->payload);
		else if (rejected[i])
			append_as_ascii(writer->out, get_text(column, item, writer->scratch));
		else
			append_text(writer->out, get_text(column, item, writer->scratch));
		if (rejected[i] || (!fits && column->source == SOURCE_PICK))
			item_note_bad_value(item, column->name);
		if (!fits) {
			append_text(writer->out, null);
			loss = loss != NULL ? loss : column;
		}
		g_string_append_c(writer->out, i + 1 < rows->columns->len ? '\t' : '\n');
	}
	if (writer->kept != KEPT_NOTHING)
		return NULL;
	return loss != NULL || item->payload.size == 0
	               ? loss
	               : find_unserved(&writer->payload, rows->columns);
}

void
rows_append(GString *out, const Rows *rows, unsigned first, unsigned n)
{
	g_autoptr(GString) scratch = g_string_new(NULL);
	Writer writer = {.out = out, .scratch = scratch};

	for (size_t i = first; i < first + n; i++) {
		size_t start = out->len;

		writer.payload = item_read_payload(rows->items[i]);
		writer.kept = KEPT_NOTHING;
		rows->losses[i] = append_row(&writer, rows, rows->items[i],
		                             rows->rejected + i * rows->columns->len);
		if (rows->losses[i] != NULL)
			g_string_truncate(out, start);
		payload_clear(&writer.payload);
	}
	g_free(writer.date);
}

Form
rows_find_form(const char *type)
{
	static const char *const types[FORM_OTHER] = {
		[FORM_TEXT] = "|text|character varying|",
		[FORM_JSON] = "|json|jsonb|",
		[FORM_BYTES] = "|bytea|",
		[FORM_NUMBER] = "|double precision|real|numeric|",
		[FORM_INTEGER] = "|bigint|integer|smallint|",
		[FORM_BOOLEAN] = "|boolean|",
		[FORM_TIME] = "|timestamptz|timestamp with time zone|timestamp without time zone|",
	};
	g_autofree char *marked = g_strconcat("|", type, "|", NULL);
	Form             form = 0;

	while (form < FORM_OTHER && strstr(types[form], marked) == NULL)
		form++;
	return form;
}

CellFit
rows_predict(const Item *item, const Pick *pick, char **value)
{
	g_autoptr(GString) cell = g_string_new(NULL);
	g_autoptr(GString) scratch = g_string_new(NULL);
	g_auto(Payload) payload = payload_read(item->payload);
	Writer writer = {.out = cell, .scratch = scratch, .payload = payload};
	Form   form = rows_find_form(pick->type);
	bool   fits = append_pick(&writer, &(Column){.form = form, .pick = pick}, item);

	g_free(writer.date);
	*value = NULL;
	if (g_str_equal(cell->str, "\\N"))
		return CELL_FITS;
	if (!fits)
		return CELL_BAD;
	*value = g_strcompress(cell->str);
	if (form == FORM_INTEGER)
		fits = g_ascii_string_to_signed(*value, 10, INT64_MIN, INT64_MAX, NULL, NULL);
	else if (form == FORM_NUMBER)
		fits = g_regex_match_simple("^[-+]?[0-9.]{1,99}([eE][-+]?[0-9]{1,2})?$", *value, 0,
		                            0);
	else if (form == FORM_TIME)
		fits = text_to_time_ns(vmq_bytes(*value), UINT64_MAX) != 0;
	return fits ? CELL_FITS : CELL_UNCERTAIN;
}
