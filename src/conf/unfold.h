/* SPDX-License-Identifier: Apache-2.0 */
/* unfold.h - restores the line breaks that YAML has removed from a value */
#pragma once

/*
 * Returns a copy of `value` with an additional "\n" wherever a line of its source begins. `source`
 * is the scalar in the file, from its quote or ">" on. Both must be valid UTF-8.
 */
char *unfold_scalar(const char *value, const char *source);
