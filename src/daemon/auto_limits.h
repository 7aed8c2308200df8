/* SPDX-License-Identifier: Apache-2.0 */
/* auto_limits.h - the limits that follow from the control group */
#pragma once

#include "daemon/settings.h"

/* Returns the limits in `settings`. For memory_limit: auto it chooses one and logs it. */
Limits auto_limits_resolve(const Settings *settings);

/* Calls `on_change` when memory_limit: auto should be resolved again. All three run on control. */
void auto_limits_watch(void (*on_change)(void));
void auto_limits_unwatch(void);
