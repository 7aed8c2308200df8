/* SPDX-License-Identifier: Apache-2.0 */
/* json_tree.c - makes items from the tokens of a JsonCursor, and a tree of json-glib from the items */
#include <internal/json_items.h>

#include "base/json.h"

#include <errno.h>

/* An object with so many members gets a hash table for finding a name that comes twice. */
#define MANY_MEMBERS 16

/* An object or array that has begun. */
typedef struct {
	size_t      index; /* of its item, which counts only the children that are complete */
	const char *name;  /* of the member that is being read */
	GHashTable *names; /* see MANY_MEMBERS; may be NULL */
} Level;

typedef struct {
	JsonCursor       in;
	const JsonRules *rules;
	JsonMistake     *mistake;
	JsonItem        *items;
	size_t           n_items, capacity;
	const char      *string; /* the content of the token, if it is a name or a string */
	Level           *levels;
	unsigned         depth;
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

/* False: JSON_ALLOW_C_SYNTAX has passed a word. */
static bool
read_number(VmqBytes token, JsonItem *item)
{
	g_autofree char *text = g_strndup((const char *) token.data, token.size);
	char            *end, *digits = *text == '-' ? g_strchug(text + 1) : text;

	if (!g_ascii_isdigit(*digits) && *digits != '.')
		return false;
	errno = 0;
	item->type = ITEM_INTEGER;
	item->integer = g_ascii_strtoll(text, &end, 0);
	if (*end == '\0' && errno == 0)
		return true;
	item->type = ITEM_REAL;
	item->real = g_ascii_strtod(text, &end);
	return *end == '\0';
}

static bool
add_value(Parser *parser)
{
	const JsonCursor *in = &parser->in;
	unsigned          most = parser->rules->max_values;
	JsonItem          item = {.span = 1};

	if (most > 0 && parser->n_items == most)
		return fail(parser, MISTAKE_OTHER, "there are more than %u values", most);
	if (parser->depth > 0)
		item.name = parser->levels[parser->depth - 1].name;
	if (in->kind == JSON_STRING) {
		item.type = ITEM_STRING;
		item.string = parser->string;
	} else if (in->kind == JSON_OPEN) {
		item.type = *in->token.data == '{' ? ITEM_OBJECT : ITEM_ARRAY;
		parser->levels[parser->depth++] = (Level){.index = parser->n_items};
	} else if (in->kind == JSON_LITERAL) {
		item.type = *in->token.data == 'n' ? ITEM_NULL : ITEM_BOOLEAN;
		item.boolean = *in->token.data == 't';
	} else if (!read_number(in->token, &item)) {
		return fail(parser, MISTAKE_OTHER, "%s", json_fault_describe(JSON_NO_VALUE));
	}
	if (parser->n_items == parser->capacity) {
		parser->capacity = MAX(2 * parser->capacity, 16);
		parser->items = g_renew(JsonItem, parser->items, parser->capacity);
	}
	parser->items[parser->n_items++] = item;
	return true;
}

static bool
is_new_name(const JsonItem *object, Level *level)
{
	if (object->length < MANY_MEMBERS)
		return json_item_find(object, level->name) == NULL;
	if (level->names == NULL) {
		level->names = g_hash_table_new(g_str_hash, g_str_equal);
		FOR_EACH_ITEM (member, object) {
			g_hash_table_add(level->names, (char *) member->name);
		}
	}
	return g_hash_table_add(level->names, (char *) level->name);
}

static bool
begin_member(Parser *parser, Level *level)
{
	const JsonItem *object = &parser->items[level->index];
	unsigned        most = parser->rules->max_members;

	if (most > 0 && object->length == most)
		return fail(parser, MISTAKE_OTHER, "there are more than %u members", most);
	level->name = parser->string;
	return parser->rules->allows_repeats || is_new_name(object, level) ||
	       fail(parser, MISTAKE_REPEAT, "this member comes twice");
}

static void
end_child(Parser *parser, Level *level)
{
	level->name = NULL;
	parser->items[level->index].length++;
	parser->items[level->index].span = parser->n_items - level->index;
}

static void
end_level(Parser *parser)
{
	parser->depth--;
	g_clear_pointer(&parser->levels[parser->depth].names, g_hash_table_unref);
}

static bool
next_token(Parser *parser)
{
	parser->string = parser->in.content;
	return json_cursor_next(&parser->in);
}

static bool
read_all(Parser *parser)
{
	JsonCursor *in = &parser->in;

	while (next_token(parser)) {
		if (in->kind == JSON_CLOSE)
			end_level(parser);
		else if (in->kind != JSON_NAME && !add_value(parser))
			return false;
		if (in->kind == JSON_OPEN || in->depth == 0)
			continue;

		Level *level = &parser->levels[in->depth - 1];

		if (in->kind != JSON_NAME)
			end_child(parser, level);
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
		else if (parser->items[level->index].type == ITEM_ARRAY)
			g_string_append_printf(path, "[%u]", parser->items[level->index].length);
	}
	g_strlcpy(mistake->member, path->str, sizeof(mistake->member));
}

/* As g_utf8_validate_len(), but it first skips ASCII without NUL, eight bytes at a time. */
static bool
is_utf8(const char *at, const char *end, const char **bad)
{
	const uint64_t ones = ~UINT64_C(0) / 0xFF;

	for (uint64_t word; end - at >= 8; at += 8) {
		memcpy(&word, at, 8);
		if (((word | (word - ones)) & ones * 0x80) != 0)
			break;
	}
	return g_utf8_validate_len(at, (size_t) (end - at), bad);
}

JsonItems
vmq_json_read_items(VmqBytes text, const JsonRules *rules, JsonMistake *mistake)
{
	JsonLeniency leniency = (rules->allows_controls ? JSON_ALLOW_CONTROLS : 0) |
	                        (rules->allows_c_syntax ? JSON_ALLOW_C_SYNTAX : 0);
	JsonMistake unused;
	Level       levels[JSON_MAX_DEPTH];
	char       *strings = g_malloc(text.size + JSON_SPARE_BYTES);
	Parser      parser = {.in = json_cursor(text, rules->max_depth, leniency),
	                      .rules = rules,
	                      .mistake = mistake != NULL ? mistake : &unused,
	                      .levels = levels};
	const char *start = parser.in.at;

	parser.in.content = strings;
	if (is_utf8(start, parser.in.end, &parser.in.at)) {
		/* Programs on Windows write a byte order mark. */
		parser.in.at = start + (g_utf8_get_char(start) == 0xFEFF ? 3 : 0);
		if (read_all(&parser))
			return (JsonItems){parser.items, strings};
	} else {
		fail(&parser, MISTAKE_ENCODING,
		     *parser.in.at == '\0' ? "there is a NUL byte" : "this is not UTF-8");
	}
	locate_mistake(&parser, start);
	while (parser.depth > 0)
		end_level(&parser);
	g_free(parser.items);
	g_free(strings);
	return (JsonItems){0};
}

/* ---- the tree ---- */

/* It calls itself at most JSON_MAX_DEPTH deep. */
static JsonNode *
make_node(const JsonItem *item)
{
	JsonNode *node = json_node_new(JSON_NODE_NULL);

	switch (item->type) {
	case ITEM_NULL:
		break;
	case ITEM_BOOLEAN:
		return json_node_init_boolean(node, item->boolean);
	case ITEM_INTEGER:
		return json_node_init_int(node, item->integer);
	case ITEM_REAL:
		return json_node_init_double(node, item->real);
	case ITEM_STRING:
		return json_node_init_string(node, item->string);
	case ITEM_ARRAY:
		json_node_take_array(json_node_init(node, JSON_NODE_ARRAY), json_array_new());
		FOR_EACH_ITEM (child, item) {
			json_array_add_element(json_node_get_array(node), make_node(child));
		}
		break;
	case ITEM_OBJECT:
		json_node_take_object(json_node_init(node, JSON_NODE_OBJECT), json_object_new());
		FOR_EACH_ITEM (child, item) {
			json_object_set_member(json_node_get_object(node), child->name,
			                       make_node(child));
		}
		break;
	}
	return node;
}

JsonNode *
vmq_json_read(VmqBytes text, const JsonRules *rules, JsonMistake *mistake)
{
	g_auto(JsonItems) items = vmq_json_read_items(text, rules, mistake);

	return items.root != NULL ? make_node(items.root) : NULL;
}
