/* SPDX-License-Identifier: Apache-2.0 */
/* import.h - the internal commands behind "vibemqctl user import", on worker 0 */
#pragma once

#include "settings.h"

#include <vibemq/broker.h>

/* As manage_start(). */
void import_start(VmqHost *host, _Atomic(Settings *) *settings);
