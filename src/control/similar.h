/* SPDX-License-Identifier: Apache-2.0 */
/* similar.h - whether a topic would match a filter but for a typing mistake */
#pragma once

#include <stdbool.h>

/* Whether they match if one ignores case, a slash in front or at the end, and a slip in a level. */
bool similar_matches(const char *filter, const char *topic);
