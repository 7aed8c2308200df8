/* SPDX-License-Identifier: Apache-2.0 */
/*
 * paging.h - selects one page of a sorted list from items that arrive in any order
 *
 * Each item has a sort *key*, which is compared byte by byte. A Paging keeps only the first --count
 * items whose keys follow --after, so its memory does not depend on the length of the list.
 *
 * All worker threads and nodes build their keys in the same way. The program that sent the command
 * merges their pages by key, and passes the last key that it has used as --after for the next page.
 *
 * Owner:   a command that is running.        Threads: one at a time.
 */
#pragma once

#include <vibemq/control.h>

/* clang-format off */
#define PAGING_ARGUMENTS \
	{.name = "count", .value = "NUMBER", .help = "the lines of a page, up to 500; default: 50"}, \
	{.name = "after", .value = "KEY", .help = "the page that follows the line with this key"}, \
	{.name = "reverse", .help = "in the opposite order"}
/* clang-format on */

typedef struct Paging Paging;

/*
 * Creates an empty page from the PAGING_ARGUMENTS of the request. If one of them is invalid, writes
 * an error to `answer` and returns NULL.
 */
Paging *paging_new(const VmqRequest *request, VmqAnswer *answer);

/* Frees the page, and its items with g_free(). Accepts NULL. */
void paging_free(Paging *paging);

/*
 * These functions append a field to the sort key of the next item. Texts sort in natural order and
 * ignore case, so "a2" comes before "A10". Numbers sort in descending order.
 */
void paging_key_text(Paging *paging, VmqBytes text);
void paging_key_number(Paging *paging, uint64_t number);

/*
 * Completes the key of the next item, and counts the item in the total. Returns whether the item
 * belongs on the page. If so, the caller must create it and pass it to paging_add().
 */
bool paging_wants(Paging *paging);
void paging_add(Paging *paging, void *item);

/*
 * Does paging_key_text() and paging_wants() for a key that has other fields before the name. It reads
 * only as much of the name as it needs to rule the item out.
 */
bool paging_wants_named(Paging *paging, VmqBytes name);

/*
 * paging_next() returns the next item of the page in sort order, or NULL after the last one.
 * paging_put_key() adds the key of that item to the current line of the answer.
 */
void *paging_next(Paging *paging);
void  paging_put_key(const Paging *paging, VmqAnswer *answer);

/* Adds a line "page" that says how many items there are, and how many follow this page. */
void paging_put_total(const Paging *paging, VmqAnswer *answer);

/*
 * Returns whether `text` contains `part`, ignoring case. A `part` of NULL matches everything.
 * Otherwise a `text` of NULL matches nothing.
 */
bool paging_matches(const char *text, const char *part);
