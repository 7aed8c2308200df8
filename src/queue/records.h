/* SPDX-License-Identifier: Apache-2.0 */
/*
 * records.h - writes deliveries to the journal, and reads them back
 *
 * A *delivery* is one message for one receiver. The *journal* is the broker's write-ahead log of
 * sessions and messages. A queue calls these functions itself. Its *owner*, the session, calls them
 * for deliveries that are not queued, such as those in flight.
 *
 * Threads: the worker thread of the queue's owner.
 */
#pragma once

#include "journal/record.h"
#include "queue/owner.h"

/*
 * Records that the owner is to get this delivery. Does nothing if it is recorded already, has QoS
 * 0, or the session is not in the journal.
 */
void delivery_write(const Queue *queue, Delivery *delivery);

/* Records that the delivery will not be sent. Does nothing if the journal does not have it. */
void delivery_write_drop(const Queue *queue, Delivery *delivery);

/*
 * Writes the delivery and its message, even if the journal has them already. This is needed when
 * the journal is compacted, or the session moves to another node.
 */
void delivery_write_again(const Queue *queue, const Delivery *delivery);

/*
 * Works like delivery_write_again(), and also keeps a queued delivery in its place. A restart
 * orders a queue by message ID (VmqMsg.name), so pass the highest ID before this delivery as
 * `latest`.
 */
void delivery_write_again_after(const Queue *queue, const Delivery *delivery, uint64_t latest);

/*
 * Builds a delivery of `msg` from its RECEIVER record. `group` is the number of its shared
 * subscription group, or 0.
 */
Delivery delivery_read(VmqMsg *msg, const Record *receiver, uint32_t group);
