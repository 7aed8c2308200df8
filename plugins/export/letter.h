/* SPDX-License-Identifier: Apache-2.0 */
/*
 * letter.h - a refused item as a dead letter, which is kept for the operator and published to clients
 *
 * Threads: control.
 */
#pragma once

#include "driver.h"

#include <vibemq/broker.h>

/* False: there is no room now, and the item has to stay. */
bool letter_keep(const Settings *settings, const Item *item);

void letter_publish(VmqHost *host, const Settings *settings, Item *item);

/* Whether the item is what letter_publish() makes with these settings. */
bool letter_is_of(const Settings *settings, const Item *item);

uint64_t letters_count(const Settings *settings); /* those that wait on this node */
