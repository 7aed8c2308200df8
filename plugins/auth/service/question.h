/* SPDX-License-Identifier: Apache-2.0 */
/*
 * question.h - copies and compares the questions to a service
 *
 * Threads: any.
 */
#pragma once

#include "service/backend.h"

/* Frees the strings, and question_free() the Question, too. */
void question_clear(Question *question);
void question_free(void *question);

/* Returns a text to be freed. The same name at another mount point is another user. No mount point has a "#". */
char *question_name_user(const Question *question);

/* These two are for a question about a topic. The copy is one that the service has granted. */
void  question_copy(Question *to, const Question *from);
guint question_hash(const Question *question);
