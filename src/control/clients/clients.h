/* SPDX-License-Identifier: Apache-2.0 */
/* clients.h - the commands about clients: clients, client, subscriptions, kick, why */
#pragma once

#include <vibemq/control.h>

#include "session/inspect.h"

extern const VmqCommand clients_commands[];

/* Adds a line with what most commands tell of a client. */
void clients_put(VmqAnswer *answer, const char *type, const SessionInfo *info);

/* Adds a line for each client of this worker that connects again and again, until the part is full. */
void clients_put_flapping(VmqAnswer *answer);
