/* SPDX-License-Identifier: Apache-2.0 */
/* control.h - additions to <vibemq/control.h> for our own plugins; not installed, so they may change */
#pragma once

#include <vibemq/control.h>

/*
 * For VmqCommand.flags: it stores the names and filters of its arguments, so a mistake in one would go
 * unnoticed. Its answer ends with a warning for each that has an artifact (text.h).
 */
#define VMQ_COMMAND_STORES_NAMES (1u << 30)

/*
 * For VmqCommand.flags: with VMQ_ARGUMENT_VALUES, its answer is an endless stream of payloads.
 * Nodes that start later are then asked, too.
 */
#define VMQ_COMMAND_STREAMS_VALUES (1u << 29)

/* Returns whether the answer is such a stream. */
VMQ_EXPORT bool vmq_ask_streams_payloads(const VmqAsk *ask);

/* Whether the problem that was reported last follows from a drain or an orderly stop. Then its event is no warning. */
VMQ_EXPORT void vmq_health_set_planned(VmqHealth *health, bool is_planned);
