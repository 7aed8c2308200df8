/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inquiry.h - asks this broker about the sessions of bridges or exports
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
	int64_t oldest_s;  /* of the backlog */
} QueueFigures;

/* A client identifier is `prefix` and a name. The name "*" stands for all. */
Inquiry *inquiry_new(const char *prefix, const char *name);
void     inquiry_free(Inquiry *inquiry); /* at any time; accepts NULL */

/* Returns the inquiry about all names, which is the command's state. The first call starts it. */
const Inquiry *inquiry_get_for_command(const VmqRequest *request, const char *prefix);

bool inquiry_is_answered(const Inquiry *inquiry);

/* NULL: it has no session here. */
const QueueFigures *inquiry_find(const Inquiry *inquiry, const char *name);

/* The names that were found, and NULL. The caller frees only the array. */
const char **inquiry_list(const Inquiry *inquiry);
