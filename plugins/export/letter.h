/* SPDX-License-Identifier: Apache-2.0 */
/*
 * letter.h - turns a message that the target has refused into a dead letter
 *
 * A dead letter is stored in a queue, where an operator can inspect and resend it. It is also
 * published to the export's `dead_letter_topic`.
 *
 * Threads: the control thread.
 */
#pragma once

#include "common/driver.h"

#include <vibemq/broker.h>

/*
 * Stores the item in the export's dead-letter queue. Returns false if the broker has no room for it
 * now; the caller must then keep the item and try again.
 */
bool letter_keep(const Settings *settings, const Item *item);

void letter_publish(VmqHost *host, const Settings *settings, Item *item);

/*
 * Returns whether the item is itself a dead letter that letter_publish() has published for this
 * export. Publishing such an item again could cause an endless loop.
 */
bool letter_is_of(const Settings *settings, const Item *item);

/* Returns how many dead letters of the export are stored on this node. */
uint64_t letters_count(const Settings *settings);
