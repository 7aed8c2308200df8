/* SPDX-License-Identifier: Apache-2.0 */
/* json_tree.c - builds a tree of json-glib from the tokens of a JsonCursor, without recursion */
#include <internal/json_tree.h>

#include "base/json.h"

#include <errno.h>

/* An object or array that has begun. */
typedef struct {
	JsonNode *node;
	char     *name; /* of the member that is being read */
	unsigned  n;    /* members or elements that are complete */
} Level;

typedef struct {
	JsonCursor       in;
	const JsonRules *rules;
	JsonMistake     *mistake;
	JsonNode        *root;
	Level            levels[JSON_MAX_DEPTH];
	unsigned         depth, n_values;
} Parser;

static bool G_GNUC_PRINTF(3, 4) fail(Parser *parser, JsonMistakeKind kind, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	parser->mistake->kind = kind;
	g_vsnprintf(parser->mistake->cause, sizeof(parser->mistake->cause), format, arguments);
	va_end(arguments);
	return false;
}

static char *
dup_token(const JsonCursor *in)
{
	if (in->token.data[0] != '"')
		return g_strndup((const char *) in->token.data, in->token.size);

	GString *text = g_string_sized_new(in->token.size);

	json_unquote(text, in->token);
	return g_string_free(text, FALSE);
}

/* An integer beyond 64 bits becomes a double. NULL: JSON_ALLOW_C_SYNTAX has passed a word. */
static JsonNode *
make_number(char *text)
{
	char *end, *digits = *text == '-' ? g_strchug(text + 1) : text;

	if (!g_ascii_isdigit(*digits) && *digits != '.')
		return NULL;
	errno = 0;

	gint64 whole = g_ascii_strtoll(text, &end, 0);

	if (*end == '\0' && errno == 0)
		return json_node_init_int(json_node_alloc(), whole);

	double real = g_ascii_strtod(text, &end);

	return *end == '\0' ? json_node_init_double(json_node_alloc(), real) : NULL;
}

static JsonNode *
make_node(const JsonCursor *in)
{
	g_autofree char *text = dup_token(in);

	if (in->kind == JSON_NUMBER)
		return make_number(text);

	JsonNode *node = json_node_new(JSON_NODE_NULL);

	if (in->kind == JSON_STRING)
		json_node_init_string(node, text);
	else if (*text == '{')
		json_node_take_object(json_node_init(node, JSON_NODE_OBJECT), json_object_new());
	else if (*text == '[')
		json_node_take_array(json_node_init(node, JSON_NODE_ARRAY), json_array_new());
	else if (*text != 'n')
		json_node_init_boolean(node, *text == 't');
	return node;
}

static bool
add_value(Parser *parser)
{
	const Level *parent = parser->depth > 0 ? &parser->levels[parser->depth - 1] : NULL;
	unsigned     most = parser->rules->max_values;

	if (most > 0 && ++parser->n_values > most)
		return fail(parser, MISTAKE_OTHER, "there are more than %u values", most);

	JsonNode *node = make_node(&parser->in);

	if (node == NULL)
		return fail(parser, MISTAKE_OTHER, "%s", json_fault_describe(JSON_NO_VALUE));
	if (parent == NULL)
		parser->root = node;
	else if (JSON_NODE_HOLDS_ARRAY(parent->node))
		json_array_add_element(json_node_get_array(parent->node), node);
	else
		json_object_set_member(json_node_get_object(parent->node), parent->name, node);
	if (parser->in.kind == JSON_OPEN)
		parser->levels[parser->depth++] = (Level){.node = node};
	return true;
}

static bool
begin_member(Parser *parser, Level *level)
{
	unsigned most = parser->rules->max_members;

	if (most > 0 && level->n == most)
		return fail(parser, MISTAKE_OTHER, "there are more than %u members", most);
	level->name = dup_token(&parser->in);
	return parser->rules->allows_repeats ||
	       !json_object_has_member(json_node_get_object(level->node), level->name) ||
	       fail(parser, MISTAKE_REPEAT, "this member comes twice");
}

static bool
read_all(Parser *parser)
{
	JsonCursor *in = &parser->in;

	while (json_cursor_next(in)) {
		if (in->kind != JSON_NAME && in->kind != JSON_CLOSE && !add_value(parser))
			return false;
		parser->depth = in->depth;
		if (in->kind == JSON_OPEN || in->depth == 0)
			continue;

		Level *level = &parser->levels[in->depth - 1];

		g_clear_pointer(&level->name, g_free);
		if (in->kind != JSON_NAME)
			level->n++;
		else if (!begin_member(parser, level))
			return false;
	}
	if (in->fault == JSON_TOO_DEEP)
		return fail(parser, MISTAKE_OTHER, "this is nested deeper than %u", in->max_depth);
	return json_cursor_finish(in) ||
	       fail(parser, in->fault == JSON_TRAILING ? MISTAKE_TRAILING : MISTAKE_OTHER, "%s",
	            json_fault_describe(in->fault));
}

static void
locate_mistake(const Parser *parser, const char *start)
{
	JsonMistake *mistake = parser->mistake;
	const char  *place = parser->in.at;
	size_t       left = (size_t) (parser->in.end - place);
	g_autoptr(GString) path = g_string_new(NULL);

	mistake->line = mistake->column = 1;
	for (const char *at = start; at < place; at = g_utf8_next_char(at)) {
		mistake->line += *at == '\n';
		mistake->column = *at == '\n' ? 1 : mistake->column + 1;
	}
	mistake->character =
		(VmqBytes){(const uint8_t *) place,
	                   left > 0 ? MIN(left, (size_t) (g_utf8_next_char(place) - place)) : 0};
	for (const Level *level = parser->levels; level < parser->levels + parser->depth; level++) {
		if (level->name != NULL)
			g_string_append_printf(path, "%s%.64s", path->len > 0 ? "." : "",
			                       level->name);
		else if (JSON_NODE_HOLDS_ARRAY(level->node))
			g_string_append_printf(path, "[%u]", level->n);
	}
	g_strlcpy(mistake->member, path->str, sizeof(mistake->member));
}

JsonNode *
vmq_json_read(VmqBytes text, const JsonRules *rules, JsonMistake *mistake)
{
	JsonLeniency leniency = (rules->allows_controls ? JSON_ALLOW_CONTROLS : 0) |
	                        (rules->allows_c_syntax ? JSON_ALLOW_C_SYNTAX : 0);
	JsonMistake unused;
	Parser      parser = {.in = json_cursor(text, rules->max_depth, leniency),
	                      .rules = rules,
	                      .mistake = mistake != NULL ? mistake : &unused};
	const char *start = parser.in.at;

	if (g_utf8_validate_len(start, text.size, &parser.in.at)) {
		/* Programs on Windows write a byte order mark. */
		parser.in.at = start + (g_utf8_get_char(start) == 0xFEFF ? 3 : 0);
		if (read_all(&parser))
			return parser.root;
	} else {
		fail(&parser, MISTAKE_ENCODING,
		     *parser.in.at == '\0' ? "there is a NUL byte" : "this is not UTF-8");
	}
	locate_mistake(&parser, start);
	for (unsigned i = 0; i < parser.depth; i++)
		g_free(parser.levels[i].name);
	g_clear_pointer(&parser.root, json_node_unref);
	return NULL;
}
