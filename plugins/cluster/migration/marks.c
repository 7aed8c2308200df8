/* SPDX-License-Identifier: Apache-2.0 */
/* marks.c - which node counts a message for a session that moves */
#include "migration/marks.h"

#include "gossip/reader.h"

#include <string.h>

typedef struct {
	bool       is_set, is_passed;
	GPtrArray *held; /* NULL: nothing */
} Source;

typedef struct {
	Source   all;       /* if MARKS_ALL is set or passed, this counts for each source */
	unsigned n_workers; /* 0: not known */
	unsigned set_from, passed_from; /* the same for this worker and all behind it; 0: none */
	GArray  *sources;   /* of Source, by worker */
	char     name[];
} Node;

struct Marks {
	GPtrArray     *nodes; /* of Node; few, and thousands of moves have them at once */
	GDestroyNotify free_held;
	bool           is_released;
};

static void
node_free(gpointer data)
{
	Node *node = data;

	for (guint i = 0; i < node->sources->len; i++) {
		Source *source = &g_array_index(node->sources, Source, i);

		if (source->held != NULL)
			g_ptr_array_unref(source->held);
	}
	g_array_unref(node->sources);
	g_free(node);
}

static Node *
find_node(const Marks *marks, const char *name)
{
	for (guint i = 0; i < marks->nodes->len; i++)
		if (strcmp(((const Node *) marks->nodes->pdata[i])->name, name) == 0)
			return marks->nodes->pdata[i];
	return NULL;
}

static Node *
get_node(Marks *marks, const char *name)
{
	Node *node = find_node(marks, name);

	if (node == NULL) {
		size_t size = strlen(name) + 1;

		node = g_malloc0(sizeof(Node) + size);
		memcpy(node->name, name, size);
		node->sources = g_array_new(FALSE, TRUE, sizeof(Source));
		g_ptr_array_add(marks->nodes, node);
	}
	return node;
}

static Source *
get_source(Marks *marks, const char *name, unsigned worker)
{
	Node *node = get_node(marks, name);

	if (worker >= node->sources->len)
		g_array_set_size(node->sources, worker + 1);
	return &g_array_index(node->sources, Source, worker);
}

static bool
is_set(const Node *node, unsigned worker)
{
	return node->all.is_set || (node->set_from != 0 && worker >= node->set_from) ||
	       (worker < node->sources->len && g_array_index(node->sources, Source, worker).is_set);
}

static bool
is_passed(const Node *node, unsigned worker)
{
	return node->all.is_passed || (node->passed_from != 0 && worker >= node->passed_from) ||
	       (worker < node->sources->len &&
	        g_array_index(node->sources, Source, worker).is_passed);
}

MarksPlace
marks_place(const Marks *marks, const char *name, unsigned worker)
{
	const Node *node = find_node(marks, name);

	if (node == NULL || !is_set(node, worker))
		return MARKS_BEFORE;
	return is_passed(node, worker) || marks->is_released ? MARKS_AFTER : MARKS_HOLD;
}

bool
marks_set(Marks *marks, const char *name, unsigned worker)
{
	Node   *node = get_node(marks, name);
	Source *source = worker == MARKS_ALL ? &node->all : get_source(marks, name, worker);
	bool    is_first = !source->is_set && !node->all.is_set;

	source->is_set = true;
	return is_first;
}

void
marks_hold(Marks *marks, const char *node, unsigned worker, gpointer message)
{
	Source *source = get_source(marks, node, worker);

	if (source->held == NULL)
		source->held = g_ptr_array_new_with_free_func(marks->free_held);
	g_ptr_array_add(source->held, message);
}

void
marks_foreach_held(const Marks *marks, GFunc func, void *data)
{
	for (guint n = 0; n < marks->nodes->len; n++) {
		const Node *node = marks->nodes->pdata[n];

		for (guint i = 0; i < node->sources->len; i++) {
			GPtrArray *held = g_array_index(node->sources, Source, i).held;

			if (held != NULL)
				g_ptr_array_foreach(held, func, data);
		}
	}
}

static void
move_held(Node *node, unsigned first, GPtrArray *all)
{
	for (guint i = first; i < node->sources->len; i++) {
		Source *source = &g_array_index(node->sources, Source, i);

		if (source->held != NULL)
			g_ptr_array_extend_and_steal(all, g_steal_pointer(&source->held));
	}
}

GPtrArray *
marks_pass(Marks *marks, const char *name, unsigned worker)
{
	GPtrArray *all;
	Source    *source;

	if (worker != MARKS_ALL) {
		source = get_source(marks, name, worker);
		source->is_passed = true;
		return g_steal_pointer(&source->held);
	}
	all = g_ptr_array_new_with_free_func(marks->free_held);
	get_node(marks, name)->all.is_passed = true;
	move_held(get_node(marks, name), 0, all);
	return all;
}

/* Returns whether it has changed. */
static bool
lower(unsigned *from, unsigned n_workers)
{
	if (n_workers == 0 || (*from != 0 && *from <= n_workers))
		return false;
	*from = n_workers;
	return true;
}

void
marks_set_rest(Marks *marks, const char *name, unsigned n_workers)
{
	lower(&get_node(marks, name)->set_from, n_workers);
}

GPtrArray *
marks_pass_rest(Marks *marks, const char *name, unsigned n_workers)
{
	Node      *node = get_node(marks, name);
	GPtrArray *all;

	if (!lower(&node->passed_from, n_workers) || node->sources->len <= n_workers)
		return NULL;
	all = g_ptr_array_new_with_free_func(marks->free_held);
	move_held(node, n_workers, all);
	return all;
}

