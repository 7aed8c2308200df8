/* SPDX-License-Identifier: Apache-2.0 */
/* answer.c - the lines of a part of an answer, as JSON */
#include "control/common/answer.h"

#include "base/json.h"

#include <internal/control.h>
#include <stdarg.h>

/* A part should not be much larger than this. */
#define PART_BYTES (64 * 1024)

void
answer_begin(VmqAnswer *answer, const char *node)
{
	*answer = (VmqAnswer){.text = g_string_sized_new(255), .node = node};
}

void
answer_begin_part(VmqAnswer *answer)
{
	g_string_truncate(answer->text, 0);
	answer->n_steps = 0;
}

VmqBytes
answer_end(VmqAnswer *answer)
{
	if (answer->is_line_open)
		g_string_append(answer->text, "}\n");
	answer->is_line_open = false;
	return (VmqBytes){(const uint8_t *) answer->text->str, answer->text->len};
}

void
answer_clear(VmqAnswer *answer)
{
	if (answer->text != NULL)
		g_string_free(answer->text, TRUE);
	answer->text = NULL;
}

VmqBytes
answer_find_error(VmqBytes lines)
{
	const uint8_t *end = lines.size > 0 ? memrchr(lines.data, '\n', lines.size - 1) : NULL;

	if (end != NULL)
		lines = (VmqBytes){end + 1, lines.size - (size_t) (end + 1 - lines.data)};
	if (lines.size < strlen(VMQ_ANSWER_ERROR) ||
	    memcmp(lines.data, VMQ_ANSWER_ERROR, strlen(VMQ_ANSWER_ERROR)) != 0)
		return (VmqBytes){0};
	return lines;
}

bool
vmq_answer_is_full(const VmqAnswer *answer)
{
	return answer->text->len >= PART_BYTES || answer->n_steps >= ANSWER_STEPS;
}

void
vmq_answer_charge(VmqAnswer *answer, size_t n_steps)
{
	answer->n_steps += n_steps;
}

/* ---- JSON ---- */

/* What is not UTF-8 is replaced, so that each line is valid JSON. */
static void
put_text(GString *out, VmqBytes text)
{
	g_autofree char *valid = NULL;

	if (!g_utf8_validate_len((const char *) text.data, text.size, NULL)) {
		valid = g_utf8_make_valid((const char *) text.data, (gssize) text.size);
		text = vmq_bytes(valid);
	}
	json_quote(out, text, JSON_ESCAPE_DEL | JSON_ESCAPE_C1);
}

/* Keys are words of ours, which need no escapes. */
static void
put_key(VmqAnswer *answer, const char *key)
{
	g_assert(answer->is_line_open);
	g_string_append_c(answer->text, ',');
	g_string_append_c(answer->text, '"');
	g_string_append(answer->text, key);
	g_string_append_c(answer->text, '"');
	g_string_append_c(answer->text, ':');
}

void
vmq_answer_line(VmqAnswer *answer, const char *type)
{
	answer_end(answer);
	answer->is_line_open = true;
	g_string_append(answer->text, "{\"type\":\"");
	g_string_append(answer->text, type);
	g_string_append_c(answer->text, '"');
	vmq_answer_text(answer, "node", answer->node);
}

void
vmq_answer_bytes(VmqAnswer *answer, const char *key, VmqBytes value)
{
	put_key(answer, key);
	put_text(answer->text, value);
}

void
vmq_answer_text(VmqAnswer *answer, const char *key, const char *value)
{
	if (value != NULL)
		vmq_answer_bytes(answer, key, vmq_bytes(value));
}

void
vmq_answer_number(VmqAnswer *answer, const char *key, int64_t value)
{
	put_key(answer, key);
	json_put_integer(answer->text, value);
}

void
vmq_answer_switch(VmqAnswer *answer, const char *key, bool value)
{
	put_key(answer, key);
	g_string_append(answer->text, value ? "true" : "false");
}

void
vmq_answer_error(VmqAnswer *answer, const char *format, ...)
{
	g_autofree char *text = NULL;
	va_list          arguments;

	va_start(arguments, format);
	text = g_strdup_vprintf(format, arguments);
	va_end(arguments);

	g_autofree char *placed =
		answer->array != NULL
			? g_strdup_printf("%s[%u]: %s", answer->array, answer->index, text)
			: NULL;

	answer->has_error = true;
	vmq_answer_line(answer, "error");
	vmq_answer_text(answer, "error", placed != NULL ? placed : text);
}

void
answer_warn(VmqAnswer *answer, const char *format, ...)
{
	g_autofree char *text = NULL;
	va_list          arguments;

	va_start(arguments, format);
	text = g_strdup_vprintf(format, arguments);
	va_end(arguments);
	vmq_answer_line(answer, "warning");
	vmq_answer_text(answer, "warning", text);
}
