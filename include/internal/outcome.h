/* SPDX-License-Identifier: Apache-2.0 */
/* outcome.h - reports a message that a plugin has given up on its way to a session; not installed */
#pragma once

#include <vibemq/outcome.h>

/* Does nothing unless the topic is watched. `group` may be NULL. Threads: any worker. */
VMQ_EXPORT void vmq_outcome_report(const VmqMsg *msg, VmqOutcomeKind kind, const char *group,
                                   const char *why);
