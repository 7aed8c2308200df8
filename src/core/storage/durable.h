/* SPDX-License-Identifier: Apache-2.0 */
/*
 * durable.h - messages in the journal
 *
 * Threads: any worker, unless a function says otherwise. Call the functions that write only if
 *          journal_is_open().
 */
#pragma once

#include "core/message/message.h"
#include "journal/journal.h"
#include "route/router.h"

/*
 * The name of the message in the journal. A message must have it before it is stored as a retained
 * message; on_retained() in journal/image.c relies on that.
 */
uint64_t durable_name(VmqMsg *msg);

/*
 * The records MESSAGE and RECEIVER without names, session and filter. They point into `msg` and `ids`.
 * Any thread.
 */
void       durable_describe(const VmqMsg *msg, Record *record);
StepRecord durable_describe_receiver(const VmqGrant *grant, uint8_t qos, bool retain, Buf *ids);

VmqMsg *durable_make(uint64_t name, const Record *record); /* from a MESSAGE with a steady time */

/* Makes an equal message that has no name in the journal yet. */
VmqMsg *durable_duplicate(const VmqMsg *msg);

/*
 * Writes the content of a message, unless this worker has just done so, and returns the name of the
 * message for other records.
 */
uint64_t durable_write(VmqMsg *msg);

/* While this is set, a message for which it gives a number is written with that, and without its payload. */
extern _Thread_local uint64_t (*durable_find_loan)(VmqMsg *msg);

/*
 * `msg` was stored as the retained message of its topic, or has cleared the topic. With QoS 0 it is
 * written lazily (run/commit.h), or when there is room.
 * `is_kept`: it is a will that the journal has.
 */
void durable_retain(VmqMsg *msg, bool is_kept);
bool durable_is_deferred(VmqMsg *msg); /* it still waits for that room. Any thread. */

/*
 * The durable sessions among the sinks get the message. Their workers then write what becomes of
 * it. Does nothing with QoS 0.
 */
void durable_send(VmqMsg *msg, const Matches *matches);

/* The session gets the message, with the QoS and RETAIN flag that it will be sent with. */
void durable_receive(VmqAddr session, VmqMsg *msg, const VmqGrant *grant, uint8_t qos, bool retain);

/* The same, but after a restart it is behind the messages with names up to `after`, whatever its own is. */
void durable_receive_after(VmqAddr session, VmqMsg *msg, const VmqGrant *grant, uint8_t qos,
                           bool retain, uint64_t after);

/* Whether the message could only be published if the journal has room for it. */
bool durable_is_needed(VmqMsg *msg, RouteFlags flags);

/*
 * That does not count the publisher's own match with No Local, so a full journal must not get the message
 * for it. True: this is the case, and `others` has the remaining matches, which the caller frees.
 */
bool durable_spare_publisher(const VmqMsg *msg, const Matches *matches, Matches *others);

/*
 * A session that was to get the message will not be sent it. `group` is that of the grant with
 * which it was to get it.
 */
void durable_drop(VmqAddr session, VmqMsg *msg, uint32_t group);

/*
 * For the records that say who gets a message. Nobody waits for those of the
 * copy that an export gets of a QoS 0 message.
 */
Haste durable_get_delivery_haste(const VmqMsg *msg); /* `msg` may be NULL */

/*
 * The same for the records that a message was sent, acknowledged or dropped. A crash that loses them only
 * repeats QoS 1 messages or a PUBREL, so at a single broker they share the sync of a later message.
 */
Haste durable_get_outcome_haste(const VmqMsg *msg, uint8_t qos);

/*
 * For a round: writes the content of a message unless it has been written since the round began,
 * and that it is retained.
 */
void durable_copy(VmqMsg *msg);
void durable_copy_retained(VmqMsg *msg);

/*
 * Makes the messages of an image, as ImageMessage.object, and stores those that are retained,
 * and the entries of the registry. The messages of the image may have no `record` afterwards.
 * durable_release() drops the references of the image, when all sessions and sinks have been restored.
 * Control.
 */
void durable_restore(Image *image);
void durable_release(Image *image);

/* Frees what this file uses, when no worker runs any more. */
void durable_reset(void);

/*
 * Whether a stalled journal has so many units in memory that clients are refused also what needs no
 * promise, if it adds more. It logs that.
 */
bool durable_is_overrun(void);
