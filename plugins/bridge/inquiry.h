/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inquiry.h - asks this broker about the sessions of bridges
 *
 * A session lives on any worker, so the command "clients" has to find it, and the answer comes later.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/control.h>

typedef struct Inquiry Inquiry;

typedef struct {
	int64_t backlog;   /* messages that are queued or in flight */
	int64_t n_dropped; /* since the session began, or the broker */
} QueueFigures;

/* `name` is that of a bridge, or "*" for all. */
Inquiry *inquiry_new(VmqHost *host, const char *name);
void     inquiry_free(Inquiry *inquiry); /* at any time; accepts NULL */

bool inquiry_is_answered(const Inquiry *inquiry);

/* NULL: the bridge has no session here. */
const QueueFigures *inquiry_find(const Inquiry *inquiry, const char *name);
