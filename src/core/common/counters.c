/* SPDX-License-Identifier: Apache-2.0 */
/* counters.c - registers the counters of the core */
#include "core/common/counters.h"

#define COUNTER_REGISTER(field_, name_, help_) \
	counters->field_ = vmq_counter_register(name_, help_);

void
counters_register(CoreCounters *counters)
{
	COUNTERS(COUNTER_REGISTER)
}
