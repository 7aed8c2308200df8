/* SPDX-License-Identifier: Apache-2.0 */
/*
 * censor.h - hides the words that the answer of a target repeats of what it was sent
 *
 * Words are compared without their escapes and their case. A word that is usual in errors stays, unless
 * it stands alone in quotation marks, or beside a hidden word that it was also sent with.
 */
#pragma once

#include <vibemq/types.h>

/* Appends the words of `text` that have at least `least` bytes. `sent` is a single space at first. */
void censor_collect(GString *sent, VmqBytes text, size_t least);

/* Returns the answer with "*" for each such word. It has lost its escapes, so it may have any byte. */
char *censor_apply(const GString *sent, const char *answer);
