/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sink.h - the sinks of plugins that the journal keeps: see vmq_sink_keep()
 *
 * Threads: control.
 */
#pragma once

#include "core/message.h"
#include "journal/journal.h"
#include "run/slots.h"

/* Tells the plugins of the sinks that an image has. durable_restore() has made its messages. */
void sinks_restore(const Image *image);

/* After on_started, or if the broker ends earlier: those that were not kept again are forgotten. */
void sinks_end_restore(void);

/*
 * For a round: whether the slot has such a sink, its messages (NULL behind the last one), and
 * everything that the journal has to know of it.
 */
bool    sink_is_kept(const Slot *slot);
VmqMsg *sink_message(const Slot *slot, unsigned i);
void    sink_write_copy(const Slot *slot);
