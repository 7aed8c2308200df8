/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_items.h - the values of a text of JSON in one array, in the order in which they are written
 *
 * vmq_json_read() builds its tree from these items, so both accept the same texts. Code that reads
 * each request uses the items, because a tree needs several allocations for each value.
 *
 * Threads: any.
 */
#pragma once

#include <internal/json_tree.h>

typedef enum {
	ITEM_NULL,
	ITEM_BOOLEAN,
	ITEM_INTEGER,
	ITEM_REAL, /* also an integer beyond 64 bits */
	ITEM_STRING,
	ITEM_ARRAY,
	ITEM_OBJECT,
} JsonItemType;

/* An array or object is followed by its children, each of them by its own. */
typedef struct {
	JsonItemType type;
	unsigned     length; /* its children */
	size_t       span;   /* the items that it consists of, with itself */
	const char  *name;   /* NULL: it is not a member of an object */
	union {
		bool        boolean;
		int64_t     integer;
		double      real;
		const char *string;
	};
} JsonItem;

typedef struct {
	JsonItem *root;
	char     *strings; /* which the items point into */
} JsonItems;

/* As vmq_json_read(). After a mistake, `root` is NULL. */
VMQ_EXPORT JsonItems vmq_json_read_items(VmqBytes text, const JsonRules *rules,
                                         JsonMistake *mistake);

static inline void
json_items_clear(JsonItems *items)
{
	g_clear_pointer(&items->root, g_free);
	g_clear_pointer(&items->strings, g_free);
}

G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(JsonItems, json_items_clear)

#define FOR_EACH_ITEM(child, parent)                                                      \
	for (const JsonItem *(child) = (parent) + 1; (child) < (parent) + (parent)->span; \
	     (child) += (child)->span)

/* Returns the first member with this name, or NULL. It takes linear time. */
static inline const JsonItem *
json_item_find(const JsonItem *object, const char *name)
{
	FOR_EACH_ITEM (member, object) {
		if (*member->name == *name && strcmp(member->name, name) == 0)
			return member;
	}
	return NULL;
}

/* Returns NULL unless the object has this member, and it is a string. */
static inline const char *
json_item_find_string(const JsonItem *object, const char *name)
{
	const JsonItem *member = json_item_find(object, name);

	return member != NULL && member->type == ITEM_STRING ? member->string : NULL;
}
