/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timekeeper.h - writes down what time it is, for a start whose clock cannot tell (times.c)
 *
 * Once the journal has a time that matters, CLOCK is written every minute, when the wall clock has
 * been set, and when the broker stops.
 *
 * Threads: control, unless a function says otherwise.
 */
#pragma once

#include "journal/record.h"

#define TIMEKEEPER_INTERVAL_MS 60000

/* RECORD_CLOCK for this moment. Any thread. */
Record timekeeper_read(void);

/* `is_routine`: the wall clock was not set since the last one. */
typedef void (*TimekeeperWrite)(const Record *clock, bool is_routine);

/* The journal has a time that matters. Any worker. */
void timekeeper_start(TimekeeperWrite write);

/* While the journal is still open. */
void timekeeper_stop(void);

/* When no worker writes any more. */
void timekeeper_reset(void);
