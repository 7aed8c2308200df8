/* SPDX-License-Identifier: Apache-2.0 */
/* marks.c - which node counts a message for a session that moves */
#include "migration/marks.h"

#include "gossip/reader.h"

#include <string.h>

/* A bit for each worker, and one for MARKS_ALL, which counts for each. */
typedef struct {
	uint32_t bits[(MARKS_ALL + 1) / 32];
} Workers;

typedef struct {
	const char *name;      /* interned */
	GPtrArray  *held;      /* by worker: NULL, or a GPtrArray of messages; NULL: nothing ever */
	unsigned    n_workers; /* 0: not known */
	unsigned    n_sources; /* later workers have no bit */
	unsigned    set_from, passed_from; /* the same for this worker and all behind it; 0: none */
	Workers     set, passed;
} Node;

/* Room is made for so many at a time. */
#define NODES_STEP 4

/* Thousands of moves take each mark one after the other, so their time goes into waiting for memory. */
struct Marks {
	Node          *nodes;
	unsigned       n_nodes;
	bool           is_released;
	GDestroyNotify free_held;
};

static bool
has(const Workers *workers, unsigned worker)
{
	return worker <= MARKS_ALL && workers->bits[worker / 32] >> worker % 32 & 1;
}

static void
add(Node *node, Workers *workers, unsigned worker)
{
	g_assert(worker <= MARKS_ALL);
	workers->bits[worker / 32] |= 1u << worker % 32;
	if (worker != MARKS_ALL)
		node->n_sources = MAX(node->n_sources, worker + 1);
}

static Node *
find_node(const Marks *marks, const char *name)
{
	for (unsigned i = 0; i < marks->n_nodes; i++)
		if (strcmp(marks->nodes[i].name, name) == 0)
			return &marks->nodes[i];
	return NULL;
}

/* It is valid until the next call. */
static Node *
get_node(Marks *marks, const char *name)
{
	Node *node = find_node(marks, name);

	if (node != NULL)
		return node;
	if (marks->n_nodes % NODES_STEP == 0)
		marks->nodes = g_renew(Node, marks->nodes, marks->n_nodes + NODES_STEP);
	node = &marks->nodes[marks->n_nodes++];
	*node = (Node){.name = g_intern_string(name)};
	return node;
}

/* The workers from this one on hold nothing. */
static unsigned
count_holders(const Node *node)
{
	return node->held != NULL ? node->held->len : 0;
}

static bool
is_set(const Node *node, unsigned worker)
{
	return has(&node->set, worker) || has(&node->set, MARKS_ALL) ||
	       (node->set_from != 0 && worker >= node->set_from);
}

static bool
is_passed(const Node *node, unsigned worker)
{
	return has(&node->passed, worker) || has(&node->passed, MARKS_ALL) ||
	       (node->passed_from != 0 && worker >= node->passed_from);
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
	Node *node = get_node(marks, name);
	bool  is_first = !has(&node->set, worker) && !has(&node->set, MARKS_ALL);

	add(node, &node->set, worker);
	return is_first;
}

static void
free_held_of_worker(gpointer messages)
{
	if (messages != NULL)
		g_ptr_array_unref(messages);
}

void
marks_hold(Marks *marks, const char *name, unsigned worker, gpointer message)
{
	Node *node = get_node(marks, name);

	if (node->held == NULL)
		node->held = g_ptr_array_new_with_free_func(free_held_of_worker);
	if (worker >= node->held->len)
		g_ptr_array_set_size(node->held, (gint) worker + 1);
	if (node->held->pdata[worker] == NULL)
		node->held->pdata[worker] = g_ptr_array_new_with_free_func(marks->free_held);
	g_ptr_array_add(node->held->pdata[worker], message);
}

void
marks_foreach_held(const Marks *marks, GFunc func, void *data)
{
	for (unsigned n = 0; n < marks->n_nodes; n++) {
		const Node *node = &marks->nodes[n];

		for (unsigned i = 0; i < count_holders(node); i++)
			if (node->held->pdata[i] != NULL)
				g_ptr_array_foreach(node->held->pdata[i], func, data);
	}
}

static void
move_held(const Node *node, unsigned first, GPtrArray *all)
{
	for (unsigned i = first; i < count_holders(node); i++)
		if (node->held->pdata[i] != NULL)
			g_ptr_array_extend_and_steal(all, g_steal_pointer(&node->held->pdata[i]));
}

