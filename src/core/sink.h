/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sink.h - the sinks of plugins that the journal keeps: see vmq_sink_keep()
 *
 * Threads: control.
 */
#pragma once

#include "core/message/message.h"
#include "journal/journal.h"
#include "run/slots.h"

#include <vibemq/sink.h>

/* Tells the plugins of the sinks that an image has. durable_restore() has made its messages. */
void sinks_restore(const Image *image);

/*
 * Returns the names with this prefix of the restored sinks that nobody has kept again. The caller
 * frees only the list. A name is valid until vmq_sink_keep() gets it, or sinks_end_restore() is called.
 */
GList *sinks_list_unclaimed(const char *prefix);

/* After on_started, or if the broker ends earlier: those that were not kept again are forgotten. */
void sinks_end_restore(void);

/*
 * For a round: whether the slot has such a sink, its messages (NULL behind the last one), and
 * everything that the journal has to know of it.
 */
bool    sink_is_kept(const Slot *slot);
VmqMsg *sink_message(const Slot *slot, unsigned i);
void    sink_write_copy(const Slot *slot);

/* ---- for session/storage/sink_queue.c, which restores its sinks itself ---- */

/* The deliver() of a slot that is no sink, but whose address plugins get in tickets. */
void sink_refuse_message(void *owner, VmqMsg *msg, const VmqGrant *grant);

/* As vmq_sink_keep(). In a round, `write` writes the messages of the sink. */
void sink_keep_queue(VmqAddr addr, const char *name, void (*write)(void *sink));
bool sink_is_queue(const ImageSession *stored);

void *sink_get_data(VmqAddr addr, const VmqSinkOps *ops); /* NULL: there is no such sink */

/* Whether the journal already says that a sink gets the message. `grant` may be NULL. */
bool sink_is_written(const VmqMsg *msg, const VmqGrant *grant);

/* The same message, with the same name in the journal, as a job for one member of a shared group. */
VmqMsg *sink_copy_for_group(const VmqMsg *msg, const char *group);
