/* SPDX-License-Identifier: Apache-2.0 */
/*
 * answers.h - what the HTTP service has lately said about the topics of one connection
 *
 * A cache that is full replaces its own oldest answers, so no client can displace those of another.
 * An answer that has ended stays while there is room, since the last yes matters when the service fails.
 * A no holds for RULING_CONFIRM_MS at most, unless it follows another one whose time has run out.
 *
 * Threads: one for each cache.
 * Memory:  each may have ANSWERS_OWN_BYTES. What they have beyond that comes from ANSWERS_COMMON_BYTES.
 *          answers_find() allocates nothing, and touches nothing that other threads use.
 */
#pragma once

#include <vibemq/hooks.h>

#define ANSWERS_OWN_BYTES    4096u
#define ANSWERS_COMMON_BYTES (32u << 20)

typedef struct Answers Answers;

Answers *answers_new(unsigned lifetime_ms, unsigned max_answers);
void     answers_free(Answers *answers);

/* The key is `topic`, `kind`, `qos` and `retain`. `denial` is a static string; NULL: it is allowed. */
void answers_add(Answers *answers, const VmqAccess *access, const char *denial, int64_t now_ms);
bool answers_find(Answers *answers, const VmqAccess *access, const char **denial, int64_t now_ms);

/* Whether the last answer was a yes, and when it ends or has ended: INT64_MIN after answers_end_all(). */
bool answers_find_last_yes(const Answers *answers, const VmqAccess *access, int64_t *ends_ms);

void answers_remove(Answers *answers, const VmqAccess *access);
void answers_end_all(Answers *answers);

/* Like answers_end_all(), but each yes ends now unless it has ended before, so rights_grace applies. */
void answers_end_at(Answers *answers, int64_t now_ms);

void answers_set_limits(Answers *answers, unsigned lifetime_ms, unsigned max_answers);

/* If set, an answer about a filter holds with any "$share/GROUP/", and without one. */
void answers_set_ignores_groups(Answers *answers, bool ignores_groups);

/*
 * Frees ended answers in the common memory while more than half of that is used. Returns when to call
 * it again; 0: after the next answers_add().
 */
int64_t answers_expire(Answers *answers, int64_t now_ms);
