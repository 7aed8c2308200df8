/* SPDX-License-Identifier: Apache-2.0 */
/* long_queues.h - finds the session that should leave first; not installed, so it may change */
#pragma once

#include <vibemq/move.h>

/*
 * Calls `func` for the session or group of this worker whose queue has the most bytes in memory, if these are at
 * least `least_bytes`. Those that cannot leave now do not count. It looks at all sessions.
 */
VMQ_EXPORT void vmq_sessions_name_longest(uint64_t least_bytes, VmqSessionFunc func, void *data);
