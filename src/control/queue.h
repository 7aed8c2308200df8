/* SPDX-License-Identifier: Apache-2.0 */
/* queue.h - the commands about one queue: queue show, queue purge */
#pragma once

#include "session/session.h"

#include <internal/losses.h>
#include <vibemq/control.h>

extern const VmqCommand queue_commands[];

/* Begins a line with the name and the kind of a session's queue. */
void queue_put_name(VmqAnswer *answer, const char *type, const Session *session);

/* For reasons: a queue of dead letters is named by its owner. The result points into `name`. */
VmqConsumer queue_name_to_consumer(const char *name);

/* Whether a group, a bridge or an export could have this name. A client can have any. */
bool queue_name_is_special(const char *name);
