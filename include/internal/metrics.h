/* SPDX-License-Identifier: Apache-2.0 */
/* metrics.h - the counters that Prometheus can read; not installed, so it may change */
#pragma once

#include <vibemq/metrics.h>

/*
 * As vmq_counter_foreach(), without invalid names. Counters that differ only in their labels follow
 * each other, and `help` is NULL for all but the first of them. Control thread.
 */
VMQ_EXPORT void vmq_counter_foreach_valid(VmqCounterEach each, void *data);
