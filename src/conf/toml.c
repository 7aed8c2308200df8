/* SPDX-License-Identifier: Apache-2.0 */
#include "conf/toml.h"

#include <string.h>

/* Of arrays and inline tables, and of the parts of a key. Both limit the recursion. */
#define MAX_DEPTH 4u

#define KEY_CHARACTERS G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "_-"

typedef struct {
	const char *at;
	unsigned    line, depth;
} Reader;

static NodePlace
here(const Reader *reader)
{
	return (NodePlace){"", reader->line, 1};
}

static bool
take(Reader *reader, char wanted)
{
	reader->at += strspn(reader->at, " \t");
	if (*reader->at != wanted)
		return false;
	reader->at++;
	return true;
}

/* Skips spaces, comments and ends of lines. Returns whether the line has ended. */
static bool
skip_lines(Reader *reader)
{
	unsigned first = reader->line;

	for (;; reader->line++) {
		if (take(reader, '#'))
			reader->at += strcspn(reader->at, "\n");
		if (!take(reader, '\n'))
			return reader->line > first || *reader->at == '\0';
	}
}

static char *
read_quoted(Reader *reader)
{
	char quote = *reader->at++;
	g_autoptr(GString) text = g_string_new(NULL);

	for (; *reader->at != quote; reader->at++) {
		if (quote == '"' && *reader->at == '\\') {
			const char *escapes = "\"\"\\\\n\nt\t", *found;

			reader->at++;
			for (found = escapes; *found != '\0' && *found != *reader->at;)
				found += 2;
			if (*found == '\0')
				return NULL;
			g_string_append_c(text, found[1]);
		} else if (*reader->at == '\0' || *reader->at == '\n') {
			return NULL;
		} else {
			g_string_append_c(text, *reader->at);
		}
	}
	reader->at++;
	return g_string_free(g_steal_pointer(&text), FALSE);
}

/* A string in quotes, or the next `n_bare` bytes. */
static char *
read_text(Reader *reader, size_t n_bare)
{
	if (*reader->at == '"' || *reader->at == '\'')
		return read_quoted(reader);
	reader->at += n_bare;
	return n_bare > 0 ? g_strchomp(g_strndup(reader->at - n_bare, n_bare)) : NULL;
}

/* The table at a key, which is added if it is missing; of a list of tables the last one. */
static VmqConf *
enter(const Reader *reader, VmqConf *table, const char *key)
{
	if (node_find(table, key) == NULL)
		node_add(table, key, here(reader), node_new(NODE_MAPPING, here(reader)));

	VmqConf *inner = node_find(table, key)->value;

	if (inner->kind == NODE_SEQUENCE && node_length(inner) > 0)
		inner = node_entry(inner, node_length(inner) - 1)->value;
	return inner->kind == NODE_MAPPING ? inner : NULL;
}

/* Reads a.b.c, moves *table to a.b, and returns "c". */
static char *
read_key(Reader *reader, VmqConf **table)
{
	for (unsigned n = 0; n < MAX_DEPTH && *table != NULL; n++) {
		reader->at += strspn(reader->at, " \t");

		g_autofree char *key = read_text(reader, strspn(reader->at, KEY_CHARACTERS));

		if (key == NULL || !take(reader, '.'))
			return g_steal_pointer(&key);
		*table = enter(reader, *table, key);
	}
	return NULL;
}

static VmqConf *read_value(Reader *reader);

static bool
read_pair(Reader *reader, VmqConf *table)
{
	NodePlace        place = here(reader);
	g_autofree char *key = read_key(reader, &table);

	if (key == NULL || node_find(table, key) != NULL || !take(reader, '='))
		return false;

	VmqConf *value = read_value(reader);

	if (value != NULL)
		node_add(table, key, place, value);
	return value != NULL;
}

static VmqConf *
read_collection(Reader *reader, NodeKind kind, char end)
{
	g_autoptr(VmqConf) node = node_new(kind, here(reader));

	if (++reader->depth > MAX_DEPTH)
		return NULL;
	for (skip_lines(reader); !take(reader, end); skip_lines(reader)) {
		VmqConf *item = kind == NODE_SEQUENCE ? read_value(reader) : NULL;

		if (item != NULL)
			node_add(node, NULL, item->place, item);
		else if (kind == NODE_SEQUENCE || !read_pair(reader, node))
			return NULL;
		skip_lines(reader);
		if (!take(reader, ',') && *reader->at != end)
			return NULL;
	}
	reader->depth--;
	return g_steal_pointer(&node);
}

static VmqConf *
read_value(Reader *reader)
{
	if (take(reader, '['))
		return read_collection(reader, NODE_SEQUENCE, ']');
	if (take(reader, '{'))
		return read_collection(reader, NODE_MAPPING, '}');

	/* Outside of an inline table, a brace ends a variable: ${NAME:-false}. */
	g_autofree char *text =
		read_text(reader, strcspn(reader->at, reader->depth > 0 ? ",]}#\n" : "#\n"));

	return text != NULL ? node_new_scalar(text, here(reader)) : NULL;
}

/* What follows the "[" of [table] or [[list]]. */
static VmqConf *
read_header(Reader *reader, VmqConf *table)
{
	bool             is_list = take(reader, '[');
	g_autofree char *key = read_key(reader, &table);

	if (key == NULL || !take(reader, ']') || (is_list && !take(reader, ']')))
		return NULL;
	if (is_list) {
		if (node_find(table, key) == NULL)
			node_add(table, key, here(reader), node_new(NODE_SEQUENCE, here(reader)));

		VmqConf *list = node_find(table, key)->value;

		if (list->kind != NODE_SEQUENCE)
			return NULL;
		node_add(list, NULL, here(reader), node_new(NODE_MAPPING, here(reader)));
	}
	return enter(reader, table, key);
}

VmqConf *
toml_read(const char *text, unsigned *bad_line)
{
	Reader reader = {text, 1, 0};
	g_autoptr(VmqConf) root = node_new(NODE_MAPPING, here(&reader));
	VmqConf *table = root;

	for (skip_lines(&reader); *reader.at != '\0';) {
		bool is_read = take(&reader, '[') ? (table = read_header(&reader, root)) != NULL
		                                  : read_pair(&reader, table);

		if (!is_read || !skip_lines(&reader)) {
			*bad_line = reader.line;
			return NULL;
		}
	}
	return g_steal_pointer(&root);
}
