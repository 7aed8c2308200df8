/* SPDX-License-Identifier: Apache-2.0 */
/*
 * records.h - a delivery in the journal
 *
 * The queue writes these records itself. Its owner needs them for deliveries that are not queued, such as those
 * in flight.
 *
 * Threads: the worker of the owner.
 */
#pragma once

#include "journal/record.h"
#include "queue/owner.h"

/* The owner will get it. Does nothing if the journal has it, or does not need it. */
void delivery_write(const Queue *queue, Delivery *delivery);

/* The owner will not be sent it. Does nothing unless the journal has it. */
void delivery_write_drop(const Queue *queue, Delivery *delivery);

/* With its message, for a compaction or a move, whether the journal has it or not. */
void delivery_write_again(const Queue *queue, const Delivery *delivery);

/* The same for one that is queued. `latest` is the highest name of the messages before it. */
void delivery_write_again_after(const Queue *queue, const Delivery *delivery, uint64_t latest);

/* `group` is the number of its shared group, or 0. */
Delivery delivery_read(VmqMsg *msg, const Record *receiver, uint32_t group);
