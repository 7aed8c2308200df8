/* SPDX-License-Identifier: Apache-2.0 */
/* sink.h - additions to <vibemq/sink.h> for our own plugins; not installed, so they may change */
#pragma once

#include <vibemq/sink.h>

/*
 * A throttle stops a publisher only after a message, so many publishers of large messages can overrun it. While
 * its backlog has `n_bytes`, or 8 MiB if that is more, the node therefore reads no large message with QoS 1 or 2
 * from any client. Only for a backlog that falls by itself.
 */
VMQ_EXPORT void vmq_throttle_set_ceiling(VmqThrottle *throttle, uint64_t n_bytes);
