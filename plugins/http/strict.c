/* SPDX-License-Identifier: Apache-2.0 */
/* strict.c - JSON as RFC 8259 has it, and nothing else */
#include "strict.h"

#include "base/json.h"

/* An object or array that has begun. */
typedef struct {
	JsonNode *node;
	char     *name; /* of the member that is being read */
	unsigned  n;    /* members or elements that are complete */
} Level;

typedef struct {
	JsonCursor in;
	JsonNode  *root;
	Level      levels[STRICT_MAX_DEPTH];
	unsigned   depth, n_values;
} Parser;

static char *
dup_token(const JsonCursor *in)
{
	if (in->token.data[0] != '"')
		return g_strndup((const char *) in->token.data, in->token.size);

	GString *text = g_string_sized_new(in->token.size);

	json_unquote(text, in->token);
	return g_string_free(text, FALSE);
}

static JsonNode *
make_node(const JsonCursor *in)
{
	JsonNode        *node = json_node_new(JSON_NODE_NULL);
	g_autofree char *text = dup_token(in);
	gint64           whole = 0;

	if (in->kind == JSON_STRING)
		json_node_init_string(node, text);
	else if (*text == '{')
		json_node_take_object(json_node_init(node, JSON_NODE_OBJECT), json_object_new());
	else if (*text == '[')
		json_node_take_array(json_node_init(node, JSON_NODE_ARRAY), json_array_new());
	else if (in->kind == JSON_LITERAL)
		return *text == 'n' ? node : json_node_init_boolean(node, *text == 't');
	else if (g_ascii_string_to_signed(text, 10, G_MININT64, G_MAXINT64, &whole, NULL))
		json_node_init_int(node, whole);
	else
		json_node_init_double(node, g_ascii_strtod(text, NULL));
	return node;
}

static void
add_value(Parser *parser)
{
	const Level *parent = parser->depth > 0 ? &parser->levels[parser->depth - 1] : NULL;
	JsonNode    *node = make_node(&parser->in);

	if (parent == NULL)
		parser->root = node;
	else if (JSON_NODE_HOLDS_ARRAY(parent->node))
		json_array_add_element(json_node_get_array(parent->node), node);
	else
		json_object_set_member(json_node_get_object(parent->node), parent->name, node);
	if (parser->in.kind == JSON_OPEN)
		parser->levels[parser->depth++] = (Level){.node = node};
}

/* Returns a mistake, or NULL. */
static const char *
read_all(Parser *parser)
{
	JsonCursor *in = &parser->in;

	while (json_cursor_next(in)) {
		if (in->kind != JSON_NAME && in->kind != JSON_CLOSE) {
			if (++parser->n_values > STRICT_MAX_VALUES)
				return "there are more than " G_STRINGIFY(
					STRICT_MAX_VALUES) " values";
			add_value(parser);
		}
		parser->depth = in->depth;
		if (in->kind == JSON_OPEN || in->depth == 0)
			continue;

		Level *level = &parser->levels[in->depth - 1];

		g_clear_pointer(&level->name, g_free);
		if (in->kind != JSON_NAME) {
			level->n++;
			continue;
		}
		if (level->n == STRICT_MAX_MEMBERS)
			return "there are more than " G_STRINGIFY(STRICT_MAX_MEMBERS) " members";
		level->name = dup_token(in);
		if (json_object_has_member(json_node_get_object(level->node), level->name))
			return "this member comes twice";
	}
	if (in->fault == JSON_TOO_DEEP)
		return "this is nested deeper than " G_STRINGIFY(STRICT_MAX_DEPTH);
	return json_cursor_finish(in) ? NULL : json_fault_describe(in->fault);
}

static char *
explain(const Parser *parser, const char *start, const char *mistake)
{
	GString *why = g_string_new(NULL);
	unsigned line = 1, column = 1;

	for (const char *at = start; at < parser->in.at; at = g_utf8_next_char(at)) {
		line += *at == '\n';
		column = *at == '\n' ? 1 : column + 1;
	}
	for (const Level *level = parser->levels; level < parser->levels + parser->depth; level++) {
		if (level->name != NULL)
			g_string_append_printf(why, "%s%.64s", why->len > 0 ? "." : "",
			                       level->name);
		else if (JSON_NODE_HOLDS_ARRAY(level->node))
			g_string_append_printf(why, "[%u]", level->n);
	}
	g_string_append_printf(why, "%sline %u, column %u: %s", why->len > 0 ? ": " : "", line,
	                       column, mistake);
	return g_string_free(why, FALSE);
}

JsonNode *
strict_parse(VmqBytes text, char **why)
{
	Parser      parser = {.in = json_cursor(text, STRICT_MAX_DEPTH, 0)};
	const char *start = parser.in.at, *mistake;

	if (g_utf8_validate_len(start, text.size, &parser.in.at)) {
		/* Programs on Windows write a byte order mark. */
		parser.in.at = start + (g_utf8_get_char(start) == 0xFEFF ? 3 : 0);
		mistake = read_all(&parser);
	} else {
		mistake = *parser.in.at == '\0' ? "there is a NUL byte" : "this is not UTF-8";
	}
	if (mistake == NULL)
		return parser.root;
	*why = explain(&parser, start, mistake);
	for (unsigned i = 0; i < parser.depth; i++)
		g_free(parser.levels[i].name);
	g_clear_pointer(&parser.root, json_node_unref);
	return NULL;
}

/* ---- writing ---- */

void
strict_quote(GString *out, const char *text)
{
	g_autofree char *valid = g_utf8_make_valid(text, -1);

	json_quote(out, vmq_bytes(valid), JSON_ESCAPE_DEL);
}

void
strict_put_name(GString *out, const char *name)
{
	if (out->str[out->len - 1] != '{')
		g_string_append_c(out, ',');
	strict_quote(out, name);
	g_string_append_c(out, ':');
}
