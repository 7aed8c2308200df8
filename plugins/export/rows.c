/* SPDX-License-Identifier: Apache-2.0 */
/* rows.c - messages in the text format of PostgreSQL's COPY */
#include "rows.h"

#define MAX_UNIX_S 1e10 /* a larger time has a smaller unit */
#define MAX_EXACT  9e15 /* of integers in a double */

typedef enum { PAYLOAD_UNASKED, PAYLOAD_STORED, PAYLOAD_UNFIT } PayloadState;

typedef struct {
	GString     *out, *scratch;
	uint64_t     second; /* of `date` */
	char        *date;
	VmqBytes     json; /* this and the next one are about the present item */
	PayloadState payload;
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

static void
append_bytes(GString *out, VmqBytes bytes)
{
	g_string_append(out, "\\\\x");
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

static void
append_payload(Writer *writer, Form form, VmqBytes payload)
{
	if (writer->payload == PAYLOAD_STORED) {
		append_text(writer->out, null);
	} else if (form == FORM_BYTES) {
		append_bytes(writer->out, payload);
		writer->payload = PAYLOAD_STORED;
	} else {
		bool fits = form == FORM_JSON ? writer->json.size > 0 : text_is_valid(payload);

		if (fits && form == FORM_JSON && payload.data[payload.size - 1] == '\0')
			payload.size--;
		append_text(writer->out, fits ? payload : null);
		writer->payload = fits ? PAYLOAD_STORED : PAYLOAD_UNFIT;
	}
}

static VmqBytes
get_text(Writer *writer, const Column *column, const Item *item)
{
	switch (column->source) {
	case SOURCE_ID:
		return vmq_bytes(item->id);
	case SOURCE_TOPIC:
		return item->topic;
	case SOURCE_CLIENT_ID:
		return item->client_id.size > 0 ? item->client_id : null;
	case SOURCE_USERNAME:
		return item->username.size > 0 ? item->username : null;
	case SOURCE_QOS:
		return (VmqBytes){(const uint8_t *) &"0123"[item->qos], 1};
	case SOURCE_RETAIN:
		return vmq_bytes(item->retain ? "1" : "0");
	default:
		if (column->form == FORM_JSON && column->pick->level == 0)
			return value_find(writer->json, column->pick->path, writer->scratch);
		return item_pick(item, &(Payload){PAYLOAD_JSON, .json = writer->json}, column->pick, writer->scratch);
	}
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

/* An unfit value is NULL if the row has the payload. Otherwise the server refuses it. */
static void
append_typed(Writer *writer, const Column *column, const Item *item)
{
	VmqBytes value = get_text(writer, column, item);
	bool     is_spare = writer->payload == PAYLOAD_STORED;

	if (value.data == NULL || (is_spare && item->omits_typed) ||
	    !append_converted(writer, column->form, value))
		append_text(writer->out, is_spare ? null : value);
}

static void
append_row(Writer *writer, const GArray *columns, Item *item)
{
	size_t start = writer->out->len;

	writer->json = payload_as_json(item->payload);
	writer->payload = PAYLOAD_UNASKED;
	for (guint i = 0; i < columns->len; i++) {
		const Column *column = &g_array_index(columns, Column, i);

		if (column->source == SOURCE_TIME)
			append_time(writer, item->time_ns);
		else if (column->source == SOURCE_PAYLOAD || column->source == SOURCE_RAW)
			append_payload(writer, column->form, item->payload);
		else if (column->source == SOURCE_PICK && column->form > FORM_JSON)
			append_typed(writer, column, item);
		else
			append_text(writer->out, get_text(writer, column, item));
		g_string_append_c(writer->out, i + 1 < columns->len ? '\t' : '\n');
	}
	if (writer->payload == PAYLOAD_UNFIT) {
		g_string_truncate(writer->out, start);
		item_refuse(item,
		            "the payload does not fit the type of its column, and the table has "
		            "no column \"raw\" of type bytea");
	}
}

void
rows_append(GString *out, const GArray *columns, Item **items, unsigned n)
{
	g_autoptr(GString) scratch = g_string_new(NULL);
	Writer writer = {.out = out, .scratch = scratch};

	for (unsigned i = 0; i < n; i++)
		append_row(&writer, columns, items[i]);
	g_free(writer.date);
}
