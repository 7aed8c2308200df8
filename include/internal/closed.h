/* SPDX-License-Identifier: Apache-2.0 */
/* closed.h - the queues whose messages are refused for lack of memory; not installed, so it may change */
#pragma once

#include <vibemq/sink.h>

/* One more closed queue has the filter (1), or one fewer (-1). It runs on control. */
typedef void (*VmqClosedFunc)(const char *filter, int step, void *data);

/* Call it before sessions are restored, and with NULL at the end. Control. */
VMQ_EXPORT void vmq_closed_watch(VmqClosedFunc func, void *data);

/* While a sink is closed, publishers are refused the messages that it would get. Open it before it ends. */
VMQ_EXPORT void vmq_sink_set_closed(VmqAddr sink, bool is_closed);

/* Whether a message may be refused because of a closed queue, here or at another node. Any thread. */
VMQ_EXPORT bool vmq_closed_exist(void);
