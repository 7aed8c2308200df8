/* SPDX-License-Identifier: Apache-2.0 */
/* emqx_users.h - runs the commands of <internal/emqx_users.h>, on worker 0 */
#pragma once

#include "settings.h"

#include <vibemq/broker.h>

/* As manage_start(). */
void emqx_users_start(VmqHost *host, _Atomic(Settings *) *settings);
