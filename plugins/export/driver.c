/* SPDX-License-Identifier: Apache-2.0 */
/* driver.c - the time and the error of one attempt to give a batch to a target */
#include "driver.h"

#define MAX_ERROR_SIZE 500
#define SHORT_WORD     3

void
attempt_hide(Settings *settings, const char *secret)
{
	if (secret != NULL && *secret != '\0')
		g_ptr_array_add(settings->hidden, g_strdup(secret));
}

SendResult
attempt_fail(Attempt *attempt, const char *format, ...)
{
	const GPtrArray *hidden = attempt->settings->hidden;
	g_autoptr(GString) text = g_string_new(NULL);
	va_list arguments;

	va_start(arguments, format);
	g_string_vprintf(text, format, arguments);
	va_end(arguments);
	for (guint i = 0; i < hidden->len; i++)
		g_string_replace(text, hidden->pdata[i], "***", 0);
	g_string_truncate(text, MAX_ERROR_SIZE);

	g_autofree char *valid = g_utf8_make_valid(text->str, -1);

	g_string_truncate(text, 0);
	for (const char *at = valid; *at != '\0'; at = g_utf8_next_char(at)) {
		if (g_unichar_isgraph(g_utf8_get_char(at)))
			g_string_append_unichar(text, g_utf8_get_char(at));
		else if (text->len > 0 && text->str[text->len - 1] != ' ')
			g_string_append_c(text, ' ');
	}
	g_free(attempt->error);
	attempt->error = g_strchomp(g_strdup(text->str));
	attempt->own_size = strlen(attempt->error);
	return SEND_FAILED;
}

void
attempt_extend(Attempt *attempt)
{
	attempt->due_us = g_get_monotonic_time() + (int64_t) attempt->settings->timeout_ms * 1000;
}

bool
attempt_is_over(Attempt *attempt)
{
	if (!*attempt->is_cancelled && g_get_monotonic_time() < attempt->due_us)
		return false;
	attempt->has_timed_out = !*attempt->is_cancelled;
	attempt_fail(attempt, "the target has not answered for %u ms (timeout)",
	             attempt->settings->timeout_ms);
	return true;
}

void
attempt_quote(Attempt *attempt, const char *answer)
{
	size_t own_size = attempt->own_size;

	if (*answer != '\0')
		attempt_fail(attempt, "%s: %s", attempt->error, answer);
	attempt->own_size = MIN(own_size, attempt->own_size);
}

static bool
is_of_word(char byte)
{
	return g_ascii_isalnum(byte) || (byte & 0x80) != 0;
}

/* A long word also counts as a part of another, because answers are cut. `text` begins with a space. */
static bool
has_word(const GString *text, const char *word, size_t size)
{
	const char *end = text->str + text->len;

	for (const char *at = text->str; (at = memmem(at, (size_t) (end - at), word, size)) != NULL;
	     at++)
		if (size > SHORT_WORD || (!is_of_word(at[-1]) && !is_of_word(at[size])))
			return true;
	return false;
}

void
attempt_censor(Attempt *attempt, Item **items, unsigned n)
{
	const char *at = attempt->error + attempt->own_size;
	GString    *out = g_string_new_len(attempt->error, (gssize) attempt->own_size);
	g_autoptr(GString) sent = g_string_new(" ");

	g_string_append(sent, attempt->settings->target);
	for (unsigned i = 0; i < n && *at != '\0'; i++) {
		VmqBytes         payload = items[i]->payload;
		g_autofree char *encoded =
			text_is_valid(payload) ? NULL : g_base64_encode(payload.data, payload.size);

		text_append(g_string_append_c(sent, ' '), payload);
		text_append(g_string_append_c(sent, ' '), items[i]->properties);
		if (encoded != NULL)
			g_string_append_printf(sent, " %s", encoded);
	}
	while (*at != '\0') {
		size_t size = 0;

		while (is_of_word(at[size]))
			size++;
		if (size == 0)
			g_string_append_c(out, *at++);
		else if (at[-1] == '\\' || has_word(sent, at, size)) /* an escape disguises it */
			g_string_append_c(out, '*');
		else
			g_string_append_len(out, at, (gssize) size);
		at += size;
	}
	g_free(attempt->error);
	attempt->error = g_string_free(out, false);
}

void
attempt_refuse(Attempt *attempt, Item *item)
{
	item_refuse(item, attempt->error);
	attempt_censor(attempt, &item, 1);
	item->censored = g_strdup(attempt->error);
}
