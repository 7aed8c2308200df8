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
 * Returns whether `name` has the prefix of a shared group, a bridge, an export or a dead-letter
 * queue, such as "$share/". An ordinary client may still have such an identifier.
 */
bool queue_name_is_special(const char *name);
