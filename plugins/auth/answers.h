/* SPDX-License-Identifier: Apache-2.0 */
/*
 * answers.h - what the HTTP service has lately said about the topics of one connection
 *
 * A cache that is full replaces its own oldest answers, so no client can displace those of another.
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

/* Frees those that have ended. Returns when the next one ends; 0: there is none. */
int64_t answers_expire(Answers *answers, int64_t now_ms);
