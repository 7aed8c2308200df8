/* SPDX-License-Identifier: Apache-2.0 */
/* api.h - runs a command of operators, and answers with its lines */
#pragma once

#include "access.h"
#include "server.h"

#include <vibemq/control.h>

/*
 * `command` is what follows "/api/" in the path, such as "clients?client=a*&node=node2". The body
 * may have more arguments. `name` and `flags` say who asks, and what is allowed: VmqAskFlags. `topics`
 * are the filters to which it may publish; NULL: all.
 */
void api_answer(VmqHost *host, Exchange *exchange, VmqBytes command, const char *name,
                unsigned flags, char *const *topics);

/*
 * Call it before a command is run with these VmqAskFlags. It parks the exchange of a command that waits
 * for a device. `command` may be NULL. False: the server has no room, and has answered with 503.
 */
bool api_admit(Exchange *exchange, const VmqCommand *command, unsigned flags);

/* Whether this is the command publish, with a topic that `holder` may publish to. */
bool api_is_allowed_publish(const Exchange *exchange, VmqBytes command, const Holder *holder);
