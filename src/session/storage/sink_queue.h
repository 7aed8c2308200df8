/* SPDX-License-Identifier: Apache-2.0 */
/* sink_queue.h - the queues of <internal/sink_queue.h> at the start of the broker; on control */
#pragma once

#include "journal/image.h"

void sink_queues_restore(const Image *image);
void
sink_queues_end_restore(void); /* with sinks_end_restore(): frees those that nobody has claimed */
