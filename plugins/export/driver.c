/* SPDX-License-Identifier: Apache-2.0 */
/* driver.c - one attempt to give a batch to a target, and the search for its bad messages */
#include "driver.h"

#define MAX_ERROR_SIZE 500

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
	attempt_fail(attempt, "the target has not answered for %u ms (timeout)",
	             attempt->settings->timeout_ms);
	return true;
}

/* Moves the open ones to the front, and returns their number. */
static unsigned
keep_open(Item **items, unsigned n)
{
	unsigned n_open = 0;

	for (unsigned i = 0; i < n; i++)
		if (items[i]->fate == FATE_OPEN)
			items[n_open++] = items[i];
	return n_open;
}

/* The portion halves with each refusal and doubles with each success. */
bool
attempt_run(Attempt *attempt, void **state, const GPtrArray *items)
{
	g_autofree Item **open = g_memdup2(items->pdata, items->len * sizeof(gpointer));
	unsigned          n_open = keep_open(open, items->len), portion = n_open;

	do {
		unsigned n = MIN(portion, n_open);

		attempt_extend(attempt);
		if (attempt_is_over(attempt))
			return false;

		SendResult result = attempt->settings->driver->send(state, attempt, open, n);

		if (result == SEND_FAILED)
			return false;
		if (result == SEND_TAKEN) {
			for (unsigned i = 0; i < n; i++)
				if (open[i]->fate == FATE_OPEN)
					open[i]->fate = FATE_TAKEN;
			portion = 2 * n;
		} else if (result == SEND_REFUSED && n > 1) {
			portion = n / 2;
		} else if (result == SEND_REFUSED && n == 1) {
			item_refuse(open[0], attempt->error);
		}
		n_open = keep_open(open, n_open);
	} while (n_open > 0);
	return true;
}
