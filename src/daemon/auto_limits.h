/* SPDX-License-Identifier: Apache-2.0 */
/* auto_limits.h - the limits that follow from the control group */
#pragma once

#include "daemon/settings.h"

/* Returns the limits in `settings`. For memory_limit: auto it chooses one and logs it. */
Limits auto_limits_resolve(const Settings *settings);
