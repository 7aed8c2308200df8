/* SPDX-License-Identifier: Apache-2.0 */
/*
 * paging.h - one page of a sorted list, chosen from items that come in any order
 *
 * Each item has a *key*, whose bytes decide the order. A page keeps the first --count items whose
 * keys follow --after, so its memory does not depend on the length of the list. Keys are the same
 * on all workers and nodes. Whoever asks merges their pages by key, and asks for the next page
 * with the last key that it has used.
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

/* Items are freed with g_free(). NULL: an argument is wrong, and `answer` has the error. */
Paging *paging_new(const VmqRequest *request, VmqAnswer *answer);
void    paging_free(Paging *paging); /* accepts NULL */

/*
 * These add a part to the key of the next item. Texts are in alphabetical order, with "a2" before
 * "A10"; high numbers come first.
 */
void paging_key_text(Paging *paging, VmqBytes text);
void paging_key_number(Paging *paging, uint64_t number);

/* Ends the key, and counts the item. If it belongs to the page, paging_add() must follow. */
bool paging_wants(Paging *paging);
void paging_add(Paging *paging, void *item);

/* The items in their order; NULL at the end. paging_put_key() is for the last one returned. */
void *paging_next(Paging *paging);
void  paging_put_key(const Paging *paging, VmqAnswer *answer);

/* Begins the line that says how many items there are, and how many follow this page. */
void paging_put_total(const Paging *paging, VmqAnswer *answer);

/* Whether `text` has `part`, in upper or lower case. NULL is in every text, and has no part. */
bool paging_matches(const char *text, const char *part);
