/* SPDX-License-Identifier: Apache-2.0 */
/* strict.c - JSON as RFC 8259 has it, and nothing else */
#include "strict.h"

#include "base/json.h"

/* The members of an object are limited, because their names may all have the same hash. */
static const JsonRules rules = {.max_depth = 8, .max_members = 256, .max_values = 100000};

static char *
describe(const JsonMistake *mistake)
{
	return g_strdup_printf("%s%sline %u, column %u: %s", mistake->member,
	                       *mistake->member != '\0' ? ": " : "", mistake->line, mistake->column,
	                       mistake->cause);
}

JsonNode *
strict_parse(VmqBytes text, char **why)
{
	JsonMistake mistake;
	JsonNode   *root = vmq_json_read(text, &rules, &mistake);

	if (root == NULL)
		*why = describe(&mistake);
	return root;
}

JsonItems
strict_parse_items(VmqBytes text, char **why)
{
	JsonMistake mistake;
	JsonItems   items = vmq_json_read_items(text, &rules, &mistake);

	if (items.root == NULL)
		*why = describe(&mistake);
	return items;
}

void
strict_quote(GString *out, const char *text)
{
	g_autofree char *valid =
		g_utf8_validate(text, -1, NULL) ? NULL : g_utf8_make_valid(text, -1);

	json_quote(out, vmq_bytes(valid != NULL ? valid : text), JSON_ESCAPE_DEL);
}

void
strict_put_name(GString *out, const char *name)
{
	if (out->str[out->len - 1] != '{')
		g_string_append_c(out, ',');
	strict_quote(out, name);
	g_string_append_c(out, ':');
}