bool
marks_has_passed(const Marks *marks, const char *name, unsigned worker)
{
	const Node *node = find_node(marks, name);

	return node != NULL && is_passed(node, worker);
}

GPtrArray *
marks_forget(Marks *marks, const char *name)
{
	GPtrArray *held = g_ptr_array_new_with_free_func(marks->free_held);
	Node      *node = get_node(marks, name);

	move_held(node, 0, held);
	node->n_workers = node->set_from = 0;
	node->all.is_set = false;
	for (guint i = 0; i < node->sources->len; i++)
		g_array_index(node->sources, Source, i).is_set = false;
	return held;
}

void
marks_forget_passed(Marks *marks, const char *name)
{
	Node *node = get_node(marks, name);

	node->all.is_passed = false;
	node->passed_from = 0;
	for (guint i = 0; i < node->sources->len; i++)
		g_array_index(node->sources, Source, i).is_passed = false;
}

GPtrArray *
marks_release(Marks *marks)
{
	GPtrArray *all = g_ptr_array_new_with_free_func(marks->free_held);

	marks->is_released = true;
	for (guint i = 0; i < marks->nodes->len; i++)
		move_held(marks->nodes->pdata[i], 0, all);
	return all;
}

void
marks_expect(Marks *marks, const char *name, unsigned n_workers)
{
	Node *node = get_node(marks, name);

	node->n_workers = MAX(node->n_workers, n_workers);
}

static bool
is_complete(const Node *node)
{
	if (node->all.is_set && node->all.is_passed)
		return true;
	for (unsigned i = 0; i < node->n_workers; i++)
		if (!is_set(node, i) || !is_passed(node, i))
			return false;
	return node->n_workers > 0;
}

bool
marks_are_complete(const Marks *marks, const char **missing)
{
	for (guint i = 0; i < marks->nodes->len; i++) {
		const Node *node = marks->nodes->pdata[i];

		if (is_complete(node))
			continue;
		if (missing != NULL)
			*missing = node->name;
		return false;
	}
	return true;
}

GPtrArray *
marks_get_missing(const Marks *marks)
{
	GPtrArray *missing = g_ptr_array_new();

	for (guint i = 0; i < marks->nodes->len; i++) {
		Node *node = marks->nodes->pdata[i];

		if (!is_complete(node))
			g_ptr_array_add(missing, node->name);
	}
	return missing;
}

/* ---- the journal ---- */

/* Of a source. Readers ignore those that they do not know. */
enum { PACKED_SET = 1, PACKED_PASSED = 2, PACKED_SET_FROM = 4, PACKED_PASSED_FROM = 8 };

static uint8_t
pack_source(const Source *source)
{
	return (source->is_set ? PACKED_SET : 0) | (source->is_passed ? PACKED_PASSED : 0);
}

/* The size of its name, the name, `all`, the numbers of workers and of sources, the sources. */
static void
pack_node(const Node *node, GByteArray *out)
{
	guint    size = (guint) strlen(node->name), start = out->len;
	guint    n = MAX(node->sources->len, MAX(node->set_from, node->passed_from));
	uint8_t *at = g_byte_array_set_size(out, start + size + 4 + n)->data + start;

	*at++ = (uint8_t) size;
	memcpy(at, node->name, size);
	at += size;
	*at++ = pack_source(&node->all);
	*at++ = (uint8_t) node->n_workers;
	*at++ = (uint8_t) n;
	for (guint i = 0; i < n; i++)
		at[i] = i < node->sources->len
		                ? pack_source(&g_array_index(node->sources, Source, i))
		                : 0;
	/* In the last source before them. */
	if (node->set_from != 0)
		at[node->set_from - 1] |= PACKED_SET_FROM;
	if (node->passed_from != 0)
		at[node->passed_from - 1] |= PACKED_PASSED_FROM;
}

void
marks_pack(const Marks *marks, GByteArray *out)
{
	for (guint i = 0; i < marks->nodes->len; i++)
		pack_node(marks->nodes->pdata[i], out);
}

/* Returns its flags. */
static uint64_t
take_source(Reader *in, Source *source)
{
	uint64_t flags = reader_take_le(in, 1);

	source->is_set = flags & PACKED_SET;
	source->is_passed = flags & PACKED_PASSED;
	return flags;
}

bool
marks_unpack(Marks *marks, VmqBytes packed)
{
	Reader in = {.rest = packed};

	while (in.rest.size > 0 && in.why == NULL) {
		VmqBytes text = reader_take(&in, reader_take_le(&in, 1));

		if (in.why != NULL)
			break;

		g_autofree char *name = g_strndup((const char *) text.data, text.size);
		Node            *node = get_node(marks, name);

		take_source(&in, &node->all);
		node->n_workers = (unsigned) reader_take_le(&in, 1);
		g_array_set_size(node->sources, (guint) reader_take_le(&in, 1));
		for (guint i = 0; i < node->sources->len; i++) {
			uint64_t flags = take_source(&in, &g_array_index(node->sources, Source, i));

			lower(&node->set_from, flags & PACKED_SET_FROM ? i + 1 : 0);
			lower(&node->passed_from, flags & PACKED_PASSED_FROM ? i + 1 : 0);
		}
	}
	return in.why == NULL;
}

/* ---- life ---- */

Marks *
marks_new(GDestroyNotify free_held)
{
	Marks *marks = g_new0(Marks, 1);

	marks->nodes = g_ptr_array_new_with_free_func(node_free);
	marks->free_held = free_held;
	return marks;
}

void
marks_free(Marks *marks)
{
	if (marks == NULL)
		return;
	g_ptr_array_unref(marks->nodes);
	g_free(marks);
}
