/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sender.h - the thread on which the driver of an export runs, one batch at a time
 *
 * Threads: control.
 */
#pragma once

#include "driver.h"

typedef struct Sender Sender;

/* Takes the items back, and may empty the array. `failure` is NULL if none of them is open. */
typedef void (*SenderDone)(void *data, GPtrArray *items, const Attempt *failure);

Sender *sender_new(SenderDone done, void *data);

/* Takes the items. With other settings than the last time, the driver connects again. */
void sender_send(Sender *sender, Settings *settings, GPtrArray *items);

/* Makes the present attempt fail soon. */
void sender_interrupt(Sender *sender);

/*
 * Drops the batch without a call of `done`, and closes the driver. That takes a while, so the sender
 * stays in `ending` until then. The owner of that array calls senders_await() before it exits.
 */
void sender_end(Sender *sender, GPtrArray *ending);
void senders_await(GPtrArray *ending);
