/* SPDX-License-Identifier: Apache-2.0 */
/*
 * censor.h - removes payloads and secrets from the error messages of an export's target
 *
 * A database or web service often quotes the request in its error, which the broker then logs. So
 * each word of the error that also occurs in the request is replaced by "*". Words are compared
 * after decoding their escapes, and case is ignored.
 *
 * Common words of error messages, such as "invalid", are kept so that the error stays readable.
 * Even such a word is replaced if it stands alone in quotation marks, or if it is next to the same
 * replaced word in both the error and the request.
 */
#pragma once

#include <vibemq/types.h>

/*
 * Adds the words of `text` that have at least `least` bytes to `sent`, the space-separated list of
 * words to hide. The caller initialises `sent` with a single space.
 */
void censor_collect(GString *sent, VmqBytes text, size_t least);

/*
 * Returns a copy of `answer` in which the words of `sent` are replaced by "*". Its escapes are
 * decoded, so the copy may contain control characters or invalid UTF-8. The caller frees it.
 */
char *censor_apply(const GString *sent, const char *answer);
