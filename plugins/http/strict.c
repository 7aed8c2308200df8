/* SPDX-License-Identifier: Apache-2.0 */
/* strict.c - JSON as RFC 8259 has it, and nothing else */
#include "strict.h"

/* An object or array that has begun. */
typedef struct {
	JsonNode *node;
	char     *name; /* of the member that is being read */
	unsigned  n;    /* members or elements that have begun */
} Level;

typedef struct {
	const char *at; /* in a text that ends with NUL */
	const char *mistake;
	JsonNode   *root;
	Level       levels[STRICT_MAX_DEPTH];
	unsigned    depth, n_values;
} Parser;

static bool
fail(Parser *parser, const char *mistake)
{
	parser->mistake = mistake;
	return false;
}

static bool
take(Parser *parser, const char *word)
{
	if (strncmp(parser->at, word, strlen(word)) != 0)
		return false;
	parser->at += strlen(word);
	return true;
}

static bool
take_all(Parser *parser, const char *characters)
{
	const char *start = parser->at;

	while (*parser->at != '\0' && strchr(characters, *parser->at) != NULL)
		parser->at++;
	return parser->at > start;
}

static bool
take_token(Parser *parser, const char *token)
{
	take_all(parser, " \t\r\n");
	return take(parser, token);
}

/* ---- strings and numbers ---- */

static bool
take_code_unit(Parser *parser, gunichar *unit)
{
	if (!take(parser, "\\u"))
		return false;
	for (unsigned i = 0; i < 4; i++) {
		if (!g_ascii_isxdigit(*parser->at))
			return false;
		*unit = *unit * 16 + (gunichar) g_ascii_xdigit_value(*parser->at++);
	}
	return true;
}

static bool
read_escape(Parser *parser, GString *text)
{
	static const char written[] = "\"\\/bfnrt", meant[] = "\"\\/\b\f\n\r\t";

	const char *found = memchr(written, parser->at[1], sizeof(written) - 1);
	gunichar    code = 0, low = 0;

	if (found != NULL) {
		g_string_append_c(text, meant[found - written]);
		parser->at += 2;
		return true;
	}
	if (!take_code_unit(parser, &code))
		return fail(parser, "JSON has no such escape");
	if (code == 0)
		return fail(parser, "a string may not have NUL; send binary data as base64");
	if (code >= 0xD800 && code <= 0xDFFF) {
		if (code > 0xDBFF || !take_code_unit(parser, &low) || low < 0xDC00 || low > 0xDFFF)
			return fail(parser, "this is half of a surrogate pair");
		code = 0x10000 + ((code - 0xD800) << 10) + (low - 0xDC00);
	}
	g_string_append_unichar(text, code);
	return true;
}

/* Begins behind the opening quote. */
static bool
read_string(Parser *parser, char **string)
{
	g_autoptr(GString) text = g_string_new(NULL);

	while (*parser->at != '"') {
		if ((unsigned char) *parser->at < ' ')
			return fail(parser, "end the string, or escape this control character");
		if (*parser->at != '\\')
			g_string_append_c(text, *parser->at++);
		else if (!read_escape(parser, text))
			return false;
	}
	parser->at++;
	*string = g_string_free(g_steal_pointer(&text), FALSE);
	return true;
}

static bool
read_number(Parser *parser, JsonNode *node)
{
	const char *start = parser->at;
	gint64      whole = 0;

	take(parser, "-");
	if (!take(parser, "0") && !take_all(parser, G_CSET_DIGITS))
		return fail(parser, "a value of JSON is expected");
	if (take(parser, ".") && !take_all(parser, G_CSET_DIGITS))
		return fail(parser, "a digit is expected");
	if (take(parser, "e") || take(parser, "E")) {
		parser->at += *parser->at == '+' || *parser->at == '-';
		if (!take_all(parser, G_CSET_DIGITS))
			return fail(parser, "a digit is expected");
	}

	g_autofree char *text = g_strndup(start, (size_t) (parser->at - start));

	if (g_ascii_string_to_signed(text, 10, G_MININT64, G_MAXINT64, &whole, NULL))
		json_node_init_int(node, whole);
	else
		json_node_init_double(node, g_ascii_strtod(text, NULL));
	return true;
}

/* ---- objects and arrays ---- */

/* Of an object or array it reads only the bracket. */
static bool
read_value(Parser *parser, JsonNode *node)
{
	g_autofree char *text = NULL;

	if (take_token(parser, "{"))
		json_node_take_object(json_node_init(node, JSON_NODE_OBJECT), json_object_new());
	else if (take(parser, "["))
		json_node_take_array(json_node_init(node, JSON_NODE_ARRAY), json_array_new());
	else if (take(parser, "true"))
		json_node_init_boolean(node, TRUE);
	else if (take(parser, "false"))
		json_node_init_boolean(node, FALSE);
	else if (take(parser, "null"))
		json_node_init_null(node);
	else if (!take(parser, "\""))
		return read_number(parser, node);
	else if (read_string(parser, &text))
		json_node_init_string(node, text);
	return parser->mistake == NULL;
}

