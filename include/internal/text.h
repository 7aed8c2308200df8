/* SPDX-License-Identifier: Apache-2.0 */
/*
 * text.h - additions to <vibemq/text.h> for our own code; not installed
 *
 * An artifact is what documents and spreadsheets add to names and filters. MQTT allows all of it, so
 * callers warn and go on. The results quote nothing of the text.
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/text.h>

/* The limit for files that grow with the number of users or certificates: over a million fit. */
#define VMQ_TEXT_MAX_BYTES ((size_t) 256 << 20)

/*
 * Names what a shell or a file of settings has left around a secret, as "quotes around it". NULL:
 * there is nothing. The result is static.
 */
VMQ_EXPORT const char *vmq_text_find_wrapping(const char *secret);

#define VMQ_TEXT_WRAPPING "the secret has %s, but the whole line counts: keep only the secret"

/* Names the first such artifact, as "a typographic dash". NULL: there is none. The result is static. */
VMQ_EXPORT const char *vmq_text_find_artifact(const char *name);

/* The warning. Its arguments are the field, as "the user name", and the artifact. */
#define VMQ_TEXT_ARTIFACT "in %s, a part of the value is %s: correct it unless it is meant"

/*
 * The warning for an argument of a command, to be freed; or NULL. `kind` is VmqArgument.value: only
 * names, topics, filters and lists of them are looked at.
 */
char *text_doubt_argument(const char *argument, const char *kind, const char *value);

/*
 * For a path that could not be read with EACCES: the cause, which may be a folder on the way, and
 * what to do. The caller frees it. The errors of vmq_text_load() already have it.
 */
VMQ_EXPORT char *vmq_text_explain_denial(const char *path);

/*
 * The one of `words`, terminated by NULL, that was probably meant by a misspelled word. NULL if
 * none is similar enough.
 */
const char *text_find_nearest(const char *word, const char *const *words);