GPtrArray *
marks_pass(Marks *marks, const char *name, unsigned worker)
{
	Node      *node = get_node(marks, name);
	GPtrArray *all;

	add(node, &node->passed, worker);
	if (worker != MARKS_ALL)
		return worker < count_holders(node) ? g_steal_pointer(&node->held->pdata[worker])
		                                    : NULL;
	all = g_ptr_array_new_with_free_func(marks->free_held);
	move_held(node, 0, all);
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

	if (!lower(&node->passed_from, n_workers) || count_holders(node) <= n_workers)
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
	node->set = (Workers){0};
	return held;
}

void
marks_forget_passed(Marks *marks, const char *name)
{
	Node *node = get_node(marks, name);

	node->passed = (Workers){0};
	node->passed_from = 0;
}

GPtrArray *
marks_release(Marks *marks)
{
	GPtrArray *all = g_ptr_array_new_with_free_func(marks->free_held);

	marks->is_released = true;
	for (unsigned i = 0; i < marks->n_nodes; i++)
		move_held(&marks->nodes[i], 0, all);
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
	if (has(&node->set, MARKS_ALL) && has(&node->passed, MARKS_ALL))
		return true;
	for (unsigned i = 0; i < node->n_workers; i++)
		if (!is_set(node, i) || !is_passed(node, i))
			return false;
	return node->n_workers > 0;
}

bool
marks_are_complete(const Marks *marks, const char **missing)
{
	for (unsigned i = 0; i < marks->n_nodes; i++) {
		const Node *node = &marks->nodes[i];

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

	for (unsigned i = 0; i < marks->n_nodes; i++)
		if (!is_complete(&marks->nodes[i]))
			g_ptr_array_add(missing, (char *) marks->nodes[i].name);
	return missing;
}

/* ---- the journal ---- */

/* Of a source. Readers ignore those that they do not know. */
enum { PACKED_SET = 1, PACKED_PASSED = 2, PACKED_SET_FROM = 4, PACKED_PASSED_FROM = 8 };

static uint8_t
pack_source(const Node *node, unsigned worker)
{
	return (has(&node->set, worker) ? PACKED_SET : 0) |
	       (has(&node->passed, worker) ? PACKED_PASSED : 0);
}

/* The size of its name, the name, MARKS_ALL, the numbers of workers and of sources, the sources. */
static void
pack_node(const Node *node, GByteArray *out)
{
	guint    size = (guint) strlen(node->name), start = out->len;
	guint    n = MAX(node->n_sources, MAX(node->set_from, node->passed_from));
	uint8_t *at = g_byte_array_set_size(out, start + size + 4 + n)->data + start;

	*at++ = (uint8_t) size;
	memcpy(at, node->name, size);
	at += size;
	*at++ = pack_source(node, MARKS_ALL);
	*at++ = (uint8_t) node->n_workers;
	*at++ = (uint8_t) n;
	for (guint i = 0; i < n; i++)
		at[i] = pack_source(node, i);
	/* In the last source before them. */
	if (node->set_from != 0)
		at[node->set_from - 1] |= PACKED_SET_FROM;
	if (node->passed_from != 0)
		at[node->passed_from - 1] |= PACKED_PASSED_FROM;
}

void
marks_pack(const Marks *marks, GByteArray *out)
{
	for (unsigned i = 0; i < marks->n_nodes; i++)
		pack_node(&marks->nodes[i], out);
}

/* Returns its flags. */
static uint64_t
take_source(Reader *in, Node *node, unsigned worker)
{
	uint64_t flags = reader_take_le(in, 1);

	if (flags & PACKED_SET)
		add(node, &node->set, worker);
	if (flags & PACKED_PASSED)
		add(node, &node->passed, worker);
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

		node->set = node->passed = (Workers){0};
		take_source(&in, node, MARKS_ALL);
		node->n_workers = (unsigned) reader_take_le(&in, 1);
		node->n_sources = (unsigned) reader_take_le(&in, 1);
		for (unsigned i = 0; i < node->n_sources; i++) {
			uint64_t flags = take_source(&in, node, i);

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

	marks->free_held = free_held;
	return marks;
}

void
marks_free(Marks *marks)
{
	if (marks == NULL)
		return;
	for (unsigned i = 0; i < marks->n_nodes; i++)
		g_clear_pointer(&marks->nodes[i].held, g_ptr_array_unref);
	g_free(marks->nodes);
	g_free(marks);
}
