/* SPDX-License-Identifier: Apache-2.0 */
/* driver.c - the time and the error of one attempt to give a batch to a target */
#include "common/driver.h"

#include "base/quote.h"
#include "common/censor.h"

#define MAX_ERROR_SIZE  500
#define MIN_SECRET_WORD 4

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

	size_t size = MIN(text->len, MAX_ERROR_SIZE);

	/* What is left of a word or an escape would not be recognised as a part of the payload. */
	while (size > 0 && strchr(" ,:\"", text->str[size]) == NULL)
		size--;
	g_string_truncate(text, size);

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
	attempt->was_too_much = !*attempt->is_cancelled;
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

static void
collect_item(GString *sent, const Item *item)
{
	MqttProperty one;

	censor_collect(sent, item->payload, 1);
	for (VmqBytes rest = item->properties; mqtt_property_next(&rest, &one);) {
		censor_collect(sent, one.name, 1);
		censor_collect(sent, one.value, 1);
	}
	for (VmqBytes rest = item_get_headers(item); mqtt_property_next(&rest, &one);)
		censor_collect(sent, one.value, 1);
	if (!text_is_valid(item->payload)) {
		g_autofree char *encoded = g_base64_encode(item->payload.data, item->payload.size);

		censor_collect(sent, vmq_bytes(encoded), 1);
	}
}

void
attempt_censor(Attempt *attempt, Item **items, unsigned n)
{
	const Settings *settings = attempt->settings;
	size_t          own_size = attempt->own_size;
	g_autoptr(GString) sent = g_string_new(" ");

	if (attempt->error[own_size] == '\0')
		return;
	censor_collect(sent, vmq_bytes(settings->target), MIN_SECRET_WORD);
	for (guint i = 0; i < settings->hidden->len; i++)
		censor_collect(sent, vmq_bytes(settings->hidden->pdata[i]), MIN_SECRET_WORD);
	for (unsigned i = 0; i < n; i++)
		collect_item(sent, items[i]);

	g_autofree char *quoted = censor_apply(sent, attempt->error + own_size);

	attempt_fail(attempt, "%.*s%s", (int) own_size, attempt->error, quoted);
	attempt->own_size = MIN(own_size, attempt->own_size);
}

void
attempt_refuse(Attempt *attempt, Item *item)
{
	Attempt full = *attempt;

	full.error = g_strdup(attempt->error);
	attempt_censor(&full, NULL, 0);
	item_refuse(item, full.error);
	g_free(full.error);
	attempt_censor(attempt, &item, 1);
	item->censored = g_strdup(attempt->error);
}

char *
item_name(const Item *item, const char *why)
{
	g_autoptr(GString) topic = g_string_new(NULL);

	quote_value(topic, (const char *) item->topic.data, item->topic.size);
	return g_strdup_printf("%s (message: id=%s topic=%s)", why, item->id, topic->str);
}
