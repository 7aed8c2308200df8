/* SPDX-License-Identifier: Apache-2.0 */
/* core.c - state that all workers share */
#include "core/common/core.h"

#include <vibemq/loop.h>

Core core;

void
core_set_limits(const Limits *limits)
{
	Limits *copy = g_memdup2(limits, sizeof(*limits));

	copy->n_reloads = core_limits()->n_reloads + 1;
	vmq_retire(atomic_exchange(&core.limits, copy), g_free);
}