static bool
add_value(Parser *parser, const Level *parent)
{
	g_autoptr(JsonNode) node = json_node_new(JSON_NODE_NULL);

	if (++parser->n_values > STRICT_MAX_VALUES)
		return fail(parser, "there are more than " G_STRINGIFY(STRICT_MAX_VALUES) " values");
	if (!read_value(parser, node))
		return false;
	if (parent == NULL)
		parser->root = json_node_ref(node);
	else if (JSON_NODE_HOLDS_ARRAY(parent->node))
		json_array_add_element(json_node_get_array(parent->node), json_node_ref(node));
	else
		json_object_set_member(json_node_get_object(parent->node), parent->name,
		                       json_node_ref(node));
	if (!JSON_NODE_HOLDS_OBJECT(node) && !JSON_NODE_HOLDS_ARRAY(node))
		return true;
	if (parser->depth == STRICT_MAX_DEPTH)
		return fail(parser, "this is nested deeper than " G_STRINGIFY(STRICT_MAX_DEPTH));
	parser->levels[parser->depth++] = (Level){.node = node};
	return true;
}

static bool
read_name(Parser *parser, Level *level)
{
	if (level->n > STRICT_MAX_MEMBERS)
		return fail(parser, "there are more than " G_STRINGIFY(STRICT_MAX_MEMBERS) " members");
	if (!take_token(parser, "\""))
		return fail(parser, "a name in double quotes is expected");
	if (!read_string(parser, &level->name))
		return false;
	if (json_object_has_member(json_node_get_object(level->node), level->name))
		return fail(parser, "this member comes twice");
	return take_token(parser, ":") || fail(parser, "a colon is expected");
}

/* Reads the next member or element of the innermost level, or its end. */
static bool
step(Parser *parser)
{
	Level *level = &parser->levels[parser->depth - 1];
	bool   is_array = JSON_NODE_HOLDS_ARRAY(level->node);

	g_clear_pointer(&level->name, g_free);
	if (take_token(parser, is_array ? "]" : "}")) {
		parser->depth--;
		return true;
	}
	if (level->n > 0 && !take_token(parser, ","))
		return fail(parser, "a comma or a closing bracket is expected");
	level->n++;
	return (is_array || read_name(parser, level)) && add_value(parser, level);
}

static bool
read_all(Parser *parser)
{
	if (!add_value(parser, NULL))
		return false;
	while (parser->depth > 0)
		if (!step(parser))
			return false;
	take_token(parser, "");
	return *parser->at == '\0' || fail(parser, "the JSON goes on after its end");
}

static char *
explain(const Parser *parser, const char *start)
{
	GString *why = g_string_new(NULL);
	unsigned line = 1, column = 1;

	for (const char *at = start; at < parser->at; at = g_utf8_next_char(at)) {
		line += *at == '\n';
		column = *at == '\n' ? 1 : column + 1;
	}
	for (const Level *level = parser->levels; level < parser->levels + parser->depth; level++) {
		if (level->name != NULL)
			g_string_append_printf(why, "%s%.64s", why->len > 0 ? "." : "", level->name);
		else if (JSON_NODE_HOLDS_ARRAY(level->node))
			g_string_append_printf(why, "[%u]", level->n - 1);
	}
	g_string_append_printf(why, "%sline %u, column %u: %s", why->len > 0 ? ": " : "", line,
	                       column, parser->mistake);
	return g_string_free(why, FALSE);
}

JsonNode *
strict_parse(VmqBytes text, char **why)
{
	g_autofree char *copy = g_strndup(text.size > 0 ? (const char *) text.data : "", text.size);
	Parser           parser = {0};

	if (g_utf8_validate_len(copy, text.size, &parser.at)) {
		parser.at = copy;
		take(&parser, "\xEF\xBB\xBF"); /* programs on Windows write this mark */
		if (read_all(&parser))
			return parser.root;
	} else {
		fail(&parser, *parser.at == '\0' ? "there is a NUL byte" : "this is not UTF-8");
	}
	*why = explain(&parser, copy);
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

	g_string_append_c(out, '"');
	for (const char *at = valid; *at != '\0'; at++) {
		if (*at == '"' || *at == '\\')
			g_string_append_c(out, '\\');
		if (g_ascii_iscntrl(*at))
			g_string_append_printf(out, "\\u%04x", (unsigned) *at);
		else
			g_string_append_c(out, *at);
	}
	g_string_append_c(out, '"');
}

void
strict_put_name(GString *out, const char *name)
{
	if (out->str[out->len - 1] != '{')
		g_string_append_c(out, ',');
	strict_quote(out, name);
	g_string_append_c(out, ':');
}
