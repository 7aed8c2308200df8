/* SPDX-License-Identifier: Apache-2.0 */
/* queue.h - the commands about one queue: queue show, queue purge */
#pragma once

#include "session/session.h"

#include <internal/losses.h>
#include <vibemq/control.h>

extern const VmqCommand queue_commands[];

/*
 * Begins an answer line of the given type, and adds the name and the kind of the session's queue.
 */
void queue_put_name(VmqAnswer *answer, const char *type, const Session *session);

/*
 * Returns how a health message names the queue `name`: as "queue NAME", or for a dead-letter queue
 * as "dead letters of" its export or group. The result points into `name`.
 */
VmqConsumer queue_name_to_consumer(const char *name);

/*
 * Returns whether the session's identifier matches the glob `pattern`; NULL matches all. A
 * dead-letter queue also matches by the name that tables print for it, "dead letters of OWNER".
 */
bool queue_name_matches(const Session *session, const char *pattern);

/* Returns false for the name of a group or of its dead letters, as each node may have such a queue. */
bool queue_name_is_unique(const char *name);

/* Iterates like sessions_next_of(), and also finds dead-letter queues by that printed name. */
Session *queue_next_named(const char *name, uint64_t *position);

typedef enum { TENANTS_PENDING, TENANTS_NONE, TENANTS_ONE, TENANTS_SEVERAL } Tenants;

/*
 * Returns at how many mount points of the cluster a client has this identifier. The first worker
 * asks all nodes, and the other workers reuse the answer. If the identifier cannot be ambiguous, no
 * node is asked, and the result is TENANTS_ONE.
 */
Tenants queue_count_tenants(VmqRequest *request, const char *client);
