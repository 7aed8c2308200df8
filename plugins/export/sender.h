/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sender.h - the thread of an export, which gives the batches of its plan to its driver
 *
 * Threads: control.
 */
#pragma once

#include "driver.h"

typedef struct Sender Sender;

/* What has happened since the last report. */
typedef struct {
	GPtrArray  *settled;   /* items that are no longer open; the receiver may take them out */
	Settings   *settings;  /* to which the next three apply */
	char       *error;     /* NULL: no attempt has failed */
	TargetState target;    /* TARGET_UNTRIED: as before */
	bool        is_blocked; /* see plan_is_blocked() */
	int64_t     oldest_ms;  /* `arrived_ms` of its first open item; INT64_MAX: there is none */
} Report;

typedef void (*SenderReport)(void *data, const Report *report);

/* `is_halted`: the previous sender has reached `max_refusals`, so this one believes no refusal yet. */
Sender *sender_new(Settings *settings, bool is_halted, SenderReport on_report, void *data);

/* Takes the items out of the array. */
void sender_add(Sender *sender, GPtrArray *items);

/* When its batches have ended, it connects again and begins anew. `interrupts`: they fail soon. */
void sender_reload(Sender *sender, Settings *settings, bool interrupts);

/*
 * Drops the items without a report, and closes the driver. That takes a while, so the sender
 * stays in `ending` until then. The owner of that array calls senders_await() before it exits.
 */
void sender_end(Sender *sender, GPtrArray *ending);
void senders_await(GPtrArray *ending);
