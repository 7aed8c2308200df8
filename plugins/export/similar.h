/* SPDX-License-Identifier: Apache-2.0 */
/* similar.h - finds the member of a payload that a query may have meant by one that is missing */
#pragma once

#include "common/item.h"

/*
 * `member` is written as in a query, such as data->'deg'. Returns a new string with the member of
 * the payload whose name is the same or nearly so, also if it is nested, such as data->'$.cellar.Deg'.
 * Returns NULL if there is none, and for user properties. Threads: any.
 */
char *similar_find_member(const Item *item, const char *member);
