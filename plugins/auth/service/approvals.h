/* SPDX-License-Identifier: Apache-2.0 */
/*
 * approvals.h - remembers for a while which requests an HTTP service has approved
 *
 * Only keyed hashes of them are stored, since they contain passwords. Refusals are not remembered, so nobody
 * can push out the others with wrong passwords.
 *
 * Threads: one.
 */
#pragma once

#include <vibemq/types.h>

#define APPROVALS_MAX 10000u /* the oldest one is forgotten for a new one */

typedef struct Approvals Approvals;

Approvals *approvals_new(unsigned lifetime_ms); /* 0: remembers nothing */
void       approvals_free(Approvals *approvals);

void approvals_add(Approvals *approvals, const char *request, int64_t now_ms);
bool approvals_have(Approvals *approvals, const char *request, int64_t now_ms);
