/* SPDX-License-Identifier: Apache-2.0 */
/* unfold.h - restores the line breaks that YAML has removed from a value */
#pragma once

#include <stddef.h>

/*
 * Returns a copy of `value` with an additional "\n" wherever a line of its source begins. `source`
 * is the scalar in the file, from its quote or ">" on, which is at `column`. Both must be valid UTF-8.
 * Except after ">", the copy is unchanged if a program that wraps long values may have made all its lines.
 */
char *unfold_scalar(const char *value, const char *source, size_t column);
