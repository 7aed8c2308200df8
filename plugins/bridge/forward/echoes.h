/* SPDX-License-Identifier: Apache-2.0 */
/*
 * echoes.h - messages that the other broker will send back
 *
 * A broker with MQTT 3.1.1 that does not know the protocol level of bridges has no No Local. So the
 * bridge remembers what it has sent, and leaves out as many equal messages. An echo that does not
 * come is forgotten after some seconds.
 *
 * Pure: the caller passes the time.
 * Threads: control.
 */
#pragma once

#include "common/message.h"

typedef struct Echoes Echoes;

Echoes *echoes_new(void);
void    echoes_free(Echoes *echoes); /* accepts NULL */

/* `topic` is that of the other broker. */
void echoes_expect(Echoes *echoes, VmqBytes topic, VmqBytes payload);
bool echoes_take(Echoes *echoes, VmqBytes topic, VmqBytes payload); /* true: it was expected */

void echoes_age(Echoes *echoes, int64_t now_ms);
