/* SPDX-License-Identifier: Apache-2.0 */
/* v1.h - the routes below /api/v1/: one for each command, and openapi.json */
#pragma once

#include "access.h"
#include "server.h"

#include <vibemq/control.h>

/* `rest` follows "/api/v1/" in the target. Checks the method, and the rights of `holder`. */
void v1_answer(VmqHost *host, Exchange *exchange, const VmqHttpRequest *request, VmqBytes rest,
               const Holder *holder);
