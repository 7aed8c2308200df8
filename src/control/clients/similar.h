/* SPDX-License-Identifier: Apache-2.0 */
/* similar.h - whether a topic would match a filter but for a typing mistake */
#pragma once

#include <stdbool.h>

/*
 * Returns whether the topic matches the filter if case is ignored and one mistake is forgiven: the
 * topic has an extra leading slash, it lacks a leading or trailing slash, or up to two characters
 * of one level are mistyped.
 */
bool similar_matches(const char *filter, const char *topic);
